//! Reads the records of one owner from the spool, in batches. Several plans can run at once, each on its own thread.

use crate::archives::{MessageHeader, RowCache, SpoolLocation};
use crate::error::{MigrationError, Result};
use crate::limits::{BATCH_BYTES, BATCH_PIECES_MAX, OVERLAP_MILLIS, PASSWORD_ROUNDS};
use crate::report::MigrationReport;
use crate::spool::{ImportSpool, kind_for_rank, owner_key, piece_rank, rank, stable_hash, to_json};
use parking_lot::Mutex;
use rusqlite::OptionalExtension;
use sha1::Sha1;
use std::collections::{BTreeMap, HashMap};
use stentor_transfer::{
    ImportBatch, ImportManifest, ImportedOwner, OfflineDigest, TransferCredentials, TransferMessage,
    TransferOwner, TransferRecord, TransferRecordKind,
};

/// The batches of an owner, and the manifest that a second run compares. It takes 25 bytes of memory for each record,
/// and 80 while it is built.
#[derive(Debug)]
pub struct OwnerImportPlan<'a> {
    spool: &'a Mutex<ImportSpool>,
    /// The manifest of the owner in the sources. Without digests, the sources no longer have the owner.
    pub contents: ImportManifest,
    /// The owner's state after an earlier run, if there was one.
    pub known: Option<ImportedOwner>,
    /// The password of an account.
    pub credentials: Option<TransferCredentials>,
    /// True if the archive no longer has the last messages of the earlier run.
    pub has_lost_archive: bool,
    /// The length of the already imported prefix of the source's offline queue.
    pub imported_offline: usize,
    /// True if a group has a member that no earlier run has imported, or that was deleted here since.
    pub has_new_member: bool,
    /// A hash of all records, and of the revision that they renew.
    pub source: String,
    /// The numbers of archived and of offline messages that are left out, because an earlier one has their id.
    duplicates: [usize; 2],
    /// The location and the kind of each record, in order.
    rows: Vec<SpoolLocation>,
    kinds: Vec<TransferRecordKind>,
    files: Vec<SpoolLocation>,
    /// The number of records that were taken. `None` after the last batch.
    taken: Option<usize>,
    /// The time of the last message without an id, and how often each text has come at that time.
    identical_messages: (u64, HashMap<u64, u64>),
}

/// A batch as JSON, in which most messages are as the spool has them.
#[derive(Debug)]
pub struct SerializedBatch {
    /// The batch without its archived messages.
    pub batch: ImportBatch,
    /// The number of archived messages that `batch` lacks.
    archived: u64,
    /// The array of all its records.
    pieces: String,
}

impl SerializedBatch {
    /// The number of all its records.
    pub fn size(&self) -> u64 {
        self.batch.pieces.len() as u64 + self.archived
    }

    /// The JSON of the whole batch.
    pub fn to_json(&self) -> String {
        let source = self.batch.source.clone();
        let contents = self.batch.contents.clone();
        let empty = ImportBatch { source, contents, pieces: Vec::new(), renewal: None, ..self.batch };
        // Only a hash and a number come before the records.
        let empty = to_json(&empty);
        let (before, behind) = empty.split_once("[]").unwrap_or_default();
        [before, &self.pieces, behind].concat()
    }

    /// Counts the archived messages that [`Self::batch`] lacks.
    pub fn count_archived(&self, owner: &TransferOwner, report: &mut MigrationReport) {
        if self.archived > 0 {
            report.count(message_kind(owner, false), self.archived);
        }
    }

    /// Puts the archived messages into [`Self::batch`].
    ///
    /// # Errors
    /// The temporary file is damaged.
    pub fn complete(&mut self) -> Result {
        if std::mem::take(&mut self.archived) > 0 {
            let pieces = serde_json::from_str(&self.pieces);
            self.batch.pieces = pieces.map_err(|_| {
                MigrationError::unreadable("the temporary file", "it is damaged; run the import again")
            })?;
        }
        Ok(())
    }
}

fn message_kind(owner: &TransferOwner, is_waiting: bool) -> &'static str {
    MigrationReport::kind(
        owner,
        &TransferRecord::Message(TransferMessage {
            is_archived: !is_waiting,
            is_waiting,
            ..TransferMessage::default()
        }),
    )
}

fn add(digests: &mut BTreeMap<TransferRecordKind, u64>, kind: TransferRecordKind, hash: u64) {
    let digest = digests.entry(kind).or_default();
    *digest = digest.wrapping_add(hash);
}

