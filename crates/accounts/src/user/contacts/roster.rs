//! The roster as data: contacts and their items, as they are loaded, stored and shown.
//!
//! The item of a contact from a group has two layers. Its fields show it with everything that groups add, and all
//! readers use those. A change to an item starts from the user's own layer ([`Roster::own_item`]). Its name has
//! [several sources](super::names).
//!
//! While the user or the contact is dormant, a group adds nothing that clients see, and no presence. The item stays,
//! with the name that the user gave it, and the contact is no stranger to scripts and to the archive.

use super::rfc_6121_subscription::{RosterSubscription, SubscriptionState};
use serde::{Deserialize, Serialize};
use stentor_entity_core::state::lazy_box::{ConstEmpty, LazyBox};
use stentor_entity_core::state::stored;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, ns};

/// Contacts, by address.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    items: Vec<RosterItem>,
    /// Increases with each change that clients see (RFC 6121 2.6), to at least the time of that change.
    pub version: u64,
}

/// One contact.
#[derive(Clone, Debug)]
pub(crate) struct RosterItem {
    pub jid: BareJid,
    /// The name that the user has given the contact. Clients see [`Self::shown_name`].
    pub chosen_name: Option<Box<str>>,
    pub subscription: RosterSubscription,
    /// True if the user has added the contact. If not, there may only be a request from the contact.
    pub is_listed: bool,
    /// True if the contact was sent the user's presence after the server had added it. It is not stored.
    pub is_introduced: bool,
    pub extras: LazyBox<RosterItemExtras>,
}

/// The parts of an item that few contacts have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RosterItemExtras {
    pub groups: Vec<Box<str>>,
    /// The complete subscription request that waits for the user's answer (RFC 6121 3.1.3).
    pub request: Option<Box<str>>,
    /// The name of the contact's account, if an operator or an invitation has added the contact.
    pub account_name: Option<Box<str>>,
    /// The ids of the common groups in which the user or the contact is dormant.
    dormant_in: Vec<Box<str>>,
    /// Set if the contact is in a group with the user, and both are active there.
    shared: Option<Box<SharedRosterLayer>>,
}

/// The shared groups that contribute to an item, and the fields that it has without them.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SharedRosterLayer {
    shares: Box<[SharedGroupEntry]>,
    groups: Box<[Box<str>]>,
    subscription: RosterSubscription,
    is_listed: bool,
}

/// The part of an item that one shared group contributes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SharedGroupEntry {
    /// The group's id.
    pub id: Box<str>,
    /// The group's name, which clients see as a group of the roster.
    pub label: Box<str>,
    /// The contact's name in that group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Box<str>>,
    /// True if the group gives that name. Otherwise it is that of the contact's account.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_named_by_group: bool,
}

impl ConstEmpty for RosterItemExtras {
    const EMPTY: &'static Self =
        &Self { groups: Vec::new(), request: None, account_name: None, dormant_in: Vec::new(), shared: None };
}

/// An item as it is stored.
#[derive(Serialize, Deserialize)]
struct StoredRosterItem {
    v: u8,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Option<Box<str>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    groups: Vec<Box<str>>,
    subscription: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    listed: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    ask: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pending_in: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    approved: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    request: Option<Box<str>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    shares: Vec<SharedGroupEntry>,
    /// From format level 7.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    dormant_in: Vec<Box<str>>,
    /// From format level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    account_name: Option<Box<str>>,
}

impl RosterItem {
    /// An item without any content.
    pub(crate) fn new(jid: BareJid) -> Self {
        Self {
            jid,
            chosen_name: None,
            subscription: RosterSubscription::default(),
            is_listed: false,
            is_introduced: false,
            extras: Default::default(),
        }
    }

    /// Sets the groups that the user has put the contact in.
    pub(crate) fn set_groups(&mut self, groups: Vec<Box<str>>) {
        self.extras = RosterItemExtras { groups, ..(*self.extras).clone() }.into();
    }

    /// Sets the subscription request that waits for the user's answer.
    pub(crate) fn set_request(&mut self, request: Option<Box<str>>) {
        self.extras = RosterItemExtras { request, ..(*self.extras).clone() }.into();
    }

    /// The subscription that the item has without groups.
    pub(crate) fn own_subscription(&self) -> RosterSubscription {
        self.extras.shared.as_ref().map_or(self.subscription, |own| own.subscription)
    }

    /// The contact's request, if it still waits for an answer. Up to 0.5.0, one stayed stored after `user.befriend`.
    pub(crate) fn pending_request(&self) -> Option<&str> {
        if self.own_subscription().state.is_pending_in() { self.extras.request.as_deref() } else { None }
    }

    /// Sets [`RosterItemExtras::account_name`].
    pub(super) fn set_account_name(&mut self, name: &str) {
        self.extras = RosterItemExtras { account_name: Some(name.into()), ..(*self.extras).clone() }.into();
    }

