//! Invitations to a host (XEP-0401 Ad-hoc Account Invitation Generation, version 0.6.0). Each has a token, with which
//! a guest can create an account though registration is closed (XEP-0445). The host's own entity stores them.
//! Operators create invitations. Users create them with a command ([`super::xep_0401_invite_command`]), if their guests may
//! have an account. Before a session creates the account, it claims the invitation. The invitation is used up only
//! when the account exists.

use super::invitation_records::{self as records, Invitation, List, PORTION};
use super::removed_names;
use crate::protocol::Internal;
use crate::protocol::invitations::{AboutInvitation as About, Claim, Invite, Make, Release};
use crate::protocol::invitations::{Revoke, Show, Shown, Use};
use crate::user::User;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Reply, Request, in_turn, with};
use stentor_engine::{Effects, Rows};
use stentor_xmpp::{Condition, StanzaError};

pub(crate) const FEATURE: Feature = Feature {
    requests: &[(Asked::Operator, Make::NAMESPACE, answer), (Asked::Server, Make::NAMESPACE, answer_user)],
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

/// Answers all requests. They are handled in turn, since they read the records first.
fn answer(_: &mut User, request: &Request<'_>, _: &mut Effects) -> Answer {
    let asked = request.decode()?;
    in_turn(|_, request, _| ask_store(request, asked))
}

/// An account of the host invites somebody. This request comes from the account's own entity, because clients'
/// requests to the server are answered by their account. The same request from another server is refused.
fn answer_user(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    let is_host = user.jid.local().is_none() && request.origin.client().is_none();
    let is_its_account = request.from.domain() == user.jid.domain() && request.from.local().is_some();
    let is_allowed = user.host.as_ref().is_some_and(|host| host.users_invite);
    if !(is_host && is_its_account && is_allowed && Invite::is_in(request.stanza)) {
        return Err(Condition::ServiceUnavailable.into());
    }
    answer(user, request, effects)
}

/// Reads the records that a request needs. Invitations of earlier versions are migrated first.
fn ask_store(request: &Request<'_>, asked: About) -> Answer {
    // One of two may be the invitation of the request itself.
    let reserving = |name: Option<&str>| List::Name(name.unwrap_or_default()).query(2);
    let for_new = |name, contact: Option<&str>| {
        let made = List::Contact(contact.unwrap_or_default()).query(INVITATIONS_OF_ACCOUNT_MAX);
        vec![reserving(name), made, List::Expiry.query(EXPIRED_AT_ONCE)]
    };
    let mut queries = match &asked {
        About::Make(Make { name, contact, .. }) => for_new(name.as_deref(), contact.as_deref()),
        About::Invite(_) => for_new(None, Some(request.from.bare())),
        About::Claim(Claim { token, name }) => {
            let [token, name] = [token, name].map(|text| text.as_deref().unwrap_or_default());
            vec![Invitation::query(token), reserving(Some(name)), removed_names::query(name)]
        }
        About::Revoke(Revoke { contact }) => vec![List::Contact(contact).query(PORTION)],
        About::Show(Show { token }) | About::Release(Release { token }) | About::Use(Use { token }) => {
            vec![Invitation::query(token)]
        }
    };
    queries.push(records::query_old());
    let next = move |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
        match records::migrate(rows.last(), effects) {
            true => ask_store(request, asked),
            false => decide(user, request, asked, &rows, effects),
        }
    };
    Ok(Reply::Ask(queries, Box::new(next)))
}

fn decide(user: &User, request: &Request<'_>, asked: About, rows: &[Rows], effects: &mut Effects) -> Answer {
    let (now, own) = (request.now.unix, || Invitation::read(rows.first()).ok_or(Condition::ItemNotFound));
    match &asked {
        About::Make(Make { token, ends, name, contact, groups }) => {
            let mut invitation = Invitation::new(token, name.as_deref(), contact.as_deref(), *ends);
            invitation.groups = groups.as_deref().map(Into::into);
            make(now, &invitation, rows, effects)?;
        }
        About::Invite(Invite { token, ends, answer }) => {
            let contact = request.from.bare();
            let made = List::Contact(contact).read(rows.get(1)).iter().filter(|it| it.ends > now).count();
            if made >= INVITATIONS_OF_ACCOUNT_MAX {
                let text = format!("{made} people whom you have invited have yet to come");
                return Err(StanzaError::from(Condition::ResourceConstraint).with_text(text));
            }
            make(now, &Invitation::new(token, None, Some(contact), *ends), rows, effects)?;
            return Ok(answer.clone().map_or(Reply::Done, Reply::With));
        }
        About::Claim(asked) => return claim(user, now, asked, rows, effects),
        About::Revoke(Revoke { contact }) => {
            let portion = List::Contact(contact).read(rows.first());
            portion.iter().for_each(|invitation| invitation.remove(effects));
            if !portion.is_empty() {
                return ask_store(request, asked);
            }
        }
        // XEP-0445 4: the expiry is only checked here, so that nobody is refused halfway through the registration.
        About::Show(_) => {
            return shown(own().ok().filter(|it| it.ends > now).ok_or(Condition::ItemNotFound)?);
        }
        About::Release(_) => own()?.set_claimed(None, effects),
        About::Use(_) => own()?.remove(effects),
    }
    Ok(Reply::Done)
}

/// XEP-0401 5.2: true if an invitation other than `own` reserves this name. It does so while it is valid.
fn is_reserved(now: u64, name: Option<&str>, rows: Option<&Rows>, own: Option<&Invitation>) -> bool {
    let is_other = |it: &Invitation| own.is_none_or(|own| own.hash != it.hash);
    List::Name(name.unwrap_or_default()).read(rows).iter().any(|it| it.ends > now && is_other(it))
}

fn make(now: u64, invitation: &Invitation, rows: &[Rows], effects: &mut Effects) -> Result<(), StanzaError> {
    if is_reserved(now, invitation.name.as_deref(), rows.first(), Some(invitation)) {
        return Err(StanzaError::new(Condition::Conflict).with_text("this name is promised to somebody else"));
    }
    List::Expiry.read(rows.get(2)).iter().filter(|it| it.ends <= now).for_each(|it| it.remove(effects));
    invitation.insert(effects);
    Ok(())
}

fn claim(user: &User, now: u64, asked: &Claim, rows: &[Rows], effects: &mut Effects) -> Answer {
    let name = asked.name.as_deref();
    let was_removed = removed_names::is_name_reserved(rows.get(2), user.host.as_deref(), now);
    if asked.token.is_none() {
        let is_taken = was_removed || is_reserved(now, name, rows.get(1), None);
        return if is_taken { Err(Condition::Conflict.into()) } else { Ok(Reply::Done) };
    }
    let mut invitation = Invitation::read(rows.first()).ok_or(Condition::ItemNotFound)?;
    if invitation.name.as_deref().is_some_and(|reserved| Some(reserved) != name) {
        return Err(Condition::NotAcceptable.into());
    }
    if is_reserved(now, name, rows.get(1), Some(&invitation)) || (was_removed && invitation.name.is_none()) {
        return Err(Condition::Conflict.into());
    }
    if invitation.claimed.is_some_and(|claimed| now < claimed.saturating_add(CLAIMED_FOR)) {
        return Err(Condition::ResourceConstraint.into());
    }
    invitation.set_claimed(Some(now), effects);
    shown(invitation)
}

fn shown(Invitation { name, contact, groups, .. }: Invitation) -> Answer {
    with(&Shown { name, contact, groups })
}
