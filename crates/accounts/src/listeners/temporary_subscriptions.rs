//! Ends the PubSub subscriptions that last only as long as a session: temporary ones (XEP-0060, "Temporary
//! Subscriptions"), and those of a resource that the server has chosen.
//!
//! A service of this server notifies the account of each. For personal nodes and other servers, the account reads its
//! clients' requests. When the session has ended, it sends an ordinary request to unsubscribe, until that has a response.
//! Each subscription has a record, with which the account is loaded after a crash.

use crate::user::{
    AccountFact, AccountListener, AccountView, FilterStage, FilterStep, HandlerResult, IqRequest, IqTarget,
    Resource,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::FormatChange;
use stentor_entity_core::account_model::SUSPENDED;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::node_model::{EXPIRE_WITH_PRESENCE, action_element, address};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{OnlyIfTemporary, TemporarySubscriptionNotice};
use stentor_entity_core::stanza::xep_0004_forms::SubmittedForm;
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{
    IqType, Jid, PresenceType, Stanza, StanzaKind, has_device_name, is_guest, is_unnamed_resource, ns,
};

/// The prefix of the records in the collection `state`. A record's name is also the id of its request.
const RECORD_PREFIX: &str = "temporary ";
/// The name of the record that has the account loaded with its slot.
const PRELOAD_RECORD: &str = "temporary-subscriptions";
/// The temporary subscriptions of one account: ten dashboards with 1,000 nodes each.
const SUBSCRIPTIONS_MAX: usize = 10_000;
/// Milliseconds between the requests to unsubscribe, and their number. They outlast an outage of an hour.
const RETRY_INTERVAL: u64 = 30_000;
const REQUESTS_MAX: u8 = 120;
/// Milliseconds that sessions have to attach after the account was loaded, and after a takeover that has missed a member.
const ATTACH_DELAY: u64 = 5_000;
const LATE_ATTACH_DELAY: u64 = 120_000;

const RETRY_TIMER: u64 = 0;
const ATTACH_TIMER: u64 = 1;

/// The account's subscriptions that end with a session.
#[derive(Debug, Default)]
pub(crate) struct TemporarySubscriptions {
    /// The subscriptions by the names of their records.
    all: BTreeMap<String, TemporarySubscription>,
    check: SessionCheck,
}

/// The state of the comparison of the subscriptions with the account's resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SessionCheck {
    /// No resource has ended since the last one.
    #[default]
    Done,
    /// The subscriptions were loaded from the store.
    Loaded,
    /// It waits for [`ATTACH_TIMER`].
    Postponed,
    /// It runs at the end of the event.
    Due,
}

#[derive(Debug, Serialize, Deserialize)]
struct TemporarySubscription {
    v: u8,
    /// The address of the service, or of the account that has the node.
    service: String,
    node: String,
    /// The subscribed resourcepart or tag. `None` for the bare address.
    device: Option<String>,
    /// When the newest of its sessions began, in milliseconds since 1970 UTC. `None` once they have ended.
    since: Option<u64>,
    #[serde(rename = "presence")]
    ends_with_presence: bool,
    /// The requests to unsubscribe since the account was loaded.
    #[serde(skip)]
    requests: u8,
}

impl TemporarySubscription {
    fn new(service: &str, node: &str, subscriber: &Jid, ends_with_presence: bool) -> Self {
        Self {
            v: 1,
            service: service.to_owned(),
            node: node.to_owned(),
            device: subscriber.resource().map(str::to_owned),
            since: None,
            ends_with_presence,
            requests: 0,
        }
    }

    fn record_name(&self) -> String {
        let device = self.device.as_deref().unwrap_or_default();
        format!(
            "{RECORD_PREFIX}{}",
            DedupKey::from_parts([self.service.as_str(), self.node.as_str(), device])
        )
    }

    /// True if its notifications reach the client with this resourcepart.
    fn reaches(&self, resource: &str) -> bool {
        self.device.as_deref().is_none_or(|name| has_device_name(resource, name))
    }

    /// True if it lasts as long as this client's session. A later session with the same name does not prolong it.
    fn is_held_by(&self, client: &Resource) -> bool {
        self.reaches(client.name()) && self.since.is_some_and(|since| client.since <= since)
    }
}

type TemporaryView<'a> = AccountView<'a, TemporarySubscriptions>;

impl AccountListener for TemporarySubscriptions {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[(RECORD_PREFIX, |subscriptions, record| {
        if let Some(subscription) = stored::decode::<TemporarySubscription>(record) {
            subscriptions.all.insert(subscription.record_name(), subscription);
            subscriptions.check = SessionCheck::Loaded;
        }
    })];

