//! Requests to the public HTTP port.

use std::io::{Read, Write};
use std::net::TcpStream;

use crate::s3::TestS3Server;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use stentor_testkit::checked::web::{exchange, is_served, put, request, slot, start, status, upload};
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::values;

/// S155 to S157: a file can be uploaded once, to its own slot and with the declared size. Browsers show it without
/// running it.
#[test]
fn upload_slot_accepts_one_file_of_the_declared_size() {
    check_uploads(&start());
}

/// Dino 0.4 reads an encrypted file until the connection ends.
#[test]
fn download_of_dino_ends_its_connection() {
    let server = start();
    server.ensure_account("dino@example.org");
    let path = upload(&server, &mut TestClient::online(&server, address("dino"), "dino@example.org/a"));
    let head = "Host: example.org\r\nUser-Agent: Dino/0.4.2 libsoup/3.2.3\r\nConnection: Keep-Alive";
    let response = exchange(&server, format!("GET {path} HTTP/1.1\r\n{head}\r\n\r\n").as_bytes());
    assert!(response.contains("connection: close") && response.ends_with("hello"), "{response}");
}

/// The checks for uploads also pass if the files are stored in a bucket of an S3 server.
#[test]
#[ignore = "needs Garage"]
fn uploads_to_an_s3_bucket_pass_the_same_checks() {
    let s3 = TestS3Server::start();
    let server = CheckedServer::start(&[
        ("STENTOR__WEB__LISTEN", "[\"127.0.0.1:0\"]"),
        ("STENTOR__WEB__PROXIES", "[\"127.0.0.1\"]"),
        ("STENTOR__S3__BUCKET", &s3.bucket.name),
        ("STENTOR__S3__ENDPOINT", &s3.bucket.endpoint),
        ("AWS_ACCESS_KEY_ID", &s3.bucket.key.id),
        ("AWS_SECRET_ACCESS_KEY", &s3.bucket.key.secret),
    ]);
    check_uploads(&server);
}

fn check_uploads(server: &CheckedServer) {
    server.ensure_account("s155@example.org");
    let mut client = TestClient::online(server, address("S155"), "s155@example.org/a");
    let (upload, download) = slot(&mut client, "page.html", 12);
    let (path, ticket) = upload.split_once('?').expect("a ticket");
    let (_, name) = path.rsplit_once('/').expect("a name");
    let folder = path.strip_suffix(&format!("/{name}")).expect("a folder");
    for path in [
        format!("/upload/../{name}?{ticket}"),
        format!("/upload/%2e%2e/{name}?{ticket}"),
        format!("/upload/..%2f..%2fsecret/{name}?{ticket}"),
        format!("/upload/%00/{name}?{ticket}"),
        format!("/upload//etc/passwd?{ticket}"),
        format!("/upload/{}/{name}?{ticket}", "a".repeat(4_000)),
        format!("{path}?slot=AAAA"),
        path.to_owned(),
    ] {
        let response = exchange(server, &put(&path, "hello, world"));
        assert!(status(&response).starts_with('4'), "{path}: {response}");
        let response = exchange(server, &request("GET", &path, "", ""));
        assert!(status(&response).starts_with('4'), "{path}: {response}");
    }
    for body in ["hello", "hello, world, and more"] {
        assert_eq!(status(&exchange(server, &put(&upload, body))), "400", "{body}");
    }
    // The request has more bytes than its length says. They do not become part of the file.
    let long = request("PUT", &upload, "Content-Length: 12\r\n", "hello, worldGET / HTTP/1.1\r\n\r\n");
    assert_eq!(status(&exchange(server, &long)), "201");
    assert_eq!(status(&exchange(server, &put(&upload, "HELLO, WORLD"))), "409", "once");
    let response = exchange(server, &request("GET", &download, "", "")).to_lowercase();
    assert!(response.ends_with("hello, world"), "{response}");
    for header in [
        "content-disposition: attachment",
        "content-type: application/octet-stream",
        "x-content-type-options: nosniff",
        "content-security-policy: default-src 'none'",
        "sandbox",
    ] {
        assert!(response.contains(header), "{header}: {response}");
    }
    for path in ["/upload", "/upload/", folder, &format!("{folder}/")] {
        assert_eq!(status(&exchange(server, &request("GET", path, "", ""))), "404", "no list: {path}");
    }
}

