//! The port for administration: the HTTP API and the console.

use std::net::TcpListener;
use std::sync::Arc;

use stentor_admin::{AdminContext, listener};

use super::error::ServeError;
use super::ports::log_listening;

pub(crate) const SETTING: &str = "admin.listen";

/// Serves requests on these ports, until the process ends.
pub(crate) fn accept_admin(ports: Vec<TcpListener>, context: &AdminContext) -> Result<(), ServeError> {
    log_listening(SETTING, &ports);
    let mut routes: Vec<listener::RouteInstaller> = Vec::new();
    if !ports.is_empty() && context.config().admin.console {
        routes.push(Arc::new(stentor_console::routes));
        context.monitor.start();
    }
    listener::start(ports, context, routes).map_err(ServeError::Http)
}
