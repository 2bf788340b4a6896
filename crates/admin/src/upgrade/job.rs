//! The job that finishes an upgrade, once only this release has run for [`UPGRADE_FINISH_DELAY`].

use std::time::Duration;

use stentor_engine::FormatLevel;
use stentor_jobs::Job;

use crate::limits::{BACKUP_RETRY_DELAY, UPGRADE_FINISH_DELAY, UPGRADE_POLL_INTERVAL};
use crate::operations::server::upgrade::FinishUpgrade;
use crate::{AdminContext, AdminRole, Caller, CallerIdentity, ControlError, OperationResult};

impl AdminContext {
    /// Finishes the upgrade when it is due. This returns at once if it is finished already.
    pub async fn finish_upgrade_when_due(self) {
        if self.administration.level() < FormatLevel::NEWEST {
            let job = UpgradeJob { context: &self, stage: UpgradeStage::Waiting };
            self.run_job("upgrade", Some("upgrade"), job).await;
        }
    }

    /// The time until the upgrade finishes by itself. `None` if it is finished, or something holds it back.
    pub(crate) fn time_until_upgrade_finishes(&self) -> Option<Duration> {
        if self.administration.level() >= FormatLevel::NEWEST
            || self.config().store.hold_upgrade
            || self.has_older_member()
        {
            return None;
        }
        Some(UPGRADE_FINISH_DELAY.saturating_sub(self.sole_release_age()))
    }

    fn has_older_member(&self) -> bool {
        let Some(cluster) = &self.cluster else { return false };
        cluster.table().members().values().any(|member| !member.info.levels.contains(FormatLevel::NEWEST))
    }
}

/// The progress of the job at one member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum UpgradeStage {
    /// The upgrade is not due.
    Waiting,
    /// The backup is made, if one is needed. The level may be raised, and the steps after that may be missing.
    Finishing,
}

struct UpgradeJob<'a> {
    context: &'a AdminContext,
    stage: UpgradeStage,
}

impl UpgradeJob<'_> {
    fn is_due(&self) -> bool {
        self.context.time_until_upgrade_finishes().is_some_and(|time| time.is_zero())
    }
}

impl Job for UpgradeJob<'_> {
    async fn run_round(&mut self) -> OperationResult<Duration> {
        if self.stage == UpgradeStage::Waiting && self.is_due() {
            self.context.back_up_before_upgrade().await?;
            self.stage = UpgradeStage::Finishing;
        }
        // An operator may have held it back during the backup.
        let is_raised = self.context.administration.level() >= FormatLevel::NEWEST;
        if self.stage == UpgradeStage::Finishing && (is_raised || self.is_due()) {
            let caller = Caller::new(CallerIdentity::Server, AdminRole::Administer, None);
            self.context.call(&caller, FinishUpgrade {}).await?;
        }
        self.stage = UpgradeStage::Waiting;
        self.run_standby().await
    }

    /// Each member watches for older ones, because the job of a member of an earlier release does nothing.
    async fn run_standby(&mut self) -> OperationResult<Duration> {
        if self.context.administration.level() >= FormatLevel::NEWEST {
            return Ok(Duration::MAX);
        }
        if self.context.has_older_member() {
            self.context.reset_sole_release_age();
        }
        Ok(UPGRADE_POLL_INTERVAL)
    }

    fn on_failure(&self, error: &ControlError, _: bool) -> Duration {
        tracing::warn!(%error, "could not finish the upgrade; retrying later");
        BACKUP_RETRY_DELAY
    }
}
