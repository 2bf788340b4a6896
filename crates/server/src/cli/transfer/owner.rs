//! The import of one owner. Each batch also gets a dry run in this process, unless the server accepted it without
//! warnings. That reveals what the server omits, so a dry run, an import and a resumed import give the same report.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use stentor_admin::cli::{CliError, CliSession};
use stentor_admin::inputs::AccountJid;
use stentor_admin::operations::data::transfer;
use stentor_admin::operations::people::users;
use stentor_admin::{AdminContext, ControlErrorKind};
use stentor_entities::DryRun;
use stentor_entity_core::transfer::{ImportWarning, owner_key};
use stentor_import::{ImportSpool, MigrationReport, OwnerImportPlan};
use stentor_jobs::groups::check_imported_group;
use stentor_transfer::{
    CHUNK_BYTES, FileRequest, FileResponse, ImportBatch, ImportManifest, ImportProgress, TransferOwner,
    TransferRecord, TransferRecordKind,
};
use stentor_xmpp::BareJid;

use super::absent_people::MissingPeople;
use super::domains::SourceDomain;
use super::renewal::{IN_USE, IncrementalImport, OwnerDiff, USED};
use super::server::{ProgressTicker, TransferAbortError, call, call_json, progress, request_file};
use super::summary::TransferSummary;

/// The state of a running import, shared by its threads.
pub(super) struct ImportRun<'a> {
    cli_session: &'a CliSession,
    spool: &'a Mutex<ImportSpool>,
    is_dry_run: bool,
    /// The domains whose import is in the audit log.
    audited_domains: Mutex<BTreeSet<String>>,
    /// It is complete before the first room, since accounts come first.
    missing: Mutex<MissingPeople>,
    summary: Mutex<TransferSummary>,
    /// Held while a file is sent, since the server takes one at a time.
    upload_lock: Mutex<()>,
    ticker: ProgressTicker,
    started: Instant,
    /// The number of finished records, out of `total`.
    done: AtomicU64,
    total: u64,
}

fn concurrent_change_failure(owner: &TransferOwner) -> CliError {
    CliError::new(
        ControlErrorKind::Conflict,
        format!("another import has changed {owner} in the meantime; run only one import at a time"),
    )
}

/// Returns the manifest of what the server has after this run. Without an archive the server lacks the messages, so
/// the next run reads everything again.
fn imported_contents(plan: &OwnerImportPlan<'_>, domain: &SourceDomain) -> ImportManifest {
    let mut manifest = plan.contents.clone();
    if let Some(known) = plan.known.as_ref().filter(|known| known.is_used) {
        let messages = manifest.digests.remove_entry(&TransferRecordKind::Messages);
        manifest.digests.clone_from(&known.contents.digests);
        manifest.digests.remove(&TransferRecordKind::Messages);
        manifest.digests.extend(messages);
        manifest.fingerprint = None;
    }
    let lacks_archive =
        matches!(manifest.owner, TransferOwner::Account(_)) && domain.facts.archive_days.is_none();
    if lacks_archive && manifest.since > 0 {
        manifest.since = 0;
        manifest.fingerprint = None;
        manifest.digests.insert(TransferRecordKind::Messages, 0);
    }
    manifest
}

impl<'a> ImportRun<'a> {
    pub(super) fn new(
        cli_session: &'a CliSession,
        spool: &'a Mutex<ImportSpool>,
        summary: TransferSummary,
        missing: MissingPeople,
        is_dry_run: bool,
    ) -> Self {
        Self {
            cli_session,
            spool,
            is_dry_run,
            audited_domains: Mutex::default(),
            missing: Mutex::new(missing),
            summary: Mutex::new(summary),
            upload_lock: Mutex::default(),
            ticker: ProgressTicker::new(cli_session.output),
            started: Instant::now(),
            done: AtomicU64::new(0),
            total: spool.lock().added(),
        }
    }

    /// Erases again the people whom the source still has, since other people's data may have brought theirs back.
    pub(super) fn repeat_erasures(&self) -> Result<(), CliError> {
        let erased = std::mem::take(&mut self.missing.lock().erased);
        for person in erased {
            let erasure =
                users::RemoveUser { everywhere: true, ..users::RemoveUser::account(AccountJid(person)) };
            call(self.cli_session, &erasure)?;
        }
        Ok(())
    }

    pub(super) fn into_summary(self) -> TransferSummary {
        let mut summary = std::mem::take(&mut *self.summary.lock());
        summary.report.sort();
        summary
    }

