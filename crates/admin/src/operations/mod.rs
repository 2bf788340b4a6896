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
    OperationEntry::new::<push::CheckPush>(),
    OperationEntry::new::<dns::CheckDns>(),
    OperationEntry::new::<login_check::CheckLogin>(),
    OperationEntry::new::<domains::AddDomain>(),
    OperationEntry::new::<domains::ListDomains>(),
    OperationEntry::new::<domains::CloseDomain>(),
    OperationEntry::new::<domains::ReopenDomain>(),
    OperationEntry::new::<domains::RemoveDomain>(),
    OperationEntry::new::<certificates::AddCertificate>(),
    OperationEntry::new::<certificates::ListCertificates>(),
    OperationEntry::new::<certificates::ShowCertificate>(),
    OperationEntry::new::<certificates::RenewCertificate>(),
    OperationEntry::new::<certificates::RemoveCertificate>(),
    OperationEntry::new::<user_onboarding::OnboardUser>(),
    OperationEntry::new::<users::AddUser>(),
    OperationEntry::new::<bulk::CreateAccountsFromCsv>(),
    OperationEntry::new::<users::SetPassword>(),
    OperationEntry::new::<password_reset::ResetPassword>(),
    OperationEntry::new::<users::DisableUser>(),
    OperationEntry::new::<user_batches::DisableUsers>(),
    OperationEntry::new::<enabling::EnableUsers>(),
    OperationEntry::new::<enabling::EnableUser>(),
    OperationEntry::new::<ban::BanAddress>(),
    OperationEntry::new::<ban_list::UnbanAddress>(),
    OperationEntry::new::<ban_list::ListBans>(),
    OperationEntry::new::<users::RemoveUser>(),
    OperationEntry::new::<user_batches::DeleteUsers>(),
    OperationEntry::new::<user_trash::TrashUsers>(),
    OperationEntry::new::<user_trash::RestoreUsers>(),
    OperationEntry::new::<user_trash::ListDeletedUsers>(),
    OperationEntry::new::<users::BefriendUsers>(),
    OperationEntry::new::<user_list::ListUsers>(),
    OperationEntry::new::<user_list::SearchUsers>(),
    OperationEntry::new::<user_selection::SelectUsers>(),
    OperationEntry::new::<user_list::ShowUser>(),
    OperationEntry::new::<user_count::CountUsers>(),
    OperationEntry::new::<user_export::ExportUser>(),
    OperationEntry::new::<memberships::ListUserRooms>(),
    OperationEntry::new::<owned_rooms::ListOwnedRooms>(),
    OperationEntry::new::<memberships::ListUserGroups>(),
    OperationEntry::new::<sheet::ExportSheet>(),
    OperationEntry::new::<sheet::ImportSheet>(),
    OperationEntry::new::<user_groups::SetUserGroups>(),
    OperationEntry::new::<restrictions::UnrestrictUsers>(),
    OperationEntry::new::<profiles::ListProfiles>(),
    OperationEntry::new::<profiles::ShowProfile>(),
    OperationEntry::new::<profiles::ChangeProfile>(),
    OperationEntry::new::<contacts::ListContacts>(),
    OperationEntry::new::<contacts::AddContact>(),
    OperationEntry::new::<contacts::RemoveContact>(),
    OperationEntry::new::<contacts::ListBlockedAddresses>(),
    OperationEntry::new::<contacts::BlockAddress>(),
    OperationEntry::new::<contacts::UnblockAddress>(),
    OperationEntry::new::<ldap::SyncLdap>(),
    OperationEntry::new::<ldap::ShowLdapStatus>(),
    OperationEntry::new::<ldap::RelinkLdapAccount>(),
    OperationEntry::new::<groups::CreateGroup>(),
    OperationEntry::new::<groups::AddGroupMembers>(),
    OperationEntry::new::<groups::RemoveGroupMembers>(),
    OperationEntry::new::<group_moves::MoveGroupMembers>(),
    OperationEntry::new::<group_moves::MoveAllGroupMembers>(),
    OperationEntry::new::<groups::ChangeGroup>(),
    OperationEntry::new::<group_batches::ChangeGroups>(),
    OperationEntry::new::<groups::DeleteGroup>(),
    OperationEntry::new::<group_list::ListGroups>(),
    OperationEntry::new::<group_list::SearchGroups>(),
    OperationEntry::new::<group_list::ShowGroup>(),
    OperationEntry::new::<sessions::ListSessions>(),
    OperationEntry::new::<sessions::KickSessions>(),
    OperationEntry::new::<archives::ExportArchive>(),
    OperationEntry::new::<history::SearchArchive>(),
    OperationEntry::new::<archives::DeleteArchive>(),
    OperationEntry::new::<chats::ListUserChats>(),
    OperationEntry::new::<history::ListChatMessages>(),
    OperationEntry::new::<chats::MarkChatRead>(),
    OperationEntry::new::<chats::MuteUserChat>(),
    OperationEntry::new::<chats::DeleteChat>(),
    OperationEntry::new::<chats::DeleteChatMessage>(),
    OperationEntry::new::<invitations::InvitePerson>(),
    OperationEntry::new::<invitation_list::ListInvitations>(),
    OperationEntry::new::<invitation_links::ListInvitationLinks>(),
    OperationEntry::new::<invitation_list::RevokeInvitation>(),
    OperationEntry::new::<devices::ListUserDevices>(),
    OperationEntry::new::<devices::RemoveUserDevice>(),
    OperationEntry::new::<announce::SendAnnouncement>(),
    OperationEntry::new::<welcome::ShowWelcomeMessage>(),
    OperationEntry::new::<welcome::ChangeWelcomeMessage>(),
    OperationEntry::new::<trace::TraceMessages>(),
    OperationEntry::new::<reports::ListReports>(),
    OperationEntry::new::<report_details::ShowReport>(),
    OperationEntry::new::<reports::DismissReport>(),
    OperationEntry::new::<files::ListFiles>(),
    OperationEntry::new::<files::DeleteFile>(),
    OperationEntry::new::<space::Accounts>(),
    OperationEntry::new::<space::Rooms>(),
    OperationEntry::new::<space::Files>(),
    OperationEntry::new::<room_list::ListRooms>(),
    OperationEntry::new::<rooms::ShowRoom>(),
    OperationEntry::new::<room_declaration::SetRoom>(),
    OperationEntry::new::<rooms::CreateChatRoom>(),
    OperationEntry::new::<rooms::DestroyRoom>(),
    OperationEntry::new::<rooms::SetRoomAffiliation>(),
    OperationEntry::new::<rooms::ConfigureRoom>(),
    OperationEntry::new::<subscribers::ListRoomSubscribers>(),
    OperationEntry::new::<subscribers::SubscribeToRoom>(),
    OperationEntry::new::<subscribers::UnsubscribeFromRoom>(),
    OperationEntry::new::<room_defaults::ShowRoomDefaults>(),
    OperationEntry::new::<room_defaults::SetRoomDefaults>(),
    OperationEntry::new::<history::ListRoomMessages>(),
    OperationEntry::new::<history::ShowRoomMessage>(),
    OperationEntry::new::<history::RetractRoomMessage>(),
    OperationEntry::new::<history::ClearRoomMessages>(),
    OperationEntry::new::<sending::PostInRoom>(),
    OperationEntry::new::<sending::SendMessage>(),
    OperationEntry::new::<sending::SendStanza>(),
    OperationEntry::new::<nodes::CreatePubSubNode>(),
    OperationEntry::new::<node_declaration::SetNode>(),
    OperationEntry::new::<nodes::ListNodes>(),
    OperationEntry::new::<node_details::ShowNode>(),
    OperationEntry::new::<node_details::ReadNodeItems>(),
    OperationEntry::new::<nodes::DeletePubSubNode>(),
    OperationEntry::new::<nodes::SubscribeToNode>(),
    OperationEntry::new::<nodes::UnsubscribeFromNode>(),
    OperationEntry::new::<sending::PublishItem>(),
    OperationEntry::new::<webhooks::ListWebhooks>(),
    OperationEntry::new::<webhooks::TestWebhook>(),
    OperationEntry::new::<push_apps::ListPushApps>(),
    OperationEntry::new::<push_registration::RegisterForPush>(),
    OperationEntry::new::<push_apps::TestPushApp>(),
    OperationEntry::new::<components::ListComponents>(),
    OperationEntry::new::<scripts::ListScripts>(),
    OperationEntry::new::<s2s::ListRemoteDomains>(),
    OperationEntry::new::<s2s::CheckRemoteDomain>(),
    OperationEntry::new::<s2s::ShowRemoteDomain>(),
    OperationEntry::new::<s2s::ConnectToRemoteDomain>(),
    OperationEntry::new::<s2s::CloseRemoteDomain>(),
    OperationEntry::new::<s2s_blocks::BlockRemoteDomain>(),
    OperationEntry::new::<s2s_blocks::UnblockRemoteDomain>(),
    OperationEntry::new::<s2s_blocks::ListBlockedDomains>(),
    OperationEntry::new::<tokens::CreateToken>(),
    OperationEntry::new::<tokens::ListTokens>(),
    OperationEntry::new::<tokens::RevokeToken>(),
    OperationEntry::new::<administrators::GrantRole>(),
    OperationEntry::new::<administrators::ListAdministrators>(),
    OperationEntry::new::<administrators::RevokeRole>(),
    OperationEntry::new::<administrators::ResetSecondFactor>(),
    OperationEntry::new::<audit::ListAuditEntries>(),
    OperationEntry::new::<whoami::ShowCaller>(),
    OperationEntry::new::<cluster::ShowClusterStatus>(),
    OperationEntry::new::<cluster::ListClusterMembers>(),
    OperationEntry::new::<cluster::LocateAddress>(),
    OperationEntry::new::<cluster::ListSlots>(),
    OperationEntry::new::<cluster::DrainClusterMember>(),
    OperationEntry::new::<cluster::DismissClusterMember>(),
    OperationEntry::new::<upgrade::ShowUpgradeStatus>(),
    OperationEntry::new::<upgrade::FinishUpgrade>(),
    OperationEntry::new::<transfer::DescribeImportDomain>(),
    OperationEntry::new::<transfer::StoreImportBatch>(),
    OperationEntry::new::<transfer::RecordKeylessAccounts>(),
    OperationEntry::new::<transfer::QueryPreviousImport>(),
    OperationEntry::new::<transfer::TransferFile>(),
    OperationEntry::new::<transfer_export::ListExportOwners>(),
    OperationEntry::new::<transfer_export::ReadExportPage>(),
    OperationEntry::new::<backup::WriteBackup>(),
    OperationEntry::new::<backup::StreamBackup>(),
    OperationEntry::new::<backups::ListBackups>(),
    OperationEntry::new::<backups::CreateBackup>(),
    OperationEntry::new::<store::CheckStore>(),
    OperationEntry::new::<clock::ConfirmClock>(),
    OperationEntry::new::<server::ShowStatus>(),
    OperationEntry::new::<overview::ShowOverview>(),
    OperationEntry::new::<process::ListSettings>(),
    OperationEntry::new::<process::ListWarnings>(),
    OperationEntry::new::<console::CreateConsoleLink>(),
    OperationEntry::new::<server::ReloadSettings>(),
    OperationEntry::new::<server::StopServer>(),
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
