//! The last messages of a room that has ended. They come with the end of the subscription, and take the place of the
//! room's log until a client has acknowledged them, or they count as missed.

use super::account::AccountMucSubView;
use super::delivery::SubscriptionPage;
use crate::user::ACK_TIMEOUT;
use stentor_entity_core::node_model::item;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::subscriptions::{LastRoomMessage, LastRoomMessages, RoomSubscription};
use stentor_entity_core::stanza::mucsub::MucSubNode;
use stentor_xmpp::{BareJid, Stanza, ns};

/// The last messages of a subscription as a page, if it has any.
pub(super) fn last_page(subscription: &RoomSubscription) -> Option<SubscriptionPage> {
    if subscription.last_messages.is_empty() {
        return None;
    }
    let messages = subscription.last_messages.iter().filter_map(LastRoomMessage::parse).collect();
    Some(SubscriptionPage { after: 0, messages, end: 0, is_live: false })
}

/// True while no client has acknowledged the last message of an ended room, and one may still do so.
fn awaits_ack(subscription: &RoomSubscription, now: u64) -> bool {
    let last = subscription.last_messages.last();
    subscription.has_undelivered() && last.is_some_and(|last| now.abs_diff(last.at) < ACK_TIMEOUT)
}

/// The last messages of others that no client has acknowledged, and that were not reported as missed yet.
fn undecided_messages(subscription: &RoomSubscription) -> Vec<Stanza> {
    let Some(after) = subscription.undecided_after else { return Vec::new() };
    if !MucSubNode::Messages.is_in(subscription.log.nodes) {
        return Vec::new();
    }
    let after = after.max(subscription.log.position);
    let is_undecided = |message: &&LastRoomMessage| {
        !message.is_own && message.id > after && subscription.gap_at(message.id).is_none()
    };
    let messages = subscription.last_messages.iter().filter(is_undecided).filter_map(LastRoomMessage::parse);
    messages.map(|message| message.stanza).collect()
}

impl AccountMucSubView<'_> {
    /// Handles the notice that a room has ended, and passes its last messages to the clients that lack them.
    pub(super) fn on_room_ended(&mut self, room: &BareJid, notice: &Stanza) {
        let LastRoomMessages { mut messages, omitted } =
            LastRoomMessages::from_stanza(notice).unwrap_or_default();
        let watches_missed = self.watches_missed();
        let now = self.now.unix;
        let Some(subscription) = self.all.get_mut(room.as_str()) else { return };
        let decided =
            subscription.undecided_after.unwrap_or(subscription.log.last).max(subscription.log.position);
        subscription.undecided_after = watches_missed.then_some(decided);
        messages.retain(|message| message.id > subscription.log.start);
        if let Some((first, last)) = messages.first().zip(messages.last()) {
            subscription.log.start = first.id - 1;
            subscription.log.last = last.id;
            subscription.last_messages = messages;
            self.deliver_room(room, None);
        }
        if watches_missed && decided < omitted {
            self.out.limit_reached(format!(
                "The last messages of {room} were too large for its subscribers when it ended, so some have no \
                 room.message.missed event."
            ));
        }
        let has_clients = !self.clients().is_empty();
        match self.all.get_mut(room.as_str()) {
            Some(subscription) if has_clients && awaits_ack(subscription, now) => {
                let position = subscription.log.position;
                subscription.last_messages.retain(|message| message.id > position);
                self.set_timer();
            }
            _ => self.close_log(room),
        }
    }

    /// Closes the logs of the ended rooms whose last messages were acknowledged, or count as missed now.
    pub(super) fn close_due_logs(&mut self) {
        let now = self.now.unix;
        let open = self.all.values().filter(|subscription| !subscription.last_messages.is_empty());
        let open: Vec<_> =
            open.map(|subscription| (subscription.room.clone(), awaits_ack(subscription, now))).collect();
        for (room, is_waiting) in open {
            if is_waiting {
                self.set_timer();
            } else if let Ok(room) = BareJid::parse(&room) {
                self.close_log(&room);
                self.save(room.as_str());
            }
        }
    }

    /// Drops the last messages of an ended room, so that no client catches up any more, and reports the missed ones. The
    /// caller saves the subscription.
    pub(super) fn close_log(&mut self, room: &BareJid) {
        let Some(subscription) = self.all.get_mut(room.as_str()) else { return };
        let missed = undecided_messages(subscription);
        subscription.last_messages = Vec::new();
        subscription.undecided_after = None;
        subscription.log.last = subscription.log.position;
        subscription.log.start = subscription.log.position;
        self.mark_unsaved(room.as_str());
        if missed.is_empty() {
            return;
        }
        let is_reading = self.all_listeners().has_records_in(item::NODES) && {
            let room = room.clone();
            let missed = missed.clone();
            self.query(vec![item::query(ns::BOOKMARKS, room.as_str())], move |account, results| {
                for message in missed {
                    account.report_missed(&room, message, results.first());
                }
            })
        };
        if !is_reading {
            for message in missed {
                self.report_missed(room, message, None);
            }
        }
    }
}
