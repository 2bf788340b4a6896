//! The server's side of PLAIN (RFC 4616). The password is checked against the salted keys, on a thread for blocking
//! work.

use stentor_xmpp::{BareJid, prepare_password};
use stringprep::tables::commonly_mapped_to_nothing;
use zeroize::Zeroizing;

use crate::credential::{ScramKeys, sasl_prepare};
use crate::exchange::{ExchangeState, SaslStep, identity};
use crate::{CredentialLookup, HashAlgorithm, Iterations, LoginRefusal, SaslFailure, ServerSecret};

/// The hash functions for the check. The first one for which the account has keys is used.
const HASHES: [HashAlgorithm; 3] = [HashAlgorithm::Sha256, HashAlgorithm::Sha512, HashAlgorithm::Sha1];

/// The state before the client's message.
pub(crate) struct PlainStart {
    pub(crate) domain: String,
    pub(crate) iterations: Iterations,
    pub(crate) secret: ServerSecret,
}

/// The state while the keys are looked up.
pub(crate) struct PlainLookup {
    start: PlainStart,
    pub(crate) identity: BareJid,
    password: PasswordForms,
}

/// The prepared forms of a typed password: that of OpaqueString (RFC 8265 4.2), and that of SASLprep (RFC 4013) if it
/// differs. Prosody, ejabberd and MongooseIM store only the keys of the second, so imported accounts need it.
pub struct PasswordForms(Vec<Zeroizing<String>>);

impl PasswordForms {
    /// Prepares a password as a person has typed it. `None` if it cannot be the password of any account.
    pub fn new(typed: &str) -> Option<Self> {
        let prepare = |text: &str| Some(Zeroizing::new(prepare_password(text).ok()?.into_owned()));
        // SASLprep removes invisible characters, such as the variation selector of an emoji. OpaqueString refuses them.
        let visible = Zeroizing::new(typed.replace(commonly_mapped_to_nothing, ""));
        let sasl_prepared = prepare(&visible).map(|visible| Zeroizing::new(sasl_prepare(&visible)));
        let mut forms: Vec<_> = prepare(typed).into_iter().chain(sasl_prepared).collect();
        forms.dedup();
        if forms.is_empty() { None } else { Some(Self(forms)) }
    }
}

impl std::fmt::Debug for PasswordForms {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PasswordForms(..)")
    }
}

/// The account and the password in the client's message.
pub(crate) fn parse<'a>(message: &'a [u8], domain: &str) -> Result<(BareJid, &'a str), LoginRefusal> {
    let mut parts = message.split(|byte| *byte == 0).map(std::str::from_utf8);
    let (Some(Ok(authzid)), Some(Ok(username)), Some(Ok(password)), None) =
        (parts.next(), parts.next(), parts.next(), parts.next())
    else {
        return Err(SaslFailure::MalformedRequest.into());
    };
    if username.is_empty() || password.is_empty() {
        return Err(SaslFailure::MalformedRequest.into());
    }
    let authzid = Some(authzid).filter(|authzid| !authzid.is_empty());
    Ok((identity(username, authzid, domain)?, password))
}

impl PlainStart {
    pub(crate) fn on_message(self, message: &[u8]) -> Result<(ExchangeState, SaslStep), LoginRefusal> {
        let (identity, password) = parse(message, &self.domain)?;
        let password = PasswordForms::new(password).ok_or(LoginRefusal::WrongPassword)?;
        let plain_lookup = PlainLookup { identity: identity.clone(), password, start: self };
        Ok((ExchangeState::PlainLookup(plain_lookup), SaslStep::NeedCredentials { identity }))
    }
}

impl PlainLookup {
    pub(crate) fn on_credentials(self, lookup: CredentialLookup) -> (ExchangeState, SaslStep) {
        let PlainStart { secret, iterations, .. } = &self.start;
        let check = PasswordCheck::new(lookup, &self.identity, self.password, secret, *iterations);
        (ExchangeState::PlainCheck(self.identity), SaslStep::Verify(check))
    }
}

