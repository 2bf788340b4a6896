//! Creates stanzas from the framer's elements, and validates them.

use super::content::{ContentSpan, StanzaContent};
use super::{IqType, MessageType, PresenceType, Stanza, StanzaKind, StanzaType};
use crate::{Jid, JidError, StanzaCondition, StanzaError, StreamCondition, StreamError, ns};
use std::sync::Arc;
use stentor_xml::{ElementBuilder, Framer, RawAttribute, RawElement, XML_NS, XmlError, XmlFrame, XmlLimits};

/// Why an element is not a valid stanza.
#[derive(Clone, Debug)]
pub enum InvalidStanzaError {
    /// The stream must end with this error.
    Stream(StreamError),
    /// The stanza must get this reply, which is complete.
    Stanza(Box<Stanza>),
    /// The stanza is malformed, but must not get a reply, because it is an error or the result of an iq.
    Drop,
}

impl From<StreamCondition> for InvalidStanzaError {
    fn from(condition: StreamCondition) -> Self {
        Self::Stream(condition.into())
    }
}

impl Stanza {
    /// Creates a stanza from the framer's element. `content_ns` is the stream's content namespace (RFC 6120 4.8.2).
    ///
    /// # Errors
    /// - The element is not a message, presence or iq: the stream ends with `unsupported-stanza-type` (RFC 6120
    ///   4.9.3.24).
    /// - It has another namespace: the stream ends with `invalid-namespace` (4.9.3.10).
    /// - `from` is not a valid address: the stream ends with `invalid-from` (4.9.3.9).
    /// - `to` is not a valid address: the reply is `jid-malformed` (8.3.3.8).
    /// - An iq has no `id`, or a missing or unknown `type`: the reply is `bad-request`. This also applies to a get or
    ///   set without exactly one child, a result with more than one child (8.2.3), and a presence stanza of unknown
    ///   type (RFC 6121 4.7.1).
    ///
    /// If the stanza is itself an error or a result, it is dropped without a reply.
    pub fn from_raw(raw: &RawElement<'_>, content_ns: &str) -> Result<Self, InvalidStanzaError> {
        let Some(kind) = StanzaKind::from_name(raw.name()) else {
            return Err(StreamCondition::UnsupportedStanzaType.into());
        };
        if !raw.is_in(content_ns) {
            return Err(StreamCondition::InvalidNamespace.into());
        }
        if !can_reuse_payload(raw, content_ns) {
            return canonical(raw, content_ns)
                .unwrap_or_else(|| Err(StreamCondition::InternalServerError.into()));
        }
        let header = StanzaHeader::read(raw, kind);
        let error_condition = header.error_condition(raw);
        let Ok(from) = header.from.transpose() else { return Err(StreamCondition::InvalidFrom.into()) };
        let is_resource_invalid = matches!(header.to, Some(Err(JidError::Resource)));
        let to = if is_resource_invalid { bare_recipient(raw) } else { header.to.and_then(Result::ok) };
        // A stanza of unknown type is only needed to build the error reply.
        let stanza_type = header.stanza_type.unwrap_or(kind.default_type());
        let stanza = Self { content: header.content, to, from, stanza_type };
        match error_condition {
            None if stanza_type == StanzaType::Presence(PresenceType::Available) => {
                Ok(with_changed_nickname(stanza, raw))
            }
            None => Ok(stanza),
            Some(condition) => {
                let mut error = StanzaError::from(condition);
                if is_resource_invalid && condition == StanzaCondition::JidMalformed {
                    error = error.with_text("The nickname or resource is empty, too long, or has a character that is not allowed.");
                }
                let reply = stanza.error_reply(error);
                Err(reply
                    .map_or(InvalidStanzaError::Drop, |reply| InvalidStanzaError::Stanza(Box::new(reply))))
            }
        }
    }

    /// The error reply to a stanza that cannot be read, addressed to `sender`. `None` for an error or a result.
    #[must_use]
    pub fn reply_to_unreadable(raw: &RawElement<'_>, sender: Jid, error: StanzaError) -> Option<Self> {
        let kind = StanzaKind::from_name(raw.name())?;
        let header = StanzaHeader::read(raw, kind);
        let stanza = Self {
            content: header.content,
            to: header.to.and_then(Result::ok),
            from: Some(sender),
            stanza_type: header.stanza_type.unwrap_or(kind.default_type()),
        };
        stanza.error_reply(error)
    }

