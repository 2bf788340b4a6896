//! Brings open sessions in line with changed boundaries. Otherwise clients would stay in rooms that they cannot reach,
//! and contacts on the two sides would see each other online for ever.
//!
//! The account and each concerned contact first withdraw their presence, with a [`BoundaryPass`]. Then they send it again
//! in the usual way, and the new boundaries decide whether it arrives.

use crate::user::rooms::self_unavailable;
use crate::user::{User, bare_presence};
use stentor_engine::{Effects, EntityEvent, EntityKey, Now};
use stentor_entity_core::Hosts;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::BoundaryPass;
use stentor_entity_core::stanza::xep_0045_status as status;
use stentor_xmpp::{BareJid, Jid, PresenceType, Stanza};

impl User {
    /// True if these settings seal or unseal the domain of a contact, or of a recipient of directed presence.
    pub(in crate::user) fn has_other_seals(&self, hosts: &Hosts) -> bool {
        if self.resources.is_empty() || hosts.domains.has_same_settings(&self.hosts.domains) {
            return false;
        }
        let own = self.jid.domain();
        let directed = self.resources.iter().filter_map(|resource| resource.directed.as_deref()).flatten();
        let mut domains = self.roster.iter().map(|item| item.jid.domain()).chain(directed.map(Jid::domain));
        domains.any(|other| hosts.are_sealed_apart(own, other) != self.hosts.are_sealed_apart(own, other))
    }

    /// Applies changed seals to the open sessions.
    pub(in crate::user) fn apply_seals(&mut self, now: Now, effects: &mut Effects) {
        if !std::mem::take(&mut self.are_seals_changed) {
            return;
        }
        let is_of_other_tenant = |user: &Self, contact: &BareJid| {
            user.hosts.are_different_tenants(user.jid.domain(), contact.domain())
        };
        self.refresh_sessions(now, is_of_other_tenant, effects);
    }

    /// Leaves the rooms beyond a boundary, and exchanges presence again with the contacts that `is_concerned` selects.
    pub(super) fn refresh_sessions(
        &mut self,
        now: Now,
        is_concerned: fn(&Self, &BareJid) -> bool,
        effects: &mut Effects,
    ) {
        self.show_removal_from_remote_rooms(effects);
        self.end_blocked_directed_presence(now, effects);
        if self.resources.iter().all(|resource| resource.presence.is_none()) {
            return;
        }
        let concerned = self.roster.iter().filter(|item| is_concerned(self, &item.jid));
        let contacts: Vec<_> =
            concerned.map(|item| (item.jid.clone(), item.subscription.state.is_to())).collect();
        for (contact, is_seen) in contacts {
            self.resend_presence(&contact, effects);
            if is_seen {
                self.request_presence_again(&contact, effects);
            }
        }
    }

    /// Tells the clients that they have left the rooms of other servers, whose own responses will not arrive.
    fn show_removal_from_remote_rooms(&mut self, effects: &mut Effects) {
        let mut removals = Vec::new();
        for resource in &self.resources {
            for occupant in resource.directed.as_deref().into_iter().flatten() {
                if resource.is_in_remote_room(occupant.bare()) && self.is_beyond_boundary(occupant) {
                    removals.push(self_unavailable(
                        occupant.clone(),
                        &resource.jid,
                        &[status::SELF_PRESENCE],
                    ));
                }
            }
        }
        for removal in removals {
            self.deliver_to_addressed(removal, effects);
        }
    }

    /// Withdraws the account's presence from a contact who has it, and sends it again.
    fn resend_presence(&self, contact: &BareJid, effects: &mut Effects) {
        let to = contact.to_jid();
        if !self.sees_presence(&to) || self.is_on_blocklist(&to) {
            return;
        }
        self.withdraw_presence_across(contact, effects);
        self.send_presence_to(contact, true, effects);
    }

    /// Withdraws the account's presence from a contact who has it, also if a boundary now lies between the two.
    pub(in crate::user) fn withdraw_presence_across(&self, contact: &BareJid, effects: &mut Effects) {
        for resource in self.resources.iter().filter(|resource| resource.presence.is_some()) {
            self.send_across(
                bare_presence(PresenceType::Unavailable, resource.jid.to_jid()),
                contact,
                effects,
            );
        }
    }

    fn request_presence_again(&mut self, contact: &BareJid, effects: &mut Effects) {
        let probe = bare_presence(PresenceType::Probe, self.jid.to_jid());
        if matches!(self.hosts.entity_of(&contact.to_jid()), Some(EntityKey::User(_))) {
            self.send_across(probe, contact, effects);
            return;
        }
        // Another server cannot be asked to withdraw presence.
        let gone = bare_presence(PresenceType::Unavailable, contact.to_jid()).with_to(&self.jid);
        self.send_to_available(&gone, effects);
        self.send_copy(&probe, contact.to_jid(), effects);
    }

    fn send_across(&self, presence: Stanza, to: &BareJid, effects: &mut Effects) {
        let Some(target) = self.hosts.entity_of(&to.to_jid()) else { return };
        let mut presence = presence.with_to(to);
        if matches!(target, EntityKey::User(_)) {
            presence.push(&BoundaryPass {}.to_element());
        }
        effects.send(target, EntityEvent::Relay(presence));
    }

    /// Handles a contact's withdrawal of its presence, or its request for the account's own.
    pub(super) fn on_presence_refresh(&mut self, now: Now, presence: &Stanza, effects: &mut Effects) {
        let Some(from) = presence.from() else { return };
        if presence.presence_type() == PresenceType::Probe {
            self.resend_presence(&from.to_bare(), effects);
        } else if !self.is_on_blocklist(from) {
            self.receive_availability(now, presence, effects);
        }
    }
}
