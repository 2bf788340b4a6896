//! The format level in a cluster. One member raises it in the store, and the others follow.

mod conversions;
mod job;

use stentor_engine::FormatLevel;
use stentor_jobs::members::{ClusterMemberAdminRequest, request_from_all_members};
use stentor_runtime::RuntimeHandle;
use stentor_runtime::cluster::ClusterHandle;
use tokio::time::sleep;

use crate::limits::{LEVEL_CHANGE_TIMEOUT, LEVEL_RETRY_DELAY};

pub(crate) use conversions::StoreConversion;

/// Follows the store's level until it is the newest. The routing table gets a new version when the level rises.
pub async fn follow_format_level(runtime_handle: RuntimeHandle, cluster: Option<ClusterHandle>) {
    let Some(mut tables) = cluster.map(|cluster| cluster.watch_table()) else { return };
    loop {
        tables.mark_unchanged();
        match runtime_handle.refresh_level().await {
            Ok(FormatLevel::NEWEST) => return,
            Ok(_) if tables.changed().await.is_err() => return,
            // The store failed, or the routing table changed, which happens whenever a slot moves.
            Ok(_) | Err(_) => sleep(LEVEL_RETRY_DELAY).await,
        }
    }
}

/// Waits until the newest level, which the store has, is in force at all members.
///
/// # Errors
/// The error names the party that did not respond in time.
pub(crate) async fn propagate_format_level(
    runtime_handle: &RuntimeHandle,
    cluster: &ClusterHandle,
) -> Result<(), String> {
    let is_newest = |level: &FormatLevel| *level >= FormatLevel::NEWEST;
    let times = (LEVEL_RETRY_DELAY, LEVEL_CHANGE_TIMEOUT);
    request_from_all_members(
        runtime_handle,
        cluster,
        |entry| *entry.1.info.name != *cluster.name(),
        ClusterMemberAdminRequest::Level,
        is_newest,
        times,
    )
    .await
    .map(drop)
}
