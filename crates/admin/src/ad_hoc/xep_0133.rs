//! XEP-0133 Service Administration, version 1.3.1: the commands for which there is an operation.
//!
//! The specification fixes the nodes and the names of the fields, so this file maps them to those of the operations.
//! Commands that count or filter all accounts are left out, because their cost would grow with the store. So are those
//! for lists and texts that the configuration has, and those that stop the server.

use serde_json::{Value, json};
use stentor_entities::xep_0004_forms::{self as forms, Field, Submitted};
use stentor_xml::Element;

use super::{fitting, note};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{Answer, Caller, Context, ControlError, Entry};

const FORM_TYPE: &str = "http://jabber.org/protocol/admin";

/// A command of the specification.
pub(super) struct Standard {
    pub(super) node: &'static str,
    pub(super) name: &'static str,
    pub(super) operation: &'static str,
    inputs: &'static [Input],
    /// The operation's flags that are set.
    flags: &'static [&'static str],
    /// The fields of the result. Without any, the answer is a note.
    results: &'static [Shown],
}

/// A field of a command's form.
struct Input {
    name: &'static str,
    kind: &'static str,
    label: &'static str,
    /// The operation's field.
    field: &'static str,
}

/// A field of a result: its name, its kind, its label, and its values in the operation's answer.
type Shown = (&'static str, &'static str, &'static str, fn(&Value) -> Vec<String>);

const ACCOUNT: Input =
    Input { name: "accountjid", kind: "jid-single", label: "The account's address", field: "jid" };
/// The operation runs for each of them.
const ACCOUNTS: Input =
    Input { name: "accountjids", kind: "jid-multi", label: "The accounts' addresses", field: "jid" };
const PASSWORD: Input =
    Input { name: "password", kind: "text-private", label: "The password", field: "password" };
const REPEATED: Input =
    Input { name: "password-verify", kind: "text-private", label: "The password again", field: "" };
const TEXT: Input =
    Input { name: "announcement", kind: "text-multi", label: "The announcement", field: "text" };
/// It cuts the lists of the result.
const ITEMS_MAX: Input =
    Input { name: "max_items", kind: "list-single", label: "The most addresses to show", field: "" };

const fn command(
    node: &'static str,
    name: &'static str,
    operation: &'static str,
    inputs: &'static [Input],
) -> Standard {
    Standard { node, name, operation, inputs, flags: &[], results: &[] }
}

pub(super) static STANDARD: &[Standard] = &[
    command("add-user", "Add User", "user.add", &[ACCOUNT, PASSWORD, REPEATED]),
    command("delete-user", "Delete User", "user.remove", &[ACCOUNTS]),
    command("disable-user", "Disable User", "user.disable", &[ACCOUNTS]),
    command("reenable-user", "Re-Enable User", "user.enable", &[ACCOUNTS]),
    command("end-user-session", "End User Session", "session.kick", &[ACCOUNTS]),
    command("change-user-password", "Change User Password", "user.passwd", &[ACCOUNT, PASSWORD]),
    Standard {
        results: &[
            ("ipaddresses", "text-multi", "IP addresses", |user| column(user, "sessions", "peer")),
            ("rostersize", "text-single", "Contacts", |user| {
                user.get("contacts").map(Value::to_string).into_iter().collect()
            }),
            ("onlineresources", "text-multi", "Sessions", |user| column(user, "sessions", "jid")),
        ],
        ..command("user-stats", "Get User Statistics", "user.show", &[ACCOUNT])
    },
    Standard {
        results: &[("registereduserjids", "jid-multi", "Accounts", |page| column(page, "entries", "jid"))],
        ..command("get-registered-users-list", "Get List of Registered Users", "user.list", &[ITEMS_MAX])
    },
    Standard {
        results: &[("onlineuserjids", "jid-multi", "Accounts that are online", online)],
        ..command("get-online-users-list", "Get List of Online Users", "session.list", &[ITEMS_MAX])
    },
    Standard {
        flags: &["online"],
        ..command("announce", "Send Announcement to Online Users", "announce", &[TEXT])
    },
];

fn column(output: &Value, list: &str, field: &str) -> Vec<String> {
    let entries = output.get(list).and_then(Value::as_array).into_iter().flatten();
    entries.filter_map(|entry| Some(entry.get(field)?.as_str()?.to_owned())).collect()
}

fn online(page: &Value) -> Vec<String> {
    let sessions = column(page, "entries", "jid");
    let mut accounts: Vec<_> =
        sessions.iter().filter_map(|jid| Some(jid.split_once('/')?.0.to_owned())).collect();
    accounts.dedup();
    accounts
}

impl Standard {
    pub(super) fn form(&self) -> Element {
        let field = |input: &Input| {
            let is_limit = input.name == ITEMS_MAX.name;
            Field {
                name: input.name,
                kind: input.kind,
                label: input.label,
                options: if is_limit { &["25", "50", "75", "100", "150", "200", "500"] } else { &[] },
                is_required: !input.field.is_empty(),
                values: is_limit.then_some("100").into_iter().collect(),
            }
        };
        forms::write("form", FORM_TYPE, self.inputs.iter().map(field))
    }

    /// The operation's input for each call.
    fn calls(&self, form: &Submitted) -> Answer<Vec<Value>> {
        if form
            .value(REPEATED.name)
            .is_some_and(|again| !again.is_empty() && Some(again) != form.value(PASSWORD.name))
        {
            return Err(ControlError::refused("the two passwords differ"));
        }
        let mut calls = vec![self.flags.iter().map(|flag| ((*flag).to_owned(), json!(true))).collect()];
        for input in self.inputs.iter().filter(|input| !input.field.is_empty()) {
            let values = form.values(input.name).unwrap_or_default();
            let text = [values.join("\n")];
            let values = if input.kind == TEXT.kind { &text[..] } else { values };
            if values.is_empty() || values.len() > 1 && input.name != ACCOUNTS.name {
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

    /// Runs the command, which was sent to `domain`. If it names no account, it is about that domain alone.
    pub(super) async fn run(
        &self,
        context: &Context,
        caller: &Caller,
        domain: &str,
        form: &Submitted,
    ) -> Answer<Element> {
        let (entry, mut lines, mut output) = (Entry::named(self.operation)?, Vec::new(), Value::Null);
        let (mut caller, mut failures) = (caller.clone(), Vec::new());
        if self.inputs.iter().all(|input| input.field != ACCOUNT.field) {
            caller.domain.get_or_insert_with(|| domain.to_owned());
        }
        let calls = self.calls(form)?;
        let is_single = calls.len() == 1;
        for input in calls {
            let subject =
                input.get("jid").and_then(Value::as_str).map(|jid| format!("{jid}: ")).unwrap_or_default();
            match context.dispatch(&caller, self.operation, input.clone()).await {
                Ok(answer) => {
                    lines.extend(entry.lines(&input, &answer).iter().map(|line| format!("{subject}{line}")));
                    output = answer;
                }
                Err(error) if is_single => return Err(error),
                Err(error) => failures.push(ControlError { message: format!("{subject}{error}"), ..error }),
            }
        }
        if let Some(first) = failures.first() {
            let lines: Vec<_> = failures.iter().map(ToString::to_string).chain(lines).collect();
            return Err(ControlError { message: fitting(&lines, false).join("; "), ..first.clone() });
        }
        if self.results.is_empty() {
            return Ok(note(&fitting(&lines, false).join("\n")));
        }
        let items_max =
            form.value(ITEMS_MAX.name).and_then(|it| it.parse().ok()).unwrap_or(CONTROL_PAGE_ENTRIES_MAX);
        let values: Vec<_> = self.results.iter().map(|(.., values)| values(&output)).collect();
        let is_cut = values.iter().any(|it| it.len() > items_max)
            || output.get("has_more").is_some_and(|it| it == true);
        let fields = self.results.iter().zip(&values).map(|((name, kind, label, _), values)| {
            let values = values.iter().take(items_max).map(String::as_str).collect();
            Field { name, kind, label, values, ..Field::default() }
        });
        let more = Field { name: "more", kind: "fixed", values: vec!["There are more."], ..Field::default() };
        Ok(forms::write("result", FORM_TYPE, fields.chain(is_cut.then_some(more))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_becomes_the_calls_of_its_operation() {
        let check = |node: &str, name: &str, values: &[&str], expected: Option<Value>| {
            let form = forms::write(
                "submit",
                FORM_TYPE,
                [Field { name, values: values.to_vec(), ..Field::default() }],
            );
            let command = STANDARD.iter().find(|command| command.node == node).unwrap();
            assert_eq!(
                command.calls(&Submitted::read(form.root()).unwrap()).ok().map(Value::from),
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
