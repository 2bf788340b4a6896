//! The table of operations. Each file has one group of commands.

pub mod archives;
pub mod backup;
pub mod cluster;
pub mod devices;
pub mod dns;
pub mod domains;
pub mod invitations;
pub mod push;
pub mod room_settings;
pub mod rooms;
pub mod s2s;
pub mod server;
pub mod sessions;
pub mod transfer;
pub mod user_list;
pub mod users;

use crate::Entry;

/// All operations, in the order of the help.
pub static OPERATIONS: &[Entry] = &[
    Entry::of::<push::Check>(),
    Entry::of::<dns::Check>(),
    Entry::of::<domains::Add>(),
    Entry::of::<domains::List>(),
    Entry::of::<domains::Close>(),
    Entry::of::<domains::Open>(),
    Entry::of::<domains::Remove>(),
    Entry::of::<users::Add>(),
    Entry::of::<users::Passwd>(),
    Entry::of::<users::Disable>(),
    Entry::of::<users::Enable>(),
    Entry::of::<users::Remove>(),
    Entry::of::<users::Befriend>(),
    Entry::of::<user_list::List>(),
    Entry::of::<user_list::Show>(),
    Entry::of::<sessions::List>(),
    Entry::of::<sessions::Kick>(),
    Entry::of::<archives::Export>(),
    Entry::of::<archives::Delete>(),
    Entry::of::<invitations::Invite>(),
    Entry::of::<devices::List>(),
    Entry::of::<devices::Remove>(),
    Entry::of::<rooms::List>(),
    Entry::of::<rooms::Show>(),
    Entry::of::<rooms::Create>(),
    Entry::of::<rooms::Destroy>(),
    Entry::of::<rooms::Affiliate>(),
    Entry::of::<rooms::Config>(),
    Entry::of::<s2s::List>(),
    Entry::of::<s2s::Check>(),
    Entry::of::<s2s::Show>(),
    Entry::of::<s2s::Connect>(),
    Entry::of::<s2s::Close>(),
    Entry::of::<cluster::Status>(),
    Entry::of::<cluster::Members>(),
    Entry::of::<cluster::Locate>(),
    Entry::of::<cluster::Slots>(),
    Entry::of::<cluster::Drain>(),
    Entry::of::<transfer::Describe>(),
    Entry::of::<transfer::Import>(),
    Entry::of::<transfer::File>(),
    Entry::of::<transfer::Listed>(),
    Entry::of::<transfer::Export>(),
    Entry::of::<backup::Backup>(),
    Entry::of::<backup::Stream>(),
    Entry::of::<server::Status>(),
    Entry::of::<server::Reload>(),
    Entry::of::<server::Stop>(),
];

/// The help of each group of commands. The program itself has the groups `check` and `cluster`.
pub static GROUPS: &[(&str, &str)] = &[
    ("domain", "Add, list, close and remove domains"),
    ("user", "Create, change and list accounts"),
    ("session", "List and end the sessions of connected clients"),
    ("archive", "Export or delete the messages in an account's archive"),
    ("client", "List an account's devices, and revoke their access"),
    ("room", "Create, change and list rooms"),
    ("s2s", "Show and control the connections with other servers"),
];
