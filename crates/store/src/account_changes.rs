//! The accounts that this process has changed lately, so that a count of all accounts need only read these again.

use crate::limits::ACCOUNT_CHANGES_MAX;
use crate::owner_index::ACCOUNT;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use stentor_engine::{EntityKey, StoreWrite, WriteSet};
use stentor_xmpp::BareJid;

/// Consecutive changes of accounts. The changes of a process are numbered from zero.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountChangePage {
    /// The number of the first one. If it is not the requested number, changes are missing.
    pub first: u64,
    /// The address of each one's account.
    pub accounts: Vec<String>,
}

/// The last changes. Nothing is recorded before the first read.
#[derive(Default)]
pub(crate) struct AccountChangeLog(Mutex<Option<RecentChanges>>);

#[derive(Default)]
struct RecentChanges {
    first: u64,
    accounts: VecDeque<BareJid>,
}

/// True if a write creates, erases, disables, enables, deletes or restores its account, or records a login or a logout.
fn is_account_change(write: &StoreWrite) -> bool {
    match write {
        StoreWrite::Put { collection, key, .. } | StoreWrite::Delete { collection, key } => {
            *collection == ACCOUNT
                || matches!((collection.0, &**key), ("clients", _) | ("state", "disabled" | "last"))
        }
        StoreWrite::Erase => true,
        _ => false,
    }
}

impl AccountChangeLog {
    /// Records the changes in sets whose commit has ended. Call it before their results are reported.
    pub(crate) fn record(&self, sets: &[WriteSet]) {
        let mut guard = self.0.lock();
        let Some(recent) = guard.as_mut() else { return };
        for set in sets {
            if let EntityKey::User(account) = &set.owner
                && set.writes.iter().any(is_account_change)
            {
                if recent.accounts.len() == ACCOUNT_CHANGES_MAX {
                    recent.accounts.pop_front();
                    recent.first += 1;
                }
                recent.accounts.push_back(account.clone());
            }
        }
    }

    /// At most `limit` changes, from the number `from` on, or from the nearest one that it has.
    pub(crate) fn read(&self, from: u64, limit: usize) -> AccountChangePage {
        let mut guard = self.0.lock();
        let recent = guard.get_or_insert_default();
        let skipped = from.saturating_sub(recent.first).min(recent.accounts.len() as u64);
        let accounts = recent.accounts.range(skipped as usize..).take(limit);
        AccountChangePage {
            first: recent.first + skipped,
            accounts: accounts.map(BareJid::to_string).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_engine::{Collection, Epoch};

    fn deletion(account: &str, collection: &'static str, key: &str) -> WriteSet {
        WriteSet {
            owner: EntityKey::User(BareJid::parse(account).unwrap()),
            epoch: Epoch(1),
            ticket: 1,
            writes: vec![StoreWrite::Delete { collection: Collection(collection), key: key.into() }],
            offer_role: None,
            is_background: false,
        }
    }

    #[test]
    fn reader_gets_each_change_or_sees_a_gap() {
        let log = AccountChangeLog::default();
        let enabling = [deletion("a@example.org", "state", "disabled")];
        log.record(&enabling);
        assert_eq!(log.read(u64::MAX, 9), AccountChangePage { first: 0, accounts: Vec::new() });

        log.record(&[deletion("b@example.org", "roster", "last")]);
        log.record(&enabling);
        assert_eq!(
            log.read(0, 9),
            AccountChangePage { first: 0, accounts: vec!["a@example.org".to_owned()] }
        );

        for _ in 0..ACCOUNT_CHANGES_MAX {
            log.record(&enabling);
        }
        assert_eq!([0, 1, 2].map(|from| log.read(from, 1).first), [1, 1, 2]);
    }
}