    /// Parses the output of `to_bytes`. `None` if it is not a stanza.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::parse(std::str::from_utf8(bytes).ok()?).ok()
    }

    /// Parses the output of `write_to`, from the store or a link: one stanza in `jabber:client`.
    ///
    /// # Errors
    /// The text is invalid. Text that is not a stanza, or has an invalid `to`, `from` or `type`, counts as not
    /// well-formed.
    pub fn parse(xml: &str) -> Result<Self, XmlError> {
        Self::parse_within(XmlLimits::STORED, xml)
    }

    /// Like [`Self::parse`], for text that this server has not written.
    ///
    /// # Errors
    /// The text is invalid, or exceeds the limits.
    pub fn parse_within(limits: XmlLimits, xml: &str) -> Result<Self, XmlError> {
        let mut framer = Framer::fragments(limits, ns::CLIENT);
        let mut input = xml.as_bytes();
        let stanza = match framer.next(&mut input)? {
            Some(XmlFrame::Element(raw)) => Self::from_trusted(&raw),
            _ => None,
        };
        let is_alone = framer.next(&mut input)?.is_none() && !framer.is_partial();
        if !is_alone {
            return Err(XmlError::NotWellFormed(0));
        }
        stanza.ok_or(XmlError::NotWellFormed(0))
    }

    /// Creates a stanza from this server's own output. It may contain a client's errors in an iq, and no error reply is
    /// generated.
    fn from_trusted(raw: &RawElement<'_>) -> Option<Self> {
        let kind = StanzaKind::from_name(raw.name())?;
        if raw.is_prefixed() || !raw.is_in(ns::CLIENT) {
            return None;
        }
        let header = StanzaHeader::read(raw, kind);
        let to = header.to.transpose().ok()?;
        let from = header.from.transpose().ok()?;
        Some(Self { content: header.content, to, from, stanza_type: header.stanza_type? })
    }
}

/// Adds the status 210 of XEP-0045 7.2.2 if the preparation has changed the recipient's resourcepart. Only the parser
/// sees both spellings, and the room may be on another member. Rooms remove the element.
fn with_changed_nickname(mut presence: Stanza, raw: &RawElement<'_>) -> Stanza {
    let Some(prepared) = presence.to().and_then(Jid::resource) else { return presence };
    if raw.attribute("to").is_some_and(|to| to.split_once('/').is_some_and(|(_, given)| given != prepared)) {
        let x = ElementBuilder::new("x", ns::MUC_USER).open("status", ns::MUC_USER);
        presence.remove(|child| child.is("x", ns::MUC_USER));
        presence.push(&x.attr("code", "210").build());
    }
    presence
}

/// The recipient without its invalid resourcepart. The error comes from this address, so that a client can tell which
/// room has refused a nickname. It must not repeat the invalid address (RFC 6120 8.3.1).
#[cold]
fn bare_recipient(raw: &RawElement<'_>) -> Option<Jid> {
    Jid::parse(raw.attribute("to")?.split_once('/')?.0).ok()
}

/// True if the payload keeps its meaning after a start tag without a prefix in `jabber:client`.
fn can_reuse_payload(raw: &RawElement<'_>, content_ns: &str) -> bool {
    !raw.is_prefixed()
        && (content_ns == ns::CLIENT || raw.used_declarations().all(|(_, namespace)| namespace != content_ns))
}

/// Writes the element again so that the stream's content namespace has no prefix, and parses the result. `None` if
/// that fails, which would be a bug in the server.
fn canonical(raw: &RawElement<'_>, content_ns: &str) -> Option<Result<Stanza, InvalidStanzaError>> {
    let mut text = String::with_capacity(raw.bytes.len());
    raw.to_element().with_namespace(content_ns, ns::CLIENT).write_to(ns::CLIENT, &mut text);
    let mut framer = Framer::fragments(XmlLimits::STORED, ns::CLIENT);
    match framer.next(&mut text.as_bytes()) {
        Ok(Some(XmlFrame::Element(raw))) if !raw.is_prefixed() => Some(Stanza::from_raw(&raw, ns::CLIENT)),
        _ => None,
    }
}

/// The content of a start tag.
struct StanzaHeader {
    to: Option<Result<Jid, JidError>>,
    from: Option<Result<Jid, JidError>>,
    /// `None` if it is unknown, or missing although it is required.
    stanza_type: Option<StanzaType>,
    content: Arc<StanzaContent>,
}

