//! Attacks by another server that must fail. The numbers are those of docs/security.md.

use stentor_stream::server::{PeerRule, ReceivingStream};

use super::pair::{certificate, entropy, receive, settings};

const HEADER: &str = "<stream:stream xmlns='jabber:server' xmlns:db='jabber:server:dialback' \
     xmlns:stream='http://etherx.jabber.org/streams' from='capulet.example' to='montague.example' version='1.0'>";
const AUTH: &str = "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>";

fn secured(rule: PeerRule) -> ReceivingStream {
    ReceivingStream::new(settings(rule), Some(certificate(Some("capulet.example"))), entropy())
}

/// Checks this input after the peer has proved `capulet.example`.
fn check(section: &str, input: &str, expected: &[&str]) {
    let mut stream = secured(PeerRule::Either);
    let (_, actions) = receive(&mut stream, &format!("{HEADER}{AUTH}"));
    assert!(actions.is_empty(), "{section}: {actions:?}");
    let (written, actions) = receive(&mut stream, &format!("{HEADER}{input}"));
    assert_eq!(actions, expected, "{section}: {written}");
}

/// S075, S076.
#[test]
fn only_stanzas_of_proved_domains_are_accepted() {
    let message =
        |from: &str, to: &str| format!("<message from='{from}' to='{to}'><body>Hi</body></message>");
    let proved = "Proved capulet.example";
    let good = message("juliet@capulet.example", "romeo@montague.example");
    let accepted =
        "<message to='romeo@montague.example' from='juliet@capulet.example'><body>Hi</body></message>";
    check("RFC 6120 8.1.2.2", &good, &[proved, accepted]);
    let invalid_sender = message("hall@capulet.example/\u{202E}x", "romeo@montague.example");
    check("a name that we do not take", &format!("{invalid_sender}{good}"), &[proved, "Answered", accepted]);
    let nested = good.replace("Hi", &format!("{}{}", "<a>".repeat(100), "</a>".repeat(100)));
    check("one user's nesting", &format!("{nested}{good}"), &[proved, "Answered", accepted]);
    let refused = [
        ("another domain", "juliet@another.example", "romeo@montague.example", "Failed invalid-from"),
        ("a domain below", "juliet@rooms.capulet.example", "romeo@montague.example", "Failed invalid-from"),
        ("a longer name", "juliet@notcapulet.example", "romeo@montague.example", "Failed invalid-from"),
        ("ours", "romeo@montague.example", "romeo@montague.example", "Failed invalid-from"),
        ("not served", "juliet@capulet.example", "romeo@another.example", "Failed host-unknown"),
    ];
    for (case, from, to, failed) in refused {
        check(case, &message(from, to), &[proved, failed, "Ended"]);
    }
    let without = ["<message to='a@montague.example'/>", "<message from='a@capulet.example'/>"];
    for stanza in without {
        check("RFC 6120 8.1", stanza, &[proved, "Failed improper-addressing", "Ended"]);
    }
}

#[test]
fn stanza_before_authentication_is_refused() {
    let stanza = "<message from='a@capulet.example' to='b@montague.example'/>";
    let (_, actions) = receive(&mut secured(PeerRule::Either), &format!("{HEADER}{stanza}"));
    assert_eq!(actions, ["Failed not-authorized", "Ended"]);
    let mut clear = ReceivingStream::new(settings(PeerRule::Either), None, entropy());
    let key = "<db:result from='capulet.example' to='montague.example'>key</db:result>";
    let (_, actions) = receive(&mut clear, &format!("{HEADER}{key}"));
    assert_eq!(actions, ["Failed policy-violation", "Ended"], "dialback in clear");
}

/// S070, XEP-0220 4.1: responses without a request prove nothing.
#[test]
fn unsolicited_dialback_responses_prove_nothing() {
    for response in [
        "<db:result from='capulet.example' to='montague.example' type='valid'/>",
        "<db:verify from='capulet.example' to='montague.example' id='1' type='valid'/>",
    ] {
        let (_, actions) = receive(&mut secured(PeerRule::Either), &format!("{HEADER}{response}"));
        assert!(actions.is_empty(), "{response}: {actions:?}");
    }
}

/// S079.
#[test]
fn bytes_injected_after_starttls_are_dropped() {
    let mut stream = ReceivingStream::new(settings(PeerRule::Either), None, entropy());
    let starttls = "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>";
    let (written, actions) = receive(&mut stream, &format!("{HEADER}{starttls}{HEADER}{AUTH}"));
    assert!(written.ends_with("<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>"), "{written}");
    assert_eq!(actions, ["StartTls"]);
}

#[test]
fn identity_must_match_the_stream_header() {
    let auth = |identity: &str| {
        format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>{identity}</auth>")
    };
    // The identities are "capulet.example", an empty one, and "another.example".
    for (identity, expected) in [
        ("Y2FwdWxldC5leGFtcGxl", "<success"),
        ("=", "<success"),
        ("YW5vdGhlci5leGFtcGxl", "<failure xmlns='urn:ietf:params:xml:ns:xmpp-sasl'><invalid-authzid/>"),
    ] {
        let (written, _) =
            receive(&mut secured(PeerRule::Certificate), &format!("{HEADER}{}", auth(identity)));
        assert!(written.contains(expected), "{identity}: {written}");
    }
    let other = HEADER.replace("from='capulet.example'", "from='another.example'");
    let (written, _) = receive(&mut secured(PeerRule::Certificate), &format!("{other}{AUTH}"));
    assert!(!written.contains("EXTERNAL") && written.contains("<not-authorized/>"), "{written}");
}
