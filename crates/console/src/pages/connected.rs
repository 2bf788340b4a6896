//! The programs that the settings connect with the server: components, webhooks and directories.

use serde_json::json;
use stentor_admin::operations::components::ComponentEntry;
use stentor_admin::operations::ldap::Report;
use stentor_admin::operations::webhooks::WebhookList;
use stentor_admin::{Answer, Page as List};

use super::{COMPONENTS, LDAP, WEBHOOKS};
use crate::view::{Cell, Page, Table, Tone};
use crate::visit::Visit;
use crate::words::{number, sentence};

fn page(section: &'static str, title: &str, intro: &str, table: Table) -> Page {
    let mut page = Page { intro: intro.to_owned(), ..Page::new(section, title) };
    page.add(table);
    page
}

fn state(failure: Option<&str>) -> Cell {
    failure.map_or(Cell::badge("Works", Tone::Good), |why| {
        Cell::badge("Fails", Tone::Bad).with_note(sentence(why))
    })
}

pub(super) async fn components(visit: &Visit) -> Answer<Page> {
    let list: List<ComponentEntry> = visit.ask("component.list", json!({})).await?;
    let mut table =
        Table::new("", &["Component", "State", "Stanzas that wait"], "The settings have no component.");
    for ComponentEntry { domain, names, is_connected, waiting } in list.entries {
        let state =
            if is_connected { Cell::badge("Connected", Tone::Good) } else { Cell::badge("Away", Tone::Bad) };
        table.add(
            vec![Cell::text(domain).with_note(names.join(", ")), state, Cell::text(number(waiting))],
            [],
        );
    }
    Ok(page(COMPONENTS, "Components", "Bridges and other programs that serve a domain of their own.", table))
}

pub(super) async fn webhooks(visit: &Visit) -> Answer<Page> {
    let WebhookList { webhooks } = visit.ask("webhook.list", json!({})).await?;
    let columns = ["Webhook", "State", "Events that wait", "Last delivery"];
    let mut table = Table::new("", &columns, "The settings have no webhook.");
    for webhook in webhooks {
        let cells = vec![
            Cell::text(&webhook.name).with_note(webhook.receiver),
            state(webhook.failure.as_deref()),
            Cell::text(number(webhook.backlog_events)),
            webhook.delivered.as_deref().map_or(Cell::text("never"), Cell::time),
        ];
        table.add(cells, [visit.action("Test", "webhook.test", &[("name", &webhook.name)])]);
    }
    Ok(page(
        WEBHOOKS,
        "Webhooks",
        "Programs that are told about new accounts, messages and other events.",
        table,
    ))
}

pub(super) async fn directories(visit: &Visit) -> Answer<Page> {
    let mut table =
        Table::new("", &["Domain", "State", "People", "Last round"], "No domain has a directory.");
    for domain in visit.domains().await {
        let values = [("domain", domain.as_str())];
        let [state, people, ended] = match visit
            .ask::<Report>("ldap.status", json!({ "domain": domain }))
            .await
        {
            Ok(report) => {
                [state(report.error.as_deref()), Cell::text(number(report.people)), Cell::time(&report.ended)]
            }
            Err(error) if error.is_lasting || error.message.contains("not served") => continue,
            Err(error) if error.status() == 404 => {
                [Cell::badge("No round yet", Tone::Plain), Cell::text(""), Cell::text("")]
            }
            Err(error) => return Err(error),
        };
        let actions = [
            visit.action("Details", "ldap.status", &values),
            visit.action("Follow now", "ldap.sync", &values),
        ];
        table.add(vec![Cell::text(&domain), state, people, ended], actions);
    }
    Ok(page(LDAP, "LDAP", "The domains whose accounts and groups follow a directory.", table))
}
