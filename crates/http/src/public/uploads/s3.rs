//! A client for one bucket of an S3 server. The server gets a file in one request, so it never has a part of a file.
//!
//! A request is sent again after a fault of the server or of the connection. It is not sent again if the server is
//! silent, because the user's client would give up meanwhile.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;

use actix_web::body::SizedStream;
use actix_web::error::PayloadError;
use actix_web::http::header::{HeaderMap, HeaderName, HeaderValue};
use actix_web::http::{Method, StatusCode};
use actix_web::rt::time::{sleep, timeout};
use actix_web::web::Bytes;
use awc::error::{ConnectError, SendRequestError};
use awc::{Client, ClientRequest, ClientResponse, Connector};
use futures_util::future::{Either, select};
use futures_util::{Stream, StreamExt as _, stream};
use rustls::{ClientConfig, RootCertStore};
use tokio::sync::mpsc;

use super::body::Body;
use super::replay::Replay;
use super::signing::{AccessKey, Bucket, Page, error_code};
use super::{Refusal, now};
use crate::limits::{BUCKET_ANSWER_BYTES_MAX, BUCKET_PAUSES, BUCKET_TIME};

/// Why a request to an S3 server failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BucketError {
    /// The server cannot be reached, did not answer in time, or has a fault. It may have carried out the request.
    #[error("cannot use the S3 server {endpoint}: {why}")]
    Unavailable {
        /// Its address.
        endpoint: String,
        /// The error, or its status.
        why: String,
    },
    /// The server did not carry out the request.
    #[error("the S3 server {endpoint} refuses access to the bucket {bucket:?}: {why}")]
    Refused {
        /// Its address.
        endpoint: String,
        /// The bucket's name.
        bucket: String,
        /// Its status, and the code of the error if there is one.
        why: String,
    },
    /// The bucket is in another region. The server did not carry out the request.
    #[error("the bucket {bucket:?} is in the region {region}, which s3.region and s3.endpoint must name")]
    Elsewhere {
        /// The bucket's name.
        bucket: String,
        /// Its region.
        region: String,
    },
}

/// The result of one attempt to send a request. `None` if there was no answer in time.
type Attempt = Option<Result<ClientResponse, SendRequestError>>;

/// Why a request failed after [`BUCKET_TIME`].
const NO_ANSWER: &str = "it does not answer";

/// The client.
pub(super) struct S3 {
    bucket: RefCell<Bucket>,
    client: Client,
    /// The bytes of all copies of uploads.
    copied: Cell<usize>,
}

impl S3 {
    pub(super) fn new(bucket: Bucket) -> Self {
        // Each visitor of the public port uses one connection at most, so those are the limit.
        let mut connector = Connector::new().timeout(BUCKET_TIME).handshake_timeout(BUCKET_TIME).limit(0);
        if bucket.endpoint.starts_with("https:") {
            connector = connector.rustls_0_23(Arc::new(tls()));
        }
        // Each use has a time limit of its own. A redirected request would need another signature.
        let client = Client::builder().connector(connector).disable_timeout().disable_redirects().finish();
        Self { bucket: RefCell::new(bucket), client, copied: Cell::default() }
    }

    /// Signs further requests with this key.
    pub(super) fn replace_key(&self, key: AccessKey) {
        self.bucket.borrow_mut().key = key;
    }

    /// Tries each kind of request that uploads need, with an empty object.
    pub(super) async fn check(&self) -> Result<(), BucketError> {
        self.list("", None).await?;
        // It is among the files, because a key may have rights only there. No file has such a name.
        let object = format!("files/check-{}", now().as_nanos());
        self.create(&object).await?;
        let read = async { self.accepted(self.get(&Method::HEAD, &object, HeaderMap::new()).await?).await };
        let read = read.await.map(drop);
        read.and(self.remove(&object).await)
    }

