//! Rules that keep the parts of a crate separate, and their names accurate.

use crate::assert_none;
use crate::repository::{rust_files, texts};
use std::collections::BTreeSet;

/// Folders that others may use only through their `mod.rs`, with all folders in them.
const ENCAPSULATED_FOLDERS: &[&str] = &[
    "crates/accounts/src/user/",
    "crates/remote/src/domain/",
    "crates/rooms/src/room/",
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

#[test]
fn shared_code_of_operations_imports_no_operation() {
    let mut broken = Vec::new();
    for text in rust_files().filter(|text| text.path.starts_with("crates/admin/src/operations/shared/")) {
        for (number, line) in text.code().production {
            let leaves_folder = line.contains("super::super::")
                || line.contains("operations::") && !line.contains("operations::shared");
            if leaves_folder || line.contains("impl Operation") {
                broken.push(format!("{}:{number}: {line}", text.path));
            }
        }
    }
    assert_none("shared code depends on an operation; move what it needs into shared/", &broken);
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

/// Crates whose documentation names each of their folders.
const CRATES_WITH_FOLDER_TABLE: &[&str] =
    &["accounts", "admin", "entity-core", "jobs", "nodes", "rooms", "server"];

/// The content of a file in the repository.
fn content_of(path: &str) -> &'static str {
    &texts().iter().find(|text| text.path == path).expect("the file exists").content
}

/// The leading `//!` lines of a Rust file.
fn crate_documentation(path: &str) -> String {
    let lines: Vec<&str> = content_of(path).lines().map_while(|line| line.strip_prefix("//!")).collect();
    lines.join("\n")
}

/// The texts in backticks of a Markdown text, outside its code blocks.
fn code_spans(markdown: &str) -> impl Iterator<Item = &str> {
    markdown.split("```").step_by(2).flat_map(|prose| prose.split('`').skip(1).step_by(2))
}

/// True for the `lib.rs` or `main.rs` of a crate in `crates/`.
fn is_crate_root(path: &str) -> bool {
    let segments: Vec<&str> = path.split('/').collect();
    matches!(segments.as_slice(), ["crates", _, "src", "lib.rs" | "main.rs"])
}

/// True if a code span names a Rust file or a folder.
fn is_source_path(span: &str) -> bool {
    !span.contains(' ') && !span.starts_with('/') && (span.ends_with(".rs") || span.ends_with('/'))
}

/// True if the path of a file or folder in the repository ends with this name.
fn path_exists(name: &str) -> bool {
    let suffix = format!("/{name}");
    texts().iter().any(|text| {
        let path = format!("/{}", text.path);
        if suffix.ends_with('/') { path.contains(&suffix) } else { path.ends_with(&suffix) }
    })
}

#[test]
fn pages_for_developers_name_existing_files() {
    let mut pages: Vec<(&str, String)> = Vec::new();
    for page in ["ARCHITECTURE.md", "docs/develop.md"] {
        pages.push((page, content_of(page).to_owned()));
    }
    for text in rust_files().filter(|text| is_crate_root(&text.path)) {
        pages.push((&text.path, crate_documentation(&text.path)));
    }
    let mut broken = Vec::new();
    for (page, markdown) in &pages {
        let missing = code_spans(markdown).filter(|span| is_source_path(span) && !path_exists(span));
        broken.extend(missing.map(|name| format!("{page}: {name}")));
    }
    assert_none("a page names a file or folder that does not exist", &broken);
}

#[test]
fn crate_documentation_lists_every_folder() {
    let mut broken = Vec::new();
    for name in CRATES_WITH_FOLDER_TABLE {
        let source_folder = format!("crates/{name}/src/");
        let crate_root = format!("{source_folder}lib.rs");
        let documentation = crate_documentation(&crate_root);
        let named: BTreeSet<&str> = code_spans(&documentation).collect();
        let folders: BTreeSet<String> = rust_files()
            .filter_map(|text| text.path.strip_prefix(&source_folder)?.rsplit_once('/'))
            .map(|(folder, _)| format!("{folder}/"))
            .collect();
        let missing = folders.iter().filter(|folder| !named.contains(folder.as_str()));
        broken.extend(missing.map(|folder| format!("{crate_root}: {folder}")));
    }
    assert_none("the documentation of a crate lacks one of its folders", &broken);
}
