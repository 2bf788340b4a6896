//! Logins to the console, the links that lead to one, and logins to the page of an account.
//! The registry has them, so they hold on every member.
//!
//! A login has no rights of its own. It names a token or an account, whose rights are read at each request. Its secret
//! is the time at which it ends, a dot, and 256 random bits. Its record is named by that time and the secret's digest,
//! so the expired ones come first.

use std::time::Instant;

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use stentor_engine::{FormatLevel, Reply};
use stentor_entities::registry::Change;
use stentor_xmpp::BareJid;

use crate::inputs::Account;
use crate::limits::{EXPIRED_LOGINS_AT_ONCE, LOGIN_TIME, OWNER_LOGIN_TIME};
use crate::registry::VERSION;
use crate::tokens::digest;
use crate::{Answer, Caller, Context, ControlError, Identity};

const LOGIN: &str = "login";
const LINK: &str = "login-link";
const OWNER: &str = "login-owner";

#[derive(Serialize, Deserialize)]
struct Stored {
    v: u8,
    holder: Holder,
}

/// Whose rights a login has.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Holder {
    /// The id of a token.
    Token(String),
    /// The id of a token that exists only for this login.
    Link(String),
    /// An account, with the digest of its credential. So a new password ends the login.
    Account { jid: String, credential: String },
}

/// When the login with this secret ends.
fn end_of(secret: &str) -> Option<u64> {
    secret.split_once('.')?.0.parse().ok()
}

/// The name of the record for a secret. `None` if its time is over, or it is none.
fn name_of(kind: &str, secret: &str) -> Option<String> {
    let ends = end_of(secret)?;
    (Context::now() < ends).then(|| format!("{kind} {ends:020} {}", digest(secret)))
}

impl Context {
    /// Stores a login or a link, and deletes some expired ones. Returns its secret.
    async fn store_login(&self, kind: &str, holder: Holder, milliseconds: u64) -> Answer<String> {
        let mut random = [0; 32];
        getrandom::fill(&mut random).map_err(ControlError::fault)?;
        let now = Self::now();
        let secret = format!("{}.{}", now + milliseconds, HEXLOWER.encode(&random));
        let name = name_of(kind, &secret).ok_or_else(ControlError::failed)?;
        let (oldest, valid) =
            (self.records(kind, "", EXPIRED_LOGINS_AT_ONCE).await?, format!("{kind} {now:020}"));
        let expired =
            oldest.iter().filter(|record| *record.key < *valid).map(|record| (record.key.to_string(), None));
        let value = serde_json::json!(Stored { v: VERSION, holder }).to_string();
        self.register(Change::Write(expired.chain([(name, Some(value))]).collect())).await?;
        Ok(secret)
    }

    /// Deletes a login or a link. Of several calls at the same time, on any members, only one gets its holder.
    async fn take_login(&self, kind: &str, secret: &str) -> Answer<Option<Holder>> {
        let Some(name) = name_of(kind, secret) else { return Ok(None) };
        let Some(Stored { holder, .. }) = self.record(&name).await? else { return Ok(None) };
        Ok((self.register(Change::Take(vec![name])).await? == Reply::Done).then_some(holder))
    }

    async fn credential_of(&self, jid: &BareJid) -> Answer<Option<String>> {
        let found = self.services.credentials.credential(jid).await;
        let found = found.map_err(|_| ControlError::unavailable("the store did not answer; try again"))?;
        Ok(found.into_account().map(|credential| digest(&credential.to_json())))
    }

    async fn caller_of_holder(&self, holder: &Holder, given: u64) -> Answer<Option<Caller>> {
        match holder {
            Holder::Token(id) | Holder::Link(id) => match self.token_with_id(id).await? {
                // The token of a link only measures the login. It does not limit the tokens that are created in it.
                Some(token) if matches!(holder, Holder::Link(_)) => {
                    Ok(self.caller_of_token(token).await?.map(|caller| Caller { expires: None, ..caller }))
                }
                Some(token) => self.caller_of_token(token).await,
                None => Ok(None),
            },
            Holder::Account { .. } => match self.account_of(holder).await? {
                Some(jid) if self.second_factor_since(&jid).await? <= Some(given) => {
                    self.caller_since(&jid, given).await
                }
                _ => Ok(None),
            },
        }
    }

    /// The holder's account, if it still has that credential, and its provider still admits it.
    async fn account_of(&self, holder: &Holder) -> Answer<Option<BareJid>> {
        let Holder::Account { jid, credential } = holder else { return Ok(None) };
        let Ok(jid) = BareJid::parse(jid) else { return Ok(None) };
        // A login is shorter than the time for which an outage is excused.
        let holds = self.credential_of(&jid).await?.as_ref() == Some(credential)
            && self.providers.still_admits(&jid, Self::now()).await?;
        Ok(holds.then_some(jid))
    }

