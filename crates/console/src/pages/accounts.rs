//! The list of accounts, and one account with its sessions, devices, groups and rooms.

use stentor_admin::inputs::AccountJid;
use stentor_admin::operations::contacts::{self, AddressEntry};
use stentor_admin::operations::user_list::{self, UserDetails};
use stentor_admin::operations::{
    administrators, archives, ban, devices, files, invitations, memberships, nodes, password_reset, profiles,
    push, sessions, sheet, trace, user_export, users,
};
use stentor_admin::{Operation, OperationEffect, OperationMetadata, OperationResult, ResultPage};

use super::{ACCOUNTS, GROUPS, rooms};
use crate::export::export_url;
use crate::humanize::{ago, duration, number, sentence};
use crate::limits::PAGE_ROWS;
use crate::people::{self, with_people};
use crate::request::{ConsoleRequest, parse_optional, parse_required};
use crate::view::{
    ButtonCard, ConsolePage, NoticeBox, PageLink, PropertyCard, SearchForm, StatusTone, TableCard, TableCell,
    address,
};

/// An address that leads to its account's page.
pub(crate) fn link(jid: &str) -> TableCell {
    TableCell::link(jid, address(ACCOUNTS, &[("show", jid)])).with_account(jid)
}

/// True if the person can search by any part of a name. Otherwise only the beginning of an address is found.
fn can_search_names(request: &ConsoleRequest) -> bool {
    request.is_available(&user_list::Search::METADATA)
}

/// The accounts that match the search text, or a page of all.
async fn results(request: &ConsoleRequest, text: &str, host: &str) -> OperationResult<TableCard> {
    let host = parse_optional("host", host)?;
    let mut table = TableCard {
        is_result: true,
        ..TableCard::new("", &["Account", "State", "Sessions", "Last seen"], "")
    };
    let entries = if !text.is_empty() && can_search_names(request) {
        let matches = request.call(&user_list::Search { text: text.to_owned(), host }).await?;
        table.empty = format!("No name or address contains “{text}”.");
        if matches.is_indexing {
            table.remark =
                "Names are still being indexed, so people may be missing. Search again in a moment."
                    .to_owned();
        } else if matches.is_truncated {
            table.remark = "More people may match. Type more of the name.".to_owned();
        }
        matches.entries
    } else {
        let input = user_list::List {
            after: parse_optional("after", request.parameter("after"))?,
            host,
            prefix: parse_optional("prefix", text)?,
            limit: Some(PAGE_ROWS as u16),
        };
        let ResultPage { entries, has_more, .. } = request.call(&input).await?;
        table.empty = match text {
            "" => "There are no accounts yet.".to_owned(),
            _ => format!("No address begins with “{text}”."),
        };
        let last = if has_more { entries.last() } else { None };
        table.pages = request.paging_links(last.map(|last| last.jid.as_str()));
        entries
    };
    for user in &entries {
        let sessions = if user.is_sessions_unknown { "unknown".to_owned() } else { number(user.sessions) };
        let seen = user.seen_seconds.map_or("never".to_owned(), ago);
        table.add(
            vec![
                link(&user.jid),
                state(user.is_disabled, user.sessions > 0),
                TableCell::text(sessions),
                TableCell::text(seen),
            ],
            [],
        );
    }
    with_people(request, table).await
}

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let text = request.parameter("q");
    let host = request.parameter("domain");
    request.caller.require_role(&user_list::List::METADATA)?;
    let table = results(request, text, host).await?;
    let mut page = ConsolePage::new(
        ACCOUNTS,
        if host.is_empty() { "Accounts".to_owned() } else { format!("Accounts of {host}") },
    );
    page.set_actions([
        Some(PageLink::new("Export CSV", export_url(&user_list::List::METADATA, &[("host", host)]))),
        request.action("Import CSV", &sheet::Import::METADATA, &[("host", host)]),
        request.action("Create an account", &users::Add::METADATA, &[("_domain", host)]),
        request
            .action("Invite somebody", &invitations::Invite::METADATA, &[("host", host)])
            .map(PageLink::main),
    ]);
    let mut domains = request.domains().await;
    if domains.len() > 1 {
        domains.insert(0, String::new());
    }
    page.add(SearchForm {
        text: text.to_owned(),
        domain: host.to_owned(),
        domains,
        hint: if can_search_names(request) { "Name or address" } else { "Address begins with…" },
    });
    page.add(table);
    Ok(page)
}

