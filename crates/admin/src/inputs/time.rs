//! A time in the past or in the future as an input.

use std::fmt;
use std::str::FromStr;

use stentor_entity_core::admin_tasks::{format_timestamp, parse_timestamp};

use super::text_input;
use crate::AdminContext;

/// Parses a duration such as `2h` into milliseconds.
fn parse_duration(text: &str) -> Option<u64> {
    let units = [('s', 1_000), ('m', 60_000), ('h', 3_600_000), ('d', 86_400_000)];
    units
        .iter()
        .find_map(|(suffix, unit)| text.strip_suffix(*suffix)?.parse::<u64>().ok()?.checked_mul(*unit))
}

/// Parses a time of RFC 3339, or a day.
fn parse_time(text: &str) -> Option<u64> {
    parse_timestamp(text).or_else(|| parse_timestamp(&format!("{text}T00:00:00Z")))
}

/// A time, in milliseconds since 1970 UTC. It is written as in RFC 3339, as a day, or as an age such as `2h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeInput(pub u64);

impl TimeInput {
    fn parse(text: &str, now: u64) -> Option<Self> {
        parse_duration(text).map(|age| now.saturating_sub(age)).or_else(|| parse_time(text)).map(Self)
    }
}

impl FromStr for TimeInput {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let time = Self::parse(text, AdminContext::now());
        time.ok_or("write an age such as 30m, 2h or 7d, or a time such as 2026-01-31 or 2026-01-31T12:00:00Z")
    }
}

impl fmt::Display for TimeInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_timestamp(self.0))
    }
}

text_input!(TimeInput, "Time", "since", "2h");

/// The time at which something ends, in milliseconds since 1970 UTC. It is written as a [`TimeInput`], but a duration
/// begins now. It is rounded up to the second that people are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndTimeInput(pub u64);

impl EndTimeInput {
    fn parse(text: &str, now: u64) -> Option<Self> {
        let end = match parse_duration(text) {
            Some(0) => return None,
            Some(duration) => now.checked_add(duration)?,
            None => parse_time(text)?,
        };
        end.checked_next_multiple_of(1_000).map(Self)
    }
}

impl FromStr for EndTimeInput {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let time = Self::parse(text.trim(), AdminContext::now());
        time.ok_or("write a duration such as 30m, 2h or 7d, or a time such as 2026-01-31T12:00:00Z")
    }
}

impl fmt::Display for EndTimeInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_timestamp(self.0))
    }
}

text_input!(EndTimeInput, "EndTime", "until", "2h");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_of_an_end_begins_now() {
        let end = |text: &str| EndTimeInput::parse(text, 1_700_000_000_001).map(|time| time.to_string());
        assert_eq!(end("2h").as_deref(), Some("2023-11-15T00:13:21.000Z"));
        assert_eq!(end("2024-01-31").as_deref(), Some("2024-01-31T00:00:00.000Z"));
        assert_eq!(["", "2", "0s", "-2h", "213503982334d"].map(end), [None, None, None, None, None]);
    }

    #[test]
    fn times_days_and_ages() {
        let check = |text: &str, expected: Option<&str>| {
            let time = TimeInput::parse(text, 1_700_000_000_000).map(|time| time.to_string());
            assert_eq!(time.as_deref(), expected, "{text}");
        };
        check("2h", Some("2023-11-14T20:13:20.000Z"));
        check("99999d", Some("1970-01-01T00:00:00.000Z"));
        check("2023-01-31", Some("2023-01-31T00:00:00.000Z"));
        check("2023-01-31T12:00:00+01:00", Some("2023-01-31T11:00:00.000Z"));
        for text in ["", "2", "-2h", "yesterday", "31.01.2023", "2023-01-31T12:00:00"] {
            check(text, None);
        }
    }
}
