//! Stream resumption (XEP-0198 5) on the client's side. A stream continues over another connection, at any server of
//! the cluster. If the server refuses, the client starts another stream.

use std::collections::VecDeque;

use crate::acks::AckCounters;
use crate::element::{self, escape};
use crate::link::{ClientError, ClientLink};
use crate::target::LoadTarget;

/// The data to resume a stream.
#[derive(Debug)]
pub(crate) struct ResumptionState {
    /// The stream's SM-ID.
    id: String,
    /// The stanzas that the server has not acknowledged, in the order in which they were sent.
    pub(crate) unacked: VecDeque<Vec<u8>>,
    /// The position in the output at which the current stanza begins.
    stanza_start: usize,
}

/// The data of a stream that outlives its connection.
#[derive(Debug)]
pub(crate) struct SuspendedClientStream {
    pub(crate) resumable: ResumptionState,
    pub(crate) counters: AckCounters,
    /// The full JID of the stream.
    pub(crate) jid: String,
}

/// How a client reconnected after it lost its connection.
#[derive(Debug)]
pub(crate) enum ResumeOutcome {
    /// The server resumed the stream (XEP-0198 5).
    Resumed,
    /// The server responded with `<failed/>`, so the client started another stream. `unsent` are the messages that the
    /// server has not handled: all unacknowledged ones if it did not report `h`.
    Rejected { h: Option<HandledCountValidity>, unsent: Vec<Vec<u8>> },
}

/// Whether the count of handled stanzas (`h`) that the server reports for a stream is possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HandledCountValidity {
    /// The count is not less than the server acknowledged before, and not more than was sent.
    Valid,
    Invalid,
}

impl ResumptionState {
    pub(crate) fn new(id: String) -> Self {
        Self { id, unacked: VecDeque::new(), stanza_start: 0 }
    }

    /// Records that a stanza begins at this position of the output.
    pub(crate) fn begin_stanza(&mut self, at: usize) {
        self.stanza_start = at;
    }

    /// Records that the stanza ends at the end of `output`, and keeps a copy.
    pub(crate) fn end_stanza(&mut self, output: &[u8]) {
        self.unacked.push_back(output.get(self.stanza_start..).unwrap_or_default().to_vec());
    }

    /// Drops the stanzas that the server has acknowledged.
    pub(crate) fn forget_acknowledged(&mut self, counters: AckCounters) {
        let unacknowledged = usize::try_from(counters.unacknowledged()).unwrap_or(usize::MAX);
        self.unacked.drain(..self.unacked.len().saturating_sub(unacknowledged));
    }
}

impl SuspendedClientStream {
    /// The request to resume the stream.
    pub(crate) fn request(&self) -> String {
        let h = self.counters.received();
        format!("<resume xmlns='urn:xmpp:sm:3' previd='{}' h='{h}'/>", escape(&self.resumable.id))
    }

    /// Records the `h` of `<resumed/>` or `<failed/>`. An impossible `h` changes nothing.
    pub(crate) fn record_handled(&mut self, h: u32) -> HandledCountValidity {
        if !self.counters.is_valid_h(h) {
            return HandledCountValidity::Invalid;
        }
        self.counters.record_acknowledged(h);
        self.resumable.forget_acknowledged(self.counters);
        HandledCountValidity::Valid
    }

    /// The unacknowledged messages, which the client sends again on another stream. Presence and iq stanzas are not
    /// sent again, because they belong to the former stream.
    fn unsent(&self) -> Vec<Vec<u8>> {
        self.resumable.unacked.iter().filter(|stanza| stanza.starts_with(b"<message")).cloned().collect()
    }
}

impl LoadTarget {
    /// Logs in at that server and resumes the stream. If the server refuses, the client binds the resource on another
    /// stream. After an error, the stream in `suspended` can still be resumed.
    pub(crate) async fn reconnect(
        &self,
        server: usize,
        account: u32,
        resource: &str,
        suspended: &mut Option<SuspendedClientStream>,
    ) -> Result<(ClientLink, ResumeOutcome), ClientError> {
        let mut text = String::new();
        let mut link = self.connect_authenticated(server, account, &mut text).await?;
        let features = text.clone();
        let mut handled = None;
        if let Some(stream) = suspended.as_mut() {
            link.raw_output().extend_from_slice(stream.request().as_bytes());
            link.read_element(&mut text).await?;
            handled =
                element::attribute(&text, "h").and_then(|h| h.parse().ok()).map(|h| stream.record_handled(h));
            match element::name(&text) {
                "resumed" if handled == Some(HandledCountValidity::Valid) => {
                    if let Some(stream) = suspended.take() {
                        link.resume(stream, self.stream_management.unwrap_or(1));
                    }
                    return Ok((link, ResumeOutcome::Resumed));
                }
                "failed" => {}
                _ => return Err(ClientError::Rejected { stage: "resumption", response: text }),
            }
        }
        text = features;
        self.bind(&mut link, account, Some(resource), &mut text).await?;
        let unsent = suspended.take().map(|stream| stream.unsent()).unwrap_or_default();
        Ok((link, ResumeOutcome::Rejected { h: handled, unsent }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Six stanzas were sent and two acknowledged. Then the server reports `h`.
    fn check(h: u32, expected: HandledCountValidity, unacked: &[&str], unsent: &[&str]) {
        let mut counters = AckCounters::default();
        let mut state = ResumptionState::new(String::new());
        let mut output = b"<r/>".to_vec();
        for stanza in
            ["<presence/>", "<message 1/>", "<message 2/>", "<iq/>", "<message 3/>", "<presence 2/>"]
        {
            counters.record_sent();
            state.begin_stanza(output.len());
            output.extend_from_slice(stanza.as_bytes());
            state.end_stanza(&output);
        }
        counters.record_acknowledged(2);
        state.forget_acknowledged(counters);
        let mut stream = SuspendedClientStream { resumable: state, counters, jid: String::new() };
        let text = |stanza: &Vec<u8>| String::from_utf8(stanza.clone()).unwrap();
        assert_eq!(stream.record_handled(h), expected, "h {h}");
        assert_eq!(stream.resumable.unacked.iter().map(text).collect::<Vec<_>>(), unacked, "h {h}");
        assert_eq!(stream.unsent().iter().map(text).collect::<Vec<_>>(), unsent, "h {h}");
    }

    #[test]
    fn handled_stanzas_are_not_sent_again() {
        let all = ["<message 2/>", "<iq/>", "<message 3/>", "<presence 2/>"];
        check(2, HandledCountValidity::Valid, &all, &["<message 2/>", "<message 3/>"]);
        check(3, HandledCountValidity::Valid, &all[1..], &["<message 3/>"]);
        check(6, HandledCountValidity::Valid, &[], &[]);
        check(7, HandledCountValidity::Invalid, &all, &["<message 2/>", "<message 3/>"]);
        check(1, HandledCountValidity::Invalid, &all, &["<message 2/>", "<message 3/>"]);
    }
}
