//! The rules for the webhook: each accepted message has its events, with one id each, signed, and in order.

use std::collections::{HashMap, HashSet};

use super::messages::{conversation, is_delivered, may_duplicate};
use super::{CheckFindings, InvariantCheck};
use crate::chaos::history::{HostingSite, MessageDestination, RunHistory, TrackedMessage, WebhookRecord};

/// The kinds of the events that an accepted message must have, each with its account if it has one.
fn due(history: &RunHistory, message: &TrackedMessage) -> Vec<(&'static str, Option<usize>)> {
    let topology = &history.topology;
    let sender = history.account_of(message.stream);
    let recipient = match message.to {
        MessageDestination::Chat(to) => to.account,
        MessageDestination::Occupant { device, .. } => topology.account_of(device),
        MessageDestination::Room(room) if topology.room_site(room) == HostingSite::Cluster => {
            return vec![("room.message", None)];
        }
        MessageDestination::Room(_) => return Vec::new(),
        MessageDestination::Node(_) => return vec![("item.published", None)],
    };
    let sides = [("message.sent", sender), ("message.received", recipient)].into_iter();
    let sides = sides.take(if sender == recipient { 1 } else { 2 });
    let local = sides.filter(|(_, account)| topology.account_site(*account) == HostingSite::Cluster);
    local.map(|(kind, account)| (kind, Some(account))).collect()
}

/// The kind, message and account of an event. Events with the same id must have the same subject.
fn subject(webhook_record: &WebhookRecord) -> (&str, Option<usize>, Option<&str>) {
    (&webhook_record.kind, webhook_record.message, webhook_record.account.as_deref())
}

/// A message that was acknowledged or delivered, and not refused, must have its events.
pub(super) fn check_due(history: &RunHistory, findings: &mut CheckFindings) {
    let Some(events) = &history.events else { return };
    let arrived: HashSet<_> = events.iter().map(subject).collect();
    for (number, message) in history.messages.iter().enumerate() {
        if !message.errors.is_empty() || (message.acknowledged.is_none() && !is_delivered(history, message)) {
            continue;
        }
        for (kind, account) in due(history, message) {
            let account = account.map(|account| history.topology.account_jid(account));
            let has_arrived = arrived.contains(&(kind, Some(number), account));
            findings.expect(InvariantCheck::Events, has_arrived, Some(number), || {
                format!("its event {kind} did not arrive")
            });
        }
    }
}

/// Checks each event. It may arrive again, and behind later ones, if it has the same id.
pub(super) fn check_arrivals(history: &RunHistory, findings: &mut CheckFindings) {
    let Some(events) = &history.events else { return };
    findings
        .expect(InvariantCheck::Evidence, !events.is_empty(), None, || "the webhook got no event".to_owned());
    let mut subjects = HashMap::new();
    let mut ids = HashMap::new();
    let mut latest = HashMap::new();
    for webhook_record in events {
        let WebhookRecord { id, kind, message: number, .. } = webhook_record;
        let mut expect = |holds, what: &str| {
            findings
                .expect(InvariantCheck::Events, holds, *number, || format!("the event {kind} {id} {what}"));
        };
        expect(webhook_record.is_signed, "came with a wrong signature");
        expect(kind != "webhook.dropped", "counts events that were dropped");
        if let Some(before) = subjects.insert(id, subject(webhook_record)) {
            expect(before == subject(webhook_record), "has the id of another event");
            continue;
        }
        let Some(message) = number.and_then(|number| history.messages.get(number)) else { continue };
        // A refused message that its client resends is a new one, and another server's retransmission is stored again.
        let is_refused = !message.errors.is_empty();
        if ids.insert(subject(webhook_record), id).is_some() {
            let is_permitted = kind != "message.sent"
                && may_duplicate(history, message, HostingSite::Cluster, webhook_record.at);
            expect(is_refused || is_permitted, "came before with another id");
        } else if !is_refused && kind != "message.offline" {
            // `message.offline` has no such order. It is emitted when a device turns out to be offline.
            let before = latest.insert((kind, conversation(message)), *number);
            expect(before.flatten() <= *number, "came behind that of a later message of the same client");
        }
    }
}
