//! Mediated invitations and declines (XEP-0045 7.8.2).

use crate::room::Room;
use crate::room::rights::RoomActor;
use stentor_engine::{Effects, Now};
use stentor_entity_core::protocol;
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation};
use stentor_entity_core::stanza::limit;
use stentor_entity_core::stanza::response::StanzaResult;
use stentor_entity_core::stanza::xep_0004_forms::SubmittedForm;
use stentor_xml::{ElementBuilder, ElementRef};
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, StanzaCondition, StanzaError, is_guest, ns};

/// Invitations in one message.
const INVITEES_MAX: usize = 500;
/// Bytes of a reason that is repeated for clients that do not know mediated invitations.
const REPEATED_REASON_MAX: usize = 1_024;

impl Room {
    /// Handles a message that asks the room itself for something.
    pub(crate) fn handle_mediated(
        &mut self,
        now: Now,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> StanzaResult {
        let from = sender(stanza)?;
        if let Some(form) =
            stanza.child("x", ns::DATA_FORMS).and_then(|form| SubmittedForm::parse(form.root()))
        {
            return self.handle_voice_form(now, from, &form, effects);
        }
        let Some(x) = stanza.child("x", ns::MUC_USER) else {
            // 17.2: messages to all occupants must have the type groupchat.
            return Err(StanzaCondition::BadRequest.into());
        };
        let invites: Vec<ElementRef<'_>> =
            x.children().filter(|child| child.is("invite", ns::MUC_USER)).collect();
        if invites.len() > INVITEES_MAX {
            return Err(limit::reached(
                StanzaCondition::PolicyViolation,
                "invitations in a message",
                INVITEES_MAX,
            ));
        }
        if let Some(decline) = x.child("decline", ns::MUC_USER) {
            if !invites.is_empty() {
                return Err(StanzaCondition::BadRequest.into());
            }
            return self.handle_decline(now, decline, stanza, effects);
        }
        if invites.is_empty() {
            return Err(StanzaCondition::BadRequest.into());
        }
        for invite in invites {
            self.handle_invite(now, invite, stanza, effects)?;
        }
        Ok(())
    }

    fn handle_invite(
        &mut self,
        now: Now,
        invite: ElementRef<'_>,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> StanzaResult {
        let from = sender(stanza)?;
        let inviter = self.participant(from).ok_or(StanzaCondition::NotAcceptable)?;
        let invited = invite.attribute("to").ok_or(StanzaCondition::BadRequest)?;
        let invited = Jid::parse(invited).map_err(|_| StanzaCondition::JidMalformed)?;
        let user = invited.to_bare();
        let affiliation = self.members.effective(&inviter.user);
        let invitee_affiliation = self.members.effective(&user);
        let makes_member = self.config.is_members_only && invitee_affiliation == RoomAffiliation::None;
        // 9.5: admins may invite people to a members-only room. Members may if the configuration allows it.
        let min_affiliation =
            if self.config.members_invite { RoomAffiliation::Member } else { RoomAffiliation::Admin };
        if invitee_affiliation == RoomAffiliation::Outcast
            || (self.config.is_members_only && affiliation < min_affiliation)
        {
            return Err(StanzaCondition::Forbidden.into());
        }
        // XEP-0175 2: a guest cannot reach other servers, also not by way of a room.
        let is_remote = self.hosts.is_remote(&invited);
        if is_guest(&inviter.user) && is_remote {
            return Err(StanzaCondition::Forbidden.into());
        }
        self.check_outbox(&invited)?;
        if makes_member {
            self.members.check_capacity_for(&user)?;
        }
        let shown = self.shown_address(Some(RoomActor { jid: from, nick: Some(inviter.nick()) }));
        let mut invitation = self.invitation(&shown, Some(invite)).with_to(invited);
        protocol::rooms::add_author(&mut invitation, from, &self.hosts);
        if !self.relay_message(now, (from, &self.jid.to_jid(), stanza.id()), invitation, effects) {
            return Err(StanzaCondition::ItemNotFound.into());
        }
        if is_remote {
            let room = self.jid.to_jid();
            self.remote_relays.record(user.clone(), room.clone(), (from, &room, stanza.id()));
        }
        if makes_member {
            let member =
                AffiliationRecord { is_invited: true, ..AffiliationRecord::new(RoomAffiliation::Member) };
            self.set_affiliation(now, &user, member, effects);
            self.notify_occupants(&user, RoomAffiliation::Member, effects);
        }
        Ok(())
    }

    /// A mediated invitation (7.8.2), without `to`. For clients that do not know these, it also has the element of a
    /// direct invitation (XEP-0249), and a body.
    pub(crate) fn invitation(&self, from: &Jid, invite: Option<ElementRef<'_>>) -> Stanza {
        let x = ElementBuilder::new("x", ns::MUC_USER).open("invite", ns::MUC_USER);
        let children = invite.into_iter().flat_map(ElementRef::children);
        let mut x = children.fold(x.attr("from", from.as_str()), ElementBuilder::child).close();
        let mut direct = ElementBuilder::new("x", ns::CONFERENCE).attr("jid", self.jid.as_str());
        if let Some(password) = self.config.password() {
            x = x.open("password", ns::MUC_USER).text(password).close();
            direct = direct.attr("password", password);
        }
        let mut text = format!("You are invited to the room {}.", self.jid);
        let reason = invite.and_then(|invite| invite.child("reason", ns::MUC_USER)).map(ElementRef::text);
        if let Some(reason) = reason
            && (1..=REPEATED_REASON_MAX).contains(&reason.len())
        {
            direct = direct.attr("reason", &reason);
            text = format!("{text} Reason: {reason}");
        }
        let body = ElementBuilder::new("body", ns::CLIENT).text(&text).build();
        Stanza::message(MessageType::Normal)
            .with_from(&self.jid)
            .with(&x.build())
            .with(&direct.build())
            .with(&body)
    }

    /// An invitation could not be delivered. If the person is a member only by this invitation, that ends: clients
    /// encrypt for all members, and nobody can do that for an address that does not exist. Returns the error for the
    /// inviter.
    pub(crate) fn on_invitation_failed(
        &mut self,
        now: Now,
        user: &BareJid,
        error: StanzaError,
        effects: &mut Effects,
    ) -> StanzaError {
        if self.members.affiliation(user).is_some_and(|own| own.is_invited) {
            self.set_affiliation(now, user, AffiliationRecord::new(RoomAffiliation::None), effects);
            self.notify_occupants(user, RoomAffiliation::None, effects);
        }
        // 7.8.2. For an address without an account, servers respond with `service-unavailable`.
        let is_unknown = error.condition == StanzaCondition::ServiceUnavailable;
        if is_unknown { StanzaCondition::ItemNotFound.into() } else { error }
    }

    /// An invited person has entered, and stays a member.
    pub(crate) fn accept_invitation(&mut self, now: Now, user: &BareJid, effects: &mut Effects) {
        if let Some(own) = self.members.affiliation(user).filter(|own| own.is_invited) {
            let member = AffiliationRecord { is_invited: false, ..own.clone() };
            self.set_affiliation(now, user, member, effects);
        }
    }

    /// An invited person declines. Only people who belong to the room are notified, so this cannot be used to reach
    /// others.
    fn handle_decline(
        &mut self,
        now: Now,
        decline: ElementRef<'_>,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> StanzaResult {
        let from = sender(stanza)?;
        self.check_server_bans(&from.to_bare(), self.affiliation_of(from))?;
        let to = decline.attribute("to").ok_or(StanzaCondition::BadRequest)?;
        let to = Jid::parse(to).map_err(|_| StanzaCondition::JidMalformed)?;
        // Invitations contain the inviter's own address only if the room does not keep addresses secret. Otherwise, an
        // outsider could find out by this error who is in the room.
        let is_known = self.config.is_non_anonymous
            && (!self.config.is_members_only
                || self.members.effective(&from.to_bare()) >= RoomAffiliation::Member);
        let nick = if to.bare() == self.jid.as_str() { to.resource() } else { None };
        let participant = match nick {
            Some(nick) => self.participant_by_nick(nick),
            None if is_known => self.participants_of(&to.to_bare()).into_iter().next(),
            None => None,
        };
        let inviter = participant.and_then(|participant| self.addresses_of(&participant).pop());
        let is_affiliated = is_known && self.members.effective(&to.to_bare()) > RoomAffiliation::None;
        let inviter = inviter.or_else(|| is_affiliated.then(|| to.to_bare().to_jid()));
        let inviter = inviter.ok_or(StanzaCondition::ItemNotFound)?;
        self.check_outbox(&inviter)?;
        let mut x = ElementBuilder::new("x", ns::MUC_USER).open("decline", ns::MUC_USER);
        x = x.attr("from", from.bare());
        x = decline.children().fold(x, ElementBuilder::child);
        let mut notice = Stanza::message(MessageType::Normal).with_from(&self.jid).with_to(inviter);
        notice.push(&x.close().build());
        protocol::rooms::add_author(&mut notice, from, &self.hosts);
        let is_sent = self.relay_message(now, (from, &self.jid.to_jid(), stanza.id()), notice, effects);
        if is_sent { Ok(()) } else { Err(StanzaCondition::ItemNotFound.into()) }
    }
}

fn sender(stanza: &Stanza) -> Result<&Jid, StanzaCondition> {
    stanza.from().ok_or(StanzaCondition::NotAcceptable)
}
