//! The events for a room's message that the person misses. The room counts an occupant whose stream has no connection as
//! present, and does not know what a subscriber's clients have got. So the account makes these events.

use super::account::AccountWebhooksView;
use crate::user::Resource;
use serde_json::{Value, json};
use stentor_engine::{LogId, StoreQuery};
use stentor_entity_core::account_model::collection::SUBSCRIPTIONS;
use stentor_entity_core::node_model::item;
use stentor_entity_core::protocol::subscriptions::RoomSubscription;
use stentor_entity_core::stanza::mucsub::MucSubNode;
use stentor_entity_core::stanza::notification_filter::message_notification_kind;
use stentor_entity_core::stanza::xep_0452_mentions::mentioning_message;
use stentor_entity_core::webhooks::{EventDraft, EventText, WebhookEventKind, message_data};
use stentor_xmpp::{Jid, MessageType, Stanza, ns};

/// The other kind of event that reports a mention from the room of this subscription.
fn kind_covering_mention(subscription: Option<&RoomSubscription>) -> Option<WebhookEventKind> {
    let gets_messages =
        subscription.is_some_and(|own| !own.is_over && MucSubNode::Messages.is_in(own.log.nodes));
    gets_messages.then_some(WebhookEventKind::RoomMessageMissed)
}

