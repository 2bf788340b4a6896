//! Rules that operators set while the server runs, and that entities need at once: defaults for new rooms, welcome
//! messages, groups of everybody, banned addresses, blocked servers and block lists. The catalog stores them, so every
//! member has them in its table of domains.

use crate::{Hosts, stored};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{DecodeError, StoredRecord};
use stentor_xmpp::{IqType, Jid, PresenceType, Stanza, StanzaKind, ns};

/// The rules of one host, or of all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRules {
    v: u8,
    /// The domain of the host, or [`HostRules::ALL`].
    pub host: String,
    /// See [`crate::room_model::room_defaults`]. Only a host has them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub room_defaults: BTreeMap<String, String>,
    /// The message that each new account gets. Only a host has one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub welcome: String,
    /// The ids of the groups that each new account joins. Only a host has them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub groups_of_everybody: BTreeSet<String>,
    /// The SASL mechanisms for which an imported account has no keys. Only a host has them, from format level 8 on.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub keyless_mechanisms: BTreeSet<String>,
    /// The bare addresses whose stanzas are refused. From format level 8, also domains of other servers.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub banned: BTreeSet<String>,
    /// The other servers that are blocked. Only [`HostRules::ALL`] has them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub blocked: BTreeSet<String>,
    /// The entries of each block list, from [`HostRules::block_list_entry`]. Only [`HostRules::LISTS`] has them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lists: BTreeMap<String, BTreeSet<u64>>,
    /// When the lists last changed, in milliseconds since 1970 UTC.
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    pub revision: u64,
}

