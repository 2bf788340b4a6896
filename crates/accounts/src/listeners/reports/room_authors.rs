//! Finds the person behind a reported address in a room. The author comes from what the server has stored about a
//! message, and never from the reporter. Only the host's own rooms count, since another tenant's operators must not
//! learn who is there.

use super::AbuseReportView;
use std::collections::BTreeSet;
use stentor_engine::{EntityKey, LogId, QueryResult};
use stentor_entity_core::ArchivedMessage;
use stentor_entity_core::account_model::relayed_authors::RelayedAuthor;
use stentor_entity_core::admin_tasks::reports::{MessageCopy, UserReport, entry_query, found_entries};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_xmpp::{BareJid, FullJid, Jid};

/// Records of authors that are read for a report. With more, the one that was found may not be the only one.
const AUTHORS_MAX: u32 = 1_000;

impl AbuseReportView<'_> {
    fn is_in_own_room(&self, address: &Jid) -> bool {
        address.local().is_some() && self.hosts().muc_domain(self.jid().domain()) == Some(address.domain())
    }

    /// Passes a report about a nickname to its room, which sends it to the host if it finds the author.
    pub(super) fn query_room(&mut self, report: &UserReport) {
        let Ok(occupant) = FullJid::parse(&report.reported) else { return };
        let room = occupant.to_bare();
        if self.is_in_own_room(&room.to_jid()) {
            self.send_report(EntityKey::Room(room), report);
        }
    }

    /// Completes a report by what a room has passed on to the account. `entries` are those of the reported messages.
    pub(super) fn find_relayed_author(&mut self, report: &UserReport, reported: Jid, entries: Vec<LogId>) {
        let names_only_room_messages = entries.is_empty() && !report.messages.is_empty();
        if names_only_room_messages || !self.is_in_own_room(&reported) {
            return;
        }
        let mut queries = vec![RelayedAuthor::query_all(AUTHORS_MAX)];
        queries.extend(entries.into_iter().map(entry_query));
        let report = report.clone();
        self.query(queries, move |account, results| account.complete_report(report, &reported, &results));
    }

    fn complete_report(&mut self, mut report: UserReport, reported: &Jid, results: &[QueryResult]) {
        if found_entries(results).next().is_none() {
            report.author = results.first().and_then(|authors| sole_author(authors, reported));
        } else {
            self.copy_relayed_messages(&mut report, reported, results);
        }
        match (&report.author, report.messages.is_empty()) {
            (Some(_), false) => self.send_to_host(&report),
            // Without a message, the room prefers whom it knows under the nickname. And it knows the occupant ids of
            // messages from before format level 8.
            (Some(_), true) | (None, false) => self.query_room(&report),
            (None, true) => {}
        }
    }

    /// Names the author of the first message from the reported address, and copies that person's messages.
    fn copy_relayed_messages(&self, report: &mut UserReport, reported: &Jid, results: &[QueryResult]) {
        let mut received = Vec::new();
        for row in found_entries(results) {
            if let Ok(entry) = LogEntry::from_row(row)
                && matches!(entry.direction, EntryDirection::In(_))
                && entry.stanza.from() == Some(reported)
            {
                received.push((row, entry.relayed_author));
            }
        }
        let author = received.iter().find_map(|(_, author)| author.clone());
        report.author = author.as_ref().map(BareJid::to_string);
        for (row, _) in received.into_iter().filter(|(_, other)| *other == author) {
            if let Some(message) = ArchivedMessage::from_row(row) {
                report.copies.push(MessageCopy::new(row, &message, self.ids()));
            }
        }
    }
}

/// The person who has written to the account under this address, if there is only one.
fn sole_author(query_result: &QueryResult, address: &Jid) -> Option<String> {
    let records = RelayedAuthor::read(query_result);
    if records.len() >= AUTHORS_MAX as usize {
        return None;
    }
    let matching = records.into_iter().filter(|record| record.from == address.as_str());
    let mut authors: BTreeSet<String> = matching.map(|record| record.author).collect();
    if authors.len() == 1 { authors.pop_first() } else { None }
}
