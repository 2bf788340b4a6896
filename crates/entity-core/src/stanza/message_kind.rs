//! Tells a new message from one that refers to another, for the webhook events and the lists that backends read.

use super::notification_filter::{
    NotificationKind, REACTIONS_NS, corrected_id, message_notification_kind, retracted_id,
};
use super::xep_0452_mentions::mentioning_id;
use crate::room_model::is_subject;
use stentor_xmpp::{MessageType, Stanza, ns};

/// The kind of a message in a transcript.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    /// Something new for people to read, or its tombstone.
    Message,
    /// A new version of a message (XEP-0308).
    Correction,
    /// The withdrawal of a message (XEP-0424, XEP-0425).
    Retraction,
    /// The sender's reactions to a message (XEP-0444).
    Reaction,
    /// The sender has read up to a message (XEP-0333).
    Marker,
    /// The sender's client has got a message (XEP-0184).
    Receipt,
    /// A room's new subject.
    Subject,
    /// A room's notification that a message mentions the recipient (XEP-0452).
    Mention,
    /// Anything else, such as the signalling of a call.
    Other,
}

impl MessageKind {
    /// Its name in events and lists.
    pub fn name(self) -> &'static str {
        match self {
            Self::Message => "message",
            Self::Correction => "correction",
            Self::Retraction => "retraction",
            Self::Reaction => "reaction",
            Self::Marker => "marker",
            Self::Receipt => "receipt",
            Self::Subject => "subject",
            Self::Mention => "mention",
            Self::Other => "other",
        }
    }
}

/// The kind of a message, and the message that it refers to. That is the sender's claim: nothing proves that the target
/// exists, or has the same author.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageRelation {
    /// The kind of the message.
    pub kind: MessageKind,
    /// The target, if it is named by an id that its sender has chosen.
    pub target_message_id: Option<String>,
    /// The target, if it is named by its id in a room's archive.
    pub target_archive_id: Option<String>,
    /// The message's own second id (XEP-0359), if it differs from its `id`. Others may name that one (XEP-0444).
    pub origin_id: Option<String>,
}

impl MessageRelation {
    /// Classifies a message.
    pub fn of(message: &Stanza) -> Self {
        let (kind, target) = classify(message);
        // XEP-0424, XEP-0444 and XEP-0333 demand the room's id in a room. XEP-0308 and XEP-0184 always use the sender's.
        let names_archive_id = match kind {
            MessageKind::Retraction | MessageKind::Reaction | MessageKind::Marker => {
                message.message_type() == MessageType::Groupchat
            }
            _ => kind == MessageKind::Mention,
        };
        let (target_message_id, target_archive_id) =
            if names_archive_id { (None, target) } else { (target, None) };
        let origin_id =
            child_id(message, "origin-id", ns::STANZA_IDS).filter(|id| Some(id.as_str()) != message.id());
        Self { kind, target_message_id, target_archive_id, origin_id }
    }
}

/// The kind of a message, and the id that it names.
fn classify(message: &Stanza) -> (MessageKind, Option<String>) {
    if message.is_error() {
        return (MessageKind::Other, None);
    }
    if let Some(id) = retracted_id(message) {
        return (MessageKind::Retraction, Some(id));
    }
    if let Some(id) = corrected_id(message) {
        return (MessageKind::Correction, Some(id));
    }
    if let Some(id) = child_id(message, "reactions", REACTIONS_NS) {
        return (MessageKind::Reaction, Some(id));
    }
    // The body of the kinds above replaces another, or is only for old clients. Beside those below, apps show it.
    if message.has_child("body", ns::CLIENT) || message.has_child("retracted", ns::RETRACT) {
        return (MessageKind::Message, None);
    }
    // A person's message comes from a full address, so it cannot pass for a mention.
    let is_from_bare_address = message.from().is_some_and(|from| from.is_bare());
    if is_from_bare_address && let Some(id) = mentioning_id(message) {
        return (MessageKind::Mention, Some(id));
    }
    if message_notification_kind(message) == Some(NotificationKind::Message) {
        return (MessageKind::Message, None);
    }
    if let Some(id) = read_marker_id(message) {
        return (MessageKind::Marker, Some(id));
    }
    if let Some(id) =
        child_id(message, "received", ns::RECEIPTS).or_else(|| child_id(message, "received", ns::MARKERS))
    {
        return (MessageKind::Receipt, Some(id));
    }
    if message.message_type() == MessageType::Groupchat && is_subject(message) {
        return (MessageKind::Subject, None);
    }
    (MessageKind::Other, None)
}

/// The id of the message that a marker says was read (XEP-0333). To acknowledge a message implies that.
pub fn read_marker_id(message: &Stanza) -> Option<String> {
    child_id(message, "displayed", ns::MARKERS).or_else(|| child_id(message, "acknowledged", ns::MARKERS))
}

fn child_id(message: &Stanza, name: &str, namespace: &str) -> Option<String> {
    Some(message.child(name, namespace)?.attribute("id")?.to_owned())
}
