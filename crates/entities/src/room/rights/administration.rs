//! Administration by moderators and admins: lists by role and affiliation, and changes to them (XEP-0045 8 and 9).
//! Either all changes of a request are made, or none.

use super::affiliations::Affiliated;
use super::privileges::{Affiliation, Role, Standing, may_affiliate, may_give_role};
use crate::limit;
use crate::room::occupants::{List, Notice, Occupant, Then};
use crate::room::requests::Request;
use crate::room::{Fact, Room};
use crate::stanza::answer::{Answer, Answered};
use std::cmp::Ordering;
use std::collections::BTreeSet;
use stentor_engine::{Effects, Key, Now};
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{BareJid, Condition, Jid, MessageType, Stanza, StanzaError, ns};

/// Items of one request.
const ITEMS_MAX: usize = 256;

/// A permitted change, from one item of a request.
enum Change {
    Role { nick: String, role: Role, reason: Option<String> },
    Affiliation { person: BareJid, to: Affiliated },
}

impl Room {
    /// The affiliation of an address. Requests from the room's own service come from the operator, who may do
    /// everything. Nobody else can use that address.
    pub(crate) fn affiliation_of(&self, from: &Jid) -> Affiliation {
        let is_operator = from.as_str() == self.jid.domain();
        if is_operator { Affiliation::Owner } else { self.affiliations.of(&from.to_bare()) }
    }

    fn standing(&self, from: &Jid) -> Standing {
        let occupant = from.to_full().and_then(|from| self.occupants.of(&from));
        let role = occupant.map_or(Role::None, |occupant| occupant.role);
        Standing { affiliation: self.affiliation_of(from), role }
    }

    /// The people with a role or an affiliation (8.5, 9.2, 9.5, 9.8, 10.5, 10.8).
    pub(crate) fn lists(&self, from: &Jid, payload: &Element) -> Result<Answer, StanzaError> {
        let items = payload.children().filter(|item| item.is("item", ns::MUC_ADMIN));
        let asked: BTreeSet<_> =
            items.map(|item| (item.attribute("role"), item.attribute("affiliation"))).collect();
        asked.first().ok_or(Condition::BadRequest)?;
        let query = ElementBuilder::new("query", ns::MUC_ADMIN);
        let query = asked.into_iter().try_fold(query, |query, list| self.list(from, list, query))?;
        Ok(Answer::With(query.build()))
    }

    /// Adds the list of one role or one affiliation to an answer.
    fn list(
        &self,
        from: &Jid,
        list: (Option<&str>, Option<&str>),
        query: ElementBuilder,
    ) -> Result<ElementBuilder, Condition> {
        Ok(match list {
            (Some(role), None) => {
                let role = Role::from_name(role).ok_or(Condition::BadRequest)?;
                self.check_reads_role(self.standing(from), role)?;
                let occupants = self.occupants.iter().filter(|occupant| occupant.role == role);
                occupants.fold(query, |query, occupant| {
                    let item = query.open("item", ns::MUC_ADMIN);
                    let affiliation = self.affiliations.of(&occupant.person()).name();
                    let jid = occupant.shown().map_or("", |client| client.jid.as_str());
                    let item = item.attr("affiliation", affiliation).attr("jid", jid);
                    item.attr("nick", occupant.nick()).attr("role", role.name()).close()
                })
            }
            (None, Some(affiliation)) => {
                let affiliation = Affiliation::from_name(affiliation).ok_or(Condition::BadRequest)?;
                self.check_reads(self.standing(from), affiliation)?;
                self.affiliations.list(affiliation).fold(query, |query, (person, affiliated)| {
                    let mut item = query.open("item", ns::MUC_ADMIN).attr("affiliation", affiliation.name());
                    item = item.attr("jid", person.as_str());
                    if let Some(nick) = &affiliated.nick {
                        item = item.attr("nick", nick);
                    }
                    if let Some(reason) = &affiliated.reason {
                        item = item.open("reason", ns::MUC_ADMIN).text(reason).close();
                    }
                    item.close()
                })
            }
            _ => return Err(Condition::BadRequest),
        })
    }

    fn check_reads_role(&self, actor: Standing, role: Role) -> Result<(), Condition> {
        let is_admin = actor.affiliation >= Affiliation::Admin;
        match role {
            Role::Moderator if !is_admin => Err(Condition::Forbidden),
            _ if is_admin || actor.role == Role::Moderator => Ok(()),
            _ => Err(Condition::Forbidden),
        }
    }

