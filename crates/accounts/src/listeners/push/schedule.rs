//! Decides when sleeping clients are woken (XEP-0357). Messages that a person wants to see wake a client once in five
//! minutes, until it is back. Each call wakes it once, without delay.
//!
//! A client sleeps if its resource has ended, or waits to be resumed. It does not matter who else is online. A client
//! that seems connected has some seconds to acknowledge the message ([`super::undecided`]). Muted chats (XEP-0492) wake
//! nobody.

use super::PushView;
use super::notification::WakeTrigger;
use super::publish::PendingPush;
use super::xep_0357_push::PushRegistration;
use stentor_engine::QueryResult;
use stentor_entity_core::node_model::item;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_entity_core::protocol::push::PushApp;
use stentor_entity_core::stanza::notification_filter::{NotificationKind, retracted_id};
use stentor_entity_core::stanza::xep_0452_mentions::mentioning_id;
use stentor_xmpp::{Jid, MessageType, Stanza, StanzaKind, has_device_name, ns};

/// Milliseconds after which a new message wakes a client that did not come back. Services drop notifications, and
/// still report success.
const WAKE_INTERVAL: u64 = 5 * 60_000;

impl PushRegistration {
    /// True if the client was woken a moment ago.
    pub(super) fn was_recently_woken(&self, at: u64) -> bool {
        self.woken.is_some_and(|woken| at < woken.saturating_add(WAKE_INTERVAL))
    }

    /// True if each message has a notification of its own, with its sender and its text.
    fn has_content(&self, app: Option<&PushApp>) -> bool {
        app.map_or(self.is_encrypted(), |app| app.has_content)
    }

    /// True if a message of this kind has to wake the client.
    fn should_wake(&self, kind: NotificationKind, at: u64, app: Option<&PushApp>) -> bool {
        kind == NotificationKind::Call
            || (self.is_usable(at) && (self.has_content(app) || !self.was_recently_woken(at)))
    }
}

