//! `stentor import` and `stentor export`, with a data folder of Prosody that the tests write.

mod dormant_rights;
mod dry_run;
mod ejabberd;
mod erased_people;
mod erasure;
mod former_people;
mod reports;
mod second_run;

use std::fs;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use stentor_admin::cli::{CliOutput, CliSession};
use stentor_admin::operations::data::transfer;
use stentor_admin::operations::people::user_export;
use stentor_import::{ImportOptions, ImportSource, OwnerImportPlan};

use crate::domains::{PROFILE, assert_succeeds, change_file, stop};
use crate::s3::TestS3Server;
use stentor_testkit::checked::web::{exchange, request};
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::{TestClient, header, send_iq};

const HALL: &str = "hall@rooms.example.org";
/// The keys of the password "pencil".
const KEYS: &str = r#"return { iteration_count = 4096; salt = "1e8994a3-5b22-4ed7-8ea5-afd3438da8ce";
    stored_key = "39d5984124a1c4dbc64e36ca1ca4618216d8e1b8"; server_key = "95c2fab1759179335aa51e4bc7e08f0a7da2c2f2" }"#;
/// The setting for accounts with [`KEYS`]. The server's other mechanisms stay.
const MECHANISMS: &str = r#"mechanisms = ["SCRAM-SHA-1", "PLAIN", "EXTERNAL"]"#;
const WEB: [(&str, &str); 2] =
    [("STENTOR__WEB__LISTEN", "[\"127.0.0.1:0\"]"), ("STENTOR__WEB__PROXIES", "[\"127.0.0.1\"]")];

/// A server with an empty store of format level 7. An import stores there what 0.5.0 has stored.
fn start_at_level_7() -> CheckedServer {
    use sha2::Digest as _;
    let server = CheckedServer::start(&[]);
    let header = "{\"stentor_export\":8}\n";
    let hash = data_encoding::HEXLOWER.encode(&sha2::Sha256::digest(header));
    let backup = server.folder().join("empty");
    fs::write(&backup, format!("{header}{}\n", json!({ "end": { "rows": 0, "sha256": hash } }))).unwrap();
    server.kill_and_restore(&backup)
}

