//! The list of groups, and one group with its members.

use stentor_admin::operations::messages::announce;
use stentor_admin::operations::people::group_list::{self, GroupDetails, GroupEntry, GroupMember};
use stentor_admin::operations::people::{group_batches, groups, invitations};
use stentor_admin::{Operation, OperationResult, ResultPage};

use super::joining::invited_table;
use super::{GROUPS, ROOMS, accounts};
use crate::group_forms::{self, GroupTask, TASK_FIELD};
use crate::humanize::{capital, count, number, sentence};
use crate::inputs::first_groups_with_invited;
use crate::limits::PAGE_ROWS;
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional};
use crate::view::{
    ButtonCard, ConsolePage, NoticeBox, PageLink, PropertyCard, SearchForm, StatusTone, TableCard, TableCell,
    address,
};

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let text = request.parameter("q");
    let domains = request.domains().await;
    let host = request.selected_domain(&domains);
    request.caller.require_role(&group_list::ListGroups::METADATA)?;
    let table = results(request, text, host).await?;
    let mut page = ConsolePage::new(GROUPS, "Groups");
    page.intro = "The members of a group are on each other's contact lists.".to_owned();
    page.set_actions([
        request.action("Change several groups", &group_batches::ChangeGroups::METADATA, &[("_domain", host)]),
        request
            .action("Create a group", &groups::CreateGroup::METADATA, &[("host", host)])
            .map(PageLink::main),
    ]);
    page.add(SearchForm {
        text: text.to_owned(),
        domain: host.to_owned(),
        domains: domains.clone(),
        hint: "Search by name",
    });
    page.add(table);
    Ok(page)
}

/// The groups that match the search text, or a page of all.
async fn results(request: &ConsoleRequest, text: &str, host: &str) -> OperationResult<TableCard> {
    let mut table =
        TableCard { is_result: true, ..TableCard::new("", &["Group", "Members", "Room", "Managed by"], "") };
    let entries = if text.is_empty() {
        table.empty = "There are no groups here.".to_owned();
        let (entries, pages) = page_of_all(request, host).await?;
        table.pages = pages;
        entries
    } else {
        let input = group_list::SearchGroups {
            text: text.to_owned(),
            host: parse_optional("host", host)?,
            invited: true,
        };
        let matches = request.call(&input).await?;
        table.empty = format!("No group's name contains “{text}”.");
        if matches.has_more {
            table.remark = "More groups match. Type more of the name.".to_owned();
        }
        matches.entries
    };
    for entry in &entries {
        let group =
            TableCell::link(&entry.name, address(GROUPS, &[("show", &entry.group)])).with_note(&entry.group);
        table.add(vec![group, size(entry), room(entry), TableCell::text(capital(entry.source()))], []);
    }
    Ok(table)
}

/// A page of a domain's groups, and the links to the others. They are sorted by name, unless they are too many to read at once.
async fn page_of_all(
    request: &ConsoleRequest,
    host: &str,
) -> OperationResult<(Vec<GroupEntry>, Vec<PageLink>)> {
    let (all, has_more) = first_groups_with_invited(request, host).await?;
    if !has_more {
        let (shown, pages) = request.page_of(&all, |entry| &entry.group);
        return Ok((shown.to_vec(), pages));
    }
    let input = group_list::ListGroups {
        invited: true,
        after: parse_optional("after", request.parameter("after"))?,
        host: parse_optional("host", host)?,
        prefix: None,
        limit: Some(PAGE_ROWS as u16),
    };
    let ResultPage { entries, has_more, .. } = request.call(&input).await?;
    let last = if has_more { entries.last() } else { None };
    let pages = request.paging_links(last.map(|last| last.group.as_str()));
    Ok((entries, pages))
}

fn size(entry: &GroupEntry) -> TableCell {
    let mut notes = Vec::from_iter(entry.invited_remark());
    if entry.has_everybody {
        notes.push("everybody".to_owned());
    }
    if entry.is_restricted {
        notes.push("restricted".to_owned());
    }
    TableCell::text(number(entry.size as u64)).with_note(notes.join(", "))
}

fn room(entry: &GroupEntry) -> TableCell {
    entry
        .room
        .as_ref()
        .map_or_else(|| TableCell::text(""), |room| TableCell::link(room, address(ROOMS, &[("show", room)])))
}

