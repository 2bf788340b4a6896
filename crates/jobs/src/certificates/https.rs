//! The HTTPS client for a CA. The client of `instant-acme` trusts only one root certificate of a file, reads responses
//! of any size, and discards the `Retry-After` time of a refusal.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use stentor_config::AcmeConfig;
use stentor_outbound::{Request, Response, StatusCode};

use super::limits::{ACME_RESPONSE_BYTES_MAX, ORDER_TIMEOUT, RETRY_AFTER_MAX};
use super::record::now;

/// The connections to a CA. Clones share them.
#[derive(Clone)]
pub(super) struct AcmeHttpClient {
    client: stentor_outbound::HttpClient,
    /// The time until which the CA has refused requests. Zero if it has not.
    limited_until: Arc<AtomicU64>,
}

impl AcmeHttpClient {
    pub(super) fn new(config: &AcmeConfig) -> Result<Self, String> {
        let client = stentor_outbound::HttpClient::new(config.authority.as_deref())?;
        Ok(Self { client, limited_until: Arc::default() })
    }

    /// The time until which the CA has asked to wait, because of a rate limit or its load (RFC 8555 6.6).
    pub(super) fn limited_until(&self) -> Option<u64> {
        Some(self.limited_until.load(Ordering::Relaxed)).filter(|until| *until > 0)
    }
}

impl HttpClient for AcmeHttpClient {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let Self { client, limited_until } = self.clone();
        Box::pin(async move {
            // RFC 8555 6.1. The CA supplies most URLs itself.
            if request.uri().scheme_str() != Some("https") {
                return Err(Error::Str("a URL of the CA does not begin with https://"));
            }
            let (head, body) = request.into_parts();
            let Ok(body) = body.collect().await;
            let request = Request::from_parts(head, body.to_bytes());
            let response = client.call(request, ORDER_TIMEOUT, ACME_RESPONSE_BYTES_MAX).await;
            let response = response.map_err(|error| Error::Other(error.into()))?;
            limited_until
                .fetch_max(retry_after_deadline(&response, now()).unwrap_or_default(), Ordering::Relaxed);
            Ok(response.map(Full::new).into())
        })
    }
}

/// The time until which a response refuses further requests.
fn retry_after_deadline<B>(response: &Response<B>, now: u64) -> Option<u64> {
    let unnamed = match response.status() {
        StatusCode::TOO_MANY_REQUESTS => 3_600,
        StatusCode::SERVICE_UNAVAILABLE => 60,
        _ => return None,
    };
    let named = stentor_outbound::retry_after(response, UNIX_EPOCH + Duration::from_secs(now));
    Some(now + named.map_or(unnamed, |named| named.as_secs()).min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_outbound::header::RETRY_AFTER;

    #[test]
    fn refusal_sets_retry_deadline() {
        for (status, header, expected) in [
            (429, "120", Some(1_120)),
            (429, "Thu, 01 Jan 1970 01:00:00 GMT", Some(3_600)),
            (429, "soon", Some(4_600)),
            (429, "18446744073709551615", Some(1_000 + RETRY_AFTER_MAX)),
            (503, "", Some(1_060)),
            (200, "120", None),
        ] {
            let response = Response::builder().status(status).header(RETRY_AFTER, header).body(()).unwrap();
            assert_eq!(retry_after_deadline(&response, 1_000), expected, "{status} {header}");
        }
    }
}
