//! S003: XML from the store is read as strictly as XML from a socket.

use std::fmt::Write as _;

use sha2::{Digest, Sha256};

use stentor_testkit::checked::{CanaryClient, CheckedServer, address};
use stentor_testkit::client::TestClient;

/// Replacements for the bodies of messages in an export.
const HOSTILE: &[&str] = &[
    "<!DOCTYPE a [<!ENTITY e 'laugh'>]><body>&e;&e;</body>",
    "<body>&laugh;</body>",
    "<body a='&laugh;'>x</body>",
    "<!-- laugh --><body>x</body>",
    "<?laugh x?><body>x</body>",
    "<laugh:body>x</laugh:body>",
    "</message><message><body>laugh</body>",
    "<body>laugh",
];

#[test]
fn s003_restored_xml_is_read_strictly() {
    let server = CheckedServer::start(&[]);
    let from = address("S003");
    for local in ["writer", "away", "other"] {
        server.ensure_account(&format!("{local}@example.org"));
    }
    let mut writer = TestClient::online(&server, from, "writer@example.org/a");
    writer.enable_sm();
    for n in 0..HOSTILE.len() {
        writer.send(&format!("<message to='away@example.org' type='chat'><body>body {n}</body></message>"));
    }
    writer.send(
        "<message to='away@example.org' type='chat'><body>good</body></message><r xmlns='urn:xmpp:sm:3'/>",
    );
    writer.read_until("<a ");
    writer.read_until(&format!("h='{}'", HOSTILE.len() + 1));
    // The outbox is empty, because all messages are confirmed. They are now in the log of the offline recipient.
    let path = server.folder().join("export");
    assert!(server.command(&["backup", path.to_str().unwrap()]).status.success());
    let mut export = std::fs::read_to_string(&path).unwrap();
    let (rows, end) = export.split_at(export.trim_end().rfind('\n').unwrap() + 1);
    let mut rows = rows.to_owned();
    for (n, hostile) in HOSTILE.iter().enumerate() {
        let body = format!("<body>body {n}</body>");
        assert!(rows.contains(&body), "{n}");
        rows = rows.replace(&body, hostile);
    }
    let mut hash = String::new();
    for byte in Sha256::digest(&rows).iter() {
        write!(hash, "{byte:02x}").unwrap();
    }
    let before = end.split("\"sha256\":\"").nth(1).unwrap().split('"').next().unwrap();
    export = rows.clone() + &end.replace(before, &hash);
    std::fs::write(&path, export).unwrap();

    let server = server.kill_and_restore(&path);
    let _healthy = CanaryClient::start(&server);
    let mut other = TestClient::online(&server, from, "other@example.org/a");
    let mut away = TestClient::bound(&server, from, "away@example.org/a");
    away.send("<presence/>");
    let got = away.read_until("<body>good</body>") + &away.sync();
    assert!(!got.contains("laugh") && !got.contains("DOCTYPE"), "{got}");
    assert_eq!(got.matches("<body").count(), 1, "{got}");
    // Other accounts are not affected, and this one still works.
    other.send("<message to='away@example.org/a' type='chat'><body>next</body></message>");
    away.read_until("<body>next</body>");
}
