//! `stentor user rooms` and `user groups`.

use std::collections::BTreeSet;

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_entity_core::protocol::accounts::{AccountRooms, ListAccountGroups, ListAccountRooms};
use stentor_entity_core::room_model::{affiliation_query, is_room_member};
use stentor_xmpp::BareJid;

use super::contacts::AddressEntry;
use crate::cli::{CliError, CliSession};
use crate::inputs::AccountJid;
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{
    AdminContext, AdminRole, Caller, CursorPage, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// List the rooms of this server in which an account is a member, an admin, an owner or a subscriber
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListUserRooms {
    /// The account's address
    pub jid: AccountJid,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for ListUserRooms {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.rooms", AdminRole::Read, OperationEffect::Reads);
    type Output = CursorPage<AddressEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let mut entries = Vec::new();
        let mut after = self.after.clone();
        while entries.len() <= CONTROL_PAGE_ENTRIES_MAX {
            let AccountRooms { addresses, subscriptions, next } =
                context.send_request(&self.jid, ListAccountRooms { after: after.clone() }).await?;
            let mut rooms: BTreeSet<String> =
                addresses.into_iter().chain(subscriptions.keys().cloned()).collect();
            // A limited caller must not learn of another tenant's rooms.
            let host = |room: &str| context.host_of(room.split_once('@')?.1);
            rooms.retain(|room| {
                Some(room) > after.as_ref() && (caller.domain.is_none() || host(room) == caller.domain)
            });
            let rooms: Vec<String> = rooms.into_iter().collect();
            // The account also knows the rooms in which it has only a ban, voice or a hat.
            for batch in rooms.chunks(CONTROL_PAGE_ENTRIES_MAX) {
                let memberships =
                    try_join_all(batch.iter().map(|room| is_member(context, room, &self.jid))).await?;
                for (room, has_membership) in batch.iter().zip(memberships) {
                    let subscribed_as = subscriptions.get(room).cloned();
                    if has_membership || subscribed_as.is_some() {
                        entries.push(AddressEntry { jid: room.clone(), subscribed_as });
                    }
                }
                if entries.len() > CONTROL_PAGE_ENTRIES_MAX {
                    break;
                }
            }
            if next.is_none() {
                break;
            }
            after = next;
        }
        Ok(CursorPage::paginate(entries.into_iter(), self.after, |entry| &entry.jid))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        AddressEntry::format_page(page)
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// True if the account is a member, an admin or an owner of the room. The room is not loaded for this.
async fn is_member(context: &AdminContext, room: &str, account: &BareJid) -> OperationResult<bool> {
    let Ok(room) = BareJid::parse(room) else { return Ok(false) };
    let results = context.read_with_retry(&EntityKey::Room(room), vec![affiliation_query(account)]).await?;
    Ok(is_room_member(&results))
}

/// List the groups of an account
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListUserGroups {
    /// The account's address
    pub jid: AccountJid,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for ListUserGroups {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.groups", AdminRole::Read, OperationEffect::Reads);
    type Output = CursorPage<AddressEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        let groups = context.send_request(&self.jid, ListAccountGroups {}).await?.addresses;
        Ok(AddressEntry::paginate(groups, self.after))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        AddressEntry::format_page(page)
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}
