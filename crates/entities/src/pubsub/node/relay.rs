//! A relay of a large node: an entity that notifies some of the node's subscribers
//! (`docs/decisions/0044-large-audiences.md`). The node sends it notifications and changes of subscriptions in one chain
//! of reliable messages.
//!
//! A relay has no log. It confirms a durable notification when all its subscribers have, so the node's outbox is its
//! queue. Its forwards have the id of the node's. After a crash it begins that notification again, and the accounts
//! recognise the duplicates.

use super::SUBSCRIBERS;
use super::subscribers::{NodeSubscription, SubscriptionTable, with_gap_notice};
use crate::Hosts;
use crate::delivery::{ReliableDelivery, SEEN};
use crate::protocol::InternalElement;
use crate::protocol::nodes::{RelayFanout, RelaySubscriberUpdates};
use crate::pubsub::model::address;
use crate::stored::ROWS_MAX;
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_engine::{
    CommandReply, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardConfirmation,
    ForwardId, ForwardOutcome, ForwardedStanza, InjectedBugs, LogId, Now, QueryResult, StoreQuery,
    StoreWrite,
};
use stentor_xmpp::{Jid, MessageType, StanzaCondition, StanzaErrorType};

/// Reliable messages of the node that wait in memory. The node retransmits those that are dropped beyond this.
const QUEUED_MAX: usize = 4_096;
/// Milliseconds after which unconfirmed forwards are sent again.
const RETRY_TIMEOUT: u64 = 5_000;

/// The entity of one relay.
#[derive(Debug)]
pub(crate) struct NodeRelay {
    key: EntityKey,
    node: EntityKey,
    hosts: Arc<Hosts>,
    /// At most one for each account.
    subscribers: SubscriptionTable,
    /// Only remembers the outcomes of the node's messages.
    delivery: ReliableDelivery,
    queued: BTreeMap<LogId, ForwardedStanza>,
    round: Option<RelayRound>,
    is_timer_set: bool,
    is_unreadable: bool,
}

/// The durable notification that is in flight.
#[derive(Debug)]
struct RelayRound {
    forward: ForwardedStanza,
    window: usize,
    /// The subscribers to whom it was not sent yet.
    remaining: Vec<Jid>,
    /// The subscribers who have not confirmed it, by account. The flag is true if the account has returned `Deferred`.
    in_flight: BTreeMap<EntityKey, (Jid, bool)>,
}

impl Entity for NodeRelay {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        let relay = Self {
            node: EntityKey::Node(address::node_of_relay(key.jid()).unwrap_or_else(|| key.jid().clone())),
            hosts: Arc::clone(hosts),
            subscribers: SubscriptionTable::default(),
            delivery: ReliableDelivery::new(key.clone(), hosts.injected_bugs),
            queued: BTreeMap::new(),
            round: None,
            is_timer_set: false,
            is_unreadable: false,
            key,
        };
        let all = |collection| StoreQuery::Records { collection, after: None, limit: ROWS_MAX };
        (relay, vec![all(SUBSCRIBERS), all(SEEN)])
    }

    fn on_loaded(&mut self, _: Now, query_result: Vec<QueryResult>, _: &mut Effects) {
        let [QueryResult::Records(subscribers), QueryResult::Records(seen)] = query_result.as_slice() else {
            self.is_unreadable = true;
            return;
        };
        self.subscribers.recover(subscribers, &self.hosts);
        self.delivery.recover_history(seen, &self.hosts);
    }

    fn handle(&mut self, _: Now, event: EntityEvent, effects: &mut Effects) {
        if self.is_unreadable {
            self.hosts.reject_unavailable(event, effects);
            return;
        }
        match event {
            EntityEvent::Forward(forward) if forward.name.sender == self.node => {
                self.handle_forward(forward, effects)
            }
            EntityEvent::Forward(forward) => {
                self.delivery.confirm(
                    forward.name,
                    ForwardOutcome::Rejected(StanzaCondition::ItemNotFound.into()),
                    effects,
                );
            }
            EntityEvent::Confirm(confirm) => self.on_confirm(confirm, effects),
            EntityEvent::Timer(_) => self.retransmit(effects),
            EntityEvent::Relay(stanza) => {
                self.hosts.reject(&stanza, StanzaCondition::ServiceUnavailable, effects)
            }
            EntityEvent::Command(request_id, EntityCommand::Deliver(delivery)) => {
                self.hosts.reject(&delivery.stanza, StanzaCondition::ServiceUnavailable, effects);
                effects.reply(request_id, CommandReply::Done);
            }
            EntityEvent::Command(request_id, EntityCommand::Flush) => {
                effects.reply(request_id, CommandReply::Done)
            }
            EntityEvent::Command(request_id, _) => effects.reply(request_id, CommandReply::NotFound),
            _ => {}
        }
        self.advance(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
        self.subscribers.resolve_keys(hosts);
    }

    fn is_idle(&self) -> bool {
        self.round.is_none()
    }

    fn is_vacant(&self) -> bool {
        self.subscribers.len() == 0
    }

    fn injected_bugs(&self) -> InjectedBugs {
        self.hosts.injected_bugs
    }
}

impl NodeRelay {
    /// Handles a reliable message of the node. A subscription ends at once, so a ban does not wait for earlier
    /// notifications.
    fn handle_forward(&mut self, stanza: ForwardedStanza, effects: &mut Effects) {
        if let Some(outcome) = self.delivery.known_outcome(&stanza.name, None) {
            self.delivery.confirm(stanza.name, outcome, effects);
            return;
        }
        let id = stanza.name.id;
        if self.queued.contains_key(&id)
            || self.round.as_ref().is_some_and(|round| round.forward.name.id == id)
        {
            return;
        }
        let changes =
            RelaySubscriberUpdates::from_stanza(&stanza.stanza).into_iter().flat_map(|changes| changes.all);
        for change in changes.filter(|change| change.has_ended) {
            self.subscribers.remove(&change.jid, effects);
        }
        self.queued.insert(id, stanza);
        if self.queued.len() > QUEUED_MAX {
            self.queued.pop_last();
        }
    }

