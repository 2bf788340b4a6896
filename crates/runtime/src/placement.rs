//! Chooses the arbiter for a new connection.

use crate::limits::GROUPED_CONNECTIONS_MAX;

/// How the arbiter for a new connection is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionPlacement {
    /// The arbiter with the least load. This is for connections that stay there.
    LeastLoaded,
    /// The same arbiter as for the last such connection, until it has clearly more load than another. This is for
    /// clients, which move on after their login. Concurrent logins then share the wake-ups of a few threads.
    Grouped,
}

impl ConnectionPlacement {
    /// Chooses an index of `loads`. `last_grouped` is the last choice for [`Self::Grouped`].
    pub(crate) fn choose(self, mut loads: impl Iterator<Item = usize> + Clone, last_grouped: usize) -> usize {
        let least = loads.clone().enumerate().min_by_key(|(_, load)| *load);
        let (least_loaded, least_load) = least.unwrap_or_default();
        let has_room =
            loads.nth(last_grouped).is_some_and(|load| load < least_load + GROUPED_CONNECTIONS_MAX);
        if self == Self::Grouped && has_room { last_grouped } else { least_loaded }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_grouped_connections_share_an_arbiter_up_to_the_limit() {
        let loads = |extra: usize| [5, 3 + extra, 3].into_iter();
        assert_eq!(ConnectionPlacement::LeastLoaded.choose(loads(1), 1), 2);
        assert_eq!(ConnectionPlacement::Grouped.choose(loads(GROUPED_CONNECTIONS_MAX - 1), 1), 1);
        assert_eq!(ConnectionPlacement::Grouped.choose(loads(GROUPED_CONNECTIONS_MAX), 1), 2);
    }
}
