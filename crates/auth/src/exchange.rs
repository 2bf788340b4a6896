//! One authentication as a state machine, from `<auth/>` to `<success/>` or `<failure/>`. It takes messages and
//! lookup results, and returns the next step.

use std::{fmt, mem};

use stentor_xmpp::{BareJid, legacy_localpart};

use crate::limits::{MESSAGE_BYTES_MAX, PROVIDER_MESSAGE_BYTES_MAX};
use crate::{
    AuthBackendError, CredentialLookup, LoginRefusal, Mechanism, MechanismOffer, PasswordCheck,
    PasswordVerdict, ProviderLogin, ProviderVerdict, SaslFailure, ServerNonce, ServerSecret, external, plain,
    provider, scram,
};

/// The next step. Debug output does not show the data.
pub enum SaslStep {
    /// Send this in a `<challenge/>`, and pass the response to [`SaslExchange::on_response`].
    Challenge(Vec<u8>),
    /// Look up the credential of an account, and pass the result to [`SaslExchange::on_credentials`]. Read nothing from
    /// the client meanwhile.
    NeedCredentials {
        /// The account.
        identity: BareJid,
    },
    /// Run this check on a thread for blocking work, and pass the result to [`SaslExchange::on_password_verdict`]. Read
    /// nothing from the client meanwhile.
    Verify(PasswordCheck),
    /// Send the login to the domain's provider, and pass the result to [`SaslExchange::on_provider_verdict`]. Read
    /// nothing from the client meanwhile.
    CheckWithProvider(ProviderLogin),
    /// The client has authenticated. The exchange has ended.
    Success {
        /// The authenticated account, which is also the authorization identity.
        identity: BareJid,
        /// Additional data for `<success/>`.
        data: Option<Vec<u8>>,
    },
    /// Authentication has failed. The exchange has ended.
    Failure(LoginRefusal),
}

/// One authentication. A call out of order makes it fail, and it can never succeed afterwards. If the client sends
/// another `<auth/>` before the end, another exchange begins, and this one is dropped (RFC 6120 6.4.2). Debug output
/// shows only the mechanism.
pub struct SaslExchange {
    mechanism: Mechanism,
    state: ExchangeState,
    /// The account is disabled. Authentication fails even with the right credential.
    is_disabled: bool,
}

/// The event for which an exchange waits.
pub(crate) enum ExchangeState {
    /// The client's first message, for SCRAM, PLAIN and EXTERNAL.
    Scram(Box<scram::ScramStart>),
    Plain(plain::PlainStart),
    External(external::ExternalStart),
    /// Any message. The value is the guest's account.
    Anonymous(BareJid),
    /// The account's credential, for SCRAM, PLAIN and EXTERNAL.
    ScramLookup(Box<scram::ScramLookup>),
    PlainLookup(plain::PlainLookup),
    ExternalLookup(BareJid),
    /// SCRAM: the client's final message.
    ScramChallenged(Box<scram::ScramChallenge>),
    /// PLAIN: the result of the password check.
    PlainCheck(BareJid),
    /// The client's first message, for the provider of this domain.
    Provider(String, provider::ErrorChallenge),
    /// The provider's response.
    ProviderPending(provider::ErrorChallenge),
    /// OAUTHBEARER: the client's response to the error challenge, after which the login is refused for this reason.
    BearerRejected(LoginRefusal),
    /// Nothing: the exchange has ended.
    Done,
}

impl ExchangeState {
    /// The account that is being looked up, if a user has typed its name.
    fn typed_identity(&mut self) -> Option<&mut BareJid> {
        match self {
            Self::ScramLookup(state) => Some(&mut state.identity),
            Self::PlainLookup(state) => Some(&mut state.identity),
            _ => None,
        }
    }
}

