//! Requests of sessions and operators to an account, and the markers that accounts put on presence for each other.

use super::{ChildElements, FlagAttribute, TextChildren, TextContent};
use crate::account_model::DisableCause;
use stentor_xml::Element;
use stentor_xmpp::Stanza;

/// This and a resource is the id of a device that has not identified its installation.
pub const RESOURCE_ID_PREFIX: char = '/';

elements! { "urn:stentor:clients:1";
    /// An installation of a client has logged in (XEP-0388 2.3).
    DeviceLogin = "login" -> DeviceLoginResponse {
        id: String,
        software: Option<String>,
        device: Option<String>,
        /// The suffix of the names that the server gives to its resources.
        resource: Option<String>,
        /// The prefix that it has chosen for these names (XEP-0386).
        tag: Option<String>,
        /// The number of the token that it has presented, and whether it invalidates that token.
        used: Option<String>,
        forgets: bool = FlagAttribute("forget", "true"),
        /// The number of its new token, with the mechanism and the digest of the password that the token ends with.
        token: Option<String>,
        mechanism: Option<String>,
        credential: Option<String>,
    }
    /// When the new token expires, as a time of RFC 3339.
    DeviceLoginResponse = "login" { ends: Option<String> }
    /// An installation has bound a resource whose name it has chosen itself.
    RecordBoundResource = "bound" -> () { id: String, resource: String }
    /// Starts the session of a client that asked for one in its authentication (XEP-0386).
    BeginSession = "begin" -> BeginSessionResponse { resource: String, wants_carbons: bool = FlagAttribute("carbons", "1") }
    /// Where the account's archive begins and ends, if it has one.
    BeginSessionResponse = "begun" { metadata: Option<Element> = ChildElements }
    /// Asks for the installations.
    ListDevices = "clients" -> DeviceList {}
    /// All installations of an account.
    DeviceList = "clients" { all: Vec<DeviceInfo> = ChildElements }
    /// An installation. Times are in milliseconds since 1970 UTC.
    DeviceInfo = "client" {
        id: String,
        software: Option<Box<str>>,
        device: Option<Box<str>>,
        resource: String,
        since: u64,
        seen: u64,
        token_ends: Option<u64> = "token-ends",
        chosen: Vec<ChosenResource> = ChildElements,
    }
    /// A resource whose name an installation has chosen.
    ChosenResource = "bound" { resource: String }
    /// Removes an installation, with its tokens, sessions and push registrations. See also [`RESOURCE_ID_PREFIX`].
    RemoveDevice = "remove" -> () { id: String }
    /// Disables the account. Without a cause, it is suspended.
    DisableAccount = "disable" -> () { reason: Option<String>, cause: Option<DisableCause> }
    /// Lifts a suspension, leaving, and the login provider's disabling.
    EnableAccount = "enable" -> () {}
    /// Lifts a suspension and leaving, or else the one cause that it names.
    EnableIfAllowed = "enable-unless-suspended" -> () {
        only_leaver: bool = FlagAttribute("leaver", "1"),
        only_ban: bool = FlagAttribute("ban", "1"),
    }
    /// Ends all access that does not need the password. Only the replay after a restore sends it.
    LogOutEverywhere = "log-out" -> () {}
    /// Deletes the account so that it can be restored until `erase_at`, in milliseconds since 1970 UTC.
    TrashAccount = "trash" -> () { erase_at: u64 = "erase-at" }
    /// Undoes [`TrashAccount`].
    RestoreAccount = "restore" -> () {}
    /// Erases the account, if its pending deletion has this time.
    EraseTrashedAccount = "erase-trashed" -> () { erase_at: u64 = "erase-at" }
}

one_of! {
    /// A request about an account's access.
    pub AccessRequest: DeviceLogin, RecordBoundResource, BeginSession, ListDevices, RemoveDevice, DisableAccount, EnableAccount, EnableIfAllowed, LogOutEverywhere, TrashAccount, RestoreAccount
}

elements! { "urn:stentor:reset:1";
    /// Creates the link to reset the password. It `ends` in milliseconds since 1970 UTC.
    CreateReset = "make" -> () { token: String, ends: u64 }
    /// Asks whether a link is valid.
    CheckReset = "check" -> () { token: String }
    /// Sets the keys of a password, and uses the link up.
    UseReset = "use" -> () { token: String, keys: String = TextContent }
}

one_of! {
    /// A request about the link to reset a password.
    pub PasswordResetRequest: CreateReset, CheckReset, UseReset
}

elements! { "urn:stentor:logins:1";
    /// Creates an account without a password, for the provider's person with this id. It needs no account.
    CreateExternalAccount = "create" {
        id: Option<String>,
        /// The source of the id.
        issuer: Option<String>,
        /// True if the person has just presented a signed token.
        is_confirmed: bool = FlagAttribute("confirm", "true"),
        is_by_operator: bool = FlagAttribute("operator", "true"),
        /// True if the account is restricted from the start, until a restricted group takes that over. From format level 8.
        is_restricted: bool = FlagAttribute("restricted", "true"),
        /// True if an operator gives out a reserved name, so that the person is not the one who had it before.
        is_successor: bool = FlagAttribute("successor", "true"),
        /// When the person's password last changed.
        password_changed: Option<String> = "changed",
    }
    /// The provider knows the person. With `relinks`, the account takes this id in place of its own.
    AdmitLogin = "admit" -> AdmitLoginResponse {
        id: Option<String>,
        issuer: Option<String>,
        is_confirmed: bool = FlagAttribute("confirm", "true"),
        relinks: bool = FlagAttribute("relink", "true"),
        password_changed: Option<String> = "changed",
        /// Revokes the tokens of devices if the person's previous signed token was presented before this time, in
        /// milliseconds since 1970 UTC.
        expiry_cutoff: Option<u64> = "cutoff",
    }
    /// The account can be used.
    LoginAdmitted = "admitted" {}
    /// An operator has disabled the account.
    AccountDisabled = "disabled" {}
    /// The account belongs to an earlier person with this name.
    IdentityMismatch = "other-person" {}
    /// The provider has disabled the person.
    SuspendAccount = "suspend" -> () { reason: Option<String> }
    /// Ends the sessions, unless the person has presented a token since this time, in milliseconds since 1970 UTC.
    ExpireSessions = "lapse" -> () { before: u64 }
}

