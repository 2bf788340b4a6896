//! Exports for Prosody and ejabberd. `scripts/test.d/migration` loads them into the real servers.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use stentor_import::{ExportTarget, ImportSpool, MigrationReport};
use stentor_transfer::{TransferOwner, TransferRosterItem};

/// Writes two accounts with the same password, of which `b` is disabled, and a room. Returns the files by their names.
fn export(export_target: ExportTarget) -> (BTreeMap<String, String>, MigrationReport) {
    let keys = |key| json!({ "salt": "AAAA", "iterations": 4_096, "stored_key": key, "server_key": key });
    let mut sha1 = keys("T1dO");
    sha1["sasl_prepared"] = json!({ "stored_key": "U0FTTA==", "server_key": "U0FTTA==" });
    let password = json!({ "credentials": { "keys": { "SHA-1": sha1, "SHA-256": keys("MjU2") } } });
    let message = json!({ "message": { "id": "1", "at": 1, "xml": "<message/>", "is_archived": true,
        "is_waiting": true, "is_author_hidden": false } });
    let records = vec![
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
    ];
    export_records(export_target, records)
}

fn account(name: &str) -> TransferOwner {
    TransferOwner::Account(format!("{name}@h"))
}

/// Writes these records. Returns the files by their names.
fn export_records(
    export_target: ExportTarget,
    records: Vec<(TransferOwner, Value)>,
) -> (BTreeMap<String, String>, MigrationReport) {
    let spool = ImportSpool::new().unwrap();
    for (owner, piece) in records {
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

#[test]
fn ejabberd_gets_no_address_that_it_refuses() {
    let contact = |jid| json!({ "contact": TransferRosterItem::new(jid, "both") });
    let message = |from: &str, body: &str| {
        let xml = format!("<message from='{from}' to='a@h/📱'><body>{body}</body></message>");
        json!({ "message": { "at": 1, "xml": xml, "is_archived": false, "is_waiting": true,
            "is_author_hidden": false } })
    };
    let records = vec![
        (account("a"), contact("محمد1@x")),
        (account("a"), contact("محمد@x")),
        (account("a"), json!({ "request": { "jid": "😀@x", "xml": "<presence type='subscribe'/>" } })),
        (account("a"), json!({ "blocked": ["spam@x", "room@x/علي 2"] })),
        (account("a"), message("b@x/📱", "kept")),
        (account("a"), message("😀@x", "refused")),
        (account("علي1"), contact("a@h")),
    ];
    let (files, report) = export_records(ExportTarget::Ejabberd, records);
    let xml = &files["export.xml"];
    for part in ["jid='محمد@x'", "value='spam@x'", "from='b@x' to='a@h'><body>kept<"] {
        assert!(xml.contains(part), "{part}: {xml}");
    }
    for part in ["محمد1", "علي", "😀", "📱", "refused"] {
        assert!(!xml.contains(part), "{part}: {xml}");
    }
    let kinds = ["accounts", "blocked addresses", "contact requests", "contacts", "waiting messages"];
    assert_eq!(left_out(&report), kinds);
}

#[test]
fn prosody_gets_names_in_its_own_spelling() {
    let contact = |jid| json!({ "contact": TransferRosterItem::new(jid, "both") });
    let records = vec![
        (account("straße"), contact("😀@x")),
        (account("gross"), contact("straße@h")),
        (account("groß"), contact("a@x")),
    ];
    let (files, report) = export_records(ExportTarget::Prosody, records);
    assert_eq!(Vec::from_iter(files.keys()), ["gross@h.xml", "migrator.cfg.lua", "strasse@h.xml"]);
    assert!(files["strasse@h.xml"].contains("name='strasse'") && files["strasse@h.xml"].contains("😀@x"));
    assert!(files["gross@h.xml"].contains("jid='strasse@h'"));
    let omitted = Vec::from_iter(report.left_out.values().flat_map(|finding| &finding.names));
    assert_eq!(omitted, ["groß@h as gross@h"]);
}

#[test]
fn entries_for_an_omitted_account_do_not_go_to_its_namesake() {
    let contact = |jid| json!({ "contact": TransferRosterItem::new(jid, "both") });
    for (export_target, file) in [(ExportTarget::Prosody, "a@h.xml"), (ExportTarget::Ejabberd, "export.xml")]
    {
        let records = vec![
            (account("a"), contact("groß@h")),
            (account("a"), json!({ "blocked": ["groß@h/phone"] })),
            (account("gross"), contact("a@x")),
            (account("groß"), contact("a@h")),
        ];
        let (files, report) = export_records(export_target, records);
        assert!(!files[file].contains("gross@h") && !files[file].contains("groß"), "{files:?}");
        assert_eq!(left_out(&report), ["accounts", "blocked addresses", "contacts"]);
    }
}

#[test]
fn ejabberd_gets_public_avatars_and_bookmarks_in_their_legacy_forms() {
    let item =
        |node: &str, id: &str, xml: &str| json!({ "item": { "node": node, "id": id, "at": 1, "xml": xml } });
    let mut records = Vec::new();
    for (name, access_model, picture) in [("a", "open", "T1BFTg=="), ("b", "presence", "SElERQ==")] {
        let data = format!("<data xmlns='urn:xmpp:avatar:data'>{picture}</data>");
        let metadata =
            "<metadata xmlns='urn:xmpp:avatar:metadata'><info id='1' type='image/gif'/></metadata>";
        for (node, xml) in [("urn:xmpp:avatar:data", data.as_str()), ("urn:xmpp:avatar:metadata", metadata)] {
            let fields = json!({ "pubsub#access_model": [access_model] });
            records.push((account(name), json!({ "settings": { "node": node, "fields": fields } })));
            records.push((account(name), item(node, "1", xml)));
        }
    }
    let card = "<vCard xmlns='vcard-temp'><FN>A</FN><LOGO><BINVAL>!</BINVAL></LOGO></vCard>";
    let bookmark = "<conference xmlns='urn:xmpp:bookmarks:1' autojoin='true'/>";
    records.extend([
        (account("a"), json!({ "card": card })),
        (account("a"), json!({ "private": "<storage xmlns='storage:bookmarks'><url url='u'/></storage>" })),
        (account("a"), item("urn:xmpp:bookmarks:1", "r@x", bookmark)),
    ]);
    let (files, report) = export_records(ExportTarget::Ejabberd, records);
    let parts = [
        ("<FN>A</FN><PHOTO><TYPE>image/gif</TYPE><BINVAL>T1BFTg==<", 1),
        ("SElERQ==", 0),
        ("<storage", 1),
        ("<url url='u'/><conference jid='r@x' autojoin='true'/>", 1),
    ];
    for (part, count) in parts {
        assert_eq!(files["export.xml"].matches(part).count(), count, "{part}: {files:?}");
    }
    assert_eq!(left_out(&report), ["avatars", "personal nodes", "pictures and sounds of vCards"]);
}
