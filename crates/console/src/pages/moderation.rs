//! The reports of users.

use stentor_admin::inputs::exact_address;
use stentor_admin::operations::reports::{self, ReportEntry};
use stentor_admin::operations::{ban, ban_list, trace};
use stentor_admin::{CursorPage, Operation, OperationResult, PageCursor};

use super::{REPORTS, accounts};
use crate::humanize::capital;
use crate::limits::PAGE_ROWS;
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional};
use crate::view::{ConsolePage, PageLink, StatusTone, TableCard, TableCell};

pub(super) async fn reports(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    request.caller.require_role(&reports::List::METADATA)?;
    let input = reports::List {
        host: parse_optional("host", request.parameter("domain"))?,
        about: None,
        after: parse_optional("after", request.parameter("after"))?,
        limit: Some(PAGE_ROWS as u16),
    };
    let CursorPage { entries, position: PageCursor { next }, .. } = request.call(&input).await?;
    let mut table = TableCard::new("", &["Reported", "Reason", "By", "When"], "There are no open reports.");
    for ReportEntry { id, time: when, reporter, reported, resource, author, reason, comment, .. } in entries {
        let resource = resource.map(|nickname| match &author {
            Some(author) => format!("{nickname} ({author})"),
            None => nickname,
        });
        let actions = [
            request.action(
                "Trace",
                &trace::Trace::METADATA,
                &[("jid", &reporter), ("other", &exact_address(&reported))],
            ),
            request.action("Dismiss", &reports::Dismiss::METADATA, &[("id", &id)]),
            ban_action(request, author.as_deref().unwrap_or(&reported)),
        ];
        let reason = TableCell::badge(capital(&reason), StatusTone::Warn).with_note(comment);
        table.add(
            vec![
                TableCell::text(&reported).with_account(&reported).with_note(resource.unwrap_or_default()),
                reason,
                accounts::link(&reporter),
                TableCell::time(&when),
            ],
            actions,
        );
    }
    table.pages = request.paging_links(next.as_deref());
    let mut page = ConsolePage::new(REPORTS, "Reports");
    page.intro = "Addresses that users have blocked and reported, newest first.".to_owned();
    page.set_actions([
        request.action("Banned addresses", &ban_list::Banned::METADATA, &[]),
        request.action("Ban an address", &ban::Ban::METADATA, &[]),
    ]);
    page.add(with_people(request, table).await?);
    Ok(page)
}

/// The button that bans a reported account. A domain gets none: the form would read it as the name of a local account.
fn ban_action(request: &ConsoleRequest, reported: &str) -> Option<PageLink> {
    if !reported.contains('@') {
        return None;
    }
    request.action("Ban", &ban::Ban::METADATA, &[("jid", reported)])
}
