//! The table of operations. Each file has one group of commands.

pub mod account_batch;
mod account_lookup;
pub mod account_rows;
pub(crate) mod account_sheet;
pub mod administrators;
pub mod announce;
pub mod archive_entries;
pub mod archives;
pub mod audit;
mod authored_messages;
pub mod backup;
pub mod backups;
pub mod ban;
pub mod ban_list;
pub mod bulk;
pub mod certificates;
pub mod chats;
pub mod clock;
pub mod cluster;
pub mod components;
pub mod consequences;
pub mod console;
pub mod contacts;
pub mod devices;
pub mod dns;
pub mod domains;
pub mod enabling;
mod erasure;
pub mod files;
pub(crate) mod former_memberships;
pub mod group_batches;
pub mod group_list;
mod group_membership;
pub mod group_moves;
mod group_names;
mod group_restrictions;
pub mod groups;
pub mod history;
pub mod invitation_links;
pub mod invitation_list;
pub mod invitations;
pub mod invited_groups;
pub mod invited_people;
pub mod ldap;
pub mod login_check;
mod member_plan;
pub mod memberships;
pub mod message_lookup;
pub mod node_declaration;
pub mod node_details;
pub mod nodes;
pub mod overview;
pub mod owned_rooms;
pub mod password_reset;
pub mod person_export;
pub mod process;
pub mod profiles;
pub mod push;
pub mod push_apps;
pub mod push_registration;
pub mod report_details;
pub mod reports;
pub mod restrictions;
pub mod room_declaration;
pub mod room_defaults;
pub mod room_list;
pub mod room_members;
mod room_owners;
pub mod room_settings;
pub mod rooms;
pub mod s2s;
pub mod s2s_blocks;
pub mod scripts;
pub mod sending;
pub mod server;
pub mod sessions;
pub mod sheet;
mod sheet_groups;
pub mod space;
pub mod store;
pub mod subscribers;
pub mod tokens;
pub mod trace;
pub mod transfer;
pub mod transfer_export;
mod transfer_owners;
pub mod upgrade;
pub mod user_batches;
pub mod user_count;
pub mod user_export;
pub mod user_groups;
pub mod user_list;
pub mod user_onboarding;
pub mod user_selection;
pub mod user_trash;
pub mod users;
pub mod webhooks;
pub mod welcome;
pub mod whoami;

use crate::OperationEntry;

