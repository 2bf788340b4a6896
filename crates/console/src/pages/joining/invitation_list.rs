//! The list of open invitations.

use stentor_admin::operations::invitation_list::{self, InvitationEntry};
use stentor_admin::operations::{invitations, welcome};
use stentor_admin::{CursorPage, Operation, OperationResult, PageCursor};

use super::invitation_deletion::LABEL_PARAMETER;
use super::slips_link;
use crate::limits::PAGE_ROWS;
use crate::pages::{INVITATIONS, accounts};
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional};
use crate::view::{ConsolePage, PageLink, TableCard, TableCell};

pub(crate) async fn invitation_list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    request.caller.require_role(&invitation_list::List::METADATA)?;
    let domain = request.parameter("domain");
    let input = invitation_list::List {
        host: parse_optional("host", domain)?,
        contact: None,
        after: parse_optional("after", request.parameter("after"))?,
        limit: Some(PAGE_ROWS as u16),
    };
    let CursorPage { entries, position: PageCursor { next }, .. } = request.call(&input).await?;
    let columns = ["For", "Note", "Groups", "Invited by", "Expires"];
    let mut table = TableCard::new("", &columns, "There are no open invitations.");
    for InvitationEntry { id, host, name, contact, ends, full_name, note, groups } in entries {
        let host = host.unwrap_or_default();
        let address = name.map_or(format!("any name at {host}"), |name| format!("{name}@{host}"));
        let label = note.as_deref().or(full_name.as_deref()).unwrap_or(&address);
        let delete = request.action(
            "Delete",
            &invitation_list::Revoke::METADATA,
            &[("id", &id), (LABEL_PARAMETER, label)],
        );
        let guest = match full_name {
            Some(full_name) => TableCell::text(full_name).with_note(address),
            None => TableCell::text(address),
        };
        let groups: Vec<String> = groups.into_iter().map(|group| group.name).collect();
        let cells = vec![
            guest,
            TableCell::text(note.unwrap_or_default()),
            TableCell::text(groups.join("\n")),
            contact.as_deref().map_or(TableCell::text("an administrator"), accounts::link),
            TableCell::time(&ends),
        ];
        table.add(cells, [delete]);
    }
    table.pages = request.paging_links(next.as_deref());
    let mut page = ConsolePage::new(INVITATIONS, "Invitations");
    page.intro =
        "Invitations that have not been used yet. Those from a spreadsheet can be printed again.".to_owned();
    let host = [("host", domain)];
    page.set_actions([
        request.action("Welcome message", &welcome::Change::METADATA, &host),
        slips_link(request, domain),
        request.action("Invite somebody", &invitations::Invite::METADATA, &host).map(PageLink::main),
    ]);
    page.add(with_people(request, table).await?);
    Ok(page)
}
