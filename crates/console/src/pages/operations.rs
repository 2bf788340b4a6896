//! All operations that the person may call, each with a link to its form.

use stentor_admin::OPERATIONS;

use super::OPERATIONS_PATH;
use crate::titles::title;
use crate::view::{Groups, Link, Page};
use crate::visit::Visit;
use crate::words::label;

pub(super) fn list(visit: &Visit) -> Page {
    let mut groups: Vec<(String, Vec<_>)> = Vec::new();
    for entry in OPERATIONS.iter().filter(|entry| visit.caller.may_call(&entry.about)) {
        let name = entry.about.name;
        let group = match name.split_once('.') {
            Some(("user", _)) => "Account".to_owned(),
            Some(("s2s", _)) => "Other servers".to_owned(),
            Some((group, _)) => label(group),
            None => "General".to_owned(),
        };
        let line = (Link::new(title(entry), format!("/console/do/{name}")), name.replace('.', " "));
        match groups.iter_mut().find(|(title, _)| *title == group) {
            Some((_, lines)) => lines.push(line),
            None => groups.push((group, vec![line])),
        }
    }
    groups.sort_by(|(one, _), (other, _)| one.cmp(other));
    let intro = "Each has a form here, a command in the shell, and a route in the API.".to_owned();
    let mut page = Page { intro, ..Page::new(OPERATIONS_PATH, "All operations") };
    page.add(Groups { groups });
    page
}
