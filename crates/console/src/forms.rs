//! The form of an operation, made from its fields, and what follows it.
//!
//! Names that begin with `_` are the console's own: `_proof` of the login, `_sure` for an operation that destroys,
//! `_back` for the page from which the person has come, `_next` for the page afterwards, `_run` for an operation
//! that only reads, and `_domain` for the names that are typed without one.

use actix_web::http::StatusCode;
use askama::Template;
use serde_json::Value;
use stentor_admin::limits::CONTROL_SHORT;
use stentor_admin::{Answer, ControlError, Effect, Entry, Field, FieldKind};

use crate::frame::status_of;
use crate::inputs::{Input, Known};
use crate::limits::NEWS_BYTES_MAX;
use crate::pages::{OPERATIONS_PATH, section_of};
use crate::view::{Link, Notice, Page, Tone};
use crate::visit::{Values, Visit, too_large};
use crate::words::sentence;
use crate::{answers, results, titles};

/// What the browser gets next.
pub(crate) enum Outcome {
    Page(StatusCode, Box<Page>),
    /// The operation was carried out. The page at `next` says so.
    Done {
        next: String,
        news: String,
    },
}

#[derive(Template)]
#[template(path = "form.html")]
struct Form {
    entry: &'static Entry,
    notice: Option<Notice>,
    hidden: Vec<(String, String)>,
    inputs: Vec<Input>,
    /// The domains to choose from for names that are typed without one. Empty if there is no choice.
    domains: Vec<String>,
    /// The accounts that fields suggest.
    accounts: Vec<String>,
    is_reading: bool,
    /// The text of a box that the person must tick.
    question: Option<&'static str>,
    has_dry_run: bool,
    button: String,
    back: String,
}

impl Form {
    /// The form with these values.
    fn new(visit: &Visit, entry: &'static Entry, known: &Known, values: &Values) -> Self {
        let mut fields = entry.fields();
        for field in fields.iter_mut().filter(|field| is_new_password(entry, field)) {
            field.description += &format!(". At least {} characters", visit.password_length_min());
        }
        let (is_reading, has_dry_run) =
            (is_reading(entry), fields.iter().any(|field| field.name == "dry_run"));
        let inputs = known.inputs(fields, values);
        let has_choice = !known.is_named && known.domains.len() > 1 && inputs.iter().any(Input::needs_domain);
        let own = if is_reading { ("_run", "yes") } else { ("_proof", visit.proof.as_str()) };
        let hidden =
            ["_back", "_next", "_domain"].map(|name| (name, values.get(name))).into_iter().chain([own]);
        Self {
            entry,
            notice: None,
            hidden: hidden
                .filter(|(_, value)| !value.is_empty())
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            inputs,
            domains: if has_choice { known.domains.clone() } else { Vec::new() },
            accounts: known.accounts.clone(),
            is_reading,
            question: question(entry),
            has_dry_run,
            button: titles::button(entry),
            back: own_page(values.get("_back")).to_owned(),
        }
    }

    /// Only a button, which sends these values again, and goes on at `after`.
    fn next_page(self, values: &Values, after: String) -> Self {
        let mut hidden: Vec<_> = values.0.iter().filter(|(name, _)| name != "after").cloned().collect();
        hidden.push(("after".to_owned(), after));
        let (inputs, domains, accounts) = Default::default();
        Self {
            hidden,
            inputs,
            domains,
            accounts,
            button: "Next page".to_owned(),
            question: None,
            has_dry_run: false,
            ..self
        }
    }
}

/// True if the form's values are in the page's address. A password never is.
fn is_reading(entry: &Entry) -> bool {
    matches!(entry.about.effect, Effect::Reads | Effect::Discloses)
        && entry.fields().iter().all(|field| field.kind != FieldKind::Secret)
}

fn is_new_password(entry: &Entry, field: &Field) -> bool {
    field.kind == FieldKind::Secret && !field.is_setting && entry.about.effect == Effect::Changes
}

fn question(entry: &Entry) -> Option<&'static str> {
    match entry.about.effect {
        Effect::Destroys => Some("I know that this cannot be undone"),
        Effect::Stops => Some("I know that this stops the server that shows this page"),
        Effect::Reads | Effect::Discloses | Effect::Changes => None,
    }
}

/// The address, if it is a page of the console. So no link can make a form lead to another site.
fn own_page(address: &str) -> &str {
    let is_own = address.starts_with("/console/") && address.bytes().all(|byte| byte.is_ascii_graphic());
    if is_own { address } else { OPERATIONS_PATH }
}

fn page(visit: &Visit, entry: &Entry, values: &Values) -> Page {
    let ((title, intro), back) = (titles::heading(entry), own_page(values.get("_back")));
    match section_of(&visit.path) {
        own if !own.is_empty() && values.get("_back").is_empty() => Page { intro, ..Page::new(own, title) },
        _ => Page { back: Some(Link::new("Back", back)), intro, ..Page::new(section_of(back), title) },
    }
}

