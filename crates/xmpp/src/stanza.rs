//! Stanzas (RFC 6120 8). The header is parsed once, and the payload is kept as the validated bytes that were received.
//!
//! A stanza is cheap to move and to clone, because its addresses and its content are shared. The content is the text
//! from the framer, with an index of the first-level children. So routing needs no parsing. Another address, id or
//! child only changes the header or the index, and not the rest of the text.

mod content;
mod read;
mod reply;
mod write;

use crate::{Jid, ns};
use content::StanzaContent;
pub use read::InvalidStanzaError;
use smallvec::SmallVec;
use std::sync::Arc;
use stentor_xml::{Element, RawChild};

/// The kind of a stanza (RFC 6120 8.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StanzaKind {
    /// RFC 6120 8.2.1.
    Message,
    /// RFC 6120 8.2.2.
    Presence,
    /// RFC 6120 8.2.3.
    Iq,
}

/// The type of a message (RFC 6121 5.2.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MessageType {
    /// A message of a one-to-one conversation.
    Chat,
    /// An error in response to a message.
    Error,
    /// A message of a room.
    Groupchat,
    /// A message that expects no reply.
    Headline,
    /// Any other message. This is the default.
    Normal,
}

/// The type of a presence stanza (RFC 6121 4.7.1). `Available` has no `type` attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PresenceType {
    /// No `type`: available for communication.
    Available,
    /// An error in response to a presence stanza.
    Error,
    /// Requests the current presence.
    Probe,
    /// Requests a subscription.
    Subscribe,
    /// Grants a subscription.
    Subscribed,
    /// No longer available.
    Unavailable,
    /// Ends the sender's subscription.
    Unsubscribe,
    /// Denies or ends the recipient's subscription.
    Unsubscribed,
}

/// The type of an iq (RFC 6120 8.2.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum IqType {
    /// The response to a request that failed.
    Error,
    /// Requests information.
    Get,
    /// The response to a request that succeeded.
    Result,
    /// Changes something.
    Set,
}

/// Kind and type together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StanzaType {
    /// A message of a type.
    Message(MessageType),
    /// A presence stanza of a type.
    Presence(PresenceType),
    /// An iq of a type.
    Iq(IqType),
}

/// A message, presence or iq. Cloning shares the content.
#[derive(Clone, Debug)]
pub struct Stanza {
    content: Arc<StanzaContent>,
    to: Option<Jid>,
    from: Option<Jid>,
    stanza_type: StanzaType,
}

// Stanzas should be small, because they are moved through queues and channels.
const _: () = assert!(size_of::<Stanza>() <= 64);

impl Stanza {
    /// An empty message.
    #[must_use]
    pub fn message(t: MessageType) -> Self {
        Self::new(StanzaType::Message(t))
    }

    /// An empty presence stanza.
    #[must_use]
    pub fn presence(t: PresenceType) -> Self {
        Self::new(StanzaType::Presence(t))
    }

    /// An empty iq.
    #[must_use]
    pub fn iq(t: IqType, id: &str) -> Self {
        let mut stanza = Self::new(StanzaType::Iq(t));
        stanza.set_id(Some(id));
        stanza
    }

    fn new(stanza_type: StanzaType) -> Self {
        Self { content: Arc::default(), to: None, from: None, stanza_type }
    }

    /// Its kind.
    #[must_use]
    pub const fn kind(&self) -> StanzaKind {
        match self.stanza_type {
            StanzaType::Message(_) => StanzaKind::Message,
            StanzaType::Presence(_) => StanzaKind::Presence,
            StanzaType::Iq(_) => StanzaKind::Iq,
        }
    }

    /// Its kind and type.
    #[must_use]
    pub const fn stanza_type(&self) -> StanzaType {
        self.stanza_type
    }

    /// The type of a message. It is `Normal` if the attribute is absent or unknown (RFC 6121 5.2.2), and `Error` for
    /// other kinds of stanzas.
    #[must_use]
    pub const fn message_type(&self) -> MessageType {
        match self.stanza_type {
            StanzaType::Message(t) => t,
            _ => MessageType::Error,
        }
    }

    /// The type of a presence stanza. `Error` for other kinds of stanzas.
    #[must_use]
    pub const fn presence_type(&self) -> PresenceType {
        match self.stanza_type {
            StanzaType::Presence(t) => t,
            _ => PresenceType::Error,
        }
    }

    /// The type of an iq. `Error` for other kinds of stanzas.
    #[must_use]
    pub const fn iq_type(&self) -> IqType {
        match self.stanza_type {
            StanzaType::Iq(t) => t,
            _ => IqType::Error,
        }
    }

    /// True for an iq of the type `get` or `set`.
    #[must_use]
    pub fn is_request(&self) -> bool {
        self.kind() == StanzaKind::Iq && matches!(self.iq_type(), IqType::Get | IqType::Set)
    }

