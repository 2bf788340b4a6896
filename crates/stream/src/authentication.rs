//! SASL on a stream (RFC 6120 6): the XML elements around an exchange of `stentor-auth`. Section numbers without a
//! specification are those of RFC 6120.

use std::mem;
use std::sync::Arc;

use stentor_auth::{
    Exchange, Fault, Found, Mechanism, Offer, PlainVerdict, ProviderVerdict, SaslFailure, ServerNonce, Step,
    TokenProof, TokenVerdict, payload,
};
use stentor_xml::{Limits, RawElement};
use stentor_xmpp::{
    BareJid, Condition, IqType, Stanza, StanzaError, StanzaFault, StreamCondition, StreamError, ns,
};

use crate::action::{Action, Postponed};
use crate::binding::Binding;
use crate::features::is_name_of;
use crate::settings::Host;
use crate::stage::{Layer, Next, Shared, Stage};
use crate::xep_0388::{self, Inline};
use crate::xep_0484::FoundClient;

/// The stage of a client that may authenticate.
#[derive(Debug)]
pub(crate) struct Authenticating {
    host: Arc<Host>,
    offer: Offer,
    turn: Turn,
    /// The account in the exchange, once the client has named it.
    account: Option<BareJid>,
    /// The account in the stream's header.
    named: Option<BareJid>,
    /// The other requests of the client, in an exchange by XEP-0388.
    inline: Option<Box<Inline>>,
    /// True if the client has shown the token of an invitation (XEP-0445).
    is_invited: bool,
    failures: u8,
}

/// The next step of the exchange.
#[derive(Debug)]
enum Turn {
    /// The client sends `<auth/>`.
    Idle,
    /// The client sends `<response/>`.
    Client(Exchange),
    /// The caller answers.
    Caller(Exchange),
    /// The caller looks up a client that says it has a token.
    Token(TokenProof),
    /// The caller answers a registration, or a request for its form.
    Register { is_form: bool, is_invitation: bool },
}

impl Authenticating {
    pub(crate) fn new(host: Arc<Host>, offer: Offer, named: Option<BareJid>) -> Self {
        Self {
            host,
            offer,
            turn: Turn::Idle,
            account: None,
            named,
            inline: None,
            is_invited: false,
            failures: 0,
        }
    }

