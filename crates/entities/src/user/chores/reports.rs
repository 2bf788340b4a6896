//! The way of a user's report to the list that operators read: the account mails it to its host, which stores it.

use super::with;
use crate::chores::reports::{self, Report};
use crate::protocol::Internal;
use crate::user::User;
use crate::user::iq::{Answer, Next, Reply};
use crate::user::received::{Received, Step};
use stentor_engine::{Effects, Event, FormatLevel, Key, Now};

/// Reports of one account in an hour that reach the list. Further ones are only in the server's log.
const FILED_MAX: u32 = 100;
/// Expired reports that are removed with each new one.
const EXPIRED_AT_ONCE: u32 = 8;

impl User {
    /// Sends a report to the host. It comes from the host's address, so that no client gets an error for it.
    pub(crate) fn file_report(&mut self, now: Now, report: &Report, effects: &mut Effects) {
        if self.hosts.level < FormatLevel::V2 {
            return;
        }
        let (host, hour) = (self.jid.to_domain(), now.unix / 3_600_000);
        let target = Key::User(host.clone());
        let filed = if self.chores.filed.0 == hour { self.chores.filed.1 } else { 0 };
        if filed >= FILED_MAX || self.mail.is_full(&self.hosts.limits, &target) {
            return effects.limit_reached("The account reports too fast, so a report is only in the log.");
        }
        self.chores.filed = (hour, filed + 1);
        let message = report.to_message(&host, &host);
        match self.keeps_sent() {
            true => self.mail.post(now, target, message, effects),
            false => effects.send(target, Event::Relay(message)),
        }
    }

    /// Stores such a report at the host, and removes some that have expired.
    pub(crate) fn take_report(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { now, stanza, .. } = received;
        let report = self.jid.local().is_none().then(|| Report::within(stanza)).flatten();
        let Some(report) = report else { return Step::Continue };
        report.insert(effects);
        let remove: Next = Box::new(|_, _, rows, effects| {
            reports::read(&rows).0.iter().for_each(|report| report.remove(effects));
            Ok(Reply::Itself)
        });
        self.read_for_server(stanza, vec![reports::expired(EXPIRED_AT_ONCE, now.unix)], remove, effects);
        Step::TAKEN
    }
}

/// Removes the reports with these ids.
pub(super) fn dismiss(ids: &[String]) -> Answer {
    let remove: Next = Box::new(|_, _, rows, effects| {
        let (found, _) = reports::read(&rows);
        found.iter().for_each(|report| report.remove(effects));
        with(&found.len())
    });
    Ok(Reply::Ask(vec![reports::named(ids)], remove))
}
