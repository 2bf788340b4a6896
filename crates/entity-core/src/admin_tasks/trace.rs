//! Traces the delivery of messages between two addresses. Each side describes what it knows in a [`TraceView`], and
//! [`merge`] joins both. No type here has a field for the content of a message.
//!
//! A view comes from the log, which has the times of acceptance and storage. An account that was traced also watches
//! for a while. It then knows the times of pushes and deliveries, and messages that leave nothing in a log.

use super::truncate_text;
use crate::delivery::entry::contact;
use serde::{Deserialize, Serialize};
use stentor_engine::{LogId, StoreQuery};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, StanzaError};

/// The maximum number of messages in a view.
pub const MESSAGES_MAX: u32 = 200;
/// Minutes for which an account watches after it was traced.
pub const WATCH_MINUTES: u64 = 15;
/// Bytes of a message's id, and of the text of an error.
const ID_BYTES_MAX: usize = 128;
const REASON_BYTES_MAX: usize = 200;
/// Milliseconds by which the clocks of two members may differ.
const CLOCK_TOLERANCE: u64 = 60_000;

/// The command to describe the last messages with another address.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TraceCommand {
    /// The other bare address.
    pub peer: String,
    /// The maximum number of messages to describe.
    pub limit: u32,
}

impl TraceCommand {
    /// The maximum number of events in a view. A refused message takes two.
    pub fn events_max(&self) -> u32 {
        2 * self.limit.clamp(1, MESSAGES_MAX)
    }

    /// The query for the last archived entries with the peer.
    pub fn query(&self, peer: &BareJid) -> StoreQuery {
        let contact = Some(contact(&peer.to_jid()));
        let limit = self.events_max();
        StoreQuery::LogBetween { contact, after: LogId(0), before: LogId::END, is_backward: true, limit }
    }
}

/// One side's knowledge of the messages between two addresses.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TraceView {
    /// The oldest first.
    #[serde(rename = "sightings")]
    pub events: Vec<TraceEvent>,
    /// The time of the oldest event, if there may be older ones.
    pub horizon: Option<u64>,
    /// Why this side would refuse a message from the other now.
    pub obstacle: Option<String>,
    /// Further facts that explain what happens to messages, as sentences.
    pub notes: Vec<String>,
}

/// A message, as one side has seen it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TraceEvent {
    /// The side that has seen it.
    pub side: TraceDirection,
    /// The id that the sender's client gave it.
    pub id: Option<String>,
    /// All times are in milliseconds since 1970 UTC.
    pub at: u64,
    /// Its entry in this side's log.
    pub entry: Option<u64>,
    /// How far its delivery has come.
    #[serde(rename = "fate")]
    pub state: DeliveryState,
    /// When a client was woken for it.
    pub pushed: Option<u64>,
}

/// The direction of a trace event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TraceDirection {
    /// The account has sent it.
    Sent,
    /// The account has received it.
    Received,
    /// It is the error for a message that was sent.
    Bounced,
}

/// The state of a message at one side.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeliveryState {
    /// It waits, for this reason.
    Waiting(String),
    /// The next party has it, since this time if that is known.
    Done(Option<u64>),
    /// It was passed on, and is not stored.
    Passed,
    /// It was refused, for this reason.
    Refused(String),
}

impl TraceEvent {
    /// The trace event for a stanza.
    pub fn from_stanza(
        direction: TraceDirection,
        stanza: &Stanza,
        at: u64,
        entry: Option<LogId>,
        state: DeliveryState,
    ) -> Self {
        let id = stanza.id().map(|id| truncate_text(id, ID_BYTES_MAX));
        Self { side: direction, id, at, entry: entry.map(|id| id.0), state, pushed: None }
    }
}

/// An error in words. The text of another server's error is left out, since it may quote the message.
pub fn describe_error(error: &StanzaError, is_local: bool) -> String {
    use StanzaCondition::{RemoteServerNotFound, RemoteServerTimeout};
    let is_visible = is_local || matches!(error.condition, RemoteServerNotFound | RemoteServerTimeout);
    match &error.text {
        Some(text) if is_visible => {
            format!("{}: {}", error.condition.name(), truncate_text(text, REASON_BYTES_MAX))
        }
        _ => error.condition.name().to_owned(),
    }
}

impl TraceView {
    /// The view with the newest of these events. `is_truncated`: the log has older ones.
    pub fn from_events(trace: &TraceCommand, mut events: Vec<TraceEvent>, is_truncated: bool) -> Self {
        events.sort_by_key(|event| (event.at, event.entry));
        events
            .dedup_by(|one, other| one.entry.is_some() && (one.entry, one.side) == (other.entry, other.side));
        let excess = events.len().saturating_sub(trace.events_max() as usize);
        events.drain(..excess);
        let has_older = is_truncated || excess > 0;
        let horizon = if has_older { events.first().map(|oldest| oldest.at) } else { None };
        Self { events, horizon, ..Self::default() }
    }

    /// The view of an address at which nothing exists, for this reason.
    pub fn nonexistent(obstacle: String) -> Self {
        Self { obstacle: Some(obstacle), ..Self::default() }
    }
}

/// A stage in the delivery of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryStage {
    /// The server has taken it from its sender.
    Accepted,
    /// It is on disk for its recipient.
    Stored,
    /// A sleeping client was woken for it.
    Pushed,
    /// It has not arrived yet.
    Waiting,
    /// A client, a room or another server has it.
    Delivered,
    /// Its sender gets an error, or a script has dropped it.
    Refused,
}

