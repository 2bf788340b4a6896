//! Administration by moderators and admins: lists by role and affiliation, and changes to them (XEP-0045 8 and 9).
//! Either all changes of a request are made, or none.

use super::participants::{Participant, RoomActor};
use super::privileges::{OccupantPrivileges, check_affiliation_change, check_role_change};
use crate::room::occupants::{AfterListAction, OccupantListTransfer, PresenceDetails};
use crate::room::requests::RoomRequest;
use crate::room::{Room, RoomFact};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Effects, Now};
use stentor_entity_core::room_model::{AffiliationRecord, OccupantRole, RoomAffiliation};
use stentor_entity_core::stanza::limit;
use stentor_entity_core::stanza::response::{IqResponse, IqResult};
use stentor_entity_core::stanza::xep_0059_paging::{self as paging, entry_size};
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition, StanzaError, nickname_comparison_key, ns};

/// Items of one request.
const ITEMS_MAX: usize = 256;

/// A permitted change, from one item of a request.
enum MucAdminChange {
    Role { target: Participant, role: OccupantRole, reason: Option<String> },
    Affiliation { user: BareJid, to: AffiliationRecord },
}

impl MucAdminChange {
    fn as_affiliation(&self) -> Option<(&BareJid, &AffiliationRecord)> {
        match self {
            Self::Affiliation { user, to } => Some((user, to)),
            Self::Role { .. } => None,
        }
    }
}

impl Room {
    /// The people with a role or an affiliation (8.5, 9.2, 9.5, 9.8, 10.5, 10.8).
    pub(crate) fn handle_admin_get(&self, request: RoomRequest<'_>) -> IqResult {
        let items = request.payload.children().filter(|item| item.is("item", ns::MUC_ADMIN));
        let requested: BTreeSet<_> =
            items.map(|item| (item.attribute("role"), item.attribute("affiliation"))).collect();
        if requested.is_empty() {
            return Err(StanzaCondition::BadRequest.into());
        }
        let query = ElementBuilder::new("query", ns::MUC_ADMIN);
        let query = requested
            .into_iter()
            .try_fold(query, |query, list| self.append_admin_list(request, list, query))?;
        let list = query.build();
        // Other servers refuse large stanzas. Everybody else gets the whole list, because few clients ask for a next page.
        let is_of_other_server =
            self.hosts.is_remote(request.from) && !self.hosts.components.contains_key(request.from.domain());
        let page = if is_of_other_server { requested_page(&list, request.payload)? } else { None };
        Ok(IqResponse::Payload(page.unwrap_or(list)))
    }

    /// Adds the list of one role or one affiliation to a response.
    fn append_admin_list(
        &self,
        request: RoomRequest<'_>,
        list: (Option<&str>, Option<&str>),
        query: ElementBuilder,
    ) -> Result<ElementBuilder, StanzaCondition> {
        Ok(match list {
            (Some(role), None) => {
                let role = OccupantRole::from_name(role).ok_or(StanzaCondition::BadRequest)?;
                self.check_can_list_role(self.privileges_of(request.from), role)?;
                let occupants = self.occupants.iter().filter(|occupant| occupant.role == role);
                let append = |query: ElementBuilder, user: &BareJid, jid: &str, nick: &str| {
                    let item = query.open("item", ns::MUC_ADMIN);
                    let affiliation = self.members.effective(user).name();
                    let item = item.attr("affiliation", affiliation).attr("jid", jid);
                    item.attr("nick", nick).attr("role", role.name()).close()
                };
                let query = occupants.fold(query, |query, occupant| {
                    let jid = occupant.primary_client().map_or("", |client| client.jid.as_str());
                    append(query, &occupant.bare_jid(), jid, occupant.nick())
                });
                let subscribers = self.absent_subscribers().filter(|subscriber| subscriber.role == role);
                subscribers.fold(query, |query, subscriber| {
                    append(query, &subscriber.user, subscriber.user.as_str(), subscriber.nick())
                })
            }
            (None, Some(affiliation)) => {
                let affiliation =
                    RoomAffiliation::from_name(affiliation).ok_or(StanzaCondition::BadRequest)?;
                self.check_can_list_affiliation(request, affiliation)?;
                self.members.list(affiliation).fold(query, |query, (user, affiliated)| {
                    let mut item = query.open("item", ns::MUC_ADMIN).attr("affiliation", affiliation.name());
                    item = item.attr("jid", user.as_str());
                    if let Some(nick) = &affiliated.nick {
                        item = item.attr("nick", nick);
                    }
                    if let Some(reason) = &affiliated.reason {
                        item = item.open("reason", ns::MUC_ADMIN).text(reason).close();
                    }
                    item.close()
                })
            }
            _ => return Err(StanzaCondition::BadRequest),
        })
    }

