//! The fields of a form as people see them: with labels, with things to pick, and without the need to type a domain.

use stentor_admin::operations::people::group_batches::ChangeGroups;
use stentor_admin::operations::people::group_list::{self, GroupEntry};
use stentor_admin::operations::people::user_list;
use stentor_admin::{FieldKind, InputField, Operation, OperationEntry, OperationResult};

use crate::edits::CurrentValues;
use crate::humanize::{label, sentence};
use crate::limits::{SUGGESTED_ACCOUNTS_MAX, SUGGESTED_GROUPS_MAX};
use crate::people;
use crate::request::{ConsoleRequest, FormValues, parse_optional};
use crate::selection::CHOSEN_FIELD;
use crate::titles::without_commands;
use stentor_admin::names::sort_key;

/// Fields that nobody fills in. Buttons set them, or the owner of an account does.
const HIDDEN_FIELDS: [&str; 3] = ["after", "dry_run", "picture"];

/// The operations whose fields for one group are menus. They take only groups that exist, and none of a directory.
const GROUP_MENU_OPERATIONS: [&str; 2] = ["group.add", "group.move"];

/// The fields that are of no use once another page has chosen the subject, each with its operation.
const UNUSED_WITH_SUBJECT: [(&str, &str); 3] =
    [("group.add", "name"), ("report.dismiss", "about"), ("report.dismiss", "host")];

/// A value that a form offers to pick.
#[derive(Clone)]
pub(crate) struct FieldOption {
    pub value: String,
    /// The name of the person or the group. Empty if there is none.
    pub name: String,
}

/// The server state that a form needs.
pub(crate) struct FormContext {
    /// The domains to choose from.
    pub domains: Vec<String>,
    /// The domain of a name that is typed without one.
    pub domain: String,
    /// True if the form's address or values have named that domain.
    pub is_named: bool,
    /// The first accounts of that domain, if a field takes one.
    pub accounts: Vec<FieldOption>,
    /// True if the domain has further accounts.
    has_more_accounts: bool,
    /// The first groups of that domain, if a field offers them.
    groups: Vec<FieldOption>,
    /// The addresses of the groups that are not offered, because nobody chooses their members.
    automatic_groups: Vec<String>,
    /// True if the domain has further groups.
    has_more_groups: bool,
    /// True if a field for one group is a menu.
    has_group_menus: bool,
    /// True if the groups to tick are the form's subject, so that a person may want all of them.
    changes_groups: bool,
    /// The fields that the form's subject makes needless.
    unused_fields: Vec<&'static str>,
    /// The current values, if the form edits some. The error says why they could not be read.
    pub current: OperationResult<Option<CurrentValues>>,
}

impl FormContext {
    pub(crate) async fn load(request: &ConsoleRequest, entry: &OperationEntry, values: &FormValues) -> Self {
        let fields = entry.fields();
        let domains = request.domains().await;
        let chosen = ["host", "_domain"]
            .map(|name| values.get(name).to_owned())
            .into_iter()
            .find(|value| !value.is_empty());
        let named =
            chosen.or_else(|| fields.iter().find_map(|field| request.host_of(values.get(&field.name))));
        let domain = named.clone().or(domains.first().cloned()).unwrap_or_default();
        let current = CurrentValues::load(request, entry, &domain, values).await;
        let mut known = Self {
            domains,
            domain,
            is_named: named.is_some(),
            accounts: Vec::new(),
            has_more_accounts: false,
            groups: Vec::new(),
            automatic_groups: Vec::new(),
            has_more_groups: false,
            has_group_menus: GROUP_MENU_OPERATIONS.contains(&entry.metadata.name),
            changes_groups: entry.metadata.name == ChangeGroups::METADATA.name,
            unused_fields: Vec::new(),
            current,
        };
        let is_new = matches!(entry.metadata.name, "user.add" | "group.remove");
        let is_chosen = values.contains(CHOSEN_FIELD);
        for (operation, field) in UNUSED_WITH_SUBJECT {
            if is_chosen && operation == entry.metadata.name {
                known.unused_fields.push(field);
            }
        }
        if !is_new
            && !is_chosen
            && fields
                .iter()
                .any(|field| takes_account(field) && (field.is_list || values.get(&field.name).is_empty()))
        {
            (known.accounts, known.has_more_accounts) =
                first_accounts(request, named.as_deref().unwrap_or_default()).await.unwrap_or_default();
        }
        let offers_groups = known.has_group_menus || fields.iter().any(takes_groups);
        if offers_groups || fields.iter().any(takes_optional_group) {
            known.load_groups(request, offers_groups && !known.changes_groups).await;
        }
        known
    }

