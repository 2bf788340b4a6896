//! Completes a report about a nickname. The host passes the report to the room, which sends it back with the person behind
//! the nickname, and with copies of that person's messages. Only the host's own rooms do so, since another tenant's
//! operators must not learn who is there.

use crate::room::{RoomListener, RoomView};
use stentor_engine::{EntityKey, LogId, QueryResult, StoreQuery};
use stentor_entity_core::ArchivedMessage;
use stentor_entity_core::admin_tasks::reports::{
    LATEST_MESSAGES_MAX, MessageCopy, UserReport, entry_query, found_entries,
};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact};
use stentor_entity_core::protocol::InternalElement;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The room listener that fills in the author and the messages of a report.
#[derive(Default)]
pub(crate) struct ReportCompleter;

type ReportView<'a> = RoomView<'a, ReportCompleter>;

impl RoomListener for ReportCompleter {
    /// A nickname passes from one person to the next. So a reported message takes precedence over the present occupant.
    fn intercept(room: &mut ReportView<'_>, stanza: &Stanza) -> bool {
        let Some(report) = UserReport::from_stanza(stanza) else { return false };
        if report.messages.is_empty() {
            complete_by_occupant(room, report);
            return true;
        }
        let entries = report.messages.iter().filter_map(|id| room.ids().decode(id));
        room.query_store(entries.map(entry_query).collect(), move |room, query_result| {
            if let Some(author) = author_in(&query_result, &report) {
                send_back(room, report, &author, &query_result);
            }
        });
        true
    }
}

/// Completes a report that names no message with the present occupant, and the last messages of that person.
fn complete_by_occupant(room: &mut ReportView<'_>, report: UserReport) {
    let occupant = report.reported.split_once('/').and_then(|(_, nick)| room.participant_by_nick(nick));
    let Some(author) = occupant.map(|occupant| occupant.user) else { return };
    let latest = StoreQuery::LogBetween {
        contact: Some(contact(&author.to_jid())),
        after: LogId(0),
        before: LogId::END,
        is_backward: true,
        limit: LATEST_MESSAGES_MAX as u32,
    };
    room.query_store(vec![latest], move |room, query_result| send_back(room, report, &author, &query_result));
}

/// The person who has written one of these entries under the reported nickname.
fn author_in(query_result: &[QueryResult], report: &UserReport) -> Option<BareJid> {
    let mut entries = found_entries(query_result).filter_map(|row| LogEntry::from_row(row).ok());
    entries.find_map(|entry| match entry.direction {
        EntryDirection::Groupchat(author)
            if entry.stanza.from().map(Jid::as_str) == Some(&report.reported) =>
        {
            Some(author)
        }
        _ => None,
    })
}

/// Sends the report to its host. Only the author's messages are copied, because the erasure of a person finds a copy by the
/// author of its report.
fn send_back(
    room: &mut ReportView<'_>,
    mut report: UserReport,
    author: &BareJid,
    query_result: &[QueryResult],
) {
    let Ok(host) = BareJid::parse(&report.reporter).map(|reporter| reporter.to_domain()) else { return };
    report.author = Some(author.to_string());
    for row in found_entries(query_result) {
        if let Some(message) = ArchivedMessage::from_row(row)
            && message.author.as_ref() == Some(author)
        {
            report.copies.push(MessageCopy::new(row, &message, room.ids()));
        }
    }
    room.post([(EntityKey::User(host.clone()), report.to_message(&host, &host))]);
}
