//! The elements of MucSub, as ejabberd has them. `docs/protocol.md` lists the differences.

use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, MessageType, Stanza, ns};

/// A kind of event. Its value is its bit in a set of nodes, and is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MucSubNode {
    /// Groupchat messages.
    Messages = 1,
    /// The presence of occupants.
    Presence = 2,
    /// Changes of affiliations.
    Affiliations = 4,
    /// New and ended subscriptions.
    Subscribers = 8,
    /// Changes of the configuration.
    Config = 16,
    /// Changes of the subject.
    Subject = 32,
}

impl MucSubNode {
    const ALL: [Self; 6] =
        [Self::Messages, Self::Presence, Self::Affiliations, Self::Subscribers, Self::Config, Self::Subject];

    fn name(self) -> &'static str {
        match self {
            Self::Messages => "urn:xmpp:mucsub:nodes:messages",
            Self::Presence => "urn:xmpp:mucsub:nodes:presence",
            Self::Affiliations => "urn:xmpp:mucsub:nodes:affiliations",
            Self::Subscribers => "urn:xmpp:mucsub:nodes:subscribers",
            Self::Config => "urn:xmpp:mucsub:nodes:config",
            Self::Subject => "urn:xmpp:mucsub:nodes:subject",
        }
    }

    /// True if this node is in the set `nodes`.
    pub fn is_in(self, nodes: u16) -> bool {
        nodes & self as u16 != 0
    }

    /// The node of a message in the room's log.
    pub fn for_message(message: &Stanza) -> Self {
        if crate::room_model::is_subject(message) { Self::Subject } else { Self::Messages }
    }
}

/// The nodes that a request names. Unknown ones are left out.
pub fn parse_nodes(request: &Element) -> u16 {
    nodes_by_name(request.children().filter_map(|event| event.attribute("node")))
}

/// The nodes with these names. Unknown ones are left out.
pub fn nodes_by_name<'a>(names: impl Iterator<Item = &'a str>) -> u16 {
    let known = names.filter_map(|name| MucSubNode::ALL.into_iter().find(|node| node.name() == name));
    known.fold(0, |nodes, node| nodes | node as u16)
}

/// The names of these nodes.
pub fn node_names(nodes: u16) -> impl Iterator<Item = &'static str> {
    MucSubNode::ALL.into_iter().filter(move |node| node.is_in(nodes)).map(MucSubNode::name)
}

/// Adds a child for each of these nodes.
pub fn with_events(parent: ElementBuilder, nodes: u16) -> ElementBuilder {
    node_names(nodes).fold(parent, |parent, name| parent.open("event", ns::MUCSUB).attr("node", name).close())
}

/// A list of subscriptions, each with an address, a nickname and its nodes.
pub fn subscriptions_element<'a>(all: impl Iterator<Item = (Option<&'a str>, &'a str, u16)>) -> Element {
    let add = |list: ElementBuilder, (jid, nick, nodes): (Option<&str>, &str, u16)| {
        let mut item = list.open("subscription", ns::MUCSUB);
        if let Some(jid) = jid {
            item = item.attr("jid", jid);
        }
        with_events(item.attr("nick", nick), nodes).close()
    };
    all.fold(ElementBuilder::new("subscriptions", ns::MUCSUB), add).build()
}

/// An event of a room. Only a message of the log has an id. Sessions read the id from this form (`RoomCursors` in
/// `engine`).
pub fn event(room: &BareJid, node: MucSubNode, id: Option<&str>, payload: &Element) -> Stanza {
    let mut event = Stanza::message(MessageType::Normal).with_from(room);
    event.set_id(id);
    event.with(&event_element(node, id, payload))
}

/// The child of a message that makes it an event.
pub fn event_element(node: MucSubNode, id: Option<&str>, payload: &Element) -> Element {
    let items = ElementBuilder::new("event", ns::PUBSUB_EVENT).open("items", ns::PUBSUB_EVENT);
    let mut item = items.attr("node", node.name()).open("item", ns::PUBSUB_EVENT);
    if let Some(id) = id {
        item = item.attr("id", id);
    }
    item.child(payload.root()).close().close().build()
}

/// A stanza as the payload of an event.
pub fn payload(stanza: &Stanza) -> Option<Element> {
    Element::parse(str::from_utf8(&stanza.to_bytes()).ok()?, ns::CLIENT).ok()
}
