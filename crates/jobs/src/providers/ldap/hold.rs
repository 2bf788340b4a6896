//! Holds back the loss of many accounts or groups at once. A wrong filter, a moved unit or lost permissions yield a listing
//! that only looks complete.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::limits::HELD_BYTES_MAX;

/// The accounts and groups that a listing lacks, and that a round has left as they are.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct HeldChanges {
    /// The localparts of the accounts.
    pub(super) accounts: BTreeSet<String>,
    /// The ids of the groups.
    pub(super) groups: BTreeSet<String>,
}

impl HeldChanges {
    /// True if they fit a record.
    pub(super) fn is_storable(&self) -> bool {
        let bytes: usize =
            self.accounts.iter().chain(&self.groups).map(|name| name.len() + "'',".len()).sum();
        bytes <= HELD_BYTES_MAX
    }
}

/// The part of the `missing` names that has to wait for an operator. Those that the last round has not `held` are judged by
/// their own number, so that one accident does not keep later leavers logged in.
pub(super) fn hold_back(
    missing: &BTreeSet<String>,
    held: &BTreeSet<String>,
    allowed: usize,
) -> BTreeSet<String> {
    if missing.len() <= allowed {
        BTreeSet::new()
    } else if missing.difference(held).count() <= allowed {
        missing.intersection(held).cloned().collect()
    } else {
        missing.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_leavers_are_not_held_back_with_earlier_ones() {
        let names = |letters: &str| letters.chars().map(String::from).collect::<BTreeSet<_>>();
        for (missing, held, expected) in [
            ("ab", "", ""),
            ("abc", "", "abc"),
            ("abc", "abc", "abc"),
            ("abcx", "abc", "abc"),
            ("abcxyz", "abc", "abcxyz"),
            ("ax", "abc", ""),
        ] {
            assert_eq!(
                hold_back(&names(missing), &names(held), 2),
                names(expected),
                "{missing} after {held}"
            );
        }
    }
}
