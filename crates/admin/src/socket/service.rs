//! Handles requests on the control socket for the whole life of the process. While the server starts, the response
//! says what it is waiting for. After that, requests go to the running server.

use std::sync::OnceLock;

use serde_json::{Value, json};
use stentor_config::Config;
use stentor_store::Store;
use tokio::sync::watch;

use super::{ControlFuture, ControlHandler};
use crate::operations::server::status::StopServer;
use crate::{AdminContext, Caller, ControlError, Operation, OperationResult, ServerPhase};

/// The handler of the control socket, both during startup and once the server is running.
pub struct ControlService {
    startup_task: &'static str,
    phase: watch::Sender<ServerPhase>,
    context: OnceLock<AdminContext>,
}

impl ControlService {
    /// Creates the service for a server that is starting. A stop request changes `phase`.
    pub fn new(config: &Config, phase: watch::Sender<ServerPhase>) -> Self {
        let startup_task = match (config.store.embedded(), &config.cluster) {
            (Some(_), _) => "the server is starting: it is opening its store",
            (None, None) => {
                "the server is starting: it is waiting for its database; if this persists, check the \
                 database and the server's log"
            }
            (None, Some(_)) => {
                "the server is starting: it is waiting for its database, or for the cluster to \
                     accept it; if this persists, check the server's log"
            }
        };
        Self { startup_task, phase, context: OnceLock::new() }
    }

    /// The task that the server does, or waits for, before it runs.
    pub fn startup_task(&self) -> &'static str {
        self.startup_task
    }

    /// Dispatches all further requests to the running server.
    pub fn set_running(&self, context: AdminContext) {
        // This is called once.
        let _ = self.context.set(context);
    }

    fn handle_while_starting(&self, operation: &str) -> OperationResult<Value> {
        if operation != StopServer::METADATA.name {
            return Err(ControlError::unavailable(self.startup_task));
        }
        self.phase.send_replace(ServerPhase::Ending);
        Ok(json!({ "done": true }))
    }
}

impl ControlHandler for ControlService {
    fn handle<'a>(&'a self, caller: &'a Caller, operation: &'a str, input: Value) -> ControlFuture<'a> {
        match self.context.get() {
            Some(context) => Box::pin(context.dispatch(caller, operation, input)),
            None => Box::pin(async move { self.handle_while_starting(operation) }),
        }
    }

    fn store(&self) -> Option<Store> {
        Some(self.context.get()?.administration.store().clone())
    }
}
