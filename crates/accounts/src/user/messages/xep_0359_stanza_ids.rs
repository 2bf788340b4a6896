//! XEP-0359 Unique and Stable Stanza IDs, version 0.7.0: the id that this account gives to a message. It is the same
//! in every delivery, in copies and in the archive.

use crate::user::User;
use crate::user::feature::ProtocolFeature;
use stentor_engine::LogId;
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, TargetResources};
use stentor_xmpp::{Jid, Stanza, ns};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::STANZA_IDS],
    account_features: &[ns::STANZA_IDS],
    ..ProtocolFeature::named("XEP-0359", "Unique and Stable Stanza IDs", "0.7.0")
};

/// A private message from a room (XEP-0045 7.5).
#[derive(Debug)]
pub(crate) struct MucPrivateMessage {
    /// The client in its address.
    to: Jid,
    /// Identifies the message.
    dedup_key: DedupKey,
    id: LogId,
}

/// The ids that the sender has given to a message. A correction, a retraction or a read marker can name either.
pub(crate) fn sender_ids(message: &Stanza) -> Vec<String> {
    let origin = message.child("origin-id", ns::STANZA_IDS);
    let origin_id = origin.as_ref().and_then(|origin| origin.attribute("id"));
    message.id().into_iter().chain(origin_id).map(str::to_owned).collect()
}

impl User {
    /// A room sends a private message once to each client that has the nickname. The archive has the first one, and
    /// clients get the others with the same id. This notes in an entry which earlier one has the same message.
    pub(super) fn link_duplicate(&self, entry: &mut LogEntry) {
        let Some((dedup_key, last)) = self.muc_private_key(entry).zip(self.inbox.last_muc_private.as_deref())
        else {
            return;
        };
        if last.dedup_key == dedup_key && entry.stanza.to() != Some(&last.to) {
            entry.duplicate_of = Some(last.id);
            entry.is_archived = false;
        }
    }

    /// Remembers an entry that may be the first copy of a private message from a room.
    pub(super) fn record_muc_private(&mut self, entry: &LogEntry, id: LogId) {
        let has_id = entry.duplicate_of.is_none() && (entry.is_archived || !self.has_archive());
        let dedup_key = if has_id { self.muc_private_key(entry) } else { None };
        if let Some((dedup_key, to)) = dedup_key.zip(entry.stanza.to().cloned()) {
            self.inbox.last_muc_private = Some(Box::new(MucPrivateMessage { to, dedup_key, id }));
        }
    }

    /// Identifies a private message from a room. `None` for other messages, and if the account has only one client.
    fn muc_private_key(&self, entry: &LogEntry) -> Option<DedupKey> {
        let stanza = &entry.stanza;
        let is_muc_private = self.resources.len() > 1
            && entry.direction == EntryDirection::In(TargetResources::Addressed)
            && !stanza.is_error()
            && stanza.has_child("x", ns::ROOM_USER);
        let header = [stanza.from().map_or("", Jid::as_str), stanza.id().unwrap_or_default()];
        // The room adds a hint to all but the first.
        let payload = stanza.children().filter(|child| child.namespace != ns::HINTS).map(|child| child.bytes);
        is_muc_private.then(|| DedupKey::from_parts(header.into_iter().chain(payload)))
    }
}
