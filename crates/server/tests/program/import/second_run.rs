//! A second run of `stentor import` imports the changes at the old server.

use super::*;

const RECEIVED: &str = r#"from = "romeo@example.org/a""#;

fn lines(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().map(|item| item + "\n").collect()
}

/// Juliet's archive with the messages of these numbers. Ten are within a minute.
fn archive(numbers: impl Iterator<Item = usize>) -> String {
    lines(numbers.map(|number| item(&format!("old-{number}"), number / 10 * 60, RECEIVED, "")))
}

/// The archived message with this number, as an offline message.
fn offline_item(number: usize) -> String {
    let id = format!(
        r#"{{ name = "stanza-id"; attr = {{ xmlns = "urn:xmpp:sid:0"; by = "juliet@example.org"; id = "old-{number}" }} }};"#
    );
    item(&format!("old-{number}"), number / 10 * 60, RECEIVED, &id)
}

fn password(text: &str) -> String {
    format!("return {{ password = {text:?} }}")
}

fn names<'a>(report: &'a Value, part: &str, words: &str) -> &'a Value {
    let mut findings = report[part].as_object().unwrap().iter();
    findings.find(|(reason, _)| reason.contains(words)).map_or(&Value::Null, |(_, finding)| &finding["names"])
}

fn is_disabled(server: &CheckedServer, name: &str) -> bool {
    server.run_json(&["user", "show", &format!("{name}@example.org")])["disabled"].is_object()
}

#[test]
fn messages_are_imported_once_and_in_order() {
    let server = CheckedServer::start(&[]);
    let import = |server: &CheckedServer, last, offline: &[String], options: &[&str]| {
        let files = [
            ("example%2eorg/accounts/juliet.dat", password(PASSWORD)),
            ("example%2eorg/archive/juliet.list", archive(1..=last)),
            ("example%2eorg/offline/juliet.list", lines(offline.to_vec())),
        ];
        run(server, "import", options, &folder_with(server, &files))
    };
    // Message 206 had reached the offline queue, but not yet the archive. Two messages have the same text, and no id.
    let [gone, twin] = ["gone", "twin"].map(|text| item(text, 1, RECEIVED, ""));
    import(&server, 205, &[gone, twin.clone(), offline_item(3), offline_item(4), offline_item(206)], &[]);
    let server = server.kill_and_restart();

    // Messages 7 and 204 had been sent to a client that never acknowledged them.
    let offline = [
        twin.clone(),
        twin,
        offline_item(4),
        offline_item(7),
        offline_item(204),
        offline_item(206),
        offline_item(600),
    ];
    let planned = import(&server, 600, &offline, &["--dry-run"]);
    assert_eq!(import(&server, 600, &offline, &[]), planned);
    assert_eq!(planned["renewed"], 1);
    let again = import(&server, 600, &offline, &[]);
    assert_eq!((&again["imported_before"], &again["counts"]), (&json!(1), &json!({ "accounts": 1 })));

    let server = server.kill_and_restart();
    assert_eq!(
        archived(&server),
        (1..=600).map(|number| format!("text of old-{number}.")).collect::<Vec<_>>()
    );
    let mut juliet = TestClient::bound(&server, address("moving"), "juliet@example.org/a");
    juliet.send("<presence/>");
    let got = juliet.read_until("text of old-600.") + &juliet.sync();
    let mut texts: Vec<_> =
        got.split("text of ").skip(1).map(|part| part.split('.').next().unwrap()).collect();
    texts.sort_unstable();
    assert_eq!(texts, ["old-204", "old-206", "old-4", "old-600", "old-7", "twin", "twin"]);
    assert!(got.contains("id='old-7'"), "{got}");
    assert!(after(&mut juliet, "juliet@example.org", "old-205").contains("<first>old-206</first>"));
}

