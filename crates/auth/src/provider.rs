//! Logins that a provider checks, such as a directory: PLAIN (RFC 4616) and OAUTHBEARER (RFC 7628). OAuth with keys
//! (OAUTH10A) is not implemented.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use stentor_xmpp::BareJid;
use zeroize::Zeroizing;

use crate::exchange::{ExchangeState, SaslStep};
use crate::scram::decode_sasl_name;
use crate::{AuthBackendError, LoginRefusal, Mechanism, MechanismOffer, SaslFailure, plain};

/// The separator of OAUTHBEARER's pairs (RFC 7628 3.1).
const SEPARATOR: char = '\u{1}';

/// The challenge that is sent before a rejected login fails. Only OAUTHBEARER has one.
pub(crate) type ErrorChallenge = Option<Vec<u8>>;

/// The error challenge for a rejected token (RFC 7628 3.2.2). It never gives the reason.
pub(crate) fn invalid_token(offer: &MechanismOffer) -> Vec<u8> {
    let issuer = offer.openid_configuration.as_deref().map(|url| ("openid-configuration", url));
    serde_json::Value::from_iter([("status", "invalid_token")].into_iter().chain(issuer)).to_string().into()
}

/// A login for the provider of a domain. Debug output does not show the secret.
pub struct ProviderLogin {
    /// The prepared domainpart.
    pub domain: String,
    /// The account that the client names. With OAUTHBEARER it need not name one.
    pub account: Option<BareJid>,
    /// The password or token as it was sent, because the provider has its own rules. It is not empty.
    pub secret: Zeroizing<String>,
}

impl fmt::Debug for ProviderLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProviderLogin").field("account", &self.account).finish_non_exhaustive()
    }
}

/// The account that has logged in, which is already persisted. A provider outage is `temporary-auth-failure`.
pub type ProviderVerdict = Result<BareJid, SaslFailure>;

/// A future that resolves to a provider's response.
pub type ProviderFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The providers of all domains.
pub trait LoginProviders: Send + Sync {
    /// True if a provider checks the logins of this domain.
    fn has_provider(&self, domain: &str) -> bool;

    /// True if the provider of this domain accepts only signed tokens, even in place of a password.
    fn uses_signed_tokens(&self, domain: &str) -> bool;

    /// Checks a login. Pass the result to
    /// [`SaslExchange::on_provider_verdict`](crate::SaslExchange::on_provider_verdict).
    fn verify(self: Arc<Self>, login: ProviderLogin) -> ProviderFuture<ProviderVerdict>;

    /// Resolves to true if the account may still use a token of this server. `seen` is the last login of the token's
    /// device, in milliseconds since 1970 UTC.
    fn confirm(
        self: Arc<Self>,
        account: BareJid,
        seen: u64,
    ) -> ProviderFuture<Result<bool, AuthBackendError>>;
}

/// Handles the client's first message.
pub(crate) fn message(
    mechanism: Mechanism,
    domain: String,
    error_challenge: ErrorChallenge,
    message: &[u8],
) -> Result<(ExchangeState, SaslStep), LoginRefusal> {
    let (account, secret) = match mechanism {
        Mechanism::OAuthBearer => parse_bearer(message, &domain)?,
        _ => plain::parse(message, &domain).map(|(account, password)| (Some(account), password))?,
    };
    if secret.is_empty() {
        // RFC 7628 4.3: a client sends an empty token to find out what it needs.
        return verdict(error_challenge, Err(SaslFailure::NotAuthorized));
    }
    let secret = Zeroizing::new(secret.to_owned());
    Ok((
        ExchangeState::ProviderPending(error_challenge),
        SaslStep::CheckWithProvider(ProviderLogin { domain, account, secret }),
    ))
}

/// Handles the provider's response.
pub(crate) fn verdict(
    error_challenge: ErrorChallenge,
    verdict: ProviderVerdict,
) -> Result<(ExchangeState, SaslStep), LoginRefusal> {
    let refusal = match verdict {
        Ok(identity) => return Ok((ExchangeState::Done, SaslStep::Success { identity, data: None })),
        Err(SaslFailure::NotAuthorized) => LoginRefusal::DeniedByProvider,
        Err(SaslFailure::CredentialsExpired) => SaslFailure::CredentialsExpired.into(),
        Err(failure) => return Err(failure.into()),
    };
    // RFC 7628 3.2.3: the failure follows the client's response to this challenge. OAuth has no status for an expired
    // token but `invalid_token` (RFC 6750 3.1), so only the failure tells the two apart.
    match error_challenge {
        Some(challenge) => Ok((ExchangeState::BearerRejected(refusal), SaslStep::Challenge(challenge))),
        None => Err(refusal),
    }
}

