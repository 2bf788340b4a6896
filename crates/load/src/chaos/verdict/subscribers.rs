//! The rules for subscribers of rooms: each gets all messages in the room's order, and has the right unread counts.

use std::collections::{BTreeMap, HashMap};

use super::rooms::in_order;
use super::{CheckFindings, InvariantCheck};
use crate::chaos::history::{ArchiveOwner, MessageDestination, RunHistory};

/// The highest count that the server shows.
const UNREAD_MAX: u64 = 999;

/// Some device of each subscriber gets each message that the room has passed on to anybody.
pub(super) fn check_due(history: &RunHistory, findings: &mut CheckFindings) {
    for (number, message) in
        history.messages.iter().enumerate().filter(|(_, message)| !message.arrivals.is_empty())
    {
        let MessageDestination::Room(room) = message.to else { continue };
        for account in history.topology.room_subscribers(room) {
            let has_arrived =
                message.arrivals.iter().any(|arrival| history.account_of(arrival.stream) == *account);
            let what = || format!("the subscriber {} did not get it", history.topology.account_jid(*account));
            findings.expect_delivery(has_arrived, number, ArchiveOwner::Room(room), what);
        }
    }
}

/// A stream gets the messages in the room's order. It may begin anywhere, but leaves none out.
pub(super) fn check_order(history: &RunHistory, findings: &mut CheckFindings) {
    for room in
        (0..history.topology.rooms.len()).filter(|room| !history.topology.room_subscribers(*room).is_empty())
    {
        let mut latest = HashMap::new();
        let archived = in_order(history, room);
        for (index, (number, message)) in archived.into_iter().enumerate() {
            for arrival in &message.arrivals {
                let Some((order, before)) = latest.insert(arrival.stream, (arrival.order, index)) else {
                    continue;
                };
                let jid = history.topology.device_jid(history.device_of(arrival.stream));
                let what = || format!("{jid} got it before a message that the room has first");
                findings.expect(InvariantCheck::OutOfOrder, order <= arrival.order, Some(number), what);
                let what = || format!("{jid} got it, and not the message before it");
                findings.expect(InvariantCheck::Lost, index <= before + 1, Some(number), what);
            }
        }
    }
}

/// The unread messages of a chat are those in its archive after the account's own last one.
pub(super) fn check_unread(history: &RunHistory, findings: &mut CheckFindings) {
    let topology = &history.topology;
    for (account, listed) in &history.unread {
        let is_read_by = |owner| match owner {
            ArchiveOwner::Room(room) => topology.room_subscribers(room).contains(account),
            other => other == ArchiveOwner::Account(*account),
        };
        // A chat has no count to compare if a message arrived while the lists were read.
        let mut expected = BTreeMap::<&str, Option<u64>>::new();
        let entries = history
            .archives
            .iter()
            .filter(|archive| is_read_by(archive.owner))
            .flat_map(|archive| &archive.entries);
        for message in entries.filter_map(|(number, _)| history.messages.get(*number)) {
            let sender = history.account_of(message.stream);
            let chat = match message.to {
                MessageDestination::Room(room) => topology.room_jid(room),
                MessageDestination::Chat(to) => {
                    topology.account_jid(if sender == *account { to.account } else { sender })
                }
                MessageDestination::Occupant { .. } | MessageDestination::Node(_) => continue,
            };
            let is_late = message.arrivals.iter().any(|arrival| Some(arrival.at) > history.drained);
            let count = expected.entry(chat).or_insert(Some(0));
            *count = if is_late {
                None
            } else {
                count.map(|count| if sender == *account { 0 } else { UNREAD_MAX.min(count + 1) })
            };
        }
        for (chat, count) in expected.into_iter().filter_map(|(chat, count)| Some((chat, count?))) {
            let jid = topology.account_jid(*account);
            let shown = listed.get(chat).copied().unwrap_or(0);
            let what = || format!("{jid} has {count} unread messages of {chat}, and its list shows {shown}");
            findings.expect(InvariantCheck::Unread, shown == count, None, what);
        }
    }
}
