//! Questions that wait for an answer. Most come from administration commands.

use crate::limits::PENDING_REQUESTS_MAX;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use stentor_engine::{MemberId, RequestId, Slot};

/// A part of this process that waits for an answer.
pub trait Requester {
    /// True if the asker no longer waits.
    fn is_closed(&self) -> bool;
}

/// The one who asked.
#[derive(Debug)]
pub(super) enum RequestOrigin<A> {
    /// An asker in this process.
    Local(A),
    /// Another member, and the number that the question has there.
    Member(MemberId, RequestId),
}

#[derive(Debug)]
struct PendingRequest<A> {
    origin: RequestOrigin<A>,
    /// The member that must answer, if it is another one.
    responder: Option<MemberId>,
    /// The slot of the entity of this member that has got the question.
    slot: Option<Slot>,
}

/// The questions of one member, which its arbiters share.
#[derive(Debug)]
pub struct PendingRequests<A> {
    waiting: Mutex<HashMap<RequestId, PendingRequest<A>>>,
    next: AtomicU64,
    max: AtomicUsize,
}

impl<A: Requester> Default for PendingRequests<A> {
    fn default() -> Self {
        // No question has the number 0.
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

    /// Raises the limit of open questions, for a kind of question that has a limit of its own.
    pub fn raise_limit(&self, requests: usize) {
        self.max.fetch_add(requests, Ordering::Relaxed);
    }

    /// The number of questions that wait for an answer.
    pub fn waiting(&self) -> usize {
        self.lock().len()
    }

    /// Registers an asker, and returns the number of its question. `None` if too many questions are open.
    pub fn register(&self, requester: A) -> Option<RequestId> {
        self.insert(RequestOrigin::Local(requester))
    }

    /// Registers a question of another member. `request_id` is its number at that member.
    pub(super) fn register_remote(&self, member: MemberId, request_id: RequestId) -> Option<RequestId> {
        self.insert(RequestOrigin::Member(member, request_id))
    }

    fn insert(&self, origin: RequestOrigin<A>) -> Option<RequestId> {
        let mut request = self.lock();
        let max = self.max.load(Ordering::Relaxed);
        if request.len() >= max {
            request.retain(|_, request| match &request.origin {
                RequestOrigin::Local(requester) => !requester.is_closed(),
                RequestOrigin::Member(..) => true,
            });
        }
        if request.len() >= max {
            return None;
        }
        let request_id = RequestId(self.next.fetch_add(1, Ordering::Relaxed));
        request.insert(request_id, PendingRequest { origin, responder: None, slot: None });
        Some(request_id)
    }

    /// Removes a question, and returns the one who asked. `None` if nobody waits for the answer.
    pub(super) fn take(&self, request_id: RequestId) -> Option<RequestOrigin<A>> {
        self.lock().remove(&request_id).map(|waiting| waiting.origin)
    }

    /// The same, but only if another member asked. Returns also the question's number there.
    pub(super) fn take_remote(&self, request_id: RequestId) -> Option<(MemberId, RequestId)> {
        let mut waiting = self.lock();
        let &RequestOrigin::Member(member, number) = &waiting.get(&request_id)?.origin else { return None };
        waiting.remove(&request_id);
        Some((member, number))
    }

    /// The question was sent to that member, or was returned (`None`).
    pub(super) fn set_responder(&self, request_id: RequestId, member: Option<MemberId>) {
        if let Some(waiting) = self.lock().get_mut(&request_id) {
            waiting.responder = member;
        }
    }

    /// An entity of this slot has got the question.
    pub(super) fn set_delivered(&self, request_id: RequestId, slot: Slot) {
        if let Some(waiting) = self.lock().get_mut(&request_id) {
            waiting.slot = Some(slot);
        }
    }

    /// The questions that entities of the selected slots have got and not answered, oldest first.
    pub(super) fn delivered_in(&self, is_selected: impl Fn(Slot) -> bool) -> Vec<RequestId> {
        let waiting = self.lock();
        let meant = waiting.iter().filter(|(_, it)| it.slot.is_some_and(&is_selected));
        let mut requests: Vec<RequestId> = meant.map(|(request_id, _)| *request_id).collect();
        requests.sort_unstable_by_key(|request_id| request_id.0);
        requests
    }

    /// A member was removed. Its own questions are dropped, and those that it should answer.
    pub(super) fn on_member_removed(&self, member: MemberId) {
        let is_of =
            |origin: &RequestOrigin<A>| matches!(origin, RequestOrigin::Member(of, _) if *of == member);
        self.lock().retain(|_, waiting| waiting.responder != Some(member) && !is_of(&waiting.origin));
    }
}
