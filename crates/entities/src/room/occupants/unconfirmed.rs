//! Presence that other servers have not acknowledged. It waits in the entity of their domain, which stores nothing. So
//! the room stores the nicknames that have changed, until each domain confirms them (`remote/receipts.rs`). If that
//! entity or the room is lost before, the clients there are shown the current state of these nicknames.
//!
//! A client's own presence is not repeated. The client would take it for the end of a list that it may never have got.

use super::presence_resync::NICKS_MAX;
use crate::lazy_box::ConstEmpty;
use crate::protocol::occupant_session::PresenceReceipt;
use crate::room::collection::UNCONFIRMED;
use crate::room::{Room, RoomTimer};
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityEvent, EntityKey, Now, StoredRecord};
use stentor_xmpp::Stanza;

/// Milliseconds after which a domain is asked, and asked again.
const POLL_INTERVAL: u64 = 2_000;

#[derive(Debug, Default)]
pub(crate) struct UnconfirmedPresence {
    /// The nicknames, each with the number of its last change.
    nicks: BTreeMap<Box<str>, u64>,
    /// The number of the last change.
    last: u64,
    /// The domains that have not confirmed it.
    domains: BTreeMap<EntityKey, DomainAckState>,
    /// The last number given to a round.
    round: u64,
    is_timer_set: bool,
}

impl ConstEmpty for UnconfirmedPresence {
    const EMPTY: &'static Self =
        &Self { nicks: BTreeMap::new(), last: 0, domains: BTreeMap::new(), round: 0, is_timer_set: false };
}

#[derive(Debug)]
struct DomainAckState {
    /// The last change that it has confirmed.
    confirmed: u64,
    /// `None` until it is sent presence.
    round: Option<u64>,
}

impl Room {
    /// The room was loaded. Nobody knows which of the stored changes have arrived, so all are repeated.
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
        let domains = if changed.is_empty() { Vec::new() } else { self.remote_domains() };
        if domains.is_empty() {
            return;
        }
        let it = &mut *self.unconfirmed;
        for domain in domains {
            it.domains.entry(domain).or_insert(DomainAckState { confirmed: it.last, round: None });
        }
        it.last += 1;
        for nick in changed {
            if it.nicks.len() >= NICKS_MAX && !it.nicks.contains_key(nick) {
                effects.limit_reached(format!(
                    "The limit of nicknames whose presence a room keeps for other servers is {NICKS_MAX}."
                ));
            } else if it.nicks.insert(nick.clone(), it.last).is_none() {
                effects.put(UNCONFIRMED, nick.as_ref(), "");
            }
        }
        self.begin_rounds(now, effects);
        self.schedule_receipt_request(effects);
    }

    /// Begins a round for each domain that has none. Call it in the event that sends presence.
    pub(crate) fn begin_rounds(&mut self, now: Now, effects: &mut Effects) {
        let it = &mut *self.unconfirmed;
        for (key, domain) in it.domains.iter_mut().filter(|(_, domain)| domain.round.is_none()) {
            // The time makes it differ from the rounds of the room before this one.
            it.round = now.unix.max(it.round + 1);
            domain.round = Some(it.round);
            effects.send(
                key.clone(),
                EntityEvent::Relay(PresenceReceipt::Begin(it.round).to_message(&self.jid, key.jid())),
            );
        }
    }

    /// The timer has run out. Forgets the changes that no domain lacks, and asks the domains about the others.
    pub(crate) fn request_receipts(&mut self, effects: &mut Effects) {
        let present = self.remote_domains();
        let it = &mut *self.unconfirmed;
        it.is_timer_set = false;
        it.domains.retain(|key, _| present.contains(key));
        let confirmed = it.domains.values().map(|domain| domain.confirmed).min().unwrap_or(it.last);
        for (nick, _) in it.nicks.extract_if(.., |_, change| *change <= confirmed) {
            effects.delete(UNCONFIRMED, nick);
        }
        // Presence that the room still has to repeat is not in the queue of its domain.
        for (key, domain) in it.domains.iter().filter(|_| self.pending_presence.is_empty()) {
            if let Some(round) = domain.round {
                let ask = PresenceReceipt::Request { round, change: it.last };
                effects.send(key.clone(), EntityEvent::Relay(ask.to_message(&self.jid, key.jid())));
            }
        }
        self.schedule_receipt_request(effects);
    }

    fn schedule_receipt_request(&mut self, effects: &mut Effects) {
        let it = &mut *self.unconfirmed;
        if !it.nicks.is_empty() && !std::mem::replace(&mut it.is_timer_set, true) {
            RoomTimer::Receipts.set(POLL_INTERVAL, effects);
        }
    }

    /// Handles the answer of a domain. Returns false for other messages.
    pub(crate) fn handle_receipt(&mut self, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some(receipt) = PresenceReceipt::parse(stanza) else { return false };
        let Some(key) = stanza.from().and_then(|from| self.hosts.entity_of(from)) else { return true };
        let Some(domain) = self.unconfirmed.domains.get_mut(&key) else { return true };
        match receipt {
            PresenceReceipt::Confirmed { round, change }
                if domain.round == Some(round) && self.pending_presence.is_empty() =>
            {
                domain.confirmed = change;
                if change == self.unconfirmed.last {
                    self.unconfirmed.domains.remove(&key);
                }
            }
            PresenceReceipt::Lost(round) if domain.round == Some(round) => {
                let confirmed = domain.confirmed;
                self.unconfirmed.domains.remove(&key);
                self.resend_unconfirmed(key, confirmed, effects);
            }
            _ => {}
        }
        true
    }

    /// Owes the clients of a domain the changes behind this one.
    fn resend_unconfirmed(&mut self, domain: EntityKey, confirmed: u64, effects: &mut Effects) {
        let nicks = self.unconfirmed.nicks.iter().filter(|(_, change)| **change > confirmed);
        let nicks: Vec<&str> = nicks.map(|(nick, _)| nick.as_ref()).collect();
        let mut is_pending = false;
        for client in self.occupants.clients().at_domain(domain.jid().domain()) {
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
