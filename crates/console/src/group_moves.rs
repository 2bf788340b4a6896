//! The form of `group.move-all`: a row for each group, in which people type the name of the group that its members move to.

use std::collections::{HashMap, HashSet};

use actix_web::http::StatusCode;
use askama::Template;
use stentor_admin::names::equality_key;
use stentor_admin::operations::people::group_list::GroupEntry;
use stentor_admin::operations::people::group_moves::MoveAllGroupMembers;
use stentor_admin::{ControlError, ControlErrorKind, Operation, OperationEntry, OperationResult};

use crate::custom_output;
use crate::forms::{self, FormOutcome, safe_return_path};
use crate::group_forms::head_count;
use crate::humanize::split_at_number;
use crate::inputs::first_groups_with_invited;
use crate::layout::{error_page, error_status};
use crate::limits::SUGGESTED_GROUPS_MAX;
use crate::request::{ConsoleRequest, FormValues, parse_required};
use crate::view::{NoticeBox, PageLink, StatusTone, address};

/// The beginning of a field's name. The address of the row's group follows.
const FIELD_PREFIX: &str = "to:";
/// The name of the field by which nobody is moved if there is a warning.
const STOP_FIELD: &str = "stop_on_warning";

#[derive(Template)]
#[template(path = "group_moves.html")]
struct GroupMovesForm {
    notices: Vec<NoticeBox>,
    hidden: [(&'static str, String); 3],
    rows: Vec<GroupMoveRow>,
    /// The names that the fields suggest.
    names: Vec<String>,
    /// True after the server has refused the form as a repetition.
    offers_force: bool,
    stops_on_warning: bool,
    back: String,
}

struct GroupMoveRow {
    field: String,
    name: String,
    members: String,
    typed: String,
}

/// The groups of a domain whose members can be moved.
struct MovableGroups {
    domain: String,
    entries: Vec<GroupEntry>,
    has_more: bool,
    /// The address of each group, by the key of its name and by its address. `None` if several have the name.
    addresses: HashMap<String, Option<String>>,
}

impl MovableGroups {
    async fn load(request: &ConsoleRequest, values: &FormValues) -> OperationResult<Self> {
        let domain = match values.get("_domain") {
            "" => request.domains().await.into_iter().next().unwrap_or_default(),
            named => named.to_owned(),
        };
        let (mut entries, has_more) = first_groups_with_invited(request, &domain).await?;
        entries.retain(GroupEntry::has_chosen_members);
        let mut addresses = HashMap::new();
        for entry in &entries {
            let known = addresses.entry(equality_key(&entry.name));
            known.and_modify(|address| *address = None).or_insert_with(|| Some(entry.group.clone()));
        }
        addresses.extend(entries.iter().map(|entry| (entry.group.clone(), Some(entry.group.clone()))));
        Ok(Self { domain, entries, has_more, addresses })
    }

    /// The address of the group that a person has typed.
    fn address_of(&self, typed: &str) -> OperationResult<String> {
        match self.addresses.get(&equality_key(typed)) {
            Some(Some(address)) => Ok(address.clone()),
            Some(None) => Err(ControlError::bad_request(format!(
                "several groups are called “{typed}”; type the address of one, as its page shows it"
            ))),
            None if self.has_more && typed.contains('@') => Ok(typed.to_owned()),
            None => Err(ControlError::bad_request(format!(
                "there is no group “{typed:.80}”, so nobody was moved; create it under “Groups”, or correct the name"
            ))),
        }
    }

    /// The values that move each numbered group to the one with the next number, and a warning about the groups
    /// whose members would stay among the newcomers.
    fn next_classes(&self) -> (Vec<(String, String)>, Option<NoticeBox>) {
        let mut values = Vec::new();
        let mut targets = HashSet::new();
        let mut staying = Vec::new();
        for entry in &self.entries {
            let next = next_name(&entry.name).and_then(|name| Some((self.address_of(&name).ok()?, name)));
            match next {
                Some((address, name)) => {
                    values.push((format!("{FIELD_PREFIX}{}", entry.group), name));
                    targets.insert(address);
                }
                None => staying.push(entry),
            }
        }
        let has_people = |entry: &GroupEntry| entry.size > 0 || entry.invited_count > Some(0);
        staying.retain(|entry| has_people(entry) && targets.contains(&entry.group));
        let names: Vec<&str> = staying.iter().map(|entry| entry.name.as_str()).collect();
        let warning = (!names.is_empty()).then(|| NoticeBox {
            lead: format!("No next class for {}.", names.join(", ")),
            ..NoticeBox::new(
                StatusTone::Warn,
                "Their members would stay, and the class below would join them. Move them to a group such as \
                 “Leavers”, or delete their accounts first.",
            )
        });
        (values, warning)
    }

    fn form(
        &self,
        request: &ConsoleRequest,
        values: &FormValues,
        mut notices: Vec<NoticeBox>,
    ) -> GroupMovesForm {
        if self.has_more {
            let text = format!(
                "Only the first {SUGGESTED_GROUPS_MAX} groups are listed. Move the others one by one."
            );
            notices.push(NoticeBox::new(StatusTone::Warn, text));
        }
        let row = |entry: &GroupEntry| {
            let field = format!("{FIELD_PREFIX}{}", entry.group);
            let typed = values.get(&field).to_owned();
            GroupMoveRow { field, name: entry.name.clone(), members: head_count(entry), typed }
        };
        let back = safe_return_path(values.get("_back")).to_owned();
        GroupMovesForm {
            notices,
            hidden: [
                ("_proof", request.csrf_token.clone()),
                ("_domain", self.domain.clone()),
                ("_back", back.clone()),
            ],
            // A group without members can have deleted people.
            rows: self.entries.iter().map(row).collect(),
            names: self.entries.iter().map(|entry| entry.name.clone()).collect(),
            offers_force: false,
            stops_on_warning: values.contains(STOP_FIELD),
            back,
        }
    }

    fn input(&self, values: &FormValues) -> OperationResult<MoveAllGroupMembers> {
        let mut input = MoveAllGroupMembers {
            from: Vec::new(),
            to: Vec::new(),
            force: values.contains("force"),
            stop_on_warning: values.contains(STOP_FIELD),
        };
        for (field, typed) in &values.0 {
            if let Some(from) = field.strip_prefix(FIELD_PREFIX)
                && !typed.trim().is_empty()
            {
                input.from.push(parse_required("group", from)?);
                input.to.push(parse_required("group", &self.address_of(typed.trim())?)?);
            }
        }
        Ok(input)
    }
}

/// The name with its first number raised by one: `Class 6b` for `Class 5b`.
fn next_name(name: &str) -> Option<String> {
    let (before, digits, after) = split_at_number(name)?;
    let next = digits.parse::<u64>().ok()?.checked_add(1)?;
    Some(format!("{before}{next:0width$}{after}", width = digits.len()))
}

pub(crate) fn is_form_of(entry: &OperationEntry) -> bool {
    entry.metadata.name == MoveAllGroupMembers::METADATA.name
}

/// Shows the form. With the parameter `_suggest`, it is filled in with the next classes.
pub(crate) async fn show(request: &ConsoleRequest, entry: &OperationEntry) -> OperationResult<FormOutcome> {
    let mut values = request.query.clone();
    let groups = MovableGroups::load(request, &values).await?;
    let mut page = forms::page(request, entry, &values);
    let mut notices = Vec::new();
    if values.contains("_suggest") {
        let (suggested, warning) = groups.next_classes();
        if suggested.is_empty() {
            let text =
                "No group has a number for which a group with the next number exists, as with 5a and 6a.";
            notices.push(NoticeBox::new(StatusTone::Plain, text));
        }
        values.0.extend(suggested);
        notices.extend(warning);
    }
    let query = [("_domain", groups.domain.as_str()), ("_back", values.get("_back")), ("_suggest", "yes")];
    page.set_actions([Some(PageLink::new("Fill in the next classes", address(&request.path, &query)))]);
    page.add(groups.form(request, &values, notices));
    Ok(FormOutcome::Page(StatusCode::OK, Box::new(page)))
}

/// Moves the members of the groups whose rows are filled in.
pub(crate) async fn submit(
    request: &ConsoleRequest,
    entry: &OperationEntry,
    values: &FormValues,
) -> FormOutcome {
    let groups = match MovableGroups::load(request, values).await {
        Ok(groups) => groups,
        Err(error) => return FormOutcome::Page(error_status(&error), Box::new(error_page("", &error))),
    };
    let mut page = forms::page(request, entry, values);
    let result = async {
        let input = groups.input(values)?;
        let report = request.call(&input).await?;
        OperationResult::Ok((input.format_output(&report), report.warnings))
    };
    match &result.await {
        Ok((lines, warnings)) if warnings.is_empty() => forms::done(values, &lines.join(". ")),
        Ok((lines, warnings)) => {
            page.intro.clear();
            page.add(NoticeBox::new(StatusTone::Good, "Done."));
            custom_output::add_sentences(&mut page, lines, warnings);
            FormOutcome::Page(StatusCode::OK, Box::new(page))
        }
        Err(error) => {
            let form = groups.form(request, values, vec![NoticeBox::error(error)]);
            page.add(GroupMovesForm { offers_force: error.kind == ControlErrorKind::Conflict, ..form });
            FormOutcome::Page(error_status(error), Box::new(page))
        }
    }
}
