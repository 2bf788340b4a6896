//! The rules for single messages: each arrives where it is due, once and in order, or its sender gets one error.

use std::collections::{HashMap, HashSet};

use super::{CheckFindings, InvariantCheck};
use crate::chaos::history::{
    ArchiveOwner, HostingSite, MessageArrival, MessageDestination, Millis, RecipientAddress, RunHistory,
    TrackedMessage,
};

/// An acknowledged message without an error must reach its recipient. A message without an acknowledgement may be
/// lost, but if somebody got it, it counts as accepted.
pub(super) fn check_due(history: &RunHistory, findings: &mut CheckFindings) {
    let topology = &history.topology;
    let of_rooms = history.archives.iter().filter(|archive| matches!(archive.owner, ArchiveOwner::Room(_)));
    let in_rooms: HashSet<usize> =
        of_rooms.flat_map(|archive| &archive.entries).map(|(number, _)| *number).collect();
    for (number, message) in history.messages.iter().enumerate() {
        let is_delivered = is_delivered(history, message);
        if !message.errors.is_empty() || (message.acknowledged.is_none() && !is_delivered) {
            continue;
        }
        let archive = match message.to {
            MessageDestination::Chat(to) => ArchiveOwner::Account(to.account),
            MessageDestination::Occupant { device, .. } => ArchiveOwner::Account(topology.account_of(device)),
            MessageDestination::Room(room) => ArchiveOwner::Room(room),
            MessageDestination::Node(node) => {
                for subscriber in topology.subscribers(node) {
                    let what =
                        || format!("the subscriber {} was not notified", topology.recipient_jid(*subscriber));
                    findings.expect(
                        InvariantCheck::Lost,
                        has_reached(history, message, *subscriber),
                        Some(number),
                        what,
                    );
                }
                continue;
            }
        };
        let what = || "it was acknowledged, but neither delivered nor refused".to_owned();
        findings.expect_delivery(is_delivered || in_rooms.contains(&number), number, archive, what);
    }
    check_carbons(history, findings);
}

/// Each device of both accounts gets a chat that was sent while its stream was ready. A stream that ended may lack
/// the last messages of a conversation, but none before one that it got.
fn check_carbons(history: &RunHistory, findings: &mut CheckFindings) {
    let mut streams_of = HashMap::<usize, Vec<_>>::new();
    for (number, stream) in history.streams.iter().enumerate() {
        streams_of.entry(history.account_of(number)).or_default().push((number, stream));
    }
    let mut has_later = HashSet::new();
    for (number, message) in history.messages.iter().enumerate().rev() {
        let MessageDestination::Chat(to) = message.to else { continue };
        if !message.errors.is_empty() || !is_delivered(history, message) {
            continue;
        }
        let sender = history.device_of(message.stream);
        let accounts = [to.account, history.topology.account_of(sender)];
        for (index, stream) in accounts.iter().filter_map(|account| streams_of.get(account)).flatten() {
            if stream.device == sender || stream.ready.is_none_or(|ready| ready >= message.sent) {
                continue;
            }
            let conversation = (*index, message.stream, to.account);
            let has_arrived = message.arrivals.iter().any(|arrival| arrival.stream == *index);
            if has_arrived {
                has_later.insert(conversation);
            }
            let has_arrived = has_arrived || message.pages.iter().any(|(_, stream)| stream == index);
            if history.has_lasted(stream.ended) || has_later.contains(&conversation) {
                let jid = history.topology.device_jid(stream.device);
                let archive = ArchiveOwner::Account(history.account_of(*index));
                findings.expect_delivery(has_arrived, number, archive, || {
                    format!("{jid} was online, and did not get it")
                });
            }
        }
    }
}

/// Milliseconds for which the server waits for a new client's presence (`docs/protocol.md`).
const FIRST_PRESENCE_WAIT: u64 = 3_000;

/// Checks each arrival and each error.
pub(super) fn check_arrivals(history: &RunHistory, findings: &mut CheckFindings) {
    let mut latest = HashMap::new();
    let mut latest_of_device = HashMap::new();
    for (number, message) in history.messages.iter().enumerate() {
        check_errors(history, number, message, findings);
        for (index, arrival) in message.arrivals.iter().enumerate() {
            let device = history.device_of(arrival.stream);
            let jid = history.topology.device_jid(device);
            let what = || format!("{jid} got it, and it was not for this client");
            findings.expect(
                InvariantCheck::Misdelivered,
                is_for(history, message, device),
                Some(number),
                what,
            );

            let earlier = message.arrivals.get(..index).unwrap_or_default();
            let is_duplicated = earlier.iter().any(|earlier| is_duplicate(history, earlier, arrival));
            let site = history.topology.account_site(history.topology.account_of(device));
            let is_permitted = || may_duplicate(history, message, site, arrival.at);
            findings.expect_once(is_duplicated, is_permitted, number, || format!("{jid} got it twice"));

            // No archive has notifications, so they keep their order across the streams of a device.
            let (latest, reader, is_order_checked) =
                if let (MessageDestination::Node(_), HostingSite::Cluster) = (message.to, site) {
                    let is_first = earlier.iter().all(|earlier| history.device_of(earlier.stream) != device);
                    (&mut latest_of_device, device, is_first)
                } else {
                    let is_first = earlier.iter().all(|earlier| earlier.stream != arrival.stream);
                    (
                        &mut latest,
                        arrival.stream,
                        is_first && has_position(history, message, arrival, earlier),
                    )
                };
            if is_order_checked && !is_in_room_twice(message) && !is_second_copy(history, message, site) {
                let before = latest.insert((reader, conversation(message)), (arrival.order, number));
                let (order, other) = before.unwrap_or_default();
                let what =
                    || format!("{jid} got it before message {other}, which the same client sent earlier");
                findings.expect_order(order <= arrival.order, number, other, what);
            }
        }
    }
}

