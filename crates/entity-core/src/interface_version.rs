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
    /// The name of each release in scripts and settings, with its version.
    pub const NAMED: &[(&str, Self)] =
        &[("0.1", Self::V0_1), ("0.2", Self::V0_2), ("0.3", Self::V0_3), ("0.4", Self::V0_3)];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_can_be_written_for_this_release() {
        let release = concat!(env!("CARGO_PKG_VERSION_MAJOR"), ".", env!("CARGO_PKG_VERSION_MINOR"));
        assert!(InterfaceVersion::NAMED.contains(&(release, InterfaceVersion::NEWEST)), "{release}");
    }
}
