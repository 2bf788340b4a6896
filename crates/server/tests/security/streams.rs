//! Streams over sockets: XEP-0198 1.6.3, order of stanzas, floods, and the end of streams.

use std::io::Read;
use std::time::Instant;

use socket2::SockRef;

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, address, scaled_count};
use stentor_testkit::client::{TIMEOUT, TestClient};

pub(crate) const ROWS: &[SecurityCase] = &[
    ("XEP-0198 4: acknowledged", acknowledged),
    ("XEP-0198 4: asked along with a message", ack_requested_with_message),
    ("XEP-0198 5: resumed", resumed),
    ("XEP-0198 5: resumed while attached", resumed_while_attached),
    ("XEP-0198 5: refused once too often", too_many_failed_resumptions),
    ("S043 a thousand stanzas in one write", thousand_in_one_write),
    ("S043 more answers than are written at once", output_beyond_write_limit),
    ("S043 tiny stanzas of a client that does not read", tiny_stanzas),
    ("S044 floods of <r/> and of whitespace", request_flood),
    ("RFC 6120 4.4: closed both ways", closed_both_ways),
];

const SM: &str = "urn:xmpp:sm:3";

fn message(to: &str, body: &str) -> String {
    format!("<message to='{to}' type='chat'><body>{body}</body></message>")
}

fn acknowledged(server: &CheckedServer) {
    let from = address("acknowledged");
    server.ensure_account("ack@example.org");
    let mut client = TestClient::online(server, from, "ack@example.org/a");
    client.enable_sm();
    let mut burst = format!("<r xmlns='{SM}'/>");
    for n in 0..100 {
        burst += &message("ack@example.org/nowhere", &n.to_string());
    }
    burst += &format!("<r xmlns='{SM}'/>");
    client.send(&burst);
    client.read_until("h='100'");
    // An `<r/>` that arrives while another one is being handled gets a response too.
    for n in 101..=120 {
        let text = message("ack@example.org/nowhere", "x");
        client.send(&format!("<r xmlns='{SM}'/>{text}<r xmlns='{SM}'/>"));
        client.read_until(&format!("h='{n}'"));
    }
}

/// The server requests an acknowledgement together with the message. So a client that disconnects at once can
/// acknowledge it, and does not get it again.
fn ack_requested_with_message(server: &CheckedServer) {
    let from = address("asked");
    server.ensure_account("asked@example.org");
    let mut client = TestClient::online(server, from, "asked@example.org/a");
    client.enable_sm();
    client.send(&message("asked@example.org/a", "once"));
    client.read_until("<body>once</body>");
    let behind = client.sync();
    assert_eq!(behind.matches("<r ").count(), 1, "{behind}");
    client.send(&format!("<a xmlns='{SM}' h='2'/></stream:stream>"));
    client.read_to_end();
    let mut again = TestClient::online(server, from, "asked@example.org/a");
    again.send(&message("asked@example.org/a", "then"));
    let before = again.read_until("<body>then");
    assert!(!before.contains("<body>once"), "{before}");
}

fn resumed(server: &CheckedServer) {
    let from = address("resumed");
    server.ensure_account("resume@example.org");
    let mut client = TestClient::online(server, from, "resume@example.org/a");
    let id = client.enable_sm();
    client.send(&message("resume@example.org/a", "before"));
    client.read_until("before");
    client.send(&message("resume@example.org/a", "while cut"));
    client.reset();
    let mut again = TestClient::authenticated(server, from, "resume@example.org");
    again.send(&format!("<resume xmlns='{SM}' previd='{id}' h='1'/>"));
    let resumed = again.read_until("<resumed") + &again.read_until(">");
    assert!(resumed.contains("h='1'") || resumed.contains("h='2'"), "{resumed}");
    if resumed.contains("h='1'") {
        // The last message was lost with the connection, so the client sends it again.
        again.send(&message("resume@example.org/a", "while cut"));
    }
    let before = again.read_until("while cut");
    assert!(!before.contains("<body>before"), "acknowledged by h, and sent again: {before}");
    again.sync();
}

fn resumed_while_attached(server: &CheckedServer) {
    let from = address("attached");
    server.ensure_account("attached@example.org");
    let mut old = TestClient::online(server, from, "attached@example.org/a");
    let id = old.enable_sm();
    old.sync();
    let mut new = TestClient::authenticated(server, from, "attached@example.org");
    new.send(&format!("<resume xmlns='{SM}' previd='{id}' h='1'/>"));
    new.read_until("<resumed");
    let end = old.read_to_end();
    assert!(end.contains("<conflict"), "{end}");
    assert!(end.ends_with("</stream:stream>"), "{end}");
    new.send(&message("attached@example.org/a", "still here"));
    new.read_until("still here");
}

