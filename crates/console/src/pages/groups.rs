//! The list of groups, and one group with its members.

use stentor_admin::operations::group_list::{self, GroupDetails, GroupEntry};
use stentor_admin::operations::{groups, invitations};
use stentor_admin::{Answer, Operation, Page as List};

use super::{ACCOUNTS, GROUPS, ROOMS};
use crate::limits::PAGE_ROWS;
use crate::view::{Cell, Facts, Link, Notice, Page, Search, Table, Tone, address};
use crate::visit::{Visit, parse_optional, parse_required};
use crate::words::{capital, number};

pub(super) async fn list(visit: &Visit) -> Answer<Page> {
    let (prefix, domains) = (visit.parameter("q"), visit.domains().await);
    let host = visit.chosen(&domains);
    visit.caller.expect_role(&group_list::List::ABOUT)?;
    let input = group_list::List {
        after: parse_optional("after", visit.parameter("after"))?,
        host: parse_optional("host", host)?,
        prefix: parse_optional("prefix", prefix)?,
        limit: Some(PAGE_ROWS as u16),
    };
    let List { entries, has_more, .. } = visit.call(&input).await?;
    let empty = match prefix {
        "" => "There are no groups here.".to_owned(),
        _ => format!("No id begins with “{prefix}”."),
    };
    let mut table =
        Table { is_result: true, ..Table::new("", &["Group", "Members", "Room", "Kept by"], empty) };
    for entry in &entries {
        let group =
            Cell::link(&entry.name, address(GROUPS, &[("show", &entry.group)])).with_note(&entry.group);
        let size = Cell::text(number(entry.size as u64));
        table.add(vec![group, size, room(entry), Cell::text(capital(entry.source()))], []);
    }
    table.pages = visit.pages(entries.last().filter(|_| has_more).map(|last| last.group.as_str()));
    let mut page = Page::new(GROUPS, "Groups");
    page.intro = "The members of a group are on each other's contact lists.".to_owned();
    page.set_actions([visit
        .action("Create a group", &groups::Create::ABOUT, &[("_domain", host)])
        .map(Link::main)]);
    page.add(Search {
        text: prefix.to_owned(),
        domain: host.to_owned(),
        domains: domains.clone(),
        hint: "Id begins with…",
    });
    page.add(table);
    Ok(page)
}

fn room(entry: &GroupEntry) -> Cell {
    entry
        .room
        .as_ref()
        .map_or_else(|| Cell::text(""), |room| Cell::link(room, address(ROOMS, &[("show", room)])))
}

pub(super) async fn one(visit: &Visit, group: &str) -> Answer<Page> {
    visit.caller.expect_role(&group_list::Show::ABOUT)?;
    let input = group_list::Show { group: parse_required("group", group)? };
    let GroupDetails { entry, members, pending } = visit.call(&input).await?;
    let group = entry.group.as_str();
    let host = group.rsplit('@').next().unwrap_or_default();
    let list = address(GROUPS, &[("domain", host)]);
    let action = |label, about, values: &[(&str, &str)]| {
        visit.action(label, about, &[&[("group", group)], values].concat()).filter(|_| !entry.is_directory)
    };
    let mut page = Page::new(GROUPS, &entry.name);
    page.back = Some(Link::new("Groups", &list));
    page.intro = group.to_owned();
    page.set_actions([
        action("Add members", &groups::Add::ABOUT, &[]).map(Link::main),
        visit
            .action("Invite", &invitations::Invite::ABOUT, &[("host", host), ("groups", group)])
            .filter(|_| !entry.is_directory),
        action("Change", &groups::Change::ABOUT, &[("name", &entry.name)]),
        action("Delete", &groups::Delete::ABOUT, &[("_next", &list)]),
    ]);
    if !entry.has_contacts {
        page.add(Notice::new(
            Tone::Warn,
            "This group is too large to put its members on each other's contact lists.",
        ));
    }
    if pending > 0 {
        page.add(Notice::new(Tone::Plain, "The last change is still on its way to the accounts."));
    }
    let facts = [
        ("Members", Cell::text(number(entry.size as u64))),
        ("Room", room(&entry)),
        ("Kept by", Cell::text(capital(entry.source()))),
    ];
    page.add(Facts { title: String::new(), facts: facts.map(|(name, cell)| (name.to_owned(), cell)).into() });

    let mut table = Table::new("Members", &["Account", "Shown as"], "The group has no members.");
    let after = visit.parameter("after");
    let first = members.iter().position(|member| member.jid == after).map_or(0, |at| at + 1);
    let shown: Vec<_> = members.iter().skip(first).take(PAGE_ROWS).collect();
    for member in &shown {
        let mut account = Cell::link(&member.jid, address(ACCOUNTS, &[("show", &member.jid)]));
        if member.missing > 0 {
            account =
                account.with_note(format!("The contact list is full, and lacks {} members.", member.missing));
        }
        let remove = action("Remove", &groups::Remove::ABOUT, &[("members", &member.jid)]);
        table.add(vec![account, Cell::text(member.name.clone().unwrap_or_default())], [remove]);
    }
    let has_more = first + shown.len() < members.len();
    table.pages = visit.pages(shown.last().filter(|_| has_more).map(|last| last.jid.as_str()));
    page.add(table);
    Ok(page)
}
