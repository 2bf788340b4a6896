//! The ids of the messages that a backend sends. Such an id is the `id` of the stanza, so it is the same for the sender,
//! the recipient and a room, while each of their archives has its own archive id for the message.
//!
//! An id begins with the time of sending, and a log is ordered by time. So a message is found among the entries that
//! follow that time. This needs no index that each message would have to write, and works after an import too.

use stentor_engine::{EntityCommand, EntityKey, LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::{ArchiveIds, FullTextFilter};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, ns};
use tokio::time::sleep;

use crate::limits::{
    ARCHIVE_BATCH_SIZE, CLOCK_DIFFERENCE_MAX_MILLISECONDS, CLOCK_DIFFERENCE_USUAL_MILLISECONDS,
    MESSAGE_ARRIVAL_MILLISECONDS, MESSAGE_ARRIVAL_POLL_INTERVAL,
};
use crate::{AdminContext, ControlError, ControlErrorKind, OperationResult};

/// The hexadecimal digits of an id: the time in milliseconds since 1970 UTC, and then random ones.
const TIME_DIGITS: usize = 11;
const RANDOM_DIGITS: usize = 13;

/// The id for a message that is sent now.
pub(crate) fn new_message_id() -> OperationResult<String> {
    let random = getrandom::u64().map_err(ControlError::unexpected)? >> (64 - 4 * RANDOM_DIGITS);
    Ok(format!("{:0TIME_DIGITS$x}{random:0RANDOM_DIGITS$x}", AdminContext::now()))
}

/// The time in an id of [`new_message_id`]. `None` if the id has another form.
fn sent_at(id: &str) -> Option<u64> {
    if id.len() != TIME_DIGITS + RANDOM_DIGITS || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u64::from_str_radix(id.get(..TIME_DIGITS)?, 16).ok()
}

/// The first log id of the time that lies so many milliseconds before `at`.
fn first_id_before(at: u64, milliseconds: u64) -> LogId {
    LogId(at.saturating_sub(milliseconds) << LogId::SERIAL_BITS)
}

/// True if an entry is the message with this id. An error repeats the id, and the outbox may have a copy.
fn is_message(row: &LogRow, id: &str) -> bool {
    let Ok(entry) = LogEntry::from_row(row) else { return false };
    let is_only_in_outbox = !entry.is_archived && matches!(entry.direction, EntryDirection::Out(_));
    entry.stanza.id() == Some(id) && !entry.stanza.is_error() && !is_only_in_outbox
}

impl AdminContext {
    /// Translates the id that `message.send` has returned into the message's id in the archive of an account or a room.
    /// Any other id is returned unchanged, and so is that of a message that the archive does not have.
    pub(crate) async fn resolve_message_id(&self, owner: &EntityKey, id: String) -> OperationResult<String> {
        let Some(sent_at) = sent_at(&id) else { return Ok(id) };
        loop {
            // `message.send` responds before the recipient has stored the message.
            let is_recent = Self::now().abs_diff(sent_at) < MESSAGE_ARRIVAL_MILLISECONDS;
            match self.wait_for_writes(owner).await {
                Err(error) if error.kind == ControlErrorKind::NotFound => return Ok(id),
                result => result?,
            }
            if let Some(archive_id) = self.find_message(owner, &id, sent_at).await? {
                return Ok(archive_id);
            }
            if !is_recent {
                return Ok(id);
            }
            sleep(MESSAGE_ARRIVAL_POLL_INTERVAL).await;
        }
    }

    /// Waits until the messages that an account or a room has accepted so far are in the store.
    async fn wait_for_writes(&self, owner: &EntityKey) -> OperationResult<()> {
        if let EntityKey::User(account) = owner {
            return self.send_command(account, EntityCommand::Describe).await.map(drop);
        }
        self.send_iq(owner.clone(), IqType::Get, &ElementBuilder::new("ping", ns::PING).build())
            .await
            .map(drop)
    }

    /// Searches forward from the time of sending, so that a later message which imitates the id does not count. Then it
    /// searches backward, since the clock of the owner's member may have been behind.
    async fn find_message(
        &self,
        owner: &EntityKey,
        id: &str,
        sent_at: u64,
    ) -> OperationResult<Option<String>> {
        let start = first_id_before(sent_at, CLOCK_DIFFERENCE_USUAL_MILLISECONDS);
        if let Some(archive_id) = self.search_log(owner, id, (start, LogId::END), false).await? {
            return Ok(Some(archive_id));
        }
        let earliest = first_id_before(sent_at, CLOCK_DIFFERENCE_MAX_MILLISECONDS);
        self.search_log(owner, id, (earliest, start.next()), true).await
    }

    /// Searches the entries between two log ids, and reads no more of them than one request of a full-text search.
    async fn search_log(
        &self,
        owner: &EntityKey,
        id: &str,
        (mut after, mut before): (LogId, LogId),
        is_backward: bool,
    ) -> OperationResult<Option<String>> {
        let mut filter = FullTextFilter::parse(id).map_err(ControlError::refused)?;
        loop {
            let limit = filter.batch_size(ARCHIVE_BATCH_SIZE);
            let log = StoreQuery::LogBetween { contact: None, after, before, is_backward, limit };
            let results =
                self.read(owner.clone(), vec![ArchiveIds::query(owner), filter.throttle(log)]).await?;
            let [QueryResult::Record(key), QueryResult::Log(rows)] = &results[..] else {
                return Err(ControlError::failed());
            };
            if let Some(row) = rows.iter().find(|row| filter.may_match(row) && is_message(row, id)) {
                return Ok(Some(ArchiveIds::from_record(key.as_ref()).id_for(row)));
            }
            let Some(last) = rows.last() else { return Ok(None) };
            if rows.len() < limit as usize || !filter.consume_budget(rows) {
                return Ok(None);
            }
            if is_backward {
                before = last.id;
            } else {
                after = last.id;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_id_of_this_form_has_a_time() {
        let before = AdminContext::now();
        assert!(sent_at(&new_message_id().unwrap()).is_some_and(|at| at >= before));
        assert_eq!(sent_at("000000000ff0123456789abc"), Some(255));
        for other in
            ["", "m1", "+00000000ff0123456789abc", "AAAAAAAAAAAAAAAAAAAAAA", "0000000000é123456789abc0"]
        {
            assert_eq!(sent_at(other), None, "{other}");
        }
    }
}
