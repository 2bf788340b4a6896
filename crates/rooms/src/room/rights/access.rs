//! Decides who may read a room and write to it (XEP-0045 7.2, 14.4; XEP-0313 6.1.2).
//!
//! [`Room::authorize`] decides each request to join, subscribe, change a nickname or read, and each mention. It runs
//! the scripts, and [`Room::check_access`] for all other rules. Occupants and subscribers always pass these rules,
//! because the room removes or suspends them as soon as they fail one. So a message needs no check of its own.

use super::RoomActor;
use crate::room::lifecycle::RoomLifecycle;
use crate::room::occupants::PresenceDetails;
use crate::room::requests::RoomRequest;
use crate::room::{Room, RoomFact};
use std::sync::Arc;
use stentor_engine::{Effects, EntityEvent, EntityKey, InjectedBugs, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::scripts::ClaimsRequest;
use stentor_entity_core::room_model::{JoinTerms, OccupantRole, RoomAffiliation};
use stentor_entity_core::scripts::ScriptHook;
use stentor_entity_core::stanza::response::StanzaResult;
use stentor_entity_core::{HostRules, Hosts};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition, StanzaError};

/// The occasion of a decision about access.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum AccessKind {
    /// A join, or a request to subscribe. The other kinds get only the verdict of scripts, and none of their effects.
    Entering,
    /// An existing subscription, after the scripts or the person's claims have changed.
    Subscription,
    /// A new nickname, a mention, a member's automatic subscription, or a request to read.
    Other,
}

/// A request for access to a room.
#[derive(Clone, Copy)]
pub(crate) struct AccessRequest<'a> {
    /// The person who would get access.
    pub user: &'a BareJid,
    /// The nickname that the person has, or would have.
    pub nick: &'a str,
    /// The kind of access that is checked.
    pub kind: AccessKind,
    /// The stanza that is parked while a listener waits. If it comes from the person, it has the person's claims.
    pub stanza: &'a Stanza,
}

impl Room {
    /// Decides a request for access. `None` if its stanza is parked, and is dispatched again later.
    ///
    /// If a script lowers the affiliation of a person who enters, that is stored at once. A higher one is returned in
    /// the terms, because the person must not get it from a join that fails.
    pub(crate) fn authorize(
        &mut self,
        now: Now,
        request: AccessRequest<'_>,
        effects: &mut Effects,
    ) -> Result<Option<JoinTerms>, StanzaError> {
        let user = request.user;
        let is_entering = request.kind == AccessKind::Entering;
        let current = self.members.effective(user);
        // A script can give a membership, but cannot lift a ban.
        self.check_bans(user, current)?;
        let Some(terms) = self.filter_access(now, request, effects)? else { return Ok(None) };
        if !self.lifecycle.exists() {
            return Ok(Some(JoinTerms { affiliation: None, ..terms }));
        }
        let is_changeable = current != RoomAffiliation::Owner;
        let affiliation = match terms.affiliation {
            Some(given) if is_changeable && is_entering => given,
            Some(given) if is_changeable => given.min(current),
            _ => current,
        };
        if is_entering && affiliation < current {
            self.affiliate_by_script(now, user, affiliation, effects)?;
        }
        self.check_access_as(user, affiliation)?;
        Ok(Some(JoinTerms { affiliation: (affiliation > current).then_some(affiliation), ..terms }))
    }

    /// Stores the affiliation that a script has given a person who enters.
    pub(crate) fn affiliate_by_script(
        &mut self,
        now: Now,
        user: &BareJid,
        affiliation: RoomAffiliation,
        effects: &mut Effects,
    ) -> StanzaResult {
        self.members.check_capacity_for(user)?;
        let record = self.members.with_affiliation(user, affiliation);
        let actor = RoomActor { jid: &user.to_jid(), nick: None };
        self.affiliate(now, user, record, Some(actor), effects);
        Ok(())
    }

