//! Rules for test programs.

use crate::assert_none;
use crate::repository::{members, root, rust_files};

/// True if the documentation in this source has a block that rustdoc would compile.
fn has_example(source: &str) -> bool {
    let mut is_fenced = false;
    let mut follows_text = false;
    source.lines().map(str::trim_start).any(|line| {
        let text = line.strip_prefix("///").or(line.strip_prefix("//!")).unwrap_or("");
        let is_example = match text.trim_start().strip_prefix("```") {
            Some(language) => {
                is_fenced = !is_fenced;
                is_fenced && !["text", "toml", "xml", "json", "sh"].contains(&language)
            }
            None => !is_fenced && !follows_text && text.starts_with("     "),
        };
        follows_text = !text.is_empty();
        is_example
    })
}

#[test]
fn examples_are_recognised() {
    assert!(has_example("/// ```\n/// run();\n/// ```"));
    assert!(has_example("//! ```no_run\n//! run();\n//! ```"));
    assert!(has_example("/// So:\n///\n///     run();"));
    assert!(!has_example("/// ```text\n///\n///     run\n/// ```"));
}

/// Cargo silently skips the tests of a target with `test = false` or `doctest = false`.
#[test]
#[ignore = "needs cargo"]
fn no_test_is_switched_off() {
    let mut broken = Vec::new();
    for target in members().into_iter().flat_map(|package| &package.targets) {
        let main = target.src_path.as_std_path();
        let folder = main.parent().expect("a file is in a folder");
        for text in rust_files().filter(|text| root().join(&text.path).starts_with(folder)) {
            // A program without modules of its own shares the folder with a library.
            let is_program = target.is_bin() && root().join(&text.path) == main;
            let has_modules = is_program && text.content.lines().any(|line| line.starts_with("mod "));
            let has_tests = text.content.contains("test]") || text.content.contains("cfg(test)");
            if !target.test && (target.is_lib() || is_program) && (has_tests || has_modules) {
                broken.push(format!("{}: test = false", text.path));
            }
            if !target.doctest && target.is_lib() && has_example(&text.content) {
                broken.push(format!("{}: doctest = false", text.path));
            }
        }
    }
    assert_none("tests that would not run, unless this line of Cargo.toml is removed", &broken);
}
