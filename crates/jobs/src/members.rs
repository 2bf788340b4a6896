//! Requests between members of a cluster on behalf of an operator, as JSON.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stentor_engine::{ClusterMember, ClusterMemberId, CommandReply, EntityCommand, EntityKey, SessionInfo};
use stentor_runtime::RuntimeHandle;
use stentor_runtime::cluster::ClusterHandle;
use stentor_store::AccountChangePage;
use stentor_xmpp::BareJid;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::comparison::ComparisonRequest;
use crate::limits::{
    BUSY_MEMBER_RETRY_DELAY, BUSY_MEMBER_TIMEOUT, CONCURRENT_SESSION_REQUESTS_MAX, CONTROL_PAGE_ENTRIES_MAX,
    LOADED_USERS_PAGE_SIZE,
};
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
    /// Requests those of these accounts that are loaded; the response is a list of addresses.
    LoadedAmong { accounts: Vec<String> },
    /// See [`account_changes`].
    AccountChanges { from: u64 },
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
    /// Makes the member look for new clean-ups.
    Cleanups,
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
                let accounts = accounts.unwrap_or_default();
                let candidates = administration.possibly_online_among(&accounts).await;
                let sessions = request_sessions(administration, &accounts, &candidates).await;
                serde_json::to_vec(&Vec::from_iter(sessions.iter().map(|list| list.as_ref().map(Vec::len))))
            }
            ClusterMemberAdminRequest::LoadedAmong { accounts } => {
                let accounts = accounts.iter().take(CONTROL_PAGE_ENTRIES_MAX);
                let accounts: Vec<_> = accounts.filter_map(|jid| BareJid::parse(jid).ok()).collect();
                let loaded = administration.loaded_among(&accounts).await;
                serde_json::to_vec(&loaded.iter().map(BareJid::as_str).collect::<Vec<_>>())
            }
            ClusterMemberAdminRequest::AccountChanges { from } => {
                serde_json::to_vec(&account_changes(administration, None, from).await)
            }
            ClusterMemberAdminRequest::Compare(request) => {
                serde_json::to_vec(&self.comparison.respond(&request))
            }
            ClusterMemberAdminRequest::Cleanups => {
                self.cleanup_added.notify_one();
                serde_json::to_vec(&())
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

/// The sessions of each of at most [`CONTROL_PAGE_ENTRIES_MAX`] different accounts. `None` if its member does not
/// respond. It reads no row, and loads an account only if its slot is moving.
pub async fn sessions(runtime_handle: &RuntimeHandle, accounts: &[BareJid]) -> Vec<Option<Vec<SessionInfo>>> {
    let shares = runtime_handle.group_by_remote_member(accounts).await;
    let remote: BTreeSet<&BareJid> = shares.values().flatten().collect();
    let local: Vec<BareJid> = accounts.iter().filter(|account| !remote.contains(account)).cloned().collect();
    let requests = shares.iter().map(|(member, share)| count_sessions_at(runtime_handle, *member, share));
    let (mut candidates, counts) =
        tokio::join!(runtime_handle.possibly_online_among(&local), join_all(requests));
    let mut unknown = Vec::new();
    for (share, counts) in shares.values().zip(counts) {
        for (index, account) in share.iter().enumerate() {
            match counts.get(index).copied().flatten() {
                None => unknown.push(account),
                Some(0) => {}
                Some(_) => {
                    candidates.insert(account.clone());
                }
            }
        }
    }
    let mut sessions = request_sessions(runtime_handle, accounts, &candidates).await;
    for (account, own) in accounts.iter().zip(&mut sessions) {
        if unknown.contains(&account) {
            *own = None;
        }
    }
    sessions
}

/// The number of sessions of each of these accounts of another member. Empty if it does not respond.
async fn count_sessions_at(
    runtime_handle: &RuntimeHandle,
    member: ClusterMemberId,
    accounts: &[BareJid],
) -> Vec<Option<u64>> {
    let accounts = accounts.iter().map(BareJid::to_string).collect();
    let request = ClusterMemberAdminRequest::Sessions { accounts }.encode();
    let end = Instant::now() + BUSY_MEMBER_TIMEOUT;
    while Instant::now() < end {
        let mut responses = runtime_handle.request_each(vec![(member, request.clone())]).await;
        if let Some(response) = responses.pop().flatten() {
            return serde_json::from_slice(&response).unwrap_or_default();
        }
        sleep_until(Instant::now() + BUSY_MEMBER_RETRY_DELAY).await;
    }
    Vec::new()
}

/// The sessions of each account. Only the `candidates` are asked, and the others have none. `None` if one does not
/// respond.
async fn request_sessions(
    runtime_handle: &RuntimeHandle,
    accounts: &[BareJid],
    candidates: &BTreeSet<BareJid>,
) -> Vec<Option<Vec<SessionInfo>>> {
    let mut sessions = Vec::with_capacity(accounts.len());
    for batch in accounts.chunks(CONCURRENT_SESSION_REQUESTS_MAX) {
        let requests = batch.iter().map(|account| async move {
            if !candidates.contains(account) {
                return Some(Vec::new());
            }
            match runtime_handle
                .request(EntityKey::User(account.clone()), EntityCommand::ListSessions)
                .await?
            {
                CommandReply::Sessions(sessions) => Some(sessions),
                CommandReply::NotFound => Some(Vec::new()),
                _ => None,
            }
        });
        sessions.extend(join_all(requests).await);
    }
    sessions
}

/// Those of at most [`CONTROL_PAGE_ENTRIES_MAX`] accounts that their members have loaded. They include all accounts of a
/// member that does not respond.
pub async fn loaded_among(runtime_handle: &RuntimeHandle, accounts: &[BareJid]) -> BTreeSet<BareJid> {
    let shares = runtime_handle.group_by_remote_member(accounts).await;
    let request = |accounts: &[BareJid]| {
        let accounts = accounts.iter().map(BareJid::to_string).collect();
        ClusterMemberAdminRequest::LoadedAmong { accounts }.encode()
    };
    let requests = shares.iter().map(|(member, accounts)| (*member, request(accounts))).collect();
    let (mut loaded, responses) =
        tokio::join!(runtime_handle.loaded_among(accounts), runtime_handle.request_each(requests));
    for (accounts, response) in shares.into_values().zip(responses) {
        match response.and_then(|response| serde_json::from_slice::<Vec<String>>(&response).ok()) {
            Some(remote) => loaded.extend(remote.iter().filter_map(|user| BareJid::parse(user).ok())),
            None => loaded.extend(accounts),
        }
    }
    loaded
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

/// The next [`CONTROL_PAGE_ENTRIES_MAX`] changes of accounts at another member, or with `None` at this one. See
/// [`stentor_store::Store::account_changes`]. Returns `None` if the member does not respond.
pub async fn account_changes(
    runtime_handle: &RuntimeHandle,
    member: Option<ClusterMemberId>,
    from: u64,
) -> Option<AccountChangePage> {
    let Some(member) = member else {
        return Some(runtime_handle.store().account_changes(from, CONTROL_PAGE_ENTRIES_MAX));
    };
    let request = ClusterMemberAdminRequest::AccountChanges { from }.encode();
    let response = runtime_handle.request_each(vec![(member, request)]).await.pop()??;
    serde_json::from_slice(&response).ok()
}
