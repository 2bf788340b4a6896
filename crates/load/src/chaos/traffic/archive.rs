//! Reads an archive, page by page (XEP-0313).

use super::{Traffic, inbox, stanzas};
use crate::chaos::history::{Archive, Millis, Owner};
use crate::element;

/// The time after which a page is asked for again.
const REPEAT_AFTER: Millis = 15_000;
/// The pause after an error.
const ERROR_PAUSE: Millis = 1_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The client looks for the last archive entry of earlier runs.
    Marking,
    Marked,
    Reading {
        since: Millis,
    },
    Read,
}

pub(super) struct Reader {
    owner: Owner,
    state: State,
    /// The id after which the next page begins.
    after: Option<String>,
    /// The id of the last query. Results of earlier ones are ignored.
    query_id: String,
    queries: u64,
    due: Millis,
    page: Vec<(usize, String)>,
    entries: Vec<(usize, String)>,
    error: String,
}

impl Reader {
    pub(super) fn new(owner: Owner) -> Self {
        // Each run has new rooms.
        let state = if matches!(owner, Owner::Room(_)) { State::Marked } else { State::Marking };
        let (query_id, page, entries, error) = Default::default();
        Self { owner, state, after: None, query_id, queries: 0, due: 0, page, entries, error }
    }

    /// Begins to read all that this run added.
    pub(super) fn begin(&mut self, now: Millis) {
        (self.state, self.due) = (State::Reading { since: now }, now);
    }

    /// The query to send now.
    pub(super) fn take_due(&mut self, traffic: &Traffic, now: Millis) -> Option<String> {
        let set = match (self.state, &self.after) {
            _ if now < self.due => return None,
            (State::Marked | State::Read, _) => return None,
            (State::Marking, _) => "<max>1</max><before/>".to_owned(),
            (State::Reading { .. }, None) => "<max>200</max>".to_owned(),
            (State::Reading { .. }, Some(after)) => format!("<max>200</max><after>{after}</after>"),
        };
        self.queries += 1;
        self.due = now + REPEAT_AFTER;
        self.page.clear();
        let (room, name) = match self.owner {
            Owner::Room(room) => (Some(traffic.cast.room_jid(room)), room.to_string()),
            Owner::Account(_) | Owner::Node(_) => (None, String::new()),
        };
        self.query_id = format!("archive{name}-{}", self.queries);
        Some(stanzas::archive_page(room, &self.query_id, &set).iq(&self.query_id))
    }

    /// Handles the `<result/>` of a message.
    pub(super) fn take_result(&mut self, traffic: &Traffic, result: &str) {
        let is_ours = element::attribute(result, "queryid") == Some(&self.query_id);
        let is_error = element::attribute_of(result, "message", "type") == Some("error");
        let entry = inbox::number(traffic, result).zip(element::attribute(result, "id").map(str::to_owned));
        self.page.extend(entry.filter(|_| is_ours && !is_error));
    }

    /// Handles an iq, which may end a page.
    pub(super) fn take_answer(&mut self, traffic: &Traffic, iq: &str) {
        if element::attribute(iq, "id") != Some(&self.query_id) {
            return;
        }
        self.query_id.clear();
        if element::attribute(iq, "type") != Some("result") {
            (self.error, self.due) =
                (format!(" (it got {})", inbox::condition(iq)), traffic.now() + ERROR_PAUSE);
            return;
        }
        let last = element::text(iq, "last").map(str::to_owned);
        let is_complete =
            last.is_none() || matches!(element::attribute_of(iq, "fin", "complete"), Some("true" | "1"));
        (self.after, self.due) = (last, 0);
        let State::Reading { since } = self.state else {
            self.state = State::Marked;
            return;
        };
        self.entries.append(&mut self.page);
        traffic.history.borrow_mut().pages += 1;
        if is_complete {
            let archive =
                Archive { owner: self.owner, read: since, entries: std::mem::take(&mut self.entries) };
            traffic.history.borrow_mut().archives.push(archive);
            self.state = State::Read;
        }
    }

    /// Describes what the client is waiting for, if anything.
    pub(super) fn need(&self) -> Option<String> {
        matches!(self.state, State::Marking | State::Reading { .. })
            .then(|| format!("a page of an archive, after {} messages{}", self.entries.len(), self.error))
    }
}
