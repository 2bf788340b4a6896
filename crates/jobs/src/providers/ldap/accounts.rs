//! Compares the accounts of a domain with a listing, and changes those that differ.

use std::collections::HashSet;
use std::time::Instant;

use futures_util::future::{join_all, try_join_all};
use stentor_logins::ldap::{Listed, People};
use stentor_logins::{Standing, Steps};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::Round;
use super::limits::DISABLING_MAX;
use super::plan::{Cause, Change, Plan, decide};
use super::round::expect_open;
use crate::limits::{WALK_FAILURES_MAX, WALK_PAGE, WALK_RETRY_PAUSE};
use crate::providers::Admission;
use crate::walk::{Owners, Walk};
use crate::{Answer, ControlError, ControlErrorKind as Kind};

impl Round<'_> {
    /// Reads the store, and loads no account.
    pub(super) async fn compare(&mut self, people: &People) -> Answer<Plan> {
        let (context, mut plan, mut seen) = (self.context, Plan::default(), HashSet::new());
        let mut walk = Walk::new(context, Owners::Accounts, Some(self.domain));
        while let Some(page) = walk.next().await? {
            let accounts =
                try_join_all(page.iter().map(|key| context.providers.external_state(key.jid()))).await?;
            for (key, account) in page.iter().zip(accounts) {
                let (jid, Some(account)) = (key.jid(), account) else { continue };
                let (name, listed) = jid.local().and_then(|name| people.by_name.get_key_value(name)).unzip();
                seen.extend(name);
                let mut change = decide(listed, Some(&account));
                if matches!(listed, Some(Listed::Enabled { person, .. }) if account.is_of_another(person)) {
                    match self.options.relinks {
                        true => change = Some(Change::Relink),
                        false => self.taken.extend(name.cloned()),
                    }
                }
                plan.changes.extend(change.map(|change| (jid.clone(), change)));
                plan.enabled +=
                    usize::from(!account.is_disabled && (account.is_external || listed.is_some()));
            }
        }
        for (name, listed) in people.by_name.iter().filter(|(name, _)| !seen.contains(name)) {
            plan.changes.extend(self.jid(name).zip(decide(Some(listed), None)));
        }
        Ok(plan)
    }

    /// Disables first, so that many new people do not delay it. It rests as long as it has worked.
    pub(super) async fn apply(&mut self, plan: Plan, people: &People) -> Answer<()> {
        let (total, mut done) = (plan.changes.len(), 0);
        let (disabled, others): (Vec<_>, Vec<_>) =
            plan.changes.into_iter().partition(|(_, change)| matches!(change, Change::Disable(_)));
        for page in disabled.chunks(DISABLING_MAX).chain(others.chunks(WALK_PAGE)) {
            expect_open(self.context, self.domain)?;
            let begun = Instant::now();
            let results = join_all(page.iter().map(|(jid, change)| self.change(jid, *change, people))).await;
            for ((jid, change), result) in page.iter().zip(results) {
                match result {
                    Ok(true) => self.report.note(jid, *change),
                    Ok(false) => {}
                    Err(error) => self.failed(jid, &error)?,
                }
            }
            done += page.len();
            self.progress(format!("changed {done} of {total} accounts"));
            sleep(begun.elapsed().min(WALK_RETRY_PAUSE)).await;
        }
        Ok(())
    }

    /// False if the change is not needed any more.
    async fn change(&self, jid: &BareJid, change: Change, people: &People) -> Answer<bool> {
        match (change, jid.local().and_then(|name| people.by_name.get(name))) {
            (Change::Disable(cause), _) => self.disable(jid, cause).await,
            (Change::Relink, Some(Listed::Enabled { person, .. })) => {
                self.context.providers.relink(jid, person).await.and(Ok(true))
            }
            (_, Some(Listed::Enabled { person, .. })) => {
                match self.context.providers.admit(jid, person).await? {
                    Admission::Created | Admission::Admitted => Ok(true),
                    Admission::Disabled | Admission::OtherPerson => Ok(change == Change::Link),
                    Admission::Reserved => Err(ControlError::conflict(
                        "the name is reserved, as that of a removed account is; `stentor user create --no-password` gives it out",
                    )),
                }
            }
            _ => Ok(false),
        }
    }

    /// Asks the directory for this one person first. A listing takes time, and can miss an entry that moves meanwhile.
    async fn disable(&self, jid: &BareJid, cause: Cause) -> Answer<bool> {
        let standing =
            self.ldap.standing(jid.local().unwrap_or_default(), self.domain, &mut Steps::default()).await;
        let providers = &self.context.providers;
        match standing.map_err(ControlError::unavailable)? {
            // This disables the account only if it is another person's.
            Standing::Enabled(person) => Ok(providers.admit(jid, &person).await? == Admission::OtherPerson),
            _ => providers.suspend(jid, cause.reason()).await.and(Ok(true)),
        }
    }

    /// Names an account or a group that could not be changed. A round goes on without a few.
    pub(super) fn failed(&mut self, what: &impl std::fmt::Display, error: &ControlError) -> Answer<()> {
        self.report.problems.add(format!("{what}: {error}"));
        self.failures += u64::from(!matches!(error.kind, Kind::Conflict | Kind::Refused));
        if self.failures < WALK_FAILURES_MAX {
            return Ok(());
        }
        Err(ControlError::unavailable(format!("gave up after {} changes had failed: {error}", self.failures)))
    }
}
