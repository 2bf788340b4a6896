//! The result of a call, and the rules for responses that all services share.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use stentor_entity_core::protocol::push::PushVerdict;
use stentor_outbound::{Response, retry_after};

use crate::limits::{DISPLAYED_CHARS_MAX, RATE_LIMIT_PAUSE, RETRY_AFTER_MAX};

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushCallResult {
    /// The meaning of the response.
    pub verdict: PushVerdict,
    /// A description of the response. It contains no token and no URL of a device.
    pub response: String,
}

impl PushCallResult {
    pub(crate) fn new(verdict: PushVerdict, response: impl ToString) -> Self {
        Self { verdict, response: response.to_string() }
    }

    pub(crate) fn misconfigured(response: impl ToString) -> Self {
        Self::new(PushVerdict::Misconfigured, response)
    }

    pub(crate) fn retry_later(response: impl ToString) -> Self {
        Self::new(PushVerdict::Later(0), response)
    }

    /// Interprets a response. `reason` is the service's own error code, and `verdict` what its own rules make of the
    /// response, if they say anything.
    pub(crate) fn from_response(
        response: &Response<Bytes>,
        reason: Option<&str>,
        verdict: Option<PushVerdict>,
    ) -> Self {
        let status = response.status();
        let later = |default: Duration| {
            let pause = retry_after(response, SystemTime::now()).unwrap_or(default).min(RETRY_AFTER_MAX);
            PushVerdict::Later(pause.as_millis() as u64)
        };
        let verdict = verdict.unwrap_or_else(|| match status.as_u16() {
            200..300 => PushVerdict::Accepted,
            413 => PushVerdict::MessageRejected,
            // Microsoft's service, which Edge uses for Web Push, throttles with 406.
            406 | 429 => later(RATE_LIMIT_PAUSE),
            408 | 500.. => later(Duration::ZERO),
            _ => PushVerdict::Misconfigured,
        });
        let reason = reason.or(status.canonical_reason()).unwrap_or_default().chars();
        let reason: String = reason
            .filter(|character| character.is_ascii_graphic() || *character == ' ')
            .take(DISPLAYED_CHARS_MAX)
            .collect();
        Self { verdict, response: format!("{} {reason}", status.as_u16()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use PushVerdict::{Accepted, DeviceRejected, Gone, Later, MessageLater, MessageRejected, Misconfigured};
    use serde_json::json;

    fn check(status: u16, retry_after: Option<&str>, own: Option<PushVerdict>, expected: PushVerdict) {
        let headers = retry_after.into_iter();
        let response =
            headers.fold(Response::builder(), |response, value| response.header("retry-after", value));
        let response = response.status(status).body(Bytes::new()).unwrap();
        assert_eq!(PushCallResult::from_response(&response, None, own).verdict, expected, "{status} {own:?}");
    }

    #[test]
    fn responses_of_apns_concern_the_message_the_device_or_the_app() {
        for (status, reason, expected) in [
            (200, None, Accepted),
            (413, Some("PayloadTooLarge"), MessageRejected),
            (400, Some("BadCollapseId"), MessageRejected),
            (400, Some("BadDeviceToken"), DeviceRejected),
            (400, Some("DeviceTokenNotForTopic"), DeviceRejected),
            (403, Some("Forbidden"), DeviceRejected),
            (410, Some("Unregistered"), Gone),
            (410, None, Misconfigured),
            (403, Some("InvalidProviderToken"), Misconfigured),
            (400, Some("IdleTimeout"), Later(0)),
            (429, Some("TooManyRequests"), Later(60_000)),
            (503, Some("ServiceUnavailable"), MessageLater(900_000)),
        ] {
            check(status, None, crate::apns::verdict(status, reason, false), expected);
        }
        check(410, None, crate::apns::verdict(410, Some("Unregistered"), true), DeviceRejected);
    }

    #[test]
    fn responses_of_fcm_concern_the_message_the_device_or_the_app() {
        let violation = |field: &str| json!({ "details": [{ "fieldViolations": [{ "field": field }] }] });
        for (status, code, error, retry_after, expected) in [
            (400, "INVALID_ARGUMENT", violation("message.data"), None, MessageRejected),
            (
                400,
                "INVALID_ARGUMENT",
                json!({ "message": "Android message is too big" }),
                None,
                MessageRejected,
            ),
            (400, "INVALID_ARGUMENT", violation("message.token"), None, DeviceRejected),
            (
                400,
                "INVALID_ARGUMENT",
                json!({ "message": "The registration token is not valid" }),
                None,
                DeviceRejected,
            ),
            (403, "SENDER_ID_MISMATCH", json!({}), None, DeviceRejected),
            (404, "UNREGISTERED", json!({}), None, Gone),
            (404, "NOT_FOUND", json!({}), None, Misconfigured),
            (401, "THIRD_PARTY_AUTH_ERROR", json!({}), None, Misconfigured),
            (429, "QUOTA_EXCEEDED", json!({}), None, Later(60_000)),
            (429, "QUOTA_EXCEEDED", json!({}), Some("90"), Later(90_000)),
            (503, "UNAVAILABLE", json!({}), Some("99999"), Later(3_600_000)),
        ] {
            check(status, retry_after, crate::fcm::verdict(status, Some(code), &error), expected);
        }
    }

    #[test]
    fn responses_of_web_push_concern_the_message_or_the_device() {
        for (status, expected) in [
            (201, Accepted),
            (413, MessageRejected),
            (403, DeviceRejected),
            (404, Gone),
            (406, Later(60_000)),
            (410, Gone),
            (502, Later(0)),
        ] {
            check(status, None, crate::web_push::verdict(status), expected);
        }
    }
}
