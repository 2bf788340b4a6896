//! Text from peers on a terminal, or in a log.

use std::fmt::{self, Write as _};

/// True if a character could change how the rest of a line is displayed. These are control characters of both sets,
/// line separators, and marks that change the direction of writing.
pub fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// `text` with its hidden characters as escapes, for text from peers on a terminal.
pub fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    // Writing to a String never fails.
    let _ = ControlCharEscaper(&mut escaped).write_str(text);
    escaped
}

/// Writes hidden characters as JSON's escapes, `\u001b`, which people read as well.
pub struct ControlCharEscaper<W>(pub W);

impl<W: fmt::Write> fmt::Write for ControlCharEscaper<W> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut rest = text;
        while let Some((at, character)) = rest.char_indices().find(|(_, character)| is_hidden(*character)) {
            let (before, from) = rest.split_at(at);
            self.0.write_str(before)?;
            write!(self.0, "\\u{:04x}", u32::from(character))?;
            rest = from.strip_prefix(character).unwrap_or_default();
        }
        self.0.write_str(rest)
    }
}
