//! Decides when sleeping clients are woken (XEP-0357). Messages that a person wants to see wake a client once in five
//! minutes, until it is back. Each call wakes it, without delay.
//!
//! A client sleeps if its resource has ended, or waits to be resumed. It does not matter who else is online. A client
//! that seems connected has some seconds to acknowledge the message. Muted chats (XEP-0492) wake nobody.

use super::Waking;
use super::publish::Owed;
use super::xep_0357_push::Registration;
use super::xep_0492_muted::is_muted;
use crate::protocol::push::PushApp;
use crate::pubsub::model::item;
use crate::stanza::notable::{Notable, notable};
use crate::state::Out;
use crate::user::Resource;
use std::sync::Arc;
use stentor_engine::Rows;
use stentor_xmpp::{Counter, Jid, Kind, MessageType, Stanza, ns};

/// Milliseconds that a connected client has to acknowledge a message.
const ACKNOWLEDGED_WITHIN: u64 = 10_000;
/// Milliseconds after which a new message wakes a client that did not come back. Services drop notifications, and
/// still report success.
const WOKEN_FOR: u64 = 5 * 60_000;
/// Chats that are remembered while one client has to acknowledge messages. With as many, it is woken even if they
/// are muted, since a further one may not be.
const AWAITED_MAX: usize = 32;

/// Messages that a client was sent and has not acknowledged.
#[derive(Clone, Debug)]
pub(super) struct Awaited {
    /// The counts of the stream that acknowledge the first and the last of them.
    first: Counter,
    last: Counter,
    /// One message of each chat. For an app that may show it, this is the last.
    stanzas: Vec<Stanza>,
}

impl Registration {
    /// True if the client was woken a moment ago.
    pub(super) fn is_woken(&self, at: u64) -> bool {
        self.woken.is_some_and(|woken| at < woken.saturating_add(WOKEN_FOR))
    }

    /// True if a message of this kind has to wake the client. An app that shows their content gets each.
    fn is_to_be_woken(&self, notable: Notable, at: u64, app: Option<&PushApp>) -> bool {
        notable == Notable::Call
            || app.is_some_and(|app| app.has_content)
            || (self.is_usable(at) && !self.is_woken(at))
    }
}

/// The last count that a connected client has acknowledged, and the last that it was sent. `None` if its stream is
/// not managed.
fn progress(resource: &Resource) -> Option<(Counter, Counter)> {
    let management = resource.management.as_ref()?;
    Some((management.queue.acknowledged(), management.queue.sent()))
}

/// True if `by` is at or after `count`.
fn is_reached(count: Counter, by: Counter) -> bool {
    by.since(count) < u32::MAX / 2
}