    /// The shared groups that contribute to this item.
    pub(crate) fn shares(&self) -> &[SharedGroupEntry] {
        self.extras.shared.as_ref().map_or(&[], |shared| &shared.shares)
    }

    /// True if the user or the contact is dormant in this common group.
    pub(crate) fn is_dormant_in(&self, group: &str) -> bool {
        self.extras.dormant_in.iter().any(|id| **id == *group)
    }

    /// Sets [`Self::is_dormant_in`].
    pub(crate) fn set_dormant_in(&mut self, group: &str, is_dormant: bool) {
        let mut extras = (*self.extras).clone();
        extras.dormant_in.retain(|id| **id != *group);
        extras.dormant_in.extend(is_dormant.then(|| group.into()));
        self.extras = extras.into();
    }

    /// True if a group would share the contact, but the user or the contact is dormant.
    pub(crate) fn is_dormant_colleague(&self) -> bool {
        !self.extras.dormant_in.is_empty()
    }

    /// True if clients see the item, or would if nobody were dormant.
    pub(crate) fn is_visible_or_dormant(&self) -> bool {
        self.is_visible() || self.is_dormant_colleague()
    }

    /// The item without the user's own layer.
    pub(crate) fn cleared(&self) -> Self {
        let extras = RosterItemExtras { dormant_in: self.extras.dormant_in.clone(), ..Default::default() };
        Self { extras: extras.into(), ..Self::new(self.jid.clone()) }.with_shares(self.shares().to_vec())
    }

    /// The item as it would be without groups.
    pub(crate) fn without_shares(&self) -> Self {
        let Some(own) = &self.extras.shared else { return self.clone() };
        let extras = RosterItemExtras {
            groups: own.groups.to_vec(),
            request: self.extras.request.clone(),
            account_name: self.extras.account_name.clone(),
            dormant_in: self.extras.dormant_in.clone(),
            shared: None,
        }
        .into();
        let jid = self.jid.clone();
        let chosen_name = self.chosen_name.clone();
        Self { jid, chosen_name, subscription: own.subscription, is_listed: own.is_listed, extras, ..*self }
    }

    /// The user's own item with what these groups add: subscriptions in both directions, and their names as groups of
    /// the roster.
    pub(crate) fn with_shares(self, shares: Vec<SharedGroupEntry>) -> Self {
        if shares.is_empty() {
            return self;
        }
        let Self { jid, chosen_name, subscription, is_listed, is_introduced, extras } = self;
        let mut groups = extras.groups.clone();
        for entry in &shares {
            if !groups.contains(&entry.label) {
                groups.push(entry.label.clone());
            }
        }
        groups.shrink_to_fit();
        let own_groups = extras.groups.clone().into();
        let shared = SharedRosterLayer { shares: shares.into(), groups: own_groups, subscription, is_listed };
        let extras = RosterItemExtras { groups, shared: Some(Box::new(shared)), ..(*extras).clone() }.into();
        let subscription = RosterSubscription { state: SubscriptionState::Both, approved: false };
        Self { jid, chosen_name, subscription, is_listed: true, is_introduced, extras }
    }

    /// Encodes the item for the store: the user's own layer, and the shared groups beside it.
    pub(crate) fn to_json(&self) -> Vec<u8> {
        let own = self.without_shares();
        let stored = StoredRosterItem {
            v: 1,
            name: own.chosen_name,
            groups: own.extras.groups.clone(),
            subscription: own.subscription.attribute().to_owned(),
            listed: own.is_listed,
            ask: own.subscription.state.is_pending_out(),
            pending_in: own.subscription.state.is_pending_in(),
            approved: own.subscription.approved,
            request: own.extras.request.clone(),
            shares: self.shares().to_vec(),
            dormant_in: own.extras.dormant_in.clone(),
            account_name: own.extras.account_name.clone(),
        };
        stored::encode(&stored)
    }

    /// Reads what `to_json` wrote. `None` if it cannot be read.
    pub(crate) fn parse(jid: &str, json: &[u8]) -> Option<Self> {
        let stored: StoredRosterItem = stored::decode(json)?;
        let subscription = RosterSubscription::from_stored(
            &stored.subscription,
            stored.ask,
            stored.approved,
            stored.pending_in,
        )?;
        let jid = BareJid::parse(jid).ok()?;
        let StoredRosterItem { groups, request, account_name, dormant_in, .. } = stored;
        let extras = RosterItemExtras { groups, request, account_name, dormant_in, shared: None }.into();
        let own = Self {
            jid,
            chosen_name: stored.name,
            subscription,
            is_listed: stored.listed,
            is_introduced: false,
            extras,
        };
        Some(own.with_shares(stored.shares))
    }

