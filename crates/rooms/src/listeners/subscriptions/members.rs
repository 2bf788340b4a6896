//! Subscriptions that follow affiliations: the setting that subscribes a room's members, a member's registration, and
//! the loss of access. A member who cannot be subscribed at once [waits](super::waiting).

use super::changes::ChangeNotice;
use super::room::RoomMucSubView;
use crate::room::{AccessKind, RoomLifecycle, RoomMemberDelivery, WaitingRoomMember};
use stentor_engine::LogId;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::declarations::SubscriptionObstacle;
use stentor_entity_core::protocol::subscriptions::PendingMember;
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_entity_core::stanza::mucsub::MucSubNode;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition, StanzaErrorType};

impl RoomMucSubView<'_> {
    /// Subscribes the members of a room that has just opened.
    pub(super) fn on_opened(&mut self) {
        if self.is_imported() {
            self.send_imported_subscriptions();
        }
        // The only occupant of a locked room is its creator, who has chosen its members.
        let creator = self.occupants().iter().next().map(|occupant| occupant.bare_jid().to_jid());
        self.apply_auto_subscribe(creator.as_ref(), !self.is_imported());
    }

    /// Subscribes all members when the setting is turned on. Members who unsubscribe afterwards stay unsubscribed.
    pub(super) fn apply_auto_subscribe(&mut self, actor: Option<&Jid>, is_announced: bool) {
        let is_on = self.subscribes_members();
        if is_on == self.progress.has_members {
            return;
        }
        self.progress.has_members = is_on;
        if self.lifecycle().exists() {
            self.put_progress();
        }
        if !is_on {
            self.stop_all_waiting();
            return;
        }
        let ranks = [RoomAffiliation::Owner, RoomAffiliation::Admin, RoomAffiliation::Member].into_iter();
        let members = ranks.flat_map(|rank| self.members().list(rank)).map(|(user, _)| user.clone());
        for user in members.collect::<Vec<_>>() {
            let member = self.new_member(&user, actor, is_announced);
            self.begin_member(&user, member);
        }
    }

    /// Begins or ends subscriptions after the affiliation of a person or a domain was set.
    pub(super) fn follow_affiliation(
        &mut self,
        user: &BareJid,
        before: RoomAffiliation,
        actor: Option<&Jid>,
    ) {
        if user.local().is_none() {
            self.unsubscribe_excluded();
            return;
        }
        let was_member = before > RoomAffiliation::None;
        let is_member = self.members().accepted(user) > RoomAffiliation::None;
        if self.check_access(user).is_err() || self.subscribes_members() && was_member && !is_member {
            self.unsubscribe(
                [user.clone()],
                if was_member { ChangeNotice::Event } else { ChangeNotice::Text },
            );
        }
        if was_member && is_member {
            self.retry_member(user);
        } else {
            let member = self.new_member(user, actor, true);
            self.begin_member(user, member);
        }
    }

    fn subscribes_members(&self) -> bool {
        self.config().subscribes_members && matches!(self.lifecycle(), RoomLifecycle::Open)
    }

    /// True if the setting applies to this person, wherever the account is.
    pub(super) fn is_subscribed_as_member(&self, user: &BareJid) -> bool {
        self.subscribes_members() && self.members().accepted(user) > RoomAffiliation::None
    }

    /// True if the room never subscribes this address by itself. An account of another tenant has to ask, or one customer
    /// could send pushes to the users of another.
    pub(super) fn is_foreign(&self, user: &BareJid) -> bool {
        user.local().is_none()
            || self.hosts().get(user.domain()).is_none()
            || self.hosts().are_different_tenants(user.domain(), self.jid().domain())
    }

    /// True if the setting applies to this person, who is no subscriber.
    pub(super) fn lacks_subscription(&self, user: &BareJid) -> bool {
        self.is_subscribed_as_member(user)
            && !self.is_foreign(user)
            && self.members().subscriber(user).is_none()
    }

    /// A member who is to get the messages from now on.
    fn new_member(&self, user: &BareJid, actor: Option<&Jid>, is_announced: bool) -> WaitingRoomMember {
        WaitingRoomMember {
            person: user.to_string(),
            obstacle: SubscriptionObstacle::Undecided,
            after: Some(self.last_message().0),
            actor: actor.map(Jid::to_string),
            is_announced: is_announced && !self.is_silent(),
        }
    }

    /// Subscribes a member, after asking the scripts if there are any.
    pub(super) fn begin_member(&mut self, user: &BareJid, member: WaitingRoomMember) {
        if !self.check_member(user, &member) {
            return;
        }
        if !self.needs_claims() {
            self.subscribe_member(user, &member);
            return;
        }
        let pending = PendingMember { actor: member.actor(), is_announced: member.is_announced };
        self.request_claims(user, &pending.to_element());
        self.wait(user, member, SubscriptionObstacle::Undecided);
    }

    /// Continues to subscribe a member, whose account has responded with its claims.
    pub(super) fn resume_member(&mut self, user: &BareJid, claims: &Stanza) {
        if let Some(member) = self.members().delivery(user).waiting()
            && member.obstacle != SubscriptionObstacle::Banned
        {
            self.decide_member(user, member.clone(), claims);
        }
    }

    /// Subscribes a member if the scripts agree with these claims.
    pub(super) fn decide_member(&mut self, user: &BareJid, member: WaitingRoomMember, claims: &Stanza) {
        if !self.check_member(user, &member) {
            return;
        }
        match self.authorize_person(user, AccessKind::Other, claims) {
            None => {}
            Some(Ok(_)) => self.subscribe_member(user, &member),
            Some(Err(error)) if error.kind == StanzaErrorType::Wait => {
                self.wait(user, member, SubscriptionObstacle::Outage)
            }
            Some(Err(_)) => self.wait(user, member, SubscriptionObstacle::Refused),
        }
    }

    /// Returns true if only the scripts can keep a member from being subscribed. Records any other obstacle.
    fn check_member(&mut self, user: &BareJid, member: &WaitingRoomMember) -> bool {
        if !self.lacks_subscription(user) {
            self.stop_waiting(user);
        } else if self.check_access(user).is_err() {
            self.wait(user, member.clone(), SubscriptionObstacle::Excluded);
        } else if !self.check_or_report_subscriber(user) {
            self.wait(user, member.clone(), SubscriptionObstacle::Full);
        } else {
            return true;
        }
        false
    }

    /// True if the room can have this subscriber. Reports a full room to the operator.
    fn check_or_report_subscriber(&mut self, user: &BareJid) -> bool {
        let Err(error) = self.check_subscriber(user) else { return true };
        if error.condition != StanzaCondition::NotAllowed {
            self.out.limit_reached(error.text.unwrap_or_default());
        }
        false
    }

    /// Subscribes a member who has asked for the messages in the registration form. A subscriber keeps other nodes.
    pub(super) fn subscribe_registered(&mut self, user: &BareJid, nick: &str) {
        if !self.check_or_report_subscriber(user) {
            return;
        }
        let nodes = self.members().subscriber(user).map(|subscriber| subscriber.nodes);
        self.store_subscriber(user, nick.to_owned(), nodes.unwrap_or(0) | MucSubNode::Messages as u16);
        self.send_subscription(user, None, ChangeNotice::None);
        if nodes.is_none() {
            self.publish_subscriber("subscribe", nick);
        }
        self.mark_in_form(user);
    }

    /// Stores that a person's app shows the subscription as the field of the registration form.
    pub(super) fn mark_in_form(&mut self, user: &BareJid) {
        self.transition(user, RoomMemberDelivery::show_in_form);
    }

    /// A member gets the reserved nickname, or else the name of the account.
    fn subscribe_member(&mut self, user: &BareJid, member: &WaitingRoomMember) {
        let nick = self.free_nick(&self.usual_nick(user), user);
        self.store_subscriber(user, nick, MucSubNode::Messages as u16 | MucSubNode::Subject as u16);
        let notice = if member.is_announced { ChangeNotice::Event } else { ChangeNotice::Transient };
        let start = member.after.map_or(self.last_message(), LogId);
        self.send_subscription_since(start, user, member.actor().as_ref(), notice);
    }
}
