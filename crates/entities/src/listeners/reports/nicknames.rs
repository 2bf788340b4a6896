//! Finds the person behind a reported nickname. The host passes the report to the room, which mails it back with the
//! author. Only the host's own rooms do so, since another tenant's operators must not learn who is there.

use crate::Hosts;
use crate::chores::reports::Report;
use crate::mail::entry::{Entry, Way};
use crate::protocol::Internal;
use crate::room::{InRoom, Listener};
use stentor_engine::{FormatLevel, Key, LogId, Query, Rows};
use stentor_xmpp::{BareJid, FullJid, Jid, Stanza};

/// The room that knows the author of a report, if that has none yet.
pub(super) fn room_to_ask(hosts: &Hosts, host: &BareJid, report: &Report) -> Option<BareJid> {
    let room = FullJid::parse(&report.reported).ok()?.to_bare();
    let is_own = room.local().is_some() && hosts.rooms_of(host.domain()) == Some(room.domain());
    (is_own && report.author.is_none() && hosts.level >= FormatLevel::V3).then_some(room)
}

/// The listener of rooms.
#[derive(Default)]
pub(crate) struct Nicknames;

impl Listener for Nicknames {
    /// A nickname passes from one person to the next. So a reported message counts before the present occupant.
    fn take(room: &mut InRoom<'_, Self>, stanza: &Stanza) -> bool {
        let Some(report) = Report::within(stanza) else { return false };
        let ids = report.messages.iter().filter_map(|id| room.ids().parse(id));
        let query = |id: LogId| Query::LogAfter { after: LogId(id.0.saturating_sub(1)), limit: 1 };
        room.read(ids.map(query).collect(), move |room, rows| {
            let rows =
                rows.iter().filter_map(|rows| if let Rows::Log(rows) = rows { rows.first() } else { None });
            let by_message =
                rows.filter_map(|row| Entry::parse(&row.value).ok()).find_map(|entry| match entry.way {
                    Way::Said(author) if entry.stanza.from().map(Jid::as_str) == Some(&report.reported) => {
                        Some(author)
                    }
                    _ => None,
                });
            let nickname = report.reported.split_once('/').filter(|_| report.messages.is_empty());
            let author = by_message.or_else(|| Some(room.occupants().get(nickname?.1)?.person()));
            let host = BareJid::parse(&report.reporter).map(|reporter| reporter.to_domain());
            if let Some((author, host)) = author.zip(host.ok()) {
                let message = Report { author: Some(author.to_string()), ..report }.to_message(&host, &host);
                room.post([(Key::User(host), message)]);
            }
        });
        true
    }
}
