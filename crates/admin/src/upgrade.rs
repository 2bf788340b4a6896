//! The format level in a cluster. One member raises it in the store, and the others follow.

use bytes::Bytes;
use stentor_engine::FormatLevel;
use stentor_runtime::Administration;
use stentor_runtime::cluster::ClusterHandle;
use tokio::time::{sleep, timeout};

use crate::limits::{LEVEL_CHANGE_TIME, LEVEL_RETRY_PAUSE};
use crate::members::Question;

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
    let mut silent = "the store".to_owned();
    let ask = async {
        while let Err(who) = ask_members(administration, cluster).await {
            silent = who;
            sleep(LEVEL_RETRY_PAUSE).await;
        }
    };
    timeout(LEVEL_CHANGE_TIME, ask).await.map_err(|_| silent)
}

async fn ask_members(administration: &Administration, cluster: &ClusterHandle) -> Result<(), String> {
    // A member that is not in this table reads the level after it has joined.
    let table = cluster.fresh_table().await.ok_or("the store")?;
    let others = || table.members().iter().filter(|(_, member)| *member.info.name != *cluster.name());
    let answers =
        administration.ask_each(others().map(|(id, _)| (*id, Question::Level.encode())).collect()).await;
    let has_it = |answer: &Bytes| {
        serde_json::from_slice(answer).is_ok_and(|it: FormatLevel| it >= FormatLevel::NEWEST)
    };
    match others().zip(answers).find(|(_, answer)| !answer.as_ref().is_some_and(has_it)) {
        Some(((_, member), _)) => Err(format!("the member {}", member.info.name)),
        None => Ok(()),
    }
}
