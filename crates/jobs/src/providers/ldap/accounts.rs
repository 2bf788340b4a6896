//! Compares the accounts of a domain with a listing, and changes those that differ.

use std::collections::HashSet;
use std::time::Instant;

use futures_util::future::{join_all, try_join_all};
use stentor_logins::ldap::{LdapUserStatus, LdapUsers};
use stentor_logins::{LoginTrace, ProviderUserStatus};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::LdapSyncRound;
use super::limits::CONCURRENT_DISABLES_MAX;
use super::plan::{DisableReason, LdapAccountChange, LdapSyncPlan, decide};
use super::round::require_open;
use crate::limits::{WALK_FAILURES_MAX, WALK_PAGE_SIZE, WALK_RETRY_DELAY};
use crate::providers::AdmissionOutcome;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{ControlError, ControlErrorKind, ControlResult};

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
                plan.changes.extend(change.map(|change| (jid.clone(), change)));
                plan.enabled +=
                    usize::from(!account.is_disabled && (account.is_external || status.is_some()));
            }
        }
        for (name, status) in ldap_users.by_name.iter().filter(|(name, _)| !seen.contains(name)) {
            plan.changes.extend(self.jid(name).zip(decide(Some(status), None)));
        }
        Ok(plan)
    }

    /// Applies the plan. Disabling goes first, so that many new people do not delay it. After each batch, it pauses
    /// for as long as the batch took, up to `WALK_RETRY_DELAY`.
    pub(super) async fn apply(&mut self, plan: LdapSyncPlan, ldap_users: &LdapUsers) -> ControlResult<()> {
        let total = plan.changes.len();
        let mut done = 0;
        let (disabled, others): (Vec<_>, Vec<_>) =
            plan.changes.into_iter().partition(|(_, change)| matches!(change, LdapAccountChange::Disable(_)));
        for page in disabled.chunks(CONCURRENT_DISABLES_MAX).chain(others.chunks(WALK_PAGE_SIZE)) {
            require_open(self.context, self.domain)?;
            let begun = Instant::now();
            let results =
                join_all(page.iter().map(|(jid, change)| self.apply_change(jid, *change, ldap_users))).await;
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
    ) -> ControlResult<bool> {
        match (change, jid.local().and_then(|name| ldap_users.by_name.get(name))) {
            (LdapAccountChange::Disable(cause), _) => self.disable(jid, cause).await,
            (LdapAccountChange::Relink, Some(LdapUserStatus::Enabled { identity, .. })) => {
                self.context.providers.relink(jid, identity).await.and(Ok(true))
            }
            (_, Some(LdapUserStatus::Enabled { identity, .. })) => {
                match self.context.providers.admit(jid, identity).await? {
                    AdmissionOutcome::Created | AdmissionOutcome::Admitted => Ok(true),
                    AdmissionOutcome::Disabled | AdmissionOutcome::OtherIdentity => {
                        Ok(change == LdapAccountChange::Link)
                    }
                    AdmissionOutcome::Reserved => Err(ControlError::conflict(
                        "the name is reserved, for example because its account was deleted; \
                         `stentor user create --no-password` makes it available",
                    )),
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
