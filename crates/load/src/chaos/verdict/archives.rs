//! The rules for archives and nodes: they have each message once and in order, with the id that it had on arrival.

use std::collections::HashMap;

use super::messages::{conversation, may_repeat};
use super::{Check, Findings};
use crate::chaos::history::{Address, Archive, Arrival, History, ITEMS_READ, Message, Owner, Site};

pub(super) fn check(history: &History, findings: &mut Findings) {
    for archive in &history.archives {
        let ids = check_entries(history, archive, findings);
        let name = name(history, archive.owner);
        for (number, message) in history.messages.iter().enumerate() {
            let ids = ids.get(&number).map_or(&[][..], Vec::as_slice);
            if is_sent_by_owner(history, archive, message) {
                let what = || format!("it was acknowledged, and is not in the archive of its sender {name}");
                findings.expect(Check::Archive, !ids.is_empty(), Some(number), what);
            }
            if is_among_newest_items(archive, number, message) {
                let what = || format!("it was acknowledged, and is no item of the node {name}");
                findings.expect(Check::Archive, !ids.is_empty(), Some(number), what);
            }
            for arrival in arrivals_from(history, archive, message) {
                let live = arrival.archive_id.as_deref();
                findings.expect(
                    Check::Archive,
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
    history: &History,
    archive: &'a Archive,
    findings: &mut Findings,
) -> HashMap<usize, Vec<&'a str>> {
    let name = name(history, archive.owner);
    let site = match archive.owner {
        Owner::Account(account) => history.cast.account_site(account),
        Owner::Room(room) => history.cast.room_site(room),
        Owner::Node(_) => Site::Cluster,
    };
    let (mut ids, mut latest) = (HashMap::<usize, Vec<&str>>::new(), HashMap::new());
    for (number, id) in &archive.entries {
        let Some(message) = history.messages.get(*number) else { continue };
        let known = ids.entry(*number).or_default();
        let is_permitted = || may_repeat(history, message, site, archive.read);
        findings.expect_once(!known.is_empty(), is_permitted, *number, || {
            format!("the archive of {name} has it twice")
        });
        if known.is_empty() {
            let other = latest.insert(conversation(message), *number).unwrap_or(0);
            let what = || {
                format!(
                    "the archive of {name} has it behind message {other}, which the same client sent later"
                )
            };
            findings.expect(Check::OutOfOrder, other <= *number, Some(*number), what);
        }
        known.push(id);
    }
    ids
}

fn is_sent_by_owner(history: &History, archive: &Archive, message: &Message) -> bool {
    matches!(message.to, Address::Chat(_))
        && archive.owner == Owner::Account(history.account_of(message.stream))
        && message.errors.is_empty()
        && message.acknowledged.is_some_and(|at| at < archive.read)
}

fn is_among_newest_items(archive: &Archive, number: usize, message: &Message) -> bool {
    let is_newer = archive.entries.first().is_some_and(|(oldest, _)| *oldest < number);
    matches!((archive.owner, message.to), (Owner::Node(owner), Address::Node(node)) if owner == node)
        && message.acknowledged.is_some_and(|at| at < archive.read)
        && (archive.entries.len() < ITEMS_READ || is_newer)
}

/// The arrivals of the message that must have been in this archive when it was read.
fn arrivals_from<'a>(
    history: &'a History,
    archive: &'a Archive,
    message: &'a Message,
) -> impl Iterator<Item = &'a Arrival> {
    message.arrivals.iter().filter(move |arrival| {
        arrival.at < archive.read
            && match (archive.owner, message.to) {
                (Owner::Account(account), Address::Chat(_)) => history.account_of(arrival.stream) == account,
                (Owner::Room(owner), Address::Room(room)) => owner == room,
                _ => false,
            }
    })
}

pub(super) fn name(history: &History, owner: Owner) -> &str {
    match owner {
        Owner::Account(account) => history.cast.account_jid(account),
        Owner::Room(room) => history.cast.room_jid(room),
        Owner::Node(node) => history.cast.node_name(node),
    }
}
