//! Invitations to a host (XEP-0401 Ad-hoc Account Invitation Generation, version 0.6.0). Each has a token, with which
//! a guest can create an account though registration is closed (XEP-0445). The host's own entity stores them.
//! Operators create invitations. Users create them with a command ([`super::xep_0401_invite_command`]), if their guests may
//! have an account. Before a session creates the account, it claims the invitation. The invitation is used up only
//! when the account exists.

use super::removed_names;
use crate::limit;
use crate::stored;
use crate::user::User;
use crate::user::collection::INVITATIONS;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Reply, Request};
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, Query, Record, Rows};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Condition, StanzaError, ns};
use subtle::ConstantTimeEq;

/// See the module.
pub(crate) const FEATURE: Feature = Feature {
    requests: &[
        (Asked::Operator, ns::STENTOR_INVITATIONS, answer),
        (Asked::Server, ns::STENTOR_INVITATIONS, answer_user),
    ],
    on_removed: User::report_removal,
    ..Feature::named("XEP-0401", "Ad-hoc Account Invitation Generation", "0.6.0")
};

/// Unused invitations of one host.
const INVITATIONS_MAX: usize = 10_000;
/// The number of these that one account may have created.
const INVITATIONS_OF_ACCOUNT_MAX: usize = 20;
/// Milliseconds for which a session can claim an invitation. If it creates no account in that time, the invitation is
/// free again.
const CLAIMED_FOR: u64 = 60_000;

/// An invitation as it is stored. Its token is the key.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Invitation {
    v: u8,
    /// The localpart of the account, unless the invited person may choose it.
    name: Option<Box<str>>,
    /// The address that becomes a contact of the account.
    contact: Option<Box<str>>,
    /// When it ends, milliseconds since 1970 UTC.
    ends: u64,
    /// When a session last claimed it.
    claimed: Option<u64>,
}

/// Answers all requests. They are handled in turn, since they read the records first.
fn answer(_: &mut User, _: &Request<'_>, _: &mut Effects) -> Answer {
    Ok(Reply::InTurn(|_, request, _| {
        let all = Query::Records { collection: INVITATIONS, after: None, limit: INVITATIONS_MAX as u32 };
        let removed = request.payload.attribute("name").map(removed_names::query);
        let next = |_: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
            let Some(Rows::Records(records)) = rows.first() else {
                return Err(Condition::InternalServerError.into());
            };
            carry_out(request, records, matches!(rows.get(1), Some(Rows::Record(Some(_)))), effects)
        };
        Ok(Reply::Ask([all].into_iter().chain(removed).collect(), Box::new(next)))
    }))
}

/// An account of the host invites somebody. This request comes from the account's own entity, because clients'
/// requests to the server are answered by their account. The same request from another server is refused.
fn answer_user(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    let is_host = user.jid.local().is_none() && request.origin.client().is_none();
    let is_its_account = request.from.domain() == user.jid.domain() && request.from.local().is_some();
    let is_allowed = user.hosts.invitations.get(user.jid.domain()).is_some_and(|it| it.with_account);
    if !(is_host && is_its_account && is_allowed && request.payload.name() == "invite") {
        return Err(Condition::ServiceUnavailable.into());
    }
    answer(user, request, effects)
}

