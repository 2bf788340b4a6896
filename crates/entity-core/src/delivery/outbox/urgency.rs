//! Decides how soon a confirmation is stored, by whether the recipient would recognise a duplicate.

use stentor_engine::EntityKey;
use stentor_xmpp::{MessageType, Stanza, StanzaKind};

/// How soon a confirmed entry must be settled in the log, from the least urgent to the most. Until it is settled, a
/// crash makes the entity send its stanza again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SettleUrgency {
    /// At any time, because the recipient recognises a duplicate.
    #[default]
    Lazy,
    /// Before the account joins a room. That can be a new room at the address of the recipient, which would accept a
    /// duplicate.
    BeforeRoomJoin,
    /// At once, because the recipient might not recognise a duplicate. Another server never does. An address without an
    /// account accepts presence, errors and headlines without a record, so a duplicate could reach an account that is
    /// created there later. The same holds for a node that does not exist.
    Immediate,
}

impl SettleUrgency {
    /// The urgency for a stanza that this recipient has accepted.
    pub(super) fn of(target: &EntityKey, stanza: &Stanza) -> Self {
        match target {
            EntityKey::Domain(_) | EntityKey::Node(_) => Self::Immediate,
            EntityKey::User(_)
                if stanza.kind() != StanzaKind::Message
                    || matches!(stanza.message_type(), MessageType::Error | MessageType::Headline) =>
            {
                Self::Immediate
            }
            EntityKey::Room(_) => Self::BeforeRoomJoin,
            _ => Self::Lazy,
        }
    }
}
