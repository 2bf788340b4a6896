//! The list of specifications, the modules that implement them, and the table in the manual.

use crate::assert_none;
use crate::repository::{root, rust_files};
use std::fmt::Write as _;
use std::fs;
use stentor_accounts::specifications;

/// Number, title and version of each specification, sorted by number.
fn all() -> Vec<(&'static str, &'static str, &'static str)> {
    let mut all: Vec<_> = specifications::all().map(|feature| feature.specification).collect();
    all.sort_unstable();
    all
}

/// The specification of a file, by its name: `rfc_6121_roster.rs` implements RFC 6121, `xep_0030_disco.rs` XEP-0030.
fn number(path: &str) -> Option<String> {
    let name = path.rsplit('/').find(|part| part.starts_with("rfc_") || part.starts_with("xep_"))?;
    let digits: String = name[4..].chars().take_while(char::is_ascii_digit).collect();
    Some(if name.starts_with("rfc_") { format!("RFC {digits}") } else { format!("XEP-{digits}") })
}

/// The first paragraph of the module's documentation, as one line.
fn first_words(content: &str) -> String {
    let lines = content.lines().map_while(|line| line.strip_prefix("//!")).map(str::trim);
    lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
}

#[test]
fn modules_are_declared_and_cited() {
    let mut broken = Vec::new();
    for text in rust_files().filter(|text| text.path.starts_with("crates/") && text.path.contains("/src/")) {
        let Some(number) = number(&text.path) else { continue };
        let words = first_words(&text.content);
        let Some((_, _, version)) = all().into_iter().find(|(known, ..)| *known == number) else {
            broken.push(format!("{}: {number} is not in crates/accounts/src/specifications.rs", text.path));
            continue;
        };
        if !words.contains(&number) || !words.contains(version) {
            broken.push(format!("{}: does not begin by citing {number} {version}", text.path));
        }
    }
    assert_none("a module of a specification", &broken);
}

#[test]
fn each_specification_is_listed_once() {
    let all = all();
    for ((a, ..), (b, ..)) in all.iter().zip(&all[1..]) {
        assert!(a < b, "{b} is there twice");
    }
    for (number, _, version) in all {
        assert_eq!(
            number.starts_with("RFC "),
            version.is_empty(),
            "{number}: a XEP has a version, an RFC none"
        );
    }
}

fn table() -> String {
    let mut table = "| specification | version |\n|---|---|\n".to_owned();
    for (number, title, version) in all() {
        let address = match number.split_once([' ', '-']) {
            Some(("RFC", digits)) => format!("https://www.rfc-editor.org/rfc/rfc{digits}"),
            _ => format!("https://xmpp.org/extensions/{}.html", number.to_lowercase()),
        };
        let _ = writeln!(table, "| [{number}]({address}) {title} | {version} |");
    }
    table
}

/// Compares the table. With `TIDY_WRITE=1`, it writes the table instead.
#[test]
fn table_in_the_manual_is_up_to_date() {
    const START: &str = "<!-- specifications: made by TIDY_WRITE=1 cargo test --package stentor-tidy -->\n";
    const END: &str = "<!-- end of specifications -->";
    let path = root().join("docs/specifications.md");
    let page = fs::read_to_string(&path).expect("the page is there");
    let (before, rest) = page.split_once(START).expect("the page has the start of the table");
    let (current, after) = rest.split_once(END).expect("the page has the end of the table");
    let wanted = table();
    if current == wanted {
        return;
    }
    if std::env::var_os("TIDY_WRITE").is_some() {
        fs::write(&path, format!("{before}{START}{wanted}{END}{after}")).expect("the page can be written");
        return;
    }
    let gone = current.lines().filter(|line| !wanted.lines().any(|other| other == *line));
    let new = wanted.lines().filter(|line| !current.lines().any(|other| other == *line));
    let lines: Vec<_> = gone.map(|l| format!("-{l}")).chain(new.map(|l| format!("+{l}"))).collect();
    panic!("docs/specifications.md is not in step; TIDY_WRITE=1 writes it:\n{}", lines.join("\n"));
}
