//! The rooms of this server in which the account has written, so that its export need not search all rooms.
//!
//! The records are written at each format level, since 0.4.0 ignores them, and erases them with the account. The job
//! `room authors` adds those for earlier messages, and an import those for its own.

use crate::user::{
    AccountFact, AccountListener, AccountView, HandlerResponse, HandlerResult, IqRequest, IqTarget,
};
use std::collections::BTreeSet;
use stentor_entity_core::account_model::collection::WRITTEN_ROOMS;
use stentor_entity_core::protocol::accounts::RecordWrittenRooms;
use stentor_xmpp::{BareJid, IqType, MessageType, Stanza, StanzaKind, ns};

/// Rooms whose records are known to exist. Beyond that, a record is written again.
const REMEMBERED_MAX: usize = 64;

/// The rooms whose records were written since the account was loaded.
#[derive(Default)]
pub(crate) struct WrittenRooms(BTreeSet<BareJid>);

/// True for the namespaces of a moderation, in each version, and of a subscriber's message.
fn is_writing_request(namespace: &str) -> bool {
    namespace.starts_with("urn:xmpp:message-moderate:")
        || ["urn:xmpp:fasten:0", ns::PUBSUB].contains(&namespace)
}

/// True if a room may store something with this stanza's sender as its author.
fn is_writing(stanza: &Stanza) -> bool {
    match stanza.kind() {
        StanzaKind::Message => stanza.message_type() == MessageType::Groupchat,
        StanzaKind::Iq => {
            stanza.iq_type() == IqType::Set
                && stanza.children().any(|child| is_writing_request(child.namespace))
        }
        StanzaKind::Presence => false,
    }
}

impl AccountListener for WrittenRooms {
    /// The end of an event covers each way to send, and the record shares the message's write.
    #[inline]
    fn on_fact(account: &mut AccountView<'_, Self>, fact: AccountFact<'_>) {
        let AccountFact::EventEnd { .. } = fact else { return };
        let is_new = |room: &&BareJid| account.existing_state().is_none_or(|known| !known.0.contains(*room));
        let written = account.sent_to_rooms().filter(|(_, stanza)| is_writing(stanza)).map(|(room, _)| room);
        let new: Vec<BareJid> = written.filter(is_new).cloned().collect();
        for room in new {
            account.record_written(room);
        }
    }

    fn handle_iq(
        account: &mut AccountView<'_, Self>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        if iq_target != IqTarget::Operator {
            return None;
        }
        let RecordWrittenRooms { rooms } = request.decode().ok()?;
        for room in rooms {
            account.out.put(WRITTEN_ROOMS, room, "{}");
        }
        Some(Ok(HandlerResponse::Empty))
    }
}

impl AccountView<'_, WrittenRooms> {
    /// A removed account may still send what its outbox has, and must leave no record.
    fn record_written(&mut self, room: BareJid) {
        if !self.status().exists {
            return;
        }
        self.out.put(WRITTEN_ROOMS, room.as_str(), "{}");
        if self.0.len() >= REMEMBERED_MAX {
            self.0.clear();
        }
        self.0.insert(room);
    }
}
