//! The requests of a client that have no result yet. A member that dies may lose a request or its response, so each is
//! retried with the same id, as `docs/nodes.md` tells publishers to do.

use super::inbox;
use super::stanzas::IqTemplate;
use crate::chaos::history::Millis;
use crate::element;

/// The time after which a request is sent again.
const RETRY_TIMEOUT: Millis = 4_000;
/// The server recognises a retried publication for two minutes. A client gives up well before.
const PUBLICATION_TIME_MAX: Millis = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IqPurpose {
    Carbons,
    /// Creates or subscribes to something.
    Setup,
    /// Deletes something. An error ends it too.
    Cleanup,
    /// The publication of this message.
    Publication(usize),
    /// Reads the items of this node. The time is when the reading began.
    Items(usize, Millis),
    /// Reads the unread counts.
    Unread,
}

struct OutstandingIq {
    id: String,
    purpose: IqPurpose,
    query: IqTemplate,
    first_sent: Option<Millis>,
    due: Millis,
    error: Option<String>,
}

#[derive(Default)]
pub(super) struct OutstandingIqs {
    pending: Vec<OutstandingIq>,
    count: u64,
}

impl OutstandingIqs {
    pub(super) fn add(&mut self, purpose: IqPurpose, iq_template: IqTemplate) {
        self.count += 1;
        let id = format!("request-{}", self.count);
        self.pending.push(OutstandingIq {
            id,
            purpose,
            query: iq_template,
            first_sent: None,
            due: 0,
            error: None,
        });
    }

    /// The client has a new stream. All requests are due again, except the one that was about the old stream.
    pub(super) fn restart(&mut self) {
        self.pending.retain(|request| request.purpose != IqPurpose::Carbons);
        for request in self.pending.iter_mut() {
            request.due = 0;
        }
    }

    pub(super) fn is_publishing(&self) -> bool {
        self.pending.iter().any(|request| matches!(request.purpose, IqPurpose::Publication(_)))
    }

    /// The stanzas to send now, each with its purpose if it is a retry.
    pub(super) fn take_due(&mut self, now: Millis) -> Vec<(String, Option<IqPurpose>)> {
        self.pending.retain(|request| {
            !matches!(request.purpose, IqPurpose::Publication(_))
                || request.first_sent.is_none_or(|first| now < first + PUBLICATION_TIME_MAX)
        });
        let due = self.pending.iter_mut().filter(|request| request.due <= now);
        due.map(|request| {
            let retried = request.first_sent.map(|_| request.purpose);
            request.first_sent.get_or_insert(now);
            request.due = now + RETRY_TIMEOUT;
            (request.query.iq(&request.id), retried)
        })
        .collect()
    }

    /// Handles an iq. Returns the purpose of the request that it completes.
    pub(super) fn on_response(&mut self, iq: &str) -> Option<IqPurpose> {
        let id = element::attribute(iq, "id")?;
        let (index, request) = self.pending.iter_mut().enumerate().find(|(_, request)| request.id == id)?;
        let is_done = match (element::attribute(iq, "type")?, request.purpose) {
            ("result", _) | ("error", IqPurpose::Cleanup) => true,
            // The first attempt has created it.
            ("error", IqPurpose::Setup) => inbox::condition(iq) == "conflict",
            _ => false,
        };
        request.error = Some(inbox::condition(iq).to_owned());
        if !is_done {
            return None;
        }
        Some(self.pending.remove(index).purpose)
    }

    /// Describes what the client is waiting for, if anything.
    pub(super) fn waiting_for(&self) -> Option<String> {
        let request = self.pending.first()?;
        let error = request.error.as_ref().map(|error| format!(" (it got {error})")).unwrap_or_default();
        Some(format!("the result of {}{error}", request.query.iq(&request.id)))
    }
}
