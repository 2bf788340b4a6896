//! A client for one bucket of an S3 server. The server gets a file in one request, so it never has a part of a file.
//!
//! A request is retried after a server error or a connection error. It is not retried after a timeout, because the
//! user's client would give up meanwhile.

use std::cell::{Cell, RefCell};
use std::pin::pin;

use actix_web::rt::time::{sleep, timeout};
use actix_web::web::Bytes;
use futures_util::future::{Either, select};
use futures_util::{Stream, stream};
use stentor_files::unix_time;
use stentor_outbound::{HttpCallError, HttpClient, Method, Request, Response, ResponseBody, StatusCode};
use tokio::sync::mpsc;

use super::UploadError;
use super::body::UploadBody;
use super::replay::ReplayableBody;
use super::signing::{ObjectListPage, S3AccessKey, S3Bucket, error_code};
use crate::limits::{BUCKET_RESPONSE_BYTES_MAX, BUCKET_RETRY_DELAYS, BUCKET_TIMEOUT};

/// Why a request to an S3 server failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BucketError {
    /// The server is unreachable, did not respond in time, or has an error. It may have carried out the request.
    #[error(
        "cannot use the S3 server {endpoint}: {why}. Check s3.endpoint, and that this machine can reach it"
    )]
    Unavailable {
        /// The server's address.
        endpoint: String,
        /// The error, or the HTTP status.
        why: String,
    },
    /// The server did not carry out the request.
    #[error(
        "the S3 server {endpoint} refuses access to the bucket {bucket:?}: {why}; check the access \
     key and its permissions"
    )]
    Rejected {
        /// The server's address.
        endpoint: String,
        /// The bucket's name.
        bucket: String,
        /// The HTTP status, and the error code if there is one.
        why: String,
    },
    /// The bucket is in another region. The server did not carry out the request.
    #[error("the bucket {bucket:?} is in the region {region}: set s3.region and s3.endpoint to that region")]
    WrongRegion {
        /// The bucket's name.
        bucket: String,
        /// The bucket's region.
        region: String,
    },
}

/// The head of a response. Its body may still be in flight.
type S3Response = Response<ResponseBody>;

/// Names and values of headers that are not signed.
type UnsignedHeaders<'a> = &'a [(&'a str, &'a [u8])];

