//! The scripts and their statistics.

use stentor_admin::OperationResult;
use stentor_admin::operations::programs::scripts::{self, ScriptList};

use super::SCRIPTS;
use crate::humanize::number;
use crate::request::ConsoleRequest;
use crate::view::{ConsolePage, StatusTone, TableCard, TableCell};

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let ScriptList { scripts } = request.call(&scripts::ListScripts {}).await?;
    let mut page = ConsolePage::new(SCRIPTS, "Scripts");
    let columns = ["Script", "Calls", "Refusals", "Failures"];
    let mut table = TableCard::new("Since the server started", &columns, "No scripts are configured.");
    for script in &scripts {
        let is_twice = scripts.iter().any(|other| other.name == script.name && other.digest != script.digest);
        let version = if is_twice {
            format!("; cluster members have different versions, and this one is {}", script.digest)
        } else {
            String::new()
        };
        let counters: Vec<_> =
            script.counters.iter().map(|(name, count)| format!("{name}: {}", number(*count))).collect();
        let tone = if script.failures > 0 { StatusTone::Bad } else { StatusTone::Plain };
        let cells = vec![
            TableCell::text(&script.name).with_note(script.hooks.join(", ") + &version),
            TableCell::text(number(script.calls)).with_note(counters.join(", ")),
            TableCell::text(number(script.refusals)),
            TableCell::badge(number(script.failures), tone)
                .with_note(script.failure.clone().unwrap_or_default()),
        ];
        table.add(cells, []);
    }
    page.add(table);
    Ok(page)
}
