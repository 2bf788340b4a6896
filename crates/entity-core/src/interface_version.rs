//! The releases for which a script or a webhook's receiver can be written.
//! `docs/decisions/0052-interface-versions.md` gives the reasons.

/// The release whose hooks and events a program expects. Scripts and webhooks declare it as `written_for`.
///
/// Only a release that changes the meaning of a hook or an event needs a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InterfaceVersion {
    /// `room_enter` decides only about entering, and `login` only about apps. Long integers are rounded.
    V0_1,
    /// `room_enter` also decides about reading, and `login` about web pages. Long integers are strings. A room's new
    /// subject is a `room.message`, and its notices are messages with events.
    V0_2,
    /// A new subject is only a `room.subject`.
    V0_3,
}

impl InterfaceVersion {
    /// The version for new programs.
    pub const NEWEST: Self = Self::V0_3;
    /// All versions, with their names in scripts and settings.
    pub const NAMED: &[(&str, Self)] = &[("0.1", Self::V0_1), ("0.2", Self::V0_2), ("0.3", Self::V0_3)];
}
