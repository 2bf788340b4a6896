//! Generates the form of an operation from its input fields, and handles its submission.
//!
//! Field names that begin with `_` belong to the console: `_proof` is the CSRF token, `_sure` confirms a destructive
//! operation, `_back` is the previous page, `_next` is the page to show afterwards, `_run` starts a read-only
//! operation, `_domain` is the domain for names that are typed without one, `_task` reduces a form to one task
//! (`group_forms.rs`), and `_shown` has the values that the form showed (`edits.rs`). `_chosen` says that another page
//! has chosen the form's subject (`selection.rs`, `subjects.rs`).

use actix_web::http::StatusCode;
use askama::Template;
use serde_json::Value;
use stentor_admin::limits::CONTROL_SHORT_TIMEOUT;
use stentor_admin::{ControlError, FieldKind, InputField, OperationEffect, OperationEntry, OperationResult};

use crate::edits::{CurrentValues, FormEdits, SHOWN_FIELD};
use crate::field_checks::check_fields;
use crate::group_forms::{self, GroupTask};
use crate::guard::cross_site_error;
use crate::humanize::sentence;
use crate::inputs::{FieldOption, FormContext, FormInput};
use crate::layout::error_status;
use crate::limits::FLASH_BYTES_MAX;
use crate::pages::{OPERATIONS_PATH, joining, section_of};
use crate::request::{ConsoleRequest, FormValues, too_large};
use crate::selection::CHOSEN_FIELD;
use crate::subjects::FormSubject;
use crate::view::{ConsolePage, NoticeBox, PageLink, StatusTone};
use crate::{custom_output, generic_output, group_moves, selection, subjects, titles};

/// The response to showing or submitting a form.
pub(crate) enum FormOutcome {
    Page(StatusCode, Box<ConsolePage>),
    /// The operation was carried out. The page at `next` says so.
    Done {
        next: String,
        flash: String,
    },
}

#[derive(Template)]
#[template(path = "form.html")]
struct OperationForm {
    entry: &'static OperationEntry,
    notice: Option<NoticeBox>,
    hidden: Vec<(String, String)>,
    /// The names and values of the fields that name the subject, which the page shows in its own way.
    fixed: Vec<(String, String)>,
    inputs: Vec<FormInput>,
    /// The domains to choose from for names that are typed without one. Empty if there is no choice.
    domains: Vec<String>,
    /// The one of them that is chosen.
    domain: String,
    /// The accounts that fields suggest.
    accounts: Vec<FieldOption>,
    is_reading: bool,
    /// The text of a box that the person must tick.
    confirmation: Option<&'static str>,
    has_dry_run: bool,
    button: String,
    back: String,
}

impl OperationForm {
    /// The form with these values.
    fn new(
        request: &ConsoleRequest,
        entry: &'static OperationEntry,
        form_context: &FormContext,
        values: &FormValues,
    ) -> Self {
        let mut fields = entry.fields();
        for field in fields.iter_mut().filter(|field| is_new_password(entry, field)) {
            field.description += &format!(". At least {} characters", request.password_length_min());
        }
        let is_reading = is_reading(entry);
        let has_dry_run = fields.iter().any(|field| field.name == "dry_run");
        let task = GroupTask::find(entry, values);
        if let Some(task) = task {
            fields = task.visible_fields(&fields);
        }
        let inputs = form_context.inputs(fields, values);
        // A form has one menu of domains, so that no two can disagree.
        let shows_host = inputs.iter().any(|input| input.field.name == "host");
        let is_resubmitted = values.contains("_proof") || values.contains("_run");
        let has_choice = !shows_host
            && (!form_context.is_named || is_resubmitted && !values.contains(CHOSEN_FIELD))
            && form_context.domains.len() > 1
            && inputs.iter().any(FormInput::needs_domain);
        let own = if is_reading { ("_run", "yes") } else { ("_proof", request.csrf_token.as_str()) };
        let shown = form_context.current_values().map(CurrentValues::to_json).unwrap_or_default();
        let mut kept = vec!["_back", "_next", CHOSEN_FIELD];
        if !has_choice {
            kept.push("_domain");
        }
        if !shows_host && form_context.domains.len() == 1 {
            kept.push("host");
        }
        let kept = kept.into_iter().map(|name| (name, values.get(name)));
        let hidden = kept.chain([own, (SHOWN_FIELD, shown.as_str())]);
        let hidden = hidden.chain(task.map(GroupTask::hidden_values).unwrap_or_default());
        Self {
            entry,
            notice: None,
            hidden: hidden
                .filter(|(_, value)| !value.is_empty())
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            fixed: Vec::new(),
            inputs,
            domains: if has_choice { form_context.domains.clone() } else { Vec::new() },
            domain: form_context.domain.clone(),
            accounts: form_context.accounts.clone(),
            is_reading,
            confirmation: confirmation(entry),
            has_dry_run,
            button: task.map_or_else(|| titles::button(entry), |task| task.title.to_owned()),
            back: safe_return_path(values.get("_back")).to_owned(),
        }
    }

