//! Logins to the console, the links that lead to one, and logins to the page of an account.
//! They are stored in the registry, so they are valid on every member.
//!
//! A login has no rights of its own. It names a token or an account, whose rights are read at each request. Its secret
//! is the time at which it ends, a dot, and 256 random bits. Its record is named by that time and the secret's digest,
//! so the expired ones come first.

use std::net::IpAddr;
use std::time::Instant;

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use stentor_engine::{CommandReply, FormatLevel};
use stentor_entities::registry::RegistryRequest;
use stentor_xmpp::BareJid;

use crate::inputs::AccountJid;
use crate::limits::{EXPIRED_LOGINS_BATCH_SIZE, LOGIN_TTL, OWNER_LOGIN_TTL};
use crate::page_login::LoginPageKind;
use crate::registry::VERSION;
use crate::tokens::digest;
use crate::{AdminContext, Caller, CallerIdentity, ControlError, OperationResult};

const LOGIN: &str = "login";
const LINK: &str = "login-link";
const OWNER: &str = "login-owner";

#[derive(Serialize, Deserialize)]
struct LoginRecord {
    v: u8,
    holder: LoginPrincipal,
    /// The network address from which an account's login was admitted. A request from another one is checked like a
    /// new login, as a resumed stream is. Format level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
}

/// The principal whose rights a login has.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum LoginPrincipal {
    /// The id of a token.
    Token(String),
    /// The id of a token that exists only for this login.
    Link(String),
    /// An account, with the digest of its credential. So a new password ends the login.
    Account { jid: String, credential: String },
}

/// When the login with this secret ends.
fn parse_expiry(secret: &str) -> Option<u64> {
    secret.split_once('.')?.0.parse().ok()
}

/// The name of the record for a secret. `None` if the secret has expired or is malformed.
fn record_name(kind: &str, secret: &str) -> Option<String> {
    let ends = parse_expiry(secret)?;
    (AdminContext::now() < ends).then(|| format!("{kind} {ends:020} {}", digest(secret)))
}

impl AdminContext {
    /// Stores a login or a link, and deletes some expired ones. Returns its secret.
    async fn store_login(
        &self,
        kind: &str,
        principal: LoginPrincipal,
        address: Option<IpAddr>,
        milliseconds: u64,
    ) -> OperationResult<String> {
        let mut random = [0; 32];
        getrandom::fill(&mut random).map_err(ControlError::unexpected)?;
        let now = Self::now();
        let secret = format!("{}.{}", now + milliseconds, HEXLOWER.encode(&random));
        let name = record_name(kind, &secret).ok_or_else(ControlError::failed)?;
        let oldest = self.registry_records(kind, "", EXPIRED_LOGINS_BATCH_SIZE).await?;
        let valid = format!("{kind} {now:020}");
        let expired =
            oldest.iter().filter(|record| *record.key < *valid).map(|record| (record.key.to_string(), None));
        let address = if self.administration.level() >= FormatLevel::V4 { address } else { None };
        let value = serde_json::json!(LoginRecord { v: VERSION, holder: principal, address }).to_string();
        self.update_registry(RegistryRequest::Write(expired.chain([(name, Some(value))]).collect())).await?;
        Ok(secret)
    }

    /// Deletes a login or a link. Of several calls at the same time, on any members, only one gets its holder.
    async fn take_login(&self, kind: &str, secret: &str) -> OperationResult<Option<LoginPrincipal>> {
        let Some(name) = record_name(kind, secret) else { return Ok(None) };
        let Some(LoginRecord { holder: principal, .. }) = self.registry_record(&name).await? else {
            return Ok(None);
        };
        Ok((self.update_registry(RegistryRequest::Take(vec![name])).await? == CommandReply::Done)
            .then_some(principal))
    }

    async fn credential_digest(&self, jid: &BareJid) -> OperationResult<Option<String>> {
        let found = self.services.credentials.credential(jid).await;
        let found = found.map_err(|_| ControlError::unavailable("the store did not respond; try again"))?;
        Ok(found.into_account().map(|credential| digest(&credential.to_json())))
    }

    async fn caller_for_principal(
        &self,
        principal: &LoginPrincipal,
        issued_at: u64,
    ) -> OperationResult<Option<Caller>> {
        match principal {
            LoginPrincipal::Token(id) | LoginPrincipal::Link(id) => match self.token_with_id(id).await? {
                // The token of a link only measures the login. It does not limit the tokens that are created in it.
                Some(token) if matches!(principal, LoginPrincipal::Link(_)) => {
                    Ok(self.caller_for_token(token).map(|caller| Caller { expires: None, ..caller }))
                }
                Some(token) => Ok(self.caller_for_token(token)),
                None => Ok(None),
            },
            LoginPrincipal::Account { .. } => match self.principal_account(principal).await? {
                Some(jid) if self.second_factor_changed_at(&jid).await? <= Some(issued_at) => {
                    self.caller_for_account_since(&jid, issued_at).await
                }
                _ => Ok(None),
            },
        }
    }

    /// The holder's account, if it still has that credential, and its provider still admits it.
    async fn principal_account(&self, principal: &LoginPrincipal) -> OperationResult<Option<BareJid>> {
        let LoginPrincipal::Account { jid, credential } = principal else { return Ok(None) };
        let Ok(jid) = BareJid::parse(jid) else { return Ok(None) };
        // A login is shorter than the time for which an outage of the provider is tolerated.
        let is_valid = self.credential_digest(&jid).await?.as_ref() == Some(credential)
            && self.providers.is_still_admitted(&jid, Self::now()).await?;
        Ok(is_valid.then_some(jid))
    }

