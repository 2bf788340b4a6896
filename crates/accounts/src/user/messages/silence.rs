//! Clients that have sent nothing since their bind. Such a client may only listen, or its connection may be dead.
//!
//! It gets the messages to its full address (RFC 6121 8.5.3.1), and the inbox keeps them until the client shows that it
//! reads. Before they fill the inbox, delivery pauses and the client gets a ping, to which it has to respond (RFC 6120 8.2.3).

use crate::user::User;
use crate::user::sessions::{DeliveryMode, Resource, StanzaSource};
use crate::user::timer::UserTimer;
use stentor_engine::{Effects, LogId};
use stentor_entity_core::UserLimits;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, Stanza, ns};

/// Milliseconds between binding and the first message, for a client that sends nothing. In this time it can enable
/// stream management, without which a message is lost if the connection breaks.
const FIRST_STANZA_TIMEOUT: u64 = 3_000;

impl Resource {
    /// The client has sent nothing since it was bound. Stored messages wait a moment for it.
    pub(crate) fn begin_silent(&mut self, effects: &mut Effects) {
        self.delivery_mode = DeliveryMode::Silent;
        self.is_silent = true;
        UserTimer::Silence(self.attachment).set(FIRST_STANZA_TIMEOUT, effects);
    }

    /// True if a silent client gets no further entries, until it sends a stanza or enables stream management.
    pub(crate) fn is_paused(&self, limits: &UserLimits) -> bool {
        self.is_silent && self.management.is_none() && self.unread.len() >= limits.online_messages_max / 2
    }
}

impl User {
    /// Records an entry that was just sent without stream management. The last one before a pause is followed by a ping.
    pub(super) fn record_sent_unmanaged(&mut self, index: usize, id: LogId, effects: &mut Effects) {
        self.record_received(index, id);
        if let Some(resource) = self.resources.get_mut(index)
            && resource.is_paused(&self.hosts.limits)
        {
            let ping = Stanza::iq(IqType::Get, &resource.next_iq_id())
                .with_from(self.jid.to_domain())
                .with_to(&resource.jid)
                .with(&ElementBuilder::new("ping", ns::PING).build());
            resource.deliver(ping.to_bytes(), StanzaSource::Transient, effects);
        }
    }

    /// Records an entry that a session hands over as delivered. A stream that was resumed, or waits for that, also
    /// names the entries of other clients. A silent client has only got messages to its full address, and carbon
    /// copies if it asked for them in its login (XEP-0386).
    pub(crate) fn restore_received(&mut self, index: usize, id: LogId) {
        let waiting = self.inbox.waiting.get(&id);
        let may_be_unread = |resource: &Resource| {
            waiting.is_some_and(|waiting| waiting.is_addressed_to(resource)) || resource.wants_carbons()
        };
        if self.resources.get(index).is_some_and(may_be_unread) {
            self.record_received(index, id);
        } else {
            self.mark_delivered(id);
        }
    }

    /// Records that a resource got an entry, and that no acknowledgement of it is outstanding. The entry of a silent
    /// client is kept.
    fn record_received(&mut self, index: usize, id: LogId) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        match self.inbox.waiting.get_mut(&id) {
            Some(waiting) if resource.is_silent && !waiting.is_delivered => {
                waiting.hold();
                resource.unread.push(id);
            }
            _ => self.mark_delivered(id),
        }
    }

    /// The client has shown that it reads what it was sent without stream management.
    pub(crate) fn confirm_read(&mut self, index: usize) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        resource.is_silent = false;
        let unread = std::mem::take(&mut resource.unread);
        for id in unread.iter() {
            self.on_entry_acknowledged(*id);
        }
    }

    /// RFC 6121 8.5.3.1: a client that has still sent nothing gets the messages to its full address.
    pub(crate) fn on_silence_timeout(&mut self, attachment: u64, effects: &mut Effects) {
        let is_match = |resource: &Resource| {
            resource.attachment == attachment && resource.delivery_mode == DeliveryMode::Silent
        };
        if let Some(index) = self.resources.iter().position(is_match) {
            self.start_delivery(index, effects);
        }
    }
}
