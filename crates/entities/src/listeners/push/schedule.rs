//! Decides when sleeping clients are woken (XEP-0357). Messages that a person wants to see wake a client once in five
//! minutes, until it is back. Each call wakes it, without delay.
//!
//! A client sleeps if its resource has ended, or waits to be resumed. It does not matter who else is online. A client
//! that seems connected has some seconds to acknowledge the message. Muted chats (XEP-0492) wake nobody.

use super::PushView;
use super::publish::PendingPush;
use super::xep_0357_push::PushRegistration;
use super::xep_0492_muted::is_muted;
use crate::protocol::push::PushApp;
use crate::pubsub::model::item;
use crate::stanza::notification_filter::{NotificationKind, notification_kind};
use crate::state::ListenerEffects;
use crate::user::Resource;
use std::sync::Arc;
use stentor_engine::QueryResult;
use stentor_xmpp::{Jid, MessageType, Stanza, StanzaCounter, StanzaKind, ns};

/// Milliseconds that a connected client has to acknowledge a message.
const ACK_TIMEOUT: u64 = 10_000;
/// Milliseconds after which a new message wakes a client that did not come back. Services drop notifications, and
/// still report success.
const WAKE_INTERVAL: u64 = 5 * 60_000;
/// Chats that are remembered while one client has to acknowledge messages. With as many, it is woken even if they
/// are muted, since a further one may not be.
const UNACKED_CHATS_MAX: usize = 32;

/// Messages that a client was sent and has not acknowledged.
#[derive(Clone, Debug)]
pub(super) struct UnackedMessages {
    /// The counts of the stream that acknowledge the first and the last of them.
    first: StanzaCounter,
    last: StanzaCounter,
    /// One message of each chat. For an app that may show it, this is the last.
    stanzas: Vec<Stanza>,
}

impl PushRegistration {
    /// True if the client was woken a moment ago.
    pub(super) fn was_recently_woken(&self, at: u64) -> bool {
        self.woken.is_some_and(|woken| at < woken.saturating_add(WAKE_INTERVAL))
    }

    /// True if a message of this kind has to wake the client. An app that shows their content gets each.
    fn should_wake(&self, kind: NotificationKind, at: u64, app: Option<&PushApp>) -> bool {
        kind == NotificationKind::Call
            || app.is_some_and(|app| app.has_content)
            || (self.is_usable(at) && !self.was_recently_woken(at))
    }
}

/// The last count that a connected client has acknowledged, and the last that it was sent. `None` if its stream is
/// not managed.
fn ack_progress(resource: &Resource) -> Option<(StanzaCounter, StanzaCounter)> {
    let management = resource.management.as_ref()?;
    Some((management.queue.acknowledged(), management.queue.sent()))
}

/// True if `by` is at or after `count`.
fn is_reached(count: StanzaCounter, by: StanzaCounter) -> bool {
    by.since(count) < u32::MAX / 2
}

