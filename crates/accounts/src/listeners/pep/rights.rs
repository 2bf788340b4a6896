//! Ends the rights of a removed account at nodes. Otherwise, the next person who takes the name would have them.
//!
//! A publish-subscribe service knows the rights at its nodes. For the nodes of other accounts there is no such list. So
//! an account that gives a local user an affiliation or a subscription sends a reliable message, and that user's
//! account remembers it. The nodes of other hosts' services do the same, so that the account need not ask every one.
//!
//! A removed account sends reliable messages to the service of its own host, and to these services and accounts. The
//! write that erases the account also stores these messages. If the notice of a right arrives after the removal, its
//! sender gets such a message in response, even if the name has a new account by then.
//!
//! A grant and a removal pass through no common entity, so only their times can order them. In a cluster these come from
//! two clocks, and a close decision is reported to the operator.

use super::PepView;
use crate::user::FilterStep;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::EntityKey;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::node_model::{NodeRecord, PubSubError};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{GrantNotice, NodeUserRemoval};
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, Jid, Stanza, is_guest};

/// The name of the record, in the collection `state`.
pub(super) const RIGHTS_RECORD: &str = "rights";
/// Accounts that are remembered because they have given this one a right.
const GRANTORS_MAX: usize = 5_000;
/// Minutes between a grant and a removal within which the clocks of members may have reversed their order.
const CLOSE_MINUTES: u64 = 5;

/// Where an account has rights, and who has lost rights at its nodes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct NodeGrants {
    v: u8,
    /// The accounts at whose nodes this one may have rights.
    grantors: BTreeSet<Box<str>>,
    /// The services of other hosts at whose nodes it may have rights. There are no more than the server has hosts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    services: BTreeSet<Box<str>>,
    /// Removed accounts that the records of this one's nodes may still name. They may read nothing meanwhile.
    revoked: BTreeSet<Box<str>>,
    /// True if subscribers may have lost access through a change of the roster.
    #[serde(default, rename = "recheck", skip_serializing_if = "std::ops::Not::not")]
    is_recheck_due: bool,
    /// True if the account has subscribed to one of its own nodes.
    #[serde(default, rename = "own", skip_serializing_if = "std::ops::Not::not")]
    is_own_subscriber: bool,
    /// The accounts that were notified again of their affiliations since this one was loaded.
    #[serde(skip)]
    notified: BTreeSet<BareJid>,
}

impl NodeGrants {
    /// Restores the record.
    pub(super) fn recover(value: &[u8]) -> Option<Box<Self>> {
        stored::decode(value)
    }

    /// True if the records of nodes may still name a removed account, or a subscriber without access.
    pub(super) fn needs_maintenance(&self) -> bool {
        !self.revoked.is_empty() || self.is_recheck_due
    }

    /// True if this bare JID is a removed account that the records of nodes may still name.
    pub(super) fn is_revoked(&self, who: &str) -> bool {
        self.revoked.contains(who)
    }
}

/// The bare JIDs with an affiliation or a subscription at a node.
pub(super) fn grant_holders(node: &NodeRecord) -> impl Iterator<Item = BareJid> {
    let all = node.affiliations().map(|(who, _)| who).chain(node.subscribers());
    all.filter_map(|who| Jid::parse(who).ok()).map(|who| who.to_bare())
}