/// The digest of the first `count_max` offline messages. `None` if there are none.
fn offline_digest(messages: &[MessageHeader], count_max: usize) -> Option<OfflineDigest> {
    let mut digest = OfflineDigest { count: 0, hash: 0 };
    for header in messages.iter().filter(|header| header.location.is_pending).take(count_max) {
        digest.count += 1;
        digest.hash = digest.hash.wrapping_add(header.hash);
    }
    (digest.count > 0).then_some(digest)
}

impl<'a> OwnerImportPlan<'a> {
    /// The plan for an owner. `now` is the time in milliseconds since 1970 UTC.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn new(spool: &'a Mutex<ImportSpool>, owner: &TransferOwner, now: u64) -> Result<Self> {
        let locked = spool.lock();
        let key = owner_key(owner);
        let mut known = locked.imported_owner(owner)?;
        let listed = locked.rows(owner, &(0..=u8::MAX))?;
        let (messages, duplicates) = locked.messages(owner)?;
        let offline_duplicates = duplicates.iter().filter(|header| header.location.is_pending).count();
        let duplicates = [duplicates.len() - offline_duplicates, offline_duplicates];
        let archived_at = |message_header: &MessageHeader| {
            (message_header.is_archived || !message_header.location.is_pending).then_some(message_header.at)
        };
        // A time in the future is wrong, and must not hide the messages that come before it.
        let newest = messages.iter().filter_map(archived_at).filter(|at| *at <= now).max();
        let since = newest.unwrap_or(0).saturating_sub(OVERLAP_MILLIS);
        let before = known.as_ref().map_or(0, |known| known.contents.since);
        let since = since.max(before);
        let mut has_lost_archive = before > 0;
        let offline = offline_digest(&messages, usize::MAX);
        let imported_offline = match known.as_ref().and_then(|known| known.contents.offline) {
            Some(earlier) if offline_digest(&messages, earlier.count) == Some(earlier) => earlier.count,
            _ => 0,
        };