    /// Counts finished records, and shows the progress.
    fn advance(&self, pieces: u64) {
        let done = self.done.fetch_add(pieces, Relaxed) + pieces;
        self.ticker.tick(|| progress(done, self.total, self.started.elapsed()));
    }

    /// Imports an owner, or updates it after an earlier run.
    pub(super) fn import_owner(
        &self,
        owner: &TransferOwner,
        domain: &SourceDomain,
    ) -> Result<(), TransferAbortError> {
        if owner_key(owner).is_none() {
            return Ok(());
        }
        let mut plan = OwnerImportPlan::new(self.spool, owner, AdminContext::now())?;
        plan.report_duplicates(&mut self.summary.lock().report);
        let mut left = plan.size();
        let mut advance = |pieces: u64| {
            self.advance(pieces.min(left));
            left = left.saturating_sub(pieces);
        };
        let diff = OwnerDiff::from_plan(&plan);
        if matches!(diff, OwnerDiff::Removed(..) | OwnerDiff::AlreadyRemoved) {
            self.missing.lock().addresses.insert(owner.to_string());
        }
        let is_imported = match diff {
            OwnerDiff::New => self.send_batches(&mut plan, None, domain, &mut advance)?,
            OwnerDiff::Changed(kinds) => {
                let import = IncrementalImport::new(self.cli_session, &mut plan, kinds)?;
                self.send_batches(&mut plan, Some(import), domain, &mut advance)?
            }
            OwnerDiff::NewMessages(has_other_changes) => {
                if has_other_changes {
                    self.summary.lock().report.record_omitted(owner, USED);
                }
                let kinds = [TransferRecordKind::Messages].into();
                let import = IncrementalImport::new(self.cli_session, &mut plan, kinds)?;
                self.send_batches(&mut plan, Some(import), domain, &mut advance)?
            }
            OwnerDiff::NewFiles => {
                self.summary.lock().report.record_omitted(owner, USED);
                true
            }
            OwnerDiff::Unchanged => {
                if let Some(credentials) = &plan.credentials {
                    domain.record_credentials(credentials);
                }
                let summary = &mut *self.summary.lock();
                summary.imported_before += 1;
                summary.report.count_owner(owner);
                true
            }
            OwnerDiff::Removed(batch, reason) => {
                match self.is_dry_run
                    || self.send_batch(owner, domain, (&batch, None), ImportProgress::Stored(0))?.0
                        != ImportProgress::Exists
                {
                    true => self.summary.lock().report.record_changed(owner, reason),
                    false => self.summary.lock().report.record_omitted(owner, USED),
                }
                false
            }
            OwnerDiff::Rejected(reason) => {
                self.summary.lock().report.record_omitted(owner, reason);
                false
            }
            OwnerDiff::AlreadyRemoved => false,
        };
        if is_imported {
            self.import_files(&plan, domain, &mut advance)?;
            self.report_if_ownerless(owner)?;
        }
        advance(u64::MAX);
        Ok(())
    }

    fn report_if_ownerless(&self, owner: &TransferOwner) -> Result<(), TransferAbortError> {
        let TransferOwner::Room(room) = owner else { return Ok(()) };
        let exists = |jid: &str| BareJid::parse(jid).is_ok() && !self.missing.lock().addresses.contains(jid);
        let lacks_owner = self.spool.lock().lacks_owner(owner, exists)?;
        if lacks_owner {
            self.summary.lock().rooms_without_owner.insert(room.clone());
        }
        Ok(())
    }

