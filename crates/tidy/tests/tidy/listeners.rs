//! The core tells facts, and features listen. These counts keep the core small, and the listeners apart from it.

use crate::assert_none;
use crate::repository::{Text, rust};

const ENTITIES: &str = "crates/entities/src/";
const LISTENERS: &str = "crates/entities/src/listeners/";
const PROTOCOL: &str = "crates/entities/src/protocol/";
/// The crates that are not part of the server.
const TOOLS: [&str; 3] = ["load", "sim", "tidy"];

/// The files below a folder that are part of the server.
fn shipped(folder: &str) -> impl Iterator<Item = &'static Text> {
    let is_tool = |text: &Text| text.owner().is_some_and(|owner| TOOLS.contains(&owner));
    rust().filter(move |text| text.path.starts_with(folder) && !text.is_test() && !is_tool(text))
}

/// A file's code without comments and tests.
fn code(text: &Text) -> String {
    text.code().ships.into_iter().map(|(_, line)| line).collect::<Vec<_>>().join("\n")
}

/// The lines of these files that `is_meant` picks, each with its place.
fn lines_where(
    texts: impl Iterator<Item = &'static Text>,
    is_meant: impl Fn(&Text, &str) -> bool,
) -> Vec<String> {
    let mut found = Vec::new();
    for text in texts {
        let meant = text.code().ships.into_iter().filter(|(_, line)| is_meant(text, line));
        found.extend(meant.map(|(number, line)| format!("{}:{number}: {}", text.path, line.trim())));
    }
    found
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// The text before and after each place where `word` stands as a whole word.
fn around<'a>(code: &'a str, word: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let places = code.match_indices(word).map(move |(at, _)| (&code[..at], &code[at + word.len()..]));
    places.filter(|(before, after)| !before.ends_with(is_in_word) && !after.starts_with(is_in_word))
}

/// The text before a type's name, without the type's path.
fn without_path(before: &str) -> &str {
    before.trim_end_matches(|letter| is_in_word(letter) || letter == ':')
}

/// True if the line begins an `impl` of the type, or of a trait for it.
fn is_impl_of(line: &str, name: &str) -> bool {
    let is_subject = |before: &str| before == "impl " || before.ends_with("> ") || before.ends_with(" for ");
    line.starts_with("impl") && around(line, name).any(|(before, _)| is_subject(without_path(before)))
}

/// True if the line has a reference to the type.
fn has_borrow_of(line: &str, name: &str) -> bool {
    around(line, name)
        .filter(|(before, _)| !before.ends_with("Key::"))
        .filter_map(|(before, _)| without_path(before).rsplit_once('&'))
        .any(|(_, between)| between.split_whitespace().all(|word| word == "mut" || word.starts_with('\'')))
}

/// True if the line names the type. A variant of `Key` and a word in a string do not count.
fn has_type(line: &str, name: &str) -> bool {
    let mut outside_strings = line.split('"').step_by(2);
    outside_strings.any(|code| around(code, name).any(|(before, _)| !before.ends_with("Key::")))
}

/// True if a line of this file of `listeners/` has a path to another listener.
fn has_path_to_other(file: &str, line: &str) -> bool {
    let module = file.trim_end_matches(".rs").trim_end_matches("/mod");
    let own = module.split('/').next().unwrap_or(module);
    let is_own = |path: &str| path.split(|letter| !is_in_word(letter)).next() == Some(own);
    line.contains(&"super::".repeat(module.split('/').count()))
        || around(line, "listeners").any(|(_, after)| after.strip_prefix("::").is_some_and(|it| !is_own(it)))
}

