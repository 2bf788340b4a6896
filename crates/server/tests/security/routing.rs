//! Sections E and F: addresses, roster, presence and stream management. `crates/entities` tests the delivery and
//! subscription tables of RFC 6121. The tests here need a stream of the real server.

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address};
use stentor_testkit::client::TestClient;
use stentor_testkit::scram::ClientChannelBinding;

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S090 S092 spellings of an address", spellings),
    ("S093 S094 addresses at their limits, and keys", limits_and_keys),
    ("S095 names are not kept", names_are_not_kept),
    ("S096 what peers write does not forge the log", log_injection),
    ("S100 S118 'from' of a client", client_from_attribute),
    ("S101 a roster is its owner's", roster_of_another_user),
    ("S104 forged ids and delays", forged_ids),
    ("S115 times far away", extreme_timestamps),
];

fn spellings(server: &CheckedServer) {
    server.ensure_account("s090@example.org");
    let from = address("S090");
    let mut client = TestClient::online(server, from, "s090@example.org/A");
    for to in ["S090@EXAMPLE.ORG/A", "s\u{ff10}90@example.org/A", "s090@example.org./A"] {
        client.send(&format!("<message to='{to}' id='m'><body>same</body></message>"));
        let message = client.read_until("</message>");
        assert!(message.contains("<body>same"), "{to}: {message}");
    }
    // All spellings name the same account: at login, in commands, on a roster and as a contact.
    for (n, name) in ["S090", "s\u{ff10}90", "\u{ff33}090"].into_iter().enumerate() {
        let (mut other, _) = TestClient::starttls(server, address(&format!("S090 {n}")), "example.org");
        other.authenticate("SCRAM-SHA-256", name, PASSWORD, &ClientChannelBinding::None).unwrap();
        let bound = other.bind("b");
        assert!(bound.contains(">s090@example.org/b<"), "{name}: {bound}");
        let jid = format!("{name}@EXAMPLE.org");
        assert!(server.command(&["user", "show", &jid]).status.success(), "{jid}");
        assert!(!server.command(&["user", "create", &jid, "--password", "x"]).status.success(), "{jid}");
        client.send(&format!(
            "<iq type='set' id='set'><query xmlns='jabber:iq:roster'>\
             <item jid='{name}friend@EXAMPLE.org' name='n{n}'/></query></iq>"
        ));
        client.read_until("id='set'");
    }
    client.send("<iq type='get' id='get'><query xmlns='jabber:iq:roster'/></iq>");
    let roster = client.read_until("id='get'") + &client.read_until("</iq>");
    let roster = roster.rsplit("<iq").next().unwrap();
    assert_eq!(roster.matches("<item").count(), 1, "{roster}");
    assert!(roster.contains("jid='s090friend@example.org'") && roster.contains("name='n2'"), "{roster}");
    // The request, the approval and the cancellation of a subscription use three different spellings.
    server.ensure_account("s090friend@example.org");
    let mut friend = TestClient::online(server, from, "s090friend@example.org/A");
    client.send("<presence to='S090FRIEND@example.org' type='subscribe'/>");
    friend.read_until("type='subscribe'");
    friend.send("<presence to='\u{ff33}090@Example.Org' type='subscribed'/>");
    client.read_until("type='subscribed'");
    friend.send("<presence><status>seen</status></presence>");
    client.read_until("<status>seen</status>");
    friend.send("<presence to='S090@example.org.' type='unsubscribed'/>");
    client.read_until("type='unsubscribed'");
    client.sync();
    // Resources are case-sensitive. Invalid addresses get an error.
    client.send("<iq type='get' id='q' to='s090@example.org/a'><x xmlns='urn:x'/></iq>");
    assert!(client.read_until("</iq>").contains("<service-unavailable"));
    for to in [
        "s090@example.org/\u{202e}",
        "@example.org",
        "s090@",
        "a@b@c",
        "s090@exa mple.org",
        "s 090@example.org",
        "xn--a@xn--a.example",
        "s090@xn--example-.org",
        "s090@-example.org/",
    ] {
        client.send(&format!("<iq type='get' id='q' to='{to}'><x xmlns='urn:x'/></iq>"));
        let response = client.read_until("</iq>");
        assert!(response.contains("type='error'"), "{to}: {response}");
    }
}

