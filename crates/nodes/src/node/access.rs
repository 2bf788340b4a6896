//! Checks again who may have notifications, when that can have changed (XEP-0060 14.3). So nothing has to be checked for
//! each notification. With the models `presence` and `roster`, the account of an owner is asked about all subscribers,
//! and reports later changes by itself.

use super::ServiceNode;
use std::collections::BTreeSet;
use stentor_engine::{Effects, EntityKey, Now};
use stentor_entity_core::Hosts;
use stentor_entity_core::node_model::{AccessModel, NodeConfig, OwnerRelation};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{self, RosterRelations, WatchRosterRelations, WatchedContact};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// People in one request to an owner's account.
const USERS_PER_REQUEST_MAX: usize = 500;

impl ServiceNode {
    /// Rechecks all subscribers after a configuration change. People with an affiliation keep their subscriptions.
    pub(super) fn check_subscribers(&mut self, now: Now, before: &NodeConfig, effects: &mut Effects) {
        let config = &self.node.config;
        if (before.access_model(), before.groups()) == (config.access_model(), config.groups()) {
            return;
        }
        if !self.depends_on_roster()
            && matches!(before.access_model(), AccessModel::Presence | AccessModel::Roster)
        {
            self.cancel_relation_reports(now, self.roster_owner(), effects);
        }
        match (before.access_model(), self.node.config.access_model()) {
            (_, AccessModel::Open) => {
                for jid in self.unaffiliated_subscribers(|is_approved| !is_approved) {
                    self.resolve_subscription(now, &jid, true, effects);
                }
            }
            (_, AccessModel::Presence | AccessModel::Roster) => self.request_all_relations(now, effects),
            // An owner has chosen each subscriber.
            (AccessModel::Whitelist, AccessModel::Authorize) => {}
            (_, AccessModel::Authorize | AccessModel::Whitelist) => {
                for jid in self.unaffiliated_subscribers(|_| true) {
                    self.resolve_subscription(now, &jid, false, effects);
                }
            }
        }
    }

    /// True if an owner's roster decides who may read.
    pub(super) fn depends_on_roster(&self) -> bool {
        depends_on_roster(&self.node.config)
    }

    /// Subscribers without an affiliation.
    fn unaffiliated_subscribers(&self, matches_approval: fn(bool) -> bool) -> Vec<Jid> {
        let selected =
            self.subscribers.iter().filter(|(_, subscription)| matches_approval(subscription.is_approved));
        let unaffiliated_subscribers =
            selected.filter(|(jid, _)| self.node.affiliation(jid.bare()).is_none());
        unaffiliated_subscribers.map(|(jid, _)| jid.clone()).collect()
    }

    /// The account whose roster decides: the first owner on this server.
    pub(super) fn roster_owner(&self) -> Option<BareJid> {
        let mut owners = self.owners().filter_map(|owner| BareJid::parse(owner).ok());
        owners.find(|owner| has_local_roster(owner, &self.hosts))
    }

    /// Asks how an owner's roster lists all subscribers without an affiliation.
    pub(super) fn request_all_relations(&mut self, now: Now, effects: &mut Effects) {
        let users = self.unaffiliated_subscribers(|_| true).iter().map(Jid::to_bare).collect();
        self.request_relations(now, &users, effects);
    }

    /// Asks how an owner's roster lists these people.
    pub(super) fn request_relations(&mut self, now: Now, users: &BTreeSet<BareJid>, effects: &mut Effects) {
        let Some(owner) = self.roster_owner() else { return };
        for users in users.iter().collect::<Vec<_>>().chunks(USERS_PER_REQUEST_MAX) {
            let users = users.iter().map(|&who| WatchedContact { jid: who.clone() }).collect();
            let request = WatchRosterRelations { is_over: false, people: users };
            self.send_to_account(now, &owner, request, effects);
            self.recheck.question = Some(self.delivery.tail());
        }
    }

    /// The roster of this account no longer matters, so the account need not report changes.
    pub(super) fn cancel_relation_reports(
        &mut self,
        now: Now,
        owner: Option<BareJid>,
        effects: &mut Effects,
    ) {
        if let Some(owner) = owner {
            let end = WatchRosterRelations { is_over: true, people: Vec::new() };
            self.send_to_account(now, &owner, end, effects);
        }
    }

    fn send_to_account(
        &mut self,
        now: Now,
        owner: &BareJid,
        request: WatchRosterRelations,
        effects: &mut Effects,
    ) {
        self.delivery.post(
            now,
            EntityKey::User(owner.clone()),
            request.to_message(self.key.jid(), owner),
            effects,
        );
    }

    /// Another owner's roster may decide now. `before` is the account whose roster did.
    pub(super) fn check_roster_owner(&mut self, now: Now, before: Option<BareJid>, effects: &mut Effects) {
        if self.depends_on_roster() && self.roster_owner() != before {
            self.cancel_relation_reports(now, before, effects);
            self.request_all_relations(now, effects);
        }
    }

    /// An owner's account reports how its roster lists people. Ends the subscriptions of those who may not read, and
    /// approves those that waited under another access model.
    pub(super) fn on_relations_report(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let is_from_owner = stanza.from().is_some_and(|from| self.roster_owner() == Some(from.to_bare()));
        if !is_from_owner || !self.depends_on_roster() {
            return;
        }
        let Some(report) = RosterRelations::from_stanza(stanza) else { return };
        for nodes::RosterRelationInfo { jid, is_contact, groups } in report.all {
            let Some(who) = jid else { continue };
            if self.node.affiliation(who.as_str()).is_some() {
                continue;
            }
            let relation =
                if is_contact { OwnerRelation::Contact(&groups) } else { OwnerRelation::NonContact };
            let may_read = self.node.check_access(who.as_str(), &relation).is_ok();
            let own = self
                .subscribers
                .for_user(&who)
                .filter(|(_, subscription)| !(may_read && subscription.is_approved));
            for jid in own.map(|(jid, _)| jid.clone()).collect::<Vec<_>>() {
                self.resolve_subscription(now, &jid, may_read, effects);
            }
        }
    }
}

/// True if an owner's roster decides who may read a node with this configuration.
pub(super) fn depends_on_roster(config: &NodeConfig) -> bool {
    matches!(config.access_model(), AccessModel::Presence | AccessModel::Roster)
}

/// True if this owner has an account on this server, whose roster can decide.
pub(super) fn has_local_roster(owner: &BareJid, hosts: &Hosts) -> bool {
    matches!(hosts.entity_of(&owner.to_jid()), Some(EntityKey::User(_)))
}
