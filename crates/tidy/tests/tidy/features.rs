//! The tests of one crate use the same build of each dependency as the tests of the workspace.

use crate::assert_none;
use crate::repository::{cargo_tree, members};
use std::collections::BTreeSet;

/// The packages that the tests of a selection need, each followed by its enabled features.
fn packages_with_features(selection: &str) -> BTreeSet<String> {
    let tree = cargo_tree(&[selection, "--prefix", "none", "--format", "{p} [{f}]"]);
    let lines = tree.lines().filter(|line| !line.is_empty());
    lines.map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
#[ignore = "needs cargo"]
fn tests_of_one_crate_get_the_features_of_the_workspace() {
    let shared = packages_with_features("--workspace");
    let mut broken = Vec::new();
    let tested = members().into_iter().filter(|package| package.targets.iter().any(|target| target.test));
    for package in tested {
        let own = packages_with_features(&format!("--package={}", package.name));
        for different in own.difference(&shared) {
            let (name, _) = different.split_once('[').expect("the format has a bracket");
            let wanted: Vec<_> = shared.iter().filter(|line| line.starts_with(name)).collect();
            broken.push(format!("{} gets {different}, and the workspace {wanted:?}", package.name));
        }
    }
    assert_none(
        "a package is compiled a second time; enable the workspace's features in crates/testkit/features/Cargo.toml, \
         or for a crate of ours by a dev-dependency",
        &broken,
    );
}