impl Waking<'_> {
    /// Wakes clients for a stanza that has just arrived, and was delivered where possible.
    pub(crate) fn wake_for(&mut self, at: u64, stanza: &Stanza) {
        if self.clients.is_empty() {
            return;
        }
        let Some(notable) = notable(self.jid(), stanza) else { return };
        // Messages in rooms and requests are only for the client in the address. Of other messages, all clients get
        // copies.
        let is_for_one = match stanza.kind() {
            Kind::Message => stanza.message_type() == MessageType::Groupchat,
            Kind::Iq => true,
            Kind::Presence => false,
        };
        let named = stanza.to().and_then(Jid::resource).filter(|_| is_for_one);
        let (mut sleeping, hosts, own) = (Vec::new(), Arc::clone(self.hosts()), self.jid().clone());
        let (push, resources, out) = self.split();
        for client in &mut push.clients {
            let is_meant = named.is_none_or(|name| name == &*client.resource);
            if !is_meant || !client.is_to_be_woken(notable, at, client.app(&hosts, &own)) {
                continue;
            }
            let resource = resources.iter().find(|resource| resource.name() == &*client.resource);
            let connected = resource.filter(|resource| resource.session.is_some());
            match connected {
                Some(resource) if notable != Notable::Call => {
                    if let Some((_, sent)) = progress(resource) {
                        client.awaits(sent, stanza, out);
                    }
                }
                _ => sleeping.push(client.number),
            }
        }
        self.wake_unless_muted(at, sleeping, vec![stanza.clone()]);
    }

    /// The time in which a client had to acknowledge its messages is over.
    pub(super) fn check_awaited(&mut self, number: u8) {
        let Some(client) = self.client(number) else { return };
        let Some(mut awaited) = client.awaited.take() else { return };
        let name = client.resource.clone();
        let resource = self.clients().iter().find(|resource| resource.name() == &*name);
        let acknowledged = resource.and_then(progress).map(|(acknowledged, _)| acknowledged);
        let has = |count| acknowledged.is_some_and(|acknowledged| is_reached(count, acknowledged));
        if has(awaited.last) {
            return;
        }
        if has(awaited.first) {
            awaited.first = awaited.last;
            self.out.set_timer(ACKNOWLEDGED_WITHIN, number.into());
            if let Some(client) = self.client(number) {
                client.awaited = Some(awaited);
            }
            return;
        }
        if awaited.stanzas.len() >= AWAITED_MAX {
            return self.wake(self.now.unix, &[number], &awaited.stanzas);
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
        let (asked, mut unmuted) = (clients.clone(), stanzas.clone());
        let then = move |account: &mut Waking<'_>, rows: Vec<Rows>| {
            let mut bookmarks = rows.iter().map(|row| item::read(Some(row)).and_then(|item| item.payload()));
            unmuted.retain(|stanza| {
                bookmarks.next().flatten().is_none_or(|it| !is_muted(account.jid(), &it, stanza))
            });
            account.wake(account.now.unix, &asked, &unmuted);
        };
        // Without bookmarks nothing is muted. If too many questions wait, clients are woken unasked.
        if !self.others().has_records_in(item::NODES) || !self.read(queries.collect(), then) {
            self.wake(at, &clients, &stanzas);
        }
    }

    /// Wakes these clients for these stanzas.
    fn wake(&mut self, at: u64, clients: &[u8], stanzas: &[Stanza]) {
        let mut reasons: Vec<_> =
            stanzas.iter().filter_map(|it| Some((notable(self.jid(), it)?, it))).collect();
        reasons.sort_by_key(|(reason, _)| *reason != Notable::Call);
        for number in clients.iter().copied() {
            let app = self.app_of(number).cloned();
            let each = if app.as_ref().is_some_and(|app| app.has_content) { reasons.len() } else { 1 };
            for (reason, stanza) in reasons.iter().copied().take(each) {
                // The client may have been woken while the store was asked.
                match self.client(number).is_some_and(|it| it.is_to_be_woken(reason, at, app.as_ref())) {
                    true if app.is_some() => self.notify_app(at, number, reason, stanza),
                    true => self.publish_push(at, number, Owed::new(Some(reason))),
                    false => {}
                }
            }
        }
    }

    /// The client with this resource is awake.
    pub(crate) fn note_awake(&mut self, name: &str) {
        if self.clients.is_empty() {
            return;
        }
        let mut is_changed = false;
        for client in self.clients.iter_mut().filter(|client| &*client.resource == name) {
            is_changed |= client.woken.take().is_some();
            is_changed |= client.owed.take().is_some();
            client.reminded = None;
            client.waiting.clear();
        }
        if is_changed {
            self.record_pushes();
        }
    }
}

impl Registration {
    /// The client was sent a message. This count of the stream acknowledges it.
    fn awaits(&mut self, count: Counter, stanza: &Stanza, out: &mut Out<'_>) {
        let awaited = self.awaited.get_or_insert_with(|| {
            out.set_timer(ACKNOWLEDGED_WITHIN, self.number.into());
            Awaited { first: count, last: count, stanzas: Vec::new() }
        });
        awaited.last = count;
        let chat = stanza.from().map(Jid::bare);
        awaited.stanzas.retain(|other| other.from().map(Jid::bare) != chat || self.device.is_none());
        let is_known = awaited.stanzas.iter().any(|other| other.from().map(Jid::bare) == chat);
        if !is_known && awaited.stanzas.len() < AWAITED_MAX {
            awaited.stanzas.push(stanza.clone());
        }
    }
}