pub(super) async fn detail_page(request: &ConsoleRequest, group: &str) -> OperationResult<ConsolePage> {
    request.caller.require_role(&group_list::ShowGroup::METADATA)?;
    let group = group.parse().map_err(|_| group_forms::no_such_group(group))?;
    let input = group_list::ShowGroup { group, invited: true };
    let GroupDetails { entry, members, invited, pending, warnings } = request.call(&input).await?;
    let host = input.group.domain();
    let list = address(GROUPS, &[("domain", host)]);
    let mut page = ConsolePage::new(GROUPS, &entry.name);
    page.back = Some(PageLink::new("Groups", &list));
    page.intro.clone_from(&entry.group);
    page.actions = main_actions(request, &entry, host);
    for warning in &warnings {
        page.add(NoticeBox::new(StatusTone::Warn, sentence(warning)));
    }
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
    let restriction = if entry.is_restricted { "Yes: the members reach only their own groups" } else { "No" };
    let further = if entry.has_everybody {
        "Everybody, also new accounts".to_owned()
    } else {
        entry.invited_remark().unwrap_or_default()
    };
    let properties = [
        ("Members", TableCell::text(number(entry.size as u64)).with_note(further)),
        ("Room", room(&entry)),
        ("Restricted", TableCell::text(restriction)),
        ("Managed by", TableCell::text(capital(entry.source()))),
    ];
    page.add(PropertyCard {
        title: String::new(),
        facts: properties.map(|(name, cell)| (name.to_owned(), cell)).into(),
    });
    page.add(ButtonCard { title: "Change the group", actions: changes(request, &entry, &list) });
    if !members.is_empty() || invited.is_empty() {
        page.add(with_people(request, member_table(request, &entry, &members)).await?);
    }
    if !invited.is_empty() {
        page.add(invited_table(request, &invited));
    }
    let unnamed = entry.invited_count.unwrap_or(0).saturating_sub(invited.len());
    if unnamed > 0 {
        let text = format!(
            "“Invitations” lists {} to this group without a username.",
            count(unnamed as u64, "invitation")
        );
        page.add(NoticeBox::new(StatusTone::Plain, text));
    }
    Ok(page)
}

fn main_actions(request: &ConsoleRequest, entry: &GroupEntry, host: &str) -> Vec<PageLink> {
    let group = [("group", entry.group.as_str())];
    let mut actions = Vec::new();
    if entry.has_chosen_members() && request.may_call(&groups::AddGroupMembers::METADATA) {
        actions.extend(
            request.action("Add members", &groups::AddGroupMembers::METADATA, &group).map(PageLink::main),
        );
        let values = [("host", host), ("groups", entry.group.as_str())];
        actions.extend(request.action("Invite", &invitations::InvitePerson::METADATA, &values));
    }
    actions.extend(request.action("Announce", &announce::SendAnnouncement::METADATA, &group));
    actions
}

/// The buttons for the changes that make sense now. `list` is the page to show after a deletion.
fn changes(request: &ConsoleRequest, entry: &GroupEntry, list: &str) -> Vec<PageLink> {
    let group = entry.group.as_str();
    let button = |task: &GroupTask| {
        request.action(task.title, &groups::ChangeGroup::METADATA, &[("group", group), (TASK_FIELD, task.id)])
    };
    let restriction = if entry.is_restricted { group_forms::LIFT_RESTRICTION } else { group_forms::RESTRICT };
    let deletion =
        request.action("Delete", &groups::DeleteGroup::METADATA, &[("group", group), ("_next", list)]);
    if entry.is_dormant {
        return button(&restriction).into_iter().chain(deletion).collect();
    }
    if entry.is_directory {
        return button(&restriction).into_iter().collect();
    }
    let room = if entry.room.is_some() { group_forms::DETACH_ROOM } else { group_forms::ADD_ROOM };
    let everybody = if entry.has_everybody { group_forms::STOP_ADDING } else { group_forms::ADD_EVERYBODY };
    let tasks = [group_forms::RENAME, room, restriction, everybody];
    tasks.iter().filter_map(button).chain(deletion).collect()
}

fn member_table(request: &ConsoleRequest, entry: &GroupEntry, members: &[GroupMember]) -> TableCard {
    let mut table =
        TableCard::new("Members", &["Account", "State", "Display name"], "The group has no members.");
    let (shown, pages) = request.page_of(members, |member| &member.jid);
    table.pages = pages;
    for member in shown {
        let mut account = accounts::link(&member.jid);
        if member.missing > 0 {
            account = account.with_note(format!(
                "The contact list is full. Group members missing from it: {}.",
                member.missing
            ));
        }
        let state = match &member.disabled {
            Some(disabled) => accounts::disabled_cell(disabled),
            None => TableCell::badge("Enabled", StatusTone::Plain),
        };
        let values = [("group", entry.group.as_str()), ("members", member.jid.as_str())];
        let remove = if entry.has_chosen_members() {
            request.action("Remove", &groups::RemoveGroupMembers::METADATA, &values)
        } else {
            None
        };
        table.add(vec![account, state, TableCell::text(member.name.clone().unwrap_or_default())], [remove]);
    }
    table
}
