//! An operator clears a room's history. Each request removes one batch of the log, as retention does.

use crate::room::{Room, RoomFact, RoomQuery};
use stentor_engine::{CommandReply, Effects, LogId, Now, QueryResult, RequestId, StoreQuery};
use stentor_entity_core::archive::trim_entries;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::rooms::{ClearRoomHistory, ClearedBatch};
use stentor_xmpp::Stanza;

/// Log entries that one request removes.
const BATCH_SIZE: u32 = 200;

/// A request to clear the history that waits for the store.
#[derive(Debug)]
pub(crate) struct PendingClearing {
    request_id: RequestId,
    request: Stanza,
    /// The entries between these two are removed.
    after: LogId,
    before: LogId,
}

impl Room {
    /// Queries the store for the batch that a request names.
    pub(crate) fn begin_clearing(&mut self, request_id: RequestId, request: Stanza, effects: &mut Effects) {
        let batch = if self.lifecycle.exists() { ClearRoomHistory::from_stanza(&request) } else { None };
        let Some(ClearRoomHistory { after, before }) = batch else {
            effects.reply(request_id, CommandReply::NotFound);
            return;
        };
        let before = before.unwrap_or_else(|| self.delivery.tail().next());
        let query =
            StoreQuery::LogBetween { contact: None, after, before, is_backward: false, limit: BATCH_SIZE };
        let clearing = Box::new(PendingClearing { request_id, request, after, before });
        self.queries.query(RoomQuery::Clearing(clearing), vec![query], effects);
    }

    /// Removes the entries that the store has read, and responds with the position of the next batch.
    pub(crate) fn clear_batch(
        &mut self,
        now: Now,
        clearing: &PendingClearing,
        query_result: &[QueryResult],
        effects: &mut Effects,
    ) {
        let [QueryResult::Log(rows)] = query_result else {
            effects.reply(clearing.request_id, CommandReply::Failed);
            return;
        };
        let mut batch = ClearedBatch { messages: 0, before: clearing.before, next: Some(clearing.after) };
        // A pending read of the history would bring removed messages back, so the operator asks for this batch again.
        if !self.log.is_loading() {
            trim_entries(rows, clearing.before, |id| self.delivery.is_unsettled(id), effects);
            for row in rows.iter().filter(|row| row.id < clearing.before) {
                let Ok(LogEntry { direction: EntryDirection::Groupchat(_), stanza, .. }) =
                    LogEntry::from_row(row)
                else {
                    continue;
                };
                self.history.remove(row.id);
                self.emit_fact(now, RoomFact::Retracted { id: row.id, message: &stanza }, effects);
                batch.messages += 1;
            }
            batch.next = if rows.len() < BATCH_SIZE as usize { None } else { rows.last().map(|row| row.id) };
        }
        let response = clearing.request.result_reply(Some(&batch.to_element()));
        effects.reply(clearing.request_id, CommandReply::Response(response));
    }
}