/// A stage that a message has reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceStep {
    /// The stage.
    pub stage: DeliveryStage,
    /// When, in milliseconds since 1970 UTC, if that is known.
    pub at: Option<u64>,
    /// The reason, or a detail.
    pub reason: Option<String>,
}

/// The delivery history of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageTrace {
    /// True if the owner of the first view has sent it.
    pub is_from_first: bool,
    /// The id that the sender's client gave it.
    pub id: Option<String>,
    /// When it was first seen.
    pub at: u64,
    /// In order. The last one is its state.
    pub steps: Vec<TraceStep>,
}

/// The last messages between two addresses, the oldest first, and whether there may be older ones. An address of
/// another server has no view.
pub fn merge(
    first: Option<&TraceView>,
    second: Option<&TraceView>,
    limit: usize,
) -> (Vec<MessageTrace>, bool) {
    let mut all = message_traces(first, second, true);
    all.extend(message_traces(second, first, false));
    let horizon = first.into_iter().chain(second).filter_map(|view| view.horizon).max();
    all.retain(|trace| Some(trace.at) >= horizon);
    all.sort_by_key(|trace| trace.at);
    let excess = all.len().saturating_sub(limit);
    all.drain(..excess);
    (all, excess > 0 || horizon.is_some())
}

/// The trace events of one message.
#[derive(Clone, Copy)]
struct MessageEvents<'a> {
    first: &'a TraceEvent,
    by_side: [Option<&'a TraceEvent>; 3],
}

impl<'a> MessageEvents<'a> {
    fn event_for(&self, direction: TraceDirection) -> Option<&'a TraceEvent> {
        self.by_side.get(direction as usize).copied().flatten()
    }
}

/// The messages of one direction. Clients may use an id twice, or none. So an event belongs to the message with its id
/// that is nearest in time.
fn message_traces(
    sender: Option<&TraceView>,
    recipient: Option<&TraceView>,
    is_from_first: bool,
) -> Vec<MessageTrace> {
    let mut messages: Vec<MessageEvents<'_>> = Vec::new();
    for (view, direction) in [
        (sender, TraceDirection::Sent),
        (recipient, TraceDirection::Received),
        (sender, TraceDirection::Bounced),
    ] {
        for event in view.iter().flat_map(|view| &view.events).filter(|event| event.side == direction) {
            let fits = |message: &&mut MessageEvents<'_>| {
                message.first.id == event.id
                    && message.event_for(direction).is_none()
                    && message.first.at <= event.at.saturating_add(CLOCK_TOLERANCE)
                    && (direction != TraceDirection::Bounced
                        || message
                            .event_for(TraceDirection::Received)
                            .is_none_or(|received| received.entry.is_none()))
            };
            let found =
                messages.iter_mut().filter(fits).min_by_key(|message| message.first.at.abs_diff(event.at));
            match found.and_then(|found| found.by_side.get_mut(direction as usize)) {
                Some(side_event) => *side_event = Some(event),
                None => {
                    let by_side = [TraceDirection::Sent, TraceDirection::Received, TraceDirection::Bounced];
                    let by_side = by_side.map(|side| (side == direction).then_some(event));
                    messages.push(MessageEvents { first: event, by_side });
                }
            }
        }
    }
    let trace = |message: &MessageEvents<'_>| {
        let id = message.first.id.clone();
        let at = message.first.at;
        MessageTrace { is_from_first, id, at, steps: steps(message, recipient) }
    };
    messages.iter().map(trace).collect()
}

fn steps(message: &MessageEvents<'_>, recipient: Option<&TraceView>) -> Vec<TraceStep> {
    let step = |stage, at, reason: Option<&str>| TraceStep { stage, at, reason: reason.map(str::to_owned) };
    let [sent, received, bounced] = message.by_side;
    let mut steps = Vec::new();
    steps.extend(sent.map(|sent| step(DeliveryStage::Accepted, Some(sent.at), None)));
    let stored = received.filter(|received| received.entry.is_some());
    steps.extend(stored.map(|stored| step(DeliveryStage::Stored, Some(stored.at), None)));
    steps.extend(
        received.and_then(|event| event.pushed).map(|at| step(DeliveryStage::Pushed, Some(at), None)),
    );
    // Prefer the recipient's event, then the error that the sender received.
    let last = received.or(bounced).unwrap_or(message.first);
    steps.push(match (&last.state, last.side) {
        (DeliveryState::Waiting(reason), _) => step(DeliveryStage::Waiting, None, Some(reason)),
        (DeliveryState::Refused(reason), direction) => {
            let is_vague =
                direction != TraceDirection::Received && reason == StanzaCondition::ServiceUnavailable.name();
            let obstacle = if is_vague { recipient.and_then(|view| view.obstacle.as_ref()) } else { None };
            let explained = obstacle.map(|obstacle| format!("{reason}: at present, {obstacle}"));
            step(DeliveryStage::Refused, Some(last.at), Some(explained.as_ref().unwrap_or(reason)))
        }
        (DeliveryState::Passed, TraceDirection::Received) => {
            step(DeliveryStage::Delivered, Some(last.at), Some("it is not stored"))
        }
        (DeliveryState::Passed, _) => {
            step(DeliveryStage::Delivered, Some(last.at), Some("it was forwarded without a confirmation"))
        }
        (DeliveryState::Done(at), TraceDirection::Received) => step(DeliveryStage::Delivered, *at, None),
        (DeliveryState::Done(at), _) if recipient.is_none() => {
            step(DeliveryStage::Delivered, *at, Some("the other server has confirmed it"))
        }
        (DeliveryState::Done(at), _) => {
            step(DeliveryStage::Delivered, *at, Some("the recipient's archive does not have it"))
        }
    });
    steps
}