    #[inline]
    fn on_fact(account: &mut TemporaryView<'_>, fact: AccountFact<'_>) {
        match fact {
            AccountFact::EventEnd { is_reattaching: false } => {
                match account.existing_state().map(|state| state.check) {
                    Some(SessionCheck::Loaded) => account.postpone_check(),
                    Some(SessionCheck::Due) => account.check_sessions(),
                    Some(SessionCheck::Done | SessionCheck::Postponed) | None => {}
                }
            }
            AccountFact::ResourceEnded
                if account.has_subscriptions() && account.check == SessionCheck::Done =>
            {
                account.check = SessionCheck::Due;
            }
            AccountFact::PresenceBroadcast(presence) if account.has_subscriptions() => {
                account.on_presence(presence)
            }
            AccountFact::IqResponse(None, response) if account.has_subscriptions() => {
                account.on_response(response)
            }
            _ => {}
        }
    }

    #[inline]
    fn filter_incoming(account: &mut TemporaryView<'_>, stage: FilterStage, stanza: &Stanza) -> FilterStep {
        if stage != FilterStage::First || stanza.kind() != StanzaKind::Message {
            return FilterStep::Continue;
        }
        let Some(node) = stanza.from().filter(|from| from.is_bare()) else { return FilterStep::Continue };
        let Some(notice) = TemporarySubscriptionNotice::from_stanza(stanza) else {
            return FilterStep::Continue;
        };
        if let Some(name) = address::node_name(&node.to_bare()) {
            account.add(TemporarySubscription::new(
                node.domain(),
                &name,
                &notice.jid,
                notice.ends_with_presence,
            ));
        }
        FilterStep::CONSUMED
    }

    fn rewrite_outgoing(account: &mut TemporaryView<'_>, _client: usize, stanza: &mut Stanza) {
        if stanza.kind() == StanzaKind::Iq
            && stanza.iq_type() == IqType::Set
            && let Some(service) = stanza.to()
            && !account.hosts().is_pubsub_service(service.domain())
            && let Some(payload) = stanza.child("pubsub", ns::PUBSUB)
        {
            account.on_client_request(service.as_str(), &payload);
        }
    }

    fn handle_iq(
        account: &mut TemporaryView<'_>,
        target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        let is_change = request.kind == IqType::Set && request.payload.namespace() == ns::PUBSUB;
        if matches!(target, IqTarget::OwnAccount) && is_change {
            let own = account.jid().clone();
            account.on_client_request(own.as_str(), &request.payload);
        }
        None
    }

    fn on_timer(account: &mut TemporaryView<'_>, timer: u64) {
        if timer == ATTACH_TIMER {
            account.check = SessionCheck::Due;
            return;
        }
        for name in account.names_where(|subscription| subscription.requests > 0) {
            account.unsubscribe(&name);
        }
    }

    fn is_idle(&self) -> bool {
        self.all.is_empty()
    }
}

