//! The way of a user's report to the list that operators read: the account mails it to its host, which stores it.

mod nicknames;
mod xep_0377_reports;

pub(crate) use nicknames::Nicknames;

use crate::chores::reports::{self, Report};
use crate::chores::{self, Order};
use crate::protocol::Internal;
use crate::user::Step;
use crate::user::{Account, Asked, Fact, Feature, Gate, Listener, Request, ask, in_turn};
use crate::user::{Answer, Reply};
use stentor_engine::{FormatLevel, Key, Rows};
use stentor_xmpp::Stanza;

/// Reports of one account in an hour that reach the list. Further ones are only in the server's log.
const FILED_MAX: u32 = 100;
/// Expired reports that are removed with each new one.
const EXPIRED_AT_ONCE: u32 = 8;

/// The number of reports that the account has filed in an hour since 1970.
#[derive(Default)]
pub(crate) struct Reports {
    hour: u64,
    filed: u32,
}

/// An account that reports, or the host that stores the reports.
type Reporting<'a> = Account<'a, Reports>;

impl Listener for Reports {
    const FEATURES: &[Feature] = &[xep_0377_reports::FEATURE];

    #[inline]
    fn hear(account: &mut Reporting<'_>, fact: Fact<'_>) {
        if let Fact::Blocked(request) = fact {
            account.report_blocked(request);
        }
    }

    /// Stores a report at the host, and removes some that have expired.
    #[inline]
    fn judge(host: &mut Reporting<'_>, gate: Gate, stanza: &Stanza) -> Step {
        let report = (gate == Gate::Guarded && host.jid().local().is_none()).then(|| Report::within(stanza));
        let Some(report) = report.flatten() else { return Step::Continue };
        report.records().for_each(|(collection, name, value)| host.out.put(collection, name, value));
        if let Some(room) = nicknames::room_to_ask(host.hosts(), host.jid(), &report) {
            let question = report.to_order(&room);
            host.out.relay(Key::Room(room), question);
        }
        host.read(vec![reports::expired(EXPIRED_AT_ONCE, host.now.unix)], |host, rows| {
            _ = host.remove(&rows)
        });
        Step::TAKEN
    }

    fn answer(host: &mut Reporting<'_>, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        let is_meant = asked == Asked::Operator && host.jid().local().is_none();
        let Order::Dismiss(ids) = is_meant.then(|| request.decode().ok())?? else { return None };
        let remove = |host: &mut Reporting<'_>, _: &Request<'_>, rows: Vec<Rows>| {
            Ok(Reply::With(chores::answer(&host.remove(&rows))))
        };
        Some(in_turn(move |_: &mut Reporting<'_>, _| ask(vec![reports::named(&ids)], remove)))
    }
}

impl Reporting<'_> {
    /// True if the account exists, and its host stores what it sends.
    fn keeps(&self) -> bool {
        self.standing().exists && self.hosts().get(self.jid().domain()).is_some_and(|host| host.keep)
    }

    /// Removes the reports that the store has read, and counts them.
    fn remove(&mut self, rows: &[Rows]) -> usize {
        let (found, _) = reports::read(rows);
        found
            .iter()
            .flat_map(Report::records)
            .for_each(|(collection, name, _)| self.out.delete(collection, name));
        found.len()
    }

    /// Sends a report to the host. It comes from the host's address, so that no client gets an error for it.
    pub(crate) fn file_report(&mut self, report: &Report) {
        if self.hosts().level < FormatLevel::V2 {
            return;
        }
        let (host, hour) = (self.jid().to_domain(), self.now.unix / 3_600_000);
        let target = Key::User(host.clone());
        let filed = if self.hour == hour { self.filed } else { 0 };
        if filed >= FILED_MAX || self.mail().is_full(&self.hosts().limits, &target) {
            return self.out.limit_reached("The account reports too fast, so a report is only in the log.");
        }
        (self.hour, self.filed) = (hour, filed + 1);
        let message = report.to_message(&host, &host);
        match self.keeps() {
            true => self.post([(target, message)]),
            false => self.out.relay(target, message),
        }
    }
}