    /// Decides whether a person who is not entering has access. `None` if the stanza is parked.
    pub(crate) fn authorize_person(
        &mut self,
        now: Now,
        user: &BareJid,
        kind: AccessKind,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> Option<Result<JoinTerms, StanzaError>> {
        let nick = self.usual_nick(user);
        self.authorize(now, AccessRequest { user, nick: &nick, kind, stanza }, effects).transpose()
    }

    /// Checks all rules about a person except scripts and the password.
    pub(crate) fn check_access(&self, user: &BareJid) -> StanzaResult {
        self.check_access_as(user, self.members.effective(user))
    }

    /// Like [`Self::check_access`], as if the person had this affiliation.
    pub(crate) fn check_access_as(&self, user: &BareJid, affiliation: RoomAffiliation) -> StanzaResult {
        self.check_bans(user, affiliation)?;
        match self.lifecycle {
            RoomLifecycle::Locked if affiliation != RoomAffiliation::Owner => {
                Err(StanzaCondition::ItemNotFound.into())
            }
            _ if self.hosts.injected_bugs.is_enabled(InjectedBugs::ADMIT_NON_MEMBERS) => Ok(()),
            _ if self.config.is_members_only && affiliation < RoomAffiliation::Member => {
                Err(StanzaCondition::RegistrationRequired.into())
            }
            _ => Ok(()),
        }
    }

    fn check_bans(&self, user: &BareJid, affiliation: RoomAffiliation) -> StanzaResult {
        if affiliation == RoomAffiliation::Outcast
            && !self.hosts.injected_bugs.is_enabled(InjectedBugs::ADMIT_OUTCASTS)
        {
            return Err(StanzaCondition::Forbidden.into());
        }
        self.check_server_bans(user, affiliation)
    }

    /// Checks the bans of the server and of the room's host, sealed tenants, and the block lists. The lists do not apply
    /// to members.
    pub(crate) fn check_server_bans(&self, user: &BareJid, affiliation: RoomAffiliation) -> StanzaResult {
        let forbidden = |text: String| Err(StanzaError::new(StanzaCondition::Forbidden).with_text(text));
        if self.hosts.is_banned(user.as_str(), self.jid.domain()) {
            return forbidden("Your address is banned from this server.".to_owned());
        }
        if self.hosts.are_sealed_apart(user.domain(), self.jid.domain()) {
            return forbidden("This room is not open to your domain.".to_owned());
        }
        if affiliation < RoomAffiliation::Member
            && let Some(list) = self.hosts.find_block_list(&user.to_jid())
        {
            return forbidden(format!("Your address is on the block list {list}."));
        }
        Ok(())
    }

    /// Decides whether the sender of a request to read has access. `None` if the request is parked.
    pub(crate) fn authorize_reader(
        &mut self,
        now: Now,
        stanza: &Stanza,
        from: &Jid,
        effects: &mut Effects,
    ) -> Option<bool> {
        if self.is_operator(from)
            || self.has_entered(from)
            || self.hosts.injected_bugs.is_enabled(InjectedBugs::READ_WITHOUT_SCRIPTS)
        {
            return Some(true);
        }
        self.authorize_person(now, &from.to_bare(), AccessKind::Other, stanza, effects)
            .map(|result| result.is_ok())
    }

    /// True if the sender of a request may read the room's messages.
    pub(crate) fn may_read(&self, request: RoomRequest<'_>) -> bool {
        request.is_admitted && self.may_keep_reading(request.from)
    }

    /// True if a reader whom the scripts have admitted may read now. A password is only known from entering.
    pub(crate) fn may_keep_reading(&self, reader: &Jid) -> bool {
        let needs_password = self.config.password().is_some()
            && self.affiliation_of(reader) != RoomAffiliation::Owner
            && !self.hosts.injected_bugs.is_enabled(InjectedBugs::READ_WITHOUT_PASSWORD);
        self.is_operator(reader)
            || self.check_access(&reader.to_bare()).is_ok() && (!needs_password || self.has_entered(reader))
    }

    /// True if `getmemberlist` lets this address learn who the members and subscribers are, by a list or by the
    /// announcement of a change. An absent member has the role with which they would enter.
    pub(crate) fn may_list_members(&self, who: &Jid) -> bool {
        let privileges = self.privileges_of(who);
        let role = match privileges.role {
            OccupantRole::None if privileges.affiliation == RoomAffiliation::Member => {
                self.initial_role(&who.to_bare())
            }
            role => role,
        };
        privileges.affiliation >= RoomAffiliation::Admin || self.config.list_readers.contains(&role)
    }

    /// True for a participant, and for a client that still gets the list of occupants. Some apps query the archive
    /// right after their request to enter.
    fn has_entered(&self, sender: &Jid) -> bool {
        self.participant(sender).is_some()
            || sender.to_full().is_some_and(|client| self.occupant_lists.is_admitted(&client))
    }

    /// True if scripts decide about access, and so need [`Self::request_claims`].
    pub(crate) fn needs_claims(&self) -> bool {
        self.lifecycle.exists() && self.hosts.has_hook(ScriptHook::RoomEnter, self.jid.domain())
    }

    /// Prepares a decision about a person who has sent no request. The room gets a message from that person's bare
    /// address, which has `task` and the person's claims, and can be parked like any request.
    pub(crate) fn request_claims(&mut self, now: Now, user: &BareJid, task: &Element, effects: &mut Effects) {
        if let Some(account @ EntityKey::User(_)) = self.hosts.entity_of(&user.to_jid()) {
            let request = ClaimsRequest {}.to_message(&self.jid, user).with(task);
            self.delivery.post(now, account, request, effects);
            return;
        }
        // People of other servers have no claims.
        let response = ClaimsRequest {}.to_message(user, &self.jid).with(task);
        effects.send(EntityKey::Room(self.jid.clone()), EntityEvent::Relay(response));
    }

    /// True if the bans, seals, block lists or scripts of these settings may differ from the room's current ones.
    pub(crate) fn has_other_rules(&self, hosts: &Hosts) -> bool {
        let identity = |hosts: &Hosts, name: &str| hosts.domains.rules(name).map(std::ptr::from_ref);
        let names = [HostRules::ALL, HostRules::LISTS, hosts.host_of_source(self.jid.domain())];
        names.into_iter().any(|name| identity(hosts, name) != identity(&self.hosts, name))
            || !hosts.domains.has_same_settings(&self.hosts.domains)
            || !Arc::ptr_eq(&hosts.scripts, &self.hosts.scripts)
    }

    /// Removes the participants whom the rules of the server exclude. It runs before the first event after a change.
    pub(crate) fn apply_server_rules(&mut self, now: Now, effects: &mut Effects) {
        self.are_rules_applied = true;
        if !self.lifecycle.exists() {
            return;
        }
        let is_banned = |user: &BareJid| self.check_server_bans(user, self.members.effective(user)).is_err();
        let banned = self.occupants.nicks(is_banned);
        let reason = Some("The address is banned, on a block list, or of a sealed domain.");
        let details =
            PresenceDetails { is_unavailable: true, codes: &[307], reason, ..PresenceDetails::default() };
        for nick in &banned {
            self.remove_occupant(nick, &details, effects);
        }
        self.emit_fact(now, RoomFact::RulesChanged, effects);
        if !banned.is_empty() {
            self.shut_down_if_abandoned(now, effects);
        }
    }
}
