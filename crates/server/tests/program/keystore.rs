//! Certificates in the store of a single server, and the secret of their keys. The cluster tests cover orders at a
//! real CA.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use rustix::process::Signal;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::domains::{assert_fails, assert_succeeds, change_file, costs, is_certificate_served, stop};
use stentor_testkit::certificates::{certificate, write_certificate};
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::{TestClient, TestTlsConfig};
use stentor_testkit::metrics::values;

const SETTING: &str = "\n[tls]\nsecret_file = 'secrets'\n";

/// Writes the file with these secrets. Each is one byte, repeated.
fn write_secrets(server: &CheckedServer, secrets: &[u8]) {
    let path = server.folder().join("secrets");
    fs::write(&path, secrets.iter().map(|byte| STANDARD.encode([*byte; 32]) + "\n").collect::<String>())
        .unwrap();
    fs::set_permissions(path, PermissionsExt::from_mode(0o600)).unwrap();
}

fn start() -> CheckedServer {
    let server = CheckedServer::start(&[]);
    write_secrets(&server, &[1]);
    change_file(&server, |text| text + SETTING);
    assert_succeeds(&server, "reload");
    server
}

/// Stores a new certificate, whose files are `new/NAME`.
fn add(server: &CheckedServer, name: &str) {
    fs::create_dir_all(server.folder().join("new")).unwrap();
    write_certificate(&server.folder().join("new"), name);
    assert_succeeds(server, &format!("certificate add {name} new/{name}.crt new/{name}.key"));
}

/// True if a domain presents the certificate in this file, both with STARTTLS and with direct TLS.
fn serves_certificate(server: &CheckedServer, domain: &str, file: &str) -> bool {
    let direct = TestClient::connect_tls(server, address("keystore"), &TestTlsConfig::new(domain)).unwrap();
    is_certificate_served(server, TestClient::starttls(server, address("keystore"), domain).0, file)
        && is_certificate_served(server, direct, file)
}

fn entry(server: &CheckedServer, domain: &str) -> Value {
    server.run_json(&["certificate", "show", domain])
}

fn sources(server: &CheckedServer) -> String {
    let list = server.run_json(&["certificate", "list"]);
    let source = |entry: &Value| {
        format!("{} {}", entry["domain"].as_str().unwrap(), entry["source"].as_str().unwrap())
    };
    list.as_array().unwrap().iter().map(source).collect::<Vec<_>>().join(", ")
}

#[test]
fn stored_certificate_is_shown_and_restored() {
    let server = start();
    change_file(&server, |text| text + "[[host]]\ndomain = 'bare.example'\n");
    assert_succeeds(&server, "reload");
    wait_for("a warning", || server.log().concat().contains("bare.example uses a self-signed certificate"));
    assert_succeeds(&server, "domain create a.many.example b.many.example");
    for name in ["example.org", "bare.example", "*.many.example", "b.many.example"] {
        add(&server, name);
    }
    let all_are_shown = |server: &CheckedServer| {
        let unknown =
            TestClient::connect_tls(server, address("keystore"), &TestTlsConfig::new("unknown.example"))
                .unwrap();
        is_certificate_served(server, unknown, "new/example.org")
            && serves_certificate(server, "example.org", "new/example.org")
            && serves_certificate(server, "example.net", "example.net")
            && serves_certificate(server, "bare.example", "new/bare.example")
            && serves_certificate(server, "a.many.example", "new/*.many.example")
            && serves_certificate(server, "b.many.example", "new/b.many.example")
    };
    assert!(all_are_shown(&server));
    assert_eq!(
        sources(&server),
        "*.many.example added, a.many.example wildcard, b.many.example added, bare.example added, \
         example.net files, example.org added"
    );

    assert_succeeds(&server, "backup backup");
    let backup = server.folder().join("backup");
    let key = PrivateKeyDer::from_pem_slice(&fs::read(server.folder().join("new/example.org.key")).unwrap());
    let text = fs::read_to_string(&backup).unwrap() + &server.log().concat();
    assert!(text.contains(&STANDARD.encode(certificate(server.folder(), "new/example.org"))));
    for secret in [STANDARD.encode(&key.unwrap().secret_der()[..48]), STANDARD.encode([1; 32])] {
        assert!(!text.contains(&secret));
    }
    let server = server.kill_and_restore(&backup);
    assert!(all_are_shown(&server));

    assert_succeeds(&server, "certificate remove example.org");
    assert!(serves_certificate(&server, "example.org", "example.org"));
    assert_succeeds(&server, "domain delete b.many.example --wait");
    assert_succeeds(&server, "domain create b.many.example");
    assert_eq!(entry(&server, "b.many.example")["source"], "wildcard");
    assert_eq!(values(server.http.unwrap())["stentor_certificates_stored"], 2.0);
    stop(server);
}

