//! Stores the steps of a [`RestorePlan`] in the registry, and runs them. So they survive a crash, and each member of a
//! cluster sees them before it opens its ports. A step is deleted once it has run.

use std::io;
use std::sync::Arc;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityCommand, Epoch, LogId, Precondition, StoreWrite, WriteSet};
use stentor_entity_core::account_model::DisableCause;
use stentor_entity_core::protocol::accounts::{DisableAccount, LogOutEverywhere, RemoveDevice};
use stentor_entity_core::registry::{self, RECORDS, RegistryRequest};
use stentor_store::{CommitListener, CommitResult, Store};
use stentor_xmpp::BareJid;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::journal::RevocationJournal;
use super::plan::{ReplayStep, RestorePlan};
use crate::audit::{AuditedOutput, PendingAudit};
use crate::inputs::AccountJid;
use crate::limits::{REPLAY_RETRY_DELAY, REVOCATION_RETRY_DELAY, WALK_PAGE_SIZE};
use crate::operations::messages::{files, rooms};
use crate::operations::people::users;
use crate::operations::shared::mutes;
use crate::registry::{VERSION, decode};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// The prefix of the names of the steps' records.
const STEP_PREFIX: &str = "replay";

/// Names a restore in the audit log.
const RESTORE: OperationMetadata =
    OperationMetadata::new("restore", AdminRole::Administer, OperationEffect::Changes);

#[derive(Serialize, Deserialize)]
struct StepRecord {
    v: u8,
    step: ReplayStep,
}

/// Passes on the results of commits.
struct CommitSender(mpsc::Sender<Vec<CommitResult>>);

impl CommitListener for CommitSender {
    fn on_committed(&self, results: Vec<CommitResult>) {
        // Only one write set is in flight.
        let _ = self.0.try_send(results);
    }

    fn on_capacity(&self) {}
}

impl RestorePlan {
    /// The names and values of the steps' records. `origin` says in the audit log what the store has gone back to.
    fn records(&self, origin: &str) -> Vec<(String, String)> {
        let audit = ReplayStep::Audit { detail: format!("{origin}; revocations kept: {}", self.steps.len()) };
        let now = AdminContext::now();
        let to_record = |(number, step): (usize, ReplayStep)| {
            let value = serde_json::json!(StepRecord { v: VERSION, step }).to_string();
            (format!("{STEP_PREFIX} {now:016}-{number:010}"), value)
        };
        std::iter::once(audit).chain(self.steps.iter().cloned()).enumerate().map(to_record).collect()
    }

    /// Writes the steps into a store that no server uses. `origin` names the backup.
    ///
    /// # Errors
    /// The store has failed.
    pub async fn write_to(&self, store: &Store, origin: &str) -> OperationResult<()> {
        let put = |(name, value): &(String, String)| StoreWrite::Put {
            collection: RECORDS,
            key: name.as_str().into(),
            value: value.clone().into(),
            expect: Precondition::Any,
        };
        let mut sets = Vec::new();
        for (ticket, page) in (1..).zip(self.records(origin).chunks(WALK_PAGE_SIZE)) {
            sets.push((registry::key(), ticket, page.iter().map(put).collect()));
        }
        // This comes last. Without it, the server finds the steps again.
        if self.journal_position() > self.position {
            sets.push((registry::revocations_key(), 1, registry::skip_to(self.journal_position()).to_vec()));
        }
        let (sender, mut results) = mpsc::channel(1);
        store.register(0, Arc::new(CommitSender(sender)));
        for (owner, ticket, writes) in sets {
            let set =
                WriteSet { owner, epoch: Epoch(1), ticket, writes, offer_role: None, is_background: false };
            store.write(0, set).map_err(|_| ControlError::failed())?;
            for committed in results.recv().await.ok_or_else(ControlError::failed)? {
                committed.result.map_err(ControlError::unexpected)?;
            }
        }
        Ok(())
    }

    /// Writes the entries to the journal's own file, since they may be from a copy.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save_entries(&self, journal: &mut RevocationJournal) -> io::Result<()> {
        if self.entries.is_empty() { Ok(()) } else { journal.add(&self.entries, None, 0) }
    }
}

impl AdminContext {
    /// Repeats the revocations that the store has lost, and retries until they hold. Returns the position of the log up to
    /// which the journal is complete.
    pub async fn replay_revocations(&self) -> LogId {
        let mut is_first = true;
        loop {
            match self.try_to_replay().await {
                Ok(copied) => return copied,
                Err(error) if is_first => tracing::warn!(
                    %error, "could not check for revocations that a restore has undone; the ports open once that works"
                ),
                Err(_) => {}
            }
            is_first = false;
            sleep(REPLAY_RETRY_DELAY).await;
        }
    }

    async fn try_to_replay(&self) -> OperationResult<LogId> {
        let backups = self.journal_copy_folder();
        let folders = Vec::from_iter(backups.as_deref());
        let plan = RestorePlan::new(self.administration.store(), &self.revocations.journal, &folders).await?;
        for problem in &plan.warnings {
            tracing::warn!(problem, "a restore may not keep all revocations; see the problem field");
        }
        // `stentor restore` has done this. The tools of a database or of a virtual machine have not.
        if plan.journal_position() > plan.position {
            for revocation in plan.kept() {
                tracing::warn!(revocation, "the store has gone back; a later revocation is kept");
            }
            for page in plan.records("by other tools").chunks(WALK_PAGE_SIZE) {
                let records = page.iter().cloned().map(|(name, value)| (name, Some(value)));
                self.update_registry(RegistryRequest::Write(records.collect())).await?;
            }
            self.update_log(RegistryRequest::SkipTo(plan.journal_position().0)).await?;
        }
        if !self.run_steps().await? {
            tokio::spawn(self.clone().retry_steps());
        }
        Ok(plan.journal_position())
    }

