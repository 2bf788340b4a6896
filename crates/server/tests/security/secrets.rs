//! S046: no password, token or message text is ever logged. Files with secrets belong to the server's user alone.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use rustix::process::Signal;

use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::scram::{self, ClientChannelBinding};

const SASL: &str = "urn:ietf:params:xml:ns:xmpp-sasl";
const NEW: &str = "crayon-51d7e2";
const BODY: &str = "meet-me-at-nine";

/// The server learns a password from the command line, from PLAIN, from a registration and from a password change.
#[test]
fn s046_secrets_are_not_logged() {
    let mut server = CheckedServer::start(&[("STENTOR__LOG__FILTER", "trace")]);
    let from = address("S046 log");
    server.ensure_account("secret@example.org");
    let (mut plain, _) = TestClient::starttls(&server, from, "example.org");
    let right = BASE64.encode(format!("\0secret\0{PASSWORD}"));
    let wrong = BASE64.encode(format!("\0secret\0{NEW}"));
    plain.send(&format!("<auth xmlns='{SASL}' mechanism='PLAIN'>{wrong}</auth>"));
    scram::response(&mut plain).unwrap_err();
    plain.send(&format!("<auth xmlns='{SASL}' mechanism='PLAIN'>{right}</auth>"));
    scram::response(&mut plain).unwrap();

    let (mut new_user, _) = TestClient::starttls(&server, from, "example.net");
    new_user.send(&format!(
        "<iq type='set' id='reg'><query xmlns='jabber:iq:register'><username>secret</username>\
         <password>{PASSWORD}</password></query></iq>"
    ));
    new_user.read_until("type='result'");
    new_user.read_until(">");
    new_user.authenticate("SCRAM-SHA-256", "secret", PASSWORD, &ClientChannelBinding::None).unwrap();
    new_user.bind("a");
    new_user.send(&format!(
        "<iq type='set' id='change'><query xmlns='jabber:iq:register'><username>secret</username>\
         <password>{NEW}</password></query></iq>"
    ));
    new_user.read_until("id='change'");

    let (mut first, _) = TestClient::starttls(&server, from, "example.org");
    let challenge = scram::begin(&mut first, "SCRAM-SHA-256", "secret", &ClientChannelBinding::None).unwrap();
    let message = scram::finish(&challenge, "secret", PASSWORD, &ClientChannelBinding::None);
    scram::respond(&mut first, &message).unwrap();
    let proof = message.rsplit(",p=").next().unwrap().to_owned();

    let mut client = TestClient::online(&server, from, "secret@example.org/a");
    let id = client.enable_sm();
    client.send(&format!("<message to='secret@example.org' type='chat'><body>{BODY}</body></message>"));
    client.read_until(BODY);
    client.send(&format!("<message to='secret@example.org/gone' type='chat'><body>{BODY}</body></message>"));
    client.send(&format!("<body>{BODY}</wrong>"));
    client.read_to_end();
    let mut again = TestClient::authenticated(&server, from, "secret@example.org");
    again.send(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='0'/>"));
    again.read_until("<");
    again.read_until(">");
    assert!(server.command(&["user", "passwd", "secret@example.org", "--password", NEW]).status.success());
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));

    let log = server.log();
    assert!(log.iter().any(|line| line.contains("\"TRACE\"")), "{} lines", log.len());
    let is_registration = |line: &&String| line.contains("registered an account");
    let registered = log.iter().find(is_registration).unwrap();
    assert!(registered.contains(&format!("\"address\":\"{from}\"")), "{registered}");
    for secret in [PASSWORD, NEW, BODY, &right, &wrong, &id, &proof, &BASE64.encode(&message)] {
        let found: Vec<_> = log.iter().filter(|line| line.contains(secret)).collect();
        assert!(found.is_empty(), "{secret:?} is logged: {found:#?}");
    }
}

/// No other user may read the server's files or use its control socket.
#[test]
fn s046_files_are_readable_by_the_owner_only() {
    let server = CheckedServer::start(&[]);
    server.ensure_account("files@example.org");
    let export = server.folder().join("export");
    assert!(server.command(&["backup", export.to_str().unwrap()]).status.success());
    wait_for("the backup", || export.exists());
    let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&export) & 0o077, 0, "a backup: {:o}", mode(&export));
    let data = server.folder().join("data");
    assert!(data.exists());
    let mut left = vec![data];
    while let Some(path) = left.pop() {
        // Other users cannot enter this folder, so the files in it need no check.
        if mode(&path) & 0o077 == 0 {
            continue;
        }
        assert!(path.is_dir(), "{}: {:o}", path.display(), mode(&path));
        left.extend(std::fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
    }
}
