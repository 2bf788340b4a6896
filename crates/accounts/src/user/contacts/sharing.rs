//! Contacts that the server puts on a roster: the members of a group, and those that an operator or an invitation adds.

use super::rfc_6121_presence::bare_presence;
use super::rfc_6121_subscription::SubscriptionState;
use super::roster::{RosterItem, SharedGroupEntry};
use super::subscribing::SubscriptionActor;
use crate::user::{AccountFact, User};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Effects, Now};
use stentor_entity_core::node_model::item::NODES;
use stentor_entity_core::protocol::groups::GroupUpdate;
use stentor_xmpp::{BareJid, PresenceType};

/// The id of the probe by which an account says that the recipient was put on its roster.
pub(super) const INTRODUCTION_PROBE_ID: &str = "grouped";
/// The id of the probe by which the recipient of that probe asks for presence in return.
pub(super) const RETURN_PROBE_ID: &str = "grouped-too";

/// The state of a roster item with respect to one shared group.
#[derive(Clone, PartialEq, Eq)]
enum SharedContactState {
    /// The group does not share the contact.
    None,
    /// The group shares the contact, but it is hidden, because the user or the contact is dormant.
    Dormant,
    /// Clients see the contact in the group.
    Visible(SharedGroupEntry),
}

impl SharedContactState {
    fn of(item: &RosterItem, group: &str) -> Self {
        match item.shares().iter().find(|entry| *entry.id == *group) {
            Some(entry) => Self::Visible(entry.clone()),
            None if item.is_dormant_in(group) => Self::Dormant,
            None => Self::None,
        }
    }
}

impl User {
    /// Gives the roster the contacts of a group's update. Returns the number of contacts that do not fit.
    pub(crate) fn share_contacts(&mut self, now: Now, update: &GroupUpdate, effects: &mut Effects) -> usize {
        let version = self.roster.version;
        let mut changes = self.changed_shares(update);
        // Removals come first, since they free capacity for new contacts.
        changes.sort_by_key(|(_, share)| matches!(share, SharedContactState::Visible(_)));
        let mut capacity = None;
        let mut missing = 0;
        for (contact, share) in changes {
            let is_new = self.roster.get(&contact).is_none_or(|item| !item.is_visible());
            if is_new && matches!(share, SharedContactState::Visible(_)) {
                let limit = self.hosts.limits.roster_items_max;
                let left = capacity.get_or_insert_with(|| limit.saturating_sub(self.roster.visible_count()));
                if *left == 0 {
                    missing += 1;
                    continue;
                }
                *left -= 1;
            }
            self.share_contact(now, &contact, &update.id, share, effects);
        }
        if self.roster.version != version {
            self.put_roster_version(effects);
        }
        missing
    }

    /// The contacts whose state this update changes, each with its new state.
    fn changed_shares(&self, update: &GroupUpdate) -> Vec<(BareJid, SharedContactState)> {
        let id = &*update.id;
        let label = update.membership.as_ref().map_or("", |membership| &membership.name);
        let mut wanted: BTreeMap<&str, SharedContactState> = match &update.removed {
            Some(removed) => removed.iter().map(|local| (&**local, SharedContactState::None)).collect(),
            None => {
                let shared = self
                    .roster
                    .iter()
                    .filter(|item| SharedContactState::of(item, id) != SharedContactState::None);
                shared.filter_map(|item| Some((item.jid.local()?, SharedContactState::None))).collect()
            }
        };
        wanted.extend(update.dormant.iter().map(|local| (&**local, SharedContactState::Dormant)));
        let named_by_group: BTreeSet<&String> = update.named_by_group.iter().collect();
        for (local, name) in &update.contacts {
            let name = name.as_deref().map(Into::into);
            let is_named_by_group = named_by_group.contains(local);
            let entry = SharedGroupEntry { id: id.into(), label: label.into(), name, is_named_by_group };
            wanted.insert(local, SharedContactState::Visible(entry));
        }
        let mut changes = Vec::new();
        for (local, share) in wanted {
            let Ok(contact) = BareJid::new(Some(local), self.jid.domain()) else { continue };
            if self
                .roster
                .get(&contact)
                .map_or(SharedContactState::None, |item| SharedContactState::of(item, id))
                != share
            {
                changes.push((contact, share));
            }
        }
        changes
    }

