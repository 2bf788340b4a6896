//! XEP-0379 Pre-Authenticated Roster Subscription, version 0.3.3: a person whom a user has invited becomes a contact
//! without manual approval. The person's request has the token from the invitation link. Each token works once.

use super::rfc_6121_subscription::SubscriptionType;
use super::subscribing::SubscriptionActor;
use crate::user::User;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, Now};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::account_model::invitations::invitation_id;
use stentor_entity_core::admin_tasks::{InvitationPage, InvitationSummary};
use stentor_entity_core::stanza::limit;
use stentor_entity_core::stanza::response::StanzaResult;
use stentor_entity_core::state::lazy_box::{ConstEmpty, LazyBox};
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, ns};
use subtle::ConstantTimeEq;

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    requests: &[(IqTarget::Operator, ns::PARS, handle_add_token)],
    records: &[(TOKENS_RECORD, |user, record| *user.preauth_tokens = PreauthTokens::recover(record))],
    on_removed: |user, _, _| user.preauth_tokens = LazyBox::default(),
    ..ProtocolFeature::named("XEP-0379", "Pre-Authenticated Roster Subscription", "0.3.3")
};

/// The name of the record of all tokens, in the collection `state`.
const TOKENS_RECORD: &str = "expected contacts";
/// The maximum number of unexpired tokens of one account.
const TOKENS_MAX: usize = 1_000;

/// Tokens that an account has given out, each with its expiry time.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct PreauthTokens {
    v: u8,
    tokens: Vec<(Box<str>, u64)>,
}

impl ConstEmpty for PreauthTokens {
    const EMPTY: &'static Self = &Self { v: 0, tokens: Vec::new() };
}

impl PreauthTokens {
    /// Restores the tokens from their record.
    fn recover(value: &[u8]) -> Self {
        stored::decode(value).unwrap_or_default()
    }
}

/// Stores a token, after an operator has invited somebody in the account's name.
fn handle_add_token(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    let token = request.payload.attribute("token");
    let ends = request.payload.attribute("ends");
    let ends = ends.and_then(|ends| ends.parse().ok()).ok_or(StanzaCondition::BadRequest)?;
    let token = token.ok_or(StanzaCondition::BadRequest)?;
    if user.add_preauth_token(request.now, token, ends, effects).is_err() {
        // An operator can invite any number of people. The host knows whose contacts their new accounts become.
        let text = format!(
            "An account can have at most {TOKENS_MAX} open invitations. If someone else that you invite already has \
             an account, you will get a contact request to approve."
        );
        user.notify_limit(&text, effects);
    }
    Ok(HandlerResponse::Empty)
}

impl User {
    /// Makes a contact of anybody who uses this token before it expires.
    pub(crate) fn add_preauth_token(
        &mut self,
        now: Now,
        token: &str,
        ends: u64,
        effects: &mut Effects,
    ) -> StanzaResult {
        let expiry_time = self.hosts.expiry_time(now.unix);
        let tokens = &mut self.preauth_tokens.tokens;
        tokens.retain(|(_, ends)| *ends > expiry_time);
        if tokens.len() >= TOKENS_MAX {
            return Err(limit::quota("open invitations of an account", TOKENS_MAX));
        }
        tokens.push((token.into(), ends));
        self.store_preauth_tokens(effects);
        Ok(())
    }

    /// The tokens that have not expired, as operators see them.
    pub(crate) fn list_preauth_tokens(&self, now: Now) -> InvitationPage {
        let valid = self.preauth_tokens.tokens.iter().filter(|(_, ends)| *ends > now.unix);
        let contact = Some(self.jid.to_string());
        let listed = |(token, ends): &(Box<str>, u64)| InvitationSummary {
            id: invitation_id(token),
            contact: contact.clone(),
            ends: *ends,
            ..InvitationSummary::default()
        };
        InvitationPage { entries: valid.map(listed).collect(), next: None }
    }

    /// Forgets the tokens with these ids, and returns them.
    pub(crate) fn revoke_preauth_tokens(
        &mut self,
        now: Now,
        ids: &[String],
        effects: &mut Effects,
    ) -> InvitationPage {
        let mut revoked = self.list_preauth_tokens(now);
        revoked.entries.retain(|invited| ids.contains(&invited.id));
        if !revoked.entries.is_empty() {
            self.preauth_tokens.tokens.retain(|(token, _)| !ids.contains(&invitation_id(token)));
            self.store_preauth_tokens(effects);
        }
        revoked
    }

    /// Forgets all tokens. One that seems to have expired would be valid again after the clock is set back.
    pub(crate) fn revoke_all_preauth_tokens(&mut self, effects: &mut Effects) {
        if !self.preauth_tokens.tokens.is_empty() {
            self.preauth_tokens.tokens.clear();
            self.store_preauth_tokens(effects);
        }
    }

    fn store_preauth_tokens(&mut self, effects: &mut Effects) {
        self.preauth_tokens.v = 1;
        effects.put(STATE, TOKENS_RECORD, stored::encode(&*self.preauth_tokens));
    }

    /// True if a subscription request has one of the account's tokens. This uses up the token. A request with an
    /// unknown token is treated as if it had none (4.1).
    pub(super) fn use_token(&mut self, now: Now, request: &Stanza, effects: &mut Effects) -> bool {
        if self.preauth_tokens.tokens.is_empty() {
            return false;
        }
        let Some(preauth) = request.child("preauth", ns::PARS) else { return false };
        let token = preauth.attribute("token").unwrap_or_default();
        let is_match = |known: &str| known.as_bytes().ct_eq(token.as_bytes()).into();
        let at =
            self.preauth_tokens.tokens.iter().position(|(known, ends)| is_match(known) && *ends > now.unix);
        if let Some(at) = at {
            self.preauth_tokens.tokens.remove(at);
            self.store_preauth_tokens(effects);
            self.report_used_invitation(now, token, effects);
        }
        at.is_some()
    }

    /// 3.5: the account also asks for the contact's presence.
    pub(super) fn subscribe_back(&mut self, now: Now, contact: &BareJid, effects: &mut Effects) {
        let item = self.roster.own_item(contact);
        let change = item.subscription.outbound(SubscriptionType::Subscribe);
        if change.route {
            self.send_subscription_to(now, contact, SubscriptionType::Subscribe, effects);
        }
        self.set_subscription(
            now,
            item,
            change.subscription,
            change.push,
            SubscriptionActor::Account,
            effects,
        );
    }
}
