//! Presence that other servers have not acknowledged. It waits in the entity of their domain, which stores nothing. So
//! the room stores the nicknames that have changed, until each domain confirms them (`remote/src/domain/receipts.rs`).
//! If that entity or the room is lost before, the clients there are shown the current state of these nicknames.
//!
//! A client's own presence is not resent with them. The client would take it for the end of a list that it may never
//! have got. It is resent with the whole [response to the join request](super::unconfirmed_joins).

use super::presence_resync::NICKS_MAX;
use super::unconfirmed_joins::UnconfirmedJoin;
use crate::room::{Room, RoomTimer};
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityEvent, EntityKey, Now, StoredRecord};
use stentor_entity_core::protocol::occupant_session::PresenceReceipt;
use stentor_entity_core::room_model::collection::UNCONFIRMED;
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_xmpp::{FullJid, Stanza};

/// Milliseconds between requests for a domain's receipt.
const POLL_INTERVAL: u64 = 2_000;

#[derive(Debug, Default)]
pub(crate) struct UnconfirmedPresence {
    /// The nicknames, each with the number of its last change.
    nicks: BTreeMap<Box<str>, u64>,
    /// The number of the last change.
    last: u64,
    /// The domains that have not confirmed it.
    domains: BTreeMap<EntityKey, DomainAckState>,
    pub(super) joins: BTreeMap<FullJid, UnconfirmedJoin>,
    /// The last number given to a round.
    round: u64,
}

impl ConstEmpty for UnconfirmedPresence {
    const EMPTY: &'static Self =
        &Self { nicks: BTreeMap::new(), last: 0, domains: BTreeMap::new(), joins: BTreeMap::new(), round: 0 };
}

impl UnconfirmedPresence {
    /// Starts to wait for a domain's receipt of the changes that follow.
    pub(super) fn await_receipt(&mut self, domain: EntityKey) {
        self.domains.entry(domain).or_insert(DomainAckState { confirmed: self.last, round: None });
    }

    /// Returns the number for a new change.
    pub(super) fn next_change(&mut self) -> u64 {
        self.last += 1;
        self.last
    }
}

#[derive(Debug)]
struct DomainAckState {
    /// The last change that it has confirmed.
    confirmed: u64,
    /// `None` until it is sent presence.
    round: Option<u64>,
}

impl Room {
    /// The entities of the other servers whose clients are in the room, or are entering it.
    fn receiving_domains(&self) -> Vec<EntityKey> {
        let mut domains = self.remote_domains();
        domains.extend(self.unconfirmed.joins.values().map(|join| join.domain.clone()));
        domains.sort();
        domains.dedup();
        domains
    }

    /// The room was loaded. Nobody knows which of the stored changes have arrived, so all are resent.
    pub(crate) fn recover_unconfirmed(&mut self, records: &[StoredRecord], effects: &mut Effects) {
        if records.is_empty() {
            return;
        }
        self.unconfirmed.nicks = records.iter().map(|record| (record.key.as_ref().into(), 1)).collect();
        self.unconfirmed.last = 1;
        for domain in self.remote_domains() {
            self.resend_unconfirmed(domain, 0, effects);
        }
        self.schedule_receipt_request(effects);
    }

    /// The presence of these nicknames was just sent to all occupants.
    pub(crate) fn record_unconfirmed(&mut self, now: Now, changed: &[Box<str>], effects: &mut Effects) {
        let domains = if changed.is_empty() { Vec::new() } else { self.receiving_domains() };
        if domains.is_empty() {
            return;
        }
        let unconfirmed = &mut *self.unconfirmed;
        for domain in domains {
            unconfirmed.await_receipt(domain);
        }
        unconfirmed.next_change();
        for nick in changed {
            if unconfirmed.nicks.len() >= NICKS_MAX && !unconfirmed.nicks.contains_key(nick) {
                effects.limit_reached(format!(
                    "A room keeps the presence of at most {NICKS_MAX} nicknames for resending to other servers."
                ));
            } else if unconfirmed.nicks.insert(nick.clone(), unconfirmed.last).is_none() {
                effects.put(UNCONFIRMED, nick.as_ref(), "");
            }
        }
        self.begin_rounds(now, effects);
        self.schedule_receipt_request(effects);
    }

