//! Answers requests on the control socket, from the start of the process to its end. While the server starts, the
//! answer is what it waits for. After that, the running server answers.

use std::sync::{Arc, OnceLock};

use stentor_config::Config;
use stentor_store::Store;
use tokio::sync::watch;

use super::audit::Audited;
use super::server::{Phase, Server};
use crate::control::{
    ControlError, ControlErrorKind, ControlFuture, ControlHandler, ControlRequest, ControlResponse,
};

/// See the module.
pub(crate) struct Desk {
    waits: &'static str,
    phase: watch::Sender<Phase>,
    running: OnceLock<Arc<Server>>,
}

impl Desk {
    /// For a server that starts. A request to stop it changes `phase`.
    pub(crate) fn new(config: &Config, phase: watch::Sender<Phase>) -> Self {
        let waits = match (config.store.embedded(), &config.cluster) {
            (Some(_), _) => "the server is starting: it opens its store",
            (None, None) => "the server is starting: it waits for its database",
            (None, Some(_)) => {
                "the server is starting: it waits for its database, or for the cluster to accept it"
            }
        };
        Self { waits, phase, running: OnceLock::new() }
    }

    /// The task that the server does, or waits for, before it runs.
    pub(crate) fn waits(&self) -> &'static str {
        self.waits
    }

    /// From here on, the running server answers.
    pub(crate) fn open(&self, server: Arc<Server>) {
        // This is called once.
        let _ = self.running.set(server);
    }

    fn starting(&self, request: &ControlRequest) -> Result<ControlResponse, ControlError> {
        match request {
            ControlRequest::Shutdown { .. } => {
                self.phase.send_replace(Phase::Ending);
                Ok(ControlResponse::Done)
            }
            _ => Err(ControlError::new(ControlErrorKind::Unavailable, self.waits)),
        }
    }
}

impl ControlHandler for Desk {
    fn handle(&self, request: ControlRequest) -> ControlFuture<'_> {
        match self.running.get() {
            Some(server) => Box::pin(async move {
                let audited = Audited::of(&request);
                let answer = server.handle(request).await;
                if let Some(audited) = audited {
                    audited.log(&answer);
                }
                answer
            }),
            None => Box::pin(async move { self.starting(&request) }),
        }
    }

    fn store(&self) -> Option<Store> {
        self.running.get()?.store()
    }
}
