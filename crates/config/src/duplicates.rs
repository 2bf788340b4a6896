//! Explains the parser's error "duplicate key", which names neither the key nor its first occurrence.

use super::repair::TableHeader;

/// The explanation for a duplicate on this line of `text`, counted from one. `None` if the first occurrence is written
/// in another way, such as with dotted keys.
pub(super) fn explain(text: &str, line: usize) -> Option<String> {
    let lines: Vec<&str> = text.lines().take(line).collect();
    let (repeated, earlier) = lines.split_last()?;
    if let Some(header) = TableHeader::parse(repeated) {
        let is_same = |line: &&str| TableHeader::parse(line).is_some_and(|other| other.name == header.name);
        let first = earlier.iter().rposition(is_same)? + 1;
        let name = header.name;
        return Some(format!(
            "the section [{name}] already begins on line {first}. Move these settings there"
        ));
    }
    let name = key(repeated)?;
    let first = earlier.iter().rposition(|line| key(line) == Some(name))? + 1;
    Some(format!("{name} is already set on line {first}. Keep one of the two"))
}

fn key(line: &str) -> Option<&str> {
    Some(line.split_once('=')?.0.trim())
}