impl SaslExchange {
    /// Starts an exchange with the mechanism in `<auth/>`. `nonce` must never be used twice. `secret` is the server's.
    ///
    /// # Errors
    /// The mechanism is not offered: `encryption-required` before TLS, otherwise `invalid-mechanism`.
    pub fn start(
        offer: &MechanismOffer,
        mechanism: &str,
        nonce: ServerNonce,
        secret: &ServerSecret,
    ) -> Result<Self, SaslFailure> {
        let mechanism = offer.mechanism(mechanism)?;
        let secret = secret.clone();
        let state = match mechanism {
            Mechanism::Scram { hash, is_plus } => ExchangeState::Scram(Box::new(scram::ScramStart {
                hash,
                is_plus,
                offer: offer.clone(),
                nonce,
                secret,
            })),
            Mechanism::OAuthBearer => {
                ExchangeState::Provider(offer.domain.clone(), Some(provider::invalid_token(offer)))
            }
            Mechanism::Plain if offer.has_provider => ExchangeState::Provider(offer.domain.clone(), None),
            Mechanism::Plain => ExchangeState::Plain(plain::PlainStart {
                domain: offer.domain.clone(),
                iterations: offer.iterations,
                secret,
            }),
            Mechanism::External => {
                ExchangeState::External(external::ExternalStart { identities: offer.identities.clone() })
            }
            // A token needs no exchange.
            Mechanism::HashedToken(_) => return Err(SaslFailure::InvalidMechanism),
            Mechanism::Anonymous => {
                let guest = stentor_xmpp::guest(&offer.domain, nonce.bytes());
                ExchangeState::Anonymous(guest.ok_or(SaslFailure::TemporaryAuthFailure)?)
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
    pub fn on_initial_response(&mut self, response: Option<&[u8]>) -> SaslStep {
        match (response, &self.state) {
            (Some(response), _) => self.on_response(response),
            // XEP-0175 2: a guest need not send any data.
            (None, ExchangeState::Anonymous(_)) => self.on_response(&[]),
            (
                None,
                ExchangeState::Scram(_)
                | ExchangeState::Plain(_)
                | ExchangeState::External(_)
                | ExchangeState::Provider(..),
            ) => SaslStep::Challenge(Vec::new()),
            (None, _) => self.fail(SaslFailure::MalformedRequest),
        }
    }

    /// Handles the data in `<response/>`.
    pub fn on_response(&mut self, message: &[u8]) -> SaslStep {
        let is_for_provider = matches!(self.state, ExchangeState::Provider(..));
        if message.len() > if is_for_provider { PROVIDER_MESSAGE_BYTES_MAX } else { MESSAGE_BYTES_MAX } {
            return self.fail(SaslFailure::MalformedRequest);
        }
        let next = match mem::replace(&mut self.state, ExchangeState::Done) {
            ExchangeState::Scram(start) => start.on_client_first(message),
            ExchangeState::ScramChallenged(challenged) => challenged.on_client_final(message),
            ExchangeState::Plain(start) => start.on_message(message),
            ExchangeState::External(start) => start.on_message(message),
            ExchangeState::Provider(domain, error_challenge) => {
                provider::message(self.mechanism, domain, error_challenge, message)
            }
            ExchangeState::BearerRejected(refusal) => Err(refusal),
            // XEP-0175 2: a guest may send trace information, which is ignored.
            ExchangeState::Anonymous(identity) => {
                Ok((ExchangeState::Done, SaslStep::Success { identity, data: None }))
            }
            _ => Err(SaslFailure::MalformedRequest.into()),
        };
        self.advance(next)
    }

    /// Handles the result of the credential lookup. For an account that does not exist, the exchange continues like any
    /// other, and fails at the end.
    pub fn on_credentials(&mut self, lookup: Result<CredentialLookup, AuthBackendError>) -> SaslStep {
        let Ok(lookup) = lookup else { return self.fail(SaslFailure::TemporaryAuthFailure) };
        if let (CredentialLookup::NotFound(_), Some(identity)) = (&lookup, self.state.typed_identity())
            && let Some(other) = legacy_spelling(identity)
        {
            identity.clone_from(&other);
            return SaslStep::NeedCredentials { identity: other };
        }
        self.is_disabled = matches!(lookup, CredentialLookup::Disabled(_));
        let next = match mem::replace(&mut self.state, ExchangeState::Done) {
            ExchangeState::ScramLookup(state) => Ok(state.on_credentials(lookup)),
            ExchangeState::PlainLookup(state) => Ok(state.on_credentials(lookup)),
            ExchangeState::ExternalLookup(identity) => external::on_credentials(identity, lookup),
            _ => Err(SaslFailure::TemporaryAuthFailure.into()),
        };
        self.advance(next)
    }

    /// Handles the result of the password check that this exchange has requested.
    pub fn on_password_verdict(&mut self, verdict: PasswordVerdict) -> SaslStep {
        let next = match mem::replace(&mut self.state, ExchangeState::Done) {
            ExchangeState::PlainCheck(identity) => plain::on_verdict(identity, verdict),
            _ => Err(SaslFailure::TemporaryAuthFailure.into()),
        };
        self.advance(next)
    }

    /// Handles the provider's response to the login that this exchange has submitted.
    pub fn on_provider_verdict(&mut self, verdict: ProviderVerdict) -> SaslStep {
        let next = match mem::replace(&mut self.state, ExchangeState::Done) {
            ExchangeState::ProviderPending(error_challenge) => provider::verdict(error_challenge, verdict),
            _ => Err(SaslFailure::TemporaryAuthFailure.into()),
        };
        self.advance(next)
    }

    #[cfg(test)]
    pub(crate) fn into_state(self) -> ExchangeState {
        self.state
    }

    fn advance(&mut self, next: Result<(ExchangeState, SaslStep), LoginRefusal>) -> SaslStep {
        match next {
            Ok((_, SaslStep::Success { .. })) if self.is_disabled => self.fail(SaslFailure::AccountDisabled),
            Ok((state, step)) => {
                self.state = state;
                step
            }
            Err(refusal) => self.fail(refusal),
        }
    }

    fn fail(&mut self, refusal: impl Into<LoginRefusal>) -> SaslStep {
        self.state = ExchangeState::Done;
        SaslStep::Failure(refusal.into())
    }
}

impl fmt::Debug for SaslStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Challenge(_) => f.write_str("Challenge(..)"),
            Self::NeedCredentials { identity } => {
                f.debug_struct("NeedCredentials").field("identity", identity).finish()
            }
            Self::Verify(_) => f.write_str("Verify(..)"),
            Self::CheckWithProvider(login) => login.fmt(f),
            Self::Success { identity, .. } => {
                f.debug_struct("Success").field("identity", identity).finish_non_exhaustive()
            }
            Self::Failure(refusal) => f.debug_tuple("Failure").field(refusal).finish(),
        }
    }
}

impl fmt::Debug for SaslExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exchange").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

/// The address under which a server of RFC 6122 has stored an account, if it differs: `strasse` for `straße`. Users of
/// an imported account may type either, so a login tries this one if the first has no account.
pub fn legacy_spelling(account: &BareJid) -> Option<BareJid> {
    let local = legacy_localpart(account.local().filter(|local| !local.is_ascii())?)?;
    // A name that changes again would cause an endless series of lookups.
    let other = BareJid::new(Some(&local), account.domain()).ok()?;
    other.local().and_then(legacy_localpart).is_none().then_some(other)
}

/// The account for a simple user name (RFC 6120 6.3.7) at a domain. An authorization identity must be the account's
/// bare JID (6.3.8).
pub(crate) fn identity(username: &str, authzid: Option<&str>, domain: &str) -> Result<BareJid, LoginRefusal> {
    let identity = BareJid::new(Some(username), domain).map_err(|_| LoginRefusal::InvalidUsername)?;
    match authzid.map(BareJid::parse) {
        None => Ok(identity),
        Some(Ok(authzid)) if authzid == identity => Ok(identity),
        Some(_) => Err(SaslFailure::InvalidAuthzid.into()),
    }
}
