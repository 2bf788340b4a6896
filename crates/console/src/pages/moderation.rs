//! The open invitations, and the reports of users.

use serde::de::DeserializeOwned;
use serde_json::json;
use stentor_admin::operations::invitation_list::InvitationEntry;
use stentor_admin::operations::reports::ReportEntry;
use stentor_admin::{Answer, Listing, Position};

use super::{INVITATIONS, REPORTS, accounts};
use crate::limits::PAGE_ROWS;
use crate::view::{Cell, Link, Page, Table, Tone};
use crate::visit::Visit;
use crate::words::{capital, time};

/// The list of an operation, for the domain in the page's address.
async fn list<T: DeserializeOwned>(visit: &Visit, name: &str) -> Answer<Listing<T>> {
    let input =
        json!({ "host": visit.parameter("domain"), "after": visit.parameter("after"), "limit": PAGE_ROWS });
    visit.ask(name, input).await
}

pub(super) async fn invitations(visit: &Visit) -> Answer<Page> {
    let Listing { entries, position: Position { next }, .. } = list(visit, "invitation.list").await?;
    let mut table = Table::new("", &["For", "Invited by", "Expires"], "No invitation is open.");
    for InvitationEntry { id, host, name, contact, ends, .. } in entries {
        let host = host.unwrap_or_default();
        let guest = name.map_or(format!("any name at {host}"), |name| format!("{name}@{host}"));
        let contact = contact.as_deref().map_or(Cell::text("an administrator"), accounts::link);
        let revoke = visit.action("Delete", "invitation.revoke", &[("id", &id)]);
        table.add(vec![Cell::text(guest), contact, Cell::time(&ends)], [revoke]);
    }
    table.pages = visit.pages(next.as_deref());
    let mut page = Page::new(INVITATIONS, "Invitations");
    page.intro = "Those that nobody has used yet. The server does not keep their links.".to_owned();
    let host = [("host", visit.parameter("domain"))];
    page.set_actions([
        visit.action("Welcome message", "welcome.change", &host),
        visit.action("Invite somebody", "invite", &host).map(Link::main),
    ]);
    page.add(table);
    Ok(page)
}

pub(super) async fn reports(visit: &Visit) -> Answer<Page> {
    let Listing { entries, position: Position { next }, .. } = list(visit, "report.list").await?;
    let mut table = Table::new("", &["Reported", "Reason", "By"], "No report is open.");
    for ReportEntry { id, time: when, reporter, reported, resource, author, reason, comment, .. } in entries {
        let resource =
            resource.map(|it| author.iter().fold(it, |nickname, author| format!("{nickname} ({author})")));
        let actions = [
            visit.action("Trace", "trace", &[("jid", &reporter), ("other", &reported)]),
            visit.action("Dismiss", "report.dismiss", &[("id", &id)]),
            visit.action("Ban", "user.ban", &[("jid", author.as_ref().unwrap_or(&reported))]),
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
        visit.action("Banned addresses", "user.banned", &[]),
        visit.action("Ban an address", "user.ban", &[]),
    ]);
    page.add(table);
    Ok(page)
}
