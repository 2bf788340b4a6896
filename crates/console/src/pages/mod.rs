//! The pages that are written by hand, and their menu.

mod access;
mod account_list;
pub(crate) mod accounts;
mod activity;
mod backups;
mod certificates;
mod deleted_accounts;
pub(crate) mod domains;
pub(crate) mod files;
mod groups;
mod integrations;
pub(crate) mod joining;
pub(crate) mod ldap;
pub(crate) mod mutes;
mod operations;
mod overview;
pub(crate) mod reports;
pub(crate) mod rooms;
mod scripts;
mod servers;
mod settings;
mod usage;

use stentor_admin::{ControlError, Operation, OperationMetadata, OperationResult, operations as ops};

use crate::request::ConsoleRequest;
use crate::view::ConsolePage;

pub(crate) const HOME: &str = "/console/";
const ACCOUNTS: &str = "/console/accounts";
const DELETED_ACCOUNTS: &str = "/console/deleted";
const GROUPS: &str = "/console/groups";
const ROOMS: &str = "/console/rooms";
const INVITATIONS: &str = "/console/invitations";
pub(crate) const SPREADSHEET: &str = "/console/spreadsheet";
pub(crate) const REPORTS: &str = "/console/reports";
const SESSIONS: &str = "/console/sessions";
const SPACE: &str = "/console/space";
const BACKUPS: &str = "/console/backups";
const SETTINGS: &str = "/console/settings";
const CERTIFICATES: &str = "/console/certificates";
const COMPONENTS: &str = "/console/components";
const WEBHOOKS: &str = "/console/webhooks";
const LDAP: &str = "/console/ldap";
const DOMAINS: &str = "/console/domains";
const SERVERS: &str = "/console/servers";
const SCRIPTS: &str = "/console/scripts";
const TOKENS: &str = "/console/tokens";
const AUDIT: &str = "/console/audit";
pub(crate) const OPERATIONS_PATH: &str = "/console/operations";

/// A part of the server that exists only if the settings have it.
#[derive(Clone, Copy)]
pub(crate) enum OptionalPart {
    Components,
    Federation,
    Ldap,
    Scripts,
    Webhooks,
}

/// An entry of the menu.
pub(crate) struct MenuEntry {
    pub path: &'static str,
    pub label: &'static str,
    /// The SVG path of its icon, in a 20 by 20 square.
    pub icon: &'static str,
    /// The operation that its page calls.
    operation: &'static OperationMetadata,
    /// The part without which the menu hides it.
    part: Option<OptionalPart>,
}

const fn entry(
    path: &'static str,
    label: &'static str,
    operation: &'static OperationMetadata,
    icon: &'static str,
) -> MenuEntry {
    MenuEntry { path, label, icon, operation, part: None }
}

impl MenuEntry {
    const fn needs(self, part: OptionalPart) -> Self {
        Self { part: Some(part), ..self }
    }

    pub(crate) fn is_visible(&self, request: &ConsoleRequest) -> bool {
        request.may_call(self.operation) && self.part.is_none_or(|part| request.is_configured(part))
    }
}

