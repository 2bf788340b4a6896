//! A further run of an import undoes neither an erasure nor a sanction.

use super::*;
use crate::leavers::{is_disabled, run as command};

/// Ann, Eva, Gus and Tom. Ann has these contacts, and Tom is disabled or not.
fn source(server: &CheckedServer, contacts: &[&str], is_tom_disabled: bool) -> PathBuf {
    let account =
        |is_disabled: bool| format!("return {{ password = {PASSWORD:?}; disabled = {is_disabled} }}");
    let contacts =
        contacts.iter().map(|name| format!(r#"["{name}@example.org"] = {{ subscription = "both" }};"#));
    let files = [
        ("example%2eorg/accounts/ann.dat", account(false)),
        ("example%2eorg/accounts/eva.dat", account(false)),
        ("example%2eorg/accounts/gus.dat", account(false)),
        ("example%2eorg/accounts/tom.dat", account(is_tom_disabled)),
        ("example%2eorg/roster/ann.dat", format!("return {{ {} }}", String::from_iter(contacts))),
    ];
    folder_with(server, &files)
}

#[test]
fn second_run_revives_no_erased_person_and_lifts_no_ban() {
    let server = CheckedServer::start(&[]);
    run(&server, "import", &[], &source(&server, &["eva"], true));
    command(&server, "user delete eva@ --everywhere");
    command(&server, "user delete gus@");
    command(&server, "user ban tom@");

    let changed = source(&server, &["eva", "gus"], false);
    for arguments in [&["--dry-run"][..], &[]] {
        let report = run(&server, "import", arguments, &changed).to_string();
        assert!(
            report.contains("the person was erased here") && report.contains("eva@example.org"),
            "{report}"
        );
    }
    assert!(!server.command(&["user", "show", "eva@example.org"]).status.success());
    let contacts = command(&server, "contact list ann@").to_string();
    assert!(contacts.contains("gus@") && !contacts.contains("eva@"), "{contacts}");
    assert!(!is_disabled(&server, "gus") && is_disabled(&server, "tom"));
    stop(server);
}

#[test]
fn name_that_was_used_again_before_an_export_is_imported() {
    let old = CheckedServer::start(&[]);
    old.ensure_account("eva@example.org");
    command(&old, "user delete eva@ --everywhere");
    old.command_with(&["user", "create", "--password-stdin", "eva@example.org"], b"a long password\n");
    command(&old, "export example.org --folder moved");
    let new = CheckedServer::start(&[]);
    run(&new, "import", &[], &old.folder().join("moved"));
    assert!(!is_disabled(&new, "eva"));
    stop(old);
    stop(new);
}
