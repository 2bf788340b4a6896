//! Accounts that have a role. The role is a record of the account, so nobody inherits it with the name. The registry
//! lists these accounts.

use std::net::IpAddr;
use stentor_entities::protocol::accounts::SetRole;

use serde::{Deserialize, Serialize};
use stentor_auth::Iterations;
use stentor_engine::{Key, Query, Rows};
use stentor_entities::registry::Change;
use stentor_entities::standing::Permits;
use stentor_entities::user::{ROLE, collection};
use stentor_xmpp::{BareJid, Condition};

use crate::registry::{VERSION, decode};
use crate::tokens::digest;
use crate::{Answer, Caller, Context, ControlError, Identity, Role};

/// The rights of an account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Grant {
    v: u8,
    pub(crate) role: Role,
    pub(crate) domain: Option<String>,
    /// Milliseconds since 1970 UTC.
    pub(crate) since: u64,
}

impl Grant {
    pub(crate) fn new(role: Role, domain: Option<String>) -> Self {
        Self { v: VERSION, role, domain, since: Context::now() }
    }
}

/// An account in the registry's list.
#[derive(Serialize, Deserialize)]
struct Listed {
    v: u8,
    jid: String,
}

/// An account's place in the list. An address may be longer than a record's name.
fn place(jid: &BareJid) -> [String; 2] {
    [digest(jid.domain()), digest(jid.as_str())]
}

impl Context {
    /// An account's rights, also if it is disabled.
    pub(crate) async fn grant_of(&self, jid: &BareJid) -> Answer<Option<Grant>> {
        let role = Query::Record { collection: collection::STATE, key: ROLE.into() };
        let rows = self.read(Key::User(jid.clone()), vec![role]).await?;
        let [Rows::Record(Some(role))] = &rows[..] else { return Ok(None) };
        Ok(decode(ROLE, &role.value))
    }

    /// Reads an account's standing and generation.
    pub(crate) async fn permits(&self, jid: &BareJid) -> Answer<Permits> {
        let permits = self.administration.permits(jid).await;
        permits.ok_or_else(|| ControlError::unavailable("the store did not answer; try again"))
    }

    /// When an account was created, in milliseconds since 1970 UTC. 0 if that is not on record.
    pub(crate) async fn created(&self, jid: &BareJid) -> Answer<u64> {
        let created = Query::Record { collection: collection::STATE, key: "created".into() };
        let rows = self.read(Key::User(jid.clone()), vec![created]).await?;
        let [Rows::Record(Some(created))] = &rows[..] else { return Ok(0) };
        Ok(decode::<serde_json::Value>("created", &created.value)
            .and_then(|it| it.get("at")?.as_u64())
            .unwrap_or(0))
    }

    /// Gives an account these rights, or none. The list never lacks an account that has some.
    pub(crate) async fn set_grant(&self, jid: &BareJid, grant: Option<Grant>) -> Answer<()> {
        let name = format!("administrator {}", place(jid).join(" "));
        if grant.is_some() {
            let listed = serde_json::json!(Listed { v: VERSION, jid: jid.to_string() }).to_string();
            self.register(Change::Write(vec![(name.clone(), Some(listed))])).await?;
        }
        let record = grant.as_ref().map(|grant| serde_json::json!(grant).to_string()).unwrap_or_default();
        self.tell(jid, SetRole { record }).await?;
        if grant.is_none() {
            self.register(Change::Write(vec![(name, None)])).await?;
        }
        Ok(())
    }

    /// The accounts in the list after one: those of a domain, or all. Some may have been removed since.
    pub(crate) async fn administrators(
        &self,
        domain: Option<&str>,
        after: Option<&BareJid>,
        limit: usize,
    ) -> Answer<Vec<BareJid>> {
        let [of_domain, of_account] = after.map(place).unwrap_or_default();
        let (prefix, after) = match domain {
            Some(domain) => (format!("administrator {}", digest(domain)), of_account),
            None => ("administrator".to_owned(), format!("{of_domain} {of_account}")),
        };
        let records = self.records(&prefix, &after, limit).await?;
        let listed = records.iter().filter_map(|record| decode::<Listed>(&record.key, &record.value));
        Ok(listed.filter_map(|listed| BareJid::parse(&listed.jid).ok()).collect())
    }

    /// An account as a caller. `None` if it has no role, is disabled, or its domain is not open.
    ///
    /// # Errors
    /// The store has not answered.
    pub async fn caller_of_account(&self, jid: &BareJid) -> Answer<Option<Caller>> {
        self.caller_since(jid, u64::MAX).await
    }

    /// The same for a permit that was given at this time. It must not be older than the role or the generation.
    pub(crate) async fn caller_since(&self, jid: &BareJid, given: u64) -> Answer<Option<Caller>> {
        let Some(Grant { role, domain, since, .. }) = self.grant_of(jid).await? else { return Ok(None) };
        let is_open = self.expect_served(jid.domain()).and(self.expect_open(jid.domain())).is_ok();
        let holds = is_open && given >= since && self.permits(jid).await?.holds(given);
        let is_valid = holds && self.has_kept(domain.as_deref(), since).await?;
        Ok(is_valid.then(|| Caller::new(Identity::Account(jid.clone()), role, domain)))
    }

    /// The same, if this is its password. Wrong ones count against `address`, as at a client's login.
    ///
    /// # Errors
    /// There were too many wrong passwords, or the store has not answered.
    pub async fn caller_of_password(
        &self,
        address: IpAddr,
        jid: &BareJid,
        password: &str,
    ) -> Answer<Option<Caller>> {
        match self.verify_password(address, jid, password).await? {
            true => self.caller_of_account(jid).await,
            false => Ok(None),
        }
    }

    /// True if this is the account's password. Wrong ones count against `address`.
    ///
    /// # Errors
    /// The same.
    pub async fn verify_password(&self, address: IpAddr, jid: &BareJid, password: &str) -> Answer<bool> {
        let iterations = u32::try_from(self.config().auth.scram_iterations).ok().and_then(Iterations::new);
        let iterations = iterations.ok_or_else(ControlError::failed)?;
        match self.services.check_password(address, jid, password, iterations).await {
            Ok(()) => Ok(true),
            Err(Condition::NotAuthorized) => Ok(false),
            Err(Condition::ResourceConstraint) => {
                Err(ControlError::too_many("too many wrong passwords; try again in some minutes"))
            }
            Err(Condition::RemoteServerTimeout) => {
                Err(ControlError::unavailable("the login provider did not answer; try again"))
            }
            Err(_) => Err(ControlError::unavailable("the store did not answer; try again")),
        }
    }
}