/// An entry of a list. Its text names its key.
fn item(key: &str, second: usize, attributes: &str, more: &str) -> String {
    let body = format!(r#"{{ "text of {key}."; name = "body" }}"#);
    format!(
        r#"item({{ {body}; {more} name = "message"; key = "{key}"; when = {}; attr = {{ {attributes} }} }});"#,
        1_600_000_000 + second
    )
}

/// Writes Prosody's data folder. Juliet's archive has `messages` messages from Romeo. The last is also an offline
/// message.
fn prosody(server: &CheckedServer, messages: usize) -> PathBuf {
    let received = r#"from = "romeo@example.org/a""#;
    let sent = r#"from = "romeo@example.org/a"; to = "juliet@example.org""#;
    let archive: String =
        (1..=messages).map(|number| item(&format!("old-{number}"), number, received, "")).collect();
    let id = format!(
        r#"{{ name = "stanza-id"; attr = {{ xmlns = "urn:xmpp:sid:0"; by = "juliet@example.org"; id = "old-{messages}" }} }};"#
    );
    let said = r#"from = "hall@rooms.example.org/Mask"; type = "groupchat""#;
    let contacts = r#"return { ["romeo@example.org"] = { subscription = "both" }; ["a b@c"] = { subscription = "to" } }"#;
    let files = [
        ("example%2eorg/accounts/juliet.dat", format!("return {{ password = {PASSWORD:?} }}")),
        ("example%2eorg/accounts/romeo.dat", KEYS.to_owned()),
        (
            "example%2eorg/accounts/tybalt.dat",
            format!("return {{ password = {PASSWORD:?}; disabled = true }}"),
        ),
        ("example%2eorg/tombstones.dat", "return { mercutio = 1 }".to_owned()),
        ("example%2eorg/roster/juliet.dat", contacts.to_owned()),
        ("example%2eorg/blocklist/juliet.dat", r#"return { ["paris@example.org"] = 1 }"#.to_owned()),
        (
            "example%2eorg/cloud_notify/romeo.dat",
            r#"return { a = { jid = "push.example.net"; node = "n" } }"#.to_owned(),
        ),
        ("example%2eorg/archive/juliet.list", archive),
        ("example%2eorg/archive/romeo.list", item("sent", 1, sent, "")),
        ("example%2eorg/offline/juliet.list", item("queued", messages, received, &id)),
        (
            "example%2eorg/pep/romeo.dat",
            r#"return { keys = { config = { access_model = "open" } }; diary = {} }"#.to_owned(),
        ),
        (
            "example%2eorg/pep_keys/romeo.list",
            r#"item({ name = "bundle"; attr = { xmlns = "urn:k" }; key = "1"; when = 5 });"#.to_owned(),
        ),
        (
            "rooms%2eexample%2eorg/config/hall.dat",
            r#"return { _data = { persistent = true }; ["juliet@example.org"] = "owner" }"#.to_owned(),
        ),
        (
            "rooms%2eexample%2eorg/muc_log/hall.list",
            item("said-1", 1, said, "") + &item("said-2", 2, said, ""),
        ),
        (
            "pubsub%2eexample%2eorg/pubsub_nodes/news.dat",
            r#"return { subscribers = { ["romeo@example.org"] = true } }"#.to_owned(),
        ),
        (
            "upload/uploads.list",
            r#"item({ name = "request"; key = "old-random"; with = "juliet@example.org"; attr = { filename = "balcony.jpg" } });"#.to_owned(),
        ),
        ("upload/http_file_share/old%2drandom.bin", "picture ".repeat(100_000)),
    ];
    folder_with(server, &files)
}

fn run(server: &CheckedServer, command: &str, arguments: &[&str], path: &Path) -> Value {
    // An import records the mechanisms without keys there.
    server.allow_loaded("the catalog");
    let output = server.command(&[&[command, "--json"], arguments, &[path.to_str().unwrap()]].concat());
    assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// The report of a dry run that fails because a domain is not served.
fn plan_with_unserved_domain(server: &CheckedServer, source: &Path) -> Value {
    let output = server.command(&["import", "--json", "--dry-run", source.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(1));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn offers(server: &CheckedServer, domain: &str, mechanism: &str) -> bool {
    TestClient::starttls(server, address("moving"), domain).1.contains(&format!(">{mechanism}<"))
}

#[test]
fn imported_domain_offers_only_mechanisms_with_keys_until_it_names_its_own() {
    let offered = |server: &CheckedServer| {
        ["SCRAM-SHA-512", "SCRAM-SHA-256", "SCRAM-SHA-1", "PLAIN"]
            .map(|name| offers(server, "example.org", name))
    };
    let server = CheckedServer::start(&[]);
    assert_eq!(offered(&server), [true; 4]);
    let source = folder_with(&server, &[("example%2eorg/accounts/romeo.dat", KEYS)]);
    assert_eq!(run(&server, "import", &[], &source)["settings"], json!([]));
    assert_eq!(offered(&server), [false, false, true, true]);
    assert!(offers(&server, "example.net", "SCRAM-SHA-512"));
    let server = server.kill_and_restart();
    assert_eq!(offered(&server), [false, false, true, true]);

    let own = "[[host]]\nmechanisms = ['SCRAM-SHA-256', 'SCRAM-SHA-1']\n";
    change_file(&server, |text| text.replacen("[[host]]\n", own, 1));
    assert_succeeds(&server, "reload");
    assert_eq!(offered(&server), [false, true, true, false]);
    let needed = run(&server, "import", &[], &source)["settings"].to_string();
    assert!(needed.contains(r#"mechanisms = [\"SCRAM-SHA-1\"] in the [[host]]"#), "{needed}");
    stop(server);
}

/// 0.5.0 would drop the record, and its members would offer other mechanisms.
#[test]
fn import_during_an_upgrade_names_the_mechanisms_to_set() {
    let server = CheckedServer::start(&[]).kill_and_unpack(&crate::released::golden("2da2d77/fjall.tar.gz"));
    let source = folder_with(&server, &[("example%2eorg/accounts/newcomer.dat", KEYS)]);
    let report = run(&server, "import", &[], &source);
    assert!(report["settings"][0].as_str().unwrap().starts_with(MECHANISMS), "{report}");
    assert!(offers(&server, "example.org", "SCRAM-SHA-512"));
    stop(server);
}

/// The results of a query to an archive.
fn after(client: &mut TestClient, archive: &str, id: &str) -> String {
    let page = format!("<set xmlns='http://jabber.org/protocol/rsm'><after>{id}</after></set>");
    client.send(&format!(
        "<iq type='set' id='page' to='{archive}'><query xmlns='urn:xmpp:mam:2'>{page}</query></iq>"
    ));
    client.read_until("id='page'") + &client.read_until("</iq>")
}

#[test]
fn users_find_their_data_after_an_import() {
    let server = CheckedServer::start(&WEB);
    let source = prosody(&server, 3);
    let planned = run(&server, "import", &["--dry-run"], &source);
    assert_eq!(server.run_json(&["user", "list"]), json!([]));
    assert_eq!(
        planned["left_out"]["contacts: the address is invalid"]["names"],
        json!(["juliet@example.org a b@c"])
    );
    assert_eq!(planned["settings"], json!([]));
    assert!(offers(&server, "example.org", "SCRAM-SHA-512"));
    assert_eq!(run(&server, "import", &[], &source), planned);

    let (mut romeo, _) = TestClient::starttls(&server, address("moving"), "example.org");
    let plain = STANDARD.encode("\0romeo\0pencil");
    romeo.send(&format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>"));
    romeo.read_until("<success");
    assert!(server.run_json(&["user", "show", "tybalt@example.org"])["disabled"].is_object());

    // After a restart, too, only the offline message is delivered, and nothing that Romeo has sent.
    let server = server.kill_and_restart();
    let mut juliet = TestClient::bound(&server, address("moving"), "juliet@example.org/a");
    juliet.send("<presence/>");
    let got = juliet.read_until("text of old-3.") + &juliet.sync();
    assert!(got.matches("<body>").count() == 1 && got.contains("id='old-3'"), "{got}");
    let page = after(&mut juliet, "juliet@example.org", "old-1");
    assert!(page.matches("<body>").count() == 2 && page.contains("<first>old-2</first>"), "{page}");
    assert!(after(&mut juliet, "juliet@example.org", "old-9").contains("item-not-found"));
    let items = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='keys'/></pubsub>";
    assert!(send_iq(&mut juliet, "romeo@example.org", "get", items).contains("<bundle"));
    assert!(
        send_iq(&mut juliet, "romeo@example.org", "get", &items.replace("keys", "diary"))
            .contains("type='error'")
    );

    juliet
        .send(&format!("<presence to='{HALL}/Jule'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    assert!(juliet.read_until("<subject").contains("id='said-2'"));
    let moderate = "<moderate xmlns='urn:xmpp:message-moderate:1' id='said-2'><retract xmlns='urn:xmpp:message-retract:1'/></moderate>";
    assert!(send_iq(&mut juliet, HALL, "set", moderate).contains("type='result'"));
    let page = after(&mut juliet, HALL, "said-1");
    assert!(
        page.contains("<first>said-2</first>") && page.contains("<retracted") && !page.contains("text of"),
        "{page}"
    );
    assert!(
        exchange(&server, &request("GET", "/file_share/old-random/a.png", "", ""))
            .ends_with(&"picture ".repeat(100_000))
    );
    let deleted = server.run_json(&["file", "delete", "https://example.org/file_share/old-random/a.png"]);
    assert_eq!(deleted["account"], "juliet@example.org");
}

/// Sends the first batch of Juliet's account to the server, like an import that is then interrupted.
fn begin_import(server: &CheckedServer, source: &Path) {
    let sources = vec![ImportSource::Path(source.to_owned())];
    let (spool, _) = stentor_import::read(sources, &ImportOptions::default(), None, &|_| {}).unwrap();
    let owner = spool.owner_after(None).unwrap().unwrap();
    let mut written =
        OwnerImportPlan::new(&spool.into(), &owner, u64::MAX >> 1).unwrap().next_batch().unwrap().unwrap();
    written.complete().unwrap();
    send(server, &json!((owner, written.batch)));
}

fn send(server: &CheckedServer, json: &Value) -> Value {
    cli_session(server)
        .call(&transfer::StoreImportBatch { json: json.to_string(), written: None, is_continued: false })
        .unwrap()[0]
        .take()
}

fn cli_session(server: &CheckedServer) -> CliSession {
    CliSession::new(server.folder().join("data/control.sock"), CliOutput { is_json: true })
}

/// The result of `user.export`, which no command calls.
pub(crate) fn exported(server: &CheckedServer, jid: &str) -> String {
    let export: user_export::ExportUser = serde_json::from_value(json!({ "jid": jid })).unwrap();
    cli_session(server).call(&export).unwrap().xml
}

#[test]
fn export_of_a_person_has_their_imported_room_messages() {
    let server = CheckedServer::start(&WEB);
    let said = r#"from = "hall@rooms.example.org/Mask"; type = "groupchat""#;
    let author = r#"{ { name = "item"; attr = { jid = "juliet@example.org/a" } }; name = "x"; attr = { xmlns = "http://jabber.org/protocol/muc#user" } };"#;
    let files = [
        ("example%2eorg/accounts/juliet.dat", format!("return {{ password = {PASSWORD:?} }}")),
        ("rooms%2eexample%2eorg/config/hall.dat", "return { _data = { persistent = true } }".to_owned()),
        ("rooms%2eexample%2eorg/muc_log/hall.list", item("said-1", 1, said, author)),
    ];
    run(&server, "import", &[], &folder_with(&server, &files));
    let xml = exported(&server, "juliet@example.org");
    assert!(xml.contains("text of said-1"), "{xml}");
    stop(server);
}

/// The owners that a second run knows.
fn known(server: &CheckedServer) -> Vec<Value> {
    let mut all = Vec::new();
    let mut cursor = json!({ "stage": 0 });
    while !cursor.is_null() {
        let json = json!({ "owners": ["example.org", cursor] }).to_string();
        let page = cli_session(server).call(&transfer::QueryPreviousImport { json }).unwrap();
        all.extend(page[0].as_array().unwrap().iter().cloned());
        cursor = page[1].clone();
    }
    all
}

/// Rooms and nodes reach their directories a moment after their import.
fn wait_until_listed(server: &CheckedServer, owners: usize) {
    wait_for("the directories", || known(server).len() == owners);
}

fn archived(server: &CheckedServer) -> Vec<String> {
    let lines =
        String::from_utf8(server.command(&["archive", "export", "juliet@example.org"]).stdout).unwrap();
    lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap()["text"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn interrupted_import_resumes_without_duplicates() {
    // With another number, the source has changed since the interruption, so the account starts again.
    for messages in [600, 300] {
        let server = CheckedServer::start(&[]);
        begin_import(&server, &prosody(&server, 600));
        let server = server.kill_and_restart();
        assert_eq!(server.run_json(&["user", "list"]), json!([]));
        let source = prosody(&server, messages);
        assert_eq!(run(&server, "import", &[], &source)["imported_before"], 0);
        wait_until_listed(&server, 5);
        assert_eq!(run(&server, "import", &[], &source)["imported_before"], 6);
        assert_eq!(
            archived(&server),
            (1..=messages).map(|number| format!("text of old-{number}.")).collect::<Vec<_>>()
        );
    }
}

#[test]
fn account_created_during_import_inherits_nothing_and_is_kept() {
    let server = CheckedServer::start(&[]);
    let source = prosody(&server, 300);
    begin_import(&server, &source);
    server.ensure_account("juliet@example.org");
    let report = run(&server, "import", &[], &source);
    let kept = &report["left_out"]["all of its data: it already exists here, and was not changed"];
    assert_eq!(kept["names"], json!(["juliet@example.org"]));
    assert_eq!(
        (archived(&server).len(), &server.run_json(&["user", "show", "juliet@example.org"])["contacts"]),
        (0, &json!(0))
    );
}

/// Imports a source, and exports the domain once its room and its node are listed.
fn pass_through(server: &CheckedServer, source: &Path) -> PathBuf {
    run(server, "import", &[], source);
    let folder = server.folder().join("export");
    wait_for("the directories", || {
        let _ = fs::remove_dir_all(&folder);
        let counts = &run(server, "export", &["example.org", "--folder"], &folder)["counts"];
        counts["rooms"] == 1 && counts["nodes of services"] == 1
    });
    folder
}

#[test]
fn files_keep_their_names_in_imports_and_exports() {
    let one = CheckedServer::start(&WEB);
    let export = pass_through(&one, &prosody(&one, 1));
    let other = CheckedServer::start(&WEB);
    run(&other, "import", &[], &export);
    for server in [&one, &other] {
        assert_eq!(server.run_json(&["file", "list", "juliet@example.org"])[0]["file_name"], "balcony.jpg");
    }
}

#[test]
#[ignore = "needs Garage"]
fn export_import_round_trip_gives_the_same_export() {
    let one = CheckedServer::start(&WEB);
    let first = pass_through(&one, &prosody(&one, 120));
    // The second server has its files in a bucket.
    let s3 = TestS3Server::start();
    let bucket = [
        ("STENTOR__S3__BUCKET", &*s3.bucket.name),
        ("STENTOR__S3__ENDPOINT", &s3.bucket.endpoint),
        ("AWS_ACCESS_KEY_ID", &s3.bucket.key.id),
        ("AWS_SECRET_ACCESS_KEY", &s3.bucket.key.secret),
    ];
    let other = CheckedServer::start(&[&WEB[..], &bucket].concat());
    let second = pass_through(&other, &first);
    let text = fs::read_to_string(first.join("export.xml")).unwrap();
    assert_eq!(text, fs::read_to_string(second.join("export.xml")).unwrap());
    roxmltree::Document::parse(&text).unwrap();
    for part in
        ["id='old-120'", "<offline-messages>", "paris@", "push.example.net", "mercutio", "said-2", "disabled"]
    {
        assert!(text.contains(part), "{part}: {text}");
    }
    let file = fs::read_dir(second.join("files")).unwrap().next().unwrap().unwrap();
    assert_eq!(fs::read_to_string(file.path()).unwrap(), "picture ".repeat(100_000));

    let own = one.folder().join("juliet");
    assert_eq!(
        run(&one, "export", &["juliet@example.org", "--folder"], &own)["counts"]["archived messages"],
        120
    );
    assert_eq!(one.command(&["export", "nobody@example.org", "--folder", "nobody"]).status.code(), Some(1));
    assert!(!one.folder().join("nobody").exists());
}

/// Writes a data folder of Prosody with these files.
fn folder_with(server: &CheckedServer, files: &[(&str, impl AsRef<[u8]>)]) -> PathBuf {
    let folder = server.folder().join("prosody");
    for (name, content) in files {
        fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
        fs::write(folder.join(name), content).unwrap();
    }
    folder
}

#[test]
fn account_keeps_its_logout_and_both_spellings() {
    let server = CheckedServer::start(&[]);
    let files = [
        ("example%2eorg/accounts/strasse.dat", KEYS),
        ("example%2eorg/account_activity/strasse.dat", "return { timestamp = 1600000000 }"),
    ];
    run(&server, "import", &[], &folder_with(&server, &files));
    assert!(server.run_json(&["user", "list"])[0]["seen_seconds"].as_u64().unwrap() > 100_000_000);

    for (password, response) in [("pen", "<not-authorized"), ("pencil", "<success")] {
        let (mut client, _) = TestClient::starttls(&server, address("moving"), "example.org");
        let plain = STANDARD.encode(format!("\0straße\0{password}"));
        client.send(&format!(
            "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>"
        ));
        client.read_until(response);
        if password == "pencil" {
            client.send(&header("example.org").replace(" to=", " from='straße@example.org' to="));
            client.read_until("</stream:features>");
            assert!(client.bind("a").contains("strasse@example.org/a"));
        }
    }
}

#[test]
fn unreadable_sources_are_named_and_refused() {
    let server = CheckedServer::start(&[]);
    let files = [("example%2eorg/accounts/romeo.dat", KEYS), ("example%2eorg/blocklist/romeo.dat", "")];
    let source = folder_with(&server, &files);
    for options in [&["--dry-run"][..], &[]] {
        let output = server.command(&[&["import", source.to_str().unwrap()], options].concat());
        assert!(String::from_utf8_lossy(&output.stderr).contains("blocklist/romeo.dat"));
        let has_counts = String::from_utf8_lossy(&output.stdout).contains("1  account\n");
        assert_eq!((output.status.code(), has_counts), (Some(1), !options.is_empty()));
    }
    assert_eq!(server.run_json(&["user", "list"]), json!([]));

    let url = format!("mysql://a:hush@localhost/b?socket={}/none", server.folder().display());
    let error = String::from_utf8(server.command(&["import", &url]).stderr).unwrap();
    assert!(error.contains("MySQL") && !error.contains("hush"), "{error}");
}

#[test]
fn skip_that_matches_nothing_gets_a_warning() {
    let server = CheckedServer::start(&[]);
    let files = [("example%2eorg/accounts/juliet.dat", KEYS), ("example%2enet/accounts/paris.dat", KEYS)];
    let source = folder_with(&server, &files);
    let source = source.to_str().unwrap();
    let output = server.command(&["import", "--skip", "Example.NET", "--skip", "exmaple.org", source]);
    let warnings = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{warnings}");
    assert!(warnings.contains("--skip exmaple.org has no effect"), "{warnings}");
    assert_eq!(warnings.matches("has no effect").count(), 1, "{warnings}");
}

#[test]
fn second_room_service_gets_its_own_host() {
    let server = CheckedServer::start(&[]);
    let room = "return { _data = { persistent = true } }";
    let files = [
        ("example%2eorg/accounts/juliet.dat", "return { password = 'x' }"),
        ("one%2eexample%2eorg/config/a.dat", room),
        ("two%2eexample%2eorg/config/b.dat", room),
    ];
    let planned = plan_with_unserved_domain(&server, &folder_with(&server, &files));
    let further =
        r#"a further [[host]] with domain = "host.two.example.org" and rooms_domain = "two.example.org""#;
    assert!(planned["settings"][0].as_str().unwrap().starts_with(r#"rooms_domain = "one.example.org""#));
    assert!(planned["settings"][1].as_str().unwrap().starts_with(further), "{planned}");
}

#[test]
fn dry_run_names_the_host_and_port_of_old_links() {
    let server = CheckedServer::start(&WEB);
    let link = |url: &str| {
        let oob =
            format!(r#"{{ {{ "{url}"; name = "url" }}; name = "x"; attr = {{ xmlns = "jabber:x:oob" }} }};"#);
        item(url, 1, r#"from = "romeo@example.org/a""#, &oob)
    };
    let notes = |archive: String| {
        let upload = r#"item({ name = "request"; key = "old-random"; with = "juliet@example.org" });"#;
        let files = [
            ("example%2eorg/accounts/juliet.dat", KEYS),
            ("example%2eorg/archive/juliet.list", &archive),
            ("upload/uploads.list", upload),
            ("upload/http_file_share/old%2drandom.bin", "picture"),
        ];
        run(&server, "import", &["--dry-run"], &folder_with(&server, &files))["notes"].to_string()
    };
    let foreign = link("https://example.net/file_share/other-random/a.png");
    let found = notes(foreign.clone() + &link("https://share.example.org:5281/file_share/old-random/a.png"));
    assert!(
        found.contains("begin with https://share.example.org:5281.") && !found.contains(".net"),
        "{found}"
    );
    let found = notes(foreign);
    assert!(found.contains("No unencrypted message") && !found.contains(".net"), "{found}");
}

#[test]
fn dry_run_names_the_profile_of_a_stored_domain() {
    let server = CheckedServer::start(&[]);
    let mechanisms = "mechanisms = ['SCRAM-SHA-256', 'SCRAM-SHA-1', 'PLAIN', 'EXTERNAL']\n";
    change_file(&server, |text| text + PROFILE + mechanisms);
    assert_succeeds(&server, "reload");
    assert_succeeds(&server, "domain create stored.example");
    let files = [
        ("stored%2eexample/accounts/juliet.dat", KEYS),
        ("news%2estored%2eexample/pubsub_nodes/a.dat", "return { name = 'a' }"),
        ("muc%2estored%2eexample/config/a.dat", "return { _data = { persistent = true } }"),
    ];
    let planned = plan_with_unserved_domain(&server, &folder_with(&server, &files));
    let expected = [
        r#""news.{domain}" after "pubsub.{domain}" in the list pubsub_domain in the [[profile]] "default""#,
        r#"a further [[host]] with domain = "host.muc.stored.example" and rooms_domain = "muc.stored.example""#,
        &format!(r#"{MECHANISMS} in the [[profile]] "default" of stored.example"#),
    ];
    for (index, start) in expected.into_iter().enumerate() {
        assert!(planned["settings"][index].as_str().unwrap().starts_with(start), "{planned}");
    }
    stop(server);
}

#[test]
fn node_at_the_domain_of_the_accounts_is_reported_and_the_accounts_come() {
    let server = CheckedServer::start(&[]);
    let files = [
        ("example%2eorg/accounts/juliet.dat", "return { password = 'x' }"),
        ("example%2eorg/pubsub_nodes/news.dat", "return { name = 'news' }"),
    ];
    let report = run(&server, "import", &[], &folder_with(&server, &files));
    assert_eq!((&report["counts"]["accounts"], &report["settings"]), (&json!(1), &json!([])));
    assert!(report["left_out"].to_string().contains("news at example.org"), "{report}");
}