fn limits_and_keys(server: &CheckedServer) {
    let from = address("S093");
    server.ensure_account("s093@example.org");
    let mut client = TestClient::online(server, from, "s093@example.org/a");
    let name = |bytes: usize| "n".repeat(bytes);
    for (to, is_address) in [
        (format!("{}@example.org", name(1_023)), true),
        (format!("{}@example.org", name(1_024)), false),
        (format!("s093@example.org/{}", name(1_023)), true),
        (format!("s093@example.org/{}", name(1_024)), false),
        (format!("{0}@example.org/{0}", name(1_023)), true),
        // The limit counts bytes, not characters.
        (format!("s093@example.org/{}n", "\u{e9}".repeat(511)), true),
        (format!("s093@example.org/{}", "\u{e9}".repeat(512)), false),
        (format!("{}n@example.org", "\u{e9}".repeat(511)), true),
        (format!("{}@example.org", "\u{e9}".repeat(512)), false),
    ] {
        client.send(&format!("<iq type='get' id='q' to='{to}'><x xmlns='urn:x'/></iq>"));
        let response = client.read_until("</iq>");
        let expected = if is_address { "<service-unavailable" } else { "<jid-malformed" };
        assert!(response.contains(expected), "{}: {response}", to.len());
    }
    // Accounts whose names have a special meaning for file systems or databases.
    for (n, name) in
        ["..", "a%2e%2e", "user%host", "a\\20b", "a\\..\\b", "robert;drop", "con", "%00"].iter().enumerate()
    {
        let jid = format!("{name}@example.org");
        server.ensure_account(&jid);
        let mut one = TestClient::online(server, address(&format!("S094 {n}")), &format!("{jid}/a"));
        one.send(&format!("<message to='{jid}/a'><body>to myself</body></message>"));
        one.read_until("<body>to myself");
    }
    // Texts that cannot be an account's name.
    for (n, name) in ["../x", "/etc/passwd", "x/../../data", "a\0b", "' OR '1'='1", "x'; DROP TABLE"]
        .into_iter()
        .enumerate()
    {
        let (mut client, _) =
            TestClient::starttls(server, address(&format!("S094 login {n}")), "example.org");
        let failure =
            client.authenticate("SCRAM-SHA-256", name, PASSWORD, &ClientChannelBinding::None).unwrap_err();
        assert!(
            failure.contains("<not-authorized") || failure.contains("<malformed-request"),
            "{name}: {failure}"
        );
        if !name.contains('\0') {
            let added =
                server.command(&["user", "create", &format!("{name}@example.org"), "--password", PASSWORD]);
            assert!(!added.status.success(), "{name}");
        }
    }
    assert!(!server.folder().parent().unwrap().join("data").exists());
    assert!(!server.folder().join("x").exists() && !server.folder().join("data/x").exists());
}

/// Stanzas with many new names, in every place that can hold one. Their memory must be freed. The names of accounts
/// are left out, because accounts are loaded and unloaded later.
fn names_are_not_kept(server: &CheckedServer) {
    let from = address("S095");
    server.ensure_account("s095@example.org");
    let mut client = TestClient::online(server, from, "s095@example.org/a");
    let mut round = |from: usize, count: usize| {
        for n in from..from + count {
            client.send(&format!(
                "<iq type='get' id='i{n}' to='s095@example.org/r{n}'><e{n} xmlns='urn:n:{n}' a{n}='v'/></iq>\
                 <message to='s095@example.org/gone{n}' type='headline'><p{n}:e xmlns:p{n}='urn:p:{n}'/></message>\
                 <presence to='d{n}.example.org' type='unavailable'/>"
            ));
            if n % 64 == 0 {
                client.sync();
            }
        }
        client.sync();
    };
    // The first round fills everything that stays in use.
    round(0, 4_000);
    let before = server.resident_bytes();
    round(4_000, 16_000);
    let grown = server.resident_bytes().saturating_sub(before);
    println!("S095: {grown} bytes for 16,000 of each name");
    // 80,000 names of some 50 bytes need 4 MB, and twice that with a table that indexes them.
    assert!(grown < 3 * 1024 * 1024, "{grown} bytes");
}

fn log_injection(server: &CheckedServer) {
    let from = address("S096");
    let (mut client, _) = TestClient::starttls(server, from, "example.org");
    let name = "a\u{1b}[31m\n{\"level\":\"FORGED\"}";
    let failure = client.authenticate("SCRAM-SHA-256", name, "x", &ClientChannelBinding::None);
    assert!(failure.is_err());
    server.ensure_account("s096@example.org");
    let mut client = TestClient::online(server, from, "s096@example.org/a");
    client.send("<iq type='get' id='q' to='s096@example.org/&#10;FORGED'><x xmlns='urn:x'/></iq>");
    client.read_until("<jid-malformed");
    client.read_until("</iq>");
    let mut client = TestClient::authenticated(server, from, "s096@example.org");
    assert!(client.bind("&#10;{&quot;level&quot;:&quot;FORGED&quot;}").contains("<bad-request"));
    for line in server.log() {
        assert!(serde_json::from_str::<serde_json::Value>(&line).is_ok(), "{line}");
        assert!(!line.contains('\u{1b}') && !line.starts_with("{\"level\":\"FORGED"), "{line}");
    }
}

