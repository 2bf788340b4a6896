//! Numbers, times and names as people read them.

/// A number with commas between its thousands.
pub(crate) fn number(value: u64) -> String {
    match value {
        0..1_000 => value.to_string(),
        _ => format!("{},{:03}", number(value / 1_000), value % 1_000),
    }
}

/// A measured value. Only a small one has a decimal place.
pub(crate) fn rounded(value: f64) -> String {
    if value >= 10.0 { number(value.round() as u64) } else { format!("{value:.1}").replace(".0", "") }
}

/// A number of things: `1 room`, `2 rooms`.
pub(crate) fn count(value: u64, thing: &str) -> String {
    stentor_admin::cli::plural(number(value), thing)
}

/// A duration in its largest unit.
pub(crate) fn duration(seconds: u64) -> String {
    let units = [(86_400, "day"), (3_600, "hour"), (60, "minute")];
    let (size, unit) = units.into_iter().find(|(size, _)| seconds >= *size).unwrap_or((1, "second"));
    count((seconds + size / 2) / size, unit)
}

/// A time in the past.
pub(crate) fn ago(seconds: u64) -> String {
    if seconds < 5 { "just now".to_owned() } else { format!("{} ago", duration(seconds)) }
}

/// Formats an RFC 3339 time in UTC, to the minute.
pub(crate) fn time(text: &str) -> String {
    text.get(..16).map_or(text.to_owned(), |minute| minute.replace('T', " ") + " UTC")
}

/// Formats an RFC 3339 time in UTC, to the second.
pub(crate) fn second(text: &str) -> String {
    text.get(..19).map_or(text.to_owned(), |second| second.replace('T', " ") + " UTC")
}

/// A size in its largest unit.
pub(crate) fn bytes(value: u64) -> String {
    let units = [(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    match units.into_iter().find(|(size, _)| value >= *size) {
        Some((size, unit)) => format!("{} {unit}", rounded(value as f64 / size as f64)),
        None => count(value, "byte"),
    }
}

/// The text with a capital first letter.
pub(crate) fn capital(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

/// A message of the server as a sentence. An address at its beginning keeps its spelling.
pub(crate) fn sentence(text: &str) -> String {
    let is_word = text
        .split(' ')
        .next()
        .is_some_and(|word| word.trim_end_matches(':').chars().all(char::is_alphabetic));
    let text = if is_word { capital(text) } else { text.to_owned() };
    if text.ends_with(['.', '?', '!']) { text } else { text + "." }
}

/// The parts of a name before, in and after its first number. `None` if it has no number.
pub(crate) fn split_at_number(name: &str) -> Option<(&str, &str, &str)> {
    let (before, rest) = name.split_at(name.find(|character: char| character.is_ascii_digit())?);
    let (digits, after) =
        rest.split_at(rest.find(|character: char| !character.is_ascii_digit()).unwrap_or(rest.len()));
    Some((before, digits, after))
}

/// The label of a key in JSON. A unit at its end is left out, since the value shows it.
pub(crate) fn label(key: &str) -> String {
    let key = key.trim_prefix("is_");
    match key.strip_suffix("_seconds").or(key.strip_suffix("_bytes")).unwrap_or(key) {
        "jid" => "Address".to_owned(),
        "file" if key.ends_with("_bytes") => "Size of files".to_owned(),
        "host" => "Domain".to_owned(),
        key @ ("csv" | "id" | "uri" | "url") => key.to_uppercase(),
        key => capital(&key.replace(['_', '-', '.'], " ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_written_for_people() {
        for (written, expected) in [
            (number(1_002_003), "1,002,003"),
            (rounded(0.04), "0"),
            (rounded(2.54), "2.5"),
            (rounded(1_234.5), "1,235"),
            (duration(59), "59 seconds"),
            (duration(7 * 86_400 - 1), "7 days"),
            (ago(61), "1 minute ago"),
            (time("2026-01-31T12:00:59.5Z"), "2026-01-31 12:00 UTC"),
            (bytes(1_536), "1.5 KiB"),
            (sentence("there is no account"), "There is no account."),
            (sentence("ann@example.org is disabled"), "ann@example.org is disabled."),
            (label("is_disabled"), "Disabled"),
            (label("used_bytes"), "Used"),
        ] {
            assert_eq!(written, expected);
        }
    }
}
