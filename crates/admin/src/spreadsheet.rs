//! The cells of CSV files that people edit in a spreadsheet.

use crate::{ControlError, OperationResult};

/// The start of an exported file. Without it, Excel does not read the file as UTF-8.
pub const BYTE_ORDER_MARK: &str = "\u{feff}";

/// The characters with which a spreadsheet's formula can begin.
const FORMULA_PREFIXES: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Writes rows as CSV. Each cell is quoted, so that no spreadsheet splits it at a semicolon.
///
/// # Errors
/// The rows have different lengths.
pub fn csv_lines(rows: impl IntoIterator<Item = Vec<String>>) -> OperationResult<String> {
    let mut writer = csv::WriterBuilder::new().quote_style(csv::QuoteStyle::Always).from_writer(Vec::new());
    for row in rows {
        writer.write_record(row.into_iter().map(escape_formula)).map_err(ControlError::unexpected)?;
    }
    String::from_utf8(writer.into_inner().map_err(ControlError::unexpected)?)
        .map_err(ControlError::unexpected)
}

/// True for a text that a spreadsheet would take for a formula, or an import for a formula's error.
fn needs_escape(text: &str) -> bool {
    text.trim_start().starts_with(FORMULA_PREFIXES) || is_formula_error(text.trim())
}

fn escape_formula(cell: String) -> String {
    if needs_escape(&cell) { format!("'{cell}") } else { cell }
}

/// Removes the apostrophe that an export has put before a text that looks like a formula.
pub(crate) fn unescape_formula(cell: &str) -> &str {
    match cell.strip_prefix('\'') {
        Some(text) if needs_escape(text) => text,
        _ => cell,
    }
}

/// True for an empty cell, and for the dash that people type in place of a value.
pub(crate) fn is_blank(cell: &str) -> bool {
    cell.trim().chars().all(|character| "-–—".contains(character))
}

/// True for the text that a spreadsheet saves in place of a formula that fails, in any language: `#NAME?`, `#¿NOMBRE?`,
/// `#ЗНАЧ!`, `#DIV/0!`, `#N/A`, or LibreOffice's `Err:508`.
pub(crate) fn is_formula_error(cell: &str) -> bool {
    /// The errors that end without a punctuation mark: "not available" in English, German, Dutch and others.
    const NOT_AVAILABLE: [&str; 7] = ["#N/A", "#NV", "#N/B", "#N/D", "#Н/Д", "#I/T", "#YOK"];
    if let Some((word, code)) = cell.split_once(':') {
        return ["Err", "Fehler", "Erreur", "Errore", "Erro", "Fout", "Ошибка"].contains(&word.trim_end())
            && code.len() == 3
            && code.starts_with('5')
            && code.bytes().all(|digit| digit.is_ascii_digit());
    }
    let Some(word) = cell.strip_circumfix('#', ['?', '!']) else {
        return NOT_AVAILABLE.contains(&cell);
    };
    let word = word.trim_start_matches(['¿', '¡']).trim_end_matches("/0");
    !word.is_empty() && word.chars().all(|character| character.is_uppercase() || character == '.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_stay_text() {
        let cells = ["=1+1", "\t@SUM(A1)", "+49", "a;=1", "\"b\"\n"].map(str::to_owned);
        let written = csv_lines([cells.into()]).unwrap();
        assert_eq!(written, "\"'=1+1\",\"'\t@SUM(A1)\",\"'+49\",\"a;=1\",\"\"\"b\"\"\n\"\n");
    }
}