    /// A page of the objects whose names begin with `prefix`.
    pub(super) async fn list(&self, prefix: &str, next: Option<&str>) -> Result<Page, BucketError> {
        let mut parameters = vec![("list-type", "2"), ("prefix", prefix)];
        if let Some(next) = next {
            parameters.insert(0, ("continuation-token", next));
        }
        let answer = self.send(|| self.request(&Method::GET, "", &parameters, false)).await?;
        let mut answer = self.accepted(answer).await?;
        let text = text(&mut answer).await.map_err(|error| self.unavailable(error))?;
        Page::read(&text).ok_or_else(|| self.refused(answer.status(), Some("no list of objects")))
    }

    /// Asks for an object, with these headers.
    pub(super) async fn get(
        &self,
        method: &Method,
        object: &str,
        headers: HeaderMap,
    ) -> Result<ClientResponse, BucketError> {
        let with = |request: ClientRequest, (name, value): (&HeaderName, &HeaderValue)| {
            request.insert_header((name.clone(), value.clone()))
        };
        self.send(|| headers.iter().fold(self.request(method, object, &[], false), with)).await
    }

    /// Creates an empty object.
    pub(super) async fn create(&self, object: &str) -> Result<(), BucketError> {
        let answer = self.send(|| self.request(&Method::PUT, object, &[], false)).await?;
        self.accepted(answer).await.map(drop)
    }

    /// Removes an object. It need not exist.
    pub(super) async fn remove(&self, object: &str) -> Result<(), BucketError> {
        let answer = self.send(|| self.request(&Method::DELETE, object, &[], false)).await?;
        if answer.status() == StatusCode::NOT_FOUND {
            return Ok(());
        }
        self.accepted(answer).await.map(drop)
    }

    /// Creates an object from a body of this size. The client may be slow, but the server may not.
    pub(super) async fn store(&self, object: &str, bytes: u64, body: &mut Body) -> Result<(), Refusal> {
        let mut body = Replay::new(body, &self.copied);
        let mut attempt = self.put(object, bytes, &mut body).await?;
        for pause in BUCKET_PAUSES {
            if !is_worth_repeating(&attempt) || !body.rewind() {
                break;
            }
            sleep(pause).await;
            attempt = self.put(object, bytes, &mut body).await?;
        }
        self.accepted(self.answer(attempt)?).await?;
        Ok(())
    }

    /// Sends a body once.
    async fn put(&self, object: &str, bytes: u64, body: &mut Replay<'_>) -> Result<Attempt, Refusal> {
        let (parts, mut waiting) = mpsc::channel(1);
        let waiting = stream::poll_fn(move |context| waiting.poll_recv(context)).map(Ok::<_, Infallible>);
        let request = self.request(&Method::PUT, object, &[], true);
        let answer = pin!(request.send_body(SizedStream::new(bytes, waiting)));
        let feeding = pin!(self.feed(body, parts));
        match select(feeding, answer).await {
            // If the body broke off, this drops the request, and the server drops what it has.
            Either::Left((fed, answer)) => {
                fed?;
                Ok(timeout(BUCKET_TIME, answer).await.ok())
            }
            Either::Right((answer, _)) => Ok(Some(answer)),
        }
    }

