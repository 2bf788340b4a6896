//! The pieces of one owner on their way out of the spool. Several plans can be under way, each on a thread of its own.

use crate::error::Result;
use crate::limits::{OVERLAP, PASSWORD_ROUNDS, PORTION_BYTES, PORTION_PIECES_MAX};
use crate::spool::{Spool, hash_of, kind_of, owner_key, piece_in, rank, rank_of};
use rusqlite::{OptionalExtension, params};
use sha1::Sha1;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use stentor_transfer::{Contents, Credentials, Kind, Known, Owner, Piece, Portion};

/// The portions of an owner, and what a second run compares. It takes ten bytes of memory for each piece.
#[derive(Debug)]
pub struct Plan<'a> {
    spool: &'a Mutex<Spool>,
    /// What the sources have of the owner. Without digests, they no longer have it.
    pub contents: Contents,
    /// What an earlier run has brought.
    pub known: Option<Known>,
    /// The password of an account.
    pub credentials: Option<Credentials>,
    /// True if the archive no longer has the last messages of that run.
    pub has_lost_archive: bool,
    /// A hash of all pieces, and of the revision that they renew.
    pub source: String,
    /// The row and the kind of each piece, in order.
    rows: Vec<i64>,
    kinds: Vec<Kind>,
    files: Vec<i64>,
    /// The pieces that were taken. `None` behind the last portion.
    taken: Option<usize>,
    /// The time of the last message without an id, and how often each text has come at that time.
    twins: (u64, HashMap<u64, u64>),
}

fn lock(spool: &Mutex<Spool>) -> MutexGuard<'_, Spool> {
    spool.lock().unwrap_or_else(PoisonError::into_inner)
}

fn json_in(spool: &Spool, row: i64) -> Result<String> {
    let mut select = spool.database.prepare_cached("SELECT json FROM pieces WHERE rowid = ?")?;
    Ok(select.query_row([row], |row| row.get(0))?)
}

fn add(digests: &mut BTreeMap<Kind, u64>, kind: Kind, hash: u64) {
    let digest = digests.entry(kind).or_default();
    *digest = digest.wrapping_add(hash);
}

impl<'a> Plan<'a> {
    /// The plan for an owner. `now` is the time in milliseconds since 1970 UTC.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn new(spool: &'a Mutex<Spool>, owner: &Owner, now: u64) -> Result<Self> {
        let locked = lock(spool);
        let (key, known) = (owner_key(owner), locked.known(owner)?);
        // A time in the future is wrong, and must not hide the messages that come before it.
        let sql = "SELECT coalesce(max(archived_at), 0) FROM pieces WHERE owner = ? AND rank = ? AND archived_at <= ?";
        let values = params![key, rank::MESSAGES, now.cast_signed()];
        let newest: i64 = locked.database.prepare_cached(sql)?.query_row(values, |row| row.get(0))?;
        let since = u64::try_from(newest).unwrap_or(0).saturating_sub(OVERLAP);
        let before = known.as_ref().map_or(0, |known| known.contents.since);
        let (since, mut has_lost_archive) = (since.max(before), before > 0);

