//! Completes a report about a nickname. The host or the reporter's account passes the report to the room, which sends
//! it to the host with the person behind the nickname, and with copies of that person's messages. Only the host's own
//! rooms do so, since another tenant's operators must not learn who is there.
//!
//! The report is parked during the search, and confirmed together with the result. So its sender repeats it after a crash.

use crate::room::{RoomListener, RoomView};
use stentor_engine::{EntityKey, LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::format_timestamp;
use stentor_entity_core::admin_tasks::reports::{
    LATEST_MESSAGES_MAX, MessageCopy, UserReport, entry_query, found_entries,
};
use stentor_entity_core::delivery::SEEN;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::room_model::is_subject;
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_entity_core::{ArchivedMessage, first_log_id_at};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// Entries of the log among which a message is looked for that the report does not name.
const SEARCHED_ENTRIES_MAX: u32 = 100;

/// The room listener that fills in the author and the messages of a report.
#[derive(Default)]
pub(crate) struct ReportCompleter {
    search: AuthorSearch,
}

/// The search for the parked report. There is one at a time, because all reports come from the room's host.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum AuthorSearch {
    #[default]
    Idle,
    Reading,
    Finished,
}

type ReportView<'a> = RoomView<'a, ReportCompleter>;

impl RoomListener for ReportCompleter {
    /// A nickname passes from one person to the next. So a reported message takes precedence over the present occupant.
    fn intercept(room: &mut ReportView<'_>, stanza: &Stanza) -> bool {
        let Some(report) = UserReport::from_stanza(stanza) else { return false };
        if room.search == AuthorSearch::Finished {
            room.search = AuthorSearch::Idle;
            return true;
        }
        if report.messages.is_empty() {
            complete_by_nickname(room, report);
        } else if report.copies.is_empty() {
            complete_by_messages(room, report);
        } else {
            complete_by_occupant_id(room, report);
        }
        if room.search == AuthorSearch::Reading {
            room.park(stanza);
        }
        true
    }

    fn waits_for(&self, _: &Jid) -> bool {
        self.search == AuthorSearch::Reading
    }
}

/// One step of the search. It is the last, unless `next` reads again.
fn read(
    room: &mut ReportView<'_>,
    queries: Vec<StoreQuery>,
    next: impl FnOnce(&mut ReportView<'_>, Vec<QueryResult>) + Send + 'static,
) {
    let is_reading = room.query_store(queries, |room, results| {
        room.search = AuthorSearch::Finished;
        next(room, results);
    });
    if is_reading {
        room.search = AuthorSearch::Reading;
    }
}

/// Completes a report that names messages in the room's log.
fn complete_by_messages(room: &mut ReportView<'_>, report: UserReport) {
    let entries = report.messages.iter().filter_map(|id| room.ids().decode(id));
    let queries: Vec<StoreQuery> = entries.map(entry_query).collect();
    if queries.is_empty() {
        return;
    }
    read(room, queries, move |room, results| {
        if let Some(author) = author_in(found_entries(&results), &report) {
            send_back(room, report, &author, found_entries(&results));
        }
    });
}

/// Completes a report that names no message. Its author is the present occupant, or else the last person who has written
/// under the nickname: in the room, or privately, as the reporter's account has found.
fn complete_by_nickname(room: &mut ReportView<'_>, report: UserReport) {
    let occupant = report.reported.split_once('/').and_then(|(_, nick)| room.participant_by_nick(nick));
    let present = occupant.map(|occupant| occupant.user);
    let mut queries = vec![StoreQuery::LogBefore { before: None, limit: SEARCHED_ENTRIES_MAX }];
    // Occupants get the subject without an id when they enter, so they cannot name it. It may be much older.
    let subject_at = room.subject_time();
    queries.extend(subject_at.and_then(entries_since));
    read(room, queries, move |room, results| {
        let is_current_subject = |row: &&LogRow| {
            LogEntry::from_row(row)
                .is_ok_and(|entry| Some(entry.at) == subject_at && is_subject(&entry.stanza))
        };
        let subject = found_entries(&results).find(is_current_subject).cloned();
        let last = found_entries(results.get(..1).unwrap_or_default());
        let author = present
            .or_else(|| author_in(last.chain(&subject), &report))
            .or_else(|| BareJid::parse(report.author.as_deref()?).ok());
        if let Some(author) = author {
            add_latest_messages(room, report, author, subject);
        }
    });
}

/// The query for the first entries since a time.
fn entries_since(at: u64) -> Option<StoreQuery> {
    let after = LogId(first_log_id_at(&format_timestamp(at))?.0.saturating_sub(1));
    Some(StoreQuery::LogAfter { after, limit: SEARCHED_ENTRIES_MAX })
}

/// Sends the report back with the last messages of its author, and with the subject if that person has set it.
fn add_latest_messages(
    room: &mut ReportView<'_>,
    report: UserReport,
    author: BareJid,
    subject: Option<LogRow>,
) {
    let latest = StoreQuery::LogBetween {
        contact: Some(contact(&author.to_jid())),
        after: LogId(0),
        before: LogId::END,
        is_backward: true,
        limit: LATEST_MESSAGES_MAX as u32,
    };
    read(room, vec![latest], move |room, results| {
        let subject = subject.filter(|subject| found_entries(&results).all(|row| row.id != subject.id));
        send_back(room, report, &author, found_entries(&results).chain(&subject));
    });
}

/// Completes a report whose copies are of private messages without a stored author. An occupant id is a hash, so it is
/// compared with those of the people whom the room knows.
fn complete_by_occupant_id(room: &mut ReportView<'_>, mut report: UserReport) {
    let senders = StoreQuery::Records { collection: SEEN, after: None, limit: ROWS_MAX };
    read(room, vec![senders], move |room, results| {
        let Some(message) = report.copies.first().and_then(MessageCopy::message) else { return };
        let mut people = room.members().affiliated();
        people.extend(room.occupants().iter().map(|occupant| occupant.bare_jid()));
        if let [QueryResult::Records(senders)] = &results[..] {
            people.extend(senders.iter().filter_map(|sender| BareJid::parse(&sender.key).ok()));
        }
        let Some(author) = people.into_iter().find(|person| room.has_occupant_id_of(person, &message.stanza))
        else {
            return;
        };
        report.copies.retain(|copy| {
            copy.message().is_some_and(|message| room.has_occupant_id_of(&author, &message.stanza))
        });
        send_back(room, report, &author, std::iter::empty());
    });
}

/// The person who has written the first of these entries that is under the reported nickname.
fn author_in<'a>(rows: impl Iterator<Item = &'a LogRow>, report: &UserReport) -> Option<BareJid> {
    let mut entries = rows.filter_map(|row| LogEntry::from_row(row).ok());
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
fn send_back<'a>(
    room: &mut ReportView<'_>,
    mut report: UserReport,
    author: &BareJid,
    rows: impl Iterator<Item = &'a LogRow>,
) {
    let Ok(host) = BareJid::parse(&report.reporter).map(|reporter| reporter.to_domain()) else { return };
    report.author = Some(author.to_string());
    for row in rows {
        if let Some(message) = ArchivedMessage::from_row(row)
            && message.author.as_ref() == Some(author)
        {
            report.copies.push(MessageCopy::new(row, &message, room.ids()));
        }
    }
    room.post([(EntityKey::User(host.clone()), report.to_message(&host, &host))]);
}
