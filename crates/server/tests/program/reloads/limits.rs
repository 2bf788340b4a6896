//! The settings in `[limits]` and `[stream_management]`.

use stentor_testkit::checked::address;
use stentor_testkit::client::{TestClient, attribute, header, send_iq};

use super::hosts::registers;
use super::{ReloadCase, ReloadFixture};

pub(super) const ROWS: &[ReloadCase] = &[
    ("limits.stanza_bytes_max", "10_000", |fixture| exceeds_limit(fixture, &"x".repeat(12_000))),
    ("limits.depth_max", "16", |fixture| exceeds_limit(fixture, &("<a>".repeat(20) + &"</a>".repeat(20)))),
    ("limits.attributes_max", "16", |fixture| exceeds_limit(fixture, &many(20, "a"))),
    ("limits.namespaces_max", "4", |fixture| exceeds_limit(fixture, &many(8, "xmlns:a"))),
    ("limits.unauthenticated_bytes_max", "4_096", |fixture| {
        exceeds_limit_before_login(fixture, &"x".repeat(5_000))
    }),
    ("limits.unauthenticated_elements_max", "8", |fixture| {
        exceeds_limit_before_login(fixture, &"<a/>".repeat(9))
    }),
    ("limits.burst_bytes", "10_000", long_message_arrives_late),
    ("limits.streams_max", "1", second_stream_is_refused),
    ("limits.unauthenticated_per_address_max", "1", second_unauthenticated_is_refused),
    ("limits.fruitless_per_minute_max", "10", rate_limited_address_is_refused),
    ("limits.resources_max", "1", second_resource_is_refused),
    ("limits.roster_contacts_max", "1", second_contact_is_refused),
    ("limits.offline_messages_max", "0", offline_message_is_refused),
    ("limits.offline_bytes_max", "0", offline_message_is_refused),
    ("limits.nodes_per_account_max", "1", second_node_is_refused),
    ("limits.items_per_minute_max", "1", second_item_is_refused),
    ("limits.registrations_per_hour_max", "1", |fixture| !registers(fixture, "registrations", "newcomer")),
    ("stream_management.resume_seconds_max", "77", |fixture| resumption_time(fixture) == "77"),
    ("stream_management.push_resume_seconds_max", "7_777", |fixture| {
        resumption_time_with_push(fixture) == "7777"
    }),
    ("stream_management.unacknowledged_max", "10", messages_wait_for_acknowledgements),
    ("stream_management.unacknowledged_bytes_max", "16_384", messages_wait_for_acknowledgements),
];

/// An element with `count` attributes, whose names begin with `name`.
fn many(count: u32, name: &str) -> String {
    let attributes = (0..count).map(|number| format!(" {name}{number}='urn:{number}'"));
    format!("<a{}/>", attributes.collect::<String>())
}

/// True if a message with this content ends the stream.
fn exceeds_limit(fixture: &ReloadFixture, content: &str) -> bool {
    let mut client = fixture.juliet("writes");
    let _ = client.send_bytes(
        format!("<message type='headline' to='example.org'>{content}</message></stream:stream>").as_bytes(),
    );
    client.read_to_end().contains("<policy-violation")
}

fn exceeds_limit_before_login(fixture: &ReloadFixture, content: &str) -> bool {
    let (mut client, _) = fixture.connect_unauthenticated("writes");
    let _ = client.send_bytes(format!("<auth>{content}</auth></stream:stream>").as_bytes());
    client.read_to_end().contains("<policy-violation")
}

pub(super) fn long_message_arrives_late(fixture: &ReloadFixture) -> bool {
    let mut romeo = fixture.romeo();
    let long = "x".repeat(60_000);
    let text = format!("<message to='romeo@example.org/a' type='headline'><body>{long}</body></message>");
    let mut juliet = fixture.juliet("writes");
    juliet.send(&text);
    !fixture.receives(&mut romeo, "</body>")
}

/// Juliet has a stream all the time.
fn second_stream_is_refused(fixture: &ReloadFixture) -> bool {
    is_refused(fixture, "second stream")
}

/// True if the server closes a new connection from this source address without a response.
fn is_refused(fixture: &ReloadFixture, source: &str) -> bool {
    let mut client = TestClient::connect_plain(&fixture.server, address(&format!("live {source}")));
    client.send_bytes(header("example.org").as_bytes()).is_err() || !client.gets_features()
}

