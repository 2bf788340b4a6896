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
use stentor_engine::CommandReply;
use stentor_entity_core::account_model::status::AccountGeneration;
use stentor_entity_core::registry::RegistryRequest;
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
    /// new login, as a resumed stream is.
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
    Account {
        jid: String,
        credential: String,
        /// The result of `reconfirmed_at` at the login. It is compared for equality, so the members' clocks do not
        /// matter.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reconfirmed: Option<u64>,
        /// `None` in a login that 0.3.0 has stored.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        generation: Option<LoginGeneration>,
    },
}

/// The state of an account at a login. A change of `account` ends its logins, and any change those to the console.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct LoginGeneration {
    account: AccountGeneration,
    /// When its role was granted.
    role: Option<u64>,
    /// When its second factor was set up or removed.
    second_factor: Option<u64>,
}

impl LoginPrincipal {
    fn generation(&self) -> Option<LoginGeneration> {
        match self {
            Self::Account { generation, .. } => *generation,
            Self::Token(_) | Self::Link(_) => None,
        }
    }

    /// True if a login to the account page belongs to the current generation. One from 0.3.0 is judged by its time.
    fn is_valid_for_owner(&self, issued_at: u64, current: AccountGeneration) -> bool {
        self.generation().map_or(current.began_at() <= issued_at, |own| own.account == current)
    }

    /// True if a login to the console belongs to the current generation. One from 0.3.0 is judged by its time.
    fn is_valid_for_console(&self, issued_at: u64, current: LoginGeneration) -> bool {
        let began_at = Some(current.account.began_at()).max(current.role).max(current.second_factor);
        self.generation().map_or(began_at <= Some(issued_at), |own| own == current)
    }
}

/// An account whose password was right. A login that is made from it ends with that password, also if the password
/// has changed since the check.
pub(crate) struct PasswordProof {
    principal: LoginPrincipal,
    /// When the check ended, in milliseconds since 1970 UTC.
    at: u64,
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
    /// Stores a login or a link that `ends` at this time, and deletes some expired ones. Returns its secret.
    async fn store_login(
        &self,
        kind: &str,
        principal: LoginPrincipal,
        address: Option<IpAddr>,
        ends: u64,
    ) -> OperationResult<String> {
        let mut random = [0; 32];
        getrandom::fill(&mut random).map_err(ControlError::unexpected)?;
        let secret = format!("{ends}.{}", HEXLOWER.encode(&random));
        let name = record_name(kind, &secret).ok_or_else(ControlError::failed)?;
        let oldest = self.registry_records(kind, "", EXPIRED_LOGINS_BATCH_SIZE).await?;
        let valid = format!("{kind} {:020}", self.expiry_time());
        let expired =
            oldest.iter().filter(|record| *record.key < *valid).map(|record| (record.key.to_string(), None));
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

    /// When an account last showed a signed token after its provider's `session_seconds` had passed.
    async fn reconfirmed_at(&self, jid: &BareJid) -> OperationResult<Option<u64>> {
        let state = self.providers.external_state(jid).await?;
        Ok(state.and_then(|state| state.identity.reconfirmed))
    }

    async fn login_generation(&self, jid: &BareJid) -> OperationResult<LoginGeneration> {
        Ok(LoginGeneration {
            account: self.permits(jid).await?.generation,
            role: self.stored_grant(jid).await?.map(|grant| grant.scope.since),
            second_factor: self.second_factor_changed_at(jid).await?,
        })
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
            LoginPrincipal::Account { .. } => {
                let Some(jid) = self.principal_account(principal).await? else { return Ok(None) };
                // In this order, a login never gets the rights of a later role.
                let Some(caller) = self.caller_for_account(&jid).await? else { return Ok(None) };
                let current = self.login_generation(&jid).await?;
                Ok(principal.is_valid_for_console(issued_at, current).then_some(caller))
            }
        }
    }

    /// The holder's account, if it still has that credential, and its provider has admitted it without a break.
    async fn principal_account(&self, principal: &LoginPrincipal) -> OperationResult<Option<BareJid>> {
        let LoginPrincipal::Account { jid, credential, reconfirmed, .. } = principal else { return Ok(None) };
        let Ok(jid) = BareJid::parse(jid) else { return Ok(None) };
        // A login is shorter than the time for which an outage of the provider is tolerated.
        let is_valid = self.credential_digest(&jid).await?.as_ref() == Some(credential)
            && self.providers.is_still_admitted(&jid, Self::now()).await?
            && self.reconfirmed_at(&jid).await? == *reconfirmed;
        Ok(is_valid.then_some(jid))
    }

    /// Checks a password like [`Self::verify_password`]. `None` if it is wrong.
    pub(crate) async fn prove_password(
        &self,
        address: IpAddr,
        jid: &BareJid,
        password: &str,
    ) -> OperationResult<Option<PasswordProof>> {
        // Read first, so that the old password never gets the digest of a new one.
        let known = self.credential_digest(jid).await?;
        if !self.verify_password(address, jid, password).await? {
            return Ok(None);
        }
        let credential = match known {
            Some(credential) => credential,
            // A login provider has created the account during the check.
            None => self.credential_digest(jid).await?.unwrap_or_default(),
        };
        // Read last, since this very login may have changed them.
        let reconfirmed = self.reconfirmed_at(jid).await?;
        let generation = Some(self.login_generation(jid).await?);
        let principal = LoginPrincipal::Account { jid: jid.to_string(), credential, reconfirmed, generation };
        Ok(Some(PasswordProof { principal, at: Self::now() }))
    }

