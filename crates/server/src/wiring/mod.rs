//! Builds the parts of the server from the configuration, and connects them.

mod acme;
mod admin;
mod catalog;
mod certificates;
mod cluster;
mod components;
mod database;
mod error;
mod federation;
mod health;
mod http;
mod invitation_page;
mod keys;
mod level;
mod memory;
mod metrics;
#[cfg(feature = "mongodb")]
mod mongodb;
mod ports;
mod postgres;
mod resets;
mod scripts;
mod secret;
mod served;
mod settings;
mod standalone_lease;
#[cfg(test)]
mod tests;
mod uploads;
mod web;
mod webhooks;

pub(crate) use acme::{bind_challenge_ports, serve_challenges};
pub(crate) use admin::{SETTING as ADMIN_SETTING, accept_admin};
pub(crate) use catalog::{hosts_with, read_catalog};
pub(crate) use certificates::{check_certificates, warn_of_certificates};
pub(crate) use cluster::{
    StartupState, drain_member, leave_cluster, record_orderly_stop, reexec, reload_member_keys, startup_state,
};
pub(crate) use components::{ComponentSecretFiles, accept_components};
pub(crate) use database::{SharedDatabase, database_settings};
pub(crate) use error::ServeError;
pub(crate) use federation::{federation_settings, peer_tls, start_federation};
pub(crate) use http::{OpsHttpServer, ReadyState};
pub(crate) use keys::{load_certificates, read_keystore};
pub(crate) use level::read_level;
pub(crate) use ports::{
    BoundPort, PROXY_SETTING, accept_transfers, bind_component_ports, bind_http, bind_peer_ports, bind_ports,
};
pub(crate) use postgres::database;
pub(crate) use secret::{replace_secret, secret_in};
pub(crate) use served::LiveDomainTable;
pub(crate) use settings::{address_limits, call_servers, derive, hosts, session_limits, stream_settings};
pub(crate) use web::{bind_web_ports, start_web};
