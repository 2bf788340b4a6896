//! RFC 6121 section 3: subscription requests, approvals and cancellations, sent and received.
//! [`super::rfc_6121_subscription`] has the states and their tables. This module carries out the results.

use super::rfc_6121_subscription::{FollowUpPresence, RosterSubscription, SubscriptionType};
use super::roster::RosterItem;
use crate::user::{AccountFact, User};
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityEvent, LogId, Now};
use stentor_entity_core::RouteTarget;
use stentor_xmpp::{BareJid, Jid, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind};

/// Requests that may wait for the user's answer, without those of contacts on the roster and of blocked senders.
/// Further ones are refused, so that mass requests cannot exhaust the server (3.1.3).
const REQUESTS_MAX: usize = 500;
/// Stored requests, with those that a block holds back. Beyond that, a new one replaces one of these.
const STORED_REQUESTS_MAX: usize = 3 * REQUESTS_MAX;
/// The maximum size of a request, in bytes. It is stored until the user answers.
const REQUEST_BYTES_MAX: usize = 8 * 1024;

/// The side that has caused a change of a subscription. An operator acts as the account.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SubscriptionActor {
    Account,
    Contact,
}

/// A change of the subscriptions between the user and a contact, without those that groups add.
#[derive(Debug)]
pub(crate) struct SubscriptionChange<'a> {
    pub contact: &'a BareJid,
    pub before: RosterSubscription,
    pub after: RosterSubscription,
    /// The contact's request, if one waits after the change.
    pub request: Option<&'a str>,
    pub actor: SubscriptionActor,
}

impl User {
    /// Handles a subscription stanza from one of the user's own clients (A.2).
    pub(crate) fn on_outbound_subscription(
        &mut self,
        now: Now,
        index: usize,
        kind: SubscriptionType,
        mut stanza: Stanza,
        effects: &mut Effects,
    ) {
        let Some(contact) = stanza.to().map(|to| to.to_bare()) else { return };
        if contact == self.jid {
            // 4.2.2: users are always subscribed to themselves.
            return;
        }
        let target = match self.hosts.resolve(&contact.to_jid()) {
            RouteTarget::Entity(target) => target,
            // 3.1.2: a server has no presence.
            RouteTarget::Server => {
                return self.reject(index, &stanza, StanzaCondition::ServiceUnavailable, effects);
            }
            RouteTarget::Unroutable => {
                return self.reject(index, &stanza, StanzaCondition::RemoteServerNotFound, effects);
            }
        };
        let is_new = self.roster.get(&contact).is_none_or(|item| !item.is_visible());
        let item = self.roster.own_item(&contact);
        let is_shared = !self.roster.shares(&contact).is_empty();
        let change = item.subscription.outbound(kind);
        let limits = &self.hosts.limits;
        let is_full = is_new
            && change.subscription.needs_item()
            && self.roster.visible_count() >= limits.roster_items_max;
        if is_full {
            return self.reject(index, &stanza, self.roster_full_error(), effects);
        }
        if change.route && self.delivery.is_full(limits, &target) {
            let text = "too many of your stanzas are still being delivered; try again later";
            let error = StanzaError::new(StanzaCondition::ResourceConstraint).with_text(text);
            return self.reject(index, &stanza, error, effects);
        }
        // 3.1.2: from bare JID to bare JID. This comes last, since an error must go to the full JID that sent the
        // stanza (RFC 6120 8.3.1).
        stanza.set_from(Some(self.jid.to_jid()));
        stanza.set_to(Some(contact.to_jid()));
        if change.notify == Some(FollowUpPresence::Unavailable) && !is_shared {
            self.send_presence_to(&contact, false, effects);
        }
        if change.route {
            self.send_subscription(now, stanza, effects);
        }
        self.set_subscription(
            now,
            item,
            change.subscription,
            change.push,
            SubscriptionActor::Account,
            effects,
        );
        if change.notify == Some(FollowUpPresence::Available) && !self.stores_outgoing() {
            self.send_presence_to(&contact, true, effects);
        }
    }

