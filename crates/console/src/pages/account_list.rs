//! The search for accounts, and its results, among which people select.

use std::cmp::Reverse;

use askama::Template;
use stentor_admin::inputs::TimeInput;
use stentor_admin::operations::people::group_list::GroupEntry;
use stentor_admin::operations::people::user_list::{self, UserEntry};
use stentor_admin::operations::people::user_selection::{self, AccountSelection};
use stentor_admin::operations::people::{
    ban, enabling, group_moves, groups, restrictions, user_batches, user_trash,
};
use stentor_admin::{Operation, OperationResult, ResultPage};

use super::accounts::{disabled_cell, link, state};
use super::joining::invited_table;
use crate::humanize::{ago, capital, number};
use crate::inputs::first_group_entries;
use crate::limits::PAGE_ROWS;
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional};
use crate::selection::{DISABLED_STATE, SelectionBar};
use crate::view::{ConsolePage, StatusTone, TableCard, TableCell};

/// The search field, with a menu of groups.
#[derive(Template)]
#[template(path = "account_search.html")]
struct AccountSearchForm {
    text: String,
    /// The domain to which the list is limited, or nothing.
    domain: String,
    /// The domains to choose from. An empty one stands for all.
    domains: Vec<String>,
    hint: &'static str,
    /// The address of the group to which the list is limited, or nothing.
    group: String,
    groups: Vec<GroupEntry>,
    has_more_groups: bool,
    /// `None` if the person cannot use them.
    filters: Option<AccountFilters>,
}

/// The limits of the list that need `user.select`.
struct AccountFilters {
    is_only_disabled: bool,
    /// The beginning of the period in which the accounts were created, as it was typed.
    since: String,
    /// The end of that period.
    before: String,
}

impl AccountFilters {
    fn has_period(&self) -> bool {
        !self.since.is_empty() || !self.before.is_empty()
    }
}

impl AccountSearchForm {
    /// True if the chosen group is not among those of the menu.
    fn has_unlisted_group(&self) -> bool {
        !self.group.is_empty() && self.groups.iter().all(|entry| entry.group != self.group)
    }
}

/// Adds the search and its results to the page.
pub(super) async fn add(page: &mut ConsolePage, request: &ConsoleRequest) -> OperationResult<()> {
    let text = request.parameter("q");
    let host = request.parameter("domain");
    let group = request.parameter("group");
    let filters = AccountFilters {
        is_only_disabled: request.parameter("state") == DISABLED_STATE,
        since: request.parameter("since").to_owned(),
        before: request.parameter("before").to_owned(),
    };
    let table = if filters.is_only_disabled || filters.has_period() {
        filtered_accounts(request, &filters, text, host, group).await?
    } else {
        results(request, text, host, group).await?
    };
    let mut domains = request.domains().await;
    // Otherwise only the beginning of an address is found.
    let can_search_names = request.is_available(&user_list::SearchUsers::METADATA);
    let (groups, has_more_groups) = if can_search_names {
        first_group_entries(request, request.selected_domain(&domains)).await?
    } else {
        (Vec::new(), false)
    };
    if domains.len() > 1 {
        domains.insert(0, String::new());
    }
    let hint = if can_search_names { "Name or address" } else { "Address begins with…" };
    page.add(AccountSearchForm {
        text: text.to_owned(),
        domain: host.to_owned(),
        domains,
        hint,
        group: group.to_owned(),
        groups,
        has_more_groups,
        filters: request.is_available(&user_selection::SelectUsers::METADATA).then_some(filters),
    });
    page.add(table);
    Ok(())
}

/// The accounts that match the search, or a page of all.
async fn results(
    request: &ConsoleRequest,
    text: &str,
    host: &str,
    group: &str,
) -> OperationResult<TableCard> {
    let host = parse_optional("host", host)?;
    let after = parse_optional("after", request.parameter("after"))?;
    let mut table = TableCard {
        is_result: true,
        selection: selection_bar(request, all_label(text, group)),
        ..TableCard::new("", &["Account", "State", "Sessions", "Last seen"], "")
    };
    let searches_names = !text.is_empty() && request.is_available(&user_list::SearchUsers::METADATA);
    let (entries, has_more) = if searches_names || !group.is_empty() {
        let group = parse_optional("group", group)?;
        let input = user_list::SearchUsers { text: text.to_owned(), host, group, after, invited: true };
        let matches = request.call(&input).await?;
        if !matches.invited.is_empty() {
            table.following = Some(Box::new(invited_table(request, &matches.invited)));
        }
        table.empty = match text {
            _ if !matches.invited.is_empty() => {
                "No account matches yet. These people are invited.".to_owned()
            }
            "" => "The group has no members.".to_owned(),
            _ => format!("No name or address contains “{text}”."),
        };
        if matches.is_indexing {
            table.remark =
                "Names are still being indexed, so people may be missing. Search again in a moment."
                    .to_owned();
        } else if matches.is_truncated && !matches.has_more {
            table.remark =
                "More people may match. Type more of the name, or select all that match.".to_owned();
        }
        (matches.entries, matches.has_more)
    } else {
        let input = user_list::ListUsers {
            after,
            host,
            prefix: parse_optional("prefix", text)?,
            limit: Some(PAGE_ROWS as u16),
            ..user_list::ListUsers::default()
        };
        let ResultPage { entries, has_more, .. } = request.call(&input).await?;
        table.empty = match text {
            "" => "There are no accounts yet.".to_owned(),
            _ => format!("No address begins with “{text}”."),
        };
        (entries, has_more)
    };
    let last = if has_more { entries.last() } else { None };
    table.pages = request.paging_links(last.map(|last| last.jid.as_str()));
    for user in &entries {
        table.add(cells(user), []);
    }
    with_people(request, table).await
}

