//! The list of accounts, and one account with its sessions, devices, groups and rooms.

use stentor_admin::inputs::Account;
use stentor_admin::operations::contacts::{self, AddressEntry};
use stentor_admin::operations::user_list::{self, UserDetails};
use stentor_admin::operations::{
    administrators, archives, ban, bulk, devices, files, invitations, memberships, nodes, password_reset,
    profiles, push, sessions, trace, user_export, users,
};
use stentor_admin::{Answer, Operation, Page as List};

use super::{ACCOUNTS, GROUPS, rooms};
use crate::export::export_url;
use crate::limits::PAGE_ROWS;
use crate::view::{Buttons, Cell, Facts, Link, Notice, Page, Search, Table, Tone, address};
use crate::visit::{Visit, parse_optional, parse_required};
use crate::words::{ago, duration, number, sentence};

/// An address that leads to its account's page.
pub(crate) fn link(jid: &str) -> Cell {
    Cell::link(jid, address(ACCOUNTS, &[("show", jid)]))
}

pub(super) async fn list(visit: &Visit) -> Answer<Page> {
    let (prefix, host) = (visit.parameter("q"), visit.parameter("domain"));
    visit.caller.expect_role(&user_list::List::ABOUT)?;
    let input = user_list::List {
        after: parse_optional("after", visit.parameter("after"))?,
        host: parse_optional("host", host)?,
        prefix: parse_optional("prefix", prefix)?,
        limit: Some(PAGE_ROWS as u16),
    };
    let List { entries, has_more, .. } = visit.call(&input).await?;
    let empty = match prefix {
        "" => "There are no accounts yet.".to_owned(),
        _ => format!("No address begins with “{prefix}”."),
    };
    let mut table =
        Table { is_result: true, ..Table::new("", &["Account", "State", "Sessions", "Last seen"], empty) };
    for user in &entries {
        let sessions = if user.is_sessions_unknown { "unknown".to_owned() } else { number(user.sessions) };
        let seen = user.seen_seconds.map_or("never".to_owned(), ago);
        table.add(
            vec![
                link(&user.jid),
                state(user.is_disabled, user.sessions > 0),
                Cell::text(sessions),
                Cell::text(seen),
            ],
            [],
        );
    }
    table.pages = visit.pages(entries.last().filter(|_| has_more).map(|last| last.jid.as_str()));
    let mut page = Page::new(
        ACCOUNTS,
        if host.is_empty() { "Accounts".to_owned() } else { format!("Accounts of {host}") },
    );
    page.set_actions([
        Some(Link::new("Export CSV", export_url(&user_list::List::ABOUT, &[("host", host)]))),
        visit.action("Import CSV", &bulk::Bulk::ABOUT, &[("host", host)]),
        visit.action("Create an account", &users::Add::ABOUT, &[("_domain", host)]),
        visit.action("Invite somebody", &invitations::Invite::ABOUT, &[("host", host)]).map(Link::main),
    ]);
    let mut domains = visit.domains().await;
    if domains.len() > 1 {
        domains.insert(0, String::new());
    }
    page.add(Search {
        text: prefix.to_owned(),
        domain: host.to_owned(),
        domains,
        hint: "Address begins with…",
    });
    page.add(table);
    Ok(page)
}

fn state(is_disabled: bool, is_online: bool) -> Cell {
    match (is_disabled, is_online) {
        (true, _) => Cell::badge("Disabled", Tone::Bad),
        (false, true) => Cell::badge("Online", Tone::Good),
        (false, false) => Cell::badge("Offline", Tone::Plain),
    }
}

