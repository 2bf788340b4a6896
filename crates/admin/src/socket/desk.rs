//! Answers requests on the control socket, from the start of the process to its end. While the server starts, the
//! answer is what it waits for. After that, the running server answers.

use std::sync::OnceLock;

use serde_json::{Value, json};
use stentor_config::Config;
use stentor_store::Store;
use tokio::sync::watch;

use super::{ControlFuture, ControlHandler};
use crate::operations::server::Stop;
use crate::{Answer, Caller, Context, ControlError, Operation, Phase};

/// See the module.
pub struct Desk {
    waits: &'static str,
    phase: watch::Sender<Phase>,
    running: OnceLock<Context>,
}

impl Desk {
    /// For a server that starts. A request to stop it changes `phase`.
    pub fn new(config: &Config, phase: watch::Sender<Phase>) -> Self {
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
    pub fn waits(&self) -> &'static str {
        self.waits
    }

    /// From here on, the running server answers.
    pub fn open(&self, context: Context) {
        // This is called once.
        let _ = self.running.set(context);
    }

    fn starting(&self, operation: &str) -> Answer<Value> {
        if operation != Stop::ABOUT.name {
            return Err(ControlError::unavailable(self.waits));
        }
        self.phase.send_replace(Phase::Ending);
        Ok(json!({ "done": true }))
    }
}

impl ControlHandler for Desk {
    fn handle<'a>(&'a self, caller: &'a Caller, operation: &'a str, input: Value) -> ControlFuture<'a> {
        match self.running.get() {
            Some(context) => Box::pin(context.dispatch(caller, operation, input)),
            None => Box::pin(async move { self.starting(operation) }),
        }
    }

    fn store(&self) -> Option<Store> {
        Some(self.running.get()?.administration.store().clone())
    }
}
