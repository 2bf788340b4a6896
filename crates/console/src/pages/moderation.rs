//! The open invitations, and the reports of users.

use stentor_admin::operations::invitation_list::{self, InvitationEntry};
use stentor_admin::operations::reports::{self, ReportEntry};
use stentor_admin::operations::{ban, ban_list, invitations, trace, welcome};
use stentor_admin::{Answer, Listing, Operation, Position};

use super::{INVITATIONS, REPORTS, accounts};
use crate::limits::PAGE_ROWS;
use crate::view::{Cell, Link, Page, Table, Tone};
use crate::visit::{Visit, parse_optional};
use crate::words::{capital, time};

pub(super) async fn invitations(visit: &Visit) -> Answer<Page> {
    visit.caller.expect_role(&invitation_list::List::ABOUT)?;
    let input = invitation_list::List {
        host: parse_optional("host", visit.parameter("domain"))?,
        contact: None,
        after: parse_optional("after", visit.parameter("after"))?,
        limit: Some(PAGE_ROWS as u16),
    };
    let Listing { entries, position: Position { next }, .. } = visit.call(&input).await?;
    let mut table = Table::new("", &["For", "Invited by", "Expires"], "No invitation is open.");
    for InvitationEntry { id, host, name, contact, ends, .. } in entries {
        let host = host.unwrap_or_default();
        let guest = name.map_or(format!("any name at {host}"), |name| format!("{name}@{host}"));
        let contact = contact.as_deref().map_or(Cell::text("an administrator"), accounts::link);
        let revoke = visit.action("Delete", &invitation_list::Revoke::ABOUT, &[("id", &id)]);
        table.add(vec![Cell::text(guest), contact, Cell::time(&ends)], [revoke]);
    }
    table.pages = visit.pages(next.as_deref());
    let mut page = Page::new(INVITATIONS, "Invitations");
    page.intro = "Those that nobody has used yet. The server does not keep their links.".to_owned();
    let host = [("host", visit.parameter("domain"))];
    page.set_actions([
        visit.action("Welcome message", &welcome::Change::ABOUT, &host),
        visit.action("Invite somebody", &invitations::Invite::ABOUT, &host).map(Link::main),
    ]);
    page.add(table);
    Ok(page)
}

pub(super) async fn reports(visit: &Visit) -> Answer<Page> {
    visit.caller.expect_role(&reports::List::ABOUT)?;
    let input = reports::List {
        host: parse_optional("host", visit.parameter("domain"))?,
        about: None,
        after: parse_optional("after", visit.parameter("after"))?,
        limit: Some(PAGE_ROWS as u16),
    };
    let Listing { entries, position: Position { next }, .. } = visit.call(&input).await?;
    let mut table = Table::new("", &["Reported", "Reason", "By"], "No report is open.");
    for ReportEntry { id, time: when, reporter, reported, resource, author, reason, comment, .. } in entries {
        let resource =
            resource.map(|it| author.iter().fold(it, |nickname, author| format!("{nickname} ({author})")));
        let actions = [
            visit.action("Trace", &trace::Trace::ABOUT, &[("jid", &reporter), ("other", &reported)]),
            visit.action("Dismiss", &reports::Dismiss::ABOUT, &[("id", &id)]),
            visit.action("Ban", &ban::Ban::ABOUT, &[("jid", author.as_ref().unwrap_or(&reported))]),
        ];
        let reason = Cell::badge(capital(&reason), Tone::Warn).with_note(comment);
        table.add(
            vec![
                Cell::text(reported).with_note(resource.unwrap_or_default()),
                reason,
                accounts::link(&reporter).with_note(time(&when)),
            ],
            actions,
        );
    }
    table.pages = visit.pages(next.as_deref());
    let mut page = Page::new(REPORTS, "Reports");
    page.intro = "Addresses that users have blocked and reported. The newest comes first.".to_owned();
    page.set_actions([
        visit.action("Banned addresses", &ban_list::Banned::ABOUT, &[]),
        visit.action("Ban an address", &ban::Ban::ABOUT, &[]),
    ]);
    page.add(table);
    Ok(page)
}
