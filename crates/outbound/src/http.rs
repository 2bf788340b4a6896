//! An HTTP client. It follows no redirect and uses no proxy, so a request reaches only the address that was named.

use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Either, Full, LengthLimitError, Limited};
use hyper::body::{Body, Frame, Incoming};
use hyper::header::{CONTENT_LENGTH, HeaderValue, USER_AGENT};
use hyper::{Request, Response, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use tokio::sync::mpsc;

use crate::limits::{
    HTTP2_IDLE_TIMEOUT, HTTP2_PING_TIMEOUT, IDLE_CONNECTIONS_MAX, IDLE_TIMEOUT, LONG_IDLE_TIMEOUT,
};
use crate::{is_public, tls_client};

/// A pool of connections to HTTP services. Its copies share their connections. It needs a Tokio runtime.
#[derive(Clone, Debug)]
pub struct HttpClient {
    client: Client<HttpsConnector<HttpConnector<DestinationPolicy>>, Either<Full<Bytes>, StreamingBody>>,
    policy: DestinationPolicy,
    /// True if a request is sent once more when its connection breaks.
    resends: bool,
}

/// Which services a client may call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DestinationPolicy {
    /// Services that the operator names, over HTTP/1.1.
    Named,
    /// Services that the operator names, over HTTP/2.
    NamedHttp2,
    /// Services that a user names. They must have TLS and a public address.
    Public,
}

impl DestinationPolicy {
    /// False if the URL itself shows that it may not be called. A name is checked only when it is resolved.
    pub fn allows(self, uri: &Uri) -> bool {
        // The resolver never sees a host that is an address.
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_private = host.parse().is_ok_and(|address| !is_public(address));
        self != Self::Public || (!is_private && uri.scheme_str() == Some("https"))
    }
}

/// Resolves names. The connection goes to the addresses that were checked.
impl tower_service::Service<Name> for DestinationPolicy {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let policy = *self;
        Box::pin(async move {
            let found = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let allowed: Vec<_> =
                found.filter(|address| policy != Self::Public || is_public(address.ip())).collect();
            if allowed.is_empty() { Err(io::Error::other(NOT_PUBLIC)) } else { Ok(allowed.into_iter()) }
        })
    }
}

const NOT_PUBLIC: &str = "the URL must use https and have a public address";

/// A request got no complete response. The service may still have executed it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HttpCallError {
    /// The connection could not be made, or broke.
    #[error("{0}")]
    Connection(String),
    /// The time ran out.
    #[error("no response within {0:?}")]
    TimedOut(Duration),
    /// The response body exceeds the limit, in bytes.
    #[error("the response is larger than {0} bytes")]
    TooLarge(usize),
}

impl HttpClient {
    /// A client for `http` and `https`, with the trust of [`tls_client`].
    ///
    /// # Errors
    /// [`tls_client`] failed.
    pub fn new(ca_file: Option<&Path>) -> Result<Self, String> {
        Self::with_policy(DestinationPolicy::Named, ca_file)
    }

    /// Creates a client for the services that `policy` allows, with the trust of [`tls_client`].
    ///
    /// # Errors
    /// [`tls_client`] failed.
    pub fn with_policy(policy: DestinationPolicy, ca_file: Option<&Path>) -> Result<Self, String> {
        Self::build(policy, ca_file, IDLE_TIMEOUT)
    }

    /// Creates a client that keeps its connections for long. A service may close one just when it is used, or refuse a
    /// stream. [`Self::call`] then sends the request once more, so requests must be safe to repeat.
    ///
    /// # Errors
    /// [`tls_client`] failed.
    pub fn long_lived(policy: DestinationPolicy, ca_file: Option<&Path>) -> Result<Self, String> {
        let idle_timeout =
            if policy == DestinationPolicy::NamedHttp2 { HTTP2_IDLE_TIMEOUT } else { LONG_IDLE_TIMEOUT };
        Ok(Self { resends: true, ..Self::build(policy, ca_file, idle_timeout)? })
    }

