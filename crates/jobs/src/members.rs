//! Requests between members of a cluster on behalf of an operator, as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stentor_engine::{ClusterMember, ClusterMemberId, CommandReply, EntityCommand, EntityKey};
use stentor_runtime::RuntimeHandle;
use stentor_runtime::cluster::ClusterHandle;
use stentor_xmpp::BareJid;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::comparison::ComparisonRequest;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, LOADED_USERS_PAGE_SIZE};
use crate::{ControlError, ControlResult, JobContext};

/// A request to another member. A member of an older version does not respond to one that it does not know.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the fields are the arguments of the functions that are named")]
pub enum ClusterMemberAdminRequest {
    /// See [`RuntimeHandle::loaded_users`]; the response is a list of addresses.
    Loaded { after: Option<String>, limit: usize },
    /// Requests the number of sessions of each account; the response is a list of numbers and nulls.
    Sessions { accounts: Vec<String> },
    /// Makes the member apply the changes of domains.
    Domains,
    /// Requests the member's part of the overview.
    Report,
    /// See [`RuntimeHandle::refresh_level`]; the response is the level.
    Level,
    /// Makes the member apply the changes of the keystore.
    Certificates,
    /// Requests the member's time and shared settings.
    Compare(ComparisonRequest),
}

impl ClusterMemberAdminRequest {
    /// Encodes the request for sending.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).unwrap_or_default().into()
    }
}

impl JobContext {
    /// Handles another member's request. `report` makes this member's part of the overview. Empty bytes stand for no
    /// response.
    pub async fn handle_member_request(
        &self,
        request: Bytes,
        report: impl Future<Output: Serialize>,
    ) -> Bytes {
        let Ok(request) = serde_json::from_slice(&request) else { return Bytes::new() };
        let administration = &self.administration;
        let response = match request {
            ClusterMemberAdminRequest::Loaded { after, limit } => {
                let after = after.and_then(|after| BareJid::parse(&after).ok());
                let users = administration.loaded_users(after, limit.min(LOADED_USERS_PAGE_SIZE)).await;
                serde_json::to_vec(&users.iter().map(BareJid::as_str).collect::<Vec<_>>())
            }
            ClusterMemberAdminRequest::Sessions { accounts } => {
                let accounts = accounts.iter().take(CONTROL_PAGE_ENTRIES_MAX);
                let accounts: Option<Vec<_>> = accounts.map(|jid| BareJid::parse(jid).ok()).collect();
                serde_json::to_vec(&count_local_sessions(administration, &accounts.unwrap_or_default()).await)
            }
            ClusterMemberAdminRequest::Compare(request) => {
                serde_json::to_vec(&self.comparison.respond(&request))
            }
            ClusterMemberAdminRequest::Report => serde_json::to_vec(&report.await),
            ClusterMemberAdminRequest::Domains => return self.catalog_sync.handle_sync_request().await,
            ClusterMemberAdminRequest::Level => {
                serde_json::to_vec(&administration.refresh_level().await.ok())
            }
            ClusterMemberAdminRequest::Certificates => return self.keystore.handle_sync_request().await,
        };
        response.unwrap_or_default().into()
    }
}

/// Sends a request to all other members until each has given an acceptable response. Returns their names and responses.
///
/// # Errors
/// The error names the party that did not respond within `time`, and is still a member.
pub async fn request_from_all_members<T: DeserializeOwned>(
    runtime_handle: &RuntimeHandle,
    cluster: &ClusterHandle,
    is_other: impl Fn(&(&ClusterMemberId, &ClusterMember)) -> bool,
    request: ClusterMemberAdminRequest,
    is_acceptable: fn(&T) -> bool,
    (pause, time): (Duration, Duration),
) -> Result<Vec<(Box<str>, T)>, String> {
    let request_once = || async {
        // A member that is not in this table joins after the change, and reads the store after that.
        let table = cluster.fresh_table().await.ok_or("the store")?;
        let others = || table.members().iter().filter(&is_other);
        let responses =
            runtime_handle.request_each(others().map(|(id, _)| (*id, request.encode())).collect()).await;
        let named = others().zip(responses).map(|((_, other), response)| {
            let name = &other.info.name;
            let response = response.and_then(|bytes| serde_json::from_slice(&bytes).ok());
            Ok((
                name.clone(),
                response.filter(is_acceptable).ok_or_else(|| format!("the cluster member {name}"))?,
            ))
        });
        named.collect::<Result<_, String>>()
    };
    let end = Instant::now() + time;
    let mut silent = "the store".to_owned();
    while Instant::now() < end {
        match timeout_at(end, request_once()).await {
            Ok(Ok(responses)) => return Ok(responses),
            Ok(Err(who)) => silent = who,
            Err(_) => break,
        }
        sleep_until(end.min(Instant::now() + pause)).await;
    }
    Err(silent)
}

