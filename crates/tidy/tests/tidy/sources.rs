//! The content of source files: leftovers, and traces of a developer's machine.

use crate::assert_none;
use crate::repository::{Code, rust, texts};

#[test]
fn nothing_is_left_over() {
    // The words are split, so that this file does not break its own rule.
    let left_over = [concat!("to", "do!("), concat!("unimple", "mented!("), concat!("d", "bg!(")];
    let in_tests = [concat!("#[ig", "nore"), concat!("sle", "ep(")];
    let mut broken = Vec::new();
    for text in rust() {
        let Code { ships, tests } = text.code();
        let mut find = |lines: &[(usize, &str)], what: &[&str]| {
            for (number, line) in lines {
                let found = what.iter().filter(|name| line.contains(**name));
                broken.extend(found.map(|name| format!("{}:{number}: {name}", text.path)));
            }
        };
        find(&ships, &left_over);
        find(&tests, &left_over);
        // A benchmark may measure what happens in a time.
        if !text.path.contains("/benches/") {
            find(&tests, &in_tests);
        }
    }
    assert_none("left over, or a test that waits for time or is not run", &broken);
}

#[test]
fn nothing_names_a_machine() {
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
