//! Appends the revocations of this member to the log in the store, and copies that log to the journal.

use std::collections::VecDeque;
use std::path::PathBuf;

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use stentor_engine::{EntityKey, FormatChange, LogId, QueryResult, StoreQuery};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{AccessChangeNotice, DeviceRevocationNotice, RoomBanNotice};
use stentor_entity_core::registry::{self, RegistryRequest};
use stentor_entity_core::state::stored;
use stentor_jobs::requests::check_reply;
use stentor_xmpp::{BareJid, Stanza};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::entry::{Revocation, RevocationEntry};
use super::journal::RevocationJournal;
use super::plan::StoredAccess;
use crate::backups::missing_disk;
use crate::limits::{
    AUDIT_WRITE_TIMEOUT, REVOCATION_EXPIRY, REVOCATION_RETRY_DELAY, REVOCATIONS_POLL_INTERVAL,
    REVOCATIONS_WAITING_MAX, WALK_PAGE_SIZE,
};
use crate::registry::VERSION;
use crate::{AdminContext, ControlError, OperationResult};

/// A change that waits to be recorded.
#[derive(Clone)]
enum PendingChange {
    /// The access of an account, which is read when its turn comes.
    Access(BareJid),
    Ready(Box<RevocationEntry>),
}

/// The revocations that are not in the journal yet.
pub struct RevocationRecorder {
    pub(super) journal: RevocationJournal,
    waiting: Mutex<VecDeque<PendingChange>>,
    /// Counts the requests for a round.
    requested: watch::Sender<u64>,
    /// The count that the last finished round has seen.
    finished: watch::Sender<u64>,
}

impl RevocationRecorder {
    /// A recorder for this journal. [`AdminContext::record_revocations`] runs it.
    pub fn new(journal: RevocationJournal) -> Self {
        Self {
            journal,
            waiting: Mutex::default(),
            requested: watch::Sender::new(0),
            finished: watch::Sender::new(0),
        }
    }

    /// Records a revocation.
    pub(crate) fn record(&self, revocation: Revocation) {
        let until = match revocation {
            // Users can cause any number of these, and a mute has ended by then.
            Revocation::Device { .. }
            | Revocation::RoomBan { .. }
            | Revocation::File { .. }
            | Revocation::Mute { .. } => Some(AdminContext::now() + REVOCATION_EXPIRY.as_millis() as u64),
            Revocation::Token { expires, .. } => expires,
            _ => None,
        };
        self.push(PendingChange::Ready(Box::new(RevocationEntry { v: VERSION, id: 0, until, revocation })));
    }

    /// Records an account's current password, generation, disablings and role.
    pub(crate) fn record_access(&self, account: BareJid) {
        self.push(PendingChange::Access(account));
    }

    /// Records the erasure of a person, whose account was `created` at this time.
    pub(crate) fn record_erasure(&self, person: &BareJid, created: Option<u64>) {
        self.record(Revocation::Erasure { account: self.journal.pseudonym(person), created });
    }

    fn push(&self, change: PendingChange) {
        let mut waiting = self.waiting.lock();
        if waiting.len() >= REVOCATIONS_WAITING_MAX {
            tracing::error!("too many revocations wait for the store; a restore will not keep this one");
            return;
        }
        waiting.push_back(change);
        self.requested.send_modify(|count| *count += 1);
    }

    /// A number that changes with each revocation.
    pub(crate) fn count(&self) -> u64 {
        *self.requested.borrow()
    }

    /// Copies the revocations of all members to the journal, as [`Self::flush`] does those of this one.
    pub async fn catch_up(&self) {
        self.requested.send_modify(|count| *count += 1);
        self.flush().await;
    }

    /// Waits until the journal has all revocations so far, but only for a moment: the store may be unavailable.
    pub(crate) async fn flush(&self) {
        let requested = self.count();
        let mut finished = self.finished.subscribe();
        let _ = timeout(AUDIT_WRITE_TIMEOUT, finished.wait_for(|finished| *finished >= requested)).await;
    }
}

impl AdminContext {
    /// Records what an entity reports.
    pub(crate) fn record_notice(&self, from: &BareJid, notice: &Stanza) {
        if AccessChangeNotice::is_in(notice) {
            self.revocations.record_access(from.clone());
        } else if let Some(DeviceRevocationNotice { id, created }) =
            DeviceRevocationNotice::from_stanza(notice)
        {
            let account = self.revocations.journal.pseudonym(from);
            self.revocations.record(Revocation::Device { account, created, id });
        } else if let Some(RoomBanNotice { person, is_banned }) = RoomBanNotice::from_stanza(notice) {
            let person = BareJid::parse(&person).map_or(person, |person| self.recorded_name(&person));
            self.revocations.record(Revocation::RoomBan { room: from.to_string(), person, is_banned });
        }
    }

    /// The name of a person in an entry: a pseudonym for a local account, and otherwise the address.
    pub(crate) fn recorded_name(&self, person: &BareJid) -> String {
        if person.local().is_some() && self.hosts().get(person.domain()).is_some() {
            self.revocations.journal.pseudonym(person)
        } else {
            person.to_string()
        }
    }

