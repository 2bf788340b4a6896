//! The form of an operation, made from its fields, and what follows it.
//!
//! Names that begin with `_` are the console's own: `_proof` of the login, `_sure` for an operation that destroys,
//! `_back` for the page from which the person has come, `_next` for the page afterwards, and `_run` for an operation
//! that only reads.

use actix_web::http::StatusCode;
use askama::Template;
use serde_json::Value;
use stentor_admin::limits::CONTROL_SHORT;
use stentor_admin::{Answer, ControlError, Effect, Entry, Field, FieldKind};

use crate::answers;
use crate::frame::status_of;
use crate::limits::{BUTTON_BYTES_MAX, NEWS_BYTES_MAX};
use crate::pages::{OPERATIONS_PATH, section_of};
use crate::view::{Link, Notice, Page, Tone};
use crate::visit::{Values, Visit, too_large};
use crate::words::{capital, sentence};

/// Fields that nobody fills in. Buttons set them.
const BY_BUTTON: [&str; 2] = ["after", "dry_run"];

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
    /// The text of a box that the person must tick.
    question: Option<&'static str>,
    has_dry_run: bool,
    button: String,
    back: String,
}

struct Input {
    field: Field,
    value: String,
}

impl Input {
    /// A password is never sent back.
    fn new(field: Field, values: &Values) -> Self {
        let value = match values.get(&field.name) {
            _ if field.kind == FieldKind::Secret => String::new(),
            "" => field.default.clone().unwrap_or_default(),
            value => value.to_owned(),
        };
        Self { field, value }
    }

    fn kind(&self) -> &'static str {
        match self.field.kind {
            FieldKind::Secret => "password",
            FieldKind::Number => "number",
            _ => "text",
        }
    }

    fn is_large(&self) -> bool {
        self.field.is_list || self.field.kind == FieldKind::File || self.field.name == "text"
    }

    fn is_optional(&self) -> bool {
        !self.field.is_required && self.field.default.is_none()
    }

    /// The help of the command's argument, as sentences.
    fn help(&self) -> String {
        let text = self.field.description.replace('`', "");
        let mut help = match text.split_once(" [default: ") {
            Some((text, default)) => {
                format!("{} Default: {}.", sentence(text), default.trim_end_matches(']'))
            }
            None => sentence(&text),
        };
        if self.field.is_list {
            help += " One on each line.";
        }
        help
    }
}

impl Form {
    /// The form with these values.
    fn new(visit: &Visit, entry: &'static Entry, values: &Values) -> Self {
        let mut fields = entry.fields();
        fields.retain(|field| !field.is_setting);
        for field in fields.iter_mut().filter(|field| is_new_password(entry, field)) {
            field.description += &format!(". At least {} characters", visit.password_length_min());
        }
        let is_reading = entry.about.effect == Effect::Reads;
        let own = if is_reading { ("_run", "yes") } else { ("_proof", visit.proof.as_str()) };
        let hidden = [own, ("_back", values.get("_back")), ("_next", values.get("_next"))];
        Self {
            entry,
            notice: None,
            hidden: hidden.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            question: question(entry),
            has_dry_run: fields.iter().any(|field| field.name == "dry_run"),
            inputs: (fields.into_iter().filter(|field| !BY_BUTTON.contains(&field.name.as_str())))
                .map(|field| Input::new(field, values))
                .collect(),
            button: button(entry),
            back: own_page(values.get("_back")).to_owned(),
        }
    }

    /// Only a button, which sends these values again, and goes on at `after`.
    fn next_page(visit: &Visit, entry: &'static Entry, values: &Values, after: String) -> Self {
        let mut hidden: Vec<_> = values.0.iter().filter(|(name, _)| name != "after").cloned().collect();
        hidden.push(("after".to_owned(), after));
        let (inputs, button) = (Vec::new(), "Next page".to_owned());
        Self { hidden, inputs, button, question: None, has_dry_run: false, ..Self::new(visit, entry, values) }
    }

    fn is_reading(&self) -> bool {
        self.entry.about.effect == Effect::Reads
    }
}

fn is_new_password(entry: &Entry, field: &Field) -> bool {
    field.kind == FieldKind::Secret && entry.about.effect == Effect::Changes
}

fn question(entry: &Entry) -> Option<&'static str> {
    match entry.about.effect {
        Effect::Destroys => Some("I know that this cannot be undone"),
        Effect::Stops => Some("I know that this stops the server that shows this page"),
        Effect::Reads | Effect::Discloses | Effect::Changes => None,
    }
}

