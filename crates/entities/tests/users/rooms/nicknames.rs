//! A client learns that its nickname was changed when its address was prepared (XEP-0045 7.2.2, 7.6).

use super::{A, B, R, join, room};
use crate::Scene;
use stentor_xml::{Frame, Framer, Limits};
use stentor_xmpp::{Stanza, ns};

/// Sends a stanza as a session on another member does: it is read from the stream, and written for the link.
fn writes(scene: &mut Scene, client: &str, xml: &str) {
    let (mut framer, mut input) = (Framer::fragments(Limits::CLIENT, ns::CLIENT), xml.as_bytes());
    let Ok(Some(Frame::Element(raw))) = framer.next(&mut input) else { panic!("{xml}") };
    let bytes = Stanza::from_raw(&raw, ns::CLIENT).unwrap().to_bytes();
    scene.sends(client, std::str::from_utf8(&bytes).unwrap());
}

#[test]
fn prepared_nickname_has_status_210() {
    let mut scene = room(&[], &[]);
    let table = [
        (join("Bob \u{2764}\u{FE0F}"), 1),
        (join("Bob \u{2764}\u{FE0F}"), 1),
        (format!("<presence to='{R}/\u{1F469}\u{200D}\u{1F4BB}'/>"), 1),
        (format!("<presence to='{R}/Bob \u{2764}'/>"), 0),
        (join("Bob &amp; Co"), 0),
    ];
    for (presence, count) in table {
        writes(&mut scene, B, &presence);
        let counts = [B, A].map(|client| scene.take(client).concat().matches("code='210'").count());
        assert_eq!(counts, [count, 0], "{presence}");
    }
    writes(&mut scene, B, "<presence to='alice@a.example/x\u{FE0F}'/>");
    scene.gets(A, &[&format!("<presence to='{A}' from='{B}'/>")]);
}
