//! The life of one message, as lines for a person who looks for the cause of a violation.

use super::archives;
use crate::chaos::history::{Address, Arrival, History, Message, Millis};

/// Faults, and changes of the streams concerned, are shown if they are this near to the events of the message.
const NEAR: Millis = 8_000;

pub(super) fn of(history: &History, number: usize) -> Vec<String> {
    let Some(message) = history.messages.get(number) else { return Vec::new() };
    let client = |stream| format!("{} (stream {stream})", history.cast.device_jid(history.device_of(stream)));
    let sent = format!("{} sends message {number} {}", client(message.stream), address(history, message.to));
    let mut events = vec![(message.sent, sent)];
    events.extend(message.repeated.iter().map(|at| (*at, "the client sends it again".to_owned())));
    events.extend(message.acknowledged.map(|at| (at, "the server acknowledges it".to_owned())));
    for error in &message.errors {
        let who = error.stream.map_or_else(|| "in a page of its archive, the sender".to_owned(), client);
        events.push((error.at, format!("{who} gets the error {}", error.condition)));
    }
    for arrival in &message.arrivals {
        events.push((arrival.at, format!("{} gets {}", client(arrival.stream), form(arrival))));
    }
    for (at, stream) in &message.pages {
        events.push((*at, format!("{} gets it in a page of its archive", client(*stream))));
    }
    let last = events.iter().map(|(at, _)| *at).max().unwrap_or(message.sent);
    events.extend(surroundings(history, message, message.sent.saturating_sub(NEAR), last + NEAR));
    for archive in &history.archives {
        for (_, id) in archive.entries.iter().filter(|(entry, _)| *entry == number) {
            let name = archives::name(history, archive.owner);
            events.push((archive.read, format!("the archive of {name} has it, with the id {id}")));
        }
    }
    events.sort_by_key(|(at, _)| *at);
    events.into_iter().map(|(at, what)| format!("{:8.3} s  {what}", history.shown(at))).collect()
}

fn address(history: &History, to: Address) -> String {
    let cast = &history.cast;
    match to {
        Address::Chat(to) => format!("to {}", cast.recipient_jid(to)),
        Address::Room(room) => format!("to the room {}", cast.room_jid(room)),
        Address::Occupant { room, device } => format!("to {}/{}", cast.room_jid(room), cast.nickname(device)),
        Address::Node(node) => format!("to the node {}", cast.node_name(node)),
    }
}

fn form(arrival: &Arrival) -> String {
    let what = if arrival.is_carbon { "a carbon" } else { "it" };
    let delayed = if arrival.is_delayed { ", delayed" } else { "" };
    let id = arrival.archive_id.as_ref().map(|id| format!(", with the id {id}")).unwrap_or_default();
    format!("{what}{delayed}{id}")
}

/// The faults of this time, and the streams and stays concerned that began or ended in it.
fn surroundings(history: &History, message: &Message, from: Millis, until: Millis) -> Vec<(Millis, String)> {
    let mut events = Vec::new();
    for fault in
        history.faults.iter().filter(|fault| fault.from <= until && fault.until.is_none_or(|end| end >= from))
    {
        events.push((fault.from, format!("-- fault: {}", fault.name)));
        events.extend(fault.until.map(|end| (end, format!("-- healed: {}", fault.name))));
    }
    // The stays of those who did not get a message of a room, or got it more than once.
    for (number, stay) in
        history.stays.iter().enumerate().filter(|(_, stay)| message.to == Address::Room(stay.room))
    {
        if message.arrivals.iter().filter(|arrival| arrival.stay == Some(number)).count() != 1 {
            let ending = if stay.removal.is_some() { "is thrown out" } else { "leaves" };
            for (at, verb) in [(Some(stay.entered), "enters"), (stay.ended, ending)] {
                let at = at.filter(|at| (from..=until).contains(at));
                events
                    .extend(at.map(|at| (at, format!("-- {} {verb}", history.cast.device_jid(stay.device)))));
            }
        }
    }
    let recipient = match message.to {
        Address::Chat(to) => Some(to.account),
        Address::Occupant { device, .. } => Some(history.cast.account_of(device)),
        Address::Room(_) | Address::Node(_) => None,
    };
    for (number, stream) in history.streams.iter().enumerate() {
        if number == message.stream || recipient == Some(history.account_of(number)) {
            let jid = history.cast.device_jid(stream.device);
            for (at, verb) in [(Some(stream.began), "begins"), (stream.ended, "ends")] {
                let at = at.filter(|at| (from..=until).contains(at));
                events.extend(at.map(|at| (at, format!("-- stream {number} of {jid} {verb}"))));
            }
        }
    }
    events
}