    async fn account_principal(&self, jid: &BareJid) -> OperationResult<LoginPrincipal> {
        Ok(LoginPrincipal::Account {
            jid: jid.to_string(),
            credential: self.credential_digest(jid).await?.unwrap_or_default(),
        })
    }

    /// Returns the secret of a new login to the account page, after [`Self::authenticate_owner`].
    ///
    /// # Errors
    /// The format level is too low, the account has exceeded its rate limit, or the store has not responded.
    pub async fn log_in_owner(&self, jid: &BareJid, peer: IpAddr) -> OperationResult<String> {
        let needed = FormatLevel::new(3);
        self.administration
            .level()
            .require(needed, "the page of an account")
            .map_err(ControlError::not_configured)?;
        self.quotas.rate_limits.admit_owner(jid, Instant::now())?;
        let principal = self.account_principal(jid).await?;
        self.store_login(OWNER, principal, Some(peer), OWNER_LOGIN_TTL.as_millis() as u64).await
    }

    /// The owner who is logged in with this secret, if that login is still valid.
    ///
    /// # Errors
    /// A script refuses `peer`, the account has exceeded its rate limit, or the store has not responded.
    pub async fn authenticate_owner_login(
        &self,
        secret: &str,
        peer: IpAddr,
    ) -> OperationResult<Option<AccountJid>> {
        let Some(name) = record_name(OWNER, secret) else { return Ok(None) };
        let Some(LoginRecord { holder, address, .. }) = self.registry_record(&name).await? else {
            return Ok(None);
        };
        let Some(jid) = self.principal_account(&holder).await? else { return Ok(None) };
        self.quotas.rate_limits.admit_owner(&jid, Instant::now())?;
        let issued_at = parse_expiry(secret).unwrap_or(0).saturating_sub(OWNER_LOGIN_TTL.as_millis() as u64);
        let is_valid = self.is_grant_valid(&jid, issued_at).await?
            && (address == Some(peer) || self.admit_page_login(LoginPageKind::Account, &jid, peer).await?);
        Ok(is_valid.then_some(AccountJid(jid)))
    }

    /// Ends a login to the page of an account, on all members.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn log_out_owner(&self, secret: &str) -> OperationResult<()> {
        self.take_login(OWNER, secret).await.map(drop)
    }

    /// Stores a link that logs in once with this token, and returns its secret.
    pub(crate) async fn store_login_link(&self, token: &str, milliseconds: u64) -> OperationResult<String> {
        self.store_login(LINK, LoginPrincipal::Link(token.to_owned()), None, milliseconds).await
    }

    /// Consumes a link. Returns the secret of its login, or `None` if the link is not valid.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn log_in_by_link(&self, link: &str) -> OperationResult<Option<String>> {
        let Some(holder) = self.take_login(LINK, link).await? else { return Ok(None) };
        if self.caller_for_principal(&holder, Self::now()).await?.is_none() {
            return Ok(None);
        }
        self.store_login(LOGIN, holder, None, LOGIN_TTL.as_millis() as u64).await.map(Some)
    }

    /// Returns the secret of a new login for a caller who has shown a token or a password.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn log_in(&self, caller: &Caller, peer: IpAddr) -> OperationResult<String> {
        let principal = match &caller.identity {
            CallerIdentity::Token { id, .. } => LoginPrincipal::Token(id.clone()),
            CallerIdentity::Account(jid) => self.account_principal(jid).await?,
            CallerIdentity::Operator | CallerIdentity::Owner(_) | CallerIdentity::Script(_) => {
                return Err(ControlError::forbidden(
                    "the operator must log in with a link; `stentor console` prints one",
                ));
            }
        };
        self.store_login(LOGIN, principal, Some(peer), LOGIN_TTL.as_millis() as u64).await
    }

    /// The caller who is logged in with this secret. `None` if the login, its token or its account's role has ended.
    ///
    /// # Errors
    /// A script refuses `peer`, or the store has not responded.
    pub async fn authenticate_login(&self, secret: &str, peer: IpAddr) -> OperationResult<Option<Caller>> {
        let Some(name) = record_name(LOGIN, secret) else { return Ok(None) };
        let Some(LoginRecord { holder, address, .. }) = self.registry_record(&name).await? else {
            return Ok(None);
        };
        let issued_at = parse_expiry(secret).unwrap_or(0).saturating_sub(LOGIN_TTL.as_millis() as u64);
        let Some(caller) = self.caller_for_principal(&holder, issued_at).await? else { return Ok(None) };
        let is_admitted = match &caller.identity {
            CallerIdentity::Account(jid) if address != Some(peer) => {
                self.admit_page_login(LoginPageKind::Console, jid, peer).await?
            }
            _ => true,
        };
        Ok(is_admitted.then_some(caller))
    }

    /// Ends a login on all members.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn log_out(&self, secret: &str) -> OperationResult<()> {
        if let Some(LoginPrincipal::Link(id)) = self.take_login(LOGIN, secret).await?
            && let Some(token) = self.token_with_id(&id).await?
        {
            self.revoke_token(&token).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_names_a_record_until_it_ends() {
        let past = AdminContext::now() - 1;
        let future = AdminContext::now() + 60_000;
        assert_eq!(record_name(LOGIN, &format!("{past}.a")), None);
        assert_eq!(record_name(LOGIN, "a"), None);
        let secret = format!("{future}.a");
        assert!(record_name(LOGIN, &secret).is_some_and(|name| Some(name) != record_name(LINK, &secret)));
    }
}
