//! The settings in `[limits]` and `[stream_management]`.

use stentor_testkit::checked::address;
use stentor_testkit::client::{Client, ask, attribute, header};

use super::hosts::registers;
use super::{Live, Row};

pub(super) const ROWS: &[Row] = &[
    ("limits.stanza_bytes_max", "10_000", |live| is_too_much(live, &"x".repeat(12_000))),
    ("limits.depth_max", "16", |live| is_too_much(live, &("<a>".repeat(20) + &"</a>".repeat(20)))),
    ("limits.attributes_max", "16", |live| is_too_much(live, &many(20, "a"))),
    ("limits.namespaces_max", "4", |live| is_too_much(live, &many(8, "xmlns:a"))),
    ("limits.unauthenticated_bytes_max", "4_096", |live| is_too_much_before_login(live, &"x".repeat(5_000))),
    ("limits.unauthenticated_elements_max", "8", |live| is_too_much_before_login(live, &"<a/>".repeat(9))),
    ("limits.burst_bytes", "10_000", long_message_arrives_late),
    ("limits.streams_max", "1", second_stream_is_refused),
    ("limits.unauthenticated_per_address_max", "1", second_stranger_is_refused),
    ("limits.fruitless_per_minute_max", "10", restless_address_is_refused),
    ("limits.resources_max", "1", second_resource_is_refused),
    ("limits.roster_contacts_max", "1", second_contact_is_refused),
    ("limits.offline_messages_max", "0", message_for_later_is_refused),
    ("limits.offline_bytes_max", "0", message_for_later_is_refused),
    ("limits.nodes_per_account_max", "1", second_node_is_refused),
    ("limits.items_per_minute_max", "1", second_item_is_refused),
    ("limits.registrations_per_hour_max", "1", |live| !registers(live, "registrations", "newcomer")),
    ("stream_management.resume_seconds_max", "77", |live| resumption_time(live) == "77"),
    ("stream_management.push_resume_seconds_max", "7_777", |live| resumption_time_with_push(live) == "7777"),
    ("stream_management.unacknowledged_max", "10", messages_wait_for_acknowledgements),
    ("stream_management.unacknowledged_bytes_max", "16_384", messages_wait_for_acknowledgements),
];

/// An element with as many attributes, whose names begin in this way.
fn many(count: u32, name: &str) -> String {
    let attributes = (0..count).map(|number| format!(" {name}{number}='urn:{number}'"));
    format!("<a{}/>", attributes.collect::<String>())
}

/// True if a message with this content ends the stream.
fn is_too_much(live: &Live, content: &str) -> bool {
    let mut client = live.juliet("writes");
    let _ = client.send_bytes(
        format!("<message type='headline' to='example.org'>{content}</message></stream:stream>").as_bytes(),
    );
    client.rest().contains("<policy-violation")
}

fn is_too_much_before_login(live: &Live, content: &str) -> bool {
    let (mut client, _) = live.stranger("writes");
    let _ = client.send_bytes(format!("<auth>{content}</auth></stream:stream>").as_bytes());
    client.rest().contains("<policy-violation")
}

pub(super) fn long_message_arrives_late(live: &Live) -> bool {
    let mut romeo = live.romeo();
    let long = "x".repeat(60_000);
    let text = format!("<message to='romeo@example.org/a' type='headline'><body>{long}</body></message>");
    let mut juliet = live.juliet("writes");
    juliet.send(&text);
    !live.gets(&mut romeo, "</body>")
}

/// Juliet has a stream all the time.
fn second_stream_is_refused(live: &Live) -> bool {
    is_refused(live, "second stream")
}

/// True if the server closes a new connection from this place without an answer.
fn is_refused(live: &Live, place: &str) -> bool {
    let mut client = Client::clear(&live.server, address(&format!("live {place}")));
    client.send_bytes(header("example.org").as_bytes()).is_err() || !client.gets_features()
}

