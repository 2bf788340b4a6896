//! Finds the person behind a reported nickname. The host passes the report to the room, which sends it back with the
//! author. Only the host's own rooms do so, since another tenant's operators must not learn who is there.

use crate::room::{RoomListener, RoomView};
use stentor_engine::{EntityKey, LogId, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::reports::UserReport;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::protocol::InternalElement;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The room listener that fills in the author of a report.
#[derive(Default)]
pub(crate) struct ReportAuthorResolver;

impl RoomListener for ReportAuthorResolver {
    /// A nickname passes from one person to the next. So a reported message takes precedence over the present occupant.
    fn intercept(room: &mut RoomView<'_, Self>, stanza: &Stanza) -> bool {
        let Some(report) = UserReport::from_stanza(stanza) else { return false };
        let ids = report.messages.iter().filter_map(|id| room.ids().decode(id));
        let query = |id: LogId| StoreQuery::LogAfter { after: LogId(id.0.saturating_sub(1)), limit: 1 };
        room.query_store(ids.map(query).collect(), move |room, query_result| {
            let rows = query_result
                .iter()
                .filter_map(|result| if let QueryResult::Log(rows) = result { rows.first() } else { None });
            let by_message =
                rows.filter_map(|row| LogEntry::from_row(row).ok()).find_map(|entry| match entry.direction {
                    EntryDirection::Groupchat(author)
                        if entry.stanza.from().map(Jid::as_str) == Some(&report.reported) =>
                    {
                        Some(author)
                    }
                    _ => None,
                });
            let nickname = if report.messages.is_empty() { report.reported.split_once('/') } else { None };
            let author = by_message.or_else(|| Some(room.participant_by_nick(nickname?.1)?.user));
            let host = BareJid::parse(&report.reporter).map(|reporter| reporter.to_domain());
            if let Some((author, host)) = author.zip(host.ok()) {
                let message =
                    UserReport { author: Some(author.to_string()), ..report }.to_message(&host, &host);
                room.post([(EntityKey::User(host), message)]);
            }
        });
        true
    }
}
