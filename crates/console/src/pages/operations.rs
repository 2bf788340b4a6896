//! All operations that the person may call, each with a link to its form.

use stentor_admin::OPERATIONS;
use stentor_admin::cli::command_name;

use super::OPERATIONS_PATH;
use crate::humanize::label;
use crate::request::ConsoleRequest;
use crate::titles::title;
use crate::view::{ConsolePage, LinkGroups, PageLink};

pub(super) fn list(request: &ConsoleRequest) -> ConsolePage {
    let mut groups: Vec<(String, Vec<_>)> = Vec::new();
    for entry in OPERATIONS.iter().filter(|entry| request.may_call(&entry.metadata)) {
        let name = entry.metadata.name;
        let command = command_name(name);
        let group = match command.split_once(' ') {
            Some(("user", _)) => "Account".to_owned(),
            Some(("s2s", _)) => "Other servers".to_owned(),
            Some((group, _)) => label(group),
            None => "General".to_owned(),
        };
        let line = (PageLink::new(title(entry), format!("/console/do/{name}")), command);
        match groups.iter_mut().find(|(title, _)| *title == group) {
            Some((_, lines)) => lines.push(line),
            None => groups.push((group, vec![line])),
        }
    }
    groups.sort_by(|(one, _), (other, _)| one.cmp(other));
    let intro =
        "All operations that your role allows, including those without a page of their own.".to_owned();
    let mut page = ConsolePage { intro, ..ConsolePage::new(OPERATIONS_PATH, "All operations") };
    page.add(LinkGroups { groups });
    page
}
