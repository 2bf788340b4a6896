//! Login by certificate.

use crate::SecurityCase;
use stentor_testkit::certificates::UserCertificate;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, external, wait_for};
use stentor_testkit::client::{TestClient, TestTlsConfig};
use stentor_testkit::scram::ClientChannelBinding;

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S061 S062 certificates of clients", certificates_of_clients),
    ("S062 certificates that are revoked", revoked_certificates),
];

fn certificates_of_clients(server: &CheckedServer) {
    server.ensure_account("s061@example.org");
    server.ensure_account("s061@example.net");
    server.ensure_account("other61@example.org");
    let mut n = 0;
    let mut check = |certified: UserCertificate, domain: &str, authzid: &str, is_accepted: bool| {
        n += 1;
        for server_name in ["example.org", "elsewhere.example"] {
            let certificate = Some((certified.certificate.clone(), certified.key.clone()));
            let setup = TestTlsConfig { certificate, ..TestTlsConfig::new(server_name) };
            let from = address(&format!("S061 {n} {server_name}"));
            let response = external(server, from, &setup, domain, authzid);
            assert_eq!(response.is_ok(), is_accepted, "{n} {server_name}: {response:?}");
        }
    };
    let ca = server.ca();
    check(ca.issue_user(&["s061@example.org"], |_| {}), "example.org", "", true);
    check(ca.issue_user(&["s061@example.org"], |_| {}), "example.org", "s061@example.org", true);
    check(ca.issue_user(&["s061@example.org"], |_| {}), "example.org", "other61@example.org", false);
    check(
        ca.issue_user(&["s061@example.org", "x@example.org"], |_| {}),
        "example.org",
        "s061@example.org",
        true,
    );
    check(ca.issue_user(&["s061@example.org", "x@example.org"], |_| {}), "example.org", "", false);
    check(ca.issue_user(&["nobody61@example.org"], |_| {}), "example.org", "", false);
    // The common name does not count, even if it contains an address.
    let named = |name: &str| {
        let name = name.to_owned();
        ca.issue_user(&[], move |params| params.distinguished_name.push(rcgen::DnType::CommonName, name))
    };
    check(named("s061@example.org"), "example.org", "s061@example.org", false);
    check(named("x,OU=CN=s061@example.org,"), "example.org", "s061@example.org", false);
    // The account is on another host, for which this CA may not issue certificates.
    check(ca.issue_user(&["s061@example.net"], |_| {}), "example.org", "", false);
    check(ca.issue_user(&["s061@example.net"], |_| {}), "example.net", "s061@example.net", false);
    // Certificates that have expired, that are not valid yet, that are for servers, or that another CA has issued.
    let ymd = rcgen::date_time_ymd;
    check(ca.issue_user(&["s061@example.org"], |p| p.not_after = ymd(2020, 1, 1)), "example.org", "", false);
    check(ca.issue_user(&["s061@example.org"], |p| p.not_before = ymd(2090, 1, 1)), "example.org", "", false);
    let for_servers = |p: &mut rcgen::CertificateParams| {
        p.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth];
    };
    check(ca.issue_user(&["s061@example.org"], for_servers), "example.org", "", false);
    let other_ca = stentor_testkit::certificates::TestCa::generate("an authority of users");
    check(other_ca.issue_user(&["s061@example.org"], |_| {}), "example.org", "", false);
    // A client with an unusable certificate can still log in by password.
    let expired = ca.issue_user(&["s061@example.org"], |p| p.not_after = ymd(2020, 1, 1));
    for certified in [other_ca.issue_user(&["s061@example.org"], |_| {}), expired] {
        let certificate = Some((certified.certificate, certified.key));
        let setup = TestTlsConfig { certificate, ..TestTlsConfig::new("example.org") };
        let mut client = TestClient::connect_tls(server, address("S061"), &setup).unwrap();
        client.open_stream();
        client.read_until("</stream:features>");
        client.authenticate("SCRAM-SHA-256", "s061", PASSWORD, &ClientChannelBinding::None).unwrap();
    }
}

/// The CA's certificate revocation list applies, as it was at the last reload.
fn revoked_certificates(server: &CheckedServer) {
    server.ensure_account("s062@example.org");
    let ca = server.ca();
    let numbered =
        |serial: u64| ca.issue_user(&["s062@example.org"], |p| p.serial_number = Some(serial.into()));
    let one = numbered(4_711);
    let other = numbered(4_712);
    let mut n = 0;
    let mut check = |certified: &UserCertificate, is_accepted: bool| {
        n += 1;
        // The server must check the list for a client that names the host in its handshake, and for one that does
        // not.
        for server_name in ["example.org", "elsewhere.example"] {
            let certificate = Some((certified.certificate.clone(), certified.key.clone()));
            let setup = TestTlsConfig { certificate, ..TestTlsConfig::new(server_name) };
            let from = address(&format!("S062 {n} {server_name}"));
            let response = external(server, from, &setup, "example.org", "");
            assert_eq!(response.is_ok(), is_accepted, "{n} {server_name}: {response:?}");
        }
    };
    let list = server.folder().join("clients.crl");
    check(&one, true);
    ca.write_crl(&list, &[4_711], 2090);
    // The server reads the list only at a reload.
    check(&one, true);
    assert!(server.command(&["reload"]).status.success());
    check(&one, false);
    check(&other, true);
    // A list from another CA does not cover these certificates, so both are refused. If the file contains no list, the
    // reload fails and the last one stays in force.
    stentor_testkit::certificates::TestCa::generate("an authority of users").write_crl(&list, &[4_712], 2090);
    assert!(server.command(&["reload"]).status.success());
    check(&one, false);
    check(&other, false);
    std::fs::write(&list, "nothing").unwrap();
    assert!(!server.command(&["reload"]).status.success());
    check(&one, false);
    check(&other, false);
    // The list is out of date. Nobody knows which certificates have been revoked since.
    ca.write_crl(&list, &[], 2021);
    let reloaded = server.command(&["reload"]);
    assert!(reloaded.status.success());
    let output = String::from_utf8_lossy(&reloaded.stdout) + String::from_utf8_lossy(&reloaded.stderr);
    assert!(output.contains("all certificates from its CA are refused"), "{output}");
    check(&other, false);
    ca.write_crl(&list, &[], 2090);
    server.signal(rustix::process::Signal::HUP);
    wait_for("the newest list", || {
        let certificate = Some((one.certificate.clone(), one.key.clone()));
        let setup = TestTlsConfig { certificate, ..TestTlsConfig::new("example.org") };
        external(server, address("S062"), &setup, "example.org", "").is_ok()
    });
}