    async fn holder_of(&self, jid: &BareJid) -> Answer<Holder> {
        Ok(Holder::Account {
            jid: jid.to_string(),
            credential: self.credential_of(jid).await?.unwrap_or_default(),
        })
    }

    /// Returns the secret of a new login to the page of an account whose owner has shown its password. `None` if the
    /// account may not act.
    ///
    /// # Errors
    /// The format level is too low, the account has used up its rate, or the store has not answered.
    pub async fn log_in_owner(&self, jid: &BareJid) -> Answer<Option<String>> {
        let needed = FormatLevel::new(3);
        self.administration
            .level()
            .require(needed, "the page of an account")
            .map_err(ControlError::not_configured)?;
        self.shares.rates.admit_owner(jid, Instant::now())?;
        if !self.permits(jid).await?.holds(u64::MAX) {
            return Ok(None);
        }
        self.store_login(OWNER, self.holder_of(jid).await?, OWNER_LOGIN_TIME.as_millis() as u64)
            .await
            .map(Some)
    }

    /// The owner who is logged in with this secret, if that login is still a permit.
    ///
    /// # Errors
    /// The account has used up its rate, or the store has not answered.
    pub async fn owner_of_login(&self, secret: &str) -> Answer<Option<Account>> {
        let Some(name) = name_of(OWNER, secret) else { return Ok(None) };
        let Some(Stored { holder, .. }) = self.record(&name).await? else { return Ok(None) };
        let Some(jid) = self.account_of(&holder).await? else { return Ok(None) };
        self.shares.rates.admit_owner(&jid, Instant::now())?;
        let given = end_of(secret).unwrap_or(0).saturating_sub(OWNER_LOGIN_TIME.as_millis() as u64);
        let holds = self.expect_served(jid.domain()).is_ok()
            && self.permits(&jid).await?.holds(given)
            && self.created(&jid).await? <= given;
        Ok(holds.then_some(Account(jid)))
    }

    /// Ends such a login on all members.
    ///
    /// # Errors
    /// The store has not answered.
    pub async fn log_out_owner(&self, secret: &str) -> Answer<()> {
        self.take_login(OWNER, secret).await.map(drop)
    }

    /// Stores a link that logs in once with this token, and returns its secret.
    pub(crate) async fn store_link(&self, token: &str, milliseconds: u64) -> Answer<String> {
        self.store_login(LINK, Holder::Link(token.to_owned()), milliseconds).await
    }

    /// Uses a link up. Returns the secret of its login, or `None` if the link is not valid.
    ///
    /// # Errors
    /// The store has not answered.
    pub async fn log_in_by_link(&self, link: &str) -> Answer<Option<String>> {
        let Some(holder) = self.take_login(LINK, link).await? else { return Ok(None) };
        if self.caller_of_holder(&holder, Self::now()).await?.is_none() {
            return Ok(None);
        }
        self.store_login(LOGIN, holder, LOGIN_TIME.as_millis() as u64).await.map(Some)
    }

    /// Returns the secret of a new login for a caller who has shown a token or a password.
    ///
    /// # Errors
    /// The store has not answered.
    pub async fn log_in(&self, caller: &Caller) -> Answer<String> {
        let holder = match &caller.identity {
            Identity::Token { id, .. } => Holder::Token(id.clone()),
            Identity::Account(jid) => self.holder_of(jid).await?,
            Identity::Operator | Identity::Owner(_) | Identity::Script(_) => {
                return Err(ControlError::forbidden("the operator logs in by a link"));
            }
        };
        self.store_login(LOGIN, holder, LOGIN_TIME.as_millis() as u64).await
    }

    /// The caller who is logged in with this secret. `None` if the login, its token or its account's role has ended.
    ///
    /// # Errors
    /// The store has not answered.
    pub async fn caller_of_login(&self, secret: &str) -> Answer<Option<Caller>> {
        let Some(name) = name_of(LOGIN, secret) else { return Ok(None) };
        let Some(Stored { holder, .. }) = self.record(&name).await? else { return Ok(None) };
        let given = end_of(secret).unwrap_or(0).saturating_sub(LOGIN_TIME.as_millis() as u64);
        self.caller_of_holder(&holder, given).await
    }

    /// Ends a login on all members.
    ///
    /// # Errors
    /// The store has not answered.
    pub async fn log_out(&self, secret: &str) -> Answer<()> {
        if let Some(Holder::Link(id)) = self.take_login(LOGIN, secret).await?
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
        let (past, future) = (Context::now() - 1, Context::now() + 60_000);
        assert_eq!(name_of(LOGIN, &format!("{past}.a")), None);
        assert_eq!(name_of(LOGIN, "a"), None);
        let secret = format!("{future}.a");
        assert!(name_of(LOGIN, &secret).is_some_and(|name| Some(name) != name_of(LINK, &secret)));
    }
}
