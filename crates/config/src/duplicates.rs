//! Explains the parser's error "duplicate key", which names neither the key nor its first occurrence.

/// The explanation for a duplicate on this line of `text`, counted from one. `None` if the first occurrence is written
/// in another way, such as with dotted keys.
pub(super) fn explain(text: &str, line: usize) -> Option<String> {
    let lines: Vec<&str> = text.lines().take(line).collect();
    let (repeated, earlier) = lines.split_last()?;
    if let Some(name) = section(repeated) {
        let first = earlier.iter().rposition(|line| section(line) == Some(name))? + 1;
        return Some(format!(
            "the section [{name}] already begins on line {first}. Move these settings there"
        ));
    }
    let name = key(repeated)?;
    let first = earlier.iter().rposition(|line| key(line) == Some(name))? + 1;
    Some(format!("{name} is already set on line {first}. Keep one of the two"))
}

/// The name in a table's header.
fn section(line: &str) -> Option<&str> {
    let (name, _) = line.trim_start().strip_prefix('[')?.split_once(']')?;
    Some(name.trim_start_matches('[').trim())
}

fn key(line: &str) -> Option<&str> {
    Some(line.split_once('=')?.0.trim())
}
