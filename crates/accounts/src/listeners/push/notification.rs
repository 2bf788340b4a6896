//! The content of a push notification, and the part of it that may be stored.

use serde::{Deserialize, Serialize};
use stentor_entity_core::stanza::notification_filter::{NotificationKind, readable_text};
use stentor_entity_core::stanza::xep_0452_mentions::mentioning_message;
use stentor_xml::ElementRef;
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, ns};

/// Bytes of a text that are passed on. No service takes more.
const TEXT_BYTES_MAX: usize = 4_096;
/// Characters of an id that the sender's server has chosen.
const ID_CHARS_MAX: usize = 64;
/// Characters of a call's id. Clients use about 40.
const CALL_ID_CHARS_MAX: usize = 256;
/// Milliseconds for which a call rings. After that, the caller has given up, and the call counts as a message.
const RING_TIME: u64 = 30_000;
/// Milliseconds for which a queued notification keeps the text of a room's message. The account does not learn of each
/// removal from a room, such as a cleared history or a ban, so it cannot tell whether a later request may show the text.
const ROOM_TEXT_LIFETIME: u64 = 10_000;

/// The notification of one stanza.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Notification {
    pub reason: NotificationKind,
    /// The id of the message in its archive.
    pub id: Option<String>,
    /// The sender's bare address. That of an occupant has the nickname.
    pub sender: Option<String>,
    /// True for a message to all occupants of a room.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_groupchat: bool,
    /// The text is not stored, since the message may be retracted or may be kept nowhere.
    #[serde(skip)]
    pub text: Option<String>,
    /// From this time on, the text is no longer sent. In milliseconds since 1970 UTC.
    #[serde(skip)]
    text_expires_at: Option<u64>,
    #[serde(skip)]
    call: Option<IncomingCall>,
    /// The service has asked not to send it again before this time, in milliseconds since 1970 UTC.
    #[serde(default, skip_serializing_if = "is_default")]
    pub not_before: u64,
    /// How often the service has asked for that.
    #[serde(default, skip_serializing_if = "is_default")]
    pub postponements: u8,
    /// The number of the last request that has carried it.
    #[serde(skip)]
    pub request: u64,
}

/// True for a value that a record can leave out.
pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The details of a call, which let an app ring before it has connected.
#[derive(Clone, Debug)]
pub(super) struct IncomingCall {
    /// The caller's full address.
    pub caller: String,
    pub id: String,
    /// `audio`, `video`, or both.
    pub media: Vec<String>,
    /// True if the caller proposes it to all clients (XEP-0353).
    pub is_proposal: bool,
    rings_until: u64,
}

impl IncomingCall {
    fn parse(at: u64, stanza: &Stanza) -> Option<Self> {
        let proposal = stanza.child("propose", "urn:xmpp:jingle-message:0");
        let is_proposal = proposal.is_some();
        let call = proposal
            .or_else(|| stanza.child("jingle", "urn:xmpp:jingle:1"))
            .or_else(|| stanza.child("invite", "urn:xmpp:call-invites:0"))?;
        let id = call.attribute("sid").or(call.attribute("id")).or(stanza.id()).unwrap_or_default();
        let has_media = |media: &str| {
            let describes = |element: ElementRef<'_>| element.attribute("media") == Some(media);
            match call.name() {
                // XEP-0482: a call has audio, and no video, unless it says otherwise.
                "invite" => call.attribute(media).map_or(media == "audio", |value| value == "true"),
                _ => call.children().any(|child| describes(child) || child.children().any(describes)),
            }
        };
        Some(Self {
            caller: stanza.from()?.to_string(),
            id: id.chars().take(CALL_ID_CHARS_MAX).collect(),
            media: ["audio", "video"]
                .into_iter()
                .filter(|media| has_media(media))
                .map(str::to_owned)
                .collect(),
            is_proposal,
            rings_until: at + RING_TIME,
        })
    }
}

impl Notification {
    /// The call, while it rings.
    pub(super) fn ringing(&self, at: u64) -> Option<&IncomingCall> {
        self.call.as_ref().filter(|call| at < call.rings_until)
    }

    /// True if the message is from this account, or from this occupant of a room.
    pub(super) fn is_from(&self, sender: &Jid) -> bool {
        self.sender.as_deref().is_some_and(|address| address == sender.bare() || address == sender.as_str())
    }

