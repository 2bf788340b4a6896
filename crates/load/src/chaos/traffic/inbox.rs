//! Records the messages that arrive.

use super::{Traffic, stanzas};
use crate::chaos::history::{Address, Archive, Arrival, Millis, Owner, Refusal};
use crate::element;

/// Records a message stanza that arrived on this stream. `stay_in` gives the client's present stay in a room.
pub(super) fn record(traffic: &Traffic, stream: usize, text: &str, stay_in: impl Fn(usize) -> Option<usize>) {
    let (at, mut history) = (traffic.now(), traffic.history.borrow_mut());
    let copied = element::descendant(text, "message");
    let stanza = copied.unwrap_or(text);
    if element::attribute(stanza, "type") == Some("error") {
        let number = element::attribute(stanza, "id").and_then(|id| stanzas::labelled(traffic, id));
        if let Some(message) = number.and_then(|number| history.messages.get_mut(number)) {
            message.errors.push(Refusal {
                at,
                stream: Some(stream),
                condition: condition(stanza).to_owned(),
            });
        }
        return;
    }
    let Some(number) = number(traffic, stanza) else { return };
    let Some(to) = history.messages.get(number).map(|message| message.to) else { return };
    let (device, account) = (history.device_of(stream), history.account_of(stream));
    let (stay, archive, reader) = match to {
        Address::Room(room) => (stay_in(room), traffic.cast.room_jid(room), device),
        _ => (None, traffic.cast.account_jid(account), account),
    };
    let arrival = Arrival {
        at,
        order: 0,
        stream,
        stay,
        is_carbon: copied.is_some() && !matches!(to, Address::Room(_)),
        count: element::attribute_of(stanza, "counted", "n").and_then(|count| count.parse().ok()),
        is_delayed: element::descendant(text, "delay").is_some(),
        archive_id: archive_id(stanza, archive).map(str::to_owned),
    };
    if !arrival.is_carbon {
        traffic.pacing.borrow_mut().note_read(to, reader, number);
    }
    history.arrive(number, arrival);
}

/// Records the `<result/>` of a query for the latest messages of the own archive.
pub(super) fn record_page(traffic: &Traffic, stream: usize, result: &str) {
    let is_error = element::attribute_of(result, "message", "type") == Some("error");
    let mut history = traffic.history.borrow_mut();
    let number = match is_error {
        true => element::attribute_of(result, "message", "id").and_then(|id| stanzas::labelled(traffic, id)),
        false => number(traffic, result),
    };
    let Some(message) = number.and_then(|number| history.messages.get_mut(number)) else { return };
    if is_error {
        message.errors.push(Refusal {
            at: traffic.now(),
            stream: None,
            condition: condition(result).to_owned(),
        });
    } else {
        message.pages.push((traffic.now(), stream));
    }
}

/// Records an entry of the account's list of chats.
pub(super) fn record_unread(traffic: &Traffic, account: usize, message: &str) {
    let [jid, unread] = ["jid", "unread"].map(|name| element::attribute_of(message, "entry", name));
    let entry = jid.map(str::to_owned).zip(unread.and_then(|count| count.parse().ok()));
    traffic.history.borrow_mut().unread.entry(account).or_default().extend(entry);
}

/// Records the items in the answer of a node.
pub(super) fn record_items(traffic: &Traffic, node: usize, read: Millis, answer: &str) {
    let items =
        std::iter::successors(element::descendant(answer, "item"), |rest| element::descendant(rest, "item"));
    let entries =
        items.filter_map(|item| number(traffic, item).zip(element::attribute(item, "id").map(str::to_owned)));
    let archive = Archive { owner: Owner::Node(node), read, entries: entries.collect() };
    traffic.history.borrow_mut().archives.push(archive);
}

/// The number of the message in this stanza, if it is one of this run.
pub(super) fn number(traffic: &Traffic, stanza: &str) -> Option<usize> {
    stanzas::labelled(traffic, element::text(stanza, "body")?)
}

/// The condition of a stanza of type error.
pub(super) fn condition(stanza: &str) -> &str {
    let content = element::descendant(stanza, "error").and_then(|error| error.split_once('>'));
    content.map_or("", |(_, content)| element::name(content.trim_start()))
}

/// The id that this archive gave to the message (XEP-0359).
fn archive_id<'a>(stanza: &'a str, archive: &str) -> Option<&'a str> {
    let mut ids = std::iter::successors(element::descendant(stanza, "stanza-id"), |rest| {
        element::descendant(rest, "stanza-id")
    });
    element::attribute(ids.find(|id| element::attribute(id, "by") == Some(archive))?, "id")
}
