//! Names the rooms, nodes and accounts whose deliveries fall behind, and the senders that are throttled because of that.

use stentor_entity_core::node_model::address::node_name;
use stentor_jobs::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope, summarize_names};
use stentor_runtime::ThrottledSender;
use stentor_xmpp::BareJid;

use crate::AdminContext;

/// The audiences that get an alert. More would hide the other alerts.
const AUDIENCES_MAX: usize = 5;

/// Reports the floods of the last minutes.
pub(super) const HEALTH: HealthCheck<AdminContext> = HealthCheck {
    scope: HealthScope::Process,
    run: |context| Box::pin(std::future::ready(Ok(alerts(context)))),
};

fn alerts(context: &AdminContext) -> Vec<HealthAlert> {
    let throttled = context.administration.throttled_senders();
    let alert = |of_audience: &[ThrottledSender]| {
        let audience = describe(context, &of_audience.first()?.audience);
        let senders: Vec<String> = of_audience.iter().map(|throttled| throttled.sender.clone()).collect();
        Some(AlertSubject::Load.warning(format!(
            "Deliveries for {audience} fell behind in the last minutes, so the server slowed down {}.",
            summarize_names(&senders)
        )))
    };
    throttled
        .chunk_by(|one, next| one.audience == next.audience)
        .filter_map(alert)
        .take(AUDIENCES_MAX)
        .collect()
}

/// An audience's address, or the name of a node with its service.
fn describe(context: &AdminContext, audience: &str) -> String {
    let node = BareJid::parse(audience).ok().filter(|node| context.hosts().is_pubsub_service(node.domain()));
    match node.as_ref().and_then(|node| Some((node_name(node)?, node.domain()))) {
        Some((name, service)) => format!("the node {name:?} at {service}"),
        None => audience.to_owned(),
    }
}