pub(super) async fn one(visit: &Visit, jid: &str) -> Answer<Page> {
    visit.caller.expect_role(&user_list::Show::ABOUT)?;
    let account: Account = parse_required("jid", jid)?;
    let user = visit.call(&user_list::Show { jid: account.clone() }).await?;
    let jid = user.jid.as_str();
    let action = |label, about| visit.action(label, about, &[("jid", jid)]);
    let is_disabled = user.disabled.is_some();
    let mut page = Page::new(ACCOUNTS, jid);
    page.back = Some(Link::new("Accounts", ACCOUNTS));
    page.state = Some(state(is_disabled, !user.sessions.is_empty()));
    page.set_actions([
        action("Reset the password", &password_reset::Reset::ABOUT).filter(|_| !is_disabled).map(Link::main),
        if is_disabled {
            action("Enable", &users::Enable::ABOUT)
        } else {
            action("Disable", &users::Disable::ABOUT)
        },
        action("Ban", &ban::Ban::ABOUT),
        visit.action("Delete", &users::Remove::ABOUT, &[("jid", jid), ("_next", ACCOUNTS)]),
    ]);
    if let Some(disabled) = &user.disabled {
        let reason = disabled
            .reason
            .as_deref()
            .map(|reason| format!("Reason: {}", sentence(reason)))
            .unwrap_or_default();
        page.add(Notice {
            lead: format!("Disabled {}.", ago(disabled.age_seconds)),
            ..Notice::new(Tone::Bad, reason)
        });
    }
    // The person may lack the role for these, or the server the format level.
    let profile = visit.call(&profiles::Show { jid: account.clone() }).await.ok();
    let name = profile.and_then(|profile| profile.name);
    let roles = visit.call(&administrators::List { after: None }).await.ok();
    let role = roles.iter().flat_map(|list| &list.entries).find(|it| it.jid == jid);
    let contacts = number(user.contacts);
    let facts = [
        ("Name", Cell::text(name.clone().unwrap_or_default())),
        ("Role", Cell::text(role.map(|it| it.role.within(it.domain.as_deref())).unwrap_or_default())),
        (
            "Contacts",
            action("", &contacts::List::ABOUT)
                .map_or(Cell::text(&contacts), |list| Cell::link(&contacts, list.href)),
        ),
        ("Messages that wait", Cell::text(number(user.offline_messages))),
    ];
    page.add(Facts { title: String::new(), facts: facts.map(|(name, cell)| (name.to_owned(), cell)).into() });
    let export = Link::new("Export all data", export_url(&user_export::Export::ABOUT, &[("jid", jid)]));
    let data = [
        action("Contacts", &contacts::List::ABOUT),
        action("Blocked addresses", &contacts::Blocked::ABOUT),
        action("Files and space", &files::List::ABOUT),
        action("Nodes", &nodes::List::ABOUT),
        Some(export).filter(|_| visit.may(&user_export::Export::ABOUT)),
    ];
    page.add(Buttons { title: "Data", actions: data.into_iter().flatten().collect() });
    page.add(sessions(visit, &user));
    page.add(devices(visit, &account).await?);
    let group = |group: &str| Cell::link(group, address(GROUPS, &[("show", group)]));
    if let Ok(list) = visit.call(&memberships::Groups { jid: account.clone(), after: None }).await {
        let show_all = action("Show all", &memberships::Groups::ABOUT);
        page.add(membership_table("Groups", &list.entries, group, show_all));
    }
    if let Ok(list) = visit.call(&memberships::Rooms { jid: account, after: None }).await {
        let show_all = action("Show all", &memberships::Rooms::ABOUT);
        page.add(membership_table("Rooms", &list.entries, rooms::link, show_all));
    }
    let more = [
        visit.action(
            "Change the name",
            &profiles::Change::ABOUT,
            &[("jid", jid), ("name", &name.unwrap_or_default())],
        ),
        action("Set a password", &users::Passwd::ABOUT),
        action("Give a role", &administrators::Grant::ABOUT),
        action("Trace messages", &trace::Trace::ABOUT),
        action("Check push", &push::Check::ABOUT),
        action("Delete the archive", &archives::Delete::ABOUT),
    ];
    page.add(Buttons { title: "More", actions: more.into_iter().flatten().collect() });
    Ok(page)
}

/// The table of an account's first groups or rooms. It has the link `show_all` if there are more.
fn membership_table(
    title: &str,
    entries: &[AddressEntry],
    link: fn(&str) -> Cell,
    show_all: Option<Link>,
) -> Table {
    let mut table = Table::new(title, &[title], "The account is in none.");
    for entry in entries.iter().take(PAGE_ROWS) {
        table.add(vec![link(&entry.jid)], []);
    }
    if entries.len() > PAGE_ROWS {
        table.pages.extend(show_all);
    }
    table
}

fn sessions(visit: &Visit, user: &UserDetails) -> Table {
    let mut table = Table::new("Sessions", &["Resource", "From", "Online for"], "No client is connected.");
    for session in &user.sessions {
        let resource = session.jid.split_once('/').map_or("", |(_, resource)| resource);
        let peer = session.peer.as_deref().map_or(Cell::badge("Waits to resume", Tone::Warn), Cell::text);
        let end = visit.action("End", &sessions::Kick::ABOUT, &[("jid", &session.jid)]);
        table.add(vec![Cell::text(resource), peer, Cell::text(duration(session.age_seconds))], [end]);
    }
    table
}

async fn devices(visit: &Visit, account: &Account) -> Answer<Table> {
    let jid = account.as_str();
    let devices = visit.call(&devices::List { jid: account.clone() }).await?;
    let mut table =
        Table::new("Devices", &["Device", "Logs in by", "First seen", "Last login"], "No device is known.");
    for device in devices {
        let cells = vec![
            Cell::text(device.software.as_deref().unwrap_or("Unknown app"))
                .with_note(device.device.unwrap_or_default()),
            Cell::text(if device.has_token { "token" } else { "password" }),
            Cell::text(ago(device.age_seconds)),
            Cell::text(ago(device.seen_seconds)),
        ];
        table.add(
            cells,
            [device.id.and_then(|id| {
                visit.action("Revoke", &devices::Remove::ABOUT, &[("jid", jid), ("id", &id)])
            })],
        );
    }
    Ok(table)
}