/// Returns whether a message has a fixed position on the stream of this arrival. One that was sent before the stream
/// was ready has one if it is a stored chat of the cluster, except in these cases:
///
/// - The account's clients got it before. A repeat may follow newer messages.
/// - It is for another device. It is passed on only when that one turns out to be gone.
/// - The login was slow. The server may have stopped waiting for the presence, and sent the messages to the full address.
fn has_position(
    history: &RunHistory,
    message: &TrackedMessage,
    arrival: &MessageArrival,
    earlier: &[MessageArrival],
) -> bool {
    let Some(stream) = history.streams.get(arrival.stream) else { return false };
    let Some(ready) = stream.ready else { return false };
    if ready < message.sent {
        return true;
    }
    let account = history.account_of(arrival.stream);
    matches!(message.to, MessageDestination::Chat(to) if to.device.is_none_or(|device| device == stream.device))
        && history.topology.account_site(account) == HostingSite::Cluster
        && earlier.iter().all(|earlier| history.account_of(earlier.stream) != account)
        && ready < stream.login_began + FIRST_PRESENCE_WAIT
}

/// Returns whether the message was refused, and may have been accepted when a server retransmitted it. That copy
/// follows the messages that were accepted in between.
pub(super) fn is_second_copy(history: &RunHistory, message: &TrackedMessage, end: HostingSite) -> bool {
    let Some(error) = message.errors.last() else { return false };
    // Either copy may be the refused one. A carbon at the sender's own server says nothing about that.
    let delivery = message.arrivals.iter().find(|arrival| !arrival.is_carbon);
    let until = delivery.map_or(error.at, |arrival| arrival.at.max(error.at));
    !matches!(message.to, MessageDestination::Chat(_)) && may_duplicate(history, message, end, until)
}

/// Returns whether a room's message arrived with two archive ids. It then has no single position, and an occupant may
/// have been there only for the duplicate.
fn is_in_room_twice(message: &TrackedMessage) -> bool {
    let mut ids = message.arrivals.iter().filter_map(|arrival| arrival.archive_id.as_ref());
    matches!(message.to, MessageDestination::Room(_))
        && ids.next().is_some_and(|first| ids.any(|id| id != first))
}

fn check_errors(history: &RunHistory, number: usize, message: &TrackedMessage, findings: &mut CheckFindings) {
    let Some(last) = message.errors.last() else { return };
    let recipient = match message.to {
        MessageDestination::Chat(to) => history.topology.account_site(to.account),
        MessageDestination::Room(room) => history.topology.room_site(room),
        MessageDestination::Occupant { device, .. } => {
            history.topology.account_site(history.topology.account_of(device))
        }
        MessageDestination::Node(_) => HostingSite::Cluster,
    };
    // A message that may be duplicated in transit has an outcome for each copy.
    let may_be_duplicated = may_duplicate(history, message, recipient, last.at);
    let holds = !is_delivered(history, message) || is_second_copy(history, message, recipient);
    let what = || format!("it was delivered, and its sender got the error {}", last.condition);
    findings.expect(InvariantCheck::DeliveredAndRefused, holds, Some(number), what);
    let what = || format!("its sender got the error {}, and nothing had failed", last.condition);
    let has_cause =
        has_cause(history, message, last.at) || super::scripts::is_rejected(history, number, message);
    findings.expect(InvariantCheck::Refused, has_cause, Some(number), what);
    let on = |stream| message.errors.iter().filter(|error| error.stream == Some(stream)).count();
    let is_duplicated = message
        .errors
        .iter()
        .filter_map(|error| error.stream)
        .any(|stream| on(stream) > 1 + message.resent.len());
    findings.expect_once(
        is_duplicated,
        || may_be_duplicated,
        number,
        || "its sender got two errors".to_owned(),
    );
}

