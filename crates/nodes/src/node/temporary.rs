//! Subscriptions that end with a session: those that the subscriber or the owner has made temporary (XEP-0060,
//! "Temporary Subscriptions"), and those of resources that the server has chosen.
//!
//! Only an account knows when a session ends. So the node notifies it, and the account unsubscribes
//! (`accounts/src/listeners/temporary_subscriptions.rs`). Another server cannot be notified. Its subscriber loses such a
//! subscription by unavailable presence, by an error, or to make room for a newer one.

use super::ServiceNode;
use super::subscribers::PER_USER_MAX;
use stentor_engine::{Effects, EntityKey, FormatChange, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::TemporarySubscriptionNotice;
use stentor_xmpp::{BareJid, Jid, is_unnamed_resource};

impl ServiceNode {
    /// True if this address has a subscription that ends when its client becomes unavailable.
    fn ends_with_presence(&self, jid: &Jid) -> bool {
        let is_forced = self.node.config.has_temporary_subscriptions();
        self.subscribers.get(jid).is_some_and(|subscription| is_forced || subscription.ends_with_presence)
    }

    /// True if this address has a subscription that ends with its session, or earlier.
    pub(super) fn is_temporary(&self, jid: &Jid) -> bool {
        let is_unnamed =
            jid.resource().is_some_and(is_unnamed_resource) && self.subscribers.get(jid).is_some();
        is_unnamed || self.ends_with_presence(jid)
    }

    /// Asks the account to end the subscription of this address with its session, if it is temporary. Call it after the
    /// last item was sent, which would wait for the confirmation.
    pub(super) fn announce_if_temporary(&mut self, now: Now, jid: &Jid, effects: &mut Effects) {
        if self.is_temporary(jid) {
            self.announce_temporary(now, jid, effects);
        }
    }

    fn announce_temporary(&mut self, now: Now, jid: &Jid, effects: &mut Effects) {
        if self.hosts.level.allows(FormatChange::DeviceSubscriptions)
            && let Some(account @ EntityKey::User(_)) = self.hosts.entity_of(jid)
        {
            let notice = TemporarySubscriptionNotice {
                jid: jid.clone(),
                ends_with_presence: self.ends_with_presence(jid),
            };
            self.delivery.post(now, account, notice.to_message(self.key.jid(), &jid.to_bare()), effects);
        }
    }

    /// Announces the subscriptions that a person's unnamed clients have made before format level 8. A device can have a
    /// name of that form, so this waits for the evidence that the person subscribes with such clients here.
    pub(super) fn announce_earlier_unnamed(&mut self, now: Now, newest: &Jid, effects: &mut Effects) {
        if !newest.resource().is_some_and(is_unnamed_resource) {
            return;
        }
        let who = newest.to_bare();
        let unnamed = self.subscribers.for_user(&who).filter(|(jid, subscription)| {
            subscription.may_be_unnamed(jid)
                || jid.resource().is_some_and(is_unnamed_resource) && subscription.requested_at == 0
        });
        let unnamed: Vec<Jid> = unnamed.map(|(jid, _)| jid.clone()).collect();
        for jid in &unnamed {
            self.announce_temporary(now, jid, effects);
        }
    }

    /// Handles an account's report that the session of an address has ended. Its subscription may have changed since.
    pub(super) fn on_session_ended(&mut self, now: Now, jid: &Jid, effects: &mut Effects) {
        let may_be_unnamed =
            self.subscribers.get(jid).is_some_and(|subscription| subscription.may_be_unnamed(jid));
        if may_be_unnamed || self.is_temporary(jid) {
            self.drop_subscription(now, jid, effects);
        }
    }

    /// Handles the unavailable presence that a client has sent to the service.
    pub(super) fn on_subscriber_unavailable(&mut self, now: Now, client: &Jid, effects: &mut Effects) {
        for jid in [client.clone(), client.to_bare().to_jid()] {
            if self.ends_with_presence(&jid) {
                self.drop_subscription(now, &jid, effects);
            }
        }
    }

    /// Ends a person's oldest temporary subscription, if they have reached their limit. An account of this server ends
    /// its own in time, so it loses only one of an unnamed resource, which may be from before format level 8.
    pub(super) fn evict_temporary(&mut self, now: Now, who: &BareJid, effects: &mut Effects) {
        if self.subscribers.counted_for(who) < PER_USER_MAX {
            return;
        }
        let is_local = matches!(self.hosts.entity_of(&who.to_jid()), Some(EntityKey::User(_)));
        let is_evictable = |jid: &Jid| match is_local {
            true => jid.resource().is_some_and(is_unnamed_resource),
            false => self.is_temporary(jid),
        };
        let evictable = self.subscribers.for_user(who).filter(|(jid, _)| is_evictable(jid));
        let oldest = evictable.min_by_key(|(_, subscription)| subscription.requested_at);
        let Some(jid) = oldest.map(|(jid, _)| jid.clone()) else { return };
        if is_local {
            self.drop_subscription(now, &jid, effects);
        } else {
            self.resolve_subscription(now, &jid, false, effects);
        }
    }
}
