//! Calls push services on behalf of accounts. The accounts are responsible for retries.

use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::Arc;

use stentor_config::Config;
use stentor_entities::protocol::InternalElement;
use stentor_entities::protocol::push::{PushRequest, PushResponse, PushVerdict};
use stentor_push::{PushApp, PushCallResult};
use stentor_xmpp::{IqType, Stanza};

use crate::JobContext;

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
    /// The last refusal for each app, until its service accepts a notification.
    rejections: RwLock<BTreeMap<String, String>>,
}

impl PushApps {
    /// Creates the set from the apps of the initial configuration.
    pub fn new(table: PushAppTable) -> Arc<Self> {
        Arc::new(Self { table: RwLock::new(table), rejections: RwLock::default() })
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
        self.rejections.read().get(name).cloned()
    }

    /// Calls the push service once. Returns the verdict, and the response as text.
    pub async fn send(&self, PushRequest { to, notification }: &PushRequest) -> (PushVerdict, String) {
        let Some(app) = self.app(&to.app) else {
            return (PushVerdict::Later(0), "a reload has removed the app".to_owned());
        };
        let PushCallResult { verdict, response } = app.send(to, notification).await;
        let mut rejections = self.rejections.write();
        if matches!(verdict, PushVerdict::Accepted | PushVerdict::Gone) {
            rejections.remove(&to.app);
        } else if rejections.insert(to.app.clone(), response.clone()).is_none() {
            tracing::warn!(
                app = to.app,
                answer = response,
                "a push service has not accepted a notification; trying again"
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
