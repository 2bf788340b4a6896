//! Rules that keep the parts of a crate apart, and their names true.

use crate::assert_none;
use crate::repository::rust;

/// Folders that others may use only through their `mod.rs`, with all folders in them.
const CLOSED: &[&str] = &[
    "crates/entities/src/user/",
    "crates/entities/src/room/",
    "crates/entities/src/remote/",
    "crates/server/src/operations/",
    "crates/server/src/process/",
    "crates/server/src/wiring/",
];

/// The compiler does the rest: nobody outside a folder can name a private module in it.
#[test]
fn closed_folders_have_only_private_files() {
    let mut broken = Vec::new();
    for text in rust().filter(|text| CLOSED.iter().any(|folder| text.path.starts_with(folder))) {
        let is_shown = |line: &str| line.starts_with("pub") && line.contains(" mod ") && line.ends_with(';');
        let shown = text.code().ships.into_iter().filter(|(_, line)| is_shown(line));
        broken.extend(shown.map(|(number, line)| format!("{}:{number}: {line}", text.path)));
    }
    assert_none("a file is visible outside its folder; re-export its items in mod.rs instead", &broken);
}

/// The names of functions that sound like a question, and can change something.
fn questions_with_effects(code: &str) -> Vec<&str> {
    let signatures = code.split("fn ").skip(1).filter_map(|rest| rest.split(['{', ';']).next());
    let is_question = |signature: &&str| signature.starts_with("is_") || signature.starts_with("has_");
    let with_effects = signatures.filter(is_question).filter(|signature| signature.contains("&mut "));
    with_effects.filter_map(|signature| signature.split(['(', '<']).next()).collect()
}

#[test]
fn questions_have_no_effects() {
    let example = "fn is_a(&self) -> bool { f(&mut x) } fn has_b(\n&mut self) {} fn take(&mut self) {}";
    assert_eq!(questions_with_effects(example), ["has_b"]);
    let mut broken = Vec::new();
    for text in rust() {
        let code: String = text.code().ships.into_iter().map(|(_, line)| line).collect();
        broken.extend(questions_with_effects(&code).into_iter().map(|name| format!("{}: {name}", text.path)));
    }
    assert_none("a function named is_… or has_… takes something mutable", &broken);
}
