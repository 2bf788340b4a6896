//! Bugs that can be switched on at run time, to prove that the simulator and the access checker find them. They need the
//! feature `planted`, which no release has.

use crate::{EntityKey, StoreWrite, WriteSet};

/// Which bugs are on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InjectedBugs(u32);

impl InjectedBugs {
    /// Effects leave before the writes on which they depend are on disk.
    pub const ACKNOWLEDGE_BEFORE_COMMIT: Self = Self(1);
    /// A duplicate forward is accepted a second time.
    pub const SKIP_THE_DEDUPE: Self = Self(2);
    /// Unacknowledged stanzas are forgotten when their stream ends.
    pub const FORGET_ON_DISCONNECT: Self = Self(4);
    /// The store accepts writes of a previous owner.
    pub const IGNORE_THE_EPOCH: Self = Self(8);
    /// An event that finds no room on a link is dropped without notice.
    pub const DROP_WHEN_FULL: Self = Self(16);
    /// A stream is resumed without retransmitting the unacknowledged stanzas.
    pub const RESUME_WITHOUT_RESENDING: Self = Self(32);
    /// A forward does not name the one before it.
    pub const FORWARD_WITHOUT_PREDECESSOR: Self = Self(64);
    /// Effects leave after the lease has expired.
    pub const SERVE_AFTER_THE_LEASE: Self = Self(128);
    /// A webhook's queue accepts an event although the one before it is missing.
    pub const QUEUE_AFTER_A_GAP: Self = Self(256);
    /// A push registration that is disabled stays in the store.
    pub const DISABLE_PUSH_IN_MEMORY: Self = Self(512);
    /// An account that has left a group keeps its members as contacts.
    pub const KEEP_CONTACTS_OF_A_GROUP: Self = Self(1024);
    /// A member starts at the newest format level, whichever level the store has.
    pub const IGNORE_THE_LEVEL: Self = Self(2048);
    /// The recipient of an offer is committed although its sender is refused.
    pub const COMMIT_THE_RECIPIENT_ALONE: Self = Self(4096);
    /// An account cancels the timers that settle its entries, although some still wait.
    pub const CANCEL_SETTLING: Self = Self(1 << 13);
    /// A renewal takes the place of a reading of the leases, but its counters are ignored.
    pub const IGNORE_RENEWED_COUNTERS: Self = Self(1 << 14);
    /// A node's relay keeps its subscriptions only in memory.
    pub const FORGET_RELAYED_SUBSCRIBERS: Self = Self(1 << 16);
    /// An account remembers only in memory which messages of its host it has accepted, such as those of scripts.
    pub const FORGET_SCRIPT_MESSAGES: Self = Self(1 << 17);
    /// A hook that calls a web service takes effect at once, and again when the response has arrived.
    pub const APPLY_WAITING_HOOKS: Self = Self(1 << 18);
    /// An account's next owner counts what a silent client was sent as delivered.
    pub const SETTLE_UNREAD_AFTER_A_MOVE: Self = Self(1 << 19);

    /// A room admits the people whom it has banned.
    pub const ADMIT_OUTCASTS: Self = Self(1 << 22);
    /// A members-only room admits everybody.
    pub const ADMIT_NON_MEMBERS: Self = Self(1 << 23);
    /// A room asks no script about somebody who reads its archive.
    pub const READ_WITHOUT_SCRIPTS: Self = Self(1 << 24);
    /// The archive of a room with a password can be read from outside.
    pub const READ_WITHOUT_PASSWORD: Self = Self(1 << 25);
    /// An anonymous room shows real JIDs to all occupants.
    pub const REVEAL_REAL_JIDS: Self = Self(1 << 26);
    /// A device that loses its access keeps its push registration.
    pub const KEEP_PUSH_AFTER_LOGOUT: Self = Self(1 << 27);
    /// An account accepts what a room forwards for a blocked person.
    pub const IGNORE_BLOCKED_AUTHORS: Self = Self(1 << 28);
    /// An account accepts a subscription to a room, whoever has made it.
    pub const ACCEPT_ANY_SUBSCRIPTION: Self = Self(1 << 29);
    /// A personal node ignores its access model.
    pub const OPEN_PERSONAL_NODES: Self = Self(1 << 30);
    /// A service shows its directory to other tenants.
    pub const LIST_ACROSS_TENANTS: Self = Self(1 << 31);

    /// True if `bug` is on.
    pub fn is_enabled(self, bug: Self) -> bool {
        cfg!(all(feature = "planted", debug_assertions)) && self.0 & bug.0 != 0
    }

    /// Removes the writes that the enabled bugs forget.
    pub fn corrupt_writes(self, set: &mut WriteSet) {
        let puts_into = |write: &StoreWrite, name: &str, key: Option<&str>| {
            matches!(write, StoreWrite::Put { collection, key: written, .. }
                if collection.0 == name && key.is_none_or(|key| key == &**written))
        };
        match &set.owner {
            EntityKey::Node(address)
                if self.is_enabled(Self::FORGET_RELAYED_SUBSCRIBERS) && address.as_str().contains('+') =>
            {
                set.writes.retain(|write| !puts_into(write, "subscribers", None));
            }
            EntityKey::User(address) if self.is_enabled(Self::FORGET_SCRIPT_MESSAGES) => {
                set.writes.retain(|write| !puts_into(write, "seen", Some(address.domain())));
            }
            _ => {}
        }
    }
}
