//! Repairs TOML with unclosed brackets or quotes, so that the rest can be parsed. Each such error is reported once, at
//! the opening delimiter, without all the errors that follow from it.
//!
//! Lines keep their numbers. Their content keeps its column, up to the first inserted delimiter.

use std::collections::{BTreeMap, BTreeSet};

/// An opening bracket or quote that is not closed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnclosedDelimiter {
    /// Where it begins, in bytes of the original text.
    pub(super) offset: usize,
    /// The full name of the setting.
    pub(super) setting: String,
    pub(super) unclosed_message: &'static str,
}

/// `text`, with lists and tables in values closed that are still open at the next statement, or at the end of the
/// text.
pub(super) fn close_values(text: &str) -> (String, Vec<UnclosedDelimiter>) {
    let mut closed = String::with_capacity(text.len());
    let mut found = Vec::new();
    let mut copied = 0;
    let mut offset = 0;
    let mut section = SectionTracker::default();
    while let Some(rest) = text.get(offset..).filter(|rest| !rest.is_empty()) {
        let line = rest.lines().next().unwrap_or_default();
        let statement = line.trim_start();
        let mut end = offset + line.len();
        if statement.starts_with('[') {
            section.enter(statement);
        } else if !statement.starts_with('#')
            && let Some((key, _)) = line.split_once('=')
        {
            let value = ScannedValue::scan(text, offset + key.len() + 1);
            end = value.end;
            if let Some((begins, kind)) = value.open.last().copied() {
                closed.push_str(text.get(copied..value.last).unwrap_or_default());
                closed.extend(value.open.iter().rev().map(|(_, kind)| closing_delimiter(*kind)));
                copied = value.last;
                let setting = section.setting(key.trim());
                found.push(UnclosedDelimiter {
                    offset: begins,
                    setting,
                    unclosed_message: unclosed_message(kind),
                });
            }
        }
        let line_end = text.get(end..).and_then(|rest| rest.find('\n'));
        offset = line_end.map_or(text.len(), |length| end + length + 1);
    }
    closed.push_str(text.get(copied..).unwrap_or_default());
    (closed, found)
}

fn closing_delimiter(kind: u8) -> char {
    match kind {
        b'[' => ']',
        b'{' => '}',
        quote => char::from(quote),
    }
}

fn unclosed_message(kind: u8) -> &'static str {
    match kind {
        b'[' => "the list that begins here is not closed: add the missing ]",
        b'{' => "the table that begins here is not closed: add the missing }",
        _ => "the string that begins here is not closed: add the missing quote",
    }
}

/// The end of a value, and what is still open there.
struct ScannedValue {
    end: usize,
    /// The end of its last part that is neither space nor a comment.
    last: usize,
    /// The delimiters that are still open, outermost first: the position, and the opening character.
    open: Vec<(usize, u8)>,
}

impl ScannedValue {
    /// Reads the value in `text` that begins at `start`, or after some space there.
    fn scan(text: &str, start: usize) -> Self {
        let bytes = text.as_bytes();
        let mut value = Self { end: start, last: start, open: Vec::new() };
        while let Some(&byte) = bytes.get(value.end) {
            let at = value.end;
            if byte == b'\n' && (value.open.is_empty() || value.ends_before(text)) {
                return value;
            }
            value.end += 1;
            match byte {
                b'\n' | b'\r' | b' ' | b'\t' => continue,
                b'#' => {
                    value.end = line_end(text, at);
                    continue;
                }
                b'"' | b'\'' => match text_end(text, at, byte) {
                    Some(end) => value.end = end,
                    // The unclosed text may contain the end of everything else that is open.
                    None => {
                        value.end = line_end(text, at);
                        value.last = value.end;
                        if !value.open.is_empty() {
                            value.open.push((at, byte));
                        }
                        return value;
                    }
                },
                b'[' | b'{' => value.open.push((at, byte)),
                b']' | b'}' => {
                    value.open.pop();
                    if value.open.is_empty() {
                        return value;
                    }
                }
                _ => {}
            }
            value.last = value.end;
        }
        value
    }

