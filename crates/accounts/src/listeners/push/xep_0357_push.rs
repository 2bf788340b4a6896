//! XEP-0357 Push Notifications, version 0.4.1: a client names a service that can wake it. The server publishes there
//! when something arrives that a person wants to see. The account stores one registration for each client.
//! [`super::schedule`] decides when to wake a client, and `notification_kind` for which stanzas. [`super::publish`]
//! talks to the service, and [`super::direct`] replaces it for the configured apps.
//!
//! Not here: the notice by which a service withdraws the right to publish (8). Its next rejection has the same effect.

use super::direct::parse_device;
use super::notification::{Notification, is_default};
use super::publish::PendingPush;
use super::queue::InFlightPush;
use super::tags::TagLink;
use super::tigase::{self, TigaseOptions};
use super::{PushListener, PushView};
use crate::user::{HandlerResponse, HandlerResult, IqRequest, ProtocolFeature, Resource};
use serde::{Deserialize, Serialize};
use stentor_engine::{InjectedBugs, Now};
use stentor_entity_core::node_model::item::serialize_payload;
use stentor_entity_core::protocol::push::{PushDevice, RegisterPushDevice};
use stentor_entity_core::transfer::{ImportResult, invalid_address};
use stentor_transfer::TransferRecord;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Jid, StanzaCondition, StanzaError, ns};

/// The specification.
pub(super) const FEATURE: ProtocolFeature = ProtocolFeature {
    account_features: &[ns::PUSH],
    account_extensions: tigase::FEATURES,
    namespaces: &[ns::PUSH],
    ..ProtocolFeature::named("XEP-0357", "Push Notifications", "0.4.1")
};

/// Registrations of one account. When there are more, a dormant one is removed, or else the oldest, preferably a
/// disabled one.
const CLIENTS_MAX: usize = 20;
/// Bytes of the options that a service wants with each publication.
const OPTIONS_BYTES_MAX: usize = 4 * 1024;
/// Bytes of the name of a service's node.
const NODE_BYTES_MAX: usize = 1_024;

/// A client that can be woken.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct PushRegistration {
    /// Distinguishes it from the account's other registrations.
    pub number: u8,
    pub service: Box<str>,
    pub node: Box<str>,
    /// The resource of the client.
    pub resource: Box<str>,
    /// Set if it was registered under the tag of that resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag_link: Option<TagLink>,
    /// The options that the service wants with each publication, as a form.
    pub options: Option<Box<str>>,
    /// When it was made. All times here are in milliseconds since 1970 UTC.
    pub since: u64,
    /// When the client was woken. `None` if it has come back since.
    pub woken: Option<u64>,
    /// Consecutive permanent rejections by the service.
    pub refusals: u8,
    /// When the first of these rejections was received.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_since: Option<u64>,
    /// True if the service has refused for hours. Then it is only tried once a day, and for calls.
    pub is_off: bool,
    /// When the service last responded, and the error condition, if it was an error.
    pub answer: Option<(u64, Option<Box<str>>)>,
    /// The notification that the service has not accepted yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "owed")]
    pub pending: Option<PendingPush>,
    /// True if the client's stream is in rooms.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_in_rooms: bool,
    /// When the client was reminded of its rooms. `None` if it has come back since.
    #[serde(skip)]
    pub reminded: Option<u64>,
    /// The device that the options name.
    #[serde(skip)]
    pub device: Option<PushDevice>,
    /// The notifications in the [queue](super::queue), the next one first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<Notification>,
    /// The id of the last message for which a notification was queued.
    #[serde(skip)]
    pub last_id: Option<String>,
    #[serde(skip)]
    pub in_flight: Option<InFlightPush>,
    /// After an error, no request is made before this time.
    #[serde(skip)]
    pub paused_until: u64,
    /// The number that the app's badge was last set to, if the server may lower it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub badge: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tigase: Option<Box<TigaseOptions>>,
    /// True if the registration's [own record](super::records) has `tigase` as it is now.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_own_record: bool,
    /// The encrypted notifications since the client was last awake.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unread: u64,
}

impl PushRegistration {
    /// True if the client has given a key for its notifications.
    pub(super) fn is_encrypted(&self) -> bool {
        self.tigase.as_ref().is_some_and(|tigase| tigase.encryption.is_some())
    }

    /// The registration as its client has made it, without the state of its notifications.
    pub(super) fn without_state(&self) -> Self {
        Self {
            number: self.number,
            service: self.service.clone(),
            node: self.node.clone(),
            resource: self.resource.clone(),
            tag_link: self.tag_link.clone(),
            options: self.options.clone(),
            device: self.device.clone(),
            since: self.since,
            tigase: self.tigase.clone(),
            ..Self::default()
        }
    }

