//! Who may administer the server, and what they have done: tokens, administrators' accounts, and the audit log.

use stentor_admin::operations::administrators::{self, AdministratorEntry};
use stentor_admin::operations::audit::{self, AuditEntry};
use stentor_admin::operations::tokens;
use stentor_admin::{Answer, Operation, Outcome, Page as List};

use super::{AUDIT, TOKENS, accounts};
use crate::export::export_url;
use crate::limits::PAGE_ROWS;
use crate::view::{Cell, Filters, Link, Page, Table, Tone};
use crate::visit::{Visit, parse_optional};

pub(super) async fn tokens(visit: &Visit) -> Answer<Page> {
    let after = parse_optional("after", visit.parameter("after"))?;
    let list = visit.call(&tokens::List { after }).await?;
    let mut tokens = Table::new("Tokens", &["Name", "Role", "Created", "Expires"], "There are no tokens.");
    for token in &list.entries {
        let cells = vec![
            Cell::text(&token.name).with_note(&token.id),
            Cell::text(token.role.within(token.domain.as_deref())),
            Cell::time(&token.created),
            token.expires.as_deref().map_or(Cell::text("never"), Cell::time),
        ];
        tokens.add(cells, [visit.action("Delete", &tokens::Revoke::ABOUT, &[("id", &token.id)])]);
    }
    tokens.pages = visit.pages(list.entries.last().filter(|_| list.has_more).map(|last| last.id.as_str()));
    let mut page = Page::new(TOKENS, "Tokens and roles");
    page.intro =
        "A token lets a program use the API. An account with a role can log in here with its password."
            .to_owned();
    page.set_actions([
        visit.action("Give an account a role", &administrators::Grant::ABOUT, &[]),
        visit.action("Create a token", &tokens::Create::ABOUT, &[]).map(Link::main),
    ]);
    page.add(tokens);
    page.add(administrators(visit).await?);
    Ok(page)
}

async fn administrators(visit: &Visit) -> Answer<Table> {
    let list = visit.call(&administrators::List { after: None }).await?;
    let mut table =
        Table::new("Accounts with a role", &["Account", "Role", "Since"], "No account has a role.");
    for AdministratorEntry { jid, role, domain, since, .. } in &list.entries {
        let cells = vec![accounts::link(jid), Cell::text(role.within(domain.as_deref())), Cell::time(since)];
        table.add(
            cells,
            [visit.action("Take the role away", &administrators::Revoke::ABOUT, &[("jid", jid)])],
        );
    }
    let last = list.entries.last().filter(|_| list.has_more);
    table.pages.extend(
        last.and_then(|last| {
            visit.action("Next page", &administrators::List::ABOUT, &[("after", &last.jid)])
        }),
    );
    Ok(table)
}

pub(super) async fn audit(visit: &Visit) -> Answer<Page> {
    let filters = [("operation", "What"), ("about", "About"), ("by", "Who")];
    let [operation, about, by] = filters.map(|(name, _)| visit.parameter(name));
    let after = visit.parameter("after").parse::<u64>().ok();
    let input = audit::List {
        domain: None,
        operation: parse_optional("operation", operation)?,
        about: parse_optional("about", about)?,
        by: parse_optional("by", by)?,
        after,
        limit: PAGE_ROWS as u32,
    };
    let export = export_url(
        &audit::List::ABOUT,
        &[("operation", operation), ("about", about), ("by", by), ("limit", "500")],
    );
    let List { entries, has_more, .. } = visit.call(&input).await?;
    let mut table = Table::new("", &["What", "About", "Who", "When", "Outcome"], "There is no such entry.");
    for AuditEntry { time: when, deed, .. } in &entries {
        let mut about =
            [&deed.account, &deed.room, &deed.detail, &deed.created].into_iter().flatten().cloned();
        let outcome = match deed.outcome {
            Outcome::Begun => Cell::badge("Begun", Tone::Warn),
            Outcome::Done => Cell::badge("Done", Tone::Good),
            Outcome::Failed => Cell::badge("Failed", Tone::Bad),
        };
        let cells = vec![
            Cell::code(deed.operation.replace('.', " ")),
            Cell::text(about.next().unwrap_or_default()).with_note(about.collect::<Vec<_>>().join(", ")),
            Cell::text(&deed.by),
            Cell::time(when),
            outcome.with_note(deed.error.clone().unwrap_or_default()),
        ];
        table.add(cells, []);
    }
    table.pages = visit.pages(entries.last().filter(|_| has_more).map(|last| last.id.to_string()).as_deref());
    let mut page = Page::new(AUDIT, "Audit log");
    page.intro = "Each change, and each look at private data. The newest comes first.".to_owned();
    page.set_actions([Some(Link::new("Export CSV", export))]);
    page.add(Filters {
        fields: filters.map(|(name, label)| (name, label, visit.parameter(name).to_owned())).into(),
    });
    page.add(table);
    Ok(page)
}
