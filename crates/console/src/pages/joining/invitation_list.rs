//! The list of open invitations, and the invited people on other pages.

use stentor_admin::operations::messages::welcome;
use stentor_admin::operations::people::invitation_list::{self, InvitationEntry};
use stentor_admin::operations::people::{groups, invitations};
use stentor_admin::operations::shared::invited_people::InvitedPerson;
use stentor_admin::{CursorPage, Operation, OperationResult, PageCursor};

use super::invitation_deletion::LABEL_PARAMETER;
use super::invitation_renewal::RENEW_FIELD;
use super::slips_link;
use crate::limits::PAGE_ROWS;
use crate::pages::{INVITATIONS, accounts};
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional};
use crate::view::{ConsolePage, PageLink, StatusTone, TableCard, TableCell};

pub(crate) async fn invitation_list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    request.caller.require_role(&invitation_list::ListInvitations::METADATA)?;
    let domain = request.parameter("domain");
    let input = invitation_list::ListInvitations {
        host: parse_optional("host", domain)?,
        contact: None,
        expired: true,
        after: parse_optional("after", request.parameter("after"))?,
        limit: Some(PAGE_ROWS as u16),
    };
    let CursorPage { entries, position: PageCursor { next }, .. } = request.call(&input).await?;
    let columns = ["For", "Note", "Groups", "Invited by", "Expires"];
    let mut table = TableCard::new("", &columns, "There are no open invitations.");
    for entry in entries {
        let InvitationEntry {
            id,
            host,
            name,
            contact,
            ends,
            full_name,
            note,
            groups,
            is_expired,
            is_renewable,
        } = entry;
        let host = host.unwrap_or_default();
        let address = name.map_or(format!("any name at {host}"), |name| format!("{name}@{host}"));
        let label = note.as_deref().or(full_name.as_deref()).unwrap_or(&address);
        let buttons = buttons(request, &id, label, is_renewable.then_some(&address));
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
            expiry_cell(&ends, is_expired),
        ];
        table.add(cells, buttons);
    }
    table.pages = request.paging_links(next.as_deref());
    let mut page = ConsolePage::new(INVITATIONS, "Invitations");
    page.intro =
        "Invitations that have not been used yet. People from a spreadsheet stay here until you delete them, and their slips can be printed again or renewed.".to_owned();
    let host = [("host", domain)];
    page.set_actions([
        request.action("Welcome message", &welcome::ChangeWelcomeMessage::METADATA, &host),
        slips_link(request, domain),
        request.action("Invite somebody", &invitations::InvitePerson::METADATA, &host).map(PageLink::main),
    ]);
    page.add(with_people(request, table).await?);
    Ok(page)
}

/// The buttons of an invitation. `renewable` is the address of its person, if that is from a spreadsheet.
fn buttons(
    request: &ConsoleRequest,
    id: &str,
    label: &str,
    renewable: Option<&String>,
) -> [Option<PageLink>; 2] {
    let renew = renewable.and_then(|address| {
        if !request.may_call(&groups::AddGroupMembers::METADATA) {
            return None;
        }
        let (name, host) = address.split_once('@')?;
        let values = [("host", host), ("name", name), (RENEW_FIELD, "true"), (LABEL_PARAMETER, label)];
        request.action("Renew", &invitations::InvitePerson::METADATA, &values)
    });
    [
        renew,
        request.action(
            "Delete",
            &invitation_list::RevokeInvitation::METADATA,
            &[("id", id), (LABEL_PARAMETER, label)],
        ),
    ]
}

fn expiry_cell(ends: &str, is_expired: bool) -> TableCell {
    if is_expired { TableCell::badge("Expired", StatusTone::Warn) } else { TableCell::time(ends) }
}

/// The table of the invited people of a group, or of a search.
pub(crate) fn invited_table(request: &ConsoleRequest, people: &[InvitedPerson]) -> TableCard {
    let mut table =
        TableCard::new("Invited, without an account yet", &["Person", "Groups", "Link expires"], "");
    for person in people {
        let guest = match &person.name {
            Some(name) => TableCell::text(name).with_note(&person.jid),
            None => TableCell::text(&person.jid),
        };
        let groups: Vec<&str> = person.groups.iter().map(|group| group.name.as_str()).collect();
        let buttons =
            buttons(request, &person.invitation, &guest.text, person.is_renewable.then_some(&person.jid));
        table.add(
            vec![guest, TableCell::text(groups.join("\n")), expiry_cell(&person.ends, person.is_expired)],
            buttons,
        );
    }
    table
}