    /// True if clients see the item. They do not if there is only a request from the contact (RFC 6121 3.1.3).
    pub(crate) fn is_visible(&self) -> bool {
        self.is_listed || self.subscription.needs_item()
    }

    /// True if the item is visible, or the contact has sent a request.
    pub(crate) fn is_in_use(&self) -> bool {
        self.is_visible() || self.subscription != RosterSubscription::default()
    }

    /// True if the item has no content, and need not be stored.
    pub(crate) fn is_empty(&self) -> bool {
        !self.is_in_use() && !self.is_dormant_colleague()
    }

    /// Writes the item as an `<item/>` of the query (RFC 6121 2.1.2).
    pub(crate) fn write(&self, query: ElementBuilder) -> ElementBuilder {
        let mut item = query.open("item", ns::ROSTER).attr("jid", self.jid.as_str());
        if let Some(name) = self.shown_name() {
            item = item.attr("name", name);
        }
        item = item.attr("subscription", self.subscription.attribute());
        if self.subscription.state.is_pending_out() {
            item = item.attr("ask", "subscribe");
        }
        if self.subscription.approved {
            item = item.attr("approved", "true");
        }
        for group in &self.extras.groups {
            item = item.open("group", ns::ROSTER).text(group).close();
        }
        item.close()
    }
}

impl Roster {
    /// Restores a stored item.
    pub(crate) fn recover(&mut self, item: RosterItem) {
        self.put(item);
    }

    /// Frees unused memory after loading, since a roster seldom grows later.
    pub(crate) fn shrink(&mut self) {
        self.items.shrink_to_fit();
    }

    /// The item of a contact.
    pub(crate) fn get(&self, jid: &BareJid) -> Option<&RosterItem> {
        self.items.binary_search_by(|item| item.jid.cmp(jid)).ok().and_then(|at| self.items.get(at))
    }

    /// The item of a contact as it would be without groups. It is empty if there is none.
    pub(crate) fn own_item(&self, jid: &BareJid) -> RosterItem {
        self.get(jid).map_or_else(|| RosterItem::new(jid.clone()), RosterItem::without_shares)
    }

    /// The groups that put a contact on the roster.
    pub(crate) fn shares(&self, jid: &BareJid) -> &[SharedGroupEntry] {
        self.get(jid).map_or(&[], RosterItem::shares)
    }

    /// Sets the item of a contact.
    pub(crate) fn put(&mut self, item: RosterItem) {
        match self.items.binary_search_by(|other| other.jid.cmp(&item.jid)) {
            Ok(at) => {
                if let Some(existing) = self.items.get_mut(at) {
                    *existing = item;
                }
            }
            Err(at) => self.items.insert(at, item),
        }
    }

    /// Sets [`RosterItem::is_introduced`] of a contact, and returns its previous value.
    pub(crate) fn set_introduced(&mut self, jid: &BareJid, is_introduced: bool) -> bool {
        let at = self.items.binary_search_by(|item| item.jid.cmp(jid)).ok();
        let item = at.and_then(|at| self.items.get_mut(at));
        item.is_some_and(|item| std::mem::replace(&mut item.is_introduced, is_introduced))
    }

    /// Removes an item.
    pub(crate) fn remove(&mut self, jid: &BareJid) -> Option<RosterItem> {
        let at = self.items.binary_search_by(|item| item.jid.cmp(jid)).ok()?;
        Some(self.items.remove(at))
    }

    /// The number of contacts that clients see.
    pub(crate) fn visible_count(&self) -> usize {
        self.items.iter().filter(|item| item.is_visible()).count()
    }

    /// True if the contact has an item that is [in use](RosterItem::is_in_use).
    pub(crate) fn is_in_use(&self, contact: &BareJid) -> bool {
        self.get(contact).is_some_and(RosterItem::is_in_use)
    }

    /// The contacts that have only sent a request.
    pub(crate) fn requesters(&self) -> impl Iterator<Item = &BareJid> {
        self.items.iter().filter(|item| item.is_in_use() && !item.is_visible()).map(|item| &item.jid)
    }

    /// All items, sorted by address.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &RosterItem> {
        self.items.iter()
    }

    /// Contacts that get the user's presence.
    pub(crate) fn subscribers(&self) -> impl Iterator<Item = &BareJid> {
        self.items.iter().filter(|item| item.subscription.state.is_from()).map(|item| &item.jid)
    }

    /// Contacts that get the user's presence whether or not they are in a common group.
    pub(crate) fn own_subscribers(&self) -> impl Iterator<Item = &BareJid> {
        self.items.iter().filter(|item| item.own_subscription().state.is_from()).map(|item| &item.jid)
    }

    /// Contacts whose presence the user gets.
    pub(crate) fn subscriptions(&self) -> impl Iterator<Item = &BareJid> {
        self.items.iter().filter(|item| item.subscription.state.is_to()).map(|item| &item.jid)
    }
}
