//! The requests that released programs send and understand. They had a form of their own for each operation.
//!
//! A package is upgraded while its server runs, so command and server can be of different versions. Both therefore use
//! these forms for these operations. A new operation needs no line here.

use serde_json::{Map, Value, json};

/// The form of an operation.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Form {
    pub(super) operation: &'static str,
    request: &'static str,
    /// The field that stays outside the action, and the name of the action.
    action: Option<(&'static str, &'static str)>,
    response: Response,
}

/// Where the output is in a response.
#[derive(Debug, PartialEq, Eq)]
enum Response {
    /// The response is `"done"`.
    Done,
    /// It is under this key.
    Under(&'static str),
    /// Its only field, the second name, is under the first.
    Field(&'static str, &'static str),
}

use Response::{Done, Field, Under};

const fn plain(operation: &'static str, request: &'static str, response: Response) -> Form {
    Form { operation, request, action: None, response }
}

const fn action(
    operation: &'static str,
    [request, field, action]: [&'static str; 3],
    response: Response,
) -> Form {
    Form { operation, request, action: Some((field, action)), response }
}

const FORMS: &[Form] = &[
    plain("status", "status", Under("status")),
    plain("reload", "reload", Under("reloaded")),
    plain("stop", "shutdown", Done),
    plain("backup", "backup", Under("backed-up")),
    plain("backup.stream", "backup-stream", Done),
    plain("user.add", "user-add", Done),
    plain("user.passwd", "user-passwd", Done),
    plain("user.disable", "user-disable", Done),
    plain("user.enable", "user-enable", Done),
    plain("user.remove", "user-remove", Done),
    plain("user.befriend", "user-befriend", Done),
    plain("user.list", "user-list", Under("users")),
    plain("user.show", "user-show", Under("user")),
    plain("session.list", "session-list", Under("sessions")),
    plain("session.kick", "session-kick", Field("kicked", "ended")),
    plain("archive.export", "archive-read", Under("archive")),
    plain("archive.delete", "archive-delete", Field("deleted", "deleted")),
    plain("invite", "invite", Under("invitation")),
    action("client.list", ["device", "jid", "list"], Under("devices")),
    action("client.remove", ["device", "jid", "remove"], Done),
    action("check.push", ["device", "jid", "pushes"], Under("pushes")),
    plain("room.list", "room-list", Under("rooms")),
    action("room.show", ["room", "room", "show"], Under("room")),
    action("room.create", ["room", "room", "create"], Done),
    action("room.destroy", ["room", "room", "destroy"], Done),
    action("room.affiliate", ["room", "room", "affiliate"], Done),
    action("room.config", ["room", "room", "configure"], Done),
    plain("cluster.status", "cluster-status", Under("cluster")),
    plain("cluster.locate", "cluster-locate", Under("location")),
    plain("cluster.slots", "cluster-slots", Under("slots")),
    plain("cluster.drain", "cluster-drain", Done),
    plain("s2s.list", "peer-list", Under("peers")),
    plain("s2s.check", "peer-check", Under("reached")),
    action("s2s.show", ["peer", "domain", "show"], Under("peer")),
    action("s2s.connect", ["peer", "domain", "connect"], Under("peer")),
    action("s2s.close", ["peer", "domain", "close"], Under("peer")),
    plain("check.dns", "dns-check", Under("found")),
];

type Fields = Map<String, Value>;

/// A name with its fields, as serde writes a variant. One without fields is only its name.
fn tagged(name: &str, mut fields: Fields) -> Value {
    if fields.is_empty() {
        return name.into();
    }
    // Released servers refuse a field that they do not know, even without a value.
    fields.retain(|_, value| !value.is_null());
    json!({ name: fields })
}

fn untagged(value: Value) -> Option<(String, Fields)> {
    match value {
        Value::String(name) => Some((name, Fields::new())),
        Value::Object(object) if object.len() == 1 => match object.into_iter().next()? {
            (name, Value::Object(fields)) => Some((name, fields)),
            _ => None,
        },
        _ => None,
    }
}

impl Form {
    pub(super) fn of(operation: &str) -> Option<&'static Self> {
        FORMS.iter().find(|form| form.operation == operation)
    }

    /// The request for this input.
    pub(super) fn request(&self, input: Value) -> Value {
        let mut fields = if let Value::Object(fields) = input { fields } else { Fields::new() };
        match self.operation {
            "stop" => negate(&mut fields, "now", "drain"),
            "room.config" => change_settings(&mut fields, |it| Some(json!(it.as_str()?.split_once('=')?))),
            _ => {}
        }
        let Some((outer, action)) = self.action else { return tagged(self.request, fields) };
        let subject = fields.remove(outer);
        json!({ self.request: { outer: subject, "action": tagged(action, fields) } })
    }

    /// The form of a request, and its input.
    pub(super) fn read(request: Value) -> Option<(&'static Self, Value)> {
        let (name, mut fields) = untagged(request)?;
        let (action, inner) = fields.remove("action").and_then(untagged).unzip();
        fields.extend(inner.into_iter().flatten());
        let is_it = |form: &&Self| form.request == name && form.action.map(|(_, it)| it) == action.as_deref();
        let form = FORMS.iter().find(is_it)?;
        match form.operation {
            "stop" => negate(&mut fields, "drain", "now"),
            "room.config" => change_settings(&mut fields, |pair| {
                Some(format!("{}={}", pair.get(0)?.as_str()?, pair.get(1)?.as_str()?).into())
            }),
            _ => {}
        }
        Some((form, fields.into()))
    }

    /// The response for this output.
    pub(super) fn response(&self, output: Value) -> Value {
        match self.response {
            Done => "done".into(),
            Under(key) => json!({ key: output }),
            Field(key, field) => json!({ key: output.get(field) }),
        }
    }

    /// The output in a response.
    pub(super) fn output(&self, mut response: Value) -> Option<Value> {
        match self.response {
            Done => (response == "done").then(|| json!({ "done": true })),
            Under(key) => Some(response.get_mut(key)?.take()),
            Field(key, field) => Some(json!({ field: response.get(key)? })),
        }
    }
}

fn negate(fields: &mut Fields, from: &str, to: &str) {
    if let Some(flag) = fields.remove(from) {
        fields.insert(to.to_owned(), (flag != true).into());
    }
}

fn change_settings(fields: &mut Fields, change: fn(&Value) -> Option<Value>) {
    for setting in fields.get_mut("settings").and_then(Value::as_array_mut).into_iter().flatten() {
        *setting = change(setting).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Entry;

    /// The lines are those of the released program.
    #[test]
    fn requests_keep_their_released_form() {
        let check = |operation: &str, input: Value, line: &str| {
            let request: Value = serde_json::from_str(line).unwrap();
            assert_eq!(Form::of(operation).unwrap().request(input), request);
            let (form, input) = Form::read(request).unwrap();
            assert_eq!(form.operation, operation);
            assert!((Entry::named(operation).unwrap().parse)(input).is_ok(), "{line}");
        };
        check("status", json!({}), r#""status""#);
        check("cluster.drain", json!({}), r#""cluster-drain""#);
        check("stop", json!({ "now": false }), r#"{"shutdown":{"drain":true}}"#);
        check("user.list", json!({ "host": null, "after": null }), r#"{"user-list":{}}"#);
        check("client.list", json!({ "jid": "a@b" }), r#"{"device":{"jid":"a@b","action":"list"}}"#);
        let destroy = r#"{"room":{"room":"a@b","action":{"destroy":{}}}}"#;
        check("room.destroy", json!({ "room": "a@b", "reason": null }), destroy);
        let configure = r#"{"room":{"room":"a@b","action":{"configure":{"settings":[["x","y=z"]]}}}}"#;
        check("room.config", json!({ "room": "a@b", "settings": ["x=y=z"] }), configure);
        for form in FORMS {
            assert_eq!(Entry::named(form.operation).unwrap().about.level, 1, "{}", form.operation);
        }
    }
}
