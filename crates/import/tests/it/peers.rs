//! Exports for Prosody and ejabberd. `scripts/test.d/migration` loads them into the real servers.

use serde_json::json;
use std::collections::BTreeMap;
use stentor_import::{ExportTarget, ImportSpool, MigrationReport};
use stentor_transfer::TransferOwner;

/// Writes two accounts with the same password, of which `b` is disabled, and a room. Returns the files by their names.
fn export(export_target: ExportTarget) -> (BTreeMap<String, String>, MigrationReport) {
    let keys = |key| json!({ "salt": "AAAA", "iterations": 4_096, "stored_key": key, "server_key": key });
    let mut sha1 = keys("T1dO");
    sha1["sasl_prepared"] = json!({ "stored_key": "U0FTTA==", "server_key": "U0FTTA==" });
    let password = json!({ "credentials": { "keys": { "SHA-1": sha1, "SHA-256": keys("MjU2") } } });
    let message = json!({ "message": { "id": "1", "at": 1, "xml": "<message/>", "is_archived": true,
        "is_waiting": true, "is_author_hidden": false } });
    let account = |name| TransferOwner::Account(format!("{name}@h"));
    let spool = ImportSpool::new().unwrap();
    for (owner, piece) in [
        (account("a"), password.clone()),
        (account("a"), message),
        (account("a"), json!({ "blocked": ["c@h"] })),
        (account("a"), json!({ "request": { "jid": "d@h", "xml": "<presence type='subscribe'/>" } })),
        (account("a"), json!({ "card": "<vCard xmlns='vcard-temp'><FN>current</FN></vCard>" })),
        (account("b"), password),
        (account("b"), json!({ "card": "<vCard xmlns='vcard-temp'><FN>outdated</FN></vCard>" })),
        (account("b"), json!("card_is_replaced")),
        (account("b"), json!({ "disabled": {} })),
        (TransferOwner::Room("r@rooms.h".into()), json!({ "occupant_key": "k" })),
    ] {
        spool.add(&owner, 0, serde_json::from_value(piece).unwrap()).unwrap();
    }
    let folder = tempfile::tempdir().unwrap();
    let mut report = MigrationReport::default();
    export_target.write(&spool, "h", folder.path(), &mut report).unwrap();
    let files = std::fs::read_dir(folder.path()).unwrap().map(Result::unwrap);
    let read = |file: std::fs::DirEntry| {
        (file.file_name().into_string().unwrap(), std::fs::read_to_string(file.path()).unwrap())
    };
    (files.map(read).collect(), report)
}

/// The first words of the reasons for which things are left out.
fn left_out(report: &MigrationReport) -> Vec<&str> {
    report.left_out.keys().filter_map(|reason| reason.split([':', ',']).next()).collect()
}

#[test]
fn prosody_gets_a_file_for_each_account() {
    let (files, report) = export(ExportTarget::Prosody);
    assert_eq!(Vec::from_iter(files.keys()), ["a@h.xml", "b@h.xml", "migrator.cfg.lua"]);
    for part in ["<stored-key>U0FTTA==<", "<presence from='d@h'", "<item jid='a@h'", "<result"] {
        assert_eq!(files["a@h.xml"].matches(part).count(), 1, "{part}: {files:?}");
    }
    assert!(files["b@h.xml"].contains("<stored-key>AAAAAAAA"), "no password fits a disabled account");
    assert_eq!(left_out(&report), ["blocked addresses", "outdated vCards", "rooms", "waiting messages"]);
    assert_eq!(Vec::from_iter(report.changed.values().flat_map(|finding| &finding.names)), ["b@h"]);
}

#[test]
fn ejabberd_gets_only_users_with_one_key() {
    let (files, report) = export(ExportTarget::Ejabberd);
    let parts = [
        ("<scram-credentials", 2),
        ("<stored-key>VTBGVFRBPT0=<", 1),
        ("<message from='a@h'", 1),
        ("value='c@h'", 1),
        ("<FN>current<", 1),
        ("<FN>outdated<", 0),
        ("<stentor:", 0),
        ("<archive", 0),
    ];
    for (part, count) in parts {
        assert_eq!(files["export.xml"].matches(part).count(), count, "{part}: {files:?}");
    }
    assert_eq!(left_out(&report), ["archived messages", "outdated vCards", "rooms"]);
    assert_eq!((report.counts["accounts"], report.counts["passwords"]), (2, 1));
}
