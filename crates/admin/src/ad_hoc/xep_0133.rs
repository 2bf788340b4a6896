//! XEP-0133 Service Administration, version 1.3.1: the commands for which there is an operation.
//!
//! The specification fixes the nodes and the names of the fields, so this file maps them to those of the operations.
//! No operation serves the message of the day, idle users, a list of allowed addresses, a restart or a shutdown.

use serde_json::{Value, json};
use stentor_entity_core::xep_0004_forms::{self as forms, FormField, SubmittedForm};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Jid, ns};

use super::{note, truncate_lines};
use crate::inputs::AccountJid;
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, OperationEntry, OperationResult};

const FORM_TYPE: &str = "http://jabber.org/protocol/admin";
const ROSTER: &str = "get-user-roster";
const ONLINE_USERS: &str = "get-online-users-list";
const LAST_LOGIN: &str = "get-user-lastlogin";

/// A command of the specification.
pub(super) struct StandardCommand {
    pub(super) node: &'static str,
    pub(super) name: &'static str,
    pub(super) operation: &'static str,
    inputs: &'static [CommandField],
    /// The operation's fields that always have the same value, as a form would send it.
    fixed_fields: &'static [(&'static str, &'static str)],
    /// The fields of the result. Without any, the response is a note.
    results: &'static [ResultField],
    /// Set if its form is prefilled with the current values.
    current_values: Option<CurrentValues>,
}

