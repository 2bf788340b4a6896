//! The fields of a form as people see them: with labels, with things to pick, and without the need to type a domain.

use serde_json::Value;
use stentor_admin::operations::user_list;
use stentor_admin::{FieldKind, InputField, OperationEntry, OperationResult};

use crate::generic_output::{at, plain};
use crate::humanize::{label, sentence};
use crate::limits::SUGGESTED_ACCOUNTS_MAX;
use crate::request::{ConsoleRequest, FormValues, parse_optional};

/// Fields that nobody fills in. Buttons set them, or the owner of an account does.
const HIDDEN_FIELDS: [&str; 3] = ["after", "dry_run", "picture"];

/// The operations whose form starts with the current values. Each is listed with the operation that shows those values,
/// and their path in its output.
const CURRENT_VALUE_SOURCES: [(&str, &str, &[&str]); 3] = [
    ("room.config", "room.show", &["values"]),
    ("room.set-defaults", "room.defaults", &["values"]),
    ("welcome.change", "welcome.show", &[]),
];

/// The server state that a form needs.
pub(crate) struct FormContext {
    /// The domains to choose from.
    pub domains: Vec<String>,
    /// The domain of a name that is typed without one.
    pub domain: String,
    /// True if the form's address or values have named that domain.
    pub is_named: bool,
    /// The first accounts of that domain, if a field takes one.
    pub accounts: Vec<String>,
    /// The current values, if the form changes settings.
    pub current: Option<Value>,
}

impl FormContext {
    pub(crate) async fn load(request: &ConsoleRequest, entry: &OperationEntry, values: &FormValues) -> Self {
        let fields = entry.fields();
        let domains = request.domains().await;
        let chosen = ["_domain", "host"]
            .map(|name| values.get(name).to_owned())
            .into_iter()
            .find(|value| !value.is_empty());
        let named =
            chosen.or_else(|| fields.iter().find_map(|field| request.host_of(values.get(&field.name))));
        let domain = named.clone().or(domains.first().cloned()).unwrap_or_default();
        let mut known =
            Self { domains, domain, is_named: named.is_some(), accounts: Vec::new(), current: None };
        let is_new = matches!(entry.metadata.name, "user.add" | "group.remove");
        if !is_new
            && fields
                .iter()
                .any(|field| takes_account(field) && (field.is_list || values.get(&field.name).is_empty()))
        {
            known.accounts =
                first_accounts(request, named.as_deref().unwrap_or_default()).await.unwrap_or_default();
        }
        if let Some((_, show, path)) =
            CURRENT_VALUE_SOURCES.into_iter().find(|(name, ..)| *name == entry.metadata.name)
        {
            let input = OperationEntry::find(show)
                .and_then(|show| show.parse_form(&known.qualify_names(request, &fields, values)));
            if let Ok(input) = input {
                known.current =
                    request.dispatch(show, input).await.ok().map(|shown| at(&shown, path).clone());
            }
        }
        known
    }

    /// Returns the values of a form, with the domain appended to each name that lacks one. In a field that also takes
    /// domains, a word with a dot counts as a domain.
    pub(crate) fn qualify_names(
        &self,
        request: &ConsoleRequest,
        fields: &[InputField],
        values: &FormValues,
    ) -> Vec<(String, String)> {
        let complete = |(name, text): &(String, String)| {
            // Browsers send each end of a line as CR LF.
            let text = text.replace("\r\n", "\n");
            let Some(field) =
                fields.iter().find(|field| field.name == *name && field.kind == FieldKind::Address)
            else {
                return (name.clone(), text);
            };
            let domain =
                if field.format == "room" { request.rooms_domain(&self.domain) } else { self.domain.clone() };
            let whole = |line: &str| match line.trim() {
                word if word.is_empty()
                    || word.contains('@')
                    || field.format == "address" && word.contains('.') =>
                {
                    word.to_owned()
                }
                word => format!("{word}@{domain}"),
            };
            (name.clone(), text.lines().map(whole).collect::<Vec<_>>().join("\n"))
        };
        values.0.iter().map(complete).collect()
    }

    /// The fields to show, with these values.
    pub(crate) fn inputs(&self, fields: Vec<InputField>, values: &FormValues) -> Vec<FormInput> {
        let is_shown = |field: &InputField| match field.name.as_str() {
            // Without the current values, a box that is not ticked would turn its setting off.
            _ if field.is_setting => self.current.is_some(),
            "settings" => self.current.is_none(),
            "host" => self.domains.len() != 1,
            name => !HIDDEN_FIELDS.contains(&name),
        };
        fields.into_iter().filter(is_shown).map(|field| self.input(field, values)).collect()
    }

