//! Looks for damage in an open store.

use crate::backend::StoreError;
use crate::store::{Store, catch_panic};

impl Store {
    /// Repairs damaged files with [`StoreReader::repair`](crate::StoreReader::repair). This blocks.
    ///
    /// # Errors
    /// A file cannot be read or replaced.
    pub fn repair(&self) -> Result<Vec<String>, StoreError> {
        self.with_reader(|reader| reader.repair())
    }

    /// Reads all rows, as a backup does. Returns their number, and a sentence if one cannot be read. This blocks.
    pub fn read_all(&self) -> (u64, Option<String>) {
        let mut rows = 0;
        let mut last = None;
        let mut count = |row: crate::OwnedRow| {
            rows += 1;
            last = Some(row.owner);
            true
        };
        // sled panics on some kinds of damage.
        let read = self.with_reader(|reader| catch_panic(|| reader.rows(&mut count)));
        let error = read.unwrap_or_else(|| Err(StoreError::Engine("the engine panicked".to_owned()))).err();
        let location = last.map(|owner| format!(" after those of {}", owner.address)).unwrap_or_default();
        (rows, error.map(|error| format!("the rows{location} cannot be read: {error}")))
    }
}