    fn build(
        policy: DestinationPolicy,
        ca_file: Option<&Path>,
        idle_timeout: Duration,
    ) -> Result<Self, String> {
        let mut tcp = HttpConnector::new_with_resolver(policy);
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        let tls = HttpsConnectorBuilder::new().with_tls_config(tls_client(ca_file)?).https_or_http();
        let connector = match policy {
            DestinationPolicy::NamedHttp2 => tls.enable_http2().wrap_connector(tcp),
            DestinationPolicy::Named | DestinationPolicy::Public => tls.enable_http1().wrap_connector(tcp),
        };
        let client = Client::builder(TokioExecutor::new())
            .timer(TokioTimer::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(idle_timeout)
            .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
            .http2_only(policy == DestinationPolicy::NamedHttp2)
            // More streams wait for the service's settings. Apple allows only one until it has seen a token.
            .http2_initial_max_send_streams(1)
            .http2_keep_alive_interval(HTTP2_PING_TIMEOUT)
            .http2_keep_alive_timeout(HTTP2_PING_TIMEOUT)
            .build(connector);
        Ok(Self { client, policy, resends: false })
    }

    /// Sends a request, and reads the whole response, whatever its status. `timeout` covers both. The body is treated
    /// as text, so a byte-order mark is removed.
    ///
    /// # Errors
    /// See [`HttpCallError`]. No error quotes the request, which may hold a secret.
    pub async fn call(
        &self,
        request: Request<Bytes>,
        timeout: Duration,
        body_bytes_max: usize,
    ) -> Result<Response<Bytes>, HttpCallError> {
        let exchange = async {
            let (head, mut body) = self.send(request).await?.into_parts();
            let body = body.read_all(body_bytes_max).await?;
            let text = body.trim_prefix("\u{feff}".as_bytes());
            Ok(Response::from_parts(head, body.slice_ref(text)))
        };
        tokio::time::timeout(timeout, exchange).await.unwrap_or(Err(HttpCallError::TimedOut(timeout)))
    }

    /// Sends a request, and waits for the head of the response. The caller must apply a timeout.
    ///
    /// # Errors
    /// The connection could not be made, or broke.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<ResponseBody>, HttpCallError> {
        let with_body = |request: Request<Bytes>| request.map(|body| Either::Left(Full::new(body)));
        let spare = self.resends.then(|| request.clone());
        let mut response = self.client.request(self.prepare(with_body(request))?).await;
        if let Some(spare) = spare
            && response.as_ref().is_err_and(|error| !error.is_connect())
        {
            response = self.client.request(self.prepare(with_body(spare))?).await;
        }
        Ok(response.map_err(|error| connection_error(&error))?.map(ResponseBody))
    }

    /// Sends a request with a streamed body of `bytes` bytes, and waits for the head of the response. If the body ends
    /// early, the connection is closed.
    ///
    /// # Errors
    /// The connection could not be made, or broke.
    pub async fn send_streaming(
        &self,
        mut request: Request<mpsc::Receiver<Bytes>>,
        bytes: u64,
    ) -> Result<Response<ResponseBody>, HttpCallError> {
        request.headers_mut().insert(CONTENT_LENGTH, bytes.into());
        let request = self.prepare(request.map(|chunks| Either::Right(StreamingBody(chunks))))?;
        Ok(self.client.request(request).await.map_err(|error| connection_error(&error))?.map(ResponseBody))
    }

    /// Checks a request's destination, and adds the headers that every request has.
    fn prepare<B>(&self, mut request: Request<B>) -> Result<Request<B>, HttpCallError> {
        if !self.policy.allows(request.uri()) {
            return Err(HttpCallError::Connection(NOT_PUBLIC.to_owned()));
        }
        // Web firewalls refuse a request without it.
        let program = HeaderValue::from_static(concat!("Stentor/", env!("CARGO_PKG_VERSION")));
        request.headers_mut().entry(USER_AGENT).or_insert(program);
        Ok(request)
    }
}

