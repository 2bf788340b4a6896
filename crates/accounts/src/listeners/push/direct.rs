//! Notifications to the configured apps, which this server sends itself. An app registers as for any service
//! (XEP-0357), but names its own host. Keys and calls are outside the entity.

use super::PushView;
use super::xep_0357_push::PushRegistration;
use crate::user::AccountFact;
use std::sync::Arc;
use stentor_entity_core::Hosts;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::push::{
    AppRegistration, AppRegistrationList, PushApp, PushDevice, PushNotification, PushRequest, PushResponse,
    PushVerdict,
};
use stentor_entity_core::stanza::notification_filter::NotificationKind;
use stentor_entity_core::stanza::xep_0004_forms::SubmittedForm;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition, StanzaError};

/// The fields of the options of a registration.
fn parse_form(options: &str) -> Option<PushDevice> {
    let form = SubmittedForm::parse(Element::parse(options, "").ok()?.root())?;
    let fields = form.fields().filter_map(|(name, values)| Some((name.to_owned(), values.first()?.clone())));
    Some(PushDevice(fields.collect()))
}

/// The device in the options of a registration, if they name one.
pub(super) fn parse_device(options: &str) -> Option<PushDevice> {
    parse_form(options).filter(|device| device.id().is_some())
}

/// The configured app that a form names, if the account may use it.
fn find_app<'a>(hosts: &'a Hosts, account: &BareJid, form: &PushDevice) -> Option<&'a PushApp> {
    let is_allowed = |app: &&PushApp| {
        app.domains.is_empty() || app.domains.iter().any(|domain| domain == account.domain())
    };
    let is_named = |app: &&PushApp| match form.get("app") {
        Some(name) => app.name == name,
        None => form.get("service") == Some(app.service),
    };
    hosts.push_apps.iter().filter(is_allowed).find(is_named)
}

impl PushRegistration {
    /// True if the registration is with the account's own host. Apps of MongooseIM name `pubsub.` and the host.
    fn is_with_own_host(&self, account: &BareJid) -> bool {
        self.service.trim_prefix("pubsub.") == account.domain()
    }

    /// The device, if the registration is with the account's own host.
    pub(super) fn own_device(&self, account: &BareJid) -> Option<&PushDevice> {
        if self.is_with_own_host(account) { self.device.as_ref() } else { None }
    }

    /// The configured app that the registration is for.
    pub(super) fn app<'a>(&self, hosts: &'a Hosts, account: &BareJid) -> Option<&'a PushApp> {
        find_app(hosts, account, self.own_device(account)?)
    }

    /// Refuses a new registration that is meant for a configured app, and can never work.
    pub(super) fn check_app(&self, hosts: &Hosts, account: &BareJid) -> Result<(), StanzaError> {
        if !self.is_with_own_host(account) {
            return Ok(());
        }
        let error = |condition, text: &str| Err(StanzaError::new(condition).with_text(text));
        let form = self.options.as_deref().and_then(parse_form).unwrap_or_default();
        let Some(app) = find_app(hosts, account, &form) else {
            // Unlike the host itself, the domain with `pubsub.` may be an ordinary push service.
            let is_host = *self.service == *account.domain();
            if form.get("app").is_some() || (is_host && !hosts.push_apps.is_empty()) {
                let text = "This app is not configured on the server. Specify a configured app in the form field app \
                     or service.";
                return error(StanzaCondition::ItemNotFound, text);
            }
            return Ok(());
        };
        if form.id().is_none() {
            let text = "The form specifies no device. Set the field device_id, or endpoint for Web Push.";
            return error(StanzaCondition::BadRequest, text);
        }
        match hosts.push_device_checks.get(&app.name).map(|check| check(&form)) {
            Some(Err(text)) => error(StanzaCondition::BadRequest, text),
            _ => Ok(()),
        }
    }

    /// The request that makes the server send a notification to this client.
    pub(super) fn app_request(&self, app: &PushApp, number: u64, notification: PushNotification) -> Stanza {
        PushRequest { to: self.registered(app), notification, number }.to_iq()
    }

    fn registered(&self, app: &PushApp) -> AppRegistration {
        let device = self.device.clone().unwrap_or_default();
        AppRegistration {
            resource: self.resource.to_string(),
            app: app.name.clone(),
            since: self.since,
            device,
        }
    }
}

