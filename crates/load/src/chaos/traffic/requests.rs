//! The requests of a client that have no result yet. A member that dies may lose a request or its answer, so each is
//! repeated with the same id, as `docs/nodes.md` tells publishers to do.

use super::inbox;
use super::stanzas::Query;
use crate::chaos::history::Millis;
use crate::element;

/// The time after which a request is sent again.
const REPEAT_AFTER: Millis = 4_000;
/// The server recognises a repeated publication for two minutes. A client gives up well before.
const PUBLICATION_TIME_MAX: Millis = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Carbons,
    /// Creates or subscribes to something.
    Setup,
    /// Deletes something. An error ends it too.
    Cleanup,
    /// The publication of this message.
    Publication(usize),
    /// Reads the items of this node, which began at that time.
    Items(usize, Millis),
    /// Reads the unread counts.
    Unread,
}

struct Request {
    id: String,
    purpose: Purpose,
    query: Query,
    first_sent: Option<Millis>,
    due: Millis,
    error: Option<String>,
}

#[derive(Default)]
pub(super) struct Requests {
    open: Vec<Request>,
    count: u64,
}

impl Requests {
    pub(super) fn add(&mut self, purpose: Purpose, query: Query) {
        self.count += 1;
        let id = format!("request-{}", self.count);
        self.open.push(Request { id, purpose, query, first_sent: None, due: 0, error: None });
    }

    /// The client has a new stream. All requests are due again, except the one that was about the old stream.
    pub(super) fn restart(&mut self) {
        self.open.retain(|request| request.purpose != Purpose::Carbons);
        self.open.iter_mut().for_each(|request| request.due = 0);
    }

    pub(super) fn is_publishing(&self) -> bool {
        self.open.iter().any(|request| matches!(request.purpose, Purpose::Publication(_)))
    }

    /// The stanzas to send now, each with its purpose if it is a repeat.
    pub(super) fn take_due(&mut self, now: Millis) -> Vec<(String, Option<Purpose>)> {
        self.open.retain(|request| {
            !matches!(request.purpose, Purpose::Publication(_))
                || request.first_sent.is_none_or(|first| now < first + PUBLICATION_TIME_MAX)
        });
        let due = self.open.iter_mut().filter(|request| request.due <= now);
        due.map(|request| {
            let repeated = request.first_sent.map(|_| request.purpose);
            request.first_sent.get_or_insert(now);
            request.due = now + REPEAT_AFTER;
            (request.query.iq(&request.id), repeated)
        })
        .collect()
    }

    /// Handles an iq. Returns the purpose of the request that it completes.
    pub(super) fn take_answer(&mut self, iq: &str) -> Option<Purpose> {
        let id = element::attribute(iq, "id")?;
        let (index, request) = self.open.iter_mut().enumerate().find(|(_, request)| request.id == id)?;
        let is_done = match (element::attribute(iq, "type")?, request.purpose) {
            ("result", _) | ("error", Purpose::Cleanup) => true,
            // The first attempt has created it.
            ("error", Purpose::Setup) => inbox::condition(iq) == "conflict",
            _ => false,
        };
        request.error = Some(inbox::condition(iq).to_owned());
        is_done.then(|| self.open.remove(index).purpose)
    }

    /// Describes what the client is waiting for, if anything.
    pub(super) fn need(&self) -> Option<String> {
        let request = self.open.first()?;
        let error = request.error.as_ref().map(|error| format!(" (it got {error})")).unwrap_or_default();
        Some(format!("the result of {}{error}", request.query.iq(&request.id)))
    }
}
