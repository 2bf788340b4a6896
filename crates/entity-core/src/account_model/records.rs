//! The collections of an account's records, and the names of the records that others read.

use stentor_engine::Collection;

/// Collections of a user's records, besides those of reliable delivery.
pub mod collection {
    use super::Collection;
    /// One record, [`super::CREDENTIALS`]. Without it there is no account.
    pub const ACCOUNT: Collection = Collection("account");
    /// One record for each contact.
    pub const ROSTER: Collection = Collection("roster");
    /// One record for each stream: the number of handled stanzas, if the log does not show it.
    pub const STREAMS: Collection = Collection("streams");
    /// One record for each resource that others see. A single server has only those that are seen elsewhere.
    pub const ONLINE: Collection = Collection("online");
    /// One record for each installation of a client.
    pub const CLIENTS: Collection = Collection("clients");
    /// One record for each room that stores something about the account, beyond those that are loaded with it.
    pub const MEMBERSHIPS: Collection = Collection("memberships");
    /// One record for each subscription to a room, beyond those that are loaded with the account.
    pub const SUBSCRIPTIONS: Collection = Collection("subscriptions");
    /// An empty record for each room or node of this server that may have messages or items of the account.
    pub const AUTHORSHIP: Collection = Collection("written");
    /// Single records, such as the roster's version, the last logout, and the log entries that one client has and
    /// others still need.
    pub const STATE: Collection = Collection("state");
}

/// The name of the only record in [`collection::ACCOUNT`].
pub const CREDENTIALS: &str = "credentials";

/// The record of a guest in place of credentials. Nobody can log in with it.
pub const GUEST_CREDENTIALS: &str = "{\"v\":1,\"guest\":true}";

/// The name of the record with an account's administrative role, in the collection `state`.
pub const ROLE: &str = "role";

/// A record for each stream that waits to be resumed, by its name. Records of other names only make the next process
/// or member load their owner.
pub const SUSPENDED: Collection = Collection("resting");
