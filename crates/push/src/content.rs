//! The parts of a notification that all services share, and the options of MongooseIM's apps.

use serde_json::{Map, Value, json};
use stentor_entity_core::protocol::push::{PushDevice, PushNotification};

use crate::limits::{PAYLOAD_BYTES_MAX, TIME_TO_LIVE};

/// Seconds after which the notification of an incoming call expires.
const CALL_TTL_SECONDS: u64 = 60;

/// The keys that the app itself reads.
pub(crate) fn data(notification: &PushNotification) -> Map<String, Value> {
    if let Value::Object(data) = json!(notification) { data } else { Map::new() }
}

/// The text that a phone shows without the app's help. `None` if it shows nothing.
pub(crate) fn alert<'a>(device: &PushDevice, notification: &'a PushNotification) -> Option<&'a str> {
    let general = match notification.kind.as_str() {
        _ if device.is_set("silent") => return None,
        "connect" | PushNotification::BADGE => return None,
        "call" => "Incoming call",
        "contact" => "New contact request",
        _ => "New message",
    };
    Some(notification.last_message_body.as_deref().unwrap_or(general))
}

/// The title that a phone shows without the app's help: the sender's name, or else the address.
pub(crate) fn title(notification: &PushNotification) -> Option<&str> {
    notification.title.as_deref().or(notification.last_message_sender.as_deref())
}

pub(crate) fn is_urgent(device: &PushDevice, notification: &PushNotification) -> bool {
    device.get("priority") != Some("normal")
        && !matches!(&*notification.kind, "connect" | PushNotification::BADGE)
}

/// Seconds for which the service keeps the notification.
pub(crate) fn time_to_live(device: &PushDevice, notification: &PushNotification) -> u64 {
    let wanted = device.get("time_to_live").and_then(|seconds| seconds.parse().ok()).unwrap_or(TIME_TO_LIVE);
    wanted.min(if notification.kind == "call" { CALL_TTL_SECONDS } else { 28 * TIME_TO_LIVE })
}

/// Serializes the JSON that `write` builds, without `null`s. Truncates the text with an ellipsis until the JSON fits.
pub(crate) fn serialize_within_limit(
    notification: &PushNotification,
    write: impl Fn(&PushNotification) -> Value,
) -> String {
    let mut notification = notification.clone();
    loop {
        let json = without_nulls(write(&notification)).to_string();
        let excess = json.len().saturating_sub(PAYLOAD_BYTES_MAX);
        if excess == 0 {
            return json;
        }
        let text = notification.last_message_body.as_mut().filter(|text| text.len() > "…".len());
        let Some(text) = text else { return json };
        // A service may get the text three times, and JSON can write a byte as six.
        text.truncate(text.floor_char_boundary(text.len().saturating_sub(excess.div_ceil(18) + "…".len())));
        text.push('…');
    }
}

fn without_nulls(value: Value) -> Value {
    let Value::Object(fields) = value else { return value };
    fields
        .into_iter()
        .filter(|(_, field)| !field.is_null())
        .map(|(name, field)| (name, without_nulls(field)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut_at_a_character() {
        for (character, count, is_cut) in
            [("a", 1_900, false), ("a", 4_096, true), ("日", 1_300, true), ("\"", 3_000, true)]
        {
            let notification = PushNotification {
                last_message_body: Some(character.repeat(count)),
                ..PushNotification::default()
            };
            let json = serialize_within_limit(
                &notification,
                |shortened| json!({ "data": data(shortened), "body": shortened.last_message_body, "no": null }),
            );
            let shown: Value = serde_json::from_str(&json).unwrap();
            assert_eq!(shown["body"].as_str().unwrap().ends_with('…'), is_cut, "{character} {count}");
            assert!(
                (3_800..=PAYLOAD_BYTES_MAX).contains(&json.len()) && shown.get("no").is_none(),
                "{}",
                json.len()
            );
        }
    }
}
