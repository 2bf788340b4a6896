//! XEP-0280 Message Carbons, version 1.0.1: a client that asks for it gets copies of messages that the account's
//! other clients send and receive. All rules of 6.1 apply. [`super::copies`] delivers the copies.
//!
//! In addition, normal messages are copied whenever they are archived, such as encrypted messages and reactions. A client
//! asks the archive for everything after its last message. So it would never get an earlier one that was not copied.

use crate::mail::{Mark, exchange};
use crate::seldom::Empty;
use crate::stanza::xep_0334_hints::is_kept;
use crate::user::User;
use crate::user::feature::{Asked, Feature, Handling, Passing};
use crate::user::iq::{Answer, Reply, Request};
use crate::user::sessions::Resource;
use std::collections::VecDeque;
use stentor_engine::Effects;
use stentor_xml::Element;
use stentor_xmpp::{Condition, IqType, Jid, Kind, MessageType, Stanza, ns};

pub(crate) const FEATURE: Feature = Feature {
    server_features: &[ns::CARBONS, ns::CARBONS_RULES],
    account_features: &[ns::CARBONS, ns::CARBONS_RULES],
    requests: &[(Asked::OwnAccount, ns::CARBONS, switch)],
    messages: Some(|user, passing, stanza| Handling {
        is_copied: is_eligible(user, passing, stanza),
        ..Handling::default()
    }),
    ..Feature::named("XEP-0280", "Message Carbons", "1.0.1")
};

/// The switch of a client that wants copies.
const WANTS_COPIES: &str = "carbons";
/// The number of messages of one account that are remembered because nobody got copies of them.
const UNCOPIED_MAX: usize = 64;

/// The last messages that clients of the account sent, and that were not copied. Their errors are not copied either
/// (6.1).
#[derive(Debug, Default)]
pub(crate) struct Uncopied(VecDeque<Mark>);

impl Empty for Uncopied {
    const EMPTY: &'static Self = &Self(VecDeque::new());
}

/// 4, 5, 9.1: a client can switch copies on and off at any time.
fn switch(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    let wants = match (request.kind, request.payload.name()) {
        (IqType::Set, "enable") => true,
        (IqType::Set, "disable") => false,
        _ => return Err(Condition::BadRequest.into()),
    };
    let resource = user.client_of(request).ok_or(Condition::NotAllowed)?;
    resource.want_copies(wants, effects);
    Ok(Reply::Done)
}

/// 6.1: whether a message is copied.
fn is_eligible(user: &User, passing: Passing, stanza: &Stanza) -> bool {
    let (mut is_private, mut is_of_room, mut is_invitation) = (false, false, false);
    let (mut has_body, mut is_talk) = (false, false);
    for child in stanza.children() {
        match (child.namespace, child.name) {
            (ns::CARBONS, "private") | (ns::HINTS, "no-copy") => is_private = true,
            (ns::ROOM_USER, "x") => {
                is_of_room = true;
                is_invitation |= stanza.element(child).child("invite", ns::ROOM_USER).is_some();
            }
            (ns::ROOM_INVITATION, "x") => is_invitation = true,
            (ns::CLIENT, "body") => has_body = true,
            (ns::RECEIPTS | ns::CHAT_STATES | ns::MARKERS, _) => is_talk = true,
            _ => {}
        }
    }
    let is_received_in_room = is_of_room && passing == Passing::Received;
    match stanza.message_type() {
        // The log also has changes of subscriptions.
        _ if is_private || stanza.kind() != Kind::Message => false,
        MessageType::Groupchat => false,
        _ if is_invitation => true,
        // Rooms send these to each client in the room.
        _ if is_received_in_room => false,
        MessageType::Chat => true,
        MessageType::Normal => has_body || is_talk || is_kept(stanza),
        MessageType::Headline => is_talk,
        MessageType::Error => {
            exchange(stanza.from(), stanza.id()).is_none_or(|mark| !user.uncopied.0.contains(&mark))
        }
    }
}

impl User {
    /// Remembers a message that was not copied, since an error may come for it.
    pub(crate) fn note_uncopied(&mut self, stanza: &Stanza) {
        let mark = exchange(stanza.to(), stanza.id());
        if let Some(mark) = mark.filter(|_| self.resources.len() > 1) {
            if self.uncopied.0.len() >= UNCOPIED_MAX {
                self.uncopied.0.pop_front();
            }
            self.uncopied.0.push_back(mark);
        }
    }
}

impl Resource {
    /// The client turns carbon copies on or off.
    pub(crate) fn want_copies(&mut self, wants: bool, effects: &mut Effects) {
        self.switches.set(WANTS_COPIES, wants.then_some("1"));
        self.show(effects);
    }

    /// True if the resource's client wants copies.
    pub(crate) fn wants_copies(&self) -> bool {
        self.switches.get(WANTS_COPIES).is_some()
    }

    /// True if the resource's client wants a copy of this message. Copies of messages to an occupant of a room are
    /// only for clients that are in the room too.
    pub(crate) fn wants_copy(&self, passing: Passing, stanza: &Stanza) -> bool {
        let is_sender = || stanza.from().is_some_and(|from| from.as_str() == self.jid.as_str());
        let is_in_room = |room: &Jid| {
            let mut directed = self.directed.iter().flat_map(|directed| directed.iter());
            directed.any(|to| to.to_bare() == room.to_bare())
        };
        let is_of_room = |x: Element| x.child("invite", ns::ROOM_USER).is_none();
        let is_to_occupant =
            passing == Passing::Sent && stanza.child("x", ns::ROOM_USER).is_some_and(is_of_room);
        self.wants_copies()
            && !(passing == Passing::Sent && is_sender())
            && (!is_to_occupant || stanza.to().is_some_and(|to| to.is_bare() || is_in_room(to)))
    }
}
