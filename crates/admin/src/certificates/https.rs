//! The HTTPS client for an authority. That of `instant-acme` trusts only one authority of a file, reads answers of any
//! size, and drops the time that a refusal asks to wait for.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use http_body_util::Limited;
use hyper::{Request, Response, StatusCode};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use stentor_config::AcmeConfig;

use super::limits::{ACME_ANSWER_BYTES_MAX, RETRY_AFTER_MAX};
use super::record::now;
use crate::retry_after;

/// See the module. Its copies share their connections.
#[derive(Clone)]
pub(super) struct Https {
    client: Client<HttpsConnector<HttpConnector>, BodyWrapper<Bytes>>,
    /// The time that a refusal has named. Zero if there was none.
    limited_until: Arc<AtomicU64>,
}

impl Https {
    pub(super) fn new(config: &AcmeConfig) -> Result<Self, String> {
        let tls = stentor_outbound::tls_client(config.authority.as_deref())?;
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_only().enable_http1().build();
        let client = Client::builder(TokioExecutor::new()).build(connector);
        Ok(Self { client, limited_until: Arc::default() })
    }

    /// The time that the authority has asked to wait for, because of a limit or its load (RFC 8555 6.6).
    pub(super) fn limited_until(&self) -> Option<u64> {
        Some(self.limited_until.load(Ordering::Relaxed)).filter(|until| *until > 0)
    }
}

impl HttpClient for Https {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let (answer, limited_until) = (self.client.request(request), Arc::clone(&self.limited_until));
        Box::pin(async move {
            let answer = answer.await.map_err(|error| Error::Other(error.into()))?;
            limited_until.fetch_max(limit_in(&answer, now()).unwrap_or_default(), Ordering::Relaxed);
            Ok(answer.map(|body| Limited::new(body, ACME_ANSWER_BYTES_MAX)).into())
        })
    }
}

/// The time until which an answer refuses further requests.
fn limit_in<B>(answer: &Response<B>, now: u64) -> Option<u64> {
    let unnamed = match answer.status() {
        StatusCode::TOO_MANY_REQUESTS => 3_600,
        StatusCode::SERVICE_UNAVAILABLE => 60,
        _ => return None,
    };
    let named = retry_after::asked_by(answer, UNIX_EPOCH + Duration::from_secs(now));
    Some(now + named.map_or(unnamed, |named| named.as_secs()).min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::header::RETRY_AFTER;

    #[test]
    fn refusals_name_a_time() {
        for (status, header, expected) in [
            (429, "120", Some(1_120)),
            (429, "Thu, 01 Jan 1970 01:00:00 GMT", Some(3_600)),
            (429, "soon", Some(4_600)),
            (429, "18446744073709551615", Some(1_000 + RETRY_AFTER_MAX)),
            (503, "", Some(1_060)),
            (200, "120", None),
        ] {
            let answer = Response::builder().status(status).header(RETRY_AFTER, header).body(()).unwrap();
            assert_eq!(limit_in(&answer, 1_000), expected, "{status} {header}");
        }
    }
}