/// The current values of a command's only field.
struct CurrentValues {
    /// The operation that shows them, and a function that extracts them from its output.
    source: (&'static str, fn(&Value) -> Vec<String>),
    /// For a list: the operation for each value that the form has dropped. The command's own runs for each new one.
    remove_operation: Option<&'static str>,
}

/// A field of a command's form.
struct CommandField {
    name: &'static str,
    kind: &'static str,
    label: &'static str,
    /// The operation's field.
    field: &'static str,
}

/// A field of a result: its name, its kind, its label, and a function that extracts its values from the output.
type ResultField = (&'static str, &'static str, &'static str, fn(&Value) -> Vec<String>);

const ACCOUNT: CommandField =
    CommandField { name: "accountjid", kind: "jid-single", label: "The account's address", field: "jid" };
/// The operation runs for each of them.
const ACCOUNTS: CommandField =
    CommandField { name: "accountjids", kind: "jid-multi", label: "The accounts' addresses", field: "jid" };
const PASSWORD: CommandField =
    CommandField { name: "password", kind: "text-private", label: "The password", field: "password" };
const PASSWORD_VERIFY: CommandField =
    CommandField { name: "password-verify", kind: "text-private", label: "The password again", field: "" };
const TEXT: CommandField =
    CommandField { name: "announcement", kind: "text-multi", label: "The announcement", field: "text" };
/// Only whole servers. A ban of one address deletes its messages, which nobody expects of a list.
const SERVERS: CommandField =
    CommandField { name: "blacklistjids", kind: "jid-multi", label: "The blocked servers", field: "domain" };
/// Limits the length of the lists in the result.
const ITEMS_MAX: CommandField = CommandField {
    name: "max_items",
    kind: "list-single",
    label: "Maximum number of addresses to show",
    field: "",
};

const fn command(
    node: &'static str,
    name: &'static str,
    operation: &'static str,
    inputs: &'static [CommandField],
) -> StandardCommand {
    StandardCommand { node, name, operation, inputs, fixed_fields: &[], results: &[], current_values: None }
}

pub(super) static STANDARD_COMMANDS: &[StandardCommand] = &[
    command("add-user", "Add User", "user.add", &[ACCOUNT, PASSWORD, PASSWORD_VERIFY]),
    command("delete-user", "Delete User", "user.remove", &[ACCOUNTS]),
    command("disable-user", "Disable User", "user.disable", &[ACCOUNTS]),
    command("reenable-user", "Re-Enable User", "user.enable", &[ACCOUNTS]),
    command("end-user-session", "End User Session", "session.kick", &[ACCOUNTS]),
    command("change-user-password", "Change User Password", "user.passwd", &[ACCOUNT, PASSWORD]),
    StandardCommand {
        results: &[
            ("ipaddresses", "text-multi", "IP addresses", |user| column(user, "sessions", "peer")),
            ("rostersize", "text-single", "Contacts", |user| number(user, "contacts")),
            ("onlineresources", "text-multi", "Sessions", |user| online_sessions(user, "sessions")),
        ],
        ..command("user-stats", "Get User Statistics", "user.show", &[ACCOUNT])
    },
    StandardCommand {
        results: &[("registereduserjids", "jid-multi", "Accounts", |page| column(page, "entries", "jid"))],
        ..command("get-registered-users-list", "Get List of Registered Users", "user.list", &[ITEMS_MAX])
    },
    StandardCommand {
        results: &[("onlineuserjids", "jid-multi", "Accounts that are online", online)],
        ..command(ONLINE_USERS, "Get List of Online Users", "session.list", &[ITEMS_MAX])
    },
    StandardCommand {
        fixed_fields: &[("online", "true")],
        ..command("announce", "Send Announcement to Online Users", "announce", &[TEXT])
    },
    StandardCommand {
        results: &[("accountjids", "jid-multi", "Account", |_| Vec::new())],
        ..command(ROSTER, "Get User Roster", "contact.list", &[ACCOUNTS])
    },
    StandardCommand {
        results: &[
            ("accountjids", "jid-multi", "Account", |page| column(page, "entries", "jid")),
            ("lastlogin", "text-single", "Last login or logout", last_seen),
        ],
        ..command(LAST_LOGIN, "Get User Last Login Time", "user.show", &[ACCOUNTS])
    },
    StandardCommand {
        results: &[("registeredusersnum", "text-single", "Accounts", |output| number(output, "accounts"))],
        ..command("get-registered-users-num", "Get Number of Registered Users", "user.count", &[])
    },
    StandardCommand {
        results: &[("disabledusersnum", "text-single", "Disabled accounts", |output| {
            number(output, "disabled")
        })],
        ..command("get-disabled-users-num", "Get Number of Disabled Users", "user.count", &[])
    },
    StandardCommand {
        results: &[("onlineusersnum", "text-single", "Accounts that are online", |output| {
            number(output, "online")
        })],
        ..command("get-online-users-num", "Get Number of Online Users", "user.count", &[])
    },
    StandardCommand {
        results: &[("disableduserjids", "jid-multi", "Disabled accounts", |output| {
            texts(output, "disabled_accounts")
        })],
        ..command("get-disabled-users-list", "Get List of Disabled Users", "user.count", &[ITEMS_MAX])
    },
    StandardCommand {
        current_values: Some(CurrentValues { source: ("welcome.show", welcome), remove_operation: None }),
        ..command(
            "set-welcome",
            "Set Welcome Message",
            "welcome.change",
            &[CommandField { name: "welcome", label: "The welcome message", ..TEXT }],
        )
    },
    command("delete-welcome", "Delete Welcome Message", "welcome.change", &[]),
    StandardCommand {
        fixed_fields: &[("role", "administer")],
        current_values: Some(CurrentValues {
            source: ("admin.list", administrators),
            remove_operation: Some("admin.revoke"),
        }),
        ..command(
            "edit-admin",
            "Edit Admin List",
            "admin.grant",
            &[CommandField { name: "adminjids", label: "The domain's administrators", ..ACCOUNTS }],
        )
    },
    StandardCommand {
        current_values: Some(CurrentValues {
            source: ("s2s.blocked", |output| texts(output, "servers")),
            remove_operation: Some("s2s.unblock"),
        }),
        ..command("edit-blacklist", "Edit Blacklist", "s2s.block", &[SERVERS])
    },
];

fn number(output: &Value, key: &str) -> Vec<String> {
    output.get(key).map(Value::to_string).into_iter().collect()
}

fn list<'a>(output: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    output.get(key).and_then(Value::as_array).into_iter().flatten()
}

fn texts(output: &Value, key: &str) -> Vec<String> {
    list(output, key).filter_map(Value::as_str).map(str::to_owned).collect()
}

fn welcome(shown: &Value) -> Vec<String> {
    shown.get("text").and_then(Value::as_str).unwrap_or_default().lines().map(str::to_owned).collect()
}

/// The accounts whose role of administrator has not expired.
fn administrators(page: &Value) -> Vec<String> {
    // Both times are in UTC and to the second, so their texts have the same order as they do.
    let now = AdminContext::timestamp(AdminContext::now());
    let is_administrator = |entry: &&Value| {
        let expires = entry.get("expires").and_then(Value::as_str);
        entry.get("role").is_some_and(|role| role == "administer")
            && expires.is_none_or(|expires| expires > now.as_str())
    };
    let entries = list(page, "entries").filter(is_administrator);
    entries.filter_map(|entry| Some(entry.get("jid")?.as_str()?.to_owned())).collect()
}

fn last_seen(page: &Value) -> Vec<String> {
    let ages = list(page, "entries").filter_map(|entry| entry.get("seen_seconds")?.as_u64());
    ages.map(|seconds| AdminContext::timestamp(AdminContext::now().saturating_sub(seconds * 1_000))).collect()
}

/// Appends the roster to the fields of the result of `get-user-roster`.
fn with_roster(form: &Element, page: &Value) -> Element {
    let item = |query: ElementBuilder, contact: &Value| {
        let attribute = |item: ElementBuilder, name| match contact.get(name).and_then(Value::as_str) {
            Some(value) => item.attr(name, value),
            None => item,
        };
        let item =
            ["jid", "name", "subscription"].into_iter().fold(query.open("item", ns::ROSTER), attribute);
        texts(contact, "groups")
            .iter()
            .fold(item, |item, group| item.open("group", ns::ROSTER).text(group).close())
            .close()
    };
    let result = ElementBuilder::new("x", ns::DATA_FORMS).attr("type", "result");
    list(page, "entries")
        .filter(|contact| !is_set(contact, "is_request_only"))
        .fold(form.children().fold(result, ElementBuilder::child).open("query", ns::ROSTER), item)
        .build()
}

fn is_set(entry: &Value, flag: &str) -> bool {
    entry.get(flag).and_then(Value::as_bool) == Some(true)
}

fn column(output: &Value, key: &str, field: &str) -> Vec<String> {
    list(output, key).filter_map(|entry| Some(entry.get(field)?.as_str()?.to_owned())).collect()
}

/// The addresses of the sessions under `key`, except those that wait to be resumed.
fn online_sessions(output: &Value, key: &str) -> Vec<String> {
    let connected = list(output, key).filter(|session| is_set(session, "is_online"));
    connected.filter_map(|session| Some(session.get("jid")?.as_str()?.to_owned())).collect()
}

/// Extends the first page of `session.list` until it has more than `limit` accounts that are online, or all of them.
/// Sleeping phones can fill many pages.
async fn online_page(
    context: &AdminContext,
    caller: &Caller,
    mut page: Value,
    limit: usize,
) -> OperationResult<Value> {
    let mut entries = Vec::new();
    loop {
        entries.extend(list(&page, "entries").filter(|session| is_set(session, "is_online")).cloned());
        let has_more = is_set(&page, "has_more");
        let connected = json!({ "entries": entries, "has_more": has_more });
        if !has_more || online(&connected).len() > limit.min(CONTROL_PAGE_ENTRIES_MAX) {
            return Ok(connected);
        }
        let input = json!({ "after": column(&page, "entries", "jid").last() });
        page = context.dispatch(caller, "session.list", input).await?;
    }
}

fn online(page: &Value) -> Vec<String> {
    let sessions = online_sessions(page, "entries");
    let mut accounts: Vec<_> =
        sessions.iter().filter_map(|jid| Some(jid.split_once('/')?.0.to_owned())).collect();
    accounts.dedup();
    accounts
}

/// The addresses in the values of a field, without empty lines and surrounding blanks. Valid addresses are normalised.
/// Others stay, so that the operation can name them in its error.
fn pasted_addresses(values: &[String]) -> Vec<String> {
    let lines = values.iter().flat_map(|value| value.lines()).map(str::trim).filter(|line| !line.is_empty());
    lines.map(|line| Jid::parse(line).map_or_else(|_| line.to_owned(), |jid| jid.to_string())).collect()
}

impl StandardCommand {
    /// False if it runs at once.
    pub(super) fn has_form(&self) -> bool {
        !self.inputs.is_empty()
    }

