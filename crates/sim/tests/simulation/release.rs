//! Releases do not contain the injected bugs. The program is built without their feature, and nothing could switch
//! them on without debug assertions.

use std::process::Command;

#[test]
#[ignore = "needs cargo"]
fn server_is_built_without_injected_bugs() {
    let cargo = option_env!("CARGO").unwrap_or("cargo");
    let arguments =
        ["tree", "--offline", "-p", "stentor-server", "-e", "normal,build,features", "--prefix", "none"];
    let output = Command::new(cargo).args(arguments).output().expect("cargo runs, since it runs this");
    let tree = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(tree.contains("stentor-engine"), "the program has the engine:\n{tree}");
    assert!(!tree.contains("feature \"planted\""), "the program has planted bugs:\n{tree}");
}
