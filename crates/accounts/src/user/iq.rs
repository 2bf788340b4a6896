//! Requests that the server handles: from an account's own clients to the account, from others to the account, and to
//! the server itself. The list of features has the handlers ([`super::features`]).

use super::User;
use super::feature::IqTarget;
use super::received::rejected;
use super::sessions::Resource;
use crate::user::UserContinuation;
use std::collections::VecDeque;
use std::fmt;
use stentor_engine::{Effects, EntityEvent, ForwardOutcome, Now, QueryResult, RequestId, StoreQuery};
use stentor_entity_core::protocol::operators::OPERATOR_ID_PREFIX;
use stentor_entity_core::protocol::{InternalElement, IqPayload};
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_xml::Element;
use stentor_xmpp::{IqType, Jid, Stanza, StanzaCondition, StanzaError, ns};

/// The number of requests that may wait for the store. Some clients store all their bookmarks at once. When somebody
/// enters a room, all occupants ask for his picture at the same time.
const WAITING_MAX: usize = 1_024;
/// The total size in bytes of the requests that may wait for the store.
const WAITING_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Where a request comes from, and so where its response goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestOrigin {
    /// The account's own resource at this index.
    Client(usize),
    /// Anybody else: another account, another server, or a component in its own name.
    Other,
    /// A component, in the account's name (XEP-0356).
    Component,
    /// An operator, or a session on behalf of its client.
    Operator,
    /// The server itself, which does something for the account.
    Server,
}

impl RequestOrigin {
    /// The index of the resource, if it is one of the account's own.
    pub(crate) fn client(self) -> Option<usize> {
        match self {
            Self::Client(index) => Some(index),
            Self::Other | Self::Component | Self::Operator | Self::Server => None,
        }
    }
}

/// A request to be handled here.
#[derive(Debug)]
pub(crate) struct IqRequest<'a> {
    pub now: Now,
    /// Get or set.
    pub kind: IqType,
    /// The sender.
    pub from: &'a Jid,
    pub origin: RequestOrigin,
    /// The domain of the recipient.
    pub to_domain: &'a str,
    /// The complete stanza.
    pub stanza: &'a Stanza,
    pub payload: Element,
}

impl IqRequest<'_> {
    /// Decodes the payload, which is an internal element.
    pub(crate) fn decode<T: IqPayload>(&self) -> Result<T, StanzaCondition> {
        T::decode(Some(&self.payload)).ok_or(StanzaCondition::BadRequest)
    }
}

/// The result of a request handler.
pub(crate) type HandlerResult = Result<HandlerResponse, StanzaError>;

/// The response to a request that was not refused.
pub(crate) enum HandlerResponse {
    /// An empty result.
    Empty,
    /// A result with this payload.
    Payload(Element),
    /// Store queries, and the function that continues with their results.
    Query(Vec<StoreQuery>, IqContinuation),
    /// The request reads data before it changes them. So it waits until no other exclusive request of this account is
    /// in flight. Then this handler runs.
    Exclusive(ExclusiveHandler),
    /// The handler sends the response itself, now or later.
    Deferred,
}

