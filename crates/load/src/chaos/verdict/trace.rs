//! The trace of one message, as lines for a person who looks for the cause of a violation.

use super::archives;
use crate::chaos::history::{MessageArrival, MessageDestination, Millis, RunHistory, TrackedMessage};

/// Faults, and changes of the streams concerned, are shown if they are this near to the events of the message.
const CONTEXT_WINDOW: Millis = 8_000;

pub(super) fn message_trace(history: &RunHistory, number: usize) -> Vec<String> {
    let Some(message) = history.messages.get(number) else { return Vec::new() };
    let client =
        |stream| format!("{} (stream {stream})", history.topology.device_jid(history.device_of(stream)));
    let sent = format!("{} sends message {number} {}", client(message.stream), address(history, message.to));
    let mut events = vec![(message.sent, sent)];
    events.extend(message.resent.iter().map(|at| (*at, "the client sends it again".to_owned())));
    events.extend(message.acknowledged.map(|at| (at, "the server acknowledges it".to_owned())));
    for error in &message.errors {
        let who = error.stream.map_or_else(|| "in a page of its archive, the sender".to_owned(), client);
        events.push((error.at, format!("{who} gets the error {}", error.condition)));
    }
    for arrival in &message.arrivals {
        events.push((arrival.at, format!("{} gets {}", client(arrival.stream), describe_arrival(arrival))));
    }
    for (at, stream) in &message.pages {
        events.push((*at, format!("{} gets it in a page of its archive", client(*stream))));
    }
    let last = events.iter().map(|(at, _)| *at).max().unwrap_or(message.sent);
    events.extend(nearby_events(
        history,
        message,
        message.sent.saturating_sub(CONTEXT_WINDOW),
        last + CONTEXT_WINDOW,
    ));
    for archive in &history.archives {
        for (_, id) in archive.entries.iter().filter(|(entry, _)| *entry == number) {
            let name = archives::name(history, archive.owner);
            events.push((archive.read, format!("the archive of {name} has it, with the id {id}")));
        }
    }
    events.sort_by_key(|(at, _)| *at);
    events.into_iter().map(|(at, what)| format!("{:8.3} s  {what}", history.display_seconds(at))).collect()
}

fn address(history: &RunHistory, to: MessageDestination) -> String {
    let topology = &history.topology;
    match to {
        MessageDestination::Chat(to) => format!("to {}", topology.recipient_jid(to)),
        MessageDestination::Room(room) => format!("to the room {}", topology.room_jid(room)),
        MessageDestination::Occupant { room, device } => {
            format!("to {}/{}", topology.room_jid(room), topology.nickname(device))
        }
        MessageDestination::Node(node) => format!("to the node {}", topology.node_name(node)),
    }
}

fn describe_arrival(arrival: &MessageArrival) -> String {
    let what = if arrival.is_carbon { "a carbon" } else { "it" };
    let delayed = if arrival.is_delayed { ", delayed" } else { "" };
    let id = arrival.archive_id.as_ref().map(|id| format!(", with the id {id}")).unwrap_or_default();
    format!("{what}{delayed}{id}")
}

/// The faults of this interval, and the relevant streams and occupant sessions that began or ended in it.
fn nearby_events(
    history: &RunHistory,
    message: &TrackedMessage,
    from: Millis,
    until: Millis,
) -> Vec<(Millis, String)> {
    let mut events = Vec::new();
    for fault in
        history.faults.iter().filter(|fault| fault.from <= until && fault.until.is_none_or(|end| end >= from))
    {
        events.push((fault.from, format!("-- fault: {}", fault.name)));
        events.extend(fault.until.map(|end| (end, format!("-- healed: {}", fault.name))));
    }
    // The occupant sessions that did not get a message of a room, or got it more than once.
    for (number, occupant_session) in history
        .occupant_sessions
        .iter()
        .enumerate()
        .filter(|(_, occupant_session)| message.to == MessageDestination::Room(occupant_session.room))
    {
        if message.arrivals.iter().filter(|arrival| arrival.occupant_session == Some(number)).count() != 1 {
            let ending = if occupant_session.removal.is_some() { "is thrown out" } else { "leaves" };
            for (at, verb) in [(Some(occupant_session.entered), "enters"), (occupant_session.ended, ending)] {
                let at = at.filter(|at| (from..=until).contains(at));
                events.extend(at.map(|at| {
                    (at, format!("-- {} {verb}", history.topology.device_jid(occupant_session.device)))
                }));
            }
        }
    }
    let recipient = match message.to {
        MessageDestination::Chat(to) => Some(to.account),
        MessageDestination::Occupant { device, .. } => Some(history.topology.account_of(device)),
        MessageDestination::Room(_) | MessageDestination::Node(_) => None,
    };
    for (number, stream) in history.streams.iter().enumerate() {
        if number == message.stream || recipient == Some(history.account_of(number)) {
            let jid = history.topology.device_jid(stream.device);
            for (at, verb) in [(Some(stream.began), "begins"), (stream.ended, "ends")] {
                let at = at.filter(|at| (from..=until).contains(at));
                events.extend(at.map(|at| (at, format!("-- stream {number} of {jid} {verb}"))));
            }
        }
    }
    events
}
