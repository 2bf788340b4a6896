//! Rules that operators set while the server runs, and that entities need at once: defaults for new rooms, and banned
//! addresses of other servers and tenants. The catalog stores them, so every member has them in its table of domains.

use crate::{Hosts, stored};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Flaw, Record};
use stentor_xmpp::{IqType, Kind, PresenceType, Stanza, ns};

/// The rules of one host, or of all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    v: u8,
    /// The domain of the host, or [`Rules::ALL`].
    pub host: String,
    /// See [`crate::chores::room_defaults`]. Only a host has them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub room_defaults: BTreeMap<String, String>,
    /// The bare addresses whose stanzas are refused.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub banned: BTreeSet<String>,
}

impl Rules {
    /// Stands for all hosts.
    pub const ALL: &str = "*";

    /// No rules for this host.
    pub fn none(host: &str) -> Self {
        Self { v: 1, host: host.to_owned(), room_defaults: BTreeMap::new(), banned: BTreeSet::new() }
    }

    /// True if there are none.
    pub fn is_empty(&self) -> bool {
        self.room_defaults.is_empty() && self.banned.is_empty()
    }

    /// Decodes a record of the catalog.
    ///
    /// # Errors
    /// The record is damaged, or has a newer version.
    pub fn read(record: &Record) -> Result<Self, Flaw> {
        stored::checked(&record.value)
    }
}

impl Hosts {
    /// True if the sender is banned at the host of this domain.
    pub fn is_banned(&self, sender: &str, domain: &str) -> bool {
        let bans = |host: &str| self.domains.rules(host).is_some_and(|rules| rules.banned.contains(sender));
        bans(Rules::ALL) || self.domains.find(domain).is_some_and(|served| bans(&served.host.domain))
    }

    /// True if a stanza would show a banned address of another server what somebody here does: presence, or a
    /// notification. Farewells pass, so that it does not see him online for ever.
    pub(crate) fn informs_banned(&self, stanza: &Stanza) -> bool {
        let is_news = match stanza.kind() {
            Kind::Message => stanza.has_child("event", ns::PUBSUB_EVENT),
            Kind::Presence => stanza.presence_type() == PresenceType::Available,
            Kind::Iq => false,
        };
        is_news
            && stanza
                .from()
                .zip(stanza.to())
                .is_some_and(|(from, to)| self.is_banned(to.bare(), from.domain()))
    }

    /// True if a ban stops a stanza of an account on its way to another domain of this server.
    pub(crate) fn crosses_ban(&self, stanza: &Stanza) -> bool {
        let leaves = stanza.from().zip(stanza.to()).is_some_and(|(from, to)| {
            from.domain() != to.domain() && self.domains.find(to.domain()).is_some()
        });
        leaves && (self.is_of_banned(stanza) || self.informs_banned(stanza))
    }

    /// True if a stanza from another server is refused because of a ban. Answers and farewells pass, so that nothing
    /// here waits for them.
    pub(crate) fn is_of_banned(&self, stanza: &Stanza) -> bool {
        let begins_something = || match stanza.kind() {
            Kind::Message => !stanza.is_error(),
            Kind::Iq => matches!(stanza.iq_type(), IqType::Get | IqType::Set),
            Kind::Presence => {
                matches!(stanza.presence_type(), PresenceType::Available | PresenceType::Subscribe)
            }
        };
        let addresses = stanza.from().zip(stanza.to());
        addresses.is_some_and(|(from, to)| self.is_banned(from.bare(), to.domain())) && begins_something()
    }
}