impl AccountWebhooksView<'_> {
    /// A room's message was passed to the stream in its address.
    pub(super) fn emit_missed_in_room(&mut self, message: &Stanza) {
        let is_from_room = message.kind() == stentor_xmpp::StanzaKind::Message
            && message.message_type() == MessageType::Groupchat;
        if !is_from_room {
            return;
        }
        let Some(room) = message.from().map(Jid::bare) else { return };
        let mut occupants = self.clients().iter().filter(|resource| resource.occupant_jid(room).is_some());
        // Each client in the room gets the message. Only that of the first one has an event.
        let is_first = |client: &Resource| message.to().and_then(Jid::resource) == Some(client.name());
        if occupants.clone().all(|client| client.session.is_none()) && occupants.next().is_some_and(is_first)
        {
            self.emit_occupant_events(message);
        }
    }

    /// A room's message is for a client that no longer exists, as after a crash. The room has counted it as present.
    pub(crate) fn emit_for_lost_client(&mut self, message: &Stanza, room: &str) {
        if self.clients().iter().all(|resource| resource.occupant_jid(room).is_none()) {
            self.emit_occupant_events(&stentor_entity_core::protocol::occupant_session::without_signals(
                message,
            ));
        }
    }

    /// The resource at `index` is losing its connection. Its client may not have what it has not acknowledged.
    pub(crate) fn emit_unacked_in_rooms(&mut self, index: usize) {
        let Some(resource) = self.clients().get(index) else {
            return;
        };
        let is_alone = |room: &str| {
            let mut others = self.clients().iter().filter(|client| client.jid != resource.jid);
            !others.any(|client| client.session.is_some() && client.occupant_jid(room).is_some())
        };
        let queue = resource.management.iter().flat_map(|management| management.queue.iter());
        let messages = queue.filter(|pending| pending.bytes.starts_with(b"<message"));
        let messages = messages.filter_map(|pending| Stanza::from_bytes(&pending.bytes)).filter(|message| {
            message.message_type() == MessageType::Groupchat
                && message.from().is_some_and(|from| is_alone(from.bare()))
        });
        for message in messages.collect::<Vec<_>>() {
            self.emit_occupant_events(&message);
        }
    }

    /// True if a webhook gets events about the messages that occupants miss.
    pub(super) fn watches_occupants(&self) -> bool {
        self.has_webhook(WebhookEventKind::RoomMessageOffline)
            || self.has_webhook(WebhookEventKind::RoomMessageMissed)
    }

    /// Emits the events for a message that an occupant has missed.
    pub(super) fn emit_occupant_events(&mut self, message: &Stanza) {
        let Some(room) = message.from().map(Jid::bare) else { return };
        if self.notification_kind(message).is_none() {
            return;
        }
        let more = json!({ "room": room, "author": null, "absent": [self.jid().as_str()] });
        self.emit_room_event(WebhookEventKind::RoomMessageOffline, message, more);

        // The subscription decides for a subscriber, since another client may get the message.
        let subscription = self.all_listeners().subscriptions().get(room);
        if !self.has_webhook(WebhookEventKind::RoomMessageMissed)
            || subscription.is_some_and(|own| !own.is_over)
        {
            return;
        }
        let mut queries = vec![item::query(ns::BOOKMARKS, room)];
        if self.may_subscribe_unloaded(room) {
            queries.push(StoreQuery::Record { collection: SUBSCRIPTIONS, key: room.into() });
        }
        let (chat, missed) = (room.to_owned(), message.clone());
        let is_reading = (queries.len() > 1 || self.all_listeners().has_records_in(item::NODES))
            && self.query(queries, move |account, results| {
                let subscription = results.get(1..).and_then(RoomSubscription::from_results);
                if subscription.is_none_or(|own| own.is_over)
                    && !account.is_muted_by_bookmark(results.first(), &chat, Some(&missed))
                {
                    account.emit_room_missed_event(&missed);
                }
            });
        if !is_reading {
            self.emit_room_missed_event(message);
        }
    }

    /// Emits `message.offline`. A subscriber who misses a mention also misses its message in the room, so a program that
    /// gets `room.message.missed` for that does not get this event too.
    pub(super) fn emit_offline_event(&mut self, message: &Stanza, archived: Option<LogId>) {
        let is_mention = self.has_webhook(WebhookEventKind::RoomMessageMissed)
            && mentioning_message(message).is_some_and(|inner| message_notification_kind(&inner).is_some());
        let room = match message.from() {
            Some(from) if is_mention => from.bare(),
            _ => return self.emit_message_event(WebhookEventKind::MessageOffline, message, archived),
        };
        if self.may_subscribe_unloaded(room) {
            let query = StoreQuery::Record { collection: SUBSCRIPTIONS, key: room.into() };
            let mention = message.clone();
            let is_reading = self.query(vec![query], move |account, results| {
                let covered_by = kind_covering_mention(RoomSubscription::from_results(&results).as_ref());
                account.emit_message_event_unless(
                    covered_by,
                    WebhookEventKind::MessageOffline,
                    &mention,
                    archived,
                );
            });
            if is_reading {
                return;
            }
        }
        let covered_by = kind_covering_mention(self.all_listeners().subscriptions().get(room));
        self.emit_message_event_unless(covered_by, WebhookEventKind::MessageOffline, message, archived);
    }

    pub(super) fn emit_room_missed_event(&mut self, message: &Stanza) {
        let more = json!({ "account": self.jid().as_str(), "room": message.from().map(Jid::bare) });
        self.emit_room_event(WebhookEventKind::RoomMessageMissed, message, more);
    }

    /// A stream may lose its connection twice before it acknowledges a message. So the event's id comes from the
    /// message.
    fn emit_room_event(&mut self, kind: WebhookEventKind, message: &Stanza, more: Value) {
        let Some(room) = message.from().map(Jid::bare) else { return };
        if !self.has_webhook(kind) {
            return;
        }
        let ids = message.children().filter(|child| child.is("stanza-id", ns::STANZA_IDS));
        let by_room = ids.map(|child| message.element(child)).find(|id| id.attribute("by") == Some(room));
        let id = by_room.as_ref().and_then(|id| id.attribute("id"));
        let event_draft = EventDraft::new(kind, message_data(message, id, more));
        let event_draft = EventDraft { identity: id.map(|id| format!("{room} {id}")), ..event_draft };
        self.emit_event(event_draft.with_text(EventText::Message(message)));
    }
}
