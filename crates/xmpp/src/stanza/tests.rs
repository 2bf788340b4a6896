use super::*;
use crate::{StanzaCondition, StreamCondition};
use std::assert_matches;
use stentor_xml::{ElementBuilder, Framer, XmlFrame, XmlLimits};

const HEADER: &str = "<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' \
                      xmlns:q='urn:q'>";

fn read_in(header: &str, xml: &str, content_ns: &str) -> Result<Stanza, InvalidStanzaError> {
    let mut framer = Framer::new(XmlLimits::CLIENT);
    let text = format!("{header}{xml}");
    let mut input = text.as_bytes();
    assert_matches!(framer.next(&mut input), Ok(Some(XmlFrame::Header(_))), "{header}");
    match framer.next(&mut input) {
        Ok(Some(XmlFrame::Element(raw))) => Stanza::from_raw(&raw, content_ns),
        other => panic!("{xml}: {other:?}"),
    }
}

fn read(xml: &str) -> Result<Stanza, InvalidStanzaError> {
    read_in(HEADER, xml, ns::CLIENT)
}

fn written(stanza: &Stanza) -> String {
    String::from_utf8(stanza.to_bytes().to_vec()).expect("UTF-8")
}

#[test]
fn forwarded_stanza_declares_all_its_namespaces() {
    let check = |xml: &str, expected: &str| {
        let stanza = read(xml).expect(xml);
        assert_eq!(written(&stanza), expected, "{xml}");
        let again = Stanza::parse(expected).expect(expected);
        assert_eq!(written(&again), expected, "{xml}");
        assert!(again.size() == expected.len() || expected.contains('&'), "{xml}");
        let children =
            |s: &Stanza| s.children().map(|c| format!("{{{}}}{}", c.namespace, c.name)).collect::<Vec<_>>();
        assert_eq!(children(&stanza), children(&again), "{xml}");
    };
    check("<message/>", "<message/>");
    check("<message></message>", "<message/>");
    check(
        "<message type='chat' to='A@b/c' id='1' xml:lang='de'><body>x &amp; y</body></message>",
        "<message to='a@b/c' type='chat' id='1' xml:lang='de'><body>x &amp; y</body></message>",
    );
    // A prefix that the stream header declares.
    check("<message><q:x q:y='1'/></message>", "<message xmlns:q='urn:q'><q:x q:y='1'/></message>");
    check("<message q:z=\"it's\"/>", "<message xmlns:q='urn:q' q:z=\"it's\"/>");
    // A prefix that the start tag declares, and an unused one.
    check(
        "<message xmlns:p='urn:p' xmlns:u='urn:u'><p:x/></message>",
        "<message xmlns:p='urn:p'><p:x/></message>",
    );
    // Prefixes that only values use, as in `xsi:type`.
    check(
        "<message xmlns:p='urn:p' xmlns:u='urn:u'><x a='p:T' b='u'>u:T</x></message>",
        "<message xmlns:p='urn:p'><x a='p:T' b='u'>u:T</x></message>",
    );
    check(
        "<message><x><y a='stream:1 q:T'/></x></message>",
        "<message xmlns:q='urn:q'><x><y a='stream:1 q:T'/></x></message>",
    );
    check("<message id='q:1'><x a='xml:T'/></message>", "<message id='q:1'><x a='xml:T'/></message>");
    // A prefix that is declared again inside.
    check("<message><q:x xmlns:q='urn:other'/></message>", "<message><q:x xmlns:q='urn:other'/></message>");
    // A prefix for the content namespace.
    check(
        "<c:message xmlns:c='jabber:client' xmlns='urn:d'><c:body>x</c:body><e/></c:message>",
        "<message><body>x</body><e xmlns='urn:d'/></message>",
    );
    check("<message foo='b&#10;r'>text</message>", "<message foo='b&#10;r'>text</message>");
    check("<iq id=\"a'b\" type='result'/>", "<iq type='result' id='a&apos;b'/>");
}

#[test]
fn server_namespace_becomes_client_namespace() {
    let header = HEADER.replace("jabber:client", "jabber:server");
    let check = |xml: &str, expected: &str| {
        let stanza = read_in(&header, xml, "jabber:server").expect(xml);
        assert_eq!(written(&stanza), expected, "{xml}");
        assert!(stanza.has_child("body", ns::CLIENT), "{xml}");
    };
    check("<message><body>x</body></message>", "<message><body>x</body></message>");
    check(
        "<message xmlns:s='jabber:server'><s:body>x</s:body></message>",
        "<message><body>x</body></message>",
    );
}

