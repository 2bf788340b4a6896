//! The parts of a notification that all services share, and the options of MongooseIM's apps.

use serde_json::{Map, Value, json};
use stentor_entities::protocol::push::{Device, Notification};

use crate::limits::{PAYLOAD_BYTES_MAX, TIME_TO_LIVE};

/// Seconds after which a call is over.
const RINGING: u64 = 60;

/// The keys that the app itself reads.
pub(crate) fn data(notification: &Notification) -> Map<String, Value> {
    if let Value::Object(data) = json!(notification) { data } else { Map::new() }
}

pub(crate) fn is_set(device: &Device, option: &str) -> bool {
    matches!(device.get(option), Some("true" | "1"))
}

/// The text that a phone shows without the app's help. `None` if it shows nothing.
pub(crate) fn alert<'a>(device: &Device, notification: &'a Notification) -> Option<&'a str> {
    let general = match notification.kind.as_str() {
        _ if is_set(device, "silent") => return None,
        "connect" => return None,
        "call" => "Incoming call",
        "contact" => "New contact request",
        _ => "New message",
    };
    Some(notification.last_message_body.as_deref().unwrap_or(general))
}

pub(crate) fn is_urgent(device: &Device, notification: &Notification) -> bool {
    device.get("priority") != Some("normal") && notification.kind != "connect"
}

/// Seconds for which the service keeps the notification.
pub(crate) fn time_to_live(device: &Device, notification: &Notification) -> u64 {
    let wanted = device.get("time_to_live").and_then(|it| it.parse().ok()).unwrap_or(TIME_TO_LIVE);
    wanted.min(if notification.kind == "call" { RINGING } else { 28 * TIME_TO_LIVE })
}

/// The JSON that `write` makes, without its `null`s. The text is shortened until that fits, and then ends with dots.
pub(crate) fn fitted(notification: &Notification, write: impl Fn(&Notification) -> Value) -> String {
    let mut notification = notification.clone();
    loop {
        let json = without_nulls(write(&notification)).to_string();
        let excess = json.len().saturating_sub(PAYLOAD_BYTES_MAX);
        let text =
            notification.last_message_body.as_mut().filter(|text| excess > 0 && text.len() > "…".len());
        let Some(text) = text else { return json };
        // A service may get the text twice, and JSON can write a byte as six.
        text.truncate(text.floor_char_boundary(text.len().saturating_sub(excess.div_ceil(12) + "…".len())));
        text.push('…');
    }
}

fn without_nulls(value: Value) -> Value {
    let Value::Object(fields) = value else { return value };
    fields.into_iter().filter(|(_, it)| !it.is_null()).map(|(name, it)| (name, without_nulls(it))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut_at_a_character() {
        for (letter, count, is_cut) in
            [("a", 1_900, false), ("a", 4_096, true), ("日", 1_300, true), ("\"", 3_000, true)]
        {
            let notification =
                Notification { last_message_body: Some(letter.repeat(count)), ..Notification::default() };
            let json = fitted(
                &notification,
                |it| json!({ "data": data(it), "body": it.last_message_body, "no": null }),
            );
            let shown: Value = serde_json::from_str(&json).unwrap();
            assert_eq!(shown["body"].as_str().unwrap().ends_with('…'), is_cut, "{letter} {count}");
            assert!(
                (3_800..=PAYLOAD_BYTES_MAX).contains(&json.len()) && shown.get("no").is_none(),
                "{}",
                json.len()
            );
        }
    }
}
