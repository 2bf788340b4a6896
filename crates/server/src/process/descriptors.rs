//! File descriptors: the server uses as many as the system allows, and reserves some that clients cannot use.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::memory::memory_bytes;
use crate::limits::{DESCRIPTORS_RESERVED, STREAM_BYTES, STREAMS_MIN};

/// macOS has no hard limit, but may refuse more than this.
const OPEN_MAX: u64 = 10_240;

/// Raises the limit of the process to the most that the system allows. Warns if that is too low for the configured
/// `streams_max`.
pub(crate) fn prepare_descriptors(streams_max: u64) {
    let limit = getrlimit(Resource::Nofile);
    let most = limit.maximum.unwrap_or(OPEN_MAX);
    if limit.current.is_some_and(|current| current < most) {
        let all = Rlimit { current: Some(most), ..limit };
        if let Err(error) = setrlimit(Resource::Nofile, all) {
            tracing::warn!(
                %error,
                "could not raise the file descriptor limit; raise it with LimitNOFILE= of systemd, or \
                 ulimit -n"
            );
        }
    }
    let descriptors = getrlimit(Resource::Nofile).current;
    let room = available_for_streams(descriptors);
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
    streams(streams_max, memory_bytes(), getrlimit(Resource::Nofile).current)
}

fn streams(streams_max: u64, memory_bytes: Option<u64>, descriptors: Option<u64>) -> u64 {
    let by_memory = (memory_bytes.unwrap_or(0) / STREAM_BYTES).max(STREAMS_MIN);
    available_for_streams(descriptors).min(if streams_max == 0 { by_memory } else { streams_max })
}

/// The descriptors for streams. If there are very few, half of them are reserved.
fn available_for_streams(descriptors: Option<u64>) -> u64 {
    descriptors.map_or(u64::MAX, |all| all - DESCRIPTORS_RESERVED.min(all / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_number_of_streams_grows_with_the_machine() {
        let check = |setting, gibibytes: u64, descriptors, expected| {
            assert_eq!(
                streams(setting, Some(gibibytes << 30), Some(descriptors)),
                expected,
                "{gibibytes} GiB"
            );
        };
        check(0, 1, 1 << 20, 100_000);
        check(0, 16, 1 << 20, 524_288);
        check(0, 256, 1 << 20, (1 << 20) - DESCRIPTORS_RESERVED);
        check(5_000, 256, 1 << 20, 5_000);
        check(900_000, 1, 1 << 20, 900_000);
    }

    #[test]
    fn some_descriptors_are_reserved() {
        let check = |descriptors, expected| {
            assert_eq!(available_for_streams(descriptors), expected, "{descriptors:?}")
        };
        check(None, u64::MAX);
        check(Some(20_000), 20_000 - DESCRIPTORS_RESERVED);
        check(Some(100), 50);
        check(Some(1), 1);
        check(Some(0), 0);
    }
}