#[test]
fn unusable_certificates_are_refused() {
    let server = CheckedServer::start(&[]);
    assert_fails(
        &server,
        "certificate add example.org example.org.crt example.org.key",
        "a stored key needs a secret",
    );
    write_secrets(&server, &[1]);
    change_file(&server, |text| text + SETTING);
    assert_succeeds(&server, "reload");
    for (file, begins, ends) in [("old.pem", 2000, 2001), ("early.pem", 3000, 3001)] {
        let mut params = CertificateParams::new(["example.org".to_owned()]).unwrap();
        let key = KeyPair::generate().unwrap();
        params.not_before = date_time_ymd(begins, 1, 1);
        params.not_after = date_time_ymd(ends, 1, 1);
        fs::write(server.folder().join(file), params.self_signed(&key).unwrap().pem() + &key.serialize_pem())
            .unwrap();
    }
    let own = fs::read_to_string(server.folder().join("example.org.crt")).unwrap();
    fs::write(server.folder().join("long.crt"), own.repeat(100)).unwrap();
    for (command, expected) in [
        ("add example.org example.net.crt example.net.key", "is not for example.org, but for: example.net"),
        ("add *.example.org example.org.crt example.org.key", "is not for *.example.org"),
        ("add example.org example.org.crt example.net.key", "the key does not match"),
        ("add example.org example.org.key example.org.crt", "contains no certificate"),
        ("add example.org example.org.crt nothing", "nothing: No such file"),
        ("add example.org old.pem old.pem", "expired on"),
        ("add example.org early.pem early.pem", "not valid before 3000"),
        ("add example.org long.crt example.org.key", "is larger than"),
        ("add rooms.example.org example.org.crt example.org.key", "uses the certificate of example.org"),
        ("add a.example example.org.crt example.org.key", "there is no domain a.example"),
        ("add a@b example.org.crt example.org.key", "is not a valid domain"),
        ("remove example.org", "no certificate is stored"),
        ("renew example.org", "have acme = true"),
        ("show a.example", "there is no domain a.example"),
    ] {
        assert_fails(&server, &format!("certificate {command}"), expected);
    }
    assert_eq!(sources(&server), "example.net files, example.org files");
    stop(server);
}

#[test]
fn secret_can_be_rotated_or_declared_lost() {
    let mut server = start();
    // More than are encrypted at once.
    let names: Vec<_> = (0..9).map(|number| format!("*.d{number}.example")).collect();
    for name in names.iter().map(String::as_str).chain(["example.org"]) {
        add(&server, name);
    }
    let old = entry(&server, "example.org")["encrypted_by"].as_str().unwrap().to_owned();
    write_secrets(&server, &[2]);
    assert_fails(&server, "reload", &format!("stored keys (10) are encrypted with the secret {old}"));
    write_secrets(&server, &[2, 1]);
    assert_succeeds(&server, "reload");
    wait_for("all keys have the new secret", || server.log().concat().contains("encrypted all stored keys"));
    write_secrets(&server, &[2]);
    assert_succeeds(&server, "reload");
    assert!(serves_certificate(&server, "example.org", "new/example.org"));

    let lost = entry(&server, "example.org")["encrypted_by"].as_str().unwrap().to_owned();
    server.signal(Signal::TERM);
    server.wait_for_exit();
    write_secrets(&server, &[3]);
    let line = format!("lost_secrets = [\"{lost}\"]");
    let refused = server.command(&["serve"]);
    assert!(
        !refused.status.success()
            && String::from_utf8_lossy(&refused.stderr).replace('\\', "").contains(&line)
    );
    assert_fails(&server, "check", &line);
    change_file(&server, |text| text + &line);
    assert_succeeds(&server, "check");
    let server = server.restart();
    assert!(serves_certificate(&server, "example.org", "example.org"));
    assert!(entry(&server, "example.org")["error"].as_str().unwrap().contains("cannot decrypt"));
    add(&server, "example.org");
    assert!(serves_certificate(&server, "example.org", "new/example.org"));
    assert_eq!(values(server.http.unwrap())["stentor_certificate_keys_unreadable"], 9.0);
    stop(server);
}

