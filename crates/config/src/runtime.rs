//! `[runtime]`: the threads that serve clients.

use super::rule::IntegerRule;
use super::setting::{ConfigSection, FieldBinding, SettingSpec, restart};

/// The threads that run sessions and entities.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuntimeConfig {
    /// The number of threads (arbiters) that serve clients. Zero means the number of CPU cores minus one, and at least
    /// one.
    pub threads: u64,
}

impl RuntimeConfig {
    /// The number of arbiters on a machine with so many cores. By default, one core is left to the rest of the process
    /// and to the kernel (docs/decisions/0010-one-arbiter-fewer-than-cores.md).
    pub fn arbiters(&self, cores: usize) -> u16 {
        let threads = if self.threads == 0 { cores.saturating_sub(1).max(1) as u64 } else { self.threads };
        threads.try_into().unwrap_or(u16::MAX)
    }
}

impl ConfigSection for RuntimeConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[restart(
        "threads",
        &FieldBinding(
            |config: &mut Self| &mut config.threads,
            IntegerRule { min: 0, max: 1_024, unit: "threads" },
        ),
    )];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_leaves_one_core_free() {
        for (threads, cores, expected) in [(0, 1, 1), (0, 2, 1), (0, 16, 15), (3, 2, 3), (3, 16, 3)] {
            assert_eq!(RuntimeConfig { threads }.arbiters(cores), expected, "{threads} on {cores} cores");
        }
    }
}
