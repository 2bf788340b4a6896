//! SASL on a stream (RFC 6120 6): the XML elements around an exchange of `stentor-auth`. Section numbers without a
//! specification are those of RFC 6120.

use std::mem;
use std::sync::Arc;

use stentor_auth::{
    AuthBackendError, CredentialLookup, LoginRefusal, Mechanism, MechanismOffer, PasswordVerdict,
    ProviderVerdict, SaslExchange, SaslFailure, SaslStep, ServerNonce, TokenProof, TokenVerdict, payload,
};
use stentor_xml::{RawElement, XmlLimits};
use stentor_xmpp::{
    BareJid, InvalidStanzaError, IqType, Stanza, StanzaCondition, StanzaError, StreamCondition, StreamError,
    ns,
};

use crate::action::{ClientStreamAction, PostponeReason};
use crate::binding::BindingStage;
use crate::features::is_name_of;
use crate::settings::VirtualHost;
use crate::stage::{ClientSecurity, ClientStage, ClientStreamContext, ClientTransition};
use crate::xep_0388::{self, InlineRequests};
use crate::xep_0484::TokenLookup;

/// The stage of a client that may authenticate.
#[derive(Debug)]
pub(crate) struct AuthenticationStage {
    host: Arc<VirtualHost>,
    offer: MechanismOffer,
    state: AuthenticationState,
    /// The account in the exchange, once the client has named it.
    account: Option<BareJid>,
    /// The account in the stream's header.
    header_account: Option<BareJid>,
    /// The other requests of the client, in an exchange by XEP-0388.
    inline: Option<Box<InlineRequests>>,
    /// True if the client has presented the token of an invitation (XEP-0445).
    is_invited: bool,
    failures: u8,
}

/// The next step of the exchange.
#[derive(Debug)]
enum AuthenticationState {
    /// The client sends `<auth/>`.
    Idle,
    /// The client sends `<response/>`.
    AwaitingClient(SaslExchange),
    /// The caller responds to an action.
    AwaitingCaller(SaslExchange),
    /// The caller looks up a client that says it has a token.
    AwaitingToken(TokenProof),
    /// The caller responds to a registration, or to a request for its form.
    Register { is_form: bool, is_invitation: bool },
}

impl AuthenticationStage {
    pub(crate) fn new(
        host: Arc<VirtualHost>,
        offer: MechanismOffer,
        header_account: Option<BareJid>,
    ) -> Self {
        Self {
            host,
            offer,
            state: AuthenticationState::Idle,
            account: None,
            header_account,
            inline: None,
            is_invited: false,
            failures: 0,
        }
    }

    /// The limits of the client's elements in this stage.
    pub(crate) fn limits(&self, context: &ClientStreamContext) -> XmlLimits {
        self.host.login_limits(context.settings.unbound_limits)
    }

    pub(crate) fn is_waiting(&self) -> bool {
        matches!(
            self.state,
            AuthenticationState::AwaitingCaller(_)
                | AuthenticationState::AwaitingToken(_)
                | AuthenticationState::Register { .. }
        )
    }