    /// Reads the first groups of the domain. With `is_joined`, it offers only those that people can be added to.
    async fn load_groups(&mut self, request: &ConsoleRequest, is_joined: bool) {
        let (entries, has_more) = first_group_entries(request, &self.domain).await.unwrap_or_default();
        self.has_more_groups = has_more;
        for entry in entries {
            if is_joined && !entry.has_chosen_members() {
                self.automatic_groups.push(entry.group);
            } else {
                self.groups.push(FieldOption { value: entry.group, name: entry.name });
            }
        }
    }

    /// The current values, if the form edits some and they could be read.
    pub(crate) fn current_values(&self) -> Option<&CurrentValues> {
        self.current.as_ref().ok()?.as_ref()
    }

    /// The fields to show, with these values.
    pub(crate) fn inputs(&self, fields: Vec<InputField>, values: &FormValues) -> Vec<FormInput> {
        let is_shown = |field: &InputField| match field.name.as_str() {
            // Without the current values, a box that is not ticked would turn its setting off.
            _ if field.is_setting => self.current_values().is_some(),
            "settings" => self.current_values().is_none(),
            // It is offered after the server has refused the form.
            "force" => values.contains("_proof"),
            "host" => self.domains.len() != 1,
            name => !HIDDEN_FIELDS.contains(&name) && !self.unused_fields.contains(&name),
        };
        fields.into_iter().filter(is_shown).map(|field| self.input(field, values)).collect()
    }

    /// Builds the input for one field. A password is never sent back to the browser.
    fn input(&self, mut field: InputField, values: &FormValues) -> FormInput {
        let current = self.current_values().and_then(|current| current.get(&field.name));
        let current = if values.contains(&field.name) { None } else { current };
        let value = match current {
            _ if field.kind == FieldKind::Secret => String::new(),
            Some(text) => text.to_owned(),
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
        // A browser would submit the first choice in place of a value that is not among them.
        if let FieldKind::Choice(choices) = &mut field.kind
            && current.is_some()
            && !field.is_list
            && !choices.contains(&value)
        {
            choices.push(value.clone());
        }
        let offered = match &field.kind {
            FieldKind::Choice(words) if field.is_list => {
                words.iter().map(|word| FieldOption { value: word.clone(), name: String::new() }).collect()
            }
            _ if field.is_list && takes_account(&field) => self.accounts.clone(),
            _ if takes_groups(&field) => self.groups.clone(),
            _ => Vec::new(),
        };
        let mut rest: Vec<_> =
            value.lines().filter(|line| !offered.iter().any(|option| option.value == *line)).collect();
        if current.is_some() {
            rest.retain(|line| !self.automatic_groups.iter().any(|group| group == line));
        }
        let with_state = |option: FieldOption| {
            let is_ticked = value.lines().any(|line| line == option.value);
            (option, is_ticked)
        };
        let boxes = offered.into_iter().map(with_state).collect();
        FormInput {
            menu: self.menu(&field, &value),
            groups: if takes_optional_group(&field) { self.groups.clone() } else { Vec::new() },
            cut_remark: self.cut_remark(&field),
            offers_all: takes_account(&field) || self.changes_groups,
            value: if field.is_list { rest.join("\n") } else { value.clone() },
            boxes,
            field,
        }
    }

    /// The groups to choose from in a field for one group. Empty if the field must be typed.
    fn menu(&self, field: &InputField, value: &str) -> Vec<FieldOption> {
        let is_offered = value.is_empty() || self.groups.iter().any(|group| group.value == value);
        let is_one_group = field.format == "group" && !field.is_list;
        // Without a named domain, the person may want a group of another one.
        let is_complete = !self.has_more_groups && (self.is_named || self.domains.len() == 1);
        if self.has_group_menus && is_one_group && is_offered && is_complete {
            self.groups.clone()
        } else {
            Vec::new()
        }
    }

    /// The sentence that says that a field's boxes are only a part of what can be chosen.
    fn cut_remark(&self, field: &InputField) -> Option<String> {
        if takes_account(field) && self.has_more_accounts {
            Some(format!(
                "Only the first {} accounts are listed. Type the names of others below, or select any number of \
                 people on the page “Accounts”.",
                self.accounts.len()
            ))
        } else if takes_groups(field) && self.has_more_groups {
            Some(format!(
                "Only the first {} groups are listed. Type the addresses of others below.",
                self.groups.len()
            ))
        } else {
            None
        }
    }
}

/// The first accounts of a host, or of all hosts if `host` is empty. Also returns whether there are more.
async fn first_accounts(request: &ConsoleRequest, host: &str) -> OperationResult<(Vec<FieldOption>, bool)> {
    let input = user_list::ListUsers {
        host: parse_optional("host", host)?,
        limit: Some(SUGGESTED_ACCOUNTS_MAX as u16),
        ..user_list::ListUsers::default()
    };
    let list = request.call(&input).await?;
    let addresses: Vec<&str> = list.entries.iter().map(|user| user.jid.as_str()).collect();
    let profiles = people::profiles(request, &addresses).await?;
    let option = |jid: &str| FieldOption {
        value: jid.to_owned(),
        name: profiles.get(jid).and_then(|profile| profile.names.label()).unwrap_or_default(),
    };
    Ok((addresses.into_iter().map(option).collect(), list.has_more))
}

/// The first groups of a host, by their names. Also returns whether there are more.
pub(crate) async fn first_group_entries(
    request: &ConsoleRequest,
    host: &str,
) -> OperationResult<(Vec<GroupEntry>, bool)> {
    read_first_groups(request, host, false).await
}

/// The [first groups](first_group_entries) of a host, with the numbers of their invited people.
pub(crate) async fn first_groups_with_invited(
    request: &ConsoleRequest,
    host: &str,
) -> OperationResult<(Vec<GroupEntry>, bool)> {
    read_first_groups(request, host, true).await
}

async fn read_first_groups(
    request: &ConsoleRequest,
    host: &str,
    invited: bool,
) -> OperationResult<(Vec<GroupEntry>, bool)> {
    let input = group_list::ListGroups {
        invited,
        host: parse_optional("host", host)?,
        prefix: None,
        limit: Some(SUGGESTED_GROUPS_MAX as u16),
        after: None,
    };
    let mut list = request.call(&input).await?;
    list.entries.sort_by_cached_key(|entry| sort_key(&entry.name));
    Ok((list.entries, list.has_more))
}

fn takes_groups(field: &InputField) -> bool {
    field.is_list && field.format == "group"
}

fn takes_optional_group(field: &InputField) -> bool {
    !field.is_list && !field.is_required && field.format == "group" && field.name == "group"
}

fn takes_account(field: &InputField) -> bool {
    matches!(field.format.as_str(), "account" | "address" | "session")
}

/// A field with its value.
pub(crate) struct FormInput {
    pub field: InputField,
    pub value: String,
    /// The values of a list that can be ticked, each with its state.
    pub boxes: Vec<(FieldOption, bool)>,
    /// Set if there is more to choose than the boxes.
    pub cut_remark: Option<String>,
    /// True if a button ticks all boxes.
    pub offers_all: bool,
    /// The named values of which one can be chosen. Empty if the field has no such menu.
    pub menu: Vec<FieldOption>,
    /// The groups that the field suggests.
    pub groups: Vec<FieldOption>,
}

/// The label of a field.
pub(crate) fn label_of(field: &InputField) -> String {
    match (field.name.as_str(), field.format.as_str()) {
        _ if field.is_setting => field.description.clone(),
        ("jid", "account") => "Account".to_owned(),
        ("other", _) => "Other party".to_owned(),
        (name, _) => label(name),
    }
}

/// True if the field is shown as a text area.
pub(crate) fn is_multi_line(field: &InputField) -> bool {
    field.is_list || field.kind == FieldKind::File || field.name == "text"
}

impl FormInput {
    pub(crate) fn label(&self) -> String {
        label_of(&self.field)
    }