fn state(is_disabled: bool, is_online: bool) -> TableCell {
    match (is_disabled, is_online) {
        (true, _) => TableCell::badge("Disabled", StatusTone::Bad),
        (false, true) => TableCell::badge("Online", StatusTone::Good),
        (false, false) => TableCell::badge("Offline", StatusTone::Plain),
    }
}

pub(super) async fn detail_page(request: &ConsoleRequest, jid: &str) -> OperationResult<ConsolePage> {
    request.caller.require_role(&user_list::Show::METADATA)?;
    let account: AccountJid = parse_required("jid", jid)?;
    let user = request.call(&user_list::Show { jid: account.clone() }).await?;
    let jid = user.jid.as_str();
    let may_change = request.has_rights_over(&account).await?;
    let action = |label: &str, metadata: &OperationMetadata| {
        let is_allowed = may_change || metadata.effect == OperationEffect::Reads;
        if is_allowed { request.action(label, metadata, &[("jid", jid)]) } else { None }
    };
    let is_disabled = user.disabled.is_some();
    let mut page = ConsolePage::new(ACCOUNTS, jid);
    if let Some(profile) = people::profiles(request, &[jid]).await?.get(jid) {
        page.avatar = Some(people::avatar(profile));
        if let Some(name) = profile.name.clone() {
            page.title = name;
            page.intro = jid.to_owned();
        }
    }
    page.back = Some(PageLink::new("Accounts", ACCOUNTS));
    page.state = Some(state(is_disabled, !user.sessions.is_empty()));
    page.set_actions([
        if is_disabled {
            None
        } else {
            action("Reset the password", &password_reset::Reset::METADATA).map(PageLink::main)
        },
        if is_disabled {
            action("Enable", &users::Enable::METADATA)
        } else {
            action("Disable", &users::Disable::METADATA)
        },
        action("Ban", &ban::Ban::METADATA),
        if may_change {
            request.action("Delete", &users::Remove::METADATA, &[("jid", jid), ("_next", ACCOUNTS)])
        } else {
            None
        },
    ]);
    if let Some(disabled) = &user.disabled {
        let reason = disabled
            .reason
            .as_deref()
            .map(|reason| format!("Reason: {}", sentence(reason)))
            .unwrap_or_default();
        page.add(NoticeBox {
            lead: format!("Disabled {}.", ago(disabled.age_seconds)),
            ..NoticeBox::new(StatusTone::Bad, reason)
        });
    }
    let mut facts = Vec::new();
    if let Some(role) = role_cell(request, jid).await {
        facts.push(("Role".to_owned(), role));
    }
    let count = number(user.contacts);
    let contacts = action("", &contacts::List::METADATA)
        .map_or(TableCell::text(&count), |list| TableCell::link(&count, list.href));
    facts.push(("Contacts".to_owned(), contacts));
    facts.push(("Offline messages".to_owned(), TableCell::text(number(user.offline_messages))));
    page.add(PropertyCard { title: String::new(), facts });
    let export =
        PageLink::new("Export all data", export_url(&user_export::Export::METADATA, &[("jid", jid)]));
    let data = [
        action("Contacts", &contacts::List::METADATA),
        action("Blocked addresses", &contacts::Blocked::METADATA),
        action("Files and storage", &files::List::METADATA),
        action("Nodes", &nodes::List::METADATA),
        (may_change && request.may_call(&user_export::Export::METADATA)).then_some(export),
    ];
    page.add(ButtonCard { title: "Data", actions: data.into_iter().flatten().collect() });
    page.add(sessions(request, &user, may_change));
    page.add(devices(request, &account, may_change).await?);
    let group = |group: &str| TableCell::link(group, address(GROUPS, &[("show", group)]));
    if let Ok(list) = request.call(&memberships::Groups { jid: account.clone(), after: None }).await {
        let show_all = action("Show all", &memberships::Groups::METADATA);
        page.add(membership_table("Groups", &list.entries, group, show_all));
    }
    if let Ok(list) = request.call(&memberships::Rooms { jid: account, after: None }).await {
        let show_all = action("Show all", &memberships::Rooms::METADATA);
        page.add(membership_table("Rooms", &list.entries, rooms::link, show_all));
    }
    let more = [
        action("Change the name", &profiles::Change::METADATA),
        action("Set a password", &users::Passwd::METADATA),
        action("Give a role", &administrators::Grant::METADATA),
        action("Trace messages", &trace::Trace::METADATA),
        action("Check push", &push::Check::METADATA),
        action("Delete the archive", &archives::Delete::METADATA),
    ];
    page.add(ButtonCard { title: "More", actions: more.into_iter().flatten().collect() });
    Ok(page)
}

