//! XEP-0379 Pre-Authenticated Roster Subscription, version 0.3.3: a person whom a user has invited becomes a contact
//! without a question. The person's request has the token from the invitation link. Each token works once.

use super::rfc_6121_subscription::SubscriptionType;
use crate::chores::{Invitations, Invited, invitation_id};
use crate::seldom::{Empty, Seldom};
use crate::stanza::answer::Decided;
use crate::user::User;
use crate::user::collection::STATE;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Reply, Request};
use crate::{limit, stored};
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, Now};
use stentor_xmpp::{BareJid, Condition, Stanza, ns};
use subtle::ConstantTimeEq;

pub(crate) const FEATURE: Feature = Feature {
    requests: &[(Asked::Operator, ns::PARS, expect)],
    records: &[(EXPECTED, |user, record| *user.expected = Expected::recover(record))],
    on_removed: |user, _, _| user.expected = Seldom::default(),
    ..Feature::named("XEP-0379", "Pre-Authenticated Roster Subscription", "0.3.3")
};

/// The name of the record of all tokens, in the collection `state`.
const EXPECTED: &str = "expected contacts";
/// Tokens of one account that have not expired.
const TOKENS_MAX: usize = 1_000;

/// Tokens that an account has given out, each with its expiry time.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Expected {
    v: u8,
    tokens: Vec<(Box<str>, u64)>,
}

impl Empty for Expected {
    const EMPTY: &'static Self = &Self { v: 0, tokens: Vec::new() };
}

impl Expected {
    /// Restores the tokens from their record.
    fn recover(value: &[u8]) -> Self {
        stored::read(value).unwrap_or_default()
    }
}

/// Stores a token, after an operator has invited somebody in the account's name.
fn expect(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    let (token, ends) = (request.payload.attribute("token"), request.payload.attribute("ends"));
    let ends = ends.and_then(|ends| ends.parse().ok()).ok_or(Condition::BadRequest)?;
    let token = token.ok_or(Condition::BadRequest)?;
    if user.expect_contact(request.now, token, ends, effects).is_err() {
        // An operator can invite any number of people. The host knows whose contacts their new accounts become.
        let text = format!(
            "The limit of open invitations of an account is {TOKENS_MAX}. \
             If a further guest has an account already, you get a contact request."
        );
        user.tell_of_limit(&text, effects);
    }
    Ok(Reply::Done)
}

impl User {
    /// Makes a contact of anybody who uses this token before it expires.
    pub(crate) fn expect_contact(
        &mut self,
        now: Now,
        token: &str,
        ends: u64,
        effects: &mut Effects,
    ) -> Decided {
        let tokens = &mut self.expected.tokens;
        tokens.retain(|(_, ends)| *ends > now.unix);
        if tokens.len() >= TOKENS_MAX {
            return Err(limit::full("open invitations of an account", TOKENS_MAX));
        }
        tokens.push((token.into(), ends));
        self.record_expected(effects);
        Ok(())
    }

    /// The tokens that have not expired, as operators see them.
    pub(crate) fn expected_contacts(&self, now: Now) -> Invitations {
        let valid = self.expected.tokens.iter().filter(|(_, ends)| *ends > now.unix);
        let contact = Some(self.jid.to_string());
        let listed = |(token, ends): &(Box<str>, u64)| Invited {
            id: invitation_id(token),
            name: None,
            contact: contact.clone(),
            ends: *ends,
        };
        Invitations { entries: valid.map(listed).collect(), next: None }
    }

    /// Forgets the tokens with these ids, and returns them.
    pub(crate) fn revoke_expected(&mut self, now: Now, ids: &[String], effects: &mut Effects) -> Invitations {
        let mut revoked = self.expected_contacts(now);
        revoked.entries.retain(|invited| ids.contains(&invited.id));
        if !revoked.entries.is_empty() {
            self.expected.tokens.retain(|(token, _)| !ids.contains(&invitation_id(token)));
            self.record_expected(effects);
        }
        revoked
    }

    fn record_expected(&mut self, effects: &mut Effects) {
        self.expected.v = 1;
        effects.put(STATE, EXPECTED, stored::write(&*self.expected));
    }

    /// True if a subscription request has one of the account's tokens. This uses up the token. A request with an
    /// unknown token is treated as if it had none (4.1).
    pub(super) fn use_token(&mut self, now: Now, request: &Stanza, effects: &mut Effects) -> bool {
        if self.expected.tokens.is_empty() {
            return false;
        }
        let Some(preauth) = request.child("preauth", ns::PARS) else { return false };
        let token = preauth.attribute("token").unwrap_or_default();
        let is_it = |known: &str| known.as_bytes().ct_eq(token.as_bytes()).into();
        let at = self.expected.tokens.iter().position(|(known, ends)| is_it(known) && *ends > now.unix);
        if let Some(at) = at {
            self.expected.tokens.remove(at);
            self.record_expected(effects);
        }
        at.is_some()
    }

    /// 3.5: the account also asks for the contact's presence.
    pub(super) fn subscribe_back(&mut self, now: Now, contact: &BareJid, effects: &mut Effects) {
        let item = self.roster.own(contact);
        let change = item.subscription.outbound(SubscriptionType::Subscribe);
        if change.route {
            self.write_to(now, contact, SubscriptionType::Subscribe, effects);
        }
        self.move_to(now, item, change.subscription, change.push, effects);
    }
}
