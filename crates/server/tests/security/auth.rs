//! Authentication.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use sha2::{Digest, Sha256};

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::{SASL, TestClient, TestTlsConfig};
use stentor_testkit::scram::{self, ClientChannelBinding};

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S050 PLAIN for somebody else", plain_with_other_authzid),
    ("S052 mechanisms that are not offered", mechanisms_not_offered),
    ("S053 a user who does not exist", unknown_user),
    ("S055 SCRAM done wrong", invalid_scram_exchanges),
    ("S056 channel binding", channel_binding),
    ("S057 what was offered is signed", offer_is_signed),
    ("S059 SASL out of order and out of size", out_of_order),
    ("S060 brute force", brute_force),
];

fn plain(client: &mut TestClient, authzid: &str, authcid: &str, password: &str) -> Result<String, String> {
    let text = BASE64.encode(format!("{authzid}\0{authcid}\0{password}"));
    client.send(&format!("<auth xmlns='{SASL}' mechanism='PLAIN'>{text}</auth>"));
    scram::response(client)
}

fn plain_with_other_authzid(server: &CheckedServer) {
    server.ensure_account("s050@example.org");
    server.ensure_account("victim@example.org");
    for (n, (authzid, is_accepted)) in [
        ("", true),
        ("s050@example.org", true),
        ("S050@EXAMPLE.org", true),
        ("victim@example.org", false),
        ("s050@example.net", false),
        ("s050@example.org/phone", false),
        ("s050", false),
        ("example.org", false),
        (" s050@example.org", false),
        ("s050@example.org@example.org", false),
    ]
    .into_iter()
    .enumerate()
    {
        let from = address(&format!("S050 {n}"));
        let (mut client, _) = TestClient::starttls(server, from, "example.org");
        let response = plain(&mut client, authzid, "s050", PASSWORD);
        assert_eq!(response.is_ok(), is_accepted, "{authzid:?}: {response:?}");
        if is_accepted {
            client.open_stream();
            client.read_until("</stream:features>");
            let bound = client.bind("a");
            assert!(bound.contains(">s050@example.org/a<"), "{bound}");
        }
    }
}

fn mechanisms_not_offered(server: &CheckedServer) {
    let names = [
        "ANONYMOUS",
        "DIGEST-MD5",
        "CRAM-MD5",
        "LOGIN",
        "EXTERNAL",
        "X-OAUTH2",
        "",
        "scram-sha-256",
        "PLAIN ",
    ];
    for (n, name) in names.into_iter().enumerate() {
        let (mut client, features) =
            TestClient::starttls(server, address(&format!("S052 {n}")), "example.org");
        assert!(!features.contains(&format!("<mechanism>{name}</mechanism>")), "{features}");
        client.send(&format!("<auth xmlns='{SASL}' mechanism='{name}'>AGEAYg==</auth>"));
        let failure = scram::response(&mut client).unwrap_err();
        assert!(failure.contains("<invalid-mechanism"), "{name}: {failure}");
    }
}

fn unknown_user(server: &CheckedServer) {
    server.ensure_account("s053@example.org");
    let try_login = |local: &str| {
        let (mut client, features) =
            TestClient::starttls(server, address(&format!("S053 {local}")), "example.org");
        let challenge =
            scram::begin(&mut client, "SCRAM-SHA-256", local, &ClientChannelBinding::None).unwrap();
        let message = scram::finish(&challenge, local, "wrong", &ClientChannelBinding::None);
        let failure = scram::respond(&mut client, &message).unwrap_err();
        let fields: Vec<String> = challenge.split(',').skip(1).map(str::to_owned).collect();
        let mechanisms = features.split("<mechanisms").nth(1).unwrap().split("</mechanisms>").next().unwrap();
        (fields, failure, mechanisms.to_owned())
    };
    let known = try_login("s053");
    let unknown = try_login("nobody-53");
    assert_eq!(unknown, try_login("nobody-53"), "the salt is stable");
    let other = try_login("nobody-54");
    assert_ne!(unknown.0[0], other.0[0], "and another for each");
    assert_eq!(known.0[0].len(), unknown.0[0].len());
    assert_eq!(known.0[1], unknown.0[1], "iterations");
    assert_eq!((known.1, known.2), (unknown.1, unknown.2));
}

