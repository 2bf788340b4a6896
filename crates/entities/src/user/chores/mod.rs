//! The part of accounts and hosts in the [chores](crate::chores) of operators.

mod announcements;
mod purge;

pub(super) use announcements::welcome;

use super::iq::{Answer, Reply, Request, in_turn};
use super::{User, account};
use crate::chores::{self, Order};
use crate::protocol::Internal;
use serde::Serialize;
use stentor_engine::Effects;
use stentor_xmpp::{BareJid, Condition, StanzaError};

/// Answers an order. Orders take turns, since most read records before they change them.
pub(crate) fn answer(_: &mut User, _: &Request<'_>, _: &mut Effects) -> Answer {
    in_turn(carry_out)
}

fn carry_out(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    let is_host = user.jid.local().is_none();
    match (Order::within(request.stanza).ok_or(Condition::FeatureNotImplemented)?, is_host) {
        (Order::Announce(announcement), false) => announcements::take(user, announcement),
        (Order::Purge(order), false) => purge::remove(order),
        (Order::Withhold { since, is_dry }, false) => {
            with(&user.withhold(request.now, since, is_dry, effects))
        }
        (Order::Invitations { .. }, false) => with(&user.expected_contacts(request.now)),
        (Order::Revoke(ids), false) => with(&user.revoke_expected(request.now, &ids, effects)),
        (Order::Invitations { contact, after, limit }, true) => {
            account::list_invitations(request.now.unix, contact, after, limit)
        }
        (Order::Revoke(ids), true) => account::revoke_invitations(ids),
        _ => Err(Condition::NotAllowed.into()),
    }
}

/// The answer with this content.
pub(super) fn with(value: &impl Serialize) -> Answer {
    Ok(Reply::With(chores::answer(value)))
}

/// An address in an order.
fn address(text: &str) -> Result<BareJid, StanzaError> {
    BareJid::parse(text).map_err(|_| Condition::JidMalformed.into())
}
