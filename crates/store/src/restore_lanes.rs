//! Writes the rows of a restore in portions, in all lanes at the same time, while the next rows are being read. All rows
//! of an owner go to the same lane, so they keep their order.

use crate::backend::{Backend, Fault};
use crate::limits::{RESTORE_BYTES_MAX, RESTORE_ROWS_MAX};
use crate::row::OwnedRow;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

/// Takes the rows.
pub(crate) struct Portions(Vec<Portion>);

/// The next portion of one lane.
struct Portion {
    rows: Vec<OwnedRow>,
    bytes: usize,
    lane: SyncSender<Vec<OwnedRow>>,
}

impl Portions {
    /// Adds a row. This waits if its lane is two portions behind.
    ///
    /// # Errors
    /// The lane has failed. [`write`] returns the reason.
    pub(crate) fn add(&mut self, row: OwnedRow) -> Result<(), Fault> {
        let lane = usize::from(row.owner.slot().number()) % self.0.len().max(1);
        let Some(portion) = self.0.get_mut(lane) else { return Ok(()) };
        portion.bytes += row.row.value_bytes();
        portion.rows.push(row);
        let is_full = portion.rows.len() == RESTORE_ROWS_MAX || portion.bytes >= RESTORE_BYTES_MAX;
        if is_full { portion.send() } else { Ok(()) }
    }

    fn finish(self) -> Result<(), Fault> {
        self.0
            .into_iter()
            .filter(|portion| !portion.rows.is_empty())
            .try_for_each(|mut portion| portion.send())
    }
}

impl Portion {
    fn send(&mut self) -> Result<(), Fault> {
        self.bytes = 0;
        self.lane
            .send(std::mem::take(&mut self.rows))
            .map_err(|_| Fault::Engine("a lane has failed".to_owned()))
    }
}

/// Writes the rows that `read` adds. They are on disk when this returns. If `read` fails, the last portions are not
/// written.
pub(crate) fn write<T, E: From<Fault>>(
    backend: &mut dyn Backend,
    read: impl FnOnce(&mut Portions) -> Result<T, E>,
) -> Result<T, E> {
    let mut further = backend.further_lanes();
    further.retain_mut(|lane| lane.connect().is_ok());
    let further = further.iter_mut().map(|lane| &mut **lane as &mut dyn Backend);
    thread::scope(|scope| {
        let (mut portions, mut threads) = (Portions(Vec::new()), Vec::new());
        for backend in [backend as &mut dyn Backend].into_iter().chain(further) {
            let (lane, sent) = sync_channel(1);
            let run = move || sent.into_iter().try_for_each(|rows| backend.restore(rows));
            let thread = thread::Builder::new().name("store-restore".to_owned()).spawn_scoped(scope, run);
            threads.push(thread.map_err(Fault::from)?);
            portions.0.push(Portion { rows: Vec::new(), bytes: 0, lane });
        }
        // The portions end with this statement, and then the threads do.
        let read = read(&mut portions).and_then(move |read| Ok(portions.finish().map(|()| read)?));
        for thread in threads {
            thread.join().unwrap_or_else(|_| Err(Fault::Engine("it panicked".to_owned())))?;
        }
        read
    })
}