/// A page of the accounts that match the search and the filters. With a period, the newest come first.
async fn filtered_accounts(
    request: &ConsoleRequest,
    filters: &AccountFilters,
    text: &str,
    host: &str,
    group: &str,
) -> OperationResult<TableCard> {
    let (columns, empty): (&[&str], _) = match filters.has_period() {
        true => (&["Account", "State", "Created"], "No account of this period matches."),
        false => (&["Account", "State"], "No disabled account matches."),
    };
    let mut table = TableCard { is_result: true, ..TableCard::new("", columns, empty) };
    // The page searches while the person types, so a time may be incomplete.
    let times = (parse_time(&filters.since), parse_time(&filters.before));
    let (created_since, created_before) = match times {
        (Ok(since), Ok(before)) => (since, before),
        (Err(advice), _) | (_, Err(advice)) => {
            table.empty = format!("{}.", capital(advice));
            return Ok(table);
        }
    };
    let input = user_selection::SelectUsers {
        search: parse_optional("search", text)?,
        group: parse_optional("group", group)?,
        host: parse_optional("host", host)?,
        disabled: filters.is_only_disabled,
        created_since,
        created_before,
        among: Vec::new(),
    };
    let AccountSelection { mut accounts, disabled, created } = request.call(&input).await?;
    accounts.sort_by_key(|jid| Reverse(created.get(jid)));
    let (shown, pages) = request.page_of(&accounts, String::as_str);
    for jid in shown {
        let state = disabled.get(jid).map_or(TableCell::badge("Enabled", StatusTone::Plain), disabled_cell);
        let mut cells = vec![link(jid), state];
        cells.extend(created.get(jid).map(|time| TableCell::second(time)));
        table.add(cells, []);
    }
    table.pages = pages;
    table.selection = selection_bar(request, "Select all that match");
    if filters.has_period() {
        table.remark =
            "Accounts whose time of creation is unknown, such as imported ones, are left out.".to_owned();
    }
    with_people(request, table).await
}

fn parse_time(text: &str) -> Result<Option<TimeInput>, &'static str> {
    if text.is_empty() { Ok(None) } else { text.parse().map(Some) }
}

fn cells(user: &UserEntry) -> Vec<TableCell> {
    let sessions = if user.is_sessions_unknown { "unknown".to_owned() } else { number(user.sessions) };
    let seen = user.seen_seconds.map_or("never".to_owned(), ago);
    vec![
        link(&user.jid),
        state(user.disabled.as_ref(), user.is_online, user.sessions > 0),
        TableCell::text(sessions),
        TableCell::text(seen),
    ]
}

fn all_label(text: &str, group: &str) -> &'static str {
    match (text, group) {
        ("", "") => "Select all accounts",
        ("", _) => "Select all members of the group",
        _ => "Select all that match",
    }
}

fn selection_bar(request: &ConsoleRequest, all_label: &str) -> Option<SelectionBar> {
    let delete = if request.undo_delete_days() > 0 {
        &user_trash::TrashUsers::METADATA
    } else {
        &user_batches::DeleteUsers::METADATA
    };
    let operations = [
        ("Add to a group", &groups::AddGroupMembers::METADATA),
        ("Move to another group", &group_moves::MoveGroupMembers::METADATA),
        ("Lift the restriction", &restrictions::UnrestrictUsers::METADATA),
        ("Disable", &user_batches::DisableUsers::METADATA),
        ("Enable", &enabling::EnableUsers::METADATA),
        ("Ban", &ban::BanAddresses::METADATA),
        ("Delete", delete),
    ];
    SelectionBar::new(request, all_label.to_owned(), &operations)
}
