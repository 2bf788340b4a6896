//! One round of LDAP synchronization, from the listing to the report.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use stentor_entity_core::DomainState;
use stentor_logins::ldap::{ACCOUNT_CONTROL, LdapProvider, LdapUserStatus, LdapUsers};
use stentor_xmpp::BareJid;
use tokio::sync::watch;

use super::LdapSyncReport;
use super::hold::HeldChanges;
use super::plan::LdapAccountChange;
use super::report::StoredSyncReport;
use crate::health::summarize_names;
use crate::job::is_in_charge;
use crate::people_plan::ordinary_leavers_max;
use crate::providers::ProviderScope;
use crate::{ControlError, ControlResult, JobContext};

/// The operator's options for a round.
#[derive(Clone, Copy, Default)]
pub struct LdapSyncOptions<'a> {
    /// True if the round only reports, and changes nothing.
    pub is_dry_run: bool,
    /// True if the round may disable any number of accounts, and make all groups dormant.
    pub is_forced: bool,
    /// True if accounts are linked to the directory users who now have their names.
    pub relinks: bool,
    /// Receives progress messages for a waiting operator.
    pub progress: Option<&'a watch::Sender<String>>,
}

/// One comparison of a domain's accounts and groups with its directory.
pub struct LdapSyncRound<'a> {
    pub(super) context: &'a JobContext,
    pub(super) domain: &'a str,
    pub(super) ldap: &'a LdapProvider,
    pub(super) options: LdapSyncOptions<'a>,
    pub(super) report: LdapSyncReport,
    /// The localparts whose accounts belong to somebody who had the name before.
    pub(super) taken: BTreeSet<String>,
    /// The localparts of the accounts whose people the listing does not show. They stay in their groups.
    pub(super) unlisted: BTreeSet<String>,
    /// The changes of accounts that the round makes, by localpart.
    pub(super) account_changes: BTreeMap<String, LdapAccountChange>,
    /// The changes that the last round has held back, until this one has decided about them.
    pub(super) held: HeldChanges,
    /// The reasons for which the round leaves some work undone.
    pub(super) errors: Vec<String>,
    /// The changes that have failed, and may work in the next round.
    pub(super) failures: u64,
}

/// Runs a round for each open domain of a host or a profile of which this member is in charge. Returns the first error.
pub(in crate::providers) async fn sync_domains(
    context: &JobContext,
    provider_scope: &ProviderScope,
    ldap: &LdapProvider,
) -> Result<(), String> {
    let hosts = context.hosts();
    let mut first_error = None;
    let served = hosts.domains.hosts_with(|profile| profile.has_provider).map(|served| served.host);
    let open = served
        .filter(|host| host.state == DomainState::Open && ProviderScope::from_host(host) == *provider_scope);
    for domain in open.map(|host| host.domain.to_string()).collect::<Vec<_>>() {
        if is_in_charge(&context.administration, &domain).await {
            let error = LdapSyncRound::run(context, &domain, ldap, LdapSyncOptions::default()).await.error;
            first_error = first_error.or(error.map(|error| format!("{domain}: {error}")));
        }
    }
    first_error.map_or(Ok(()), Err)
}

impl<'a> LdapSyncRound<'a> {
    /// Runs a round for a domain, and stores its report.
    pub async fn run(
        context: &'a JobContext,
        domain: &'a str,
        ldap: &'a LdapProvider,
        options: LdapSyncOptions<'a>,
    ) -> LdapSyncReport {
        let begun = Instant::now();
        let mut round = Self {
            context,
            domain,
            ldap,
            options,
            report: LdapSyncReport::default(),
            taken: BTreeSet::new(),
            unlisted: BTreeSet::new(),
            account_changes: BTreeMap::new(),
            held: HeldChanges::default(),
            errors: Vec::new(),
            failures: 0,
        };
        if let Err(error) = round.sync().await {
            round.errors.push(error.to_string());
        }
        let error = (!round.errors.is_empty()).then(|| round.errors.join("; also, "));
        let ended = JobContext::timestamp(JobContext::now());
        let milliseconds = begun.elapsed().as_millis() as u64;
        let mut report = LdapSyncReport { ended, milliseconds, error, ..round.report };
        if !options.is_dry_run {
            context.providers.ldap_changes.record(&report);
            if let Err(error) = store_and_log_report(context, domain, &report, round.held).await {
                report.error.get_or_insert(error.to_string());
            }
        }
        report
    }