fn invalid_scram_exchanges(server: &CheckedServer) {
    server.ensure_account("s055@example.org");
    let mut n = 0;
    let mut check = |expected: &str, run: &dyn Fn(&mut TestClient) -> Result<(), String>| {
        n += 1;
        let (mut client, _) = TestClient::starttls(server, address(&format!("S055 {n}")), "example.org");
        let failure = run(&mut client).unwrap_err();
        assert!(failure.contains(expected), "{n}: {failure}");
    };
    let exchange = |client: &mut TestClient,
                    mechanism: &str,
                    binding: &ClientChannelBinding,
                    change: &dyn Fn(String) -> String| {
        let challenge = scram::begin(client, mechanism, "s055", binding)?;
        let message = change(scram::finish(&challenge, "s055", PASSWORD, binding));
        scram::respond(client, &message)
    };
    let sha = "SCRAM-SHA-256";
    let plus = "SCRAM-SHA-256-PLUS";
    // The server offered channel binding. The client claims that it did not.
    check("<not-authorized", &|c| exchange(c, sha, &ClientChannelBinding::Unused, &|m| m));
    check("<not-authorized", &|c| {
        exchange(c, plus, &ClientChannelBinding::To("tls-exporter", vec![1; 32]), &|m| m)
    });
    check("<not-authorized", &|c| {
        exchange(c, plus, &ClientChannelBinding::To("tls-unique", vec![1; 12]), &|m| m)
    });
    // The mechanism and the channel binding flag contradict each other.
    check("<malformed-request", &|c| exchange(c, plus, &ClientChannelBinding::None, &|m| m));
    check("<malformed-request", &|c| {
        exchange(c, sha, &ClientChannelBinding::To("tls-exporter", vec![1; 32]), &|m| m)
    });
    check("<not-authorized", &|c| {
        exchange(c, sha, &ClientChannelBinding::None, &|m| m.replace("c=biws", "c=eSws"))
    });
    check("<not-authorized", &|c| {
        exchange(c, sha, &ClientChannelBinding::None, &|m| m.replace("r=fyko", "r=fyka"))
    });
    check("<not-authorized", &|c| {
        exchange(c, sha, &ClientChannelBinding::None, &|m| m.replace(",p=", "x,p="))
    });
    check("<not-authorized", &|c| {
        exchange(c, sha, &ClientChannelBinding::None, &|m| m.replace(",p=", ",m=x,p="))
    });
    let no_proof = |m: String| m.split(",p=").next().unwrap().to_owned();
    check("<malformed-request", &|c| exchange(c, sha, &ClientChannelBinding::None, &no_proof));
    // A valid message of one stream is not valid on another.
    let (mut client, _) = TestClient::starttls(server, address("S055"), "example.org");
    let challenge = scram::begin(&mut client, sha, "s055", &ClientChannelBinding::None).unwrap();
    let right = scram::finish(&challenge, "s055", PASSWORD, &ClientChannelBinding::None);
    scram::respond(&mut client, &right).unwrap();
    check("<not-authorized", &|c| exchange(c, sha, &ClientChannelBinding::None, &|_| right.clone()));
}

