//! Calls push services on behalf of accounts. The accounts are responsible for retries.

use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use stentor_config::Config;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::push::{PushRequest, PushResponse, PushVerdict};
use stentor_push::{PushApp, PushCallResult};
use stentor_runtime::LogThrottle;
use stentor_xmpp::{IqType, Stanza};

use crate::JobContext;
use crate::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope, summarize_names};

/// Reports the apps whose services accept no notifications.
pub(crate) const HEALTH: HealthCheck<JobContext> = HealthCheck {
    scope: HealthScope::Process,
    run: |context| Box::pin(std::future::ready(Ok(context.push_apps.alerts()))),
};

/// The results by which the metrics count calls.
const RESULTS: [&str; 6] =
    ["accepted", "gone", "later", "misconfigured", "message-rejected", "device-rejected"];

/// The name under which the metrics count a verdict.
pub fn result_name(verdict: PushVerdict) -> &'static str {
    match verdict {
        PushVerdict::Accepted => "accepted",
        PushVerdict::Gone => "gone",
        PushVerdict::Later(_) | PushVerdict::MessageLater(_) => "later",
        PushVerdict::Misconfigured => "misconfigured",
        PushVerdict::MessageRejected => "message-rejected",
        PushVerdict::DeviceRejected => "device-rejected",
    }
}

/// The apps of one configuration, by their names.
pub struct PushAppTable(BTreeMap<String, Arc<PushApp>>);

impl PushAppTable {
    /// Reads the apps' keys.
    ///
    /// # Errors
    /// The app that cannot be used, and why.
    pub fn new(config: &Config) -> Result<Self, String> {
        let apps = config.push_apps.iter().map(|app_config| {
            let app = PushApp::new(&app_config.calls)
                .map_err(|(key, why)| format!("push_app.{}.{key}: {why}", app_config.name))?;
            Ok((app_config.name.clone(), Arc::new(app)))
        });
        apps.collect::<Result<_, _>>().map(Self)
    }
}

/// The active push apps.
pub struct PushApps {
    table: RwLock<PushAppTable>,
    /// By the app's name. They outlast a reload.
    stats: Mutex<BTreeMap<String, PushAppStats>>,
}

#[derive(Default)]
struct PushAppStats {
    /// The calls since the start, by their results.
    counts: BTreeMap<&'static str, u64>,
    /// The last refusal, until the service accepts a notification.
    rejection: Option<String>,
    failure_log: LogThrottle,
}

impl PushApps {
    /// Creates the set from the apps of the initial configuration.
    pub fn new(table: PushAppTable) -> Arc<Self> {
        Arc::new(Self { table: RwLock::new(table), stats: Mutex::default() })
    }

    /// Activates the apps of a reloaded configuration.
    pub fn replace(&self, table: PushAppTable) {
        *self.table.write() = table;
    }

    fn app(&self, name: &str) -> Option<Arc<PushApp>> {
        self.table.read().0.get(name).cloned()
    }

    /// The public key of an app for Web Push.
    pub fn public_key(&self, name: &str) -> Option<String> {
        self.app(name)?.public_key().map(str::to_owned)
    }

    /// The service's response, if it has not accepted this member's last notification for the app.
    pub fn last_rejection(&self, name: &str) -> Option<String> {
        self.stats.lock().get(name)?.rejection.clone()
    }

    /// The number of this member's calls for an app, for each result.
    pub fn result_counts(&self, name: &str) -> Vec<(&'static str, u64)> {
        let stats = self.stats.lock();
        let count = |result| stats.get(name).and_then(|stats| stats.counts.get(result).copied()).unwrap_or(0);
        RESULTS.map(|result| (result, count(result))).into()
    }

    fn alerts(&self) -> Vec<HealthAlert> {
        let mut alerts = Vec::new();
        for (name, app) in &self.table.read().0 {
            let outages: Vec<_> = app
                .outages()
                .into_iter()
                .map(|(origin, response)| format!("{origin} ({response})"))
                .collect();
            if !outages.is_empty() {
                let text = format!(
                    "The notifications of the push app {name} are not accepted by {}. Send a test to try again.",
                    summarize_names(&outages)
                );
                alerts.push(AlertSubject::Push.urgent(text).with_command("stentor push test"));
            }
        }
        alerts
    }

    /// Calls the push service once. Returns the verdict, and the response as text.
    pub async fn send(&self, PushRequest { to, notification, .. }: &PushRequest) -> (PushVerdict, String) {
        let Some(app) = self.app(&to.app) else {
            return (PushVerdict::Later(0), "the app was removed by a reload".to_owned());
        };
        let PushCallResult { verdict, response } = app.send(to, notification).await;
        let mut stats = self.stats.lock();
        let stats = stats.entry(to.app.clone()).or_default();
        *stats.counts.entry(result_name(verdict)).or_default() += 1;
        let has_failed = !matches!(verdict, PushVerdict::Accepted | PushVerdict::Gone);
        stats.rejection = has_failed.then(|| response.clone());
        if has_failed && stats.failure_log.check(Instant::now()).is_some() {
            tracing::warn!(
                app = to.app,
                answer = response,
                result = result_name(verdict),
                "a push service did not accept a notification; check the [[push_app]] settings, and try \
                 them with `stentor push test`"
            );
        }
        (verdict, response)
    }
}

impl JobContext {
    /// Makes the push call that an account has requested, and sends the result back to the account.
    pub async fn notify_app(self, call: Stanza) {
        let Some((mut request, account)) = PushRequest::from_stanza(&call).zip(call.from()) else { return };
        let (verdict, answer) = self.push_apps.send(&request).await;
        request.notification.last_message_body = None;
        let push_response = PushResponse { request, verdict, answer }.to_element();
        self.administration
            .respond_to_call(Stanza::iq(IqType::Result, "push").with_to(account).with(&push_response));
    }
}
