//! The part of accounts and hosts in the [chores](crate::chores) of operators.

mod announcements;
mod purge;
mod reports;
mod trace;
mod watch;

use super::User;
use super::account;
use super::iq::{Answer, Reply, Request, in_turn};
use crate::chores::{self, Order};
use crate::protocol::Internal;
use crate::seldom::Empty;
use serde::Serialize;
use stentor_engine::Effects;
use stentor_xmpp::{BareJid, Condition, StanzaError};
use watch::Watch;

/// What a user remembers for operators. It is only in memory.
#[derive(Debug, Default)]
pub(crate) struct Chores {
    watches: Vec<Watch>,
    /// An hour since 1970, and the number of reports that the account has filed in it.
    filed: (u64, u32),
}

impl Empty for Chores {
    const EMPTY: &'static Self = &Self { watches: Vec::new(), filed: (0, 0) };
}

impl Chores {
    /// True if nothing would be lost with the user.
    pub(crate) fn is_idle(&self) -> bool {
        self.watches.is_empty()
    }
}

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
        (Order::Trace(order), false) => trace::describe(user, request.now, order, effects),
        (Order::Invitations { .. }, false) => with(&user.expected_contacts(request.now)),
        (Order::Revoke(ids), false) => with(&user.revoke_expected(request.now, &ids, effects)),
        (Order::Invitations { contact, after, limit }, true) => {
            account::list_invitations(request.now, contact, after, limit)
        }
        (Order::Revoke(ids), true) => account::revoke_invitations(ids),
        (Order::Dismiss(ids), true) => reports::dismiss(&ids),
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
