//! A dry run fails wherever the import would.

use super::*;

/// Runs the dry run and the import, and checks that both fail with this text.
#[track_caller]
fn check_both_fail(server: &CheckedServer, source: &Path, expected: &str) {
    for options in [&["--dry-run"][..], &[]] {
        let output = server.command(&[&["import", source.to_str().unwrap()], options].concat());
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && error.contains(expected), "{options:?}: {output:?}");
    }
}

#[test]
fn domain_that_is_not_served_fails_the_dry_run() {
    let server = CheckedServer::start(&[]);
    let source = folder_with(&server, &[("other%2eexample/accounts/juliet.dat", KEYS)]);
    check_both_fail(&server, &source, r#"a [[host]] with domain = "other.example""#);
}

#[test]
fn group_that_the_server_would_refuse_fails_the_dry_run() {
    let server = CheckedServer::start(&[]);
    server.ensure_account("juliet@example.org");
    assert_succeeds(&server, "group create team@example.org --name Montagues");
    assert_succeeds(&server, "group add team@example.org juliet@example.org");
    let export = server.folder().join("export");
    run(&server, "export", &["example.org", "--folder"], &export);
    let file = export.join("export.xml");
    let text = fs::read_to_string(&file).unwrap();
    let (before, group) = text.split_at(text.find("team@example.org").unwrap());
    for (from, to, expected) in [
        ("Montagues", &*"x".repeat(300), "a name must have"),
        ("juliet@example.org", "juliet@example.net", "can only contain accounts of example.org"),
        ("team@", &format!("{}@", "x".repeat(300)), "a group id can have"),
    ] {
        fs::write(&file, [before, &group.replace(from, to).replace("team@", "new@")].concat()).unwrap();
        check_both_fail(&server, &export, expected);
    }
}
