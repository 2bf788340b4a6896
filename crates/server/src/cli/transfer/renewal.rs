//! Incremental import: how an owner differs from what an earlier run imported, and the batches with the difference.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use stentor_admin::cli::{CliError, CliSession};
use stentor_admin::operations::data::transfer;
use stentor_entity_core::transfer::alias_of;
use stentor_import::{ImportHistory, MigrationError, OwnerImportPlan};
use stentor_transfer::{
    ExportCursor, ImportBatch, ImportManifest, ImportQuery, ImportedOwner, ReimportDelta, TransferMessage,
    TransferOwner, TransferRecord, TransferRecordKind,
};

use super::server::call_json;

/// The reason reported for an owner of which imports no longer change anything but the messages.
pub(super) const USED: &str = "changes other than new messages: it was used here since an earlier run";
/// The reason reported for a used owner that gets nothing, because the sources may have another one under its name.
const USED_AND_UNRECOGNIZED: &str = "all its changes, also new messages and files: it was used here, and the \
                                     source may no longer have the same one under its name";
/// The reason reported for an account with a session, or a room with occupants.
pub(super) const IN_USE: &str = "its changes: it is in use at the moment";
/// The reason for an account that seems to have been removed and registered again. It must not inherit the archive.
const OTHER_USER: &str = "accounts: another person may have its name now, so it is disabled, and nothing new has come. \
                            Remove it here, and run the import again";
/// The digest of the ban of an account that the old server has removed.
const REMOVED: u64 = 1;

/// Queries the running server for the data of earlier import runs.
pub(super) struct ServerImportHistory<'a>(pub &'a CliSession);

impl ServerImportHistory<'_> {
    fn query<T: DeserializeOwned>(&self, query: &ImportQuery) -> Result<T, CliError> {
        call_json(
            self.0,
            &transfer::QueryPreviousImport { json: serde_json::to_string(query).unwrap_or_default() },
        )
    }
}

impl ImportHistory for ServerImportHistory<'_> {
    fn owners(
        &self,
        domain: &str,
        take: &mut dyn FnMut(ImportedOwner) -> Result<(), MigrationError>,
    ) -> Result<(), MigrationError> {
        let mut next = Some(ExportCursor::default());
        while let Some(cursor) = next {
            let page: Vec<ImportedOwner>;
            (page, next) = self
                .query(&ImportQuery::Owners(domain.to_owned(), cursor))
                .map_err(|failure| MigrationError::unreadable("the running server", failure.message))?;
            page.into_iter().try_for_each(&mut *take)?;
        }
        Ok(())
    }
}

