//! XEP-0133 Service Administration, version 1.3.1: the commands for which there is an operation.
//!
//! The specification fixes the nodes and the names of the fields, so this file maps them to those of the operations.
//! No operation serves the message of the day, idle users, a list of allowed addresses, a restart or a shutdown.

use serde_json::{Value, json};
use stentor_entities::xep_0004_forms::{self as forms, Field, Submitted};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Jid, ns};

use super::{fitting, note};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{Answer, Caller, Context, ControlError, Entry};

const FORM_TYPE: &str = "http://jabber.org/protocol/admin";
const ROSTER: &str = "get-user-roster";

/// A command of the specification.
pub(super) struct Standard {
    pub(super) node: &'static str,
    pub(super) name: &'static str,
    pub(super) operation: &'static str,
    inputs: &'static [Input],
    /// The operation's fields that always have the same value, as a form would send it.
    fixed: &'static [(&'static str, &'static str)],
    /// The fields of the result. Without any, the answer is a note.
    results: &'static [Shown],
    /// Set if its form begins with the values in force.
    current: Option<Current>,
}

/// The values in force of a command's only field.
struct Current {
    /// The operation that shows them, and their place in its answer.
    shown_by: (&'static str, fn(&Value) -> Vec<String>),
    /// For a list: the operation for each value that the form has dropped. The command's own runs for each new one.
    removed_by: Option<&'static str>,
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
/// Only whole servers. A ban of one address deletes its messages, which nobody expects of a list.
const SERVERS: Input =
    Input { name: "blacklistjids", kind: "jid-multi", label: "The blocked servers", field: "domain" };
/// It cuts the lists of the result.
const ITEMS_MAX: Input =
    Input { name: "max_items", kind: "list-single", label: "The most addresses to show", field: "" };

const fn command(
    node: &'static str,
    name: &'static str,
    operation: &'static str,
    inputs: &'static [Input],
) -> Standard {
    Standard { node, name, operation, inputs, fixed: &[], results: &[], current: None }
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
            ("rostersize", "text-single", "Contacts", |user| number(user, "contacts")),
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
        fixed: &[("online", "true")],
        ..command("announce", "Send Announcement to Online Users", "announce", &[TEXT])
    },
    Standard {
        results: &[("accountjids", "jid-multi", "Account", |_| Vec::new())],
        ..command(ROSTER, "Get User Roster", "contact.list", &[ACCOUNTS])
    },
    Standard {
        fixed: &[("limit", "1")],
        results: &[
            ("accountjids", "jid-multi", "Account", |page| column(page, "entries", "jid")),
            ("lastlogin", "text-single", "Last login or logout", last_seen),
        ],
        ..command(
            "get-user-lastlogin",
            "Get User Last Login Time",
            "user.list",
            &[Input { field: "prefix", ..ACCOUNTS }],
        )
    },
    Standard {
        results: &[("registeredusersnum", "text-single", "Accounts", |it| number(it, "accounts"))],
        ..command("get-registered-users-num", "Get Number of Registered Users", "user.count", &[])
    },
    Standard {
        results: &[("disabledusersnum", "text-single", "Disabled accounts", |it| number(it, "disabled"))],
        ..command("get-disabled-users-num", "Get Number of Disabled Users", "user.count", &[])
    },
    Standard {
        results: &[("onlineusersnum", "text-single", "Accounts that are online", |it| number(it, "online"))],
        ..command("get-online-users-num", "Get Number of Online Users", "user.count", &[])
    },
    Standard {
        results: &[("disableduserjids", "jid-multi", "Disabled accounts", |it| {
            texts(it, "disabled_accounts")
        })],
        ..command("get-disabled-users-list", "Get List of Disabled Users", "user.count", &[ITEMS_MAX])
    },
    Standard {
        current: Some(Current { shown_by: ("welcome.show", welcome), removed_by: None }),
        ..command(
            "set-welcome",
            "Set Welcome Message",
            "welcome.change",
            &[Input { name: "welcome", label: "The welcome message", ..TEXT }],
        )
    },
    command("delete-welcome", "Delete Welcome Message", "welcome.change", &[]),
    Standard {
        fixed: &[("role", "administer")],
        current: Some(Current { shown_by: ("admin.list", administrators), removed_by: Some("admin.revoke") }),
        ..command(
            "edit-admin",
            "Edit Admin List",
            "admin.grant",
            &[Input { name: "adminjids", label: "The domain's administrators", ..ACCOUNTS }],
        )
    },
    Standard {
        current: Some(Current {
            shown_by: ("s2s.blocked", |it| texts(it, "servers")),
            removed_by: Some("s2s.unblock"),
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

fn administrators(page: &Value) -> Vec<String> {
    let entries =
        list(page, "entries").filter(|entry| entry.get("role").is_some_and(|role| role == "administer"));
    entries.filter_map(|entry| Some(entry.get("jid")?.as_str()?.to_owned())).collect()
}

fn last_seen(page: &Value) -> Vec<String> {
    let ages = list(page, "entries").filter_map(|entry| entry.get("seen_seconds")?.as_u64());
    ages.map(|seconds| Context::timestamp(Context::now().saturating_sub(seconds * 1_000))).collect()
}

/// The result of `get-user-roster` has the roster behind its fields.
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
        .fold(form.children().fold(result, ElementBuilder::child).open("query", ns::ROSTER), item)
        .build()
}

fn column(output: &Value, key: &str, field: &str) -> Vec<String> {
    list(output, key).filter_map(|entry| Some(entry.get(field)?.as_str()?.to_owned())).collect()
}

fn online(page: &Value) -> Vec<String> {
    let sessions = column(page, "entries", "jid");
    let mut accounts: Vec<_> =
        sessions.iter().filter_map(|jid| Some(jid.split_once('/')?.0.to_owned())).collect();
    accounts.dedup();
    accounts
}

impl Standard {
    /// False if it runs at once.
    pub(super) fn has_form(&self) -> bool {
        !self.inputs.is_empty()
    }

    /// The caller of a command that was sent to `domain`. Unless the command acts on accounts that it names, or on other
    /// servers, it is about that domain alone.
    fn caller(&self, caller: &Caller, domain: &str) -> Caller {
        let is_named = |input: &Input| {
            input.field == ACCOUNT.field && self.current.is_none() || input.name == SERVERS.name
        };
        let own = (!self.inputs.iter().any(is_named)).then(|| domain.to_owned());
        Caller { domain: caller.domain.clone().or(own), ..caller.clone() }
    }

    async fn current(&self, context: &Context, caller: &Caller) -> Answer<Vec<String>> {
        let Some(Current { shown_by: (operation, values), .. }) = &self.current else {
            return Ok(Vec::new());
        };
        Ok(values(&context.dispatch(caller, operation, json!({})).await?))
    }

    pub(super) async fn form(&self, context: &Context, caller: &Caller, domain: &str) -> Answer<Element> {
        let current = self.current(context, &self.caller(caller, domain)).await?;
        let field = |input: &Input| {
            let is_limit = input.name == ITEMS_MAX.name;
            Field {
                name: input.name,
                kind: input.kind,
                label: input.label,
                options: if is_limit { &["25", "50", "75", "100", "150", "200", "500"] } else { &[] },
                is_required: !input.field.is_empty() && self.removed_by().is_none(),
                values: current.iter().map(String::as_str).chain(is_limit.then_some("100")).collect(),
            }
        };
        Ok(forms::write("form", FORM_TYPE, self.inputs.iter().map(field)))
    }

    fn removed_by(&self) -> Option<&'static str> {
        self.current.as_ref()?.removed_by
    }

    /// The fields that each call has.
    fn fixed(&self) -> Answer<serde_json::Map<String, Value>> {
        let form: Vec<_> =
            self.fixed.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
        serde_json::from_value(Entry::named(self.operation)?.input_of(&form)?).map_err(ControlError::fault)
    }

    /// The operation's input for each call.
    fn calls(&self, form: &Submitted) -> Answer<Vec<Value>> {
        if form
            .value(REPEATED.name)
            .is_some_and(|again| !again.is_empty() && Some(again) != form.value(PASSWORD.name))
        {
            return Err(ControlError::refused("the two passwords differ"));
        }
        let mut calls = vec![self.fixed()?];
        for input in self.inputs.iter().filter(|input| !input.field.is_empty()) {
            let values = form.values(input.name).unwrap_or_default();
            let text = [values.join("\n")];
            let values = if input.kind == TEXT.kind { &text[..] } else { values };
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
    fn edits(&self, form: &Submitted, current: &[String]) -> Answer<Option<Vec<(&'static str, Value)>>> {
        let (Some(removed_by), [input]) = (self.removed_by(), self.inputs) else { return Ok(None) };
        let missing = || ControlError::bad_request(format!("the form needs the field {}", input.name));
        let (wanted, fixed) = (form.values(input.name).ok_or_else(missing)?, self.fixed()?);
        // Another spelling of a listed address would add it, and then remove it.
        let prepared = |it: &String| Jid::parse(it.trim()).map_or_else(|_| it.clone(), |jid| jid.to_string());
        let wanted: Vec<_> = wanted.iter().map(prepared).collect();
        let with = |mut call: serde_json::Map<_, _>, value: &String| {
            call.insert(input.field.to_owned(), json!(value));
            Value::Object(call)
        };
        let added = wanted.iter().filter(|it| !it.is_empty() && !current.contains(it));
        let removed = current
            .iter()
            .filter(|it| !wanted.contains(it))
            .map(|it| (removed_by, with(serde_json::Map::new(), it)));
        Ok(Some(added.map(|it| (self.operation, with(fixed.clone(), it))).chain(removed).collect()))
    }

    /// Runs the command, which was sent to `domain`.
    pub(super) async fn run(
        &self,
        context: &Context,
        caller: &Caller,
        domain: &str,
        form: &Submitted,
    ) -> Answer<Element> {
        let (caller, mut failures) = (self.caller(caller, domain), Vec::new());
        let (mut lines, mut output) = (Vec::new(), Value::Null);
        let calls = match self.edits(form, &self.current(context, &caller).await?)? {
            Some(edits) => edits,
            None => self.calls(form)?.into_iter().map(|input| (self.operation, input)).collect(),
        };
        let is_single = calls.len() == 1;
        for (operation, input) in calls {
            let entry = Entry::named(operation)?;
            let subject =
                input.get("jid").and_then(Value::as_str).map(|jid| format!("{jid}: ")).unwrap_or_default();
            match context.dispatch(&caller, operation, input.clone()).await {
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
        let values_of = |(name, .., values): &Shown| match self.node {
            ROSTER => form.values(name).unwrap_or_default().to_vec(),
            _ => values(&output),
        };
        let values: Vec<_> = self.results.iter().map(values_of).collect();
        let is_cut = values.iter().any(|it| it.len() > items_max)
            || self.fixed.is_empty() && output.get("has_more").is_some_and(|it| it == true);
        let fields = self.results.iter().zip(&values).map(|((name, kind, label, _), values)| {
            let values = values.iter().take(items_max).map(String::as_str).collect();
            Field { name, kind, label, values, ..Field::default() }
        });
        let more = Field { name: "more", kind: "fixed", values: vec!["There are more."], ..Field::default() };
        let result = forms::write("result", FORM_TYPE, fields.chain(is_cut.then_some(more)));
        Ok(if self.node == ROSTER { with_roster(&result, &output) } else { result })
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
