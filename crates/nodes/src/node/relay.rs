//! A relay of a large node: an entity that notifies some of the node's subscribers
//! (`docs/decisions/0044-large-audiences.md`). The node sends it notifications and changes of subscriptions in one chain
//! of reliable messages.
//!
//! A relay confirms a durable notification when all its subscribers have, so the node's outbox is its queue. Its
//! forwards have the id of the node's. After a crash it begins that notification again, and the accounts recognise the
//! duplicates. It stores a notification only for accounts that do not respond, in its
//! [backlog](super::relay_backlog).

use super::SUBSCRIBERS;
use super::relay_backlog::{ACCOUNTS_MAX, BACKLOG, RelayBacklog};
use super::subscribers::{NodeSubscription, SubscriptionTable, with_gap_notice};
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_engine::{
    CommandReply, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardConfirmation,
    ForwardOutcome, ForwardedStanza, InjectedBugs, LogId, Now, OutboxEntryId, QueryResult, StoreQuery,
    StoreWrite,
};
use stentor_entity_core::delivery::{ReliableDelivery, SEEN};
use stentor_entity_core::node_model::address;
use stentor_entity_core::node_model::notification::{self, NotificationOutcome};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{
    NotificationMetadata, NotificationWithdrawal, RelayFanout, RelaySubscriberUpdates, RelayedLastItem,
};
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_entity_core::{Hosts, timeouts};
use stentor_xmpp::{Jid, MessageType, Stanza, StanzaCondition, StanzaErrorType};

/// Reliable messages of the node that wait in memory. The node retransmits those that are dropped beyond this.
const QUEUED_MAX: usize = 4_096;
/// Retransmissions without a response after which an account's notifications go to the backlog.
const RETRIES_MAX: u8 = 2;

/// The tokens of timers.
mod timer {
    /// Sends unconfirmed forwards again.
    pub(super) const RETRY: u64 = 0;
}

/// The entity of one relay.
#[derive(Debug)]
pub struct NodeRelay {
    key: EntityKey,
    node: EntityKey,
    hosts: Arc<Hosts>,
    /// At most one for each account.
    subscribers: SubscriptionTable,
    /// Only remembers the outcomes of the node's messages.
    delivery: ReliableDelivery,
    queued: BTreeMap<LogId, ForwardedStanza>,
    round: Option<RelayRound>,
    backlog: RelayBacklog,
    /// The refusals of notifications with outcomes, by the ids of their reports to the node. A refusal is handled when the
    /// node has stored the event. Until then the notification is retransmitted, so a crash loses no outcome.
    refusals: BTreeMap<LogId, ForwardConfirmation>,
    is_unreadable: bool,
}

/// The durable notification that is in flight.
#[derive(Debug)]
struct RelayRound {
    forward: ForwardedStanza,
    window: usize,
    /// The subscribers to whom it was not sent yet.
    remaining: Vec<Jid>,
    /// The subscribers who have not confirmed it, by account.
    in_flight: BTreeMap<EntityKey, PendingForward>,
    /// The subscribers who get it from the backlog.
    lagging: Vec<Jid>,
}

