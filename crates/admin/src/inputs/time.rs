//! A time in the past as an input.

use std::fmt;
use std::str::FromStr;

use stentor_entity_core::admin_tasks::{format_timestamp, parse_timestamp};

use super::text_input;
use crate::AdminContext;

/// A time, in milliseconds since 1970 UTC. It is written as in RFC 3339, as a day, or as an age such as `2h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeInput(pub u64);

impl TimeInput {
    fn parse(text: &str, now: u64) -> Option<Self> {
        let units = [('m', 60_000), ('h', 3_600_000), ('d', 86_400_000)];
        let age = units
            .iter()
            .find_map(|(suffix, unit)| text.strip_suffix(*suffix)?.parse::<u64>().ok()?.checked_mul(*unit));
        let written = || parse_timestamp(text).or_else(|| parse_timestamp(&format!("{text}T00:00:00Z")));
        age.map(|age| now.saturating_sub(age)).or_else(written).map(Self)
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

#[cfg(test)]
mod tests {
    use super::*;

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
