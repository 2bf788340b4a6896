//! The rights that an import has for a name without an account: they return with the person, and end with anybody else.

use stentor_testkit::certificates::write_private;
use stentor_testkit::mock_service::MockService;

use super::ejabberd::{HALL_KEY, dump};
use super::*;
use crate::leavers::run as command;
use crate::providers;

const KIM: &str = "kim@example.org";

/// Ann, and the other `accounts`. Kim owns the hall and the node `news`, has written in both, is Ann's contact, and may
/// read her diary. `member` is another member of the hall, and one of her contacts.
fn source(server: &CheckedServer, accounts: &[&str], member: &str) -> PathBuf {
    let author = r#"{ { name = "item"; attr = { jid = "kim@example.org/a" } }; name = "x";
        attr = { xmlns = "http://jabber.org/protocol/muc#user" } };"#;
    let people = |kim: &str, other: &str| format!("['{KIM}'] = {kim}; ['{member}@example.net'] = {other}");
    let node = |affiliation: &str| format!("{{ affiliations = {{ ['{KIM}'] = '{affiliation}' }} }}");
    let contact = "{ subscription = 'both' }";
    let mut files = vec![
        ("example%2eorg/roster/ann.dat", format!("return {{ {} }}", people(contact, contact))),
        ("example%2eorg/pep/ann.dat", format!("return {{ diary = {} }}", node("member"))),
        (
            "rooms%2eexample%2eorg/config/hall.dat",
            format!("return {{ _data = {{ persistent = true }}; {} }}", people("'owner'", "'member'")),
        ),
        (
            "rooms%2eexample%2eorg/muc_log/hall.list",
            item("said", 1, &format!(r#"from = "{HALL}/Kim"; type = "groupchat""#), author),
        ),
        ("pubsub%2eexample%2eorg/pubsub_nodes/news.dat", format!("return {}", node("owner"))),
        (
            "pubsub%2eexample%2eorg/pubsub_news.list",
            item("published", 1, r#"xmlns = "urn:example""#, &format!(r#"with = "{KIM}";"#)),
        ),
    ];
    let paths: Vec<_> =
        ["ann"].iter().chain(accounts).map(|name| format!("example%2eorg/accounts/{name}.dat")).collect();
    files.extend(paths.iter().map(|path| (&**path, format!("return {{ password = {PASSWORD:?} }}"))));
    folder_with(server, &files)
}

fn entry_of_kim(list: &Value) -> Value {
    list.as_array().unwrap().iter().find(|entry| entry["jid"] == KIM).cloned().unwrap_or_default()
}

fn affiliation(server: &CheckedServer) -> Value {
    entry_of_kim(&server.run_json(&["room", "show", HALL])["people"])["affiliation"].clone()
}

fn may_read_diary(server: &CheckedServer) -> bool {
    let export = exported(server, "ann@example.org");
    export.split('<').any(|tag| tag.starts_with("affiliation ") && tag.contains(KIM))
}

/// Whether Kim has each right of the source: at the room, the node, Ann's presence and her diary.
fn rights(server: &CheckedServer) -> [bool; 4] {
    [
        affiliation(server) == "owner",
        command(server, "node show news")["owners"] == json!([KIM]),
        entry_of_kim(&command(server, "contact list ann@"))["subscription"] != "none",
        may_read_diary(server),
    ]
}

/// Whether Kim's export has the message and the item of the source.
fn authorship(server: &CheckedServer) -> [bool; 2] {
    let export = exported(server, KIM);
    ["text of said.", "text of published."].map(|text| export.contains(text))
}

#[track_caller]
fn assert_inherits_nothing(server: &CheckedServer) {
    wait_for("the rights end", || rights(server) == [false; 4]);
    assert_eq!(authorship(server), [false; 2]);
    assert!(command(server, "node items news").to_string().contains("text of published."));
}

#[test]
fn new_holder_of_a_name_inherits_nothing_in_any_run() {
    let server = CheckedServer::start(&[]);
    run(&server, "import", &[], &source(&server, &[], "romeo"));
    assert_eq!(rights(&server), [true; 4]);
    let server = server.kill_and_restart();
    server.ensure_account(KIM);
    assert_inherits_nothing(&server);

    let report = run(&server, "import", &[], &source(&server, &[], "tybalt"));
    assert!(report["left_out"].to_string().contains("somebody else has the name"), "{report}");
    assert!(command(&server, "contact list ann@").to_string().contains("tybalt@"));
    assert_inherits_nothing(&server);
    stop(server);
}

#[test]
fn account_from_before_the_import_inherits_nothing() {
    let server = CheckedServer::start(&[]);
    server.ensure_account(KIM);
    let report = run(&server, "import", &[], &source(&server, &[], "romeo"));
    assert_eq!(report["rooms_without_owner"], json!([HALL]));
    assert_inherits_nothing(&server);
    stop(server);
}

#[test]
fn affiliation_that_was_set_here_waits_for_the_new_holder() {
    let server = CheckedServer::start(&[]);
    run(&server, "import", &[], &source(&server, &[], "romeo"));
    command(&server, &format!("room affiliate {HALL} ann@ owner"));
    command(&server, &format!("room affiliate {HALL} kim@ member"));
    server.ensure_account(KIM);
    assert_inherits_nothing(&server);
    assert_eq!(affiliation(&server), "member");
    stop(server);
}

#[test]
fn later_run_returns_the_rights_and_the_authorship() {
    let server = CheckedServer::start(&[]);
    run(&server, "import", &[], &source(&server, &[], "romeo"));
    let report = run(&server, "import", &[], &source(&server, &["kim"], "romeo"));
    assert!(report["rooms_without_owner"].is_null(), "{report}");
    assert_eq!((rights(&server), authorship(&server)), ([true; 4], [true; 2]));
    stop(server);
}

/// Gives the domain a provider that admits everybody.
fn add_provider(server: &CheckedServer) -> MockService {
    let service = MockService::start();
    service.respond_always(200, r#"{"allow":true}"#);
    write_private(&server.folder().join("secret"), &"s".repeat(32));
    let login = format!(
        "[host.login]\nprovider = 'http'\nhttp.url = '{}'\nhttp.secret_file = 'secret'\n",
        service.url
    );
    // Client certificates would bypass the provider.
    let certificates = "client_authorities = \"clients.crt\"\nclient_crls = [\"clients.crl\"]\n";
    change_file(server, |text| text.replace(certificates, &login));
    assert_succeeds(server, "reload");
    service
}

#[test]
fn login_provider_returns_the_rights_and_the_authorship() {
    let server = CheckedServer::start(&[]);
    run(&server, "import", &[], &source(&server, &[], "romeo"));
    let _service = add_provider(&server);
    providers::online(&server, KIM, PASSWORD).sync();
    assert_eq!((rights(&server), authorship(&server)), ([true; 4], [true; 2]));
    stop(server);
}

#[test]
fn reserved_name_that_an_operator_gives_to_a_providers_user_inherits_nothing() {
    let server = CheckedServer::start(&[]);
    folder_with(&server, &[("example%2eorg/tombstones.dat", "return { kim = 1 }")]);
    run(&server, "import", &[], &source(&server, &[], "romeo"));
    let _service = add_provider(&server);
    command(&server, "user create kim@ --no-password");
    assert_inherits_nothing(&server);
    stop(server);
}

#[test]
fn subscription_to_a_room_returns_with_the_account() {
    let server = CheckedServer::start(&[]);
    let kim = r#"{{<<"kim">>,<<"example.org">>,<<>>},<<"Kimmy">>,[<<"urn:xmpp:mucsub:nodes:messages">>]}"#;
    let room = format!("{{muc_room,{HALL_KEY},[{{persistent,true}},{{subscribers,[{kim}]}}]}}.");
    run(&server, "import", &[], &dump(&server, &room));
    let is_subscribed = || server.run_json(&["room", "subscribers", HALL]).to_string().contains("Kimmy");
    wait_for("the room learns that there is no account", || !is_subscribed());
    let account = format!(r#"{{passwd,{{<<"kim">>,<<"example.org">>}},<<"{PASSWORD}">>}}."#);
    run(&server, "import", &[], &dump(&server, &(room + &account)));
    wait_for("the subscription", is_subscribed);
    stop(server);
}

#[test]
fn end_of_an_upgrade_finds_the_former_users_of_an_earlier_import() {
    let server = start_at_level_7();
    run(&server, "import", &[], &source(&server, &[], "romeo"));
    wait_for("the directories", || {
        command(&server, "room list").to_string().contains(HALL)
            && run(
                &server,
                "export",
                &["example.org", "--folder"],
                &tempfile::tempdir().unwrap().path().join("all"),
            )["counts"]["nodes of services"]
                .is_u64()
    });
    command(&server, "cluster upgrade finish");
    assert_eq!(rights(&server), [true; 4]);
    server.ensure_account(KIM);
    assert_inherits_nothing(&server);
    stop(server);
}

#[test]
fn report_names_each_room_without_an_owner() {
    let server = CheckedServer::start(&[]);
    let room = |people: &str| format!("return {{ _data = {{ persistent = true }}; {people} }}");
    let mut rooms = vec![
        ("ann".to_owned(), room("['ann@example.org'] = 'owner'; ['kim@example.org'] = 'owner'")),
        ("remote".to_owned(), room("['paris@elsewhere.example'] = 'owner'")),
        ("nobody".to_owned(), room("['ann@example.org'] = 'admin'")),
    ];
    rooms.extend((0..12).map(|number| (format!("kim{number}"), room("['kim@example.org'] = 'owner'"))));
    for (name, content) in &rooms {
        folder_with(&server, &[(&*format!("rooms%2eexample%2eorg/config/{name}.dat"), content)]);
    }
    let source = folder_with(&server, &[("example%2eorg/accounts/ann.dat", KEYS)]);
    server.allow_loaded("the catalog");
    for arguments in [&["--dry-run"][..], &[], &[]] {
        let output = server.command(&[&["import", source.to_str().unwrap()], arguments].concat());
        let report = String::from_utf8(output.stdout).unwrap();
        for (number, (name, _)) in rooms.iter().enumerate() {
            assert_eq!(report.contains(&format!(" {name}@rooms.")), number >= 2, "{name}: {report}");
        }
    }
    // A former user is no second owner.
    wait_for("Ann knows her room", || {
        command(&server, "user owned-rooms ann@")["rooms"] == json!(["ann@rooms.example.org"])
    });
    stop(server);
}

#[test]
fn imported_right_at_a_personal_node_ends_with_an_account_that_is_deleted_here() {
    let server = CheckedServer::start(&[]);
    run(&server, "import", &[], &source(&server, &["kim"], "romeo"));
    command(&server, "user delete kim@");
    let mut ann = TestClient::bound(&server, address("moving"), "ann@example.org/a");
    let items = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='diary'/></pubsub>";
    send_iq(&mut ann, "ann@example.org", "get", items);
    wait_for("the right ends", || !may_read_diary(&server));
    drop(ann);
    stop(server);
}
