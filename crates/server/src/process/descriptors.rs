//! File descriptors: the server uses as many as the system allows, and reserves some that clients cannot use.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::limits::{DESCRIPTORS_KEPT, STREAMS_MAX};

/// Raises the limit of the process to the most that the system allows. Warns if that is too low for the configured
/// `streams_max`.
pub(crate) fn prepare_descriptors(streams_max: u64) {
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        let all = Rlimit { current: limit.maximum, ..limit };
        if let Err(error) = setrlimit(Resource::Nofile, all) {
            tracing::warn!(%error, "could not raise the limit of file descriptors");
        }
    }
    let descriptors = getrlimit(Resource::Nofile).current;
    let room = room(descriptors);
    if room < streams_max {
        tracing::warn!(
            streams_max,
            descriptors,
            streams = room,
            "too few file descriptors for limits.streams_max: raise the hard limit (LimitNOFILE= of systemd, ulimit -Hn), \
             or lower the setting"
        );
    }
}

/// The number of streams that are possible. `streams_max` is the configured limit. Zero means that there is none.
pub(crate) fn streams_allowed(streams_max: u64) -> u64 {
    let most = if streams_max == 0 { STREAMS_MAX } else { streams_max };
    most.min(room(getrlimit(Resource::Nofile).current))
}

/// The descriptors for streams. If there are very few, half of them are reserved.
fn room(descriptors: Option<u64>) -> u64 {
    descriptors.map_or(u64::MAX, |all| all - DESCRIPTORS_KEPT.min(all / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_descriptors_are_reserved() {
        let check = |descriptors, expected| assert_eq!(room(descriptors), expected, "{descriptors:?}");
        check(None, u64::MAX);
        check(Some(20_000), 20_000 - DESCRIPTORS_KEPT);
        check(Some(100), 50);
        check(Some(1), 1);
        check(Some(0), 0);
    }
}