/// The first clause of an operation's help. If it destroys something, a later clause may say so, and stays.
pub(crate) fn title(entry: &Entry) -> String {
    let summary = entry.summary();
    let comma = (entry.about.effect != Effect::Destroys).then_some(", ");
    let end = [": ", ". ", " ("].into_iter().chain(comma).filter_map(|mark| summary.find(mark)).min();
    summary.get(..end.unwrap_or(summary.len())).unwrap_or_default().to_owned()
}

/// The text of the button that calls an operation.
fn button(entry: &Entry) -> String {
    let title = title(entry);
    match entry.about.effect {
        _ if title.len() <= BUTTON_BYTES_MAX => title,
        Effect::Destroys => capital(entry.about.name.rsplit('.').next().unwrap_or_default()),
        _ => title.split(' ').take(1).collect(),
    }
}

/// The address, if it is a page of the console. So no link can make a form lead to another site.
fn own_page(address: &str) -> &str {
    let is_own = address.starts_with("/console/") && address.bytes().all(|byte| byte.is_ascii_graphic());
    if is_own { address } else { OPERATIONS_PATH }
}

fn page(entry: &Entry, values: &Values) -> Page {
    let (title, back) = (title(entry), own_page(values.get("_back")));
    let help =
        entry.input_schema().get("description").and_then(Value::as_str).unwrap_or_default().replace('`', "");
    let help = help.replace("--dry-run", "a dry run");
    let rest = help.strip_prefix(&title).filter(|rest| !rest.starts_with([',', ' '])).unwrap_or(&help);
    let paragraphs =
        rest.trim_start_matches([':', '.']).split("\n\n").map(str::trim).filter(|it| !it.is_empty());
    let intro = paragraphs.map(|paragraph| sentence(&capital(paragraph))).collect::<Vec<_>>().join(" ");
    Page { back: Some(Link::new("Back", back)), intro, ..Page::new(section_of(back), title) }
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
    // Such an operation may read the whole store, so it waits for its button.
    let is_scan = required.is_empty() && entry.about.time_limit > CONTROL_SHORT;
    let is_asked = !values.get("_run").is_empty() || is_complete && !is_scan;
    if entry.about.effect == Effect::Reads && may_run && is_asked {
        return Ok(submit(visit, entry, values.clone()).await);
    }
    let mut page = page(entry, values);
    page.add(Form::new(visit, entry, values));
    Ok(Outcome::Page(StatusCode::OK, Box::new(page)))
}

/// Calls the operation with the values of its form.
pub(crate) async fn submit(visit: &Visit, entry: &'static Entry, values: Values) -> Outcome {
    let (mut page, form) = (page(entry, &values), Form::new(visit, entry, &values));
    let is_dry_run = form.has_dry_run && values.get("dry_run") == "true";
    let (input, output) = match call(visit, entry, &values, is_dry_run).await {
        Ok(called) => called,
        Err(error) => {
            page.add(Form { notice: Some(Notice::new(Tone::Bad, sentence(&error.message))), ..form });
            return Outcome::Page(status_of(&error), Box::new(page));
        }
    };
    if is_dry_run {
        page.add(Notice::new(Tone::Plain, "Nothing was changed. This is what would happen."));
        answers::add(&mut page, entry, &output);
        page.add(form);
    } else if matches!(entry.about.effect, Effect::Reads | Effect::Discloses) {
        if !form.inputs.is_empty() {
            page.add(form);
        }
        answers::add(&mut page, entry, &output);
        if let Some(after) = answers::rest(entry, &output) {
            page.add(Form::next_page(visit, entry, &values, after));
        }
    } else if let [line] = entry.lines(&input, &output).as_slice()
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
        answers::add(&mut page, entry, &output);
    }
    Outcome::Page(StatusCode::OK, Box::new(page))
}

/// Returns the input and the answer.
async fn call(visit: &Visit, entry: &Entry, values: &Values, is_dry_run: bool) -> Answer<(Value, Value)> {
    if question(entry).is_some() && !is_dry_run && values.get("_sure").is_empty() {
        return Err(ControlError::bad_request("tick the box below to confirm it"));
    }
    let fields = entry.fields();
    let passwords =
        fields.iter().filter(|field| is_new_password(entry, field)).map(|field| values.get(&field.name));
    passwords.filter(|text| !text.is_empty()).try_for_each(|text| visit.check_password_length(text))?;
    // Browsers send each end of a line as CR LF.
    let form: Vec<_> =
        values.0.iter().map(|(name, text)| (name.clone(), text.replace("\r\n", "\n"))).collect();
    let (input, bytes_max) = (entry.input_of(&form)?, entry.about.input_bytes_max);
    if input.to_string().len() > bytes_max {
        return Err(too_large(bytes_max));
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