    /// Begins a round for each domain that has none. Call it in the event that sends presence.
    pub(crate) fn begin_rounds(&mut self, now: Now, effects: &mut Effects) {
        let unconfirmed = &mut *self.unconfirmed;
        for (key, domain) in unconfirmed.domains.iter_mut().filter(|(_, domain)| domain.round.is_none()) {
            // The time makes it differ from the rounds of the room before this one.
            unconfirmed.round = now.unix.max(unconfirmed.round + 1);
            domain.round = Some(unconfirmed.round);
            effects.send(
                key.clone(),
                EntityEvent::Relay(
                    PresenceReceipt::Begin(unconfirmed.round).to_message(&self.jid, key.jid()),
                ),
            );
        }
    }

    /// The timer has run out. Forgets the changes that no domain lacks, and asks the domains about the others.
    pub(crate) fn request_receipts(&mut self, now: Now, effects: &mut Effects) {
        self.resend_lost_joins(now, effects);
        let present = self.receiving_domains();
        let unconfirmed = &mut *self.unconfirmed;
        unconfirmed.domains.retain(|key, _| present.contains(key));
        let confirmed =
            unconfirmed.domains.values().map(|domain| domain.confirmed).min().unwrap_or(unconfirmed.last);
        for (nick, _) in unconfirmed.nicks.extract_if(.., |_, change| *change <= confirmed) {
            effects.delete(UNCONFIRMED, nick);
        }
        for domain in self.unconfirmed.domains.keys() {
            self.request_receipt(domain, effects);
        }
        self.schedule_receipt_request(effects);
    }

    /// Asks a domain whether its server has acknowledged all changes so far.
    pub(super) fn request_receipt(&self, domain: &EntityKey, effects: &mut Effects) {
        // Presence that the room still has to resend is not in the queue of its domain.
        if self.pending_presence.is_empty()
            && let Some(round) = self.unconfirmed.domains.get(domain).and_then(|state| state.round)
        {
            let request = PresenceReceipt::Request { round, change: self.unconfirmed.last };
            effects.send(domain.clone(), EntityEvent::Relay(request.to_message(&self.jid, domain.jid())));
        }
    }

    pub(super) fn schedule_receipt_request(&self, effects: &mut Effects) {
        if !self.unconfirmed.nicks.is_empty() || !self.unconfirmed.joins.is_empty() {
            RoomTimer::Receipts.ensure(POLL_INTERVAL, effects);
        }
    }

    /// Handles the response of a domain. Returns false for other messages.
    pub(crate) fn handle_receipt(&mut self, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some(receipt) = PresenceReceipt::parse(stanza) else { return false };
        let Some(key) = stanza.from().and_then(|from| self.hosts.entity_of(from)) else { return true };
        let Some(domain) = self.unconfirmed.domains.get_mut(&key) else { return true };
        match receipt {
            PresenceReceipt::Confirmed { round, change }
                if domain.round == Some(round) && self.pending_presence.is_empty() =>
            {
                domain.confirmed = change;
                self.confirm_joins(&key, change, effects);
                let has_joins = self.unconfirmed.joins.values().any(|join| join.domain == key);
                if change == self.unconfirmed.last && !has_joins {
                    self.unconfirmed.domains.remove(&key);
                }
            }
            PresenceReceipt::Lost(round) if domain.round == Some(round) => {
                let confirmed = domain.confirmed;
                self.unconfirmed.domains.remove(&key);
                self.mark_joins_lost(&key);
                self.resend_unconfirmed(key, confirmed, effects);
            }
            _ => {}
        }
        true
    }

    /// Queues the changes after `confirmed` as pending presence for the clients of a domain.
    fn resend_unconfirmed(&mut self, domain: EntityKey, confirmed: u64, effects: &mut Effects) {
        let nicks = self.unconfirmed.nicks.iter().filter(|(_, change)| **change > confirmed);
        let nicks: Vec<&str> = nicks.map(|(nick, _)| nick.as_ref()).collect();
        let mut is_pending = false;
        let joining = self.unconfirmed.joins.iter().filter(|(_, join)| join.domain == domain);
        let joining = joining.map(|(client, _)| client.clone());
        for client in self.occupants.clients().at_domain(domain.jid().domain()).chain(joining) {
            let own = self.occupants.by_client(&client).map(|occupant| occupant.nick());
            for nick in nicks.iter().filter(|nick| Some(**nick) != own) {
                self.pending_presence.add(client.clone(), nick, effects);
                is_pending = true;
            }
        }
        if is_pending {
            self.unconfirmed.domains.insert(domain, DomainAckState { confirmed, round: None });
        }
    }
}
