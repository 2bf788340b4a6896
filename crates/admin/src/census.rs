//! The census: the state of each account that `user count` needs, in the memory of the member that counts.
//!
//! The first count reads the accounts. A later one reads only those that a member has changed since
//! (`docs/decisions/0063-census.md`).

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};

use futures_util::future::try_join_all;
use stentor_engine::ClusterMemberId;
use stentor_xmpp::BareJid;

use crate::cli::plural;
use crate::limits::{ACTIVITY_DAYS_MAX, CONTROL_PAGE_ENTRIES_MAX};
use crate::operations::shared::account_lookup::exists;
use crate::operations::shared::account_state::AccountState;
use crate::{AdminContext, Caller, ControlError, OperationResult, members};

const DAY_MILLISECONDS: u64 = 86_400_000;

/// The accounts of the domains that this member has counted. Deleted accounts are not among them.
#[derive(Debug, Default)]
pub struct AccountCensus {
    /// `None` if changes may have been missed.
    cursor: Option<ChangeCursor>,
    domains: BTreeMap<String, DomainCensus>,
    /// True if it has all domains, so that a missing one has no accounts.
    is_complete: bool,
    hasher: RandomState,
}

/// The changes of accounts that the census has applied.
#[derive(Debug)]
struct ChangeCursor {
    /// The version of the routing table. With another one, a member that had changes may be gone.
    table_version: Option<u64>,
    /// The number of each member's next change. `None` stands for this member.
    positions: Vec<(Option<ClusterMemberId>, u64)>,
}

/// The accounts of one domain. A hash stands for an address, which saves most of the memory.
#[derive(Debug, Default)]
struct DomainCensus {
    accounts: HashSet<u64>,
    /// The last login or logout of the accounts that were active within [`ACTIVITY_DAYS_MAX`].
    seen: HashMap<u64, u64>,
    disabled: BTreeSet<String>,
}

impl DomainCensus {
    /// Replaces the state of an account. Without one, the account is gone.
    fn update(&mut self, hasher: &RandomState, account: &BareJid, state: Option<AccountState>) {
        let hash = hasher.hash_one(account.as_str());
        self.accounts.remove(&hash);
        self.seen.remove(&hash);
        self.disabled.remove(account.as_str());
        let Some(state) = state else { return };
        self.accounts.insert(hash);
        self.seen.extend(state.seen.map(|seen| (hash, seen)));
        if state.disabled.is_some() {
            self.disabled.insert(account.to_string());
        }
    }
}

impl ChangeCursor {
    /// The cursor after the last change of each member. `None` if one does not respond, like a member of 0.5.0.
    async fn at_end(context: &AdminContext) -> Option<Self> {
        let mut sources = vec![None];
        let mut table_version = None;
        if let Some(cluster) = &context.cluster {
            let table = cluster.table();
            let others = table.members().iter().filter(|(_, member)| *member.info.name != *cluster.name());
            sources.extend(others.map(|(id, _)| Some(*id)));
            table_version = Some(table.version());
        }
        let mut positions = Vec::new();
        for member in sources {
            let page = members::account_changes(&context.administration, member, u64::MAX).await?;
            positions.push((member, page.first));
        }
        Some(Self { table_version, positions })
    }

    /// The accounts that were changed after this cursor, and the cursor after those. `None` if changes are missing.
    async fn changes(&self, context: &AdminContext) -> Option<(Vec<BareJid>, Self)> {
        if self.table_version != context.cluster.as_ref().map(|cluster| cluster.table().version()) {
            return None;
        }
        let mut changed = BTreeSet::new();
        let mut positions = self.positions.clone();
        for (member, position) in &mut positions {
            loop {
                let page = members::account_changes(&context.administration, *member, *position).await?;
                if page.first != *position {
                    return None;
                }
                *position += page.accounts.len() as u64;
                changed.extend(page.accounts.iter().filter_map(|account| BareJid::parse(account).ok()));
                if page.accounts.len() < CONTROL_PAGE_ENTRIES_MAX {
                    break;
                }
            }
        }
        Some((changed.into_iter().collect(), Self { table_version: self.table_version, positions }))
    }
}