    pub(crate) fn kind(&self) -> &'static str {
        match self.field.kind {
            FieldKind::Secret => "password",
            FieldKind::Number => "number",
            _ => "text",
        }
    }

    pub(crate) fn is_large(&self) -> bool {
        is_multi_line(&self.field)
    }

    pub(crate) fn is_optional(&self) -> bool {
        // Only a domain with a login provider needs no password.
        let is_password = self.field.name == "password";
        !self.field.is_required && self.field.default.is_none() && !self.field.is_setting && !is_password
    }

    /// True if entries can be typed below the boxes. Groups need that only if one has no box.
    pub(crate) fn takes_typed_entries(&self) -> bool {
        let has_all_groups = takes_groups(&self.field) && self.cut_remark.is_none() && self.value.is_empty();
        self.field.kind == FieldKind::Address && !has_all_groups
    }

    /// True if its boxes change with the form's domain.
    pub(crate) fn lists_groups(&self) -> bool {
        takes_groups(&self.field)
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
        let text = without_commands(&self.field.description);
        let mut help = match text.split_once(" [default: ") {
            _ if self.field.is_setting => return String::new(),
            Some((text, default)) => {
                format!("{} Default: {}.", sentence(text), default.trim_end_matches(']'))
            }
            None => sentence(&text),
        };
        let is_picked = !self.menu.is_empty() || !self.boxes.is_empty() && !self.takes_typed_entries();
        if is_picked && self.field.format == "group" {
            return help;
        }
        if self.needs_domain() && self.field.format == "group" {
            help += " The group's name is enough.";
        } else if self.needs_domain() {
            help += " The part before the @ is enough.";
            if self.field.format == "address" {
                help += " End a domain with a dot.";
            }
        }
        if self.field.is_list {
            help +=
                if self.boxes.is_empty() { " One per line." } else { " Tick them, or type one per line." };
        }
        help
    }
}
