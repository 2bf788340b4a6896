//! The store on any engine that has one ordered table of bytes, with atomic batches that are synced to disk.

mod erasure;
#[cfg(feature = "fjall")]
pub(crate) mod fjall;
mod heads;
#[cfg(feature = "fjall")]
mod journal;
mod layout;
mod marks;
mod migrate;
#[cfg(feature = "fjall")]
mod quarantine;
mod read;
#[cfg(feature = "fjall")]
mod salvage;
#[cfg(feature = "sled")]
pub(crate) mod sled;
mod staged;
#[cfg(test)]
mod tests;

use crate::backend::{
    Backend, Failure, Fault, Reader, Refusal, Sweeper, by_owner, is_refused, refuse_orphans,
};
use crate::format::{Format, Volatile};
use crate::marks::facts::Changed;
use crate::marks::{List, Mark};
use crate::row::{OwnedRow, Owner, Row};
use heads::{Heads, WithHead};
use layout::{Keys, Place};
use parking_lot::Mutex;
use staged::Staged;
use std::collections::{BTreeMap, HashSet};
use std::ops::{Bound, ControlFlow};
use std::sync::{Arc, OnceLock};
use stentor_engine::{Batch, CommitError, Key, Query, Rows, Write};

/// Changes by key. `None` removes the row.
pub(crate) type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// The first and the last key of a scan.
pub(crate) type Span<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// The direction of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Up,
    Down,
}

/// An engine's ordered table of bytes. A clone is another handle to the same table.
pub(crate) trait Table: Clone + Send + 'static {
    type View<'a>: View
    where
        Self: 'a;

    /// A committed state, for reading.
    fn view(&self) -> Self::View<'_>;

    /// Runs `work` on a committed state. If it meets damage that the table can remove, it runs again afterwards.
    fn read<R>(&self, mut work: impl FnMut(&Self::View<'_>) -> R) -> R {
        work(&self.view())
    }

    /// See [`Reader::repair`].
    fn repair(&self) -> Result<Vec<String>, Fault> {
        Ok(Vec::new())
    }

    /// Applies all changes or none. They are on disk when this returns. No two parts change the same row.
    fn apply(&self, changes: &[Changes]) -> Result<(), Fault>;
}

/// One state of a table.
pub(crate) trait View {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault>;

    /// Visits the rows between two keys, until `visit` ends the scan.
    fn scan(&self, span: Span<'_>, order: Order, visit: &mut Visit<'_>) -> Result<(), Fault>;
}

/// Called for each row of a scan, with its key and value.
pub(crate) type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, Fault> + 'a;

/// The writing side. Its clones are the reading side.
#[derive(Clone)]
pub(crate) struct Ordered<T> {
    table: T,
    /// The reason of the first failed commit.
    failure: Arc<OnceLock<String>>,
    /// The writer and the sweeper take turns, because each changes what it has just read.
    turn: Arc<Mutex<Heads>>,
    format: Arc<dyn Format>,
}

impl<T: Table> Ordered<T> {
    /// The store in this table. If the table lacks marks, this builds them first.
    pub(crate) fn open(table: T) -> Result<Self, Fault> {
        migrate::run(&table)?;
        Ok(Self::new(table))
    }

    /// The same store, whose level is saved here.
    pub(crate) fn with_format(self, format: Arc<dyn Format>) -> Self {
        Self { format, ..self }
    }

    fn new(table: T) -> Self {
        Self {
            table,
            failure: Arc::new(OnceLock::new()),
            turn: Arc::default(),
            format: Arc::new(Volatile::default()),
        }
    }

    /// The changes of a batch, and the refused owners, whose writes are not among them.
    fn stage(&self, batch: &Batch, heads: &mut Heads) -> (Vec<Changes>, Vec<Refusal>) {
        let (mut staged, mut refused) = (Vec::new(), Vec::new());
        for (owner, sets) in by_owner(batch) {
            match self.table.read(|view| stage_owner(view, heads, owner, &sets)) {
                Ok(own) => staged.push((owner, own)),
                Err(error) => refused.push((owner.clone(), error)),
            }
        }
        refuse_orphans(batch, &mut refused);
        for (orphan, _) in staged.extract_if(.., |(owner, _)| is_refused(&refused, owner)) {
            heads.forget(orphan);
        }
        (staged.into_iter().map(|(_, own)| own).collect(), refused)
    }

    fn apply(&self, changes: &[Changes]) -> Result<(), Fault> {
        if let Some(failure) = self.failure.get() {
            return Err(Fault::Engine(failure.clone()));
        }
        if changes.iter().all(Changes::is_empty) {
            return Ok(());
        }
        self.table.apply(changes).inspect_err(|fault| {
            tracing::error!(%fault, "a commit failed; the store accepts no more writes until the server restarts");
            // Only the first reason counts.
            let _ = self.failure.set(fault.to_string());
        })
    }
}

