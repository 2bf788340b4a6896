//! Tests of the reader, with files of real programs and with generated ones.

mod generated;
mod saved;

use stentor_table::{Table, TableError, TableRow};

/// Each row of a file's first reading, as `LINE: CELL|CELL`.
fn read(bytes: &[u8]) -> Result<Vec<String>, TableError> {
    let describe = |row: TableRow<'_>| {
        let cells =
            row.cells.into_iter().map(|(_, cell)| cell.unwrap_or_else(|defect| format!("<{defect:?}>")));
        format!("{}: {}", row.line, cells.collect::<Vec<_>>().join("|"))
    };
    let table = Table::read(bytes, "example.org")?;
    table.readings().remove(0).map(|row| row.map(describe)).collect()
}