/// Continues a request with the results of its store queries. None of them is [`QueryResult::Failed`].
pub(crate) type IqContinuation =
    Box<dyn FnOnce(&mut User, &IqRequest<'_>, Vec<QueryResult>, &mut Effects) -> HandlerResult + Send>;

/// Handles an exclusive request once it holds the lock.
pub(crate) type ExclusiveHandler =
    Box<dyn FnOnce(&mut User, &IqRequest<'_>, &mut Effects) -> HandlerResult + Send>;

/// Queues a request for the account's lock, see [`HandlerResponse::Exclusive`].
pub(crate) fn exclusive(
    handler: impl FnOnce(&mut User, &IqRequest<'_>, &mut Effects) -> HandlerResult + Send + 'static,
) -> HandlerResult {
    Ok(HandlerResponse::Exclusive(Box::new(handler)))
}

/// A result with this internal element.
pub(crate) fn respond_with(response: &impl InternalElement) -> HandlerResult {
    Ok(HandlerResponse::Payload(response.to_element()))
}

/// Handles a request.
pub(crate) type IqHandler = fn(&mut User, &IqRequest<'_>, &mut Effects) -> HandlerResult;

/// Exclusive requests that wait for the lock, and pending requests of operators.
#[derive(Default)]
pub(crate) struct PendingIqs {
    /// True if an exclusive request is in flight.
    is_locked: bool,
    /// Exclusive requests that wait for the lock.
    lock_queue: VecDeque<(RequestOrigin, Stanza, ExclusiveHandler)>,
    /// Requests of operators that have no response yet, each with its recipient.
    operator_requests: Vec<(RequestId, Option<Jid>)>,
    /// The request of a client to delete the account, which the server is handling, and its time.
    pub(super) deletion: Option<(Stanza, u64)>,
    /// The last number that a request got.
    last: u64,
}

impl ConstEmpty for PendingIqs {
    const EMPTY: &'static Self = &Self {
        is_locked: false,
        lock_queue: VecDeque::new(),
        operator_requests: Vec::new(),
        deletion: None,
        last: 0,
    };
}

/// A request that waits for the store.
pub(crate) struct SuspendedIq {
    origin: RequestOrigin,
    stanza: Stanza,
    next: IqContinuation,
    /// True if this is an exclusive request. Its response releases the lock.
    holds_lock: bool,
}

impl fmt::Debug for PendingIqs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} turns", self.lock_queue.len())
    }
}

impl PendingIqs {
    /// A number that no other request to this user gets.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Fails the pending requests of operators, since the user is lost.
    pub(crate) fn fail_all(&mut self, effects: &mut Effects) {
        for (request_id, _) in self.operator_requests.drain(..) {
            effects.reply(request_id, stentor_engine::CommandReply::Failed);
        }
    }

    /// Gives an operator's request the id by which its response is recognized.
    pub(crate) fn track_operator_request(&mut self, request_id: RequestId, request: &mut Stanza) {
        request.set_id(Some(&format!("{OPERATOR_ID_PREFIX}{}", request_id.0)));
        if self.operator_requests.len() >= 2 * WAITING_MAX {
            // Another server may never respond.
            self.operator_requests.remove(0);
        }
        self.operator_requests.push((request_id, request.to().cloned()));
    }

    /// True if no operator waits for a response.
    pub(crate) fn has_no_operator_request(&self) -> bool {
        self.operator_requests.is_empty()
    }

    /// Passes a response to the operator whose request it belongs to, if there is one.
    pub(crate) fn respond_to_operator(&mut self, reply: &Stanza, effects: &mut Effects) {
        let request_id =
            reply.id().and_then(|id| id.strip_prefix(OPERATOR_ID_PREFIX)?.parse().ok()).map(RequestId);
        let is_match = |(pending_id, to): &(RequestId, Option<Jid>)| {
            Some(*pending_id) == request_id && to.as_ref() == reply.from()
        };
        if let Some(at) = self.operator_requests.iter().position(is_match) {
            effects.reply(
                self.operator_requests.remove(at).0,
                stentor_engine::CommandReply::Response(reply.clone()),
            );
        }
    }
}

impl User {
    /// Handles a request of an operator, or of a session on behalf of its client.
    pub(crate) fn handle_operator_iq(
        &mut self,
        now: Now,
        request_id: RequestId,
        mut stanza: Stanza,
        effects: &mut Effects,
    ) {
        stanza.set_from(Some(self.jid.to_domain().to_jid()));
        stanza.set_to(Some(self.jid.to_jid()));
        self.pending_iqs.track_operator_request(request_id, &mut stanza);
        self.dispatch_iq(now, RequestOrigin::Operator, IqTarget::Operator, &stanza, effects);
    }