    fn new(
        now: Now,
        service: Box<str>,
        node: Box<str>,
        resource: Box<str>,
        options: Option<Box<str>>,
    ) -> Self {
        let device = options.as_deref().and_then(parse_device);
        Self { service, node, resource, options, device, since: now.unix, ..Self::default() }
    }
}

/// Handles `<enable/>` and `<disable/>`.
pub(super) fn handle_request(account: &mut PushView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    let payload = &request.payload;
    let service = parse_service(payload)?;
    match (payload.name(), request.kind) {
        ("enable", IqType::Set) => {
            let client = request.origin.client().and_then(|index| account.clients().get(index));
            let resource = client.ok_or(StanzaCondition::NotAllowed)?.name().into();
            enable(account, &service, resource, payload)
        }
        // 6: for one node, or for all nodes of the service.
        ("disable", IqType::Set) => {
            let node = payload.attribute("node");
            account.remove_where(|client| {
                *client.service == *service.as_str() && node.is_none_or(|node| *client.node == *node)
            });
            if !account.hosts().injected_bugs.is_enabled(InjectedBugs::DISABLE_PUSH_IN_MEMORY) {
                account.store_registrations();
            }
            Ok(HandlerResponse::Empty)
        }
        _ => Err(StanzaCondition::BadRequest.into()),
    }
}

/// Handles an operator's `<enable/>`, for a client that need not be connected.
pub(super) fn register_for_operator(
    account: &mut PushView<'_>,
    request: RegisterPushDevice,
) -> HandlerResult {
    // Disabling ends all registrations, so none may wait for the account to be enabled again.
    let active = account.status().check_active();
    active.map_err(|error| StanzaError::new(StanzaCondition::NotAllowed).with_text(error.to_string()))?;
    let payload = request.enable.ok_or(StanzaCondition::BadRequest)?;
    enable(account, &parse_service(&payload)?, request.resource.into(), &payload)
}

fn parse_service(payload: &Element) -> Result<Jid, StanzaCondition> {
    payload.attribute("jid").and_then(|jid| Jid::parse(jid).ok()).ok_or(StanzaCondition::JidMalformed)
}

/// Stores the registration in an `<enable/>` for the client with this resource.
fn enable(account: &mut PushView<'_>, service: &Jid, resource: Box<str>, payload: &Element) -> HandlerResult {
    let options = payload.child("x", ns::DATA_FORMS).map(serialize_payload);
    let node = payload.attribute("node").unwrap_or_default();
    let is_too_long = options.as_ref().is_some_and(|options| options.len() > OPTIONS_BYTES_MAX)
        || node.len() > NODE_BYTES_MAX;
    if is_too_long {
        let text = format!(
            "the node can have at most {NODE_BYTES_MAX} bytes, and the options at most {OPTIONS_BYTES_MAX} bytes"
        );
        return Err(StanzaError::new(StanzaCondition::NotAcceptable).with_text(text));
    }
    if *service == account.jid().to_jid() {
        return Err(StanzaCondition::NotAcceptable.into());
    }
    let mut new = PushRegistration::new(account.now, service.as_str().into(), node.into(), resource, options);
    new.tigase = TigaseOptions::parse(payload)?.map(Box::new);
    account.record_muted_rooms(&mut new);
    new.check_app(account.hosts(), account.jid())?;
    account.link_tag(&mut new);
    let is_direct = new.own_device(account.jid()).is_some();
    let displaced = account.register(new, is_direct);
    if let Some(displaced) = displaced.filter(|displaced| !displaced.is_off) {
        let text = format!(
            "An account may have {CLIENTS_MAX} push registrations. The oldest one, of the client {}, was removed.",
            displaced.resource
        );
        account.notify_limit(&text);
    }
    account.store_registrations();
    Ok(HandlerResponse::Empty)
}

impl PushListener {
    /// 5: the last request for a node counts. A client has one registration with a service, even if the node changes.
    /// It may have another one for VoIP.
    /// Returns the registration that had to make room.
    fn register(&mut self, new: PushRegistration, is_direct: bool) -> Option<PushRegistration> {
        // All devices of an app may name one node. With another service, all may name one `endpoint`.
        let is_same = |old: &PushRegistration| match old.device.as_ref().zip(new.device.as_ref()) {
            Some((old, new)) if is_direct => old.id() == new.id(),
            _ => old.node == new.node,
        };
        let is_voip =
            |client: &PushRegistration| is_direct && client.device.as_ref().is_some_and(PushDevice::is_voip);
        let is_of_client =
            |old: &PushRegistration| old.has_same_client(&new) && is_voip(old) == is_voip(&new);
        self.remove_where(|old| old.service == new.service && (is_same(old) || is_of_client(old)));
        if !self.dormant.is_empty() && self.clients.len() + self.dormant.len() >= CLIENTS_MAX {
            self.dormant.remove(0);
        }
        let displaced = (self.clients.len() >= CLIENTS_MAX)
            .then(|| self.clients.remove(self.clients.iter().position(|client| client.is_off).unwrap_or(0)));
        let is_free =
            |number: &u8| self.clients.iter().chain(&self.dormant).all(|client| client.number != *number);
        let number = (0..=u8::MAX).find(is_free).unwrap_or_default();
        self.clients.push(PushRegistration { number, ..new });
        displaced
    }

