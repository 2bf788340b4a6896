//! The events of a room for webhooks.

mod absence;

use crate::room::{RoomFact, RoomLifecycle, RoomListener, RoomView};
use absence::ScriptVerdicts;
use serde_json::{Value, json};
use stentor_engine::EntityKey;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::operators::{MissedMessages, MissedMessagesRequest};
use stentor_entity_core::room_model::{RoomAffiliation, is_subject};
use stentor_entity_core::webhooks::{EventDraft, EventText, WebhookEventKind, message_data};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The source of a room's events.
#[derive(Default)]
pub(crate) struct RoomWebhooks {
    verdicts: ScriptVerdicts,
}

type RoomWebhooksView<'a> = RoomView<'a, RoomWebhooks>;

impl RoomListener for RoomWebhooks {
    fn on_fact(room: &mut RoomWebhooksView<'_>, fact: RoomFact<'_>) {
        match fact {
            _ if room.hosts().webhooks.is_empty() => {}
            // An imported room is not new.
            RoomFact::Opened if !room.is_imported() => room.emit_creation(),
            RoomFact::Ended => room.emit_event(EventDraft::new(
                WebhookEventKind::RoomDestroyed,
                json!({ "room": room.jid().as_str() }),
            )),
            RoomFact::Affiliated { user, before, actor } => {
                room.forget_verdict(user);
                if matches!(room.lifecycle(), RoomLifecycle::Open) {
                    room.emit_membership(user, before, actor);
                }
            }
            RoomFact::AccountChanged(user) => room.forget_verdict(user),
            RoomFact::RulesChanged if !room.verdicts.is_empty() => room.verdicts.clear(),
            RoomFact::Stored { by, message, archive_id } => room.emit_message_events(by, message, archive_id),
            _ => {}
        }
    }

    fn intercept(room: &mut RoomWebhooksView<'_>, stanza: &Stanza) -> bool {
        room.handle_missed_request(stanza) || room.resume_absence(stanza)
    }
}

impl RoomWebhooksView<'_> {
    fn has_webhook(&self, kind: WebhookEventKind) -> bool {
        self.hosts().has_webhook(kind, self.jid().domain())
    }

    /// Emits the events for a room that has opened, and for the people with whom it begins.
    fn emit_creation(&mut self) {
        let owner = self.members().list(RoomAffiliation::Owner).map(|(owner, _)| owner.as_str()).next();
        let data = json!({ "room": self.jid().as_str(), "owner": owner });
        self.emit_event(EventDraft::new(WebhookEventKind::RoomCreated, data));
        for user in self.members().affiliated() {
            self.emit_membership(&user, RoomAffiliation::None, None);
        }
    }

    fn emit_membership(&mut self, user: &BareJid, before: RoomAffiliation, actor: Option<&Jid>) {
        let affiliation = self.members().accepted(user);
        if affiliation == before || !self.has_webhook(WebhookEventKind::RoomMembership) {
            return;
        }
        let data = json!({
            "room": self.jid().as_str(),
            "person": user.as_str(),
            "affiliation": affiliation.name(),
            "previous": before.name(),
            "actor": actor.map(Jid::bare),
        });
        self.emit_event(EventDraft::new(WebhookEventKind::RoomMembership, data));
    }

    /// The fields of each event about a message of this person.
    fn room_message_data(&self, by: &BareJid, message: &Stanza, archive_id: Option<&str>) -> Value {
        // A backend may show the event to members, so an anonymous room keeps the author secret.
        let author = if self.config().is_non_anonymous { Some(by.as_str()) } else { None };
        message_data(message, archive_id, json!({ "room": self.jid().as_str(), "author": author }))
    }

    /// Emits the events for a message of this person that the room has stored.
    fn emit_message_events(&mut self, by: &BareJid, message: &Stanza, archive_id: Option<&str>) {
        let (kind, text) = if is_subject(message) {
            (WebhookEventKind::RoomSubject, EventText::Subject(message))
        } else {
            (WebhookEventKind::RoomMessage, EventText::Message(message))
        };
        if self.has_webhook(kind) {
            let data = self.room_message_data(by, message, archive_id);
            self.emit_event(EventDraft::new(kind, data).with_text(text));
        }
        self.emit_absence(by, message, archive_id);
    }

    /// Returns the messages that a lost client may have missed to its account. Returns false for other stanzas.
    fn handle_missed_request(&mut self, stanza: &Stanza) -> bool {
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
        let account = from.to_bare();
        let of_others = messages.filter(|message| !self.has_occupant_id_of(&account, message));
        let all: Vec<String> =
            of_others.map(|message| String::from_utf8_lossy(&message.to_bytes()).into_owned()).collect();
        if !all.is_empty() {
            let response = MissedMessages { all }.to_message(self.jid(), &account);
            self.post([(EntityKey::User(account), response)]);
        }
        true
    }
}