#[test]
fn stream_namespaces_do_not_change_the_stanza() {
    let header = "<stream xmlns='http://etherx.jabber.org/streams'>";
    let stanza = read_in(header, "<message xmlns='jabber:client'><body>x</body></message>", ns::CLIENT);
    assert_eq!(written(&stanza.expect("a stanza")), "<message><body>x</body></message>");
    let header = "<stream xmlns='http://etherx.jabber.org/streams' xmlns:c='jabber:client'>";
    let stanza = read_in(header, "<c:message><c:body>x</c:body><y/></c:message>", ns::CLIENT);
    let expected = "<message><body>x</body><y xmlns='http://etherx.jabber.org/streams'/></message>";
    assert_eq!(written(&stanza.expect("a stanza")), expected);
}

#[test]
fn invalid_stanzas_get_the_right_error() {
    let check = |xml: &str, expected: &str| {
        let found = match read(xml) {
            Ok(_) => "stanza".to_owned(),
            Err(InvalidStanzaError::Stream(error)) => error.condition.name().to_owned(),
            Err(InvalidStanzaError::Stanza(reply)) => written(&reply),
            Err(InvalidStanzaError::Drop) => "drop".to_owned(),
        };
        assert_eq!(found, expected, "{xml}");
    };
    let error = |kind: &str, attributes: &str, condition: &str, error_type: &str| {
        format!(
            "<{kind} type='error'{attributes}><error type='{error_type}'>\
             <{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></{kind}>"
        )
    };
    let bad_iq = |attributes: &str| error("iq", attributes, "bad-request", "modify");
    check("<foo/>", "unsupported-stanza-type");
    check("<foo xmlns='urn:x'/>", "unsupported-stanza-type");
    check("<message xmlns='urn:x'/>", "invalid-namespace");
    check("<message xmlns='jabber:server'/>", "invalid-namespace");
    check("<message from='@'/>", "invalid-from");
    // RFC 6120 8.2.3.
    check("<iq id='1' type='get'><x/></iq>", "stanza");
    check("<iq type='get'><x/></iq>", &bad_iq(""));
    check("<iq id='1'><x/></iq>", &bad_iq(" id='1'"));
    check("<iq id='1' type='chat'><x/></iq>", &bad_iq(" id='1'"));
    check("<iq id='1' type='get'/>", &bad_iq(" id='1'"));
    check("<iq id='1' type='set'><x/><y/></iq>", &bad_iq(" id='1'"));
    check("<iq id='1' type='result'/>", "stanza");
    check("<iq id='1' type='result'><x/></iq>", "stanza");
    check("<iq id='1' type='result'><x/><y/></iq>", "drop");
    check("<iq type='result'/>", "drop");
    check("<iq type='error'/>", "drop");
    check("<iq id='1' type='error'><x/><error/></iq>", "stanza");
    // RFC 6120 8.3.3.8.
    let jid_malformed = error("message", " id='1'", "jid-malformed", "modify");
    check("<message id='1' to='@'/>", &jid_malformed);
    check("<message id='1' to=''/>", &jid_malformed);
    check("<message type='error' to='@'/>", "drop");
    check("<presence type='error' to='@'/>", "drop");
    // RFC 6121 4.7.1 and 5.2.2.
    check("<presence type='away'/>", &error("presence", "", "bad-request", "modify"));
    check("<message type='away'/>", "stanza");
}

#[test]
fn header_is_read() {
    let stanza = read("<message to='b@c' from='d@e/f' id='a&amp;b' type='groupchat' xml:lang='de'/>")
        .expect("a stanza");
    assert_eq!(stanza.stanza_type(), StanzaType::Message(MessageType::Groupchat));
    assert_eq!(stanza.to().map(Jid::as_str), Some("b@c"));
    assert_eq!(stanza.from().map(Jid::as_str), Some("d@e/f"));
    assert_eq!((stanza.id(), stanza.lang()), (Some("a&b"), Some("de")));
    let stanza = read("<presence><show>aw<![CDATA[ay]]></show></presence>").expect("a stanza");
    assert_eq!(stanza.presence_type(), PresenceType::Available);
    assert_eq!(stanza.child_text("show").as_deref(), Some("away"));
    assert_eq!((stanza.id(), stanza.lang(), stanza.to()), (None, None, None));
}