    /// True if the next line does not belong to the value, but is a statement of its own.
    fn ends_before(&self, text: &str) -> bool {
        let next = text.get(self.end + 1..).and_then(|rest| rest.lines().next()).unwrap_or_default().trim();
        let is_in_table = matches!(self.open.last(), Some((_, b'{')));
        let is_key = |key: &str| !key.trim().is_empty() && key.chars().all(is_bare_key_char);
        let is_statement = next.split_once('=').is_some_and(|(key, _)| is_key(key));
        (is_statement && !is_in_table) || TableHeader::parse(next).is_some_and(|header| header.is_plain())
    }
}

/// True if a character can occur in a key without quotes, with its dots and the space around them.
fn is_bare_key_char(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-. \t".contains(character)
}

fn line_end(text: &str, at: usize) -> usize {
    text.get(at..).and_then(|rest| rest.find('\n')).map_or(text.len(), |length| at + length)
}

/// The end of the quoted text that begins at `at`.
fn text_end(text: &str, at: usize, quote: u8) -> Option<usize> {
    let rest = text.as_bytes().get(at..)?;
    let quotes = rest.iter().take_while(|byte| **byte == quote).count();
    let is_long = quotes >= 3;
    if quotes == 2 || quotes >= 6 {
        return Some(at + quotes);
    }
    let mut index = if is_long { 3 } else { 1 };
    loop {
        let byte = *rest.get(index)?;
        if byte == b'\\' && quote == b'"' {
            index += 1;
        } else if byte == b'\n' && !is_long {
            return None;
        } else if byte == quote {
            let run = rest.iter().skip(index).take_while(|byte| **byte == quote).count();
            if !is_long {
                return Some(at + index + 1);
            }
            if run >= 3 {
                return Some(at + index + run);
            }
        }
        index += 1;
    }
}

/// The table to which the next settings belong.
#[derive(Default)]
struct SectionTracker {
    name: String,
    /// The number of tables so far, for each name that is a list of tables.
    lists: BTreeMap<String, usize>,
}

impl SectionTracker {
    fn enter(&mut self, line: &str) {
        let Some(header) = TableHeader::parse(line) else { return };
        let (first, rest) = header.name.split_once('.').unwrap_or((header.name, ""));
        if header.depth == 2 && rest.is_empty() {
            *self.lists.entry(first.to_owned()).or_default() += 1;
        }
        let number = self.lists.get(first).map(|count| (count - 1).to_string());
        let parts = [Some(first), number.as_deref(), Some(rest).filter(|rest| !rest.is_empty())];
        self.name = parts.into_iter().flatten().collect::<Vec<_>>().join(".");
    }

    fn setting(&self, key: &str) -> String {
        super::setting::join(&self.name, key)
    }
}

/// A table's header, as far as it can be read.
pub(super) struct TableHeader<'a> {
    /// The number of opening brackets.
    depth: usize,
    pub(super) name: &'a str,
    /// The text after the name.
    rest: &'a str,
}

impl<'a> TableHeader<'a> {
    pub(super) fn parse(line: &'a str) -> Option<Self> {
        let line = line.trim();
        let depth = line.bytes().take(2).take_while(|byte| *byte == b'[').count();
        if depth == 0 {
            return None;
        }
        let inside = line.get(depth..)?;
        let end = inside.find(|character| !is_bare_key_char(character)).unwrap_or(inside.len());
        let (name, rest) = inside.split_at(end);
        let name = name.trim();
        (!name.is_empty()).then_some(Self { depth, name, rest: rest.trim() })
    }

    /// True if the closing brackets match the opening ones.
    fn is_balanced(&self) -> bool {
        let after = self.rest.trim_start_matches(']');
        self.rest.len() - after.len() == self.depth && Self::is_line_end(after)
    }

    /// True if missing brackets can be the header's only error. No list looks like that.
    fn is_plain(&self) -> bool {
        self.name.starts_with(|character: char| character.is_ascii_alphabetic())
            && Self::is_line_end(self.rest.trim_start_matches(']'))
    }

