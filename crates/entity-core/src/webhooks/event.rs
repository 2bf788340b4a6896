//! The kinds of events, their JSON, and the stanza that carries one to a queue.

use super::webhook_name;
use crate::admin_tasks::truncate_text;
use crate::protocol;
use crate::protocol::InternalElement;
use crate::protocol::operators::WebhookEventEnvelope;
use crate::stanza::message_kind::MessageRelation;
use crate::stanza::xep_0203_delay::timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use stentor_engine::EntityKey;
use stentor_xmpp::{Jid, MessageType, Stanza, StanzaError};

/// Maximum size of the text in one event, in bytes of JSON. Many web frameworks reject a body of more than 100 kB, and
/// an event that is always rejected would block its queue.
const TEXT_BYTES_MAX: usize = 48 * 1024;
/// Maximum size in bytes of an id that a sender or a remote server has chosen.
const ID_BYTES_MAX: usize = 1_024;

/// The kind of an event that entities make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WebhookEventKind {
    /// An account has a message that no connected client has taken.
    MessageOffline,
    /// An account has stored a message from somebody else.
    MessageReceived,
    /// An account has stored a message of its own.
    MessageSent,
    /// A message that was sent in an account's name was refused after it had been stored.
    MessageRefused,
    /// A room has stored a message.
    RoomMessage,
    /// A room has a new subject.
    RoomSubject,
    /// Members of a room were not in it when it got a message.
    RoomMessageOffline,
    /// One person has missed a room's message, which would wake their phone.
    RoomMessageMissed,
    /// Somebody's affiliation with a room has changed.
    RoomMembership,
    /// A room was opened.
    RoomCreated,
    /// A room has ended.
    RoomDestroyed,
    /// A node of a service has a new item.
    ItemPublished,
    /// A notification has ended for one subscriber of a node that asks for outcomes.
    NotificationOutcome,
    /// A subscriber has begun to miss notifications of a node.
    NotificationGap,
    /// A personal node has a new item.
    PepPublished,
    /// An account was created.
    AccountCreated,
    /// An account was disabled.
    AccountDisabled,
    /// An account was enabled again.
    AccountEnabled,
    /// An account was removed.
    AccountRemoved,
    /// A client has connected, and webhooks had not known it as online.
    DeviceOnline,
    /// A client has been without a connection for the time that its host allows.
    DeviceOffline,
    /// A request for a presence subscription has begun to wait for its answer.
    ContactRequested,
    /// A presence subscription has begun.
    ContactAccepted,
    /// A presence subscription has ended, or its request was declined or withdrawn.
    ContactEnded,
    /// An account has blocked an address.
    ContactBlocked,
    /// An account has ended a block.
    ContactUnblocked,
    /// A user has reported an address.
    ReportCreated,
    /// An action of a script, for the script's own queues. No webhook can name it.
    ScriptAction,
}

impl WebhookEventKind {
    /// All kinds, with their names in settings and events.
    pub const NAMED: &[(&str, Self)] = &[
        ("message.offline", Self::MessageOffline),
        ("message.received", Self::MessageReceived),
        ("message.sent", Self::MessageSent),
        ("message.refused", Self::MessageRefused),
        ("room.message", Self::RoomMessage),
        ("room.subject", Self::RoomSubject),
        ("room.message.offline", Self::RoomMessageOffline),
        ("room.message.missed", Self::RoomMessageMissed),
        ("room.membership", Self::RoomMembership),
        ("room.created", Self::RoomCreated),
        ("room.destroyed", Self::RoomDestroyed),
        ("item.published", Self::ItemPublished),
        ("notification.outcome", Self::NotificationOutcome),
        ("notification.gap", Self::NotificationGap),
        ("pep.published", Self::PepPublished),
        ("account.created", Self::AccountCreated),
        ("account.disabled", Self::AccountDisabled),
        ("account.enabled", Self::AccountEnabled),
        ("account.removed", Self::AccountRemoved),
        ("device.online", Self::DeviceOnline),
        ("device.offline", Self::DeviceOffline),
        ("contact.requested", Self::ContactRequested),
        ("contact.accepted", Self::ContactAccepted),
        ("contact.ended", Self::ContactEnded),
        ("contact.blocked", Self::ContactBlocked),
        ("contact.unblocked", Self::ContactUnblocked),
        ("report.created", Self::ReportCreated),
    ];