    /// True if the stanza's type is `error`.
    #[must_use]
    pub const fn is_error(&self) -> bool {
        matches!(
            self.stanza_type,
            StanzaType::Message(MessageType::Error)
                | StanzaType::Presence(PresenceType::Error)
                | StanzaType::Iq(IqType::Error)
        )
    }

    /// The intended recipient (RFC 6120 8.1.1).
    #[must_use]
    pub const fn to(&self) -> Option<&Jid> {
        self.to.as_ref()
    }

    /// The sender (RFC 6120 8.1.2).
    #[must_use]
    pub const fn from(&self) -> Option<&Jid> {
        self.from.as_ref()
    }

    /// The id, which a response or error repeats (RFC 6120 8.1.3).
    #[must_use]
    pub fn id(&self) -> Option<&str> {
        self.content.id()
    }

    /// The language of human-readable text in it (RFC 6120 8.1.5).
    #[must_use]
    pub fn lang(&self) -> Option<&str> {
        self.content.lang()
    }

    /// Sets or removes `to`.
    pub fn set_to(&mut self, to: Option<Jid>) {
        self.to = to;
    }

    /// Sets or removes `from`.
    pub fn set_from(&mut self, from: Option<Jid>) {
        self.from = from;
    }

    /// The stanza with this `to`.
    #[must_use]
    pub fn with_to(self, to: impl Into<Jid>) -> Self {
        Self { to: Some(to.into()), ..self }
    }

    /// The stanza with this `from`.
    #[must_use]
    pub fn with_from(self, from: impl Into<Jid>) -> Self {
        Self { from: Some(from.into()), ..self }
    }

    /// The stanza with this child appended.
    #[must_use]
    pub fn with(mut self, child: &Element) -> Self {
        self.push(child);
        self
    }

    /// Sets or removes the identifier.
    pub fn set_id(&mut self, id: Option<&str>) {
        if self.id() != id {
            StanzaContent::make_mut(&mut self.content).set_id(id);
        }
    }

    /// Sets or removes `xml:lang`.
    pub fn set_lang(&mut self, lang: Option<&str>) {
        if self.lang() != lang {
            StanzaContent::make_mut(&mut self.content).set_lang(lang);
        }
    }

    /// True if both stanzas are copies of the same one that differ at most in `to`. This does not compare the
    /// contents, so two stanzas that were parsed separately are never equal.
    #[must_use]
    pub fn is_same_except_to(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.content, &other.content)
            && self.stanza_type == other.stanza_type
            && self.from == other.from
    }

    /// The first-level children with namespace, name and bytes.
    pub fn children(&self) -> impl ExactSizeIterator<Item = RawChild<'_>> {
        self.content.children()
    }

    /// True if there is a first-level child of this name.
    #[must_use]
    pub fn has_child(&self, name: &str, namespace: &str) -> bool {
        self.content.find(name, namespace).is_some()
    }

    /// The first first-level child in this namespace, with its index.
    #[must_use]
    pub fn child_in(&self, namespace: &str) -> Option<(usize, RawChild<'_>)> {
        self.content.find_in(namespace)
    }

    /// The first first-level child with this name, as a tree.
    #[must_use]
    pub fn child(&self, name: &str, namespace: &str) -> Option<Element> {
        self.content.find(name, namespace).map(|child| self.element(child))
    }

    /// A child from [`children`](Self::children), as a tree.
    #[must_use]
    pub fn element(&self, child: RawChild<'_>) -> Element {
        self.content.element(child)
    }

    /// The payload of an iq get or set, as a tree. For other stanzas, the first child.
    #[must_use]
    pub fn payload(&self) -> Option<Element> {
        self.children().next().map(|child| self.element(child))
    }

    /// The unescaped text of a first-level child in `jabber:client` (`body`, `show`, `priority`). It includes the text
    /// of nested elements. RFC 6121 5.2.3 forbids these, but a client may show them.
    #[must_use]
    pub fn child_text(&self, name: &str) -> Option<String> {
        self.child(name, ns::CLIENT).map(|child| child.root().text_content())
    }

    /// Appends a child.
    pub fn push(&mut self, child: &Element) {
        StanzaContent::make_mut(&mut self.content).push(child);
    }

    /// Appends a child that has only attributes. It is cheaper than [`push`](Self::push), because no element is built.
    /// Names come from the program, and must be valid XML names. Values are escaped.
    pub fn push_empty(&mut self, name: &str, namespace: &str, attributes: &[(&str, &str)]) {
        StanzaContent::make_mut(&mut self.content).push_empty(name, namespace, attributes);
    }

    /// Removes the last child. All clones of the stanza share the result, so that many recipients need no copies.
    pub fn pop(&mut self) {
        self.content = self.content.without_last();
    }

    /// Removes the first-level children for which `f` returns true.
    pub fn remove(&mut self, mut f: impl FnMut(RawChild<'_>) -> bool) {
        let removed: SmallVec<bool, 16> = self.children().map(&mut f).collect();
        if removed.contains(&true) {
            StanzaContent::make_mut(&mut self.content).remove(&removed);
        }
    }
}

#[cfg(test)]
mod tests;
