//! The lower part of the first page: the server's active users, and its recent warnings.

use stentor_admin::operations::people::user_count::{self, AccountCounts};
use stentor_admin::operations::people::user_list;
use stentor_admin::operations::server::process::{self, LogWarning};
use stentor_admin::{Operation, OperationResult};

use crate::humanize::{capital, number};
use crate::limits::{INLINE_COUNT_ACCOUNTS_MAX, WARNINGS_DISPLAYED_MAX};
use crate::request::ConsoleRequest;
use crate::view::{ButtonCard, ConsolePage, PropertyCard, StatusTone, TableCard, TableCell};

/// Adds the card with the active accounts, if the person's role allows it.
pub(super) async fn add_people(page: &mut ConsolePage, request: &ConsoleRequest) -> OperationResult<()> {
    if !request.is_available(&user_count::CountUsers::METADATA) {
        return Ok(());
    }
    let input = user_list::ListUsers {
        limit: Some(INLINE_COUNT_ACCOUNTS_MAX as u16),
        ..user_list::ListUsers::default()
    };
    let first = request.call(&input).await?;
    if first.has_more {
        let count =
            request.action("Count active accounts", &user_count::CountUsers::METADATA, &[("_run", "yes")]);
        page.add(ButtonCard { title: "People", actions: count.into_iter().collect() });
    } else {
        let AccountCounts { accounts, day, week, month, .. } =
            request.call(&user_count::CountUsers { host: None }).await?;
        let properties = [
            ("Accounts", accounts),
            ("Active in a day", day),
            ("Active in a week", week),
            ("Active in a month", month),
        ];
        let properties = properties.map(|(name, count)| (name.to_owned(), TableCell::text(number(count))));
        page.add(PropertyCard { title: "People".to_owned(), facts: properties.into() });
    }
    Ok(())
}

/// The card with the log's recent warnings. `None` if the person's role does not allow it.
pub(super) async fn warnings(request: &ConsoleRequest) -> OperationResult<Option<TableCard>> {
    if !request.is_available(&process::ListWarnings::METADATA) {
        return Ok(None);
    }
    let list = request.call(&process::ListWarnings {}).await?;
    let mut table =
        TableCard::new("Recent warnings", &["What", "Kind", "When"], "No warnings since the server started.");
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
        table.pages.extend(request.action("Show all", &process::ListWarnings::METADATA, &[]));
    }
    Ok(Some(table))
}