    /// Its name in settings and events.
    pub fn name(self) -> &'static str {
        Self::NAMED.iter().find(|(_, kind)| *kind == self).map_or("script.action", |(name, _)| name)
    }

    /// False for the kinds that ordinary chatting causes all the time, and for those that are newer than 0.1. A webhook
    /// gets them only if it names them.
    pub fn is_default(self) -> bool {
        !matches!(
            self,
            Self::MessageReceived
                | Self::MessageSent
                | Self::RoomMessage
                | Self::RoomSubject
                | Self::RoomMessageMissed
                | Self::RoomMembership
                | Self::NotificationOutcome
                | Self::NotificationGap
                | Self::PepPublished
                | Self::MessageRefused
                | Self::DeviceOnline
                | Self::DeviceOffline
                | Self::ContactRequested
                | Self::ContactAccepted
                | Self::ContactEnded
                | Self::ContactBlocked
                | Self::ContactUnblocked
        )
    }
}

/// An event as its receiver gets it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookEvent {
    /// 32 hexadecimal digits. A duplicate of the event has the same id.
    pub id: String,
    /// The name of its kind.
    #[serde(rename = "type")]
    pub kind: String,
    /// When it happened, in the format of RFC 3339.
    pub timestamp: String,
    /// The host of its source. `None` for an event about the webhook itself.
    pub domain: Option<String>,
    /// The fields of its kind.
    pub data: Value,
}

impl WebhookEvent {
    /// Creates an event. `at` is in milliseconds since 1970 UTC. The id is a hash, which reveals nothing of `identity`.
    pub fn new(kind: &str, identity: &str, at: u64, data: Value) -> Self {
        let hash = Sha256::new().chain_update(kind).chain_update([0]).chain_update(identity).finalize();
        let id = format!("{:.32}", data_encoding::HEXLOWER.encode(&hash));
        Self { id, kind: kind.to_owned(), timestamp: timestamp(at), domain: None, data }
    }

    /// Creates the event that tells a receiver how many events were dropped.
    pub(crate) fn dropped(identity: &str, at: u64, count: u64) -> Self {
        Self::new("webhook.dropped", identity, at, json!({ "count": count }))
    }

    /// The message that carries it to a queue.
    pub(crate) fn into_stanza(self, queue: &EntityKey) -> Stanza {
        let message = Stanza::message(MessageType::Normal).with_to(queue.jid());
        message.with(&WebhookEventEnvelope { event: Some(self) }.to_element())
    }

    /// Extracts the event from a message that carries one to a queue.
    pub(super) fn from_stanza(message: &Stanza) -> Option<Self> {
        WebhookEventEnvelope::from_stanza(message)?.event
    }
}

/// The queue for which a stanza carries an event. No client can send that element.
pub(crate) fn target_queue(stanza: &Stanza) -> Option<EntityKey> {
    let to = stanza.to()?;
    if !WebhookEventEnvelope::is_in(stanza) {
        return None;
    }
    let queue = to.to_bare();
    webhook_name(&queue).is_some().then_some(EntityKey::Service(queue))
}