fn client_from_attribute(server: &CheckedServer) {
    let address = address("S100");
    server.ensure_account("s100@example.org");
    for (from, is_accepted) in [
        ("s100@example.org/a", true),
        ("s100@example.org", true),
        ("S100@example.org/a", true),
        ("s100@example.org/b", false),
        ("healthy@example.org", false),
        ("example.org", false),
        ("example.com", false),
        ("not an @ address", false),
    ] {
        let mut client = TestClient::online(server, address, "s100@example.org/a");
        client.send(&format!("<message from='{from}' to='s100@example.org/a'><body>.</body></message>"));
        if is_accepted {
            let message = client.read_until("</message>");
            assert!(message.contains("from='s100@example.org/a'"), "{message}");
        } else {
            let end = client.read_to_end();
            assert!(end.contains("<invalid-from") || end.contains("<jid-malformed"), "{from}: {end}");
            assert!(!end.contains("<body"), "{from}: {end}");
            for other in [
                "<presence from='FROM'/>",
                "<iq type='get' id='q' from='FROM'><ping xmlns='urn:xmpp:ping'/></iq>",
            ] {
                let mut client = TestClient::online(server, address, "s100@example.org/a");
                client.send(&other.replace("FROM", from));
                let end = client.read_to_end();
                assert!(end.contains("<invalid-from") || end.contains("<jid-malformed"), "{from}: {end}");
                assert!(!end.contains("id='q'"), "{from}: {end}");
            }
        }
    }
}

fn roster_of_another_user(server: &CheckedServer) {
    let from = address("S101");
    server.ensure_account("s101@example.org");
    server.ensure_account("mallory@example.org");
    let mut owner = TestClient::online(server, from, "s101@example.org/a");
    owner.send("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
    owner.read_until("</iq>");
    let mut mallory = TestClient::online(server, from, "mallory@example.org/a");
    let push = "<query xmlns='jabber:iq:roster'><item jid='evil@example.org' subscription='both'/></query>";
    let assert_refused = |mallory: &mut TestClient, owner: &mut TestClient| {
        for (kind, to) in [("set", ""), ("get", ""), ("set", "/a"), ("get", "/a")] {
            mallory.send(&format!("<iq type='{kind}' id='x' to='s101@example.org{to}'>{push}</iq>"));
            let response = mallory.read_until("id='x'") + &mallory.read_until(">");
            assert!(response.contains("type='error'"), "{to} {kind}: {response}");
            let got = owner.sync();
            assert!(!got.contains("evil"), "{to} {kind}: {got}");
        }
    };
    // First the sender is a non-contact.
    assert_refused(&mut mallory, &mut owner);
    // Then it is a contact, who sees the owner's presence and can send requests to its clients.
    let befriend = ["user", "befriend", "s101@example.org", "mallory@example.org"];
    assert!(server.command(&befriend).status.success());
    owner.read_until("mallory@example.org");
    owner.sync();
    mallory.send("<iq type='get' id='other' to='s101@example.org/a'><x xmlns='urn:x'/></iq>");
    owner.read_until("id='other'");
    owner.read_until("</iq>");
    assert_refused(&mut mallory, &mut owner);
    owner.send("<iq type='get' id='r2'><query xmlns='jabber:iq:roster'/></iq>");
    let roster = owner.read_until("r2") + &owner.read_until(">");
    assert!(!roster.contains("evil"), "{roster}");
}

fn forged_ids(server: &CheckedServer) {
    let from = address("S104");
    server.ensure_account("s104@example.org");
    let mut client = TestClient::online(server, from, "s104@example.org/a");
    let forged = "<stanza-id xmlns='urn:xmpp:sid:0' by='s104@example.org' id='forged'/>".repeat(5);
    let by_prefix = "<f:stanza-id xmlns:f='urn:xmpp:sid:0' by='S104@example.org' id='forged'/>".repeat(5);
    client.send(&format!(
        "<message to='s104@example.org/a' type='chat'>{forged}<body>.</body>{by_prefix}</message>"
    ));
    let message = client.read_until("</message>");
    assert!(!message.contains("forged"), "{message}");
    assert_eq!(message.matches("stanza-id").count(), 1, "{message}");
    // The server adds its own timestamp to a stored message. The sender has added one too.
    let mut sender = TestClient::online(server, from, "s104@example.org/b");
    server.ensure_account("away104@example.org");
    let forged = |tag: &str, declared: &str| {
        format!("<{tag} {declared}='urn:xmpp:delay' from='EXAMPLE.org' stamp='2001-01-01T00:00:00Z'/>")
            .repeat(5)
    };
    let delays = forged("delay", "xmlns") + &forged("d:delay", "xmlns:d");
    sender
        .send(&format!("<message to='away104@example.org' type='chat'><body>late</body>{delays}</message>"));
    sender.sync();
    let mut away = TestClient::bound(server, from, "away104@example.org/a");
    away.send("<presence/>");
    away.read_until("<message");
    let message = away.read_until("</message>");
    assert!(!message.contains("2001-01-01"), "a stamp in the server's name: {message}");
}

fn extreme_timestamps(server: &CheckedServer) {
    let from = address("S115");
    server.ensure_account("s115@example.org");
    let mut client = TestClient::online(server, from, "s115@example.org/a");
    for stamp in ["9999999-01-01T00:00:00Z", "0000-00-00T00:00:00Z", "-1", "2026-13-45T99:99:99+99:99", ""] {
        client.send(&format!(
            "<message to='s115@example.org/a' type='chat'><body>.</body>\
             <delay xmlns='urn:xmpp:delay' from='elsewhere.example' stamp='{stamp}'/></message>"
        ));
        client.read_until("</message>");
    }
    client.sync();
}
