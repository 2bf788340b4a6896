//! The stored domains at the start. The runtime needs them before it loads an entity.

use stentor_admin::ControlErrorKind;
use stentor_admin::domains::{self, Changes, Member};
use stentor_admin::limits::DOMAIN_WORK_PAUSE;
use stentor_config::{Config, settings_digest};
use stentor_entities::Hosts;
use stentor_store::Store;
use stentor_upload::SlotKey;
use tokio::time::sleep;

use super::error::ServeError;
use super::settings;

/// Reads the catalog. This waits as long as the store does not answer.
pub(crate) async fn read_catalog(store: &Store) -> Result<Changes, ServeError> {
    loop {
        match domains::read_all(store).await {
            Err(error) if error.kind == ControlErrorKind::Unavailable => {
                tracing::warn!(%error, "could not read the stored domains; trying again");
                sleep(DOMAIN_WORK_PAUSE).await;
            }
            read => return read.map_err(|error| ServeError::Domains(error.message)),
        }
    }
}

/// The settings of the entities, with the domains of the catalog.
pub(crate) fn hosts_with(
    config: &Config,
    slots: &SlotKey,
    catalog: &Changes,
    member: Option<&Member>,
) -> Result<Hosts, ServeError> {
    let digest = settings_digest(config) ^ catalog.salt.unwrap_or_default();
    if member.is_some_and(|member| member.joined_with != digest) {
        return Err(ServeError::Anew("the members changed their hosts while this one joined".to_owned()));
    }
    let mut hosts = settings::hosts(config, slots)?;
    for record in &catalog.domains {
        hosts.domains.store(record);
    }
    domains::check_configuration(&hosts, &hosts.domains).map_err(ServeError::Domains)?;
    Ok(hosts)
}
