//! Decides which messages of a room the subscriber has missed: those that would wake a phone, and that no client has
//! acknowledged in time. The room's polls drive this. The account confirms a poll only when all is decided, so no crash
//! loses a decision, and a message costs no write of its own.

use super::account::{AccountMucSubView, entries_query};
use crate::user::ACK_TIMEOUT;
use crate::user::AccountFact;
use stentor_engine::{LogId, LogRow, QueryResult};
use stentor_entity_core::node_model::item;
use stentor_entity_core::room_model::RoomMessage;
use stentor_entity_core::stanza::mucsub::MucSubNode;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_xmpp::{BareJid, Stanza, ns};

/// Log entries that are read at once.
const PAGE_SIZE: u32 = 100;

impl AccountMucSubView<'_> {
    pub(super) fn watches_missed(&self) -> bool {
        self.hosts().has_webhook(WebhookEventKind::RoomMessageMissed, self.jid().domain())
    }

    /// Responds to a poll for the messages up to `polled`, once they are decided.
    pub(super) fn decide_missed(&mut self, room: BareJid, polled: LogId) {
        // The position has to include the messages that clients have got as occupants.
        if self.watches_missed() {
            self.deliver_room(&room, None);
        }
        let Some(subscription) = self.all.get(room.as_str()) else { return };
        let Some(undecided_after) = subscription.undecided_after else {
            return self.confirm_poll(room, polled);
        };
        let log = subscription.log;
        let after = undecided_after.max(log.position);
        if after >= log.last || !MucSubNode::Messages.is_in(log.nodes) {
            self.set_undecided(&room, None);
            self.confirm_poll(room, polled);
            return;
        }
        let mut queries = entries_query(&room, after, &log, false, PAGE_SIZE);
        queries.push(item::query(ns::BOOKMARKS, room.as_str()));
        self.query(queries, move |account, results| {
            let [QueryResult::Log(rows), bookmark] = &results[..] else { return };
            let subscription = account.all.get(room.as_str());
            // Another poll has decided these messages meanwhile, or the subscription has ended.
            if subscription.is_none_or(|own| own.is_over || own.undecided_after != Some(undecided_after)) {
                return;
            }
            let decided = account.decide_rows(&room, rows, bookmark);
            let is_complete = decided == rows.len();
            let end = match rows.get(..decided).and_then(<[LogRow]>::last) {
                _ if is_complete && rows.len() < PAGE_SIZE as usize => log.last,
                Some(last) => last.id.0,
                None => return,
            };
            account.set_undecided(&room, Some(end));
            if is_complete {
                account.decide_missed(room, polled);
            }
        });
    }

    /// Reports the missed messages among these entries, up to the first that a client may still acknowledge. Returns the
    /// number of decided entries.
    fn decide_rows(&mut self, room: &BareJid, rows: &[LogRow], bookmark: &QueryResult) -> usize {
        let Some(log) = self.all.get(room.as_str()).map(|subscription| subscription.log) else { return 0 };
        let is_connected = self.clients().iter().any(|client| client.session.is_some());
        for (index, row) in rows.iter().enumerate() {
            let Some((message, by)) = RoomMessage::from_row(row, room, &log.ids) else { continue };
            if row.id.0 <= log.position || by == *self.jid() || message.is_retracted() {
                continue;
            }
            if is_connected && self.now.unix < message.at + ACK_TIMEOUT {
                return index;
            }
            self.report_missed(room, message.stanza, Some(bookmark));
        }
        rows.len()
    }

    /// Reports a message that no client has acknowledged, if it would wake a phone. `bookmark` is the result of the query
    /// for the room's bookmark.
    pub(super) fn report_missed(&mut self, room: &BareJid, message: Stanza, bookmark: Option<&QueryResult>) {
        let stanza = message.with_to(self.jid());
        if self.notification_kind(&stanza).is_some()
            && !self.is_muted_by_bookmark(bookmark, room.as_str(), Some(&stanza))
        {
            self.emit(AccountFact::MissedInRoom(&stanza));
        }
    }

    fn set_undecided(&mut self, room: &BareJid, after: Option<u64>) {
        if let Some(subscription) = self.all.get_mut(room.as_str()) {
            subscription.undecided_after = after;
            self.mark_unsaved(room.as_str());
        }
        // An event and the record that marks it as done belong into one write.
        self.save(room.as_str());
    }
}