/// All operations, in the order of the help.
pub static OPERATIONS: &[OperationEntry] = &[
    OperationEntry::new::<push::Check>(),
    OperationEntry::new::<dns::Check>(),
    OperationEntry::new::<login_check::Check>(),
    OperationEntry::new::<domains::Add>(),
    OperationEntry::new::<domains::List>(),
    OperationEntry::new::<domains::Close>(),
    OperationEntry::new::<domains::ReopenDomain>(),
    OperationEntry::new::<domains::Remove>(),
    OperationEntry::new::<certificates::Add>(),
    OperationEntry::new::<certificates::List>(),
    OperationEntry::new::<certificates::ShowCertificate>(),
    OperationEntry::new::<certificates::Renew>(),
    OperationEntry::new::<certificates::Remove>(),
    OperationEntry::new::<user_onboarding::Onboard>(),
    OperationEntry::new::<users::Add>(),
    OperationEntry::new::<bulk::CreateAccountsFromCsv>(),
    OperationEntry::new::<users::Passwd>(),
    OperationEntry::new::<password_reset::Reset>(),
    OperationEntry::new::<users::Disable>(),
    OperationEntry::new::<user_batches::DisableMany>(),
    OperationEntry::new::<enabling::EnableMany>(),
    OperationEntry::new::<enabling::Enable>(),
    OperationEntry::new::<ban::Ban>(),
    OperationEntry::new::<ban_list::Unban>(),
    OperationEntry::new::<ban_list::Banned>(),
    OperationEntry::new::<users::Remove>(),
    OperationEntry::new::<user_batches::DeleteMany>(),
    OperationEntry::new::<user_trash::Trash>(),
    OperationEntry::new::<user_trash::Restore>(),
    OperationEntry::new::<user_trash::Deleted>(),
    OperationEntry::new::<users::Befriend>(),
    OperationEntry::new::<user_list::List>(),
    OperationEntry::new::<user_list::Search>(),
    OperationEntry::new::<user_selection::Select>(),
    OperationEntry::new::<user_list::ShowAccount>(),
    OperationEntry::new::<user_count::Count>(),
    OperationEntry::new::<user_export::Export>(),
    OperationEntry::new::<memberships::Rooms>(),
    OperationEntry::new::<owned_rooms::OwnedRooms>(),
    OperationEntry::new::<memberships::Groups>(),
    OperationEntry::new::<sheet::Export>(),
    OperationEntry::new::<sheet::Import>(),
    OperationEntry::new::<user_groups::SetGroups>(),
    OperationEntry::new::<restrictions::Unrestrict>(),
    OperationEntry::new::<profiles::List>(),
    OperationEntry::new::<profiles::ShowProfile>(),
    OperationEntry::new::<profiles::Change>(),
    OperationEntry::new::<contacts::List>(),
    OperationEntry::new::<contacts::Add>(),
    OperationEntry::new::<contacts::Remove>(),
    OperationEntry::new::<contacts::Blocked>(),
    OperationEntry::new::<contacts::Block>(),
    OperationEntry::new::<contacts::Unblock>(),
    OperationEntry::new::<ldap::Synchronise>(),
    OperationEntry::new::<ldap::Status>(),
    OperationEntry::new::<ldap::Relink>(),
    OperationEntry::new::<groups::CreateGroup>(),
    OperationEntry::new::<groups::Add>(),
    OperationEntry::new::<groups::Remove>(),
    OperationEntry::new::<group_moves::Move>(),
    OperationEntry::new::<group_moves::MoveAll>(),
    OperationEntry::new::<groups::Change>(),
    OperationEntry::new::<group_batches::ChangeMany>(),
    OperationEntry::new::<groups::Delete>(),
    OperationEntry::new::<group_list::List>(),
    OperationEntry::new::<group_list::Search>(),
    OperationEntry::new::<group_list::ShowGroup>(),
    OperationEntry::new::<sessions::List>(),
    OperationEntry::new::<sessions::Kick>(),
    OperationEntry::new::<archives::Export>(),
    OperationEntry::new::<history::Search>(),
    OperationEntry::new::<archives::Delete>(),
    OperationEntry::new::<chats::List>(),
    OperationEntry::new::<history::ChatMessages>(),
    OperationEntry::new::<chats::Read>(),
    OperationEntry::new::<chats::Mute>(),
    OperationEntry::new::<chats::Delete>(),
    OperationEntry::new::<chats::DeleteMessage>(),
    OperationEntry::new::<invitations::Invite>(),
    OperationEntry::new::<invitation_list::List>(),
    OperationEntry::new::<invitation_links::Links>(),
    OperationEntry::new::<invitation_list::Revoke>(),
    OperationEntry::new::<devices::List>(),
    OperationEntry::new::<devices::Remove>(),
    OperationEntry::new::<announce::Announce>(),
    OperationEntry::new::<welcome::ShowWelcomeMessage>(),
    OperationEntry::new::<welcome::Change>(),
    OperationEntry::new::<trace::Trace>(),
    OperationEntry::new::<reports::List>(),
    OperationEntry::new::<report_details::ShowReport>(),
    OperationEntry::new::<reports::DismissReport>(),
    OperationEntry::new::<files::List>(),
    OperationEntry::new::<files::Delete>(),
    OperationEntry::new::<space::Accounts>(),
    OperationEntry::new::<space::Rooms>(),
    OperationEntry::new::<space::Files>(),
    OperationEntry::new::<room_list::List>(),
    OperationEntry::new::<rooms::ShowRoom>(),
    OperationEntry::new::<room_declaration::Set>(),
    OperationEntry::new::<rooms::Create>(),
    OperationEntry::new::<rooms::Destroy>(),
    OperationEntry::new::<rooms::Affiliate>(),
    OperationEntry::new::<rooms::Config>(),
    OperationEntry::new::<subscribers::List>(),
    OperationEntry::new::<subscribers::Subscribe>(),
    OperationEntry::new::<subscribers::Unsubscribe>(),
    OperationEntry::new::<room_defaults::ShowRoomDefaults>(),
    OperationEntry::new::<room_defaults::Set>(),
    OperationEntry::new::<history::History>(),
    OperationEntry::new::<history::RoomMessage>(),
    OperationEntry::new::<history::Retract>(),
    OperationEntry::new::<history::Clear>(),
    OperationEntry::new::<sending::Post>(),
    OperationEntry::new::<sending::Send>(),
    OperationEntry::new::<sending::SendStanza>(),
    OperationEntry::new::<nodes::Create>(),
    OperationEntry::new::<node_declaration::Set>(),
    OperationEntry::new::<nodes::List>(),
    OperationEntry::new::<node_details::ShowNode>(),
    OperationEntry::new::<node_details::Items>(),
    OperationEntry::new::<nodes::Delete>(),
    OperationEntry::new::<nodes::Subscribe>(),
    OperationEntry::new::<nodes::Unsubscribe>(),
    OperationEntry::new::<sending::Publish>(),
    OperationEntry::new::<webhooks::List>(),
    OperationEntry::new::<webhooks::Test>(),
    OperationEntry::new::<push_apps::List>(),
    OperationEntry::new::<push_registration::Register>(),
    OperationEntry::new::<push_apps::Test>(),
    OperationEntry::new::<components::List>(),
    OperationEntry::new::<scripts::List>(),
    OperationEntry::new::<s2s::List>(),
    OperationEntry::new::<s2s::Check>(),
    OperationEntry::new::<s2s::ShowRemoteDomain>(),
    OperationEntry::new::<s2s::Connect>(),
    OperationEntry::new::<s2s::Close>(),
    OperationEntry::new::<s2s_blocks::Block>(),
    OperationEntry::new::<s2s_blocks::Unblock>(),
    OperationEntry::new::<s2s_blocks::Blocked>(),
    OperationEntry::new::<tokens::Create>(),
    OperationEntry::new::<tokens::List>(),
    OperationEntry::new::<tokens::Revoke>(),
    OperationEntry::new::<administrators::Grant>(),
    OperationEntry::new::<administrators::List>(),
    OperationEntry::new::<administrators::Revoke>(),
    OperationEntry::new::<administrators::Reset>(),
    OperationEntry::new::<audit::List>(),
    OperationEntry::new::<whoami::Whoami>(),
    OperationEntry::new::<cluster::Status>(),
    OperationEntry::new::<cluster::ListClusterMembers>(),
    OperationEntry::new::<cluster::Locate>(),
    OperationEntry::new::<cluster::Slots>(),
    OperationEntry::new::<cluster::Drain>(),
    OperationEntry::new::<cluster::DismissClusterMember>(),
    OperationEntry::new::<upgrade::Status>(),
    OperationEntry::new::<upgrade::Finish>(),
    OperationEntry::new::<transfer::Describe>(),
    OperationEntry::new::<transfer::Import>(),
    OperationEntry::new::<transfer::RecordKeyless>(),
    OperationEntry::new::<transfer::QueryPrevious>(),
    OperationEntry::new::<transfer::File>(),
    OperationEntry::new::<transfer_export::ListOwners>(),
    OperationEntry::new::<transfer_export::Export>(),
    OperationEntry::new::<backup::Backup>(),
    OperationEntry::new::<backup::Stream>(),
    OperationEntry::new::<backups::List>(),
    OperationEntry::new::<backups::Create>(),
    OperationEntry::new::<store::Check>(),
    OperationEntry::new::<clock::ConfirmClock>(),
    OperationEntry::new::<server::Status>(),
    OperationEntry::new::<overview::ShowOverview>(),
    OperationEntry::new::<process::Settings>(),
    OperationEntry::new::<process::Warnings>(),
    OperationEntry::new::<console::Link>(),
    OperationEntry::new::<server::Reload>(),
    OperationEntry::new::<server::Stop>(),
];