    /// The caller of a command that was sent to `domain`. Unless the command acts on accounts that it names, or on other
    /// servers, it is about that domain alone.
    fn caller(&self, caller: &Caller, domain: &str) -> Caller {
        let is_named = |command_field: &CommandField| {
            command_field.field == ACCOUNT.field && self.current_values.is_none()
                || command_field.name == SERVERS.name
        };
        let own = (!self.inputs.iter().any(is_named)).then(|| domain.to_owned());
        Caller { domain: caller.domain.clone().or(own), ..caller.clone() }
    }

    async fn current_values(&self, context: &AdminContext, caller: &Caller) -> OperationResult<Vec<String>> {
        let Some(CurrentValues { source: (operation, values), .. }) = &self.current_values else {
            return Ok(Vec::new());
        };
        Ok(values(&context.dispatch(caller, operation, json!({})).await?))
    }

    pub(super) async fn form(
        &self,
        context: &AdminContext,
        caller: &Caller,
        domain: &str,
    ) -> OperationResult<Element> {
        let current = self.current_values(context, &self.caller(caller, domain)).await?;
        let limits = ["25", "50", "75", "100", "150", "200", "500"].map(|limit| (limit, limit));
        let field = |command_field: &CommandField| {
            let is_limit = command_field.name == ITEMS_MAX.name;
            FormField {
                name: command_field.name,
                kind: command_field.kind,
                label: command_field.label,
                options: if is_limit { &limits } else { &[] },
                is_required: !command_field.field.is_empty() && self.remove_operation().is_none(),
                values: current.iter().map(String::as_str).chain(is_limit.then_some("100")).collect(),
            }
        };
        Ok(forms::write("form", FORM_TYPE, self.inputs.iter().map(field)))
    }

