//! Rules that keep the parts of a crate separate, and their names accurate.

use crate::assert_none;
use crate::repository::{rust_files, texts};
use std::collections::BTreeSet;

/// Folders that others may use only through their `mod.rs`, with all folders in them.
const ENCAPSULATED_FOLDERS: &[&str] = &[
    "crates/entities/src/user/",
    "crates/entities/src/room/",
    "crates/entities/src/remote/",
    "crates/server/src/process/",
    "crates/server/src/wiring/",
];

/// The compiler does the rest: nobody outside a folder can name a private module in it.
#[test]
fn encapsulated_folders_have_only_private_modules() {
    let mut broken = Vec::new();
    for text in
        rust_files().filter(|text| ENCAPSULATED_FOLDERS.iter().any(|folder| text.path.starts_with(folder)))
    {
        let is_shown = |line: &str| line.starts_with("pub") && line.contains(" mod ") && line.ends_with(';');
        let shown = text.code().production.into_iter().filter(|(_, line)| is_shown(line));
        broken.extend(shown.map(|(number, line)| format!("{}:{number}: {line}", text.path)));
    }
    assert_none("a file is visible outside its folder; re-export its items in mod.rs instead", &broken);
}

/// The names of `is_…` and `has_…` functions that take a mutable reference.
fn mutating_predicates(code: &str) -> Vec<&str> {
    let signatures = code.split("fn ").skip(1).filter_map(|rest| rest.split(['{', ';']).next());
    let is_predicate = |signature: &&str| signature.starts_with("is_") || signature.starts_with("has_");
    let with_effects = signatures.filter(is_predicate).filter(|signature| signature.contains("&mut "));
    with_effects.filter_map(|signature| signature.split(['(', '<']).next()).collect()
}

#[test]
fn predicates_have_no_effects() {
    let example = "fn is_a(&self) -> bool { f(&mut x) } fn has_b(\n&mut self) {} fn take(&mut self) {}";
    assert_eq!(mutating_predicates(example), ["has_b"]);
    let mut broken = Vec::new();
    for text in rust_files() {
        let code: String = text.code().production.into_iter().map(|(_, line)| line).collect();
        broken.extend(mutating_predicates(&code).into_iter().map(|name| format!("{}: {name}", text.path)));
    }
    assert_none("a function named is_… or has_… takes something mutable", &broken);
}

/// The texts in backticks of a page.
fn quoted(page: &str) -> Vec<&'static str> {
    let page = texts().iter().find(|text| text.path == page).expect("the page exists");
    page.content.split("```").step_by(2).flat_map(|prose| prose.split('`').skip(1).step_by(2)).collect()
}

#[test]
fn pages_for_developers_name_existing_files() {
    let exists = |name: &str| {
        let is_match =
            |path: String| if name.ends_with('/') { path.contains(name) } else { path.ends_with(name) };
        texts().iter().any(|text| is_match(format!("/{}", text.path)))
    };
    let names = ["ARCHITECTURE.md", "docs/develop.md"].into_iter().flat_map(quoted);
    let paths = names.filter(|name| !name.contains(' ') && (name.ends_with(".rs") || name.ends_with('/')));
    let broken: Vec<String> = paths.map(|name| format!("/{name}")).filter(|name| !exists(name)).collect();
    assert_none("a page names a file or folder that does not exist", &broken);
}

#[test]
fn architecture_page_lists_every_folder() {
    let named = quoted("ARCHITECTURE.md");
    let below = |path: &'static str| {
        ["crates/entities/src/", "crates/server/src/", "crates/admin/src/", "crates/jobs/src/"]
            .iter()
            .find_map(|prefix| path.strip_prefix(prefix))
    };
    let folders: BTreeSet<String> = rust_files()
        .filter_map(|text| Some(format!("{}/", below(&text.path)?.rsplit_once('/')?.0)))
        .collect();
    let broken: Vec<String> =
        folders.into_iter().filter(|folder| !named.contains(&folder.as_str())).collect();
    assert_none("ARCHITECTURE.md lacks a folder", &broken);
}