one_of! {
    /// The response to [`AdmitLogin`].
    pub AdmitLoginResponse: LoginAdmitted, AccountDisabled, IdentityMismatch
}

one_of! {
    /// A provider's request about an existing account.
    pub ProviderRequest: AdmitLogin, SuspendAccount, ExpireSessions
}

elements! { super::ADMIN;
    /// Stores the record of the account's role. Without a text, the role ends.
    SetRole = "role" -> () { record: String = TextContent }
}

/// The namespace of the notices from an entity to its own process.
const NOTICES: &str = "urn:stentor:notices:1";

elements! { NOTICES;
    /// One of the account's clients has removed it.
    SelfRemovalNotice = "self-removal" {}
    /// The account is new or gone, or its names may have changed.
    NameChangeNotice = "name-change" {}
    /// The account's password, generation or causes of disabling have changed.
    AccessChangeNotice = "access-change" {}
    /// A device has lost its access to the account, which was `created` at this time.
    DeviceRevocationNotice = "device-revocation" { id: String, created: u64 }
    /// From a room: it has banned somebody, or lifted the ban.
    RoomBanNotice = "room-ban" { person: String, is_banned: bool = FlagAttribute("banned", "true") }
    /// The account has refused a message, because its inbox is full, or with `is_outbox` its outbox.
    FullQueueNotice = "full-queue" { is_outbox: bool = FlagAttribute("outbox", "true") }
}

/// True if an account's call to its process is a notice, which gets no response.
pub fn is_account_notice(call: &Stanza) -> bool {
    call.children().any(|child| child.namespace == NOTICES)
}

elements! { super::DOMAINS;
    /// From an account that is erased with its domain, to a sender: settle the confirmed messages now.
    SettleRequest = "settle" {}
}

const BOUNDARIES: &str = "urn:stentor:boundaries:1";

elements! { BOUNDARIES;
    /// In a stanza that the server has written for an account: it passes the boundaries between accounts. It is also
    /// in the notice of a group's room to a new member.
    BoundaryPass = "pass" {}
    /// In a stanza to another account of the domain: the sender's groups, and whether one of them is restricted.
    SenderGroups = "groups" { is_restricted: bool = "restricted", ids: Vec<String> = TextChildren("id", BOUNDARIES) }
}

elements! { "urn:stentor:hidden:1";
    /// In presence to an account: a client of it that must not get the presence.
    HiddenResource = "hidden" { resource: String = "from" }
}

elements! { "urn:stentor:directed:1";
    /// In `unavailable`: a client has directed it to the account, so it is not a duplicate.
    DirectedPresenceMarker = "directed" {}
}

as_json! { "urn:stentor:memberships:1";
    ListAccountRooms = "rooms" -> AccountRooms, AccountRooms = "addresses", ListAccountGroups = "groups" -> AddressList, AddressList = "addresses",
    RecheckRooms = "recheck" -> (), RecordErasure = "erased" -> (), RecordAuthorship = "written" -> (),
    RecordFormerUser = "former" -> (), RemoveFormerUser = "remove-former" -> (),
}

/// Tells a name that imported data mentions it. It needs no account. From format level 8.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct RecordFormerUser {
    /// The places that mention it. An account that exists only records its authorship.
    pub rights: crate::account_model::DormantRights,
    /// True if the name's account belongs to somebody else than the person whom the data means.
    pub is_taken: bool,
}

/// Removes a former user of an old server as if the name had an account. It stores nothing new, and a member of 0.5.0
/// responds that there is no account.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct RemoveFormerUser {}

/// Tells a host that a removed account is erased everywhere. From format level 7.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct RecordErasure {
    /// The account's localpart.
    pub name: String,
}

/// Tells an account of rooms and nodes that have its messages or items. From format level 7.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct RecordAuthorship {
    /// The addresses of their entities.
    pub addresses: Vec<String>,
}

/// Lets all rooms to which the account belongs decide about it again.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct RecheckRooms {}

/// Asks for a page of the rooms to which the account belongs.
#[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct ListAccountRooms {
    /// The page begins after this address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

/// Asks for the account's groups.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct ListAccountGroups {}

/// The rooms of an account.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct AccountRooms {
    /// The address of each room that stores something about it: an affiliation, a ban, voice or a hat.
    pub addresses: Vec<String>,
    /// Its nickname in each room to which it subscribes.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub subscriptions: std::collections::BTreeMap<String, String>,
    /// The last address of the page, if further ones may follow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The groups of an account.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct AddressList {
    /// The address of each.
    pub addresses: Vec<String>,
}
