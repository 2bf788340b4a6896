//! What became of the messages between two addresses. Each side describes what it knows in a [`View`], and [`merge`]
//! joins both. No type here has a place for the content of a message.
//!
//! A view comes from the log, which has the times of acceptance and storage. An account that was traced also watches
//! for a while. It then knows the times of pushes and deliveries, and messages that leave nothing in a log.

use super::cut;
use crate::mail::entry::contact;
use serde::{Deserialize, Serialize};
use stentor_engine::{LogId, Query};
use stentor_xmpp::{BareJid, Condition, Stanza, StanzaError};

/// The most messages in a view.
pub const MESSAGES_MAX: u32 = 200;
/// Minutes for which an account watches after it was traced.
pub const WATCH_MINUTES: u64 = 15;
/// Bytes of a message's id, and of the text of an error.
const ID_BYTES_MAX: usize = 128;
const REASON_BYTES_MAX: usize = 200;
/// Milliseconds by which the clocks of two members may differ.
const CLOCK_TOLERANCE: u64 = 60_000;

/// The order to describe the last messages with another address.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trace {
    /// The other bare address.
    pub peer: String,
    /// The most messages that are wanted.
    pub limit: u32,
}

impl Trace {
    /// The most sightings in a view. A refused message takes two.
    pub(crate) fn sightings_max(&self) -> u32 {
        2 * self.limit.clamp(1, MESSAGES_MAX)
    }

    /// Asks for the last archived entries with the peer.
    pub(crate) fn query(&self, peer: &BareJid) -> Query {
        let (contact, limit) = (Some(contact(&peer.to_jid())), self.sightings_max());
        Query::LogBetween { contact, after: LogId(0), before: LogId::END, is_backward: true, limit }
    }
}

/// What one side knows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct View {
    /// The oldest first.
    pub(crate) sightings: Vec<Sighting>,
    /// The time of the oldest sighting, if there may be older ones.
    pub(crate) horizon: Option<u64>,
    /// Why this side would refuse a message from the other now.
    pub obstacle: Option<String>,
    /// Further facts that explain what happens to messages, as sentences.
    pub notes: Vec<String>,
}

/// A message, as one side has seen it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sighting {
    pub side: Side,
    /// The id that the sender's client gave it.
    pub id: Option<String>,
    /// All times are in milliseconds since 1970 UTC.
    pub at: u64,
    /// Its entry in this side's log.
    pub entry: Option<u64>,
    pub fate: Fate,
    /// When a client was woken for it.
    pub pushed: Option<u64>,
}

/// The direction of a sighting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Side {
    Sent,
    Received,
    /// It is the error for a message that was sent.
    Bounced,
}

/// The state of a message at one side.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Fate {
    /// It waits, for this reason.
    Waiting(String),
    /// The next party has it, since this time if that is known.
    Done(Option<u64>),
    /// It was passed on, and is not stored.
    Passed,
    /// It was refused, for this reason.
    Refused(String),
}

impl Sighting {
    /// The sighting of a stanza.
    pub(crate) fn of(side: Side, stanza: &Stanza, at: u64, entry: Option<LogId>, fate: Fate) -> Self {
        let id = stanza.id().map(|id| cut(id, ID_BYTES_MAX));
        Self { side, id, at, entry: entry.map(|id| id.0), fate, pushed: None }
    }
}

/// An error in words. The text of another server's error is left out, since it may quote the message.
pub(crate) fn reason_of(error: &StanzaError, is_of_this_server: bool) -> String {
    use Condition::{RemoteServerNotFound, RemoteServerTimeout};
    let is_shown = is_of_this_server || matches!(error.condition, RemoteServerNotFound | RemoteServerTimeout);
    match error.text.as_deref().filter(|_| is_shown) {
        Some(text) => format!("{}: {}", error.condition.name(), cut(text, REASON_BYTES_MAX)),
        None => error.condition.name().to_owned(),
    }
}

/// The same for an error stanza.
pub(crate) fn reason_in(stanza: &Stanza, is_of_this_server: bool) -> String {
    reason_of(&stanza.error().unwrap_or_else(|| Condition::UndefinedCondition.into()), is_of_this_server)
}

impl View {
    /// The view with the newest of these sightings. `is_cut`: the log has older ones.
    pub(crate) fn of(trace: &Trace, mut sightings: Vec<Sighting>, is_cut: bool) -> Self {
        sightings.sort_by_key(|it| (it.at, it.entry));
        sightings
            .dedup_by(|one, other| one.entry.is_some() && (one.entry, one.side) == (other.entry, other.side));
        let excess = sightings.len().saturating_sub(trace.sightings_max() as usize);
        sightings.drain(..excess);
        let horizon = sightings.first().filter(|_| is_cut || excess > 0).map(|oldest| oldest.at);
        Self { sightings, horizon, ..Self::default() }
    }

    /// The view of an address at which nothing exists, for this reason.
    pub fn vacant(obstacle: String) -> Self {
        Self { obstacle: Some(obstacle), ..Self::default() }
    }
}

/// A stage on the way of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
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
    /// Its sender gets an error.
    Refused,
}