    /// Hides the fields that name the form's subject.
    fn with_subject(mut self, subject: &FormSubject, values: &FormValues) -> Self {
        for name in &subject.fixed_fields {
            self.inputs.retain(|input| input.field.name != *name);
            self.fixed.push((name.clone(), values.all(name)));
        }
        if let Some(button) = subject.button {
            self.button = button.to_owned();
        }
        self
    }

    /// Reduces the form to a button that sends these values again and continues at `after`.
    fn next_page(self, values: &FormValues, after: String) -> Self {
        let mut hidden: Vec<_> = values.0.iter().filter(|(name, _)| name != "after").cloned().collect();
        hidden.push(("after".to_owned(), after));
        Self {
            hidden,
            inputs: Vec::new(),
            domains: Vec::new(),
            accounts: Vec::new(),
            button: "Next page".to_owned(),
            confirmation: None,
            has_dry_run: false,
            ..self
        }
    }
}

/// True if the operation only reads and takes no password, so that its form's values can be in the URL.
fn is_reading(entry: &OperationEntry) -> bool {
    matches!(entry.metadata.effect, OperationEffect::Reads | OperationEffect::Discloses)
        && entry.fields().iter().all(|field| field.kind != FieldKind::Secret)
}

fn is_new_password(entry: &OperationEntry, field: &InputField) -> bool {
    field.kind == FieldKind::Secret && !field.is_setting && entry.metadata.effect == OperationEffect::Changes
}

fn confirmation(entry: &OperationEntry) -> Option<&'static str> {
    match entry.metadata.effect {
        OperationEffect::Destroys => Some("I understand that this cannot be undone"),
        OperationEffect::Stops => Some("I understand that this stops the server that serves this page"),
        OperationEffect::Reads | OperationEffect::Discloses | OperationEffect::Changes => None,
    }
}

/// Returns `address` if it is a console page, otherwise a default. So no link can make a form lead to another site.
pub(crate) fn safe_return_path(address: &str) -> &str {
    let is_own = address.starts_with("/console/") && address.bytes().all(|byte| byte.is_ascii_graphic());
    if is_own { address } else { OPERATIONS_PATH }
}

pub(crate) fn page(request: &ConsoleRequest, entry: &OperationEntry, values: &FormValues) -> ConsolePage {
    let (title, intro) = match GroupTask::find(entry, values) {
        Some(task) => (task.title.to_owned(), task.intro.to_owned()),
        None => titles::heading(entry),
    };
    let back = safe_return_path(values.get("_back"));
    match section_of(&request.path) {
        own if !own.is_empty() && values.get("_back").is_empty() => {
            ConsolePage { intro, ..ConsolePage::new(own, title) }
        }
        _ => ConsolePage {
            back: Some(PageLink::new("Back", back)),
            intro,
            ..ConsolePage::new(section_of(back), title)
        },
    }
}

/// Refuses an operation that the caller's role does not allow. Dispatch checks the role again, and also the domain.
pub(crate) fn require_allowed(
    request: &ConsoleRequest,
    entry: &'static OperationEntry,
) -> OperationResult<&'static OperationEntry> {
    let metadata = &entry.metadata;
    match request.caller.may_call(metadata) {
        true => Ok(entry),
        false if metadata.is_local => Err(ControlError::forbidden(
            "this operation is only available from the command line on the server",
        )),
        false => Err(ControlError::forbidden(format!(
            "this operation needs the role {}; ask an administrator for that role",
            metadata.role
        ))),
    }
}