    fn check_can_list_role(
        &self,
        actor: OccupantPrivileges,
        role: OccupantRole,
    ) -> Result<(), StanzaCondition> {
        let is_admin = actor.affiliation >= RoomAffiliation::Admin;
        match role {
            OccupantRole::Moderator if !is_admin => Err(StanzaCondition::Forbidden),
            _ if is_admin || actor.role == OccupantRole::Moderator => Ok(()),
            _ => Err(StanzaCondition::Forbidden),
        }
    }

    /// Checks that the sender may read a list. Admins may read the lists that they can change. If the room shows
    /// addresses, others may also read the lists of people who belong to it (9.5), because clients encrypt for all of
    /// them.
    fn check_can_list_affiliation(
        &self,
        request: RoomRequest<'_>,
        list: RoomAffiliation,
    ) -> Result<(), StanzaCondition> {
        let actor = self.privileges_of(request.from);
        let changes = check_affiliation_change(actor.affiliation, list, list).is_ok();
        let is_open = self.config.is_non_anonymous
            && list >= RoomAffiliation::Member
            && self.may_list_members(request.from);
        if changes || is_open && request.is_admitted { Ok(()) } else { Err(StanzaCondition::Forbidden) }
    }

    /// Changes roles and affiliations.
    pub(crate) fn handle_admin_set(&mut self, request: RoomRequest<'_>, effects: &mut Effects) -> IqResult {
        let RoomRequest { now, stanza, from, payload, .. } = request;
        let actor = self.privileges_of(from);
        let items: Vec<ElementRef<'_>> =
            payload.children().filter(|item| item.is("item", ns::MUC_ADMIN)).collect();
        if items.is_empty() {
            return Err(StanzaCondition::BadRequest.into());
        }
        if items.len() > ITEMS_MAX {
            return Err(limit::reached(StanzaCondition::BadRequest, "items in a request", ITEMS_MAX));
        }
        let changes = items.iter().map(|item| self.parse_change(actor, from, *item));
        let changes = match changes.collect::<Result<Vec<MucAdminChange>, StanzaError>>() {
            Ok(changes) => changes,
            Err(error) if error.condition == StanzaCondition::NotAllowed => {
                let is_wrong = |item: &ElementRef<'_>| {
                    self.parse_change(actor, from, *item)
                        .is_err_and(|error| error.condition == StanzaCondition::NotAllowed)
                };
                self.reject_items(stanza, items.into_iter().filter(is_wrong).collect(), effects);
                return Ok(IqResponse::Deferred);
            }
            Err(error) => return Err(error),
        };
        self.check_owner_remains(&changes)?;
        self.check_nicks_differ(&changes)?;
        let records = changes.iter().filter_map(MucAdminChange::as_affiliation);
        self.members.check_capacity_after(records.map(|(user, record)| (user, record.affiliation)))?;