/// How the sources differ from what the server has of an owner.
pub(super) enum OwnerDiff {
    /// No run has finished the owner.
    New,
    /// Nothing has changed.
    Unchanged,
    /// These kinds have changed.
    Changed(BTreeSet<TransferRecordKind>),
    /// The owner was used here, so it gets only its new messages and files. The flag is true if other kinds have changed too.
    NewMessages(bool),
    /// The owner was used here, and has changes but no new messages. It gets only its new files.
    NewFiles,
    /// The sources no longer have the owner. The batch disables or removes it, and the text is for the report.
    Removed(Box<ImportBatch>, &'static str),
    /// An earlier run has already disabled or removed the owner.
    AlreadyRemoved,
    /// The owner stays as it is, for this reason.
    Rejected(&'static str),
}

impl OwnerDiff {
    pub(super) fn from_plan(plan: &OwnerImportPlan<'_>) -> Self {
        let Some(known) = &plan.known else { return Self::New };
        let before = &known.contents.digests;
        let now = &plan.contents.digests;
        let is_account = matches!(plan.contents.owner, TransferOwner::Account(_));
        let was_removed = before.get(&TransferRecordKind::Disabled) == Some(&REMOVED);
        // Servers leave some data of a removed account behind. An account of a directory never had a password.
        let is_removed = match is_account {
            true => {
                before.contains_key(&TransferRecordKind::Last) && !now.contains_key(&TransferRecordKind::Last)
            }
            false => now.is_empty(),
        };
        let changed = before.keys().chain(now.keys()).filter(|kind| before.get(kind) != now.get(kind));
        let mut changed: BTreeSet<TransferRecordKind> = changed.copied().collect();
        // A membership ends with its account, so an account that is imported again needs its groups again.
        changed.extend(plan.has_new_member.then_some(TransferRecordKind::Last));
        let has_other_password = is_account && changed.contains(&TransferRecordKind::Last);
        if known.is_used {
            // Release 0.2.0 dropped the digests at the first use. Without them, the person may be another one.
            let is_same_owner = !before.is_empty()
                && known.contents.origin == plan.contents.origin
                && !is_removed
                && !(has_other_password && (was_removed || plan.has_lost_archive));
            if is_same_owner && changed.is_empty() {
                Self::Unchanged
            } else if is_same_owner && changed.contains(&TransferRecordKind::Messages) {
                Self::NewMessages(changed.len() > 1)
            } else if is_same_owner {
                Self::NewFiles
            } else {
                Self::Rejected(USED_AND_UNRECOGNIZED)
            }
        } else if known.contents.origin != plan.contents.origin && !changed.is_empty() {
            Self::Rejected(
                "its changes: it was imported from other sources, and a second run must use the same \
                 sources",
            )
        } else if is_removed && was_removed {
            Self::AlreadyRemoved
        } else if is_removed {
            let reason = match is_account {
                true => "accounts: the old server has removed it, so it is disabled here",
                false => "the old server has removed it, so it is removed here too",
            };
            Self::Removed(removal(plan, known, is_account), reason)
        } else if has_other_password && was_removed {
            Self::Rejected(OTHER_USER)
        } else if has_other_password && plan.has_lost_archive {
            Self::Removed(removal(plan, known, is_account), OTHER_USER)
        } else if changed.is_empty() {
            Self::Unchanged
        } else {
            Self::Changed(changed)
        }
    }
}

/// Builds the batch that disables an account, or removes any other owner.
fn removal(plan: &OwnerImportPlan<'_>, imported_owner: &ImportedOwner, is_account: bool) -> Box<ImportBatch> {
    let reimport_delta = ReimportDelta {
        after: imported_owner.revision.clone(),
        is_removed: !is_account,
        ..ReimportDelta::default()
    };
    let mut batch = ImportBatch {
        source: plan.source.clone(),
        is_last: true,
        renewal: Some(reimport_delta),
        ..ImportBatch::default()
    };
    if is_account {
        batch.pieces.push(TransferRecord::suspension(Some("it was removed at the old server".to_owned())));
        let manifest =
            batch.contents.insert(ImportManifest { fingerprint: None, ..imported_owner.contents.clone() });
        manifest.digests.insert(TransferRecordKind::Disabled, REMOVED);
    }
    Box::new(batch)
}

/// Turns the batches of a plan into those of an incremental import.
pub(super) struct IncrementalImport<'a> {
    server: ServerImportHistory<'a>,
    /// The changed kinds that no batch has replaced yet.
    kinds: BTreeSet<TransferRecordKind>,
    /// The server's offline messages that have not been seen as offline messages in the source yet. Maps alias to entry.
    waiting: BTreeMap<String, u64>,
    /// The remaining length of the already imported prefix of the source's offline queue. Clients may have fetched
    /// these messages since.
    fetchable: usize,
    /// The number of records in the batches so far.
    pieces: u64,
    /// True if the account is no longer disabled in the source.
    pub lifts_ban: bool,
}

impl<'a> IncrementalImport<'a> {
    /// Leaves only the changed `kinds` in the plan.
    pub(super) fn new(
        cli_session: &'a CliSession,
        plan: &mut OwnerImportPlan<'_>,
        kinds: BTreeSet<TransferRecordKind>,
    ) -> Result<Self, CliError> {
        plan.retain_kinds(|kind| kinds.contains(&kind));
        let server = ServerImportHistory(cli_session);
        let owner = &plan.contents.owner;
        let mut waiting = BTreeMap::new();
        let mut next = (matches!(owner, TransferOwner::Account(_))
            && kinds.contains(&TransferRecordKind::Messages))
        .then_some(0);
        while let Some(after) = next {
            let page: Vec<(String, u64)> = server.query(&ImportQuery::Waiting(owner.clone(), after))?;
            next = page.last().map(|(_, entry)| *entry);
            waiting.extend(page);
        }
        let lifts_ban = kinds.contains(&TransferRecordKind::Disabled)
            && !plan.contents.digests.contains_key(&TransferRecordKind::Disabled);
        let is_used = plan.known.as_ref().is_some_and(|known| known.is_used);
        let fetchable = if is_used { plan.imported_offline } else { 0 };
        Ok(Self { server, kinds, waiting, fetchable, pieces: 0, lifts_ban })
    }