fn second_unauthenticated_is_refused(fixture: &ReloadFixture) -> bool {
    let _first = fixture.connect_unauthenticated("strangers");
    is_refused(fixture, "strangers")
}

fn rate_limited_address_is_refused(fixture: &ReloadFixture) -> bool {
    (0..12).any(|_| is_refused(fixture, "restless"))
}

fn second_resource_is_refused(fixture: &ReloadFixture) -> bool {
    let mut client = TestClient::authenticated(&fixture.server, address("live juliet"), "juliet@example.org");
    client.bind("second").contains("<resource-constraint")
}

fn second_contact_is_refused(fixture: &ReloadFixture) -> bool {
    let mut client = fixture.juliet("adds");
    let mut set = |contact: &str, subscription: &str| {
        let item = format!("<item jid='{contact}@example.org'{subscription}/>");
        send_iq(&mut client, "", "set", &format!("<query xmlns='jabber:iq:roster'>{item}</query>"))
    };
    let [first, second] = ["first", "second"].map(|contact| set(contact, ""));
    assert!(first.contains("type='result'"), "{first}");
    for contact in ["first", "second"] {
        set(contact, " subscription='remove'");
    }
    second.contains("type='error'")
}

fn offline_message_is_refused(fixture: &ReloadFixture) -> bool {
    let mut client = fixture.juliet("writes");
    client.send("<message to='away@example.org' type='chat'><body>later</body></message>");
    fixture.receives(&mut client, "type='error'")
}

pub(super) fn to_nodes(client: &mut TestClient, namespace: &str, request: &str) -> String {
    let request = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub{namespace}'>{request}</pubsub>");
    send_iq(client, "pubsub.example.org", "set", &request)
}

fn second_node_is_refused(fixture: &ReloadFixture) -> bool {
    let mut client = fixture.juliet("creates");
    let [first, second] =
        ["first", "second"].map(|node| to_nodes(&mut client, "", &format!("<create node='{node}'/>")));
    assert!(first.contains("type='result'"), "{first}");
    for node in ["first", "second"] {
        to_nodes(&mut client, "#owner", &format!("<delete node='{node}'/>"));
        fixture.server.allow_loaded(node);
    }
    second.contains("type='error'")
}

fn second_item_is_refused(fixture: &ReloadFixture) -> bool {
    let mut client = fixture.juliet("publishes");
    to_nodes(&mut client, "", "<create node='news'/>");
    let item = "<publish node='news'><item><note xmlns='urn:example'/></item></publish>";
    let [_, second] = [(); 2].map(|()| to_nodes(&mut client, "", item));
    to_nodes(&mut client, "#owner", "<delete node='news'/>");
    fixture.server.allow_loaded("news");
    second.contains("type='error'")
}

fn resumption_time(fixture: &ReloadFixture) -> String {
    announced_time(fixture.juliet("resumes"))
}

fn resumption_time_with_push(fixture: &ReloadFixture) -> String {
    let mut client = fixture.juliet("sleeps");
    let request = |name| format!("<{name} xmlns='urn:xmpp:push:0' jid='push.example.org' node='n'/>");
    send_iq(&mut client, "juliet@example.org", "set", &request("enable"));
    let seconds = announced_time(client);
    send_iq(&mut fixture.juliet("wakes"), "juliet@example.org", "set", &request("disable"));
    seconds
}

fn announced_time(mut client: TestClient) -> String {
    client.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>");
    let enabled = client.read_until("<enabled") + &client.read_until(">");
    client.send("</stream:stream>");
    attribute(&enabled, "max").unwrap()
}

/// A client acknowledges nothing. The server sends it a limited number of messages, and keeps the others in its store.
fn messages_wait_for_acknowledgements(fixture: &ReloadFixture) -> bool {
    // A new account has no messages of an earlier call.
    fixture.server.command(&["user", "delete", "slow@example.org"]);
    fixture.server.ensure_account("slow@example.org");
    let mut slow = TestClient::online(&fixture.server, address("live slow"), "slow@example.org/a");
    slow.enable_sm();
    let mut client = fixture.juliet("writes");
    let long = "x".repeat(1_000);
    for number in 0..40 {
        client.send(&format!(
            "<message to='slow@example.org' type='chat'><body>{number}.{long}</body></message>"
        ));
    }
    !fixture.receives(&mut slow, "<body>39.")
}
