//! Reads the notifications of XEP-0452 0.2.2, with which a room forwards a message to a person whom it mentions.

use stentor_xml::Element;
use stentor_xmpp::{Stanza, ns};

/// The namespace of a notification.
pub(crate) const NS: &str = "urn:xmpp:mmn:0";

/// The id that the message in a notification has in the archive of the notification's sender.
pub(crate) fn mentioning_id(notification: &Stanza) -> Option<String> {
    forwarded_id(&notification.child("mentions", NS)?, notification.from()?.as_str())
}

/// The id that the message in a `<mentions/>` element has in the archive of this room.
pub(crate) fn forwarded_id(mentions: &Element, room: &str) -> Option<String> {
    let message = mentions.child("forwarded", ns::FORWARD)?.child("message", ns::CLIENT)?;
    let stanza_id = message
        .children()
        .find(|child| child.is("stanza-id", ns::STANZA_IDS) && child.attribute("by") == Some(room))?;
    stanza_id.attribute("id").map(str::to_owned)
}
