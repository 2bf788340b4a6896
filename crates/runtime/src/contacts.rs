//! Contacts that an operator or an invitation adds.

use crate::RuntimeHandle;
use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::account_model::profile::{contact_name_or_username, contact_name_queries};
use stentor_xmpp::BareJid;

impl RuntimeHandle {
    /// The command that puts this account on another's roster, under its current name.
    pub async fn add_contact_command(&self, contact: &BareJid) -> EntityCommand {
        let profile = self.read(EntityKey::User(contact.clone()), contact_name_queries()).await;
        let name = contact_name_or_username(contact, profile);
        EntityCommand::AddContact { jid: contact.clone(), name }
    }
}
