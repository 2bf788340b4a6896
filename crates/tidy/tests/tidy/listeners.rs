//! The core emits facts, and features listen to them. These tests keep the listeners separate from the core.

use crate::assert_none;
use crate::repository::{RepositoryFile, rust_files};

/// The sources of the crates that have listeners.
const CRATES_WITH_LISTENERS: [&str; 2] = ["crates/accounts/src/", "crates/rooms/src/"];
/// The crates that are not part of the server.
const TOOLS: [&str; 3] = ["load", "sim", "tidy"];

/// The files below a folder that are part of the server.
fn shipped(folder: &str) -> impl Iterator<Item = &'static RepositoryFile> {
    let is_tool = |file: &RepositoryFile| file.crate_name().is_some_and(|owner| TOOLS.contains(&owner));
    rust_files().filter(move |file| file.path.starts_with(folder) && !file.is_test() && !is_tool(file))
}

/// The files of the crates that have listeners.
fn entity_files() -> impl Iterator<Item = &'static RepositoryFile> {
    CRATES_WITH_LISTENERS.into_iter().flat_map(shipped)
}

/// The path of a file below its crate's `listeners/`, if it is there.
fn listener_path(file: &RepositoryFile) -> Option<&str> {
    Some(file.path.split_once("/src/listeners/")?.1)
}

fn listener_files() -> impl Iterator<Item = &'static RepositoryFile> {
    entity_files().filter(|file| listener_path(file).is_some())
}

/// A file's code without comments and tests.
fn code(file: &RepositoryFile) -> String {
    file.code().production.into_iter().map(|(_, line)| line).collect::<Vec<_>>().join("\n")
}

/// The lines of these files that match `predicate`, each prefixed with its location.
fn lines_where(
    texts: impl Iterator<Item = &'static RepositoryFile>,
    predicate: impl Fn(&RepositoryFile, &str) -> bool,
) -> Vec<String> {
    let mut found = Vec::new();
    for file in texts {
        let matching = file.code().production.into_iter().filter(|(_, line)| predicate(file, line));
        found.extend(matching.map(|(number, line)| format!("{}:{number}: {}", file.path, line.trim())));
    }
    found
}

fn is_identifier_char(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// The text before and after each occurrence of `word` as a whole word.
fn around<'a>(code: &'a str, word: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let occurrences = code.match_indices(word).map(move |(at, _)| (&code[..at], &code[at + word.len()..]));
    occurrences.filter(|(before, after)| {
        !before.ends_with(is_identifier_char) && !after.starts_with(is_identifier_char)
    })
}

/// True if the line names the type. A variant of `EntityKey` and a word in a string do not count.
fn has_type(line: &str, name: &str) -> bool {
    let mut outside_strings = line.split('"').step_by(2);
    outside_strings.any(|code| around(code, name).any(|(before, _)| !before.ends_with("EntityKey::")))
}

/// True if a line of this file of `listeners/` has a path to another listener.
fn has_path_to_other(file: &str, line: &str) -> bool {
    let module = file.trim_end_matches(".rs").trim_end_matches("/mod");
    let own = module.split('/').next().unwrap_or(module);
    let is_own = |path: &str| path.split(|character| !is_identifier_char(character)).next() == Some(own);
    line.contains(&"super::".repeat(module.split('/').count()))
        || around(line, "listeners")
            .any(|(_, after)| after.strip_prefix("::").is_some_and(|path| !is_own(path)))
}

#[test]
fn type_names_and_listener_paths_are_detected() {
    for (line, expected) in [
        ("impl User {", true),
        ("impl Entity for super::User {", true),
        ("impl UserLimits {", false),
        ("fn f(user: &User) {", true),
        ("    user: &'a mut crate::User,", true),
        ("fn f(a: &A, user: User) {", true),
        ("f(&jid, &EntityKey::User(jid), \"User Avatar\")", false),
    ] {
        assert_eq!(has_type(line, "User"), expected, "{line}");
    }
    for (file, line, expected) in [
        ("pep/read.rs", "use super::Nodes;", false),
        ("pep/read.rs", "use crate::listeners::pep;", false),
        ("pep/read.rs", "use crate::listeners::{pep, push};", true),
        ("pep/read.rs", "use super::super::push;", true),
        ("pep/mod.rs", "use super::push;", true),
        ("directory.rs", "crate::listeners::push::wake()", true),
    ] {
        assert_eq!(has_path_to_other(file, line), expected, "{file}: {line}");
    }
}

#[test]
fn core_names_no_listener() {
    let core = entity_files().filter(|file| listener_path(file).is_none());
    let broken = lines_where(core, |_, line| {
        around(line, "listeners")
            .any(|(_, after)| after.starts_with("::") && !after.starts_with("::each_of_"))
    });
    assert_none("the core names a listener; tell a fact instead", &broken);
}

#[test]
fn listeners_name_no_entity_and_no_effects() {
    let broken = lines_where(listener_files(), |_, line| {
        ["User", "Room", "Effects"].iter().any(|name| has_type(line, name))
            || around(line, "effects").any(|(before, _)| before.ends_with('.'))
    });
    assert_none("a listener reaches past its view", &broken);
}

#[test]
fn listeners_name_no_other_listener() {
    let broken = lines_where(listener_files(), |text, line| {
        listener_path(text).is_some_and(|file| file != "mod.rs" && has_path_to_other(file, line))
    });
    assert_none("a listener names another one", &broken);
}

#[test]
fn central_functions_have_one_call_site() {
    for call in ["effects.query(", "delivery.send(", ".is_in_charge_of("] {
        let mut call_sites = Vec::new();
        for text in shipped("crates/") {
            // A call may be spread over lines.
            let code: String = code(text).lines().map(str::trim).collect();
            call_sites.extend(code.matches(call).map(|_| &text.path));
        }
        assert_eq!(call_sites.len(), 1, "{call} is called in {call_sites:#?}");
    }
}