    /// Returns the secret of a new login to the account page.
    pub(crate) async fn store_owner_login(
        &self,
        jid: &BareJid,
        proof: PasswordProof,
        peer: IpAddr,
    ) -> OperationResult<String> {
        self.quotas.rate_limits.admit_owner(jid, Instant::now())?;
        self.store_login(OWNER, proof.principal, Some(peer), proof.at + OWNER_LOGIN_TTL.as_millis() as u64)
            .await
    }

    /// The account of a valid login to the account page, and the network address from which it was admitted.
    async fn find_owner_login(&self, secret: &str) -> OperationResult<Option<(BareJid, Option<IpAddr>)>> {
        let Some(name) = record_name(OWNER, secret) else { return Ok(None) };
        let Some(LoginRecord { holder, address, .. }) = self.registry_record(&name).await? else {
            return Ok(None);
        };
        let Some(jid) = self.principal_account(&holder).await? else { return Ok(None) };
        let issued_at = parse_expiry(secret).unwrap_or(0).saturating_sub(OWNER_LOGIN_TTL.as_millis() as u64);
        let current = self.active_generation(&jid).await?;
        let is_valid = current.is_some_and(|current| holder.is_valid_for_owner(issued_at, current));
        Ok(is_valid.then_some((jid, address)))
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
        let Some((jid, address)) = self.find_owner_login(secret).await? else { return Ok(None) };
        self.quotas.rate_limits.admit_owner(&jid, Instant::now())?;
        let is_admitted =
            address == Some(peer) || self.admit_page_login(LoginPageKind::Account, &jid, peer).await?;
        Ok(is_admitted.then_some(AccountJid(jid)))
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
        self.store_login(LINK, LoginPrincipal::Link(token.to_owned()), None, Self::now() + milliseconds).await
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
        self.store_console_login(holder, None, Self::now()).await.map(Some)
    }

    async fn store_console_login(
        &self,
        principal: LoginPrincipal,
        address: Option<IpAddr>,
        issued_at: u64,
    ) -> OperationResult<String> {
        self.store_login(LOGIN, principal, address, issued_at + LOGIN_TTL.as_millis() as u64).await
    }

    /// Returns the secret of a new login to the console for an account.
    pub(crate) async fn store_administrator_login(
        &self,
        proof: PasswordProof,
        peer: IpAddr,
    ) -> OperationResult<String> {
        self.store_console_login(proof.principal, Some(peer), proof.at).await
    }

    /// Logs in to the console with an API token. Returns its holder and the login's secret, or `None` if the token is
    /// not valid.
    ///
    /// # Errors
    /// Those of [`Self::authenticate_token`].
    pub async fn log_in_by_token(
        &self,
        token: &str,
        peer: IpAddr,
    ) -> OperationResult<Option<(Caller, String)>> {
        let Some(caller) = self.authenticate_token(token, peer).await? else { return Ok(None) };
        let CallerIdentity::Token { id, .. } = &caller.identity else { return Ok(None) };
        let secret =
            self.store_console_login(LoginPrincipal::Token(id.clone()), Some(peer), Self::now()).await?;
        Ok(Some((caller, secret)))
    }

    /// Replaces a login to the console whose account has changed its second factor, which ends all its logins. Returns
    /// the new secret. The new login still ends with the password of the old one.
    ///
    /// # Errors
    /// The login has expired or was logged out, or the store has not responded.
    pub async fn renew_login(&self, secret: &str, peer: IpAddr) -> OperationResult<String> {
        let principal = self.take_login(LOGIN, secret).await?;
        let mut principal =
            principal.ok_or_else(|| ControlError::forbidden("your login has ended; log in again"))?;
        if let LoginPrincipal::Account { jid, generation: Some(generation), .. } = &mut principal {
            let jid = BareJid::parse(jid).map_err(ControlError::internal)?;
            generation.second_factor = self.second_factor_changed_at(&jid).await?;
        }
        self.store_console_login(principal, Some(peer), Self::now()).await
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
    fn login_is_judged_by_its_generation_or_else_by_its_time() {
        let account = AccountGeneration { created: 100, since: 500 };
        let current = LoginGeneration { account, role: Some(600), second_factor: Some(700) };
        let check = |generation: Option<LoginGeneration>, issued_at, expected: (bool, bool)| {
            let stored = serde_json::json!({ "account": { "jid": "a@b", "credential": "", "generation": generation } });
            let login: LoginPrincipal = serde_json::from_value(stored.clone()).unwrap();
            let found = (
                login.is_valid_for_owner(issued_at, account),
                login.is_valid_for_console(issued_at, current),
            );
            assert_eq!(found, expected, "{stored} at {issued_at}");
        };
        check(Some(current), 0, (true, true));
        check(Some(LoginGeneration { role: Some(599), ..current }), 900, (true, false));
        check(Some(LoginGeneration { second_factor: None, ..current }), 900, (true, false));
        for account in
            [AccountGeneration { since: 800, ..account }, AccountGeneration { created: 99, ..account }]
        {
            check(Some(LoginGeneration { account, ..current }), 900, (false, false));
        }
        check(None, 499, (false, false));
        check(None, 699, (true, false));
        check(None, 700, (true, true));
    }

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