    /// Passes on the body. It ends early if the request has ended.
    async fn feed(&self, body: &mut Replay<'_>, parts: mpsc::Sender<Bytes>) -> Result<(), Refusal> {
        while let Some(part) = body.next().await? {
            let taken =
                timeout(BUCKET_TIME, parts.send(part)).await.map_err(|_| self.unavailable(NO_ANSWER))?;
            if taken.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Sends a request without a body, and waits for the head of its answer.
    async fn send(&self, request: impl Fn() -> ClientRequest) -> Result<ClientResponse, BucketError> {
        let mut attempt = timeout(BUCKET_TIME, request().send()).await.ok();
        for pause in BUCKET_PAUSES {
            if !is_worth_repeating(&attempt) {
                break;
            }
            sleep(pause).await;
            attempt = timeout(BUCKET_TIME, request().send()).await.ok();
        }
        self.answer(attempt)
    }

    fn request(
        &self,
        method: &Method,
        object: &str,
        parameters: &[(&str, &str)],
        has_body: bool,
    ) -> ClientRequest {
        let signed = self.bucket.borrow().sign(method.as_str(), object, parameters, has_body, now());
        let request = self.client.request(method.clone(), signed.url);
        signed.headers.into_iter().fold(request, |request, header| request.insert_header(header))
    }

    fn answer(&self, attempt: Attempt) -> Result<ClientResponse, BucketError> {
        attempt.ok_or_else(|| self.unavailable(NO_ANSWER))?.map_err(|error| self.unavailable(error))
    }

    /// The answer to a request that was carried out.
    pub(super) async fn accepted(&self, mut answer: ClientResponse) -> Result<ClientResponse, BucketError> {
        let status = answer.status();
        if status.is_success() {
            return Ok(answer);
        }
        if let Some(elsewhere) = self.elsewhere(&answer) {
            return Err(elsewhere);
        }
        let code = text(&mut answer).await.ok().and_then(|text| error_code(&text));
        Err(self.refused(status, code.as_deref()))
    }

    /// The error for a refusal that names another region than that of the settings. Amazon answers 301 at the wrong
    /// endpoint, and 400 to a signature for the wrong region.
    fn elsewhere(&self, answer: &ClientResponse) -> Option<BucketError> {
        let bucket = self.bucket.borrow();
        let region = answer.headers().get("x-amz-bucket-region")?.to_str().ok()?;
        let is_other = region != bucket.region && answer.status() == StatusCode::BAD_REQUEST;
        (is_other || answer.status().is_redirection())
            .then(|| BucketError::Elsewhere { bucket: bucket.name.clone(), region: region.to_owned() })
    }

    fn unavailable(&self, why: impl ToString) -> BucketError {
        BucketError::Unavailable { endpoint: self.bucket.borrow().endpoint.clone(), why: why.to_string() }
    }

    fn refused(&self, status: StatusCode, code: Option<&str>) -> BucketError {
        let why = code.map_or_else(|| status.to_string(), |code| format!("{status}, {code}"));
        if is_temporary(status) {
            return self.unavailable(why);
        }
        let Bucket { endpoint, name, .. } = &*self.bucket.borrow();
        BucketError::Refused { endpoint: endpoint.clone(), bucket: name.clone(), why }
    }
}

/// True if the same request may succeed in a moment.
fn is_temporary(status: StatusCode) -> bool {
    status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS
}

fn is_worth_repeating(attempt: &Attempt) -> bool {
    match attempt {
        Some(Ok(answer)) => is_temporary(answer.status()),
        Some(Err(SendRequestError::Connect(ConnectError::Timeout))) | None => false,
        Some(Err(_)) => true,
    }
}

/// The body of an answer. It fails if the server sends nothing for some time.
pub(super) fn body(answer: ClientResponse) -> impl Stream<Item = Result<Bytes, PayloadError>> {
    stream::unfold(Some(answer), |answer| async {
        let mut answer = answer?;
        match timeout(BUCKET_TIME, answer.next()).await {
            Ok(Some(Ok(part))) => Some((Ok(part), Some(answer))),
            Ok(Some(Err(error))) => Some((Err(error), None)),
            Ok(None) => None,
            Err(_) => Some((Err(PayloadError::Io(io::ErrorKind::TimedOut.into())), None)),
        }
    })
}

/// The whole text of an answer that is no file.
async fn text(answer: &mut ClientResponse) -> Result<String, PayloadError> {
    let body = timeout(BUCKET_TIME, answer.body().limit(BUCKET_ANSWER_BYTES_MAX)).await;
    let body = body.map_err(|_| PayloadError::Io(io::ErrorKind::TimedOut.into()))??;
    Ok(String::from_utf8_lossy(&body).into_owned())
}

/// Trusts the authorities of the system.
fn tls() -> ClientConfig {
    let mut authorities = RootCertStore::empty();
    authorities.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let versions = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let versions = versions.expect("ring supports the versions of TLS that rustls uses by default");
    versions.with_root_certificates(authorities).with_no_client_auth()
}
