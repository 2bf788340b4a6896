//! XEP-0421 Occupant identifiers, version 1.0.1: a person's id is a keyed hash of the bare JID. The key is created
//! with the room, and stored with it. A room that was imported from Prosody keeps Prosody's key and formula, because
//! clients compare the ids to decide who may correct or retract a message.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::fmt;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Stanza, ns};

/// Bytes of an id. Each is written as two digits.
const ID_BYTES: usize = 20;
/// The beginning of a key that was imported from Prosody.
const PROSODY_PREFIX: &str = "prosody:";

/// The id of a person in one room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OccupantId {
    Own([u8; ID_BYTES]),
    Prosody(Box<[u8; 32]>),
}

impl fmt::Display for OccupantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Self::Own(bytes) => to_hex(bytes),
            Self::Prosody(bytes) => data_encoding::BASE64.encode(&**bytes),
        })
    }
}

/// The key of one room's ids.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct OccupantIdKey(Box<str>);

impl fmt::Debug for OccupantIdKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl OccupantIdKey {
    /// The key of a new room. It is made from the random bytes of the process, and from data that no other room has.
    pub(crate) fn new(seed: &[u8; 32], room: &BareJid, created: u64) -> Self {
        Self(to_hex(&hash(seed, &format!("{room} {created}"))).into())
    }

    /// The key as it is stored.
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Restores the key from its text.
    pub(crate) fn from_stored(text: &str) -> Self {
        Self(text.into())
    }

    /// True if the room was imported from Prosody.
    pub(crate) fn is_from_prosody(&self) -> bool {
        self.0.starts_with(PROSODY_PREFIX)
    }

    /// The id of a person in this room.
    pub(crate) fn occupant_id(&self, user: &BareJid) -> OccupantId {
        if let Some(salt) = self.0.strip_prefix(PROSODY_PREFIX) {
            return OccupantId::Prosody(hash(user.as_str().as_bytes(), salt).into());
        }
        let hash = hash(self.0.as_bytes(), user.as_str());
        OccupantId::Own(std::array::from_fn(|at| hash.get(at).copied().unwrap_or_default()))
    }
}

fn hash(key: &[u8], text: &str) -> [u8; 32] {
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(key) else { return Default::default() };
    mac.update(text.as_bytes());
    mac.finalize().into_bytes().into()
}

fn to_hex(bytes: &[u8]) -> String {
    let digit = |number: u8| char::from(if number < 10 { b'0' + number } else { b'a' - 10 + number });
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]).collect()
}

/// Sets the sender's id on a stanza. An id that the sender wrote is removed (4).
pub(crate) fn stamp(stanza: &mut Stanza, id: &OccupantId) {
    stanza.remove(|child| child.is("occupant-id", ns::OCCUPANT_ID));
    stanza.push(&ElementBuilder::new("occupant-id", ns::OCCUPANT_ID).attr("id", id.to_string()).build());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_differ_by_room_and_person() {
        let jid = |text: &str| BareJid::parse(text).expect(text);
        let key = |room: &str, at| OccupantIdKey::new(&[7; 32], &jid(room), at);
        let one = key("one@rooms.a", 1);
        let romeo = one.occupant_id(&jid("romeo@a"));
        assert_eq!(romeo.to_string().len(), 2 * ID_BYTES);
        assert_eq!(romeo, OccupantIdKey::from_stored(one.as_str()).occupant_id(&jid("romeo@a")));
        assert_ne!(romeo, one.occupant_id(&jid("juliet@a")));
        assert_ne!(romeo, key("two@rooms.a", 1).occupant_id(&jid("romeo@a")));
        assert_ne!(romeo, key("one@rooms.a", 2).occupant_id(&jid("romeo@a")));
    }
}
