//! Mediated invitations and their answers (XEP-0045 7.8.2).

use crate::room::Room;
use crate::room::rights::{Affiliated, Affiliation};
use crate::stanza::answer::Decided;
use crate::stanza::xep_0004_forms::Submitted;
use crate::{limit, protocol};
use stentor_engine::{Effects, Key, Now};
use stentor_xml::{ElementBuilder, Node};
use stentor_xmpp::{BareJid, Condition, FullJid, Jid, MessageType, Stanza, StanzaError, is_guest, ns};

/// Invitations in one message.
const INVITED_MAX: usize = 500;

impl Room {
    /// Handles a message that asks the room itself for something.
    pub(crate) fn mediated(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> Decided {
        let from = sender_of(stanza)?;
        if let Some(form) = stanza.child("x", ns::DATA_FORMS).and_then(|form| Submitted::read(form.root())) {
            return self.asks_for_voice(now, &from, &form, effects);
        }
        let Some(x) = stanza.child("x", ns::MUC_USER) else {
            // 17.2: messages to all occupants must have the type groupchat.
            return Err(Condition::BadRequest.into());
        };
        let invites: Vec<Node<'_>> = x.children().filter(|child| child.is("invite", ns::MUC_USER)).collect();
        if invites.len() > INVITED_MAX {
            return Err(limit::reached(Condition::PolicyViolation, "invitations in a message", INVITED_MAX));
        }
        if let Some(decline) = x.child("decline", ns::MUC_USER) {
            if !invites.is_empty() {
                return Err(Condition::BadRequest.into());
            }
            return self.declines(now, decline, stanza, effects);
        }
        if invites.is_empty() {
            return Err(Condition::BadRequest.into());
        }
        invites.into_iter().try_for_each(|invite| self.invites(now, invite, stanza, effects))
    }

    fn invites(&mut self, now: Now, invite: Node<'_>, stanza: &Stanza, effects: &mut Effects) -> Decided {
        let from = &sender_of(stanza)?;
        let occupant = self.occupants.of(from).ok_or(Condition::NotAcceptable)?;
        let invited = invite.attribute("to").ok_or(Condition::BadRequest)?;
        let invited = Jid::parse(invited).map_err(|_| Condition::JidMalformed)?;
        let (person, affiliation) = (invited.to_bare(), self.affiliations.of(&occupant.person()));
        let theirs = self.affiliations.of(&person);
        let makes_member = self.config.is_members_only && theirs == Affiliation::None;
        // 9.5: admins may invite people to a members-only room. Members may if the configuration allows it.
        let least = if self.config.members_invite { Affiliation::Member } else { Affiliation::Admin };
        if theirs == Affiliation::Outcast || (self.config.is_members_only && affiliation < least) {
            return Err(Condition::Forbidden.into());
        }
        // XEP-0175 2: a guest cannot reach other servers, also not by way of a room.
        let is_abroad = matches!(self.hosts.entity_of(&invited), Some(Key::Domain(_)));
        if is_guest(&occupant.person()) && is_abroad {
            return Err(Condition::Forbidden.into());
        }
        self.check_outbox(&invited)?;
        if makes_member {
            self.affiliations.check_room_for(&person)?;
        }
        // Only people who see addresses in the room see the inviter's address.
        let inviter =
            if self.config.is_non_anonymous { occupant.person().to_jid() } else { occupant.address.to_jid() };
        let mut invitation = self.invitation(&inviter, Some(invite)).with_to(invited);
        protocol::rooms::name_author(&mut invitation, from, &self.hosts);
        if !self.pass_on(now, (from, &self.jid.to_jid(), stanza.id()), invitation, effects) {
            return Err(Condition::ItemNotFound.into());
        }
        if is_abroad {
            self.invited_abroad.note(person.clone(), from, stanza);
        }
        if makes_member {
            let member = Affiliated { is_invited: true, ..Affiliated::new(Affiliation::Member) };
            self.set_affiliation(now, &person, member, effects);
            self.tell_occupants(&person, Affiliation::Member, effects);
        }
        Ok(())
    }

    /// A mediated invitation (7.8.2), without `to`.
    pub(crate) fn invitation(&self, from: &Jid, invite: Option<Node<'_>>) -> Stanza {
        let x = ElementBuilder::new("x", ns::MUC_USER).open("invite", ns::MUC_USER);
        let children = invite.into_iter().flat_map(Node::children);
        let mut x = children.fold(x.attr("from", from.as_str()), ElementBuilder::child).close();
        if let Some(password) = self.config.password() {
            x = x.open("password", ns::MUC_USER).text(password).close();
        }
        Stanza::message(MessageType::Normal).with_from(&self.jid).with(&x.build())
    }

    /// An invitation could not be delivered. If the person is a member only by this invitation, that ends: clients
    /// encrypt for all members, and nobody can do that for an address that does not exist. Returns the error for the
    /// inviter.
    pub(crate) fn invitation_failed(
        &mut self,
        now: Now,
        person: &BareJid,
        error: StanzaError,
        effects: &mut Effects,
    ) -> StanzaError {
        if self.affiliations.get(person).is_some_and(|own| own.is_invited) {
            self.set_affiliation(now, person, Affiliated::new(Affiliation::None), effects);
            self.tell_occupants(person, Affiliation::None, effects);
        }
        // 7.8.2. For an address without an account, servers answer with `service-unavailable`.
        let is_unknown = error.condition == Condition::ServiceUnavailable;
        if is_unknown { Condition::ItemNotFound.into() } else { error }
    }

    /// Passes on an error of another server to the inviter, if it refuses an invitation.
    pub(super) fn refused_abroad(&mut self, now: Now, error: &Stanza, effects: &mut Effects) {
        let Some(((person, request), why)) = self.invited_abroad.take(error) else { return };
        let why = self.invitation_failed(now, &person, why, effects);
        request.error_reply(why).into_iter().for_each(|reply| self.hosts.send(reply, effects));
    }

    /// An invited person has entered, and stays a member.
    pub(crate) fn accept_invitation(&mut self, now: Now, person: &BareJid, effects: &mut Effects) {
        if let Some(own) = self.affiliations.get(person).filter(|own| own.is_invited) {
            let member = Affiliated { is_invited: false, ..own.clone() };
            self.set_affiliation(now, person, member, effects);
        }
    }

    /// An invited person declines. Only people who belong to the room are notified, so this cannot be used to reach
    /// others.
    fn declines(&mut self, now: Now, decline: Node<'_>, stanza: &Stanza, effects: &mut Effects) -> Decided {
        let from = &sender_of(stanza)?;
        let to = decline.attribute("to").ok_or(Condition::BadRequest)?;
        let to = Jid::parse(to).map_err(|_| Condition::JidMalformed)?;
        // Invitations contain the inviter's own address only if the room does not keep addresses secret. Otherwise, a
        // stranger could find out by this error who is in the room.
        let is_known = self.config.is_non_anonymous
            && (!self.config.is_members_only || self.affiliations.of(&from.to_bare()) >= Affiliation::Member);
        let occupant = match to.resource().filter(|_| to.bare() == self.jid.as_str()) {
            Some(nick) => self.occupants.get(nick),
            None if is_known => self.occupants.iter().find(|it| it.person().as_str() == to.bare()),
            None => None,
        };
        let inviter = occupant.and_then(|occupant| occupant.shown()).map(|client| client.jid.to_jid());
        let is_affiliated = is_known && self.affiliations.of(&to.to_bare()) > Affiliation::None;
        let inviter = inviter.or_else(|| is_affiliated.then(|| to.to_bare().to_jid()));
        let inviter = inviter.ok_or(Condition::ItemNotFound)?;
        self.check_outbox(&inviter)?;
        let mut x = ElementBuilder::new("x", ns::MUC_USER).open("decline", ns::MUC_USER);
        x = x.attr("from", from.bare());
        x = decline.children().fold(x, ElementBuilder::child);
        let mut told = Stanza::message(MessageType::Normal).with_from(&self.jid).with_to(inviter);
        told.push(&x.close().build());
        let is_sent = self.pass_on(now, (from, &self.jid.to_jid(), stanza.id()), told, effects);
        if is_sent { Ok(()) } else { Err(Condition::ItemNotFound.into()) }
    }
}

fn sender_of(stanza: &Stanza) -> Result<FullJid, Condition> {
    stanza.from().and_then(Jid::to_full).ok_or(Condition::NotAcceptable)
}
