//! The releases for which a script, a webhook's receiver, a backend or an app can be written.
//! `docs/decisions/0052-interface-versions.md` gives the reasons.

/// The release whose behaviour a program expects. Scripts, webhooks, API tokens and login providers declare it as
/// `written_for`.
///
/// Only a release that changes the meaning of a hook, an event or a response needs a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InterfaceVersion {
    /// `room_enter` decides only about entering, and `login` only about apps. Long integers are rounded.
    V0_1,
    /// `room_enter` also decides about reading, and `login` about web pages. Long integers are strings. A room's new
    /// subject is a `room.message`, and its notices are messages with events.
    V0_2,
    /// A new subject is only a `room.subject`.
    V0_3,
    /// `docs/upgrade.md` lists how its events, responses and login failures differ from those of 0.3.
    V0_4,
}

impl InterfaceVersion {
    /// The version for new programs.
    pub const NEWEST: Self = Self::V0_4;
    /// The name of each release in scripts and settings, with its version.
    pub const NAMED: &[(&str, Self)] = &[
        ("0.1", Self::V0_1),
        ("0.2", Self::V0_2),
        ("0.3", Self::V0_3),
        ("0.4", Self::V0_4),
        ("0.5", Self::V0_4),
    ];

    /// The version of the release with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::NAMED.iter().find(|(known, _)| *known == name).map(|(_, version)| *version)
    }

    /// The names of all releases, for an error.
    pub fn allowed_names() -> String {
        Vec::from_iter(Self::NAMED.iter().map(|(name, _)| format!("{name:?}"))).join(", ")
    }

    /// True if a program has declared a release before 0.4. One that declares none gets the newest behaviour.
    pub fn is_before_0_4(written_for: Option<Self>) -> bool {
        written_for.is_some_and(|version| version < Self::V0_4)
    }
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
