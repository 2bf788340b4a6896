//! Messages for which it is still open whether they wake a client: the client seems connected and has some seconds to
//! acknowledge them, or the settings of their chats are being read.
//!
//! They survive the loss of the account, but cause no commit for each message. Their record joins the next write that
//! the account makes anyway: that of the message itself, or of a subscriber's position in a room. An occupant's account
//! writes nothing for a room's message. If its stream survives, the message is found in the stream's queue. If not, the
//! client gets a [reminder](super::reminders).

use super::PushView;
use super::notification::{Notification, WakeTrigger};
use crate::user::ACK_TIMEOUT;
use crate::user::{Resource, sender_ids};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::StreamId;
use stentor_entity_core::account_model::SUSPENDED;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::state::stored;
use stentor_xmpp::{Jid, MessageType, Stanza, StanzaCounter};

/// The name of the record, in the collection `state`.
pub(super) const UNDECIDED_RECORD: &str = "push-undecided";
/// Messages that are remembered for one client. Beyond that, a message replaces the oldest of its chat. A message of
/// yet another chat wakes the client at once.
const UNACKED_MAX: usize = 32;

/// The undecided messages of an account.
#[derive(Debug, Default)]
pub(super) struct UndecidedMessages {
    /// The oldest first.
    unacked: Vec<UnackedMessage>,
    /// The messages that wait for a store query, with the clients that they may wake.
    mute_checks: BTreeMap<u64, (Vec<u8>, Vec<WakeTrigger>)>,
    /// True if the record may differ from this state.
    is_changed: bool,
    is_stored: bool,
    /// True from the load until the sessions have attached.
    pub is_recovering: bool,
}

/// A message that a client was sent and has not acknowledged.
#[derive(Debug)]
struct UnackedMessage {
    /// The number of the client's registration.
    client: u8,
    /// The stream, and the count that acknowledges the message. `None` if it was restored from the record.
    position: Option<(StreamId, StanzaCounter)>,
    /// When the client is woken, on the monotonic clock.
    deadline: u64,
    trigger: WakeTrigger,
}

#[derive(Serialize, Deserialize)]
struct UndecidedRecord {
    v: u8,
    /// Each with the number of its registration.
    notifications: Vec<(u8, Notification)>,
}

impl UnackedMessage {
    /// Whether the client has acknowledged the message. `None` if the message was not sent on its present stream.
    fn is_acknowledged(&self, resource: Option<&Resource>) -> Option<bool> {
        let (stream, count) = self.position?;
        let management = resource?.management.as_ref().filter(|management| management.stream == stream)?;
        Some(management.queue.acknowledged().since(count) < u32::MAX / 2)
    }
}

/// True if the client is connected, and has acknowledged all that it was sent.
fn is_up_to_date(resource: &Resource) -> bool {
    resource.session.is_some()
        && resource.management.as_ref().is_none_or(|management| management.queue.is_empty())
}

/// The messages of rooms that a connected client has not acknowledged.
fn unacked_room_messages(resource: &Resource) -> Vec<Stanza> {
    let is_from_room = |message: &Stanza| message.message_type() == MessageType::Groupchat;
    let queue = resource.management.iter().flat_map(|management| management.queue.iter());
    let messages = queue.filter(|unacked| unacked.bytes.starts_with(b"<message"));
    messages.filter_map(|unacked| Stanza::from_bytes(&unacked.bytes)).filter(is_from_room).collect()
}

