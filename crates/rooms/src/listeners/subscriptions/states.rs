//! Tells an operation whether people are subscribed, or why not.

use super::room::RoomMucSubView;
use crate::room::RoomMemberDelivery;
use stentor_entity_core::protocol::declarations::{
    DescribeRoomMembers, RoomMemberDescription, RoomMemberDescriptions, SubscriptionObstacle,
    SubscriptionState,
};
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_xmpp::BareJid;

impl RoomMucSubView<'_> {
    pub(super) fn describe_members(&self, request: &DescribeRoomMembers) -> RoomMemberDescriptions {
        let people = request.people.iter().filter_map(|jid| BareJid::parse(jid).ok());
        let describe = |user: BareJid| RoomMemberDescription {
            jid: user.to_string(),
            affiliation: self
                .members()
                .affiliation(&user)
                .map_or(RoomAffiliation::None, |record| record.affiliation),
            nick: self.usual_nick(&user),
            subscription: self.subscription_state(&user),
        };
        RoomMemberDescriptions { all: people.map(describe).collect() }
    }

    fn subscription_state(&self, user: &BareJid) -> SubscriptionState {
        match self.members().delivery(user) {
            RoomMemberDelivery::On(subscriber) | RoomMemberDelivery::Unchecked(subscriber, _) => {
                if self.delivery().is_unconfirmed(subscriber.sent) {
                    SubscriptionState::Unconfirmed
                } else {
                    SubscriptionState::Subscribed
                }
            }
            RoomMemberDelivery::Suspended(..) => SubscriptionState::Waiting(SubscriptionObstacle::Refused),
            RoomMemberDelivery::Banned(..) => SubscriptionState::Waiting(SubscriptionObstacle::Banned),
            RoomMemberDelivery::Waiting(member) => SubscriptionState::Waiting(member.obstacle),
            RoomMemberDelivery::Off if !self.is_subscribed_as_member(user) => SubscriptionState::None,
            RoomMemberDelivery::Off if self.is_foreign(user) => SubscriptionState::Foreign,
            RoomMemberDelivery::Off => SubscriptionState::Unsubscribed,
        }
    }
}
