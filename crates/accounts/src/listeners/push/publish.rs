//! Publishes notifications to push services, and retries them until a service accepts (XEP-0357 7).
//!
//! Services also return permanent errors while Apple or Google is unreachable. So each error is followed by retries,
//! and only rejections over hours disable a registration. Even then it is tried once a day (7.1).

use super::PushView;
use super::tigase::TigaseOptions;
use super::xep_0357_push::PushRegistration;
use serde::{Deserialize, Serialize};
use stentor_entity_core::protocol::push::PushVerdict;
use stentor_entity_core::stanza::notification_filter::NotificationKind;
use stentor_entity_core::stanza::xep_0004_forms::{self as forms, FormField};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Jid, Stanza, StanzaCondition, StanzaError, StanzaErrorType, ns};

/// The prefix of the ids of publications. The registration's number follows, and for an encrypted one the request's.
const ID_PREFIX: &str = "push-";
/// Milliseconds after an error until the second try. The time doubles with each try. Without a response, it is twice
/// as long.
const RETRY_DELAY: u64 = 30_000;
/// Tries for one notification. They take one or two hours. The next message starts again.
const ATTEMPTS_MAX: u8 = 8;
/// Consecutive permanent rejections that disable a registration, and the milliseconds that they must span.
const REJECTIONS_MAX: (u8, u64) = (3, 6 * 3_600_000);
/// Milliseconds after its last rejection until a disabled registration is tried again.
const DISABLED_RETRY_INTERVAL: u64 = 24 * 3_600_000;

/// A notification that the service has not accepted yet.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct PendingPush {
    /// `None` if there is nothing to show, and the client only has to connect.
    pub reason: Option<NotificationKind>,
    /// How often it was published.
    tries: u8,
    /// True if the time of the next try is decided. It is not after the user was loaded.
    #[serde(skip)]
    pub is_scheduled: bool,
}

impl PendingPush {
    /// A notification that was not published yet.
    pub(super) fn new(reason: Option<NotificationKind>) -> Self {
        Self { reason, tries: 0, is_scheduled: false }
    }

    /// Milliseconds between an error and the next try.
    pub(super) fn retry_delay(self) -> u64 {
        RETRY_DELAY << self.tries.clamp(1, ATTEMPTS_MAX).saturating_sub(1)
    }
}

impl PushView<'_> {
    /// Publishes a notification for the client with this registration.
    pub(super) fn publish_push(&mut self, at: u64, number: u8, mut pending: PendingPush) {
        // The domain may have been closed, the sender blocked or the chat muted, since the notification was decided.
        let is_withdrawn = self.drop_unwanted(number) && pending.reason.is_some();
        if is_withdrawn || self.status().check_active().is_err() {
            if let Some(client) = self.client(number) {
                client.pending = None;
                client.waiting.clear();
            }
            self.store_registrations();
            return;
        }
        let is_voip = self.registration(number).is_some_and(|client| self.is_voip(client));
        if is_voip {
            self.hand_over_missed_calls(at, number);
        }
        // The clock keeps the numbers apart from those of the previous user entity.
        let request = at.max(self.last_request + 1);
        self.last_request = request;
        let Some(client) = self.client(number) else { return };
        if is_voip && client.waiting.is_empty() {
            client.pending = None;
            self.store_registrations();
            return;
        }
        if let Err(due) = client.begin_request(at, request) {
            client.pending = Some(pending);
            self.schedule_retry(number, due - at);
            self.store_registrations();
            return;
        }
        pending.tries += 1;
        client.pending = Some(pending);
        if pending.reason.is_some() {
            client.woken = Some(at);
        }
        self.schedule_retry(number, 2 * pending.retry_delay());
        self.store_registrations();
        if self.app_for(number).is_some() {
            self.call_app(number, request);
            return;
        }
        let Some(client) = self.registration(number) else { return };
        let publication = client.publication(at, request, pending.reason).with_from(self.jid());
        if let Some(to) = publication.to().filter(|to| self.hosts().entity_of(to).is_some()) {
            self.send_copy(&publication, to.clone());
        } else if let Some(reply) = publication.error_reply(StanzaCondition::RemoteServerNotFound.into()) {
            self.on_push_response(at, &reply);
        }
    }

    /// Sets the timer for the next try of this client's pending notification.
    pub(super) fn schedule_retry(&mut self, number: u8, after: u64) {
        if let Some(pending) = self.client(number).and_then(|client| client.pending.as_mut()) {
            pending.is_scheduled = true;
            self.out.set_timer(after, super::RETRY_TIMER_BASE + u64::from(number));
        }
    }

    /// Handles the retry timer of the client with this number. Publishes its notification, if that is still pending.
    pub(super) fn retry_push(&mut self, at: u64, number: u8) {
        let (push, resources, out) = self.split();
        let Some(client) = push.client(number) else { return };
        let Some(mut pending) = client.pending.take_if(|pending| pending.is_scheduled) else { return };
        let is_connected = resources
            .iter()
            .any(|resource| resource.name() == &*client.resource && resource.session.is_some());
        if pending.reason.is_none() && is_connected {
            self.store_registrations();
            return;
        }
        if pending.tries >= ATTEMPTS_MAX {
            client.waiting.clear();
            let service = &client.service;
            out.limit_reached(format!(
                "The push service {service} has not accepted a notification after {ATTEMPTS_MAX} attempts. Check \
                 that the service is reachable."
            ));
            self.store_registrations();
            return;
        }
        if pending.reason == Some(NotificationKind::Call) {
            // The caller has given up by now.
            pending.reason = Some(NotificationKind::Message);
        }
        self.publish_push(at, number, pending);
    }

    /// Handles a service's response to a publication (7.1).
    pub(crate) fn on_push_response(&mut self, at: u64, stanza: &Stanza) {
        let Some(id) = stanza.id().and_then(|id| id.strip_prefix(ID_PREFIX)) else { return };
        let mut numbers = id.split('-');
        let number = numbers.next().and_then(|number| number.parse().ok());
        let request = numbers.next().and_then(|request| request.parse().ok());
        let Some(client) = number.and_then(|number| self.client(number)) else { return };
        if stanza.from().is_none_or(|from| from.as_str() != &*client.service) {
            return;
        }
        let number = client.number;
        let error = (stanza.iq_type() != IqType::Result)
            .then(|| stanza.error().unwrap_or_else(|| StanzaCondition::UndefinedCondition.into()));
        if let Some(request) = request {
            let verdict = match &error {
                None => PushVerdict::Accepted,
                Some(error) if error.kind == StanzaErrorType::Modify => PushVerdict::MessageRejected,
                Some(error) => {
                    client.record_rejection(at, error);
                    PushVerdict::Later(0)
                }
            };
            self.on_verdict(at, number, request, verdict, error.map_or("", |error| error.condition.name()));
            return;
        }
        client.in_flight = None;
        match &error {
            None => client.record_success(at),
            Some(error) => client.record_rejection(at, error),
        }
        if let Some(pending) = client.pending {
            self.schedule_retry(number, pending.retry_delay());
        }
        self.store_registrations();
    }
}