    fn remove_operation(&self) -> Option<&'static str> {
        self.current_values.as_ref()?.remove_operation
    }

    /// The fields that each call has.
    fn fixed_fields(&self) -> OperationResult<serde_json::Map<String, Value>> {
        let form: Vec<_> =
            self.fixed_fields.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
        serde_json::from_value(OperationEntry::find(self.operation)?.parse_form(&form)?)
            .map_err(ControlError::unexpected)
    }

    /// The operation's input for each call.
    fn operation_inputs(&self, form: &SubmittedForm) -> OperationResult<Vec<Value>> {
        if form
            .value(PASSWORD_VERIFY.name)
            .is_some_and(|again| !again.is_empty() && Some(again) != form.value(PASSWORD.name))
        {
            return Err(ControlError::refused("the two passwords differ; enter the same password twice"));
        }
        let mut calls = vec![self.fixed_fields()?];
        for input in self.inputs.iter().filter(|input| !input.field.is_empty()) {
            let values = form.values(input.name).unwrap_or_default();
            let values = if input.kind == TEXT.kind {
                vec![values.join("\n")]
            } else if input.kind == ACCOUNTS.kind || input.kind == ACCOUNT.kind {
                pasted_addresses(values)
            } else {
                values.to_vec()
            };
            if values.is_empty()
                || values.len() > 1 && (input.kind != ACCOUNTS.kind || !self.results.is_empty())
            {
                return Err(ControlError::bad_request(format!(
                    "the form needs one value for {}",
                    input.name
                )));
            }
            let with = |call: &serde_json::Map<_, _>, value: &String| {
                call.clone().into_iter().chain([(input.field.to_owned(), json!(value))]).collect()
            };
            calls = calls.iter().flat_map(|call| values.iter().map(move |value| with(call, value))).collect();
        }
        Ok(calls.into_iter().map(Value::Object).collect())
    }

    /// The calls that turn the current list into that of the form. Those that remove come last, since they may take
    /// the caller's own role.
    fn diff_calls(
        &self,
        form: &SubmittedForm,
        current: &[String],
        domain: &str,
    ) -> OperationResult<Option<Vec<(&'static str, Value)>>> {
        let (Some(removed_by), [input]) = (self.remove_operation(), self.inputs) else { return Ok(None) };
        let missing = || ControlError::bad_request(format!("the form needs the field {}", input.name));
        let wanted = form.values(input.name).ok_or_else(missing)?;
        let fixed = self.fixed_fields()?;
        // Another spelling of a listed address would add it, and then remove it.
        let mut wanted = pasted_addresses(wanted);
        if input.field == ACCOUNT.field {
            for address in &mut wanted {
                if let Some(account) = AccountJid::from_typed(address, domain) {
                    *address = account.0.to_string();
                }
            }
        }
        let with = |mut call: serde_json::Map<_, _>, value: &String| {
            call.insert(input.field.to_owned(), json!(value));
            Value::Object(call)
        };
        let added = wanted.iter().filter(|value| !current.contains(value));
        let removed = current
            .iter()
            .filter(|value| !wanted.contains(value))
            .map(|value| (removed_by, with(serde_json::Map::new(), value)));
        Ok(Some(added.map(|value| (self.operation, with(fixed.clone(), value))).chain(removed).collect()))
    }

