//! The access checker: random actions on the real entities and real scripts, compared with a model of
//! `docs/access.md`. `docs/develop.md` says how to repeat a seed, and how to add an action or a way out.
//!
//! - `cast.rs` and `actions.rs` are the vocabulary, from which `generator.rs` makes scenarios.
//! - `model/` says what may happen and what must happen. `driver/` makes it happen on the server.
//! - `run.rs` and `channels.rs` compare the two, and `shrink.rs` shortens a scenario that fails.
//! - `plans.rs` splits a move or a spreadsheet into its steps.
//! - `group_changes.rs` has sequences of its own: many groups, their changes and the undoing of these.
//! - `races.rs` lets two actions overlap, with a takeover between them.
//! - `planted.rs` proves that the checker finds bugs. `regressions.rs` and `boundaries.rs` have scenarios that few
//!   seeds contain.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that panics has failed")]

mod actions;
mod boundaries;
mod cast;
mod channels;
mod driver;
mod generator;
mod group_changes;
mod model;
mod plans;
mod planted;
mod races;
mod regressions;
mod run;
mod shrink;

use run::{ACTIONS_PER_SEED, Failure, run_seed};
use shrink::shrink;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use stentor_engine::InjectedBugs;

const GATE_SEEDS: Range<u64> = 0..250;
const FULL_SEEDS: Range<u64> = 0..10_000;
/// The number of failures with the same rule and last action that a survey shrinks.
const SHRUNK_PER_KIND: usize = 4;

/// The seeds that `STENTOR_SEEDS` names, as `7` or `1000..2000`.
fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("STENTOR_SEEDS") else {
        return if std::env::var_os("STENTOR_FULL").is_some() { FULL_SEEDS } else { GATE_SEEDS };
    };
    let number =
        |text: &str| text.parse::<u64>().expect("STENTOR_SEEDS is a number, or a range such as 0..100");
    match text.split_once("..") {
        Some((start, end)) => number(start)..number(end),
        None => number(&text)..number(&text) + 1,
    }
}

/// Stops at the first failure. With `STENTOR_SURVEY=1`, it runs all seeds, names each that fails, and prints
/// each kind of failure.
#[test]
fn server_agrees_with_the_model() {
    let is_survey = std::env::var_os("STENTOR_SURVEY").is_some();
    let mut failures: BTreeMap<(&str, String), Vec<(u64, Failure)>> = BTreeMap::new();
    for seed in seeds() {
        let Err(failure) = run_seed(seed, InjectedBugs::default()) else { continue };
        // Printed at once, so that a survey that is stopped has named its seeds.
        println!("seed {seed} fails: {}", failure.violation.rule);
        let kind = (failure.violation.rule, failure.actions.last().unwrap().name());
        failures.entry(kind).or_default().push((seed, failure));
        if !is_survey {
            break;
        }
    }
    let count: usize = failures.values().map(Vec::len).sum();
    for ((rule, action), failures) in failures {
        let seeds: Vec<u64> = failures.iter().map(|(seed, _)| *seed).collect();
        println!("== {rule}, at {action}: {} seeds {seeds:?}", seeds.len());
        print_distinct(failures);
    }
    assert_eq!(count, 0, "seeds have failed; STENTOR_SEEDS=NUMBER repeats one");
    println!("{} actions without a violation", seeds().count() * ACTIONS_PER_SEED);
}

/// Shrinks the shortest failures, and prints one for each set of actions.
fn print_distinct(mut failures: Vec<(u64, Failure)>) {
    failures.sort_by_key(|(_, failure)| failure.actions.len());
    let mut printed = BTreeSet::new();
    for (seed, failure) in failures.into_iter().take(SHRUNK_PER_KIND) {
        let failure = shrink(failure, InjectedBugs::default());
        let names: BTreeSet<String> = failure.actions.iter().map(actions::Action::name).collect();
        if printed.insert(names) {
            println!("seed {seed}, {failure}");
        }
    }
}