/// A password that must be checked. This is **blocking work** of some milliseconds (PBKDF2). Do it on a thread for
/// blocking work, and never on an arbiter.
pub struct PasswordCheck {
    password: PasswordForms,
    hash: HashAlgorithm,
    keys: ScramKeys,
    /// Why the keys are fake. `None` if they are the account's.
    fake_reason: Option<LoginRefusal>,
}

impl PasswordCheck {
    /// Creates the check for a password. A nonexistent account gets fake keys with `iterations` iterations.
    pub fn new(
        lookup: CredentialLookup,
        account: &BareJid,
        password: PasswordForms,
        secret: &ServerSecret,
        iterations: Iterations,
    ) -> Self {
        let [preferred, ..] = HASHES;
        let fake = secret.fake_keys(preferred, account, iterations);
        let (credential, exists) = lookup.into_parts();
        let real = HASHES.into_iter().find_map(|hash| Some((hash, credential.keys(hash)?)));
        let real = if exists { real } else { None };
        let fake_reason = LoginRefusal::for_fake_keys(exists, real.is_some());
        let (hash, keys) = real.unwrap_or((preferred, &fake));
        Self { password, hash, keys: keys.clone(), fake_reason }
    }

    /// Checks the password. This takes the same time for an account that does not exist.
    pub fn run(self) -> PasswordVerdict {
        let mut is_proven = false;
        for form in &self.password.0 {
            let salt = self.keys.salt.clone();
            let derived = ScramKeys::derive(self.hash, form.as_bytes(), salt, self.keys.iterations);
            let proven = self
                .keys
                .verify_proof(|stored_key| stored_key.constant_time_eq(derived.stored_key.as_bytes()));
            is_proven |= proven.is_some();
        }
        let wrong_password = (!is_proven).then_some(LoginRefusal::WrongPassword);
        PasswordVerdict { refusal: self.fake_reason.or(wrong_password) }
    }
}

impl std::fmt::Debug for PasswordCheck {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PlainCheck(..)")
    }
}

/// The result of a [`PasswordCheck`]. Pass it to the exchange that requested the check.
#[derive(Debug)]
pub struct PasswordVerdict {
    refusal: Option<LoginRefusal>,
}

impl PasswordVerdict {
    /// True if the account exists, and has this password.
    pub fn is_valid(&self) -> bool {
        self.refusal.is_none()
    }
}

pub(crate) fn on_verdict(
    identity: BareJid,
    verdict: PasswordVerdict,
) -> Result<(ExchangeState, SaslStep), LoginRefusal> {
    if let Some(refusal) = verdict.refusal {
        return Err(refusal);
    }
    Ok((ExchangeState::Done, SaslStep::Success { identity, data: None }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The check fails even if the fake keys happen to match the password.
    #[test]
    fn unknown_account_fails_even_with_right_keys() {
        let keys = ScramKeys::derive(HashAlgorithm::Sha256, b"pencil", vec![1], Iterations::default());
        let check = |fake_reason| {
            let password = PasswordForms::new("pencil").unwrap();
            PasswordCheck { password, hash: HashAlgorithm::Sha256, keys: keys.clone(), fake_reason }
                .run()
                .is_valid()
        };
        assert!(check(None));
        assert!(!check(Some(LoginRefusal::UnknownAccount)));
    }

    #[test]
    fn typed_password_matches_the_keys_of_its_saslprep_form() {
        for (stored, typed, expected) in [
            ("zwei2drei", "zwei²drei", true),
            ("it \u{301}s me", "it´s me", true),
            ("5\u{3bc}m-Film", "5\u{b5}m-Film", true),
            ("warte...", "warte…", true),
            ("love\u{2764}", "love\u{2764}\u{fe0f}", true),
            ("pencil", "pen\u{ad}cil", true),
            ("zwei2drei", "zwei³drei", false),
        ] {
            let hash = HashAlgorithm::Sha1;
            let keys = ScramKeys::derive(hash, stored.as_bytes(), vec![1], Iterations::new(4_096).unwrap());
            let password = PasswordForms::new(typed).unwrap();
            let verdict = PasswordCheck { password, hash, keys, fake_reason: None }.run();
            assert_eq!(verdict.is_valid(), expected, "{typed:?}");
        }
        assert!(PasswordForms::new("\u{ad}").is_none());
    }
}
