//! The filled cells of a sheet, and the choice of a workbook's sheet.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::limits::{CELL_BYTES, CELLS_BYTES_MAX, ROW_BYTES_MAX};
use crate::row::is_blank;
use crate::{CellDefect, TableCell, TableError, TableRow, TableRows};

/// The filled cells of a sheet, by row and column from 0. A cell far out costs no more than any other.
#[derive(Default)]
pub(crate) struct SheetCells(BTreeMap<(u32, u32), TableCell>);

impl SheetCells {
    pub(crate) fn rows(&self) -> TableRows<'_> {
        let mut rest = self.0.iter().peekable();
        Box::new(std::iter::from_fn(move || {
            let row = rest.peek()?.0.0;
            let line = u64::from(row) + 1;
            let mut cells = Vec::new();
            let mut bytes = 0;
            while let Some((&(_, column), cell)) = rest.next_if(|(position, _)| position.0 == row) {
                bytes += 1 + text_bytes(cell);
                if bytes > ROW_BYTES_MAX {
                    return Some(Err(TableError::LongRow(line)));
                }
                cells.push((column as usize, cell.clone()));
            }
            let width = cells.last().map_or(0, |(column, _)| column + 1);
            Some(Ok(TableRow { line, cells, width, csv: None }))
        }))
    }

    fn has_row(&self, row: u32) -> bool {
        self.0.range((row, 0)..=(row, u32::MAX)).next().is_some()
    }
}

/// A rectangle of cells that the sheet shows as one.
pub(crate) struct MergedArea {
    pub(crate) rows: RangeInclusive<u32>,
    pub(crate) columns: RangeInclusive<u32>,
}

/// Receives the visible sheets of a workbook, one after the other, and keeps the only one that is filled.
#[derive(Default)]
pub(crate) struct SheetCollector {
    /// The filled sheet, with its name.
    filled: Option<(String, SheetCells)>,
    current: SheetCells,
    /// The merged areas of the current sheet.
    merged: Vec<MergedArea>,
    /// The memory that all sheets have taken.
    bytes: usize,
}

impl SheetCollector {
    /// Sets a cell of the current sheet.
    pub(crate) fn set(&mut self, position: (u32, u32), cell: TableCell) -> Result<(), TableError> {
        self.reserve(text_bytes(&cell))?;
        self.current.0.insert(position, cell);
        Ok(())
    }

    /// Merges cells of the current sheet.
    pub(crate) fn merge(&mut self, area: MergedArea) -> Result<(), TableError> {
        self.reserve(0)?;
        self.merged.push(area);
        Ok(())
    }

    /// Counts a cell with a text of this length against the limit.
    pub(crate) fn reserve(&mut self, text_bytes: usize) -> Result<(), TableError> {
        self.bytes += CELL_BYTES + text_bytes;
        if self.bytes > CELLS_BYTES_MAX { Err(TableError::TooManyCells) } else { Ok(()) }
    }

    /// Ends the current sheet, which has this name.
    pub(crate) fn end_sheet(&mut self, name: &str) -> Result<(), TableError> {
        for area in std::mem::take(&mut self.merged) {
            self.fill(area)?;
        }
        let cells = std::mem::take(&mut self.current);
        if cells.0.values().all(is_blank) {
            return Ok(());
        }
        match self.filled.replace((name.to_owned(), cells)) {
            Some((first, _)) => Err(TableError::SeveralSheets(first, name.to_owned())),
            None => Ok(()),
        }
    }

    /// The filled sheet.
    pub(crate) fn finish(self) -> Result<SheetCells, TableError> {
        self.filled.map(|(_, cells)| cells).ok_or(TableError::NoSheet)
    }

    /// Gives each filled row of a merged area its value, as the sheet shows one class beside all its pupils.
    fn fill(&mut self, area: MergedArea) -> Result<(), TableError> {
        let left = *area.columns.start();
        let Some(value) = self.current.0.get(&(*area.rows.start(), left)).cloned() else { return Ok(()) };
        self.reserve(text_bytes(&value))?;
        for row in area.rows {
            if !self.current.has_row(row) {
                // This bounds the time.
                self.reserve(0)?;
                continue;
            }
            self.set((row, left), value.clone())?;
            for column in area.columns.clone().skip(1) {
                self.set((row, column), Err(CellDefect::Merged))?;
            }
        }
        Ok(())
    }
}

/// The length of a cell's text.
fn text_bytes(cell: &TableCell) -> usize {
    cell.as_ref().map_or(0, String::len)
}
