//! `stentor archive` exports and deletes messages.

use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::TestClient;

/// The texts of the messages in an account's archive.
fn texts(server: &CheckedServer, jid: &str) -> Vec<String> {
    let exported = server.command(&["archive", "export", jid]);
    assert!(exported.status.success(), "{}", String::from_utf8_lossy(&exported.stderr));
    let text = |line: &str| {
        let entry: serde_json::Value = serde_json::from_str(line).unwrap();
        entry["text"].as_str().unwrap().to_owned()
    };
    String::from_utf8(exported.stdout).unwrap().lines().map(text).collect()
}

#[test]
fn archives_are_exported_and_deleted() {
    let server = CheckedServer::start(&[]);
    for local in ["writer", "reader"] {
        server.ensure_account(&format!("{local}@example.org"));
    }
    let mut writer = TestClient::online(&server, address("writer"), "writer@example.org/a");
    // More messages than fit on one page, with text that JSON has to escape.
    let sent: Vec<String> = (0..600).map(|n| format!("{n} \"quoted\" \u{1F339}")).collect();
    for text in &sent {
        writer.send(&format!("<message to='reader@example.org' type='chat'><body>{text}</body></message>"));
    }
    writer.sync();
    assert_eq!(texts(&server, "writer@example.org"), sent);

    let delete = |jid: &str, more: &[&str]| {
        let deleted = server.command(&[&["archive", "delete", jid], more].concat());
        String::from_utf8_lossy(&deleted.stdout).into_owned() + &String::from_utf8_lossy(&deleted.stderr)
    };
    let writer_jid = "writer@example.org";
    assert!(delete(writer_jid, &["--before", "2020-01-01"]).contains("deleted 0 messages"));
    assert!(delete(writer_jid, &["--before", "soon"]).contains("is not a valid time"));
    assert!(delete("nobody@example.org", &[]).contains("there is no account"));
    assert!(delete(writer_jid, &[]).contains("deleted 600 messages"));
    assert_eq!(texts(&server, writer_jid), [""; 0]);

    // Messages that no client has received yet are not deleted.
    delete("reader@example.org", &[]);
    let mut reader = TestClient::bound(&server, address("reader"), "reader@example.org/a");
    reader.send("<presence/>");
    let got = reader.read_until(&format!("<body>{}", sent[599]));
    assert_eq!(got.matches("<body>").count(), 600);
}
