//! Rules for test programs.

use crate::assert_none;
use crate::repository::rust;

#[test]
fn tests_with_real_processes_wait_for_their_turn() {
    let mut broken = Vec::new();
    for text in rust().filter(|text| text.path.starts_with("cluster-tests/tests/processes/")) {
        for test in text.content.split("#[test]\n").skip(1) {
            let (head, body) = test.split_once("{\n").unwrap_or((test, ""));
            if !body.trim_start().starts_with("let _turn = crate::turn::wait(module_path!());") {
                broken.push(format!("{}: {head}", text.path));
            }
        }
    }
    assert_none("a test that does not begin with turn::wait", &broken);
}