    pub(crate) fn on_element(
        &mut self,
        element: &RawElement<'_>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        let has_child = |name, namespace| element.child(name, namespace).is_some();
        if element.is("iq", ns::CLIENT)
            && (has_child("query", ns::REGISTER) || has_child("preauth", ns::PARS))
        {
            return self.register(element, context, out);
        }
        let is_sasl2 = element.namespace() == ns::SASL2 && self.host.sasl2;
        if element.namespace() != ns::SASL && !is_sasl2 {
            return context.on_unexpected_element(element, out);
        }
        let state = mem::replace(&mut self.state, AuthenticationState::Idle);
        let is_start = element.name() == if is_sasl2 { "authenticate" } else { "auth" };
        if is_start || matches!(state, AuthenticationState::Idle) {
            self.inline = is_sasl2.then(Box::default);
        }
        let step = match (element.name(), state) {
            // 6.4.2: the exchange in progress is dropped. It may have caused a look-up, so it counts as a failure.
            (_, state @ (AuthenticationState::Idle | AuthenticationState::AwaitingClient(_))) if is_start => {
                if matches!(state, AuthenticationState::AwaitingClient(_)) {
                    self.account = None;
                    self.count_failure(context)?;
                }
                if is_sasl2 && element.attribute("mechanism").is_some_and(|name| name.starts_with("HT-")) {
                    return match self.start_token_auth(element, context) {
                        Ok(()) => Ok(None),
                        Err(refusal) => self.fail(refusal, context, out),
                    };
                }
                if is_sasl2 { self.start_sasl2(element, context) } else { self.start_sasl(element, context) }
            }
            ("response", AuthenticationState::AwaitingClient(mut exchange)) => {
                match text(element).and_then(|encoded| payload::decode_response(&encoded)) {
                    Ok(message) => Ok((exchange.on_response(&message), exchange)),
                    Err(failure) => Err(failure),
                }
            }
            // 6.4.4: `<abort/>` gets a response even if there is no exchange.
            ("abort", _) => Err(SaslFailure::Aborted),
            // 6.5.8: also for an element out of order. The exchange in progress is dropped.
            ("auth" | "authenticate" | "response", _) => Err(SaslFailure::MalformedRequest),
            _ => return Err(StreamCondition::UnsupportedStanzaType.into()),
        };
        match step {
            Ok((step, exchange)) => self.handle_step(step, exchange, context, out),
            Err(failure) => self.fail(failure, context, out),
        }
    }

    /// Begins an exchange by XEP-0388 2.3.
    fn start_sasl2(
        &mut self,
        element: &RawElement<'_>,
        context: &mut ClientStreamContext,
    ) -> Result<(SaslStep, SaslExchange), SaslFailure> {
        let mechanism = element.attribute("mechanism").ok_or(SaslFailure::InvalidMechanism)?;
        let nonce = ServerNonce::from_random(context.random());
        let mut exchange = SaslExchange::start(&self.offer, &mechanism, nonce, &context.settings.secret)?;
        let (inline, response) = InlineRequests::parse(element)?;
        self.inline = Some(Box::new(inline));
        Ok((exchange.on_initial_response(response.as_deref()), exchange))
    }

    /// Begins an authentication by token (XEP-0484 3.4).
    fn start_token_auth(
        &mut self,
        element: &RawElement<'_>,
        context: &mut ClientStreamContext,
    ) -> Result<(), LoginRefusal> {
        let mechanism = element.attribute("mechanism").unwrap_or_default();
        let (inline, response) = InlineRequests::parse(element)?;
        let proof = self.offer.token_proof(&mechanism, &response.unwrap_or_default())?;
        if inline.token_request.fast.is_none() {
            return Err(SaslFailure::MalformedRequest.into());
        }
        let id = inline.client.as_ref().ok_or(SaslFailure::MalformedRequest)?.id.clone();
        let account = proof.identity().clone();
        self.account = Some(account.clone());
        self.inline = Some(Box::new(inline));
        context.action = Some(ClientStreamAction::NeedClient { account, id });
        self.state = AuthenticationState::AwaitingToken(proof);
        Ok(())
    }

