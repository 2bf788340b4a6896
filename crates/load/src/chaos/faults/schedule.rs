//! The schedule of faults: made from a seed, or read from a file.

use std::fmt;
use std::ops::Range;

use clap::ValueEnum;

use super::FaultKind;
use crate::chaos::history::{Millis, seconds};
use crate::chaos::testbed::StoreKind;
use crate::random::SplitMix64;

/// The idle time before each fault, and the fault's duration, in tenths of a second. Most faults outlast a lease.
const IDLE_GAP: Range<u64> = 20..40;
const DURATION: Range<u64> = 30..80;
/// The duration of an outage, in tenths of a second. A full disk needs some seconds to stop all writes.
const OUTAGE_DURATION: Range<u64> = 250..300;
/// The additional idle time after an outage, in which the clients catch up and the alarms end.
const OUTAGE_RECOVERY: Millis = 10_000;
/// The additional idle time after a fault of a database node, for the failover and the node's return.
const NODE_RECOVERY: Millis = 15_000;
/// The latest time and the longest duration in a file, in seconds.
const SECONDS_MAX: f64 = 86_400.0;

/// One planned fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScheduledFault {
    /// The start of the fault, counted from the start of the traffic.
    pub(crate) at: Millis,
    pub(crate) kind: FaultKind,
    pub(crate) duration: Millis,
    /// The number of the member, from 1. It is 1 for kinds without a member.
    pub(crate) member: usize,
}

impl ScheduledFault {
    pub(crate) fn name(&self) -> String {
        if self.kind.has_member() {
            format!("{} of member {}", self.kind.name(), self.member)
        } else {
            self.kind.name()
        }
    }

    fn parse(line: &str, members: usize) -> Result<Self, String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (at, name, duration, member) =
            match words.as_slice() {
                [at, name, duration] => (at, name, duration, None),
                [at, name, duration, member] => (at, name, duration, Some(member)),
                _ => return Err(
                    "expected the start second, the fault, its duration and optionally a member, such as: 10 kill 5 \
                     2"
                        .to_owned(),
                ),
            };
        let kind = FaultKind::from_str(name, false).ok().filter(|kind| *kind != FaultKind::Several);
        let kind = kind.ok_or_else(|| format!("{name} is not a single fault; --help lists them"))?;
        let member = match (member, kind.has_member()) {
            (None, false) => 1,
            (Some(_), false) => return Err(format!("{name} takes no member")),
            (member, true) => member
                .and_then(|member| member.parse().ok())
                .filter(|member| (1..=members).contains(member))
                .ok_or_else(|| format!("{name} needs a member from 1 to {members}"))?,
        };
        Ok(Self { at: parse_seconds(at)?, kind, duration: parse_seconds(duration)?, member })
    }
}

fn parse_seconds(text: &str) -> Result<Millis, String> {
    let seconds = text.parse().ok().filter(|seconds| (0.0..=SECONDS_MAX).contains(seconds));
    let seconds: f64 =
        seconds.ok_or_else(|| format!("{text} is not a number of seconds from 0 to {SECONDS_MAX}"))?;
    Ok((seconds * 1000.0).round() as Millis)
}

/// The faults of a run, by their time.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct FaultSchedule(Vec<ScheduledFault>);

impl FaultSchedule {
    /// Fills the time with faults. Each kind comes once before any comes again, and `kill` comes first.
    pub(crate) fn generate(
        seed: u64,
        kinds: &[FaultKind],
        members: usize,
        store: StoreKind,
        length: Millis,
    ) -> Self {
        let mut rng = SplitMix64::new(seed, 0);
        let mut singles: Vec<FaultKind> =
            kinds.iter().copied().filter(|kind| *kind != FaultKind::Several).collect();
        if singles.is_empty() {
            singles = vec![
                FaultKind::Kill,
                FaultKind::Freeze,
                FaultKind::PartitionDatabase,
                FaultKind::DatabaseKill,
                FaultKind::ClientBreak,
            ];
            singles
                .retain(|kind| !store.is_embedded() || (!kind.needs_cluster() && kind.stores().is_empty()));
        }
        let mut entries = Vec::new();
        let mut deck = Vec::new();
        let mut now = 0;
        loop {
            if deck.is_empty() {
                deck = kinds.to_vec();
                rng.shuffle(&mut deck);
                deck.sort_by_key(|kind| *kind == FaultKind::Kill);
            }
            let together = match deck.pop() {
                Some(FaultKind::Several) => {
                    rng.shuffle(&mut singles);
                    singles.iter().copied().take(3).collect()
                }
                Some(kind) => vec![kind],
                None => return Self(entries),
            };
            let mut at = now + 100 * rng.within(IDLE_GAP);
            for kind in together {
                let durations = if kind.is_outage() { OUTAGE_DURATION } else { DURATION };
                let shortest = 100 * durations.start;
                let duration = 100 * rng.within(durations);
                let member = 1 + rng.below(members);
                if at + shortest > length {
                    return Self(entries);
                }
                let duration = duration.min(length - at);
                entries.push(ScheduledFault {
                    at,
                    kind,
                    duration,
                    member: if kind.has_member() { member } else { 1 },
                });
                let is_node_fault = store.has_nodes() && FaultKind::database_faults(store).contains(&kind);
                let recovery = if is_node_fault {
                    NODE_RECOVERY
                } else if kind.is_outage() {
                    OUTAGE_RECOVERY
                } else {
                    0
                };
                now = now.max(at + duration + recovery);
                at += 100 * rng.within(1..15);
            }
        }
    }

