//! The identifiers of entities, sessions, members and slots.

use stentor_xmpp::BareJid;

/// The identifier of an entity. The slot is computed from it, and each record and log belongs to one.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum EntityKey {
    /// A user, by bare JID. An account that does not exist also has an entity, which responds with errors.
    User(BareJid),
    /// A room, by its address on a room service.
    Room(BareJid),
    /// A node of a publish-subscribe service, by the address that is made from its name.
    Node(BareJid),
    /// A room service or a publish-subscribe service, by its domain.
    Service(BareJid),
    /// Another server, by its domain. It gets all stanzas for that server's users.
    Domain(BareJid),
}

impl EntityKey {
    /// The slot that the key hashes to.
    pub fn slot(&self) -> Slot {
        let (kind, text) = self.parts();
        Slot::from_key_parts(kind, text)
    }

    /// The character that encodes the kind, and the address. The store identifies owners by them.
    #[inline]
    pub fn parts(&self) -> (u8, &str) {
        match self {
            Self::User(jid) => (b'u', jid.as_str()),
            Self::Room(jid) => (b'r', jid.as_str()),
            Self::Node(jid) => (b'n', jid.as_str()),
            Self::Service(domain) => (b's', domain.as_str()),
            Self::Domain(domain) => (b'd', domain.as_str()),
        }
    }

    /// The key with these [`EntityKey::parts`]. `None` if there is no such kind, or the address is invalid.
    pub fn from_parts(kind: u8, address: &str) -> Option<Self> {
        let jid = BareJid::parse(address).ok()?;
        match kind {
            b'u' => Some(Self::User(jid)),
            b'r' => Some(Self::Room(jid)),
            b'n' => Some(Self::Node(jid)),
            b's' => Some(Self::Service(jid)),
            b'd' => Some(Self::Domain(jid)),
            _ => None,
        }
    }

    /// Its bare JID.
    #[inline]
    pub fn jid(&self) -> &BareJid {
        match self {
            Self::User(jid) | Self::Room(jid) | Self::Node(jid) | Self::Service(jid) | Self::Domain(jid) => {
                jid
            }
        }
    }
}

/// One of 4,096 groups of keys. Each has one owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Slot(u16);

impl Slot {
    /// The number of slots.
    pub const COUNT: u16 = 4_096;

    /// The slot of a key, by its [`EntityKey::parts`]. It is computed by FNV-1a. The function must never change, since
    /// every member needs the same result.
    pub fn from_key_parts(kind: u8, text: &str) -> Self {
        let add = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        let hash = text.bytes().fold(add(0xcbf2_9ce4_8422_2325, kind), add);
        Self((hash >> 32) as u16 % Self::COUNT)
    }

    /// The slot with this number, if there is one.
    pub fn new(number: u16) -> Option<Self> {
        (number < Self::COUNT).then_some(Self(number))
    }

    /// All slots, in ascending order.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..Self::COUNT).map(Self)
    }

    /// Its number, below [`Slot::COUNT`].
    pub fn number(self) -> u16 {
        self.0
    }
}

/// Counts the successive owners of a slot, from 1. An older epoch is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Epoch(pub u64);

/// A member of the cluster, in one incarnation. A member that returns after it was fenced gets another id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct ClusterMemberId(pub u64);

/// A session: the member that accepted it, its arbiter, and a serial number that this member never uses again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SessionKey {
    /// The member that accepted it.
    pub member: ClusterMemberId,
    /// The arbiter of that member on which it lives.
    pub arbiter: u16,
    /// Distinguishes it from all others of this incarnation.
    pub serial: u64,
}
