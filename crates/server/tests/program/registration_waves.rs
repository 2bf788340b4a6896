//! A moderator finds a wave of registrations by its time, and passes it to another operation.

use std::fs;

use serde_json::json;
use stentor_admin::AdminContext;
use stentor_admin::inputs::TimeInput;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::values;

use crate::console_client::{ConsoleFixture, encoded};

const BOTS: [&str; 2] = ["bot1@example.net", "bot2@example.net"];

fn register(server: &CheckedServer, jid: &str) {
    let (name, domain) = jid.split_once('@').unwrap();
    let (mut client, _) = TestClient::starttls(server, address(jid), domain);
    client.send(&format!(
        "<iq type='set' id='reg'><query xmlns='jabber:iq:register'><username>{name}</username>\
         <password>{PASSWORD}</password></query></iq>"
    ));
    assert!(client.read_until(">").contains("type='result'"));
}

#[test]
fn wave_is_selected_without_older_newer_and_imported_accounts() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let login = console.log_in_by_link("");
    let since = TimeInput(AdminContext::now()).to_string();
    for bot in BOTS {
        register(server, bot);
    }
    let export = server.folder().join("old.xml");
    let host = "<host jid='example.net'><user name='veteran' password='a long password'/></host>";
    fs::write(&export, format!("<server-data xmlns='urn:xmpp:pie:0'>{host}</server-data>")).unwrap();
    server.run_json(&["import", export.to_str().unwrap()]);
    let before = TimeInput(AdminContext::now()).to_string();
    server.ensure_account("later@example.net");
    assert_eq!(values(server.http.unwrap())["stentor_registrations_total"], 2.0);

    let period = ["--created-since", &since, "--created-before", &before];
    assert_eq!(server.run_json(&[&["user", "select"], &period[..]].concat())["accounts"], json!(BOTS));
    let listed = server.run_json(&[&["user", "list"], &period[..]].concat());
    assert_eq!(listed.as_array().unwrap().iter().map(|user| &user["jid"]).collect::<Vec<_>>(), BOTS);
    assert!(listed[0]["created"].is_string());
    assert_eq!(server.run_json(&["user", "show", BOTS[0]])["created"], listed[0]["created"]);
    assert!(server.run_json(&["user", "show", "veteran@example.net"])["created"].is_null());
    let swapped = server.command(&["user", "select", "--created-since", "1h", "--created-before", "2h"]);
    assert!(String::from_utf8_lossy(&swapped.stderr).contains("swap the two times"));

    let [since, before] = [since, before].map(|time| encoded(&time));
    for page in [
        format!("accounts?since={since}&before={before}"),
        format!("do/user.disable-many?_chosen=yes&_all=yes&_since={since}&_before={before}"),
    ] {
        let body = console.get(&login, &page).body;
        assert!(BOTS.iter().all(|bot| body.contains(bot)), "{page}: {body}");
        assert!(!["veteran@", "later@"].iter().any(|other| body.contains(other)), "{page}: {body}");
    }
    assert!(console.get(&login, "accounts?since=2").body.contains("Write an age such as"));
    console.stop(&[]);
}
