//! The search for accounts, and its results, among which people select.

use askama::Template;
use stentor_admin::operations::people::group_list::GroupEntry;
use stentor_admin::operations::people::user_list::{self, UserEntry};
use stentor_admin::operations::people::user_selection::{self, AccountSelection};
use stentor_admin::operations::people::{
    enabling, group_moves, groups, restrictions, user_batches, user_trash,
};
use stentor_admin::{Operation, OperationResult, ResultPage};

use super::accounts::{link, state};
use super::joining::invited_table;
use crate::humanize::{ago, number};
use crate::inputs::first_group_entries;
use crate::limits::PAGE_ROWS;
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional};
use crate::selection::{DISABLED_STATE, SelectionBar};
use crate::view::{ConsolePage, TableCard, TableCell};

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
    /// Whether the list is limited to the disabled accounts. `None` if the person cannot do that.
    is_only_disabled: Option<bool>,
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
    let is_only_disabled = request.parameter("state") == DISABLED_STATE;
    let table = if is_only_disabled {
        disabled_accounts(request, text, host, group).await?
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
        is_only_disabled: request
            .is_available(&user_selection::SelectUsers::METADATA)
            .then_some(is_only_disabled),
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

/// A page of the disabled accounts that match the search.
async fn disabled_accounts(
    request: &ConsoleRequest,
    text: &str,
    host: &str,
    group: &str,
) -> OperationResult<TableCard> {
    let input = user_selection::SelectUsers {
        search: parse_optional("search", text)?,
        group: parse_optional("group", group)?,
        host: parse_optional("host", host)?,
        disabled: true,
        among: Vec::new(),
    };
    let AccountSelection { accounts, disabled } = request.call(&input).await?;
    let mut table = TableCard {
        is_result: true,
        selection: selection_bar(request, "Select all that match"),
        ..TableCard::new("", &["Account", "State"], "No disabled account matches.")
    };
    let (shown, pages) = request.page_of(&accounts, String::as_str);
    for jid in shown {
        table.add(vec![link(jid), state(disabled.get(jid), false)], []);
    }
    table.pages = pages;
    with_people(request, table).await
}

fn cells(user: &UserEntry) -> Vec<TableCell> {
    let sessions = if user.is_sessions_unknown { "unknown".to_owned() } else { number(user.sessions) };
    let seen = user.seen_seconds.map_or("never".to_owned(), ago);
    vec![
        link(&user.jid),
        state(user.disabled.as_ref(), user.sessions > 0),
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
        ("Delete", delete),
    ];
    SelectionBar::new(request, all_label.to_owned(), &operations)
}