    /// Rejects a request that exceeds the limit that `text` describes.
    fn reject_subscription(&self, request: &Stanza, text: String, effects: &mut Effects) {
        self.bounce(request, StanzaError::new(StanzaCondition::PolicyViolation).with_text(text), effects);
    }

    /// True if no further request may wait.
    fn has_too_many_requests(&self) -> bool {
        let shown = self.roster.requesters().filter(|sender| !self.refuses_sender(&sender.to_jid()));
        shown.count() >= REQUESTS_MAX
    }

    /// Makes room for a request if too many are stored. It drops one of the blocked domain that has sent the most.
    fn drop_excess_request(&mut self, now: Now, effects: &mut Effects) {
        if self.roster.requesters().count() < STORED_REQUESTS_MAX {
            return;
        }
        let mut by_domain: BTreeMap<&str, Vec<&BareJid>> = BTreeMap::new();
        for sender in self.roster.requesters().filter(|sender| self.refuses_sender(&sender.to_jid())) {
            by_domain.entry(sender.domain()).or_default().push(sender);
        }
        let Some(sender) = by_domain.into_values().max_by_key(Vec::len).and_then(|mut senders| senders.pop())
        else {
            return;
        };
        let item = self.roster.own_item(sender);
        self.set_subscription(
            now,
            item,
            RosterSubscription::default(),
            false,
            SubscriptionActor::Account,
            effects,
        );
        effects
            .limit_reached("Too many contact requests of blocked senders are held back, so one was dropped.");
    }

    /// Handles a subscription stanza from a contact (A.3).
    pub(crate) fn on_inbound_subscription(
        &mut self,
        now: Now,
        kind: SubscriptionType,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        let Some(contact) = stanza.from().map(|from| from.to_bare()) else { return };
        if self.account.is_none() {
            // 8.5.1: there is no response. This looks the same as a pending request.
            return;
        }
        let mut stanza = stanza.clone();
        // 3.1.3: it is treated as if it were sent to the bare JID.
        stanza.set_to(Some(self.jid.to_jid()));
        let mut item = self.roster.own_item(&contact);
        let is_shared = !self.roster.shares(&contact).is_empty();
        let is_expected = kind == SubscriptionType::Subscribe && self.use_token(now, &stanza, effects);
        // The token works like a pre-approval by the user (3.4).
        item.subscription.approved |= is_expected;
        let change = item.subscription.inbound(kind);
        if change.deliver && kind == SubscriptionType::Subscribe {
            if !item.is_visible() && self.has_too_many_requests() {
                let text = format!(
                    "the recipient already has {REQUESTS_MAX} pending subscription requests; try again later"
                );
                return self.reject_subscription(&stanza, text, effects);
            }
            if stanza.size() > REQUEST_BYTES_MAX {
                let text = format!("a subscription request can have at most {REQUEST_BYTES_MAX} bytes");
                return self.reject_subscription(&stanza, text, effects);
            }
            if !item.is_visible() {
                self.drop_excess_request(now, effects);
            }
            item.set_request(Some(text(&stanza)));
        }
        if change.notify == Some(FollowUpPresence::Unavailable) && !is_shared {
            self.send_presence_to(&contact, false, effects);
        }
        if let Some(reply) = change.reply {
            self.send_subscription_to(now, &contact, reply, effects);
        }
        match (change.deliver, kind) {
            (true, SubscriptionType::Subscribe) => {
                self.send_to_available(&stanza, effects);
                self.emit(now, AccountFact::DeliveredTransient(&stanza), effects);
            }
            // For clients, nothing ends as long as the contact is in a group with the user.
            (true, SubscriptionType::Unsubscribe | SubscriptionType::Unsubscribed) if is_shared => {}
            (true, _) => self.send_to_interested(&stanza, effects),
            (false, _) => {}
        }
        self.set_subscription(
            now,
            item,
            change.subscription,
            change.push,
            SubscriptionActor::Contact,
            effects,
        );
        if change.notify == Some(FollowUpPresence::Available) && !self.stores_outgoing() {
            self.send_presence_to(&contact, true, effects);
        }
        if is_expected {
            self.subscribe_back(now, &contact, effects);
        }
        if kind == SubscriptionType::Subscribed && change.deliver {
            self.emit(now, AccountFact::Subscribed(&contact), effects);
            self.request_account_name(&contact, effects);
        }
    }

