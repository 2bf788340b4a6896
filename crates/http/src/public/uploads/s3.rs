//! A client for one bucket of an S3 server. The server gets a file in one request, so it never has a part of a file.
//!
//! A request is sent again after a fault of the server or of the connection. It is not sent again if the server is
//! silent, because the user's client would give up meanwhile.

use std::cell::{Cell, RefCell};
use std::pin::pin;

use actix_web::rt::time::{sleep, timeout};
use actix_web::web::Bytes;
use futures_util::future::{Either, select};
use futures_util::{Stream, stream};
use stentor_files::unix_time;
use stentor_outbound::{AnswerBody, CallError, HttpClient, Method, Request, Response, StatusCode};
use tokio::sync::mpsc;

use super::Refusal;
use super::body::Body;
use super::replay::Replay;
use super::signing::{AccessKey, Bucket, Page, error_code};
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

/// The head of an answer. Its body may still arrive.
type Answer = Response<AnswerBody>;

/// Names and values of headers that are not signed.
type Headers<'a> = &'a [(&'a str, &'a [u8])];

/// The result of one attempt to send a request. `None` if there was no answer in time.
type Attempt = Option<Result<Answer, CallError>>;

/// Why a request failed after [`BUCKET_TIME`].
const NO_ANSWER: &str = "it does not answer";

/// The same for the body of an answer.
const SILENT: CallError = CallError::TimedOut(BUCKET_TIME);

/// The client.
pub(super) struct S3 {
    bucket: RefCell<Bucket>,
    client: HttpClient,
    /// The bytes of all copies of uploads.
    copied: Cell<usize>,
}

impl S3 {
    pub(super) fn new(bucket: Bucket) -> Self {
        // It has no limit on connections. Each visitor of the public port uses one at most, so those are the limit.
        let client = HttpClient::new(None).expect("only a file of authorities can be unusable");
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
        let object = format!("files/check-{}", unix_time().as_nanos());
        self.create(&object).await?;
        let read = async { self.accepted(self.head(&object, &[]).await?).await };
        let read = read.await.map(drop);
        read.and(self.remove(&object).await)
    }

    /// A page of the objects whose names begin with `prefix`.
    pub(super) async fn list(&self, prefix: &str, next: Option<&str>) -> Result<Page, BucketError> {
        let mut parameters = vec![("list-type", "2"), ("prefix", prefix)];
        if let Some(next) = next {
            parameters.insert(0, ("continuation-token", next));
        }
        let answer = self.send(Method::GET, "", &parameters, &[]).await?;
        let mut answer = self.accepted(answer).await?;
        let text = text(&mut answer).await.map_err(|error| self.unavailable(error))?;
        Page::read(&text).ok_or_else(|| self.refused(answer.status(), Some("no list of objects")))
    }

    /// Asks for an object, with these headers.
    pub(super) async fn get(&self, object: &str, headers: Headers<'_>) -> Result<Answer, BucketError> {
        self.send(Method::GET, object, &[], headers).await
    }

    /// The same without its content.
    pub(super) async fn head(&self, object: &str, headers: Headers<'_>) -> Result<Answer, BucketError> {
        self.send(Method::HEAD, object, &[], headers).await
    }

    /// Creates an empty object.
    pub(super) async fn create(&self, object: &str) -> Result<(), BucketError> {
        // S3 demands the length of every body.
        let answer = self.send(Method::PUT, object, &[], &[("content-length", b"0")]).await?;
        self.accepted(answer).await.map(drop)
    }

    /// Removes an object. It need not exist.
    pub(super) async fn remove(&self, object: &str) -> Result<(), BucketError> {
        let answer = self.send(Method::DELETE, object, &[], &[]).await?;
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
        let (parts, waiting) = mpsc::channel(1);
        let request = self.request(&Method::PUT, object, &[], &[], true)?.map(|()| waiting);
        let answer = pin!(self.client.send_parts(request, bytes));
        let feeding = pin!(self.feed(body, &parts));
        let mut attempt = match select(feeding, answer).await {
            // If the body broke off, this drops the request, and the server drops what it has.
            Either::Left((fed, answer)) => {
                fed?;
                timeout(BUCKET_TIME, answer).await.ok()
            }
            Either::Right((answer, _)) => Some(answer),
        };
        // A server may refuse before it has the body. The connection must stay until its reason is read.
        if let Some(Ok(answer)) = &mut attempt {
            answer.extensions_mut().insert(parts.clone());
        }
        Ok(attempt)
    }

    /// Passes on the body. It ends early if the request has ended.
    async fn feed(&self, body: &mut Replay<'_>, parts: &mpsc::Sender<Bytes>) -> Result<(), Refusal> {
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
    async fn send(
        &self,
        method: Method,
        object: &str,
        parameters: &[(&str, &str)],
        headers: Headers<'_>,
    ) -> Result<Answer, BucketError> {
        let mut pauses = BUCKET_PAUSES.into_iter();
        loop {
            let request = self.request(&method, object, parameters, headers, false)?.map(|()| Bytes::new());
            let attempt = timeout(BUCKET_TIME, self.client.send(request)).await.ok();
            match pauses.next().filter(|_| is_worth_repeating(&attempt)) {
                Some(pause) => sleep(pause).await,
                None => return self.answer(attempt),
            }
        }
    }

    /// The signed head of a request.
    fn request(
        &self,
        method: &Method,
        object: &str,
        parameters: &[(&str, &str)],
        headers: Headers<'_>,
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

    fn answer(&self, attempt: Attempt) -> Result<Answer, BucketError> {
        attempt.ok_or_else(|| self.unavailable(NO_ANSWER))?.map_err(|error| self.unavailable(error))
    }

    /// The answer to a request that was carried out.
    pub(super) async fn accepted(&self, mut answer: Answer) -> Result<Answer, BucketError> {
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
    fn elsewhere(&self, answer: &Answer) -> Option<BucketError> {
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
        Some(Err(_)) => true,
        None => false,
    }
}

/// The body of an answer. It fails if the server sends nothing for some time.
pub(super) fn body(answer: Answer) -> impl Stream<Item = Result<Bytes, CallError>> {
    stream::try_unfold(answer.into_body(), |mut body| async {
        let part = timeout(BUCKET_TIME, body.next_part()).await.map_err(|_| SILENT)?;
        Ok(part.transpose()?.map(|part| (part, body)))
    })
}

/// The whole text of an answer that is no file.
async fn text(answer: &mut Answer) -> Result<String, CallError> {
    let body = timeout(BUCKET_TIME, answer.body_mut().read_all(BUCKET_ANSWER_BYTES_MAX)).await;
    Ok(String::from_utf8_lossy(&body.map_err(|_| SILENT)??).into_owned())
}