#[test]
fn lines_are_read() {
    for (line, expected) in [
        ("impl User {", [true, false, true]),
        ("impl Entity for super::User {", [true, false, true]),
        ("impl UserLimits {", [false, false, false]),
        ("fn f(user: &User) {", [false, true, true]),
        ("    user: &'a mut crate::User,", [false, true, true]),
        ("fn f(a: &A, user: User) {", [false, false, true]),
        ("f(&jid, &Key::User(jid), \"User Avatar\")", [false, false, false]),
    ] {
        assert_eq!([is_impl_of, has_borrow_of, has_type].map(|test| test(line, "User")), expected, "{line}");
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

/// Checks the files that implement an entity, and the lines of those that implement or borrow it. Lines count too, so
/// that merging files gains nothing.
fn check_size(name: &str, files_max: usize, lines_max: usize) {
    let having = |is_meant: &dyn Fn(&str) -> bool| -> Vec<_> {
        shipped(ENTITIES).filter(|text| code(text).lines().any(is_meant)).collect()
    };
    let files = having(&|line| is_impl_of(line, name)).len();
    let reaching = having(&|line| is_impl_of(line, name) || has_borrow_of(line, name));
    let lines: usize = reaching.iter().map(|text| text.content.lines().count()).sum();
    let counts = format!(
        "{files} files implement {name}, and {files_max} may. With those that borrow it, they have {lines} lines, \
         and may have {lines_max}"
    );
    println!("{counts}");
    assert!((1..=files_max).contains(&files) && lines <= lines_max, "{counts}. Write a listener, or a type");
}

#[test]
fn user_stays_small() {
    check_size("User", 62, 12_500);
}

#[test]
fn room_stays_small() {
    check_size("Room", 38, 6_400);
}

#[test]
fn core_names_no_listener() {
    let core = shipped(ENTITIES).filter(|text| !text.path.starts_with(LISTENERS));
    let broken = lines_where(core, |_, line| {
        around(line, "listeners")
            .any(|(_, after)| after.starts_with("::") && !after.starts_with("::each_of_"))
    });
    assert_none("the core names a listener; tell a fact instead", &broken);
}

#[test]
fn listeners_name_no_entity_and_no_effects() {
    let broken = lines_where(shipped(LISTENERS), |_, line| {
        ["User", "Room", "Effects"].iter().any(|name| has_type(line, name))
            || around(line, "effects").any(|(before, _)| before.ends_with('.'))
    });
    assert_none("a listener reaches past its view", &broken);
}

#[test]
fn listeners_name_no_other_listener() {
    let broken = lines_where(shipped(LISTENERS), |text, line| {
        text.path
            .strip_prefix(LISTENERS)
            .is_some_and(|file| file != "mod.rs" && has_path_to_other(file, line))
    });
    assert_none("a listener names another one", &broken);
}

/// The methods that the core gives a type, and that listeners can call.
fn methods_of(name: &str) -> Vec<String> {
    let mut methods = Vec::new();
    for text in shipped(ENTITIES).filter(|text| !text.path.starts_with(LISTENERS)) {
        let mut is_inside = false;
        for (_, line) in text.code().ships {
            is_inside = is_impl_of(line, name) || is_inside && line != "}";
            let is_shown = line.starts_with("    pub ") || line.starts_with("    pub(crate) ");
            let method = line.split_once("fn ").and_then(|(_, rest)| rest.split(['(', '<']).next());
            methods.extend(method.filter(|_| is_inside && is_shown).map(str::to_owned));
        }
    }
    assert!(!methods.is_empty(), "{name} has no methods");
    methods
}

#[test]
fn views_have_few_methods() {
    for view in ["Account", "InRoom"] {
        let methods = [methods_of(view), methods_of("Out")].concat();
        println!("{view} and Out have {} methods", methods.len());
        assert!(methods.len() <= 40, "{view} and Out have more than 40 methods: {methods:?}");
    }
}

/// A file names a namespace by its text, or by a constant of `ns`.
#[test]
fn few_files_name_an_internal_namespace() {
    const PREFIX: &str = "urn:stentor:";
    let constants: String = shipped("crates/xmpp/src/ns.rs").map(code).collect();
    let constants = constants.split("const ").filter(|constant| constant.contains(PREFIX));
    let constants: Vec<_> =
        constants.filter_map(|it| Some(format!("ns::{}", it.split_once(':')?.0))).collect();
    let has_namespace = |code: &str| {
        code.contains(PREFIX) || constants.iter().any(|name| around(code, name).next().is_some())
    };
    let outside = shipped("crates/").filter(|text| !text.path.starts_with(PROTOCOL));
    let files: Vec<_> = outside.filter(|text| has_namespace(&code(text))).map(|text| &text.path).collect();
    println!("{files:#?}");
    assert!(files.len() <= 6, "more than 6 files outside protocol/ name an internal namespace: {files:#?}");
}

#[test]
fn central_calls_stand_in_one_place() {
    for call in ["effects.query(", "mail.send(", ".is_in_charge_of("] {
        let mut places = Vec::new();
        for text in shipped("crates/") {
            // A call may be spread over lines.
            let code: String = code(text).lines().map(str::trim).collect();
            places.extend(code.matches(call).map(|_| &text.path));
        }
        assert_eq!(places.len(), 1, "{call}…) is called in {places:#?}");
    }
}
