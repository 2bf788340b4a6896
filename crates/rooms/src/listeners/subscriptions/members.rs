//! Subscriptions that follow affiliations: the setting that subscribes a room's members, a member's registration, and
//! the loss of access.

use super::changes::ChangeNotice;
use super::room::RoomMucSubView;
use crate::room::{AccessKind, RoomLifecycle};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::subscriptions::PendingMember;
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_entity_core::stanza::mucsub::MucSubNode;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition};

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
            return;
        }
        let ranks = [RoomAffiliation::Owner, RoomAffiliation::Admin, RoomAffiliation::Member].into_iter();
        let members = ranks.flat_map(|rank| self.affiliations().list(rank)).map(|(user, _)| user.clone());
        let pending = PendingMember { actor: actor.cloned(), is_announced };
        for user in members.collect::<Vec<_>>() {
            self.begin_member(&user, &pending);
        }
    }

    /// Begins or ends subscriptions after the affiliation of a person or a domain has changed.
    pub(super) fn follow_affiliation(
        &mut self,
        user: &BareJid,
        before: RoomAffiliation,
        actor: Option<&Jid>,
    ) {
        let was_member = before > RoomAffiliation::None;
        let is_member = self.affiliations().accepted(user) > RoomAffiliation::None;
        if user.local().is_none() {
            self.unsubscribe_excluded();
        } else if self.check_access(user).is_err() || self.subscribes_members() && was_member && !is_member {
            self.unsubscribe(
                [user.clone()],
                if was_member { ChangeNotice::Event } else { ChangeNotice::Text },
            );
        } else if !was_member {
            self.begin_member(user, &PendingMember { actor: actor.cloned(), is_announced: true });
        }
    }

    fn subscribes_members(&self) -> bool {
        self.config().subscribes_members && matches!(self.lifecycle(), RoomLifecycle::Open)
    }

    /// Subscribes a member, after asking the scripts if there are any.
    fn begin_member(&mut self, user: &BareJid, pending: &PendingMember) {
        if !self.can_subscribe_member(user) {
            return;
        }
        if self.needs_claims() {
            self.request_claims(user, &pending.to_element());
        } else {
            self.subscribe_member(user, pending);
        }
    }

    /// Continues to subscribe a member, whose account has sent its claims.
    pub(super) fn resume_member(&mut self, user: &BareJid, pending: &PendingMember, claims: &Stanza) {
        if self.can_subscribe_member(user)
            && matches!(self.authorize_person(user, AccessKind::Other, claims), Some(Ok(_)))
        {
            self.subscribe_member(user, pending);
        }
    }

    /// True if the setting applies to this person, who is no subscriber yet.
    /// An account of another tenant has to ask itself, or one customer could send pushes to the users of another.
    fn can_subscribe_member(&mut self, user: &BareJid) -> bool {
        let is_due = self.subscribes_members()
            && !self.all.all().contains_key(user)
            && self.affiliations().accepted(user) > RoomAffiliation::None
            && !self.hosts().are_different_tenants(user.domain(), self.jid().domain())
            && self.check_access(user).is_ok();
        is_due && self.check_or_report_subscriber(user)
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
        let nodes = self.all.all().get(user).map(|subscriber| subscriber.nodes);
        self.store_subscriber(user, nick.to_owned(), nodes.unwrap_or(0) | MucSubNode::Messages as u16);
        self.send_subscription(user, None, ChangeNotice::None);
        if nodes.is_none() {
            self.publish_subscriber("subscribe", nick);
        }
    }

    /// A member gets the reserved nickname, or else the name of the account.
    fn subscribe_member(&mut self, user: &BareJid, pending: &PendingMember) {
        let name = self.usual_nick(user);
        let mut nicks = [name.clone()].into_iter().chain((2..).map(|number| format!("{name} {number}")));
        let Some(nick) = nicks.find(|nick| !self.is_nick_taken(nick, user)) else { return };
        self.store_subscriber(user, nick, MucSubNode::Messages as u16 | MucSubNode::Subject as u16);
        let notice = if pending.is_announced { ChangeNotice::Event } else { ChangeNotice::None };
        self.send_subscription(user, pending.actor.as_ref(), notice);
    }
}