    /// Lets a blocked contact end a subscription, without showing the stanza. The removal of an account ends its
    /// subscriptions in this way, and the next account of that name must not inherit them.
    pub(crate) fn on_blocked_presence(&mut self, now: Now, presence: &Stanza, effects: &mut Effects) {
        let Some(kind @ (SubscriptionType::Unsubscribe | SubscriptionType::Unsubscribed)) =
            SubscriptionType::from_presence(presence.presence_type())
        else {
            return;
        };
        let Some(contact) = presence.from().map(|from| from.to_bare()) else { return };
        if self.roster.get(&contact).is_none() {
            return;
        }
        let item = self.roster.own_item(&contact);
        let change = item.subscription.inbound(kind);
        self.set_subscription(
            now,
            item,
            change.subscription,
            change.push,
            SubscriptionActor::Contact,
            effects,
        );
    }

    /// Gives the user's own item of a contact another subscription.
    pub(crate) fn set_subscription(
        &mut self,
        now: Now,
        mut item: RosterItem,
        next: RosterSubscription,
        is_pushed: bool,
        actor: SubscriptionActor,
        effects: &mut Effects,
    ) {
        let is_same = item.subscription == next;
        item.subscription = next;
        // An item that clients have seen stays on the roster until they remove it, even if a request was denied.
        item.is_listed |= next.needs_item();
        if !next.state.is_pending_in() {
            item.set_request(None);
        }
        self.report_subscription(now, &item, actor, effects);
        if item.is_empty() && self.roster.shares(&item.jid).is_empty() {
            if self.roster.get(&item.jid).is_some() {
                self.delete_item(now, &item.jid, effects);
            }
        } else if !is_same || is_pushed || self.roster.get(&item.jid).is_none() {
            self.change_item(now, item, is_pushed, effects);
        }
    }

    /// Tells the listeners if the user's own item of a contact is about to get another subscription, that of `next`.
    pub(super) fn report_subscription(
        &mut self,
        now: Now,
        next: &RosterItem,
        actor: SubscriptionActor,
        effects: &mut Effects,
    ) {
        let before = self.roster.get(&next.jid).map(RosterItem::own_subscription).unwrap_or_default();
        let after = next.own_subscription();
        if before.state != after.state {
            let change = SubscriptionChange {
                contact: &next.jid,
                before,
                after,
                request: next.pending_request(),
                actor,
            };
            self.emit(now, AccountFact::SubscriptionChanged(&change), effects);
        }
    }

    /// Ends both subscriptions of a contact that is removed from the roster (2.5.2).
    pub(crate) fn cancel_subscriptions(&mut self, now: Now, contact: &BareJid, effects: &mut Effects) {
        let Some(item) = self.roster.get(contact) else { return };
        let subscription = item.own_subscription();
        if item.subscription.state.is_from() {
            self.send_presence_to(contact, false, effects);
        }
        for kind in subscription.removal() {
            self.send_subscription_to(now, contact, kind, effects);
        }
        self.report_subscription(now, &RosterItem::new(contact.clone()), SubscriptionActor::Account, effects);
    }

