//! `stentor user owned-rooms`: the rooms that would have no owner without some accounts.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::inputs::AccountJid;
use crate::operations::shared::account_batch::accounts_target;
use crate::operations::shared::room_owners::find;
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// List the rooms that have no other owner than these accounts
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListOwnedRooms {
    /// The accounts
    #[arg(required = true)]
    pub accounts: Vec<AccountJid>,
}

/// The rooms that some accounts own alone.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct OwnedRoomList {
    /// The addresses of the rooms.
    pub rooms: Vec<String>,
}

impl Operation for ListOwnedRooms {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.owned-rooms", AdminRole::Moderate, OperationEffect::Reads)
            .long_running()
            .large_input();
    type Output = OwnedRoomList;

    fn target(&self) -> OperationTarget {
        accounts_target(&self.accounts)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<OwnedRoomList> {
        Ok(OwnedRoomList { rooms: find(context, caller, &self.accounts).await? })
    }

    fn format_output(&self, list: &OwnedRoomList) -> Vec<String> {
        list.rooms.clone()
    }
}
