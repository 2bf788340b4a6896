//! The dashboard: the server's active users, its recent warnings, and its settings.

use stentor_admin::operations::process::{self, LogWarning, SettingEntry};
use stentor_admin::operations::user_count::{self, AccountCounts};
use stentor_admin::operations::user_list;
use stentor_admin::{Operation, OperationResult};

use super::DASHBOARD;
use crate::humanize::{capital, number};
use crate::limits::{INLINE_COUNT_ACCOUNTS_MAX, WARNINGS_DISPLAYED_MAX};
use crate::request::ConsoleRequest;
use crate::view::{ButtonCard, ConsolePage, PageLink, PropertyCard, StatusTone, TableCard, TableCell};

pub(super) async fn page(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let settings = settings(request).await?;
    let warnings = warnings(request).await?;
    let mut page = ConsolePage::new(DASHBOARD, "At a glance");
    let input = user_list::List {
        host: None,
        prefix: None,
        limit: Some(INLINE_COUNT_ACCOUNTS_MAX as u16),
        after: None,
    };
    let first = request.call(&input).await?;
    if first.has_more {
        let count = request.action("Count the active ones", &user_count::Count::METADATA, &[("_run", "yes")]);
        page.add(ButtonCard { title: "People", actions: count.into_iter().collect() });
    } else {
        let AccountCounts { accounts, day, week, month, .. } =
            request.call(&user_count::Count { host: None }).await?;
        let properties = [
            ("Accounts", accounts),
            ("Active in a day", day),
            ("Active in a week", week),
            ("Active in a month", month),
        ];
        let properties = properties.map(|(name, count)| (name.to_owned(), TableCell::text(number(count))));
        page.add(PropertyCard { title: "People".to_owned(), facts: properties.into() });
    }
    page.add(warnings);
    page.add(settings);
    Ok(page)
}

async fn warnings(request: &ConsoleRequest) -> OperationResult<TableCard> {
    let list = request.call(&process::Warnings {}).await?;
    let mut table =
        TableCard::new("Recent warnings", &["What", "Kind", "When"], "There was none since the start.");
    for LogWarning { time, is_error, message, details } in list.entries.iter().take(WARNINGS_DISPLAYED_MAX) {
        let kind = if *is_error {
            TableCell::badge("Error", StatusTone::Bad)
        } else {
            TableCell::badge("Warning", StatusTone::Warn)
        };
        table
            .add(vec![TableCell::text(capital(message)).with_note(details), kind, TableCell::time(time)], []);
    }
    if list.entries.len() > WARNINGS_DISPLAYED_MAX {
        table.pages.extend(request.action("Show all", &process::Warnings::METADATA, &[]));
    }
    Ok(table)
}

async fn settings(request: &ConsoleRequest) -> OperationResult<TableCard> {
    let all = !request.parameter("all").is_empty();
    let list = request.call(&process::Settings { all }).await?;
    let mut table = TableCard::new("Settings in force", &["Setting", "Value"], "");
    for SettingEntry { name, value, is_waiting } in list.entries {
        let note = if is_waiting { "The file has another value, which waits for a restart." } else { "" };
        table.add(vec![TableCell::code(name), TableCell::text(value).with_note(note)], []);
    }
    table
        .pages
        .extend((!all).then(|| PageLink::new("Also show the defaults", request.url_with(&[("all", "yes")]))));
    Ok(table)
}
