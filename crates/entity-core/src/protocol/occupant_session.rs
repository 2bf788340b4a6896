//! The elements by which a room and its readers agree on who has got which message. A reader is the account of a local
//! client, or the entity of another server. [Decision 0023](../../../../docs/decisions/0023-stays.md) describes the
//! protocol.
//!
//! An account names a position by the id that clients see, because a session learns it from the stanzas that it
//! writes. The entity of another server uses the numbers of the log.

use super::element::{FlagAttribute, JidChildren};
use super::rooms::NS;
use stentor_engine::LogId;
use stentor_xml::{ElementBuilder, raw_attribute};
use stentor_xmpp::{BareJid, FullJid, MessageType, Stanza};

/// The prefix of the ids of the probes with which a reloaded room checks its occupants.
pub const PROBE_ID_PREFIX: &str = "still-here-";

/// An element between a room and the account of an occupant. A stanza has at most one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the sentences of a variant explain its fields")]
pub enum OccupantSignal<'a> {
    /// In a client's presence to the room, and in the room's presence about that client: the occupant session's id.
    Session(u64),
    /// In place of [`Self::Session`], in the join request of a client that has the room's messages up to `after`. From
    /// format level 7 on.
    Rejoin { session_id: u64, after: &'a str },
    /// In the presence that admits a client.
    Welcome(OccupantWelcome<'a>),
    /// In the subject that follows the history. It counts only at the position `after`, and moves the reader to `id`.
    /// It has no `id` if it responds to a request.
    HistoryEnd { after: &'a str, id: Option<&'a str> },
    /// In the error that refuses a client's presence. If the client is in the room, its session `retained` continues.
    Rejection { session_id: u64, retained: Option<u64> },
    /// In a message. It counts only at the position `after`, and moves the reader to `id`.
    Message { after: &'a str, id: Option<&'a str> },
    /// From the room, which may have failed to deliver something: the position at which the reader should be. `None` if
    /// the client is not in the room.
    LastPosition(Option<&'a str>),
    /// From the room: it has sent all changes of presence up to this position.
    PresencePosition(u64),
    /// From the account: requests the messages after a position. Without one, the client waits to enter or to leave.
    /// With `wants_history`, it lacks the end of the history. It may have missed presence after the
    /// [`Self::PresencePosition`] in `changes_since`.
    CatchUp {
        session_id: u64,
        after: Option<&'a str>,
        wants_changes: bool,
        changes_since: Option<u64>,
        wants_history: bool,
    },
    /// From the room, after the requested messages.
    Page { session_id: u64, after: &'a str, id: &'a str, has_more: bool },
    /// From the room: the client is still getting the list of occupants.
    Joining(u64),
    /// From the room: it has no such occupant session, or the client has missed its beginning.
    NotJoined(u64),
}

/// The start of an occupant session, as the room reports it to the account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OccupantWelcome<'a> {
    /// The id of the occupant session.
    pub session_id: u64,
    /// The position that the client's first message follows.
    pub position: &'a str,
    /// True if the history is part of the sequence of messages. An [`OccupantSignal::HistoryEnd`] follows it.
    pub has_history: bool,
    /// True if the client was in the room already, and its history may begin after the position that it has. It keeps
    /// that position, and so skips no message.
    pub continues: bool,
    /// The position after which the client may need changes of presence. `None` if the room keeps none.
    pub presence_position: Option<u64>,
}

impl<'a> OccupantSignal<'a> {
    /// The signal of a stanza.
    pub fn parse(stanza: &'a Stanza) -> Option<Self> {
        // Only this server writes them, and no value needs an escape.
        let (_, element) = stanza.child_in(NS)?;
        if let Some(signal) = Self::parse_live_message(element.bytes) {
            return Some(signal);
        }
        let text = |name| raw_attribute(element.bytes.as_bytes(), name);
        let number = |name| text(name)?.parse().ok();
        let session_id = || number("stay");
        let has = |name| text(name).is_some();
        Some(match element.name {
            "stay" => match text("after") {
                Some(after) => Self::Rejoin { session_id: session_id()?, after },
                None => Self::Session(session_id()?),
            },
            "welcome" => Self::Welcome(OccupantWelcome {
                session_id: session_id()?,
                position: text("id")?,
                has_history: has("history"),
                continues: has("continues"),
                presence_position: number("presence"),
            }),
            "presence-position" => Self::PresencePosition(number("is")?),
            "history-end" => Self::HistoryEnd { after: text("after")?, id: text("id") },
            "refusal" => Self::Rejection { session_id: session_id()?, retained: number("kept") },
            "said" => Self::Message { after: text("after")?, id: text("id") },
            "last" => Self::LastPosition(text("id")),
            "ask" => Self::CatchUp {
                session_id: session_id()?,
                after: text("after"),
                wants_changes: has("changes"),
                changes_since: number("since"),
                wants_history: has("history"),
            },
            "page" => Self::Page {
                session_id: session_id()?,
                after: text("after")?,
                id: text("id")?,
                has_more: has("more"),
            },
            "entering" => Self::Joining(session_id()?),
            "out" => Self::NotJoined(session_id()?),
            _ => return None,
        })
    }

    /// The id of the occupant session with which an account has tagged a client's presence.
    pub fn session_id_in(presence: &'a Stanza) -> Option<u64> {
        match Self::parse(presence)? {
            Self::Session(session_id) | Self::Rejoin { session_id, .. } => Some(session_id),
            _ => None,
        }
    }

    /// A fast path for the signal that each occupant reads for each message, in the form that [`Self::add_to`] writes.
    fn parse_live_message(element: &'a str) -> Option<Self> {
        let values = element.strip_prefix("<said xmlns='")?.get(NS.len()..)?.strip_prefix("' after='")?;
        let (after, rest) = values.split_at_checked(values.bytes().position(|byte| byte == b'\'')?)?;
        Some(Self::Message { after, id: Some(rest.strip_circumfix("' id='", "'/>")?) })
    }

    /// Adds the signal to a stanza.
    pub fn add_to(self, stanza: &mut Stanza) {
        let number = |number: u64| Some(number.to_string());
        let text = |text: &str| Some(text.to_owned());
        let element = match self {
            Self::Session(session_id) => element("stay", [("stay", number(session_id))]),
            Self::Rejoin { session_id, after } => {
                element("stay", [("stay", number(session_id)), ("after", text(after))])
            }
            Self::Welcome(OccupantWelcome {
                session_id,
                position,
                has_history,
                continues,
                presence_position,
            }) => element(
                "welcome",
                [
                    ("stay", number(session_id)),
                    ("id", text(position)),
                    ("history", flag(has_history)),
                    ("continues", flag(continues)),
                    ("presence", presence_position.and_then(number)),
                ],
            ),
            Self::PresencePosition(position) => element("presence-position", [("is", number(position))]),
            Self::HistoryEnd { after, id } => {
                element("history-end", [("after", text(after)), ("id", id.and_then(text))])
            }
            Self::Rejection { session_id, retained } => {
                element("refusal", [("stay", number(session_id)), ("kept", retained.and_then(number))])
            }
            Self::Message { after, id } => {
                element("said", [("after", text(after)), ("id", id.and_then(text))])
            }
            Self::LastPosition(id) => element("last", [("id", id.and_then(text))]),
            Self::CatchUp { session_id, after, wants_changes, changes_since, wants_history } => element(
                "ask",
                [
                    ("stay", number(session_id)),
                    ("after", after.and_then(text)),
                    ("changes", flag(wants_changes)),
                    ("since", changes_since.and_then(number)),
                    ("history", flag(wants_history)),
                ],
            ),
            Self::Page { session_id, after, id, has_more } => element(
                "page",
                [
                    ("stay", number(session_id)),
                    ("after", text(after)),
                    ("id", text(id)),
                    ("more", flag(has_more)),
                ],
            ),
            Self::Joining(session_id) => element("entering", [("stay", number(session_id))]),
            Self::NotJoined(session_id) => element("out", [("stay", number(session_id))]),
        };
        stanza.push(&element.build());
    }
}

elements! { NS;
    /// From a room to the entity of another server: a step in the room's log. The stanza that has it is the message of
    /// that step, if there are `clients`.
    RoomLogAdvance = "advance" {
        /// When the room was created. A room that is created again has another log.
        founded: u64,
        /// The other server has acknowledged all messages up to here.
        settled: LogId,
        /// The step counts only for a reader that has got this far.
        after: LogId,
        id: LogId,
        /// True if the reader has to ask for further messages.
        has_more: bool = FlagAttribute("more", "1"),
        clients: Vec<FullJid> = JidChildren("to", NS),
    }
    /// In the history for a client of another server: this message may still arrive as a [`RoomLogAdvance`].
    PendingAdvance = "awaited" { id: LogId }
    /// From the entity of another server to a room.
    ReaderProgress = "progress" {
        /// The other server has acknowledged all messages up to here.
        handled: LogId = "id",
        /// True if the room is to send the messages after that position.
        is_behind: bool = FlagAttribute("behind", "1"),
    }
}

/// Between a room and the entity of another server, about the room's presence. That entity stores nothing. So it can
/// confirm only a *round* whose beginning it has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the sentences of a variant explain its fields")]
pub enum PresenceReceipt {
    /// From the room, together with the first presence of this round.
    Begin(u64),
    /// From the room: asks whether the other server has acknowledged the presence so far, which ends with this change.
    Request { round: u64, change: u64 },
    /// The response if the other server has acknowledged the presence.
    Confirmed { round: u64, change: u64 },
    /// The response for an unknown round. Presence of it may be lost, or out of order.
    Lost(u64),
}

impl PresenceReceipt {
    /// The element of a stanza.
    pub fn parse(stanza: &Stanza) -> Option<Self> {
        let element = stanza.child("receipt", NS)?;
        let number = |name| element.attribute(name)?.parse().ok();
        let round = number("round")?;
        Some(match element.attribute("step")? {
            "begin" => Self::Begin(round),
            "ask" => Self::Request { round, change: number("change")? },
            "confirmed" => Self::Confirmed { round, change: number("change")? },
            "lost" => Self::Lost(round),
            _ => return None,
        })
    }

    /// Builds a message with this receipt. Its type is `error`, because nobody responds to an error.
    pub fn to_message(self, from: &BareJid, to: &BareJid) -> Stanza {
        let (step, round, change) = match self {
            Self::Begin(round) => ("begin", round, None),
            Self::Request { round, change } => ("ask", round, Some(change)),
            Self::Confirmed { round, change } => ("confirmed", round, Some(change)),
            Self::Lost(round) => ("lost", round, None),
        };
        let attributes = [
            ("step", Some(step.to_owned())),
            ("round", Some(round.to_string())),
            ("change", change.map(|change| change.to_string())),
        ];
        let stanza = Stanza::message(MessageType::Error).with_from(from.to_jid()).with_to(to.to_jid());
        stanza.with(&element("receipt", attributes).build())
    }
}

/// A stanza without these elements, as a client may see it.
pub fn without_signals(stanza: &Stanza) -> Stanza {
    let mut stanza = stanza.clone();
    match stanza.child_in(NS).map(|(at, _)| at + 1 == stanza.children().len()) {
        Some(true) => stanza.pop(),
        Some(false) => stanza.remove(|child| child.namespace == NS),
        None => {}
    }
    stanza
}

fn element<const N: usize>(name: &str, attributes: [(&str, Option<String>); N]) -> ElementBuilder {
    let attributes = attributes.into_iter().filter_map(|(name, value)| Some((name, value?)));
    attributes.fold(ElementBuilder::new(name, NS), |element, (name, value)| element.attr(name, value))
}

fn flag(is_set: bool) -> Option<String> {
    is_set.then(|| "1".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fast_path_parses_only_live_messages() {
        for id in [Some("b"), None] {
            let signal = OccupantSignal::Message { after: "a", id };
            let mut stanza = Stanza::message(MessageType::Groupchat);
            signal.add_to(&mut stanza);
            assert_eq!(OccupantSignal::parse(&stanza), Some(signal));
            assert_eq!(
                OccupantSignal::parse_live_message(stanza.child_in(NS).unwrap().1.bytes),
                id.map(|_| signal)
            );
        }
    }
}
