//! Bounces: errors for messages from other servers. Such a server forgets its message as soon as this one has
//! acknowledged it, so the error has to be stored first.
//!
//! An account, a room or a node stores it in its own outbox. An address at which nothing exists must store nothing, because
//! anybody could fill the store by inventing addresses. It *delegates* the error to the entity of its host, and holds
//! its replies to inbound streams until the host has stored the error. If it is lost before, the stream retransmits the
//! message. For a message to a service or from a banned sender, the stream itself delivers the error to the host
//! (`hosts/arrival.rs`).

use super::ReliableDelivery;
use crate::Hosts;
use crate::lazy_box::ConstEmpty;
use crate::stanza::xep_0334_hints;
use std::collections::VecDeque;
use stentor_engine::{
    CommandReply, Effects, EntityEvent, EntityKey, ForwardConfirmation, ForwardOutcome, ForwardedStanza,
    LogId, Now, OutboxEntryId, RequestId,
};
use stentor_xmpp::{BareJid, Stanza, StanzaError};

/// Bounces and replies of one entity that wait for its host. Further stanzas are refused, and their streams retry.
const WAITING_MAX: usize = 4_096;
/// Retransmissions of a bounce to the host, which cover a takeover. After them it is sent without being stored.
const RETRIES_MAX: u8 = 6;
/// Delegated bounces that a host remembers, to detect their retransmissions.
const RECEIVED_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct DelegatedBounces {
    /// In order. The first is always a bounce.
    waiting: VecDeque<WaitingItem>,
    last_id: u64,
    /// At a host: the last bounces that it has stored.
    received: VecDeque<OutboxEntryId>,
}

impl ConstEmpty for DelegatedBounces {
    const EMPTY: &'static Self = &Self { waiting: VecDeque::new(), last_id: 0, received: VecDeque::new() };
}

#[derive(Debug)]
enum WaitingItem {
    Bounce(Box<DelegatedBounce>),
    Reply(RequestId, CommandReply),
}

#[derive(Debug)]
struct DelegatedBounce {
    forward: ForwardedStanza,
    host: EntityKey,
    /// The entity of the server that gets the error.
    domain: EntityKey,
    retries: u8,
}

impl DelegatedBounces {
    /// True if no bounce waits for the host.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Sends the replies that no bounce precedes any more.
    fn release_replies(&mut self, effects: &mut Effects) {
        let is_reply = |item: &mut WaitingItem| matches!(item, WaitingItem::Reply(..));
        while let Some(WaitingItem::Reply(request_id, reply)) = self.waiting.pop_front_if(is_reply) {
            effects.reply(request_id, reply);
        }
    }
}

/// Sends a bounce that cannot be stored.
fn send_unstored(domain: EntityKey, error: Stanza, effects: &mut Effects) {
    effects.limit_reached(format!(
        "An error reply for a sender at {} cannot be stored now. It is sent anyway, but is lost if a server fails.",
        domain.jid()
    ));
    effects.send(domain, EntityEvent::Relay(error));
}

impl Hosts {
    /// The host that stores the bounces of addresses at this domain, even if it is closed.
    pub(crate) fn bounce_host(&self, domain: &str) -> Option<EntityKey> {
        let served = self.domains.find(domain)?;
        BareJid::new(None, &served.host.domain).ok().map(EntityKey::User)
    }
}

impl ReliableDelivery {
    /// Refuses a message that was not sent by reliable delivery. The error for another server is stored until it has
    /// arrived, if the message would have been. `exists` is false if nothing exists at this entity's address.
    pub fn reject_message(
        &mut self,
        now: Now,
        hosts: &Hosts,
        message: &Stanza,
        error: StanzaError,
        exists: bool,
        effects: &mut Effects,
    ) {
        let sender = message.from().and_then(|from| hosts.entity_of(from));
        if !matches!(sender, Some(EntityKey::Domain(_))) || !xep_0334_hints::is_storable(message) {
            return hosts.reject(message, error, effects);
        }
        let Some(reply) = message.error_reply(error) else { return };
        if exists {
            self.store_bounce(now, hosts, reply, effects);
        } else {
            self.delegate_bounce(now, hosts, reply, effects);
        }
    }

