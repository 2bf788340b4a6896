//! The people whom a source names, and whose accounts it does not have: mostly former users of the old server.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

use crate::TransferOwner;

/// The rights that a source gives to an address without having its account.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AbsentPerson {
    /// The bare address, as the source spells it.
    pub jid: String,
    /// The accounts, rooms and nodes at which it has an affiliation or a subscription.
    pub grantors: Vec<TransferOwner>,
    /// Its subscriptions to rooms (MucSub), by the room's address.
    pub subscriptions: BTreeMap<String, DormantSubscription>,
    /// True if the source has all accounts of the domain. Then an account that an operator has created here under this
    /// name belongs to somebody else.
    pub is_deleted: bool,
}

/// A subscription to a room (MucSub) that waits for its account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DormantSubscription {
    /// The nickname in the room.
    pub nick: String,
    /// The names of the nodes whose events it gets.
    pub nodes: Vec<String>,
}

/// The state of an [`AbsentPerson`]'s name on this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AbsentPersonStatus {
    /// The address is no account name of this server.
    Foreign,
    /// The person has an account here.
    Present,
    /// The name has no account, so its rights are dormant.
    Dormant,
    /// The person was erased here.
    Erased,
    /// Somebody else has the name.
    Taken,
}
