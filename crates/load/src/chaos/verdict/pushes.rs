//! The rule for push: a chat, or a message of a subscribed room, wakes a sleeping phone.

use super::{Check, Findings};
use crate::chaos::history::{Address, History, Millis};

/// A phone that still seems connected has ten seconds to acknowledge, at most twice.
const WOKEN_WITHIN: Millis = 21_000;

/// A fault of a server permits a lost push, because it may also hit the component that is the push service.
pub(super) fn check(history: &History, findings: &mut Findings) {
    for sleep in &history.sleeps {
        let account = history.cast.account_of(sleep.device);
        let first = history.messages.partition_point(|message| message.sent <= sleep.from);
        let later = history.messages.iter().enumerate().skip(first);
        let missed = later.take_while(|(_, message)| message.sent < sleep.until).find(|(_, message)| {
            let is_for_account = match message.to {
                Address::Chat(to) => to.account == account,
                Address::Room(room) => history.cast.room_subscribers(room).contains(&account),
                Address::Occupant { .. } | Address::Node(_) => false,
            };
            is_for_account
                && history.account_of(message.stream) != account
                && message.errors.is_empty()
                && message.acknowledged.is_some_and(|at| at + WOKEN_WITHIN <= sleep.until)
        });
        let holds = sleep.is_woken || missed.is_none() || !history.is_calm(sleep.from, sleep.until);
        findings.expect(Check::Pushes, holds, missed.map(|(number, _)| number), || {
            let (from, until) = (history.shown(sleep.from), history.shown(sleep.until));
            format!(
                "{} slept from {from:.3} s to {until:.3} s, and got no push",
                history.cast.device_jid(sleep.device)
            )
        });
    }
}