/// The help of each group of commands. The program itself has the groups `check`, `cluster` and `script`.
pub static GROUPS: &[(&str, &str)] = &[
    ("cluster.upgrade", "Show and finish an upgrade, also of a single server"),
    ("domain", "Create, list, close and delete domains"),
    ("certificate", "Store, list and renew the certificates of domains"),
    ("user", "Create, change, list and delete accounts"),
    ("sheet", "Export the list of people as a spreadsheet, and import it again"),
    ("profile", "Show and change an account's name and picture"),
    ("contact", "List and change an account's contacts"),
    ("block", "List and change the addresses that an account has blocked"),
    ("ldap", "Sync a domain with its LDAP directory"),
    ("group", "Put people on each other's contact lists, and into a room"),
    ("session", "List and close the sessions of connected clients"),
    ("archive", "Export, search or delete the messages in an account's archive"),
    ("chat", "List, read, mute and delete an account's chats"),
    ("device", "List an account's devices, and revoke their access"),
    ("invitation", "Create, list and delete invitations"),
    ("welcome", "Show and change the welcome message for new accounts"),
    ("report", "List, show and dismiss users' reports of spam and abuse"),
    ("file", "List and delete uploaded files"),
    ("space", "Find the accounts and rooms that use the most storage"),
    ("room", "Create, change, list and delete rooms"),
    ("message", "Send messages without a client"),
    ("stanza", "Send any message or request without a client"),
    ("node", "Create PubSub nodes, subscribe and publish, without a client"),
    ("webhook", "Show the state of the webhooks, and test them"),
    ("push", "List your own apps, register devices, and test their push notifications"),
    ("backups", "List the scheduled backups, and make one now"),
    ("clock", "Confirm the time after the clock has leapt forward"),
    ("component", "Show the state of bridges and other components"),
    ("token", "Create, list and delete the tokens of the HTTP API"),
    ("admin", "Grant and revoke administrator roles"),
    ("s2s", "Show, control and block connections with other servers (federation)"),
];
