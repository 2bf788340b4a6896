//! The sources of a contact's name. A roster item stores each by itself, and shows the first that it has:
//!
//! 1. the name that the user has chosen,
//! 2. the name that a common group gives the contact,
//! 3. the name of the contact's account: an administrator's, or else that in its profile. It arrives by a common group,
//!    or from the account itself if an operator or an invitation has added the contact.
//!
//! Items from before format level 7 have an added contact's name as the user's choice, so it never changes.

use super::rfc_6121_presence::bare_presence;
use super::roster::RosterItem;
use crate::user::User;
use stentor_engine::{Effects, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::names::ContactNameRequest;
use stentor_xmpp::{BareJid, PresenceType};

impl RosterItem {
    /// The name that clients see.
    pub(crate) fn shown_name(&self) -> Option<&str> {
        self.chosen_name.as_deref().or_else(|| self.default_name())
    }

    /// The name that clients see unless the user has chosen one.
    pub(super) fn default_name(&self) -> Option<&str> {
        let by_group = self.shares().iter().find(|share| share.is_named_by_group);
        let shared = by_group.into_iter().chain(self.shares()).find_map(|share| share.name.as_deref());
        shared.or(self.extras.account_name.as_deref())
    }

    /// True if the contact's account keeps its name on this item up to date.
    pub(crate) fn follows_account_name(&self) -> bool {
        self.extras.account_name.is_some() && self.subscription.state.is_to()
    }
}

impl User {
    /// Stores the name that a contact's account has sent, if the item follows it.
    pub(crate) fn update_account_name(
        &mut self,
        now: Now,
        contact: &BareJid,
        name: &str,
        effects: &mut Effects,
    ) {
        let Some(item) = self.roster.get(contact) else { return };
        if !item.follows_account_name() || item.extras.account_name.as_deref() == Some(name) {
            return;
        }
        let mut renamed = item.clone();
        renamed.set_account_name(name);
        let is_pushed = renamed.shown_name() != item.shown_name();
        self.change_item(now, renamed.without_shares(), is_pushed, effects);
    }

    /// Asks a contact's account for its name, if the item follows it.
    pub(crate) fn request_account_name(&self, contact: &BareJid, effects: &mut Effects) {
        if self.roster.get(contact).is_some_and(RosterItem::follows_account_name) {
            let probe = bare_presence(PresenceType::Probe, self.jid.to_jid());
            self.send_copy(&probe.with(&ContactNameRequest {}.to_element()), contact.to_jid(), effects);
        }
    }
}