fn hash_prefix(hash: &[u8]) -> u64 {
    hash.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

impl HostRules {
    /// Stands for all hosts.
    pub const ALL: &str = "*";

    /// Stands for the block lists. They are apart from the other rules, since they are large.
    pub const LISTS: &str = "*lists";

    /// The entry for the id of a block list's item. That is the SHA-256 of an address or a domain, or a domain itself.
    /// Eight bytes of the hash are kept: with 100,000 entries, one address in 10^14 collides with one of them.
    pub fn block_list_entry(id: &str) -> u64 {
        let id = id.trim();
        let hash =
            data_encoding::HEXLOWER_PERMISSIVE.decode(id.as_bytes()).ok().filter(|bytes| bytes.len() == 32);
        hash_prefix(&hash.unwrap_or_else(|| {
            let address = Jid::parse(id).map_or_else(|_| id.to_lowercase(), |jid| jid.bare().to_owned());
            Sha256::digest(address).to_vec()
        }))
    }

    /// No rules for this host.
    pub fn empty(host: &str) -> Self {
        Self { v: 1, host: host.to_owned(), ..Self::default() }
    }

    /// True if there are none.
    pub fn is_empty(&self) -> bool {
        self.room_defaults.is_empty()
            && self.welcome.is_empty()
            && self.groups_of_everybody.is_empty()
            && self.keyless_mechanisms.is_empty()
            && self.banned.is_empty()
            && self.blocked.is_empty()
            && self.lists.is_empty()
    }

    /// Decodes a record of the catalog.
    ///
    /// # Errors
    /// The record is damaged, or has a newer version.
    pub fn decode(record: &StoredRecord) -> Result<Self, DecodeError> {
        stored::decode_checked(&record.value)
    }
}

impl Hosts {
    /// The SASL mechanisms for which an imported account of this host has no keys.
    pub fn keyless_mechanisms(&self, host: &str) -> &BTreeSet<String> {
        static NONE: BTreeSet<String> = BTreeSet::new();
        self.domains.rules(host).map_or(&NONE, |rules| &rules.keyless_mechanisms)
    }

    /// The rules with the block lists, if there are any.
    pub fn block_lists(&self) -> Option<&HostRules> {
        self.domains.rules(HostRules::LISTS)
    }

    /// The name of a block list that has this person, or the person's domain. An entry for a domain of this server does not
    /// count, because it would stop all its users.
    pub fn find_block_list(&self, jid: &Jid) -> Option<&str> {
        let lists = &self.block_lists()?.lists;
        let entry = |text: &str| hash_prefix(&Sha256::digest(text));
        let is_own_domain = self.domains.find(jid.domain()).is_some();
        let entries = [jid.local().map(|_| entry(jid.bare())), (!is_own_domain).then(|| entry(jid.domain()))];
        lists
            .iter()
            .find(|(_, list)| entries.iter().flatten().any(|entry| list.contains(entry)))
            .map(|(name, _)| name.as_str())
    }

    /// The servers that the settings block, and those that commands have blocked.
    fn server_blocks(&self) -> [&BTreeSet<String>; 2] {
        static NONE: BTreeSet<String> = BTreeSet::new();
        [&*self.blocked_servers, self.domains.rules(HostRules::ALL).map_or(&NONE, |rules| &rules.blocked)]
    }

    /// True if the operator has blocked any server.
    pub fn has_blocked_servers(&self) -> bool {
        self.server_blocks().iter().any(|blocked| !blocked.is_empty())
    }

    /// True if the operator has blocked this domain or a parent of it. No block applies to a domain or a component of
    /// this server.
    pub fn is_server_blocked(&self, domain: &str) -> bool {
        let is_in = |blocked: &BTreeSet<String>| {
            let mut names = std::iter::successors(Some(domain), |name| Some(name.split_once('.')?.1));
            !blocked.is_empty() && names.any(|name| blocked.contains(name))
        };
        self.server_blocks().into_iter().any(is_in)
            && !self.serves(domain)
            && !self.components.contains_key(domain)
    }

    /// True if both settings block the same servers.
    pub fn blocks_same_servers(&self, other: &Self) -> bool {
        let mut pairs = self.server_blocks().into_iter().zip(other.server_blocks());
        pairs.all(|(own, others)| std::ptr::eq(own, others) || own == others)
    }

    /// True if a server that `before` blocks is not listed as blocked any more.
    pub fn lifts_server_block_of(&self, before: &Self) -> bool {
        let mut pairs = self.server_blocks().into_iter().zip(before.server_blocks());
        pairs.any(|(own, earlier)| !std::ptr::eq(own, earlier) && !earlier.is_subset(own))
    }

    /// True if the sender is banned at the host of this domain.
    pub fn is_banned(&self, sender: &str, domain: &str) -> bool {
        self.is_banned_by(HostRules::ALL, sender)
            || self.domains.find(domain).is_some_and(|served| self.is_banned_by(&served.host.domain, sender))
    }

    /// True if the rules with this name ban a bare address, or its domain. The ban of a domain that this server has
    /// taken over since does not count, because it would stop all its users.
    pub fn is_banned_by(&self, rules_name: &str, sender: &str) -> bool {
        let Some(HostRules { banned, .. }) = self.domains.rules(rules_name) else { return false };
        if banned.is_empty() {
            return false;
        }
        let domain = sender.split_once('@').map_or(sender, |(_, domain)| domain);
        sender != domain && banned.contains(sender) || banned.contains(domain) && !self.serves(domain)
    }

    /// True if a stanza would reveal local activity to a banned address of another server: presence, or a
    /// notification. Unavailable presence passes, so that the address does not see the user online for ever.
    pub fn leaks_to_banned(&self, stanza: &Stanza) -> bool {
        let reveals_activity = match stanza.kind() {
            StanzaKind::Message => stanza.has_child("event", ns::PUBSUB_EVENT),
            StanzaKind::Presence => stanza.presence_type() == PresenceType::Available,
            StanzaKind::Iq => false,
        };
        reveals_activity
            && stanza
                .from()
                .zip(stanza.to())
                .is_some_and(|(from, to)| self.is_banned(to.bare(), from.domain()))
    }

    /// True if a ban stops a stanza of an account on its way to another domain of this server.
    pub fn is_blocked_by_ban(&self, stanza: &Stanza) -> bool {
        let crosses_domains = stanza.from().zip(stanza.to()).is_some_and(|(from, to)| {
            from.domain() != to.domain() && self.domains.find(to.domain()).is_some()
        });
        crosses_domains && (self.is_from_banned(stanza) || self.leaks_to_banned(stanza))
    }

    /// True if a stanza from another server is refused because of a ban. Responses and unavailable presence pass, so
    /// that nothing here waits for them.
    pub(crate) fn is_from_banned(&self, stanza: &Stanza) -> bool {
        let is_initiating = || match stanza.kind() {
            StanzaKind::Message => !stanza.is_error(),
            StanzaKind::Iq => matches!(stanza.iq_type(), IqType::Get | IqType::Set),
            StanzaKind::Presence => {
                matches!(stanza.presence_type(), PresenceType::Available | PresenceType::Subscribe)
            }
        };
        let addresses = stanza.from().zip(stanza.to());
        addresses.is_some_and(|(from, to)| self.is_banned(from.bare(), to.domain())) && is_initiating()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_list_entry_is_the_same_for_each_spelling_of_a_domain() {
        let hash = data_encoding::HEXUPPER.encode(&Sha256::digest("bücher.example"));
        for id in ["Bücher.Example", "xn--bcher-kva.example", "bücher.example.", " bücher.example\n", &hash]
        {
            assert_eq!(
                HostRules::block_list_entry(id),
                HostRules::block_list_entry("bücher.example"),
                "{id:?}"
            );
        }
    }
}
