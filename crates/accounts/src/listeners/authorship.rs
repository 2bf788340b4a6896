//! The rooms and nodes of this server in which the account has written, so that its export need not search them all.
//!
//! A conversion adds the records for messages and items from before format level 7. An import and `node.publish`
//! add their own.

use crate::user::{
    AccountFact, AccountListener, AccountView, HandlerResponse, HandlerResult, IqRequest, IqTarget,
};
use std::collections::HashSet;
use stentor_engine::EntityKey;
use stentor_entity_core::account_model::collection::AUTHORSHIP;
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::protocol::accounts::RecordAuthorship;
use stentor_xmpp::{BareJid, IqType, MessageType, Stanza, StanzaKind, ns};

/// Records that are known to exist. Beyond that, a record is written again. A backend may publish to a whole fleet.
const REMEMBERED_MAX: usize = 65_536;

/// Digests of the addresses whose records were written since the account was loaded.
#[derive(Default)]
pub(crate) struct Authorship(HashSet<DedupKey>);

/// True for the namespaces of a moderation, in each version, and of a subscriber's message.
fn is_writing_request(namespace: &str) -> bool {
    namespace.starts_with("urn:xmpp:message-moderate:")
        || ["urn:xmpp:fasten:0", ns::PUBSUB].contains(&namespace)
}

/// True if an entity is a room or a node, and may store something with this stanza's sender as its author.
fn is_writing(entity: &EntityKey, stanza: &Stanza) -> bool {
    match entity {
        EntityKey::Room(_) => is_writing_in_room(stanza),
        // The payload is not parsed here. It does no harm if other requests have this word too.
        EntityKey::Node(_) => {
            stanza.children().any(|child| child.namespace == ns::PUBSUB && child.bytes.contains("publish"))
        }
        _ => false,
    }
}

fn is_writing_in_room(stanza: &Stanza) -> bool {
    match stanza.kind() {
        StanzaKind::Message => stanza.message_type() == MessageType::Groupchat,
        StanzaKind::Iq => {
            stanza.iq_type() == IqType::Set
                && stanza.children().any(|child| is_writing_request(child.namespace))
        }
        StanzaKind::Presence => false,
    }
}

impl AccountListener for Authorship {
    /// The end of an event covers each way to send, and the record shares the message's write.
    #[inline]
    fn on_fact(account: &mut AccountView<'_, Self>, fact: AccountFact<'_>) {
        let AccountFact::EventEnd { .. } = fact else { return };
        let written = account.sent().filter(|(entity, stanza)| is_writing(entity, stanza));
        let addresses = written.map(|(entity, _)| entity.jid());
        let new: Vec<BareJid> =
            addresses.filter(|address| !account.is_recorded(address.as_str())).cloned().collect();
        // A removed account may still send what its outbox has, and must leave no record.
        if !new.is_empty() && account.status().exists {
            for address in new {
                account.record(address.as_str());
            }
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
        let RecordAuthorship { addresses } = request.decode().ok()?;
        for address in &addresses {
            if !account.is_recorded(address) {
                account.record(address);
            }
        }
        Some(Ok(HandlerResponse::Empty))
    }
}

impl AccountView<'_, Authorship> {
    fn is_recorded(&self, address: &str) -> bool {
        self.existing_state().is_some_and(|known| known.0.contains(&DedupKey::from_parts([address])))
    }

    fn record(&mut self, address: &str) {
        self.out.put(AUTHORSHIP, address, "{}");
        if self.0.len() >= REMEMBERED_MAX {
            self.0.clear();
        }
        self.0.insert(DedupKey::from_parts([address]));
    }
}
