//! The pages that are written by hand, and their menu.

mod access;
mod accounts;
mod domains;
mod groups;
mod moderation;
mod operations;
mod overview;
mod rooms;
mod scripts;
mod servers;

use stentor_admin::{Answer, ControlError};

use crate::view::Page;
use crate::visit::Visit;

const HOME: &str = "/console/";
const ACCOUNTS: &str = "/console/accounts";
const GROUPS: &str = "/console/groups";
const ROOMS: &str = "/console/rooms";
const INVITATIONS: &str = "/console/invitations";
const REPORTS: &str = "/console/reports";
const DOMAINS: &str = "/console/domains";
const SERVERS: &str = "/console/servers";
const SCRIPTS: &str = "/console/scripts";
const TOKENS: &str = "/console/tokens";
const AUDIT: &str = "/console/audit";
pub(crate) const OPERATIONS_PATH: &str = "/console/operations";

/// An entry of the menu.
pub(crate) struct MenuEntry {
    pub path: &'static str,
    pub label: &'static str,
    /// The path of its picture, in a square of 20.
    pub icon: &'static str,
    /// The operation that its page calls.
    operation: &'static str,
    /// True if the page is about the whole server, and not for a person who is limited to a domain.
    is_global: bool,
}

const fn entry(
    path: &'static str,
    label: &'static str,
    operation: &'static str,
    icon: &'static str,
) -> MenuEntry {
    MenuEntry { path, label, icon, operation, is_global: false }
}

impl MenuEntry {
    const fn global(self) -> Self {
        Self { is_global: true, ..self }
    }

    pub(crate) fn is_offered(&self, visit: &Visit) -> bool {
        visit.may(self.operation) && !(self.is_global && visit.caller.domain.is_some())
    }
}

pub(crate) static MENU: &[MenuEntry] = &[
    entry(HOME, "Overview", "overview", "M2 10.5h3.5L8 4l4 12 2.5-5.5H18").global(),
    entry(ACCOUNTS, "Accounts", "user.list", "M10 3a3 3 0 1 0 0 6 3 3 0 0 0 0-6M4 17c0-3 2.5-5 6-5s6 2 6 5"),
    entry(
        GROUPS,
        "Groups",
        "group.list",
        "M7.5 4a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M2 16c0-2.5 2.3-4 5.5-4s5.5 1.5 5.5 4M13 4.2a2.5 2.5 0 0 1 0 4.6M15 12.4c1.8.6 3 1.8 3 3.6",
    ),
    entry(ROOMS, "Rooms", "room.list", "M3 4h14v10H9l-4 3v-3H3z"),
    entry(INVITATIONS, "Invitations", "invitation.list", "M3 5h14v10H3zM3 5.5l7 5.5 7-5.5"),
    entry(REPORTS, "Reports", "report.list", "M5 18V3h11l-2.5 4 2.5 4H5"),
    entry(
        DOMAINS,
        "Domains",
        "domain.list",
        "M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14M3 10h14M10 3c-4 4-4 10 0 14 4-4 4-10 0-14",
    ),
    entry(SERVERS, "Other servers", "s2s.list", "M3 6.5h13l-3-3M17 13.5H4l3 3").global(),
    entry(SCRIPTS, "Scripts", "script.list", "M7 6l-4 4 4 4M13 6l4 4-4 4").global(),
    entry(
        TOKENS,
        "Tokens",
        "token.list",
        "M6.5 10a3.5 3.5 0 1 0 0 7 3.5 3.5 0 0 0 0-7M9 11l8-8M14 6l2.5 2.5",
    ),
    entry(AUDIT, "Audit log", "audit", "M5 3h10v14H5zM8 7h4M8 10h4M8 13h2"),
    entry(OPERATIONS_PATH, "All operations", "status", "M4 5l5 5-5 5M11 15h5"),
];

/// The menu's entry to which an address belongs.
pub(crate) fn section_of(address: &str) -> &'static str {
    let path = address.split('?').next().unwrap_or_default();
    MENU.iter().map(|entry| entry.path).find(|section| *section == path).unwrap_or_default()
}

/// The page at the visit's address. With the parameter `show`, a list gives way to the page of one entry.
pub(crate) async fn page(visit: &Visit) -> Answer<Page> {
    match (visit.path.as_str(), visit.parameter("show")) {
        (HOME, _) if visit.caller.domain.is_none() => overview::page(visit).await,
        (HOME | ACCOUNTS, "") => accounts::list(visit).await,
        (ACCOUNTS, account) => accounts::one(visit, account).await,
        (GROUPS, "") => groups::list(visit).await,
        (GROUPS, group) => groups::one(visit, group).await,
        (ROOMS, "") => rooms::list(visit).await,
        (ROOMS, room) => rooms::one(visit, room).await,
        (INVITATIONS, _) => moderation::invitations(visit).await,
        (REPORTS, _) => moderation::reports(visit).await,
        (DOMAINS, _) => domains::list(visit).await,
        (SERVERS, "") => servers::list(visit).await,
        (SERVERS, domain) => servers::one(visit, domain).await,
        (SCRIPTS, _) => scripts::list(visit).await,
        (TOKENS, _) => access::tokens(visit).await,
        (AUDIT, _) => access::audit(visit).await,
        (OPERATIONS_PATH, _) => Ok(operations::list(visit)),
        _ => Err(ControlError::not_found("there is no such page")),
    }
}
