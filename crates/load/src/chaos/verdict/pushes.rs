//! The rule for push: a chat, or a message of a subscribed room, wakes a sleeping phone.

use super::{CheckFindings, InvariantCheck};
use crate::chaos::history::{MessageDestination, Millis, RunHistory};

/// A phone that still seems connected has ten seconds to acknowledge, at most twice.
const WAKE_TIMEOUT: Millis = 21_000;

/// A fault of a server permits a lost push, because it may also hit the component that is the push service.
pub(super) fn check(history: &RunHistory, findings: &mut CheckFindings) {
    for sleep in &history.sleeps {
        let account = history.topology.account_of(sleep.device);
        let first = history.messages.partition_point(|message| message.sent <= sleep.from);
        let later = history.messages.iter().enumerate().skip(first);
        let missed = later.take_while(|(_, message)| message.sent < sleep.until).find(|(_, message)| {
            let is_for_account = match message.to {
                MessageDestination::Chat(to) => to.account == account,
                MessageDestination::Room(room) => history.topology.room_subscribers(room).contains(&account),
                MessageDestination::Occupant { .. } | MessageDestination::Node(_) => false,
            };
            is_for_account
                && history.account_of(message.stream) != account
                && message.errors.is_empty()
                && message.acknowledged.is_some_and(|at| at + WAKE_TIMEOUT <= sleep.until)
        });
        let holds = sleep.is_woken || missed.is_none() || !history.is_fault_free(sleep.from, sleep.until);
        findings.expect(InvariantCheck::Pushes, holds, missed.map(|(number, _)| number), || {
            let from = history.display_seconds(sleep.from);
            let until = history.display_seconds(sleep.until);
            format!(
                "{} slept from {from:.3} s to {until:.3} s, and got no push",
                history.topology.device_jid(sleep.device)
            )
        });
    }
}