fn channel_binding(server: &CheckedServer) {
    server.ensure_account("s056@example.org");
    let open = |setup: &TestTlsConfig| {
        let mut client = TestClient::connect_tls(server, address("S056"), setup).unwrap();
        client.open_stream();
        let features = client.read_until("</stream:features>");
        (client, features)
    };
    let setup = TestTlsConfig::new("example.org");
    let (mut client, features) = open(&setup);
    for expected in ["-PLUS<", "urn:xmpp:sasl-cb:0", "'tls-exporter'", "'tls-server-end-point'"] {
        assert!(features.contains(expected), "{expected}: {features}");
    }
    assert!(!features.contains("tls-unique"), "{features}");
    let bound = ClientChannelBinding::exporter(&mut client);
    client.authenticate("SCRAM-SHA-256-PLUS", "s056", PASSWORD, &bound).unwrap();
    let (mut client, _) = open(&setup);
    let bound = ClientChannelBinding::end_point(&mut client);
    client.authenticate("SCRAM-SHA-256-PLUS", "s056", PASSWORD, &bound).unwrap();
    // S058: a channel binding of one connection is not valid on another.
    let (mut other, _) = open(&setup);
    let bound = ClientChannelBinding::exporter(&mut other);
    let (mut client, _) = open(&setup);
    client.authenticate("SCRAM-SHA-256-PLUS", "s056", PASSWORD, &bound).unwrap_err();
    // With TLS 1.2, clients would bind to tls-unique. The server does not support that, so it offers no mechanism
    // with channel binding.
    const TLS12: &[&rustls::SupportedProtocolVersion] = &[&rustls::version::TLS12];
    let (mut client, features) = open(&TestTlsConfig { versions: TLS12, ..setup });
    assert!(!features.contains("-PLUS<") && !features.contains("urn:xmpp:sasl-cb:0"), "{features}");
    client.authenticate("SCRAM-SHA-256", "s056", PASSWORD, &ClientChannelBinding::Unused).unwrap();
    // Channel binding also works over STARTTLS, on the second host.
    server.ensure_account("s056@example.net");
    let (mut client, _) = TestClient::starttls(server, address("S056"), "example.net");
    let bound = ClientChannelBinding::end_point(&mut client);
    client.authenticate("SCRAM-SHA-256-PLUS", "s056", PASSWORD, &bound).unwrap();
}

/// XEP-0474: the server signs a hash of its offer. If somebody shortens the list on the way, the client notices.
/// Nobody can change the hash either.
fn offer_is_signed(server: &CheckedServer) {
    server.ensure_account("s057@example.org");
    let (mut client, features) = TestClient::starttls(server, address("S057"), "example.org");
    let named = |begin: &str, end: char| -> Vec<String> {
        let names = features.split(begin).skip(1).map(|rest| rest.split(end).next().unwrap().to_owned());
        names.collect()
    };
    let mut mechanisms = named("<mechanism>", '<');
    let mut bindings = named("<channel-binding type='", '\'');
    // Each mechanism is listed twice, because XEP-0388 has a list of its own.
    mechanisms.sort();
    mechanisms.dedup();
    // Mechanisms for tokens are listed separately (XEP-0484 3.1).
    mechanisms.retain(|name| !name.starts_with("HT-"));
    bindings.sort();
    assert!(mechanisms.len() > 3 && bindings.len() > 1, "{features}");
    let hash = |mechanisms: &[String], bindings: &[String]| {
        let text = mechanisms.join("\u{1e}") + "\u{1f}" + &bindings.join("\u{1e}");
        format!("h={}", BASE64.encode(Sha256::digest(text)))
    };
    let challenge = scram::begin(&mut client, "SCRAM-SHA-256", "s057", &ClientChannelBinding::None).unwrap();
    let right = hash(&mechanisms, &bindings);
    assert!(challenge.split(',').any(|field| field == right), "{challenge}");
    let stripped: Vec<String> = mechanisms.iter().filter(|name| !name.ends_with("-PLUS")).cloned().collect();
    for altered in [hash(&stripped, &bindings), hash(&mechanisms, &bindings[1..])] {
        assert_ne!(altered, right);
        // The client's proof covers the challenge as the client received it.
        let (mut client, _) = TestClient::starttls(server, address("S057"), "example.org");
        let challenge =
            scram::begin(&mut client, "SCRAM-SHA-256", "s057", &ClientChannelBinding::None).unwrap();
        let message = scram::finish(
            &challenge.replace(&right, &altered),
            "s057",
            PASSWORD,
            &ClientChannelBinding::None,
        );
        let failure = scram::respond(&mut client, &message).unwrap_err();
        assert!(failure.contains("<not-authorized"), "{failure}");
    }
    let message = scram::finish(&challenge, "s057", PASSWORD, &ClientChannelBinding::None);
    scram::respond(&mut client, &message).unwrap();
}