/// Shows the form, filled in from the query string. A read-only operation is also run, if `may_run` is set and all
/// required fields have a value.
pub(crate) async fn show(
    request: &ConsoleRequest,
    entry: &'static OperationEntry,
    may_run: bool,
) -> OperationResult<FormOutcome> {
    let entry = require_allowed(request, entry)?;
    if let Some(page) = joining::show_form(request, entry, may_run).await? {
        return Ok(FormOutcome::Page(StatusCode::OK, Box::new(page)));
    }
    if group_moves::is_form_of(entry) {
        return group_moves::show(request, entry).await;
    }
    // A link on another site must not make the server read a subject.
    if !may_run && request.query.contains(CHOSEN_FIELD) {
        return Err(cross_site_error());
    }
    let values = &selection::initial_values(request, entry).await?;
    let required: Vec<_> = entry.fields().into_iter().filter(|field| field.is_required).collect();
    let is_complete = required.iter().all(|field| !values.get(&field.name).is_empty());
    // Such an operation may read the whole store, or is in the audit log. So it waits for its button.
    let waits = required.is_empty()
        && (entry.metadata.timeout > CONTROL_SHORT_TIMEOUT
            || entry.metadata.effect != OperationEffect::Reads);
    let is_requested = !values.get("_run").is_empty() || is_complete && !waits;
    if is_reading(entry) && may_run && is_requested {
        return Ok(submit(request, entry, values.clone()).await);
    }
    let mut page = page(request, entry, values);
    let subject = if may_run {
        subjects::add(&mut page, request, entry, values).await?
    } else {
        FormSubject::default()
    };
    let form = OperationForm::new(request, entry, &FormContext::load(request, entry, values).await, values);
    page.add(form.with_subject(&subject, values));
    Ok(FormOutcome::Page(StatusCode::OK, Box::new(page)))
}

/// Calls the operation with the values of its form.
pub(crate) async fn submit(
    request: &ConsoleRequest,
    entry: &'static OperationEntry,
    mut values: FormValues,
) -> FormOutcome {
    if let Some(outcome) = joining::submit_form(request, entry, &values).await {
        return outcome;
    }
    if group_moves::is_form_of(entry) {
        return group_moves::submit(request, entry, &values).await;
    }
    let form_context = FormContext::load(request, entry, &values).await;
    let edits = form_context.current_values().map(|current| current.compare(&values)).unwrap_or_default();
    // These fields are not saved, and show their current values if the form comes back.
    values.0.retain(|(name, _)| !edits.untouched.contains(name));
    let mut page = page(request, entry, &values);
    let form = OperationForm::new(request, entry, &form_context, &values);
    let is_dry_run = form.has_dry_run && values.get("dry_run") == "true";
    let (input, output) = match call(request, entry, &form_context, &values, &edits, is_dry_run).await {
        Ok(Some(called)) => called,
        Ok(None) => return done(&values, "nothing was changed"),
        Err(error) => {
            // If the subject cannot be shown, the form shows the fields that name it.
            let subject = subjects::add(&mut page, request, entry, &values).await.unwrap_or_default();
            let notice = Some(NoticeBox::error(&error));
            page.add(OperationForm { notice, ..form.with_subject(&subject, &values) });
            return FormOutcome::Page(error_status(&error), Box::new(page));
        }
    };
    let lines = if form.inputs.iter().any(|input| input.field.is_setting) {
        vec!["the settings are saved".to_owned()]
    } else {
        entry.format_output(&input, &output)
    };
    let failure = entry.failure(&input, &output);
    if let Some(failure) = &failure {
        page.add(NoticeBox::error(failure));
    }
    let warnings = custom_output::warnings(&output);
    let has_succeeded =
        failure.is_none() && !lines.iter().all(|line| custom_output::is_warning(line, &warnings));
    if is_dry_run {
        page.add(NoticeBox::new(StatusTone::Plain, "Nothing was changed. This is what would happen."));
        custom_output::add(&mut page, request, entry, &input, &output).await;
        page.add(form);
    } else if matches!(entry.metadata.effect, OperationEffect::Reads | OperationEffect::Discloses) {
        custom_output::add(&mut page, request, entry, &input, &output).await;
        if !custom_output::has_own_paging(entry)
            && let Some(after) = generic_output::resume_cursor(entry, &output)
        {
            page.add(OperationForm::new(request, entry, &form_context, &values).next_page(&values, after));
        }
        match form.inputs.as_slice() {
            [] => {}
            // A button on the page of this account or room has led here.
            [only] if only.field.is_required && values.get("_run").is_empty() => {
                page.intro.clone_from(&only.value)
            }
            _ => page.add(form),
        }
    } else if let [line] = lines.as_slice()
        && has_succeeded
        && line.len() < FLASH_BYTES_MAX
        && generic_output::secret(&output).is_none()
    {
        return done(&values, line);
    } else {
        page.intro.clear();
        // The previous page may have been about something that is now gone.
        if !values.get("_next").is_empty() {
            page.back = Some(PageLink::new("Back", safe_return_path(values.get("_next"))));
        }
        if has_succeeded && generic_output::secret(&output).is_none() {
            page.add(NoticeBox::new(StatusTone::Good, "Done."));
        }
        custom_output::add(&mut page, request, entry, &input, &output).await;
    }
    FormOutcome::Page(StatusCode::OK, Box::new(page))
}