    /// Handles the caller's response to [`ClientStreamAction::NeedClient`].
    pub(crate) fn on_client_lookup(
        &mut self,
        found: Result<Option<TokenLookup>, AuthBackendError>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        let proof = match mem::replace(&mut self.state, AuthenticationState::Idle) {
            AuthenticationState::AwaitingToken(proof) => proof,
            state => {
                self.state = state;
                return Ok(None);
            }
        };
        let Ok(found) = found else { return self.end_temporarily(PostponeReason::ServerError, context) };
        let login = self.inline.as_ref().and_then(|inline| inline.client.as_ref());
        let verdict = found.zip(login).map(|(found, login)| found.check(&proof, &login.id, context));
        match verdict {
            Some(TokenVerdict::Valid { .. }) if self.is_other_account(proof.identity()) => {
                self.fail(SaslFailure::InvalidAuthzid, context, out)
            }
            Some(TokenVerdict::Valid { number, server_proof, needs_renewal }) => {
                let mut inline = self.inline.take().unwrap_or_default();
                inline.data = Some(xep_0388::encode(&server_proof));
                if let Some(client) = &mut inline.client {
                    client.used = Some((number.into(), inline.token_request.fast.unwrap_or(false)));
                }
                let old = needs_renewal.then(|| proof.mechanism());
                Ok(Some(self.succeed(proof.identity().clone(), proof.mechanism(), inline, old, context)))
            }
            Some(TokenVerdict::Expired) => self.fail(SaslFailure::CredentialsExpired, context, out),
            Some(TokenVerdict::Invalid) | None => self.fail(LoginRefusal::InvalidToken, context, out),
        }
    }

    /// XEP-0388 2.6.1: completes the authentication. The response to the client waits for its inline requests. `old` is
    /// the mechanism of a token that must be renewed.
    fn succeed(
        &self,
        account: BareJid,
        mechanism: Mechanism,
        mut inline: Box<InlineRequests>,
        old: Option<Mechanism>,
        context: &mut ClientStreamContext,
    ) -> ClientStage {
        if let Some(client) = &mut inline.client {
            client.resource = xep_0388::resource(&account, &client.id, context);
            // A token would stay valid after the certificate has been revoked.
            if mechanism != Mechanism::External {
                client.grant(inline.token_request.next_token_mechanism(&self.offer, old), context);
            }
        }
        context.action = Some(ClientStreamAction::Authenticated { account: account.clone(), mechanism });
        ClientStage::Binding(Box::new(BindingStage::inline(Arc::clone(&self.host), account, inline)))
    }

    /// Begins an exchange by `<auth/>` (6.4.2).
    fn start_sasl(
        &mut self,
        element: &RawElement<'_>,
        context: &mut ClientStreamContext,
    ) -> Result<(SaslStep, SaslExchange), SaslFailure> {
        let mechanism = element.attribute("mechanism").ok_or(SaslFailure::InvalidMechanism)?;
        let nonce = ServerNonce::from_random(context.random());
        let mut exchange = SaslExchange::start(&self.offer, &mechanism, nonce, &context.settings.secret)?;
        let response = payload::decode_initial(&text(element)?)?;
        Ok((exchange.on_initial_response(response.as_deref()), exchange))
    }

    pub(crate) fn on_credentials(
        &mut self,
        lookup: Result<CredentialLookup, AuthBackendError>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        self.continue_exchange(|exchange| exchange.on_credentials(lookup), context, out)
    }

    pub(crate) fn on_password_verdict(
        &mut self,
        verdict: PasswordVerdict,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        self.continue_exchange(|exchange| exchange.on_password_verdict(verdict), context, out)
    }

    pub(crate) fn on_provider_verdict(
        &mut self,
        verdict: ProviderVerdict,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        self.continue_exchange(|exchange| exchange.on_provider_verdict(verdict), context, out)
    }

    /// Handles the caller's response. An unexpected response is ignored.
    fn continue_exchange(
        &mut self,
        advance: impl FnOnce(&mut SaslExchange) -> SaslStep,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        match mem::replace(&mut self.state, AuthenticationState::Idle) {
            AuthenticationState::AwaitingCaller(mut exchange) => {
                let step = advance(&mut exchange);
                self.handle_step(step, exchange, context, out)
            }
            state => {
                self.state = state;
                Ok(None)
            }
        }
    }

