//! The requests that released versions send and understand. They had a separate format for each operation.
//!
//! A package is upgraded while its server runs, so command and server can be of different versions. Both therefore use
//! these formats for these operations. A new operation needs no entry here.

use serde_json::{Map, Value, json};

/// The legacy request and response format of one operation.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LegacyFormat {
    pub(super) operation: &'static str,
    request: &'static str,
    /// The field that stays outside the action, and the name of the action.
    action: Option<(&'static str, &'static str)>,
    response: LegacyResponseShape,
}

/// Where the output is in a response.
#[derive(Debug, PartialEq, Eq)]
enum LegacyResponseShape {
    /// The response is `"done"`.
    Done,
    /// The output is under this key.
    Under(&'static str),
    /// The output has one field (the second name), whose value is under a key (the first name).
    Field(&'static str, &'static str),
}

use LegacyResponseShape::{Done, Field, Under};

const fn plain(
    operation: &'static str,
    request: &'static str,
    response: LegacyResponseShape,
) -> LegacyFormat {
    LegacyFormat { operation, request, action: None, response }
}

const fn action(
    operation: &'static str,
    [request, field, action]: [&'static str; 3],
    response: LegacyResponseShape,
) -> LegacyFormat {
    LegacyFormat { operation, request, action: Some((field, action)), response }
}

const LEGACY_FORMATS: &[LegacyFormat] = &[
    plain("status", "status", Under("status")),
    plain("reload", "reload", Under("reloaded")),
    plain("stop", "shutdown", Done),
    plain("backup", "backup", Under("backed-up")),
    plain("backup.stream", "backup-stream", Done),
    plain("user.add", "user-add", Done),
    plain("user.passwd", "user-passwd", Done),
    plain("user.disable", "user-disable", Done),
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

type JsonObject = Map<String, Value>;

/// Encodes a name and its fields as serde encodes an enum variant. Without fields, that is only the name.
fn tagged(name: &str, mut json_object: JsonObject) -> Value {
    if json_object.is_empty() {
        return name.into();
    }
    // Released servers refuse a field that they do not know, even without a value.
    json_object.retain(|_, value| !value.is_null());
    json!({ name: json_object })
}

fn untagged(value: Value) -> Option<(String, JsonObject)> {
    match value {
        Value::String(name) => Some((name, JsonObject::new())),
        Value::Object(object) if object.len() == 1 => match object.into_iter().next()? {
            (name, Value::Object(json_object)) => Some((name, json_object)),
            _ => None,
        },
        _ => None,
    }
}

impl LegacyFormat {
    pub(super) fn for_operation(operation: &str) -> Option<&'static Self> {
        LEGACY_FORMATS.iter().find(|form| form.operation == operation)
    }

    /// The request for this input.
    pub(super) fn request(&self, input: Value) -> Value {
        let mut json_object =
            if let Value::Object(json_object) = input { json_object } else { JsonObject::new() };
        match self.operation {
            "stop" => negate(&mut json_object, "now", "drain"),
            "room.config" => {
                change_settings(&mut json_object, |setting| Some(json!(setting.as_str()?.split_once('=')?)))
            }
            _ => {}
        }
        let Some((outer, action)) = self.action else { return tagged(self.request, json_object) };
        let subject = json_object.remove(outer);
        json!({ self.request: { outer: subject, "action": tagged(action, json_object) } })
    }

    /// Decodes a legacy request into its format and its input.
    pub(super) fn decode_request(request: Value) -> Option<(&'static Self, Value)> {
        let (name, mut fields) = untagged(request)?;
        let (action, inner) = fields.remove("action").and_then(untagged).unzip();
        fields.extend(inner.into_iter().flatten());
        let is_match = |form: &&Self| {
            form.request == name && form.action.map(|(_, action_name)| action_name) == action.as_deref()
        };
        let form = LEGACY_FORMATS.iter().find(is_match)?;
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

    /// The warnings of this output, if its response lacks them.
    pub(super) fn omitted_warnings<'a>(&self, output: &'a Value) -> Option<&'a Value> {
        match self.response {
            Done => output.get("warnings"),
            Under(_) | Field(..) => None,
        }
    }

    /// Extracts the output from a response and its [omitted warnings](Self::omitted_warnings).
    pub(super) fn decode_response(&self, mut response: Value, warnings: Option<Value>) -> Option<Value> {
        match self.response {
            Done if response != "done" => None,
            Done => Some(match warnings {
                Some(warnings) => json!({ "done": true, "warnings": warnings }),
                None => json!({ "done": true }),
            }),
            Under(key) => Some(response.get_mut(key)?.take()),
            Field(key, field) => Some(json!({ field: response.get(key)? })),
        }
    }
}

fn negate(json_object: &mut JsonObject, from: &str, to: &str) {
    if let Some(flag) = json_object.remove(from) {
        json_object.insert(to.to_owned(), (flag != true).into());
    }
}

fn change_settings(json_object: &mut JsonObject, change: fn(&Value) -> Option<Value>) {
    for setting in json_object.get_mut("settings").and_then(Value::as_array_mut).into_iter().flatten() {
        *setting = change(setting).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OperationEntry;

    /// The lines are those of the released program.
    #[test]
    fn requests_keep_their_released_form() {
        let check = |operation: &str, input: Value, line: &str| {
            let request: Value = serde_json::from_str(line).unwrap();
            assert_eq!(LegacyFormat::for_operation(operation).unwrap().request(input), request);
            let (legacy_format, input) = LegacyFormat::decode_request(request).unwrap();
            assert_eq!(legacy_format.operation, operation);
            assert!((OperationEntry::find(operation).unwrap().parse)(input).is_ok(), "{line}");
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
        for legacy_format in LEGACY_FORMATS {
            assert!(OperationEntry::find(legacy_format.operation).is_ok(), "{}", legacy_format.operation);
        }
    }
}