impl PushView<'_> {
    /// Wakes clients for a stanza that has just arrived, and was delivered where possible.
    pub(crate) fn wake_for(&mut self, at: u64, stanza: &Stanza) {
        if self.clients.is_empty() {
            return;
        }
        let Some(kind) = notification_kind(self.jid(), stanza) else { return };
        // Messages in rooms and requests are only for the client in the address. Of other messages, all clients get
        // copies.
        let is_for_one = match stanza.kind() {
            StanzaKind::Message => stanza.message_type() == MessageType::Groupchat,
            StanzaKind::Iq => true,
            StanzaKind::Presence => false,
        };
        let named = if is_for_one { stanza.to().and_then(Jid::resource) } else { None };
        let mut sleeping = Vec::new();
        let hosts = Arc::clone(self.hosts());
        let own = self.jid().clone();
        let (push, resources, out) = self.split();
        for client in &mut push.clients {
            let is_addressed = named.is_none_or(|name| name == &*client.resource);
            if !is_addressed || !client.should_wake(kind, at, client.app(&hosts, &own)) {
                continue;
            }
            let resource = resources.iter().find(|resource| resource.name() == &*client.resource);
            let connected = resource.filter(|resource| resource.session.is_some());
            match connected {
                Some(resource) if kind != NotificationKind::Call => {
                    if let Some((_, sent)) = ack_progress(resource) {
                        client.track_unacked(sent, stanza, out);
                    }
                }
                _ => sleeping.push(client.number),
            }
        }
        self.wake_unless_muted(at, sleeping, vec![stanza.clone()]);
    }

    /// Handles the end of the time in which a client had to acknowledge its messages.
    pub(super) fn on_ack_timeout(&mut self, number: u8) {
        let Some(client) = self.client(number) else { return };
        let Some(mut awaited) = client.awaited.take() else { return };
        let name = client.resource.clone();
        let resource = self.clients().iter().find(|resource| resource.name() == &*name);
        let acknowledged = resource.and_then(ack_progress).map(|(acknowledged, _)| acknowledged);
        let has = |count| acknowledged.is_some_and(|acknowledged| is_reached(count, acknowledged));
        if has(awaited.last) {
            return;
        }
        if has(awaited.first) {
            awaited.first = awaited.last;
            self.out.set_timer(ACK_TIMEOUT, number.into());
            if let Some(client) = self.client(number) {
                client.awaited = Some(awaited);
            }
            return;
        }
        if awaited.stanzas.len() >= UNACKED_CHATS_MAX {
            self.wake(self.now.unix, &[number], &awaited.stanzas);
            return;
        }
        self.wake_unless_muted(self.now.unix, vec![number], awaited.stanzas);
    }

    /// Wakes these clients, unless the chats of all these messages are muted.
    fn wake_unless_muted(&mut self, at: u64, clients: Vec<u8>, stanzas: Vec<Stanza>) {
        if clients.is_empty() {
            return;
        }
        let chat = |stanza: &Stanza| stanza.from().map(|from| from.to_bare());
        let queries = stanzas.iter().filter_map(chat).map(|chat| item::query(ns::BOOKMARKS, chat.as_str()));
        let candidates = clients.clone();
        let mut unmuted = stanzas.clone();
        let then = move |account: &mut PushView<'_>, query_result: Vec<QueryResult>| {
            let mut bookmarks =
                query_result.iter().map(|row| item::parse_item(Some(row)).and_then(|item| item.payload()));
            unmuted.retain(|stanza| {
                bookmarks.next().flatten().is_none_or(|bookmark| !is_muted(account.jid(), &bookmark, stanza))
            });
            account.wake(account.now.unix, &candidates, &unmuted);
        };
        // Without bookmarks nothing is muted. If too many queries are pending, clients are woken without the check.
        if !self.all_listeners().has_records_in(item::NODES) || !self.query(queries.collect(), then) {
            self.wake(at, &clients, &stanzas);
        }
    }

    /// Wakes these clients for these stanzas.
    fn wake(&mut self, at: u64, clients: &[u8], stanzas: &[Stanza]) {
        let mut reasons: Vec<_> = stanzas
            .iter()
            .filter_map(|stanza| Some((notification_kind(self.jid(), stanza)?, stanza)))
            .collect();
        reasons.sort_by_key(|(reason, _)| *reason != NotificationKind::Call);
        for number in clients.iter().copied() {
            let app = self.app_for(number).cloned();
            let each = if app.as_ref().is_some_and(|app| app.has_content) { reasons.len() } else { 1 };
            for (reason, stanza) in reasons.iter().copied().take(each) {
                // The client may have been woken while the query was in flight.
                match self.client(number).is_some_and(|client| client.should_wake(reason, at, app.as_ref())) {
                    true if app.is_some() => self.notify_app(at, number, reason, stanza),
                    true => self.publish_push(at, number, PendingPush::new(Some(reason))),
                    false => {}
                }
            }
        }
    }

    /// Records that the client with this resource is awake.
    pub(crate) fn record_awake(&mut self, name: &str) {
        if self.clients.is_empty() {
            return;
        }
        let mut is_changed = false;
        for client in self.clients.iter_mut().filter(|client| &*client.resource == name) {
            is_changed |= client.woken.take().is_some();
            is_changed |= client.pending.take().is_some();
            client.reminded = None;
            client.waiting.clear();
        }
        if is_changed {
            self.store_registrations();
        }
    }
}

impl PushRegistration {
    /// Records that the client was sent a message, which this count of the stream acknowledges.
    fn track_unacked(&mut self, count: StanzaCounter, stanza: &Stanza, effects: &mut ListenerEffects<'_>) {
        let messages = self.awaited.get_or_insert_with(|| {
            effects.set_timer(ACK_TIMEOUT, self.number.into());
            UnackedMessages { first: count, last: count, stanzas: Vec::new() }
        });
        messages.last = count;
        let chat = stanza.from().map(Jid::bare);
        messages.stanzas.retain(|other| other.from().map(Jid::bare) != chat || self.device.is_none());
        let is_known = messages.stanzas.iter().any(|other| other.from().map(Jid::bare) == chat);
        if !is_known && messages.stanzas.len() < UNACKED_CHATS_MAX {
            messages.stanzas.push(stanza.clone());
        }
    }
}
