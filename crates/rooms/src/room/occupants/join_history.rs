//! The history and the subject that a client gets when it has entered (XEP-0045 7.2.13, 7.2.15).
//!
//! For a local client they are part of the sequence of its messages. So its account notices what a failure has lost,
//! and asks for the rest (`readers/catch_up.rs`).

use crate::room::messages::HistoryRequest;
use crate::room::{Room, RoomFact};
use stentor_engine::{Effects, LogId, Now};
use stentor_entity_core::protocol::occupant_session::OccupantSignal;
use stentor_entity_core::room_model::RoomMessage;
use stentor_entity_core::stanza::xep_0203_delay;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{FullJid, Stanza, ns};

/// The history for one entering client.
pub(super) struct JoinHistory {
    messages: Vec<RoomMessage>,
    /// The position before the first message.
    pub after: LogId,
}

impl Room {
    /// Selects the history that a join request asks for.
    pub(super) fn select_history(&self, now: Now, client: &FullJid, request: &Stanza) -> JoinHistory {
        let wanted = request.child("x", ns::MUC).map(|join| HistoryRequest::parse(join.root(), now.unix));
        let mut wanted = wanted.unwrap_or_default();
        wanted.after = self.hidden_until(&client.to_bare());
        if self.is_resending_join(client)
            && let Some(session) = self.occupants.session_of(client)
        {
            // Its server gets the later messages as a reader of the log.
            wanted.until = session.start;
        }
        let messages = self.history.select(wanted, self.config.history_max, &self.jid);
        let after = messages.first().map_or(self.last_message, |first| LogId(first.id.0.saturating_sub(1)));
        JoinHistory { messages, after }
    }

    /// True if an occupant that repeats its join may lack messages from before this history.
    pub(super) fn may_skip_messages(&self, history: &JoinHistory, request: &Stanza) -> bool {
        let position = match OccupantSignal::parse(request) {
            Some(OccupantSignal::Rejoin { after, .. }) => self.position_of(after),
            _ => None,
        };
        history.messages.first().is_none_or(|first| position.is_some_and(|position| position < first.after))
    }

    /// Shows a client the history and the subject. Live messages follow.
    pub(super) fn send_history(
        &mut self,
        now: Now,
        client: &FullJid,
        history: JoinHistory,
        effects: &mut Effects,
    ) {
        let has_session = self.occupants.session_of(client).is_some_and(|session| session.id != 0);
        let start = self.ids.encode(self.last_message);
        let mut after = self.ids.encode(history.after);
        for RoomMessage { id, stanza: mut message, .. } in history.messages {
            if has_session {
                let id = self.ids.encode(id);
                OccupantSignal::Message { after: &after, id: Some(&id) }.add_to(&mut message);
                after = id;
            } else {
                self.mark_if_in_flight(client, id, &mut message);
            }
            self.send_to(&message, client, effects);
        }
        let mut subject = self.subject_message();
        if has_session {
            OccupantSignal::HistoryEnd { after: &after, id: Some(&start) }.add_to(&mut subject);
        }
        self.send_to(&subject, client, effects);
        self.record_join_sent(client, effects);
        self.emit_fact(now, RoomFact::Entered(client), effects);
        self.send_voice_requests(client, effects);
    }

    /// The message that shows an entering client the subject.
    pub(crate) fn subject_message(&self) -> Stanza {
        let set = self.subject.as_ref().and_then(|subject| {
            let mut stanza = Stanza::parse(&subject.stanza).ok()?;
            xep_0203_delay::stamp(&mut stanza, self.jid.as_str(), subject.at);
            Some(stanza)
        });
        set.unwrap_or_else(|| self.empty_message().with(&ElementBuilder::new("subject", ns::CLIENT).build()))
    }
}
