//! Bugs that can be switched on at run time, to prove that the simulator's checkers find them. They need the feature
//! `planted`, which no release has.

/// Which bugs are on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InjectedBugs(u16);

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
    /// Events for webhooks do not wait for their format level.
    pub const IGNORE_THE_LEVEL: Self = Self(2048);
    /// The recipient of an offer is committed although its sender is refused.
    pub const COMMIT_THE_RECIPIENT_ALONE: Self = Self(4096);

    /// True if `bug` is on.
    pub fn is_enabled(self, bug: Self) -> bool {
        cfg!(all(feature = "planted", debug_assertions)) && self.0 & bug.0 != 0
    }
}
