//! The rules for a restricted account: the addresses that stay open to it, and the actions that it loses.

use crate::user::account::INVITE;
use crate::user::feature::StanzaDirection;
use crate::user::{AccountFact, User};
use stentor_engine::{Effects, Now};
use stentor_entity_core::DomainRole;
use stentor_entity_core::stanza::notification_filter::is_mediated_invitation;
use stentor_xmpp::{BareJid, IqType, Jid, Stanza, StanzaCondition, StanzaError, StanzaKind, ns};

impl User {
    /// True if the account reaches only the people and rooms of its groups.
    pub(in crate::user) fn is_restricted(&self) -> bool {
        self.all_listeners().group_memberships().is_restricted()
    }

    /// True for the rooms of the account's groups, and for the services that are no way to other people: those of its
    /// host except PubSub, and a component's own address. A room that the account would create is not among them.
    pub(super) fn is_open_to_restricted(&self, other: &Jid) -> bool {
        let Some(served) = self.hosts.owning_host(other.domain()) else {
            return other.local().is_none() && self.hosts.components.contains_key(other.domain());
        };
        if *served.host.domain != *self.jid.domain() {
            return false;
        }
        match (served.role, other.local()) {
            (DomainRole::Rooms, Some(id)) => {
                self.all_listeners().group_memberships().get(id).is_some_and(|group| group.room.is_some())
            }
            (DomainRole::Accounts | DomainRole::Rooms, _) => true,
            (DomainRole::Nodes, _) => false,
        }
    }

    /// True for the stanzas that an app needs for a push service on another server (XEP-0357): the request for its
    /// features, the command that registers a device, and the service's responses.
    pub(super) fn is_for_push_service(
        &self,
        other: &Jid,
        direction: StanzaDirection,
        stanza: &Stanza,
    ) -> bool {
        let is_remote_service = other.local().is_none() && self.hosts.owning_host(other.domain()).is_none();
        if stanza.kind() != StanzaKind::Iq || !is_remote_service {
            return false;
        }
        match direction {
            StanzaDirection::Received => matches!(stanza.iq_type(), IqType::Result | IqType::Error),
            // No specification names the command. The apps use `register-push-fcm`, `register-device` and the like.
            StanzaDirection::Sent => {
                stanza.has_child("query", ns::DISCO_INFO)
                    || command_node(stanza).is_some_and(|node| node.contains("register"))
            }
        }
    }

    /// The error for an invitation, or for a request for the list of rooms.
    pub(super) fn check_restricted_action(&self, stanza: &Stanza) -> Option<StanzaError> {
        let is_to_room_service = stanza.to().is_some_and(|to| self.hosts.is_room_service(to.as_str()));
        let lists_rooms =
            stanza.has_child("query", ns::DISCO_ITEMS) || stanza.has_child("search", ns::CHANNEL_SEARCH);
        let text = if is_invitation(stanza) {
            "Your account cannot invite people."
        } else if is_to_room_service && lists_rooms {
            "Your account has only the rooms of its groups."
        } else {
            return None;
        };
        Some(StanzaError::new(StanzaCondition::Forbidden).with_text(text))
    }

    /// Applies a change of the account's groups to its open sessions.
    pub(in crate::user) fn apply_restriction(
        &mut self,
        now: Now,
        was_restricted: bool,
        effects: &mut Effects,
    ) {
        match (was_restricted, self.is_restricted()) {
            (false, false) => return,
            (true, true) => self.refresh_sessions(now, Self::is_own_contact_in_domain, effects),
            _ => self.refresh_sessions(now, Self::is_own_contact, effects),
        }
        self.emit(now, AccountFact::RestrictionChanged, effects);
    }

    /// True if a group that counts for the account has put this contact on the roster.
    pub(super) fn is_shared_contact(&self, contact: &BareJid) -> bool {
        let groups = self.all_listeners().group_memberships();
        self.roster.shares(contact).iter().any(|share| !groups.is_excluded_from(&share.id))
    }

    /// True if no group has put this contact on the roster, and no seal hides it in any case.
    fn is_own_contact(&self, contact: &BareJid) -> bool {
        !self.is_shared_contact(contact) && !self.hosts.are_sealed_apart(self.jid.domain(), contact.domain())
    }

    fn is_own_contact_in_domain(&self, contact: &BareJid) -> bool {
        contact.domain() == self.jid.domain() && self.is_own_contact(contact)
    }
}

fn command_node(request: &Stanza) -> Option<String> {
    Some(request.child("command", ns::COMMANDS)?.attribute("node")?.to_owned())
}

/// True for an invitation to a room (XEP-0045 7.8, XEP-0249) or to the server (XEP-0401), and for a request that makes
/// somebody a member of a room.
fn is_invitation(stanza: &Stanza) -> bool {
    match stanza.kind() {
        StanzaKind::Message => stanza.has_child("x", ns::CONFERENCE) || is_mediated_invitation(stanza),
        StanzaKind::Iq => command_node(stanza).is_some_and(|node| node == INVITE.node) || adds_member(stanza),
        StanzaKind::Presence => false,
    }
}

fn adds_member(request: &Stanza) -> bool {
    let Some(query) = request.child("query", ns::MUC_ADMIN) else { return false };
    let mut affiliations = query.children().filter_map(|item| item.attribute("affiliation"));
    request.iq_type() == IqType::Set && affiliations.any(|rank| matches!(rank, "member" | "admin" | "owner"))
}
