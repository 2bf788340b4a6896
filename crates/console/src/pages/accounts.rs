//! The list of accounts, and one account with its sessions, devices, groups and rooms.

use serde_json::json;
use stentor_admin::operations::administrators::AdministratorEntry;
use stentor_admin::operations::contacts::AddressEntry;
use stentor_admin::operations::devices::DeviceEntry;
use stentor_admin::operations::profiles::Profile;
use stentor_admin::operations::user_list::{UserDetails, UserEntry};
use stentor_admin::{Answer, Page as List};

use super::{ACCOUNTS, GROUPS, rooms};
use crate::limits::PAGE_ROWS;
use crate::view::{Buttons, Cell, Facts, Link, Notice, Page, Search, Table, Tone, address};
use crate::visit::Visit;
use crate::words::{ago, duration, number, sentence};

/// An address that leads to its account's page.
pub(crate) fn link(jid: &str) -> Cell {
    Cell::link(jid, address(ACCOUNTS, &[("show", jid)]))
}

pub(super) async fn list(visit: &Visit) -> Answer<Page> {
    let (prefix, host) = (visit.parameter("q"), visit.parameter("domain"));
    let input =
        json!({ "prefix": prefix, "host": host, "after": visit.parameter("after"), "limit": PAGE_ROWS });
    let List { entries, has_more, .. }: List<UserEntry> = visit.ask("user.list", input).await?;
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
        Some(Link::new("Export CSV", address("/console/export/user.list", &[("host", host)]))),
        visit.action("Import CSV", "user.bulk", &[("host", host)]),
        visit.action("Create an account", "user.add", &[("_domain", host)]),
        visit.action("Invite somebody", "invite", &[("host", host)]).map(Link::main),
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
    let user: UserDetails = visit.ask("user.show", json!({ "jid": jid })).await?;
    let jid = user.jid.as_str();
    let action = |label, name| visit.action(label, name, &[("jid", jid)]);
    let is_disabled = user.disabled.is_some();
    let mut page = Page::new(ACCOUNTS, jid);
    page.back = Some(Link::new("Accounts", ACCOUNTS));
    page.state = Some(state(is_disabled, !user.sessions.is_empty()));
    page.set_actions([
        action("Reset the password", "user.reset").filter(|_| !is_disabled).map(Link::main),
        if is_disabled { action("Enable", "user.enable") } else { action("Disable", "user.disable") },
        action("Ban", "user.ban"),
        visit.action("Delete", "user.remove", &[("jid", jid), ("_next", ACCOUNTS)]),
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
    let name = visit.ask::<Profile>("profile.show", json!({ "jid": jid })).await.ok().and_then(|it| it.name);
    let roles = visit.ask::<List<AdministratorEntry>>("admin.list", json!({})).await.ok();
    let role = roles.iter().flat_map(|list| &list.entries).find(|it| it.jid == jid);
    let contacts = number(user.contacts);
    let facts = [
        ("Name", Cell::text(name.clone().unwrap_or_default())),
        ("Role", Cell::text(role.map(|it| it.role.within(it.domain.as_deref())).unwrap_or_default())),
        (
            "Contacts",
            action("", "contact.list").map_or(Cell::text(&contacts), |list| Cell::link(&contacts, list.href)),
        ),
        ("Messages that wait", Cell::text(number(user.offline_messages))),
    ];
    page.add(Facts { title: String::new(), facts: facts.map(|(name, cell)| (name.to_owned(), cell)).into() });
    let export = Link::new("Export all data", address("/console/export/user.export", &[("jid", jid)]));
    let data = [
        action("Contacts", "contact.list"),
        action("Blocked addresses", "block.list"),
        action("Files and space", "file.list"),
        action("Nodes", "node.list"),
        Some(export).filter(|_| visit.may("user.export")),
    ];
    page.add(Buttons { title: "Data", actions: data.into_iter().flatten().collect() });
    page.add(sessions(visit, &user));
    page.add(devices(visit, jid).await?);
    let group = |group: &str| Cell::link(group, address(GROUPS, &[("show", group)]));
    for (title, name, link) in
        [("Groups", "user.groups", &group as &dyn Fn(&str) -> Cell), ("Rooms", "user.rooms", &rooms::link)]
    {
        let Ok(list) = visit.ask::<List<AddressEntry>>(name, json!({ "jid": jid })).await else { continue };
        let mut table = Table::new(title, &[title], "The account is in none.");
        list.entries.iter().take(PAGE_ROWS).for_each(|it| table.add(vec![link(&it.jid)], []));
        table.pages.extend(action("Show all", name).filter(|_| list.entries.len() > PAGE_ROWS));
        page.add(table);
    }
    let more = [
        visit.action(
            "Change the name",
            "profile.change",
            &[("jid", jid), ("name", &name.unwrap_or_default())],
        ),
        action("Set a password", "user.passwd"),
        action("Give a role", "admin.grant"),
        action("Trace messages", "trace"),
        action("Check push", "check.push"),
        action("Delete the archive", "archive.delete"),
    ];
    page.add(Buttons { title: "More", actions: more.into_iter().flatten().collect() });
    Ok(page)
}

fn sessions(visit: &Visit, user: &UserDetails) -> Table {
    let mut table = Table::new("Sessions", &["Resource", "From", "Online for"], "No client is connected.");
    for session in &user.sessions {
        let resource = session.jid.split_once('/').map_or("", |(_, resource)| resource);
        let peer = session.peer.as_deref().map_or(Cell::badge("Waits to resume", Tone::Warn), Cell::text);
        let end = visit.action("End", "session.kick", &[("jid", &session.jid)]);
        table.add(vec![Cell::text(resource), peer, Cell::text(duration(session.age_seconds))], [end]);
    }
    table
}

async fn devices(visit: &Visit, jid: &str) -> Answer<Table> {
    let devices: Vec<DeviceEntry> = visit.ask("client.list", json!({ "jid": jid })).await?;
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
            [device.id.and_then(|id| visit.action("Revoke", "client.remove", &[("jid", jid), ("id", &id)]))],
        );
    }
    Ok(table)
}
