//! The programs that the settings connect with the server: components, webhooks and directories.

use stentor_admin::operations::people::ldap;
use stentor_admin::operations::programs::components::{self, ComponentEntry};
use stentor_admin::operations::programs::webhooks::{self, WebhookList};
use stentor_admin::{Operation, OperationResult};

use super::{COMPONENTS, LDAP, WEBHOOKS};
use crate::humanize::{number, sentence};
use crate::request::{ConsoleRequest, parse_required};
use crate::view::{ConsolePage, StatusTone, TableCard, TableCell};

fn page(section: &'static str, title: &str, intro: &str, table: TableCard) -> ConsolePage {
    let mut page = ConsolePage { intro: intro.to_owned(), ..ConsolePage::new(section, title) };
    page.add(table);
    page
}

fn state(failure: Option<&str>) -> TableCell {
    failure.map_or(TableCell::badge("Works", StatusTone::Good), |why| {
        TableCell::badge("Fails", StatusTone::Bad).with_note(sentence(why))
    })
}

pub(super) async fn components(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let list = request.call(&components::ListComponents {}).await?;
    let mut table =
        TableCard::new("", &["Component", "State", "Queued stanzas"], "No components are configured.");
    for ComponentEntry { domain, names, is_connected, waiting } in list.entries {
        let state = if is_connected {
            TableCell::badge("Connected", StatusTone::Good)
        } else {
            TableCell::badge("Away", StatusTone::Bad)
        };
        table.add(
            vec![
                TableCell::text(domain).with_note(names.join(", ")),
                state,
                TableCell::text(number(waiting)),
            ],
            [],
        );
    }
    Ok(page(
        COMPONENTS,
        "Components",
        "Bridges and other external programs that serve their own domain.",
        table,
    ))
}

pub(super) async fn webhooks(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let WebhookList { webhooks } = request.call(&webhooks::ListWebhooks {}).await?;
    let columns = ["Webhook", "State", "Queued events", "Last delivery"];
    let mut table = TableCard::new("", &columns, "No webhooks are configured.");
    for webhook in webhooks {
        let cells = vec![
            TableCell::text(&webhook.name).with_note(webhook.receiver),
            state(webhook.failure.as_deref()),
            TableCell::text(number(webhook.backlog_events)),
            webhook.delivered.as_deref().map_or(TableCell::text("never"), TableCell::time),
        ];
        table.add(
            cells,
            [request.action("Test", &webhooks::TestWebhook::METADATA, &[("name", &webhook.name)])],
        );
    }
    Ok(page(
        WEBHOOKS,
        "Webhooks",
        "HTTP endpoints that are notified of new accounts, messages and other events.",
        table,
    ))
}

pub(super) async fn directories(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let mut table =
        TableCard::new("", &["Domain", "State", "People", "Last sync"], "No domain uses an LDAP directory.");
    for domain in request.domains().await {
        let values = [("domain", domain.as_str())];
        let input = ldap::ShowLdapStatus { domain: parse_required("domain", &domain)? };
        let [state, people, ended] = match request.call(&input).await {
            Ok(report) => [
                state(report.error.as_deref()),
                TableCell::text(number(report.people)),
                TableCell::time(&report.ended),
            ],
            Err(error) if error.is_permanent || error.message.contains("not served") => continue,
            Err(error) if error.http_status() == 404 => {
                [TableCell::badge("No sync yet", StatusTone::Plain), TableCell::text(""), TableCell::text("")]
            }
            Err(error) => return Err(error),
        };
        let actions = [
            request.action("Details", &ldap::ShowLdapStatus::METADATA, &values),
            request.action("Sync now", &ldap::SyncLdap::METADATA, &values),
        ];
        table.add(vec![TableCell::text(&domain), state, people, ended], actions);
    }
    Ok(page(LDAP, "LDAP", "Domains whose accounts and groups are synced from an LDAP directory.", table))
}