    /// Removes the registrations that match, also dormant ones.
    fn remove_where(&mut self, predicate: impl Fn(&PushRegistration) -> bool) {
        self.clients.retain(|client| !predicate(client));
        self.dormant.retain(|client| !predicate(client));
    }

    /// The registration with this number.
    pub(super) fn registration(&self, number: u8) -> Option<&PushRegistration> {
        self.clients.iter().find(|client| client.number == number)
    }

    /// The registration with this number, to change it.
    pub(super) fn client(&mut self, number: u8) -> Option<&mut PushRegistration> {
        self.clients.iter_mut().find(|client| client.number == number)
    }

    /// A report for operators.
    pub(super) fn report(&self, resources: &[Resource]) -> Element {
        let mut list = ElementBuilder::new("clients", ns::PUSH);
        for client in &self.clients {
            let resource = resources.iter().find(|resource| resource.name() == &*client.resource);
            let state = match resource {
                Some(resource) if resource.session.is_some() => "connected",
                Some(_) => "resumable",
                None => "away",
            };
            let mut item = list.open("client", ns::PUSH);
            item = item.attr("service", &*client.service).attr("resource", &*client.resource);
            item = item.attr("state", state).attr("since", client.since.to_string());
            if let Some(link) = &client.tag_link {
                item = item.attr("tag", &*link.tag);
            }
            if client.has_name_as_node()
                && let Some(hash) = client.device_hash()
            {
                item = item.attr("device", hash);
            }
            if let Some(woken) = client.woken {
                item = item.attr("woken", woken.to_string());
            }
            if let Some((at, error)) = &client.answer {
                item = item.attr("answered", at.to_string());
                if let Some(error) = error {
                    item = item.attr("error", &**error);
                    if client.pending.is_none() {
                        item = item.attr("dropped", "true");
                    }
                }
            }
            if client.is_off {
                item = item.attr("off", "true");
            }
            list = item.close();
        }
        list.build()
    }
}

impl PushView<'_> {
    /// Stores an imported registration. Without a resource it counts as that of a client which is away, until the
    /// client registers the same node again.
    pub(crate) fn import_push(&mut self, record: &TransferRecord) -> ImportResult {
        let TransferRecord::Push { service, node, resource, options, tigase } = record else { return Ok(()) };
        let service = Jid::parse(service).map_err(invalid_address)?;
        let options = options.as_deref().map(|xml| Element::parse(xml, "")).transpose();
        let options = options.map_err(|_| "its XML is invalid")?;
        let options = options.map(|options| serialize_payload(options.root()));
        if self.clients.len() >= CLIENTS_MAX {
            return Err(format!("an account can have {CLIENTS_MAX} push registrations"));
        } else if node.len() > NODE_BYTES_MAX
            || options.as_ref().is_some_and(|options| options.len() > OPTIONS_BYTES_MAX)
        {
            return Err(format!(
                "the node can have at most {NODE_BYTES_MAX} bytes, and the options at most {OPTIONS_BYTES_MAX} bytes"
            ));
        }
        let resource = resource.clone().unwrap_or_else(|| format!("imported-{}", self.clients.len() + 1));
        let mut new = PushRegistration::new(
            self.now,
            service.as_str().into(),
            (**node).into(),
            resource.into(),
            options,
        );
        if let Some(json) = tigase {
            let tigase = TigaseOptions::from_json(json).ok_or("its key or its filters are invalid")?;
            new.tigase = Some(Box::new(tigase));
        }
        let is_direct = new.own_device(self.jid()).is_some();
        self.register(new, is_direct);
        self.store_registrations();
        Ok(())
    }

    /// Removes the registrations whose resource matches `predicate`. One that has [moved](super::tags) to another stays.
    pub(crate) fn remove_registrations(&mut self, predicate: impl Fn(&str) -> bool) {
        self.remove_where(|client| predicate(&client.resource));
        self.forget_first_resources(predicate);
        self.store_registrations();
    }
}
