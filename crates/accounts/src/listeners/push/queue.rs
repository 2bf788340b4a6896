//! The queue of notifications of a client whose service is told more than that it should wake up: that of a configured
//! app, or one that gets encrypted notifications. One request is in flight at a time, and only a call overtakes it.
//!
//! The service's [`PushVerdict`] says whether an error concerns one notification, the device, or the whole app.

use super::PushView;
use super::notification::Notification;
use super::publish::PendingPush;
use super::xep_0357_push::PushRegistration;
use siphasher::sip::SipHasher13;
use stentor_entity_core::node_model::item;
use stentor_entity_core::protocol::push::PushVerdict;
use stentor_entity_core::stanza::notification_filter::NotificationKind;
use stentor_xmpp::{Jid, ns};

/// Notifications queued for one client. Beyond that, the oldest is dropped: the later ones count its message.
const QUEUED_MAX: usize = 100;
/// Milliseconds after which a request without a response no longer blocks the next.
const REQUEST_TIMEOUT: u64 = 30_000;
/// Milliseconds after an error in which not even a new message causes a request. Google asks for ten seconds.
const PAUSE_MIN: u64 = 10_000;
/// How often a service may postpone one notification.
const POSTPONEMENTS_MAX: u8 = 5;

/// A request to a push service that has no response yet.
#[derive(Clone, Debug)]
pub(super) struct InFlightPush {
    /// Distinguishes it from the account's other requests.
    pub request: u64,
    timeout_at: u64,
    /// The title of its notification, while the request waits for the unread count.
    pub title: Option<String>,
}

impl PushRegistration {
    /// Assigns this request to the first queued notification that is due. Fails with the time at which one is due, if
    /// the service has postponed all of them.
    pub(super) fn begin_request(&mut self, at: u64, request: u64) -> Result<(), u64> {
        if let Some(due) = self.waiting.iter().map(|notification| notification.not_before).min()
            && due > at
        {
            return Err(due);
        }
        if let Some(notification) = self.waiting.iter_mut().find(|notification| notification.not_before <= at)
        {
            notification.request = request;
            notification.remove_expired_text(at);
        }
        self.in_flight = Some(InFlightPush { request, timeout_at: at + REQUEST_TIMEOUT, title: None });
        Ok(())
    }

    /// True if the message with this archive id has a queued notification, or has had the last one.
    pub(super) fn has_notification_for(&self, id: &str) -> bool {
        self.last_id.as_deref() == Some(id)
            || self.waiting.iter().any(|queued| queued.id.as_deref() == Some(id))
    }

    /// Until when the request in flight blocks the next one.
    pub(super) fn busy_until(&self) -> u64 {
        self.in_flight.as_ref().map_or(0, |in_flight| in_flight.timeout_at)
    }

    /// The notification of this request. `None` if the client only has to connect.
    pub(super) fn notification_of(&self, request: u64) -> Option<&Notification> {
        self.waiting.iter().find(|notification| notification.request == request)
    }
}

