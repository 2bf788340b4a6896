//! A client for one bucket of an S3 server. The server gets a file in one request, so it never has a part of a file.
//!
//! A request is retried after a temporary error or a connection error. It is not retried after a timeout, because the
//! user's client would give up meanwhile.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::time::Duration;

use actix_web::rt::time::{sleep, timeout};
use actix_web::web::Bytes;
use futures_util::future::{Either, select};
use futures_util::{Stream, stream};
use stentor_files::unix_time;
use stentor_outbound::{HttpCallError, HttpClient, Method, Request, Response, ResponseBody, StatusCode};
use tokio::sync::mpsc;

use super::UploadError;
use super::body::UploadBody;
use super::bucket_error::{BucketError, S3Refusal};
use super::replay::ReplayableBody;
use super::signing::{ObjectListPage, S3AccessKey, S3Bucket};
use crate::limits::{BUCKET_RESPONSE_BYTES_MAX, BUCKET_RETRY_DELAYS, BUCKET_TIMEOUT};

/// The head of a response. Its body may still be in flight.
pub(super) type S3Response = Response<ResponseBody>;

/// Names and values of headers that are not signed.
type UnsignedHeaders<'a> = &'a [(&'a str, &'a [u8])];

/// Why one attempt to send a request failed.
enum AttemptFailure {
    Refused(S3Refusal),
    Connection(HttpCallError),
    NoResponse,
}

impl AttemptFailure {
    fn is_retryable(&self) -> bool {
        match self {
            Self::Refused(refusal) => refusal.is_temporary(),
            Self::Connection(_) => true,
            Self::NoResponse => false,
        }
    }
}

/// The statuses that describe an object. Callers handle them, or pass them to [`S3Client::check_status`].
const OBJECT_STATUSES: [StatusCode; 4] = [
    StatusCode::NOT_MODIFIED,
    StatusCode::NOT_FOUND,
    StatusCode::PRECONDITION_FAILED,
    StatusCode::RANGE_NOT_SATISFIABLE,
];

/// The content of the object that tests a bucket. A full bucket may still take an empty one.
const PROBE: &[u8] = b"stentor check";

/// Why a request failed after [`BUCKET_TIMEOUT`].
const NO_RESPONSE: &str = "it does not respond";

/// The error for a response body that stalls for `BUCKET_TIMEOUT`.
const BODY_TIMEOUT_ERROR: HttpCallError = HttpCallError::TimedOut(BUCKET_TIMEOUT);

/// A client for one S3 bucket.
pub(super) struct S3Client {
    bucket: RefCell<S3Bucket>,
    client: HttpClient,
    /// The bytes of all copies of uploads.
    copied: Cell<usize>,
}

impl S3Client {
    pub(super) fn new(bucket: S3Bucket) -> Self {
        // The client has no connection limit. Each connection to the public port uses at most one, which bounds them.
        let client = HttpClient::new(None).expect("only a file of authorities can be unusable");
        Self { bucket: RefCell::new(bucket), client, copied: Cell::default() }
    }

    /// Signs further requests with this key.
    pub(super) fn replace_key(&self, key: S3AccessKey) {
        self.bucket.borrow_mut().key = key;
    }

    /// Tries each kind of request that uploads need. Returns true if the bucket keeps versions of deleted objects.
    pub(super) async fn check(&self) -> Result<bool, BucketError> {
        self.list("", None).await?;
        // It is among the files, because a key may have rights only there. No file has such a name.
        let object = format!("files/check-{}", unix_time().as_nanos());
        self.write(&object, PROBE).await?;
        // Not with HEAD, whose error would not say why it is refused.
        let read = async { self.check_status(self.get(&object, &[]).await?).await };
        let read = read.await.map(drop);
        let is_kept = read.and(self.remove(&object).await)?;
        if is_kept {
            // The key needs no permission for this.
            let _ = self.remove_versions_of(&object).await;
        }
        Ok(is_kept)
    }

    /// A page of the objects whose names begin with `prefix`.
    pub(super) async fn list(&self, prefix: &str, next: Option<&str>) -> Result<ObjectListPage, BucketError> {
        let mut parameters = vec![("list-type", "2"), ("prefix", prefix)];
        if let Some(next) = next {
            parameters.insert(0, ("continuation-token", next));
        }
        self.read_list(&parameters, ObjectListPage::parse).await
    }