/// After too many refusals, the server ends the stream and the connection without waiting for the client.
fn too_many_failed_resumptions(server: &CheckedServer) {
    let from = address("refused");
    server.ensure_account("refused@example.org");
    let mut client = TestClient::online(server, from, "refused@example.org/a");
    let unknown = client.enable_sm().replace(|digit| digit != '7', "7");
    let mut client = TestClient::authenticated(server, from, "refused@example.org");
    for _ in 0..10 {
        client.send(&format!("<resume xmlns='{SM}' previd='{unknown}' h='0'/>"));
        client.read_until("</failed>");
    }
    let end = client.read_until("</stream:stream>");
    assert!(end.contains("<policy-violation"), "{end}");
    assert_eq!(client.tls().read(&mut [0]).ok(), Some(0), "the connection is closed");
}

fn thousand_in_one_write(server: &CheckedServer) {
    let from = address("thousand");
    server.ensure_account("thousand@example.org");
    let mut client = TestClient::online(server, from, "thousand@example.org/a");
    client.enable_sm();
    let mut burst = String::new();
    for n in 0..1_000 {
        burst += &message("thousand@example.org/a", &format!("n{n}."));
    }
    client.send(&burst);
    for n in 0..1_000 {
        let text = client.read_until("</body>");
        assert!(text.contains(&format!("<body>n{n}.</body>")), "{n}: {text}");
    }
}

/// When a client's output reaches its limit, the server stops reading from the client. It continues once the output
/// is written, even if the client sends nothing more.
fn output_beyond_write_limit(server: &CheckedServer) {
    let from = address("answers");
    server.ensure_account("answers@example.org");
    let mut client = TestClient::online(server, from, "answers@example.org/a");
    let body = "x".repeat(2_000);
    let mut burst = String::new();
    for n in 0..300 {
        burst += &format!(
            "<message to='answers@example.org/a' type='headline'><body>n{n}.{body}</body></message>"
        );
    }
    for _ in 0..10 {
        client.send(&burst);
        for n in 0..300 {
            let text = client.read_until("</body>");
            assert!(text.contains(&format!("<body>n{n}.")), "{n}: {text}");
        }
    }
}

/// A client sends many small stanzas, and does not read the responses. The server stops reading from it, and needs
/// little memory. Then the client reads.
fn tiny_stanzas(server: &CheckedServer) {
    let count = scaled_count(100_000, 1_000_000);
    let from = address("S043");
    server.ensure_account("s043@example.org");
    let mut client = TestClient::online(server, from, "s043@example.org/a");
    // The buffers of the sockets are small, so that little data waits in the system.
    let socket = SockRef::from(client.socket());
    socket.set_recv_buffer_size(64 * 1_024).unwrap();
    socket.set_send_buffer_size(64 * 1_024).unwrap();
    let before = server.resident_bytes();
    let mut sent = 0;
    let mut received = 0;
    let mut turns = 0;
    let mut out = Vec::new();
    let mut read = String::new();
    let mut last_received_at = Instant::now();
    while received < count {
        assert!(last_received_at.elapsed() < TIMEOUT, "nothing arrives after {received} of {sent} stanzas");
        while sent < count && out.len() < 1_024 * 1_024 {
            let text =
                format!("<message to='s043@example.org/a' type='headline'><body>{sent}</body></message>");
            out.extend_from_slice(text.as_bytes());
            sent += 1;
        }
        let taken = client.send_some(&out);
        let is_held = taken < out.len();
        out.drain(..taken);
        if is_held || sent == count {
            turns += usize::from(is_held);
            let grown = server.resident_bytes().saturating_sub(before);
            assert!(grown < 8 * 1_024 * 1_024, "{grown} bytes for a client that does not read");
            read += &client.read_available();
            let whole = read.rfind("</body>").map_or(0, |at| at + "</body>".len());
            for message in read.get(..whole).unwrap().split_terminator("</body>") {
                assert!(message.ends_with(&format!("<body>{received}")), "{received}: {message}");
                received += 1;
                last_received_at = Instant::now();
            }
            read.drain(..whole);
        }
    }
    println!("S043: of {count} stanzas, the client was held {turns} times");
    assert!(turns > 0, "it was read on");
    client.sync();
}

fn request_flood(server: &CheckedServer) {
    let from = address("flood");
    server.ensure_account("flood@example.org");
    let mut client = TestClient::online(server, from, "flood@example.org/a");
    client.enable_sm();
    let flood = format!("<r xmlns='{SM}'/>").repeat(400);
    client.send(&flood);
    client.read_until("<a ");
    let rest = client.sync();
    // 400 requests of 25 bytes arrive in one read, or in two if the kernel splits them.
    assert!(rest.matches("<a ").count() <= 3, "{rest}");
    client.send(&" ".repeat(100_000));
    client.sync();
}

fn closed_both_ways(server: &CheckedServer) {
    let from = address("closed");
    server.ensure_account("closed@example.org");
    let mut client = TestClient::online(server, from, "closed@example.org/a");
    client.enable_sm();
    client.send(&(message("closed@example.org/nowhere", "last") + "</stream:stream>"));
    let end = client.read_to_end();
    assert!(end.contains("h='1'"), "{end}");
    assert!(end.ends_with("</stream:stream>"), "{end}");
}