impl PushView<'_> {
    /// Queues a notification, and sends it unless the client has to wait.
    pub(super) fn enqueue(&mut self, at: u64, number: u8, mut notification: Notification) {
        let has_content = self.has_content(number);
        if !has_content {
            notification.remove_content();
        }
        if self.registration(number).is_some_and(|client| client.waiting.len() >= QUEUED_MAX) {
            self.drop_unwanted(number);
        }
        let (push, _, out) = self.split();
        let Some(client) = push.client(number) else { return };
        // A subscriber who is in the room receives a message twice.
        if let Some(id) = &notification.id {
            let is_duplicate = client.has_notification_for(id);
            client.last_id = Some(id.clone());
            if is_duplicate {
                return;
            }
        }
        if !has_content {
            // Without content, one notification stands for all.
            client.waiting.retain(|queued| queued.ringing(at).is_some());
        }
        if client.waiting.len() >= QUEUED_MAX {
            client.waiting.remove(0);
            out.limit_reached(format!(
                "{QUEUED_MAX} push notifications are queued for a device, so the oldest was dropped. Check that its \
                 push service is reachable."
            ));
        }
        if client.is_encrypted() {
            client.unread += 1;
        }
        let pending = PendingPush::new(Some(notification.reason));
        let mut blocked_until = client.paused_until;
        if notification.reason == NotificationKind::Call {
            client.waiting.insert(0, notification);
        } else {
            client.waiting.push(notification);
            blocked_until = blocked_until.max(client.busy_until());
        }
        if blocked_until <= at {
            self.publish_push(at, number, pending);
            return;
        }
        client.pending = Some(pending);
        self.schedule_retry(number, blocked_until - at);
        self.store_registrations();
    }

    /// Removes the text from the queued notifications of the message with this archive id. They are still sent, since
    /// one of them can stand for other messages too.
    pub(super) fn remove_queued_text(&mut self, id: &str) {
        for notification in self.clients.iter_mut().flat_map(|client| client.waiting.iter_mut()) {
            if notification.id.as_deref() == Some(id) {
                notification.text = None;
            }
        }
    }

    /// Removes the text from all queued notifications of a sender who has retracted a message. A notification does not
    /// have the id that a retraction names.
    pub(super) fn remove_queued_texts_of(&mut self, sender: &Jid) {
        for notification in self.clients.iter_mut().flat_map(|client| client.waiting.iter_mut()) {
            if notification.is_from(sender) {
                notification.text = None;
            }
        }
    }

    /// True if the notification's sender was blocked, or its chat muted in the list of chats, since it was decided.
    pub(super) fn is_unwanted(&self, notification: &Notification) -> bool {
        notification
            .empty_message()
            .is_some_and(|message| self.is_from_blocked(&message) || self.is_chat_muted(&message))
    }

    /// Drops the client's queued notifications that are unwanted. Returns true if that has emptied its queue.
    pub(super) fn drop_unwanted(&mut self, number: u8) -> bool {
        let Some(client) = self.client(number) else { return false };
        let mut waiting = std::mem::take(&mut client.waiting);
        let had_some = !waiting.is_empty();
        waiting.retain(|notification| !self.is_unwanted(notification));
        let Some(client) = self.client(number) else { return false };
        client.waiting = waiting;
        had_some && client.waiting.is_empty()
    }

    /// Drops the queued notifications of a chat whose bookmark has changed, if that mutes it.
    pub(super) fn on_bookmark_published(&mut self, chat: &str) {
        let mut queued = self.clients.iter().flat_map(|client| &client.waiting);
        if !queued.any(|notification| notification.chat() == Some(chat)) {
            return;
        }
        let chat = chat.to_owned();
        self.query(vec![item::query(ns::BOOKMARKS, &chat)], move |account, bookmarks| {
            if account.is_muted_by_bookmark(bookmarks.first(), &chat, None) {
                account.drop_chat(&chat);
            }
        });
    }

    fn drop_chat(&mut self, chat: &str) {
        for client in self.clients.iter_mut().filter(|client| !client.waiting.is_empty()) {
            client.waiting.retain(|notification| notification.chat() != Some(chat));
            if client.waiting.is_empty() {
                client.pending.take_if(|pending| pending.reason.is_some());
            }
        }
        self.store_registrations();
    }

    /// Handles the service's verdict on a request. `response` describes it for an operator.
    pub(super) fn on_verdict(
        &mut self,
        at: u64,
        number: u8,
        request: u64,
        verdict: PushVerdict,
        response: &str,
    ) {
        let jitter = self.jitter(request);
        let (push, _, out) = self.split();
        let Some(client) = push.client(number) else { return };
        let is_latest = client.in_flight.take_if(|in_flight| in_flight.request == request).is_some();
        if verdict != PushVerdict::Accepted {
            client.answer = Some((at, Some(response.into())));
        }
        let mut is_finished = verdict == PushVerdict::Accepted;
        let mut pause = None;
        let notification = client.waiting.iter_mut().find(|notification| notification.request == request);
        match (verdict, notification) {
            (PushVerdict::Accepted, _) | (PushVerdict::MessageRejected, None) => {}
            // The usual cause is the size, so the notification is tried once more without its text.
            (PushVerdict::MessageRejected, Some(notification)) => {
                is_finished = notification.text.take().is_none()
            }
            (PushVerdict::MessageLater(delay), Some(notification)) => {
                notification.not_before = at + jitter(delay);
                notification.postponements += 1;
                is_finished = notification.postponements > POSTPONEMENTS_MAX;
            }
            (PushVerdict::DeviceRejected, _) => client.waiting.clear(),
            (PushVerdict::Gone, _) => {
                push.clients.retain(|client| client.number != number);
                self.store_registrations();
                return;
            }
            (PushVerdict::Later(delay) | PushVerdict::MessageLater(delay), _) => pause = Some(delay),
            (PushVerdict::Misconfigured, _) => pause = Some(0),
        }
        if is_finished {
            client.waiting.retain(|notification| notification.request != request);
            if verdict != PushVerdict::Accepted {
                out.limit_reached(format!(
                    "A push notification was dropped. Its service responded: {response}"
                ));
            }
        }
        if !is_latest {
            self.store_registrations();
            return;
        }
        if verdict == PushVerdict::Accepted {
            client.record_success(at);
        } else {
            // The client was not woken, so the next message tries again.
            client.woken = None;
        }
        match (pause, client.waiting.first().map(|next| next.reason)) {
            (Some(pause), _) => {
                let pause = pause.max(PAUSE_MIN);
                client.paused_until = at + jitter(pause);
                if let Some(pending) = client.pending {
                    self.schedule_retry(number, jitter(pending.retry_delay().max(pause)));
                }
            }
            (None, Some(reason)) => return self.publish_push(at, number, PendingPush::new(Some(reason))),
            (None, None) => client.pending = None,
        }
        self.store_registrations();
    }

    /// A function that lengthens a delay by up to a half. The part differs between accounts and requests, so that
    /// requests which have failed together are not retried together.
    fn jitter(&self, request: u64) -> impl Fn(u64) -> u64 + use<> {
        let permille = SipHasher13::new_with_keys(request, 0).hash(self.jid().as_str().as_bytes()) % 500;
        move |delay| delay + delay * permille / 1_000
    }
}
