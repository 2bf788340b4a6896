//! Requests that wait for a response. Most come from administration commands.

use crate::limits::PENDING_REQUESTS_MAX;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use stentor_engine::{ClusterMemberId, RequestId, Slot};

/// A part of this process that waits for a response.
pub trait Requester {
    /// True if the requester no longer waits.
    fn is_closed(&self) -> bool;
}

/// The sender of a request.
#[derive(Debug)]
pub(super) enum RequestOrigin<A> {
    /// A requester in this process.
    Local(A),
    /// Another member, and the id that the request has there.
    Member(ClusterMemberId, RequestId),
}

#[derive(Debug)]
struct PendingRequest<A> {
    origin: RequestOrigin<A>,
    /// The member that must respond, if it is another one.
    responder: Option<ClusterMemberId>,
    /// The slot of the local entity that has received the request.
    slot: Option<Slot>,
}

/// The pending requests of one member, which its arbiters share.
#[derive(Debug)]
pub struct PendingRequests<A> {
    waiting: Mutex<HashMap<RequestId, PendingRequest<A>>>,
    next: AtomicU64,
    max: AtomicUsize,
}

impl<A: Requester> Default for PendingRequests<A> {
    fn default() -> Self {
        // No request has the id 0.
        Self {
            waiting: Mutex::new(HashMap::new()),
            next: AtomicU64::new(1),
            max: AtomicUsize::new(PENDING_REQUESTS_MAX),
        }
    }
}

impl<A: Requester> PendingRequests<A> {
    fn lock(&self) -> MutexGuard<'_, HashMap<RequestId, PendingRequest<A>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Raises the limit of pending requests, for a kind of request that has a limit of its own.
    pub fn raise_limit(&self, requests: usize) {
        self.max.fetch_add(requests, Ordering::Relaxed);
    }

    /// The number of requests that wait for a response.
    pub fn waiting(&self) -> usize {
        self.lock().len()
    }

    /// Registers a requester, and returns the id of its request. `None` if too many requests are pending.
    pub fn register(&self, requester: A) -> Option<RequestId> {
        self.insert(RequestOrigin::Local(requester))
    }

    /// Registers a request of another member. `request_id` is its id at that member.
    pub(super) fn register_remote(
        &self,
        member: ClusterMemberId,
        request_id: RequestId,
    ) -> Option<RequestId> {
        self.insert(RequestOrigin::Member(member, request_id))
    }

    fn insert(&self, origin: RequestOrigin<A>) -> Option<RequestId> {
        let mut waiting = self.lock();
        let max = self.max.load(Ordering::Relaxed);
        if waiting.len() >= max {
            waiting.retain(|_, request| match &request.origin {
                RequestOrigin::Local(requester) => !requester.is_closed(),
                RequestOrigin::Member(..) => true,
            });
        }
        if waiting.len() >= max {
            return None;
        }
        let request_id = RequestId(self.next.fetch_add(1, Ordering::Relaxed));
        waiting.insert(request_id, PendingRequest { origin, responder: None, slot: None });
        Some(request_id)
    }

    /// Removes a request, and returns its origin. `None` if nobody waits for the response.
    pub(super) fn take(&self, request_id: RequestId) -> Option<RequestOrigin<A>> {
        self.lock().remove(&request_id).map(|waiting| waiting.origin)
    }

    /// Removes a request only if another member sent it. Returns that member and the request's id there.
    pub(super) fn take_remote(&self, request_id: RequestId) -> Option<(ClusterMemberId, RequestId)> {
        let mut waiting = self.lock();
        let &RequestOrigin::Member(member, number) = &waiting.get(&request_id)?.origin else { return None };
        waiting.remove(&request_id);
        Some((member, number))
    }

    /// Records that the request was sent to that member, or was returned (`None`).
    pub(super) fn set_responder(&self, request_id: RequestId, member: Option<ClusterMemberId>) {
        if let Some(waiting) = self.lock().get_mut(&request_id) {
            waiting.responder = member;
        }
    }

    /// Records that an entity of this slot has received the request.
    pub(super) fn set_delivered(&self, request_id: RequestId, slot: Slot) {
        if let Some(waiting) = self.lock().get_mut(&request_id) {
            waiting.slot = Some(slot);
        }
    }

    /// The requests that entities of the selected slots have received and not yet replied to, oldest first.
    pub(super) fn delivered_in(&self, is_selected: impl Fn(Slot) -> bool) -> Vec<RequestId> {
        let waiting = self.lock();
        let selected = waiting.iter().filter(|(_, request)| request.slot.is_some_and(&is_selected));
        let mut requests: Vec<RequestId> = selected.map(|(request_id, _)| *request_id).collect();
        requests.sort_unstable_by_key(|request_id| request_id.0);
        requests
    }

    /// Drops the requests from and to a member that was removed.
    pub(super) fn on_member_removed(&self, member: ClusterMemberId) {
        let is_of =
            |origin: &RequestOrigin<A>| matches!(origin, RequestOrigin::Member(of, _) if *of == member);
        self.lock().retain(|_, waiting| waiting.responder != Some(member) && !is_of(&waiting.origin));
    }
}
