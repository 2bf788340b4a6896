//! The requests of webhooks, for the description of the API.

use serde_json::{Map, Value, json};

/// The name of each schema, the types of its events, and the fields of their data. A field with `?` can be null. One
/// with `+` needs `text = true`.
const EVENTS: &[(&str, &[&str], &str)] = &[
    (
        "Message",
        &["message.offline", "message.received", "message.sent"],
        "account from? to? message_id? archive_id? +body? +xml",
    ),
    ("MessageRefused", &["message.refused"], "account to message_id condition +reason"),
    ("RoomMessage", &["room.message"], "room from? author? message_id? archive_id? +body? +xml"),
    ("RoomSubject", &["room.subject"], "room from? author? message_id? archive_id? +subject? +xml"),
    (
        "RoomMessageOffline",
        &["room.message.offline"],
        "room from? author? message_id? archive_id? absent +body? +xml",
    ),
    ("RoomMessageMissed", &["room.message.missed"], "account room from? message_id? archive_id? +body? +xml"),
    ("RoomMembership", &["room.membership"], "room person affiliation previous actor?"),
    ("RoomCreated", &["room.created"], "room owner?"),
    ("RoomDestroyed", &["room.destroyed"], "room"),
    ("Item", &["item.published"], "service node item_id? publisher? +xml"),
    (
        "NotificationOutcome",
        &["notification.outcome"],
        "service node item_id? subscriber outcome may_have_arrived",
    ),
    ("NotificationGap", &["notification.gap"], "service node subscriber"),
    ("Pep", &["pep.published"], "account node item_id +xml"),
    ("Account", &["account.created", "account.disabled", "account.enabled", "account.removed"], "account"),
    ("DeviceOnline", &["device.online"], "account resource"),
    ("DeviceOffline", &["device.offline"], "account resource cause"),
    ("ContactRequested", &["contact.requested"], "account contact direction +status"),
    ("ContactAccepted", &["contact.accepted"], "account contact direction"),
    ("ContactEnded", &["contact.ended"], "account contact direction previous actor"),
    ("ContactBlock", &["contact.blocked", "contact.unblocked"], "account contact"),
    ("Report", &["report.created"], "account reported reason report_id full_report_id +comment"),
    ("Dropped", &["webhook.dropped"], "count"),
    ("Test", &["webhook.test"], "webhook"),
];

/// The further fields of each event that has an `archive_id`. They are not required, because a waiting event may be from an
/// earlier release.
const RELATION_FIELDS: [&str; 4] = ["kind", "target_message_id?", "target_archive_id?", "origin_id?"];

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn data(fields: &str) -> Value {
    let mut properties = Map::new();
    let mut required = Vec::new();
    let relation: &[&str] = if fields.contains("archive_id") { &RELATION_FIELDS } else { &[] };
    for field in fields.split(' ').chain(relation.iter().copied()) {
        let name = field.trim_matches(['+', '?']);
        let schema = match name {
            "absent" => json!({ "type": "array", "items": { "type": "string" } }),
            "may_have_arrived" => json!({ "type": "boolean" }),
            "count" => json!({ "type": "integer" }),
            _ if field.ends_with('?') => json!({ "type": ["string", "null"] }),
            _ => json!({ "type": "string" }),
        };
        properties.insert(name.to_owned(), schema);
        if field.starts_with('+') {
            properties.insert("is_text_too_long".to_owned(), json!({ "type": "boolean" }));
        } else if !relation.contains(&field) {
            required.push(name);
        }
    }
    json!({ "type": "object", "required": required, "properties": properties })
}

/// Adds the schemas of all events, and returns the part `webhooks` of the description.
pub(super) fn describe(schemas: &mut Map<String, Value>) -> Value {
    for (name, types, fields) in EVENTS {
        let event = json!({
            "type": "object",
            "required": ["id", "type", "timestamp", "domain", "data"],
            "properties": {
                "id": { "type": "string", "description": "A retried event has the same id." },
                "type": { "type": "string", "enum": types },
                "timestamp": { "type": "string", "description": "When the event happened (RFC 3339)." },
                "domain": { "type": ["string", "null"], "description": "The domain of the event's account, room or node." },
                "data": reference(&format!("{name}EventData")),
            },
        });
        schemas.extend([(format!("{name}Event"), event), (format!("{name}EventData"), data(fields))]);
    }
    let kinds: Vec<_> = EVENTS.iter().map(|(name, ..)| reference(&format!("{name}Event"))).collect();
    let events = json!({ "type": "array", "items": { "oneOf": kinds } });
    let request = json!({ "type": "object", "required": ["events"], "properties": { "events": events } });
    schemas.insert("WebhookRequest".to_owned(), request);
    let header =
        |name| json!({ "name": name, "in": "header", "required": true, "schema": { "type": "string" } });
    json!({
        "events": {
            "post": {
                "summary": "Events sent to the URL of a [[webhook]] in the configuration",
                "description": "The request is signed as Standard Webhooks specifies.",
                "security": [],
                "parameters": (["webhook-id", "webhook-timestamp", "webhook-signature"].map(header)),
                "requestBody": { "required": true, "content": { "application/json": { "schema": reference("WebhookRequest") } } },
                "responses": { "2XX": { "description": "All events were handled. After any other response, the events are sent again." } },
            },
        },
    })
}

#[cfg(test)]
mod tests {
    use stentor_entity_core::webhooks::WebhookEventKind;

    use super::*;

    #[test]
    fn each_kind_of_event_is_described() {
        for (kind, _) in WebhookEventKind::NAMED {
            assert!(EVENTS.iter().any(|(_, types, _)| types.contains(kind)), "{kind}");
        }
    }
}
