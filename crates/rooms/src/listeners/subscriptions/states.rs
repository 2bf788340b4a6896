//! Tells an operation whether people are subscribed, or why not.

use super::room::RoomMucSubView;
use stentor_entity_core::protocol::declarations::{
    DescribeMembers, MemberDescription, MemberDescriptions, SubscriptionObstacle, SubscriptionState,
};
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_xmpp::BareJid;

impl RoomMucSubView<'_> {
    pub(super) fn describe_members(&self, request: &DescribeMembers) -> MemberDescriptions {
        let people = request.people.iter().filter_map(|jid| BareJid::parse(jid).ok());
        let describe = |user: BareJid| MemberDescription {
            jid: user.to_string(),
            affiliation: self
                .affiliations()
                .get(&user)
                .map_or(RoomAffiliation::None, |record| record.affiliation),
            nick: self.usual_nick(&user),
            subscription: self.subscription_state(&user),
        };
        MemberDescriptions { all: people.map(describe).collect() }
    }

    fn subscription_state(&self, user: &BareJid) -> SubscriptionState {
        match (self.all.all().get(user), self.all.waiting.get(user)) {
            (Some(_), _) if self.is_suspended(user) => {
                SubscriptionState::Waiting(SubscriptionObstacle::Refused)
            }
            (Some(subscriber), _) if self.delivery().is_unconfirmed(subscriber.sent) => {
                SubscriptionState::Unconfirmed
            }
            (Some(_), _) => SubscriptionState::Subscribed,
            (None, Some(member)) => SubscriptionState::Waiting(member.obstacle),
            (None, None) if !self.is_subscribed_as_member(user) => SubscriptionState::None,
            (None, None) if self.is_foreign(user) => SubscriptionState::Foreign,
            (None, None) => SubscriptionState::Unsubscribed,
        }
    }
}