/// The body of a response, read as it arrives.
#[derive(Debug)]
pub struct ResponseBody(Incoming);

impl ResponseBody {
    /// The next bytes. `None` at the end.
    pub async fn next_chunk(&mut self) -> Option<Result<Bytes, HttpCallError>> {
        // Only trailers are no data, and they come last.
        let frame = self.0.frame().await?.map_err(|error| connection_error(&error));
        frame.map(|frame| frame.into_data().ok()).transpose()
    }

    /// All remaining bytes.
    ///
    /// # Errors
    /// The body exceeds `bytes_max`, or the connection broke.
    pub async fn read_all(&mut self, bytes_max: usize) -> Result<Bytes, HttpCallError> {
        match Limited::new(&mut self.0, bytes_max).collect().await {
            Ok(body) => Ok(body.to_bytes()),
            Err(error) if error.is::<LengthLimitError>() => Err(HttpCallError::TooLarge(bytes_max)),
            Err(error) => Err(connection_error(&*error)),
        }
    }
}

/// The body of a request that is sent while it arrives.
#[derive(Debug)]
struct StreamingBody(mpsc::Receiver<Bytes>);

impl Body for StreamingBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.0.poll_recv(context).map(|part| part.map(|part| Ok(Frame::data(part))))
    }
}

/// Keeps the innermost cause, such as "Connection refused". The outer ones only say "client error".
fn connection_error(error: &(dyn Error + 'static)) -> HttpCallError {
    let cause = std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error);
    HttpCallError::Connection(cause.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// Calls a server that sends `response`, and then keeps the connection open.
    async fn call(response: &'static str, timeout: Duration) -> Result<(u16, Bytes), HttpCallError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let request = Request::get(format!("http://{}/", listener.local_addr().unwrap()));
        tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(socket.read_u8().await.unwrap());
            }
            assert!(String::from_utf8(request).unwrap().contains("user-agent: Stentor/"));
            socket.write_all(response.as_bytes()).await.unwrap();
            std::future::pending::<()>().await;
        });
        let client = HttpClient::new(None).unwrap();
        let response = client.call(request.body(Bytes::new()).unwrap(), timeout, 4).await?;
        Ok((response.status().as_u16(), response.into_body()))
    }

    #[tokio::test]
    async fn only_a_long_lived_client_resends_after_a_broken_connection() {
        for is_long_lived in [false, true] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let request = Request::get(format!("http://{}/", listener.local_addr().unwrap()));
            tokio::spawn(async move {
                for response in ["", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"] {
                    let (mut socket, _) = listener.accept().await.unwrap();
                    let mut request = Vec::new();
                    while !request.ends_with(b"\r\n\r\n") {
                        request.push(socket.read_u8().await.unwrap());
                    }
                    socket.write_all(response.as_bytes()).await.unwrap();
                }
            });
            let create = if is_long_lived { HttpClient::long_lived } else { HttpClient::with_policy };
            let client = create(DestinationPolicy::Named, None).unwrap();
            let response = client.call(request.body(Bytes::new()).unwrap(), Duration::from_secs(60), 4).await;
            assert_eq!(response.is_ok(), is_long_lived);
        }
    }

    #[tokio::test]
    async fn responses_are_read_within_their_limits() {
        let long = Duration::from_secs(60);
        let short = Duration::from_millis(50);
        for (response, timeout, expected) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ntrue", long, Ok((200, Bytes::from("true")))),
            (
                "HTTP/1.1 302 Found\r\nLocation: /b\r\nContent-Length: 0\r\n\r\n",
                long,
                Ok((302, Bytes::new())),
            ),
            ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n\u{feff}1", long, Ok((200, Bytes::from("1")))),
            ("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nfalse", long, Err(HttpCallError::TooLarge(4))),
            ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ntr", short, Err(HttpCallError::TimedOut(short))),
        ] {
            assert_eq!(call(response, timeout).await, expected, "{response}");
        }
    }
}