/// The sections of the menu, each with its heading.
static MENU: &[(&str, &[MenuEntry])] = &[
    (
        "",
        &[entry(
            HOME,
            "Overview",
            &ops::server::overview::ShowOverview::METADATA,
            "M2 10.5h3.5L8 4l4 12 2.5-5.5H18",
        )],
    ),
    (
        "People",
        &[
            entry(
                ACCOUNTS,
                "Accounts",
                &ops::people::user_list::ListUsers::METADATA,
                "M10 3a3 3 0 1 0 0 6 3 3 0 0 0 0-6M4 17c0-3 2.5-5 6-5s6 2 6 5",
            ),
            entry(
                GROUPS,
                "Groups",
                &ops::people::group_list::ListGroups::METADATA,
                "M7.5 4a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M2 16c0-2.5 2.3-4 5.5-4s5.5 1.5 5.5 4M13 4.2a2.5 2.5 0 0 1 0 4.6M15 12.4c1.8.6 3 1.8 3 3.6",
            ),
            entry(ROOMS, "Rooms", &ops::messages::room_list::ListRooms::METADATA, "M3 4h14v10H9l-4 3v-3H3z"),
            entry(
                INVITATIONS,
                "Invitations",
                &ops::people::invitation_list::ListInvitations::METADATA,
                "M3 5h14v10H3zM3 5.5l7 5.5 7-5.5",
            ),
            entry(
                SPREADSHEET,
                "Spreadsheet",
                &ops::people::sheet::ExportSheet::METADATA,
                "M3 4h14v12H3zM3 8h14M3 12h14M8 4v12",
            ),
            entry(
                REPORTS,
                "Reports",
                &ops::moderation::reports::ListReports::METADATA,
                "M5 18V3h11l-2.5 4 2.5 4H5",
            ),
            entry(
                SESSIONS,
                "Sessions",
                &ops::people::sessions::ListSessions::METADATA,
                "M6 2.5h8v15H6zM9.5 15h1",
            ),
        ],
    ),
    (
        "Server",
        &[
            entry(
                DOMAINS,
                "Domains",
                &ops::domains::hosted::ListDomains::METADATA,
                "M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14M3 10h14M10 3c-4 4-4 10 0 14 4-4 4-10 0-14",
            ),
            entry(
                CERTIFICATES,
                "Certificates",
                &ops::domains::certificates::ListCertificates::METADATA,
                "M5 9h10v8H5zM7 9V6a3 3 0 0 1 6 0v3",
            ),
            entry(
                SERVERS,
                "Other servers",
                &ops::domains::s2s::ListRemoteDomains::METADATA,
                "M3 6.5h13l-3-3M17 13.5H4l3 3",
            )
            .needs(OptionalPart::Federation),
            entry(
                SPACE,
                "Space",
                &ops::messages::space::Files::METADATA,
                "M10 3a7 7 0 1 0 7 7h-7zM13 2.5V7h4.5A5 5 0 0 0 13 2.5",
            ),
            entry(
                BACKUPS,
                "Backups",
                &ops::data::backups::ListBackups::METADATA,
                "M2.5 4h15v4h-15zM4 8v8.5h12V8M8 11h4",
            ),
            entry(
                SETTINGS,
                "Settings",
                &ops::server::process::ListSettings::METADATA,
                "M3 6h14M3 14h14M7 3.5v5M13 11.5v5",
            ),
        ],
    ),
    (
        "Integrations",
        &[
            entry(
                LDAP,
                "LDAP",
                &ops::people::ldap::ShowLdapStatus::METADATA,
                "M8 3h4v4H8zM3 13h4v4H3zM13 13h4v4h-4zM10 7v3M5 13v-3h10v3",
            )
            .needs(OptionalPart::Ldap),
            entry(
                COMPONENTS,
                "Components",
                &ops::programs::components::ListComponents::METADATA,
                "M7 2.5V6M13 2.5V6M5 6h10v4a5 5 0 0 1-10 0zM10 15v3",
            )
            .needs(OptionalPart::Components),
            entry(
                WEBHOOKS,
                "Webhooks",
                &ops::programs::webhooks::ListWebhooks::METADATA,
                "M11 2.5L4.5 11H10l-1 6.5L15.5 9H10z",
            )
            .needs(OptionalPart::Webhooks),
            entry(
                SCRIPTS,
                "Scripts",
                &ops::programs::scripts::ListScripts::METADATA,
                "M7 6l-4 4 4 4M13 6l4 4-4 4",
            )
            .needs(OptionalPart::Scripts),
        ],
    ),
    (
        "Administration",
        &[
            entry(
                TOKENS,
                "Tokens and roles",
                &ops::access::tokens::ListTokens::METADATA,
                "M6.5 10a3.5 3.5 0 1 0 0 7 3.5 3.5 0 0 0 0-7M9 11l8-8M14 6l2.5 2.5",
            ),
            entry(
                AUDIT,
                "Audit log",
                &ops::moderation::audit::ListAuditEntries::METADATA,
                "M5 3h10v14H5zM8 7h4M8 10h4M8 13h2",
            ),
            entry(
                OPERATIONS_PATH,
                "All operations",
                &ops::access::whoami::ShowCaller::METADATA,
                "M4 5l5 5-5 5M11 15h5",
            ),
        ],
    ),
];

fn menu_entries() -> impl Iterator<Item = &'static MenuEntry> {
    MENU.iter().flat_map(|(_, entries)| *entries)
}

/// The sections of the menu, with the entries that the person may use.
pub(crate) fn visible_menu(request: &ConsoleRequest) -> Vec<(&'static str, Vec<&'static MenuEntry>)> {
    let mut sections = Vec::new();
    for (heading, entries) in MENU {
        let visible: Vec<_> = entries.iter().filter(|entry| entry.is_visible(request)).collect();
        if !visible.is_empty() {
            sections.push((*heading, visible));
        }
    }
    sections
}

/// The menu's entry to which an address belongs.
pub(crate) fn section_of(address: &str) -> &'static str {
    let path = address.split('?').next().unwrap_or_default();
    if path == DELETED_ACCOUNTS {
        return ACCOUNTS;
    }
    menu_entries().map(|entry| entry.path).find(|section| *section == path).unwrap_or_default()
}

/// Builds the page for the request's path. With the parameter `show`, it is the page of one entry instead of a list.
pub(crate) async fn page(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    match (request.path.as_str(), request.parameter("show")) {
        (HOME, _) if request.caller.domain.is_none() => overview::page(request).await,
        (HOME | ACCOUNTS, "") => accounts::list(request).await,
        (ACCOUNTS, account) => accounts::detail_page(request, account).await,
        (DELETED_ACCOUNTS, _) => deleted_accounts::list(request).await,
        (GROUPS, "") => groups::list(request).await,
        (GROUPS, group) => groups::detail_page(request, group).await,
        (ROOMS, "") => rooms::list(request).await,
        (ROOMS, room) => rooms::detail_page(request, room).await,
        (INVITATIONS, _) => joining::invitation_list(request).await,
        (SPREADSHEET, _) => Ok(joining::spreadsheet(request).await),
        (REPORTS, "") => reports::list(request).await,
        (REPORTS, id) => reports::detail_page(request, id).await,
        (SESSIONS, _) => usage::sessions(request).await,
        (SPACE, _) => usage::space(request).await,
        (BACKUPS, _) => backups::page(request).await,
        (SETTINGS, _) => settings::page(request).await,
        (CERTIFICATES, _) => certificates::list(request).await,
        (COMPONENTS, _) => integrations::components(request).await,
        (WEBHOOKS, _) => integrations::webhooks(request).await,
        (LDAP, _) => ldap::list(request).await,
        (DOMAINS, _) => domains::list(request).await,
        (SERVERS, "") => servers::list(request).await,
        (SERVERS, domain) => servers::detail_page(request, domain).await,
        (SCRIPTS, _) => scripts::list(request).await,
        (TOKENS, _) => access::tokens(request).await,
        (AUDIT, _) => access::audit(request).await,
        (OPERATIONS_PATH, _) => Ok(operations::list(request)),
        _ => Err(ControlError::not_found("there is no such page; check the address, or use the menu")),
    }
}