    /// The folder that gets a copy of the journal. This function blocks.
    pub(super) fn journal_copy_folder(&self) -> Option<PathBuf> {
        let config = self.config();
        config.backup_folder().filter(|folder| missing_disk(folder, &config.data).is_none()).map(Into::into)
    }

    /// Records revocations until the future is dropped. The journal has the log up to the position `copied`.
    pub async fn record_revocations(self, mut copied: LogId) {
        let recorder = &self.revocations;
        let mut journal = recorder.journal.clone();
        let mut requests = recorder.requested.subscribe();
        let mut has_failed = false;
        loop {
            let requested = *requests.borrow_and_update();
            let appended = self.append_waiting().await;
            let round = appended.and(self.copy_log(&mut journal, &mut copied).await);
            recorder.finished.send_replace(requested);
            if !has_failed && let Err(error) = &round {
                tracing::warn!(%error, "could not record a revocation for a later restore; retrying");
            }
            has_failed = round.is_err();
            // Other members append to the log too.
            let pause = if has_failed { REVOCATION_RETRY_DELAY } else { REVOCATIONS_POLL_INTERVAL };
            tokio::select! {
                _ = requests.changed() => {}
                () = sleep(pause), if has_failed || self.cluster.is_some() => {}
            }
        }
    }

    async fn append_waiting(&self) -> OperationResult<()> {
        let waiting = &self.revocations.waiting;
        // The log's entity might be on a member of the previous release.
        if self.cluster.is_some() && !self.administration.level().allows(FormatChange::RevocationLog) {
            waiting.lock().clear();
        }
        loop {
            let batch: Vec<PendingChange> = waiting.lock().iter().take(WALK_PAGE_SIZE).cloned().collect();
            let count = batch.len();
            if count == 0 {
                return Ok(());
            }
            let entries = try_join_all(batch.into_iter().map(|change| self.entry_for(change))).await?;
            let appends = entries.iter().flatten().map(|entry| {
                let value = serde_json::json!(entry).to_string();
                self.update_log(RegistryRequest::Append { domain: None, value })
            });
            try_join_all(appends).await?;
            for entry in entries.iter().flatten() {
                if matches!(entry.revocation, Revocation::Erasure { .. }) {
                    self.erase_from_log(&entry.revocation).await?;
                }
            }
            waiting.lock().drain(..count);
        }
    }

    /// `None` if the account was removed meanwhile.
    async fn entry_for(&self, change: PendingChange) -> OperationResult<Option<RevocationEntry>> {
        let account = match change {
            PendingChange::Ready(entry) => return Ok(Some(*entry)),
            PendingChange::Access(account) => account,
        };
        let results = self.read(EntityKey::User(account.clone()), StoredAccess::queries()).await?;
        let Some(access) = StoredAccess::parse(&results) else { return Ok(None) };
        let revocation = Revocation::Access {
            account: self.revocations.journal.pseudonym(&account),
            created: access.generation.created,
            credentials: access.credentials,
            generation_since: access.generation.since,
            disablings: access.disabled.disablings().to_vec(),
            role: access.role,
        };
        Ok(Some(RevocationEntry { v: VERSION, id: 0, until: None, revocation }))
    }

    pub(super) async fn update_log(&self, request: RegistryRequest) -> OperationResult<()> {
        let key = registry::revocations_key();
        check_reply(&key, self.administration.request(key.clone(), request.command()).await).map(drop)
    }

    /// The entries in the next page of the log, and the page's last position. `None` at the log's end.
    async fn log_page(&self, after: LogId) -> OperationResult<Option<(Vec<RevocationEntry>, LogId)>> {
        let query = StoreQuery::LogAfter { after, limit: WALK_PAGE_SIZE as u32 };
        let Some(QueryResult::Log(rows)) = self.read(registry::revocations_key(), vec![query]).await?.pop()
        else {
            return Err(ControlError::failed());
        };
        let entries = rows
            .iter()
            .filter_map(|row| Some(RevocationEntry { id: row.id.0, ..stored::decode(&row.value)? }));
        Ok(rows.last().map(|last| (entries.collect(), last.id)))
    }

    /// Empties the entries with an erased person's password, reasons and devices.
    async fn erase_from_log(&self, erasure: &Revocation) -> OperationResult<()> {
        let mut after = LogId(0);
        while let Some((entries, last)) = self.log_page(after).await? {
            let erased = entries.iter().filter(|entry| erasure.erases(&entry.revocation));
            try_join_all(
                erased.map(|entry| self.update_log(RegistryRequest::Amend(entry.id, "{}".to_owned()))),
            )
            .await?;
            after = last;
        }
        Ok(())
    }

    async fn copy_log(&self, journal: &mut RevocationJournal, copied: &mut LogId) -> OperationResult<()> {
        while let Some((entries, last)) = self.log_page(*copied).await? {
            let context = self.clone();
            let mut changed = journal.clone();
            let add = move || {
                let backups = context.journal_copy_folder();
                changed.add(&entries, backups.as_deref(), context.expiry_time()).map(|()| changed)
            };
            let added = tokio::task::spawn_blocking(add).await.map_err(ControlError::unexpected)?;
            *journal = added
                .map_err(|error| ControlError::internal(format!("{}: {error}", journal.path().display())))?;
            *copied = last;
        }
        Ok(())
    }
}
