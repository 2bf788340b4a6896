//! The events of a room for webhooks.

use crate::room::{RoomFact, RoomListener, RoomView};
use serde_json::json;
use std::collections::HashSet;
use stentor_engine::EntityKey;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::operators::{MissedMessages, MissedMessagesRequest};
use stentor_entity_core::room_model::{RoomAffiliation, is_subject};
use stentor_entity_core::stanza::notification_filter::message_notification_kind;
use stentor_entity_core::webhooks::{EventAudience, EventDraft, EventText, WebhookEventKind, message_data};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// Bytes of the addresses in one event. More absent members make several events.
const ABSENT_BYTES_MAX: usize = 24 * 1024;

/// The source of a room's events.
#[derive(Default)]
pub(crate) struct RoomWebhooks;

impl RoomListener for RoomWebhooks {
    fn on_fact(room: &mut RoomView<'_, Self>, fact: RoomFact<'_>) {
        match fact {
            _ if room.hosts().webhooks.is_empty() => {}
            // An imported room is not new.
            RoomFact::Opened if !room.is_imported() => {
                let owner =
                    room.affiliations().list(RoomAffiliation::Owner).map(|(owner, _)| owner.as_str()).next();
                let data = json!({ "room": room.jid().as_str(), "owner": owner });
                room.emit_event(EventDraft::new(WebhookEventKind::RoomCreated, data));
            }
            RoomFact::Ended => room.emit_event(EventDraft::new(
                WebhookEventKind::RoomDestroyed,
                json!({ "room": room.jid().as_str() }),
            )),
            RoomFact::Stored { by, message, archive_id } => room.emit_message_events(by, message, archive_id),
            _ => {}
        }
    }

    fn intercept(room: &mut RoomView<'_, Self>, stanza: &Stanza) -> bool {
        room.handle_missed_request(stanza)
    }
}

impl RoomView<'_, RoomWebhooks> {
    /// Emits the events for a message of this person that the room has stored.
    fn emit_message_events(&mut self, by: &BareJid, message: &Stanza, archive_id: Option<&str>) {
        // A backend may show the event to members, so an anonymous room keeps the author secret.
        let author = if self.config().is_non_anonymous { Some(by.as_str()) } else { None };
        let room = self.jid().to_string();
        let mut emit = |kind, text, audience| {
            if self.hosts().has_webhook(kind, self.jid().domain()) {
                let data = message_data(message, archive_id, json!({ "room": room, "author": author }));
                self.emit_event(EventDraft { audience, ..EventDraft::new(kind, data).with_text(text) });
            }
        };
        if is_subject(message) {
            emit(WebhookEventKind::RoomSubject, EventText::Subject(message), EventAudience::All);
            emit(WebhookEventKind::RoomMessage, EventText::Message(message), EventAudience::Only0_2);
        } else {
            emit(WebhookEventKind::RoomMessage, EventText::Message(message), EventAudience::All);
        }
        if !self.hosts().has_webhook(WebhookEventKind::RoomMessageOffline, self.jid().domain())
            || message_notification_kind(message).is_none()
        {
            return;
        }
        for absent in self.absent_members(by) {
            let data = message_data(
                message,
                archive_id,
                json!({ "room": room, "author": author, "absent": absent }),
            );
            let event_draft = EventDraft::new(WebhookEventKind::RoomMessageOffline, data)
                .with_text(EventText::Message(message));
            self.emit_event(event_draft);
        }
    }

    /// The members and subscribers who have access and are not in the room, in batches. Somebody who was only invited
    /// is no member yet: otherwise anybody could cause events about anybody.
    fn absent_members(&self, author: &BareJid) -> Vec<Vec<String>> {
        let mut seen = HashSet::new();
        let ranks = [RoomAffiliation::Owner, RoomAffiliation::Admin, RoomAffiliation::Member];
        let members = ranks.into_iter().flat_map(|rank| self.affiliations().list(rank));
        let members = members.filter(|(_, entry)| !entry.is_invited).map(|(user, _)| user);
        let members = members.filter(|user| self.check_access(user).is_ok());
        let mut batches = Vec::<Vec<String>>::new();
        let mut bytes = 0;
        for user in members.chain(self.subscribers().active()) {
            let is_present = self.occupants().clients().of_user(user).next().is_some();
            if user.local().is_none() || user == author || is_present || !seen.insert(user) {
                continue;
            }
            bytes += user.as_str().len();
            match batches.last_mut() {
                Some(batch) if bytes <= ABSENT_BYTES_MAX => batch.push(user.to_string()),
                _ => {
                    bytes = user.as_str().len();
                    batches.push(vec![user.to_string()]);
                }
            }
        }
        batches
    }
}

impl RoomView<'_, RoomWebhooks> {
    /// Returns the messages that a lost client may have missed to its account. Returns false for other stanzas.
    pub(super) fn handle_missed_request(&mut self, stanza: &Stanza) -> bool {
        let Some((request, from)) = MissedMessagesRequest::from_stanza(stanza).zip(stanza.from()) else {
            return false;
        };
        let Some(position) = self.position_of(&request.id) else { return true };
        if self.check_access(&from.to_bare()).is_err() {
            return true;
        }
        let first = if request.is_inclusive { position } else { position.next() };
        if self.history().has_evicted_since(first) {
            self.out.limit_reached(
                "A client that was disconnected by a crash has missed more messages than the room's history holds. \
                 No room.message.offline event is sent for the older messages.",
            );
        }
        let messages = self.history().since(first).map(|message| &message.stanza);
        let of_others =
            messages.filter(|message| message.from().and_then(Jid::resource) != Some(request.nick.as_str()));
        let all: Vec<String> =
            of_others.map(|message| String::from_utf8_lossy(&message.to_bytes()).into_owned()).collect();
        if !all.is_empty() {
            let account = from.to_bare();
            let response = MissedMessages { all }.to_message(self.jid(), &account);
            self.post([(EntityKey::User(account), response)]);
        }
        true
    }
}