    /// Sends a contact a subscription request or response in the user's name.
    pub(super) fn send_subscription_to(
        &mut self,
        now: Now,
        to: &BareJid,
        kind: SubscriptionType,
        effects: &mut Effects,
    ) {
        let stanza = Stanza::presence(kind.into()).with_from(&self.jid).with_to(to);
        self.send_subscription(now, stanza, effects);
    }

    /// Sends a subscription request or response. These change the stored state of both sides, so delivery is reliable.
    pub(crate) fn send_subscription(&mut self, now: Now, stanza: Stanza, effects: &mut Effects) {
        let Some(target) = stanza.to().and_then(|to| self.hosts.entity_of(to)) else { return };
        if self.stores_outgoing() {
            self.delivery.post(now, target, stanza, effects);
        } else {
            effects.send(target, EntityEvent::Relay(stanza));
        }
    }

    /// True if there is an account, and its host stores what it sends.
    pub(crate) fn stores_outgoing(&self) -> bool {
        self.account.is_some() && self.stores_messages()
    }

    /// A request or a response has arrived at the contact. After an approval, presence follows (3.1.5). It cannot be
    /// sent earlier. Before the contact has the approval, its clients do not ask for presence when they come online,
    /// and do not get any.
    pub(crate) fn on_subscription_delivered(
        &mut self,
        now: Now,
        id: LogId,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        if let Some(to) = stanza.to().filter(|to| is_approval(stanza) && self.sees_presence(to)) {
            // A single server has records only of clients that are seen elsewhere. This contact may be the first one.
            for index in 0..self.resources.len() {
                self.record_online(now, index, false, effects);
            }
            for presence in self.resources.iter().filter_map(|resource| resource.presence.as_ref()) {
                let general = presence.stanza.clone().with_to(to.to_bare().to_jid());
                for stanza in presence.superseded_approvals.presence_after(id, general) {
                    self.route(stanza, effects);
                }
            }
            self.emit(now, AccountFact::Approved(&to.to_bare()), effects);
        }
    }

    /// Keeps the presence that follows an unconfirmed approval from replacing the directed presence that the resource at
    /// `index` now sends to that contact.
    pub(super) fn supersede_approvals(&mut self, index: usize, directed: &Stanza, effects: &mut Effects) {
        let Some(presence) = self.resources.get_mut(index).and_then(|resource| resource.presence.as_mut())
        else {
            return;
        };
        let superseded = &mut presence.superseded_approvals;
        superseded.retain(|id| self.delivery.outbox_entry(id).is_some());
        for entry in self.delivery.outbox_entries().filter(|entry| is_approval(entry.stanza)) {
            if entry.stanza.to().map(Jid::bare) == directed.to().map(Jid::bare) {
                superseded.record(entry.id, directed, effects);
            }
        }
    }

    /// Shows open requests to a resource that becomes available (3.1.3).
    pub(crate) fn deliver_pending_requests(&mut self, index: usize, effects: &mut Effects) {
        for request in self.pending_requests() {
            self.reply(index, &request, effects);
        }
    }

    /// The open requests of people who are not blocked.
    pub(crate) fn pending_requests(&self) -> Vec<Stanza> {
        let waiting = self.roster.iter().filter_map(RosterItem::pending_request);
        let requests = waiting.filter_map(|request| Stanza::parse(request).ok());
        requests.filter(|request| !self.is_from_blocked(request)).collect()
    }

    /// Sends responses and cancellations to every resource that asked for the roster (3.1.6, 3.2.3, 3.3.3).
    fn send_to_interested(&mut self, stanza: &Stanza, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            if self.resources.get(index).is_some_and(|resource| resource.is_interested) {
                self.reply(index, stanza, effects);
            }
        }
    }
}

fn is_approval(stanza: &Stanza) -> bool {
    stanza.kind() == StanzaKind::Presence && stanza.presence_type() == PresenceType::Subscribed
}

fn text(stanza: &Stanza) -> Box<str> {
    String::from_utf8_lossy(&stanza.to_bytes()).into()
}
