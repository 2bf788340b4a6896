//! The server at a glance: its active people, its last warnings, and its settings.

use stentor_admin::operations::process::{self, SettingEntry, Warning};
use stentor_admin::operations::user_count::{self, Counted};
use stentor_admin::operations::user_list;
use stentor_admin::{Answer, Operation};

use super::GLANCE;
use crate::limits::{COUNTED_AT_ONCE_MAX, WARNINGS_SHOWN};
use crate::view::{Buttons, Cell, Facts, Link, Page, Table, Tone};
use crate::visit::Visit;
use crate::words::{capital, number};

pub(super) async fn page(visit: &Visit) -> Answer<Page> {
    let (settings, warnings) = (settings(visit).await?, warnings(visit).await?);
    let mut page = Page::new(GLANCE, "At a glance");
    let input =
        user_list::List { host: None, prefix: None, limit: Some(COUNTED_AT_ONCE_MAX as u16), after: None };
    let first = visit.call(&input).await?;
    if first.has_more {
        let count = visit.action("Count the active ones", &user_count::Count::ABOUT, &[("_run", "yes")]);
        page.add(Buttons { title: "People", actions: count.into_iter().collect() });
    } else {
        let Counted { accounts, day, week, month, .. } =
            visit.call(&user_count::Count { host: None }).await?;
        let facts = [
            ("Accounts", accounts),
            ("Active in a day", day),
            ("Active in a week", week),
            ("Active in a month", month),
        ];
        let facts = facts.map(|(name, count)| (name.to_owned(), Cell::text(number(count))));
        page.add(Facts { title: "People".to_owned(), facts: facts.into() });
    }
    page.add(warnings);
    page.add(settings);
    Ok(page)
}

async fn warnings(visit: &Visit) -> Answer<Table> {
    let list = visit.call(&process::Warnings {}).await?;
    let mut table =
        Table::new("Recent warnings", &["What", "Kind", "When"], "There was none since the start.");
    for Warning { time, is_error, message, details } in list.entries.iter().take(WARNINGS_SHOWN) {
        let kind =
            if *is_error { Cell::badge("Error", Tone::Bad) } else { Cell::badge("Warning", Tone::Warn) };
        table.add(vec![Cell::text(capital(message)).with_note(details), kind, Cell::time(time)], []);
    }
    table.pages.extend(
        visit
            .action("Show all", &process::Warnings::ABOUT, &[])
            .filter(|_| list.entries.len() > WARNINGS_SHOWN),
    );
    Ok(table)
}

async fn settings(visit: &Visit) -> Answer<Table> {
    let all = !visit.parameter("all").is_empty();
    let list = visit.call(&process::Settings { all }).await?;
    let mut table = Table::new("Settings in force", &["Setting", "Value"], "");
    for SettingEntry { name, value, is_waiting } in list.entries {
        let note = if is_waiting { "The file has another value, which waits for a restart." } else { "" };
        table.add(vec![Cell::code(name), Cell::text(value).with_note(note)], []);
    }
    table
        .pages
        .extend((!all).then(|| Link::new("Also show the defaults", visit.here_with(&[("all", "yes")]))));
    Ok(table)
}