    /// Sends what the window allows, and begins the next message when one is done.
    fn advance(&mut self, effects: &mut Effects) {
        loop {
            while let Some(round) = self.round.as_mut().filter(|round| round.in_flight.len() < round.window)
                && let Some(to) = round.remaining.pop()
            {
                self.send(to, effects);
            }
            if let Some(RelayRound { forward, .. }) = self.round.take_if(|round| round.in_flight.is_empty()) {
                self.delivery.record_and_confirm(
                    forward.name,
                    forward.previous,
                    ForwardOutcome::Accepted,
                    effects,
                );
            }
            if self.round.is_some() {
                return;
            }
            let Some(next) = self.queued.first_entry() else { return };
            if let Some(gap) = self.delivery.known_outcome(&next.get().name, next.get().previous) {
                self.delivery.confirm(next.remove().name, gap, effects);
                return;
            }
            let next = next.remove();
            self.begin_round(next, effects);
        }
    }

    fn begin_round(&mut self, mut stanza: ForwardedStanza, effects: &mut Effects) {
        if let Some(RelayFanout { is_for_all, window }) = RelayFanout::from_stanza(&stanza.stanza) {
            RelayFanout::remove_from(&mut stanza.stanza);
            let recipients =
                self.subscribers.iter().filter(|(_, subscription)| is_for_all || subscription.is_notified());
            let remaining: Vec<Jid> = recipients.map(|(jid, _)| jid.clone()).collect();
            if stanza.stanza.message_type() != MessageType::Headline {
                let window = usize::from(window.max(1));
                let in_flight = BTreeMap::new();
                self.round = Some(RelayRound { forward: stanza, window, remaining, in_flight });
                return;
            }
            self.hosts.broadcast(&stanza.stanza, &Arc::new(remaining), &[], effects);
        } else if let Some(RelaySubscriberUpdates { is_cleared, all }) =
            RelaySubscriberUpdates::from_stanza(&stanza.stanza)
        {
            if is_cleared && self.hosts.is_being_removed(self.key.jid().domain()) {
                effects.write(StoreWrite::Erase);
                self.subscribers = SubscriptionTable::default();
                self.delivery = self.delivery.reset();
                self.delivery.confirm(stanza.name, ForwardOutcome::Accepted, effects);
                return;
            } else if is_cleared {
                self.subscribers.clear(effects);
            }
            for change in all {
                if change.has_ended {
                    self.subscribers.remove(&change.jid, effects);
                } else {
                    let had_gap = self.subscribers.get(&change.jid).is_some_and(|known| known.has_gap);
                    let subscription = NodeSubscription::from_receiver(&change, had_gap);
                    self.subscribers.put(&self.hosts, &change.jid, subscription, effects);
                }
            }
        }
        self.delivery.record_and_confirm(stanza.name, stanza.previous, ForwardOutcome::Accepted, effects);
    }

    /// Forwards the round's notification, if this subscription has not ended.
    fn send(&mut self, to: Jid, effects: &mut Effects) {
        let Some((round, subscription)) = self.round.as_mut().zip(self.subscribers.get(&to)) else { return };
        let Some(account @ EntityKey::User(_)) = subscription.key.clone() else { return };
        let stanza = with_gap_notice(round.forward.stanza.clone().with_to(to.clone()), subscription);
        let name = ForwardId { sender: self.key.clone(), id: round.forward.name.id };
        effects.send(account.clone(), EntityEvent::Forward(ForwardedStanza { name, previous: None, stanza }));
        round.in_flight.insert(account, (to, false));
        if !std::mem::replace(&mut self.is_timer_set, true) {
            effects.set_timer(RETRY_TIMEOUT, 0);
        }
    }

    fn retransmit(&mut self, effects: &mut Effects) {
        self.is_timer_set = false;
        let in_flight = self.round.as_mut().map(|round| std::mem::take(&mut round.in_flight));
        for (_, (to, _)) in in_flight.into_iter().flatten() {
            self.send(to, effects);
        }
    }

    fn on_confirm(
        &mut self,
        ForwardConfirmation { id, target, outcome }: ForwardConfirmation,
        effects: &mut Effects,
    ) {
        let Some(round) = self.round.as_mut().filter(|round| round.forward.name.id == id) else { return };
        let Some((to, has_waited)) = round.in_flight.remove(&target) else { return };
        match outcome {
            ForwardOutcome::Accepted => self.subscribers.set_gap(&to, false, effects),
            ForwardOutcome::Rejected(error) if error.kind == StanzaErrorType::Wait => {
                self.subscribers.set_gap(&to, true, effects);
            }
            // The node decides whether the subscription ends. If this is lost, the next rejection notifies it.
            ForwardOutcome::Rejected(error) => {
                let reply = round.forward.stanza.clone().with_to(to).error_reply(error);
                if let Some(reply) = reply {
                    effects.send(self.node.clone(), EntityEvent::Relay(reply));
                }
            }
            ForwardOutcome::Gap if has_waited => self.send(to, effects),
            ForwardOutcome::Gap => drop(round.in_flight.insert(target, (to, false))),
            ForwardOutcome::Deferred => drop(round.in_flight.insert(target, (to, true))),
        }
    }
}