    /// Sends an error to another server from this entity's outbox.
    pub fn store_bounce(&mut self, now: Now, hosts: &Hosts, error: Stanza, effects: &mut Effects) {
        let Some(domain) = error.to().and_then(|to| hosts.entity_of(to)) else { return };
        // Further errors would keep the erasure of a host from finishing, or outlast it.
        let own = self.key.jid();
        let is_being_erased = own.local().is_none() && hosts.is_being_removed(own.domain());
        if !is_being_erased && self.has_capacity_for_bounce(&domain, error.size()) {
            self.post(now, domain, error, effects);
        } else {
            send_unstored(domain, error, effects);
        }
    }

    /// Sends an error to another server from the outbox of this entity's host.
    pub fn delegate_bounce(&mut self, now: Now, hosts: &Hosts, error: Stanza, effects: &mut Effects) {
        let Some(domain) = error.to().and_then(|to| hosts.entity_of(to)) else { return };
        let Some(host) = hosts.bounce_host(self.key.jid().domain()) else {
            return effects.send(domain, EntityEvent::Relay(error));
        };
        if self.bounces.waiting.len() >= WAITING_MAX {
            return send_unstored(domain, error, effects);
        }
        // The id is a plain time. So it differs from the ids of an earlier entity, and is far below all ids of the log.
        self.bounces.last_id = now.unix.max(self.bounces.last_id + 1);
        let name = OutboxEntryId { sender: self.key.clone(), id: LogId(self.bounces.last_id) };
        let forward = ForwardedStanza { name, previous: None, stanza: error };
        effects.send(host.clone(), EntityEvent::Forward(forward.clone()));
        let bounce = DelegatedBounce { forward, host, domain, retries: 0 };
        self.bounces.waiting.push_back(WaitingItem::Bounce(Box::new(bounce)));
        self.schedule_retry(effects);
    }

    /// Stores a bounce that another entity has delegated to this host.
    pub fn accept_bounce(
        &mut self,
        now: Now,
        hosts: &Hosts,
        forward: ForwardedStanza,
        effects: &mut Effects,
    ) {
        let ForwardedStanza { name, stanza, .. } = forward;
        if !self.bounces.received.contains(&name) {
            if self.bounces.received.len() >= RECEIVED_MAX {
                self.bounces.received.pop_front();
            }
            self.bounces.received.push_back(name.clone());
            self.store_bounce(now, hosts, stanza, effects);
        }
        self.confirm(name, ForwardOutcome::Accepted, effects);
    }

    /// Replies to an inbound stream, once the host has stored all earlier bounces.
    pub(super) fn reply_to_stream(
        &mut self,
        request_id: RequestId,
        reply: CommandReply,
        effects: &mut Effects,
    ) {
        match self.bounces.waiting.len() {
            0 => effects.reply(request_id, reply),
            WAITING_MAX.. => effects.reply(request_id, CommandReply::Failed),
            _ => self.bounces.waiting.push_back(WaitingItem::Reply(request_id, reply)),
        }
    }

    /// Stops waiting for the host, before a planned move or stop. The host gets the bounces before that completes.
    pub fn flush_bounces(&mut self, effects: &mut Effects) {
        if !self.bounces.is_empty() {
            self.bounces.waiting.retain(|item| matches!(item, WaitingItem::Reply(..)));
            self.bounces.release_replies(effects);
        }
    }

    /// Handles a confirmation, if it is the host's for a bounce.
    pub(super) fn on_bounce_stored(&mut self, confirmation: &ForwardConfirmation, effects: &mut Effects) {
        self.bounces.waiting.retain(|item| match item {
            WaitingItem::Bounce(bounce) => bounce.forward.name.id != confirmation.id,
            WaitingItem::Reply(..) => true,
        });
        self.bounces.release_replies(effects);
    }

    /// Retransmits the bounces that the host has not confirmed.
    pub(super) fn retry_bounces(&mut self, effects: &mut Effects) {
        for item in std::mem::take(&mut self.bounces.waiting) {
            match item {
                WaitingItem::Bounce(bounce) if bounce.retries >= RETRIES_MAX => {
                    let DelegatedBounce { forward, domain, .. } = *bounce;
                    send_unstored(domain, forward.stanza, effects);
                }
                WaitingItem::Bounce(mut bounce) => {
                    bounce.retries += 1;
                    effects.send(bounce.host.clone(), EntityEvent::Forward(bounce.forward.clone()));
                    self.bounces.waiting.push_back(WaitingItem::Bounce(bounce));
                }
                reply @ WaitingItem::Reply(..) => self.bounces.waiting.push_back(reply),
            }
        }
        self.bounces.release_replies(effects);
    }
}
