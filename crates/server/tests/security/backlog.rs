//! Too much traffic: from a client, to a client, and for an account. Each test has its own server.

use std::net::Shutdown;
use std::time::{Duration, Instant};

use stentor_testkit::checked::{CanaryClient, CheckedServer, address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::values;

const SM: &str = "xmlns='urn:xmpp:sm:3'";

fn message(to: &str, body: &str) -> String {
    format!("<message to='{to}' type='chat'><body>{body}</body></message>")
}

/// A rate limit slows an honest client down, and loses none of its stanzas.
#[test]
fn rate_limit_delays_without_losing_stanzas() {
    let server = CheckedServer::start(&[
        ("STENTOR__LIMITS__BYTES_PER_SECOND", "50000"),
        ("STENTOR__LIMITS__BURST_BYTES", "20000"),
    ]);
    let _healthy = CanaryClient::start(&server);
    server.ensure_account("rate@example.org");
    let from = address("rate");
    let mut client = TestClient::online(&server, from, "rate@example.org/a");
    let body = "x".repeat(1_000);
    let mut sent = 0;
    let begun = Instant::now();
    for n in 0..120 {
        let text = message("rate@example.org/a", &format!("{n}.{body}"));
        sent += text.len();
        client.send(&text);
    }
    for n in 0..120 {
        let text = client.read_until("</body>");
        assert!(text.contains(&format!("<body>{n}.")), "{n}: {text}");
    }
    // The client sends 130 kB. The server accepts a burst of 20 kB, and reads up to 16 kB more. The rest takes two
    // seconds or longer.
    assert!(sent > 120_000);
    assert!(begun.elapsed() > Duration::from_secs(1), "{:?}", begun.elapsed());
    // S044: bytes outside stanzas count too.
    client.enable_sm();
    for flood in
        [" ".repeat(120_000), format!("<r {SM}/>").repeat(4_800), format!("<a {SM} h='0'/>").repeat(3_500)]
    {
        let begun = Instant::now();
        client.send(&flood);
        client.sync();
        assert!(begun.elapsed() > Duration::from_secs(1), "{:?} for {:?}", begun.elapsed(), &flood[..9]);
    }
}

/// S042, S043: the server stops reading from a client that does not read, and then ends its connection. The client
/// can resume, and nothing is lost.
#[test]
fn s042_client_that_does_not_read_can_resume() {
    let server = CheckedServer::start(&[
        ("STENTOR__LIMITS__OFFLINE_BYTES_MAX", "67108864"),
        ("STENTOR__STREAM_MANAGEMENT__UNACKNOWLEDGED_MAX", "100000"),
        ("STENTOR__STREAM_MANAGEMENT__UNACKNOWLEDGED_BYTES_MAX", "67108864"),
    ]);
    let _healthy = CanaryClient::start(&server);
    server.ensure_account("deaf@example.org");
    server.ensure_account("talker@example.org");
    let from = address("S042");
    let before = server.resident_bytes();

    // The client sends requests and does not read the responses. The server stops reading from it.
    let mut requester = TestClient::online(&server, from, "talker@example.org/asking");
    requester.socket().set_write_timeout(Some(Duration::from_secs(2))).unwrap();
    let query =
        "<iq type='get' id='q'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>".repeat(100);
    let mut sent_bytes = 0;
    while sent_bytes < 200_000_000 && requester.send_bytes(query.as_bytes()).is_ok() {
        sent_bytes += query.len();
    }
    assert!(sent_bytes < 100_000_000, "the server read on: {sent_bytes}");
    let grown = server.resident_bytes().saturating_sub(before);
    assert!(grown < 32 * 1024 * 1024, "{grown} bytes for one client that does not read");
    drop(requester);

    // Others send headlines to the client, which no log keeps. Its connection is ended. After resuming, it gets all
    // that it has missed.
    let mut non_reader = TestClient::online(&server, from, "deaf@example.org/a");
    let id = non_reader.enable_sm();
    let mut sender = TestClient::online(&server, from, "talker@example.org/a");
    let body = "x".repeat(10_000);
    let mut count = 0;
    while !server.log().iter().any(|line| line.contains("a client is not reading")) {
        assert!(count < 4_000, "nothing holds it");
        for _ in 0..20 {
            let text = message("deaf@example.org/a", &format!("{count}.{body}"));
            sender.send(&text.replace("chat", "headline"));
            count += 1;
        }
        sender.sync();
    }
    let mut again = TestClient::authenticated(&server, from, "deaf@example.org");
    again.send(&format!("<resume {SM} previd='{id}' h='0'/>"));
    again.read_until("<resumed");
    for n in 0..count {
        let text = again.read_until("</body>");
        assert!(text.contains(&format!("<body>{n}.")), "{n} of {count}: {}", &text[..200]);
    }
    drop((non_reader, again, sender));
}

/// S042: a client that closes its sending side has ended the connection. This holds in each stage, and also if the
/// client does not read the responses to its requests.
#[test]
fn s042_half_closed_connection_ends() {
    let server = CheckedServer::start(&[
        ("STENTOR__LIMITS__IDLE_SECONDS", "5"),
        ("STENTOR__LIMITS__ANSWER_SECONDS_MAX", "1"),
    ]);
    let _healthy = CanaryClient::start(&server);
    server.ensure_account("half@example.org");
    let from = address("S042 half");
    let is_over = || values(server.http.unwrap())["stentor_connections"] <= 1.0;
    let mut features = TestClient::connect_plain(&server, from);
    features.open_stream();
    features.read_until("</stream:features>");
    let mut managed = TestClient::online(&server, from, "half@example.org/managed");
    let id = managed.enable_sm();
    let stages = [
        TestClient::connect_plain(&server, from),
        features,
        TestClient::starttls(&server, from, "example.org").0,
        TestClient::authenticated(&server, from, "half@example.org"),
        TestClient::online(&server, from, "half@example.org/plain"),
        managed,
    ];
    for client in stages.iter() {
        client.socket().shutdown(Shutdown::Write).unwrap();
    }
    wait_for("the server lets go of them", is_over);
    drop(stages);
    let mut again = TestClient::authenticated(&server, from, "half@example.org");
    again.send(&format!("<resume {SM} previd='{id}' h='0'/>"));
    again.read_until("<resumed");
    drop(again);

    // The server has stopped reading from this client. So it does not see that the client has closed its sending
    // side.
    let query =
        "<iq type='get' id='q'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>".repeat(100);
    let mut non_reader = TestClient::online(&server, from, "half@example.org/deaf");
    while non_reader.send_some(query.as_bytes()) == query.len() {}
    non_reader.socket().shutdown(Shutdown::Write).unwrap();
    wait_for("it is given up", is_over);
    drop(non_reader);
}

/// The server accepts 64 unconfirmed stanzas at a time. Clients send more in one write, and all are acknowledged.
#[test]
fn stanzas_beyond_the_window_are_acknowledged() {
    let server = CheckedServer::start(&[]);
    let _healthy = CanaryClient::start(&server);
    server.ensure_account("window@example.org");
    server.ensure_account("away@example.org");
    let from = address("window");
    let mut client = TestClient::online(&server, from, "window@example.org/a");
    client.enable_sm();
    let mut sent = 0;
    for size in [63, 64, 65, 129, 1_000] {
        let burst = message("away@example.org", "x").repeat(size);
        sent += size;
        client.send(&(burst + &format!("<r {SM}/>")));
        client.read_until(&format!("h='{sent}'"));
    }
    // Large stanzas that reach the limit in bytes.
    let large = message("away@example.org", &"x".repeat(100_000));
    for _ in 0..10 {
        client.send(&large);
        sent += 1;
    }
    client.send(&format!("<r {SM}/>"));
    client.read_until(&format!("h='{sent}'"));
}

/// S113, S114: when an account's storage is full, each further message gets one error and is not stored.
#[test]
fn s113_message_beyond_the_quota_is_refused() {
    for (setting, value, body) in [
        ("STENTOR__LIMITS__OFFLINE_MESSAGES_MAX", "10", 10),
        ("STENTOR__LIMITS__OFFLINE_BYTES_MAX", "50000", 4_800),
    ] {
        let server = CheckedServer::start(&[(setting, value)]);
        let _healthy = CanaryClient::start(&server);
        server.ensure_account("flooder@example.org");
        server.ensure_account("away@example.org");
        let from = address("S113");
        let mut flooder = TestClient::online(&server, from, "flooder@example.org/a");
        let body = "x".repeat(body);
        for n in 0..40 {
            flooder.send(&format!(
                "<message id='m{n}' to='away@example.org' type='chat'><body>{n}.{body}</body></message>"
            ));
        }
        let mut refused = Vec::new();
        while refused.last().is_none_or(|last| last != "m39") {
            let text = flooder.read_until("</message>");
            assert!(text.contains("type='error'") && text.contains("<service-unavailable"), "{text}");
            refused.push(text.split(" id='").nth(1).unwrap().split('\'').next().unwrap().to_owned());
        }
        let mut away = TestClient::bound(&server, from, "away@example.org/a");
        away.send("<presence/>");
        for n in 0..40 - refused.len() {
            let text = away.read_until("</body>");
            assert!(text.contains(&format!("<body>{n}.")), "{setting} {n}: {text}");
            assert!(!refused.contains(&format!("m{n}")), "{n}: delivered, and refused");
        }
        let rest = away.sync();
        assert!(!rest.contains("<body"), "{rest}");
        assert!((9..=10).contains(&(40 - refused.len())), "{setting}: {} were kept", 40 - refused.len());
    }
}

/// S113: a client has more offline messages than it may leave unread or unacknowledged. It gets all of them in order.
#[test]
fn s113_long_backlog_arrives_in_order() {
    let server = CheckedServer::start(&[]);
    let _healthy = CanaryClient::start(&server);
    server.ensure_account("writer@example.org");
    server.ensure_account("reader@example.org");
    let from = address("S113 backlog");
    let mut writer = TestClient::online(&server, from, "writer@example.org/a");
    let body = "x".repeat(20_000);
    let mut write = |from: usize, to: usize| {
        for n in from..to {
            writer.send(&message("reader@example.org", &format!("{n}.{body}")));
        }
        writer.sync();
    };
    // For a client with stream management, `before` is the count that it has already acknowledged.
    let expect = |reader: &mut TestClient, numbers: std::ops::Range<usize>, before: Option<usize>| {
        for n in numbers {
            let text = reader.read_until("</body>");
            assert!(text.contains(&format!("<body>{n}.")), "{n}: {}", &text[..text.len().min(300)]);
            if let Some(before) = before {
                reader.send(&format!("<a {SM} h='{}'/>", before + n + 1));
            }
        }
    };
    // At login, there are 2 MB of offline messages. One client uses stream management, and one does not.
    write(0, 100);
    let mut managed = TestClient::bound(&server, from, "reader@example.org/a");
    managed.enable_sm();
    managed.send("<presence/>");
    managed.read_until("<presence");
    managed.read_until(">");
    managed.send(&format!("<a {SM} h='1'/>"));
    expect(&mut managed, 0..100, Some(1));
    // The messages arrive in one burst while the client is online.
    write(100, 200);
    expect(&mut managed, 100..200, Some(1));
    managed.sync();
    managed.send("</stream:stream>");
    managed.read_to_end();
    write(0, 100);
    let mut plain = TestClient::bound(&server, from, "reader@example.org/b");
    plain.send("<presence/>");
    expect(&mut plain, 0..100, None);
    let rest = plain.sync();
    assert!(!rest.contains("<body"), "{}", rest.len());
}
