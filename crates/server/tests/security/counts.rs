//! S112: impossible counts of stream management.

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::TestClient;

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S112 counts that cannot be", impossible_counts),
    ("S112 a storm of acknowledgements", storm),
    ("S112 resumption with a count that cannot be", resumed_with_impossible_counts),
];

const SM: &str = "xmlns='urn:xmpp:sm:3'";

/// Checks for the stream error of XEP-0198 6, with both counts.
fn assert_too_high(end: &str, h: u32, sent: u32) {
    let expected = format!("<handled-count-too-high {SM} h='{h}' send-count='{sent}'/>");
    assert!(end.contains("<undefined-condition") && end.contains(&expected), "{end}");
    assert!(end.ends_with("</stream:stream>"), "{end}");
}

/// Returns a client that has enabled stream management and received one stanza since, and its resumption id.
fn managed(server: &CheckedServer) -> (TestClient, String) {
    server.ensure_account("s112@example.org");
    let mut client = TestClient::online(server, address("S112"), "s112@example.org/a");
    let id = client.enable_sm();
    client.send("<message to='s112@example.org/a' type='headline'><body>1</body></message>");
    client.read_until("</message>");
    (client, id)
}

fn impossible_counts(server: &CheckedServer) {
    // Counts above the number of stanzas sent, by one and by the maximum.
    for h in [2, u32::MAX] {
        let (mut client, _) = managed(server);
        client.send(&format!("<a {SM} h='{h}'/>"));
        assert_too_high(&client.read_to_end(), h, 1);
    }
    // A count below the last one acknowledged. Modulo 2^32, it is 2^32 - 1 higher.
    let (mut client, _) = managed(server);
    client.send(&format!("<a {SM} h='1'/><a {SM} h='0'/>"));
    assert_too_high(&client.read_to_end(), 0, 1);
    // Values that are no valid count.
    for malformed in [" h='4294967296'", " h='-1'", " h='one'", " h=''", ""] {
        let (mut client, _) = managed(server);
        client.send(&format!("<a {SM}{malformed}/>"));
        let end = client.read_to_end();
        assert!(end.contains("<stream:error") && end.ends_with("</stream:stream>"), "{malformed}: {end}");
    }
    // Stream management is enabled a second time.
    let (mut client, _) = managed(server);
    client.send(&format!("<enable {SM} resume='true'/>"));
    client.read_until("<failed");
    let failed = client.read_until("</failed>");
    assert!(failed.contains("<unexpected-request"), "{failed}");
    client.sync();
}

/// Repeated acknowledgements change nothing, and leave nothing in memory.
fn storm(server: &CheckedServer) {
    let (mut client, _) = managed(server);
    let burst = format!("<a {SM} h='1'/>").repeat(1_000);
    let mut round = |count: usize| {
        for _ in 0..count {
            client.send(&burst);
        }
        // The response raises the number of stanzas sent. The next round still repeats the old count.
        client.send(&format!("<r {SM}/>"));
        client.read_until("<a ");
        client.read_until(">");
    };
    round(10);
    let before = server.resident_bytes();
    round(100);
    let grown = server.resident_bytes().saturating_sub(before);
    println!("S112: {grown} bytes for 100,000 acknowledgements");
    assert!(grown < 1_024 * 1_024, "{grown} bytes");
}

/// The client's count may be right, if the server has lost stanzas that need not be stored. So the resumption is
/// refused as for an unknown stream (XEP-0198 5), and the client can bind a resource.
fn resumed_with_impossible_counts(server: &CheckedServer) {
    for h in ["77", "4294967295"] {
        let (client, id) = managed(server);
        client.reset();
        let mut again = TestClient::authenticated(server, address("S112"), "s112@example.org");
        again.send(&format!("<resume {SM} previd='{id}' h='{h}'/>"));
        again.read_until("<failed");
        let failed = again.read_until("</failed>");
        assert!(failed.contains("<item-not-found") && failed.contains(" h='1'"), "{failed}");
        // The stream is unchanged, and can be resumed with a valid count.
        again.send(&format!("<resume {SM} previd='{id}' h='1'/>"));
        again.read_until("<resumed");
        again.sync();
    }
}