/// Leaves the form for the next page, which shows this message.
pub(crate) fn done(values: &FormValues, message: &str) -> FormOutcome {
    let next = Some(values.get("_next")).filter(|next| !next.is_empty()).unwrap_or(values.get("_back"));
    FormOutcome::Done { next: safe_return_path(next).to_owned(), flash: sentence(message) }
}

/// Calls the operation, and returns its input and its output. `None` if the person has changed none of the current values.
async fn call(
    request: &ConsoleRequest,
    entry: &OperationEntry,
    form_context: &FormContext,
    values: &FormValues,
    edits: &FormEdits,
    is_dry_run: bool,
) -> OperationResult<Option<(Value, Value)>> {
    // Without the current values, the form would save all its fields.
    let current = form_context.current.as_ref().map_err(Clone::clone)?;
    if edits.is_other_subject {
        return Err(ControlError::conflict(format!(
            "nothing was saved, because you opened the form for another domain, room, group or account. \
             {} Check your choice, and save again to give it the values below",
            edits.conflicts.join(" ")
        )));
    }
    if !edits.conflicts.is_empty() {
        return Err(ControlError::conflict(format!(
            "nothing was saved, because somebody else has changed this after you opened the form. \
             {} Save again to overwrite that change with your value",
            edits.conflicts.join(" ")
        )));
    }
    if confirmation(entry).is_some() && !is_dry_run && values.get("_sure").is_empty() {
        return Err(ControlError::bad_request("tick the box below to confirm it"));
    }
    let fields = entry.fields();
    let passwords =
        fields.iter().filter(|field| is_new_password(entry, field)).map(|field| values.get(&field.name));
    for password in passwords.filter(|text| !text.is_empty()) {
        request.check_password_length(password)?;
    }
    let mut input = request.parse_form(entry, &form_context.domain, values).await?;
    if fields.iter().any(|field| field.name == "group") {
        group_forms::check_typed_names(&input)?;
    }
    if edits.changed.is_empty() && current.as_ref().is_some_and(|current| current.is_only_subject(&input)) {
        return Ok(None);
    }
    // An empty field is left out of an input, but a person who has emptied it wants the value removed.
    if let Some(input) = input.as_object_mut() {
        for field in fields.iter().filter(|field| edits.changed.contains(&field.name)) {
            let empty = if field.is_list { Value::Array(Vec::new()) } else { Value::from("") };
            input.entry(field.name.as_str()).or_insert(empty);
        }
    }
    check_fields(&fields, &input)?;
    if input.to_string().len() > entry.metadata.input_bytes_max {
        return Err(too_large(entry.metadata.input_bytes_max));
    }
    let output = request.dispatch(entry.metadata.name, input.clone()).await?;
    Ok(Some((input, output)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_leads_only_to_the_console() {
        for address in
            ["", "//elsewhere.example/console/", "https://elsewhere.example", "javascript:1", "/console/\r\n"]
        {
            assert_eq!(safe_return_path(address), OPERATIONS_PATH, "{address}");
        }
        assert_eq!(safe_return_path("/console/accounts?q=a"), "/console/accounts?q=a");
    }
}
