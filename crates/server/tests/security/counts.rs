//! S112: impossible counts of stream management.

use crate::Row;
use stentor_testkit::checked::{Server, address};
use stentor_testkit::client::Client;

pub(crate) const ROWS: &[Row] = &[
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

/// A client with stream management that has got one stanza since.
fn managed(server: &Server) -> (Client, String) {
    server.account("s112@example.org");
    let mut client = Client::online(server, address("S112"), "s112@example.org/a");
    let id = client.enable();
    client.send("<message to='s112@example.org/a' type='headline'><body>1</body></message>");
    client.until("</message>");
    (client, id)
}

fn impossible_counts(server: &Server) {
    // Counts above the number of stanzas sent, by one and by the maximum.
    for h in [2, u32::MAX] {
        let (mut client, _) = managed(server);
        client.send(&format!("<a {SM} h='{h}'/>"));
        assert_too_high(&client.rest(), h, 1);
    }
    // A count below the last one acknowledged. Modulo 2^32, it is 2^32 - 1 higher.
    let (mut client, _) = managed(server);
    client.send(&format!("<a {SM} h='1'/><a {SM} h='0'/>"));
    assert_too_high(&client.rest(), 0, 1);
    // Values that are no valid count.
    for malformed in [" h='4294967296'", " h='-1'", " h='one'", " h=''", ""] {
        let (mut client, _) = managed(server);
        client.send(&format!("<a {SM}{malformed}/>"));
        let end = client.rest();
        assert!(end.contains("<stream:error") && end.ends_with("</stream:stream>"), "{malformed}: {end}");
    }
    // Stream management is enabled a second time.
    let (mut client, _) = managed(server);
    client.send(&format!("<enable {SM} resume='true'/>"));
    client.until("<failed");
    let failed = client.until("</failed>");
    assert!(failed.contains("<unexpected-request"), "{failed}");
    client.settle();
}

/// Repeated acknowledgements change nothing, and leave nothing in memory.
fn storm(server: &Server) {
    let (mut client, _) = managed(server);
    let burst = format!("<a {SM} h='1'/>").repeat(1_000);
    let mut round = |count: usize| {
        (0..count).for_each(|_| client.send(&burst));
        // The answer raises the number of stanzas sent. The next round still repeats the old count.
        client.send(&format!("<r {SM}/>"));
        client.until("<a ");
        client.until(">");
    };
    round(10);
    let before = server.resident();
    round(100);
    let grown = server.resident().saturating_sub(before);
    println!("S112: {grown} bytes for 100,000 acknowledgements");
    assert!(grown < 1_024 * 1_024, "{grown} bytes");
}

/// The client's count may be right, if the server has lost stanzas that need not be stored. So the resumption is
/// refused as for an unknown stream (XEP-0198 5), and the client can bind a resource.
fn resumed_with_impossible_counts(server: &Server) {
    for h in ["77", "4294967295"] {
        let (client, id) = managed(server);
        client.cut();
        let mut again = Client::authenticated(server, address("S112"), "s112@example.org");
        again.send(&format!("<resume {SM} previd='{id}' h='{h}'/>"));
        again.until("<failed");
        let failed = again.until("</failed>");
        assert!(failed.contains("<item-not-found") && failed.contains(" h='1'"), "{failed}");
        // The stream is unchanged, and can be resumed with a valid count.
        again.send(&format!("<resume {SM} previd='{id}' h='1'/>"));
        again.until("<resumed");
        again.settle();
    }
}
