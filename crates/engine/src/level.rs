//! The format level: one number for what a server may store, and what it may send to other members.
//!
//! A program reads all data of [`FormatLevel::READABLE`], whichever level is in force. The level only limits what it
//! writes and sends. So the previous release can run beside it, or replace it, until the upgrade is finished.
//! A server runs only at [`FormatLevel::SUPPORTED`], so a [`FormatChange`] either waits for the newest level, or is
//! in force everywhere.

use core::fmt;
use serde::{Deserialize, Serialize};

/// Something that the previous release would misread or drop, and that therefore waits for [`FormatLevel::NEWEST`].
///
/// A release empties this enum. The compiler then finds each place that still waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FormatChange {
    /// Each member keeps the restriction of an account that loses its last restricted group, and can lift it.
    KeptRestrictions,
    /// A node selects the items that an operator lists by their times.
    ItemsByTime,
    /// An account knows which of its groups have everybody, and those leave out restricted accounts.
    AutomaticMemberships,
    /// A service's node has more affiliations than fit into its record, and a record for each further one.
    OverflowAffiliations,
    /// A group records that its restriction was lifted, and who has stayed from the time when it had everybody.
    EndedGroupFlags,
    /// The audit log files the reads and the traffic of programs apart from a domain's other entries.
    AuditClasses,
    /// The registry inserts a record only if it is new, which the receipts of web forms need.
    FormReceipts,
    /// A group that its directory lacks is dormant, and its room keeps the members' affiliations meanwhile.
    DormantGroups,
    /// A room that ends passes its last messages to the accounts of its subscribers, which store them for a moment.
    LastRoomMessages,
    /// A room records the user who has created it.
    RoomCreators,
    /// A host records the SASL mechanisms for which imported accounts have no keys.
    KeylessMechanisms,
    /// A cluster has an entity with the log of revocations.
    RevocationLog,
    /// A name records the rights of a former user of an old server, and a host that it has messages without an author.
    FormerUsers,
    /// An account records for whom a room has passed on a private message or an invitation.
    RelayedAuthors,
    /// A webhook's queue records its next attempt, and counts the dropped events of which its receiver knows.
    WebhookProgress,
    /// A ban takes a domain, and leaves its search to a job, as an erasure does. An account records since when its
    /// archive is complete.
    BanCleanups,
    /// A node stores a subscription under its device's tag, and an account ends its temporary subscriptions.
    DeviceSubscriptions,
    /// An account or a room records and applies a mute.
    Mutes,
    /// A node withdraws the notifications that wait, and has their outcomes reported.
    NotificationOutcomes,
}

/// The number of a format level. A level that another program names may be unknown to this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FormatLevel(u16);

impl FormatLevel {
    /// The level of the last version that predates format levels.
    pub const V1: Self = Self(1);
    /// The level of the previous release. An older store is raised to it before a server runs.
    pub const PREVIOUS: Self = Self(7);
    /// The version of the previous release, for messages.
    pub const PREVIOUS_RELEASE: &str = "0.5.0";
    /// The level of a new store, and the one to which an upgrade leads. `CHANGELOG.md` marks what it adds.
    pub const NEWEST: Self = Self(8);
    /// The levels of the stores and backups that this program opens.
    pub const READABLE: FormatLevelRange = FormatLevelRange(Self::V1, Self::NEWEST);
    /// The levels at which this program runs as a server.
    pub const SUPPORTED: FormatLevelRange = FormatLevelRange(Self::PREVIOUS, Self::NEWEST);

    /// The level with this number.
    pub const fn new(number: u16) -> Self {
        Self(number)
    }

    /// Its number.
    pub const fn number(self) -> u16 {
        self.0
    }

    /// True if a change may be stored and sent while this level is in force.
    pub const fn allows(self, _: FormatChange) -> bool {
        self.0 >= Self::NEWEST.0
    }

    /// Checks that this level, which is in force, allows a change. `what` is the subject of the error's sentence.
    ///
    /// # Errors
    /// The change still waits.
    pub fn require(self, change: FormatChange, what: impl fmt::Display) -> Result<(), LevelTooLowError> {
        if self.allows(change) {
            Ok(())
        } else {
            Err(LevelTooLowError { what: what.to_string(), level: self })
        }
    }
}

impl fmt::Display for FormatLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The lowest and the highest level that a program supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormatLevelRange(pub FormatLevel, pub FormatLevel);

impl FormatLevelRange {
    /// True if the program supports this level.
    pub fn contains(self, level: FormatLevel) -> bool {
        (self.0..=self.1).contains(&level)
    }
}

/// The levels of a member that announces none.
impl Default for FormatLevelRange {
    fn default() -> Self {
        Self(FormatLevel::V1, FormatLevel::V1)
    }
}

impl fmt::Display for FormatLevelRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == self.1 { self.0.fmt(f) } else { write!(f, "{} to {}", self.0, self.1) }
    }
}

/// An operation needs a higher format level. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{what} needs format level {needed}, and the store has level {level}: run `stentor cluster upgrade finish` once \
     no server has to go back to the previous version",
    needed = FormatLevel::NEWEST
)]
pub struct LevelTooLowError {
    what: String,
    level: FormatLevel,
}
