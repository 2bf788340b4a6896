//! Checks again who may have notifications, when that can have changed (XEP-0060 14.3). So nothing has to be checked for
//! each notification. With the models `presence` and `roster`, the account of an owner is asked about all subscribers,
//! and reports later changes by itself.

use super::ServiceNode;
use crate::protocol::Internal;
use crate::protocol::nodes::{self, AskRelations, Asked, Relations};
use crate::pubsub::model::{Access, Affiliation, Config, Relation};
use std::collections::BTreeSet;
use stentor_engine::{Effects, Key, Now};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// People in one question to an owner's account.
const PEOPLE_MAX: usize = 500;

impl ServiceNode {
    /// The configuration has changed. People with an affiliation keep their subscriptions.
    pub(super) fn check_subscribers(&mut self, now: Now, before: &Config, effects: &mut Effects) {
        let config = &self.node.config;
        if (before.access(), before.groups()) == (config.access(), config.groups()) {
            return;
        }
        if !self.depends_on_roster() && matches!(before.access(), Access::Presence | Access::Roster) {
            self.needs_no_reports(now, self.roster_owner(), effects);
        }
        match (before.access(), self.node.config.access()) {
            (_, Access::Open) => {
                for jid in self.strangers(|is_approved| !is_approved) {
                    self.decide(now, &jid, true, effects);
                }
            }
            (_, Access::Presence | Access::Roster) => self.ask_about_strangers(now, effects),
            // An owner has chosen each subscriber.
            (Access::Whitelist, Access::Authorize) => {}
            (_, Access::Authorize | Access::Whitelist) => {
                for jid in self.strangers(|_| true) {
                    self.decide(now, &jid, false, effects);
                }
            }
        }
    }

    /// True if an owner's roster decides who may read.
    pub(super) fn depends_on_roster(&self) -> bool {
        matches!(self.node.config.access(), Access::Presence | Access::Roster)
    }

    /// Subscribers without an affiliation.
    fn strangers(&self, is_meant: fn(bool) -> bool) -> Vec<Jid> {
        let meant = self.subscribers.iter().filter(|(_, subscription)| is_meant(subscription.is_approved));
        let strangers = meant.filter(|(jid, _)| self.node.affiliation(jid.bare()).is_none());
        strangers.map(|(jid, _)| jid.clone()).collect()
    }

    /// The account whose roster decides: the first owner with an account on this server.
    pub(super) fn roster_owner(&self) -> Option<BareJid> {
        let owners = self.node.affiliations().filter(|(_, what)| *what == Affiliation::Owner);
        let owners = owners.filter_map(|(owner, _)| BareJid::parse(owner).ok());
        owners.into_iter().find(|owner| matches!(self.hosts.entity_of(&owner.to_jid()), Some(Key::User(_))))
    }

    /// Asks how an owner's roster lists all subscribers without an affiliation.
    pub(super) fn ask_about_strangers(&mut self, now: Now, effects: &mut Effects) {
        let people = self.strangers(|_| true).iter().map(Jid::to_bare).collect();
        self.ask_about(now, &people, effects);
    }

    /// Asks how an owner's roster lists these people.
    pub(super) fn ask_about(&mut self, now: Now, people: &BTreeSet<BareJid>, effects: &mut Effects) {
        let Some(owner) = self.roster_owner() else { return };
        for people in people.iter().collect::<Vec<_>>().chunks(PEOPLE_MAX) {
            let people = people.iter().map(|&who| Asked { jid: who.clone() }).collect();
            let question = AskRelations { is_over: false, people };
            self.write_to_account(now, &owner, question, effects);
        }
    }

    /// The roster of this account no longer matters, so the account need not report changes.
    pub(super) fn needs_no_reports(&mut self, now: Now, owner: Option<BareJid>, effects: &mut Effects) {
        if let Some(owner) = owner {
            let end = AskRelations { is_over: true, people: Vec::new() };
            self.write_to_account(now, &owner, end, effects);
        }
    }

    fn write_to_account(&mut self, now: Now, owner: &BareJid, what: AskRelations, effects: &mut Effects) {
        self.mail.post(now, Key::User(owner.clone()), what.to_message(self.key.jid(), owner), effects);
    }

    /// Another owner's roster may decide now. `before` is the account whose roster did.
    pub(super) fn check_deciding_owner(&mut self, now: Now, before: Option<BareJid>, effects: &mut Effects) {
        if self.depends_on_roster() && self.roster_owner() != before {
            self.needs_no_reports(now, before, effects);
            self.ask_about_strangers(now, effects);
        }
    }

    /// An owner's account reports how its roster lists people. Ends the subscriptions of those who may not read, and
    /// approves those that waited under another access model.
    pub(super) fn learn_relations(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let is_of_owner = stanza.from().is_some_and(|from| self.roster_owner() == Some(from.to_bare()));
        let report = Relations::within(stanza).filter(|_| is_of_owner && self.depends_on_roster());
        for nodes::Relation { jid, is_contact, groups } in report.into_iter().flat_map(|report| report.all) {
            let Some(who) = jid else { continue };
            if self.node.affiliation(who.as_str()).is_some() {
                continue;
            }
            let relation = if is_contact { Relation::Contact(&groups) } else { Relation::Stranger };
            let may_read = self.node.admits(who.as_str(), &relation).is_ok();
            let own = self.subscribers.of(&who).filter(|(_, it)| !(may_read && it.is_approved));
            for jid in own.map(|(jid, _)| jid.clone()).collect::<Vec<_>>() {
                self.decide(now, &jid, may_read, effects);
            }
        }
    }
}
