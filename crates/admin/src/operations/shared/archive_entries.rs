//! An archived message as operations return it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::ArchivedMessage;
use stentor_entity_core::stanza::message_kind::MessageRelation;
use stentor_xmpp::{Stanza, ns};

/// A message in an archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ArchiveEntry {
    /// The id that the sender gave the message, such as the one that `message.send` returns. All archives have the same.
    pub message_id: Option<String>,
    /// The message's id in this archive, as clients see it.
    pub archive_id: Option<String>,
    /// A second id that the sender gave the message (XEP-0359), if it differs from `message_id`.
    pub origin_id: Option<String>,
    /// The message's kind: `message`, `correction`, `retraction`, `reaction`, `marker`, `receipt`, `subject`, `mention`
    /// or `other`. Later versions may add kinds.
    #[serde(default)]
    pub kind: String,
    /// The `message_id` or `origin_id` of the message that this one refers to, unless it names a `target_archive_id`.
    pub target_message_id: Option<String>,
    /// The `archive_id`, in its room, of the message that this one refers to.
    pub target_archive_id: Option<String>,
    /// When the server received the message (XEP-0082).
    pub time: String,
    /// The sender.
    pub from: Option<String>,
    /// The recipient.
    pub to: Option<String>,
    /// The message body. `null` if there is none, for example because the message is encrypted.
    pub text: Option<String>,
    /// The subject, if the message has one. In a room, a message without a body sets the room's subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The complete message as XML.
    pub stanza: String,
    /// True if the message was removed, and only its sender and its time are left. Omitted otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_removed: bool,
    /// True if the message only tells apps to remove another one. Omitted otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_removal_notice: bool,
}

impl ArchiveEntry {
    /// The text that a command prints for the message.
    pub(crate) fn shown_text(&self) -> String {
        match (&self.subject, &self.text) {
            _ if self.is_removed => "(removed)".to_owned(),
            (Some(subject), Some(text)) => format!("{text} (subject: {subject})"),
            (Some(subject), None) => format!("(subject: {subject})"),
            (None, text) => text.clone().unwrap_or_default(),
        }
    }

    /// The entry for a message that has this id in its archive.
    pub(crate) fn new(archive_id: String, ArchivedMessage { time, stanza, .. }: ArchivedMessage) -> Self {
        let message_id = stanza.id().map(str::to_owned);
        let [from, to] = [stanza.from(), stanza.to()].map(|jid| jid.map(ToString::to_string));
        let written = String::from_utf8_lossy(&stanza.to_bytes()).into_owned();
        let text = stanza.child_text("body");
        let [is_removed, is_removal_notice] = removal_marks(&stanza);
        let archive_id = Some(archive_id);
        let MessageRelation { kind, target_message_id, target_archive_id, origin_id } =
            MessageRelation::of(&stanza);
        Self {
            message_id,
            archive_id,
            origin_id,
            kind: kind.name().to_owned(),
            target_message_id,
            target_archive_id,
            time,
            from,
            to,
            text,
            subject: stanza.child_text("subject"),
            stanza: written,
            is_removed,
            is_removal_notice,
        }
    }
}

/// The values of [`ArchiveEntry::is_removed`] and [`ArchiveEntry::is_removal_notice`] for a message (XEP-0424).
fn removal_marks(message: &Stanza) -> [bool; 2] {
    // A sender must not hide a text from moderators by adding one of these elements.
    let has_text = ["body", "subject"].into_iter().any(|name| message.has_child(name, ns::CLIENT));
    ["retracted", "retract"].map(|name| !has_text && message.has_child(name, ns::RETRACT))
}

/// A message that was found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MessageEntry {
    /// The message's archive id, as clients see it.
    pub id: String,
    /// In a room: the author's real address.
    pub author: Option<String>,
    /// The message.
    #[serde(flatten)]
    #[schemars(description = "")]
    pub message: ArchiveEntry,
}

impl MessageEntry {
    /// The entry for a message that has this id in its archive.
    pub(crate) fn new(id: String, message: ArchivedMessage) -> Self {
        let author = message.author.as_ref().map(ToString::to_string);
        Self { message: ArchiveEntry::new(id.clone(), message), id, author }
    }
}
