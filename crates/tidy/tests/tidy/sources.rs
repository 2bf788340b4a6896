//! The content of source files: leftovers, and traces of a developer's machine.

use crate::assert_none;
use crate::repository::{CodeLines, rust_files, texts};

#[test]
fn sources_have_no_debugging_leftovers() {
    // The words are split, so that this file does not break its own rule.
    let left_over = [concat!("to", "do!("), concat!("unimple", "mented!("), concat!("d", "bg!(")];
    let in_tests = [concat!("sle", "ep(")];
    let mut broken = Vec::new();
    for text in rust_files() {
        let CodeLines { production, tests } = text.code();
        let mut find = |lines: &[(usize, &str)], what: &[&str]| {
            for (number, line) in lines {
                let found = what.iter().filter(|name| line.contains(**name));
                broken.extend(found.map(|name| format!("{}:{number}: {name}", text.path)));
            }
        };
        find(&production, &left_over);
        find(&tests, &left_over);
        // A benchmark may measure what happens in a time.
        if !text.path.contains("/benches/") {
            find(&tests, &in_tests);
        }
    }
    assert_none("left over, or a test that waits for time", &broken);
}

/// `scripts/test` selects an ignored test by its reason, and installs the tools that the reason names.
#[test]
fn ignored_tests_name_the_tools_they_need() {
    let installer = texts().iter().find(|text| text.path == "scripts/install-test-tools");
    let installer = &installer.expect("the script exists").content;
    let is_known = |tool: &str| installer.contains(&format!("\n        \"{tool}\")"));
    let mut broken = Vec::new();
    for text in rust_files() {
        for (index, line) in text.content.lines().enumerate() {
            let Some(rest) = line.trim_start().strip_prefix("#[ignore") else { continue };
            let tools = rest.strip_circumfix(" = \"needs ", "\"]");
            if !tools.is_some_and(|tools| tools.trim_end_matches("; slow").split(", ").all(is_known)) {
                broken.push(format!("{}:{}: {}", text.path, index + 1, line.trim_start()));
            }
        }
    }
    assert_none("the reason is not \"needs A, B\", with tools of scripts/install-test-tools", &broken);
}

#[test]
fn files_have_no_machine_specific_paths_or_hosts() {
    let folders =
        [concat!("/ho", "me/"), concat!("/ro", "ot/"), concat!("/wo", "rk/"), concat!("/Use", "rs/")];
    let hosts = [
        concat!("crates.io", "-index"),
        concat!("index.", "crates.io"),
        concat!("static.", "crates.io"),
        concat!("registry.", "npmjs"),
        concat!("pypi", ".org"),
        concat!("proxy.", "golang"),
        concat!("deb.", "debian"),
    ];
    let mut broken = Vec::new();
    for text in texts().iter().filter(|text| !text.path.ends_with("Cargo.lock")) {
        for (index, line) in text.content.lines().enumerate() {
            let found = folders.iter().chain(&hosts).filter(|name| line.contains(**name));
            broken.extend(found.map(|name| format!("{}:{}: {name}", text.path, index + 1)));
        }
    }
    assert_none("a path of one machine, or a registry's host", &broken);
}
