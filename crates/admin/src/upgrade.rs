//! The format level in a cluster. One member raises it in the store, and the others follow.

use stentor_engine::FormatLevel;
use stentor_jobs::members::{Question, ask_all};
use stentor_runtime::Administration;
use stentor_runtime::cluster::ClusterHandle;
use tokio::time::sleep;

use crate::limits::{LEVEL_CHANGE_TIME, LEVEL_RETRY_PAUSE};

/// Follows the store's level until it is the newest. The routing table gets a new version when the level rises.
pub async fn follow(administration: Administration, cluster: Option<ClusterHandle>) {
    let Some(mut tables) = cluster.map(|cluster| cluster.tables()) else { return };
    loop {
        tables.mark_unchanged();
        match administration.follow_level().await {
            Ok(FormatLevel::NEWEST) => return,
            Ok(_) if tables.changed().await.is_err() => return,
            // The store has failed, or the table has changed. It does so with each slot that moves.
            Ok(_) | Err(_) => sleep(LEVEL_RETRY_PAUSE).await,
        }
    }
}

/// Waits until the newest level, which the store has, is in force at all members.
///
/// # Errors
/// Names who did not answer in time.
pub(crate) async fn announce(administration: &Administration, cluster: &ClusterHandle) -> Result<(), String> {
    let is_newest = |level: &FormatLevel| *level >= FormatLevel::NEWEST;
    let times = (LEVEL_RETRY_PAUSE, LEVEL_CHANGE_TIME);
    ask_all(
        administration,
        cluster,
        |it| *it.1.info.name != *cluster.name(),
        Question::Level,
        is_newest,
        times,
    )
    .await
    .map(drop)
}