    /// Sends the batches of a plan. Returns false if the server has refused the owner.
    fn send_batches(
        &self,
        plan: &mut OwnerImportPlan<'_>,
        mut import: Option<IncrementalImport<'_>>,
        domain: &SourceDomain,
        advance: &mut dyn FnMut(u64),
    ) -> Result<bool, TransferAbortError> {
        let owner = &plan.contents.owner.clone();
        let mut progress = ImportProgress::Stored(0);
        let Some(mut dry_run) = DryRun::new(owner, &domain.hosts) else { return Ok(false) };
        let mut dry_run_offset = 0;
        let mut is_accepted_without_warnings = false;
        // In the other cases, the server has to inspect a batch before passing it to its entity.
        let has_password =
            plan.credentials.as_ref().is_some_and(|credentials| credentials.password.is_some());
        let can_forward_json = import.is_none() && !matches!(owner, TransferOwner::Group(_));
        while let Some(mut written) = plan.next_batch()? {
            advance(written.size());
            let is_last = written.batch.is_last;
            written.batch.contents = is_last.then(|| imported_contents(plan, domain));
            let json = (can_forward_json && !(is_last && has_password)).then(|| written.to_json());
            if json.is_none() {
                written.complete()?;
            }
            if let Some(import) = &mut import {
                import.reduce(plan, &mut written.batch)?;
            }
            if domain.is_served && !(self.is_dry_run && import.is_some()) {
                (progress, is_accepted_without_warnings) =
                    self.send_batch(owner, domain, (&written.batch, json), progress)?;
            }
            if progress == ImportProgress::Exists {
                let exists = "all of its data: it already exists here, and was not changed";
                self.summary
                    .lock()
                    .report
                    .record_omitted(owner, if import.is_some() { IN_USE } else { exists });
                return Ok(false);
            }
            if progress == ImportProgress::Erased {
                let reason = "all of its data: the person was erased here";
                self.summary.lock().report.record_omitted(owner, reason);
                let missing = &mut *self.missing.lock();
                missing.erased.extend(owner_key(owner).map(|key| key.jid().clone()));
                missing.addresses.insert(owner.to_string());
                return Ok(false);
            }
            if self.is_dry_run
                && let (TransferOwner::Group(address), [TransferRecord::Group(group)]) =
                    (owner, &written.batch.pieces[..])
                && let Ok(address) = BareJid::parse(address)
            {
                check_imported_group(&address, group).map_err(CliError::from)?;
            }
            // Later warnings can depend on any record but an archived message.
            let is_archived = |record: &TransferRecord| matches!(record, TransferRecord::Message(message) if !message.is_waiting);
            if is_accepted_without_warnings && (is_last || written.batch.pieces.iter().all(is_archived)) {
                written.count_archived(owner, &mut self.summary.lock().report);
                self.record_batch(owner, &written.batch, Vec::new());
                continue;
            }
            written.complete()?;
            let mut batch = written.batch;
            batch.from = dry_run_offset;
            dry_run_offset += batch.pieces.len() as u64;
            // The end of a dry run checks the password, which an incremental import may not have.
            let has_password = matches!(batch.pieces.last(), Some(TransferRecord::Credentials(_)));
            let is_incremental = batch.renewal.take().is_some();
            batch.is_last &= !is_incremental || has_password;
            self.record_batch(owner, &batch, dry_run.import_batch(AdminContext::now(), &batch));
        }
        if !self.is_dry_run && matches!(progress, ImportProgress::Stored(_)) {
            return Err(concurrent_change_failure(owner).into());
        }
        if let Some(credentials) = &plan.credentials {
            domain.record_credentials(credentials);
        }
        let summary = &mut *self.summary.lock();
        match import.map(|import| import.lifts_ban) {
            None => summary.imported_before += u64::from(progress == ImportProgress::FinishedBefore),
            Some(lifts_ban) => {
                summary.renewed += 1;
                if plan.contents.digests.is_empty() {
                    summary.report.record_changed(
                        owner,
                        "accounts: the old server has no other data for it, so only its archive is kept",
                    );
                }
                if lifts_ban {
                    summary
                        .report
                        .record_changed(owner, "accounts: it is enabled again, as it is at the old server, unless you have disabled it here");
                }
            }
        }
        summary.report.count_owner(owner);
        Ok(true)
    }

    /// Sends a batch to the server, unless `progress` shows that it is stored. A dry run only queries the progress.
    /// `written` is the serialized batch, if the server can forward it unchanged.
    /// The returned flag is true if the server has accepted the batch without warnings.
    fn send_batch(
        &self,
        owner: &TransferOwner,
        domain: &SourceDomain,
        (batch, written): (&ImportBatch, Option<String>),
        progress: ImportProgress,
    ) -> Result<(ImportProgress, bool), CliError> {
        let query = ImportBatch { source: batch.source.clone(), from: u64::MAX, ..ImportBatch::default() };
        let (sent, written) = match progress {
            _ if self.is_dry_run && batch.from == 0 => (&query, None),
            // The server already has all records of this batch of an incremental import.
            _ if batch.pieces.is_empty() && written.is_none() && !batch.is_last => {
                return Ok((progress, false));
            }
            ImportProgress::Stored(stored) if !self.is_dry_run && stored == batch.from => {
                (if written.is_some() { &query } else { batch }, written)
            }
            _ => return Ok((progress, false)),
        };
        let json = serde_json::to_string(&(owner, sent)).unwrap_or_default();
        let is_continued = self.is_dry_run || !self.begins_audit_entry(owner, domain);
        match call_json(self.cli_session, &transfer::StoreImportBatch { json, written, is_continued })? {
            (ImportProgress::Stored(stored), _)
                if !self.is_dry_run && (batch.is_last || stored <= batch.from) =>
            {
                Err(concurrent_change_failure(owner))
            }
            response => Ok(response),
        }
    }