/// The result of one attempt to send a request. `None` if there was no response in time.
type S3AttemptResult = Option<Result<S3Response, HttpCallError>>;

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

    /// Tries each kind of request that uploads need, with an empty object.
    pub(super) async fn check(&self) -> Result<(), BucketError> {
        self.list("", None).await?;
        // It is among the files, because a key may have rights only there. No file has such a name.
        let object = format!("files/check-{}", unix_time().as_nanos());
        self.create(&object).await?;
        let read = async { self.check_status(self.head(&object, &[]).await?).await };
        let read = read.await.map(drop);
        read.and(self.remove(&object).await)
    }

    /// A page of the objects whose names begin with `prefix`.
    pub(super) async fn list(&self, prefix: &str, next: Option<&str>) -> Result<ObjectListPage, BucketError> {
        let mut parameters = vec![("list-type", "2"), ("prefix", prefix)];
        if let Some(next) = next {
            parameters.insert(0, ("continuation-token", next));
        }
        let response = self.send(Method::GET, "", &parameters, &[]).await?;
        let mut response = self.check_status(response).await?;
        let text = text(&mut response).await.map_err(|error| self.unavailable(error))?;
        ObjectListPage::parse(&text)
            .ok_or_else(|| self.rejected(response.status(), Some("the response is not a list of objects")))
    }

    /// Requests an object, with these headers.
    pub(super) async fn get(
        &self,
        object: &str,
        headers: UnsignedHeaders<'_>,
    ) -> Result<S3Response, BucketError> {
        self.send(Method::GET, object, &[], headers).await
    }

    /// Requests the head of an object without its content, with these headers.
    pub(super) async fn head(
        &self,
        object: &str,
        headers: UnsignedHeaders<'_>,
    ) -> Result<S3Response, BucketError> {
        self.send(Method::HEAD, object, &[], headers).await
    }

    /// Creates an empty object.
    pub(super) async fn create(&self, object: &str) -> Result<(), BucketError> {
        // S3 demands the length of every body.
        let response = self.send(Method::PUT, object, &[], &[("content-length", b"0")]).await?;
        self.check_status(response).await.map(drop)
    }

    /// Removes an object. It need not exist.
    pub(super) async fn remove(&self, object: &str) -> Result<(), BucketError> {
        let response = self.send(Method::DELETE, object, &[], &[]).await?;
        if response.status() == StatusCode::NOT_FOUND {
            return Ok(());
        }
        self.check_status(response).await.map(drop)
    }

    /// Creates an object from a body of this size. The client may be slow, but the server may not.
    pub(super) async fn store(
        &self,
        object: &str,
        bytes: u64,
        body: &mut UploadBody,
    ) -> Result<(), UploadError> {
        let mut body = ReplayableBody::new(body, &self.copied);
        let mut attempt = self.put(object, bytes, &mut body).await?;
        for pause in BUCKET_RETRY_DELAYS {
            if !is_retryable(&attempt) || !body.rewind() {
                break;
            }
            sleep(pause).await;
            attempt = self.put(object, bytes, &mut body).await?;
        }
        self.check_status(self.attempt_result(attempt)?).await?;
        Ok(())
    }

    /// Sends a body once.
    async fn put(
        &self,
        object: &str,
        bytes: u64,
        body: &mut ReplayableBody<'_>,
    ) -> Result<S3AttemptResult, UploadError> {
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
        Ok(attempt)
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

    /// Sends a request without a body, and waits for the head of its response.
    async fn send(
        &self,
        method: Method,
        object: &str,
        parameters: &[(&str, &str)],
        headers: UnsignedHeaders<'_>,
    ) -> Result<S3Response, BucketError> {
        let mut pauses = BUCKET_RETRY_DELAYS.into_iter();
        loop {
            let request = self.request(&method, object, parameters, headers, false)?.map(|()| Bytes::new());
            let attempt = timeout(BUCKET_TIMEOUT, self.client.send(request)).await.ok();
            match pauses.next() {
                Some(pause) if is_retryable(&attempt) => sleep(pause).await,
                _ => return self.attempt_result(attempt),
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

    fn attempt_result(&self, attempt: S3AttemptResult) -> Result<S3Response, BucketError> {
        attempt.ok_or_else(|| self.unavailable(NO_RESPONSE))?.map_err(|error| self.unavailable(error))
    }

    /// Returns the response if the request was carried out, and otherwise the error.
    pub(super) async fn check_status(&self, mut response: S3Response) -> Result<S3Response, BucketError> {
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        if let Some(error) = self.wrong_region(&response) {
            return Err(error);
        }
        let code = text(&mut response).await.ok().and_then(|text| error_code(&text));
        Err(self.rejected(status, code.as_deref()))
    }

    /// The error for a refusal that names a region other than the configured one. Amazon responds with 301 at the wrong
    /// endpoint, and with 400 to a signature for the wrong region.
    fn wrong_region(&self, response: &S3Response) -> Option<BucketError> {
        let bucket = self.bucket.borrow();
        let region = response.headers().get("x-amz-bucket-region")?.to_str().ok()?;
        let is_other = region != bucket.region && response.status() == StatusCode::BAD_REQUEST;
        (is_other || response.status().is_redirection())
            .then(|| BucketError::WrongRegion { bucket: bucket.name.clone(), region: region.to_owned() })
    }

    fn unavailable(&self, why: impl ToString) -> BucketError {
        BucketError::Unavailable { endpoint: self.bucket.borrow().endpoint.clone(), why: why.to_string() }
    }

    fn rejected(&self, status: StatusCode, code: Option<&str>) -> BucketError {
        let why = code.map_or_else(|| status.to_string(), |code| format!("{status}, {code}"));
        if is_temporary(status) {
            return self.unavailable(why);
        }
        let S3Bucket { endpoint, name, .. } = &*self.bucket.borrow();
        BucketError::Rejected { endpoint: endpoint.clone(), bucket: name.clone(), why }
    }
}

/// True if the same request may succeed in a moment.
fn is_temporary(status: StatusCode) -> bool {
    status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS
}

fn is_retryable(attempt: &S3AttemptResult) -> bool {
    match attempt {
        Some(Ok(response)) => is_temporary(response.status()),
        Some(Err(_)) => true,
        None => false,
    }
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
