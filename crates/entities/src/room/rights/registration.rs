//! Registration with a room (XEP-0045 7.10). A registered person becomes a member, and nobody else may have his
//! nickname. Members-only rooms do not accept registrations, because they would let anybody in. Neither do moderated
//! rooms, because members may speak there. In these rooms, people have to ask an admin in another way (7.10 allows
//! this). The same applies to people whose voice a moderator has revoked. In a room with a password, only occupants
//! can register.

use super::affiliations::Affiliated;
use super::privileges::Affiliation;
use crate::room::Room;
use crate::room::requests::Request;
use crate::stanza::answer::{Answer, Answered};
use crate::stanza::xep_0004_forms::{self as forms, Field, Submitted};
use stentor_engine::Effects;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Condition, IqType, ns};

/// The field with the nickname.
const NICK: &str = "muc#register_roomnick";

impl Room {
    /// Handles a request in the namespace `jabber:iq:register`.
    pub(crate) fn register(&mut self, request: Request<'_>, effects: &mut Effects) -> Answered {
        let Request { now, stanza, from, payload } = request;
        let (kind, person) = (stanza.iq_type(), from.to_bare());
        let affiliation = self.affiliations.of(&person);
        let reserved = self.affiliations.get(&person).and_then(|own| own.nick.clone());
        let is_removal = kind == IqType::Set && payload.child("remove", ns::REGISTER).is_some();
        if is_removal && reserved.is_none() && affiliation != Affiliation::Member {
            // XEP-0077 3.2.
            return Err(Condition::RegistrationRequired.into());
        }
        let is_closed = self.config.is_members_only
            || self.config.is_moderated
            || self.voices.is_revoked(&person)
            || !self.is_readable_by(from);
        if affiliation == Affiliation::Outcast || (is_closed && affiliation == Affiliation::None) {
            return Err(Condition::NotAllowed.into());
        }
        if kind == IqType::Get {
            return Ok(Answer::With(self.registration_form(reserved.as_deref())));
        }
        if is_removal {
            // XEP-0077 3.2: a member loses the affiliation. A higher one stays, without the nickname.
            let left = if affiliation == Affiliation::Member { Affiliation::None } else { affiliation };
            self.affiliate(now, &person, Affiliated::new(left), None, effects);
            return Ok(Answer::Done);
        }
        let form = Submitted::within(payload.root()).ok_or(Condition::BadRequest)?;
        if form.is_cancelled() {
            return Ok(Answer::Done);
        }
        if !form.is_submitted() || form.form_type().is_some_and(|about| about != ns::MUC_REGISTER) {
            return Err(Condition::BadRequest.into());
        }
        let nick = form.value(NICK).unwrap_or_default();
        let address = self.jid.with_resource(nick).map_err(|_| Condition::BadRequest)?;
        let nick = address.resource();
        if nick.chars().all(char::is_whitespace) {
            // 17.1.
            return Err(Condition::BadRequest.into());
        }
        if self.occupants.is_anothers(nick, &person) || self.affiliations.is_reserved(nick, &person) {
            return Err(Condition::Conflict.into());
        }
        self.affiliations.check_room_for(&person)?;
        let member = Affiliated::new(affiliation.max(Affiliation::Member));
        let to = Affiliated { nick: Some(nick.to_owned()), ..member };
        self.affiliate(now, &person, to, None, effects);
        Ok(Answer::Done)
    }

    fn registration_form(&self, reserved: Option<&str>) -> Element {
        let query = ElementBuilder::new("query", ns::REGISTER);
        if let Some(nick) = reserved {
            let query = query.open("registered", ns::REGISTER).close();
            return query.open("username", ns::REGISTER).text(nick).close().build();
        }
        let text = "Choose a nickname that nobody else may have in this room.";
        let query = query.open("instructions", ns::REGISTER).text(text).close();
        let nick = Field { is_required: true, ..Field::new(NICK, "text-single", "Nickname") };
        query.child(forms::write("form", ns::MUC_REGISTER, [nick]).root()).build()
    }
}