impl PushView<'_> {
    /// True if the client with this registration gets the sender and the text of each message.
    pub(super) fn has_content(&self, number: u8) -> bool {
        self.registration(number).is_some_and(|client| client.has_content(self.app_for(number)))
    }

    /// True if the client's own filters allow this stanza, and this registration is the client's one for it.
    fn is_wanted(&self, client: &PushRegistration, kind: NotificationKind, stanza: &Stanza) -> bool {
        let is_for_voip = kind == NotificationKind::Call
            && self.clients.iter().any(|other| other.has_same_client(client) && self.is_voip(other));
        let is_contact = || {
            let item = stanza.from().and_then(|from| self.roster().get(&from.to_bare()));
            item.is_some_and(|item| item.is_listed || item.is_dormant_colleague())
        };
        self.is_voip(client) == is_for_voip
            && client.tigase.as_ref().is_none_or(|tigase| tigase.allows(self.jid(), stanza, is_contact()))
    }

    /// Wakes clients for a stanza that has just arrived, and was delivered where possible.
    pub(crate) fn wake_for(&mut self, at: u64, stanza: &Stanza) {
        if self.clients.is_empty() || self.answered_calls.has_session_of(stanza) {
            return;
        }
        let Some(kind) = self.notification_kind(stanza) else {
            if let Some((sender, id)) = stanza.from().zip(retracted_id(stanza)) {
                self.remove_queued_texts_of(sender);
                self.remove_retracted_text(sender, &id);
            }
            return;
        };
        // Messages in rooms, a node's notifications and requests are only for the client in the address. Of other
        // messages, all clients get copies.
        let is_for_one = match stanza.kind() {
            StanzaKind::Message => {
                stanza.message_type() == MessageType::Groupchat || NotificationMetadata::is_waking(stanza)
            }
            StanzaKind::Iq => true,
            StanzaKind::Presence => false,
        };
        let named = if is_for_one { stanza.to().and_then(Jid::resource) } else { None };
        let trigger = WakeTrigger::Received(kind, stanza.clone());
        let mut sleeping = Vec::new();
        let now = self.now.monotonic;
        for index in 0..self.clients.len() {
            let is_due = self.clients.get(index).is_some_and(|client| {
                named.is_none_or(|name| has_device_name(&client.resource, name))
                    && client.should_wake(kind, at, client.app(self.hosts(), self.jid()))
                    && self.is_wanted(client, kind, stanza)
            });
            if !is_due {
                continue;
            }
            let (push, resources, _) = self.split();
            let Some(client) = push.clients.get(index) else { continue };
            let resource = resources.iter().find(|resource| resource.name() == &*client.resource);
            let connected = resource.filter(|resource| resource.session.is_some());
            let is_asleep = match connected.map(|resource| &resource.management) {
                _ if kind == NotificationKind::Call => true,
                None => true,
                // Without stream management, nothing shows that the client is gone.
                Some(None) => false,
                // It was woken, and has not acknowledged anything since.
                Some(Some(_)) if client.woken.is_some() => true,
                Some(Some(management)) => {
                    let position = (management.stream, management.queue.sent());
                    !push.undecided.await_ack(now, client.number, position, &trigger)
                }
            };
            if is_asleep {
                sleeping.push(client.number);
            }
        }
        if !sleeping.is_empty() {
            self.wake_unless_muted(at, sleeping, vec![trigger]);
        }
    }

    /// Wakes these clients for the messages whose chats are not muted.
    pub(super) fn wake_unless_muted(&mut self, at: u64, clients: Vec<u8>, triggers: Vec<WakeTrigger>) {
        // Without bookmarks nothing is muted.
        if !self.all_listeners().has_records_in(item::NODES) {
            self.wake(at, &clients, triggers);
            return;
        }
        let queries = triggers.iter().map(|trigger| item::query(ns::BOOKMARKS, trigger.chat())).collect();
        let check = self.undecided.begin_mute_check(clients, triggers);
        if !self.query(queries, move |account, bookmarks| account.on_bookmarks(check, &bookmarks)) {
            // Too many queries are pending, so the clients are woken without the check.
            self.on_bookmarks(check, &[]);
        }
    }

    /// Continues a check with the bookmark of each message's chat.
    fn on_bookmarks(&mut self, check: u64, bookmarks: &[QueryResult]) {
        let (clients, mut triggers) = self.undecided.end_mute_check(check);
        let mut bookmarks = bookmarks.iter();
        triggers
            .retain(|trigger| !self.is_muted_by_bookmark(bookmarks.next(), trigger.chat(), trigger.stanza()));
        self.wake(self.now.unix, &clients, triggers);
    }

    /// Wakes these clients for these messages.
    fn wake(&mut self, at: u64, clients: &[u8], mut triggers: Vec<WakeTrigger>) {
        // The sender may have been blocked, or the chat muted, while the message has waited.
        triggers.retain(|trigger| match trigger {
            WakeTrigger::Received(_, stanza) => self.notification_kind(stanza).is_some(),
            WakeTrigger::Restored(notification) => !self.is_unwanted(notification),
        });
        triggers.sort_by_key(|trigger| trigger.reason() != NotificationKind::Call);
        for number in clients.iter().copied() {
            let each = if self.has_content(number) { triggers.len() } else { 1 };
            for trigger in triggers.iter().take(each) {
                let Some(client) = self.registration(number) else { break };
                let app = self.app_for(number);
                // The client may have been woken while the query was in flight.
                if !client.should_wake(trigger.reason(), at, app) {
                    continue;
                }
                // A subscriber gets a message before its mention. The mention only notifies if the message has not.
                if trigger.stanza().and_then(mentioning_id).is_some_and(|id| client.has_notification_for(&id))
                {
                    continue;
                }
                if app.is_some() || client.is_encrypted() {
                    let notification = trigger.to_notification(self.now.unix, self.jid());
                    self.enqueue(at, number, notification);
                } else {
                    self.publish_push(at, number, PendingPush::new(Some(trigger.reason())));
                }
            }
        }
    }

    /// Records that the client with this resource is awake.
    pub(crate) fn record_awake(&mut self, name: &str) {
        if self.clients.is_empty() {
            return;
        }
        self.forget_acknowledged(name);
        let mut is_changed = false;
        for client in self.clients.iter_mut().filter(|client| &*client.resource == name) {
            is_changed |= client.woken.take().is_some();
            is_changed |= client.pending.take().is_some();
            client.reminded = None;
            client.unread = 0;
            client.waiting.clear();
            client.in_flight = None;
        }
        if is_changed {
            self.store_registrations();
        }
    }
}
