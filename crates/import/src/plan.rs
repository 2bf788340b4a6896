//! The pieces of one owner on their way out of the spool. Several plans can be under way, each on a thread of its own.

use crate::archives::{Head, Place, Texts};
use crate::error::{Error, Result};
use crate::limits::{OVERLAP, PASSWORD_ROUNDS, PORTION_BYTES, PORTION_PIECES_MAX};
use crate::report::Report;
use crate::spool::{Spool, hash_of, json_of, kind_of, owner_key, rank, rank_of};
use parking_lot::Mutex;
use rusqlite::OptionalExtension;
use sha1::Sha1;
use std::collections::{BTreeMap, HashMap};
use stentor_transfer::{Contents, Credentials, Kind, Known, Message, Owner, Piece, Portion};

/// The portions of an owner, and what a second run compares. It takes 25 bytes of memory for each piece, and
/// 80 while it is made.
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
    /// The archived and the waiting messages that are left out, because an earlier one has their id.
    repeated: [usize; 2],
    /// The place and the kind of each piece, in order.
    rows: Vec<Place>,
    kinds: Vec<Kind>,
    files: Vec<Place>,
    /// The pieces that were taken. `None` behind the last portion.
    taken: Option<usize>,
    /// The time of the last message without an id, and how often each text has come at that time.
    twins: (u64, HashMap<u64, u64>),
}

/// A portion as JSON, in which most messages are as the spool has them.
#[derive(Debug)]
pub struct Written {
    /// The portion without its archived messages.
    pub portion: Portion,
    /// The number of those.
    archived: u64,
    /// The array of all its pieces.
    pieces: String,
}

impl Written {
    /// The number of all its pieces.
    pub fn size(&self) -> u64 {
        self.portion.pieces.len() as u64 + self.archived
    }

    /// The JSON of the whole portion.
    pub fn to_json(&self) -> String {
        let (source, contents) = (self.portion.source.clone(), self.portion.contents.clone());
        let empty = Portion { source, contents, pieces: Vec::new(), renewal: None, ..self.portion };
        // Only a hash and a number come before the pieces.
        let empty = json_of(&empty);
        let (before, behind) = empty.split_once("[]").unwrap_or_default();
        [before, &self.pieces, behind].concat()
    }

    /// Counts the archived messages that [`Self::portion`] lacks.
    pub fn count_archived(&self, owner: &Owner, report: &mut Report) {
        if self.archived > 0 {
            report.count(kind_of_message(owner, false), self.archived);
        }
    }

    /// Puts the archived messages into [`Self::portion`].
    ///
    /// # Errors
    /// The temporary file is damaged.
    pub fn complete(&mut self) -> Result {
        if std::mem::take(&mut self.archived) > 0 {
            let pieces = serde_json::from_str(&self.pieces);
            self.portion.pieces =
                pieces.map_err(|_| Error::unreadable("the temporary file", "it is damaged"))?;
        }
        Ok(())
    }
}

