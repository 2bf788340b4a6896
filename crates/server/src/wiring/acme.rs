//! The port on which a CA verifies that this server controls a domain.

use std::net::TcpListener;
use std::sync::Arc;

use stentor_config::Config;
use stentor_http::limits::BACKLOG;
use stentor_http::{AcmeChallengeSource, LocalFuture, PlainHttpServer};
use stentor_jobs::certificates::Keystore;

use super::error::ServeError;
use super::ports::{is_without_ipv6, log_listening};

const SETTING: &str = "acme.listen";

/// Binds the port on each of its addresses, if certificates are ordered.
pub(crate) fn bind_challenge_ports(config: &Config) -> Result<Vec<TcpListener>, ServeError> {
    let addresses = config.acme.addresses();
    let mut listeners = Vec::new();
    for &address in addresses {
        match stentor_net::listen(address, BACKLOG) {
            Ok(listener) => listeners.push(listener),
            Err(error) if is_without_ipv6(address, addresses, &error) => {}
            Err(source) => return Err(ServeError::Listen { setting: SETTING, address, source }),
        }
    }
    Ok(listeners)
}

/// Responds to ACME challenges until the result is dropped.
pub(crate) fn serve_challenges(
    listeners: Vec<TcpListener>,
    keystore: &Arc<Keystore>,
) -> Result<Option<PlainHttpServer>, ServeError> {
    if listeners.is_empty() {
        return Ok(None);
    }
    log_listening(SETTING, &listeners);
    PlainHttpServer::for_challenges(listeners, Arc::new(KeystoreChallenges(Arc::clone(keystore))))
        .map(Some)
        .map_err(ServeError::Http)
}

/// The challenges of the keystore's orders.
struct KeystoreChallenges(Arc<Keystore>);

impl AcmeChallengeSource for KeystoreChallenges {
    fn key_authorization<'a>(&'a self, token: &'a str) -> LocalFuture<'a, Option<String>> {
        Box::pin(self.0.key_authorization(token))
    }
}
