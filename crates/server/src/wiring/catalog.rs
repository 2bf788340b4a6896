//! The format level and the stored domains at the start. The runtime needs them before it loads an entity.

use stentor_admin::{Answer, ControlErrorKind};
use stentor_config::{Config, settings_digest};
use stentor_engine::FormatLevel;
use stentor_entities::Hosts;
use stentor_jobs::domains::{self, Changes, Member};
use stentor_jobs::limits::DOMAIN_WORK_PAUSE;
use stentor_store::Store;
use stentor_upload::SlotKey;
use tokio::time::sleep;

use super::cluster::blocking;
use super::error::ServeError;
use super::settings;

/// Reads the level. Call this after the server has joined: the level may have risen since the store was opened, but
/// cannot rise beyond a member.
pub(crate) async fn read_level(store: &Store) -> Result<FormatLevel, ServeError> {
    let format = store.format();
    let level = blocking(move || format.level()).await?.map_err(ServeError::Lane)?;
    if level < FormatLevel::NEWEST {
        tracing::info!(
            format_level = level.number(),
            "the upgrade is not finished; new features wait for `stentor cluster upgrade finish`"
        );
    }
    FormatLevel::READ.contains(level).then_some(level).ok_or(ServeError::Level(level))
}

/// Reads the catalog. This waits as long as the store does not answer.
pub(crate) async fn read_catalog(store: &Store) -> Result<Changes, ServeError> {
    patiently("domains", || domains::read_all(store)).await.map_err(ServeError::Domains)
}

/// Repeats a reading as long as the store does not answer.
pub(super) async fn patiently<T>(subject: &str, read: impl AsyncFn() -> Answer<T>) -> Result<T, String> {
    loop {
        match read().await {
            Err(error) if error.kind == ControlErrorKind::Unavailable => {
                tracing::warn!(%error, "could not read the stored {subject}; trying again");
                sleep(DOMAIN_WORK_PAUSE).await;
            }
            read => return read.map_err(|error| error.message),
        }
    }
}

/// The settings of the entities, with the level and the domains of the store.
pub(crate) fn hosts_with(
    config: &Config,
    slots: &SlotKey,
    level: FormatLevel,
    catalog: &Changes,
    member: Option<&Member>,
) -> Result<Hosts, ServeError> {
    let digest = settings_digest(config) ^ catalog.salt.unwrap_or_default();
    if member.is_some_and(|member| member.joined_with != digest) {
        return Err(ServeError::Anew("the members changed their hosts while this one joined".to_owned()));
    }
    let mut hosts = settings::hosts(config, slots)?;
    hosts.level = level;
    for record in &catalog.domains {
        hosts.domains.store(record);
    }
    catalog.apply_rules(&mut hosts.domains);
    domains::check_configuration(&hosts, &hosts.domains).map_err(ServeError::Domains)?;
    Ok(hosts)
}
