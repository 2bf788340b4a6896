//! XEP-0352: stanzas for a client that its user is not looking at.

use std::io::ErrorKind;

use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::get;

/// Number of stanzas that were sent to clients or wait in their output.
fn sent(server: &CheckedServer) -> u32 {
    let (_, metrics) = get(server.http.unwrap(), "/metrics");
    let counts = metrics.lines().filter(|line| line.starts_with("stentor_stanzas_sent_total"));
    counts.map(|line| line.rsplit(' ').next().unwrap().parse::<u32>().unwrap()).sum()
}

#[test]
fn presence_waits_for_an_important_stanza() {
    let server = CheckedServer::start(&[]);
    for local in ["idle", "friend"] {
        server.ensure_account(&format!("{local}@example.org"));
    }
    assert!(server.command(&["user", "befriend", "idle@example.org", "friend@example.org"]).status.success());
    let mut idle = TestClient::online(&server, address("idle"), "idle@example.org/a");
    let mut friend = TestClient::online(&server, address("friend"), "friend@example.org/a");
    idle.read_until("from='friend@example.org/a'");
    idle.sync();
    idle.send("<inactive xmlns='urn:xmpp:csi:0'/>");
    idle.sync();
    friend.sync();
    let before = sent(&server);
    for show in ["away", "dnd"] {
        friend.send(&format!("<presence><show>{show}</show></presence>"));
    }
    // Each presence is also sent to the friend's own client.
    friend.read_until("<show>dnd</show>");
    wait_for("presence in the output", || sent(&server) >= before + 4);
    idle.socket().set_nonblocking(true).unwrap();
    let peeked = idle.socket().peek(&mut [0; 1]).map_err(|error| error.kind());
    idle.socket().set_nonblocking(false).unwrap();
    assert_eq!(peeked, Err(ErrorKind::WouldBlock), "nothing has come");

    friend.send("<message to='idle@example.org' type='chat'><body>look</body></message>");
    let got = idle.read_until("<body>look</body>");
    let offsets =
        ["<show>away</show>", "<show>dnd</show>", "<body>look</body>"].map(|text| got.find(text).unwrap());
    assert!(offsets.is_sorted(), "in their order: {got}");

    friend.send("<presence><show>xa</show></presence>");
    friend.read_until("<show>xa</show>");
    idle.send("<active xmlns='urn:xmpp:csi:0'/>");
    idle.read_until("<show>xa</show>");
}
