//! The scripts, and what they have done.

use stentor_admin::Answer;
use stentor_admin::operations::scripts::{self, ScriptList};

use super::SCRIPTS;
use crate::view::{Cell, Page, Table, Tone};
use crate::visit::Visit;
use crate::words::number;

pub(super) async fn list(visit: &Visit) -> Answer<Page> {
    let ScriptList { scripts } = visit.call(&scripts::List {}).await?;
    let mut page = Page::new(SCRIPTS, "Scripts");
    let columns = ["Script", "Calls", "Refusals", "Failures"];
    let mut table = Table::new("Since the start", &columns, "The settings have no script.");
    for script in &scripts {
        let is_twice = scripts.iter().any(|other| other.name == script.name && other.digest != script.digest);
        let version = if is_twice {
            format!("; members differ, and these have {}", script.digest)
        } else {
            String::new()
        };
        let counters: Vec<_> =
            script.counters.iter().map(|(name, count)| format!("{name}: {}", number(*count))).collect();
        let tone = if script.failures > 0 { Tone::Bad } else { Tone::Plain };
        let cells = vec![
            Cell::text(&script.name).with_note(script.hooks.join(", ") + &version),
            Cell::text(number(script.calls)).with_note(counters.join(", ")),
            Cell::text(number(script.refusals)),
            Cell::badge(number(script.failures), tone).with_note(script.failure.clone().unwrap_or_default()),
        ];
        table.add(cells, []);
    }
    page.add(table);
    Ok(page)
}