    /// Sets what one group contributes to the item of a contact, and updates presence accordingly.
    fn share_contact(
        &mut self,
        now: Now,
        contact: &BareJid,
        id: &str,
        share: SharedContactState,
        effects: &mut Effects,
    ) {
        let mut own = self.roster.own_item(contact);
        own.set_dormant_in(id, share == SharedContactState::Dormant);
        let before = self.roster.shares(contact);
        let mut shares: Vec<_> = before.iter().filter(|other| *other.id != *id).cloned().collect();
        if let SharedContactState::Visible(entry) = share {
            shares.push(entry);
        }
        shares.sort_by(|one, other| one.id.cmp(&other.id));
        let state = own.subscription.state;
        let was_shared = !before.is_empty();
        let is_shared = !shares.is_empty();
        let item = own.with_shares(shares);
        // The first update after an upgrade adds the source of a name, which clients do not see.
        let shown = |item: &RosterItem| {
            let shares =
                item.shares().iter().map(|share| (share.id.clone(), share.label.clone(), share.name.clone()));
            (Vec::from_iter(shares), item.shown_name().map(str::to_owned))
        };
        if item.shares() == before
            || self.roster.get(contact).is_some_and(|known| shown(known) == shown(&item))
        {
            return self.replace_silently(now, item, effects);
        }
        self.replace_item(now, item, effects);
        if was_shared && !is_shared && !state.is_from() {
            if self.is_restricted() && !self.is_on_blocklist(&contact.to_jid()) {
                self.withdraw_presence_across(contact, effects);
            } else {
                self.send_presence_to(contact, false, effects);
            }
        }
        if is_shared && !was_shared && !(state.is_from() && state.is_to()) {
            self.introduce(now, contact, effects);
        }
    }

    /// Adds a contact with subscriptions in both directions. `name` is that of its account.
    pub(crate) fn add_mutual_contact(
        &mut self,
        now: Now,
        contact: &BareJid,
        name: &str,
        effects: &mut Effects,
    ) {
        let was_mutual = self.is_mutual(contact);
        let mut item = self.roster.own_item(contact);
        if !name.is_empty() {
            item.set_account_name(name);
        }
        item.is_listed = true;
        item.subscription.state = SubscriptionState::Both;
        item.set_request(None);
        self.report_subscription(now, &item, SubscriptionActor::Account, effects);
        self.change_item(now, item, true, effects);
        if !was_mutual && self.hosts.get(contact.domain()).is_some() {
            self.introduce(now, contact, effects);
        }
    }

    /// Begins the exchange of presence and last items with a new contact.
    fn introduce(&mut self, now: Now, contact: &BareJid, effects: &mut Effects) {
        self.roster.set_introduced(contact, false);
        self.emit(now, AccountFact::Subscribed(contact), effects);
        if self.is_available() || self.all_listeners().has_records_in(NODES) {
            self.probe(contact, INTRODUCTION_PROBE_ID, effects);
        }
    }

    fn is_mutual(&self, contact: &BareJid) -> bool {
        self.roster.get(contact).is_some_and(|item| item.subscription.state == SubscriptionState::Both)
    }

    fn is_available(&self) -> bool {
        self.resources.iter().any(|resource| resource.presence.is_some())
    }

    fn probe(&self, contact: &BareJid, id: &str, effects: &mut Effects) {
        let mut probe = bare_presence(PresenceType::Probe, self.jid.to_jid());
        probe.set_id(Some(id));
        self.send_copy(&probe, contact.to_jid(), effects);
    }

    /// Handles a probe with the id [`INTRODUCTION_PROBE_ID`]. One that arrives before the contact is on the roster is
    /// ignored, and the account's own probe then starts the exchange. So no client gets presence before the roster push.
    pub(super) fn on_introduction_probe(&mut self, now: Now, contact: &BareJid, effects: &mut Effects) {
        if self.is_available() && self.is_mutual(contact) {
            // The contact may have removed the user for a moment, and so lack presence that it was sent before.
            self.roster.set_introduced(contact, false);
            self.send_first_presence(contact, effects);
            self.probe(contact, RETURN_PROBE_ID, effects);
            self.emit(now, AccountFact::Subscribed(contact), effects);
        }
    }

    /// Sends a new contact the user's presence, once. If the two accounts' probes cross, each is asked twice.
    pub(super) fn send_first_presence(&mut self, contact: &BareJid, effects: &mut Effects) {
        if self.is_mutual(contact) && !self.roster.set_introduced(contact, true) {
            self.send_presence_to(contact, true, effects);
        }
    }
}
