//! The output of `user list` and `version`.

use std::path::Path;
use std::process::Command;

use stentor_testkit::program::{ServerProcess, initialised, run};

fn printed(folder: &Path, arguments: &[&str]) -> String {
    let output = run(folder, arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8")
}

#[test]
fn list_shows_which_accounts_are_disabled() {
    let folder = initialised();
    let folder = folder.path();
    let _server = ServerProcess::start(folder);
    for jid in ["a@example.org", "b@example.org"] {
        printed(folder, &["user", "create", jid, "--password", "secret"]);
    }
    printed(folder, &["user", "disable", "b@example.org", "--cause", "left"]);
    let expected = "ACCOUNT        SESSIONS  STATE     LAST SEEN\n\
                    a@example.org  0         enabled   -\n\
                    b@example.org  0         disabled  -\n";
    assert_eq!(printed(folder, &["user", "list"]), expected);
}

#[test]
fn version_names_a_commit_of_the_sources() {
    let git = |arguments: &[&str]| {
        let output = Command::new("git").args(arguments).current_dir(env!("CARGO_MANIFEST_DIR")).output();
        output.is_ok_and(|output| output.status.success())
    };
    let version = printed(Path::new("."), &["version"]);
    assert_eq!(version.lines().next(), Some(concat!("stentor ", env!("CARGO_PKG_VERSION"))));
    let folder = stentor_testkit::process::profile_folder().unwrap();
    let profile = format!("(profile {})", folder.file_name().unwrap().display());
    assert!(
        version.lines().any(|line| line.starts_with("optimised: ") && line.ends_with(&profile)),
        "{version}"
    );
    let commit = version.lines().find_map(|line| line.strip_prefix("commit: "));
    // Sources without a repository have no commit.
    if git(&["ls-files", "--error-unmatch", "build.rs"]) && option_env!("STENTOR_COMMIT").is_none() {
        let digits = commit.expect("it has one").trim_end_matches("-changed");
        assert!(digits.len() >= 7 && digits.bytes().all(|byte| byte.is_ascii_hexdigit()), "{version}");
    }
}