impl TemporaryView<'_> {
    fn has_subscriptions(&self) -> bool {
        self.existing_state().is_some_and(|subscriptions| !subscriptions.all.is_empty())
    }

    fn names_where(&self, predicate: impl Fn(&TemporarySubscription) -> bool) -> Vec<String> {
        self.all
            .iter()
            .filter(|(_, subscription)| predicate(subscription))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Follows a client's request to a personal node or to another server.
    fn on_client_request(&mut self, service: &str, payload: &Element) {
        let Some(action) = action_element(payload) else { return };
        let Some((node, jid)) = action.attribute("node").zip(action.attribute("jid")) else { return };
        let Some(subscriber) = Jid::parse(jid).ok().filter(|jid| jid.bare() == self.jid().as_str()) else {
            return;
        };
        let (expire, presence) = EXPIRE_WITH_PRESENCE;
        let options = payload
            .child("options", ns::PUBSUB)
            .and_then(SubmittedForm::find_in)
            .filter(|form| !form.is_cancelled());
        let names_end = options.as_ref().is_some_and(|form| form.values(expire).is_some());
        let ends_with_presence = options.as_ref().is_some_and(|form| form.value(expire) == Some(presence));
        let is_unnamed = subscriber.resource().is_some_and(is_unnamed_resource);
        let is_temporary = match action.name() {
            "subscribe" => ends_with_presence || is_unnamed,
            "options" if names_end => ends_with_presence || is_unnamed,
            "unsubscribe" => false,
            _ => return,
        };
        let subscription = TemporarySubscription::new(service, node, &subscriber, ends_with_presence);
        if is_temporary {
            self.add(subscription);
        } else {
            self.forget(&subscription.record_name());
        }
    }

    /// Ties a subscription to the sessions that it reaches now. Without any, it ends at once.
    fn add(&mut self, mut subscription: TemporarySubscription) {
        let is_stored = self.status().exists && !is_guest(self.jid());
        if !is_stored || !self.hosts().level.allows(FormatChange::DeviceSubscriptions) {
            return;
        }
        let name = subscription.record_name();
        if self.all.len() >= SUBSCRIPTIONS_MAX && !self.all.contains_key(&name) {
            return self.notify_limit(&format!(
                "At most {SUBSCRIPTIONS_MAX} PubSub subscriptions of an account can end with their sessions. \
                 Further ones last until you unsubscribe."
            ));
        }
        let reached = self.clients().iter().filter(|client| subscription.reaches(client.name()));
        let since = reached.map(|client| client.since).max();
        subscription.since = since;
        if self.all.is_empty() {
            self.out.put(SUSPENDED, PRELOAD_RECORD, "{}");
        }
        self.out.put(STATE, name.as_str(), stored::encode(&subscription));
        self.all.insert(name.clone(), subscription);
        if since.is_none() {
            self.unsubscribe(&name);
        }
    }

    fn forget(&mut self, name: &str) {
        if !self.all.contains_key(name) {
            return;
        }
        self.all.remove(name);
        self.out.delete(STATE, name);
        if self.all.is_empty() {
            self.out.delete(SUSPENDED, PRELOAD_RECORD);
        }
    }

    fn postpone_check(&mut self) {
        let delay = if self.may_clients_attach_late() { LATE_ATTACH_DELAY } else { ATTACH_DELAY };
        self.out.set_timer(delay, ATTACH_TIMER);
        self.check = SessionCheck::Postponed;
    }

    /// Ends the subscriptions whose sessions have ended.
    fn check_sessions(&mut self) {
        self.check = SessionCheck::Done;
        let ended = self.names_where(|subscription| {
            subscription.requests == 0 && !self.clients().iter().any(|client| subscription.is_held_by(client))
        });
        for name in ended {
            self.unsubscribe(&name);
        }
    }

    /// Ends the subscriptions that have lasted as long as this presence, unless another of their clients is available.
    fn on_presence(&mut self, presence: &Stanza) {
        if presence.presence_type() != PresenceType::Unavailable {
            return;
        }
        let sender = presence.from().and_then(Jid::resource);
        let Some(client) = self.clients().iter().find(|client| Some(client.name()) == sender) else { return };
        let ended = self.names_where(|subscription| {
            let is_available = |other: &Resource| other.presence.is_some() && subscription.is_held_by(other);
            subscription.ends_with_presence
                && subscription.is_held_by(client)
                && !self.clients().iter().any(is_available)
        });
        for name in ended {
            self.unsubscribe(&name);
        }
    }

    /// Sends the request that ends a subscription, or gives up.
    fn unsubscribe(&mut self, name: &str) {
        let (subscriptions, _, out) = self.split();
        let Some(subscription) = subscriptions.all.get_mut(name) else { return };
        if subscription.requests >= REQUESTS_MAX {
            out.limit_reached(format!(
                "{} does not respond, so it may keep a subscription whose session has ended.",
                subscription.service
            ));
            return self.forget(name);
        }
        subscription.requests += 1;
        if subscription.since.take().is_some() {
            out.put(STATE, name, stored::encode(&*subscription));
        }
        out.ensure_timer(RETRY_INTERVAL, RETRY_TIMER);
        let Some(request) = self.request(name) else { return self.forget(name) };
        let Some(target) = request.to().and_then(|to| self.hosts().entity_of(to)) else {
            return self.forget(name);
        };
        let handler = self.hosts().handler_key(&request, target);
        self.out.relay(handler, request);
    }

    /// The request that ends the subscription with this record (XEP-0060 6.2).
    fn request(&self, name: &str) -> Option<Stanza> {
        let subscription = self.all.get(name)?;
        let service = Jid::parse(&subscription.service).ok()?;
        let subscriber = match &subscription.device {
            Some(device) => self.jid().with_resource(device).ok()?.to_jid(),
            None => self.jid().to_jid(),
        };
        let action = ElementBuilder::new("pubsub", ns::PUBSUB).open("unsubscribe", ns::PUBSUB);
        let payload =
            action.attr("node", subscription.node.as_str()).attr("jid", subscriber.as_str()).build();
        let mut request = Stanza::iq(IqType::Set, name).with_from(self.jid().to_jid()).with(&payload);
        if self.hosts().is_pubsub_service(service.domain()) {
            request.push(&OnlyIfTemporary {}.to_element());
        }
        Some(request.with_to(service))
    }

    /// Forgets a subscription whose node has ended it, or never will.
    fn on_response(&mut self, response: &Stanza) {
        let Some(name) = response.id() else { return };
        let is_awaited = self.all.get(name).is_some_and(|subscription| {
            subscription.requests > 0
                && response.from().is_none_or(|from| from.as_str() == subscription.service)
        });
        if is_awaited && !response.is_temporary_error() {
            self.forget(name);
        }
    }
}
