//! Erasures, exports and bans find imported data. `cluster-tests/migration/markers.py` checks that with real servers.

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

use super::*;
use crate::leavers::run as command;

const SALT: &str = "a salt";

/// A message in the hall, as Prosody stores it for a semi-anonymous room.
fn said(key: &str, second: usize, name: &str) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(format!("{name}@example.org").as_bytes()).unwrap();
    mac.update(SALT.as_bytes());
    let id = STANDARD.encode(mac.finalize().into_bytes());
    let element =
        format!(r#"{{ name = "occupant-id"; attr = {{ xmlns = "urn:xmpp:occupant-id:0"; id = "{id}" }} }};"#);
    item(key, second, &format!(r#"from = "{HALL}/{name}-nick"; type = "groupchat""#), &element)
}

/// Ann and Bob have accounts. Bob, and the former users Kim, Lee and Max, are in no list of a room. Bob has set the
/// subject, and his message in the hall is followed by several pages of Ann's.
fn source(server: &CheckedServer) -> PathBuf {
    let account = format!("return {{ password = {PASSWORD:?} }}");
    let chat = |key: &str, from: &str| item(key, 1, &format!(r#"from = "{from}/a"; type = "chat""#), "");
    let mut hall = said("bob-room", 1, "bob") + &said("max-room", 2, "max");
    hall.extend((3..450).map(|second| said(&format!("ann-{second}"), second, "ann")));
    let subject = format!(r#"subject = "text of bob-subject."; subject_from = "{HALL}/bob-nick""#);
    let waiting = [
        ("bob-offline", "bob@example.org"),
        ("lee-offline", "lee@example.org"),
        ("spam", "pills@spam.example"),
    ];
    let invite = r#"{ { name = "invite"; attr = { from = "bob@example.org/a" } }; name = "x";
        attr = { xmlns = "http://jabber.org/protocol/muc#user" } };"#;
    let invitation = item("bob-invitation", 1, &format!(r#"from = "{HALL}""#), invite);
    let files = [
        ("example%2eorg/accounts/ann.dat", account.clone()),
        ("example%2eorg/accounts/bob.dat", account),
        ("example%2eorg/archive/ann.list", chat("kim-chat", "kim@example.org")),
        ("example%2eorg/offline/ann.list", waiting.map(|(key, from)| chat(key, from)).concat() + &invitation),
        (
            "rooms%2eexample%2eorg/config/hall.dat",
            format!("return {{ _data = {{ persistent = true; occupant_id_salt = {SALT:?}; {subject} }} }}"),
        ),
        ("rooms%2eexample%2eorg/muc_log/hall.list", hall),
    ];
    folder_with(server, &files)
}

fn import(server: &CheckedServer) {
    run(server, "import", &[], &source(server));
    wait_for("the directory", || command(server, "room list").to_string().contains(HALL));
}

/// The texts of the source that the store has, without most of Ann's.
fn stored(server: &CheckedServer) -> Vec<&'static str> {
    let path = server.folder().join("searched");
    server.run_json(&["backup", path.to_str().unwrap()]);
    let backup = fs::read_to_string(&path).unwrap();
    fs::remove_file(path).unwrap();
    let keys = [
        "ann-3",
        "bob-room",
        "bob-subject",
        "bob-offline",
        "bob-invitation",
        "kim-chat",
        "lee-offline",
        "max-room",
        "spam",
    ];
    keys.into_iter().filter(|key| backup.contains(&format!("text of {key}."))).collect()
}

#[track_caller]
fn assert_removes(server: &CheckedServer, command_line: &str, removed: &[&str]) {
    let mut expected = stored(server);
    assert!(removed.iter().all(|key| expected.contains(key)), "{command_line}: {expected:?}");
    expected.retain(|key| !removed.contains(key));
    command(server, command_line);
    assert_eq!(stored(server), expected, "{command_line}");
}

fn check_export_and_erasure(server: CheckedServer) {
    import(&server);
    let export = exported(&server, "bob@example.org");
    assert!(export.contains("text of bob-room.") && !export.contains("text of ann-"), "{export}");
    assert_removes(
        &server,
        "user delete bob@ --everywhere",
        &["bob-room", "bob-subject", "bob-offline", "bob-invitation"],
    );
    assert_removes(&server, "user delete kim@ --everywhere", &["kim-chat"]);
    assert_removes(&server, "user delete lee@ --everywhere", &["lee-offline"]);
    assert_removes(&server, "user delete max@ --everywhere", &["max-room"]);
    crate::domains::assert_fails(&server, "user delete nobody@example.org --everywhere", "no account");
    stop(server);
}

#[test]
fn export_and_erasure_find_imported_messages() {
    check_export_and_erasure(CheckedServer::start(&[]));
}

#[test]
fn export_and_erasure_find_the_messages_of_an_earlier_import() {
    check_export_and_erasure(start_at_level_7());
}

#[test]
fn erasure_finds_the_imported_history_of_a_room_without_an_archive() {
    let server = CheckedServer::start(&[]);
    let settings = format!("persistent = true; archiving = false; occupant_id_salt = {SALT:?}");
    let files = [
        ("example%2eorg/accounts/bob.dat", KEYS.to_owned()),
        ("rooms%2eexample%2eorg/config/hall.dat", format!("return {{ _data = {{ {settings} }} }}")),
        ("rooms%2eexample%2eorg/muc_log/hall.list", said("bob-room", 1, "bob") + &said("ann-3", 3, "ann")),
    ];
    run(&server, "import", &[], &folder_with(&server, &files));
    wait_for("the directory", || command(&server, "room list").to_string().contains(HALL));
    assert_removes(&server, "user delete bob@ --everywhere", &["bob-room"]);
    stop(server);
}

#[test]
fn ban_finds_imported_messages() {
    let server = CheckedServer::start(&[]);
    import(&server);
    assert_removes(&server, "user ban pills@spam.example", &["spam"]);
    assert_removes(&server, "user ban bob@", &["bob-room", "bob-offline", "bob-invitation"]);
    assert_removes(&server, "user ban max@", &["max-room"]);
    stop(server);
}

#[test]
fn bans_of_a_domain_and_of_a_list_find_imported_messages() {
    let server = CheckedServer::start(&[]);
    import(&server);
    assert_removes(&server, "user ban spam.example", &["spam"]);
    let list = "bob@ a@far.example b@far.example c@far.example d@far.example";
    assert_removes(&server, &format!("user ban-many {list}"), &["bob-room", "bob-offline", "bob-invitation"]);
    stop(server);
}

#[test]
fn export_of_a_new_account_lacks_the_anonymous_messages_of_a_former_user() {
    let server = CheckedServer::start(&[]);
    import(&server);
    server.ensure_account("max@example.org");
    assert!(!exported(&server, "max@example.org").contains("text of max-room."));
    stop(server);
}
