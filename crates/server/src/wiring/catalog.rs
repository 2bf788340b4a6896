//! The stored domains at the start. The runtime needs them before it loads an entity.

use stentor_admin::{ControlErrorKind, OperationResult};
use stentor_config::{Config, settings_digest};
use stentor_engine::FormatLevel;
use stentor_entity_core::Hosts;
use stentor_jobs::domains::{self, CatalogChanges, LocalClusterMember};
use stentor_jobs::limits::DOMAIN_WORK_DELAY;
use stentor_store::Store;
use stentor_upload::UploadSigningKey;
use tokio::time::sleep;

use super::error::ServeError;
use super::settings;

/// Reads the catalog. This waits as long as the store does not respond.
pub(crate) async fn read_catalog(store: &Store) -> Result<CatalogChanges, ServeError> {
    retry_read("domains", || domains::read_all(store)).await.map_err(ServeError::Domains)
}

/// Retries a read as long as the store is unavailable.
pub(super) async fn retry_read<T>(
    subject: &str,
    read: impl AsyncFn() -> OperationResult<T>,
) -> Result<T, String> {
    loop {
        match read().await {
            Err(error) if error.kind == ControlErrorKind::Unavailable => {
                tracing::warn!(%error, "could not read the stored {subject}; retrying");
                sleep(DOMAIN_WORK_DELAY).await;
            }
            read => return read.map_err(|error| error.to_string()),
        }
    }
}

/// The settings of the entities, with the level and the domains of the store.
pub(crate) fn hosts_with(
    config: &Config,
    slots: &UploadSigningKey,
    level: FormatLevel,
    catalog: &CatalogChanges,
    membership: Option<&LocalClusterMember>,
) -> Result<Hosts, ServeError> {
    let digest = settings_digest(config) ^ catalog.salt.unwrap_or_default();
    if membership.is_some_and(|membership| membership.settings_digest != digest) {
        return Err(ServeError::RestartRequired(
            "the cluster's hosts changed while this server was joining".to_owned(),
        ));
    }
    let mut hosts = settings::hosts(config, slots)?;
    hosts.level = level;
    for record in &catalog.domains {
        hosts.domains.apply_record(record);
    }
    catalog.apply_rules(&mut hosts.domains);
    domains::check_configuration(&hosts, &hosts.domains).map_err(ServeError::Domains)?;
    Ok(hosts)
}
