//! An operator's ban of an account pauses its subscriptions. The account keeps them, and with them its chats and how
//! far they are read. When the ban is lifted, the room names the messages of that time, which the account then skips.

use super::changes::ChangeNotice;
use super::room::RoomMucSubView;
use crate::room::RoomMemberDelivery;
use stentor_entity_core::protocol::declarations::SubscriptionObstacle;
use stentor_entity_core::protocol::subscriptions::SubscriptionGap;
use stentor_xmpp::BareJid;

impl RoomMucSubView<'_> {
    /// Handles an operator's ban that has disabled the account. A ban by a rule ends the access instead.
    pub(super) fn on_banned(&mut self, user: &BareJid) {
        let delivery = self.members().delivery(user);
        if self.check_access(user).is_err()
            || matches!(delivery, RoomMemberDelivery::Off | RoomMemberDelivery::Banned(..))
        {
            return;
        }
        match delivery.subscriber() {
            Some(subscriber) => {
                let nick = subscriber.nick.clone();
                let last = self.last_message();
                self.transition(user, |delivery| delivery.ban(last));
                self.publish_subscriber("unsubscribe", &nick);
            }
            None => self.interrupt(vec![user.clone()], SubscriptionObstacle::Banned),
        }
    }

    /// Ends the pause of a banned subscriber, who is then suspended until the caller admits them.
    pub(super) fn lift_ban(&mut self, user: &BareJid) {
        let RoomMemberDelivery::Banned(subscriber, after) = self.members().delivery(user).clone() else {
            return;
        };
        let last = self.last_message();
        self.transition(user, |delivery| delivery.unban(last));
        let Some(mut subscription) = self.subscription_since(last, user) else { return };
        subscription.gaps.push(SubscriptionGap { after: after.0, last: last.0, is_pause: true });
        self.post_subscription(user, &subscription, None, ChangeNotice::None);
        self.add_unconfirmed_end(user.clone());
        self.publish_subscriber("subscribe", &subscriber.nick);
    }
}
