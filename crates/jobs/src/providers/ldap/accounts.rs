//! Compares the accounts of a domain with a listing, and changes those that differ.

use std::collections::{BTreeSet, HashSet};
use std::future::ready;
use std::time::Instant;

use futures_util::future::{join_all, try_join_all};
use stentor_logins::ldap::{LdapListing, LdapUserStatus, LdapUsers};
use stentor_logins::{LoginTrace, ProviderUserStatus};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::LdapSyncRound;
use super::hold::hold_back;
use super::limits::CONCURRENT_DISABLES_MAX;
use super::newcomers::restricted_people;
use super::plan::{DisableReason, LdapAccountChange, LdapSyncPlan, decide};
use super::round::require_open;
use crate::groups::directory_groups;
use crate::limits::{WALK_FAILURES_MAX, WALK_PAGE_SIZE, WALK_RETRY_DELAY};
use crate::providers::AdmissionOutcome;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{ControlError, ControlErrorKind, ControlResult};

fn reserved_name_error() -> ControlError {
    ControlError::conflict(
        "the name is reserved, for example because its account was deleted; `stentor user create --no-password` \
         makes it available",
    )
}

impl LdapSyncRound<'_> {
    /// Plans the account changes. It reads the store, and loads no account.
    pub(super) async fn compare(&mut self, ldap_users: &LdapUsers) -> ControlResult<LdapSyncPlan> {
        let context = self.context;
        let mut plan = LdapSyncPlan::default();
        let mut seen = HashSet::new();
        let mut walk = EntityWalk::new(context, WalkTarget::Accounts, Some(self.domain));
        while let Some(page) = walk.next_page().await? {
            let accounts =
                try_join_all(page.iter().map(|key| context.providers.external_state(key.jid()))).await?;
            for (key, account) in page.iter().zip(accounts) {
                let (jid, Some(account)) = (key.jid(), account) else { continue };
                let (name, status) =
                    jid.local().and_then(|name| ldap_users.by_name.get_key_value(name)).unzip();
                seen.extend(name);
                let mut change = decide(status, Some(&account));
                if matches!(status, Some(LdapUserStatus::Enabled { identity, .. }) if account.has_other_identity(identity))
                {
                    match self.options.relinks {
                        true => change = Some(LdapAccountChange::Relink),
                        false => self.taken.extend(name.cloned()),
                    }
                }
                let is_unlisted = match status {
                    None => account.is_external,
                    Some(LdapUserStatus::Ambiguous(_)) => true,
                    Some(_) => name.is_some_and(|name| self.taken.contains(name)),
                };
                if is_unlisted {
                    self.unlisted.extend(jid.local().map(str::to_owned));
                }
                let enables = account.suspension.is_some()
                    && matches!(change, Some(LdapAccountChange::Enable | LdapAccountChange::Relink));
                if enables && name.is_some_and(|name| ldap_users.unconfirmed.contains(name)) {
                    change = None;
                }
                plan.changes.extend(change.map(|change| (jid.clone(), change)));
                plan.enabled +=
                    usize::from(!account.is_disabled && (account.is_external || status.is_some()));
            }
        }
        for (name, status) in &ldap_users.by_name {
            if !seen.contains(name) && !ldap_users.unconfirmed.contains(name) {
                plan.changes.extend(self.jid(name).zip(decide(Some(status), None)));
            }
        }
        Ok(plan)
    }

    /// Reports the plan of a dry run, and takes out the accounts that could not be created.
    pub(super) async fn preview(&mut self, plan: &mut LdapSyncPlan) -> ControlResult<()> {
        for (jid, change) in std::mem::take(&mut plan.changes) {
            if change == LdapAccountChange::Create && self.context.providers.is_reserved(&jid).await? {
                self.record_failure(&jid, &reserved_name_error())?;
            } else {
                self.report.record_change(&jid, change);
                plan.changes.push((jid, change));
            }
        }
        Ok(())
    }

    /// Holds back a plan that disables too many accounts.
    pub(super) async fn limit_disables(&mut self, plan: &mut LdapSyncPlan, listing: &LdapListing) {
        let missing = plan.missing();
        let allowed = self.losses_max(plan.enabled);
        let held = hold_back(&missing, &self.held.accounts, allowed);
        let deleted = self.newly_deleted(&held, listing).await;
        // Lost permissions look like deletions, so these have the same limit.
        self.held.accounts = if deleted.len() <= allowed { &held - &deleted } else { held };
        if self.held.accounts.is_empty() {
            return;
        }
        plan.hold(&self.held.accounts);
        self.errors.push(format!(
            "the sync would disable {} of {} accounts, but disable_percent_max allows {allowed}; run \
             `stentor ldap sync` with --dry-run to list them, or with --force to disable them",
            missing.len(),
            plan.enabled
        ));
    }

    /// The deleted people among those whom this round is the first to hold back. They are no part of an accident that has
    /// moved or filtered out the others. Empty if the directory does not say.
    async fn newly_deleted(&self, held: &BTreeSet<String>, listing: &LdapListing) -> BTreeSet<String> {
        let localparts: Vec<&str> = held.difference(&self.held.accounts).map(String::as_str).collect();
        if localparts.is_empty() {
            return BTreeSet::new();
        }
        self.ldap.deleted_users(self.domain, listing, &localparts).await.unwrap_or_else(|error| {
            tracing::warn!(
                domain = self.domain, %error,
                "could not find out which missing users were deleted; all wait for `stentor ldap sync --force`"
            );
            BTreeSet::new()
        })
    }

    /// Applies the plan. Disabling goes first, so that nothing else delays it.
    pub(super) async fn apply(&mut self, plan: LdapSyncPlan, listing: &LdapListing) -> ControlResult<()> {
        let (disabled, mut others): (Vec<_>, Vec<_>) =
            plan.changes.into_iter().partition(|(_, change)| matches!(change, LdapAccountChange::Disable(_)));
        let mut restricted = BTreeSet::new();
        self.apply_changes(&disabled, CONCURRENT_DISABLES_MAX, &listing.users, &restricted).await?;
        if others.iter().any(|(_, change)| *change == LdapAccountChange::Create) {
            let stored = directory_groups(&self.context.administration, self.domain).await?;
            match restricted_people(listing, stored, self.options.relinks) {
                Ok(people) => restricted = people,
                Err(error) => {
                    others.retain(|(_, change)| *change != LdapAccountChange::Create);
                    self.errors.push(format!("no account was created, because {error}"));
                }
            }
        }
        self.apply_changes(&others, WALK_PAGE_SIZE, &listing.users, &restricted).await
    }

    /// After each batch, it pauses for as long as the batch took, up to `WALK_RETRY_DELAY`. The new accounts of the
    /// `restricted` people begin with a restriction.
    async fn apply_changes(
        &mut self,
        changes: &[(BareJid, LdapAccountChange)],
        batch_size: usize,
        ldap_users: &LdapUsers,
        restricted: &BTreeSet<String>,
    ) -> ControlResult<()> {
        let total = changes.len();
        let mut done = 0;
        for page in changes.chunks(batch_size) {
            require_open(self.context, self.domain)?;
            let begun = Instant::now();
            let results = join_all(
                page.iter().map(|(jid, change)| self.apply_change(jid, *change, ldap_users, restricted)),
            )
            .await;
            for ((jid, change), result) in page.iter().zip(results) {
                match result {
                    Ok(true) => self.report.record_change(jid, *change),
                    Ok(false) => {}
                    Err(error) => self.record_failure(jid, &error)?,
                }
            }
            done += page.len();
            self.report_progress(format!("accounts changed: {done} of {total}"));
            sleep(begun.elapsed().min(WALK_RETRY_DELAY)).await;
        }
        Ok(())
    }

    /// Applies one change. Returns false if it is no longer needed.
    async fn apply_change(
        &self,
        jid: &BareJid,
        change: LdapAccountChange,
        ldap_users: &LdapUsers,
        restricted: &BTreeSet<String>,
    ) -> ControlResult<bool> {
        match (change, jid.local().and_then(|name| ldap_users.by_name.get(name))) {
            (LdapAccountChange::Disable(cause), _) => self.disable(jid, cause).await,
            (LdapAccountChange::Relink, Some(LdapUserStatus::Enabled { identity, .. })) => {
                self.context.providers.relink(jid, identity).await.and(Ok(true))
            }
            (_, Some(LdapUserStatus::Enabled { identity, .. })) => {
                let is_restricted = ready(Ok(restricted.contains(&identity.user)));
                match self.context.providers.admit_newcomer(jid, identity, is_restricted).await? {
                    AdmissionOutcome::Created | AdmissionOutcome::Admitted => Ok(true),
                    AdmissionOutcome::Disabled | AdmissionOutcome::OtherIdentity => {
                        Ok(change == LdapAccountChange::Link)
                    }
                    AdmissionOutcome::Reserved => Err(reserved_name_error()),
                }
            }
            _ => Ok(false),
        }
    }

    /// Disables an account, after querying the directory for this one person again. A listing takes time, and can miss
    /// an entry that moves meanwhile.
    async fn disable(&self, jid: &BareJid, disable_reason: DisableReason) -> ControlResult<bool> {
        let status = self
            .ldap
            .user_status(jid.local().unwrap_or_default(), self.domain, &mut LoginTrace::default())
            .await;
        let providers = &self.context.providers;
        match status.map_err(ControlError::unavailable)? {
            // This disables the account only if it is another person's.
            ProviderUserStatus::Enabled(person) => {
                Ok(providers.admit(jid, &person).await? == AdmissionOutcome::OtherIdentity)
            }
            _ => providers.suspend(jid, disable_reason.reason()).await.and(Ok(true)),
        }
    }

    /// Reports an account or a group that could not be changed. A round tolerates a few such failures.
    pub(super) fn record_failure(
        &mut self,
        what: &impl std::fmt::Display,
        error: &ControlError,
    ) -> ControlResult<()> {
        self.report.problems.add(format!("{what}: {error}"));
        self.failures +=
            u64::from(!matches!(error.kind, ControlErrorKind::Conflict | ControlErrorKind::Refused));
        if self.failures < WALK_FAILURES_MAX {
            return Ok(());
        }
        Err(ControlError::unavailable(format!(
            "gave up after too many failed changes ({}): {error}",
            self.failures
        )))
    }
}
