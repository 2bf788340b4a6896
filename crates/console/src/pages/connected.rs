//! The programs that the settings connect with the server: components, webhooks and directories.

use stentor_admin::operations::components::{self, ComponentEntry};
use stentor_admin::operations::ldap;
use stentor_admin::operations::webhooks::{self, WebhookList};
use stentor_admin::{Answer, Operation};

use super::{COMPONENTS, LDAP, WEBHOOKS};
use crate::view::{Cell, Page, Table, Tone};
use crate::visit::{Visit, parse_required};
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
    let list = visit.call(&components::List {}).await?;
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
    let WebhookList { webhooks } = visit.call(&webhooks::List {}).await?;
    let columns = ["Webhook", "State", "Events that wait", "Last delivery"];
    let mut table = Table::new("", &columns, "The settings have no webhook.");
    for webhook in webhooks {
        let cells = vec![
            Cell::text(&webhook.name).with_note(webhook.receiver),
            state(webhook.failure.as_deref()),
            Cell::text(number(webhook.backlog_events)),
            webhook.delivered.as_deref().map_or(Cell::text("never"), Cell::time),
        ];
        table.add(cells, [visit.action("Test", &webhooks::Test::ABOUT, &[("name", &webhook.name)])]);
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
        let input = ldap::Status { domain: parse_required("domain", &domain)? };
        let [state, people, ended] = match visit.call(&input).await {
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
            visit.action("Details", &ldap::Status::ABOUT, &values),
            visit.action("Follow now", &ldap::Synchronise::ABOUT, &values),
        ];
        table.add(vec![Cell::text(&domain), state, people, ended], actions);
    }
    Ok(page(LDAP, "LDAP", "The domains whose accounts and groups follow a directory.", table))
}