fn out_of_order(server: &CheckedServer) {
    let mut n = 0;
    let mut check = |sent: &str, expected: &[&str]| {
        n += 1;
        let (mut client, _) = TestClient::starttls(server, address(&format!("S059 {n}")), "example.org");
        let _ = client.send_bytes(sent.as_bytes());
        let _ = client.send_bytes(b"</stream:stream>");
        let end = client.read_to_end();
        assert!(expected.iter().any(|expected| end.contains(expected)), "{n}: {end}");
    };
    let auth = |text: &str| format!("<auth xmlns='{SASL}' mechanism='PLAIN'>{text}</auth>");
    check(&format!("<response xmlns='{SASL}'>AGEAYg==</response>"), &["<malformed-request"]);
    check(&format!("<abort xmlns='{SASL}'/>"), &["<aborted"]);
    check(&format!("<auth xmlns='{SASL}'>AGEAYg==</auth>"), &["<invalid-mechanism"]);
    check(&auth("!!!!"), &["<incorrect-encoding"]);
    check(&auth("AGEAYg"), &["<incorrect-encoding"]);
    check(&auth("AGEA=Yg="), &["<incorrect-encoding"]);
    check(&auth("A GEAYg=="), &["<incorrect-encoding"]);
    check(&auth("AGEAYg== "), &["<incorrect-encoding"]);
    check(&auth("="), &["<malformed-request", "<not-authorized"]);
    check(&auth("AAAA"), &["<malformed-request", "<not-authorized"]);
    check(&auth(&BASE64.encode("\0a\0b\0c")), &["<malformed-request", "<not-authorized"]);
    check(&auth("<x xmlns='urn:x'/>"), &["<malformed-request"]);
    check(&auth(&"A".repeat(1_000_000)), &["<policy-violation"]);
    let begun = auth("").replace("PLAIN", "SCRAM-SHA-256").replace("></", ">biwsbj1hLHI9YQ==</");
    for (response, expected) in [
        ("A".repeat(1_000_000), "<policy-violation"),
        ("!!!!".to_owned(), "<incorrect-encoding"),
        (BASE64.encode("\0\0"), "<malformed-request"),
        ("=".to_owned(), "<malformed-request"),
    ] {
        check(&format!("{begun}<response xmlns='{SASL}'>{response}</response>"), &[expected]);
    }
    // The fifth failure ends the stream.
    let (mut client, _) = TestClient::starttls(server, address("S059"), "example.org");
    let mut end = String::new();
    for _ in 0..5 {
        client.send(&auth("!!!!"));
        end = client.read_until("</failure>");
    }
    end += &client.read_to_end();
    assert!(end.contains("<policy-violation") && end.ends_with("</stream:stream>"), "{end}");
}

fn brute_force(server: &CheckedServer) {
    server.ensure_account("s060@example.org");
    let attacker = address("S060 stranger");
    let user = address("S060 user");
    let attempt = |from, local: &str, password: &str| {
        let (mut client, _) = TestClient::starttls(server, from, "example.org");
        client.authenticate("SCRAM-SHA-256", local, password, &ClientChannelBinding::None)
    };
    for _ in 0..10 {
        let failure = attempt(attacker, "s060", "wrong").unwrap_err();
        assert!(failure.contains("<not-authorized"), "{failure}");
    }
    // From this address, even the right password is now refused. From other addresses it is accepted.
    let failure = attempt(attacker, "s060", PASSWORD).unwrap_err();
    assert_postponed(&failure);
    attempt(user, "s060", PASSWORD).unwrap();
    // One address tries many accounts.
    let crowd = address("S060 crowd");
    for n in 0..30 {
        attempt(crowd, &format!("s060-{n}"), "123456").unwrap_err();
    }
    server.ensure_account("s060-other@example.org");
    let failure = attempt(crowd, "s060-other", PASSWORD).unwrap_err();
    assert_postponed(&failure);
    attempt(user, "s060-other", PASSWORD).unwrap();
    // Exchanges that began before the limit was reached give no additional guesses.
    let begin = |_| {
        let (mut client, _) = TestClient::starttls(server, address("S060 many"), "example.org");
        let challenge =
            scram::begin(&mut client, "SCRAM-SHA-256", "s060", &ClientChannelBinding::None).unwrap();
        (client, challenge)
    };
    let begun: Vec<_> = (0..11).map(begin).collect();
    for (n, (mut client, challenge)) in begun.into_iter().enumerate() {
        let password = if n < 10 { "wrong" } else { PASSWORD };
        let message = scram::finish(&challenge, "s060", password, &ClientChannelBinding::None);
        let failure = scram::respond(&mut client, &message).unwrap_err();
        assert_eq!(failure.contains("<policy-violation"), n == 10, "{n}: {failure}");
    }
}

