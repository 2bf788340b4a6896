//! A person's export, in the console, on the account page and by command.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Cursor, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use serde_json::{Value, json};
use stentor_testkit::checked::{PASSWORD, address, wait_for, web};
use stentor_testkit::client::TestClient;
use zip::ZipArchive;

use crate::account::{AccountBrowser, ON};
use crate::console_client::{CONSOLE_TIMEOUT, ConsoleFixture, JULIET};
use crate::domains::assert_succeeds;

const ROMEO: &str = "romeo@example.org";
const TYBALT: &str = "tybalt@example.org";

/// The files of the archive that a request downloads, by their paths.
pub(crate) fn download_archive(
    address: SocketAddr,
    request: &str,
    cookie: &str,
    form: &str,
) -> BTreeMap<String, String> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(CONSOLE_TIMEOUT)).unwrap();
    let head = format!(
        "{request} HTTP/1.1\r\nConnection: close\r\nHost: example.org\r\nCookie: {cookie}\r\nContent-Length: {}",
        form.len()
    );
    stream.write_all(format!("{head}\r\n\r\n{form}").as_bytes()).unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).unwrap();
    let body = response.split_off(response.windows(4).position(|end| end == b"\r\n\r\n").unwrap() + 4);
    let head = String::from_utf8(response).unwrap();
    assert!(head.contains("attachment; filename=\"account.zip\""), "{head}");
    let mut archive = ZipArchive::new(Cursor::new(dechunked(&body))).unwrap();
    let mut files = BTreeMap::new();
    for index in 0..archive.len() {
        let mut file = archive.by_index(index).unwrap();
        let mut text = String::new();
        file.read_to_string(&mut text).unwrap();
        files.insert(file.enclosed_name().unwrap().display().to_string(), text);
    }
    files
}

/// The content of a body with the transfer coding `chunked` (RFC 9112 7.1). Panics if its last chunk is missing.
fn dechunked(mut body: &[u8]) -> Vec<u8> {
    let mut content = Vec::new();
    loop {
        let end = body.windows(2).position(|pair| pair == b"\r\n").unwrap();
        let size = usize::from_str_radix(str::from_utf8(&body[..end]).unwrap(), 16).unwrap();
        if size == 0 {
            return content;
        }
        let (chunk, rest) = body[end + 2..].split_at(size);
        content.extend_from_slice(chunk);
        body = &rest[2..];
    }
}

fn report(console: &ConsoleFixture, reporter: &str, reported: &str, comment: &str) {
    let request = format!(
        "<iq type='set' id='1'><block xmlns='urn:xmpp:blocking'><item jid='{reported}'><report \
         xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'><text>{comment}</text></report></item></block></iq>"
    );
    console.server.run_json(&["stanza", "send", reporter, &request]);
    wait_for("the report", || console.server.run_json(&["report", "list"]).to_string().contains(comment));
}