impl StanzaHeader {
    #[inline]
    fn read(raw: &RawElement<'_>, kind: StanzaKind) -> Self {
        // The content is built directly on the heap, because it is large.
        let mut shared = Arc::<StanzaContent>::default();
        let content = Arc::make_mut(&mut shared);
        content.copy_from_raw(raw);
        let mut to = None;
        let mut from = None;
        let mut id = None;
        let mut lang = None;
        let mut others = None;
        let mut stanza_type = kind.with_type(None);
        for attribute in raw.attributes() {
            // Names are compared as bytes. Their lengths are constant, so the compiler can compare them as numbers.
            match attribute.plain_name() {
                Some(b"to") => to = Some(Jid::parse(&attribute.value())),
                Some(b"from") => from = Some(Jid::parse(&attribute.value())),
                Some(b"type") => stanza_type = kind.with_type(Some(&attribute.value())),
                Some(b"id") => id = Some(content.value(attribute)),
                None if attribute.name() == "lang" && attribute.namespace() == XML_NS => {
                    lang = Some(content.value(attribute));
                }
                _ => {
                    let text = others.get_or_insert_with(String::new);
                    write_other(attribute, text);
                }
            }
        }
        let others = others.map(|text| content.add(&text));
        content.set_header(id, lang, others);
        Self { to, from, stanza_type, content: shared }
    }

    /// The condition for the error reply, if the stanza is malformed.
    fn error_condition(&self, raw: &RawElement<'_>) -> Option<StanzaCondition> {
        let children = raw.children().len();
        let is_malformed = match self.stanza_type {
            None => true,
            Some(StanzaType::Iq(t)) => {
                let has_wrong_children = match t {
                    IqType::Get | IqType::Set => children != 1,
                    IqType::Result => children > 1,
                    IqType::Error => false,
                };
                self.content.id().is_none() || has_wrong_children
            }
            Some(StanzaType::Message(_) | StanzaType::Presence(_)) => false,
        };
        match &self.to {
            _ if is_malformed => Some(StanzaCondition::BadRequest),
            Some(Err(_)) => Some(StanzaCondition::JidMalformed),
            _ => None,
        }
    }
}

impl StanzaContent {
    /// The position of an attribute's unescaped value.
    fn value(&mut self, attribute: RawAttribute<'_>) -> ContentSpan {
        match attribute.value_range() {
            Some(range) => ContentSpan::new(range),
            None => self.add(&attribute.value()),
        }
    }
}

/// Appends an attribute with its original escapes, so it does not grow.
fn write_other(attribute: RawAttribute<'_>, out: &mut String) {
    out.push(' ');
    if !attribute.prefix().is_empty() {
        out.push_str(attribute.prefix());
        out.push(':');
    }
    out.push_str(attribute.name());
    let quote = if attribute.raw().contains('\'') { '"' } else { '\'' };
    out.push('=');
    out.push(quote);
    out.push_str(attribute.raw());
    out.push(quote);
}

impl StanzaKind {
    /// The kind with this element name.
    fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "message" => Self::Message,
            "presence" => Self::Presence,
            "iq" => Self::Iq,
            _ => return None,
        })
    }

    /// The type that replaces an unknown one.
    const fn default_type(self) -> StanzaType {
        match self {
            Self::Message => StanzaType::Message(MessageType::Normal),
            Self::Presence => StanzaType::Presence(PresenceType::Available),
            Self::Iq => StanzaType::Iq(IqType::Get),
        }
    }

    /// The stanza type with this name. `None` if it is unknown, or missing although it is required.
    fn with_type(self, name: Option<&str>) -> Option<StanzaType> {
        Some(match self {
            Self::Message => StanzaType::Message(message_type(name)),
            Self::Presence => StanzaType::Presence(presence_type(name)?),
            // RFC 6120 8.1.4: only an iq must have a type.
            Self::Iq => StanzaType::Iq(iq_type(name?)?),
        })
    }
}

/// RFC 6121 5.2.2: an unknown type is read as `normal`.
fn message_type(name: Option<&str>) -> MessageType {
    match name {
        Some("chat") => MessageType::Chat,
        Some("error") => MessageType::Error,
        Some("groupchat") => MessageType::Groupchat,
        Some("headline") => MessageType::Headline,
        _ => MessageType::Normal,
    }
}

fn presence_type(name: Option<&str>) -> Option<PresenceType> {
    Some(match name {
        None => PresenceType::Available,
        Some("error") => PresenceType::Error,
        Some("probe") => PresenceType::Probe,
        Some("subscribe") => PresenceType::Subscribe,
        Some("subscribed") => PresenceType::Subscribed,
        Some("unavailable") => PresenceType::Unavailable,
        Some("unsubscribe") => PresenceType::Unsubscribe,
        Some("unsubscribed") => PresenceType::Unsubscribed,
        Some(_) => return None,
    })
}

fn iq_type(name: &str) -> Option<IqType> {
    Some(match name {
        "error" => IqType::Error,
        "get" => IqType::Get,
        "result" => IqType::Result,
        "set" => IqType::Set,
        _ => return None,
    })
}
