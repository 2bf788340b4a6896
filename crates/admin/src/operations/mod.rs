//! The table of operations. Each file has one group of commands.

pub(crate) mod account_sheet;
pub mod administrators;
pub mod announce;
pub mod archives;
pub mod audit;
pub mod backup;
pub mod ban;
pub mod ban_list;
pub mod bulk;
pub mod certificates;
pub mod chats;
pub mod cluster;
pub mod components;
pub mod console;
pub mod contacts;
pub mod devices;
pub mod dns;
pub mod domains;
pub mod files;
pub mod group_list;
pub mod groups;
pub mod history;
pub mod invitation_list;
pub mod invitations;
pub mod ldap;
pub mod login_check;
pub mod memberships;
pub mod nodes;
pub mod overview;
pub mod password_reset;
pub mod process;
pub mod profiles;
pub mod push;
pub mod push_apps;
pub mod reports;
pub mod room_defaults;
pub mod room_settings;
pub mod rooms;
pub mod s2s;
pub mod s2s_blocks;
pub mod scripts;
pub mod sending;
pub mod server;
pub mod sessions;
pub mod space;
pub mod store;
pub mod tokens;
pub mod trace;
pub mod transfer;
pub mod upgrade;
pub mod user_count;
pub mod user_export;
pub mod user_list;
pub mod users;
pub mod webhooks;
pub mod welcome;
pub mod whoami;

use crate::Entry;

/// All operations, in the order of the help.
pub static OPERATIONS: &[Entry] = &[
    Entry::of::<push::Check>(),
    Entry::of::<dns::Check>(),
    Entry::of::<login_check::Check>(),
    Entry::of::<domains::Add>(),
    Entry::of::<domains::List>(),
    Entry::of::<domains::Close>(),
    Entry::of::<domains::Open>(),
    Entry::of::<domains::Remove>(),
    Entry::of::<certificates::Add>(),
    Entry::of::<certificates::List>(),
    Entry::of::<certificates::Show>(),
    Entry::of::<certificates::Renew>(),
    Entry::of::<certificates::Remove>(),
    Entry::of::<users::Add>(),
    Entry::of::<bulk::Bulk>(),
    Entry::of::<users::Passwd>(),
    Entry::of::<password_reset::Reset>(),
    Entry::of::<users::Disable>(),
    Entry::of::<users::Enable>(),
    Entry::of::<ban::Ban>(),
    Entry::of::<ban_list::Unban>(),
    Entry::of::<ban_list::Banned>(),
    Entry::of::<users::Remove>(),
    Entry::of::<users::Befriend>(),
    Entry::of::<user_list::List>(),
    Entry::of::<user_list::Show>(),
    Entry::of::<user_count::Count>(),
    Entry::of::<user_export::Export>(),
    Entry::of::<memberships::Rooms>(),
    Entry::of::<memberships::Groups>(),
    Entry::of::<profiles::Show>(),
    Entry::of::<profiles::Change>(),
    Entry::of::<contacts::List>(),
    Entry::of::<contacts::Add>(),
    Entry::of::<contacts::Remove>(),
    Entry::of::<contacts::Blocked>(),
    Entry::of::<contacts::Block>(),
    Entry::of::<contacts::Unblock>(),
    Entry::of::<ldap::Synchronise>(),
    Entry::of::<ldap::Status>(),
    Entry::of::<ldap::Relink>(),
    Entry::of::<groups::Create>(),
    Entry::of::<groups::Add>(),
    Entry::of::<groups::Remove>(),
    Entry::of::<groups::Change>(),
    Entry::of::<groups::Delete>(),
    Entry::of::<group_list::List>(),
    Entry::of::<group_list::Show>(),
    Entry::of::<sessions::List>(),
    Entry::of::<sessions::Kick>(),
    Entry::of::<archives::Export>(),
    Entry::of::<history::Search>(),
    Entry::of::<archives::Delete>(),
    Entry::of::<chats::List>(),
    Entry::of::<invitations::Invite>(),
    Entry::of::<invitation_list::List>(),
    Entry::of::<invitation_list::Revoke>(),
    Entry::of::<devices::List>(),
    Entry::of::<devices::Remove>(),
    Entry::of::<announce::Announce>(),
    Entry::of::<welcome::Show>(),
    Entry::of::<welcome::Change>(),
    Entry::of::<trace::Trace>(),
    Entry::of::<reports::List>(),
    Entry::of::<reports::Dismiss>(),
    Entry::of::<files::List>(),
    Entry::of::<files::Delete>(),
    Entry::of::<space::Accounts>(),
    Entry::of::<space::Rooms>(),
    Entry::of::<space::Files>(),
    Entry::of::<rooms::List>(),
    Entry::of::<rooms::Show>(),
    Entry::of::<rooms::Create>(),
    Entry::of::<rooms::Destroy>(),
    Entry::of::<rooms::Affiliate>(),
    Entry::of::<rooms::Config>(),
    Entry::of::<room_defaults::Show>(),
    Entry::of::<room_defaults::Set>(),
    Entry::of::<history::History>(),
    Entry::of::<history::Retract>(),
    Entry::of::<sending::Post>(),
    Entry::of::<sending::Send>(),
    Entry::of::<sending::SendStanza>(),
    Entry::of::<nodes::Create>(),
    Entry::of::<nodes::List>(),
    Entry::of::<nodes::Delete>(),
    Entry::of::<nodes::Subscribe>(),
    Entry::of::<nodes::Unsubscribe>(),
    Entry::of::<sending::Publish>(),
    Entry::of::<webhooks::List>(),
    Entry::of::<webhooks::Test>(),
    Entry::of::<push_apps::List>(),
    Entry::of::<push_apps::Test>(),
    Entry::of::<components::List>(),
    Entry::of::<scripts::List>(),
    Entry::of::<s2s::List>(),
    Entry::of::<s2s::Check>(),
    Entry::of::<s2s::Show>(),
    Entry::of::<s2s::Connect>(),
    Entry::of::<s2s::Close>(),
    Entry::of::<s2s_blocks::Block>(),
    Entry::of::<s2s_blocks::Unblock>(),
    Entry::of::<s2s_blocks::Blocked>(),
    Entry::of::<tokens::Create>(),
    Entry::of::<tokens::List>(),
    Entry::of::<tokens::Revoke>(),
    Entry::of::<administrators::Grant>(),
    Entry::of::<administrators::List>(),
    Entry::of::<administrators::Revoke>(),
    Entry::of::<administrators::Reset>(),
    Entry::of::<audit::List>(),
    Entry::of::<whoami::Whoami>(),
    Entry::of::<cluster::Status>(),
    Entry::of::<cluster::Members>(),
    Entry::of::<cluster::Locate>(),
    Entry::of::<cluster::Slots>(),
    Entry::of::<cluster::Drain>(),
    Entry::of::<upgrade::Status>(),
    Entry::of::<upgrade::Finish>(),
    Entry::of::<transfer::Describe>(),
    Entry::of::<transfer::Import>(),
    Entry::of::<transfer::Earlier>(),
    Entry::of::<transfer::File>(),
    Entry::of::<transfer::Listed>(),
    Entry::of::<transfer::Export>(),
    Entry::of::<backup::Backup>(),
    Entry::of::<backup::Stream>(),
    Entry::of::<store::Check>(),
    Entry::of::<server::Status>(),
    Entry::of::<overview::Show>(),
    Entry::of::<process::Settings>(),
    Entry::of::<process::Warnings>(),
    Entry::of::<console::Link>(),
    Entry::of::<server::Reload>(),
    Entry::of::<server::Stop>(),
];