    /// The limits of the client's elements in this stage.
    pub(crate) fn limits(&self, shared: &Shared) -> Limits {
        self.host.login_limits(shared.settings.unbound_limits)
    }

    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self.turn, Turn::Caller(_) | Turn::Token(_) | Turn::Register { .. })
    }

    pub(crate) fn element(
        &mut self,
        element: &RawElement<'_>,
        shared: &mut Shared,
        out: &mut Vec<u8>,
    ) -> Next {
        let is_asked = |name, namespace| element.child(name, namespace).is_some();
        if element.is("iq", ns::CLIENT) && (is_asked("query", ns::REGISTER) || is_asked("preauth", ns::PARS))
        {
            return self.register(element, shared, out);
        }
        let is_sasl2 = element.namespace() == ns::SASL2 && self.host.sasl2;
        if element.namespace() != ns::SASL && !is_sasl2 {
            return shared.unexpected(element, out);
        }
        let turn = mem::replace(&mut self.turn, Turn::Idle);
        let is_start = element.name() == if is_sasl2 { "authenticate" } else { "auth" };
        if is_start || matches!(turn, Turn::Idle) {
            self.inline = is_sasl2.then(Box::default);
        }
        let step = match (element.name(), turn) {
            // 6.4.2: the exchange under way is dropped. It may have caused a look-up, so it counts as a failure.
            (_, turn @ (Turn::Idle | Turn::Client(_))) if is_start => {
                if matches!(turn, Turn::Client(_)) {
                    self.account = None;
                    self.count_failure(shared)?;
                }
                if is_sasl2 && element.attribute("mechanism").is_some_and(|name| name.starts_with("HT-")) {
                    return match self.by_token(element, shared) {
                        Ok(()) => Ok(None),
                        Err(failure) => self.fail(failure, shared, out),
                    };
                }
                if is_sasl2 { self.authenticate(element, shared) } else { self.auth(element, shared) }
            }
            ("response", Turn::Client(mut exchange)) => {
                match text(element).and_then(|t| payload::decode_response(&t)) {
                    Ok(message) => Ok((exchange.response(&message), exchange)),
                    Err(failure) => Err(failure),
                }
            }
            // 6.4.4: `<abort/>` is answered even if there is no exchange.
            ("abort", _) => Err(SaslFailure::Aborted),
            // 6.5.8: also for an element out of turn. The exchange under way is dropped.
            ("auth" | "authenticate" | "response", _) => Err(SaslFailure::MalformedRequest),
            _ => return Err(StreamCondition::UnsupportedStanzaType.into()),
        };
        match step {
            Ok((step, exchange)) => self.step(step, exchange, shared, out),
            Err(failure) => self.fail(failure, shared, out),
        }
    }

    /// Begins an exchange by XEP-0388 2.3.
    fn authenticate(
        &mut self,
        element: &RawElement<'_>,
        shared: &mut Shared,
    ) -> Result<(Step, Exchange), SaslFailure> {
        let mechanism = element.attribute("mechanism").ok_or(SaslFailure::InvalidMechanism)?;
        let nonce = ServerNonce::from_random(shared.random());
        let mut exchange = Exchange::start(&self.offer, &mechanism, nonce, &shared.settings.secret)?;
        let (inline, response) = Inline::read(element)?;
        self.inline = Some(Box::new(inline));
        Ok((exchange.initial(response.as_deref()), exchange))
    }

    /// Begins an authentication by token (XEP-0484 3.4).
    fn by_token(&mut self, element: &RawElement<'_>, shared: &mut Shared) -> Result<(), SaslFailure> {
        let mechanism = element.attribute("mechanism").unwrap_or_default();
        let (inline, response) = Inline::read(element)?;
        let proof = self.offer.token_proof(&mechanism, &response.unwrap_or_default())?;
        let client = inline.client.as_ref().filter(|_| inline.wishes.fast.is_some());
        let id = client.ok_or(SaslFailure::MalformedRequest)?.id.clone();
        let account = proof.identity().clone();
        self.account = Some(account.clone());
        self.inline = Some(Box::new(inline));
        shared.action = Some(Action::NeedClient { account, id });
        self.turn = Turn::Token(proof);
        Ok(())
    }

    /// The caller's answer to [`Action::NeedClient`].
    pub(crate) fn client_found(
        &mut self,
        found: Result<Option<FoundClient>, Fault>,
        shared: &mut Shared,
        out: &mut Vec<u8>,
    ) -> Next {
        let proof = match mem::replace(&mut self.turn, Turn::Idle) {
            Turn::Token(proof) => proof,
            turn => {
                self.turn = turn;
                return Ok(None);
            }
        };
        let Ok(found) = found else { return self.put_off(Postponed::Fault, shared) };
        let login = self.inline.as_ref().and_then(|inline| inline.client.as_ref());
        let verdict = found.zip(login).map(|(found, login)| found.check(&proof, &login.id, shared));
        match verdict {
            Some(TokenVerdict::Good { .. }) if self.is_another(proof.identity()) => {
                self.fail(SaslFailure::InvalidAuthzid, shared, out)
            }
            Some(TokenVerdict::Good { number, answer, is_old }) => {
                let mut inline = self.inline.take().unwrap_or_default();
                inline.data = Some(xep_0388::encode(&answer));
                if let Some(client) = &mut inline.client {
                    client.used = Some((number.into(), inline.wishes.fast == Some(true)));
                }
                let old = Some(proof.mechanism()).filter(|_| is_old);
                Ok(Some(self.succeed(proof.identity().clone(), proof.mechanism(), inline, old, shared)))
            }
            Some(TokenVerdict::Expired) => self.fail(SaslFailure::CredentialsExpired, shared, out),
            Some(TokenVerdict::Wrong) | None => self.fail(SaslFailure::NotAuthorized, shared, out),
        }
    }

    /// XEP-0388 2.6.1: the answer to the client waits for its other requests. `old` is the mechanism of a token that
    /// must be renewed.
    fn succeed(
        &self,
        account: BareJid,
        mechanism: Mechanism,
        mut inline: Box<Inline>,
        old: Option<Mechanism>,
        shared: &mut Shared,
    ) -> Stage {
        if let Some(client) = &mut inline.client {
            client.resource = xep_0388::resource(&account, &client.id, shared);
            client.grant(inline.wishes.grants(&self.offer, old), shared);
        }
        shared.action = Some(Action::Authenticated { account: account.clone(), mechanism });
        Stage::Binding(Box::new(Binding::inline(Arc::clone(&self.host), account, inline)))
    }

    /// Begins an exchange by `<auth/>` (6.4.2).
    fn auth(
        &mut self,
        element: &RawElement<'_>,
        shared: &mut Shared,
    ) -> Result<(Step, Exchange), SaslFailure> {
        let mechanism = element.attribute("mechanism").ok_or(SaslFailure::InvalidMechanism)?;
        let nonce = ServerNonce::from_random(shared.random());
        let mut exchange = Exchange::start(&self.offer, &mechanism, nonce, &shared.settings.secret)?;
        let response = payload::decode_initial(&text(element)?)?;
        Ok((exchange.initial(response.as_deref()), exchange))
    }

    pub(crate) fn credentials(
        &mut self,
        found: Result<Found, Fault>,
        shared: &mut Shared,
        out: &mut Vec<u8>,
    ) -> Next {
        self.answer(|exchange| exchange.credentials(found), shared, out)
    }

    pub(crate) fn verified(&mut self, verdict: PlainVerdict, shared: &mut Shared, out: &mut Vec<u8>) -> Next {
        self.answer(|exchange| exchange.verified(verdict), shared, out)
    }

    pub(crate) fn provided(
        &mut self,
        verdict: ProviderVerdict,
        shared: &mut Shared,
        out: &mut Vec<u8>,
    ) -> Next {
        self.answer(|exchange| exchange.provided(verdict), shared, out)
    }

    /// Handles the caller's answer. An unexpected answer is ignored.
    fn answer(
        &mut self,
        answer: impl FnOnce(&mut Exchange) -> Step,
        shared: &mut Shared,
        out: &mut Vec<u8>,
    ) -> Next {
        match mem::replace(&mut self.turn, Turn::Idle) {
            Turn::Caller(mut exchange) => {
                let step = answer(&mut exchange);
                self.step(step, exchange, shared, out)
            }
            turn => {
                self.turn = turn;
                Ok(None)
            }
        }
    }

    /// Handles a request to register (XEP-0077 3.1).
    fn register(&mut self, element: &RawElement<'_>, shared: &mut Shared, out: &mut Vec<u8>) -> Next {
        match Stanza::from_raw(element, ns::CLIENT) {
            // XEP-0077 3.1: a host without registration answers with an error, and the stream continues.
            Ok(request) if !self.may_register(&request) => {
                let text = "An account is to be had by invitation alone.";
                let error = StanzaError::from(Condition::ServiceUnavailable);
                let error = if self.host.invitations { error.with_text(text) } else { error };
                if let Some(mut answer) = request.error_reply(error) {
                    answer.set_to(None);
                    shared.framing.stanza(&answer, out);
                }
            }
            Ok(request) if matches!(request.iq_type(), IqType::Get | IqType::Set) => {
                let (host, is_form) = (self.host.domain.clone(), request.iq_type() == IqType::Get);
                let is_invitation = request.has_child("preauth", ns::PARS);
                shared.action = Some(Action::Register { host, request: Box::new(request) });
                self.turn = Turn::Register { is_form, is_invitation };
            }
            Ok(_) | Err(StanzaFault::Drop) => {}
            Err(StanzaFault::Stanza(answer)) => shared.framing.stanza(&answer, out),
            Err(StanzaFault::Stream(error)) => return Err(error),
        }
        shared.refused()
    }

    fn may_register(&self, request: &Stanza) -> bool {
        match request.has_child("preauth", ns::PARS) {
            true => self.host.invitations,
            // The stream offers `<register/>`. slixmpp then asks for the form, and does not go on after an error.
            false if request.iq_type() == IqType::Get => self.host.registration || self.host.invitations,
            false => self.host.registration || self.is_invited,
        }
    }

    /// The caller's answer to a request to register.
    pub(crate) fn registered(&mut self, answer: &Stanza, shared: &mut Shared, out: &mut Vec<u8>) {
        let Turn::Register { is_form, is_invitation } = self.turn else { return };
        self.turn = Turn::Idle;
        match answer.iq_type() {
            IqType::Result if is_invitation => self.is_invited = true,
            IqType::Result if !is_form => {
                // An invitation is good for one account.
                self.is_invited = false;
                shared.forget_refusals();
            }
            _ => {}
        }
        shared.framing.stanza(answer, out);
    }

    fn step(&mut self, step: Step, exchange: Exchange, shared: &mut Shared, out: &mut Vec<u8>) -> Next {
        match step {
            Step::Challenge(data) => {
                let namespace = if self.inline.is_some() { ns::SASL2 } else { ns::SASL };
                write("challenge", namespace, &payload::encode_challenge(&data), shared, out);
                self.turn = Turn::Client(exchange);
            }
            Step::NeedCredentials { identity } => {
                self.account = Some(identity.clone());
                shared.action = Some(Action::NeedCredentials { account: identity });
                self.turn = Turn::Caller(exchange);
            }
            Step::Verify(check) => {
                shared.action = Some(Action::Verify(check));
                self.turn = Turn::Caller(exchange);
            }
            Step::AskProvider(login) => {
                self.account.clone_from(&login.account);
                shared.action = Some(Action::AskProvider(Box::new(login)));
                self.turn = Turn::Caller(exchange);
            }
            // XEP-0388 2.3: "If the stream's from attribute does not match ... the server MUST fail the authentication".
            Step::Success { identity, .. } if self.inline.is_some() && self.is_another(&identity) => {
                return self.fail(SaslFailure::InvalidAuthzid, shared, out);
            }
            Step::Success { identity, data } if self.inline.is_some() => {
                let mut inline = self.inline.take().unwrap_or_default();
                inline.data = data.as_deref().map(xep_0388::encode);
                return Ok(Some(self.succeed(identity, exchange.mechanism(), inline, None, shared)));
            }
            Step::Success { identity, data } => {
                let data = data.as_deref().map(payload::encode_success).unwrap_or_default();
                write("success", ns::SASL, &data, shared, out);
                let mechanism = exchange.mechanism();
                shared.action = Some(Action::Authenticated { account: identity.clone(), mechanism });
                let layer = Layer::Authenticated { host: Arc::clone(&self.host), account: identity };
                return Ok(Some(Stage::Header(layer)));
            }
            Step::Failure(failure) => return self.fail(failure, shared, out),
        }
        Ok(None)
    }

    /// The caller postpones the exchange under way. Without one, nothing happens.
    pub(crate) fn postpone(&mut self, why: Postponed, shared: &mut Shared) -> Next {
        match self.turn {
            Turn::Client(_) | Turn::Caller(_) | Turn::Token(_) => self.put_off(why, shared),
            Turn::Idle | Turn::Register { .. } => Ok(None),
        }
    }

    /// Ends the stream in place of `<temporary-auth-failure/>` (6.5.11). Apps take any SASL failure for a wrong
    /// password, and Monal then disables the account.
    fn put_off(&mut self, why: Postponed, shared: &mut Shared) -> Next {
        self.turn = Turn::Idle;
        let (account, failure) = (self.account.take(), SaslFailure::TemporaryAuthFailure);
        shared.action = Some(Action::AuthenticationFailed { account, failure });
        Err(why.into())
    }

    fn is_another(&self, identity: &BareJid) -> bool {
        self.named.as_ref().is_some_and(|named| !is_name_of(named, identity))
    }

    /// For a failed authentication (6.4.5).
    fn fail(&mut self, failure: SaslFailure, shared: &mut Shared, out: &mut Vec<u8>) -> Next {
        if failure == SaslFailure::TemporaryAuthFailure {
            return self.put_off(Postponed::Fault, shared);
        }
        self.turn = Turn::Idle;
        shared.write(out, |out| match self.inline.take() {
            Some(_) => xep_0388::write_failure(failure, out),
            None => failure.write_to(out),
        });
        shared.action = Some(Action::AuthenticationFailed { account: self.account.take(), failure });
        self.count_failure(shared)?;
        Ok(None)
    }

    /// For a failed authentication (6.4.5).
    fn count_failure(&mut self, shared: &Shared) -> Result<(), StreamError> {
        self.failures = self.failures.saturating_add(1);
        if self.failures >= shared.settings.authentications_max {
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

fn write(name: &str, namespace: &str, data: &str, shared: &Shared, out: &mut Vec<u8>) {
    shared.write(out, |out| {
        for part in ["<", name, " xmlns='", namespace, "'>", data, "</", name, ">"] {
            out.push_str(part);
        }
    });
}