impl PushView<'_> {
    pub(super) fn app_for(&self, number: u8) -> Option<&PushApp> {
        self.registration(number)?.app(self.hosts(), self.jid())
    }

    /// True if the registration has a token of Apple's PushKit. iOS ends an app that gets anything but a call there.
    pub(super) fn is_voip(&self, client: &PushRegistration) -> bool {
        client.own_device(self.jid()).is_some_and(PushDevice::is_voip)
    }

    /// The registrations that can get a test notification.
    pub(super) fn all_registered(&self) -> AppRegistrationList {
        let clients = self.clients.iter().filter(|client| !self.is_voip(client));
        let registered =
            clients.filter_map(|client| Some(client.registered(client.app(self.hosts(), self.jid())?)));
        AppRegistrationList(registered.collect())
    }

    /// Moves the calls that do not ring any more from a VoIP registration to the client's ordinary one.
    pub(super) fn hand_over_missed_calls(&mut self, at: u64, number: u8) {
        let Some(client) = self.client(number) else { return };
        let missed: Vec<_> = client.waiting.extract_if(.., |call| call.ringing(at).is_none()).collect();
        let Some(client) = self.registration(number) else { return };
        let is_ordinary = |other: &&PushRegistration| {
            other.has_same_client(client) && !self.is_voip(other) && self.app_for(other.number).is_some()
        };
        let Some(ordinary) = self.clients.iter().find(is_ordinary).map(|other| other.number) else { return };
        for mut call in missed {
            call.not_before = 0;
            self.enqueue(at, ordinary, call);
        }
    }

    /// Begins the request with this number. A notification with content first needs its title and the unread count.
    pub(super) fn call_app(&mut self, number: u8, request: u64) {
        let Some(client) = self.registration(number) else { return };
        let notification = client.notification_of(request);
        let sender = notification.and_then(|notification| Jid::parse(notification.sender.as_deref()?).ok());
        let Some(sender) = sender else { return self.count_unread(number, request, None) };
        let queries = self.title_queries(&sender);
        let title_without_store = self.title(&sender, &[]);
        let is_querying = !queries.is_empty()
            && self.query(queries, move |account, results| {
                let title = account.title(&sender, &results);
                account.count_unread(number, request, title);
            });
        if !is_querying {
            self.count_unread(number, request, title_without_store);
        }
    }

    /// Continues a request whose title is known.
    fn count_unread(&mut self, number: u8, request: u64, title: Option<String>) {
        let Some(in_flight) = self.client(number).and_then(|client| client.in_flight.as_mut()) else {
            return;
        };
        if in_flight.request != request {
            return;
        }
        in_flight.title = title;
        match self.has_content(number) {
            true => self.emit(AccountFact::UnreadRequested(&request.to_string())),
            false => self.call_with_count(request, None),
        }
    }

    /// Makes the request with this number, unless another one has taken its place.
    pub(super) fn call_with_count(&mut self, request: u64, message_count: Option<u64>) {
        let at = self.now.unix;
        let hosts = Arc::clone(self.hosts());
        let own = self.jid().clone();
        let (push, _, out) = self.split();
        let is_requesting = |client: &&mut PushRegistration| {
            client.in_flight.as_ref().is_some_and(|in_flight| in_flight.request == request)
        };
        let Some(client) = push.clients.iter_mut().find(is_requesting) else { return };
        let Some(app) = client.app(&hosts, &own) else { return };
        let mut content = PushNotification {
            kind: "connect".to_owned(),
            account: own.to_string(),
            message_count,
            ..PushNotification::default()
        };
        if let Some(notification) = client.notification_of(request) {
            let call = notification.ringing(at);
            let kind = match notification.reason {
                _ if call.is_some() => "call",
                NotificationKind::Call | NotificationKind::Message => "message",
                NotificationKind::Contact => "contact",
            };
            content.kind = kind.to_owned();
            content.id = notification.id.clone();
            // The setting may have changed since the notification was queued.
            if app.has_content {
                content.last_message_sender = notification.sender.clone();
                content.last_message_body = notification.text.clone();
                content.title = client.in_flight.as_ref().and_then(|in_flight| in_flight.title.clone());
                content.call_id = call.map(|call| call.id.clone());
                content.call_media = call.map(|call| call.media.join(" "));
            }
        }
        let is_voip = client.device.as_ref().is_some_and(PushDevice::is_voip);
        if is_voip && content.kind != "call" {
            // The call has stopped ringing meanwhile. The retry hands it over.
            client.in_flight = None;
            return;
        }
        if client.wants_badge(app) {
            client.badge = message_count.unwrap_or_default();
        }
        out.call(client.app_request(app, request, content).with_from(&own));
    }

    /// Handles a service's response. It does not count for a registration that is newer than the request.
    pub(super) fn on_app_response(
        &mut self,
        at: u64,
        PushResponse { request, verdict, answer }: PushResponse,
    ) {
        let is_called = |client: &&PushRegistration| {
            client.since == request.to.since
                && *client.resource == *request.to.resource
                && client.device.as_ref().and_then(PushDevice::id) == request.to.device.id()
        };
        let Some(number) = self.clients.iter().find(is_called).map(|client| client.number) else { return };
        // A badge's request has no number, and is not retried.
        if request.number != 0 || verdict == PushVerdict::Gone {
            self.on_verdict(at, number, request.number, verdict, &answer);
        }
    }
}