    /// Reads the format that `Display` writes.
    pub(crate) fn parse(text: &str, members: usize) -> Result<Self, String> {
        let mut entries = Vec::new();
        for (index, line) in text.trim_start_matches('\u{feff}').lines().enumerate() {
            let line = line.split('#').next().unwrap_or_default().trim();
            if !line.is_empty() {
                entries.push(
                    ScheduledFault::parse(line, members)
                        .map_err(|error| format!("line {}: {error}", index + 1))?,
                );
            }
        }
        entries.sort_by_key(|fault| fault.at);
        Ok(Self(entries))
    }

    pub(crate) fn entries(&self) -> &[ScheduledFault] {
        &self.0
    }

    /// The time at which the last fault is healed.
    pub(crate) fn end(&self) -> Millis {
        self.0.iter().map(|entry| entry.at + entry.duration).max().unwrap_or(0)
    }

    /// The first fault with this property.
    pub(crate) fn find(&self, predicate: fn(FaultKind) -> bool) -> Option<FaultKind> {
        self.0.iter().map(|entry| entry.kind).find(|kind| predicate(*kind))
    }
}

impl fmt::Display for FaultSchedule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "# second  fault                seconds  member")?;
        for ScheduledFault { at, kind, duration, member } in &self.0 {
            let member = if kind.has_member() { format!("  {member:6}") } else { String::new() };
            writeln!(out, "{:8}  {:20} {:7}{member}", seconds(*at), kind.name(), seconds(*duration))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_schedule_is_deterministic_and_round_trips() {
        let generate =
            |seed| FaultSchedule::generate(seed, FaultKind::value_variants(), 3, StoreKind::Patroni, 700_000);
        for seed in 0..20 {
            let schedule = generate(seed);
            assert_eq!(schedule, generate(seed));
            assert_ne!(schedule, generate(seed + 1));
            assert!(schedule.end() <= 700_000);
            for kind in FaultKind::value_variants().iter().filter(|kind| **kind != FaultKind::Several) {
                assert!(schedule.entries().iter().any(|entry| entry.kind == *kind), "{seed}: {kind:?}");
            }
            assert_eq!(FaultSchedule::parse(&schedule.to_string(), 3), Ok(schedule));
        }
    }

    /// `docs/chaos.md` gives this command.
    #[test]
    fn both_outages_fit_into_78_seconds() {
        for seed in 0..100 {
            let kinds = [FaultKind::DatabaseFull, FaultKind::StandbyLoss];
            let schedule = FaultSchedule::generate(seed, &kinds, 3, StoreKind::Postgres, 78_000);
            let [first, second] = schedule.entries() else { panic!("{seed}: {schedule}") };
            assert!(first.kind != second.kind && first.duration.min(second.duration) >= 25_000, "{schedule}");
        }
    }

    #[test]
    fn errors_are_reported_with_their_line() {
        for (text, expected) in [
            ("\n1 kill", "line 2: expected"),
            ("1 kil 2 1", "kil is not a single fault"),
            ("1 several 2", "several is not a single fault"),
            ("1 kill 2", "needs a member from 1 to 3"),
            ("1 kill 2 4", "needs a member from 1 to 3"),
            ("1 kill-all 2 1", "takes no member"),
            ("-1 kill 2 1", "-1 is not a number of seconds"),
            ("1 kill NaN 1", "NaN is not a number of seconds"),
        ] {
            let error = FaultSchedule::parse(text, 3).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