/// Restarts the server with ACME orders for all stored domains. The CA's port accepts connections, and is silent.
fn with_ca(server: CheckedServer) -> (CheckedServer, TcpListener) {
    write_certificate(server.folder(), "127.0.0.1");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let acme = format!(
        "[acme]\ndirectory = 'https://{}/dir'\nterms_agreed = true\nlisten = ['127.0.0.1:0']\n\
         authority = '127.0.0.1.crt'\n[[profile]]\nacme = true\n",
        listener.local_addr().unwrap()
    );
    change_file(&server, |text| text + &acme);
    (server.kill_and_restart(), listener)
}

#[test]
fn ten_thousand_certificates_add_no_login_cost() {
    let server = start();
    assert_succeeds(&server, "domain create d0.example");
    add(&server, "d0.example");
    server.ensure_account("one@d0.example");
    let (server, _authority) = with_ca(server);
    let with_one = costs(&server, "one@d0.example");

    // The backup gets copies of the domain's record and of its certificate. No client asks for those.
    assert_succeeds(&server, "backup backup");
    let backup = server.folder().join("backup");
    let mut text = String::new();
    let mut rows = 0;
    for line in fs::read_to_string(&backup).unwrap().lines() {
        let row: Value = serde_json::from_str(line).unwrap();
        let copies = if row["record"]["key"] == "d0.example" { 10_000 } else { 1 };
        match row["end"]["rows"].as_u64() {
            Some(before) => rows += before,
            None => {
                rows += copies - 1;
                text.extend(
                    (0..copies)
                        .map(|number| line.replace("d0.example", &format!("d{number}.example")) + "\n"),
                );
            }
        }
    }
    let end = json!({ "end": { "rows": rows, "sha256": HEXLOWER.encode(&Sha256::digest(&text)) } });
    fs::write(&backup, format!("{text}{end}\n")).unwrap();
    let server = server.kill_and_restore(&backup).kill_and_restart();
    assert_eq!(costs(&server, "one@d0.example"), with_one);
    assert!(serves_certificate(&server, "d0.example", "new/d0.example"));
    assert_eq!(values(server.http.unwrap())["stentor_certificates_stored"], 10_000.0);

    assert_succeeds(&server, "domain create new.example");
    wait_for("it is ordered", || server.log().concat().contains("ordering a certificate"));
    assert_eq!(entry(&server, "new.example")["order"], "running");
    assert_eq!(server.log().concat().matches("ordering a certificate").count(), 1);
    stop(server);
}

/// The CA refuses the first request, and asks to wait for a day.
#[test]
fn ca_rate_limit_survives_a_restart() {
    let server = start();
    let (server, listener) = with_ca(server);
    assert_eq!(assert_succeeds(&server, "domain create a.example b.example"), "");

    let key =
        PrivateKeyDer::from_pem_slice(&fs::read(server.folder().join("127.0.0.1.key")).unwrap()).unwrap();
    let tls = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = tls.with_single_cert(vec![certificate(server.folder(), "127.0.0.1")], key).unwrap();
    let authority = std::thread::spawn(move || {
        let mut stream =
            StreamOwned::new(ServerConnection::new(Arc::new(tls)).unwrap(), listener.accept().unwrap().0);
        assert!(stream.read(&mut [0; 4_096]).unwrap() > 0);
        stream.write_all(b"HTTP/1.1 429 Wait\r\nRetry-After: 86400\r\nContent-Length: 0\r\n\r\n").unwrap();
        stream
    });
    wait_for("it has failed", || entry(&server, "a.example")["order"] == "failed");
    drop(authority.join().unwrap());
    let before = ["a.example", "b.example"].map(|domain| entry(&server, domain));
    assert_eq!(before[1]["order"], "planned");
    assert!(before[1]["next_order"].as_str() < before[0]["next_order"].as_str());

    let server = server.kill_and_restart();
    assert_eq!(["a.example", "b.example"].map(|domain| entry(&server, domain)), before);
    let warning = format!("the CA accepts no orders before {}", before[0]["next_order"].as_str().unwrap());
    assert_eq!(server.run_json(&["certificate", "renew", "a.example"]), json!({ "warnings": [warning] }));
    assert_eq!(values(server.http.unwrap())["stentor_certificate_orders_failing"], 1.0);
    stop(server);
}
