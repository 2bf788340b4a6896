//! Requests of sessions and operators to an account, and the marks that accounts put on presence for each other.

use super::{Children, Flag, Text};
use stentor_xml::Element;

elements! { "urn:stentor:clients:1";
    /// An installation of a client has logged in (XEP-0388 2.3).
    Login = "login" -> LoggedIn {
        id: String,
        software: Option<String>,
        device: Option<String>,
        /// The end of the names that the server gives to its resources.
        resource: Option<String>,
        /// The number of the token that it has shown, and whether it gives that up.
        used: Option<String>,
        forgets: bool = Flag("forget", "true"),
        /// The number of its new token, with the mechanism and the digest of the password that the token ends with.
        token: Option<String>,
        mechanism: Option<String>,
        credential: Option<String>,
    }
    /// When the new token ends, as a time of RFC 3339.
    LoggedIn = "login" { ends: Option<String> }
    /// An installation has bound a resource whose name it has chosen itself.
    Bound = "bound" -> () { id: String, resource: String }
    /// Starts the session of a client that asked for one in its authentication (XEP-0386).
    Begin = "begin" -> Begun { resource: String, wants_carbons: bool = Flag("carbons", "1") }
    /// Where the account's archive begins and ends, if it has one.
    Begun = "begun" { metadata: Option<Element> = Children }
    /// Asks for the installations.
    ListDevices = "clients" -> Devices {}
    /// All installations of an account.
    Devices = "clients" { all: Vec<Device> = Children }
    /// An installation. Times are in milliseconds since 1970 UTC.
    Device = "client" {
        id: String,
        software: Option<Box<str>>,
        device: Option<Box<str>>,
        resource: String,
        since: u64,
        seen: u64,
        token_ends: Option<u64> = "token-ends",
        chosen: Vec<Chosen> = Children,
    }
    /// A resource whose name an installation has chosen.
    Chosen = "bound" { resource: String }
    /// Removes an installation, with its tokens, sessions and push registrations.
    RemoveDevice = "remove" -> () { id: String }
    /// Disables the account.
    Disable = "disable" -> () { reason: Option<String> }
    /// Enables it again.
    Enable = "enable" -> () {}
    /// Asks whether it is disabled.
    ShowState = "state" -> State {}
    /// Since when the account is disabled, in milliseconds since 1970 UTC, and why.
    State = "state" { disabled: Option<u64>, reason: Option<Box<str>> }
}

one_of! {
    /// A request about an account's access.
    pub(crate) AboutAccess: Login, Bound, Begin, ListDevices, RemoveDevice, Disable, Enable, ShowState
}

elements! { "urn:stentor:reset:1";
    /// Creates the link to reset the password. It `ends` in milliseconds since 1970 UTC.
    MakeReset = "make" -> () { token: String, ends: u64 }
    /// Asks whether a link is valid.
    CheckReset = "check" -> () { token: String }
    /// Sets the keys of a password, and uses the link up.
    UseReset = "use" -> () { token: String, keys: String = Text }
}

one_of! {
    /// A request about the link to reset a password.
    #[expect(clippy::enum_variant_names, reason = "variants are named after their elements")]
    pub(crate) AboutReset: MakeReset, CheckReset, UseReset
}

elements! { "urn:stentor:logins:1";
    /// Creates an account without a password, for the provider's person with this id. It needs no account.
    Create = "create" {
        id: Option<String>,
        /// The source of the id, from format level 3.
        issuer: Option<String>,
        /// True if the person has just shown a signed token.
        is_confirmed: bool = Flag("confirm", "true"),
        is_by_operator: bool = Flag("operator", "true"),
        /// When the person's password last changed. Format level 3.
        password_changed: Option<String> = "changed",
    }
    /// The provider knows the person. With `relinks`, the account takes this id in place of its own.
    Admit = "admit" -> Admission {
        id: Option<String>,
        issuer: Option<String>,
        is_confirmed: bool = Flag("confirm", "true"),
        relinks: bool = Flag("relink", "true"),
        password_changed: Option<String> = "changed",
    }
    /// The account can be used.
    Admitted = "admitted" {}
    /// An operator has disabled it.
    Disabled = "disabled" {}
    /// It belongs to an earlier person with this name.
    OtherPerson = "other-person" {}
    /// The provider has disabled the person.
    Suspend = "suspend" -> () { reason: Option<String> }
    /// Ends the sessions, unless the person has shown a token since this time, in milliseconds since 1970 UTC.
    Lapse = "lapse" -> () { before: u64 }
}

one_of! {
    /// The answer to [`Admit`].
    pub Admission: Admitted, Disabled, OtherPerson
}

one_of! {
    /// A provider's request about an existing account.
    pub(crate) OfProvider: Admit, Suspend, Lapse
}

elements! { super::ADMIN;
    /// Stores the record of the account's role. Without a text, the role ends.
    SetRole = "role" -> () { record: String = Text }
}

elements! { "urn:stentor:hidden:1";
    /// In presence to an account: a client of it that must not get the presence.
    Hidden = "hidden" { resource: String = "from" }
}

elements! { "urn:stentor:directed:1";
    /// In `unavailable`: a client has directed it to the account, so it repeats nothing.
    Directed = "directed" {}
}

as_json! { "urn:stentor:memberships:1";
    ListRooms = "rooms" -> Addresses, ListGroups = "groups" -> Addresses, Addresses = "addresses",
}

/// Asks for the rooms to which the account belongs.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct ListRooms {}

/// Asks for its groups.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct ListGroups {}

/// Rooms or groups.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct Addresses {
    /// The address of each.
    pub addresses: Vec<String>,
}
