//! The second factor of an account's logins to the console: the codes of an authenticator app (TOTP, RFC 6238).
//!
//! The registry stores the secret in one record and its last use in another, so a login never writes back a secret that
//! the shell has just removed. A factor that is older than its account belongs to an earlier account, and is ignored.

use data_encoding::BASE32_NOPAD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::{Deserialize, Serialize};
use sha1::Sha1;
use stentor_entity_core::registry::RegistryRequest;
use stentor_xmpp::BareJid;
use subtle::ConstantTimeEq as _;

use crate::limits::{WRONG_CODE_DELAY, WRONG_CODES_MAX};
use crate::registry::VERSION;
use crate::tokens::digest;
use crate::{AdminContext, ControlError, OperationResult};

/// RFC 6238 5.2.
const STEP_MILLISECONDS: u64 = 30_000;
/// RFC 4226 4.
const SECRET_BYTES: usize = 20;

#[derive(Serialize, Deserialize)]
struct TotpSecret {
    v: u8,
    /// In base32.
    secret: String,
    /// Milliseconds since 1970 UTC.
    since: u64,
    /// When its account was created. A later account with the same name has no second factor. 0.3.0 does not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    account_created: Option<u64>,
}

#[derive(Default, Serialize, Deserialize)]
struct TotpUsage {
    v: u8,
    /// The time step of the last valid code. RFC 6238 5.2 allows each code once.
    step: u64,
    /// The number of wrong codes since the last valid one.
    wrong: u32,
    /// No code is checked before this time.
    barred_until: u64,
    /// When the factor was removed. The record stays until the next one is set up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    removed_at: Option<u64>,
}

impl TotpUsage {
    /// True during the pause after wrong codes. A pause that has yet to begin was imposed by a clock that was ahead, which
    /// makes every code wrong. Members' clocks may differ by less than the shortest pause.
    fn is_barred(&self, now: u64) -> bool {
        let longest = pause_after(self.wrong).unwrap_or(0) + WRONG_CODE_DELAY.as_millis() as u64;
        now < self.barred_until && self.barred_until - now <= longest
    }
}

/// The milliseconds for which no code is checked after so many wrong ones in a row.
fn pause_after(wrong: u32) -> Option<u64> {
    let more = wrong.checked_sub(WRONG_CODES_MAX)?;
    Some((WRONG_CODE_DELAY.as_millis() as u64) << more.min(10))
}

/// The names of an account's two registry records: the secret, and its last use.
fn record_names(jid: &BareJid) -> [String; 2] {
    ["second-factor", "second-factor-use"].map(|kind| format!("{kind} {}", digest(jid.as_str())))
}

/// A random secret, in base32.
///
/// # Errors
/// The system has no random bytes.
pub fn new_secret() -> OperationResult<String> {
    let mut bytes = [0; SECRET_BYTES];
    getrandom::fill(&mut bytes).map_err(ControlError::unexpected)?;
    Ok(BASE32_NOPAD.encode(&bytes))
}

/// Computes the code of a secret at `time`, in milliseconds since 1970 UTC. `None` if the secret is malformed.
pub fn code(secret: &str, time: u64) -> Option<String> {
    let key = BASE32_NOPAD.decode(secret.as_bytes()).ok().filter(|key| key.len() == SECRET_BYTES)?;
    let counter = (time / STEP_MILLISECONDS).to_be_bytes();
    let hash = Hmac::<Sha1>::new_from_slice(&key).ok()?.chain_update(counter).finalize().into_bytes();
    // RFC 4226 5.3
    let four = hash.get(usize::from(hash.last()? & 0xf)..)?.first_chunk()?;
    Some(format!("{:06}", (u32::from_be_bytes(*four) & 0x7fff_ffff) % 1_000_000))
}

/// Returns the time step for which the typed code is valid. A phone's clock may be one step off.
fn matching_step(secret: &str, typed: &str, now: u64) -> Option<u64> {
    let typed = typed.replace(' ', "");
    let is_right =
        |time: &u64| code(secret, *time).is_some_and(|code| code.as_bytes().ct_eq(typed.as_bytes()).into());
    let times = [now + STEP_MILLISECONDS, now, now.saturating_sub(STEP_MILLISECONDS)];
    times.into_iter().find(is_right).map(|time| time / STEP_MILLISECONDS)
}

fn wrong_code_error() -> ControlError {
    ControlError::forbidden(
        "the code is wrong, or was already used; enter the current code from your authenticator \
             app, or a recovery code",
    )
}

impl AdminContext {
    async fn totp_secret(&self, jid: &BareJid) -> OperationResult<Option<TotpSecret>> {
        let [name, _] = record_names(jid);
        let Some(totp_secret) = self.registry_record::<TotpSecret>(&name).await? else { return Ok(None) };
        let created = self.permits(jid).await?.generation.created;
        let is_own = totp_secret.account_created.map_or(created <= totp_secret.since, |own| own == created);
        Ok(is_own.then_some(totp_secret))
    }

    /// When an account has set up its second factor, if it has one.
    ///
    /// # Errors
    /// The store did not respond.
    pub async fn second_factor_since(&self, jid: &BareJid) -> OperationResult<Option<u64>> {
        Ok(self.totp_secret(jid).await?.map(|factor| factor.since))
    }

