//! Looks for damage in an open store.

use crate::backend::Fault;
use crate::store::{Store, shielded};

impl Store {
    /// See [`Reader::repair`](crate::Reader::repair). This blocks.
    ///
    /// # Errors
    /// A file cannot be read or replaced.
    pub fn repair(&self) -> Result<Vec<String>, Fault> {
        self.with_reader(|reader| reader.repair())
    }

    /// Reads all rows, as a backup does. Returns their number, and a sentence if one cannot be read. This blocks.
    pub fn read_all(&self) -> (u64, Option<String>) {
        let (mut rows, mut last) = (0, None);
        let mut count = |row: crate::OwnedRow| {
            (rows, last) = (rows + 1, Some(row.owner));
            true
        };
        // sled panics on some kinds of damage.
        let read = self.with_reader(|reader| shielded(|| reader.rows(&mut count)));
        let fault = read.unwrap_or_else(|| Err(Fault::Engine("the engine panicked".to_owned()))).err();
        let place = last.map(|owner| format!(" after those of {}", owner.address)).unwrap_or_default();
        (rows, fault.map(|fault| format!("the rows{place} cannot be read: {fault}")))
    }
}