/// A stage that a message has reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The stage.
    pub stage: Stage,
    /// When, in milliseconds since 1970 UTC, if that is known.
    pub at: Option<u64>,
    /// The reason, or a detail.
    pub reason: Option<String>,
}

/// The way of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Journey {
    /// True if the owner of the first view has sent it.
    pub is_from_first: bool,
    /// The id that the sender's client gave it.
    pub id: Option<String>,
    /// When it was first seen.
    pub at: u64,
    /// In order. The last one is its state.
    pub steps: Vec<Step>,
}

/// The last messages between two addresses, the oldest first, and whether there may be older ones. An address of another
/// server has no view.
pub fn merge(first: Option<&View>, second: Option<&View>, limit: usize) -> (Vec<Journey>, bool) {
    let mut all = journeys(first, second, true);
    all.extend(journeys(second, first, false));
    let horizon = first.into_iter().chain(second).filter_map(|view| view.horizon).max();
    all.retain(|journey| Some(journey.at) >= horizon);
    all.sort_by_key(|journey| journey.at);
    let excess = all.len().saturating_sub(limit);
    all.drain(..excess);
    (all, excess > 0 || horizon.is_some())
}

/// The sightings of one message.
#[derive(Clone, Copy)]
struct Sightings<'a> {
    first: &'a Sighting,
    by_side: [Option<&'a Sighting>; 3],
}

impl<'a> Sightings<'a> {
    fn at(&self, side: Side) -> Option<&'a Sighting> {
        self.by_side.get(side as usize).copied().flatten()
    }
}

/// The messages of one direction. Clients may use an id twice, or none. So a sighting belongs to the message with its id
/// that is nearest in time.
fn journeys(sender: Option<&View>, recipient: Option<&View>, is_from_first: bool) -> Vec<Journey> {
    let mut messages: Vec<Sightings<'_>> = Vec::new();
    for (view, side) in [(sender, Side::Sent), (recipient, Side::Received), (sender, Side::Bounced)] {
        for sighting in view.iter().flat_map(|view| &view.sightings).filter(|it| it.side == side) {
            let fits = |it: &&mut Sightings<'_>| {
                it.first.id == sighting.id
                    && it.at(side).is_none()
                    && it.first.at <= sighting.at.saturating_add(CLOCK_TOLERANCE)
                    && (side != Side::Bounced || it.at(Side::Received).is_none_or(|it| it.entry.is_none()))
            };
            let found = messages.iter_mut().filter(fits).min_by_key(|it| it.first.at.abs_diff(sighting.at));
            match found.and_then(|found| found.by_side.get_mut(side as usize)) {
                Some(place) => *place = Some(sighting),
                None => {
                    let by_side = [Side::Sent, Side::Received, Side::Bounced];
                    let by_side = by_side.map(|it| Some(sighting).filter(|_| it == side));
                    messages.push(Sightings { first: sighting, by_side });
                }
            }
        }
    }
    let journey = |message: &Sightings<'_>| {
        let (id, at) = (message.first.id.clone(), message.first.at);
        Journey { is_from_first, id, at, steps: steps(message, recipient) }
    };
    messages.iter().map(journey).collect()
}

fn steps(message: &Sightings<'_>, recipient: Option<&View>) -> Vec<Step> {
    let step = |stage, at, reason: Option<&str>| Step { stage, at, reason: reason.map(str::to_owned) };
    let [sent, received, bounced] = message.by_side;
    let mut steps = Vec::new();
    steps.extend(sent.map(|sent| step(Stage::Accepted, Some(sent.at), None)));
    let stored = received.filter(|received| received.entry.is_some());
    steps.extend(stored.map(|stored| step(Stage::Stored, Some(stored.at), None)));
    steps.extend(received.and_then(|it| it.pushed).map(|at| step(Stage::Pushed, Some(at), None)));
    // The recipient knows best, and the sender's error is the next best.
    let last = received.or(bounced).unwrap_or(message.first);
    steps.push(match (&last.fate, last.side) {
        (Fate::Waiting(reason), _) => step(Stage::Waiting, None, Some(reason)),
        (Fate::Refused(reason), side) => {
            let is_vague = side != Side::Received && reason == Condition::ServiceUnavailable.name();
            let obstacle = recipient.and_then(|view| view.obstacle.as_ref()).filter(|_| is_vague);
            let explained = obstacle.map(|obstacle| format!("{reason}: at present, {obstacle}"));
            step(Stage::Refused, Some(last.at), Some(explained.as_ref().unwrap_or(reason)))
        }
        (Fate::Passed, Side::Received) => step(Stage::Delivered, Some(last.at), Some("it is not stored")),
        (Fate::Passed, _) => {
            step(Stage::Delivered, Some(last.at), Some("it was passed on without a confirmation"))
        }
        (Fate::Done(at), Side::Received) => step(Stage::Delivered, *at, None),
        (Fate::Done(at), _) if recipient.is_none() => {
            step(Stage::Delivered, *at, Some("the other server has confirmed it"))
        }
        (Fate::Done(at), _) => step(Stage::Delivered, *at, Some("the recipient's archive does not have it")),
    });
    steps
}