/// Returns whether the message can have been refused by the time `until`: a server had a fault, or the sender or the
/// recipient has left the room.
fn has_cause(history: &RunHistory, message: &TrackedMessage, until: Millis) -> bool {
    let has_left = |room, device| {
        let mut occupant_sessions = history
            .occupant_sessions
            .iter()
            .filter(|occupant_session| occupant_session.room == room && occupant_session.device == device);
        occupant_sessions.any(|occupant_session| {
            occupant_session.ended.is_some_and(|ended| (message.sent..=until).contains(&ended))
        })
    };
    let sender = history.device_of(message.stream);
    !history.is_fault_free(message.sent, until)
        || match message.to {
            MessageDestination::Room(room) => has_left(room, sender),
            MessageDestination::Occupant { room, device } => has_left(room, sender) || has_left(room, device),
            MessageDestination::Chat(_) | MessageDestination::Node(_) => false,
        }
}

/// Returns the key of the message's conversation. Messages with the same key keep their order.
pub(super) fn conversation(message: &TrackedMessage) -> (usize, MessageDestination) {
    match message.to {
        MessageDestination::Chat(to) => {
            (message.stream, MessageDestination::Chat(RecipientAddress { device: None, ..to }))
        }
        to => (message.stream, to),
    }
}

/// Returns whether the later arrival is a duplicate of the earlier one. A new stream may receive again what the client
/// has not acknowledged on the old one. But the message must have the same archive id, by which a client recognises it.
/// A fault can also make a server forget the last acknowledgements.
fn is_duplicate(history: &RunHistory, earlier: &MessageArrival, later: &MessageArrival) -> bool {
    let has_other_id =
        earlier.archive_id.as_ref().zip(later.archive_id.as_ref()).is_some_and(|(a, b)| a != b);
    let was_acknowledged = history.device_of(earlier.stream) == history.device_of(later.stream)
        && !earlier.is_carbon
        && history.streams.get(earlier.stream).is_some_and(|stream| earlier.order < stream.acknowledged);
    earlier.stream == later.stream
        || (was_acknowledged && history.is_fault_free(earlier.at, later.at))
        || (has_other_id && history.account_of(earlier.stream) == history.account_of(later.stream))
}

/// Returns whether the promise permits that the message reaches `end` twice by the time `until`. The cluster may
/// retransmit to a component. Servers retransmit a message only on a new connection, or after a takeover.
pub(super) fn may_duplicate(
    history: &RunHistory,
    message: &TrackedMessage,
    end: HostingSite,
    until: Millis,
) -> bool {
    let start = history.topology.account_site(history.account_of(message.stream));
    let middle = match message.to {
        MessageDestination::Room(room) | MessageDestination::Occupant { room, .. } => {
            history.topology.room_site(room)
        }
        MessageDestination::Chat(_) | MessageDestination::Node(_) => start,
    };
    let has_reconnected = || {
        history
            .reconnections
            .as_ref()
            .is_none_or(|times| times.iter().any(|at| (message.sent..=until).contains(at)))
    };
    [(start, middle), (middle, end)].into_iter().any(|hop| match hop {
        (HostingSite::Cluster, HostingSite::Component) => true,
        (HostingSite::Cluster, HostingSite::OtherServer) => {
            has_reconnected() || !history.is_fault_free(message.sent, until)
        }
        (HostingSite::OtherServer, HostingSite::Cluster) => has_reconnected(),
        _ => false,
    })
}

fn has_reached(history: &RunHistory, message: &TrackedMessage, recipient: RecipientAddress) -> bool {
    let paged = message.pages.iter().map(|(_, stream)| *stream);
    let mut streams = message.arrivals.iter().map(|arrival| arrival.stream).chain(paged);
    streams.any(|stream| history.topology.is_addressed(history.device_of(stream), recipient))
}

/// Returns whether a recipient got the message. A chat for an offline device may go to another one of its account.
pub(super) fn is_delivered(history: &RunHistory, message: &TrackedMessage) -> bool {
    let account = match message.to {
        MessageDestination::Chat(to) => to.account,
        MessageDestination::Occupant { device, .. } => history.topology.account_of(device),
        MessageDestination::Room(_) | MessageDestination::Node(_) => {
            return !message.arrivals.is_empty();
        }
    };
    has_reached(history, message, RecipientAddress { account, device: None })
}

fn is_for(history: &RunHistory, message: &TrackedMessage, device: usize) -> bool {
    let topology = &history.topology;
    let is_party =
        |account| [account, history.account_of(message.stream)].contains(&topology.account_of(device));
    match message.to {
        MessageDestination::Chat(to) => is_party(to.account),
        MessageDestination::Occupant { device, .. } => is_party(topology.account_of(device)),
        MessageDestination::Room(room) => {
            topology.room_subscribers(room).contains(&topology.account_of(device))
                || history.occupant_sessions.iter().any(|occupant_session| {
                    occupant_session.device == device && occupant_session.room == room
                })
        }
        MessageDestination::Node(node) => {
            topology.subscribers(node).iter().any(|subscriber| topology.is_addressed(device, *subscriber))
        }
    }
}
