//! Accounts that have a role. The role is a record of the account, so nobody inherits it with the name. The registry
//! lists these accounts.

use stentor_entity_core::protocol::accounts::SetRole;

use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::DomainTable;
use stentor_entity_core::account_model::status::{AccountGeneration, GrantValidity, RoleScope};
use stentor_entity_core::account_model::{ROLE, collection};
use stentor_entity_core::registry::RegistryRequest;
use stentor_xmpp::BareJid;

use crate::registry::{VERSION, decode};
use crate::tokens::digest;
use crate::{AdminContext, AdminRole, Caller, CallerIdentity, ControlError, OperationResult};

/// The rights of an account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RoleGrant {
    v: u8,
    pub(crate) role: AdminRole,
    #[serde(flatten)]
    pub(crate) scope: RoleScope,
}

impl RoleGrant {
    pub(crate) fn new(
        role: AdminRole,
        domain: Option<String>,
        expires: Option<u64>,
        domains: &DomainTable,
    ) -> Self {
        let domain_generation = domain.as_deref().map(|domain| domains.generation(domain));
        Self {
            v: VERSION,
            role,
            scope: RoleScope { domain, since: AdminContext::now(), domain_generation, expires },
        }
    }

    /// True if it expires no earlier than `other`, or never.
    pub(crate) fn lasts_as_long_as(&self, other: &Self) -> bool {
        self.scope.expires.unwrap_or(u64::MAX) >= other.scope.expires.unwrap_or(u64::MAX)
    }

    /// True if it allows all that `other` does.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        self.role >= other.role && (self.scope.domain.is_none() || self.scope.domain == other.scope.domain)
    }

    /// True if it allows everything on the whole server, and does not expire.
    pub(crate) fn is_unlimited(&self) -> bool {
        self.role == AdminRole::Administer && self.scope.domain.is_none() && self.scope.expires.is_none()
    }
}

/// An account in the registry's list.
#[derive(Serialize, Deserialize)]
struct AdministratorRecord {
    v: u8,
    jid: String,
}

/// An account's key in the list. It consists of digests, because an address may be longer than a record's name.
fn index_key(jid: &BareJid) -> [String; 2] {
    [digest(jid.domain()), digest(jid.as_str())]
}

impl AdminContext {
    /// An account's rights, also if it is disabled. `None` if it has no role, or the role has ended.
    pub(crate) async fn role_grant(&self, jid: &BareJid) -> OperationResult<Option<RoleGrant>> {
        let stored = self.stored_grant(jid).await?;
        Ok(stored.filter(|grant| !grant.scope.has_ended(&self.hosts().domains, Self::now())))
    }

    /// The record of an account's role, also if the role has ended.
    pub(crate) async fn stored_grant(&self, jid: &BareJid) -> OperationResult<Option<RoleGrant>> {
        let role = StoreQuery::Record { collection: collection::STATE, key: ROLE.into() };
        let results = self.read(EntityKey::User(jid.clone()), vec![role]).await?;
        let [QueryResult::Record(Some(role))] = &results[..] else { return Ok(None) };
        Ok(decode(ROLE, &role.value))
    }

    /// Reads an account's standing and generation.
    pub(crate) async fn permits(&self, jid: &BareJid) -> OperationResult<GrantValidity> {
        let grant_validity = self.administration.permits(jid).await;
        grant_validity.ok_or_else(|| ControlError::unavailable("the store did not respond; try again"))
    }

    /// When the account with this address was created. `None` if there is none.
    pub(crate) async fn creation_time(&self, jid: &BareJid) -> OperationResult<Option<u64>> {
        let GrantValidity { status, generation } = self.permits(jid).await?;
        Ok(status.exists.then_some(generation.created))
    }

    /// The generation that a grant of an account must name to be valid. `None` if the account may not act.
    pub(crate) async fn active_generation(
        &self,
        jid: &BareJid,
    ) -> OperationResult<Option<AccountGeneration>> {
        if self.require_served(jid.domain()).is_err() {
            return Ok(None);
        }
        let GrantValidity { status, generation } = self.permits(jid).await?;
        Ok(status.check_active().is_ok().then_some(generation))
    }

    /// An account's current grant, if it is in effect and has the role and domain of `grant`.
    pub(crate) async fn matching_grant(
        &self,
        jid: &BareJid,
        grant: &RoleGrant,
    ) -> OperationResult<Option<RoleGrant>> {
        let Some(current) = self.role_grant(jid).await? else { return Ok(None) };
        let is_same = current.role == grant.role && current.scope.domain == grant.scope.domain;
        Ok(is_same.then_some(current))
    }

    /// Gives an account these rights, or none. The list never lacks an account that has some.
    pub(crate) async fn set_grant(&self, jid: &BareJid, grant: Option<RoleGrant>) -> OperationResult<()> {
        let name = format!("administrator {}", index_key(jid).join(" "));
        if grant.is_some() {
            let listed =
                serde_json::json!(AdministratorRecord { v: VERSION, jid: jid.to_string() }).to_string();
            self.update_registry(RegistryRequest::Write(vec![(name.clone(), Some(listed))])).await?;
        }
        let record = grant.as_ref().map(|grant| serde_json::json!(grant).to_string()).unwrap_or_default();
        self.send_request(jid, SetRole { record }).await?;
        self.revocations.record_access(jid.clone());
        if grant.is_none() {
            self.update_registry(RegistryRequest::Write(vec![(name, None)])).await?;
        }
        Ok(())
    }

    /// The accounts in the list after one: those of a domain, or all. Some may have been removed since.
    pub(crate) async fn administrators(
        &self,
        domain: Option<&str>,
        after: Option<&BareJid>,
        limit: usize,
    ) -> OperationResult<Vec<BareJid>> {
        let [of_domain, of_account] = after.map(index_key).unwrap_or_default();
        let (prefix, after) = match domain {
            Some(domain) => (format!("administrator {}", digest(domain)), of_account),
            None => ("administrator".to_owned(), format!("{of_domain} {of_account}")),
        };
        let records = self.registry_records(&prefix, &after, limit).await?;
        let listed =
            records.iter().filter_map(|record| decode::<AdministratorRecord>(&record.key, &record.value));
        Ok(listed.filter_map(|listed| BareJid::parse(&listed.jid).ok()).collect())
    }

    /// An account as a caller. `None` if it has no role, is disabled, or its domain is not open.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn caller_for_account(&self, jid: &BareJid) -> OperationResult<Option<Caller>> {
        let Some(RoleGrant { role, scope, .. }) = self.role_grant(jid).await? else { return Ok(None) };
        let is_valid = self.require_open(jid.domain()).is_ok()
            && self.active_generation(jid).await?.is_some()
            && self.is_scope_served(scope.domain.as_deref());
        let caller = Caller::new(CallerIdentity::Account(jid.clone()), role, scope.domain);
        Ok(is_valid.then_some(Caller { expires: scope.expires, ..caller }))
    }
}