    async fn retry_steps(self) {
        loop {
            sleep(REVOCATION_RETRY_DELAY).await;
            if self.run_steps().await.is_ok_and(|is_complete| is_complete) {
                return;
            }
        }
    }

    /// Runs the stored steps. Returns false if one has failed that [can wait](ReplayStep::can_wait).
    async fn run_steps(&self) -> OperationResult<bool> {
        let mut is_complete = true;
        let mut after = String::new();
        loop {
            let page = self.registry_records(STEP_PREFIX, &after, WALK_PAGE_SIZE).await?;
            let Some(last) = page.last() else { return Ok(is_complete) };
            after = last.key.trim_start_matches(STEP_PREFIX).trim_start().to_owned();
            let steps = page.iter().filter_map(|record| {
                Some((record.key.to_string(), decode::<StepRecord>(&record.key, &record.value)?.step))
            });
            let (slow, quick): (Vec<_>, Vec<_>) = steps.partition(|(_, step)| step.can_wait());
            for result in join_all(quick.into_iter().map(|(name, step)| self.complete_step(name, step))).await
            {
                result?;
            }
            for (name, step) in slow {
                if let ReplayStep::Erase { account, created } = &step {
                    self.lock_out(&parse(account)?, *created).await?;
                }
                if let Err(error) = self.complete_step(name, step).await {
                    tracing::warn!(%error, "could not repeat an erasure or a deletion after a restore; retrying");
                    is_complete = false;
                }
            }
        }
    }

    /// Runs a step, and deletes its record. A refusal is final, such as for a room that has one owner.
    async fn complete_step(&self, name: String, step: ReplayStep) -> OperationResult<()> {
        match self.run_step(step.clone()).await {
            Err(error) if error.http_status() >= 500 => return Err(error),
            Err(error) if error.kind != ControlErrorKind::NotFound => {
                tracing::warn!(revocation = %step, %error, "could not keep a revocation after a restore; repeat it");
            }
            _ => {}
        }
        self.update_registry(RegistryRequest::Write(vec![(name, None)])).await.map(drop)
    }

    async fn run_step(&self, step: ReplayStep) -> OperationResult<()> {
        let caller = &Caller::operator();
        match step {
            ReplayStep::Audit { detail } => {
                let target = OperationTarget::server().detail(detail);
                if let Some(audit) = PendingAudit::begin(self, &RESTORE, caller, target).await? {
                    audit.finish(Ok(AuditedOutput::default())).await;
                }
            }
            ReplayStep::Password { account, credentials } => {
                self.send_command(&parse(&account)?, EntityCommand::SetCredentials(credentials.into(), None))
                    .await?;
            }
            ReplayStep::LogOut { account } => {
                self.send_request(&parse(&account)?, LogOutEverywhere {}).await?
            }
            ReplayStep::Disable { account, disabling } => {
                let request =
                    DisableAccount { reason: disabling.reason.map(Into::into), cause: Some(disabling.cause) };
                self.send_request(&parse(&account)?, request).await?;
            }
            ReplayStep::Role { account, role } => self.set_grant(&parse(&account)?, role).await?,
            ReplayStep::Device { account, id } => {
                self.send_request(&parse(&account)?, RemoveDevice { id }).await?;
            }
            ReplayStep::Token { id, .. } => {
                if let Some(token) = self.token_with_id(&id).await? {
                    self.revoke_token(&token).await?;
                }
            }
            ReplayStep::Ban { scope, person } => {
                self.set_banned(&scope, &[parse(&person)?], true).await?;
            }
            ReplayStep::RoomBan { room, person } => {
                let room = room.parse().map_err(ControlError::bad_request)?;
                let person = person.parse().map_err(ControlError::bad_request)?;
                rooms::SetRoomAffiliation { room, person, affiliation: "outcast".to_owned() }
                    .run(self, caller)
                    .await?;
            }
            ReplayStep::Mute { room, person, mute } => {
                let room = room.as_deref().map(parse).transpose()?;
                mutes::change(self, &parse(&person)?, room.as_ref(), Some(mute)).await?;
            }
            ReplayStep::Block { domain } => {
                self.set_blocked(&domain, true).await?;
            }
            ReplayStep::File { name } => {
                files::DeleteFile { file: files::UploadName(name), account: None }.run(self, caller).await?;
            }
            ReplayStep::Erase { account, created } => {
                let account = parse(&account)?;
                self.require_served(account.domain()).map_err(ControlError::unavailable)?;
                if !self.has_namesake(&account, created).await? {
                    let jid = AccountJid(account);
                    users::RemoveUser { jid, force: true, room_messages: false, everywhere: true }
                        .run(self, caller)
                        .await?;
                }
            }
        }
        Ok(())
    }

    /// Disables an account that is to be erased, because the erasure may fail.
    async fn lock_out(&self, account: &BareJid, created: Option<u64>) -> OperationResult<()> {
        if self.has_namesake(account, created).await? {
            return Ok(());
        }
        let request = DisableAccount { reason: None, cause: Some(DisableCause::Suspended) };
        match self.send_request(account, request).await {
            Err(error) if error.http_status() >= 500 => Err(error),
            _ => Ok(()),
        }
    }

    /// True if the name has an account other than the one that was `created` at this time.
    async fn has_namesake(&self, account: &BareJid, created: Option<u64>) -> OperationResult<bool> {
        Ok(self.creation_time(account).await?.is_some_and(|present| Some(present) != created))
    }
}

fn parse(address: &str) -> OperationResult<BareJid> {
    BareJid::parse(address).map_err(ControlError::bad_request)
}