fn second_stranger_is_refused(live: &Live) -> bool {
    let _first = live.stranger("strangers");
    is_refused(live, "strangers")
}

fn restless_address_is_refused(live: &Live) -> bool {
    (0..12).any(|_| is_refused(live, "restless"))
}

fn second_resource_is_refused(live: &Live) -> bool {
    let mut client = Client::authenticated(&live.server, address("live juliet"), "juliet@example.org");
    client.bind("second").contains("<resource-constraint")
}

fn second_contact_is_refused(live: &Live) -> bool {
    let mut client = live.juliet("adds");
    let mut set = |contact: &str, subscription: &str| {
        let item = format!("<item jid='{contact}@example.org'{subscription}/>");
        ask(&mut client, "", "set", &format!("<query xmlns='jabber:iq:roster'>{item}</query>"))
    };
    let [first, second] = ["first", "second"].map(|contact| set(contact, ""));
    assert!(first.contains("type='result'"), "{first}");
    for contact in ["first", "second"] {
        set(contact, " subscription='remove'");
    }
    second.contains("type='error'")
}

fn message_for_later_is_refused(live: &Live) -> bool {
    let mut client = live.juliet("writes");
    client.send("<message to='away@example.org' type='chat'><body>later</body></message>");
    live.gets(&mut client, "type='error'")
}

fn to_nodes(client: &mut Client, namespace: &str, request: &str) -> String {
    let request = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub{namespace}'>{request}</pubsub>");
    ask(client, "pubsub.example.org", "set", &request)
}

fn second_node_is_refused(live: &Live) -> bool {
    let mut client = live.juliet("creates");
    let [first, second] =
        ["first", "second"].map(|node| to_nodes(&mut client, "", &format!("<create node='{node}'/>")));
    assert!(first.contains("type='result'"), "{first}");
    for node in ["first", "second"] {
        to_nodes(&mut client, "#owner", &format!("<delete node='{node}'/>"));
        live.server.keeps(node);
    }
    second.contains("type='error'")
}

fn second_item_is_refused(live: &Live) -> bool {
    let mut client = live.juliet("publishes");
    to_nodes(&mut client, "", "<create node='news'/>");
    let item = "<publish node='news'><item><note xmlns='urn:example'/></item></publish>";
    let [_, second] = [(); 2].map(|()| to_nodes(&mut client, "", item));
    to_nodes(&mut client, "#owner", "<delete node='news'/>");
    live.server.keeps("news");
    second.contains("type='error'")
}

fn resumption_time(live: &Live) -> String {
    announced_time(live.juliet("resumes"))
}

fn resumption_time_with_push(live: &Live) -> String {
    let mut client = live.juliet("sleeps");
    let request = |name| format!("<{name} xmlns='urn:xmpp:push:0' jid='push.example.org' node='n'/>");
    ask(&mut client, "juliet@example.org", "set", &request("enable"));
    let seconds = announced_time(client);
    ask(&mut live.juliet("wakes"), "juliet@example.org", "set", &request("disable"));
    seconds
}

fn announced_time(mut client: Client) -> String {
    client.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>");
    let enabled = client.until("<enabled") + &client.until(">");
    client.send("</stream:stream>");
    attribute(&enabled, "max").unwrap()
}

/// A client acknowledges nothing. The server sends it only so many messages, and keeps the others in its store.
fn messages_wait_for_acknowledgements(live: &Live) -> bool {
    // A new account has no messages of an earlier call.
    live.server.command(&["user", "remove", "slow@example.org"]);
    live.server.account("slow@example.org");
    let mut slow = Client::online(&live.server, address("live slow"), "slow@example.org/a");
    slow.enable();
    let mut client = live.juliet("writes");
    let long = "x".repeat(1_000);
    for number in 0..40 {
        client.send(&format!(
            "<message to='slow@example.org' type='chat'><body>{number}.{long}</body></message>"
        ));
    }
    !live.gets(&mut slow, "<body>39.")
}
