//! Tests of the repository itself: dependencies, purity, licences and generated tables.

mod attacks;
mod directions;
mod features;
mod links;
mod listeners;
mod manifests;
mod packaging;
mod policy;
mod programs;
mod repository;
mod scripts;
mod secrets;
mod sources;
mod specifications;
mod structure;

/// Fails with a list of everything that breaks `rule`.
fn assert_none(rule: &str, broken: &[String]) {
    assert!(broken.is_empty(), "{rule}:\n  {}\n", broken.join("\n  "));
}