#[test]
fn offline_message_that_was_fetched_here_is_not_delivered_again() {
    let server = CheckedServer::start(&[]);
    let import = |last, offline: &[String]| {
        let files = [
            ("example%2eorg/accounts/juliet.dat", password(PASSWORD)),
            ("example%2eorg/archive/juliet.list", archive(1..=last)),
            ("example%2eorg/offline/juliet.list", lines(offline.to_vec())),
        ];
        let source = folder_with(&server, &files);
        // The import fails until the server has noticed the end of the last session.
        wait_for("the import", || server.command(&["import", source.to_str().unwrap()]).status.success());
    };
    let fetch = |last: &str| {
        let mut juliet = TestClient::bound(&server, address("moving"), "juliet@example.org/a");
        juliet.send("<presence/>");
        let got = juliet.read_until(&format!("text of {last}.")) + &juliet.sync();
        juliet.send("</stream:stream>");
        juliet.read_until("</stream:stream>");
        let text = |part: &str| part.split('.').next().unwrap().to_owned();
        got.split("text of ").skip(1).map(text).collect::<Vec<_>>()
    };
    let mut offline = vec![item("unarchived", 1, RECEIVED, ""), offline_item(10)];
    import(10, &offline);
    assert_eq!(fetch("old-10"), ["unarchived", "old-10"]);

    offline.push(offline_item(20));
    import(20, &offline);
    assert_eq!(fetch("old-20"), ["old-20"]);

    // The old server has delivered its queue, and its client has not acknowledged message 15.
    import(30, &[offline_item(15), offline_item(30)]);
    assert_eq!(fetch("old-30"), ["old-15", "old-30"]);
    assert_eq!(archived(&server).len(), 30);
}

/// Exports the domain, once it has these numbers of rooms and nodes.
fn exported(server: &CheckedServer, rooms: u64, nodes: u64) -> String {
    let folder = server.folder().join("export");
    wait_for("the directories", || {
        let _ = fs::remove_dir_all(&folder);
        let counts = &run(server, "export", &["example.org", "--folder"], &folder)["counts"];
        counts["rooms"] == rooms && counts["nodes of services"] == nodes
    });
    fs::read_to_string(folder.join("export.xml")).unwrap()
}