#[test]
fn changing_the_header_leaves_the_rest() {
    let xml = "<message to='a@b'>1<body>x</body> <q:x/><body>y</body>2</message>";
    let mut stanza = read(xml).expect("a stanza");
    let before = stanza.clone();
    stanza.set_to(None);
    stanza.set_from(Some(Jid::parse("c@d/e&f").expect("an address")));
    stanza.set_id(Some("<i>"));
    stanza.set_lang(Some("fr"));
    stanza.push(&ElementBuilder::new("delay", "urn:xmpp:delay").attr("stamp", "now").build());
    stanza.push(&ElementBuilder::new("thread", ns::CLIENT).text("t").build());
    stanza.remove(|child| child.is("body", ns::CLIENT));
    let expected = "<message from='c@d/e&amp;f' id='&lt;i&gt;' xml:lang='fr' xmlns:q='urn:q'>1 <q:x/>2\
                    <delay xmlns='urn:xmpp:delay' stamp='now'/><thread>t</thread></message>";
    assert_eq!(written(&stanza), expected);
    assert_eq!(stanza.child("x", "urn:q").map(|x| x.namespace().to_owned()).as_deref(), Some("urn:q"));
    assert_eq!(stanza.child_text("thread").as_deref(), Some("t"));
    stanza.remove(|child| child.name != "x");
    assert_eq!(stanza.children().len(), 1);
    stanza.remove(|_| true);
    assert_eq!(stanza.children().len(), 0);
    assert_eq!(written(&before), xml.replace("<message to='a@b'>", "<message to='a@b' xmlns:q='urn:q'>"));
}

#[test]
fn empty_child_is_the_same_as_a_built_one() {
    let original = read("<message><body>x</body></message>").expect("a stanza");
    let value = "<'&\"\n\0é";
    for namespace in ["urn:q", ns::CLIENT] {
        let mut built = original.clone();
        built.push(&ElementBuilder::new("c", namespace).attr("a", "1").attr("b", value).build());
        let mut direct = original.clone();
        direct.push_empty("c", namespace, &[("a", "1"), ("b", value)]);
        assert_eq!(written(&direct), written(&built));
        assert!(direct.has_child("c", namespace));
        direct.pop();
        assert_eq!(written(&direct), written(&original));
    }
}

#[test]
fn clones_share_the_content_without_the_last_child() {
    let whole = read("<message><a/><b/></message>").expect("a stanza");
    let popped = |stanza: &Stanza| {
        let mut stanza = stanza.clone();
        stanza.pop();
        stanza
    };
    assert_eq!(written(&popped(&whole)), "<message><a/></message>");
    assert!(popped(&whole).is_same_except_to(&popped(&whole)));
    assert_eq!(written(&popped(&popped(&popped(&whole)))), "<message/>");
    assert_eq!(written(&whole), "<message><a/><b/></message>");

    let mut changed = whole;
    changed.push(&ElementBuilder::new("c", ns::CLIENT).build());
    assert_eq!(written(&popped(&changed)), "<message><a/><b/></message>");
}

#[test]
fn replies() {
    let stanza = read("<iq to='a@b' from='c@d/e' id='1' type='get'><q:x/></iq>").expect("a stanza");
    let result = stanza.result_reply(Some(&ElementBuilder::new("x", "urn:q").build()));
    assert_eq!(written(&result), "<iq to='c@d/e' from='a@b' type='result' id='1'><x xmlns='urn:q'/></iq>");
    let error = stanza.error_reply(StanzaCondition::ItemNotFound.into()).expect("a reply");
    assert!(error.is_error() && error.has_child("error", ns::CLIENT));
    assert!(error.error_reply(StanzaCondition::ItemNotFound.into()).is_none());
    assert!(result.error_reply(StanzaCondition::ItemNotFound.into()).is_none());
}

#[test]
fn unknown_root_element_is_a_stream_error() {
    let invalid = read("<r xmlns='urn:xmpp:sm:3'/>").expect_err("no stanza");
    assert_matches!(invalid, InvalidStanzaError::Stream(error) if error.condition == StreamCondition::UnsupportedStanzaType);
}

#[test]
fn quotes_in_the_start_tag_do_not_multiply_its_size() {
    let quotes = "'".repeat(1_000);
    for attributes in [
        format!("id=\"{quotes}\""),
        format!("xml:lang=\"{quotes}\""),
        format!("other=\"{quotes}\""),
        format!("to=\"a@b/{quotes}\""),
        format!("xmlns:p=\"{quotes}\" p:a=''"),
    ] {
        let xml = format!("<message {attributes}/>");
        assert_eq!(written(&Stanza::parse(&xml).expect("a stanza")), xml);
    }
}
