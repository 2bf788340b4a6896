//! Ends the rights of a removed account at nodes. Otherwise, the next person who takes the name would have them.
//!
//! A publish-subscribe service knows the rights at its nodes. For the nodes of other accounts there is no such list. So an
//! account that gives somebody here an affiliation or a subscription says so by mail, and that person's account remembers
//! it. The nodes of other hosts' services do the same, so that the account need not ask the service of every host.
//!
//! A removed account sends mail to the service of its own host, and to these services and accounts. The write that erases
//! the account also stores this mail.

use super::Nodes;
use crate::protocol::Internal;
use crate::protocol::nodes::{Granted, Removed};
use crate::pubsub::model::{Node, Refusal};
use crate::stored;
use crate::user::Step;
use crate::user::collection::STATE;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::Key;
use stentor_xmpp::{BareJid, Jid, Stanza, is_guest};

/// The name of the record, in the collection `state`.
pub(super) const RIGHTS: &str = "rights";
/// Accounts that are remembered because they have given this one a right.
const GRANTORS_MAX: usize = 5_000;

/// Where an account has rights, and who has lost rights at its nodes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Rights {
    v: u8,
    /// The accounts at whose nodes this one may have rights.
    grantors: BTreeSet<Box<str>>,
    /// The services of other hosts at whose nodes it may have rights. There are no more than the server has hosts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    services: BTreeSet<Box<str>>,
    /// Removed accounts that the records of this one's nodes may still name. They may read nothing meanwhile.
    revoked: BTreeSet<Box<str>>,
}

impl Rights {
    /// Restores the record.
    pub(super) fn recover(value: &[u8]) -> Option<Box<Self>> {
        stored::read(value)
    }

    /// True if the records of nodes may still name a removed account.
    pub(super) fn has_revoked(&self) -> bool {
        !self.revoked.is_empty()
    }

    /// True if this bare JID is such an account.
    pub(super) fn is_revoked(&self, who: &str) -> bool {
        self.revoked.contains(who)
    }
}

/// The bare JIDs with an affiliation or a subscription at a node.
pub(super) fn holders(node: &Node) -> impl Iterator<Item = BareJid> {
    let all = node.affiliations().map(|(who, _)| who).chain(node.subscribers());
    all.filter_map(|who| Jid::parse(who).ok()).map(|who| who.to_bare())
}

impl Nodes<'_> {
    fn change_rights(&mut self, change: impl FnOnce(&mut Rights) -> bool) {
        let (pep, _, out) = self.split();
        let rights = pep.rights.get_or_insert_default();
        if change(rights) {
            rights.v = 1;
            out.put(STATE, RIGHTS, stored::write(rights));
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

    /// The message that tells another account of this server that it has a right here. `None` for anybody else.
    fn grant_to(&self, who: &BareJid) -> Option<(Key, Stanza)> {
        let is_other_account = |key: &Key| matches!(key, Key::User(_)) && key.jid() != self.jid();
        let account = self.hosts().entity_of(&who.to_jid()).filter(is_other_account)?;
        Some((account, Granted {}.to_message(self.jid(), who)))
    }

    /// Checks that there is room to tell people of new rights.
    pub(super) fn check_outbox(&self) -> Result<(), Refusal> {
        let limits = &self.hosts().limits;
        let is_behind = self.mail().is_full(limits, &Key::User(self.jid().clone()));
        if is_behind { Err(Refusal::Behind(limits.outbox_max, limits.outbox_bytes_max)) } else { Ok(()) }
    }

    /// Tells these people's accounts that they have a right here.
    pub(super) fn announce_rights(&mut self, people: &BTreeSet<BareJid>) {
        let grants: Vec<_> = people.iter().filter_map(|who| self.grant_to(who)).collect();
        self.post(grants);
    }

    /// Tells an account again of an affiliation that it uses. It may not have existed when the owner gave it.
    pub(super) fn remind_of_right(&mut self, node: &Node, who: &BareJid) {
        if let Some((account, stanza)) = node.affiliation(who.as_str()).and_then(|_| self.grant_to(who)) {
            self.out.relay(account, stanza);
        }
    }

    /// Takes a message in which another account or a node says that it has given this one a right, or that it was removed.
    pub(crate) fn take_rights_message(&mut self, stanza: &Stanza) -> Step {
        let Some(from) = stanza.from().filter(|from| from.is_bare() && from.local().is_some()) else {
            return Step::Continue;
        };
        if Removed::is_in(stanza) {
            if self.has_nodes() {
                self.change_rights(|rights| {
                    rights.revoked.insert(from.as_str().into());
                    true
                });
                self.tend_nodes();
            }
            return Step::TAKEN;
        }
        if !Granted::is_in(stanza) {
            return Step::Continue;
        }
        if self.hosts().has_nodes(from.domain()) {
            // This is stored also without an account. An owner may give a right to somebody who is yet to register.
            self.change_rights(|rights| rights.services.insert(from.domain().into()));
        } else if self.rights.as_ref().is_some_and(|rights| rights.grantors.len() >= GRANTORS_MAX) {
            self.tell_of_limit(&format!(
                "Your rights at the nodes of only {GRANTORS_MAX} accounts end with your account."
            ));
        } else if self.standing().exists {
            self.change_rights(|rights| rights.grantors.insert(from.as_str().into()));
        }
        Step::TAKEN
    }

    /// The account was removed. Notifies all that may have given it a right.
    pub(super) fn leave_nodes(&mut self, knows_services: bool) {
        let mut rights = self.rights.take().unwrap_or_default();
        // The nodes of stored hosts have always told the account.
        let assumed = self.hosts().domains.listed().filter(|_| !knows_services);
        let hosts = assumed.map(|it| &*it.host.domain).chain([self.jid().domain()]);
        rights.services.extend(hosts.filter_map(|host| self.hosts().nodes_of(host)).map(Into::into));
        // Guests have no relations with the nodes of services. A domain that is not served any more gets no mail.
        let services =
            rights.services.iter().filter(|it| !is_guest(self.jid()) && self.hosts().has_nodes(it));
        let notice = |to: &str| {
            let to = BareJid::parse(to).ok()?;
            Some((self.hosts().entity_of(&to.to_jid())?, Removed { jid: None }.to_message(self.jid(), &to)))
        };
        let notices: Vec<_> = services.chain(&rights.grantors).filter_map(|to| notice(to)).collect();
        self.post(notices);
    }
}
