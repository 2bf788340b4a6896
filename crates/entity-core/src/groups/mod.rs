//! Groups: accounts of one host that are on each other's rosters, and may have a room.
//!
//! One entity for each host stores its groups ([`records`]), and decides each [`GroupChange`]. Then it sends the
//! group's current state to the room and the accounts (`protocol/groups.rs`). Every such message has a version, so it
//! is safe to retry, and an old one does no harm. Decision 0037 has the reasons.

mod change;
mod delivery;
mod entity;
mod group;
mod moves;
mod records;

pub use change::{GroupChange, GroupChangeOutcome, GroupEdit, GroupFlags, NewGroupMember};
pub use entity::GroupService;
pub use moves::{MoveStep, is_turnover, move_order};
pub use records::{
    ACCOUNT_RECORD, GROUP_RECORDS, GroupImport, GroupMemberRecord, GroupMemberState, GroupRecord,
    ROOM_RECORD, RoomClaim, StoredGroup, account_created_at, account_query, is_room_free, restricting_groups,
    restriction_query, room_queries,
};
pub(crate) use records::{MEMBERS, PENDING_GROUPS};

use stentor_engine::EntityKey;
use stentor_xmpp::BareJid;

/// The most active members that a group puts on each other's rosters. That many make 249,500 items.
pub const CONTACTS_MAX: usize = 500;
/// The maximum number of members of a group, with the dormant ones. A room cannot have more.
pub const MEMBERS_MAX: usize = 10_000;
/// Stands first among the groups of an invitation whose person has lost their last restricted group, and whose account
/// therefore keeps the restriction. No group has this reference. From format level 8.
pub const KEPT_RESTRICTION_REFERENCE: &str = "/restricted";
/// The localpart of the entity. An account with this name is another entity.
pub const LOCALPART: &str = "+groups";

/// The key of the entity with the groups of this address's host.
pub fn key(address: &BareJid) -> EntityKey {
    EntityKey::Service(
        BareJid::new(Some(LOCALPART), address.domain()).unwrap_or_else(|_| address.to_domain()),
    )
}
