//! One authentication as a state machine, from `<auth/>` to `<success/>` or `<failure/>`. Messages and results of
//! look-ups go in, and the next step comes out.

use std::{fmt, mem};

use stentor_xmpp::{BareJid, spelling_elsewhere};

use crate::limits::{MESSAGE_BYTES_MAX, PROVIDER_MESSAGE_BYTES_MAX};
use crate::{
    Fault, Found, Mechanism, Offer, PlainCheck, PlainVerdict, ProviderLogin, ProviderVerdict, SaslFailure,
    ServerNonce, ServerSecret, external, plain, provider, scram,
};

/// The next step. Debug output does not show the data.
pub enum Step {
    /// Send this in a `<challenge/>`, and pass the answer to [`Exchange::response`].
    Challenge(Vec<u8>),
    /// Look up the credential of an account, and pass the result to [`Exchange::credentials`]. Read nothing from the
    /// client meanwhile.
    NeedCredentials {
        /// The account.
        identity: BareJid,
    },
    /// Run this check on a thread for blocking work, and pass the result to [`Exchange::verified`]. Read nothing from
    /// the client meanwhile.
    Verify(PlainCheck),
    /// Ask the domain's provider, and pass the result to [`Exchange::provided`]. Read nothing from the client meanwhile.
    AskProvider(ProviderLogin),
    /// The client has authenticated. The exchange has ended.
    Success {
        /// The authenticated account, which is also the authorization identity.
        identity: BareJid,
        /// Additional data for `<success/>`.
        data: Option<Vec<u8>>,
    },
    /// Authentication has failed. The exchange has ended.
    Failure(SaslFailure),
}

/// One authentication. A call out of order makes it fail, and it can never succeed afterwards. If the client sends
/// another `<auth/>` before the end, another exchange begins, and this one is dropped (RFC 6120 6.4.2). Debug output
/// shows only the mechanism.
pub struct Exchange {
    mechanism: Mechanism,
    state: State,
    /// The account is disabled. Authentication fails even with the right credential.
    is_disabled: bool,
}

/// The event for which an exchange waits.
pub(crate) enum State {
    /// The client's first message, for SCRAM, PLAIN and EXTERNAL.
    Scram(Box<scram::Start>),
    Plain(plain::Start),
    External(external::Start),
    /// Any message. The value is the guest's account.
    Anonymous(BareJid),
    /// The account's credential, for the same mechanisms.
    ScramLookUp(Box<scram::LookUp>),
    PlainLookUp(plain::LookUp),
    ExternalLookUp(BareJid),
    /// SCRAM: the client's final message.
    ScramChallenged(Box<scram::Challenged>),
    /// PLAIN: the result of the password check.
    PlainCheck(BareJid),
    /// The client's first message, for the provider of this domain.
    Provider(String, provider::Refusal),
    /// The provider's answer.
    ProviderAsked(provider::Refusal),
    /// OAUTHBEARER: the client's answer to the error.
    BearerRefused,
    /// Nothing: the exchange has ended.
    Done,
}

impl State {
    /// The account that is being looked up, if a user has typed its name.
    fn typed_identity(&mut self) -> Option<&mut BareJid> {
        match self {
            Self::ScramLookUp(look_up) => Some(&mut look_up.identity),
            Self::PlainLookUp(look_up) => Some(&mut look_up.identity),
            _ => None,
        }
    }
}

impl Exchange {
    /// Begins an exchange by the mechanism in `<auth/>`. `nonce` must never be used twice. `secret` is the server's.
    ///
    /// # Errors
    /// The mechanism is not offered: `encryption-required` before TLS, otherwise `invalid-mechanism`.
    pub fn start(
        offer: &Offer,
        mechanism: &str,
        nonce: ServerNonce,
        secret: &ServerSecret,
    ) -> Result<Self, SaslFailure> {
        let mechanism = offer.mechanism(mechanism)?;
        let secret = secret.clone();
        let state = match mechanism {
            Mechanism::Scram { hash, is_plus } => {
                State::Scram(Box::new(scram::Start { hash, is_plus, offer: offer.clone(), nonce, secret }))
            }
            Mechanism::OAuthBearer => {
                State::Provider(offer.domain.clone(), Some(provider::invalid_token(offer)))
            }
            Mechanism::Plain if offer.has_provider => State::Provider(offer.domain.clone(), None),
            Mechanism::Plain => State::Plain(plain::Start {
                domain: offer.domain.clone(),
                iterations: offer.iterations,
                secret,
            }),
            Mechanism::External => State::External(external::Start { identities: offer.identities.clone() }),
            // A token needs no exchange.
            Mechanism::HashedToken(_) => return Err(SaslFailure::InvalidMechanism),
            Mechanism::Anonymous => {
                let guest = stentor_xmpp::guest(&offer.domain, nonce.bytes());
                State::Anonymous(guest.ok_or(SaslFailure::TemporaryAuthFailure)?)
            }
        };
        Ok(Self { mechanism, state, is_disabled: false })
    }

    /// The mechanism.
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// Handles the data in `<auth/>`. In all these mechanisms the client speaks first. If the data is missing, an
    /// empty challenge asks for it (RFC 4422 3.3).
    pub fn initial(&mut self, response: Option<&[u8]>) -> Step {
        match (response, &self.state) {
            (Some(response), _) => self.response(response),
            // XEP-0175 2: a guest need not send any data.
            (None, State::Anonymous(_)) => self.response(&[]),
            (None, State::Scram(_) | State::Plain(_) | State::External(_) | State::Provider(..)) => {
                Step::Challenge(Vec::new())
            }
            (None, _) => self.fail(SaslFailure::MalformedRequest),
        }
    }

