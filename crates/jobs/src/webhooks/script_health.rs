//! The health of the scripts.

use stentor_entity_core::scripts::Script;

use crate::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope};
use crate::{JobContext, without_final_period};

/// Calls without a failure after which a script counts as healthy again. One that fails only for some messages must
/// not be hidden by the next good one.
const RECOVERY_CALLS: u64 = 100;

/// Reports the scripts that have failed lately.
pub(crate) const SCRIPT_HEALTH: HealthCheck<JobContext> = HealthCheck {
    scope: HealthScope::Process,
    run: |context| {
        let alerts = context.hosts().scripts.iter().filter_map(|script| alert(script)).collect();
        Box::pin(std::future::ready(Ok(alerts)))
    },
};

/// The alert for a script. It is urgent if the script has not succeeded since its failure.
fn alert(script: &Script) -> Option<HealthAlert> {
    let calls = script.calls_since_failure()?;
    let reason = without_final_period(script.metrics.details().failure?);
    let text = format!("The script {} has failed: {reason}. Correct it, and reload the server.", script.name);
    match calls {
        0 => Some(AlertSubject::Script.urgent(text)),
        1..RECOVERY_CALLS => Some(AlertSubject::Script.warning(text)),
        _ => None,
    }
}