#[test]
fn two_runs_give_the_same_as_one() {
    let room =
        |rest: &str| format!(r#"return {{ _data = {{ persistent = true; occupant_id_salt = "s"; {rest} }}"#);
    let card = |name: &str| {
        format!(
            r#"return {{ {{ "{name}"; name = "FN" }}; name = "vCard"; attr = {{ xmlns = "vcard-temp" }} }}"#
        )
    };
    let entry = |key: &str| {
        format!(r#"item({{ name = "a"; attr = {{ xmlns = "urn:k" }}; key = "{key}"; when = 5 }});"#)
    };
    let room_archive = |last| {
        let from = r#"from = "hall@rooms.example.org/Mask"; type = "groupchat""#;
        lines((1..=last).map(|number| item(&format!("said-{number}"), number * 100, from, "")))
    };
    let text = str::to_owned;
    // Each file before and after. An empty one does not exist.
    let files = [
        ("example%2eorg/accounts/juliet.dat", password("before"), text(KEYS)),
        ("example%2eorg/accounts/romeo.dat", KEYS.replace("salt", "disabled = true; salt"), text(KEYS)),
        ("example%2eorg/accounts/tybalt.dat", text(KEYS), KEYS.replace("salt", "disabled = true; salt")),
        ("example%2eorg/accounts/nurse.dat", text(""), text(KEYS)),
        (
            "example%2eorg/roster/juliet.dat",
            text(r#"return { ["a@b"] = {}; ["c@b"] = {} }"#),
            text(r#"return { ["c@b"] = { name = "C" }; ["d@b"] = {} }"#),
        ),
        (
            "example%2eorg/blocklist/juliet.dat",
            text(r#"return { ["a@b"] = 1 }"#),
            text(r#"return { ["c@b"] = 1 }"#),
        ),
        ("example%2eorg/blocklist/romeo.dat", text(r#"return { ["a@b"] = 1 }"#), text("")),
        ("example%2eorg/archive_prefs/romeo.dat", text("return { [false] = false }"), text("")),
        (
            "example%2eorg/cloud_notify/romeo.dat",
            text(r#"return { a = { jid = "p.b"; node = "n" } }"#),
            text(""),
        ),
        ("example%2eorg/vcard/romeo.dat", card("Romeo"), text("")),
        ("example%2eorg/vcard/juliet.dat", card("Capulet"), card("Montague")),
        (
            "example%2eorg/pep/juliet.dat",
            text("return { keys = {}; diary = {} }"),
            text("return { keys = {} }"),
        ),
        ("example%2eorg/pep_keys/juliet.list", entry("1") + &entry("2"), entry("2") + &entry("3")),
        (
            "example%2eorg/group_info/one.dat",
            text("return { name = 'One' }"),
            text("return { name = 'One' }"),
        ),
        (
            "example%2eorg/groups/one.dat",
            text("return { juliet = true; romeo = true }"),
            text("return { juliet = true; nurse = true }"),
        ),
        ("example%2eorg/group_info/two.dat", text("return { name = 'Two' }"), text("")),
        ("example%2eorg/groups/two.dat", text("return { juliet = true; tybalt = true }"), text("")),
        (
            "rooms%2eexample%2eorg/config/hall.dat",
            room(
                r#"subject = "old"; subject_time = 5 }; ["juliet@example.org"] = "owner"; ["a@b"] = "member""#,
            ),
            room(r#"name = "Hall" }; ["juliet@example.org"] = "owner"; ["c@b"] = "outcast""#),
        ),
        ("rooms%2eexample%2eorg/muc_log/hall.list", room_archive(20), room_archive(30)),
        ("rooms%2eexample%2eorg/config/tomb.dat", room("}"), text("")),
        (
            "pubsub%2eexample%2eorg/pubsub_nodes/news.dat",
            text(r#"return { subscribers = { ["a@b"] = true } }"#),
            text(r#"return { subscribers = { ["c@b"] = true } }"#),
        ),
        ("pubsub%2eexample%2eorg/pubsub_news/news.list", entry("1"), entry("2")),
        ("pubsub%2eexample%2eorg/pubsub_nodes/olds.dat", text("return { name = 'olds' }"), text("")),
    ];
    let import = |server: &CheckedServer, is_after: bool| {
        let _ = fs::remove_dir_all(server.folder().join("prosody"));
        let files = files.iter().map(|(name, before, after)| (*name, if is_after { after } else { before }));
        let files: Vec<_> = files.filter(|(_, content)| !content.is_empty()).collect();
        run(server, "import", &[], &folder_with(server, &files))
    };
    let twice = CheckedServer::start(&[]);
    let once = CheckedServer::start(&[]);
    import(&twice, false);
    wait_until_listed(&twice, 9);
    let report = import(&twice, true);
    import(&once, true);
    assert_eq!(exported(&twice, 1, 1), exported(&once, 1, 1));
    assert_eq!(names(&report, "changed", "enabled again"), &json!(["romeo@example.org"]));
    let removed = json!(["olds at pubsub.example.org", "tomb@rooms.example.org", "two@example.org"]);
    assert_eq!(names(&report, "changed", "removed here too"), &removed);
    assert_eq!(import(&twice, true)["renewed"], 0);
}

#[test]
fn used_owners_get_only_their_new_messages() {
    let server = CheckedServer::start(&WEB);
    let source = prosody(&server, 3);
    run(&server, "import", &[], &source);
    wait_until_listed(&server, 5);
    let mut juliet = TestClient::bound(&server, address("moving"), "juliet@example.org/a");
    juliet
        .send(&format!("<presence to='{HALL}/Jule'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    juliet.read_until("<subject");
    let subscribe = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><subscribe node='news' jid='juliet@example.org'/></pubsub>";
    assert!(send_iq(&mut juliet, "pubsub.example.org", "set", subscribe).contains("type='result'"));
    // An operator's change does not count as use. It stays, since the old server has not changed that kind of data.
    server.run_json(&["user", "disable", "romeo@example.org"]);
    let server = server.kill_and_restart();

    prosody(&server, 5);
    fs::remove_file(source.join("rooms%2eexample%2eorg/config/hall.dat")).unwrap();
    let upload =
        |key: &str| format!(r#"item({{ name = "request"; key = "{key}"; with = "romeo@example.org" }});"#);
    for (key, list) in [
        ("firstrandom", upload("firstrandom")),
        ("secondrandom", upload("firstrandom") + &upload("secondrandom")),
    ] {
        let files = [
            ("example%2eorg/roster/romeo.dat", r#"return { ["a@b"] = {} }"#),
            ("upload/uploads.list", &list),
            (&format!("upload/http_file_share/{key}.bin"), "new"),
        ];
        let report = run(&server, "import", &[], &folder_with(&server, &files));
        let used = json!([HALL]);
        assert_eq!((names(&report, "left_out", "used here"), &report["counts"]["files"]), (&used, &json!(1)));
    }
    assert_eq!(archived(&server).len(), 5);
    assert_eq!(server.run_json(&["user", "show", "romeo@example.org"])["contacts"], 1);
    assert!(is_disabled(&server, "romeo"));
    assert!(exchange(&server, &request("GET", "/file_share/secondrandom/a.txt", "", "")).ends_with("new"));

    // The entity refuses too, if the owner is used while the command runs.
    let owner = json!({ "account": "juliet@example.org" });
    let revision = known(&server)
        .into_iter()
        .find(|imported| imported["contents"]["owner"] == owner)
        .unwrap()["revision"]
        .take();
    assert_eq!(send(&server, &json!([owner, clearing(&revision)])), "exists");
}

#[test]
fn used_account_with_other_changes_gets_its_new_files() {
    let server = CheckedServer::start(&WEB);
    run(&server, "import", &[], &prosody(&server, 3));
    let _juliet = TestClient::bound(&server, address("moving"), "juliet@example.org/a");
    let files = [
        ("example%2eorg/roster/juliet.dat", r#"return { ["a@b"] = {} }"#),
        (
            "upload/uploads.list",
            r#"item({ name = "request"; key = "laterrandom"; with = "juliet@example.org" });"#,
        ),
        ("upload/http_file_share/laterrandom.bin", "new"),
    ];
    let report = run(&server, "import", &[], &folder_with(&server, &files));
    assert_eq!(names(&report, "left_out", "used here"), &json!(["juliet@example.org"]));
    assert!(exchange(&server, &request("GET", "/file_share/laterrandom/a.txt", "", "")).ends_with("new"));
}

#[test]
fn import_fails_until_a_connected_account_can_get_its_messages() {
    let server = CheckedServer::start(&[]);
    let source = prosody(&server, 3);
    run(&server, "import", &[], &source);
    let _juliet = TestClient::bound(&server, address("moving"), "juliet@example.org/a");
    prosody(&server, 5);
    let import = ["import", source.to_str().unwrap()];
    let refused = server.command(&import);
    assert!(!refused.status.success());
    assert!(String::from_utf8_lossy(&refused.stderr).contains("stentor session kick"), "{refused:?}");
    assert_eq!(archived(&server).len(), 3);

    server.run_json(&["session", "kick", "juliet@example.org"]);
    run(&server, "import", &[], &source);
    assert_eq!(archived(&server).len(), 5);
}

/// The first batch of an incremental import, which deletes the contacts.
fn clearing(revision: &Value) -> Value {
    let renewal = json!({ "after": revision, "replaced": ["contacts"], "records": [], "delivered": [], "waiting": {},
        "is_removed": false });
    json!({ "source": "broken", "from": 0, "pieces": [{ "blocked": [] }], "is_last": false, "renewal": renewal })
}

#[test]
fn interrupted_second_run_is_repaired() {
    let server = CheckedServer::start(&[]);
    let source = prosody(&server, 3);
    run(&server, "import", &[], &source);
    let juliet = known(&server).remove(0);
    let owner = &juliet["contents"]["owner"];
    assert_eq!(send(&server, &json!([owner, clearing(&json!("outdated"))])), "exists");
    assert_eq!(send(&server, &json!([owner, clearing(&juliet["revision"])])), json!({ "stored": 1 }));
    let server = server.kill_and_restart();
    let contacts = || server.run_json(&["user", "show", "juliet@example.org"])["contacts"].take();
    assert_eq!(contacts(), 0);
    assert_eq!(run(&server, "import", &[], &source)["renewed"], 1);
    assert_eq!((contacts(), archived(&server).len()), (json!(1), 3));
}

#[test]
fn removed_accounts_are_disabled_by_their_source_only() {
    let server = CheckedServer::start(&[]);
    let import = |accounts: &[(&str, &str)]| {
        let _ = fs::remove_dir_all(server.folder().join("prosody"));
        let paths: Vec<_> =
            accounts.iter().map(|(name, _)| format!("example%2eorg/accounts/{name}.dat")).collect();
        let mut files: Vec<_> =
            paths.iter().zip(accounts).map(|(path, (_, text))| (&**path, password(text))).collect();
        files.push(("example%2eorg/archive/juliet.list", archive(1..2)));
        run(&server, "import", &[], &folder_with(&server, &files))
    };
    server.ensure_account("native@example.org");
    import(&[("juliet", "a"), ("romeo", "b"), ("nurse", "c")]);

    // Another source of the same domain removes and changes nobody.
    let other = server.folder().join("other.xml");
    let users = "<user name='paris' password='d'/><user name='nurse' password='e'/>";
    fs::write(
        &other,
        format!("<server-data xmlns='urn:xmpp:pie:0'><host jid='example.org'>{users}</host></server-data>"),
    )
    .unwrap();
    let report = run(&server, "import", &[], &other);
    assert_eq!(names(&report, "left_out", "other sources"), &json!(["nurse@example.org"]));
    assert!(!is_disabled(&server, "romeo"));

    // Juliet's archive has outlived her account.
    let report = import(&[("nurse", "c")]);
    assert_eq!(
        names(&report, "changed", "disabled here"),
        &json!(["juliet@example.org", "romeo@example.org"])
    );
    let disabled = || ["juliet", "romeo", "nurse", "paris", "native"].map(|name| is_disabled(&server, name));
    assert_eq!(disabled(), [true, true, false, false, false]);
    assert_eq!(import(&[("nurse", "c")])["changed"], json!({}));

    // Somebody else has registered her name, and must not get her messages.
    let accounts = [("juliet", "other"), ("romeo", "b"), ("nurse", "c")];
    assert_eq!(names(&import(&accounts), "left_out", "another person"), &json!(["juliet@example.org"]));
    assert_eq!(disabled(), [true, false, false, false, false]);
    server.run_json(&["user", "delete", "juliet@example.org"]);
    import(&accounts);
    assert_eq!(disabled(), [false; 5]);
}

#[test]
fn name_registered_again_inherits_no_archive() {
    let server = CheckedServer::start(&[]);
    let import = |text: &str, numbers| {
        let files = [
            ("example%2eorg/accounts/juliet.dat", password(text)),
            ("example%2eorg/archive/juliet.list", archive(numbers)),
        ];
        run(&server, "import", &[], &folder_with(&server, &files))
    };
    import("first", 1..3);
    // Either change alone is usual: a new password, or an archive that has expired.
    assert_eq!([&import("second", 1..4)["renewed"], &import("second", 100..101)["renewed"]], [1, 1]);
    assert_eq!(
        names(&import("third", 200..201), "changed", "another person"),
        &json!(["juliet@example.org"])
    );
    assert_eq!((is_disabled(&server, "juliet"), archived(&server).len()), (true, 4));
}

#[test]
fn other_domains_are_left_alone() {
    let server = CheckedServer::start(&[]);
    let import = |names: [&str; 2], options: &[&str]| {
        let _ = fs::remove_dir_all(server.folder().join("prosody"));
        run(&server, "import", options, &folder_with(&server, &names.map(|name| (name, KEYS))))
    };
    let juliet = "example%2eorg/accounts/juliet.dat";
    let romeo = "example%2eorg/accounts/romeo.dat";
    import([juliet, "example%2enet/accounts/paris.dat"], &[]);
    assert_eq!(import([juliet, romeo], &[])["changed"], json!({}));
    let report = import([juliet, "example%2enet/accounts/friar.dat"], &["--skip", "Example.NET"]);
    assert_eq!(names(&report, "changed", "disabled here"), &json!(["romeo@example.org"]));
    assert!(server.run_json(&["user", "show", "paris@example.net"])["disabled"].is_null());
}

#[test]
fn archive_is_imported_once_the_domain_enables_it() {
    let server = CheckedServer::start(&[]);
    let file = server.folder().join("stentor.toml");
    let source = prosody(&server, 300);
    let settings = fs::read_to_string(&file).unwrap();
    fs::write(&file, settings.replacen("\n[[host]]\n", "\n[[host]]\narchive = false\n", 1)).unwrap();
    let server = server.kill_and_restart();
    assert!(names(&run(&server, "import", &[], &source), "left_out", "has no archive").is_array());
    fs::write(&file, settings).unwrap();
    let server = server.kill_and_restart();
    run(&server, "import", &[], &source);
    assert_eq!(archived(&server).len(), 300);
}

#[test]
fn emptied_directory_account_is_reported() {
    let server = CheckedServer::start(&[]);
    let roster = "example%2eorg/roster/romeo.dat";
    let source = folder_with(
        &server,
        &[("example%2eorg/accounts/juliet.dat", KEYS), (roster, r#"return { ["a@b"] = {} }"#)],
    );
    run(&server, "import", &[], &source);
    fs::remove_file(source.join(roster)).unwrap();
    let report = run(&server, "import", &[], &source);
    assert_eq!(names(&report, "changed", "no other data for it"), &json!(["romeo@example.org"]));
}

#[test]
fn removed_accounts_are_found_when_sources_are_added() {
    let server = CheckedServer::start(&[]);
    let path = |name: &str| format!("example%2eorg/accounts/{name}.dat");
    let paths = ["juliet", "romeo", "nurse", "paris"].map(path);
    let source = folder_with(&server, &paths.each_ref().map(|path| (path.as_str(), KEYS)));
    let groups = server.folder().join("groups.txt");
    fs::write(&groups, "[Family]\njuliet@example.org\n").unwrap();
    run(&server, "import", &[], &source);

    fs::remove_file(source.join(path("romeo"))).unwrap();
    run(&server, "import", &[source.to_str().unwrap()], &groups);
    assert!(is_disabled(&server, "romeo"));

    // Another server's data may be among the sources now, so the account is only reported.
    fs::remove_file(source.join(path("nurse"))).unwrap();
    let other = server.folder().join("other.xml");
    let host = "<host jid='example.org'><user name='friar' password='d'/></host>";
    fs::write(&other, format!("<server-data xmlns='urn:xmpp:pie:0'>{host}</server-data>")).unwrap();
    let report = run(&server, "import", &[source.to_str().unwrap()], &other);
    assert!(names(&report, "left_out", "other sources").to_string().contains("nurse@"), "{report}");
}

#[test]
fn room_with_a_post_outlasts_its_source() {
    let server = CheckedServer::start(&[]);
    let source = prosody(&server, 3);
    run(&server, "import", &[], &source);
    wait_until_listed(&server, 5);
    server.run_json(&["room", "post", HALL, "Herald", "written here"]);
    fs::remove_file(source.join("rooms%2eexample%2eorg/config/hall.dat")).unwrap();
    assert_eq!(names(&run(&server, "import", &[], &source), "left_out", "used here"), &json!([HALL]));
    assert!(server.run_json(&["room", "history", HALL]).to_string().contains("written here"));
}

#[test]
fn offline_message_that_the_old_server_has_delivered_is_not_unread() {
    let server = CheckedServer::start(&[]);
    let import = |offline: &[usize]| {
        let files = [
            ("example%2eorg/accounts/juliet.dat", password(PASSWORD)),
            ("example%2eorg/archive/juliet.list", archive(1..=300)),
            ("example%2eorg/offline/juliet.list", lines(offline.iter().copied().map(offline_item))),
        ];
        run(&server, "import", &[], &folder_with(&server, &files));
    };
    let unread = || server.run_json(&["chat", "list", "juliet@example.org"])[0]["unread"].clone();
    import(&Vec::from_iter(11..=300));
    assert_eq!(unread(), 290);
    import(&[300]);
    wait_for("the read messages", || unread() == 1);
}
