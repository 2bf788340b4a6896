//! Writes the rows of a restore in batches, in all lanes at the same time, while the next rows are being read. All rows
//! of an owner go to the same lane, so they keep their order.

use crate::backend::{StoreBackend, StoreError};
use crate::limits::{RESTORE_BYTES_MAX, RESTORE_ROWS_MAX};
use crate::row::OwnedRow;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

/// Collects the rows of a restore into batches, one for each lane.
pub(crate) struct RestoreBatcher(Vec<RestoreBatch>);

/// The next batch of one lane.
struct RestoreBatch {
    rows: Vec<OwnedRow>,
    bytes: usize,
    lane: SyncSender<Vec<OwnedRow>>,
}

impl RestoreBatcher {
    /// Adds a row. This waits if its lane is two batches behind.
    ///
    /// # Errors
    /// The lane has failed. [`write()`] returns the reason.
    pub(crate) fn push(&mut self, row: OwnedRow) -> Result<(), StoreError> {
        let lane = usize::from(row.owner.slot().number()) % self.0.len().max(1);
        let Some(batch) = self.0.get_mut(lane) else { return Ok(()) };
        batch.bytes += row.row.value_bytes();
        batch.rows.push(row);
        let is_full = batch.rows.len() == RESTORE_ROWS_MAX || batch.bytes >= RESTORE_BYTES_MAX;
        if is_full { batch.send() } else { Ok(()) }
    }

    fn finish(self) -> Result<(), StoreError> {
        self.0.into_iter().filter(|batch| !batch.rows.is_empty()).try_for_each(|mut batch| batch.send())
    }
}

impl RestoreBatch {
    fn send(&mut self) -> Result<(), StoreError> {
        self.bytes = 0;
        self.lane
            .send(std::mem::take(&mut self.rows))
            .map_err(|_| StoreError::Engine("a lane has failed".to_owned()))
    }
}

/// Writes the rows that `read` adds. They are on disk when this returns. If `read` fails, the last batches are not
/// written.
pub(crate) fn write<T, E: From<StoreError>>(
    backend: &mut dyn StoreBackend,
    read: impl FnOnce(&mut RestoreBatcher) -> Result<T, E>,
) -> Result<T, E> {
    let mut further = backend.extra_lanes();
    further.retain_mut(|lane| lane.connect().is_ok());
    let further = further.iter_mut().map(|lane| &mut **lane as &mut dyn StoreBackend);
    thread::scope(|scope| {
        let mut batches = RestoreBatcher(Vec::new());
        let mut threads = Vec::new();
        for backend in [backend as &mut dyn StoreBackend].into_iter().chain(further) {
            let (lane, sent) = sync_channel(1);
            let run = move || sent.into_iter().try_for_each(|rows| backend.restore(rows));
            let thread = thread::Builder::new().name("store-restore".to_owned()).spawn_scoped(scope, run);
            threads.push(thread.map_err(StoreError::from)?);
            batches.0.push(RestoreBatch { rows: Vec::new(), bytes: 0, lane });
        }
        // This statement drops the senders, which ends the threads.
        let read = read(&mut batches).and_then(move |read| Ok(batches.finish().map(|()| read)?));
        for thread in threads {
            thread.join().unwrap_or_else(|_| Err(StoreError::Engine("it panicked".to_owned())))?;
        }
        read
    })
}
