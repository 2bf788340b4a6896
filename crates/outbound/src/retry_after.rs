//! The header `Retry-After` of responses to our own requests (RFC 9110 10.2.3).

use std::time::{Duration, SystemTime};

use crate::{Response, header};

/// The delay that a response requests, in seconds or as a date. A date in the past gives zero.
pub fn retry_after<B>(response: &Response<B>, now: SystemTime) -> Option<Duration> {
    let value = response.headers().get(header::RETRY_AFTER)?.to_str().ok()?;
    let until = || Some(httpdate::parse_http_date(value).ok()?.duration_since(now).unwrap_or_default());
    value.parse().ok().map(Duration::from_secs).or_else(until)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_is_seconds_or_a_date() {
        let now = httpdate::parse_http_date("Tue, 14 Nov 2023 22:13:20 GMT").unwrap();
        for (value, expected) in [
            ("120", Some(120)),
            ("18446744073709551615", Some(u64::MAX)),
            ("Tue, 14 Nov 2023 22:14:00 GMT", Some(40)),
            ("Tue, 14 Nov 2023 22:00:00 GMT", Some(0)),
            ("-1", None),
            ("soon", None),
        ] {
            let response = Response::builder().header(header::RETRY_AFTER, value).body(()).unwrap();
            assert_eq!(retry_after(&response, now), expected.map(Duration::from_secs), "{value}");
        }
    }
}
