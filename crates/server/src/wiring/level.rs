//! The format level at the start. A server runs only at [`FormatLevel::SUPPORTED`].

use stentor_engine::FormatLevel;
use stentor_store::{Store, raise_old_store};

use super::cluster::run_blocking;
use super::database::DatabaseConnector;
use super::error::ServeError;

/// Raises the store of a server without a cluster, if it is too old for this program to run on. This blocks.
pub(super) fn raise_if_old(store: Store) -> Result<Store, ServeError> {
    if let Some(before) = raise_old_store(&*store.format())? {
        tracing::warn!(
            format_level = FormatLevel::PREVIOUS.number(),
            previous_level = before.number(),
            "raised the store's format level; to go back to the release that wrote it, restore a backup"
        );
    }
    Ok(store)
}

/// Refuses the store of a cluster if it is too old. Older members may be using it, so nothing is changed. This blocks.
pub(super) fn refuse_if_old(database: &dyn DatabaseConnector) -> Result<(), ServeError> {
    match database.stored_level()? {
        Some(level) if level < FormatLevel::PREVIOUS => Err(ServeError::OldCluster(level)),
        _ => Ok(()),
    }
}

/// Reads the level. Call this after the server has joined: the level may have risen since the store was opened, but
/// cannot rise beyond a member.
pub(crate) async fn read_level(store: &Store) -> Result<FormatLevel, ServeError> {
    let format = store.format();
    let level = run_blocking(move || format.level()).await?.map_err(ServeError::Lane)?;
    if !FormatLevel::SUPPORTED.contains(level) {
        return Err(ServeError::Level(level));
    }
    if level < FormatLevel::NEWEST {
        tracing::info!(
            format_level = level.number(),
            "the upgrade is not finished, so some new features wait; see `stentor cluster upgrade status`"
        );
    }
    Ok(level)
}
