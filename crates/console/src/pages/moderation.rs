//! The open invitations, and the reports of users.

use serde::Deserialize;
use serde_json::json;
use stentor_admin::Answer;

use super::{INVITATIONS, REPORTS, accounts};
use crate::limits::PAGE_ROWS;
use crate::view::{Cell, Link, Page, Table, Tone};
use crate::visit::Visit;
use crate::words::{capital, time};

/// A page of a list that names the start of the next one.
#[derive(Deserialize)]
struct List<T> {
    entries: Vec<T>,
    next: Option<String>,
}

#[derive(Deserialize)]
struct Invitation {
    id: String,
    host: String,
    name: Option<String>,
    contact: Option<String>,
    ends: String,
}

#[derive(Deserialize)]
struct Report {
    id: String,
    time: String,
    reporter: String,
    reported: String,
    reason: String,
    comment: Option<String>,
}

/// The list of an operation, for the domain in the page's address.
async fn list<T: serde::de::DeserializeOwned>(visit: &Visit, name: &str) -> Answer<List<T>> {
    let input =
        json!({ "host": visit.parameter("domain"), "after": visit.parameter("after"), "limit": PAGE_ROWS });
    visit.ask(name, input).await
}

pub(super) async fn invitations(visit: &Visit) -> Answer<Page> {
    let List { entries, next } = list(visit, "invitation.list").await?;
    let mut table = Table::new("", &["For", "Invited by", "Expires"], "No invitation is open.");
    for Invitation { id, host, name, contact, ends } in entries {
        let guest = name.map_or(format!("any name at {host}"), |name| format!("{name}@{host}"));
        let contact = contact.as_deref().map_or(Cell::text("an administrator"), accounts::link);
        let revoke = visit.action("Revoke", "invitation.revoke", &[("id", &id)]);
        table.add(vec![Cell::text(guest), contact, Cell::time(&ends)], [revoke]);
    }
    table.pages = visit.pages(next.as_deref());
    let mut page = Page::new(INVITATIONS, "Invitations");
    page.intro = "Those that nobody has used yet. The server does not keep their links.".to_owned();
    page.set_actions([visit
        .action("Invite somebody", "invite", &[("host", visit.parameter("domain"))])
        .map(Link::main)]);
    page.add(table);
    Ok(page)
}

pub(super) async fn reports(visit: &Visit) -> Answer<Page> {
    let List { entries, next } = list(visit, "report.list").await?;
    let mut table = Table::new("", &["Reported", "Reason", "By"], "No report is open.");
    for Report { id, time: when, reporter, reported, reason, comment } in entries {
        let actions = [
            visit.action("Trace", "trace", &[("jid", &reporter), ("other", &reported)]),
            visit.action("Dismiss", "report.dismiss", &[("id", &id)]),
            visit.action("Ban", "user.ban", &[("jid", &reported)]),
        ];
        let reason = Cell::badge(capital(&reason), Tone::Warn).with_note(comment.unwrap_or_default());
        table.add(
            vec![Cell::text(reported), reason, accounts::link(&reporter).with_note(time(&when))],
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
