//! The deleted accounts that can still be restored.

use stentor_admin::operations::people::{user_trash, users};
use stentor_admin::{CursorPage, Operation, OperationResult, PageCursor};

use super::{ACCOUNTS, DELETED_ACCOUNTS, accounts};
use crate::limits::PAGE_ROWS;
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional};
use crate::selection::{CHOSEN_FIELD, SelectionBar, one_account};
use crate::view::{ConsolePage, PageLink, SearchForm, TableCard, TableCell, address};

/// The button that leads to the page. `None` if deletions cannot be undone, and no earlier one is waiting.
pub(super) async fn link(request: &ConsoleRequest, host: &str) -> OperationResult<Option<PageLink>> {
    if !request.may_call(&user_trash::ListDeletedUsers::METADATA) {
        return Ok(None);
    }
    let first = user_trash::ListDeletedUsers {
        search: None,
        host: parse_optional("host", host)?,
        limit: Some(1),
        after: None,
    };
    let is_useful = request.undo_delete_days() > 0 || !request.call(&first).await?.entries.is_empty();
    Ok(is_useful.then(|| PageLink::new("Deleted accounts", address(DELETED_ACCOUNTS, &[("domain", host)]))))
}

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    request.caller.require_role(&user_trash::ListDeletedUsers::METADATA)?;
    let text = request.parameter("q");
    let host = request.parameter("domain");
    let input = user_trash::ListDeletedUsers {
        search: parse_optional("search", text)?,
        host: parse_optional("host", host)?,
        limit: Some(PAGE_ROWS as u16),
        after: parse_optional("after", request.parameter("after"))?,
    };
    let CursorPage { entries, position: PageCursor { next }, .. } = request.call(&input).await?;
    let (empty, all_label) = match text {
        "" => ("No deleted account can be restored.".to_owned(), "Select all deleted accounts"),
        _ => (format!("No name or address contains “{text}”."), "Select all that match"),
    };
    let operations = [("Restore the selected", &user_trash::RestoreUsers::METADATA)];
    let mut table = TableCard {
        is_result: true,
        selection: SelectionBar::new(request, all_label.to_owned(), &operations),
        pages: request.paging_links(next.as_deref()),
        ..TableCard::new("", &["Account", "Deleted", "Restorable until"], empty)
    };
    for account in &entries {
        table.add(
            vec![
                accounts::link(&account.jid),
                TableCell::time(&account.time),
                TableCell::time(&account.expires),
            ],
            [
                request.action("Restore", &user_trash::RestoreUsers::METADATA, &one_account(&account.jid)),
                request.action(
                    "Erase now",
                    &users::RemoveUser::METADATA,
                    &[("jid", &account.jid), (CHOSEN_FIELD, "yes")],
                ),
            ],
        );
    }
    let mut page = ConsolePage::new(ACCOUNTS, "Deleted accounts");
    page.back = Some(PageLink::new("Accounts", ACCOUNTS));
    page.intro =
        "Nobody can log in to these accounts. Each is erased with its own chats and contacts when its time is over."
            .to_owned();
    page.add(SearchForm {
        text: text.to_owned(),
        domain: host.to_owned(),
        domains: Vec::new(),
        hint: "Name or address",
    });
    page.add(with_people(request, table).await?);
    Ok(page)
}
