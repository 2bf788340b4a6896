//! The names of accounts that an operator creates.

use stentor_testkit::program::{ServerProcess, initialised, run};

#[test]
fn name_that_other_servers_normalize_gets_a_warning() {
    let folder = initialised();
    let _server = ServerProcess::start(folder.path());
    for (name, is_warned) in [("stra\u{df}e@example.org", true), ("zo\u{eb}@example.org", false)] {
        let output = run(folder.path(), &["user", "create", name, "--password", "secret"]);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{stderr}");
        assert_eq!(stderr.contains("normalise this name to"), is_warned, "{stderr}");
    }
}
