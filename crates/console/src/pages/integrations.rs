//! The programs that the settings connect with the server: components and webhooks.

use stentor_admin::operations::programs::components::{self, ComponentEntry};
use stentor_admin::operations::programs::webhooks::{self, WebhookEntry, WebhookList};
use stentor_admin::{Operation, OperationResult};

use super::{COMPONENTS, WEBHOOKS};
use crate::humanize::{number, sentence};
use crate::request::ConsoleRequest;
use crate::view::{ConsolePage, StatusTone, TableCard, TableCell};

fn page(section: &'static str, title: &str, intro: &str, table: TableCard) -> ConsolePage {
    let mut page = ConsolePage { intro: intro.to_owned(), ..ConsolePage::new(section, title) };
    page.add(table);
    page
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
    let columns = ["Webhook", "State", "Queued events", "Lost events", "Last delivery", "Next attempt"];
    let mut table = TableCard::new("", &columns, "No webhooks are configured.");
    for webhook in webhooks {
        let cells = vec![
            TableCell::text(&webhook.name).with_note(&webhook.receiver),
            webhook_state(&webhook),
            TableCell::text(number(webhook.backlog_events)),
            lost_events(&webhook),
            webhook.delivered.as_deref().map_or(TableCell::text("never"), TableCell::time),
            webhook.next_attempt.as_deref().map_or(TableCell::text(""), TableCell::second),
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

fn webhook_state(webhook: &WebhookEntry) -> TableCell {
    match (&webhook.failure, &webhook.delivered) {
        (Some(why), _) => TableCell::badge("Fails", StatusTone::Bad).with_note(sentence(why)),
        (None, Some(_)) => TableCell::badge("Works", StatusTone::Good),
        (None, None) => TableCell::badge("Nothing delivered yet", StatusTone::Plain),
    }
}

fn lost_events(webhook: &WebhookEntry) -> TableCell {
    match webhook.dropped_total {
        0 => TableCell::text("0"),
        lost => TableCell::badge(format!("{} lost", number(lost)), StatusTone::Bad)
            .with_note("The queue was full."),
    }
}
