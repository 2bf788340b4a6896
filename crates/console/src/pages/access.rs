//! The pages for tokens, administrators' accounts, and the audit log.

use stentor_admin::cli::command_name;
use stentor_admin::operations::access::administrators::{self, AdministratorEntry};
use stentor_admin::operations::access::tokens;
use stentor_admin::operations::moderation::audit::{self, AuditEntry};
use stentor_admin::{AuditOutcome, Operation, OperationResult, ResultPage};

use super::{AUDIT, TOKENS, accounts};
use crate::export::export_url;
use crate::limits::PAGE_ROWS;
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional};
use crate::view::{ConsolePage, FilterForm, PageLink, StatusTone, TableCard, TableCell};

pub(super) async fn tokens(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let after = parse_optional("after", request.parameter("after"))?;
    let list = request.call(&tokens::ListTokens { after }).await?;
    let mut tokens =
        TableCard::new("Tokens", &["Name", "Role", "Created", "Expires"], "There are no tokens.");
    for token in &list.entries {
        let cells = vec![
            TableCell::text(&token.name).with_note(&token.id),
            TableCell::text(token.role.describe_with_domain(token.domain.as_deref())),
            TableCell::time(&token.created),
            token.expires.as_deref().map_or(TableCell::text("never"), TableCell::time),
        ];
        tokens.add(cells, [request.action("Delete", &tokens::RevokeToken::METADATA, &[("id", &token.id)])]);
    }
    let last = if list.has_more { list.entries.last() } else { None };
    tokens.pages = request.paging_links(last.map(|last| last.id.as_str()));
    let mut page = ConsolePage::new(TOKENS, "Tokens and roles");
    page.intro =
        "A token lets a program use the API. An account with a role can log in here with its password."
            .to_owned();
    page.set_actions([
        request.action("Give an account a role", &administrators::GrantRole::METADATA, &[]),
        request.action("Create a token", &tokens::CreateToken::METADATA, &[]).map(PageLink::main),
    ]);
    page.add(tokens);
    page.add(administrators(request).await?);
    Ok(page)
}

async fn administrators(request: &ConsoleRequest) -> OperationResult<TableCard> {
    let list = request.call(&administrators::ListAdministrators { after: None }).await?;
    let mut table = TableCard::new(
        "Accounts with a role",
        &["Account", "Role", "Second factor", "Since", "Expires"],
        "No account has a role.",
    );
    for AdministratorEntry { jid, role, domain, since, expires, has_second_factor, is_disabled } in
        &list.entries
    {
        let second_factor = if *has_second_factor {
            TableCell::badge("Second factor on", StatusTone::Good)
        } else {
            TableCell::badge("No second factor", StatusTone::Warn)
        };
        let cells = vec![
            accounts::link(jid).with_note(if *is_disabled { "disabled" } else { "" }),
            TableCell::text(role.describe_with_domain(domain.as_deref())),
            second_factor,
            TableCell::time(since),
            expires.as_deref().map_or(TableCell::text("never"), TableCell::time),
        ];
        table.add(
            cells,
            [request.action("Revoke the role", &administrators::RevokeRole::METADATA, &[("jid", jid)])],
        );
    }
    let last = if list.has_more { list.entries.last() } else { None };
    table.pages.extend(last.and_then(|last| {
        request.action("Next page", &administrators::ListAdministrators::METADATA, &[("after", &last.jid)])
    }));
    with_people(request, table).await
}

pub(super) async fn audit(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let filters = [("operation", "What"), ("about", "About"), ("by", "Who")];
    let [operation, about, by] = filters.map(|(name, _)| request.parameter(name));
    let after = request.parameter("after").parse::<u64>().ok();
    let input = audit::ListAuditEntries {
        domain: None,
        operation: parse_optional("operation", operation)?,
        about: parse_optional("about", about)?,
        by: parse_optional("by", by)?,
        after,
        limit: PAGE_ROWS as u32,
    };
    let export = export_url(
        &audit::ListAuditEntries::METADATA,
        &[("operation", operation), ("about", about), ("by", by), ("limit", "500")],
    );
    let ResultPage { entries, has_more, .. } = request.call(&input).await?;
    let mut table =
        TableCard::new("", &["What", "About", "Who", "When", "Outcome"], "No entries were found.");
    for AuditEntry { time: when, event, .. } in &entries {
        let mut about = event.subjects().into_iter();
        let outcome = match event.outcome {
            AuditOutcome::Begun => TableCell::badge("Begun", StatusTone::Warn),
            AuditOutcome::Done => TableCell::badge("Done", StatusTone::Good),
            AuditOutcome::Failed => TableCell::badge("Failed", StatusTone::Bad),
        };
        let cells = vec![
            TableCell::code(command_name(&event.operation)),
            TableCell::text(about.next().unwrap_or_default()).with_note(about.collect::<Vec<_>>().join(", ")),
            TableCell::text(&event.by),
            TableCell::time(when),
            outcome.with_note(event.error.clone().unwrap_or_default()),
        ];
        table.add(cells, []);
    }
    let last = if has_more { entries.last() } else { None };
    table.pages = request.paging_links(last.map(|last| last.id.to_string()).as_deref());
    let mut page = ConsolePage::new(AUDIT, "Audit log");
    page.intro = "Changes and lookups by administrators, and accounts that users have deleted, newest first."
        .to_owned();
    page.set_actions([Some(PageLink::new("Export CSV", export))]);
    page.add(FilterForm {
        fields: filters.map(|(name, label)| (name, label, request.parameter(name).to_owned())).into(),
    });
    page.add(table);
    Ok(page)
}