/// The account and the token in `client-resp` (RFC 7628 3.1).
fn parse_bearer<'a>(message: &'a [u8], domain: &str) -> Result<(Option<BareJid>, &'a str), SaslFailure> {
    const MALFORMED: SaslFailure = SaslFailure::MalformedRequest;
    let message = std::str::from_utf8(message).map_err(|_| MALFORMED)?;
    let (header, pairs) = message.split_once(SEPARATOR).ok_or(MALFORMED)?;
    // The mechanism has no channel binding.
    let authzid = header.strip_prefix(['n', 'y']).and_then(|rest| rest.strip_circumfix(',', ','));
    let account = match authzid.ok_or(MALFORMED)? {
        "" | "a=" => None,
        named => Some(account(&decode_sasl_name(named.strip_prefix("a=").ok_or(MALFORMED)?)?, domain)?),
    };
    let pairs =
        pairs.strip_suffix(SEPARATOR).and_then(|rest| rest.strip_suffix(SEPARATOR)).ok_or(MALFORMED)?;
    let mut values = pairs.split(SEPARATOR).filter_map(|pair| pair.strip_prefix("auth="));
    let (Some(value), None) = (values.next(), values.next()) else { return Err(MALFORMED) };
    match value.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Ok((account, token.trim_start())),
        None if value.is_empty() => Ok((account, "")),
        _ => Err(MALFORMED),
    }
}

/// Parses the account in an authorization identity. Clients send the whole address, or only its localpart.
fn account(authzid: &str, domain: &str) -> Result<BareJid, SaslFailure> {
    let account =
        if authzid.contains('@') { BareJid::parse(authzid) } else { BareJid::new(Some(authzid), domain) };
    account.ok().filter(|account| account.domain() == domain).ok_or(SaslFailure::InvalidAuthzid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use SaslFailure::{InvalidAuthzid, MalformedRequest};

    #[test]
    fn expired_token_has_its_own_condition_with_and_without_a_challenge() {
        for condition in [SaslFailure::CredentialsExpired, SaslFailure::NotAuthorized] {
            assert_eq!(
                verdict(None, Err(condition)).err().map(|refusal| refusal.condition()),
                Some(condition)
            );
            let bearer = verdict(Some(b"error".to_vec()), Err(condition));
            let Ok((ExchangeState::BearerRejected(refusal), SaslStep::Challenge(challenge))) = bearer else {
                panic!("RFC 7628 3.2.2: no challenge before {condition}");
            };
            assert_eq!((refusal.condition(), &challenge[..]), (condition, &b"error"[..]));
        }
    }

    #[test]
    fn bearer_messages_are_read_strictly() {
        for (message, expected) in [
            ("n,,^auth=Bearer t^^", Ok((None, "t"))),
            (
                "n,a=Juliet@a.example,^host=a.example^port=5222^auth=bearer t^^",
                Ok((Some("juliet@a.example"), "t")),
            ),
            ("y,a=a=2Cb,^auth=Bearer t^^", Ok((Some("a,b@a.example"), "t"))),
            ("n,,^auth=^^", Ok((None, ""))),
            ("n,a=juliet@b.example,^auth=Bearer t^^", Err(InvalidAuthzid)),
            ("p=tls-exporter,,^auth=Bearer t^^", Err(MalformedRequest)),
            ("n,,^auth=Bearer t^", Err(MalformedRequest)),
            ("n,,^auth=Basic t^^", Err(MalformedRequest)),
            ("n,,^auth=Bearer t^auth=Bearer u^^", Err(MalformedRequest)),
            ("n,,^^", Err(MalformedRequest)),
            ("^", Err(MalformedRequest)),
        ] {
            let message = message.replace('^', "\u{1}");
            let found = parse_bearer(message.as_bytes(), "a.example");
            let found =
                found.as_ref().map(|(account, token)| (account.as_ref().map(BareJid::as_str), *token));
            assert_eq!(found.map_err(|failure| *failure), expected, "{message:?}");
        }
    }
}
