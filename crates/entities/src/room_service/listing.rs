//! The report of a room to its service, sent by mail: `<listing xmlns='urn:stentor:rooms:1'/>` with the service's
//! record as text. It is empty if the room has ended.

use super::finder::{RANKED, rank};
use super::words::{self, WORDS};
use crate::directory::Listed;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::Collection;
use stentor_xml::ElementBuilder;
use stentor_xmpp::ns::STENTOR_ROOMS as NS;
use stentor_xmpp::{BareJid, MessageType, Stanza};

/// How a room is listed. This is also the service's record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Listing {
    pub name: String,
    pub description: String,
    pub language: String,
    /// True if the room is shown to everybody.
    pub is_public: bool,
    /// True if everybody may enter.
    pub is_open: bool,
    /// True if everybody in the room sees the addresses of the others.
    pub is_non_anonymous: bool,
    /// The number of people in it at the last report.
    pub users: usize,
}

/// The part of an address before the `@`. A text without one is returned whole.
pub(super) fn localpart(room: &str) -> &str {
    room.split('@').next().unwrap_or_default()
}

impl Listed for Listing {
    fn is_public(&self) -> bool {
        self.is_public
    }

    fn indexes(&self, room: &str) -> BTreeMap<(Collection, String), String> {
        let words =
            words::of(room, self).into_iter().map(|word| ((WORDS, format!("{word} {room}")), String::new()));
        words.chain([((RANKED, rank(room, self)), serde_json::json!(self).to_string())]).collect()
    }
}

impl Listing {
    /// The name of the room. If it has none, its localpart.
    pub(super) fn name_or<'a>(&'a self, room: &'a str) -> &'a str {
        if self.name.is_empty() { localpart(room) } else { &self.name }
    }

    /// The report to the service. `None` if the room has ended.
    pub(crate) fn to_stanza(listing: Option<&Self>, room: &BareJid, service: &BareJid) -> Stanza {
        let text = listing.map(|listing| serde_json::json!(listing).to_string()).unwrap_or_default();
        let mut stanza = Stanza::message(MessageType::Normal);
        stanza.set_from(Some(room.to_jid()));
        stanza.set_to(Some(service.to_jid()));
        stanza.push(&ElementBuilder::new("listing", NS).text(&text).build());
        stanza
    }

    /// Reads a report. `None` if the stanza has none. `Some(None)` if the room has ended.
    pub(crate) fn of(stanza: &Stanza) -> Option<Option<Self>> {
        let text = stanza.child("listing", NS)?.text();
        if text.is_empty() { Some(None) } else { serde_json::from_str(&text).ok().map(Some) }
    }
}
