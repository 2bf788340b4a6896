//! Waits until all members of a cluster know the catalog. A member that joins later reads it when it starts.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_engine::MemberId;
use stentor_runtime::cluster::{ClusterHandle, Joined};

use super::Keeper;
use crate::limits::{DOMAIN_CHANGE_TIME, DOMAIN_RETRY_PAUSE};
use crate::members::{Question, ask_all};
use crate::{Answer, ControlError};

/// This process as a member of a cluster.
pub struct Member {
    id: MemberId,
    pub(super) cluster: ClusterHandle,
    /// The digest of its settings in the routing table. It stays the same while members run.
    pub joined_with: u64,
}

impl Member {
    /// The member that has joined.
    pub fn of(joined: &Joined) -> Self {
        let joined_with = joined.table().member(joined.member()).map_or(0, |member| member.info.settings);
        Self { id: joined.member(), cluster: joined.handle(), joined_with }
    }
}

/// The answer of a member that has applied all changes of the catalog.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Standing {
    /// The digest of the hosts and profiles in its configuration.
    pub(super) digest: u64,
    /// A profile of stored domains that its configuration lacks.
    pub(super) missing_profile: Option<String>,
}

/// A change that the other members have to learn of. If it is dropped, the worker tells them.
pub(super) struct Unannounced<'a>(Option<&'a Keeper>);

impl Unannounced<'_> {
    /// See [`Keeper::ask_members`].
    pub(super) async fn announce(mut self) -> Answer<Vec<(Box<str>, Standing)>> {
        let Some(keeper) = self.0 else { return Ok(Vec::new()) };
        let standings = keeper.ask_members().await?;
        self.0 = None;
        Ok(standings)
    }

    /// Nothing was changed.
    pub(super) fn cancel(mut self) {
        self.0 = None;
    }
}

impl Drop for Unannounced<'_> {
    fn drop(&mut self) {
        if let Some(keeper) = self.0 {
            keeper.is_unannounced.store(true, Ordering::SeqCst);
            keeper.work.notify_one();
        }
    }
}

impl Keeper {
    /// Answers [`Self::ask_members`] of another member. The answer is empty if the store failed.
    pub(crate) async fn answer_member(&self) -> Bytes {
        let Ok(known) = self.catch_up().await else { return Bytes::new() };
        let missing_profile =
            self.administration.hosts().domains.missing_profile().map(|(name, _)| name.to_owned());
        serde_json::to_vec(&Standing { digest: known.digest, missing_profile }).unwrap_or_default().into()
    }

    pub(super) fn unannounced(&self) -> Unannounced<'_> {
        Unannounced(Some(self))
    }

    /// Makes all other members apply the changes that the store has now. Returns their names and answers.
    ///
    /// # Errors
    /// A member did not answer in time, and is still a member.
    pub(super) async fn ask_members(&self) -> Answer<Vec<(Box<str>, Standing)>> {
        let Some(member) = &self.member else { return Ok(Vec::new()) };
        let times = (DOMAIN_RETRY_PAUSE, DOMAIN_CHANGE_TIME);
        let (administration, Member { id, cluster, .. }) = (&self.administration, member);
        let answers = ask_all(administration, cluster, |it| it.0 != id, Question::Domains, |_| true, times);
        let then = "the server goes on by itself once it does, or has left";
        answers.await.map_err(|silent| ControlError::timed_out(format!("{silent} does not answer; {then}")))
    }
}
