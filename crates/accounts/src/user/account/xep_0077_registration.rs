//! XEP-0077 In-Band Registration, version 2.4: changing the password and removing the account, by the account's own
//! client. An account is created before authentication, so the stream handles that. There are no data forms (4),
//! since only username and password are needed. Errors have no numbers (9), because XEP-0086, which defines them, is
//! deprecated.

use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use crate::user::{User, UserContinuation};
use bytes::Bytes;
use stentor_engine::{Effects, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{AdmitLogin, CreateReset};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{FullJid, IqType, Stanza, StanzaCondition, ns};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::REGISTER],
    requests: &[
        // The specification says `to` is the server; clients also leave it out.
        (IqTarget::OwnAccount, ns::REGISTER, User::handle_registration),
        (IqTarget::Server, ns::REGISTER, User::handle_registration),
        (IqTarget::Operator, CreateReset::NAMESPACE, super::password_reset::handle_request),
        (IqTarget::Operator, AdmitLogin::NAMESPACE, super::external::handle_request),
    ],
    ..ProtocolFeature::named("XEP-0077", "In-Band Registration", "2.4")
};

/// The instructions for a user who is registered already.
const INSTRUCTIONS: &str =
    "You have an account. To change its password, give your username and the new password.";

/// The maximum number of password changes of one account that may be in flight.
const CHANGES_MAX: usize = 4;

/// A change of password that waits for its keys. They are derived elsewhere.
#[derive(Debug)]
pub(crate) struct PasswordChange {
    /// The requesting client. It keeps its session.
    requester: FullJid,
    request: Stanza,
}

impl User {
    /// Handles a request for the registration (3.1), or a change to it.
    fn handle_registration(&mut self, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
        let index = match request.origin.client() {
            Some(index) if request.to_domain == self.jid.domain() => index,
            // Users of other servers have no account here.
            _ => return Err(StanzaCondition::ServiceUnavailable.into()),
        };
        if request.kind == IqType::Set {
            return self.change_registration(index, request, effects);
        }
        let query = ElementBuilder::new("query", ns::REGISTER).open("registered", ns::REGISTER).close();
        let query = query.open("instructions", ns::REGISTER).text(INSTRUCTIONS).close();
        let query = query.open("username", ns::REGISTER).text(self.jid.local().unwrap_or_default()).close();
        Ok(HandlerResponse::Payload(query.open("password", ns::REGISTER).close().build()))
    }

    /// Removes the account (3.2) or changes the password (3.3). Both handlers send their own response. For a removal,
    /// it is the last stanza on the stream. For a password change, it follows after the keys are derived.
    fn change_registration(
        &mut self,
        index: usize,
        request: &IqRequest<'_>,
        effects: &mut Effects,
    ) -> HandlerResult {
        self.ensure_no_provider()?;
        let payload = &request.payload;
        let is_removal = payload.child("remove", ns::REGISTER).is_some();
        if is_removal && payload.children().count() > 1 {
            // 3.2: `<remove/>` must be the only child.
            return Err(StanzaCondition::BadRequest.into());
        }
        if is_removal {
            return self.remove_for_client(request, effects);
        }
        self.change_password(index, request, effects)
    }

    fn change_password(
        &mut self,
        index: usize,
        request: &IqRequest<'_>,
        effects: &mut Effects,
    ) -> HandlerResult {
        let text = |name| request.payload.child(name, ns::REGISTER).map(|field| field.text());
        let (Some(username), Some(password)) = (text("username"), text("password")) else {
            return Err(StanzaCondition::BadRequest.into());
        };
        // 3.3: users can only change their own password.
        if stentor_xmpp::prepare_localpart(&username).ok().as_deref() != self.jid.local() {
            return Err(StanzaCondition::Forbidden.into());
        }
        if password.is_empty() || stentor_xmpp::prepare_password(&password).is_err() {
            return Err(StanzaCondition::NotAcceptable.into());
        }
        let is_change =
            |continuation: &UserContinuation| matches!(continuation, UserContinuation::Password(_));
        self.queries.check_limit(is_change, "concurrent password changes", CHANGES_MAX)?;
        if let Some(requester) = self.resources.get(index).map(|resource| resource.jid.clone()) {
            let change = Box::new(PasswordChange { requester, request: request.stanza.clone() });
            self.queries.derive_keys(UserContinuation::Password(change), password, effects);
        }
        Ok(HandlerResponse::Deferred)
    }

    /// Completes a password change with the derived keys, or with the reason why the password cannot be used.
    pub(crate) fn on_keys_derived(
        &mut self,
        now: Now,
        token: u64,
        keys: Result<Bytes, Box<str>>,
        effects: &mut Effects,
    ) {
        let Some(UserContinuation::Password(change)) = self.queries.complete(token) else { return };
        let PasswordChange { requester, request } = *change;
        let Some(index) = self.resources.iter().position(|resource| resource.jid == requester) else {
            return;
        };
        let credentials = match keys {
            Ok(credentials) => credentials,
            Err(why) => {
                let error = stentor_xmpp::StanzaError::from(StanzaCondition::NotAcceptable)
                    .with_text(why.into_string());
                return self.reject(index, &request, error, effects);
            }
        };
        self.reply(index, &request.result_reply(None), effects);
        self.set_credentials(now, credentials, Some(requester.resource()), effects);
    }
}