/// True if a service's rejection is permanent. An unreachable service is not a permanent rejection.
fn is_permanent(error: &StanzaError) -> bool {
    use StanzaCondition::{
        InternalServerError, RecipientUnavailable, RemoteServerNotFound, RemoteServerTimeout,
        ResourceConstraint, ServiceUnavailable, UndefinedCondition,
    };
    let is_transient = matches!(
        error.condition,
        InternalServerError
            | RecipientUnavailable
            | RemoteServerNotFound
            | RemoteServerTimeout
            | ResourceConstraint
            | ServiceUnavailable
            | UndefinedCondition
    );
    error.kind != StanzaErrorType::Wait && !is_transient
}

impl PushRegistration {
    /// True if notifications may be published to its service.
    pub(super) fn is_usable(&self, at: u64) -> bool {
        !self.is_off
            || self
                .answer
                .as_ref()
                .is_none_or(|(responded_at, _)| responded_at.abs_diff(at) >= DISABLED_RETRY_INTERVAL)
    }

    pub(super) fn record_success(&mut self, at: u64) {
        self.answer = Some((at, None));
        self.pending = None;
        self.refusals = 0;
        self.refused_since = None;
        self.is_off = false;
    }

    fn record_rejection(&mut self, at: u64, error: &StanzaError) {
        self.answer = Some((at, Some(error.condition.name().into())));
        // The client was not woken, so the next message tries again.
        self.woken = None;
        if is_permanent(error) {
            self.refusals = self.refusals.saturating_add(1);
            let since = *self.refused_since.get_or_insert(at);
            self.is_off |= self.refusals >= REJECTIONS_MAX.0 && at.saturating_sub(since) >= REJECTIONS_MAX.1;
        }
        if self.is_off {
            self.pending = None;
            self.waiting.clear();
        }
    }

    /// 7: the notification has neither the sender nor the content, unless they are encrypted for the app.
    fn publication(&self, at: u64, request: u64, reason: Option<NotificationKind>) -> Stanza {
        let publish = ElementBuilder::new("pubsub", ns::PUBSUB).open("publish", ns::PUBSUB);
        let publish = publish.attr("node", &*self.node).open("item", ns::PUBSUB);
        let mut publish = publish.open("notification", ns::PUSH);
        let tigase = self.tigase.as_deref();
        let encrypted = tigase
            .zip(self.notification_of(request))
            .and_then(|(tigase, notification)| tigase.encrypt(at, request, notification, self.unread));
        if let Some(content) = encrypted.or_else(|| reason.map(summary)) {
            publish = publish.child(content.root());
            if let Some(priority) = tigase.and_then(TigaseOptions::high_priority) {
                publish = publish.child(priority.root());
            }
        }
        let mut publish = publish.close().close().close();
        if let Some(options) = self.options.as_ref().and_then(|options| Element::parse(options, "").ok()) {
            publish = publish.open("publish-options", ns::PUBSUB).child(options.root()).close();
        }
        let number = self.number;
        let id = if self.is_encrypted() {
            format!("{ID_PREFIX}{number}-{request}")
        } else {
            format!("{ID_PREFIX}{number}")
        };
        let mut publication = Stanza::iq(IqType::Set, &id).with(&publish.build());
        publication.set_to(Jid::parse(&self.service).ok());
        publication
    }
}

/// The text of a notification that shows no message.
pub(super) fn generic_text(reason: NotificationKind) -> &'static str {
    match reason {
        NotificationKind::Call => "Incoming call",
        NotificationKind::Message => "New message",
        NotificationKind::Contact => "New contact request",
    }
}

/// The reason as text, since the push services of apps decide by a text whether to show anything.
fn summary(reason: NotificationKind) -> Element {
    let text = generic_text(reason);
    let count =
        if reason == NotificationKind::Contact { "pending-subscription-count" } else { "message-count" };
    let fields = [(count, "1"), ("last-message-body", text)];
    let fields = fields.map(|(name, value)| FormField { name, values: vec![value], ..FormField::default() });
    forms::write("form", "urn:xmpp:push:summary", fields)
}
