//! The rules for archives and nodes: they have each message once and in order, with the id that it had on arrival.

use std::collections::HashMap;

use super::messages::{conversation, is_second_copy, may_duplicate};
use super::{CheckFindings, InvariantCheck};
use crate::chaos::history::{
    ArchiveOwner, ArchiveSnapshot, HostingSite, ITEMS_READ, MessageArrival, MessageDestination, RunHistory,
    TrackedMessage,
};

pub(super) fn check(history: &RunHistory, findings: &mut CheckFindings) {
    for archive in &history.archives {
        let ids = check_entries(history, archive, findings);
        let name = name(history, archive.owner);
        for (number, message) in history.messages.iter().enumerate() {
            let ids = ids.get(&number).map_or(&[][..], Vec::as_slice);
            if is_sent_by_owner(history, archive, message) {
                let what = || format!("it was acknowledged, and is not in the archive of its sender {name}");
                findings.expect(InvariantCheck::Archive, !ids.is_empty(), Some(number), what);
            }
            if is_among_newest_items(archive, number, message) {
                let what = || format!("it was acknowledged, and is no item of the node {name}");
                findings.expect(InvariantCheck::Archive, !ids.is_empty(), Some(number), what);
            }
            for arrival in arrivals_from(history, archive, message) {
                let live = arrival.archive_id.as_deref();
                findings.expect(
                    InvariantCheck::Archive,
                    live.is_some_and(|live| ids.contains(&live)),
                    Some(number),
                    || {
                        format!(
                            "it arrived with the id {}, and the archive of {name} has it as {ids:?}",
                            live.unwrap_or("(none)")
                        )
                    },
                );
            }
        }
    }
}

/// Checks the archive by itself. Returns the ids of each message in it.
fn check_entries<'a>(
    history: &RunHistory,
    archive: &'a ArchiveSnapshot,
    findings: &mut CheckFindings,
) -> HashMap<usize, Vec<&'a str>> {
    let name = name(history, archive.owner);
    let site = match archive.owner {
        ArchiveOwner::Account(account) => history.topology.account_site(account),
        ArchiveOwner::Room(room) => history.topology.room_site(room),
        ArchiveOwner::Node(_) => HostingSite::Cluster,
    };
    let mut ids = HashMap::<usize, Vec<&str>>::new();
    let mut latest = HashMap::new();
    for (number, id) in &archive.entries {
        let Some(message) = history.messages.get(*number) else { continue };
        let known = ids.entry(*number).or_default();
        let is_permitted = || may_duplicate(history, message, site, archive.read);
        findings.expect_once(!known.is_empty(), is_permitted, *number, || {
            format!("the archive of {name} has it twice")
        });
        if known.is_empty() && !is_second_copy(history, message, site) {
            let other = latest.insert(conversation(message), *number).unwrap_or(0);
            let what = || {
                format!(
                    "the archive of {name} has it behind message {other}, which the same client sent later"
                )
            };
            findings.expect(InvariantCheck::OutOfOrder, other <= *number, Some(*number), what);
        }
        known.push(id);
    }
    ids
}

fn is_sent_by_owner(history: &RunHistory, archive: &ArchiveSnapshot, message: &TrackedMessage) -> bool {
    matches!(message.to, MessageDestination::Chat(_))
        && archive.owner == ArchiveOwner::Account(history.account_of(message.stream))
        && message.errors.is_empty()
        && message.acknowledged.is_some_and(|at| at < archive.read)
}

fn is_among_newest_items(archive: &ArchiveSnapshot, number: usize, message: &TrackedMessage) -> bool {
    let is_newer = archive.entries.first().is_some_and(|(oldest, _)| *oldest < number);
    matches!((archive.owner, message.to), (ArchiveOwner::Node(owner), MessageDestination::Node(node)) if owner == node)
        && message.acknowledged.is_some_and(|at| at < archive.read)
        && (archive.entries.len() < ITEMS_READ || is_newer)
}

/// The arrivals of the message that must have been in this archive when it was read.
fn arrivals_from<'a>(
    history: &'a RunHistory,
    archive: &'a ArchiveSnapshot,
    message: &'a TrackedMessage,
) -> impl Iterator<Item = &'a MessageArrival> {
    message.arrivals.iter().filter(move |arrival| {
        arrival.at < archive.read
            && match (archive.owner, message.to) {
                (ArchiveOwner::Account(account), MessageDestination::Chat(_)) => {
                    history.account_of(arrival.stream) == account
                }
                (ArchiveOwner::Room(owner), MessageDestination::Room(room)) => owner == room,
                _ => false,
            }
    })
}

pub(super) fn name(history: &RunHistory, owner: ArchiveOwner) -> &str {
    match owner {
        ArchiveOwner::Account(account) => history.topology.account_jid(account),
        ArchiveOwner::Room(room) => history.topology.room_jid(room),
        ArchiveOwner::Node(node) => history.topology.node_name(node),
    }
}
