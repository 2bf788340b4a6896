//! One client's connection. It reads and writes at the same time, splits the input into elements, and does the
//! client's side of stream management (XEP-0198 1.6). If the stream may be resumed, it also keeps the data that
//! another connection needs for that; see `resume`.

use std::io;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};

use crate::acks::AckCounters;
use crate::element;
use crate::resume::{ResumptionState, SuspendedClientStream};
use crate::scan::{ElementScanner, StreamItemKind};
use crate::transport::LinkTransport;

/// The largest element. If the server sends a larger one, the client drops the connection.
const ELEMENT_BYTES_MAX: usize = 4 << 20;
/// The buffer space for each read. A TLS record of the usual size fits.
const READ_BYTES: usize = 4096;
/// The namespace of a request for an entity's features (XEP-0030).
pub(crate) const DISCO_INFO: &str = "http://jabber.org/protocol/disco#info";

/// The reason why a connection or a login failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClientError {
    #[error("connection: {0}")]
    Io(#[from] io::Error),
    #[error("the server closed the connection")]
    Closed,
    #[error(
        "the server sent XML that is not allowed in a stream, or an element over {ELEMENT_BYTES_MAX} bytes"
    )]
    Malformed,
    #[error("stream error: {0}")]
    Stream(String),
    #[error("{stage}: refused: {response}")]
    Rejected { stage: &'static str, response: String },
    #[error(
        "login: not-authorized: no such account, or a wrong password; create the accounts with `stentor-load \
         prepare`; the first failure was {jid}"
    )]
    NotAuthorized { jid: String },
    #[error("login: no response in {0} s")]
    Timeout(u64),
    #[error("no acknowledgement in {0} s")]
    Silent(u64),
    #[error("{stage}: not complete after {seconds} s; raise --patience if the server is only slow")]
    Incomplete { stage: &'static str, seconds: u64 },
    #[error(transparent)]
    Scram(#[from] crate::scram::ScramClientError),
    #[error("the server offers {offered:?}, but {wanted} was requested")]
    NoMechanism { offered: Vec<String>, wanted: &'static str },
}

impl ClientError {
    /// The text by which errors are counted together. The report shows the first error of each group, and their
    /// number.
    pub(crate) fn group_key(&self) -> String {
        match self {
            Self::NotAuthorized { .. } => "login: not-authorized".to_owned(),
            other => other.to_string(),
        }
    }
}

/// The result of `ClientLink::next_input`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkInput {
    /// An element. It was written to the caller's `text`.
    Element,
    /// The server's `</stream:stream>`.
    End,
    /// The input holds no further complete element.
    Nothing,
}

/// The connection of one client.
#[derive(Debug)]
pub(crate) struct ClientLink {
    io: LinkTransport,
    scanner: ElementScanner,
    input: BytesMut,
    output: Vec<u8>,
    written: usize,
    is_flush_due: bool,
    counters: Option<AckCounters>,
    /// The client sends an `<r/>` after this number of stanzas.
    ack_every: u32,
    is_ack_awaited: bool,
    /// The number of stanzas that were sent before the last response to an `<r/>`.
    pub(crate) ack_sent_after: Option<u32>,
    /// The data to resume the stream. `None` if the stream cannot or must not be resumed.
    resumable: Option<ResumptionState>,
    /// The client has written something since it last read.
    has_written: bool,
    /// The number of times that the client has waited for the server since the TLS handshake. It waits once each time
    /// it writes after it has read.
    pub(crate) round_trips: u64,
    /// The full JID that the server bound.
    pub(crate) jid: String,
    /// The id in the server's stream header.
    pub(crate) stream_id: Option<String>,
    /// Stanzas that arrived between resource binding and the start of stream management.
    pub(crate) early_stanzas: Vec<String>,
    /// The stream is that of a component (XEP-0114), whose responses must name their sender.
    pub(crate) is_component: bool,
    /// The identity and features with which the client responds to service discovery (XEP-0030), as XML. `None` if it
    /// responds with an error.
    pub(crate) disco_info: Option<String>,
}

impl ClientLink {
    pub(crate) fn new(link_transport: LinkTransport) -> Self {
        Self {
            io: link_transport,
            scanner: ElementScanner::default(),
            input: BytesMut::new(),
            output: Vec::new(),
            written: 0,
            is_flush_due: false,
            counters: None,
            ack_every: 1,
            is_ack_awaited: false,
            ack_sent_after: None,
            resumable: None,
            has_written: false,
            round_trips: 0,
            jid: String::new(),
            stream_id: None,
            early_stanzas: Vec::new(),
            is_component: false,
            disco_info: None,
        }
    }

    /// Takes the transport out for a TLS handshake. Input that was received without TLS after `<proceed/>` is dropped.
    pub(crate) fn take_io(&mut self) -> LinkTransport {
        self.restart();
        self.input.clear();
        std::mem::replace(&mut self.io, LinkTransport::Taken)
    }

    pub(crate) fn put_io(&mut self, link_transport: LinkTransport) {
        self.io = link_transport;
        self.has_written = false;
        self.round_trips = 0;
    }

    /// Expects another stream header (RFC 6120 4.3.3).
    pub(crate) fn restart(&mut self) {
        self.scanner = ElementScanner::default();
    }

    /// Starts stream management: from here on stanzas are counted.
    pub(crate) fn enable_stream_management(&mut self, ack_every: u32) {
        self.counters = Some(AckCounters::default());
        self.ack_every = ack_every.max(1);
    }

    /// Counts received stanzas from 0 again.
    pub(crate) fn reset_received_count(&mut self) {
        if let Some(counters) = &mut self.counters {
            counters.reset_received();
        }
    }

    /// Keeps each stanza sent from here on until it is acknowledged. So the stream with this `id` can be resumed.
    pub(crate) fn enable_resumption(&mut self, id: String) {
        self.resumable = Some(ResumptionState::new(id));
    }

    /// Returns whether the stream can be resumed.
    pub(crate) fn is_resumable(&self) -> bool {
        self.resumable.is_some()
    }

    /// Takes out the data that outlives this connection. `None` if the stream cannot be resumed.
    pub(crate) fn suspend(&mut self) -> Option<SuspendedClientStream> {
        let resumable = self.resumable.take()?;
        let counters = self.counters?;
        Some(SuspendedClientStream { resumable, counters, jid: std::mem::take(&mut self.jid) })
    }

    /// Resumes a stream on this connection. The stanzas that the server has not handled are sent again, and are not
    /// counted a second time.
    pub(crate) fn resume(&mut self, suspended: SuspendedClientStream, ack_every: u32) {
        let SuspendedClientStream { resumable, counters, jid } = suspended;
        for stanza in resumable.unacked.iter() {
            self.output.extend_from_slice(stanza);
        }
        self.resumable = Some(resumable);
        self.counters = Some(counters);
        self.ack_every = ack_every.max(1);
        self.jid = jid;
        self.request_ack();
    }

    /// The TLS version and cipher suite. `None` before the TLS handshake.
    pub(crate) fn tls_name(&self) -> Option<String> {
        self.io.tls_name()
    }

    /// The output, for data that is not a stanza.
    pub(crate) fn raw_output(&mut self) -> &mut Vec<u8> {
        &mut self.output
    }

    /// Counts a stanza and returns the output to write it to. Call `end_stanza` afterwards.
    pub(crate) fn begin_stanza(&mut self) -> &mut Vec<u8> {
        if let Some(counters) = &mut self.counters {
            counters.record_sent();
        }
        if let Some(resumable) = &mut self.resumable {
            resumable.begin_stanza(self.output.len());
        }
        &mut self.output
    }

    /// Ends a stanza. Keeps a copy if the stream can be resumed, and requests an acknowledgement after `ack_every`
    /// stanzas.
    pub(crate) fn end_stanza(&mut self) {
        if let Some(resumable) = &mut self.resumable {
            resumable.end_stanza(&self.output);
        }
        self.request_ack_after(self.ack_every);
    }

    /// Requests an acknowledgement if stanzas were sent since the last request.
    pub(crate) fn request_final_ack(&mut self) {
        self.request_ack_after(1);
    }

    fn request_ack_after(&mut self, stanzas: u32) {
        if self.counters.as_mut().is_some_and(|counters| counters.take_ack_due(stanzas)) {
            self.request_ack();
        }
    }

    /// Requests an acknowledgement.
    pub(crate) fn request_ack(&mut self) {
        self.output.extend_from_slice(b"<r xmlns='urn:xmpp:sm:3'/>");
        self.is_ack_awaited = true;
    }

    /// Acknowledges all stanzas that were received.
    pub(crate) fn acknowledge(&mut self) {
        let received = self.counters.map_or(0, |counters| counters.received());
        self.output.extend_from_slice(format!("<a xmlns='urn:xmpp:sm:3' h='{received}'/>").as_bytes());
    }

    /// Returns whether an `<r/>` was sent and has no response yet.
    pub(crate) fn is_ack_awaited(&self) -> bool {
        self.is_ack_awaited
    }

    /// The number of stanzas that the server has not acknowledged. 0 without stream management.
    pub(crate) fn unacknowledged(&self) -> u32 {
        self.counters.map_or(0, |counters| counters.unacknowledged())
    }

    /// The number of stanzas sent. 0 without stream management.
    pub(crate) fn sent(&self) -> u32 {
        self.counters.map_or(0, |counters| counters.sent())
    }

    /// Writes the pending output and reads the available input. Ready once something was read.
    pub(crate) fn poll_progress(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ClientError>> {
        self.poll_output(cx)?;
        if self.input.len() > ELEMENT_BYTES_MAX {
            return Poll::Ready(Err(ClientError::Malformed));
        }
        self.input.reserve(READ_BYTES);
        let count = ready!(self.io.poll_read(&mut self.input, cx))?;
        self.has_written = false;
        Poll::Ready(if count == 0 { Err(ClientError::Closed) } else { Ok(()) })
    }

    /// Writes as much as the socket accepts. It does not wait for the rest, so that reading continues.
    fn poll_output(&mut self, cx: &mut Context<'_>) -> Result<(), ClientError> {
        while let Some(due) = self.output.get(self.written..).filter(|due| !due.is_empty()) {
            let Poll::Ready(count) = self.io.poll_write(due, cx)? else { return Ok(()) };
            self.written += count;
            self.is_flush_due = true;
            if !self.has_written {
                self.has_written = true;
                self.round_trips += 1;
            }
        }
        self.output.clear();
        self.written = 0;
        if self.is_flush_due && self.io.poll_flush(cx)?.is_pending() {
            return Ok(());
        }
        self.is_flush_due = false;
        Ok(())
    }

    /// Writes the next element for the caller into `text`. Elements of stream management and requests of the server
    /// are handled here.
    pub(crate) fn next_input(&mut self, text: &mut String) -> Result<LinkInput, ClientError> {
        loop {
            let Some(found) = self.scanner.next_item(&self.input).map_err(|_| ClientError::Malformed)? else {
                return Ok(LinkInput::Nothing);
            };
            text.clear();
            let bytes = self.input.get(found.start..found.end).unwrap_or_default();
            text.push_str(std::str::from_utf8(bytes).map_err(|_| ClientError::Malformed)?);
            self.input.advance(found.end);
            match found.item {
                StreamItemKind::Header => self.stream_id = element::attribute(text, "id").map(str::to_owned),
                StreamItemKind::End => return Ok(LinkInput::End),
                StreamItemKind::Element if self.handle_common(text)? => {}
                StreamItemKind::Element => return Ok(LinkInput::Element),
            }
        }
    }

    /// Writes the next element into `text`, like `next_input`. Returns false if the input holds no further complete
    /// element. Fails with `Closed` at the end of the stream.
    pub(crate) fn next_element(&mut self, text: &mut String) -> Result<bool, ClientError> {
        match self.next_input(text)? {
            LinkInput::Element => Ok(true),
            LinkInput::Nothing => Ok(false),
            LinkInput::End => Err(ClientError::Closed),
        }
    }

    /// Handles elements that every client handles in the same way. Returns whether the caller need not see the element.
    fn handle_common(&mut self, text: &str) -> Result<bool, ClientError> {
        match element::name(text) {
            "r" => {
                self.acknowledge();
                self.ack_sent_after = Some(self.sent());
                return Ok(true);
            }
            "a" => {
                let h = element::attribute(text, "h").and_then(|h| h.parse().ok());
                if let (Some(counters), Some(h)) = (&mut self.counters, h) {
                    counters.record_acknowledged(h);
                    self.is_ack_awaited = false;
                    if let Some(resumable) = &mut self.resumable {
                        resumable.forget_acknowledged(*counters);
                    }
                }
                return Ok(true);
            }
            "stream:error" => {
                let condition = element::descendant(text, element::name(text.get(14..).unwrap_or_default()));
                return Err(ClientError::Stream(condition.unwrap_or(text).to_owned()));
            }
            "message" | "presence" | "iq" => {}
            _ => return Ok(false),
        }
        if let Some(counters) = &mut self.counters {
            counters.record_received();
        }
        match element::attribute(text, "type") {
            Some("get") if element::name(text) == "iq" => {
                self.respond_to_get(text);
                Ok(true)
            }
            // A roster push (RFC 6121 2.1.6). The link responds to it, and the caller needs it as well.
            Some("set") if element::name(text) == "iq" => {
                self.respond(text, "result", "");
                Ok(false)
            }
            _ => Ok(false),
        }
    }

    /// Responds to an iq of type get, as RFC 6120 8.2.3 requires: to a ping (XEP-0199) and to service discovery with a
    /// result, to any other with an error.
    fn respond_to_get(&mut self, text: &str) {
        if text.contains("urn:xmpp:ping") {
            self.respond(text, "result", "");
        } else if let Some(info) = &self.disco_info
            && text.contains(DISCO_INFO)
        {
            let node = element::descendant_attribute(text, "query", "node");
            let node = node.map(|node| format!(" node='{node}'")).unwrap_or_default();
            let query = format!("<query xmlns='{DISCO_INFO}'{node}>{info}</query>");
            self.respond(text, "result", &query);
        } else {
            let error = "<error type='cancel'>\
                         <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
            self.respond(text, "error", error);
        }
    }

    /// Responds to the iq in `text`, with an iq of the type `kind`.
    fn respond(&mut self, text: &str, kind: &str, payload: &str) {
        let id = element::attribute(text, "id").unwrap_or_default();
        let to = element::attribute(text, "from").map(|from| format!(" to='{from}'")).unwrap_or_default();
        let from = match element::attribute(text, "to") {
            Some(own_jid) if self.is_component => format!(" from='{own_jid}'"),
            _ => String::new(),
        };
        let response = format!("<iq type='{kind}' id='{id}'{to}{from}>{payload}</iq>");
        self.begin_stanza().extend_from_slice(response.as_bytes());
        self.end_stanza();
    }

    /// Waits until something was read. Pending output is written meanwhile.
    pub(crate) async fn progress(&mut self) -> Result<(), ClientError> {
        std::future::poll_fn(|cx| self.poll_progress(cx)).await
    }

    /// Waits for the next element. Fails with `Closed` at the end of the stream.
    pub(crate) async fn read_element(&mut self, text: &mut String) -> Result<(), ClientError> {
        while !self.next_element(text)? {
            self.progress().await?;
        }
        Ok(())
    }

    /// Waits for the next element that is not a stanza. The stanzas before it are kept in `early_stanzas`.
    pub(crate) async fn read_nonza(&mut self, text: &mut String) -> Result<(), ClientError> {
        loop {
            self.read_element(text).await?;
            if !matches!(element::name(text), "message" | "presence" | "iq") {
                return Ok(());
            }
            self.early_stanzas.push(text.clone());
        }
    }

    /// Ends the client's side of the stream. The server's side can still be read.
    pub(crate) fn end_stream(&mut self) {
        self.output.extend_from_slice(self.io.stream_end());
    }

    /// Ends the stream in both directions (RFC 6120 4.4). Errors are ignored.
    pub(crate) async fn close(&mut self) {
        self.end_stream();
        let mut text = String::new();
        while !matches!(self.next_input(&mut text), Ok(LinkInput::End) | Err(_)) {
            if self.progress().await.is_err() {
                return;
            }
        }
        self.io.shut_down().await;
    }
}

#[cfg(test)]
#[path = "link_tests.rs"]
mod tests;