    /// Handles a request to register (XEP-0077 3.1).
    fn register(
        &mut self,
        element: &RawElement<'_>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        match Stanza::from_raw(element, ns::CLIENT) {
            // XEP-0077 3.1: a host without registration responds with an error, and the stream continues.
            Ok(request) if !self.may_register(&request) => {
                let text = "Registration needs an invitation. Ask the administrator for one.";
                let error = StanzaError::from(StanzaCondition::ServiceUnavailable);
                let error = if self.host.invitations { error.with_text(text) } else { error };
                if let Some(mut response) = request.error_reply(error) {
                    response.set_to(None);
                    context.framing.write_stanza(&response, out);
                }
            }
            Ok(request) if matches!(request.iq_type(), IqType::Get | IqType::Set) => {
                let host = self.host.domain.clone();
                let is_form = request.iq_type() == IqType::Get;
                let is_invitation = request.has_child("preauth", ns::PARS);
                context.action = Some(ClientStreamAction::Register { host, request: Box::new(request) });
                self.state = AuthenticationState::Register { is_form, is_invitation };
            }
            Ok(_) | Err(InvalidStanzaError::Drop) => {}
            Err(InvalidStanzaError::Stanza(response)) => context.framing.write_stanza(&response, out),
            Err(InvalidStanzaError::Stream(error)) => return Err(error),
        }
        context.count_rejection()
    }

    fn may_register(&self, request: &Stanza) -> bool {
        match request.has_child("preauth", ns::PARS) {
            true => self.host.invitations,
            // The stream offers `<register/>`. slixmpp then requests the form, and does not continue after an error.
            false if request.iq_type() == IqType::Get => self.host.registration || self.host.invitations,
            false => self.host.registration || self.is_invited,
        }
    }

    /// Handles the caller's response to a registration request.
    pub(crate) fn on_registration_response(
        &mut self,
        response: &Stanza,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) {
        let AuthenticationState::Register { is_form, is_invitation } = self.state else { return };
        self.state = AuthenticationState::Idle;
        match response.iq_type() {
            IqType::Result if is_invitation => self.is_invited = true,
            IqType::Result if !is_form => {
                // An invitation is good for one account.
                self.is_invited = false;
                context.reset_rejections();
            }
            _ => {}
        }
        context.framing.write_stanza(response, out);
    }

    fn handle_step(
        &mut self,
        step: SaslStep,
        exchange: SaslExchange,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        match step {
            SaslStep::Challenge(data) => {
                let namespace = if self.inline.is_some() { ns::SASL2 } else { ns::SASL };
                write("challenge", namespace, &payload::encode_challenge(&data), context, out);
                self.state = AuthenticationState::AwaitingClient(exchange);
            }
            SaslStep::NeedCredentials { identity } => {
                self.account = Some(identity.clone());
                context.action = Some(ClientStreamAction::NeedCredentials { account: identity });
                self.state = AuthenticationState::AwaitingCaller(exchange);
            }
            SaslStep::Verify(check) => {
                context.action = Some(ClientStreamAction::Verify(check));
                self.state = AuthenticationState::AwaitingCaller(exchange);
            }
            SaslStep::CheckWithProvider(login) => {
                self.account.clone_from(&login.account);
                context.action = Some(ClientStreamAction::CheckWithProvider(Box::new(login)));
                self.state = AuthenticationState::AwaitingCaller(exchange);
            }
            // XEP-0388 2.3: "If the stream's from attribute does not match ... the server MUST fail the
            // authentication".
            SaslStep::Success { identity, .. }
                if self.inline.is_some() && self.is_other_account(&identity) =>
            {
                return self.fail(SaslFailure::InvalidAuthzid, context, out);
            }
            SaslStep::Success { identity, data } if self.inline.is_some() => {
                let mut inline = self.inline.take().unwrap_or_default();
                inline.data = data.as_deref().map(xep_0388::encode);
                return Ok(Some(self.succeed(identity, exchange.mechanism(), inline, None, context)));
            }
            SaslStep::Success { identity, data } => {
                let data = data.as_deref().map(payload::encode_success).unwrap_or_default();
                write("success", ns::SASL, &data, context, out);
                let mechanism = exchange.mechanism();
                context.action =
                    Some(ClientStreamAction::Authenticated { account: identity.clone(), mechanism });
                let security =
                    ClientSecurity::Authenticated { host: Arc::clone(&self.host), account: identity };
                return Ok(Some(ClientStage::Header(security)));
            }
            SaslStep::Failure(refusal) => return self.fail(refusal, context, out),
        }
        Ok(None)
    }

    /// Postpones the exchange in progress at the caller's request. Without one, nothing happens.
    pub(crate) fn postpone(
        &mut self,
        reason: PostponeReason,
        context: &mut ClientStreamContext,
    ) -> ClientTransition {
        match self.state {
            AuthenticationState::AwaitingClient(_)
            | AuthenticationState::AwaitingCaller(_)
            | AuthenticationState::AwaitingToken(_) => self.end_temporarily(reason, context),
            AuthenticationState::Idle | AuthenticationState::Register { .. } => Ok(None),
        }
    }

    /// Ends the stream instead of sending `<temporary-auth-failure/>` (6.5.11). Apps take any SASL failure for a wrong
    /// password, and Monal then disables the account.
    fn end_temporarily(
        &mut self,
        reason: PostponeReason,
        context: &mut ClientStreamContext,
    ) -> ClientTransition {
        self.state = AuthenticationState::Idle;
        let account = self.account.take();
        let refusal = match reason {
            PostponeReason::ServerError => SaslFailure::TemporaryAuthFailure.into(),
            PostponeReason::TooManyFailures => LoginRefusal::TooManyFailures,
        };
        context.action = Some(ClientStreamAction::AuthenticationFailed { account, refusal });
        Err(reason.into())
    }

    fn is_other_account(&self, identity: &BareJid) -> bool {
        self.header_account.as_ref().is_some_and(|header_account| !is_name_of(header_account, identity))
    }

    /// Reports a failed authentication to the client and to the caller (6.4.5).
    fn fail(
        &mut self,
        refusal: impl Into<LoginRefusal>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        let refusal = refusal.into();
        let failure = refusal.condition();
        if failure == SaslFailure::TemporaryAuthFailure {
            return self.end_temporarily(PostponeReason::ServerError, context);
        }
        self.state = AuthenticationState::Idle;
        let is_sasl2 = self.inline.is_some();
        self.inline = None;
        context.write(out, |out| {
            if is_sasl2 { xep_0388::write_failure(failure, out) } else { failure.write_to(out) }
        });
        let account = self.account.take().or_else(|| refusal.account().cloned());
        let is_about_mechanism = refusal.is_about_mechanism();
        context.action = Some(ClientStreamAction::AuthenticationFailed { account, refusal });
        // A client may try each offered mechanism in turn, and there are more of them than 6.4.5 allows retries.
        if is_about_mechanism {
            return context.count_rejection();
        }
        self.count_failure(context)?;
        Ok(None)
    }

    /// Counts a failed authentication. Returns a stream error if there were too many (6.4.5).
    fn count_failure(&mut self, context: &ClientStreamContext) -> Result<(), StreamError> {
        self.failures = self.failures.saturating_add(1);
        if self.failures >= context.settings.authentications_max {
            let text = "Too many failed authentications.";
            return Err(StreamError::new(StreamCondition::PolicyViolation).with_text(text));
        }
        Ok(())
    }
}

/// The text of an element without child elements.
fn text(element: &RawElement<'_>) -> Result<String, SaslFailure> {
    if element.children().next().is_some() {
        return Err(SaslFailure::MalformedRequest);
    }
    // Only references, CDATA and line ends differ from their written form. Base64 has none of them.
    let written = element.content();
    Ok(if written.contains(['&', '<', '\r']) { element.to_element().text() } else { written.to_owned() })
}

fn write(name: &str, namespace: &str, data: &str, context: &ClientStreamContext, out: &mut Vec<u8>) {
    context.write(out, |out| {
        for part in ["<", name, " xmlns='", namespace, "'>", data, "</", name, ">"] {
            out.push_str(part);
        }
    });
}
