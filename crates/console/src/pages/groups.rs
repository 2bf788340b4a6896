//! The list of groups, and one group with its members.

use stentor_admin::operations::group_list::{self, GroupDetails, GroupEntry};
use stentor_admin::operations::{groups, invitations};
use stentor_admin::{Operation, OperationResult, ResultPage};

use super::{GROUPS, ROOMS, accounts};
use crate::humanize::{capital, number};
use crate::limits::PAGE_ROWS;
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional, parse_required};
use crate::view::{
    ConsolePage, NoticeBox, PageLink, PropertyCard, SearchForm, StatusTone, TableCard, TableCell, address,
};

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let prefix = request.parameter("q");
    let domains = request.domains().await;
    let host = request.selected_domain(&domains);
    request.caller.require_role(&group_list::List::METADATA)?;
    let input = group_list::List {
        after: parse_optional("after", request.parameter("after"))?,
        host: parse_optional("host", host)?,
        prefix: parse_optional("prefix", prefix)?,
        limit: Some(PAGE_ROWS as u16),
    };
    let ResultPage { entries, has_more, .. } = request.call(&input).await?;
    let empty = match prefix {
        "" => "There are no groups here.".to_owned(),
        _ => format!("No id begins with “{prefix}”."),
    };
    let mut table = TableCard {
        is_result: true,
        ..TableCard::new("", &["Group", "Members", "Room", "Managed by"], empty)
    };
    for entry in &entries {
        let group =
            TableCell::link(&entry.name, address(GROUPS, &[("show", &entry.group)])).with_note(&entry.group);
        let size = TableCell::text(number(entry.size as u64));
        table.add(vec![group, size, room(entry), TableCell::text(capital(entry.source()))], []);
    }
    let last = if has_more { entries.last() } else { None };
    table.pages = request.paging_links(last.map(|last| last.group.as_str()));
    let mut page = ConsolePage::new(GROUPS, "Groups");
    page.intro = "The members of a group are on each other's contact lists.".to_owned();
    page.set_actions([request
        .action("Create a group", &groups::CreateGroup::METADATA, &[("_domain", host)])
        .map(PageLink::main)]);
    page.add(SearchForm {
        text: prefix.to_owned(),
        domain: host.to_owned(),
        domains: domains.clone(),
        hint: "Id begins with…",
    });
    page.add(table);
    Ok(page)
}

fn room(entry: &GroupEntry) -> TableCell {
    entry
        .room
        .as_ref()
        .map_or_else(|| TableCell::text(""), |room| TableCell::link(room, address(ROOMS, &[("show", room)])))
}

pub(super) async fn detail_page(request: &ConsoleRequest, group: &str) -> OperationResult<ConsolePage> {
    request.caller.require_role(&group_list::Show::METADATA)?;
    let input = group_list::Show { group: parse_required("group", group)? };
    let GroupDetails { entry, members, pending } = request.call(&input).await?;
    let group = entry.group.as_str();
    let host = group.rsplit('@').next().unwrap_or_default();
    let list = address(GROUPS, &[("domain", host)]);
    let action = |label, metadata, values: &[(&str, &str)]| {
        if entry.is_directory {
            return None;
        }
        request.action(label, metadata, &[&[("group", group)], values].concat())
    };
    let mut page = ConsolePage::new(GROUPS, &entry.name);
    page.back = Some(PageLink::new("Groups", &list));
    page.intro = group.to_owned();
    page.set_actions([
        action("Add members", &groups::Add::METADATA, &[]).map(PageLink::main),
        if entry.is_directory || !request.may_call(&groups::Add::METADATA) {
            None
        } else {
            request.action("Invite", &invitations::Invite::METADATA, &[("host", host), ("groups", group)])
        },
        action("Change", &groups::Change::METADATA, &[]),
        action("Delete", &groups::Delete::METADATA, &[("_next", &list)]),
    ]);
    if !entry.has_contacts {
        page.add(NoticeBox::new(
            StatusTone::Warn,
            "This group is too large to put its members on each other's contact lists.",
        ));
    }
    if pending > 0 {
        page.add(NoticeBox::new(
            StatusTone::Plain,
            "The last change is still being applied to the accounts.",
        ));
    }
    let properties = [
        ("Members", TableCell::text(number(entry.size as u64))),
        ("Room", room(&entry)),
        ("Managed by", TableCell::text(capital(entry.source()))),
    ];
    page.add(PropertyCard {
        title: String::new(),
        facts: properties.map(|(name, cell)| (name.to_owned(), cell)).into(),
    });

    let mut table = TableCard::new("Members", &["Account", "Display name"], "The group has no members.");
    let after = request.parameter("after");
    let first = members.iter().position(|member| member.jid == after).map_or(0, |at| at + 1);
    let shown: Vec<_> = members.iter().skip(first).take(PAGE_ROWS).collect();
    for member in &shown {
        let mut account = accounts::link(&member.jid);
        if member.missing > 0 {
            account = account.with_note(format!(
                "The contact list is full. Group members missing from it: {}.",
                member.missing
            ));
        }
        let remove = action("Remove", &groups::Remove::METADATA, &[("members", &member.jid)]);
        table.add(vec![account, TableCell::text(member.name.clone().unwrap_or_default())], [remove]);
    }
    let has_more = first + shown.len() < members.len();
    let last = if has_more { shown.last() } else { None };
    table.pages = request.paging_links(last.map(|last| last.jid.as_str()));
    page.add(with_people(request, table).await?);
    Ok(page)
}