/// Checks that the refusal is not a SASL failure, which makes apps ask for another password or disable the account.
fn assert_postponed(response: &str) {
    assert!(response.contains("<policy-violation") && !response.contains("<failure"), "{response}");
}

/// The account and the reason in each log event with this message.
fn logged_refusals(server: &CheckedServer, message: &str) -> Vec<String> {
    let mut refusals = Vec::new();
    for line in server.log() {
        let event: serde_json::Value = serde_json::from_str(&line).unwrap_or_default();
        let field = |name: &str| event[name].as_str().unwrap_or_default().to_owned();
        if field("message") == message {
            refusals.push(format!("{} {}", field("account"), field("reason")));
        }
    }
    refusals
}

/// slixmpp 1.8 tries each SCRAM mechanism with a channel binding that cannot work, and PLAIN last.
#[test]
fn refused_mechanisms_do_not_count_as_wrong_passwords() {
    const LOGINS: usize = 10;
    let server = CheckedServer::start(&[]);
    server.ensure_account("alerts@example.org");
    let unique = ClientChannelBinding::To("tls-unique", vec![1; 12]);
    for n in 0..LOGINS {
        let (mut client, _) = TestClient::starttls(&server, address("old slixmpp"), "example.org");
        for (suffix, binding) in [("-PLUS", &unique), ("", &ClientChannelBinding::Unused)] {
            for hash in ["SHA-512", "SHA-256", "SHA-1"] {
                let mechanism = format!("SCRAM-{hash}{suffix}");
                let failure = scram::begin(&mut client, &mechanism, "alerts", binding).unwrap_err();
                assert!(failure.contains("<not-authorized"), "{mechanism}: {failure}");
            }
        }
        // An address with many failures may still log in to the accounts that it has used. So each login has a new one.
        let name = format!("user{n}");
        server.ensure_account(&format!("{name}@example.org"));
        plain(&mut client, "", &name, PASSWORD).unwrap();
    }
    let refusals = || logged_refusals(&server, "refused a SASL mechanism");
    wait_for("the log", || refusals().len() == 6 * LOGINS);
    assert_eq!(refusals()[0], "alerts@example.org unsupported-channel-binding");
    assert_eq!(refusals()[5], "alerts@example.org channel-binding-downgrade");
    assert_eq!(logged_refusals(&server, "authentication failed"), [""; 0]);
}

#[test]
fn log_names_the_reason_of_a_failed_login() {
    let server = CheckedServer::start(&[]);
    server.ensure_account("juliet@example.org");
    let none = ClientChannelBinding::None;
    let intercepted = ClientChannelBinding::To("tls-exporter", vec![1; 32]);
    let cases = [
        ("SCRAM-SHA-256", "juliet", "wrong", &none, "juliet@example.org wrong-password"),
        ("SCRAM-SHA-256", "nobody", PASSWORD, &none, "nobody@example.org unknown-account"),
        ("SCRAM-SHA-256-PLUS", "juliet", PASSWORD, &intercepted, "juliet@example.org wrong-channel-binding"),
        ("PLAIN", "juliet", "wrong", &none, "juliet@example.org wrong-password"),
        ("PLAIN", "nobody", PASSWORD, &none, "nobody@example.org unknown-account"),
        ("PLAIN", "juliet@example.org", PASSWORD, &none, " invalid-username"),
    ];
    for (n, (mechanism, name, password, binding, expected)) in cases.into_iter().enumerate() {
        let (mut client, _) = TestClient::starttls(&server, address(&format!("reason {n}")), "example.org");
        let failure = match mechanism {
            "PLAIN" => plain(&mut client, "", name, password).unwrap_err(),
            _ => client.authenticate(mechanism, name, password, binding).unwrap_err(),
        };
        assert!(failure.contains("<not-authorized/></failure>"), "{expected}: {failure}");
        let refusals = || logged_refusals(&server, "authentication failed");
        wait_for("the log", || refusals().len() > n);
        assert_eq!(refusals()[n], expected);
    }
}