        let had_occupants = !self.occupants.is_empty();
        let sender = self.participant(from);
        let actor_nick = sender.as_ref().map(Participant::nick);
        let actor = self.actor(from, actor_nick);
        // 8.2: first the kicked occupant is notified, then the moderator, then the others.
        let mut kicked = Vec::new();
        for change in &changes {
            let MucAdminChange::Role { target, role: OccupantRole::None, reason } = change else { continue };
            if let Some(occupant) = self.occupants.remove_all(target.nick(), effects) {
                let details = kick_details(actor_nick, reason.as_deref());
                self.send_self_presence(&occupant, &details, effects);
                kicked.push((occupant, reason.clone()));
            }
            self.emit_fact(now, RoomFact::Kicked(&target.user), effects);
        }
        self.hosts.send(stanza.result_reply(None), effects);
        for (occupant, reason) in kicked {
            self.send_presence_to_others(&occupant, &kick_details(actor_nick, reason.as_deref()), effects);
        }
        for change in changes {
            match change {
                MucAdminChange::Role { role: OccupantRole::None, .. } => {}
                MucAdminChange::Role { target, role, reason } => {
                    let details = PresenceDetails { reason: reason.as_deref(), ..PresenceDetails::default() };
                    self.set_role(target.nick(), role, &details, effects);
                    self.record_voice_decision(now, &target.user, role, effects);
                }
                MucAdminChange::Affiliation { user, to } => self.affiliate(now, &user, to, actor, effects),
            }
        }
        if had_occupants {
            self.shut_down_if_abandoned(now, effects);
        }
        Ok(IqResponse::Deferred)
    }

    /// 8.4: the error contains the items that are not allowed.
    fn reject_items(&self, stanza: &Stanza, items: Vec<ElementRef<'_>>, effects: &mut Effects) {
        let query =
            items.into_iter().fold(ElementBuilder::new("query", ns::MUC_ADMIN), ElementBuilder::child);
        if let Some(reply) = stanza.error_reply(StanzaCondition::NotAllowed.into()) {
            self.hosts.send(reply.with(&query.build()), effects);
        }
    }

    /// The change that an item asks for, if `actor` may make it.
    fn parse_change(
        &self,
        actor: OccupantPrivileges,
        from: &Jid,
        item: ElementRef<'_>,
    ) -> Result<MucAdminChange, StanzaError> {
        let reason =
            item.child("reason", ns::MUC_ADMIN).map(ElementRef::text).filter(|reason| !reason.is_empty());
        let nick = item.attribute("nick");
        match (item.attribute("role"), item.attribute("affiliation")) {
            (Some(role), None) => {
                let role = OccupantRole::from_name(role).ok_or(StanzaCondition::BadRequest)?;
                let nick = nick.ok_or(StanzaCondition::BadRequest)?;
                let target = self.participant_by_nick(nick).ok_or(StanzaCondition::ItemNotFound)?;
                let affiliation = self.members.effective(&target.user);
                check_role_change(actor, OccupantPrivileges { affiliation, role: target.role }, role)?;
                self.check_role_of_muted(&target.user, role)?;
                // 5.1: a role lasts for one visit, and only the decision about voice is stored.
                if role == OccupantRole::Moderator
                    && target.role != role
                    && self.occupants.get(target.nick()).is_none()
                {
                    let text =
                        "This subscriber is not in the room. To let them moderate, make them an admin.";
                    return Err(StanzaError::new(StanzaCondition::NotAcceptable).with_text(text));
                }
                if role != OccupantRole::None {
                    self.voices.check_capacity_for(&target.user)?;
                }
                Ok(MucAdminChange::Role { target, role, reason })
            }
            (None, Some(affiliation)) => {
                let affiliation =
                    RoomAffiliation::from_name(affiliation).ok_or(StanzaCondition::BadRequest)?;
                let user = match (item.attribute("jid"), nick) {
                    (Some(jid), _) => self.resolve_address(jid)?,
                    // 17.4 requires an address here, but some clients send a nickname.
                    (None, Some(nick)) => {
                        self.participant_by_nick(nick).ok_or(StanzaCondition::ItemNotFound)?.user
                    }
                    (None, None) => return Err(StanzaCondition::BadRequest.into()),
                };
                let before = self.members.affiliation(&user);
                let is_admin = actor.affiliation >= RoomAffiliation::Admin;
                if is_admin && affiliation == RoomAffiliation::Outcast && user == from.to_bare() {
                    // 9.1: nobody can ban himself.
                    return Err(StanzaCondition::Conflict.into());
                }
                check_affiliation_change(actor.affiliation, self.members.effective(&user), affiliation)?;
                self.check_group_member_remains(&user, affiliation)?;
                // 9.5: without `nick`, the reserved nickname stays. An empty one removes it. 9.1: outcasts have none.
                let requested_nick = if item.attribute("jid").is_some() { nick } else { None };
                let reserved = match requested_nick {
                    None => before.and_then(|before| before.nick.clone()),
                    Some("") => None,
                    Some(nick) => {
                        let nick = self.prepare_nick(nick).ok_or(StanzaCondition::BadRequest)?;
                        if self.members.is_reserved(&nick, &user) || self.config.is_post_nickname(&nick) {
                            return Err(StanzaCondition::Conflict.into());
                        }
                        Some(nick)
                    }
                };
                let reserved = if affiliation > RoomAffiliation::None { reserved } else { None };
                let to = AffiliationRecord { nick: reserved, reason, ..AffiliationRecord::new(affiliation) };
                Ok(MucAdminChange::Affiliation { user, to })
            }
            // 17.4: an item has either a role or an affiliation.
            _ => Err(StanzaCondition::BadRequest.into()),
        }
    }

    /// Refuses to end the membership of somebody in the room's group, which would restore it at once.
    pub(crate) fn check_group_member_remains(
        &self,
        user: &BareJid,
        to: RoomAffiliation,
    ) -> Result<(), StanzaError> {
        let is_removal =
            to == RoomAffiliation::None && self.members.accepted(user) >= RoomAffiliation::Member;
        if !is_removal || !self.is_member_managed(user) {
            return Ok(());
        }
        Err(StanzaError::new(StanzaCondition::NotAcceptable).with_text(format!(
            "{user} is in the group of this room, and so stays at least a member. \
             Remove the account from the group, or ban it from the room."
        )))
    }

    /// 10.2, 10.4: refuses a change that takes away the last owner, unless the room is a group's. A room whose only
    /// owner was deleted can still be moderated and configured.
    pub(crate) fn protect_last_owner(&self, has_owner_afterwards: bool) -> Result<(), StanzaError> {
        let has_owner = self.members.list(RoomAffiliation::Owner).next().is_some();
        if has_owner_afterwards || !has_owner || self.is_membership_managed() {
            return Ok(());
        }
        Err(StanzaError::new(StanzaCondition::Conflict)
            .with_text("A room must keep at least one owner. Make somebody else an owner first."))
    }

    /// Checks that the room has an owner after these changes, if it needs one.
    fn check_owner_remains(&self, changes: &[MucAdminChange]) -> Result<(), StanzaError> {
        let is_changed_to = |user: &BareJid| {
            changes.iter().rev().find_map(|change| match change {
                MucAdminChange::Affiliation { user: changed, to } if changed == user => Some(to.affiliation),
                _ => None,
            })
        };
        let stays = |user: &BareJid| is_changed_to(user).is_none_or(|to| to == RoomAffiliation::Owner);
        let new_owner = changes.iter().any(|change| match change {
            MucAdminChange::Affiliation { user, .. } => is_changed_to(user) == Some(RoomAffiliation::Owner),
            MucAdminChange::Role { .. } => false,
        });
        let has_owner = new_owner || self.members.list(RoomAffiliation::Owner).any(|(owner, _)| stays(owner));
        self.protect_last_owner(has_owner)
    }

    /// Checks that these changes do not reserve one free nickname for two people.
    fn check_nicks_differ(&self, changes: &[MucAdminChange]) -> Result<(), StanzaCondition> {
        let mut holders = BTreeMap::new();
        for (user, record) in changes.iter().filter_map(MucAdminChange::as_affiliation) {
            if let Some(nick) = record.nick.as_deref()
                && self.members.nick_owner(nick).is_none()
                && holders.insert(nickname_comparison_key(nick), user).is_some_and(|other| other != user)
            {
                return Err(StanzaCondition::Conflict);
            }
        }
        Ok(())
    }

    /// Gives an occupant another role, as far as a mute allows it.
    pub(crate) fn set_role(
        &mut self,
        nick: &str,
        role: OccupantRole,
        details: &PresenceDetails<'_>,
        effects: &mut Effects,
    ) {
        let Some(before) = self.occupants.get(nick).cloned() else { return };
        let role = self.limit_role(&before.bare_jid(), role);
        let is_visible = self.should_be_visible(role, before.is_visible);
        self.occupants.change(nick, role, is_visible, effects);
        if !is_visible {
            // Occupants that saw this person no longer see him.
            self.send_presence_to_others(
                &before,
                &PresenceDetails { is_unavailable: true, ..PresenceDetails::default() },
                effects,
            );
        }
        let Some(occupant) = self.occupants.get(nick) else { return };
        self.broadcast_presence(occupant, details, effects);
        if role == OccupantRole::Moderator && before.role != role {
            for client in before.clients.iter() {
                self.send_voice_requests(&client.jid, effects);
            }
        }
        if self.sees_addresses(role) && !self.sees_addresses(before.role) {
            for client in before.clients {
                // Nothing has to follow this list.
                let _ = self.send_list(
                    OccupantListTransfer::new(&client.jid, &before.address, AfterListAction::Nothing),
                    effects,
                );
            }
        }
    }

    /// Gives somebody another affiliation, whether in the room or not (9.1 to 9.5, 10.3 to 10.8).
    pub(crate) fn affiliate(
        &mut self,
        now: Now,
        user: &BareJid,
        to: AffiliationRecord,
        actor: Option<RoomActor<'_>>,
        effects: &mut Effects,
    ) {
        let is_ended = to.affiliation == RoomAffiliation::None;
        self.change_affiliation(now, user, to, actor, effects);
        if is_ended {
            self.emit_fact(now, RoomFact::Unaffiliated(user), effects);
        }
    }

    /// Gives somebody another affiliation without a request. Unlike `affiliate`, it does not emit `Unaffiliated`.
    pub(crate) fn change_affiliation(
        &mut self,
        now: Now,
        user: &BareJid,
        to: AffiliationRecord,
        actor: Option<RoomActor<'_>>,
        effects: &mut Effects,
    ) {
        let before = self.members.effective(user);
        let affiliation = to.affiliation;
        let reason = to.reason.clone();
        self.set_affiliation_by(now, user, to, actor.map(|actor| actor.jid), effects);
        if before != affiliation && affiliation != RoomAffiliation::None {
            // Members have voice, and outcasts begin anew.
            self.clear_voice(now, user, effects);
        }
        // 9.2: a person's own affiliation has priority over that of his domain.
        let is_of_domain =
            |other: &BareJid| other.to_domain() == *user && self.members.affiliation(other).is_none();
        let nicks = match user.local() {
            Some(_) => self.occupants.nicks_of(user),
            None => self.occupants.nicks(|other| other == user || is_of_domain(other)),
        };
        if nicks.is_empty() && before != affiliation {
            self.notify_affiliation(now, user, (before, affiliation), actor, effects);
        }
        // Without an affiliation of their own, a ban of the person's domain or a block list can apply.
        let removal: Option<&[u16]> = match self.members.effective(user) {
            RoomAffiliation::Outcast => Some(&[301]),
            RoomAffiliation::None if self.config.is_members_only => Some(&[321]),
            RoomAffiliation::None if self.check_access(user).is_err() => Some(&[307]),
            _ => None,
        };
        let actor = actor.and_then(|actor| actor.nick);
        for nick in nicks {
            let mut details =
                PresenceDetails { reason: reason.as_deref(), actor, ..PresenceDetails::default() };
            if let Some(codes) = removal {
                details.is_unavailable = true;
                details.codes = codes;
                self.remove_occupant(&nick, &details, effects);
                continue;
            }
            let Some(role) = self.occupants.get(&nick).map(|occupant| occupant.role) else { continue };
            let default_role = affiliation.default_role(self.config.is_moderated);
            // 5.1.3: a higher affiliation can raise the role at once. A former admin gets the default role of the other
            // affiliation.
            let role = match affiliation.cmp(&before) {
                Ordering::Greater => role.max(default_role),
                Ordering::Less if before >= RoomAffiliation::Admin => default_role,
                _ => role,
            };
            self.set_role(&nick, role, &details, effects);
        }
    }
}

