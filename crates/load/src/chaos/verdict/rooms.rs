//! The rules for rooms: an occupant stays until it leaves, gets all messages of that time in the room's order, and
//! sees the other occupants.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::{CheckFindings, InvariantCheck};
use crate::chaos::history::{
    ArchiveOwner, HostingSite, MessageArrival, MessageDestination, RunHistory, TrackedMessage,
};

/// An occupant gets each message that was sent after it had joined, and that the room passed on to anybody. An occupant
/// session that ended may lack the last messages, but none that the room's archive has before one that arrived.
pub(super) fn check_due(history: &RunHistory, findings: &mut CheckFindings) {
    for room in 0..history.topology.rooms.len() {
        let occupant_sessions: Vec<_> = history
            .occupant_sessions
            .iter()
            .enumerate()
            .filter(|(_, occupant_session)| occupant_session.room == room)
            .collect();
        let archived = in_order(history, room);
        let positions: HashMap<usize, usize> =
            archived.iter().enumerate().map(|(position, (number, _))| (*number, position)).collect();
        let mut reached = HashMap::new();
        for (position, (_, message)) in archived.iter().enumerate() {
            reached.extend(
                message.arrivals.iter().filter_map(|arrival| Some((arrival.occupant_session?, position))),
            );
        }
        for (number, message) in history.messages.iter().enumerate() {
            let position = positions.get(&number);
            if message.to != MessageDestination::Room(room)
                || (message.arrivals.is_empty() && position.is_none())
            {
                continue;
            }
            for (index, occupant_session) in occupant_sessions
                .iter()
                .take_while(|(_, occupant_session)| occupant_session.entered < message.sent)
            {
                let has_later = || {
                    position.zip(reached.get(index)).is_some_and(|(position, reached)| position <= reached)
                };
                // Nobody waits for an unacknowledged message, so it can arrive after the last occupant sessions.
                let first = message.arrivals.iter().map(|arrival| arrival.at).min();
                let is_late = message.acknowledged.is_none()
                    && first.zip(occupant_session.ended).is_some_and(|(first, ended)| first > ended);
                if (history.has_lasted(occupant_session.ended) && !is_late) || has_later() {
                    let has_arrived = message
                        .arrivals
                        .iter()
                        .any(|arrival| history.device_of(arrival.stream) == occupant_session.device);
                    let jid = history.topology.device_jid(occupant_session.device);
                    let what = || {
                        format!(
                            "{jid} was in the room since {:.3} s, and did not get it",
                            history.display_seconds(occupant_session.entered)
                        )
                    };
                    findings.expect_delivery(has_arrived, number, ArchiveOwner::Room(room), what);
                }
            }
        }
    }
}

/// All occupants get the messages in the order of the room's archive.
pub(super) fn check_order(history: &RunHistory, findings: &mut CheckFindings) {
    for room in 0..history.topology.rooms.len() {
        let mut latest = HashMap::new();
        for (number, message) in in_order(history, room) {
            // A duplicate says nothing about the order, even if it arrives in a later occupant session.
            let mut devices = HashSet::new();
            for arrival @ MessageArrival { occupant_session, order, stream, .. } in &message.arrivals {
                let is_new_device = devices.insert(history.device_of(*stream));
                if !is_new_device || is_retransmission_for_earlier_stream(history, message, arrival) {
                    continue;
                }
                let Some(occupant_session) = *occupant_session else { continue };
                let (before, other) = latest.insert(occupant_session, (*order, number)).unwrap_or_default();
                let jid = history.topology.device_jid(history.device_of(*stream));
                let what = || format!("{jid} got it before message {other}, which the room has first");
                findings.expect_order(before <= *order, number, other, what);
            }
        }
    }
}

/// True for a late copy, to a client of another server, of a message from before its login. That server has dropped
/// the first copy, since the client was offline.
fn is_retransmission_for_earlier_stream(
    history: &RunHistory,
    message: &TrackedMessage,
    arrival: &MessageArrival,
) -> bool {
    arrival.is_delayed
        && history.topology.account_site(history.account_of(arrival.stream)) == HostingSite::OtherServer
        && history.streams.get(arrival.stream).is_some_and(|stream| message.sent < stream.began)
}

/// The messages of the room's archive, with their numbers. Duplicates are left out, as they have no single position.
pub(super) fn in_order(history: &RunHistory, room: usize) -> Vec<(usize, &TrackedMessage)> {
    let archives = history.archives.iter().filter(|archive| archive.owner == ArchiveOwner::Room(room));
    let numbers: Vec<usize> =
        archives.flat_map(|archive| &archive.entries).map(|(number, _)| *number).collect();
    let mut seen = HashSet::new();
    let twice: HashSet<usize> = numbers.iter().copied().filter(|number| !seen.insert(*number)).collect();
    let once = numbers.into_iter().filter(|number| !twice.contains(number));
    once.filter_map(|number| Some((number, history.messages.get(number)?))).collect()
}

/// In the end, each occupant sees exactly the occupants that are in the room.
pub(super) fn check_occupants(history: &RunHistory, findings: &mut CheckFindings) {
    let topology = &history.topology;
    for view in &history.occupant_lists {
        let occupant_sessions = history.occupant_sessions.iter().filter(|occupant_session| {
            occupant_session.room == view.room && occupant_session.ended.is_none()
        });
        let present: BTreeSet<&str> =
            occupant_sessions.map(|occupant_session| topology.nickname(occupant_session.device)).collect();
        let seen: BTreeSet<&str> = view.nicknames.iter().map(String::as_str).collect();
        let jid = topology.device_jid(view.device);
        let room = topology.room_jid(view.room);
        for nickname in seen.union(&present) {
            let is_present = present.contains(nickname);
            findings.expect(InvariantCheck::Ghosts, is_present && seen.contains(nickname), None, || {
                match is_present {
                    true => format!("{jid} does not see {nickname}, who is in {room}"),
                    false => format!("{jid} still sees {nickname}, who has left {room}"),
                }
            });
        }
    }
}

/// No room removes an occupant whose stream continues.
pub(super) fn check_removals(history: &RunHistory, findings: &mut CheckFindings) {
    for occupant_session in &history.occupant_sessions {
        findings.expect(InvariantCheck::ThrownOut, occupant_session.removal.is_none(), None, || {
            format!(
                "{} entered {} at {:.3} s, and was removed at {:.3} s with {}",
                history.topology.device_jid(occupant_session.device),
                history.topology.room_jid(occupant_session.room),
                history.display_seconds(occupant_session.entered),
                history.display_seconds(occupant_session.ended.unwrap_or(occupant_session.entered)),
                occupant_session.removal.as_deref().unwrap_or_default(),
            )
        });
    }
}
