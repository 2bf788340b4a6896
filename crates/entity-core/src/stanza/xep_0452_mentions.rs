//! Reads the notifications of XEP-0452 0.2.2, with which a room forwards a message to a person whom it mentions.

use stentor_xml::Element;
use stentor_xmpp::{Stanza, ns};

/// The namespace of a notification.
pub const NS: &str = "urn:xmpp:mmn:0";

/// The message in a room's notification of a mention (XEP-0452). `None` for any other stanza, and if the message claims
/// to be from outside that room.
pub fn mentioning_message(notification: &Stanza) -> Option<Stanza> {
    let mentions = notification.child("mentions", NS)?;
    let element = mentions.child("forwarded", ns::FORWARD)?.child("message", ns::CLIENT)?;
    let mut xml = String::new();
    element.write_to(ns::CLIENT, &mut xml);
    let message = Stanza::parse(&xml).ok()?;
    let is_from_room = message.from()?.bare() == notification.from()?.as_str();
    is_from_room.then_some(message)
}

/// The id that the message in a notification has in the archive of the notification's sender.
pub fn mentioning_id(notification: &Stanza) -> Option<String> {
    forwarded_id(&notification.child("mentions", NS)?, notification.from()?.as_str())
}

/// The id that the message in a `<mentions/>` element has in the archive of this room.
pub fn forwarded_id(mentions: &Element, room: &str) -> Option<String> {
    let message = mentions.child("forwarded", ns::FORWARD)?.child("message", ns::CLIENT)?;
    let stanza_id = message
        .children()
        .find(|child| child.is("stanza-id", ns::STANZA_IDS) && child.attribute("by") == Some(room))?;
    stanza_id.attribute("id").map(str::to_owned)
}