/// S161: requests that two programs could understand differently, and headers without an end.
#[test]
fn smuggled_requests_are_rejected() {
    let server = start();
    let two = "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n";
    let twice = "Content-Length: 5\r\nContent-Length: 6\r\n";
    let signed = "Content-Length: +5\r\n";
    for headers in [two, twice, signed] {
        let response =
            exchange(&server, &request("POST", "/bosh", headers, "0\r\n\r\nGET /admin HTTP/1.1\r\n\r\n"));
        assert!(response.is_empty() || status(&response) == "400", "{headers}: {response}");
        assert!(response.matches("HTTP/1.1").count() <= 1, "{headers}: {response}");
    }
    let endless = format!("GET / HTTP/1.1\r\nHost: example.org\r\nX-Long: {}", "a".repeat(1_000_000));
    let response = exchange(&server, endless.as_bytes());
    assert!(response.is_empty() || status(&response).starts_with('4'), "{response}");
}

/// S161: a header's name is longer than the HTTP library allows. It is in the second request of a connection.
#[test]
fn long_header_name_is_rejected() {
    let server = start();
    let mut socket = TcpStream::connect(server.http.unwrap()).unwrap();
    let first = b"GET /none HTTP/1.1\r\nHost: example.org\r\n\r\n";
    let second = request("GET", "/none", &format!("{}: x\r\n", "a".repeat(66_000)), "");
    socket.write_all(&[&first[..], &second].concat()).unwrap();
    let mut responses = String::new();
    socket.read_to_string(&mut responses).unwrap();
    assert!(status(&responses) == "404" && responses.contains("HTTP/1.1 400"), "{responses}");
}

/// S032: the invitation page applies the rules of a client's registration, and logs neither password nor token.
#[test]
fn invitation_page_creates_one_account() {
    let server = start();
    server.ensure_account("juliet@example.org");
    let invited = server.run_json(&["invitation", "create", "--domain", "example.org"]);
    let token = invited["url"].as_str().unwrap().rsplit('/').next().unwrap();
    let submit = |token: &str, username: &str, password: &str| {
        let form = format!("username={username}&password={password}&repeated={password}");
        let headers =
            format!("Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n", form.len());
        exchange(&server, &request("POST", &format!("/invite/example.org/{token}"), &headers, &form))
    };
    let before = server.accounts();
    let long = "p".repeat(4_097);
    for (token, username, password, expected, text) in [
        ("unknown", "ann", "nightingale", "404", "not valid"),
        ("%00%3C", "ann", "nightingale", "404", "not valid"),
        // Without an invitation, nobody learns which names exist.
        ("unknown", "juliet", "nightingale", "404", "not valid"),
        (token, "juliet", "nightingale", "400", "is taken"),
        (token, "", "nightingale", "400", "are needed"),
        (token, "ann%40example.net", "nightingale", "400", "The username is too long"),
        (token, "ann", "night%00", "400", "The password is too long"),
        (token, "ann", &long, "400", "too long"),
        (token, "Ann", "nightingale", "200", "ann@example.org"),
        (token, "ben", "nightingale", "404", "not valid"),
    ] {
        let response = submit(token, username, password);
        assert!(status(&response) == expected && response.contains(text), "{username}, {text}: {response}");
    }
    assert_eq!(server.accounts(), before + 1);
    let log = server.log().concat();
    assert!(!log.contains("nightingale") && !log.contains(token), "{log}");
}

/// A frame of a client, with a mask of zeros.
fn frame(first: u8, length: &[u8], payload: &str) -> Vec<u8> {
    let masked: Vec<u8> =
        length.iter().enumerate().map(|(at, byte)| if at == 0 { byte | 0x80 } else { *byte }).collect();
    [&[first][..], &masked, &[0; 4], payload.as_bytes()].concat()
}

/// S159: invalid frames (RFC 6455) end the connection. Valid ones may arrive byte by byte.
#[test]
fn invalid_websocket_frames_end_the_connection() {
    let server = start();
    let upgrade = request(
        "GET",
        "/ws",
        "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: xmpp\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n",
        "",
    );
    let upgrade =
        String::from_utf8(upgrade).unwrap().replace("Connection: close", "Connection: Upgrade").into_bytes();
    let open = "<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='example.org' version='1.0'/>";
    let length = [u8::try_from(open.len()).unwrap()];
    let close = frame(0x88, &[0], "");
    let whole = [&upgrade[..], &frame(0x81, &length, open), &close].concat();
    assert!(exchange(&server, &whole).contains("features"), "a stream that is right");
    let mut bytes: Vec<u8> = Vec::new();
    for (at, byte) in open.char_indices() {
        let last = at + 1 == open.len();
        let first = u8::from(last) << 7 | u8::from(at == 0);
        bytes.extend(frame(first, &[1], byte.to_string().as_str()));
    }
    assert!(exchange(&server, &[&upgrade[..], &bytes, &close].concat()).contains("features"), "byte by byte");
    let unmasked = [&[0x81, length[0]][..], open.as_bytes()].concat();
    let giant = frame(0x81, &[127, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff], "<open");
    let reserved = frame(0xf1, &length, open);
    let long_ping = frame(0x89, &[126, 1, 0], &"p".repeat(256));
    let binary = frame(0x82, &length, open);
    for (what, wrong) in [
        ("unmasked", unmasked),
        ("giant", giant),
        ("reserved bits", reserved),
        ("a long ping", long_ping),
        ("binary", binary),
    ] {
        let response = exchange(&server, &[&upgrade[..], &wrong].concat());
        assert!(response.starts_with("HTTP/1.1 101") && !response.contains("features"), "{what}: {response}");
    }
}

