//! Requests to arbiters, and to other members themselves instead of their entities. The content of requests and
//! responses between members is opaque here.

use crate::limits::{MEMBER_REQUESTS_MAX, MEMBER_RESPONSE_TIMEOUT};
use crate::local::{self, LocalArbiter};
use crate::requester::ResponseSender;
use crate::router::ArbiterRouter;
use crate::start::{RuntimeHandle, RuntimeShared};
use actix::{Handler, Message, MessageResult};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use stentor_cluster::arbiter::{ArbiterDriver, ToClusterMember};
use stentor_engine::{ClusterMemberId, EntityKey, RequestId, RoutingTable, Slot};
use stentor_xmpp::BareJid;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// Handles a request from another member. The response is empty if there is none.
type ClusterMemberRequestHandler =
    Box<dyn Fn(RuntimeHandle, Bytes) -> ClusterMemberResponseFuture + Send + Sync>;
type ClusterMemberResponseFuture = Pin<Box<dyn Future<Output = Bytes> + Send>>;

/// The handler for requests from other members, and the permits that limit the requests in flight.
pub(crate) struct ClusterMemberResponder {
    handler: OnceLock<ClusterMemberRequestHandler>,
    in_flight: Arc<Semaphore>,
}

impl ClusterMemberResponder {
    pub(crate) fn new() -> Self {
        Self { handler: OnceLock::new(), in_flight: Arc::new(Semaphore::new(MEMBER_REQUESTS_MAX)) }
    }
}

/// Requests the users whose entities are on this arbiter: the first `limit` after `after`.
#[derive(Message)]
#[rtype(result = "Vec<BareJid>")]
pub(crate) struct ListLoadedUsers {
    after: Option<EntityKey>,
    limit: usize,
}

/// The names of the members, each with the receiver of its response. Receiving fails if the sender is dropped.
type PendingClusterResponses = Vec<(Box<str>, oneshot::Receiver<Bytes>)>;

/// A request to every other member that has slots.
#[derive(Message)]
#[rtype(result = "PendingClusterResponses")]
pub(crate) struct BroadcastRequest(Bytes);

impl Handler<ListLoadedUsers> for ArbiterRouter {
    type Result = MessageResult<ListLoadedUsers>;

    fn handle(
        &mut self,
        ListLoadedUsers { after, limit }: ListLoadedUsers,
        _: &mut Self::Context,
    ) -> Self::Result {
        let page = |local: &mut LocalArbiter| {
            let behind = local.entities.page(after.as_ref(), usize::MAX);
            let users = behind.filter(|key| matches!(key, EntityKey::User(_)));
            users.take(limit).map(|key| key.jid().clone()).collect()
        };
        MessageResult(local::with(page).unwrap_or_default())
    }
}

impl Handler<BroadcastRequest> for ArbiterRouter {
    type Result = MessageResult<BroadcastRequest>;

    fn handle(&mut self, BroadcastRequest(request): BroadcastRequest, _: &mut Self::Context) -> Self::Result {
        MessageResult(local::with(|local| local.request_all_members(&request)).unwrap_or_default())
    }
}

impl LocalArbiter {
    fn request_all_members(&mut self, request: &Bytes) -> PendingClusterResponses {
        let table = Arc::clone(self.state.table());
        let me = self.shared.member;
        // A member without slots has no entities, and may have no link. If it got the request, an unreachable one would
        // make the whole result incomplete.
        let has_slots = |member: ClusterMemberId| table.slots_of(member).next().is_some();
        let others = table.members().iter().filter(|(member, _)| **member != me && has_slots(**member));
        let responses = others
            .map(|(member, entry)| (entry.info.name.clone(), self.request_member(*member, request.clone())));
        let responses: PendingClusterResponses = responses.collect();
        self.flush();
        responses
    }

    fn request_member(&mut self, member: ClusterMemberId, request: Bytes) -> oneshot::Receiver<Bytes> {
        let (sender, receiver) = oneshot::channel();
        self.decide().send_member_request(member, ResponseSender::Member(sender), request);
        receiver
    }

    /// Handles a request from another member. All but a notice get a response, if only an empty one.
    pub(crate) fn respond_to_member(
        &mut self,
        member: ClusterMemberId,
        request_id: RequestId,
        request: Bytes,
    ) {
        if self.handle_congestion_notice(member, &request)
            || self.handle_relayed(member, request_id, &request)
        {
            return;
        }
        let shared = Arc::clone(&self.shared);
        let permit = Arc::clone(&shared.responder.in_flight).try_acquire_owned();
        let (Some(handler), Ok(permit)) = (shared.responder.handler.get(), permit) else {
            self.send_to_member(member, ToClusterMember::Response(request_id, Bytes::new()));
            return;
        };
        let response = handler(RuntimeHandle { shared: Arc::clone(&shared) }, request);
        spawn_response(member, request_id, permit, response);
    }
}

/// Sends a response to another member when it is ready, and then returns the permit.
pub(crate) fn spawn_response(
    member: ClusterMemberId,
    request_id: RequestId,
    permit: OwnedSemaphorePermit,
    response: impl Future<Output = Bytes> + 'static,
) {
    tokio::task::spawn_local(async move {
        let response = response.await;
        drop(permit);
        local::with(|local| {
            local.send_to_member(member, ToClusterMember::Response(request_id, response));
            local.flush();
        });
    });
}

