//! XEP-0356 Privileged Entity, version 0.4.1: components that read and change rosters, send messages and requests in
//! users' names, and see who is online. The [`ComponentPrivileges`] of each component say which of these it may do.

use crate::user::{
    AccountFact, AccountListener, FilterStage, FilterStep, HandlerResponse, HandlerResult, IqRequest,
    IqTarget, ProtocolFeature, RequestOrigin,
};
use stentor_engine::ForwardOutcome;
use stentor_entity_core::hosts::privileged::{ON_BEHALF_ID_PREFIX, REQUESTS_ON_BEHALF, forwarded};
use stentor_entity_core::stanza::limit;
use stentor_entity_core::{ComponentPrivileges, PresenceAccess, RouteTarget, protocol};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Jid, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind, ns};

const FEATURE: ProtocolFeature = ProtocolFeature {
    namespaces: &[ns::PRIVILEGE],
    ..ProtocolFeature::named("XEP-0356", "Privileged Entity", "0.4.1")
};

/// Requests in one user's name that may wait for a response.
const PENDING_MAX: usize = 64;
/// The age, in milliseconds, at which an unanswered request has to make room for a new one.
const RESPONSE_TIMEOUT: u64 = 60_000;

/// Requests that components have sent in a user's name.
#[derive(Debug, Default)]
pub(crate) struct PrivilegeListener {
    pending: Vec<PendingPrivilegedIq>,
    /// The number of the last one.
    last: u64,
}

/// A request that waits for its response.
#[derive(Debug)]
struct PendingPrivilegedIq {
    /// The id with which it was sent.
    id: String,
    /// The id that the component chose.
    original_id: String,
    /// The component's own request, which contains it.
    outer: Stanza,
    /// When it times out, on the monotonic clock.
    deadline: u64,
}

/// The stanza that a component has packed into one of its own.
fn stanza(element: &Element) -> Result<Stanza, StanzaCondition> {
    let mut text = String::new();
    element.write_to(ns::CLIENT, &mut text);
    let mut stanza = Stanza::parse(&text).map_err(|_| StanzaCondition::BadRequest)?;
    protocol::strip(&mut stanza).map_err(|_| StanzaCondition::Forbidden)?;
    Ok(stanza)
}

impl AccountListener for PrivilegeListener {
    const FEATURES: &[ProtocolFeature] = &[FEATURE];
    const OUTLIVES_ACCOUNT: bool = true;

    #[inline]
    fn on_fact(account: &mut PrivilegeView<'_>, fact: AccountFact<'_>) {
        match fact {
            // 6.1. The component's entity keeps the current state, for when the component reconnects.
            AccountFact::PresenceBroadcast(presence) => {
                account.forward_presence(presence, |rights| rights.presence != PresenceAccess::Nobody)
            }
            AccountFact::PresenceReceived(presence) => account.forward_contact_presence(presence),
            AccountFact::RosterChanged(query) => account.push_to_components(query),
            AccountFact::IqResponse(None, response) => account.forward_iq_response(response),
            _ => {}
        }
    }

    #[inline]
    fn filter_incoming(
        account: &mut PrivilegeView<'_>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        match (filter_stage, stanza.kind()) {
            // There need not be an account: a component may also speak for the server.
            (FilterStage::Guarded, StanzaKind::Message) => account.send_on_behalf(stanza),
            (FilterStage::Last, StanzaKind::Iq) => account.reject_misdirected(stanza),
            _ => FilterStep::Continue,
        }
    }

    fn handle_iq(
        account: &mut PrivilegeView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        (iq_target == IqTarget::Account && request.payload.namespace() == ns::PRIVILEGE)
            .then(|| account.send_iq_on_behalf(request))
    }
}

/// An account with the requests in its name.
type PrivilegeView<'a> = crate::user::AccountView<'a, PrivilegeListener>;