/// The number of sessions of each account. `None` if its member does not respond. Each member gets a request only for
/// its own accounts, and no account is loaded.
pub async fn count_sessions(runtime_handle: &RuntimeHandle, accounts: &[BareJid]) -> Vec<Option<u64>> {
    let shares = runtime_handle.group_by_remote_member(accounts).await;
    let request = |accounts: &[BareJid]| {
        ClusterMemberAdminRequest::Sessions { accounts: accounts.iter().map(BareJid::to_string).collect() }
            .encode()
    };
    let requests = shares.iter().map(|(member, accounts)| (*member, request(accounts))).collect();
    let (local, responses) =
        tokio::join!(count_local_sessions(runtime_handle, accounts), runtime_handle.request_each(requests));
    let mut remote = BTreeMap::new();
    for (accounts, response) in shares.values().zip(responses) {
        let counts: Option<Vec<Option<u64>>> =
            response.and_then(|response| serde_json::from_slice(&response).ok());
        let counts = counts.into_iter().flatten().chain(std::iter::repeat(None));
        remote.extend(accounts.iter().zip(counts));
    }
    accounts.iter().zip(local).map(|(account, local)| remote.get(account).copied().unwrap_or(local)).collect()
}

/// The number of sessions of each account at this member. An account that is not loaded has none.
async fn count_local_sessions(runtime_handle: &RuntimeHandle, accounts: &[BareJid]) -> Vec<Option<u64>> {
    let loaded = runtime_handle.loaded_among(accounts).await;
    let mut counts = Vec::with_capacity(accounts.len());
    for account in accounts {
        let reply = match loaded.contains(account) {
            true => {
                runtime_handle.request(EntityKey::User(account.clone()), EntityCommand::ListSessions).await
            }
            false => Some(CommandReply::NotFound),
        };
        counts.push(match reply {
            Some(CommandReply::Sessions(sessions)) => Some(sessions.len() as u64),
            Some(CommandReply::NotFound) => Some(0),
            _ => None,
        });
    }
    counts
}

/// Users that any member has loaded, after `after`. There are at most `limit` of them, and at most
/// [`LOADED_USERS_PAGE_SIZE`]. If there are fewer, no more follow. Every user with a session is included, unless the
/// user's slot is moving.
///
/// # Errors
/// A member does not respond, so its users are unknown.
pub async fn loaded(
    runtime_handle: &RuntimeHandle,
    after: Option<BareJid>,
    limit: usize,
) -> ControlResult<Vec<BareJid>> {
    let request = ClusterMemberAdminRequest::Loaded { after: after.as_ref().map(BareJid::to_string), limit };
    let mut users: BTreeSet<_> = runtime_handle.loaded_users(after, limit).await.into_iter().collect();
    for (name, response) in runtime_handle.request_all_members(request.encode()).await {
        let remote = response.and_then(|response| serde_json::from_slice::<Vec<String>>(&response).ok());
        let silent = || {
            format!(
                "the cluster member {name} does not respond; try again once it responds or has left the cluster"
            )
        };
        let remote = remote.ok_or_else(|| ControlError::unavailable(silent()))?;
        users.extend(remote.iter().filter_map(|user| BareJid::parse(user).ok()));
    }
    Ok(users.into_iter().take(limit).collect())
}