    /// Handles a request from somebody else, to the account or to the server. The server responds for the account.
    pub(crate) fn handle_other_iq(
        &mut self,
        now: Now,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> ForwardOutcome {
        let is_to_uploads = || stanza.to().is_some_and(|to| self.hosts.is_upload_service(to.domain()));
        let target = match (self.jid.local(), self.roster_privilege(stanza)) {
            // Only components get here. For clients, their account handles such requests itself.
            (None, _) if is_to_uploads() => IqTarget::Uploads,
            (None, _) => IqTarget::Server,
            (Some(_), Some(true)) => IqTarget::OwnAccount,
            // XEP-0356 4.3
            (Some(_), Some(false)) => return rejected(StanzaCondition::Forbidden),
            (Some(_), None) => IqTarget::Account,
        };
        self.dispatch_iq(now, RequestOrigin::Other, target, stanza, effects);
        ForwardOutcome::Accepted
    }

    /// Dispatches a request to its handler, and sends the response.
    pub(crate) fn dispatch_iq(
        &mut self,
        now: Now,
        origin: RequestOrigin,
        target: IqTarget,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        let response = match request(now, origin, stanza) {
            Some(_) if self.follows_exclusive_request(origin, stanza) => {
                exclusive(move |user, request, effects| {
                    match user.dispatch_after(0, target, request, effects)? {
                        // The request holds the lock already.
                        HandlerResponse::Exclusive(handler) => handler(user, request, effects),
                        response => Ok(response),
                    }
                })
            }
            Some(request) => self.dispatch_after(0, target, &request, effects),
            None => Err(StanzaCondition::BadRequest.into()),
        };
        self.complete_request(origin, stanza, false, response, effects);
        self.run_exclusive_queue(now, effects);
    }

    /// True if the request has to wait for an exclusive one of its sender (RFC 6120 10.1). The requests of this server's
    /// clients have [waited](super::stream_order) already.
    fn follows_exclusive_request(&self, origin: RequestOrigin, stanza: &Stanza) -> bool {
        if !self.pending_iqs.is_locked || !matches!(origin, RequestOrigin::Other | RequestOrigin::Component) {
            return false;
        }
        let is_earlier = |other_origin: RequestOrigin, other: &Stanza| {
            other_origin == origin && other.from() == stanza.from()
        };
        let holds_lock = |continuation: &UserContinuation| {
            matches!(continuation, UserContinuation::Request(suspended)
                if suspended.holds_lock && is_earlier(suspended.origin, &suspended.stanza))
        };
        self.queries.iter().any(holds_lock)
            || self.pending_iqs.lock_queue.iter().any(|(origin, stanza, _)| is_earlier(*origin, stanza))
    }

    /// Offers a request to the listeners after `listener_index`, and then to the core.
    pub(super) fn dispatch_after(
        &mut self,
        listener_index: u64,
        target: IqTarget,
        request: &IqRequest<'_>,
        effects: &mut Effects,
    ) -> HandlerResult {
        let namespace = request.payload.namespace();
        if (target, namespace, request.kind) == (IqTarget::OwnAccount, ns::ROSTER, IqType::Get) {
            // The client gets the roster's changes, no matter which handler responds.
            self.mark_interested(request, effects);
        }
        self.dispatch_to_listeners(listener_index, target, request, effects).unwrap_or_else(|| {
            self.handler(target, namespace).ok_or(StanzaCondition::ServiceUnavailable)?(
                self, request, effects,
            )
        })
    }

    /// XEP-0356 4.3: whether a component may send this roster request. `None` if it is not a roster request, or not
    /// from a component of this host.
    pub(crate) fn roster_privilege(&self, request: &Stanza) -> Option<bool> {
        if self.account.is_none() || !request.has_child("query", ns::ROSTER) {
            return None;
        }
        Some(self.hosts.privileges(request.from()?, self.jid.domain())?.roster.allows(request.iq_type()))
    }

    /// Reads from the store for a request of the server itself, and continues with the results.
    pub(crate) fn read_for_server(
        &mut self,
        request: &Stanza,
        queries: Vec<StoreQuery>,
        continuation: IqContinuation,
        effects: &mut Effects,
    ) {
        self.complete_request(
            RequestOrigin::Server,
            request,
            false,
            Ok(HandlerResponse::Query(queries, continuation)),
            effects,
        );
    }

    /// Handles a request of the server itself, once it holds the account's lock.
    pub(super) fn run_exclusive_for_server(
        &mut self,
        now: Now,
        request: &Stanza,
        handler: impl FnOnce(&mut Self, &IqRequest<'_>, &mut Effects) -> HandlerResult + Send + 'static,
        effects: &mut Effects,
    ) {
        self.complete_request(RequestOrigin::Server, request, false, exclusive(handler), effects);
        self.run_exclusive_queue(now, effects);
    }

    /// Runs the queued exclusive requests, until one waits for the store.
    fn run_exclusive_queue(&mut self, now: Now, effects: &mut Effects) {
        while !self.pending_iqs.is_locked
            && !self.pending_iqs.lock_queue.is_empty()
            && let Some((origin, stanza, handler)) = self.pending_iqs.lock_queue.pop_front()
        {
            self.pending_iqs.is_locked = true;
            let origin = self.current_origin(origin, &stanza);
            let response = match request(now, origin, &stanza) {
                _ if self.is_removed() => Err(StanzaCondition::ServiceUnavailable.into()),
                Some(request) => handler(self, &request, effects),
                None => Err(StanzaCondition::BadRequest.into()),
            };
            self.complete_request(origin, &stanza, true, response, effects);
        }
    }

    /// True if the account was removed, perhaps while a request waited. Nothing may then be stored for it: it would
    /// belong to the next person who takes the name.
    pub(crate) fn is_removed(&self) -> bool {
        self.account.is_none() && self.jid.local().is_some()
    }

    /// Responds to a request whose handler returned [`HandlerResponse::Deferred`]. The request's payload is not needed.
    pub(super) fn respond_later(&mut self, request: &Stanza, response: HandlerResult, effects: &mut Effects) {
        self.complete_request(
            self.current_origin(RequestOrigin::Other, request),
            request,
            false,
            response,
            effects,
        );
    }

    /// The origin of a request that has waited. Its resource may have another index now. If it has ended, nobody gets
    /// the response.
    fn current_origin(&self, before: RequestOrigin, stanza: &Stanza) -> RequestOrigin {
        let index = || {
            self.resources
                .iter()
                .position(|resource| stanza.from().map(Jid::as_str) == Some(resource.jid.as_str()))
        };
        match before {
            RequestOrigin::Client(_) | RequestOrigin::Other => {
                index().map_or(RequestOrigin::Other, RequestOrigin::Client)
            }
            RequestOrigin::Component | RequestOrigin::Operator | RequestOrigin::Server => before,
        }
    }

    /// The resource that sent a request, if it is one of the account's own.
    pub(super) fn client_of(&mut self, request: &IqRequest<'_>) -> Option<&mut Resource> {
        self.resources.get_mut(request.origin.client()?)
    }

    /// The requests that wait for the store, and then those that wait for the lock.
    pub(crate) fn waiting_requests(&self) -> impl Iterator<Item = (RequestOrigin, &Stanza)> {
        let suspended = self.queries.iter().filter_map(|continuation| match continuation {
            UserContinuation::Request(suspended) => Some((suspended.origin, &suspended.stanza)),
            _ => None,
        });
        suspended.chain(self.pending_iqs.lock_queue.iter().map(|(origin, stanza, _)| (*origin, stanza)))
    }

    /// The requests of others that wait for the store or the lock, for the user that is loaded in the place of this one.
    /// Sessions hand over their own.
    pub(crate) fn pending_requests_of_others(&self) -> Vec<EntityEvent> {
        let of_others = self.waiting_requests().filter(|(origin, _)| *origin == RequestOrigin::Other);
        of_others.map(|(_, stanza)| EntityEvent::Relay(stanza.clone())).collect()
    }

    /// Continues a request with the results of its store queries.
    pub(super) fn resume_request(
        &mut self,
        now: Now,
        suspended: SuspendedIq,
        query_result: Vec<QueryResult>,
        effects: &mut Effects,
    ) {
        let SuspendedIq { origin, stanza, next, holds_lock } = suspended;
        let origin = self.current_origin(origin, &stanza);
        let is_failed =
            query_result.iter().any(|query_result| matches!(query_result, QueryResult::Failed(_)));
        let response = match request(now, origin, &stanza) {
            _ if self.is_removed() => Err(StanzaCondition::ServiceUnavailable.into()),
            Some(request) if !is_failed => next(self, &request, query_result, effects),
            _ => Err(StanzaCondition::InternalServerError.into()),
        };
        self.complete_request(origin, &stanza, holds_lock, response, effects);
        self.run_exclusive_queue(now, effects);
    }

    /// True if no further request of this kind may wait. Requests of the account's own clients, of the server and of
    /// others have separate limits. So nobody else can prevent a login.
    fn is_full_for(&self, stanza: &Stanza) -> bool {
        let sender = |request: &Stanza| {
            let from = request.from().map_or("", Jid::bare);
            [self.jid.as_str(), self.jid.domain()].iter().position(|known| *known == from)
        };
        let pending_iqs = self.waiting_requests().map(|(_, stanza)| stanza);
        let own_sender = sender(stanza);
        let (count, bytes) = pending_iqs
            .filter(|other| sender(other) == own_sender)
            .fold((0, 0), |(count, bytes), other| (count + 1, bytes + other.size()));
        count >= WAITING_MAX || bytes >= WAITING_BYTES_MAX
    }

    fn complete_request(
        &mut self,
        origin: RequestOrigin,
        stanza: &Stanza,
        holds_lock: bool,
        response: HandlerResult,
        effects: &mut Effects,
    ) {
        let reply = match response {
            Ok(HandlerResponse::Empty) => Some(stanza.result_reply(None)),
            Ok(HandlerResponse::Payload(payload)) => Some(stanza.result_reply(Some(&payload))),
            Ok(HandlerResponse::Deferred) => None,
            // A request that holds the lock was counted already.
            Ok(HandlerResponse::Query(..) | HandlerResponse::Exclusive(_))
                if !holds_lock && self.is_full_for(stanza) =>
            {
                let text = format!(
                    "At most {WAITING_MAX} requests, or {WAITING_BYTES_MAX} bytes, can be pending. Try again later."
                );
                effects.limit_reached(text.clone());
                stanza.error_reply(StanzaError::new(StanzaCondition::ResourceConstraint).with_text(text))
            }
            Ok(HandlerResponse::Exclusive(handler)) => {
                self.pending_iqs.lock_queue.push_back((origin, stanza.clone(), handler));
                return;
            }
            Ok(HandlerResponse::Query(queries, next)) => {
                let suspended = SuspendedIq { origin, stanza: stanza.clone(), next, holds_lock };
                return self.queries.query(UserContinuation::Request(Box::new(suspended)), queries, effects);
            }
            Err(error) => stanza.error_reply(error),
        };
        if holds_lock {
            self.pending_iqs.is_locked = false;
        }
        let Some(reply) = reply else { return };
        match origin {
            RequestOrigin::Client(index) => self.reply(index, &reply, effects),
            RequestOrigin::Operator => self.pending_iqs.respond_to_operator(&reply, effects),
            RequestOrigin::Server
                if reply.is_error() && reply.to().is_some_and(|to| to.as_str() == self.jid.as_str()) =>
            {
                self.notify_rejection(&reply, effects);
            }
            RequestOrigin::Other | RequestOrigin::Component | RequestOrigin::Server => {
                self.route(reply, effects)
            }
        }
    }
}

fn request(now: Now, origin: RequestOrigin, stanza: &Stanza) -> Option<IqRequest<'_>> {
    let payload = stanza.payload()?;
    let from = stanza.from()?;
    let to_domain = stanza.to().unwrap_or(from).domain();
    Some(IqRequest { now, kind: stanza.iq_type(), from, origin, to_domain, stanza, payload })
}

/// Refuses a `set` for data that can only be read.
pub(crate) fn require_get(request: &IqRequest<'_>) -> Result<(), StanzaCondition> {
    if request.kind == IqType::Get { Ok(()) } else { Err(StanzaCondition::NotAllowed) }
}