/// The changes of one owner's write sets, including its marks.
fn stage_owner(
    view: &impl View,
    heads: &mut Heads,
    owner: &Key,
    sets: &[&[Write]],
) -> Result<Changes, CommitError> {
    let writes = || sets.iter().copied().flatten();
    if writes().any(|write| matches!(write, Write::Append(_))) {
        heads.load(view, owner)?;
    }
    let head = heads.get(owner);
    let view = WithHead(view, head.as_deref());
    let mut staged = Staged::new(&view, owner);
    writes().try_for_each(|write| staged.write(write))?;
    let mut changes = staged.into_changes();
    marks::update(&view, &Owner::from(owner), &Changed::by(writes()), &mut changes)?;
    if let Some(head) = head {
        head.follow(&changes);
    }
    Ok(changes)
}

impl<T: Table> Backend for Ordered<T> {
    fn commit(&mut self, batch: &Batch) -> Vec<Refusal> {
        let mut heads = self.turn.lock();
        let (changes, refused) = self.stage(batch, &mut heads);
        match self.apply(&changes) {
            Ok(()) => refused,
            Err(fault) => {
                let owners: HashSet<&Key> = batch.sets.iter().map(|set| &set.owner).collect();
                let error = CommitError::Store(fault.to_string());
                owners.into_iter().map(|owner| (owner.clone(), error.clone())).collect()
            }
        }
    }

    fn refuses_orphans(&self) -> bool {
        true
    }

    fn reader(&self) -> Box<dyn Reader> {
        Box::new(self.clone())
    }

    fn sweeper(&self) -> Option<Box<dyn Sweeper>> {
        Some(Box::new(self.clone()))
    }

    fn failure(&self) -> Option<Failure> {
        self.failure.get().cloned().map(Failure::Broken)
    }

    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), Fault> {
        *self.turn.lock() = Heads::default();
        let (mut changes, mut changed) = (Changes::new(), BTreeMap::<Owner, Changed>::new());
        for OwnedRow { owner, row } in rows {
            let keys = Keys::from(&owner);
            changed.entry(owner).or_default().restored(&row);
            let mut put = |place: Place<'_>, value| changes.insert(keys.row(place), Some(value));
            match row {
                Row::Record { collection, key, version, value } => {
                    put(Place::Record(&collection, &key), layout::record_value(version, &value));
                }
                Row::Entry { id, contact, value } => {
                    put(Place::Log(id), layout::entry_value(contact.as_deref(), &value));
                    if let Some(contact) = contact {
                        put(Place::Contact(&contact, id), layout::contact_value());
                    }
                }
                Row::Tail(id) => {
                    put(Place::Tail, layout::id_value(id));
                }
            }
        }
        let view = self.table.view();
        changed.iter().try_for_each(|(owner, changed)| marks::update(&view, owner, changed, &mut changes))?;
        drop(view);
        self.apply(&[changes])
    }
}

impl<T: Table> Reader for Ordered<T> {
    fn query(&self, owner: &Key, queries: &[Query]) -> Vec<Rows> {
        // After a failed commit, an engine may return data that is not on disk.
        if let Some(failure) = self.failure.get() {
            return queries.iter().map(|_| Rows::Failed(failure.clone())).collect();
        }
        let (keys, failed) = (Keys::from(owner), |fault: Fault| Rows::Failed(fault.to_string()));
        self.table.read(|view| {
            // An entity is loaded by a dozen queries, also if nothing is stored at its address.
            if queries.len() > 4 && read::has_no_rows(view, &keys).unwrap_or(false) {
                return queries
                    .iter()
                    .map(|it| read::query(&read::Empty, &keys, it).unwrap_or_else(failed))
                    .collect();
            }
            queries.iter().map(|it| read::query(view, &keys, it).unwrap_or_else(failed)).collect()
        })
    }

    fn format(&self) -> Arc<dyn Format> {
        Arc::clone(&self.format)
    }

    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), Fault> {
        if let Some(failure) = self.failure.get() {
            return Err(Fault::Engine(failure.clone()));
        }
        read::rows(&self.table.view(), each)
    }

    fn repair(&self) -> Result<Vec<String>, Fault> {
        self.table.repair()
    }

    fn marks(&self, list: &List, after: Option<&Mark>, limit: usize) -> Result<Vec<Mark>, Fault> {
        if let Some(failure) = self.failure.get() {
            return Err(Fault::Engine(failure.clone()));
        }
        self.table.read(|view| marks::list(view, list, after, limit))
    }
}