/// The help of each group of commands. The program itself has the groups `check`, `cluster` and `script`.
pub static GROUPS: &[(&str, &str)] = &[
    ("cluster.upgrade", "Show and finish an upgrade, also of a single server"),
    ("domain", "Create, list, close and delete domains"),
    ("certificate", "Store, list and renew the certificates of domains"),
    ("user", "Create, change, list and delete accounts"),
    ("profile", "Show and change an account's name and picture"),
    ("contact", "List and change an account's contacts"),
    ("block", "List and change the addresses that an account has blocked"),
    ("ldap", "Follow the directory of a domain"),
    ("group", "Put people on each other's contact lists, and into a room"),
    ("session", "List and end the sessions of connected clients"),
    ("archive", "Export, search or delete the messages in an account's archive"),
    ("chat", "List an account's chats, with their unread counts"),
    ("device", "List an account's devices, and take their access away"),
    ("invitation", "Create, list and delete invitations"),
    ("welcome", "Show and change the message that new accounts get"),
    ("report", "List and dismiss the reports of users about spam and abuse"),
    ("file", "List and delete uploaded files"),
    ("space", "Find the accounts and rooms that take the most space"),
    ("room", "Create, change, list and delete rooms"),
    ("message", "Send messages without a client"),
    ("stanza", "Send any message or request without a client"),
    ("node", "Create PubSub nodes, subscribe and publish, without a client"),
    ("webhook", "Show the state of the webhooks, and try one"),
    ("push", "List your own apps, and try their push notifications"),
    ("component", "Show the state of bridges and other components"),
    ("token", "Create, list and delete the tokens of the HTTP API"),
    ("admin", "Give accounts the rights of an administrator"),
    ("s2s", "Show and control the connections with other servers, and block some"),
];
