//! `stentor user mute`: the list, the person's notice, backends and a restore.

use serde_json::{Value, json};
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::TestClient;

use crate::domains::{assert_fails, stop};
use crate::leavers::{complete, create_accounts, run};
use crate::revocations::go_back;

const ROOM: &str = "club@rooms.example.org";

/// The usernames in the list of mutes. That of a mute in a room ends with `#`.
fn listed(server: &CheckedServer) -> Vec<String> {
    let name = |mute: &Value| {
        let username = mute["jid"].as_str().unwrap().split('@').next().unwrap();
        format!("{username}{}", if mute["room"].is_null() { "" } else { "#" })
    };
    run(server, "user muted").as_array().unwrap().iter().map(name).collect()
}

fn start() -> CheckedServer {
    let server = CheckedServer::start(&[]);
    create_accounts(&server, &["ann", "eva", "tom"]);
    run(&server, &format!("room create {ROOM} --owner ann@"));
    server
}

#[test]
fn mute_is_told_listed_replaced_and_lifted() {
    let server = start();
    let mute = run(&server, "user mute tom@ 1d --reason Insults");
    let end = mute["until"].as_str().unwrap().replace('T', " ").replace('Z', " UTC");
    let mut tom = TestClient::bound(&server, address("mutes"), "tom@example.org/a");
    tom.send("<presence/>");
    tom.read_until(&format!("<body>You are muted until {end}. Reason: Insults</body>"));
    assert_eq!(run(&server, "user show tom@")["muted"], mute);
    assert_fails(&server, &complete("message send tom@ ann@ Hello"), "You are muted until");
    run(&server, "profile change tom@ --name Thomas");
    let folder = server.folder().join("exported");
    run(&server, &format!("export tom@ --folder {}", folder.display()));
    let details = std::fs::read(folder.join("details.json")).unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&details).unwrap()["mutes"], json!([mute]));

    let in_room = run(&server, &format!("user mute pest@far.example 2d --room {ROOM}"));
    assert_eq!(run(&server, &format!("room show {ROOM}"))["muted"], json!([in_room]));
    assert_eq!(listed(&server), ["tom", "pest#"]);
    run(&server, "user mute tom@ 365d");
    run(&server, "user mute eva@ 5s");
    wait_for("the end of the mute", || listed(&server) == ["pest#", "tom"]);
    run(&server, "message send eva@ ann@ Hello");

    for (command, error) in [
        ("user mute nobody@ 1h", "there is no account"),
        (&format!("user mute nobody@ 1h --room {ROOM}"), "there is no account"),
        ("user mute tom@ 1h --room none@rooms.example.org", "there is no room"),
        ("user mute pest@far.example 1h", "only be muted in a room"),
        ("user mute tom@ 2020-01-01", "must be in the future"),
        ("user mute tom@ 366d", "at most 365 days"),
        ("user unmute pest@far.example", "only be muted in a room"),
        (&format!("user unmute tom@ --room {ROOM}"), "is not muted in the room"),
    ] {
        assert_fails(&server, &complete(command), error);
    }
    run(&server, "user unmute tom@");
    tom.read_until("Your mute is lifted.");
    run(&server, "message send tom@ ann@ Hello");
    run(&server, &format!("room delete {ROOM}"));
    assert_eq!(listed(&server), [""; 0]);
    assert!(run(&server, "audit --operation user.mute --about tom@").to_string().contains("until 2"));
    drop(tom);
    stop(server);
}

#[test]
fn restore_keeps_the_mutes_that_still_last() {
    let server = start();
    run(&server, "user mute ann@ 9d");
    run(&server, "backup yesterday");
    for command in [
        "user mute ann@ 1h",
        "user mute eva@ 1d",
        "user unmute eva@",
        "user mute tom@ 1d --reason Insults",
        &format!("user mute eva@ 2d --room {ROOM}"),
        &format!("user mute pest@far.example 3d --room {ROOM}"),
    ] {
        run(&server, command);
    }
    let (server, kept) = go_back(server, "yesterday");
    assert_eq!(kept.to_string().matches("stays muted").count(), 3, "{kept}");
    assert_eq!(listed(&server), ["tom", "eva#", "pest#", "ann"]);
    assert_fails(&server, &complete("message send tom@ ann@ Hello"), "Reason: Insults");
    stop(server);
}