impl UndecidedMessages {
    /// Restores the messages from their record.
    pub(super) fn recover(&mut self, value: &[u8]) {
        self.is_stored = true;
        let Some(UndecidedRecord { notifications, .. }) = stored::decode(value) else { return };
        for (client, notification) in notifications {
            let trigger = WakeTrigger::Restored(notification);
            self.unacked.push(UnackedMessage { client, position: None, deadline: u64::MAX, trigger });
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.unacked.is_empty() && self.mute_checks.is_empty() && !self.is_stored
    }

    /// True if the end of an event may have to resume or store messages, or to set the timer.
    pub(super) fn needs_update(&self) -> bool {
        self.is_recovering || self.is_changed || !self.is_idle()
    }

    /// Records that a client was sent a message on this stream, up to this count. Returns false if there is no space.
    pub(super) fn await_ack(
        &mut self,
        now: u64,
        client: u8,
        position: (StreamId, StanzaCounter),
        trigger: &WakeTrigger,
    ) -> bool {
        let mut deadline = now + ACK_TIMEOUT;
        if self.unacked.iter().filter(|message| message.client == client).count() >= UNACKED_MAX {
            let is_same_chat = |message: &UnackedMessage| {
                message.client == client && message.trigger.chat() == trigger.chat()
            };
            let Some(oldest) = self.unacked.iter().position(is_same_chat) else { return false };
            // Otherwise a busy chat would postpone the notification for ever.
            deadline = self.unacked.remove(oldest).deadline;
        }
        self.unacked.push(UnackedMessage {
            client,
            position: Some(position),
            deadline,
            trigger: trigger.clone(),
        });
        self.is_changed = true;
        true
    }

    /// Keeps messages while the settings of their chats are read. Returns the key for [`Self::end_mute_check`].
    pub(super) fn begin_mute_check(&mut self, clients: Vec<u8>, triggers: Vec<WakeTrigger>) -> u64 {
        let key = self.mute_checks.last_key_value().map_or(0, |(last, _)| last + 1);
        self.mute_checks.insert(key, (clients, triggers));
        self.is_changed = true;
        key
    }

    /// Returns the clients and the messages of a check.
    pub(super) fn end_mute_check(&mut self, key: u64) -> (Vec<u8>, Vec<WakeTrigger>) {
        self.is_changed = true;
        self.mute_checks.remove(&key).unwrap_or_default()
    }

    /// Removes the unacknowledged messages that match, and returns them.
    fn take_unacked(&mut self, mut predicate: impl FnMut(&UnackedMessage) -> bool) -> Vec<WakeTrigger> {
        let taken = self.unacked.extract_if(.., |message| predicate(message));
        let triggers: Vec<_> = taken.map(|message| message.trigger).collect();
        self.is_changed |= !triggers.is_empty();
        triggers
    }
}

impl PushView<'_> {
    /// Forgets the messages that the client with this resource has got. On a new stream, it gets all of them anew.
    pub(super) fn forget_acknowledged(&mut self, name: &str) {
        if self.undecided.unacked.is_empty() {
            return;
        }
        let (push, resources, _) = self.split();
        let resource = resources.iter().find(|resource| resource.name() == name);
        for client in push.clients.iter().filter(|client| &*client.resource == name) {
            push.undecided.take_unacked(|message| {
                message.client == client.number && message.is_acknowledged(resource).unwrap_or(true)
            });
        }
    }

    /// Forgets the deleted message with this archive id.
    pub(super) fn forget_deleted(&mut self, id: &str) {
        let own = self.jid().clone();
        let is_deleted = |trigger: &WakeTrigger| trigger.to_stored(&own).id.as_deref() == Some(id);
        self.undecided.take_unacked(|message| is_deleted(&message.trigger));
        // The results of a check are matched by position, so its message stays and only loses its text.
        for (_, triggers) in self.undecided.mute_checks.values_mut() {
            for trigger in triggers {
                if is_deleted(trigger) {
                    *trigger = WakeTrigger::Restored(trigger.to_stored(&own));
                }
            }
        }
    }

    /// Removes the text of the undecided message that this sender has retracted. The message can still wake a client.
    pub(super) fn remove_retracted_text(&mut self, sender: &Jid, id: &str) {
        let own = self.jid().clone();
        let has_id = |message: &Stanza| sender_ids(message).iter().any(|name| name == id);
        let undecided = &mut self.undecided;
        let unacked = undecided.unacked.iter_mut().map(|message| &mut message.trigger);
        let checked = undecided.mute_checks.values_mut().flat_map(|(_, triggers)| triggers.iter_mut());
        for trigger in unacked.chain(checked) {
            if trigger.chat() != sender.bare() || !trigger.stanza().is_some_and(has_id) {
                continue;
            }
            let notification = trigger.to_stored(&own);
            // A room can retract any of its messages, but an occupant only their own.
            if sender.is_bare() || notification.is_from(sender) {
                *trigger = WakeTrigger::Restored(notification);
            }
        }
    }