fn bosh(server: &CheckedServer, body: &str) -> String {
    let headers = format!("Content-Type: text/xml\r\nContent-Length: {}\r\n", body.len());
    exchange(server, &request("POST", "/bosh", &headers, body))
}

/// S160: only a client that knows its id can use a session. Requests are handled in their order.
#[test]
fn bosh_session_needs_its_id_and_ordered_requests() {
    let server = start();
    let ns = "xmlns='http://jabber.org/protocol/httpbind'";
    let begin = format!(
        "<body {ns} to='example.org' rid='100' wait='1' hold='1' ver='1.6' xml:lang='en' xmpp:version='1.0' \
         xmlns:xmpp='urn:xmpp:xbosh'/>"
    );
    let first = bosh(&server, &begin);
    let sid = first
        .split(" sid='")
        .nth(1)
        .and_then(|rest| rest.split('\'').next())
        .unwrap_or_else(|| panic!("{first}"));
    assert!(sid.len() >= 20, "an id that cannot be guessed: {sid}");
    let guessed = bosh(&server, &format!("<body {ns} sid='{}' rid='101'/>", "a".repeat(sid.len())));
    assert!(guessed.contains("item-not-found"), "{guessed}");
    for body in ["", "<body", "<body/>", "<!DOCTYPE a><body/>", "<html/>"] {
        let response = bosh(&server, body);
        assert!(response.contains("terminate") || status(&response).starts_with('4'), "{body}: {response}");
    }
    let beyond = bosh(&server, &format!("<body {ns} sid='{sid}' rid='5000'/>"));
    assert!(beyond.contains("terminate"), "{beyond}");
    let after = bosh(&server, &format!("<body {ns} sid='{sid}' rid='101'/>"));
    assert!(after.contains("item-not-found"), "{after}");
}

/// Idle BOSH clients have their own connection permits. They do not take those for files and pages.
#[test]
fn connections_are_counted_by_purpose() {
    let server = CheckedServer::start(&[
        ("STENTOR__WEB__LISTEN", "[\"127.0.0.1:0\"]"),
        ("STENTOR__WEB__PROXIES", "[\"127.0.0.0/8\"]"),
    ]);
    let office = "X-Forwarded-For: 192.0.2.1\r\n";
    let silent = |_| {
        let mut socket = TcpStream::connect(server.web.expect("a public port")).expect("it listens");
        let headers = format!("{office}Content-Length: 9\r\nExpect: 100-continue\r\n");
        socket.write_all(&request("POST", "/bosh", &headers, "")).expect("sent");
        let mut response = [0; 12];
        socket.read_exact(&mut response).expect("an answer");
        assert_eq!(&response, b"HTTP/1.1 100");
        socket
    };
    let _held: Vec<TcpStream> = (0..stentor_net::limits::BOSH_ADDRESS_MAX).map(silent).collect();
    let get = |path, from| status(&exchange(&server, &request("GET", path, from, ""))).to_owned();
    assert_eq!(get("/bosh", office), "429");
    assert_eq!(get("/bosh", "X-Forwarded-For: 192.0.2.2\r\n"), "200");
    assert_eq!(get("/.well-known/host-meta", office), "200");
    wait_for("a warning", || server.log().iter().any(|line| line.contains("too many HTTP connections")));
}

/// S158: uploads cannot take the space that the store needs.
#[test]
fn upload_slot_is_refused_without_free_space() {
    let check = |setting: &'static str, value: &str, files: u64| {
        let server = CheckedServer::start(&[
            ("STENTOR__WEB__LISTEN", "[\"127.0.0.1:0\"]"),
            ("STENTOR__WEB__PROXIES", "[\"127.0.0.1\"]"),
            (setting, value),
        ]);
        server.ensure_account("s158@example.org");
        let mut client = TestClient::online(&server, address("S158"), "s158@example.org/a");
        for _ in 0..files {
            drop(upload(&server, &mut client));
        }
        assert!(server.command(&["reload"]).status.success());
        client.send(
            "<iq type='get' id='slot' to='upload.example.org'><request xmlns='urn:xmpp:http:upload:0' \
             filename='a.jpg' size='5'/></iq>",
        );
        let response = client.read_until("</iq>");
        assert!(
            response.contains("type='wait'><resource-constraint") && response.contains("storage space"),
            "{response}"
        );
        client.echo_headline("s158@example.org/a");
        let space = &server.run_json(&["status"])["uploads"];
        assert_eq!(space, &serde_json::json!({ "used_bytes": 5 * files, "free_bytes": 0 }));
        let metrics = values(server.http.expect("an address"));
        let metric = |name: &str| metrics[&format!("stentor_uploads_{name}")] as u64;
        assert_eq!(["used_bytes", "free_bytes", "refused_total"].map(metric), [5 * files, 0, 1]);
    };
    check("STENTOR__WEB__UPLOADS_BYTES_MAX", "10", 2);
    check("STENTOR__WEB__DISK_RESERVE_BYTES", "1000000000000000000", 0);
}

