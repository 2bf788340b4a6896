//! Requests to the account in whose name an invitation was issued, and to the account that it has created.

use crate::RuntimeHandle;
use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_entity_core::account_model::invitations::invitation_id;
use stentor_entity_core::account_model::profile::naming_commands;
use stentor_entity_core::admin_tasks::{AdminCommand, InvitationPage, parse_response};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::names::AssignName;
use stentor_xmpp::BareJid;

impl RuntimeHandle {
    /// True if an account exists and still has the token of the invitation with this id ([`invitation_id`]). `None` if
    /// it has not responded.
    pub async fn has_invitation(&self, account: &BareJid, id: &str) -> Option<bool> {
        let command = AdminCommand::Invitations { contact: None, after: None, limit: u32::MAX }.to_command();
        match self.request(EntityKey::User(account.clone()), command).await? {
            CommandReply::NotFound => Some(false),
            CommandReply::Response(response) if !response.is_error() => {
                let page: InvitationPage = parse_response(&response)?;
                Some(page.entries.iter().any(|invitation| invitation.id == id))
            }
            _ => None,
        }
    }

    /// Gives a new account the name in its invitation, which is an administrator's. Returns false if that has failed.
    pub async fn name_new_account(&self, account: &BareJid, name: &str) -> bool {
        let mut commands = Vec::from(naming_commands(account, name));
        commands.push(EntityCommand::Request(AssignName { name: Some(name.to_owned()) }.to_iq()));
        for command in commands {
            let reply = self.request(EntityKey::User(account.clone()), command).await;
            if !matches!(reply, Some(CommandReply::Response(response)) if !response.is_error()) {
                return false;
            }
        }
        true
    }

    /// Makes an account forget the token of an invitation in its name. Returns false if that has failed.
    pub async fn revoke_invitation_token(&self, account: &BareJid, token: &str) -> bool {
        let command = AdminCommand::Revoke(vec![invitation_id(token)]).to_command();
        match self.request(EntityKey::User(account.clone()), command).await {
            Some(CommandReply::NotFound) => true,
            Some(CommandReply::Response(response)) => !response.is_error(),
            _ => false,
        }
    }
}