    /// Runs the command, which was sent to `domain`.
    pub(super) async fn run(
        &self,
        context: &AdminContext,
        caller: &Caller,
        domain: &str,
        form: &SubmittedForm,
    ) -> OperationResult<Element> {
        let has_server_rights = caller.domain.is_none();
        let caller = self.caller(caller, domain);
        // The command has limited this caller to the domain, so a refusal is not about the caller's own rights.
        let is_limited_by_command =
            has_server_rights && caller.domain.is_some() && self.remove_operation().is_some();
        let mut failures = Vec::new();
        let mut lines = Vec::new();
        let mut output = Value::Null;
        let mut accounts = Vec::new();
        let calls = match self.diff_calls(form, &self.current_values(context, &caller).await?, domain)? {
            Some(edits) => edits,
            None => self.operation_inputs(form)?.into_iter().map(|input| (self.operation, input)).collect(),
        };
        let is_single = calls.len() == 1;
        for (operation, mut input) in calls {
            let entry = OperationEntry::find(operation)?;
            // The addresses of an edited list are complete already.
            if self.remove_operation().is_none() {
                context.complete_addresses(&caller, entry, domain, &mut input).await?;
            }
            accounts.extend(input.get("jid").and_then(Value::as_str).map(str::to_owned));
            let subject =
                input.get("jid").and_then(Value::as_str).map(|jid| format!("{jid}: ")).unwrap_or_default();
            let mut outcome = context.dispatch(&caller, operation, input.clone()).await;
            if let Err(error) = &mut outcome
                && is_limited_by_command
                && error.kind == ControlErrorKind::Forbidden
            {
                *error = ControlError::forbidden(format!(
                    "this list changes only accounts of {domain} that have no role beyond that domain; use the \
                     command `{}` for other accounts",
                    entry.metadata.command()
                ));
            }
            match outcome {
                Ok(result) => {
                    lines.extend(
                        entry.format_output(&input, &result).iter().map(|line| format!("{subject}{line}")),
                    );
                    output = result;
                }
                Err(error) if is_single => return Err(error),
                Err(error) => {
                    let message = format!("{subject}{error}");
                    failures.push(error.with_message(message));
                }
            }
        }
        if let Some(first) = failures.first() {
            let lines: Vec<_> = failures.iter().map(ToString::to_string).chain(lines).collect();
            return Err(first.clone().with_message(truncate_lines(&lines, false).join("; ")));
        }
        if self.results.is_empty() {
            return Ok(note(&truncate_lines(&lines, false).join("\n")));
        }
        if self.node == LAST_LOGIN {
            // `user.show` has found the account, but only its entry in the list has the time.
            let input = json!({ "prefix": output.get("jid"), "limit": 1 });
            output = context.dispatch(&caller, "user.list", input).await?;
        }
        let items_max =
            form.value(ITEMS_MAX.name).and_then(|text| text.parse().ok()).unwrap_or(CONTROL_PAGE_ENTRIES_MAX);
        if self.node == ONLINE_USERS {
            output = online_page(context, &caller, output, items_max).await?;
        }
        let values_of = |(.., values): &ResultField| match self.node {
            ROSTER => accounts.clone(),
            _ => values(&output),
        };
        let values: Vec<_> = self.results.iter().map(values_of).collect();
        let is_cut = values.iter().any(|list| list.len() > items_max)
            || self.node != LAST_LOGIN && output.get("has_more").is_some_and(|has_more| has_more == true);
        let fields = self.results.iter().zip(&values).map(|((name, kind, label, _), values)| {
            let values = values.iter().take(items_max).map(String::as_str).collect();
            FormField { name, kind, label, values, ..FormField::default() }
        });
        let more = FormField {
            name: "more",
            kind: "fixed",
            values: vec!["The list has more entries than are shown."],
            ..FormField::default()
        };
        let result = forms::write("result", FORM_TYPE, fields.chain(is_cut.then_some(more)));
        Ok(if self.node == ROSTER { with_roster(&result, &output) } else { result })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expired_role_is_not_in_the_admin_list() {
        let page = json!({ "entries": [
            { "jid": "a@b", "role": "administer", "expires": null },
            { "jid": "c@d", "role": "administer", "expires": "2001-01-01T00:00:00Z" },
            { "jid": "e@f", "role": "administer", "expires": "3001-01-01T00:00:00Z" },
            { "jid": "g@h", "role": "moderate", "expires": null },
        ] });
        assert_eq!(administrators(&page), ["a@b", "e@f"]);
    }

    #[test]
    fn form_becomes_the_calls_of_its_operation() {
        let check = |node: &str, name: &str, values: &[&str], expected: Option<Value>| {
            let form = forms::write(
                "submit",
                FORM_TYPE,
                [FormField { name, values: values.to_vec(), ..FormField::default() }],
            );
            let command = STANDARD_COMMANDS.iter().find(|command| command.node == node).unwrap();
            assert_eq!(
                command.operation_inputs(&SubmittedForm::parse(form.root()).unwrap()).ok().map(Value::from),
                expected,
                "{node}"
            );
        };
        check(
            "delete-user",
            "accountjids",
            &["a@b", "c@d"],
            Some(json!([{ "jid": "a@b" }, { "jid": "c@d" }])),
        );
        check("delete-user", "accountjids", &[], None);
        check("user-stats", "accountjid", &["a@b", "c@d"], None);
        check(
            "announce",
            "announcement",
            &["one", "two"],
            Some(json!([{ "text": "one\ntwo", "online": true }])),
        );
    }
}