/// The files of an account are deleted when a command or its own client removes it, and also if the process dies.
#[test]
fn uploads_are_deleted_with_their_account() {
    let server = start();
    let file = server.folder().join("stentor.toml");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + "[admin]\nundo_delete_days = 0\n")
        .unwrap();
    assert!(server.command(&["reload"]).status.success());
    let online = |server: &CheckedServer, name: &str| {
        let added =
            server.command(&["user", "create", &format!("{name}@example.org"), "--password", PASSWORD]);
        assert!(added.status.success(), "{added:?}");
        TestClient::online(server, address("files"), &format!("{name}@example.org/a"))
    };
    let folder = server.folder().join("data/uploads");
    // A file that is stored during a full scan can count twice.
    wait_for("the first full scan ends", || {
        std::fs::read_dir(folder.join("notes/usage")).is_ok_and(|mut notes| notes.next().is_some())
    });
    let mut tybalt = online(&server, "tybalt");
    let mut paris = online(&server, "paris");
    let mut romeo = online(&server, "romeo");
    let [by_command, by_client, kept] =
        [&mut tybalt, &mut paris, &mut romeo].map(|client| upload(&server, client));
    // A hard link keeps the file's time, so that it can be restored with that time below.
    let name = by_command.split('/').nth(2).expect("a name");
    let paths = [format!("owners/tybalt@example.org/{name}"), format!("files/{}/{name}", &name[..2])];
    std::fs::hard_link(folder.join(&paths[0]), folder.join("copy")).unwrap();
    assert!(server.command(&["user", "delete", "tybalt@example.org"]).status.success());
    paris.send("<iq type='set' id='remove'><query xmlns='jabber:iq:register'><remove/></query></iq>");
    wait_for("the files are deleted", || server.run_json(&["status"])["uploads"]["used_bytes"] == 5);
    assert!(!is_served(&server, &by_command) && !is_served(&server, &by_client));
    // The state after a process that died between the removal and the deletion.
    for path in paths.iter() {
        std::fs::hard_link(folder.join("copy"), folder.join(path)).unwrap();
    }
    let successor = upload(&server, &mut online(&server, "tybalt"));
    drop((tybalt, paris, romeo));
    let server = server.kill_and_restart();
    // The count can be right before the scan, if the killed process has recorded it.
    wait_for("the full scan deletes the file", || !is_served(&server, &by_command));
    wait_for("the files are counted", || server.run_json(&["status"])["uploads"]["used_bytes"] == 10);
    assert!(is_served(&server, &kept) && is_served(&server, &successor));
}

#[test]
fn number_of_bosh_sessions_is_a_setting() {
    let server = CheckedServer::start(&[
        ("STENTOR__WEB__LISTEN", "[\"127.0.0.1:0\"]"),
        ("STENTOR__WEB__PROXIES", "[\"127.0.0.1\"]"),
        ("STENTOR__WEB__BOSH_SESSIONS_MAX", "1"),
    ]);
    let begin = "<body xmlns='http://jabber.org/protocol/httpbind' rid='1' to='example.org' wait='50' hold='1' \
                 ver='1.6' xmpp:version='1.0' xmlns:xmpp='urn:xmpp:xbosh'/>";
    let first = bosh(&server, begin);
    let sid = first.split(" sid='").nth(1).and_then(|rest| rest.split('\'').next()).expect("an id");
    // A session without a login would make way.
    server.ensure_account("bosh@example.org");
    let plain = BASE64.encode(format!("\0bosh\0{PASSWORD}"));
    let auth = format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>");
    let login =
        format!("<body xmlns='http://jabber.org/protocol/httpbind' rid='2' sid='{sid}'>{auth}</body>");
    let success = bosh(&server, &login);
    let second = bosh(&server, begin);
    assert!(success.contains("<success") && second.contains("policy-violation"), "{success}\n{second}");
    let end =
        format!("<body xmlns='http://jabber.org/protocol/httpbind' rid='3' sid='{sid}' type='terminate'/>");
    bosh(&server, &end);
}
