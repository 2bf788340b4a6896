//! A client of a scenario, with its session.

use stentor_engine::{
    AttachRequest, EntityKey, FromSession, SessionAttachment, SessionKey, StreamEnd, StreamId, ToSession,
};

/// A client's end of a stream.
pub struct TestClient {
    pub key: EntityKey,
    pub session: SessionKey,
    pub attachment: Option<SessionAttachment>,
    /// The client's request that has no response yet.
    pub pending_request: Option<AttachRequest>,
    pub stream: StreamId,
    pub received: Vec<String>,
    /// True if the stream has ended.
    pub is_closed: bool,
}

impl TestClient {
    /// Handles a message from the user entity. Returns the session's response.
    pub fn handle(&mut self, message: ToSession, unix: u64) -> Option<FromSession> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if self.pending_request.as_ref().is_some_and(|request| request.is_answered_by(&message)) {
            self.pending_request = None;
        }
        match message {
            ToSession::Bound { attachment, jid } => {
                self.attachment = Some(SessionAttachment::bound(attachment, jid))
            }
            ToSession::BindRejected(error) => {
                self.received.push(format!("no resource: {}", error.condition.name()))
            }
            ToSession::Resumed(resumed) => {
                let attached = SessionAttachment::resumed(&resumed, unix);
                let h = attached.handled();
                let acknowledged = resumed.acknowledged;
                self.received.push(format!("resumed, handled {h}, acknowledged {acknowledged}"));
                self.received.extend(resumed.resend.iter().map(|copy| text(&copy.stanza)));
                self.attachment = Some(attached);
            }
            ToSession::ResumeFailed { handled } => {
                let handled = handled.map_or("unknown".to_owned(), |h| h.to_string());
                self.received.push(format!("not resumed, handled {handled}"));
            }
            ToSession::AckResponse { inbound, .. } => {
                self.received.push(format!("handled {inbound}"));
                self.attached().confirmed(inbound);
            }
            ToSession::Outbound { attachment, stanza, entry, waiting } => {
                assert_eq!(attachment, self.attached().number());
                self.attached().on_sent(&stanza, entry, waiting, unix);
                self.received.push(text(&stanza));
            }
            ToSession::End(error) => {
                self.is_closed = true;
                self.received.push(format!("end: {}", error.condition.name()));
            }
            ToSession::Reattach if self.is_closed => {}
            ToSession::Reattach if self.pending_request.is_some() => {
                return self.pending_request.as_ref().map(|pending_request| pending_request.to_event(None));
            }
            ToSession::Reattach => {
                let attach = self.attached().attach(None);
                if attach.is_none() {
                    self.received.push("lost".to_owned());
                }
                let attachment = self.attached().number();
                return attach.or(Some(FromSession::Detached { attachment, end: StreamEnd::Lost }));
            }
            ToSession::Attached { attachment, .. } => {
                self.attached().on_attached(attachment);
                return self.attached().pending_enable_request();
            }
            ToSession::Snapshot { attachment, snapshot } => {
                assert_eq!(attachment, self.attached().number());
                self.attached().set_snapshot(snapshot);
            }
            ToSession::Confirmed { inbound, .. } => self.attached().confirmed(inbound),
            ToSession::ManagementEnabled { resumable, .. } => self.attached().on_enabled(resumable),
        }
        None
    }

    pub fn attached(&mut self) -> &mut SessionAttachment {
        self.attachment.as_mut().expect("it has a resource")
    }
}

/// True if a text matches a pattern, in which `…` stands for any text.
pub fn matches(text: &str, expected: &str) -> bool {
    let mut parts = expected.split('…');
    let Some(mut rest) = parts.next().and_then(|first| text.strip_prefix(first)) else { return false };
    if !expected.contains('…') {
        return rest.is_empty();
    }
    let mut last = "";
    for part in parts {
        let Some(at) = rest.find(part) else { return false };
        rest = rest.get(at + part.len()..).unwrap_or_default();
        last = part;
    }
    rest.is_empty() || last.is_empty() || text.ends_with(last)
}