        let sql = "SELECT rowid, rank, hash, archived_at, is_waiting FROM pieces WHERE owner = ? \
                   ORDER BY rank, node, part, position, tie, key";
        let (mut rows, mut kinds, mut files) = (Vec::new(), Vec::new(), Vec::new());
        let (mut digests, mut all, mut last, mut is_unchanged) = (BTreeMap::new(), 0_u64, None, false);
        for row in locked.database.prepare_cached(sql)?.query_map([&key], |row| row.try_into())? {
            let (row, rank, hash, archived_at, is_waiting): (i64, u8, i64, Option<i64>, bool) = row?;
            let (kind, hash) = (kind_of(rank), hash.cast_unsigned());
            match rank {
                rank::FILES => files.push(row),
                rank::LAST => last = Some((json_in(&locked, row)?, hash)),
                rank::MESSAGES => {
                    all = all.wrapping_add(hash);
                    has_lost_archive &=
                        archived_at.is_none_or(|at| at.cast_unsigned() > before.saturating_add(OVERLAP));
                    if archived_at.is_some_and(|at| at == 0 || at.cast_unsigned() >= since) {
                        add(&mut digests, kind, hash);
                    }
                    if is_waiting {
                        add(&mut digests, kind, hash.rotate_left(1));
                    }
                }
                rank::ABSENT => {}
                rank::UNCHANGED => is_unchanged = true,
                _ => add(&mut digests, kind, hash),
            }
            if rank < rank::FILES {
                rows.push(row);
                kinds.push(kind);
            }
        }
        let sql = "SELECT hash FROM fingerprints WHERE owner = ?";
        let fingerprint =
            locked.database.prepare_cached(sql)?.query_row([&key], |row| row.get(0)).optional()?;
        let (origin, fingerprint) = (locked.origin, fingerprint.map(i64::cast_unsigned));
        drop(locked);
        let mut credentials = None;
        if let Some((json, hash)) = last {
            if let Piece::Credentials(given) = piece_in(&json)? {
                credentials = Some(given);
            }
            let password = credentials.as_ref().and_then(|it| it.password.as_deref());
            add(&mut digests, Kind::Last, password.map_or(hash, |password| slow_hash(&key, password)));
        }
        let all = digests.values().fold(all, |all, digest| all.rotate_left(1) ^ digest);
        let source = hash_of(&format!("{all} {}", known.as_ref().map_or("", |known| &known.revision)));
        let source = format!("{source:x}");
        let contents = match known.as_ref().filter(|_| is_unchanged) {
            Some(known) => known.contents.clone(),
            None => Contents { owner: owner.clone(), origin, since, digests, fingerprint },
        };
        Ok(Self {
            spool,
            contents,
            known,
            credentials,
            has_lost_archive,
            source,
            rows,
            kinds,
            files,
            taken: Some(0),
            twins: Default::default(),
        })
    }

    /// The number of pieces, with the files.
    pub fn size(&self) -> u64 {
        (self.rows.len() + self.files.len()) as u64
    }

    /// The kind of one of its pieces.
    pub fn kind(&self, piece: &Piece) -> Kind {
        kind_of(rank_of(&self.contents.owner, piece))
    }

    /// Leaves only the pieces of the kinds that are wanted.
    pub fn keep(&mut self, is_wanted: impl Fn(Kind) -> bool) {
        let mut kinds = std::mem::take(&mut self.kinds).into_iter();
        self.rows.retain(|_| kinds.next().is_none_or(&is_wanted));
    }

    /// The next portion. Files are not among the pieces. Each message has an id.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn next_portion(&mut self) -> Result<Option<Portion>> {
        let Some(from) = self.taken else { return Ok(None) };
        let (mut texts, mut bytes, spool) = (Vec::new(), 0, lock(self.spool));
        for row in self.rows.iter().skip(from).take(PORTION_PIECES_MAX) {
            if bytes >= PORTION_BYTES {
                break;
            }
            let json = json_in(&spool, *row)?;
            bytes += json.len();
            texts.push(json);
        }
        drop(spool);
        self.taken = Some(from + texts.len()).filter(|taken| *taken < self.rows.len());
        let pieces = texts.iter().map(|json| self.piece_with_id(json)).collect::<Result<_>>()?;
        let (source, is_last) = (self.source.clone(), self.taken.is_none());
        Ok(Some(Portion { source, from: from as u64, pieces, is_last, ..Portion::default() }))
    }

    /// A message without an id gets one from its time and text, by which a second run recognises it.
    fn piece_with_id(&mut self, json: &str) -> Result<Piece> {
        let mut piece = piece_in(json)?;
        if let Piece::Message(message) = &mut piece
            && message.id.is_none()
        {
            if self.twins.0 != message.at {
                self.twins = (message.at, HashMap::new());
            }
            let hash = hash_of(json);
            let count = self.twins.1.entry(hash).or_default();
            *count += 1;
            message.id = Some(format!("{hash:x}-{count}"));
        }
        Ok(piece)
    }

    /// The slot and the path of each file.
    pub fn files(&self) -> impl Iterator<Item = Result<(String, String)>> {
        self.files.iter().filter_map(|row| {
            match json_in(&lock(self.spool), *row).and_then(|json| piece_in(&json)) {
                Ok(Piece::File { slot, path }) => Some(Ok((slot, path))),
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