#[test]
fn each_export_has_memberships_reports_and_files_and_can_be_imported() {
    let console = ConsoleFixture::with(ON);
    let server = &console.server;
    for jid in [ROMEO, TYBALT] {
        server.ensure_account(jid);
    }
    for command in [
        format!("group create choir@example.org {JULIET} {ROMEO} --name Choir"),
        format!("room create chess@rooms.example.org --owner {ROMEO}"),
        format!("room affiliate chess@rooms.example.org {JULIET} admin"),
        format!("room create duel@rooms.example.org --owner {ROMEO}"),
        format!("room affiliate duel@rooms.example.org {JULIET} outcast"),
        format!("admin add {JULIET} --role read"),
    ] {
        assert_succeeds(server, &command);
    }
    report(&console, JULIET, "pills@spam.example", "by-juliet");
    report(&console, TYBALT, JULIET, "by-tybalt");
    report(&console, TYBALT, ROMEO, "about-romeo");
    // It is larger than one part of a transfer.
    let content = "0123456789".repeat(60_000);
    let mut juliet = TestClient::bound(server, address("export"), &format!("{JULIET}/a"));
    let (upload, download) = web::slot(&mut juliet, "my cv.txt", content.len());
    assert_eq!(web::status(&web::exchange(server, &web::put(&upload, &content))), "201");
    juliet.reset();
    let path = format!("files/{}-my cv.txt", download.split('/').nth(2).unwrap());

    let browser = AccountBrowser::log_in(&console, "juliet", PASSWORD).unwrap();
    wait_for("the account knows its rooms and contacts", || {
        let details = &browser.export("")["details.json"];
        ["chess@", "duel@", ROMEO].iter().all(|part| details.contains(part))
    });
    let own = browser.export("");
    let link = format!("GET /console/export/user.export?jid={JULIET}");
    let by_console = download_archive(console.address, &link, &console.log_in_by_link("").cookie, "");
    assert_eq!(server.run_json(&["audit"])[0]["operation"], "user.export");
    let folder = server.folder().join("exported");
    server.run_json(&["export", JULIET, "--folder", folder.to_str().unwrap()]);
    let read = |name: &str| (name.to_owned(), fs::read_to_string(folder.join(name)).unwrap());
    let by_command = BTreeMap::from(["details.json", "export.xml", &path].map(read));

    for export in [&own, &by_console, &by_command] {
        assert!(export.len() == 3 && export[&path] == content, "{:?}", export.keys());
        let text = &export["details.json"];
        let details: Value = serde_json::from_str(text).unwrap();
        let column = |section: &str, key: &str| -> Value {
            details[section].as_array().unwrap().iter().map(|entry| entry[key].clone()).collect()
        };
        assert_eq!(column("groups", "name"), json!(["Choir"]), "{text}");
        assert_eq!(column("contacts", "jid"), json!([ROMEO]), "{text}");
        assert_eq!(column("roles", "role"), json!(["read"]), "{text}");
        assert_eq!(column("files", "path"), json!([path]), "{text}");
        assert_eq!(column("reports_by_person", "comment"), json!(["by-juliet"]), "{text}");
        assert_eq!(column("reports_about_person", "reason"), json!(["abuse"]), "{text}");
        for (room, affiliation) in
            [("chess@rooms.example.org", "admin"), ("duel@rooms.example.org", "outcast")]
        {
            let mut rooms = details["rooms"].as_array().unwrap().iter();
            assert!(
                rooms.any(|entry| entry["room"] == room && entry["affiliation"] == affiliation),
                "{text}"
            );
        }
        assert!(
            export.values().all(|file| !file.contains("tybalt") && !file.contains("about-romeo")),
            "{text}"
        );
    }
    assert!(!own["export.xml"].contains("scram") && by_command["export.xml"].contains("scram"));
    assert_succeeds(server, &format!("admin remove {JULIET}"));
    assert_succeeds(server, &format!("user trash {JULIET}"));
    let deleted = download_archive(console.address, &link, &console.log_in_by_link("").cookie, "");
    assert!(deleted[&path] == content && deleted["details.json"].contains("chess@"));

    let other = ConsoleFixture::from_server(stentor_testkit::checked::CheckedServer::start(&[
        ("STENTOR__ADMIN__LISTEN", "['127.0.0.1:0']"),
        ("STENTOR__WEB__LISTEN", "['127.0.0.1:0']"),
        ("STENTOR__WEB__PROXIES", "['127.0.0.1']"),
    ]));
    let unpacked = other.server.folder().join("unpacked");
    fs::create_dir_all(unpacked.join("files")).unwrap();
    for (name, text) in &own {
        fs::write(unpacked.join(name), text).unwrap();
    }
    other.server.run_json(&["import", unpacked.to_str().unwrap()]);
    assert!(web::is_served(&other.server, &download));
    other.stop(&[]);
    console.stop(&[]);
}
