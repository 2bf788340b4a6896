//! Switches a planted bug on in a real process, to prove that the chaos tool finds it (`scripts/test.d/planted`).
//!
//! The variable `STENTOR_PLANTED` names the bug. Only a program that was compiled for the tests reads it: that needs
//! the feature `planted` and debug assertions, and a release has neither.

use std::sync::LazyLock;
use stentor_cluster::link::LinkLimits;
use stentor_engine::Planted;

/// The script says why two of the simulator's bugs are missing.
const BUGS: [(&str, Planted); 6] = [
    ("ACKNOWLEDGE_BEFORE_COMMIT", Planted::ACKNOWLEDGE_BEFORE_COMMIT),
    ("SKIP_THE_DEDUPE", Planted::SKIP_THE_DEDUPE),
    ("FORGET_ON_DISCONNECT", Planted::FORGET_ON_DISCONNECT),
    ("DROP_WHEN_FULL", Planted::DROP_WHEN_FULL),
    ("RESUME_WITHOUT_RESENDING", Planted::RESUME_WITHOUT_RESENDING),
    ("FORWARD_WITHOUT_PREDECESSOR", Planted::FORWARD_WITHOUT_PREDECESSOR),
];

/// A word of the variable that is no bug. It makes links as small as the simulator's, so that little traffic fills them.
const SMALL_LINKS: &str = "SMALL_LINKS";
const SMALL_LINK_EVENTS_MAX: usize = 24;

/// The words of the variable, which commas separate.
static WORDS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let has_bugs = BUGS.iter().all(|(_, bug)| bug.is_on(*bug));
    let Some(words) = has_bugs.then(|| std::env::var("STENTOR_PLANTED").ok()).flatten() else {
        return Vec::new();
    };
    tracing::warn!(words, "STENTOR_PLANTED is set; this server may lose messages on purpose");
    words.split(',').map(str::to_owned).collect()
});

fn is_named(name: &str) -> bool {
    WORDS.iter().any(|word| word == name)
}

/// The bug that is switched on in this process, if any.
pub fn planted_bug() -> Planted {
    BUGS.iter().find(|(name, _)| is_named(name)).map(|(_, bug)| *bug).unwrap_or_default()
}

/// The limits of this process's links.
pub(crate) fn link_limits() -> LinkLimits {
    let usual = LinkLimits { planted: planted_bug(), ..LinkLimits::default() };
    if is_named(SMALL_LINKS) { LinkLimits { events_max: SMALL_LINK_EVENTS_MAX, ..usual } } else { usual }
}
