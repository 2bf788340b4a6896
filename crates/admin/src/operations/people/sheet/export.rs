//! `stentor sheet export`.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cli::{CliError, CliSession, write};
use crate::inputs::DomainInput;
use crate::operations::people::table_plan::{CurrentPeople, CurrentPerson};
use crate::operations::shared::group_names::GroupLookup;
use crate::spreadsheet::{BYTE_ORDER_MARK, csv_lines, is_formula_error};
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// Export the people of a domain as CSV, with their names and groups
///
/// The list has the accounts that are not disabled, and the people whom an import has invited, also if
/// their links have expired.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExportSheet {
    /// The domain [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
}

/// The list of a domain's people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SheetExport {
    /// The file, with the columns `Username`, `Name` and `Groups`. It begins with a byte-order mark.
    pub csv: String,
}

impl Operation for ExportSheet {
    // It reveals names, so it needs the role of `profile show`.
    const METADATA: OperationMetadata =
        OperationMetadata::new("sheet.export", AdminRole::Moderate, OperationEffect::Discloses)
            .long_running();
    type Output = SheetExport;

    fn target(&self) -> OperationTarget {
        OperationTarget::domain_or_default(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<SheetExport> {
        let host = context.scope(self.host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
        let current = CurrentPeople::read(context, &host).await?;
        let lookup = current.group_lookup();
        let mut rows = vec![["Username", "Name", "Groups"].map(str::to_owned).to_vec()];
        for person in current.people.values().filter(|person| !person.is_disabled()) {
            // A spreadsheet would turn a bare username such as 007 into a number.
            let address = person.jid.to_string();
            rows.push(vec![
                address,
                person.name.clone().unwrap_or_default(),
                groups_cell(&current, &lookup, person),
            ]);
        }
        Ok(SheetExport { csv: BYTE_ORDER_MARK.to_owned() + &csv_lines(rows)? })
    }

    fn format_output(&self, export: &SheetExport) -> Vec<String> {
        export.csv.lines().map(str::to_owned).collect()
    }

    /// The output is a file, so it has no escapes for the terminal.
    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        if cli_session.output.is_json {
            return cli_session.call_and_print(&self).map(drop);
        }
        write([cli_session.call(&self)?.csv.as_bytes()].into_iter())
    }
}

/// The names of a person's groups. If an import would not find the same groups by them, their addresses.
fn groups_cell(current: &CurrentPeople, lookup: &GroupLookup, person: &CurrentPerson) -> String {
    let heads = person.groups.iter().filter_map(|id| current.groups.get(id));
    let names: Vec<&str> = heads.map(|head| head.name.trim()).collect();
    let cell = names.join("; ");
    let is_unclear = |name: &&str| lookup.is_ambiguous(name) || is_formula_error(name);
    if lookup.split(&cell) == names && !names.iter().any(is_unclear) {
        return cell;
    }
    let addresses: Vec<String> = person.groups.iter().map(|id| format!("{id}@{}", current.host)).collect();
    addresses.join("; ")
}