impl RuntimeShared {
    /// Runs `work` on an arbiter, and returns its result. `None` if the arbiter has ended.
    pub(crate) async fn on_arbiter<R: Send + 'static>(
        &self,
        arbiter: u16,
        work: impl FnOnce(&mut LocalArbiter) -> R + Send + 'static,
    ) -> Option<R> {
        let (sender, receiver) = oneshot::channel();
        self.spawn_on(arbiter.into(), move || drop(sender.send(local::with(work))));
        receiver.await.ok().flatten()
    }

    /// Sets the handler for requests from other members. Until then all responses are empty.
    pub fn set_member_request_handler(
        &self,
        handler: impl Fn(RuntimeHandle, Bytes) -> ClusterMemberResponseFuture + Send + Sync + 'static,
    ) {
        // Only the first call counts.
        let _ = self.responder.handler.set(Box::new(handler));
    }
}

impl RuntimeHandle {
    /// Users whose entities are loaded at this member, in the order of their addresses: at most `limit` after
    /// `after`. If there are fewer, the list is complete. It contains all users who have a session and live here.
    pub async fn loaded_users(&self, after: Option<BareJid>, limit: usize) -> Vec<BareJid> {
        let after = after.map(EntityKey::User);
        let mut users = Vec::new();
        for router in &self.shared.routers {
            users.extend(
                router.0.send(ListLoadedUsers { after: after.clone(), limit }).await.unwrap_or_default(),
            );
        }
        users.sort();
        users.truncate(limit);
        users
    }

    /// Returns the given users whose entities are loaded at this member.
    pub async fn loaded_among(&self, users: &[BareJid]) -> BTreeSet<BareJid> {
        self.select_users(users, |local, key| local.entities.contains_key(key)).await
    }

    /// Returns the given users, except those of which this member knows that they have no session: it serves their
    /// slots, and has not loaded them. While a slot moves, only the entity can tell.
    pub async fn possibly_online_among(&self, users: &[BareJid]) -> BTreeSet<BareJid> {
        self.select_users(users, |local, key| {
            local.entities.contains_key(key) || !local.state.is_open(key.slot())
        })
        .await
    }

    /// Returns the users that `predicate` selects on their arbiters.
    async fn select_users(
        &self,
        users: &[BareJid],
        predicate: fn(&LocalArbiter, &EntityKey) -> bool,
    ) -> BTreeSet<BareJid> {
        let mut by_arbiter = BTreeMap::<u16, Vec<EntityKey>>::new();
        for key in users.iter().cloned().map(EntityKey::User) {
            by_arbiter.entry(self.shared.arbiter_of(&key)).or_default().push(key);
        }
        let mut found = BTreeSet::new();
        for (arbiter, keys) in by_arbiter {
            let selected = self.shared.on_arbiter(arbiter, move |local| {
                let selected = keys.iter().filter(|key| predicate(local, key));
                selected.map(|key| key.jid().clone()).collect::<Vec<_>>()
            });
            found.extend(selected.await.unwrap_or_default());
        }
        found
    }

    /// Groups the given users by the member that owns their slots. Users of this member are left out.
    pub async fn group_by_remote_member(&self, users: &[BareJid]) -> BTreeMap<ClusterMemberId, Vec<BareJid>> {
        let mut shares = BTreeMap::<_, Vec<_>>::new();
        let Some(table) = self.table().await else { return shares };
        for user in users {
            let owner = table.owner(EntityKey::User(user.clone()).slot()).member;
            if let Some(member) = owner.filter(|member| *member != self.shared.member) {
                shares.entry(member).or_default().push(user.clone());
            }
        }
        shares
    }

    /// True if this member owns the slot of this name. Work that one member does for all uses this to choose it. While
    /// a slot moves, two members or none may believe that they own it.
    pub async fn is_in_charge_of(&self, name: &str) -> bool {
        self.table().await.is_some_and(|table| {
            table.owner(Slot::from_key_parts(b's', name)).member == Some(self.shared.member)
        })
    }

    async fn table(&self) -> Option<Arc<RoutingTable>> {
        self.shared.on_arbiter(0, |local| Arc::clone(local.state.table())).await
    }

    /// Sends each of these members its own request. Returns the responses in order, as [`Self::request_all_members`]
    /// does.
    pub async fn request_each(&self, requests: Vec<(ClusterMemberId, Bytes)>) -> Vec<Option<Bytes>> {
        let count = requests.len();
        let receivers = self.shared.on_arbiter(0, |local| {
            let receivers =
                requests.into_iter().map(|(member, request)| local.request_member(member, request));
            let receivers: Vec<_> = receivers.collect();
            local.flush();
            receivers
        });
        let mut responses = collect_responses(receivers.await.unwrap_or_default()).await;
        responses.resize(count, None);
        responses
    }

    /// Sends a request to every other member that has slots. Returns their names and responses. A response is `None` if
    /// it is empty or did not arrive.
    pub async fn request_all_members(&self, request: Bytes) -> Vec<(Box<str>, Option<Bytes>)> {
        let Some(router) = self.shared.routers.first() else { return Vec::new() };
        let receivers = router.0.send(BroadcastRequest(request)).await.unwrap_or_default();
        let (names, receivers): (Vec<_>, Vec<_>) = receivers.into_iter().unzip();
        names.into_iter().zip(collect_responses(receivers).await).collect()
    }
}

/// Waits for the responses of members, all within one timeout.
async fn collect_responses(receivers: Vec<oneshot::Receiver<Bytes>>) -> Vec<Option<Bytes>> {
    let mut responses = Vec::new();
    let end = tokio::time::Instant::now() + MEMBER_RESPONSE_TIMEOUT;
    for receiver in receivers {
        let response = tokio::time::timeout_at(end, receiver).await.ok().and_then(Result::ok);
        responses.push(response.filter(|response| !response.is_empty()));
    }
    responses
}
