//! Contacts that the server puts on a roster, such as the members of a group.

use super::presence_resync::AVAILABILITY_PROBE_ID;
use super::rfc_6121_presence::bare_presence;
use super::roster::SharedGroupEntry;
use crate::user::{AccountFact, User};
use std::collections::BTreeMap;
use stentor_engine::{Effects, Now};
use stentor_entity_core::node_model::item::NODES;
use stentor_xmpp::{BareJid, Jid, PresenceType};

/// The id of the probe by which an account says that the recipient was put on its roster.
pub(super) const GROUP_PROBE_ID: &str = "grouped";

/// The contacts that one source gives to an account.
pub(crate) struct SharedContacts<'a> {
    pub id: &'a str,
    /// The roster group in which the contacts appear.
    pub label: &'a str,
    /// Their localparts and names.
    pub contacts: &'a [(String, Option<String>)],
}

impl User {
    /// Makes the roster have exactly these contacts of the group. Returns the number of contacts that do not fit.
    pub(crate) fn share_contacts(
        &mut self,
        now: Now,
        sharing: SharedContacts<'_>,
        effects: &mut Effects,
    ) -> usize {
        let SharedContacts { id, label, contacts } = sharing;
        let version = self.roster.version;
        let mut wanted: BTreeMap<&str, Option<&str>> =
            contacts.iter().map(|(local, name)| (local.as_str(), name.as_deref())).collect();
        let entry = |name: Option<&str>| SharedGroupEntry {
            id: id.into(),
            label: label.into(),
            name: name.map(Into::into),
        };
        let mut changes = Vec::new();
        for item in self.roster.iter() {
            let Some(given) = item.shares().iter().find(|entry| *entry.id == *id) else { continue };
            match item.jid.local().and_then(|local| wanted.remove(local)) {
                Some(name) if (&*given.label, given.name.as_deref()) == (label, name) => {}
                name => changes.push((item.jid.clone(), name.map(entry))),
            }
        }
        for (contact, entry) in changes {
            self.share_contact(now, &contact, id, entry, effects);
        }
        let mut capacity = self.hosts.limits.roster_items_max.saturating_sub(self.roster.visible_count());
        let mut missing = 0;
        for (local, name) in wanted {
            let Ok(contact) = BareJid::new(Some(local), self.jid.domain()) else { continue };
            let needed = usize::from(self.roster.get(&contact).is_none_or(|item| !item.is_visible()));
            if needed > capacity {
                missing += 1;
                continue;
            }
            capacity -= needed;
            self.share_contact(now, &contact, id, Some(entry(name)), effects);
        }
        if self.roster.version != version {
            self.put_roster_version(effects);
        }
        missing
    }

    /// Sets what one group contributes to the item of a contact, and updates presence accordingly.
    fn share_contact(
        &mut self,
        now: Now,
        contact: &BareJid,
        id: &str,
        entry: Option<SharedGroupEntry>,
        effects: &mut Effects,
    ) {
        let own = self.roster.own_item(contact);
        let before = self.roster.shares(contact);
        let mut shares: Vec<SharedGroupEntry> =
            before.iter().filter(|other| *other.id != *id).cloned().chain(entry).collect();
        shares.sort_by(|one, other| one.id.cmp(&other.id));
        let state = own.subscription.state;
        let was_shared = !before.is_empty();
        let is_shared = !shares.is_empty();
        self.replace_item(now, own.with_shares(shares), effects);
        if was_shared && !is_shared && !state.is_from() {
            self.send_presence_to(contact, false, effects);
        }
        if is_shared && !was_shared && !(state.is_from() && state.is_to()) {
            self.emit(now, AccountFact::Subscribed(contact), effects);
            if self.is_available() || self.all_listeners().has_records_in(NODES) {
                self.probe(contact, GROUP_PROBE_ID, effects);
            }
        }
    }

    fn is_available(&self) -> bool {
        self.resources.iter().any(|resource| resource.presence.is_some())
    }

    fn probe(&self, contact: &BareJid, id: &str, effects: &mut Effects) {
        let mut probe = bare_presence(PresenceType::Probe, self.jid.to_jid());
        probe.set_id(Some(id));
        self.send_copy(&probe, contact.to_jid(), effects);
    }

    /// Handles a probe with the id [`GROUP_PROBE_ID`]. Two members get their updates one after the other. The probe of
    /// the first is ignored, and that of the second starts the exchange. So no client gets presence before the roster
    /// push.
    pub(super) fn on_group_probe(&mut self, now: Now, from: &Jid, effects: &mut Effects) {
        let contact = from.to_bare();
        if self.is_available() && !self.roster.shares(&contact).is_empty() {
            self.send_presence_to(&contact, true, effects);
            self.probe(&contact, AVAILABILITY_PROBE_ID, effects);
            self.emit(now, AccountFact::Subscribed(&contact), effects);
        }
    }
}