/// The page of a list that a request asks for (XEP-0059). `None` if the whole list fits in one response.
fn requested_page(list: &Element, request: &Element) -> Result<Option<Element>, StanzaCondition> {
    let mut items: Vec<_> =
        list.children().map(|item| (item.attribute("jid").unwrap_or_default(), item)).collect();
    let set = paging::keep_page(&mut items, request, |&(_, item)| item_size(item))?;
    let Some(set) = set else { return Ok(None) };
    let query = ElementBuilder::new("query", ns::MUC_ADMIN);
    let query = items.into_iter().map(|(_, item)| item).fold(query, ElementBuilder::child);
    Ok(Some(query.child(set.root()).build()))
}

/// An upper bound for the bytes of an item in a list.
fn item_size(item: ElementRef<'_>) -> usize {
    let values: Vec<&str> = item.attributes().map(|attribute| attribute.value).collect();
    let reason = item.child("reason", ns::MUC_ADMIN).map(ElementRef::text);
    entry_size(&values) + reason.map_or(0, |reason| entry_size(&[reason.as_str()]))
}

fn kick_details<'a>(actor: Option<&'a str>, reason: Option<&'a str>) -> PresenceDetails<'a> {
    PresenceDetails { is_unavailable: true, actor, reason, codes: &[307], ..PresenceDetails::default() }
}