impl PepView<'_> {
    fn change_rights(&mut self, change: impl FnOnce(&mut NodeGrants) -> bool) {
        let (pep, _, out) = self.split();
        let node_grants = pep.rights.get_or_insert_default();
        if change(node_grants) {
            node_grants.v = 1;
            out.put(STATE, RIGHTS_RECORD, stored::encode(node_grants));
        }
    }

    /// Returns the removed accounts that nodes may still name. The caller removes them from all, in the same write.
    pub(super) fn take_revoked(&mut self) -> BTreeSet<Box<str>> {
        let mut revoked = BTreeSet::new();
        self.change_rights(|rights| {
            revoked = std::mem::take(&mut rights.revoked);
            !revoked.is_empty()
        });
        revoked
    }

    /// Stores whether the access of all subscribers has to be checked. Returns the previous value.
    pub(super) fn set_recheck_due(&mut self, is_due: bool) -> bool {
        let mut was_due = false;
        self.change_rights(|rights| {
            was_due = std::mem::replace(&mut rights.is_recheck_due, is_due);
            was_due != is_due
        });
        was_due
    }

    /// Stores that the account has subscribed to one of its own nodes.
    pub(super) fn record_own_subscription(&mut self) {
        self.change_rights(|rights| !std::mem::replace(&mut rights.is_own_subscriber, true));
    }

    /// The local accounts to whose nodes this one may have subscribed.
    pub(super) fn followed_accounts(&self) -> BTreeSet<BareJid> {
        let Some(rights) = &self.rights else { return BTreeSet::new() };
        let grantors = rights.grantors.iter().filter_map(|grantor| BareJid::parse(grantor).ok());
        grantors.chain(rights.is_own_subscriber.then(|| self.jid().clone())).collect()
    }

    /// The message that notifies another account of this server that it has a right here. `None` for anybody else.
    fn grant_message(&self, who: &BareJid, at: u64) -> Option<(EntityKey, Stanza)> {
        let is_other_account = |key: &EntityKey| matches!(key, EntityKey::User(_)) && key.jid() != self.jid();
        let account = self.hosts().entity_of(&who.to_jid()).filter(is_other_account)?;
        Some((account, GrantNotice { at: Some(at) }.to_message(self.jid(), who)))
    }

    /// Checks that the outbox has room for notifications of new rights.
    pub(super) fn check_outbox(&self) -> Result<(), PubSubError> {
        let limits = &self.hosts().limits;
        let is_behind = self.delivery().is_full(limits, &EntityKey::User(self.jid().clone()));
        if is_behind {
            Err(PubSubError::Backlogged(limits.outbox_max, limits.outbox_bytes_max))
        } else {
            Ok(())
        }
    }

    /// Notifies these users' accounts that they have a right here.
    pub(super) fn announce_rights(&mut self, users: &BTreeSet<BareJid>) {
        self.announce_rights_since(self.now.unix, users);
    }

    /// Notifies these users' accounts of rights that they have had since this time. An account that was removed
    /// meanwhile responds with its removal.
    pub(super) fn announce_rights_since(&mut self, at: u64, users: &BTreeSet<BareJid>) {
        let grants: Vec<_> = users.iter().filter_map(|who| self.grant_message(who, at)).collect();
        self.post(grants);
    }

    /// Notifies an account again of an affiliation that it uses. Earlier versions forgot the notice if the account did
    /// not exist yet.
    pub(super) fn resend_grant(&mut self, node: &NodeRecord, who: &BareJid) {
        if node.affiliation(who.as_str()).is_some()
            && self.check_outbox().is_ok()
            && let Some(notice) = self.grant_message(who, self.now.unix)
            && self.rights.get_or_insert_default().notified.insert(who.clone())
        {
            self.post([notice]);
        }
    }

    /// The message that reports this account's removal to a service, a node or an account.
    fn removal_message(&self, to: &str) -> Option<(EntityKey, Stanza)> {
        let to = BareJid::parse(to).ok()?;
        let target = self.hosts().entity_of(&to.to_jid())?;
        Some((target, NodeUserRemoval { jid: None, keeps_node: false }.to_message(self.jid(), &to)))
    }

    /// Returns true if a right that was granted at this time belongs to a removed account. Reports a close decision.
    fn check_late_grant(&mut self, grantor: &Jid, granted_at: u64) -> bool {
        let removed_at = self.last_removal();
        let is_before_account = !self.status().exists || granted_at < self.created();
        let is_revoked = granted_at <= removed_at && is_before_account;
        if self.hosts().is_clustered && granted_at.abs_diff(removed_at) <= CLOSE_MINUTES * 60_000 {
            let outcome = if is_revoked { "revoked" } else { "kept" };
            self.out.limit_reached(format!(
                "{grantor} granted this username a permission within {CLOSE_MINUTES} minutes of the account's \
                 deletion. The permission was {outcome}, based on the clocks of two cluster members. Check the \
                 permission if their clocks differ."
            ));
        }
        is_revoked
    }

    /// Handles a message in which another account or a node reports that it granted this one a right, or was removed.
    /// A right is stored even without an account, because an owner may give it to somebody who is yet to register.
    pub(crate) fn handle_rights_message(&mut self, stanza: &Stanza) -> FilterStep {
        let Some(from) = stanza.from().filter(|from| from.is_bare() && from.local().is_some()) else {
            return FilterStep::Continue;
        };
        if NodeUserRemoval::is_in(stanza) {
            if self.has_nodes() {
                self.change_rights(|rights| {
                    rights.revoked.insert(from.as_str().into());
                    true
                });
                self.start_maintenance();
            }
            return FilterStep::CONSUMED;
        }
        let Some(GrantNotice { at }) = GrantNotice::from_stanza(stanza) else { return FilterStep::Continue };
        let is_service = self.hosts().is_pubsub_service(from.domain());
        if at.is_some_and(|at| self.check_late_grant(from, at)) {
            // The node's service must not get it, because a new account may have rights at other nodes.
            let removal = self.removal_message(from.as_str());
            self.post(removal);
        } else if is_service {
            self.change_rights(|rights| rights.services.insert(from.domain().into()));
        } else if self.rights.as_ref().is_some_and(|rights| rights.grantors.len() >= GRANTORS_MAX) {
            self.notify_limit(&format!(
                "If your account is deleted, your permissions are revoked automatically on the nodes of at most \
                 {GRANTORS_MAX} accounts."
            ));
        } else if self.status().exists || !is_guest(self.jid()) {
            self.change_rights(|rights| rights.grantors.insert(from.as_str().into()));
        }
        FilterStep::CONSUMED
    }

    /// The account was removed. Notifies all that may have given it a right.
    pub(super) fn leave_nodes(&mut self, knows_services: bool) {
        let mut rights = self.rights.take().unwrap_or_default();
        // The nodes of stored hosts have always notified the account.
        let assumed = (!knows_services).then(|| self.hosts().domains.configured()).into_iter().flatten();
        let hosts = assumed.map(|entry| &*entry.host.domain).chain([self.jid().domain()]);
        let services = hosts.flat_map(|host| self.hosts().pubsub_domains(host));
        rights.services.extend(services.map(|service| Box::from(&*service)));
        // Guests have no relations with the nodes of services. A domain that is no longer served gets no message.
        let services = rights
            .services
            .iter()
            .filter(|service| !is_guest(self.jid()) && self.hosts().is_pubsub_service(service));
        let notices: Vec<_> =
            services.chain(&rights.grantors).filter_map(|to| self.removal_message(to)).collect();
        self.post(notices);
    }
}
