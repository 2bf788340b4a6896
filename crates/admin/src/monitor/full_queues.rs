//! The accounts of this member whose queues have refused messages lately. Only the senders would learn of that otherwise.

use std::collections::BTreeMap;
use std::time::Instant;

use stentor_jobs::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope, summarize_names};
use stentor_xmpp::BareJid;

use super::HealthMonitor;
use crate::AdminContext;
use crate::limits::{FULL_QUEUE_ALERT_TTL, FULL_QUEUES_MAX};

/// Reports the full queues.
pub(super) const HEALTH: HealthCheck<AdminContext> = HealthCheck {
    scope: HealthScope::Process,
    run: |context| {
        let alerts = context.monitor.state.lock().full_queues.alerts(Instant::now());
        Box::pin(std::future::ready(Ok(alerts)))
    },
};

/// The time of the last refusal of each account's inbox and outbox.
#[derive(Default)]
pub(super) struct FullQueues {
    inboxes: BTreeMap<BareJid, Instant>,
    outboxes: BTreeMap<BareJid, Instant>,
}

impl FullQueues {
    fn record(&mut self, account: BareJid, is_outbox: bool, now: Instant) {
        let refusals = if is_outbox { &mut self.outboxes } else { &mut self.inboxes };
        refusals.insert(account, now);
        if refusals.len() > FULL_QUEUES_MAX
            && let Some((oldest, _)) = refusals.iter().min_by_key(|(_, at)| **at)
        {
            refusals.remove(&oldest.clone());
        }
    }

    fn alerts(&mut self, now: Instant) -> Vec<HealthAlert> {
        let mut alerts = Vec::new();
        if let Some(names) = recent_names(&mut self.inboxes, now) {
            alerts.push(AlertSubject::Queue.warning(format!(
                "Messages to {names} were refused in the last hour, because too many wait for a client. A login \
                 empties the queue. Its limits are offline_messages_max and offline_bytes_max."
            )));
        }
        if let Some(names) = recent_names(&mut self.outboxes, now) {
            let text = format!(
                "Messages from {names} were refused in the last hour, because too many earlier ones are not \
                 delivered yet. A trace shows what they wait for."
            );
            alerts.push(AlertSubject::Queue.warning(text).with_command("stentor trace"));
        }
        alerts
    }
}

/// Forgets old refusals, and names the accounts of the others.
fn recent_names(refusals: &mut BTreeMap<BareJid, Instant>, now: Instant) -> Option<String> {
    refusals.retain(|_, at| now.duration_since(*at) < FULL_QUEUE_ALERT_TTL);
    let names: Vec<String> = refusals.keys().map(ToString::to_string).collect();
    (!names.is_empty()).then(|| summarize_names(&names))
}

impl HealthMonitor {
    /// Records that an account's inbox, or its outbox, has refused a message.
    pub(crate) fn record_full_queue(&self, account: BareJid, is_outbox: bool) {
        self.state.lock().full_queues.record(account, is_outbox, Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn refusals_are_bounded_and_reported_for_a_while() {
        let now = Instant::now();
        let mut queues = FullQueues::default();
        for number in 0..=FULL_QUEUES_MAX {
            queues.record(BareJid::parse(&format!("{number}@example.org")).unwrap(), false, now);
        }
        queues.record(BareJid::parse("shop@example.org").unwrap(), true, now + FULL_QUEUE_ALERT_TTL / 2);
        assert_eq!((queues.inboxes.len(), queues.alerts(now).len()), (FULL_QUEUES_MAX, 2));
        let later = queues.alerts(now + FULL_QUEUE_ALERT_TTL);
        assert_matches!(&later[..], [alert] if alert.text.starts_with("Messages from shop@"));
    }
}