    /// Builds the input for one field. A password is never sent back to the browser.
    fn input(&self, mut field: InputField, values: &FormValues) -> FormInput {
        let current = self.current.as_ref().and_then(|current| current.get(&field.name));
        let is_given = values.0.iter().any(|(name, _)| *name == field.name);
        let current = if is_given { None } else { current };
        let value = match current {
            _ if field.kind == FieldKind::Secret => String::new(),
            Some(Value::Bool(is)) => is.to_string(),
            Some(Value::Array(words)) => words.iter().map(plain).collect::<Vec<_>>().join("\n"),
            Some(value) => plain(value),
            None if field.is_list => values.all(&field.name),
            None => Some(values.get(&field.name))
                .filter(|text| !text.is_empty())
                .or(field.default.as_deref())
                .unwrap_or_default()
                .to_owned(),
        };
        if field.name == "host" && self.domains.len() < SUGGESTED_ACCOUNTS_MAX {
            field.kind = FieldKind::Choice(self.domains.clone());
        }
        let offered = match &field.kind {
            FieldKind::Choice(words) if field.is_list => words.as_slice(),
            _ if field.is_list && takes_account(&field) => &self.accounts,
            _ => &[],
        };
        let boxes =
            offered.iter().map(|word| (word.clone(), value.lines().any(|line| line == word))).collect();
        let rest: Vec<_> = value.lines().filter(|line| !offered.iter().any(|word| word == line)).collect();
        FormInput { value: if field.is_list { rest.join("\n") } else { value.clone() }, boxes, field }
    }
}

/// The addresses of the first accounts of a host, or of all hosts if `host` is empty.
async fn first_accounts(request: &ConsoleRequest, host: &str) -> OperationResult<Vec<String>> {
    let input = user_list::List {
        host: parse_optional("host", host)?,
        prefix: None,
        limit: Some(SUGGESTED_ACCOUNTS_MAX as u16),
        after: None,
    };
    let list = request.call(&input).await?;
    Ok(list.entries.into_iter().map(|user| user.jid).collect())
}

fn takes_account(field: &InputField) -> bool {
    matches!(field.format.as_str(), "account" | "address" | "session")
}

/// A field with its value.
pub(crate) struct FormInput {
    pub field: InputField,
    pub value: String,
    /// The values of a list that can be ticked, each with its state.
    pub boxes: Vec<(String, bool)>,
}

impl FormInput {
    pub(crate) fn label(&self) -> String {
        match (self.field.name.as_str(), self.field.format.as_str()) {
            _ if self.field.is_setting => self.field.description.clone(),
            ("jid", "account") => "Account".to_owned(),
            ("other", _) => "The other side".to_owned(),
            (name, _) => label(name),
        }
    }

    pub(crate) fn kind(&self) -> &'static str {
        match self.field.kind {
            FieldKind::Secret => "password",
            FieldKind::Number => "number",
            _ => "text",
        }
    }

    pub(crate) fn is_large(&self) -> bool {
        self.field.is_list || self.field.kind == FieldKind::File || self.field.name == "text"
    }

    pub(crate) fn is_optional(&self) -> bool {
        !self.field.is_required && self.field.default.is_none() && !self.field.is_setting
    }

    pub(crate) fn takes_account(&self) -> bool {
        takes_account(&self.field)
    }

    /// True if a domain is added to what is typed.
    pub(crate) fn needs_domain(&self) -> bool {
        self.field.kind == FieldKind::Address && !self.value.contains('@')
    }

    /// The help of the command's argument, as sentences.
    pub(crate) fn help(&self) -> String {
        let text = self.field.description.replace('`', "");
        let mut help = match text.split_once(" [default: ") {
            _ if self.field.is_setting => return String::new(),
            Some((text, default)) => {
                format!("{} Default: {}.", sentence(text), default.trim_end_matches(']'))
            }
            None => sentence(&text),
        };
        if self.needs_domain() {
            help += " The part before the @ is enough.";
        }
        if self.field.is_list {
            help += if self.boxes.is_empty() {
                " One on each line."
            } else {
                " Tick them, or type one on each line."
            };
        }
        help
    }
}