/// User-written content. Only webhooks that are configured to receive text get it.
#[derive(Clone, Copy, Debug)]
pub enum EventText<'a> {
    /// A message: its `body`, and the whole stanza as `xml`.
    Message(&'a Stanza),
    /// A room's new `subject`, and the whole stanza as `xml`.
    Subject(&'a Stanza),
    /// One field, with its name.
    Field(&'static str, &'a str),
}

impl EventText<'_> {
    /// Adds the text to the data of an event. If it is too long, this sets `is_text_too_long`, and adds only a
    /// message's body or subject, if that fits.
    pub(crate) fn add_to(self, data: &mut Value) {
        let of_message = |name: &'static str, message: &Stanza| {
            let mut message = message.clone();
            // This only fails for a request.
            let _ = protocol::strip(&mut message);
            let xml = message.to_bytes();
            (Some(name), json!({ name: message.child_text(name), "xml": String::from_utf8_lossy(&xml) }))
        };
        let (short_field, mut text) = match self {
            Self::Field(name, text) => (None, json!({ name: text })),
            Self::Message(message) => of_message("body", message),
            Self::Subject(message) => of_message("subject", message),
        };
        let fits = |value: &Value| value.to_string().len() <= TEXT_BYTES_MAX;
        if !fits(&text) {
            text = match short_field.and_then(|name| Some((name, text.get(name)?))) {
                Some((name, short)) if short.is_string() && fits(short) => {
                    json!({ name: short, "is_text_too_long": true })
                }
                _ => json!({ "is_text_too_long": true }),
            };
        }
        if let (Value::Object(data), Value::Object(text)) = (data, text) {
            data.extend(text);
        }
    }
}

/// A change from which a source builds an event.
#[derive(Debug)]
pub struct EventDraft<'a> {
    /// The kind of event.
    pub kind: WebhookEventKind,
    /// The fields that every webhook gets.
    pub data: Value,
    /// The text, for the webhooks that are configured to get it.
    pub text: Option<EventText<'a>>,
    /// Identifies a change that its source may see twice. Both events then have the same id.
    pub identity: Option<String>,
    /// If set, only the queues with this name get the event, whichever kinds they subscribe to.
    pub receiver: Option<String>,
    /// Another kind of event that tells the same. Webhooks and scripts that subscribe to that kind do not get this event.
    pub covered_by: Option<WebhookEventKind>,
}

impl<'a> EventDraft<'a> {
    /// A change that its source sees once, without text.
    pub fn new(kind: WebhookEventKind, data: Value) -> Self {
        Self { kind, data, text: None, identity: None, receiver: None, covered_by: None }
    }

    /// Attaches text to the draft.
    pub fn with_text(self, text: EventText<'a>) -> Self {
        Self { text: Some(text), ..self }
    }

    /// True if a subscriber of these kinds learns the same from another event.
    pub(crate) fn is_redundant_for(&self, kinds: &[WebhookEventKind]) -> bool {
        self.covered_by.is_some_and(|kind| kinds.contains(&kind))
    }
}

/// The fields of every event about a message, added to those in the object `more`.
pub fn message_data(message: &Stanza, archive_id: Option<&str>, more: Value) -> Value {
    let relation = MessageRelation::of(message);
    let bounded = |id: Option<&str>| id.map(|id| truncate_text(id, ID_BYTES_MAX));
    let mut data = json!({
        "from": message.from().map(Jid::as_str),
        "message_id": bounded(message.id()),
        "archive_id": bounded(archive_id),
        "origin_id": bounded(relation.origin_id.as_deref()),
        "kind": relation.kind.name(),
        "target_message_id": bounded(relation.target_message_id.as_deref()),
        "target_archive_id": bounded(relation.target_archive_id.as_deref()),
    });
    if let (Value::Object(data), Value::Object(more)) = (&mut data, more) {
        data.extend(more);
    }
    data
}

/// The fields of the event about an error that an account has got for its message. `None` if the error names no message.
pub fn refusal_data(reply: &Stanza, error: &StanzaError) -> Option<Value> {
    Some(json!({
        "account": reply.to()?.bare(),
        "to": reply.from()?.as_str(),
        "message_id": truncate_text(reply.id()?, ID_BYTES_MAX),
        "condition": error.condition.name(),
    }))
}