impl AccountCensus {
    /// Brings it up to date for a domain, or for all. It stays valid if this fails or is cancelled.
    pub(crate) async fn refresh(
        &mut self,
        context: &AdminContext,
        caller: &Caller,
        scope: Option<&str>,
    ) -> OperationResult<()> {
        let changes = match &self.cursor {
            Some(cursor) => cursor.changes(context).await,
            None => None,
        };
        match changes {
            Some((changed, cursor)) => {
                self.read_changed(context, changed).await?;
                self.cursor = Some(cursor);
            }
            // The cursor comes first, so that the next count applies the changes during the scan.
            None => *self = Self { cursor: ChangeCursor::at_end(context).await, ..Self::default() },
        }
        if !scope.map_or(self.is_complete, |domain| self.has_domain(domain)) {
            self.scan(context, caller, scope).await?;
        }
        let oldest = AdminContext::now().saturating_sub(ACTIVITY_DAYS_MAX * DAY_MILLISECONDS);
        for domain in self.domains.values_mut() {
            domain.seen.retain(|_, seen| *seen > oldest);
        }
        Ok(())
    }

    fn has_domain(&self, domain: &str) -> bool {
        self.is_complete || self.domains.contains_key(domain)
    }

    async fn read_changed(
        &mut self,
        context: &AdminContext,
        mut changed: Vec<BareJid>,
    ) -> OperationResult<()> {
        changed.retain(|account| self.has_domain(account.domain()));
        for batch in changed.chunks(CONTROL_PAGE_ENTRIES_MAX) {
            let states = try_join_all(batch.iter().map(|account| state_if_exists(context, account))).await?;
            for (account, state) in batch.iter().zip(states) {
                self.domains.entry(account.domain().to_owned()).or_default().update(
                    &self.hasher,
                    account,
                    state,
                );
            }
        }
        Ok(())
    }

    /// Reads all accounts of a domain, or of all domains.
    async fn scan(
        &mut self,
        context: &AdminContext,
        caller: &Caller,
        scope: Option<&str>,
    ) -> OperationResult<()> {
        let mut domains =
            BTreeMap::from_iter(scope.map(|domain| (domain.to_owned(), DomainCensus::default())));
        let mut after = None;
        let mut count = 0;
        loop {
            let page = context.administration.accounts(scope, after, CONTROL_PAGE_ENTRIES_MAX).await;
            let page = page.map_err(ControlError::unexpected)?;
            let mut accounts: Vec<BareJid> =
                page.iter().filter_map(|owner| BareJid::parse(&owner.address).ok()).collect();
            let states =
                try_join_all(accounts.iter().map(|account| AccountState::read(context, account))).await?;
            for (account, state) in accounts.iter().zip(states) {
                domains.entry(account.domain().to_owned()).or_default().update(&self.hasher, account, state);
            }
            count += accounts.len() as u64;
            after = accounts.pop();
            if page.len() < CONTROL_PAGE_ENTRIES_MAX || after.is_none() {
                break;
            }
            caller.report_progress(format!("counted {}", plural(count, "account")));
        }
        self.domains.extend(domains);
        self.is_complete |= scope.is_none();
        Ok(())
    }

    fn domains_in<'a>(&'a self, scope: Option<&'a str>) -> impl Iterator<Item = &'a DomainCensus> {
        let named = self.domains.iter().filter(move |(name, _)| scope.is_none_or(|scope| scope == *name));
        named.map(|(_, domain)| domain)
    }

    /// True if it has this account.
    pub(crate) fn contains(&self, account: &BareJid) -> bool {
        let hash = self.hasher.hash_one(account.as_str());
        self.domains.get(account.domain()).is_some_and(|domain| domain.accounts.contains(&hash))
    }

    /// The number of accounts.
    pub(crate) fn count(&self, scope: Option<&str>) -> u64 {
        self.domains_in(scope).map(|domain| domain.accounts.len() as u64).sum()
    }

    /// The number of accounts that have a session, or have logged in or out within `days`.
    pub(crate) fn count_active(&self, scope: Option<&str>, with_session: &[BareJid], days: u64) -> u64 {
        let since = AdminContext::now().saturating_sub(days * DAY_MILLISECONDS);
        let with_session: HashSet<u64> =
            with_session.iter().map(|account| self.hasher.hash_one(account.as_str())).collect();
        let seen = self.domains_in(scope).flat_map(|domain| &domain.seen);
        let others = seen.filter(|(hash, seen)| **seen > since && !with_session.contains(hash));
        (with_session.len() + others.count()) as u64
    }

    /// The number of disabled accounts, and the first `limit` of their addresses.
    pub(crate) fn disabled(&self, scope: Option<&str>, limit: usize) -> (u64, Vec<String>) {
        let count = self.domains_in(scope).map(|domain| domain.disabled.len() as u64).sum();
        let first = self.domains_in(scope).flat_map(|domain| domain.disabled.iter().take(limit));
        (count, BTreeSet::from_iter(first).into_iter().take(limit).cloned().collect())
    }
}

async fn state_if_exists(context: &AdminContext, account: &BareJid) -> OperationResult<Option<AccountState>> {
    if exists(context, account).await? { AccountState::read(context, account).await } else { Ok(None) }
}
