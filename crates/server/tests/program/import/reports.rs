//! The report of an import, and the audit entries of imports and exports.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use stentor_testkit::checked::CheckedServer;

use super::{KEYS, folder_with, run};
use crate::domains::{PROFILE, add, assert_succeeds, change_file, stop};

const FILES: [(&str, &str); 3] = [
    ("example%2eorg/accounts/juliet.dat", KEYS),
    ("acme%2etest/accounts/ann.dat", KEYS),
    ("acme%2etest/accounts/bob.dat", KEYS),
];

/// A server with the further domain `acme.test`, whose profile has these settings.
fn start(profile: &str) -> CheckedServer {
    let server = CheckedServer::start(&[]);
    let secret = server.folder().join("login.secret");
    fs::write(&secret, "A".repeat(32)).unwrap();
    fs::set_permissions(secret, PermissionsExt::from_mode(0o600)).unwrap();
    change_file(&server, |text| text + PROFILE + profile);
    assert_succeeds(&server, "reload");
    add(&server, "acme.test", "");
    server
}

#[test]
fn audit_log_of_a_domain_has_its_imports_and_exports() {
    let server = start("");
    run(&server, "import", &[], &folder_with(&server, &FILES));
    for address in ["acme.test", "ann@acme.test", "example.org"] {
        run(&server, "export", &[address, "--folder"], &server.folder().join(address));
    }
    let log = server.run_json(&["audit", "--domain", "acme.test"]);
    let entries = log.as_array().unwrap().iter();
    let operations: Vec<_> = entries.map(|entry| entry["operation"].as_str().unwrap()).collect();
    assert_eq!(operations, ["transfer.export", "transfer.export", "transfer.import", "domain.add"], "{log}");
    stop(server);
}

#[test]
fn import_has_one_audit_entry_for_each_domain_with_or_without_its_accounts() {
    let room = "return { _data = { persistent = true } }";
    let rooms = [("rooms%2eexample%2eorg/config/a.dat", room), ("rooms%2eacme%2etest/config/b.dat", room)];
    for accounts in [&[][..], &FILES] {
        let server = start("");
        run(&server, "import", &[], &folder_with(&server, &[accounts, &rooms].concat()));
        for domain in ["example.org", "acme.test"] {
            let log = server.run_json(&["audit", "--domain", domain, "--operation", "transfer.import"]);
            assert_eq!(log.as_array().unwrap().len(), 1, "{domain}: {log}");
        }
        stop(server);
    }
}

#[test]
fn domain_with_a_login_provider_needs_no_other_mechanisms() {
    let login =
        "mechanisms = ['SCRAM-SHA-256']\nlogin.provider = 'jwt'\nlogin.jwt.secret_file = 'login.secret'\n";
    let server = start(login);
    let report = run(&server, "import", &["--dry-run"], &folder_with(&server, &FILES[1..])).to_string();
    assert!(!report.contains("mechanisms"), "{report}");
    stop(server);
}
