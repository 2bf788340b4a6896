//! The boundaries that the operator draws around an account: those of sealed tenants and of restricted groups.
//!
//! An address beyond a boundary is treated like one that the account has blocked ([`User::is_blocked`]). So all that
//! respects a block also respects a boundary: delivery, presence, personal nodes, room subscriptions and push.
//! Between two accounts of one domain, the address does not show the boundary. There the recipient decides
//! ([`sender_groups`]). A host can also forbid all direct chats ([`direct_chats`]).

mod direct_chats;
mod refresh;
mod restricted;
mod sender_groups;

use super::User;
use super::feature::StanzaDirection;
use super::received::{FilterStep, ReceivedStanza};
use stentor_engine::Effects;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::BoundaryPass;
use stentor_entity_core::stanza::xep_0045_status as status;
use stentor_xmpp::{Jid, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind};

const BOUNDARY_TEXT: &str = "Your account cannot reach this address.";

/// The error for a stanza that would cross a boundary. It does not show whether the address exists.
fn boundary_error() -> StanzaError {
    StanzaError::new(StanzaCondition::Forbidden).with_text(BOUNDARY_TEXT)
}

impl User {
    /// True if the address alone shows that it lies beyond a boundary.
    pub(super) fn is_beyond_boundary(&self, other: &Jid) -> bool {
        if other.domain() == self.jid.domain() {
            return false;
        }
        self.hosts.are_sealed_apart(self.jid.domain(), other.domain())
            || self.is_restricted() && !self.is_open_to_restricted(other)
    }

    /// The error for a stanza that would cross a boundary.
    pub(super) fn check_boundaries(
        &self,
        direction: StanzaDirection,
        stanza: &Stanza,
    ) -> Option<StanzaError> {
        let other = if direction == StanzaDirection::Sent { stanza.to() } else { stanza.from() };
        if other.is_some_and(|other| {
            self.is_beyond_boundary(other) && !self.is_for_push_service(other, direction, stanza)
        }) {
            return Some(boundary_error());
        }
        if direction == StanzaDirection::Sent && self.is_restricted() {
            return self.check_restricted_action(stanza);
        }
        None
    }

    /// True for the presence with which a room of this server tells a client that a boundary has put it outside.
    pub(super) fn is_removal_at_boundary(&self, stanza: &Stanza) -> bool {
        let is_lost_room =
            |from: &Jid| self.hosts.is_room_service(from.domain()) && self.is_beyond_boundary(from);
        stanza.kind() == StanzaKind::Presence
            && stanza.presence_type() == PresenceType::Unavailable
            && stanza.from().is_some_and(is_lost_room)
            && status::codes(stanza).contains(&status::SELF_PRESENCE)
    }

    /// Handles the element that another account or a group's room has added for the boundaries.
    pub(super) fn filter_at_boundary(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        if !BoundaryPass::is_in(received.stanza) {
            return FilterStep::Continue;
        }
        let mut stanza = received.stanza.clone();
        BoundaryPass::remove_from(&mut stanza);
        let is_room = |from: &Jid| from.is_bare() && self.hosts.is_room_service(from.domain());
        if stanza.kind() == StanzaKind::Message && stanza.from().is_some_and(is_room) {
            let passed = ReceivedStanza { stanza: &stanza, passes_boundaries: true, ..received };
            return FilterStep::Done(self.run_filters(passed, effects));
        }
        self.on_presence_refresh(received.now, &stanza, effects);
        FilterStep::CONSUMED
    }
}
