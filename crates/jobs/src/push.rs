//! Makes the calls to push services for which accounts ask. The accounts repeat them.

use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::Arc;

use stentor_config::Config;
use stentor_entities::protocol::Internal;
use stentor_entities::protocol::push::{Notified, Notify, Verdict};
use stentor_push::{App, Outcome};
use stentor_xmpp::{IqType, Stanza};

use crate::Context;

/// The apps of one configuration, by their names.
pub struct AppTable(BTreeMap<String, Arc<App>>);

impl AppTable {
    /// Reads the apps' keys.
    ///
    /// # Errors
    /// The app that cannot be used, and why.
    pub fn new(config: &Config) -> Result<Self, String> {
        let apps = config.push_apps.iter().map(|it| {
            let app =
                App::new(&it.calls).map_err(|(key, why)| format!("push_app.{}.{key}: {why}", it.name))?;
            Ok((it.name.clone(), Arc::new(app)))
        });
        apps.collect::<Result<_, _>>().map(Self)
    }
}

/// The apps in force.
pub struct PushApps {
    table: RwLock<AppTable>,
    /// The last refusal for each app, until its service accepts a notification.
    refusals: RwLock<BTreeMap<String, String>>,
}

impl PushApps {
    /// Begins with these apps.
    pub fn new(table: AppTable) -> Arc<Self> {
        Arc::new(Self { table: RwLock::new(table), refusals: RwLock::default() })
    }

    /// Puts the apps of a reload in force.
    pub fn replace(&self, table: AppTable) {
        *self.table.write() = table;
    }

    fn app(&self, name: &str) -> Option<Arc<App>> {
        self.table.read().0.get(name).cloned()
    }

    /// The public key of an app for Web Push.
    pub fn public_key(&self, name: &str) -> Option<String> {
        self.app(name)?.public_key().map(str::to_owned)
    }

    /// The service's answer, if it has not accepted this member's last notification for the app.
    pub fn refusal(&self, name: &str) -> Option<String> {
        self.refusals.read().get(name).cloned()
    }

    /// Makes one call. Returns the meaning of the answer, and the answer in words.
    pub async fn send(&self, Notify { to, notification }: &Notify) -> (Verdict, String) {
        let Some(app) = self.app(&to.app) else {
            return (Verdict::Later(0), "a reload has removed the app".to_owned());
        };
        let Outcome { verdict, answer } = app.send(to, notification).await;
        let mut refusals = self.refusals.write();
        if matches!(verdict, Verdict::Accepted | Verdict::Gone) {
            refusals.remove(&to.app);
        } else if refusals.insert(to.app.clone(), answer.clone()).is_none() {
            tracing::warn!(
                app = to.app,
                answer,
                "a push service has not accepted a notification; trying again"
            );
        }
        (verdict, answer)
    }
}

impl Context {
    /// Makes the call that an account has asked for, and tells it the answer.
    pub async fn notify_app(self, call: Stanza) {
        let Some((mut request, account)) = Notify::within(&call).zip(call.from()) else { return };
        let (verdict, answer) = self.push_apps.send(&request).await;
        request.notification.last_message_body = None;
        let notified = Notified { request, verdict, answer }.to_element();
        self.administration.answer_call(Stanza::iq(IqType::Result, "push").with_to(account).with(&notified));
    }
}
