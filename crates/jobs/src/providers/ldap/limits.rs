//! The limits of a round, with their reasons.

/// Accounts that are disabled at a time. Each needs a connection to the directory.
pub(super) const CONCURRENT_DISABLES_MAX: usize = 4;

/// The names in each list of a report. The rest is only counted.
pub(super) const NAMES_MAX: usize = 100;

/// The characters of one name or problem in a report.
pub(super) const NAME_CHARACTERS_MAX: usize = 400;

/// Stored domains whose directories the health check looks at, so that its cost does not grow with their number.
pub(super) const HEALTH_DOMAINS_MAX: usize = 100;

/// Bytes of the names that a round records as held back. The record has to fit a frame between members. A round that holds
/// back more records none, so the next one cannot tell them from new leavers, and holds back those too.
pub(super) const HELD_BYTES_MAX: usize = 1 << 20;
