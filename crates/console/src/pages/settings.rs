//! The settings in force.

use stentor_admin::OperationResult;
use stentor_admin::operations::server::process::{self, SettingEntry};

use super::SETTINGS;
use crate::request::ConsoleRequest;
use crate::view::{ConsolePage, PageLink, TableCard, TableCell};

pub(super) async fn page(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let all = !request.parameter("all").is_empty();
    let list = request.call(&process::ListSettings { all }).await?;
    let mut table = TableCard::new("", &["Setting", "Value"], "");
    for SettingEntry { name, value, is_waiting } in list.entries {
        let note = if is_waiting {
            "The configuration file has a different value, which takes effect after a restart."
        } else {
            ""
        };
        table.add(vec![TableCell::code(name), TableCell::text(value).with_note(note)], []);
    }
    table
        .pages
        .extend((!all).then(|| PageLink::new("Also show the defaults", request.url_with(&[("all", "yes")]))));
    let mut page = ConsolePage::new(SETTINGS, "Settings");
    page.intro =
        "The settings that are in effect. To change them, edit the server's configuration file and reload."
            .to_owned();
    page.add(table);
    Ok(page)
}