/// The role of an account. `None` if it is not known, for example because the person may not list roles.
async fn role_cell(request: &ConsoleRequest, jid: &str) -> Option<TableCell> {
    if !request.may_call(&administrators::List::METADATA) {
        return None;
    }
    let list = request.call(&administrators::List { after: None }).await.ok()?;
    match list.entries.iter().find(|administrator| administrator.jid == jid) {
        Some(entry) => Some(TableCell::text(entry.role.describe_with_domain(entry.domain.as_deref()))),
        None if list.has_more => None,
        None => Some(TableCell::text("")),
    }
}

/// The table of an account's first groups or rooms. It has the link `show_all` if there are more.
fn membership_table(
    title: &str,
    entries: &[AddressEntry],
    link: fn(&str) -> TableCell,
    show_all: Option<PageLink>,
) -> TableCard {
    let mut table = TableCard::new(title, &[title], format!("The account has no {}.", title.to_lowercase()));
    for entry in entries.iter().take(PAGE_ROWS) {
        table.add(vec![link(&entry.jid)], []);
    }
    if entries.len() > PAGE_ROWS {
        table.pages.extend(show_all);
    }
    table
}

fn sessions(request: &ConsoleRequest, user: &UserDetails, may_change: bool) -> TableCard {
    let mut table =
        TableCard::new("Sessions", &["Resource", "From", "Online for"], "No client is connected.");
    for session in &user.sessions {
        let resource = session.jid.split_once('/').map_or("", |(_, resource)| resource);
        let peer = session
            .peer
            .as_deref()
            .map_or(TableCell::badge("Waiting to resume", StatusTone::Warn), TableCell::text);
        let end = request.action("End", &sessions::Kick::METADATA, &[("jid", &session.jid)]);
        table.add(
            vec![TableCell::text(resource), peer, TableCell::text(duration(session.age_seconds))],
            [if may_change { end } else { None }],
        );
    }
    table
}

async fn devices(
    request: &ConsoleRequest,
    account: &AccountJid,
    may_change: bool,
) -> OperationResult<TableCard> {
    let jid = account.as_str();
    let devices = request.call(&devices::List { jid: account.clone() }).await?;
    let mut table = TableCard::new(
        "Devices",
        &["Device", "Login method", "First seen", "Last login"],
        "The account has no known devices.",
    );
    for device in devices {
        let cells = vec![
            TableCell::text(device.software.as_deref().unwrap_or("Unknown app"))
                .with_note(device.device.unwrap_or_default()),
            TableCell::text(if device.has_token { "token" } else { "password" }),
            TableCell::text(ago(device.age_seconds)),
            TableCell::text(ago(device.seen_seconds)),
        ];
        let revoke = device.id.and_then(|id| {
            request.action("Revoke", &devices::Remove::METADATA, &[("jid", jid), ("id", &id)])
        });
        table.add(cells, [if may_change { revoke } else { None }]);
    }
    Ok(table)
}