    /// Requests a list from the bucket.
    pub(super) async fn read_list<T>(
        &self,
        parameters: &[(&str, &str)],
        parse: fn(&str) -> Option<T>,
    ) -> Result<T, BucketError> {
        let response = self.send(Method::GET, "", parameters, &[], b"").await?;
        let mut response = self.check_status(response).await?;
        let text = text(&mut response).await.map_err(|error| self.unavailable(error))?;
        let unexpected =
            || S3Refusal::unexpected(response.status(), "the response is not the requested list");
        parse(&text).ok_or_else(|| self.error(AttemptFailure::Refused(unexpected())))
    }

    /// Requests an object, with these headers.
    pub(super) async fn get(
        &self,
        object: &str,
        headers: UnsignedHeaders<'_>,
    ) -> Result<S3Response, BucketError> {
        self.send(Method::GET, object, &[], headers, b"").await
    }

    /// Requests the head of an object without its content, with these headers.
    pub(super) async fn head(
        &self,
        object: &str,
        headers: UnsignedHeaders<'_>,
    ) -> Result<S3Response, BucketError> {
        self.send(Method::HEAD, object, &[], headers, b"").await
    }

    /// Creates an empty object.
    pub(super) async fn create(&self, object: &str) -> Result<(), BucketError> {
        self.write(object, b"").await
    }

    async fn write(&self, object: &str, content: &'static [u8]) -> Result<(), BucketError> {
        // S3 demands the length of every body.
        let length = content.len().to_string();
        let headers = [("content-length", length.as_bytes())];
        self.check_status(self.send(Method::PUT, object, &[], &headers, content).await?).await.map(drop)
    }

    /// Removes an object. It need not exist. Returns true if the bucket keeps it as an old version.
    pub(super) async fn remove(&self, object: &str) -> Result<bool, BucketError> {
        let is_hidden = self.delete(object, &[]).await?;
        let deletes_versions = self.bucket.borrow().deletes_versions;
        if is_hidden && deletes_versions {
            self.remove_versions_of(object).await?;
        }
        Ok(is_hidden && !deletes_versions)
    }

    /// Sends a deletion. Returns true if it concerns a delete marker, which hides the versions of an object.
    pub(super) async fn delete(
        &self,
        object: &str,
        parameters: &[(&str, &str)],
    ) -> Result<bool, BucketError> {
        let response = self.send(Method::DELETE, object, parameters, &[], b"").await?;
        if response.status() == StatusCode::NOT_FOUND {
            return Ok(false);
        }
        let response = self.check_status(response).await?;
        Ok(response.headers().get("x-amz-delete-marker").is_some_and(|value| value == "true"))
    }

    /// Creates an object from a body of this size. The client may be slow, but the server may not.
    pub(super) async fn store(
        &self,
        object: &str,
        bytes: u64,
        body: &mut UploadBody,
    ) -> Result<(), UploadError> {
        let mut body = ReplayableBody::new(body, &self.copied);
        let mut pauses = BUCKET_RETRY_DELAYS.into_iter();
        loop {
            let failure = match self.put(object, bytes, &mut body).await? {
                Ok(response) => return Ok(self.check_status(response).await.map(drop)?),
                Err(failure) => failure,
            };
            // If the client has paused, the next attempt waits for it, and does not count.
            let is_idle = matches!(&failure, AttemptFailure::Refused(refusal) if refusal.is_idle_timeout());
            let has_resumed = is_idle && body.read_ahead().await?;
            let pause = if has_resumed { Some(Duration::ZERO) } else { pauses.next() };
            match pause {
                Some(pause) if failure.is_retryable() && body.rewind() => sleep(pause).await,
                _ => return Err(self.error(failure).into()),
            }
        }
    }

    /// Sends a body once.
    async fn put(
        &self,
        object: &str,
        bytes: u64,
        body: &mut ReplayableBody<'_>,
    ) -> Result<Result<S3Response, AttemptFailure>, UploadError> {
        let (chunks, receiver) = mpsc::channel(1);
        let request = self.request(&Method::PUT, object, &[], &[], true)?.map(|()| receiver);
        let response = pin!(self.client.send_streaming(request, bytes));
        let feeding = pin!(self.feed(body, &chunks));
        let mut attempt = match select(feeding, response).await {
            // If the body broke off, this drops the request, and the server drops what it has.
            Either::Left((fed, response)) => {
                fed?;
                timeout(BUCKET_TIMEOUT, response).await.ok()
            }
            Either::Right((response, _)) => Some(response),
        };
        // A server may refuse before it has the body. The connection must stay open until its reason is read.
        if let Some(Ok(response)) = &mut attempt {
            response.extensions_mut().insert(chunks.clone());
        }
        Ok(evaluate(attempt).await)
    }