    /// Checks that the sender may read a list. Admins may read the lists that they can change. If the room shows
    /// addresses, its members may also read the lists of people who belong to it (9.5), because clients encrypt for
    /// all of them.
    fn check_reads(&self, actor: Standing, list: Affiliation) -> Result<(), Condition> {
        let changes = may_affiliate(actor.affiliation, list, list).is_ok();
        let is_member =
            actor.affiliation >= Affiliation::Member || self.config.list_readers.contains(&actor.role);
        let is_open = self.config.is_non_anonymous && list >= Affiliation::Member && is_member;
        if changes || is_open { Ok(()) } else { Err(Condition::Forbidden) }
    }

    /// Changes roles and affiliations.
    pub(crate) fn administer(&mut self, request: Request<'_>, effects: &mut Effects) -> Answered {
        let Request { now, stanza, from, payload } = request;
        let actor = self.standing(from);
        let items: Vec<Node<'_>> = payload.children().filter(|item| item.is("item", ns::MUC_ADMIN)).collect();
        if items.is_empty() {
            return Err(Condition::BadRequest.into());
        }
        if items.len() > ITEMS_MAX {
            return Err(limit::reached(Condition::BadRequest, "items in a request", ITEMS_MAX));
        }
        let changes = items.iter().map(|item| self.change(actor, from, *item));
        let changes = match changes.collect::<Result<Vec<Change>, StanzaError>>() {
            Ok(changes) => changes,
            Err(error) if error.condition == Condition::NotAllowed => {
                let is_wrong = |item: &Node<'_>| {
                    self.change(actor, from, *item).is_err_and(|it| it.condition == Condition::NotAllowed)
                };
                self.refuse_items(stanza, items.into_iter().filter(is_wrong).collect(), effects);
                return Ok(Answer::Itself);
            }
            Err(error) => return Err(error),
        };
        self.check_owners_stay(&changes)?;