    /// The bare address of the contact or the room. `None` if the sender is not known.
    pub(super) fn chat(&self) -> Option<&str> {
        self.sender.as_deref()?.split('/').next()
    }

    /// An empty message in the same chat, from the same sender. `None` if the sender is not known.
    pub(super) fn empty_message(&self) -> Option<Stanza> {
        let sender = Jid::parse(self.sender.as_deref()?).ok()?;
        let message_type = if self.is_groupchat { MessageType::Groupchat } else { MessageType::Chat };
        Some(Stanza::message(message_type).with_from(sender))
    }

    /// Removes the text if it is too old to be sent.
    pub(super) fn remove_expired_text(&mut self, at: u64) {
        if self.text_expires_at.is_some_and(|expires_at| expires_at <= at) {
            self.text = None;
        }
    }

    /// Removes the sender and the text, for an app that is only woken.
    pub(super) fn remove_content(&mut self) {
        self.sender = None;
        self.text = None;
    }
}

/// The cause for waking a client.
#[derive(Clone, Debug)]
pub(super) enum WakeTrigger {
    /// A stanza has arrived.
    Received(NotificationKind, Stanza),
    /// The previous user entity has stored this notification.
    Restored(Notification),
}

impl WakeTrigger {
    pub(super) fn reason(&self) -> NotificationKind {
        match self {
            Self::Received(reason, _) => *reason,
            Self::Restored(notification) => notification.reason,
        }
    }

    pub(super) fn stanza(&self) -> Option<&Stanza> {
        match self {
            Self::Received(_, stanza) => Some(stanza),
            Self::Restored(_) => None,
        }
    }

    /// The bare address of the contact or the room.
    pub(super) fn chat(&self) -> &str {
        let chat = match self {
            Self::Received(_, stanza) => stanza.from().map(Jid::bare),
            Self::Restored(notification) => notification.chat(),
        };
        chat.unwrap_or_default()
    }

    /// The notification without the parts that are never stored.
    pub(super) fn to_stored(&self, own: &BareJid) -> Notification {
        let (reason, stanza) = match self {
            Self::Received(reason, stanza) => (*reason, stanza),
            Self::Restored(notification) => return notification.clone(),
        };
        let is_in_room_archive = stanza.message_type() == MessageType::Groupchat;
        // A mention shows the message that it forwards, but has an id of its own, by which it is withdrawn.
        let forwarded = mentioning_message(stanza);
        let is_groupchat = is_in_room_archive || forwarded.is_some();
        let is_from_room = is_groupchat || stanza.has_child("x", ns::MUC_USER);
        let shown = forwarded.as_ref().unwrap_or(stanza);
        let sender = shown.from().map(|from| if is_from_room { from.as_str() } else { from.bare() });
        let archive = if is_in_room_archive { self.chat() } else { own.as_str() };
        Notification {
            reason,
            id: archive_id(archive, stanza),
            sender: sender.map(str::to_owned),
            is_groupchat,
            text: None,
            text_expires_at: None,
            call: None,
            not_before: 0,
            postponements: 0,
            request: 0,
        }
    }

    /// The complete notification.
    pub(super) fn to_notification(&self, at: u64, own: &BareJid) -> Notification {
        let mut notification = self.to_stored(own);
        let forwarded = self.stanza().and_then(mentioning_message);
        notification.text = forwarded.as_ref().or(self.stanza()).and_then(readable_text);
        if let Some(text) = &mut notification.text {
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        }
        if notification.is_groupchat {
            notification.text_expires_at = Some(at + ROOM_TEXT_LIFETIME);
        }
        if let Self::Received(NotificationKind::Call, stanza) = self {
            notification.call = IncomingCall::parse(at, stanza);
        }
        notification
    }
}

/// The id that this archive has given a message.
fn archive_id(archive: &str, message: &Stanza) -> Option<String> {
    let ids = message.children().filter(|child| child.is("stanza-id", ns::STANZA_IDS));
    let id = ids.map(|child| message.element(child)).find(|id| id.attribute("by") == Some(archive))?;
    Some(id.attribute("id")?.chars().take(ID_CHARS_MAX).collect())
}
