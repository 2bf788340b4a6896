//! Every way to prove a domain, under every rule.

use std::assert_matches;
use stentor_stream::server::{DialbackVerdict, InitiatingAction, PeerRejection, PeerRule, StreamPurpose};
use stentor_xml::XmlLimits;

use super::pair::{INITIATING, RECEIVING, run_pair, secret};

const READY: InitiatingAction = InitiatingAction::Ready {
    is_sm_enabled: true,
    stanza_bytes_max: Some(XmlLimits::SERVER.stanza_bytes_max),
};

/// S074 of docs/security.md.
#[test]
fn rule_decides_how_a_domain_is_proved() {
    let own = Some(INITIATING);
    let other = Some("another.example");
    let by_certificate = ["StartTls", "Proved capulet.example", "Enabled"];
    let by_dialback = [
        "StartTls",
        "Check capulet.example montague.example",
        "Proved capulet.example by dialback",
        "Enabled",
    ];
    let table: [(&str, PeerRule, Option<&'static str>, &[&str]); 4] = [
        ("XEP-0178 3", PeerRule::Certificate, own, &by_certificate),
        ("XEP-0178 3, dialback allowed", PeerRule::Either, own, &by_certificate),
        ("XEP-0220 2.2.1", PeerRule::Either, None, &by_dialback),
        ("XEP-0220 2.2.1, certificate of another", PeerRule::Either, other, &by_dialback),
    ];
    for (section, rule, certified, expected) in table {
        let actions = run_pair(rule, certified, StreamPurpose::Stanzas, false);
        // After SASL, the peer opens a new stream, on which its domain is known.
        let received: Vec<_> = actions.received.iter().map(String::as_str).collect();
        assert_eq!(received, expected, "{section}");
        assert_eq!(actions.initiated, [InitiatingAction::StartTls, READY], "{section}");
    }
}

#[test]
fn unproved_domains_are_refused() {
    let peer_rejection = |actions: super::pair::PairActions| match actions.initiated.last() {
        Some(InitiatingAction::Rejected(peer_rejection)) => peer_rejection.clone(),
        other => panic!("{other:?}"),
    };
    let forged = peer_rejection(run_pair(PeerRule::Either, None, StreamPurpose::Stanzas, true));
    assert_matches!(forged, PeerRejection::AuthenticationFailed(_), "{forged}");
    let uncertified =
        peer_rejection(run_pair(PeerRule::Certificate, None, StreamPurpose::Stanzas, false)).to_string();
    assert!(uncertified.contains("the certificate is for another domain"), "{uncertified}");
    let blocked =
        peer_rejection(run_pair(PeerRule::Blocked, Some(INITIATING), StreamPurpose::Stanzas, false))
            .to_string();
    assert!(blocked.contains("policy-violation"), "{blocked}");
}

/// S071 to S073 of docs/security.md, XEP-0220 2.2.2. The peer confirms only its own keys, whichever server asks.
#[test]
fn server_confirms_only_its_own_keys() {
    let check = |key: String, id: &str, expected| {
        let purpose = StreamPurpose::Verify { id: id.into(), key };
        let actions = run_pair(PeerRule::Certificate, None, purpose, false);
        assert_eq!(actions.initiated.last(), Some(&InitiatingAction::Verified(expected)));
    };
    let key = secret().key(INITIATING, RECEIVING, "D60000229F");
    check(key.clone(), "D60000229F", DialbackVerdict::Valid);
    check(key, "417GAF25", DialbackVerdict::Invalid);
    check(secret().key(RECEIVING, INITIATING, "D60000229F"), "D60000229F", DialbackVerdict::Invalid);
    check(String::new(), "D60000229F", DialbackVerdict::Invalid);
}
