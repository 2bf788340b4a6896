//! The rows and cells of a table.

/// A row of a table.
#[derive(Clone, Debug)]
pub struct TableRow<'a> {
    /// Its number in the sheet, or its first line in a CSV file, from 1.
    pub line: u64,
    /// The cells that are not empty, each with the index of its column, from left to right.
    pub cells: Vec<(usize, TableCell)>,
    /// The number of its cells. In CSV, it includes empty ones at the end.
    pub width: usize,
    /// Its part of a CSV file. `None` in a workbook.
    pub csv: Option<&'a str>,
}

/// A cell that is not empty: the text that the sheet shows, or the reason why that is unknown.
pub type TableCell = Result<String, CellDefect>;

/// The reason why a workbook does not determine the text of a cell. It is worded to follow "the cell B2".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CellDefect {
    /// A number whose form depends on the reader's language, or on a format other than leading zeros.
    #[error("has a decimal or formatted number: format the column as text, and type it again")]
    Number,
    /// A number whose last digits are lost or not shown.
    #[error("has a number that the spreadsheet has rounded: format the column as text, and type it again")]
    RoundedNumber,
    /// A date or time. Spreadsheets make one of a class such as `5-1`.
    #[error("has become a date: format the column as text, and type it again")]
    Date,
    /// A truth value, which each language shows as another word.
    #[error("has become a truth value: format the column as text, and type it again")]
    Boolean,
    /// A formula that was never calculated. Libraries save no result for it, or 0.
    #[error(
        "has a formula whose result is missing or 0: type the value, or recalculate and save the workbook"
    )]
    NoResult,
    /// A cell that a merged cell to its left covers.
    #[error("is merged with the cell to its left: split them, or remove the row")]
    Merged,
}

impl TableRow<'_> {
    /// The text in a column. It is empty for a cell with a defect.
    pub fn text(&self, column: usize) -> &str {
        self.cell(column).and_then(|cell| cell.as_deref().ok()).unwrap_or_default()
    }

    /// The defect of the cell in a column.
    pub fn defect(&self, column: usize) -> Option<CellDefect> {
        self.cell(column)?.as_ref().err().copied()
    }

    /// The texts that have more than spaces, each with its column, and without spaces around it.
    pub fn texts(&self) -> impl Iterator<Item = (usize, &str)> {
        let texts =
            self.cells.iter().filter_map(|(column, cell)| Some((*column, cell.as_ref().ok()?.trim())));
        texts.filter(|(_, text)| !text.is_empty())
    }

    /// True if the row shows nothing.
    pub fn is_blank(&self) -> bool {
        self.cells.iter().all(|(_, cell)| is_blank(cell))
    }

    fn cell(&self, column: usize) -> Option<&TableCell> {
        let index = self.cells.binary_search_by_key(&column, |(column, _)| *column).ok()?;
        self.cells.get(index).map(|(_, cell)| cell)
    }
}

/// True for a cell that has only spaces.
pub(crate) fn is_blank(cell: &TableCell) -> bool {
    cell.as_ref().is_ok_and(|text| text.trim().is_empty())
}

/// The letters by which a spreadsheet names the column with this index: `A` to `Z`, then `AA`.
pub fn column_name(column: usize) -> String {
    let mut name = if column < 26 { String::new() } else { column_name(column / 26 - 1) };
    name.push(char::from(b'A' + (column % 26) as u8));
    name
}