    /// True for the first batch of each domain of accounts, with its rooms and nodes.
    fn begins_audit_entry(&self, owner: &TransferOwner, domain: &SourceDomain) -> bool {
        let host = domain.facts.host.as_deref().unwrap_or(owner.domain());
        self.audited_domains.lock().insert(host.to_owned())
    }

    /// Counts the imported records, and reports those that were omitted or changed.
    fn record_batch(&self, owner: &TransferOwner, batch: &ImportBatch, warnings: Vec<ImportWarning>) {
        let report = &mut self.summary.lock().report;
        let mut left_out = Vec::new();
        for ImportWarning { piece: at, text, is_skipped } in warnings {
            let Some(piece) = at.and_then(|at| batch.pieces.get(at)) else {
                report.record_changed(owner, &text);
                continue;
            };
            let name = MigrationReport::name(owner, piece);
            let reason = format!("{}: {text}", MigrationReport::kind(owner, piece));
            if is_skipped {
                report.record_omitted(name, &reason);
                left_out.extend(at);
            } else {
                report.record_changed(name, &reason);
            }
        }
        let stored = batch.pieces.iter().enumerate().filter(|(at, _)| !left_out.contains(at));
        for (_, piece) in stored {
            report.count_piece(owner, piece);
        }
    }

    fn import_files(
        &self,
        plan: &OwnerImportPlan<'_>,
        domain: &SourceDomain,
        advance: &mut dyn FnMut(u64),
    ) -> Result<(), TransferAbortError> {
        let owner = &plan.contents.owner;
        let mut total = 0;
        for file in plan.files() {
            let (slot, path, name) = file?;
            advance(1);
            if domain.facts.file_days.is_none() {
                let reason = "files: this server has no uploads; they need web.listen and [host.upload]";
                self.summary.lock().report.record_omitted(path, reason);
            } else {
                total += self.import_file(plan, slot, name.as_deref(), Path::new(&path))?;
            }
        }
        if total > domain.facts.file_bytes_max {
            let reason = "its files exceed upload.account_bytes_max, so its next upload deletes some of them";
            self.summary.lock().report.record_changed(owner, reason);
        }
        Ok(())
    }

    /// Sends a file to the server, unless an earlier run has. Returns its size. A dry run only opens it.
    fn import_file(
        &self,
        plan: &OwnerImportPlan<'_>,
        slot: String,
        name: Option<&str>,
        path: &Path,
    ) -> Result<u64, CliError> {
        let failed = |error: std::io::Error| CliError::for_file(path, &error);
        let mut file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.summary
                    .lock()
                    .report
                    .record_omitted(path.display(), "files: the old server has just deleted it");
                return Ok(0);
            }
            file => file.map_err(failed)?,
        };
        let bytes = file.metadata().map_err(failed)?.len();
        let mut offset = 0;
        let end = FileRequest::Read { slot: slot.clone(), offset: bytes };
        if plan.known.is_some() && request_file(self.cli_session, &end)? != FileResponse::Missing {
            return Ok(bytes);
        }
        self.summary.lock().report.count("files", 1);
        if self.is_dry_run {
            return Ok(bytes);
        }
        let account = owner_key(&plan.contents.owner).map(|key| key.jid().to_string()).unwrap_or_default();
        let _sending = self.upload_lock.lock();
        loop {
            let mut part = Vec::new();
            file.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut part).map_err(failed)?;
            let account = account.clone();
            let slot = slot.clone();
            let name = name.map(str::to_owned);
            let request =
                FileRequest::Write { account, slot, name, bytes, offset, part: STANDARD.encode(&part) };
            match request_file(self.cli_session, &request)? {
                FileResponse::Stored => return Ok(bytes),
                _ if part.is_empty() => return Err(failed(ErrorKind::UnexpectedEof.into())),
                _ => offset += part.len() as u64,
            }
        }
    }
}