    async fn sync(&mut self) -> ControlResult<()> {
        let domain = self.domain;
        let options = self.options;
        self.held =
            StoredSyncReport::load(self.context, domain).await?.map(|last| last.held).unwrap_or_default();
        self.report_progress("listing the directory".to_owned());
        let listing = self.ldap.list(domain).await.map_err(ControlError::unavailable)?;
        let users = &listing.users;
        self.report.server = Some(listing.server.clone());

        self.report_progress(format!(
            "comparing directory users ({}) with the accounts",
            users.by_name.len()
        ));
        let mut plan = self.compare(users).await?;
        self.record_listing(users);
        if options.is_dry_run {
            self.preview(&mut plan).await?;
        }
        self.limit_disables(&mut plan, &listing).await;
        for (jid, change) in &plan.changes {
            self.account_changes.insert(jid.local().unwrap_or_default().to_owned(), *change);
        }
        // Its failure must not keep a leaver logged in.
        let groups = self.compare_groups(&listing).await;
        if !options.is_dry_run {
            self.apply(plan, &listing).await?;
        }
        if let Some(groups) = groups? {
            self.set_groups(groups, users).await?;
        }
        match self.failures {
            0 => Ok(()),
            failures => Err(ControlError::unavailable(format!(
                "some changes failed ({failures}); the next sync retries them"
            ))),
        }
    }

    /// Counts the enabled users, and reports the users who cannot have an account.
    fn record_listing(&mut self, ldap_users: &LdapUsers) {
        let Self { report, domain, taken, errors, .. } = self;
        for name in &ldap_users.unconfirmed {
            report.unconfirmed.add(format!("{name}@{domain}"));
        }
        if !ldap_users.unconfirmed.is_empty() {
            errors.push(format!(
                "bind_dn cannot read {ACCOUNT_CONTROL} of {}, so the sync does not notice if they are disabled, and \
                 neither creates nor enables their accounts; give bind_dn read access to that attribute",
                summarize_names(&Vec::from_iter(ldap_users.unconfirmed.iter().cloned()))
            ));
        }
        for name in taken.iter() {
            report
                .problems
                .add(format!("{name}@{domain}: the account belongs to a previous user with this name"));
        }
        for status in ldap_users.by_name.values() {
            match status {
                LdapUserStatus::Enabled { .. } => report.people += 1,
                LdapUserStatus::Ambiguous(why) => report.problems.add(why.clone()),
                LdapUserStatus::Disabled { .. } => {}
            }
        }
        for line in ldap_users.invalid.iter() {
            report.problems.add(line.clone());
        }
    }

    /// The most of `total` accounts or groups that the round may lose at once.
    pub(super) fn losses_max(&self, total: usize) -> usize {
        if self.options.is_forced {
            return usize::MAX;
        }
        ordinary_leavers_max(total, self.ldap.settings().disable_percent_max as usize)
    }

    pub(super) fn jid(&self, localpart: &str) -> Option<BareJid> {
        BareJid::new(Some(localpart), self.domain).ok()
    }

    pub(super) fn report_progress(&self, text: String) {
        if let Some(progress) = self.options.progress {
            progress.send_replace(text);
        }
    }
}

/// Stores the report and logs its changes. Problems are logged only if they differ from those of the last round.
async fn store_and_log_report(
    context: &JobContext,
    domain: &str,
    report: &LdapSyncReport,
    held: HeldChanges,
) -> ControlResult<()> {
    let LdapSyncReport {
        created, linked, enabled, disabled, groups_changed, groups_removed, problems, ..
    } = report;
    let counts @ [created, linked, enabled, disabled, groups_changed, groups_removed] =
        [created, linked, enabled, disabled, groups_changed, groups_removed].map(|names| names.count);
    if counts != [0; 6] {
        tracing::info!(
            domain,
            created,
            linked,
            enabled,
            disabled,
            groups_changed,
            groups_removed,
            "synced with the LDAP directory"
        );
    }
    for warning in &report.warnings {
        tracing::warn!(domain, warning, "an LDAP sync has had a consequence that may be unexpected");
    }
    if let Some(first) = problems.first.first()
        && LdapSyncReport::load_last(context, domain).await?.is_none_or(|last| last.problems != *problems)
    {
        tracing::warn!(
            domain,
            count = problems.count,
            first,
            "skipped some users or groups; see `stentor ldap status`"
        );
    }
    require_open(context, domain)?;
    report.store(context, domain, held).await
}

/// Fails unless the domain is served and open. It can be closed or removed during a round.
pub(super) fn require_open(context: &JobContext, domain: &str) -> ControlResult<()> {
    context.require_served(domain)?;
    context.require_open(domain)
}