impl PrivilegeView<'_> {
    /// 7.4: sends the presence of a contact to components, also while the user is offline. Several users can have the
    /// same contact. The components' entities make sure that each component gets the presence only once.
    pub(crate) fn forward_contact_presence(&mut self, presence: &Stanza) {
        let item = presence.from().and_then(|from| self.roster().get(&from.to_bare()));
        let is_visible =
            matches!(presence.presence_type(), PresenceType::Available | PresenceType::Unavailable);
        if is_visible && item.is_some_and(|item| item.subscription.state.is_to()) {
            self.forward_presence(presence, |rights| rights.presence == PresenceAccess::Contacts);
        }
    }

    fn forward_presence(&mut self, presence: &Stanza, has_right: impl Fn(ComponentPrivileges) -> bool) {
        for to in self.components_with(has_right) {
            self.send_copy(presence, to);
        }
    }

    /// The components that have such rights over this account.
    fn components_with(&self, has_right: impl Fn(ComponentPrivileges) -> bool) -> Vec<Jid> {
        let components = &self.hosts().components;
        let is_privileged = move |domain: &&str| {
            components.get(domain).is_some_and(|component| has_right(component.privileges))
        };
        let privileged = components.for_host(self.jid().domain()).filter(is_privileged);
        privileged.filter_map(|domain| Jid::parse(domain).ok()).collect()
    }

    /// 4.4: sends a change of the roster to the components that may read it.
    pub(crate) fn push_to_components(&mut self, query: &Element) {
        for to in self.components_with(ComponentPrivileges::gets_pushes) {
            let push = Stanza::iq(IqType::Set, &format!("push-{}", self.roster().version));
            self.send_copy(&push.with_from(self.jid()).with(query), to);
        }
    }

    /// 4.3: sends the message that a component wants to send in this user's name, or in that of the server.
    pub(crate) fn send_on_behalf(&mut self, outer: &Stanza) -> FilterStep {
        let Some(message) = forwarded(outer) else { return FilterStep::Continue };
        // 4.1: the sender must be the server, or the bare address of one of its users.
        let exists = self.status().exists || self.jid().local().is_none();
        let is_allowed =
            exists && self.hosts().impersonated_sender(outer).is_some_and(|named| named == *self.jid());
        let inner = if is_allowed { stanza(&message) } else { Err(StanzaCondition::Forbidden) };
        match inner.map_err(StanzaError::from).and_then(|inner| self.send(RequestOrigin::Component, inner)) {
            Ok(()) => FilterStep::CONSUMED,
            Err(error) => FilterStep::Done(ForwardOutcome::Rejected(error)),
        }
    }

    /// 5.3: refuses a request that a component sends in a user's name to another address than the user's bare one.
    /// Clients must not get such requests.
    pub(crate) fn reject_misdirected(&self, request: &Stanza) -> FilterStep {
        let component = request.from().and_then(|from| self.hosts().privileges(from, self.jid().domain()));
        let is_of_user = self.status().exists && request.to().is_some_and(Jid::is_bare);
        let is_misdirected = matches!(request.iq_type(), IqType::Get | IqType::Set)
            && component.is_some()
            && !is_of_user
            && request.has_child("privileged_iq", ns::PRIVILEGE);
        let refused = || ForwardOutcome::Rejected(StanzaCondition::Forbidden.into());
        if is_misdirected { FilterStep::Done(refused()) } else { FilterStep::Continue }
    }

    /// 5.3: a component sends a request in the user's name.
    fn send_iq_on_behalf(&mut self, request: &IqRequest<'_>) -> HandlerResult {
        if !self.status().exists {
            return Err(StanzaCondition::ServiceUnavailable.into());
        }
        let rights = self.hosts().privileges(request.from, self.jid().domain());
        let rights = rights.ok_or(StanzaCondition::ServiceUnavailable)?;
        let inner =
            request.payload.child("iq", ns::CLIENT).ok_or(match request.payload.children().next() {
                Some(_) => StanzaCondition::Forbidden,
                None => StanzaCondition::BadRequest,
            })?;
        let mut inner = stanza(&inner.to_element())?;
        let payload = inner.payload().ok_or(StanzaCondition::BadRequest)?;
        let is_same = inner.kind() == StanzaKind::Iq && inner.iq_type() == request.kind;
        let is_own = inner.from().is_none_or(|from| from.as_str() == self.jid().as_str());
        let is_allowed = rights.iq.allows(request.kind) && REQUESTS_ON_BEHALF.contains(&payload.namespace());
        if !(is_same && is_own && is_allowed) {
            return Err(StanzaCondition::Forbidden.into());
        }
        if self.pending.len() >= PENDING_MAX {
            self.fail_overdue_requests();
        }
        if self.pending.len() >= PENDING_MAX {
            return Err(limit::full("pending requests on behalf of a user", PENDING_MAX));
        }
        self.last += 1;
        let number = self.last;
        let component = request.from.domain();
        let id = format!("{ON_BEHALF_ID_PREFIX}{}-{number}-{component}", request.now.unix);
        let original_id = inner.id().unwrap_or_default().to_owned();
        let outer = request.stanza.clone();
        let deadline = request.now.monotonic + RESPONSE_TIMEOUT;
        inner.set_id(Some(&id));
        self.pending.push(PendingPrivilegedIq { id, original_id, outer, deadline });
        inner.set_from(Some(self.jid().to_jid()));
        let to = inner.to().cloned().unwrap_or_else(|| self.jid().to_jid());
        let is_here = to.as_str() == self.jid().as_str() || self.hosts().resolve(&to) == RouteTarget::Server;
        inner.set_to(Some(to));
        // The response is sent to the account's address, wherever it comes from.
        if is_here {
            self.handle_iq(RequestOrigin::Component, IqTarget::for_own_request(&inner, self.hosts()), &inner);
        } else if let Err(error) = self.send_component_request(inner) {
            self.pending.pop();
            return Err(error);
        }
        Ok(HandlerResponse::Deferred)
    }

    /// Responds with an error to the requests that have timed out.
    fn fail_overdue_requests(&mut self) {
        let now = self.now.monotonic;
        let overdue: Vec<_> = self.pending.extract_if(.., |request| request.deadline <= now).collect();
        for PendingPrivilegedIq { outer, .. } in overdue {
            let reply = outer.error_reply(StanzaCondition::RemoteServerTimeout.into());
            if let (Some(reply), Some(component)) = (reply, outer.from()) {
                self.send_copy(&reply, component.clone());
            }
        }
    }

    /// Passes the response to a request in the user's name on to its component. Other stanzas are ignored.
    pub(crate) fn forward_iq_response(&mut self, response: &Stanza) {
        let iq = |iq: &PendingPrivilegedIq| {
            let request = iq.outer.payload();
            let request = request.as_ref().and_then(|request| request.child("iq", ns::CLIENT));
            // Only the recipient of the request may respond to it.
            let to = request.and_then(|request| request.attribute("to")).and_then(|to| Jid::parse(to).ok());
            let to = to.unwrap_or_else(|| self.jid().to_jid());
            response.id() == Some(&*iq.id) && response.from().is_none_or(|from| *from == to)
        };
        let Some(index) = self.pending.iter().position(iq) else { return };
        let PendingPrivilegedIq { original_id, outer, .. } = self.pending.swap_remove(index);
        let mut inner = response.clone();
        inner.set_id(Some(&original_id));
        let text = String::from_utf8_lossy(&inner.to_bytes()).into_owned();
        let Ok(inner) = Element::parse(&text, ns::CLIENT) else { return };
        let forwarded = ElementBuilder::new("privilege", ns::PRIVILEGE).open("forwarded", ns::FORWARD);
        // The outer response has the type of the inner one.
        let mut reply = Stanza::iq(response.iq_type(), outer.id().unwrap_or_default()).with_from(self.jid());
        reply.push(&forwarded.child(inner.root()).close().build());
        if let Some(to) = outer.from() {
            self.send_copy(&reply, to.clone());
        }
    }
}
