//! The settings of a host, without its names.

/// The settings that a host can share with others.
#[derive(Clone, Debug)]
pub struct HostProfile {
    /// True if a message is on disk before it is acknowledged. If not, messages are only in memory, as in other
    /// servers, and only those for people who are offline are stored.
    pub keep: bool,
    /// The archive setting: if clients can read old messages, and how long those are kept.
    pub archive: ArchiveRetention,
    /// True if a login gets the undelivered messages that are marked as read too.
    pub replays_read: bool,
    /// Contact addresses for abuse, support and so on (XEP-0157): each field with its addresses.
    pub contacts: Vec<(String, Vec<String>)>,
    /// True if accounts may be made in-band (XEP-0077).
    pub registration: bool,
    /// True if people whom a user invites can create an account (XEP-0401).
    pub users_invite: bool,
    /// True if users may delete their own accounts.
    pub users_delete_account: bool,
    /// Days for which the name of a removed account stays reserved.
    pub removed_name_days: u64,
    /// True if a provider checks logins, so accounts have no password here.
    pub has_provider: bool,
    /// True if nothing passes between the host and the hosts of other tenants.
    pub is_sealed: bool,
    /// True if clients can write to other people outside of rooms.
    pub has_direct_chats: bool,
    /// True if the host accepts guests, who have no account (XEP-0175).
    pub has_guests: bool,
    /// True if the host has a room service.
    pub has_rooms: bool,
    /// The people who may create a room by entering it.
    pub room_creators: RoomCreators,
    /// True if such a room is closed to others until its creator has configured it (XEP-0045 10.1).
    pub locks_new_rooms: bool,
    /// True if the host has a publish-subscribe service.
    pub has_nodes: bool,
    /// The people who may create a node at its publish-subscribe services.
    pub node_creators: NodeCreators,
    /// Seconds for which a device has no connection before webhooks learn that it is offline.
    pub device_offline_seconds: u64,
    /// The domains of its publish-subscribe services after the first. For a stored host, each is one label followed by
    /// a dot and [`Self::DOMAIN_PLACEHOLDER`].
    pub further_node_domains: Vec<Box<str>>,
    /// The limits for uploaded files (XEP-0363).
    pub uploads: UploadLimits,
}

/// A host that stores messages, has direct chats, rooms and nodes, and lets users delete their accounts. Everything else is off.
impl Default for HostProfile {
    fn default() -> Self {
        Self {
            keep: true,
            archive: ArchiveRetention::Off,
            replays_read: true,
            contacts: Vec::new(),
            registration: false,
            users_invite: false,
            users_delete_account: true,
            removed_name_days: 36_500,
            has_provider: false,
            is_sealed: false,
            has_direct_chats: true,
            has_guests: false,
            has_rooms: true,
            room_creators: RoomCreators::default(),
            locks_new_rooms: true,
            has_nodes: true,
            node_creators: NodeCreators::default(),
            device_offline_seconds: 30,
            further_node_domains: Vec::new(),
            uploads: UploadLimits::default(),
        }
    }
}

impl HostProfile {
    /// Stands for the domain of each host that has the profile.
    pub const DOMAIN_PLACEHOLDER: &str = "{domain}";

    /// True if messages are archived. This needs `keep`.
    pub fn has_archive(&self) -> bool {
        self.keep && self.archive != ArchiveRetention::Off
    }
}

/// The treatment of a message after all recipients have it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ArchiveRetention {
    /// It is removed.
    #[default]
    Off,
    /// It stays for this many days.
    Days(u32),
    /// It stays.
    Forever,
}

/// The people who may create a room by entering it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RoomCreators {
    /// Nobody. The operator creates rooms.
    Operator,
    /// People with an account at a host of the same tenant.
    #[default]
    Accounts,
    /// Also people from other tenants and other servers.
    Anybody,
}

/// The people who may create a node at a publish-subscribe service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeCreators {
    /// Nobody. The operator creates nodes.
    Operator,
    /// People with an account at a host of the same tenant.
    #[default]
    Accounts,
}

/// The limits for the uploads of one account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UploadLimits {
    /// The largest file. Zero: the host has no upload service.
    pub file_bytes_max: u64,
    /// The size of all its files.
    pub account_bytes_max: u64,
    /// Days after which a file is deleted.
    pub keep_days: u64,
    /// True if the files outlive their account.
    pub keep_after_deletion: bool,
}
