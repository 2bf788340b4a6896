//! An HTTP/1.1 client. It follows no redirect and uses no proxy, so a request reaches only the address that was named.

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::{Request, Response};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};

use crate::limits::{IDLE_CONNECTIONS_MAX, IDLE_TIME};
use crate::tls_client;

/// See the module. Its copies share their connections. It needs a Tokio runtime.
#[derive(Clone, Debug)]
pub struct HttpClient {
    client: Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
}

/// A request got no whole answer. The service may have carried it out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The connection could not be made, or broke.
    #[error("{0}")]
    Connection(String),
    /// The time ran out.
    #[error("no answer within {0:?}")]
    TimedOut(Duration),
    /// The answer's body is above the limit, in bytes.
    #[error("the answer has more than {0} bytes")]
    TooLarge(usize),
}

impl HttpClient {
    /// A client for `http` and `https`, with the trust of [`tls_client`].
    ///
    /// # Errors
    /// Those of [`tls_client`].
    pub fn new(authority: Option<&Path>) -> Result<Self, String> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        let tls = HttpsConnectorBuilder::new().with_tls_config(tls_client(authority)?);
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIME)
            .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
            .build(tls.https_or_http().enable_http1().wrap_connector(tcp));
        Ok(Self { client })
    }

    /// Sends a request, and reads the whole answer, whatever its status. `time_max` covers all of it.
    ///
    /// # Errors
    /// See [`CallError`]. No error quotes the request, which may hold a secret.
    pub async fn call(
        &self,
        request: Request<Bytes>,
        time_max: Duration,
        body_bytes_max: usize,
    ) -> Result<Response<Bytes>, CallError> {
        let exchange = async {
            let answer = self.client.request(request.map(Full::new)).await.map_err(|it| broken(&it))?;
            let (head, body) = answer.into_parts();
            match Limited::new(body, body_bytes_max).collect().await {
                Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
                Err(error) if error.is::<LengthLimitError>() => Err(CallError::TooLarge(body_bytes_max)),
                Err(error) => Err(broken(&*error)),
            }
        };
        tokio::time::timeout(time_max, exchange).await.unwrap_or(Err(CallError::TimedOut(time_max)))
    }
}

/// Keeps the innermost cause, such as "Connection refused". The outer ones only say "client error".
fn broken(error: &(dyn Error + 'static)) -> CallError {
    let cause = std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error);
    CallError::Connection(cause.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// Calls a server that sends `answer`, and then keeps the connection open.
    async fn call(answer: &'static str, time_max: Duration) -> Result<(u16, Bytes), CallError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let request = Request::get(format!("http://{}/", listener.local_addr().unwrap()));
        tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            assert!(socket.read(&mut [0; 512]).await.unwrap() > 0);
            socket.write_all(answer.as_bytes()).await.unwrap();
            std::future::pending::<()>().await;
        });
        let client = HttpClient::new(None).unwrap();
        let answer = client.call(request.body(Bytes::new()).unwrap(), time_max, 4).await?;
        Ok((answer.status().as_u16(), answer.into_body()))
    }

    #[tokio::test]
    async fn answers_are_read_within_their_limits() {
        let (long, short) = (Duration::from_secs(60), Duration::from_millis(50));
        for (answer, time_max, expected) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ntrue", long, Ok((200, Bytes::from("true")))),
            (
                "HTTP/1.1 302 Found\r\nLocation: /b\r\nContent-Length: 0\r\n\r\n",
                long,
                Ok((302, Bytes::new())),
            ),
            ("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nfalse", long, Err(CallError::TooLarge(4))),
            ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ntr", short, Err(CallError::TimedOut(short))),
        ] {
            assert_eq!(call(answer, time_max).await, expected, "{answer}");
        }
    }
}