    /// Removes the messages that the server already has from a batch, and adds what the server has to delete.
    pub(super) fn reduce(
        &mut self,
        plan: &OwnerImportPlan<'_>,
        batch: &mut ImportBatch,
    ) -> Result<(), CliError> {
        let after = plan.known.as_ref().map(|known| known.revision.clone()).unwrap_or_default();
        let mut reimport_delta = ReimportDelta { after, ..ReimportDelta::default() };
        let id_of = |record: &TransferRecord| {
            if let TransferRecord::Message(message) = record { message.id.clone() } else { None }
        };
        let ids: Vec<String> = batch.pieces.iter().filter_map(id_of).collect();
        let archived: Vec<(String, u64)> = match ids.is_empty() {
            true => Vec::new(),
            false => self.server.query(&ImportQuery::Archived(plan.contents.owner.clone(), ids))?,
        };
        let archived = BTreeMap::from_iter(archived);
        batch.pieces.retain_mut(|record| match record {
            TransferRecord::Message(message) => {
                self.classify_message(message, &archived, &mut reimport_delta)
            }
            _ => {
                // A kind is deleted as late as possible, so that an interruption does not lose a ban or a block list.
                reimport_delta.replaced.extend(self.kinds.take(&plan.kind(record)));
                true
            }
        });
        if batch.is_last {
            reimport_delta.replaced.extend(&self.kinds);
            reimport_delta.delivered.extend(self.waiting.values());
        }
        batch.from = self.pieces;
        batch.renewal = Some(reimport_delta);
        self.pieces += batch.pieces.len() as u64;
        Ok(())
    }

    /// Records whether a message is still an offline message, and returns true if the server needs it.
    /// `archived` has the entries of the messages that are in the server's archive.
    fn classify_message(
        &mut self,
        message: &mut TransferMessage,
        archived: &BTreeMap<String, u64>,
        reimport_delta: &mut ReimportDelta,
    ) -> bool {
        let id = message.id.as_deref().unwrap_or_default();
        if message.is_waiting && self.fetchable > 0 {
            self.fetchable -= 1;
            if !self.waiting.contains_key(&*alias_of(id)) {
                // It was delivered here, which the old server cannot know. Only the archive may still lack it.
                message.is_waiting = false;
                return message.is_archived && !archived.contains_key(id);
            }
        }
        match archived.get(id) {
            // A copy that the server has only as an offline message counts as delivered, so this one replaces it.
            None if message.is_archived || !message.is_waiting => true,
            _ if !message.is_waiting || self.waiting.remove(&*alias_of(id)).is_some() => false,
            entry => {
                reimport_delta.waiting.extend(entry.map(|entry| (id.to_owned(), *entry)));
                true
            }
        }
    }
}