fn kind_of_message(owner: &Owner, is_waiting: bool) -> &'static str {
    Report::kind(
        owner,
        &Piece::Message(Message { is_archived: !is_waiting, is_waiting, ..Message::default() }),
    )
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
        let locked = spool.lock();
        let (key, known) = (owner_key(owner), locked.known(owner)?);
        let listed = locked.rows(owner, &(0..=u8::MAX))?;
        let (messages, repeated) = locked.messages(owner)?;
        let repeated =
            [false, true].map(|waits| repeated.iter().filter(|it| it.place.waits == waits).count());
        let archived_at = |head: &Head| (head.is_archived || !head.place.waits).then_some(head.at);
        // A time in the future is wrong, and must not hide the messages that come before it.
        let newest = messages.iter().filter_map(archived_at).filter(|at| *at <= now).max();
        let since = newest.unwrap_or(0).saturating_sub(OVERLAP);
        let before = known.as_ref().map_or(0, |known| known.contents.since);
        let (since, mut has_lost_archive) = (since.max(before), before > 0);

        let (mut rows, mut kinds, mut files) = (Vec::new(), Vec::new(), Vec::new());
        let (mut digests, mut all, mut last, mut is_unchanged) = (BTreeMap::new(), 0_u64, None, false);
        for (rank, hash, place) in listed {
            let kind = kind_of(rank);
            match rank {
                rank::FILES => files.push(place),
                rank::LAST => last = Some((Texts::default().piece(&locked, place)?, hash)),
                rank::MESSAGES => {
                    for head in &messages {
                        all = all.wrapping_add(head.hash);
                        has_lost_archive &=
                            archived_at(head).is_none_or(|at| at > before.saturating_add(OVERLAP));
                        if archived_at(head).is_some_and(|at| at == 0 || at >= since) {
                            add(&mut digests, kind, head.hash);
                        }
                        if head.place.waits {
                            add(&mut digests, kind, head.hash.rotate_left(1));
                        }
                    }
                    rows.extend(messages.iter().map(|head| head.place));
                }
                rank::ABSENT => {}
                rank::UNCHANGED => is_unchanged = true,
                _ => add(&mut digests, kind, hash),
            }
            if rank < rank::FILES && rank != rank::MESSAGES {
                rows.push(place);
            }
            kinds.resize(rows.len(), kind);
        }
        let sql = "SELECT hash FROM fingerprints WHERE owner = ?";
        let fingerprint =
            locked.database.prepare_cached(sql)?.query_row([&key], |row| row.get(0)).optional()?;
        let (origin, fingerprint) = (locked.origin, fingerprint.map(i64::cast_unsigned));
        drop(locked);
        let mut credentials = None;
        if let Some((piece, hash)) = last {
            if let Piece::Credentials(given) = piece {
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
            repeated,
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

    /// Names the messages that are left out.
    pub fn report_repeated(&self, report: &mut Report) {
        let owner = &self.contents.owner;
        for (waits, count) in [false, true].into_iter().zip(self.repeated) {
            let reason = || format!("{}: an earlier one has the same id", kind_of_message(owner, waits));
            (0..count).for_each(|_| report.leave_out(owner, &reason()));
        }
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
    pub fn next_portion(&mut self) -> Result<Option<Written>> {
        let Some(from) = self.taken else { return Ok(None) };
        let portion = Portion { source: self.source.clone(), from: from as u64, ..Portion::default() };
        let mut written = Written { portion, archived: 0, pieces: "[".to_owned() };
        let (spool, mut texts) = (self.spool.lock(), Texts::default());
        for (number, place) in self.rows.iter().skip(from).take(PORTION_PIECES_MAX).enumerate() {
            if written.pieces.len() >= PORTION_BYTES {
                break;
            }
            written.pieces.extend((number > 0).then_some(','));
            if place.is_plain {
                written.pieces.push_str(texts.at(&spool, *place)?);
                written.archived += 1;
                continue;
            }
            let mut piece = texts.piece(&spool, *place)?;
            // A message without an id gets one from its time and text, by which a second run recognises it.
            if let Piece::Message(message @ Message { id: None, .. }) = &mut piece {
                if self.twins.0 != message.at {
                    self.twins = (message.at, HashMap::new());
                }
                let hash = hash_of(texts.at(&spool, *place)?);
                let count = self.twins.1.entry(hash).or_default();
                *count += 1;
                message.id = Some(format!("{hash:x}-{count}"));
            }
            written.pieces.push_str(&json_of(&piece));
            written.portion.pieces.push(piece);
        }
        written.pieces.push(']');
        self.taken = Some(from + written.size() as usize).filter(|taken| *taken < self.rows.len());
        written.portion.is_last = self.taken.is_none();
        Ok(Some(written))
    }

    /// The slot and the path of each file.
    pub fn files(&self) -> impl Iterator<Item = Result<(String, String)>> {
        self.files.iter().filter_map(|place| match Texts::default().piece(&self.spool.lock(), *place) {
            Ok(Piece::File { slot, path }) => Some(Ok((slot, path))),
            other => other.err().map(Err),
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