    fn is_line_end(after: &str) -> bool {
        after.trim_start().is_empty() || after.trim_start().starts_with('#')
    }
}

/// `text`, with the headers repaired that are on the `broken` lines, counted from one. If a header cannot be
/// repaired, the settings below it are left out, since their table is unknown. Also returns the changed lines.
pub(super) fn close_headers(text: &str, broken: &BTreeSet<usize>) -> (String, BTreeSet<usize>) {
    let mut repaired = String::with_capacity(text.len());
    let mut changed = BTreeSet::new();
    let mut is_left_out = false;
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        let end = if line.ends_with('\n') { "\n" } else { "" };
        let is_header = line.trim_start().starts_with('[');
        let is_broken = is_header && broken.contains(&number);
        let header = TableHeader::parse(line);
        is_left_out = if is_broken { header.is_none() } else { is_left_out && !is_header };
        match header.filter(|header| is_broken && !header.is_balanced()) {
            Some(TableHeader { depth, name, .. }) => {
                let indent = line.get(..line.len() - line.trim_start().len()).unwrap_or_default();
                repaired.push_str(&format!("{indent}{}{name}{}{end}", "[".repeat(depth), "]".repeat(depth)));
                changed.insert(number);
            }
            None if is_left_out => {
                repaired.push_str(end);
                changed.insert(number);
            }
            None => repaired.push_str(line),
        }
    }
    (repaired, changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unclosed_value_ends_before_the_next_statement() {
        let check = |text: &str, expected: &str, open: &[(usize, &str, &str)]| {
            let (closed, found) = close_values(text);
            assert_eq!(closed, expected, "{text}");
            let found: Vec<_> =
                found.iter().map(|open| (open.offset, &*open.setting, open.unclosed_message)).collect();
            assert_eq!(found, open, "{text}");
        };
        let list = unclosed_message(b'[');
        let table = unclosed_message(b'{');
        for whole in [
            "",
            "a = 1",
            "a = [\n  [\"b\"], # [x\n  ['c = ['],\n]\n[d]\n",
            "a = \"\"\"\n[b\nc = [\n\"\"\"\nd = \"\\\"[\"\n",
            "a = { b = [1],\n c = '}' }\n[d]\n",
        ] {
            check(whole, whole, &[]);
        }
        check("a = [1\n[b]\nc = 2\n", "a = [1]\n[b]\nc = 2\n", &[(4, "a", list)]);
        check("[x]\na = [ # b\n  1, # c\nd = 2", "[x]\na = [ # b\n  1,] # c\nd = 2", &[(8, "x.a", list)]);
        check("[[x]]\n[[x]]\n[x.y]\na = [[1]", "[[x]]\n[[x]]\n[x.y]\na = [[1]]", &[(22, "x.1.y.a", list)]);
        check("a = { b = 1\n[c]\n", "a = { b = 1}\n[c]\n", &[(4, "a", table)]);
        check(
            "a = ['b]\nc = [\n",
            "a = ['b]']\nc = []\n",
            &[(5, "a", unclosed_message(b'\'')), (13, "c", list)],
        );
    }

    #[test]
    fn broken_header_is_closed_or_its_section_ignored() {
        let check = |text: &str, broken: &[usize], expected: &str, lines: &[usize]| {
            let (repaired, changed) = close_headers(text, &broken.iter().copied().collect());
            assert_eq!((repaired.as_str(), changed), (expected, lines.iter().copied().collect()), "{text}");
        };
        check("[a\nb = 1\n", &[1], "[a]\nb = 1\n", &[1]);
        check(" [[a]  # b\n", &[1], " [[a]]\n", &[1]);
        check("[a] b\n[c\n", &[1], "[a]\n[c\n", &[1]);
        check("[a] # b\n", &[1], "[a] # b\n", &[]);
        check("[a]\nb = \n", &[2], "[a]\nb = \n", &[]);
        check("[\nb = 1\n[c]\nd = 1", &[1], "\n\n[c]\nd = 1", &[1, 2]);
    }
}