/// A forward of the round that its account has not confirmed.
#[derive(Debug)]
struct PendingForward {
    to: Jid,
    retries: u8,
    /// True if the account has returned `Deferred`.
    is_deferred: bool,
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
            backlog: RelayBacklog::default(),
            refusals: BTreeMap::new(),
            is_unreadable: false,
            key,
        };
        let all = |collection| StoreQuery::Records { collection, after: None, limit: ROWS_MAX };
        let log = StoreQuery::LogAfter { after: LogId(0), limit: ROWS_MAX };
        (relay, vec![all(SUBSCRIBERS), all(SEEN), all(BACKLOG), log])
    }

    fn on_loaded(&mut self, now: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        use QueryResult::{Log, Records};
        let [Records(subscribers), Records(seen), Records(backlog), Log(log)] = query_result.as_slice()
        else {
            self.is_unreadable = true;
            return;
        };
        self.subscribers.recover(subscribers, LogId::default(), &self.hosts);
        self.delivery.recover_history(seen);
        self.backlog.recover(now, log, backlog);
        self.retransmit(effects);
        self.schedule_retry(effects);
    }

    fn handle(&mut self, now: Now, event: EntityEvent, effects: &mut Effects) {
        if self.is_unreadable {
            self.hosts.reject_unavailable(event, effects);
            return;
        }
        match event {
            EntityEvent::Forward(forward) if forward.name.sender == self.node => {
                self.handle_forward(now, forward, effects)
            }
            EntityEvent::Forward(forward) => {
                self.delivery.confirm(
                    forward.name,
                    ForwardOutcome::Rejected(StanzaCondition::ItemNotFound.into()),
                    effects,
                );
            }
            EntityEvent::Confirm(confirm) => self.on_confirm(now, confirm, effects),
            EntityEvent::Timer(timer::RETRY) => self.retransmit(effects),
            EntityEvent::Relay(stanza) => self.handle_stanza(stanza, effects),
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
        self.advance(now, effects);
        self.schedule_retry(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
        self.subscribers.resolve_keys(hosts);
    }

    fn is_idle(&self) -> bool {
        self.round.is_none() && self.backlog.is_empty()
    }

    fn is_vacant(&self) -> bool {
        self.subscribers.len() == 0 && self.backlog.is_empty()
    }

    fn injected_bugs(&self) -> InjectedBugs {
        self.hosts.injected_bugs
    }
}

impl NodeRelay {
    /// Passes a last item on, unless the subscriber's backlog would follow it. The backlog ends with that item.
    fn handle_stanza(&self, mut stanza: Stanza, effects: &mut Effects) {
        let Some(RelayedLastItem { to }) = RelayedLastItem::from_stanza(&stanza) else {
            return self.hosts.reject(&stanza, StanzaCondition::ServiceUnavailable, effects);
        };
        if !self.backlog.contains(&account_of(&to)) {
            RelayedLastItem::remove_from(&mut stanza);
            self.hosts.send(stanza.with_to(to), effects);
        }
    }

    /// Handles a reliable message of the node. A revoked subscription ends at once, so a ban does not wait for earlier
    /// notifications.
    fn handle_forward(&mut self, now: Now, stanza: ForwardedStanza, effects: &mut Effects) {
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
        for change in changes {
            if change.is_revocation() {
                self.revoke(&change.jid, effects);
            } else if change.is_unsubscription() {
                self.backlog.record_activity(now, &account_of(&change.jid));
            }
        }
        self.queued.insert(id, stanza);
        if self.queued.len() > QUEUED_MAX {
            self.queued.pop_last();
        }
    }

    /// Withdraws what a subscriber has not got yet. The subscription is removed when its revocation has its turn.
    fn revoke(&mut self, jid: &Jid, effects: &mut Effects) {
        if let Some(subscription) = self.subscribers.get(jid).cloned()
            && !subscription.is_revoked
        {
            self.subscribers.put(&self.hosts, jid, subscription.revoked(), effects);
            self.backlog.withdraw(&account_of(jid), effects);
        }
    }

    /// Sends what the window allows, and begins the next message when one is done.
    fn advance(&mut self, now: Now, effects: &mut Effects) {
        loop {
            while let Some(round) = self.round.as_mut()
                && round.in_flight.len() < round.window
                && let Some(to) = round.remaining.pop()
            {
                self.send(to, 0, effects);
            }
            self.finish_round(now, effects);
            if self.round.is_some() || self.waits_for_backlog(now) {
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

    /// True if the next message unsubscribes an account that still catches up. After the confirmation, the node may
    /// give that account's next subscription to another relay.
    fn waits_for_backlog(&self, now: Now) -> bool {
        if self.backlog.is_empty() {
            return false;
        }
        let next = self.queued.values().next();
        let updates = next.and_then(|next| RelaySubscriberUpdates::from_stanza(&next.stanza));
        updates.iter().flat_map(|updates| &updates.all).any(|update| {
            update.is_unsubscription() && self.backlog.is_catching_up(now, &account_of(&update.jid))
        })
    }

    /// Ends the round, if each subscriber has confirmed its notification or can get it from the backlog.
    fn finish_round(&mut self, now: Now, effects: &mut Effects) {
        let Some(round) = self.round.as_mut() else { return };
        if !round.remaining.is_empty() || !round.in_flight.is_empty() {
            return;
        }
        while !round.lagging.is_empty() && self.backlog.is_full() {
            let Some(subscriber) = self.backlog.evict(now, effects) else { return };
            self.subscribers.set_gap(&subscriber, true, effects);
        }
        let Some(RelayRound { forward, lagging, .. }) = self.round.take() else { return };
        let ForwardedStanza { name, previous, stanza } = forward;
        if !lagging.is_empty() {
            let mut accounts: Vec<EntityKey> = lagging.iter().map(account_of).collect();
            accounts.retain(|account| !self.backlog.contains(account));
            let is_revoked =
                |to: &&Jid| self.subscribers.get(to).is_some_and(|subscription| subscription.is_revoked);
            let revoked: Vec<EntityKey> = lagging.iter().filter(is_revoked).map(account_of).collect();
            self.backlog.push(now, name.id, stanza, lagging, effects);
            for account in &revoked {
                self.backlog.withdraw(account, effects);
            }
            for account in &accounts {
                self.send_from_backlog(account, effects);
            }
        }
        self.delivery.record_and_confirm(name, previous, ForwardOutcome::Accepted, effects);
    }

    fn begin_round(&mut self, mut stanza: ForwardedStanza, effects: &mut Effects) {
        if let Some(RelayFanout { is_for_all, window }) = RelayFanout::from_stanza(&stanza.stanza) {
            RelayFanout::remove_from(&mut stanza.stanza);
            let is_durable = stanza.stanza.message_type() != MessageType::Headline;
            let recipients = self.subscribers.iter().filter(|(_, subscription)| {
                (is_for_all || subscription.is_notified()) && (is_durable || !subscription.is_revoked)
            });
            let remaining: Vec<Jid> = recipients.map(|(jid, _)| jid.clone()).collect();
            if is_durable {
                let window = usize::from(window.max(1));
                self.round = Some(RelayRound {
                    forward: stanza,
                    window,
                    remaining,
                    in_flight: BTreeMap::new(),
                    lagging: Vec::new(),
                });
                return;
            }
            self.hosts.broadcast(&stanza.stanza, &Arc::new(remaining), &[], effects);
        } else if let Some(RelaySubscriberUpdates { is_cleared, all }) =
            RelaySubscriberUpdates::from_stanza(&stanza.stanza)
        {
            if is_cleared && self.hosts.is_being_removed(self.key.jid().domain()) {
                effects.write(StoreWrite::Erase);
                self.subscribers = SubscriptionTable::default();
                self.backlog = RelayBacklog::default();
                self.delivery = self.delivery.reset();
                self.delivery.confirm(stanza.name, ForwardOutcome::Accepted, effects);
                return;
            } else if is_cleared {
                self.subscribers.clear(effects);
            }
            for change in all {
                if change.is_revocation() {
                    self.revoke(&change.jid, effects);
                }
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

    /// Forwards the round's notification. It waits behind the account's backlog. After a revocation, the account gets only
    /// a notification whose outcome it has to report.
    fn send(&mut self, to: Jid, retries: u8, effects: &mut Effects) {
        let Some((round, subscription)) = self.round.as_mut().zip(self.subscribers.get(&to)) else { return };
        let Some(account @ EntityKey::User(_)) = subscription.key.clone() else { return };
        if subscription.is_revoked && !NotificationMetadata::is_reported(&round.forward.stanza) {
            return;
        }
        if self.backlog.contains(&account) {
            round.lagging.push(to);
            return;
        }
        let mut stanza = with_gap_notice(round.forward.stanza.clone().with_to(to.clone()), subscription);
        if subscription.is_revoked {
            stanza = notification::ended(&stanza, NotificationOutcome::Withdrawn);
        }
        let name = OutboxEntryId { sender: self.key.clone(), id: round.forward.name.id };
        effects.send(account.clone(), EntityEvent::Forward(ForwardedStanza { name, previous: None, stanza }));
        round.in_flight.insert(account, PendingForward { to, retries, is_deferred: false });
    }

    /// Forwards the oldest notification of an account's backlog.
    fn send_from_backlog(&self, account: &EntityKey, effects: &mut Effects) {
        let Some((id, mut stanza)) = self.backlog.first(account) else { return };
        if let Some(subscription) = stanza.to().and_then(|to| self.subscribers.get(to)) {
            stanza = with_gap_notice(stanza, subscription);
        }
        let name = OutboxEntryId { sender: self.key.clone(), id };
        effects.send(account.clone(), EntityEvent::Forward(ForwardedStanza { name, previous: None, stanza }));
    }

    fn schedule_retry(&self, effects: &mut Effects) {
        if !self.is_idle() {
            effects.ensure_timer(timeouts::FORWARD_RETRY, timer::RETRY);
        }
    }

    /// Sends all unconfirmed forwards again. Stops waiting for accounts that have had their retries.
    fn retransmit(&mut self, effects: &mut Effects) {
        self.refusals.clear();
        for account in self.backlog.accounts() {
            self.send_from_backlog(account, effects);
        }
        let in_flight = self.round.as_mut().map(|round| std::mem::take(&mut round.in_flight));
        for (_, PendingForward { to, retries, .. }) in in_flight.into_iter().flatten() {
            if retries < RETRIES_MAX || !self.skip_unresponsive(&to, effects) {
                self.send(to, retries.saturating_add(1), effects);
            }
        }
    }

    /// Lets the round continue without this subscriber. Returns false if there is no room in the backlog.
    fn skip_unresponsive(&mut self, to: &Jid, effects: &mut Effects) -> bool {
        let Some(round) = &mut self.round else { return false };
        if round.lagging.len().max(self.backlog.accounts().count()) >= ACCOUNTS_MAX {
            effects.limit_reached(format!(
                "Relayed notifications for {to} are queued, because the account does not respond."
            ));
            return false;
        }
        round.lagging.push(to.clone());
        true
    }

    fn on_confirm(&mut self, now: Now, confirmation: ForwardConfirmation, effects: &mut Effects) {
        if confirmation.target == self.node {
            if let Some(refusal) = self.refusals.remove(&confirmation.id) {
                self.apply_confirmation(now, refusal, effects);
            }
        } else if matches!(confirmation.outcome, ForwardOutcome::Rejected(_))
            && let Some(stanza) = self.unconfirmed(&confirmation)
            && NotificationMetadata::is_reported(&stanza)
        {
            let name = OutboxEntryId { sender: self.key.clone(), id: self.delivery.next_id(now.unix) };
            self.refusals.insert(name.id, confirmation);
            effects.send(
                self.node.clone(),
                EntityEvent::Forward(ForwardedStanza { name, previous: None, stanza }),
            );
        } else {
            self.apply_confirmation(now, confirmation, effects);
        }
    }

    /// The addressed notification to which a confirmation refers. `None` if the confirmation is outdated.
    fn unconfirmed(&self, confirmation: &ForwardConfirmation) -> Option<Stanza> {
        if let Some((id, stanza)) = self.backlog.first(&confirmation.target) {
            return (id == confirmation.id).then_some(stanza);
        }
        let round = self.round.as_ref().filter(|round| round.forward.name.id == confirmation.id)?;
        let pending = round.in_flight.get(&confirmation.target)?;
        Some(round.forward.stanza.clone().with_to(pending.to.clone()))
    }

    fn apply_confirmation(&mut self, now: Now, confirmation: ForwardConfirmation, effects: &mut Effects) {
        let ForwardConfirmation { id, target, outcome } = confirmation;
        if let Some((first, stanza)) = self.backlog.first(&target) {
            if first == id
                && matches!(outcome, ForwardOutcome::Accepted | ForwardOutcome::Rejected(_))
                && let Some(to) = stanza.to().cloned()
            {
                self.record_outcome(to, &stanza, outcome, effects);
                self.backlog.pop(&target, effects);
                self.backlog.record_activity(now, &target);
                self.send_from_backlog(&target, effects);
            }
            return;
        }
        let Some(round) = self.round.as_mut().filter(|round| round.forward.name.id == id) else { return };
        let Some(pending) = round.in_flight.remove(&target) else { return };
        match outcome {
            ForwardOutcome::Gap if pending.is_deferred => self.send(pending.to, pending.retries, effects),
            ForwardOutcome::Gap => drop(round.in_flight.insert(target, pending)),
            ForwardOutcome::Deferred => {
                round.in_flight.insert(target, PendingForward { is_deferred: true, ..pending });
            }
            ForwardOutcome::Accepted | ForwardOutcome::Rejected(_) => {
                let stanza = round.forward.stanza.clone();
                self.record_outcome(pending.to, &stanza, outcome, effects);
            }
        }
    }

    /// Handles an account's decision about a notification.
    fn record_outcome(&mut self, to: Jid, stanza: &Stanza, outcome: ForwardOutcome, effects: &mut Effects) {
        match outcome {
            ForwardOutcome::Rejected(error) if error.kind == StanzaErrorType::Wait => {
                self.subscribers.set_gap(&to, true, effects);
            }
            // The node decides whether the subscription ends. If this is lost, the next rejection notifies it.
            ForwardOutcome::Rejected(error) => {
                if let Some(reply) = stanza.clone().with_to(to).error_reply(error) {
                    effects.send(self.node.clone(), EntityEvent::Relay(reply));
                }
            }
            // A withdrawal reports no gap.
            _ if NotificationWithdrawal::is_in(stanza) => {}
            _ => self.subscribers.set_gap(&to, false, effects),
        }
    }
}

/// The account of a relay's subscriber.
fn account_of(subscriber: &Jid) -> EntityKey {
    EntityKey::User(subscriber.to_bare())
}