/// Refuses an operation that the person's role does not allow. Dispatch decides again, and also about the domain.
pub(crate) fn allowed(visit: &Visit, entry: &'static Entry) -> Answer<&'static Entry> {
    let about = &entry.about;
    match visit.caller.may_call(about) {
        true => Ok(entry),
        false if about.is_local => {
            Err(ControlError::forbidden("this works only on the server's own machine"))
        }
        false => Err(ControlError::forbidden(format!("this needs the role {}", about.role))),
    }
}

/// The form, with the values of the page's address. An operation that only reads is also run, if it may be and has
/// all that it needs.
pub(crate) async fn show(visit: &Visit, entry: &'static Entry, may_run: bool) -> Answer<Outcome> {
    let (entry, values) = (allowed(visit, entry)?, &visit.query);
    let required: Vec<_> = entry.fields().into_iter().filter(|field| field.is_required).collect();
    let is_complete = required.iter().all(|field| !values.get(&field.name).is_empty());
    // Such an operation may read the whole store, or is in the audit log. So it waits for its button.
    let waits = required.is_empty()
        && (entry.about.time_limit > CONTROL_SHORT || entry.about.effect != Effect::Reads);
    let is_asked = !values.get("_run").is_empty() || is_complete && !waits;
    if is_reading(entry) && may_run && is_asked {
        return Ok(submit(visit, entry, values.clone()).await);
    }
    let mut page = page(visit, entry, values);
    page.add(Form::new(visit, entry, &Known::of(visit, entry, values).await, values));
    Ok(Outcome::Page(StatusCode::OK, Box::new(page)))
}

/// Calls the operation with the values of its form.
pub(crate) async fn submit(visit: &Visit, entry: &'static Entry, values: Values) -> Outcome {
    let known = Known::of(visit, entry, &values).await;
    let (mut page, form) = (page(visit, entry, &values), Form::new(visit, entry, &known, &values));
    let is_dry_run = form.has_dry_run && values.get("dry_run") == "true";
    let (input, output) = match call(visit, entry, &known, &values, is_dry_run).await {
        Ok(called) => called,
        Err(error) => {
            page.add(Form { notice: Some(Notice::new(Tone::Bad, sentence(&error.message))), ..form });
            return Outcome::Page(status_of(&error), Box::new(page));
        }
    };
    let show = |page: &mut Page| results::add(page, visit, entry, &input, &output);
    let lines = if known.current.is_some() {
        vec!["the settings are saved".to_owned()]
    } else {
        entry.lines(&input, &output)
    };
    if is_dry_run {
        page.add(Notice::new(Tone::Plain, "Nothing was changed. This is what would happen."));
        show(&mut page);
        page.add(form);
    } else if matches!(entry.about.effect, Effect::Reads | Effect::Discloses) {
        show(&mut page);
        if let Some(after) = answers::rest(entry, &output) {
            page.add(Form::new(visit, entry, &known, &values).next_page(&values, after));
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
        && line.len() < NEWS_BYTES_MAX
        && answers::secret(&output).is_none()
    {
        let next = Some(values.get("_next")).filter(|next| !next.is_empty()).unwrap_or(values.get("_back"));
        return Outcome::Done { next: own_page(next).to_owned(), news: sentence(line) };
    } else {
        page.intro.clear();
        if answers::secret(&output).is_none() {
            page.add(Notice::new(Tone::Good, "Done."));
        }
        show(&mut page);
    }
    Outcome::Page(StatusCode::OK, Box::new(page))
}

/// Returns the input and the answer.
async fn call(
    visit: &Visit,
    entry: &Entry,
    known: &Known,
    values: &Values,
    is_dry_run: bool,
) -> Answer<(Value, Value)> {
    if question(entry).is_some() && !is_dry_run && values.get("_sure").is_empty() {
        return Err(ControlError::bad_request("tick the box below to confirm it"));
    }
    let fields = entry.fields();
    let passwords =
        fields.iter().filter(|field| is_new_password(entry, field)).map(|field| values.get(&field.name));
    passwords.filter(|text| !text.is_empty()).try_for_each(|text| visit.check_password_length(text))?;
    let mut input = entry.input_of(&known.completed(visit, &fields, values))?;
    // Only the changed settings are sent, so that the audit log names just these.
    if let (Some(input), Some(current)) = (input.as_object_mut(), &known.current) {
        let is_setting = |name: &str| fields.iter().any(|field| field.is_setting && field.name == name);
        input.retain(|name, value| !is_setting(name) || current.get(name) != Some(value));
    }
    if input.to_string().len() > entry.about.input_bytes_max {
        return Err(too_large(entry.about.input_bytes_max));
    }
    let output = visit.dispatch(entry.about.name, input.clone()).await?;
    Ok((input, output))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_leads_only_to_the_console() {
        for address in
            ["", "//elsewhere.example/console/", "https://elsewhere.example", "javascript:1", "/console/\r\n"]
        {
            assert_eq!(own_page(address), OPERATIONS_PATH, "{address}");
        }
        assert_eq!(own_page("/console/accounts?q=a"), "/console/accounts?q=a");
    }
}