    /// Wakes the clients that have not acknowledged a message in time.
    pub(super) fn on_ack_timeout(&mut self) {
        let now = self.now.monotonic;
        let numbers: Vec<u8> = self.clients.iter().map(|client| client.number).collect();
        for number in numbers {
            let (push, resources, _) = self.split();
            let Some(client) = push.client(number) else { continue };
            let resource = resources.iter().find(|resource| resource.name() == &*client.resource);
            let is_due = |message: &UnackedMessage| message.client == number && message.deadline <= now;
            push.undecided.take_unacked(|message| {
                is_due(message)
                    && message
                        .is_acknowledged(resource)
                        .unwrap_or_else(|| resource.is_some_and(is_up_to_date))
            });
            if push.undecided.unacked.iter().any(is_due) {
                let triggers = push.undecided.take_unacked(|message| message.client == number);
                self.wake_unless_muted(self.now.unix, vec![number], triggers);
            }
        }
        self.store_undecided();
    }

    /// Runs after each event. Lets the record join the event's writes, and sets the timer.
    pub(super) fn update_undecided(&mut self) {
        if self.undecided.is_recovering {
            self.resume_undecided();
        }
        if self.undecided.is_changed && self.out.has_writes() {
            self.store_undecided();
        }
        if self.undecided.is_idle() || self.out.is_timer_set(super::ACK_TIMER) {
            return;
        }
        let deadline = self.undecided.unacked.iter().map(|message| message.deadline).min();
        let after = deadline.map_or(ACK_TIMEOUT, |deadline| deadline.saturating_sub(self.now.monotonic));
        self.out.set_timer(after, super::ACK_TIMER);
    }

    /// Continues with the messages that the previous user entity left undecided.
    fn resume_undecided(&mut self) {
        self.undecided.is_recovering = false;
        // A record that is left without messages is deleted.
        self.undecided.is_changed |= self.undecided.unacked.is_empty();
        let deadline = self.now.monotonic + self.reconnect_grace();
        for message in &mut self.undecided.unacked {
            message.deadline = message.deadline.min(deadline);
        }
        let is_watched = |resource: &&Resource| {
            resource.session.is_some()
                && self
                    .clients
                    .iter()
                    .any(|client| &*client.resource == resource.name() && client.woken.is_none())
        };
        let messages: Vec<Stanza> =
            self.clients().iter().filter(is_watched).flat_map(unacked_room_messages).collect();
        for message in &messages {
            self.wake_for(self.now.unix, message);
        }
    }

    /// Writes the record, if it is outdated.
    pub(super) fn store_undecided(&mut self) {
        // An account without push must not allocate the listener's state.
        if !self.undecided.is_changed && self.undecided.unacked.is_empty() {
            return;
        }
        let (push, ..) = self.split();
        push.undecided
            .take_unacked(|message| push.clients.iter().all(|client| client.number != message.client));
        if !std::mem::take(&mut self.undecided.is_changed) {
            return;
        }
        let notifications = self.undecided_notifications();
        let is_stored = !notifications.is_empty();
        let was_stored = std::mem::replace(&mut self.undecided.is_stored, is_stored);
        if is_stored {
            self.out.put(STATE, UNDECIDED_RECORD, stored::encode(&UndecidedRecord { v: 1, notifications }));
        }
        match (was_stored, is_stored) {
            // The next process or member loads an account with this record.
            (false, true) => self.out.put(SUSPENDED, UNDECIDED_RECORD, "{}"),
            (true, false) => {
                self.out.delete(STATE, UNDECIDED_RECORD);
                self.out.delete(SUSPENDED, UNDECIDED_RECORD);
            }
            _ => {}
        }
    }

    fn undecided_notifications(&self) -> Vec<(u8, Notification)> {
        let mut notifications = Vec::new();
        let checks = &self.undecided.mute_checks;
        for (clients, triggers) in checks.values().skip(checks.len().saturating_sub(UNACKED_MAX)) {
            for client in clients {
                notifications.extend(triggers.iter().map(|trigger| (*client, trigger.to_stored(self.jid()))));
            }
        }
        for message in &self.undecided.unacked {
            notifications.push((message.client, message.trigger.to_stored(self.jid())));
        }
        notifications
    }
}
