//! The messages by which a node informs its service: about its entry in the list of nodes, and about its owners,
//! publishers and subscribers. The service stores both in the same format.
//!
//! `<listing xmlns='urn:stentor:nodes:1' by='…' title='…' public='1'/>`. It has no attributes if the node was deleted.
//!
//! `<people xmlns='urn:stentor:nodes:1'><person jid='…' affiliation='…'><subscription jid='…'
//! state='…'/></person></people>`. A person without affiliation and subscriptions no longer has a relation with the
//! node.
//!
//! `<due xmlns='urn:stentor:nodes:1' before='…' after='…'/>` replaces the time at which the node wants to be woken. The
//! service wakes it with `<wake at='…'/>`.

use crate::directory::Listed;
use serde::{Deserialize, Serialize};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::ns::STENTOR_NODES as NS;
use stentor_xmpp::{BareJid, Stanza};

/// How a node is listed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Listing {
    /// The bare JID of its creator.
    pub by: Box<str>,
    pub title: Box<str>,
    /// True if everybody may see the node.
    pub is_public: bool,
    /// Only in records of earlier versions: true if the node's items have an expiry time.
    #[serde(default, skip_serializing)]
    pub expires: bool,
}

impl Listed for Listing {
    fn is_public(&self) -> bool {
        self.is_public
    }
}

/// A change of the time at which a node wants to be woken, in milliseconds since 1970 UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Due {
    pub before: Option<u64>,
    pub after: Option<u64>,
}

impl Due {
    pub(crate) fn to_element(self) -> Element {
        let write = |due: ElementBuilder, (name, at): (&str, Option<u64>)| match at {
            Some(at) => due.attr(name, at.to_string()),
            None => due,
        };
        [("before", self.before), ("after", self.after)]
            .into_iter()
            .fold(ElementBuilder::new("due", NS), write)
            .build()
    }

    /// Reads what [`Due::to_element`] wrote.
    pub(super) fn of(stanza: &Stanza) -> Option<Self> {
        let due = stanza.child("due", NS)?;
        let time = |name| due.attribute(name)?.parse().ok();
        Some(Self { before: time("before"), after: time("after") })
    }
}

/// Wakes a node that has asked for this time.
pub(super) fn wake(at: u64) -> Element {
    ElementBuilder::new("wake", NS).attr("at", at.to_string()).build()
}

/// The time in what [`wake`] wrote.
pub(crate) fn woken_at(stanza: &Stanza) -> Option<u64> {
    stanza.child("wake", NS)?.attribute("at")?.parse().ok()
}

/// A person's affiliation and subscriptions at a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Person {
    pub jid: BareJid,
    pub affiliation: Option<Box<str>>,
    /// Subscribed addresses, and the state of each subscription.
    pub subscriptions: Vec<(Box<str>, Box<str>)>,
}

/// How a node is listed that `founder` has created. `None` if the node was deleted.
pub(crate) fn listing(founder: Option<&str>, title: &str, is_public: bool) -> Element {
    let listing = ElementBuilder::new("listing", NS);
    match founder {
        Some(founder) => {
            let listing = listing.attr("by", founder).attr("title", title);
            listing.attr("public", if is_public { "1" } else { "0" }).build()
        }
        None => listing.build(),
    }
}

/// The affiliations and subscriptions of these people at a node.
pub(crate) fn people(people: &[Person]) -> Element {
    let write = |list: ElementBuilder, person: &Person| {
        let mut one = list.open("person", NS).attr("jid", person.jid.as_str());
        if let Some(affiliation) = &person.affiliation {
            one = one.attr("affiliation", affiliation);
        }
        let write = |one: ElementBuilder, (jid, state): &(Box<str>, Box<str>)| {
            one.open("subscription", NS).attr("jid", jid).attr("state", state).close()
        };
        person.subscriptions.iter().fold(one, write).close()
    };
    people.iter().fold(ElementBuilder::new("people", NS), write).build()
}

impl Listing {
    /// Reads what [`listing`] wrote. `None` if the stanza has no listing. `Some(None)` if the node was deleted.
    pub(super) fn of(stanza: &Stanza) -> Option<Option<Self>> {
        let element = stanza.child("listing", NS)?;
        let text = |name| element.attribute(name).unwrap_or_default().into();
        let is_public = element.attribute("public") == Some("1");
        Some(element.attribute("by").map(|by| Self {
            by: by.into(),
            title: text("title"),
            is_public,
            expires: false,
        }))
    }
}

impl Person {
    /// Reads what [`people`] wrote.
    pub(super) fn all_of(stanza: &Stanza) -> Vec<Self> {
        let Some(people) = stanza.child("people", NS) else { return Vec::new() };
        let read = |person: stentor_xml::Node<'_>| {
            let subscriptions = person.children().filter_map(|subscription| {
                Some((subscription.attribute("jid")?.into(), subscription.attribute("state")?.into()))
            });
            Some(Self {
                jid: BareJid::parse(person.attribute("jid")?).ok()?,
                affiliation: person.attribute("affiliation").map(Into::into),
                subscriptions: subscriptions.collect(),
            })
        };
        people.children().filter_map(read).collect()
    }

    /// True if the person has an affiliation or a subscription.
    pub(super) fn is_somebody(&self) -> bool {
        self.affiliation.is_some() || !self.subscriptions.is_empty()
    }

    /// As stored.
    pub(super) fn to_json(&self) -> String {
        let record =
            Record { affiliation: self.affiliation.clone(), subscriptions: self.subscriptions.clone() };
        serde_json::json!(record).to_string()
    }
}

/// A person's affiliation and subscriptions at a node, as they are stored.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub affiliation: Option<Box<str>>,
    pub subscriptions: Vec<(Box<str>, Box<str>)>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_xmpp::MessageType;

    #[test]
    fn node_report_is_read_back() {
        let jid = |text| BareJid::parse(text).unwrap();
        let subscriptions = vec![("a@b/c".into(), "pending".into())];
        let all = [
            Person { jid: jid("a@b"), affiliation: Some("owner".into()), subscriptions },
            Person { jid: jid("c@d"), affiliation: None, subscriptions: Vec::new() },
        ];
        let mut stanza = Stanza::message(MessageType::Normal);
        assert_eq!((Listing::of(&stanza), Person::all_of(&stanza)), (None, Vec::new()));
        stanza.push(&people(&all));
        stanza.push(&listing(Some("a@b"), "Musings", true));
        let listed = Listing { by: "a@b".into(), title: "Musings".into(), is_public: true, expires: false };
        assert_eq!((Listing::of(&stanza), Person::all_of(&stanza)), (Some(Some(listed)), all.to_vec()));
        assert_eq!((all[0].is_somebody(), all[1].is_somebody()), (true, false));
    }
}
