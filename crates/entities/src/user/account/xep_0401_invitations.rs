//! Invitations to a host (XEP-0401 Ad-hoc Account Invitation Generation, version 0.6.0). Each has a token, with which
//! a guest can create an account though registration is closed (XEP-0445). The host's own entity stores them.
//! Operators create invitations. Users create them with a command ([`super::xep_0401_invite_command`]), if their guests may
//! have an account. Before a session creates the account, it claims the invitation. The invitation is used up only
//! when the account exists.

use super::invitation_records::{self as records, Invitation, List, PORTION};
use super::removed_names;
use crate::user::User;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Reply, Request};
use stentor_engine::{Effects, Query, Rows};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, StanzaError, ns};

/// See the module.
pub(crate) const FEATURE: Feature = Feature {
    requests: &[
        (Asked::Operator, ns::STENTOR_INVITATIONS, answer),
        (Asked::Server, ns::STENTOR_INVITATIONS, answer_user),
    ],
    on_removed: User::report_removal,
    ..Feature::named("XEP-0401", "Ad-hoc Account Invitation Generation", "0.6.0")
};

/// Unused invitations that one account may have created.
const INVITATIONS_OF_ACCOUNT_MAX: usize = 20;
/// Expired invitations that are removed with each new one.
const EXPIRED_AT_ONCE: usize = 8;
/// Milliseconds for which a session can claim an invitation. If it creates no account in that time, the invitation is
/// free again.
const CLAIMED_FOR: u64 = 60_000;

/// Continues a request with the store's answers to its questions.
type Then = fn(&Request<'_>, &[Rows], &mut Effects) -> Answer;

/// Answers all requests. They are handled in turn, since they read the records first.
fn answer(_: &mut User, _: &Request<'_>, _: &mut Effects) -> Answer {
    Ok(Reply::InTurn(|_, request, _| ask_store(request)))
}

/// An account of the host invites somebody. This request comes from the account's own entity, because clients'
/// requests to the server are answered by their account. The same request from another server is refused.
fn answer_user(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    let is_host = user.jid.local().is_none() && request.origin.client().is_none();
    let is_its_account = request.from.domain() == user.jid.domain() && request.from.local().is_some();
    let is_allowed = user.host.as_ref().is_some_and(|host| host.users_invite);
    if !(is_host && is_its_account && is_allowed && request.payload.name() == "invite") {
        return Err(Condition::ServiceUnavailable.into());
    }
    answer(user, request, effects)
}

/// Reads the records that a request needs. Invitations of earlier versions are migrated first.
fn ask_store(request: &Request<'_>) -> Answer {
    let name = name_in(request);
    let own = || Invitation::query(request.payload.attribute("token").unwrap_or_default());
    // One of two may be the invitation of the request itself.
    let reserving = || List::Name(name).query(2);
    let of_contact = |count| List::Contact(contact_in(request).unwrap_or_default()).query(count);
    let (mut queries, then): (Vec<Query>, Then) = match request.payload.name() {
        "make" | "invite" => (
            vec![reserving(), of_contact(INVITATIONS_OF_ACCOUNT_MAX), List::Expiry.query(EXPIRED_AT_ONCE)],
            make,
        ),
        "claim" => (vec![own(), reserving(), removed_names::query(name)], claim),
        "revoke" => (vec![of_contact(PORTION)], revoke),
        "show" | "release" | "use" => (vec![own()], show_or_finish),
        _ => return Err(Condition::BadRequest.into()),
    };
    queries.push(records::query_old());
    let next = move |_: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
        if records::migrate(rows.last(), effects) {
            ask_store(request)
        } else {
            then(request, &rows, effects)
        }
    };
    Ok(Reply::Ask(queries, Box::new(next)))
}

/// The localpart that a request is about. It is empty if there is none.
fn name_in<'a>(request: &'a Request<'_>) -> &'a str {
    request.payload.attribute("name").unwrap_or_default()
}

/// The account that invites, or the one that an operator has named.
fn contact_in<'a>(request: &'a Request<'_>) -> Option<&'a str> {
    if request.payload.name() == "invite" {
        Some(request.from.bare())
    } else {
        request.payload.attribute("contact")
    }
}

/// XEP-0401 5.2: true if an invitation other than `own` reserves the name in the request. It does so while it is valid.
fn is_reserved(request: &Request<'_>, rows: Option<&Rows>, own: Option<&Invitation>) -> bool {
    let is_other = |it: &Invitation| own.is_none_or(|own| own.hash != it.hash);
    List::Name(name_in(request)).read(rows).iter().any(|it| it.ends > request.now.unix && is_other(it))
}

