//! Sources that are refused, and duplicates in any source.

use crate::ejabberd::TABLES;
use crate::records::{contents, pieces, pieces_by_kind, pieces_in_sql};
use serde_json::json;
use stentor_import::{ImportSpool, MigrationReport};

#[test]
fn truncated_and_empty_sources_are_errors() {
    let user = "<server-data xmlns='urn:xmpp:pie:0'><host jid='a.example'><user name='a'/>";
    let include = "<server-data xmlns='urn:xmpp:pie:0'><include xmlns='http://www.w3.org/2001/XInclude' href='../other'/>";
    for (name, content, source, expected) in [
        ("a/accounts/b.dat", "return { password = \"x", "", "it is truncated"),
        ("a/accounts/b.dat", "", "", "it is truncated"),
        ("dump", &format!("{TABLES}{{passwd,{{<<\"a\">>"), "dump", "it is truncated"),
        ("dump", TABLES, "dump", "If ejabberd uses SQL"),
        ("dump", "", "dump", "it is empty"),
        ("backup", "\x01\x02\x03\x04cXM", "backup", "ejabberdctl dump"),
        ("monday", r#"{"stentor_export":4}"#, "monday", "stentor restore"),
        ("a.sql", "insert into users", "a.sql", "postgresql://"),
        ("a.xml", user, "a.xml", "it is truncated"),
        ("a.xml", "<server-data xmlns='urn:xmpp:pie:0'/>", "", "it is empty"),
        ("a.xml", "<Openfire/>", "a.xml", "Openfire's own format"),
        ("in/a.xml", include, "in", "outside its folder"),
    ] {
        let error = pieces(&[(name, content), ("other", "<a/>")], source).unwrap_err().to_string();
        assert!(error.contains(expected), "{name}: {error}");
    }
}

#[test]
fn databases_without_a_reader_are_refused_by_name() {
    let alike = "CREATE TABLE rosterusers (username); CREATE TABLE users (username, server_host";
    for (statements, server) in [
        (format!("{alike}); CREATE TABLE mongoose_cluster_id (k)"), "MongooseIM"),
        (format!("{alike}, pass_details); INSERT INTO users VALUES ('a', 'h', '')"), "MongooseIM"),
        ("CREATE TABLE ofuser (username)".to_owned(), "Openfire"),
        ("CREATE TABLE tig_users (uid)".to_owned(), "Tigase"),
    ] {
        let error = pieces_in_sql(&statements, &[]).unwrap_err().to_string();
        assert!(error.contains(&format!("the database of {server}")), "{error}");
    }
}

#[test]
fn messages_with_same_id_are_imported_once() {
    let spool = ImportSpool::new().unwrap();
    let owner = stentor_transfer::TransferOwner::Account("a@h".into());
    let sent = [
        (2, "b", false, "queue"),
        (1, "a", true, "first"),
        (3, "b", true, "second"),
        (4, "a", true, "again"),
    ];
    for (position, id, is_archived, xml) in sent {
        let message = json!({ "message": { "id": id, "at": 1, "xml": xml, "is_archived": is_archived,
            "is_waiting": !is_archived, "is_author_hidden": false } });
        spool.add(&owner, position, serde_json::from_value(message).unwrap()).unwrap();
        // Each message gets a row of its own.
        spool.owner_after(None).unwrap();
    }
    let mut report = MigrationReport::default();
    let messages = pieces_by_kind(&contents(spool, &mut report).unwrap(), "a@h", "message");
    let seen: Vec<_> =
        messages.iter().map(|message| json!([message["xml"], message["is_waiting"] == true])).collect();
    assert_eq!(seen, [json!(["first", false]), json!(["second", true])]);
    assert!(report.left_out.keys().eq(["archived messages: an earlier one has the same id"]), "{report:?}");
}

#[test]
fn different_messages_with_one_time_as_their_id_are_all_imported() {
    let spool = ImportSpool::new().unwrap();
    let owner = stentor_transfer::TransferOwner::Account("a@h".into());
    for xml in ["first", "second", "first", "third", "second"] {
        let message = json!({ "message": { "id": "7000000", "at": 7_000, "xml": xml, "is_archived": true,
            "is_waiting": false, "is_author_hidden": false } });
        spool.add(&owner, 7_000_000, serde_json::from_value(message).unwrap()).unwrap();
    }
    let messages =
        pieces_by_kind(&contents(spool, &mut MigrationReport::default()).unwrap(), "a@h", "message");
    let texts: Vec<_> = messages.iter().map(|message| message["xml"].as_str().unwrap()).collect();
    assert_eq!(texts, ["first", "second", "third"]);
    let ids: std::collections::BTreeSet<_> =
        messages.iter().map(|message| message["id"].as_str().unwrap()).collect();
    assert!(ids.len() == 3 && messages[0]["id"] == "7000000", "{messages:?}");
}

#[test]
fn report_does_not_call_the_node_of_a_service_personal() {
    let owner = stentor_transfer::TransferOwner::Node { service: "pubsub.h".into(), name: "news".into() };
    let settings = serde_json::from_value(json!({ "settings": { "node": "", "fields": {} } })).unwrap();
    assert_eq!(MigrationReport::kind(&owner, &settings), "nodes of services");
}