        let actor = from.to_full().and_then(|from| Some(self.occupants.of(&from)?.nick().to_owned()));
        let actor = actor.as_deref();
        // 8.2: first the kicked occupant is notified, then the moderator, then the others.
        let mut kicked = Vec::new();
        for change in &changes {
            if let Change::Role { nick, role: Role::None, reason } = change
                && let Some(occupant) = self.occupants.remove_all(nick, effects)
            {
                let notice = kick(actor, reason.as_deref());
                self.show_self(&occupant, &notice, effects);
                kicked.push((occupant, reason.clone()));
            }
        }
        self.hosts.send(stanza.result_reply(None), effects);
        for (occupant, reason) in kicked {
            self.show_others(&occupant, &kick(actor, reason.as_deref()), effects);
        }
        for change in changes {
            match change {
                Change::Role { role: Role::None, .. } => {}
                Change::Role { nick, role, reason } => {
                    let notice = Notice { reason: reason.as_deref(), ..Notice::default() };
                    self.give_role(&nick, role, &notice, effects);
                    let person = self.occupants.get(&nick).map(Occupant::person);
                    person.iter().for_each(|person| self.decide_voice(now, person, role, effects));
                }
                Change::Affiliation { person, to } => self.affiliate(now, &person, to, actor, effects),
            }
        }
        self.end_if_left(now, effects);
        Ok(Answer::Itself)
    }

    /// 8.4: the error contains the items that are not allowed.
    fn refuse_items(&self, stanza: &Stanza, items: Vec<Node<'_>>, effects: &mut Effects) {
        let query =
            items.into_iter().fold(ElementBuilder::new("query", ns::MUC_ADMIN), ElementBuilder::child);
        if let Some(reply) = stanza.error_reply(Condition::NotAllowed.into()) {
            self.hosts.send(reply.with(&query.build()), effects);
        }
    }

    /// The change that an item asks for, if `actor` may make it.
    fn change(&self, actor: Standing, from: &Jid, item: Node<'_>) -> Result<Change, StanzaError> {
        let reason = item.child("reason", ns::MUC_ADMIN).map(Node::text).filter(|reason| !reason.is_empty());
        let nick = item.attribute("nick");
        match (item.attribute("role"), item.attribute("affiliation")) {
            (Some(role), None) => {
                let role = Role::from_name(role).ok_or(Condition::BadRequest)?;
                let nick = nick.ok_or(Condition::BadRequest)?;
                let target = self.occupants.get(nick).ok_or(Condition::ItemNotFound)?;
                let affiliation = self.affiliations.of(&target.person());
                may_give_role(actor, Standing { affiliation, role: target.role }, role)?;
                if role != Role::None {
                    self.voices.check_room_for(&target.person())?;
                }
                Ok(Change::Role { nick: nick.to_owned(), role, reason })
            }
            (None, Some(affiliation)) => {
                let affiliation = Affiliation::from_name(affiliation).ok_or(Condition::BadRequest)?;
                let person = match (item.attribute("jid"), nick) {
                    (Some(jid), _) => Jid::parse(jid).map_err(|_| Condition::JidMalformed)?.to_bare(),
                    // 17.4 requires an address here, but some clients send a nickname.
                    (None, Some(nick)) => self.occupants.get(nick).ok_or(Condition::ItemNotFound)?.person(),
                    (None, None) => return Err(Condition::BadRequest.into()),
                };
                let before = self.affiliations.get(&person);
                let is_admin = actor.affiliation >= Affiliation::Admin;
                if is_admin && affiliation == Affiliation::Outcast && person == from.to_bare() {
                    // 9.1: nobody can ban himself.
                    return Err(Condition::Conflict.into());
                }
                may_affiliate(actor.affiliation, self.affiliations.of(&person), affiliation)?;
                self.affiliations.check_room_for(&person)?;
                // 9.5: without `nick`, the reserved nickname stays. An empty one removes it. 9.1: outcasts have none.
                let reserved = match nick.filter(|_| item.attribute("jid").is_some()) {
                    None => before.and_then(|before| before.nick.clone()),
                    Some("") => None,
                    Some(nick) if self.affiliations.is_reserved(nick, &person) => {
                        return Err(Condition::Conflict.into());
                    }
                    Some(nick) => Some(nick.to_owned()),
                };
                let reserved = reserved.filter(|_| affiliation > Affiliation::None);
                let to = Affiliated { nick: reserved, reason, ..Affiliated::new(affiliation) };
                Ok(Change::Affiliation { person, to })
            }
            // 17.4: an item has either a role or an affiliation.
            _ => Err(Condition::BadRequest.into()),
        }
    }

    /// 10.4: a room keeps at least one owner, unless it is a group's.
    fn check_owners_stay(&self, changes: &[Change]) -> Result<(), Condition> {
        let is_changed_to = |person: &BareJid| {
            changes.iter().rev().find_map(|change| match change {
                Change::Affiliation { person: changed, to } if changed == person => Some(to.affiliation),
                _ => None,
            })
        };
        let stays = |person: &BareJid| is_changed_to(person).is_none_or(|to| to == Affiliation::Owner);
        let new_owner = changes.iter().any(|change| match change {
            Change::Affiliation { person, .. } => is_changed_to(person) == Some(Affiliation::Owner),
            Change::Role { .. } => false,
        });
        let has_owner =
            new_owner || self.affiliations.list(Affiliation::Owner).any(|(owner, _)| stays(owner));
        if has_owner || self.is_governed() { Ok(()) } else { Err(Condition::Conflict) }
    }

    /// Gives an occupant another role.
    pub(crate) fn give_role(&mut self, nick: &str, role: Role, notice: &Notice<'_>, effects: &mut Effects) {
        let Some(before) = self.occupants.get(nick).cloned() else { return };
        let is_shown = self.should_show(role, before.is_shown);
        self.occupants.change(nick, role, is_shown, effects);
        if !is_shown {
            // Occupants that saw this person no longer see him.
            self.show_others(&before, &Notice { is_gone: true, ..Notice::default() }, effects);
        }
        let Some(occupant) = self.occupants.get(nick) else { return };
        self.show(occupant, notice, effects);
        if role == Role::Moderator && before.role != role {
            before.clients.iter().for_each(|client| self.show_voice_requests(&client.jid, effects));
        }
        if self.sees_addresses(role) && !self.sees_addresses(before.role) {
            for client in before.clients {
                // Nothing has to follow this list.
                let _ = self.show_list(List::new(&client.jid, &before.address, Then::Nothing), effects);
            }
        }
    }

    /// Gives somebody another affiliation, whether in the room or not (9.1 to 9.5, 10.3 to 10.8).
    pub(crate) fn affiliate(
        &mut self,
        now: Now,
        person: &BareJid,
        to: Affiliated,
        actor: Option<&str>,
        effects: &mut Effects,
    ) {
        let is_ended = to.affiliation == Affiliation::None;
        self.change_affiliation(now, person, to, actor, effects);
        if is_ended {
            self.tell(now, Fact::Unaffiliated(person), effects);
        }
    }

    /// The same for a change that nobody has requested. Listeners do not hear of it.
    pub(crate) fn change_affiliation(
        &mut self,
        now: Now,
        person: &BareJid,
        to: Affiliated,
        actor: Option<&str>,
        effects: &mut Effects,
    ) {
        let (before, affiliation, reason) = (self.affiliations.of(person), to.affiliation, to.reason.clone());
        self.set_affiliation(now, person, to, effects);
        if before != affiliation && affiliation != Affiliation::None {
            // Members have voice, and outcasts begin anew.
            self.forget_voice(now, person, effects);
        }
        // 9.2: a person's own affiliation has priority over that of his domain.
        let is_of_domain =
            |other: &BareJid| other.to_domain() == *person && self.affiliations.get(other).is_none();
        let nicks = match person.local() {
            Some(_) => self.occupants.nicks_of(person),
            None => self.occupants.nicks(|other| other == person || is_of_domain(other)),
        };
        if nicks.is_empty() && before != affiliation {
            self.tell_affiliation(now, person, before, affiliation, effects);
        }
        let removal: Option<&[u16]> = match affiliation {
            Affiliation::Outcast => Some(&[301]),
            Affiliation::None if self.config.is_members_only => Some(&[321]),
            _ => None,
        };
        for nick in nicks {
            let mut notice = Notice { reason: reason.as_deref(), actor, ..Notice::default() };
            if let Some(codes) = removal {
                (notice.is_gone, notice.codes) = (true, codes);
                self.remove_occupant(&nick, &notice, effects);
                continue;
            }
            let Some(role) = self.occupants.get(&nick).map(|occupant| occupant.role) else { continue };
            let first = affiliation.first_role(self.config.is_moderated);
            // 5.1.3: a higher affiliation can raise the role at once. A former admin gets the default role of the other
            // affiliation.
            let role = match affiliation.cmp(&before) {
                Ordering::Greater => role.max(first),
                Ordering::Less if before >= Affiliation::Admin => first,
                _ => role,
            };
            self.give_role(&nick, role, &notice, effects);
        }
    }

    /// Announces the affiliation of somebody who is not in the room, to the occupants and to that person (16.1).
    fn tell_affiliation(
        &mut self,
        now: Now,
        person: &BareJid,
        before: Affiliation,
        affiliation: Affiliation,
        effects: &mut Effects,
    ) {
        self.tell_occupants(person, affiliation, effects);
        let Some(target @ Key::User(_)) = self.hosts.entity_of(&person.to_jid()) else { return };
        if self.config.is_members_only && before == Affiliation::None && affiliation > Affiliation::None {
            // 9.5: a person who may enter a members-only room for the first time is invited.
            let invitation = self.invitation(&self.jid.to_jid(), None).with_to(person.to_jid());
            return self.mail.post(now, target, invitation, effects);
        }
        let x = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
        let x = x.attr("affiliation", affiliation.name()).close();
        let x = x.open("status", ns::MUC_USER).attr("code", "101").close().build();
        self.hosts.send(self.own_message(&x).with_to(person.to_jid()), effects);
    }

    /// Announces the affiliation of somebody who is not in the room, to occupants who see addresses (10.3).
    pub(crate) fn tell_occupants(&self, person: &BareJid, affiliation: Affiliation, effects: &mut Effects) {
        let item = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
        let item =
            item.attr("affiliation", affiliation.name()).attr("jid", person.as_str()).attr("role", "none");
        let told = self.own_message(&item.close().build());
        for occupant in self.occupants.iter().filter(|occupant| self.sees_addresses(occupant.role)) {
            occupant.clients.iter().for_each(|client| self.send_to(&told, &client.jid, effects));
        }
    }

    /// A message of the room itself. It is not stored for clients that are offline.
    pub(super) fn own_message(&self, x: &Element) -> Stanza {
        let stanza = Stanza::message(MessageType::Normal).with_from(&self.jid).with(x);
        stanza.with(&ElementBuilder::new("no-store", ns::HINTS).build())
    }
}

fn kick<'a>(actor: Option<&'a str>, reason: Option<&'a str>) -> Notice<'a> {
    Notice { is_gone: true, actor, reason, codes: &[307], ..Notice::default() }
}
