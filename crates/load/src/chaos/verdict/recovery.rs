//! The time until clients are served again.

use serde::Serialize;

use super::{CheckFindings, InvariantCheck, VerdictThresholds};
use crate::chaos::history::{RunHistory, seconds};

/// A fault, and its effect on clients.
#[derive(Debug, Serialize)]
pub(crate) struct FaultRecovery {
    pub(crate) fault: String,
    /// Since the traffic began.
    pub(crate) at_seconds: f64,
    pub(crate) lasted_seconds: f64,
    /// From the start of the fault until the last client that had to wait got its login or acknowledgement.
    pub(crate) served_after_seconds: f64,
}

/// Every client must be served again in the end. The time is only checked if the user has set a limit.
pub(super) fn check(
    history: &RunHistory,
    thresholds: &VerdictThresholds,
    findings: &mut CheckFindings,
) -> Vec<FaultRecovery> {
    for device in 0..history.topology.devices.len() {
        let waiting_for = history
            .unserved
            .iter()
            .find(|(unserved, _)| *unserved == device)
            .map(|(_, waiting_for)| waiting_for.as_str());
        let what = || {
            format!(
                "{} still waits for {}",
                history.topology.device_jid(device),
                waiting_for.unwrap_or_default()
            )
        };
        findings.expect(InvariantCheck::Recovery, waiting_for.is_none(), None, what);
    }
    let mut recoveries = Vec::new();
    for fault in &history.faults {
        let until = fault.until.unwrap_or(fault.from);
        let waits = history.waits.iter().filter(|wait| wait.from <= until && wait.until > fault.from);
        let served_after = waits.map(|wait| wait.until - fault.from).max().unwrap_or(0);
        let recovery = FaultRecovery {
            fault: fault.name.clone(),
            at_seconds: history.display_seconds(fault.from),
            lasted_seconds: seconds(until - fault.from),
            served_after_seconds: seconds(served_after),
        };
        if let Some(most) = thresholds.recovery_max {
            findings.expect(InvariantCheck::Recovery, served_after <= most, None, || {
                let FaultRecovery { fault, at_seconds, served_after_seconds, .. } = &recovery;
                format!("after {fault} at {at_seconds:.1} s, a client waited for {served_after_seconds:.1} s")
            });
        }
        recoveries.push(recovery);
    }
    if history.faults.is_empty()
        && let Some(most) = thresholds.recovery_max
    {
        for wait in &history.waits {
            let from = history.display_seconds(wait.from);
            let length = wait.until - wait.from;
            let what = || format!("from {from:.1} s on, a client waited for {:.1} s", seconds(length));
            findings.expect(InvariantCheck::Recovery, length <= most, None, what);
        }
    }
    recoveries
}