    /// Handles the data in `<response/>`.
    pub fn response(&mut self, message: &[u8]) -> Step {
        let is_for_provider = matches!(self.state, State::Provider(..));
        if message.len() > if is_for_provider { PROVIDER_MESSAGE_BYTES_MAX } else { MESSAGE_BYTES_MAX } {
            return self.fail(SaslFailure::MalformedRequest);
        }
        let next = match mem::replace(&mut self.state, State::Done) {
            State::Scram(start) => start.client_first(message),
            State::ScramChallenged(challenged) => challenged.client_final(message),
            State::Plain(start) => start.message(message),
            State::External(start) => start.message(message),
            State::Provider(domain, refusal) => provider::message(self.mechanism, domain, refusal, message),
            State::BearerRefused => Err(SaslFailure::NotAuthorized),
            // XEP-0175 2: a guest may send trace information, which is ignored.
            State::Anonymous(identity) => Ok((State::Done, Step::Success { identity, data: None })),
            _ => Err(SaslFailure::MalformedRequest),
        };
        self.advance(next)
    }

    /// Handles the result of the look-up. For an account that does not exist, the exchange continues like any other,
    /// and fails at the end.
    pub fn credentials(&mut self, found: Result<Found, Fault>) -> Step {
        let Ok(found) = found else { return self.fail(SaslFailure::TemporaryAuthFailure) };
        if let (Found::Nobody(_), Some(identity)) = (&found, self.state.typed_identity())
            && let Some(other) = other_spelling(identity)
        {
            identity.clone_from(&other);
            return Step::NeedCredentials { identity: other };
        }
        self.is_disabled = matches!(found, Found::Disabled(_));
        let next = match mem::replace(&mut self.state, State::Done) {
            State::ScramLookUp(look_up) => Ok(look_up.credentials(found)),
            State::PlainLookUp(look_up) => Ok(look_up.credentials(found)),
            State::ExternalLookUp(identity) => external::credentials(identity, found),
            _ => Err(SaslFailure::TemporaryAuthFailure),
        };
        self.advance(next)
    }

    /// Handles the result of the password check that this exchange has requested.
    pub fn verified(&mut self, verdict: PlainVerdict) -> Step {
        let next = match mem::replace(&mut self.state, State::Done) {
            State::PlainCheck(identity) => plain::verified(identity, verdict),
            _ => Err(SaslFailure::TemporaryAuthFailure),
        };
        self.advance(next)
    }

    /// Handles the answer of the provider that this exchange has asked.
    pub fn provided(&mut self, verdict: ProviderVerdict) -> Step {
        let next = match mem::replace(&mut self.state, State::Done) {
            State::ProviderAsked(refusal) => provider::verdict(refusal, verdict),
            _ => Err(SaslFailure::TemporaryAuthFailure),
        };
        self.advance(next)
    }

    #[cfg(test)]
    pub(crate) fn into_state(self) -> State {
        self.state
    }

    fn advance(&mut self, next: Result<(State, Step), SaslFailure>) -> Step {
        match next {
            Ok((_, Step::Success { .. })) if self.is_disabled => self.fail(SaslFailure::AccountDisabled),
            Ok((state, step)) => {
                self.state = state;
                step
            }
            Err(failure) => self.fail(failure),
        }
    }

    fn fail(&mut self, failure: SaslFailure) -> Step {
        self.state = State::Done;
        Step::Failure(failure)
    }
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Challenge(_) => f.write_str("Challenge(..)"),
            Self::NeedCredentials { identity } => {
                f.debug_struct("NeedCredentials").field("identity", identity).finish()
            }
            Self::Verify(_) => f.write_str("Verify(..)"),
            Self::AskProvider(login) => login.fmt(f),
            Self::Success { identity, .. } => {
                f.debug_struct("Success").field("identity", identity).finish_non_exhaustive()
            }
            Self::Failure(failure) => f.debug_tuple("Failure").field(failure).finish(),
        }
    }
}

impl fmt::Debug for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exchange").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

/// The address under which a server of RFC 6122 has stored an account, if it differs: `strasse` for `straße`. Users of
/// an imported account may type either, so a login tries this one if the first has no account.
pub fn other_spelling(account: &BareJid) -> Option<BareJid> {
    let local = spelling_elsewhere(account.local().filter(|local| !local.is_ascii())?)?;
    // A name that changes again would be looked up without end.
    let other = BareJid::new(Some(&local), account.domain()).ok()?;
    other.local().and_then(spelling_elsewhere).is_none().then_some(other)
}

/// The account for a simple user name (RFC 6120 6.3.7) at a domain. An authorization identity must be the account's
/// bare JID (6.3.8).
pub(crate) fn identity(username: &str, authzid: Option<&str>, domain: &str) -> Result<BareJid, SaslFailure> {
    let identity = BareJid::new(Some(username), domain).map_err(|_| SaslFailure::NotAuthorized)?;
    match authzid.map(BareJid::parse) {
        None => Ok(identity),
        Some(Ok(authzid)) if authzid == identity => Ok(identity),
        Some(_) => Err(SaslFailure::InvalidAuthzid),
    }
}