        let mut rows = Vec::new();
        let mut kinds = Vec::new();
        let mut files = Vec::new();
        let mut digests = BTreeMap::new();
        let mut all = 0_u64;
        let mut last = None;
        let mut is_unchanged = false;
        for (rank, hash, location) in listed {
            let kind = kind_for_rank(rank);
            match rank {
                rank::FILES => files.push(location),
                rank::LAST => last = Some((RowCache::default().piece(&locked, location)?, hash)),
                rank::MESSAGES => {
                    for message_header in &messages {
                        all = all.wrapping_add(message_header.hash);
                        has_lost_archive &= archived_at(message_header)
                            .is_none_or(|at| at > before.saturating_add(OVERLAP_MILLIS));
                        if archived_at(message_header).is_some_and(|at| at == 0 || at >= since) {
                            add(&mut digests, kind, message_header.hash);
                        }
                        if message_header.location.is_pending {
                            add(&mut digests, kind, message_header.hash.rotate_left(1));
                        }
                    }
                    rows.extend(messages.iter().map(|message_header| message_header.location));
                }
                rank::ABSENT => {}
                rank::UNCHANGED => is_unchanged = true,
                _ => add(&mut digests, kind, hash),
            }
            if rank < rank::FILES && rank != rank::MESSAGES {
                rows.push(location);
            }
            kinds.resize(rows.len(), kind);
        }
        let sql = "SELECT hash FROM fingerprints WHERE owner = ?";
        let fingerprint =
            locked.database.prepare_cached(sql)?.query_row([&key], |row| row.get(0)).optional()?;
        let origin = locked.origin.hash;
        let fingerprint = fingerprint.map(i64::cast_unsigned);
        let mut has_new_member = false;
        if let Some((TransferRecord::Group(group), _)) = &last {
            for member in group.members.keys() {
                has_new_member |= locked.imported_owner(&TransferOwner::Account(member.clone()))?.is_none();
            }
        }
        drop(locked);
        let mut credentials = None;
        if let Some((record, hash)) = last {
            if let TransferRecord::Credentials(given) = record {
                credentials = Some(given);
            }
            let password = credentials.as_ref().and_then(|credentials| credentials.password.as_deref());
            add(
                &mut digests,
                TransferRecordKind::Last,
                password.map_or(hash, |password| slow_hash(&key, password)),
            );
        }
        let all = digests.values().fold(all, |all, digest| all.rotate_left(1) ^ digest);
        let source = stable_hash(&format!("{all} {}", known.as_ref().map_or("", |known| &known.revision)));
        let source = format!("{source:x}");
        let manifest = match &known {
            Some(known) if is_unchanged => known.contents.clone(),
            _ => ImportManifest { owner: owner.clone(), origin, since, digests, fingerprint, offline },
        };
        if let Some(known) = &mut known
            && known.contents.origin != manifest.origin
            && spool.lock().origin.is_equivalent(&known.contents, &manifest)
        {
            known.contents.origin = manifest.origin;
        }
        Ok(Self {
            spool,
            contents: manifest,
            known,
            credentials,
            has_lost_archive,
            imported_offline,
            has_new_member,
            source,
            duplicates,
            rows,
            kinds,
            files,
            taken: Some(0),
            identical_messages: Default::default(),
        })
    }

    /// The number of records, with the files.
    pub fn size(&self) -> u64 {
        (self.rows.len() + self.files.len()) as u64
    }

    /// Reports the duplicate messages that are left out.
    pub fn report_duplicates(&self, report: &mut MigrationReport) {
        let owner = &self.contents.owner;
        let mut report_omitted = |is_offline: bool, count: usize| {
            for _ in 0..count {
                let reason = format!("{}: an earlier one has the same id", message_kind(owner, is_offline));
                report.record_omitted(owner, &reason);
            }
        };
        let [archived, offline] = self.duplicates;
        report_omitted(false, archived);
        report_omitted(true, offline);
    }

    /// The kind of one of its records.
    pub fn kind(&self, record: &TransferRecord) -> TransferRecordKind {
        kind_for_rank(piece_rank(&self.contents.owner, record))
    }

    /// Leaves only the records of the kinds that are wanted.
    pub fn retain_kinds(&mut self, is_wanted: impl Fn(TransferRecordKind) -> bool) {
        let mut kinds = std::mem::take(&mut self.kinds).into_iter();
        self.rows.retain(|_| kinds.next().is_none_or(&is_wanted));
    }

    /// The next batch. Files are not among the records. Each message has an id.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn next_batch(&mut self) -> Result<Option<SerializedBatch>> {
        let Some(from) = self.taken else { return Ok(None) };
        let batch = ImportBatch { source: self.source.clone(), from: from as u64, ..ImportBatch::default() };
        let mut written = SerializedBatch { batch, archived: 0, pieces: "[".to_owned() };
        let spool = self.spool.lock();
        let mut row_cache = RowCache::default();
        for (number, location) in self.rows.iter().skip(from).take(BATCH_PIECES_MAX).enumerate() {
            if written.pieces.len() >= BATCH_BYTES {
                break;
            }
            if number > 0 {
                written.pieces.push(',');
            }
            if location.is_plain {
                written.pieces.push_str(row_cache.json_at(&spool, *location)?);
                written.archived += 1;
                continue;
            }
            let mut record = row_cache.piece(&spool, *location)?;
            // A message without an id gets one from its time and text, by which a second run recognises it.
            if let TransferRecord::Message(message @ TransferMessage { id: None, .. }) = &mut record {
                if self.identical_messages.0 != message.at {
                    self.identical_messages = (message.at, HashMap::new());
                }
                let hash = stable_hash(row_cache.json_at(&spool, *location)?);
                let count = self.identical_messages.1.entry(hash).or_default();
                *count += 1;
                message.id = Some(format!("{hash:x}-{count}"));
            }
            written.pieces.push_str(&to_json(&record));
            written.batch.pieces.push(record);
        }
        written.pieces.push(']');
        self.taken = Some(from + written.size() as usize).filter(|taken| *taken < self.rows.len());
        written.batch.is_last = self.taken.is_none();
        Ok(Some(written))
    }

    /// The slot, the path and the original name of each file.
    pub fn files(&self) -> impl Iterator<Item = Result<(String, String, Option<String>)>> {
        self.files.iter().filter_map(|location| {
            match RowCache::default().piece(&self.spool.lock(), *location) {
                Ok(TransferRecord::File { slot, path, name }) => Some(Ok((slot, path, name))),
                other => other.err().map(Err),
            }
        })
    }
}

/// The digest of a clear password.
fn slow_hash(owner: &str, password: &str) -> u64 {
    u64::from_le_bytes(pbkdf2::pbkdf2_hmac_array::<Sha1, 8>(
        password.as_bytes(),
        owner.as_bytes(),
        PASSWORD_ROUNDS,
    ))
}
