//! The client's side of BOSH (XEP-0124, XEP-0206). A task turns an ordinary stream into HTTP requests, and their
//! responses back into a stream. It retries no request: a failure ends the stream, and stream management resumes it.

use std::collections::VecDeque;
use std::io;

use bytes::{Buf, BytesMut};
use memchr::memmem;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::element::{self, escape};
use crate::link::ClientError;
use crate::scan::{ElementScanner, StreamItemKind};
use crate::websocket::with_namespace;

/// The size of the buffer between the stream and the task, in each direction.
const PIPE_BYTES: usize = 4 << 20;
/// The size of the largest response.
const RESPONSE_BYTES_MAX: usize = 4 << 20;
const NAMESPACES: &str = "xmlns='http://jabber.org/protocol/httpbind' xmlns:xmpp='urn:xmpp:xbosh'";

/// Starts a session on two connections: the server holds a request on one, and the other is free for sending. Returns
/// the pipe that carries the stream.
pub(crate) fn open(
    connections: [TlsStream<TcpStream>; 2],
    domain: &str,
    path: &str,
) -> io::Result<DuplexStream> {
    let (ours, pipe) = tokio::io::duplex(PIPE_BYTES);
    let bosh_client = BoshClient {
        pipe,
        domain: domain.to_owned(),
        path: path.to_owned(),
        idle: connections.map(|stream| HttpConnection { stream, input: BytesMut::new() }).into(),
        busy: VecDeque::new(),
        sid: None,
        rid: getrandom::u32().map_err(io::Error::other)?.into(),
        scanner: ElementScanner::default(),
        unsent: BytesMut::new(),
    };
    // The end of the task closes the pipe, which is how the stream learns of a failure.
    tokio::spawn(bosh_client.run());
    Ok(ours)
}

struct BoshClient {
    pipe: DuplexStream,
    domain: String,
    path: String,
    idle: Vec<HttpConnection>,
    /// The connections with an open request, the oldest first.
    busy: VecDeque<HttpConnection>,
    sid: Option<String>,
    rid: u64,
    scanner: ElementScanner,
    unsent: BytesMut,
}

impl BoshClient {
    async fn run(mut self) -> Result<(), ClientError> {
        loop {
            self.send_request().await?;
            let oldest = self.busy.front_mut();
            let response = async move {
                match oldest {
                    Some(connection) => connection.read_response().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                response = response => self.forward_response(&response?).await?,
                count = self.pipe.read_buf(&mut self.unsent) => if count? == 0 { return Ok(()) },
            }
        }
    }

    /// Sends what the client wrote, or an empty request if the server holds none.
    async fn send_request(&mut self) -> Result<(), ClientError> {
        if self.idle.is_empty() || (self.sid.is_none() && !self.busy.is_empty()) {
            return Ok(());
        }
        let (attributes, payload) = self.take_unsent().await?;
        if attributes.is_empty() && payload.is_empty() && (self.sid.is_none() || !self.busy.is_empty()) {
            return Ok(());
        }
        self.rid += 1;
        let Self { domain, path, rid, .. } = &*self;
        let sid = self.sid.as_ref().map(|sid| format!(" sid='{sid}'")).unwrap_or_default();
        let payload = String::from_utf8_lossy(&payload);
        let body = format!("<body {NAMESPACES} rid='{rid}'{sid}{attributes}>{payload}</body>");
        let request = format!(
            "POST {path} HTTP/1.1\r\nHost: {domain}\r\nContent-Type: text/xml; charset=utf-8\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let Some(mut connection) = self.idle.pop() else { return Ok(()) };
        connection.stream.write_all(request.as_bytes()).await?;
        connection.stream.flush().await?;
        self.busy.push_back(connection);
        Ok(())
    }

    /// Takes the complete elements that the client wrote. The start and the end of its stream become attributes.
    async fn take_unsent(&mut self) -> Result<(String, Vec<u8>), ClientError> {
        if self.unsent.starts_with(b"<?xml") {
            self.scanner = ElementScanner::default();
        }
        let mut attributes = String::new();
        let mut payload = Vec::new();
        while attributes.is_empty()
            && let Some(found) = self.scanner.next_item(&self.unsent).map_err(|_| ClientError::Malformed)?
        {
            let to = escape(&self.domain);
            match found.item {
                StreamItemKind::Element => {
                    payload.extend(
                        with_namespace(self.unsent.get(found.start..found.end).unwrap_or_default()).concat(),
                    );
                }
                StreamItemKind::End => attributes = " type='terminate'".to_owned(),
                StreamItemKind::Header => {
                    attributes = match self.sid {
                        Some(_) => format!(" to='{to}' xmpp:restart='true'"),
                        None => format!(" to='{to}' ver='1.11' wait='30' hold='1' xmpp:version='1.0'"),
                    };
                    self.pipe.write_all(b"<stream:stream>").await?;
                }
            }
            self.unsent.advance(found.end);
        }
        Ok((attributes, payload))
    }

    /// Forwards the content of the oldest request's response to the client.
    async fn forward_response(&mut self, body: &str) -> Result<(), ClientError> {
        self.idle.extend(self.busy.pop_front());
        if self.sid.is_none() {
            self.sid = Some(element::attribute(body, "sid").ok_or(ClientError::Closed)?.to_owned());
        }
        let content = body.split_once('>').and_then(|(_, rest)| rest.trim_end().strip_suffix("</body>"));
        self.pipe.write_all(content.unwrap_or_default().as_bytes()).await?;
        if element::attribute(body, "type") == Some("terminate") { Err(ClientError::Closed) } else { Ok(()) }
    }
}

/// An HTTP connection that is kept alive.
struct HttpConnection {
    stream: TlsStream<TcpStream>,
    input: BytesMut,
}

impl HttpConnection {
    /// Waits for the body of the next response. It is cancel safe.
    async fn read_response(&mut self) -> Result<String, ClientError> {
        loop {
            if let Some(body) = take_body(&mut self.input)? {
                return Ok(body);
            }
            self.input.reserve(4096);
            if self.input.len() > RESPONSE_BYTES_MAX || self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(ClientError::Closed);
            }
        }
    }
}

/// Takes an HTTP response from the input, and returns its body. `None` if it is not complete yet.
fn take_body(input: &mut BytesMut) -> Result<Option<String>, ClientError> {
    let Some(start) = memmem::find(input, b"\r\n\r\n").map(|end| end + 4) else { return Ok(None) };
    let head = String::from_utf8_lossy(input.get(..start).unwrap_or_default()).to_ascii_lowercase();
    let length = if head.starts_with("http/1.1 200") {
        head.lines().find_map(|line| line.strip_prefix("content-length:")?.trim().parse().ok())
    } else {
        None
    };
    let Some(length) = length else {
        return Err(ClientError::Rejected { stage: "BOSH", response: head });
    };
    let end = start.saturating_add(length);
    let Some(body) = input.get(start..end) else { return Ok(None) };
    let body = String::from_utf8_lossy(body).into_owned();
    input.advance(end);
    Ok(Some(body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_is_taken_once_it_is_complete() {
        let response = b"HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n<body/>HTTP";
        for length in 0..response.len() - 4 {
            assert_eq!(take_body(&mut BytesMut::from(&response[..length])).unwrap(), None);
        }
        let mut input = BytesMut::from(&response[..]);
        assert_eq!(take_body(&mut input).unwrap().as_deref(), Some("<body/>"));
        assert_eq!(&input[..], b"HTTP");
        assert!(take_body(&mut BytesMut::from("HTTP/1.1 404 No\r\nContent-Length: 0\r\n\r\n")).is_err());
    }
}
