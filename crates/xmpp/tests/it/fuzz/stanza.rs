//! Body of a fuzz target. The bytes are read as the stanzas of a stream.

use stentor_xml::{ElementBuilder, Framer, XmlFrame, XmlLimits};
use stentor_xmpp::{InvalidStanzaError, Stanza, StanzaCondition, ns};

/// Checks that:
///
/// - an accepted stanza and its children stay the same when it is written and read again,
/// - a change to the stanza changes nothing else,
/// - the reply to a refused stanza is a valid stanza.
pub(crate) fn stanza(data: &[u8]) {
    let mut framer = Framer::new(XmlLimits::CLIENT);
    let mut input = data;
    while let Ok(Some(frame)) = framer.next(&mut input) {
        let XmlFrame::Element(raw) = frame else { continue };
        match Stanza::from_raw(&raw, ns::CLIENT) {
            Ok(stanza) => check_accepted(&stanza),
            Err(InvalidStanzaError::Stanza(reply)) => {
                assert!(reply.is_error() && reply.has_child("error", ns::CLIENT));
                assert_exact_round_trip(&reply);
            }
            Err(InvalidStanzaError::Stream(_) | InvalidStanzaError::Drop) => {}
        }
    }
}

fn check_accepted(stanza: &Stanza) {
    let before = assert_exact_round_trip(stanza);
    for child in stanza.children() {
        assert!(stanza.element(child).is(child.name, child.namespace), "{before}");
    }
    let mut changed = stanza.clone();
    changed.set_id(Some("'<&"));
    changed.push(&ElementBuilder::new("delay", "urn:xmpp:delay").attr("stamp", "now").build());
    let count = changed.children().len();
    assert_eq!(count, stanza.children().len() + 1, "{before}");
    assert_exact_round_trip(&changed);
    changed.remove(|child| child.is("delay", "urn:xmpp:delay"));
    changed.set_id(stanza.id());
    assert_exact_round_trip(&changed);
    if !stanza.has_child("delay", "urn:xmpp:delay") {
        assert_eq!(text(&changed), before);
    }
    changed.remove(|_| true);
    assert_eq!(changed.children().len(), 0, "{before}");
    // Some namespace declarations may be left that are no longer needed.
    assert_equivalent_round_trip(&changed);
    if let Some(reply) = stanza.error_reply(StanzaCondition::ServiceUnavailable.into()) {
        assert_exact_round_trip(&reply);
    }
    assert_eq!(text(stanza), before);
}

fn text(stanza: &Stanza) -> String {
    String::from_utf8(stanza.to_bytes().to_vec()).expect("UTF-8")
}

/// Checks that a stanza stays the same when it is written and read again.
fn assert_exact_round_trip(stanza: &Stanza) -> String {
    let (read, written) = assert_equivalent_round_trip(stanza);
    assert_eq!(text(&read), written);
    written
}

/// Checks that a stanza has the same header and children when it is written and read again.
fn assert_equivalent_round_trip(stanza: &Stanza) -> (Stanza, String) {
    let written = text(stanza);
    let read = Stanza::parse(&written).unwrap_or_else(|error| panic!("{error}: {written}"));
    assert_eq!(read.stanza_type(), stanza.stanza_type(), "{written}");
    assert_eq!((read.to(), read.from()), (stanza.to(), stanza.from()), "{written}");
    assert_eq!((read.id(), read.lang()), (stanza.id(), stanza.lang()), "{written}");
    assert!(
        read.children().map(|c| (c.name, c.namespace)).eq(stanza.children().map(|c| (c.name, c.namespace)))
    );
    assert!(stanza.size() <= written.len(), "{written}");
    (read, written)
}