/// `was_removed`: the name in the request is that of a removed account.
fn carry_out(request: &Request<'_>, records: &[Record], was_removed: bool, effects: &mut Effects) -> Answer {
    let (payload, now) = (&request.payload, request.now.unix);
    let read = |record: &Record| {
        let invitation: Invitation = stored::read(&record.value)?;
        Some((record.key.clone(), invitation))
    };
    let all: Vec<(Box<str>, Invitation)> = records.iter().filter_map(read).collect();
    let (token, name) = (payload.attribute("token"), payload.attribute("name"));
    let is_asked_for =
        |other: &str| token.is_some_and(|token| other.as_bytes().ct_eq(token.as_bytes()).into());
    // XEP-0401 5.2: the name is reserved while the invitation is valid.
    let is_reserved = || {
        all.iter().any(|(other, invitation)| {
            !is_asked_for(other)
                && invitation.ends > now
                && name.is_some()
                && invitation.name.as_deref() == name
        })
    };
    let found = || {
        let found = all.iter().find(|(other, _)| is_asked_for(other));
        found.cloned().ok_or_else(|| StanzaError::from(Condition::ItemNotFound))
    };
    match payload.name() {
        kind @ ("make" | "invite") => {
            let token = token.ok_or(Condition::BadRequest)?;
            let inviting = (kind == "invite").then(|| request.from.to_bare());
            let contact = inviting.as_ref().map(BareJid::as_str).or_else(|| payload.attribute("contact"));
            let is_of_account =
                |invitation: &Invitation| invitation.ends > now && invitation.contact.as_deref() == contact;
            let made = all.iter().filter(|(_, invitation)| is_of_account(invitation)).count();
            if inviting.is_some() && made >= INVITATIONS_OF_ACCOUNT_MAX {
                let text = format!("{made} people whom you have invited have yet to come");
                return Err(StanzaError::from(Condition::ResourceConstraint).with_text(text));
            }
            if is_reserved() {
                return Err(StanzaError::from(Condition::Conflict)
                    .with_text("this name is promised to somebody else"));
            }
            let gone = all.iter().filter(|(_, invitation)| invitation.ends <= now);
            let gone = gone.map(|(token, _)| effects.delete(INVITATIONS, token.clone())).count();
            if all.len() - gone >= INVITATIONS_MAX {
                return Err(limit::reached(
                    Condition::ResourceConstraint,
                    "unused invitations",
                    INVITATIONS_MAX,
                ));
            }
            let ends =
                payload.attribute("ends").and_then(|ends| ends.parse().ok()).ok_or(Condition::BadRequest)?;
            let (name, contact) = (name.map(Into::into), contact.map(Into::into));
            put(token, &Invitation { v: 1, name, contact, ends, claimed: None }, effects);
            // The answer for the inviting client.
            let answer = payload.child("command", ns::COMMANDS).map(|command| command.to_element());
            Ok(answer.map_or(Reply::Done, Reply::With))
        }
        // XEP-0445 4: the expiry is only checked here, so that nobody is refused halfway through the registration.
        "show" => {
            let (_, invitation) = found()?;
            if invitation.ends <= now {
                return Err(Condition::ItemNotFound.into());
            }
            Ok(shown(&invitation))
        }
        "claim" if token.is_none() => {
            if is_reserved() || was_removed {
                Err(Condition::Conflict.into())
            } else {
                Ok(Reply::Done)
            }
        }
        "claim" => {
            let (token, invitation) = found()?;
            let is_anothers = invitation.name.is_some() && invitation.name.as_deref() != name;
            if is_anothers || is_reserved() || (was_removed && invitation.name.is_none()) {
                return Err(if is_anothers { Condition::NotAcceptable } else { Condition::Conflict }.into());
            }
            if invitation.claimed.is_some_and(|claimed| now < claimed.saturating_add(CLAIMED_FOR)) {
                return Err(Condition::ResourceConstraint.into());
            }
            put(&token, &Invitation { claimed: Some(now), ..invitation.clone() }, effects);
            Ok(shown(&invitation))
        }
        "revoke" => {
            let contact = payload.attribute("contact").ok_or(Condition::BadRequest)?;
            let of_contact =
                all.iter().filter(|(_, invitation)| invitation.contact.as_deref() == Some(contact));
            of_contact.for_each(|(token, _)| effects.delete(INVITATIONS, token.clone()));
            Ok(Reply::Done)
        }
        "release" => {
            let (token, invitation) = found()?;
            put(&token, &Invitation { claimed: None, ..invitation }, effects);
            Ok(Reply::Done)
        }
        "use" => {
            let (token, _) = found()?;
            effects.delete(INVITATIONS, token);
            Ok(Reply::Done)
        }
        _ => Err(Condition::BadRequest.into()),
    }
}

fn put(token: &str, invitation: &Invitation, effects: &mut Effects) {
    effects.put(INVITATIONS, token, serde_json::to_vec(invitation).unwrap_or_default());
}

fn shown(invitation: &Invitation) -> Reply {
    let mut shown = ElementBuilder::new("invitation", ns::STENTOR_INVITATIONS);
    for (name, value) in [("name", &invitation.name), ("contact", &invitation.contact)] {
        shown = value.iter().fold(shown, |shown, value| shown.attr(name, &**value));
    }
    Reply::With(shown.build())
}