fn make(request: &Request<'_>, rows: &[Rows], effects: &mut Effects) -> Answer {
    let (payload, now, contact) = (&request.payload, request.now.unix, contact_in(request));
    let token = payload.attribute("token").ok_or(Condition::BadRequest)?;
    let ends = payload.attribute("ends").and_then(|ends| ends.parse().ok()).ok_or(Condition::BadRequest)?;
    let made = List::Contact(contact.unwrap_or_default()).read(rows.get(1));
    let made = made.iter().filter(|invitation| invitation.ends > now).count();
    if payload.name() == "invite" && made >= INVITATIONS_OF_ACCOUNT_MAX {
        let text = format!("{made} people whom you have invited have yet to come");
        return Err(StanzaError::from(Condition::ResourceConstraint).with_text(text));
    }
    let mut invitation = Invitation::new(token, payload.attribute("name"), contact, ends);
    invitation.groups = payload.attribute("groups").filter(|_| payload.name() == "make").map(Into::into);
    if is_reserved(request, rows.first(), Some(&invitation)) {
        return Err(
            StanzaError::from(Condition::Conflict).with_text("this name is promised to somebody else")
        );
    }
    List::Expiry.read(rows.get(2)).iter().filter(|it| it.ends <= now).for_each(|it| it.remove(effects));
    invitation.insert(effects);
    // The answer for the inviting client.
    let answer = payload.child("command", ns::COMMANDS).map(|command| command.to_element());
    Ok(answer.map_or(Reply::Done, Reply::With))
}

/// A session is about to create an account, with an invitation or without.
fn claim(request: &Request<'_>, rows: &[Rows], effects: &mut Effects) -> Answer {
    let was_removed = matches!(rows.get(2), Some(Rows::Record(Some(_))));
    if request.payload.attribute("token").is_none() {
        let is_taken = was_removed || is_reserved(request, rows.get(1), None);
        return if is_taken { Err(Condition::Conflict.into()) } else { Ok(Reply::Done) };
    }
    let mut invitation = Invitation::read(rows.first()).ok_or(Condition::ItemNotFound)?;
    if invitation.name.as_deref().is_some_and(|name| name != name_in(request)) {
        return Err(Condition::NotAcceptable.into());
    }
    if is_reserved(request, rows.get(1), Some(&invitation)) || (was_removed && invitation.name.is_none()) {
        return Err(Condition::Conflict.into());
    }
    if invitation.claimed.is_some_and(|claimed| request.now.unix < claimed.saturating_add(CLAIMED_FOR)) {
        return Err(Condition::ResourceConstraint.into());
    }
    invitation.set_claimed(Some(request.now.unix), effects);
    Ok(shown(&invitation))
}

/// Removes the invitations in the name of a removed account, a portion at a time.
fn revoke(request: &Request<'_>, rows: &[Rows], effects: &mut Effects) -> Answer {
    let invitations = List::Contact(contact_in(request).ok_or(Condition::BadRequest)?).read(rows.first());
    invitations.iter().for_each(|invitation| invitation.remove(effects));
    if invitations.is_empty() { Ok(Reply::Done) } else { ask_store(request) }
}

/// Shows an invitation, or ends the claim of a session.
fn show_or_finish(request: &Request<'_>, rows: &[Rows], effects: &mut Effects) -> Answer {
    let mut invitation = Invitation::read(rows.first()).ok_or(Condition::ItemNotFound)?;
    match request.payload.name() {
        // XEP-0445 4: the expiry is only checked here, so that nobody is refused halfway through the registration.
        "show" if invitation.ends <= request.now.unix => return Err(Condition::ItemNotFound.into()),
        "show" => return Ok(shown(&invitation)),
        "release" => invitation.set_claimed(None, effects),
        _ => invitation.remove(effects),
    }
    Ok(Reply::Done)
}

fn shown(invitation: &Invitation) -> Reply {
    let mut shown = ElementBuilder::new("invitation", ns::STENTOR_INVITATIONS);
    for (name, value) in
        [("name", &invitation.name), ("contact", &invitation.contact), ("groups", &invitation.groups)]
    {
        shown = value.iter().fold(shown, |shown, value| shown.attr(name, &**value));
    }
    Reply::With(shown.build())
}
