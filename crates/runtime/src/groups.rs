//! Requests to the groups of a host, for operations and for sessions that use an invitation.

use crate::RuntimeHandle;
use stentor_engine::{CommandReply, EntityCommand, EntityKey, QueryResult};
use stentor_entity_core::groups::{
    self, GroupChange, GroupChangeOutcome, GroupEdit, KEPT_RESTRICTION_REFERENCE, NewGroupMember,
};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::groups::KeepRestriction;
use stentor_xmpp::BareJid;

/// Attempts to join a group. Its entity may be moving to another member.
const ATTEMPTS_MAX: usize = 3;

impl RuntimeHandle {
    /// An account as a member of a group. `Ok(None)` if it does not exist.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn group_member(&self, account: &BareJid) -> Result<Option<NewGroupMember>, &'static str> {
        let query_result = self.read(EntityKey::User(account.clone()), NewGroupMember::queries()).await;
        let [QueryResult::Record(_), QueryResult::Record(_), QueryResult::Record(_)] = &query_result[..]
        else {
            return Err("the store did not respond; try again");
        };
        Ok(account.local().and_then(|local| NewGroupMember::from_account(local, &query_result)))
    }

    /// Adds an account to a group of its host, as an invitation names it. Returns false if that was rejected or failed.
    pub async fn join_group(&self, account: &BareJid, group: &str) -> bool {
        if group == KEPT_RESTRICTION_REFERENCE {
            return self.restrict(account).await;
        }
        let (id, created) =
            group.split_once('/').map_or((group, None), |(id, created)| (id, created.parse().ok()));
        for _ in 0..ATTEMPTS_MAX {
            let Ok(Some(person)) = self.group_member(account).await else { continue };
            let change = GroupChange {
                id: id.to_owned(),
                is_directory: false,
                created,
                edit: GroupEdit::Add(vec![person]),
            };
            let reply = self.request(groups::key(account), change.command()).await;
            if let Some(outcome) = reply.as_ref().and_then(GroupChangeOutcome::from_reply) {
                return matches!(outcome, GroupChangeOutcome::Stored(_));
            }
        }
        false
    }

    /// Gives an account a restriction that needs no restricted group. Returns false if that has failed.
    async fn restrict(&self, account: &BareJid) -> bool {
        for _ in 0..ATTEMPTS_MAX {
            let command = EntityCommand::Request(KeepRestriction { is_kept: true }.to_iq());
            let reply = self.request(EntityKey::User(account.clone()), command).await;
            if matches!(reply, Some(CommandReply::Response(response)) if !response.is_error()) {
                return true;
            }
        }
        false
    }
}