    /// Feeds the body into the request. Returns early if the request has ended.
    async fn feed(
        &self,
        body: &mut ReplayableBody<'_>,
        chunks: &mpsc::Sender<Bytes>,
    ) -> Result<(), UploadError> {
        while let Some(chunk) = body.next_chunk().await? {
            let sent = timeout(BUCKET_TIMEOUT, chunks.send(chunk))
                .await
                .map_err(|_| self.unavailable(NO_RESPONSE))?;
            if sent.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Sends a request, and waits for the head of its response.
    async fn send(
        &self,
        method: Method,
        object: &str,
        parameters: &[(&str, &str)],
        headers: UnsignedHeaders<'_>,
        body: &'static [u8],
    ) -> Result<S3Response, BucketError> {
        let mut pauses = BUCKET_RETRY_DELAYS.into_iter();
        loop {
            let request = self.request(&method, object, parameters, headers, !body.is_empty())?;
            let response = self.client.send(request.map(|()| Bytes::from_static(body)));
            match (evaluate(timeout(BUCKET_TIMEOUT, response).await.ok()).await, pauses.next()) {
                (Err(failure), Some(pause)) if failure.is_retryable() => sleep(pause).await,
                (result, _) => return result.map_err(|failure| self.error(failure)),
            }
        }
    }

    /// The signed head of a request.
    fn request(
        &self,
        method: &Method,
        object: &str,
        parameters: &[(&str, &str)],
        headers: UnsignedHeaders<'_>,
        has_body: bool,
    ) -> Result<Request<()>, BucketError> {
        let signed = self.bucket.borrow().sign(method.as_str(), object, parameters, has_body, unix_time());
        let signature = signed.headers.iter().map(|(name, value)| (*name, value.as_bytes()));
        let mut request = Request::builder().method(method).uri(signed.url);
        for (name, value) in signature.chain(headers.iter().copied()) {
            request = request.header(name, value);
        }
        request.body(()).map_err(|error| self.unavailable(error))
    }

    /// Returns the response if the request was carried out, and otherwise the error.
    pub(super) async fn check_status(&self, response: S3Response) -> Result<S3Response, BucketError> {
        if response.status().is_success() {
            return Ok(response);
        }
        Err(self.error(AttemptFailure::Refused(refusal(response).await)))
    }

    fn error(&self, failure: AttemptFailure) -> BucketError {
        match failure {
            AttemptFailure::Refused(refusal) => refusal.into_error(&self.bucket.borrow()),
            AttemptFailure::Connection(error) => self.unavailable(error),
            AttemptFailure::NoResponse => self.unavailable(NO_RESPONSE),
        }
    }

    fn unavailable(&self, why: impl ToString) -> BucketError {
        BucketError::Unavailable { endpoint: self.bucket.borrow().origin(), why: why.to_string() }
    }
}

/// Decides whether an attempt has failed. It is `None` if there was no response in time.
async fn evaluate(attempt: Option<Result<S3Response, HttpCallError>>) -> Result<S3Response, AttemptFailure> {
    let response = attempt.ok_or(AttemptFailure::NoResponse)?.map_err(AttemptFailure::Connection)?;
    if response.status().is_success() || OBJECT_STATUSES.contains(&response.status()) {
        return Ok(response);
    }
    Err(AttemptFailure::Refused(refusal(response).await))
}

async fn refusal(mut response: S3Response) -> S3Refusal {
    let body = text(&mut response).await.unwrap_or_default();
    let region = response.headers().get("x-amz-bucket-region").and_then(|region| region.to_str().ok());
    S3Refusal::parse(response.status(), region, &body)
}

/// The body of a response. It fails if the server sends nothing for some time.
pub(super) fn body(response: S3Response) -> impl Stream<Item = Result<Bytes, HttpCallError>> {
    stream::try_unfold(response.into_body(), |mut body| async {
        let chunk = timeout(BUCKET_TIMEOUT, body.next_chunk()).await.map_err(|_| BODY_TIMEOUT_ERROR)?;
        Ok(chunk.transpose()?.map(|chunk| (chunk, body)))
    })
}

/// The whole text of a response that is not a file.
async fn text(response: &mut S3Response) -> Result<String, HttpCallError> {
    let body = timeout(BUCKET_TIMEOUT, response.body_mut().read_all(BUCKET_RESPONSE_BYTES_MAX)).await;
    Ok(String::from_utf8_lossy(&body.map_err(|_| BODY_TIMEOUT_ERROR)??).into_owned())
}
