//! Tests XEP-0288: one stream for both directions.

use stentor_stream::server::{
    InitiatingAction, InitiatingStream, PeerRejection, PeerRule, PeerStreamProgress, StreamPurpose,
};
use stentor_xmpp::StreamCondition;

use super::pair::{INITIATING, RECEIVING, run_pair, secret};

#[test]
fn stream_becomes_bidirectional_after_authentication() {
    let check = |rule, certified, purpose, expected: &[&str]| {
        let actions = run_pair(rule, certified, purpose, false);
        assert_eq!(actions.received, expected);
    };
    let proved = "Proved capulet.example";
    check(
        PeerRule::Certificate,
        Some(INITIATING),
        StreamPurpose::Bidirectional,
        &["StartTls", proved, "Both", "Enabled"],
    );
    check(PeerRule::Certificate, Some(INITIATING), StreamPurpose::Stanzas, &["StartTls", proved, "Enabled"]);
    let key_check = "Check capulet.example montague.example";
    let by_dialback = "Proved capulet.example by dialback";
    check(
        PeerRule::Either,
        None,
        StreamPurpose::Bidirectional,
        &["StartTls", key_check, by_dialback, "Both", "Enabled"],
    );
}

const HEADER: &str = "<stream:stream xmlns='jabber:server' xmlns:db='jabber:server:dialback' \
     xmlns:stream='http://etherx.jabber.org/streams' from='montague.example' id='1' version='1.0'>";
/// The id of a stanza that the caller of the stream refuses.
const REFUSED_ID: &str = "refused";
const MECHANISMS: &str =
    "<mechanisms xmlns='urn:ietf:params:xml:ns:xmpp-sasl'><mechanism>EXTERNAL</mechanism></mechanisms>";

/// Opens a stream on which the peer offers `feature`, and proves our identity. The peer then sends `sent`, which must
/// lead to the `expected` results.
fn check(feature: &str, sent: &str, expected: &[&str]) -> String {
    let mut out = Vec::new();
    let mut stream = InitiatingStream::new(
        (INITIATING, RECEIVING),
        StreamPurpose::Bidirectional,
        secret(),
        true,
        &mut out,
    );
    let input = format!(
        "{HEADER}<stream:features>{MECHANISMS}{feature}</stream:features><success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'/>\
         {HEADER}<stream:features/>{sent}"
    );
    let mut input = input.as_bytes();
    let mut actions = Vec::new();
    while let PeerStreamProgress::Action(action) = stream.receive(&mut input, &mut out) {
        actions.push(match action {
            InitiatingAction::Stanza(stanza) if stanza.id() == Some(REFUSED_ID) => {
                stream.fail(PeerRejection::Unreadable(StreamCondition::HostGone.into()), &mut out);
                continue;
            }
            InitiatingAction::Stanza(stanza) => format!("{} came", stanza.id().unwrap_or("?")),
            InitiatingAction::Rejected(PeerRejection::Unreadable(error)) => error.condition.name().to_owned(),
            InitiatingAction::Ready { .. } => "ready".to_owned(),
            other => format!("{other:?}"),
        });
    }
    assert_eq!(actions, expected, "{feature} {sent}");
    String::from_utf8(out).expect("text")
}

/// S077: the peer may only send for the verified pair of domains. 2.1: some servers offer the feature in the other
/// namespace.
#[test]
fn peer_may_send_only_for_the_verified_domain_pair() {
    let offer = "<bidi xmlns='urn:xmpp:features:bidi'/>";
    let message =
        |from: &str, to: &str| format!("<message id='1' from='{from}' to='{to}'><body>Hi</body></message>");
    let good = message("romeo@montague.example", "juliet@capulet.example");
    let out = check(offer, &good, &["ready", "1 came"]);
    assert!(out.contains("<bidi xmlns='urn:xmpp:bidi'/><auth "), "{out}");
    check("<bidi xmlns='urn:xmpp:bidi'/>", &good, &["ready", "1 came"]);
    check("", &good, &["ready"]);
    let to = "juliet@capulet.example";
    check(offer, &message("romeo@rooms.montague.example", to), &["ready", "invalid-from"]);
    check(offer, &message("nurse@capulet.example", to), &["ready", "invalid-from"]);
    check(offer, &message("romeo@montague.example", "a@rooms.capulet.example"), &["ready", "host-unknown"]);
    let key = "<db:result from='rooms.montague.example' to='capulet.example'>key</db:result>";
    let out = check(offer, key, &["ready"]);
    assert!(
        out.contains("to='rooms.montague.example' type='error'"),
        "another pair has a connection of its own: {out}"
    );
}

#[test]
fn refused_stanza_ends_the_stream_before_later_ones() {
    let message = |id: &str| format!("<message id='{id}' from='{RECEIVING}' to='{INITIATING}'/>");
    let sent = ["1", REFUSED_ID, "2"].map(message).concat();
    let out = check("<bidi xmlns='urn:xmpp:features:bidi'/>", &sent, &["ready", "1 came", "host-gone"]);
    assert!(out.contains("<host-gone") && out.ends_with("</stream:stream>"), "{out}");
}