    /// When an account's second factor was last set up or removed. Earlier logins to the console have ended.
    pub(crate) async fn second_factor_changed_at(&self, jid: &BareJid) -> OperationResult<Option<u64>> {
        if let Some(since) = self.second_factor_since(jid).await? {
            return Ok(Some(since));
        }
        let [_, name] = record_names(jid);
        Ok(self.registry_record::<TotpUsage>(&name).await?.and_then(|usage| usage.removed_at))
    }

    /// Gives an account its second factor, once its owner has shown a code. That ends its logins to the console.
    ///
    /// # Errors
    /// The code is wrong, the account has a factor, or the store did not respond.
    pub async fn set_second_factor(&self, jid: &BareJid, secret: &str, typed: &str) -> OperationResult<()> {
        let step = matching_step(secret, typed, Self::now()).ok_or_else(wrong_code_error)?;
        if self.totp_secret(jid).await?.is_some() {
            return Err(ControlError::conflict(
                "this account has a second factor already; remove it before you set up another",
            ));
        }
        let account_created = Some(self.permits(jid).await?.generation.created);
        let totp_secret =
            TotpSecret { v: VERSION, secret: secret.to_owned(), since: Self::now(), account_created };
        let totp_secret = serde_json::json!(totp_secret);
        let values = [totp_secret, serde_json::json!(TotpUsage { v: VERSION, step, ..TotpUsage::default() })];
        let records = record_names(jid).into_iter().zip(values.map(|value| Some(value.to_string())));
        self.update_registry(RegistryRequest::Write(records.collect())).await.map(drop)
    }

    /// Checks the code of a login, if the account has a second factor. A recovery code is accepted once.
    ///
    /// # Errors
    /// The code is missing or wrong, too many were wrong, or the store did not respond.
    pub async fn check_second_factor(&self, jid: &BareJid, typed: &str) -> OperationResult<()> {
        let Some(factor) = self.totp_secret(jid).await? else { return Ok(()) };
        if typed.is_empty() {
            return Err(ControlError::forbidden("this account also needs the code of its authenticator app"));
        }
        let _guard = self.quotas.totp_lock.lock().await;
        let [_, name] = record_names(jid);
        let now = Self::now();
        let last: TotpUsage = self.registry_record(&name).await?.unwrap_or_default();
        if last.is_barred(now) {
            let message =
                format!("too many codes were wrong; try again after {}", Self::timestamp(last.barred_until));
            return Err(ControlError::too_many_requests(message));
        }
        let step = matching_step(&factor.secret, typed, now).filter(|step| *step > last.step);
        let is_valid = step.is_some() || self.use_recovery_code(jid, factor.since, typed).await?;
        let wrong = if is_valid { 0 } else { last.wrong.saturating_add(1) };
        let barred_until = pause_after(wrong).map_or(0, |pause| now + pause);
        let step = step.unwrap_or(last.step);
        let next = serde_json::json!(TotpUsage { v: VERSION, step, wrong, barred_until, ..last });
        self.update_registry(RegistryRequest::Write(vec![(name, Some(next.to_string()))])).await?;
        if is_valid { Ok(()) } else { Err(wrong_code_error()) }
    }

    /// Removes an account's second factor, with its recovery codes. That ends its logins to the console, since one on a
    /// lost phone could set up the next factor.
    ///
    /// # Errors
    /// The account has none, or the store did not respond.
    pub async fn remove_second_factor(&self, jid: &BareJid) -> OperationResult<()> {
        self.totp_secret(jid).await?.ok_or_else(|| {
            ControlError::not_found(format!("{jid} has no second factor, so there is nothing to remove"))
        })?;
        let [secret_name, usage_name] = record_names(jid);
        let deleted = self.recovery_code_records(jid).await?.into_iter().chain([secret_name]);
        let usage = TotpUsage { v: VERSION, removed_at: Some(Self::now()), ..TotpUsage::default() };
        let usage = serde_json::json!(usage).to_string();
        let records = deleted.map(|name| (name, None)).chain([(usage_name, Some(usage))]).collect();
        self.update_registry(RegistryRequest::Write(records)).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_ends_when_the_clock_is_set_back() {
        let at = 10_000_000;
        let usage = TotpUsage { wrong: WRONG_CODES_MAX, barred_until: at + 60_000, ..TotpUsage::default() };
        let barred = [at - 7_200_000, at - 1_000, at, at + 60_000].map(|now| usage.is_barred(now));
        assert_eq!(barred, [false, true, true, false]);
    }

    /// RFC 6238 appendix B has these with eight digits.
    #[test]
    fn codes_match_rfc_test_vectors() {
        let secret = BASE32_NOPAD.encode(b"12345678901234567890");
        for (seconds, expected) in [(59, "287082"), (1_111_111_109, "081804"), (20_000_000_000, "353130")] {
            assert_eq!(code(&secret, seconds * 1_000).as_deref(), Some(expected));
        }
        let steps = [0, 59, 89, 90].map(|seconds| matching_step(&secret, "287 082", seconds * 1_000));
        assert_eq!(steps, [Some(1), Some(1), Some(1), None]);
        assert_eq!(code("", 0), None);
    }
}
