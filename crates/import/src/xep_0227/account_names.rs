//! Decides which account gets a name in an export (XEP-0227 1.1) for another server, which may spell several names
//! alike: `straße` as `strasse`.

use super::peers::ExportTarget;
use crate::error::Result;
use crate::spool::{ImportSpool, rank};
use std::collections::BTreeMap;
use stentor_transfer::TransferOwner;

/// The other server's spelling of each account that it spells differently, with the account that gets this address.
pub(super) struct AccountNames(BTreeMap<String, String>);

impl AccountNames {
    /// An account that already has the other server's spelling keeps it. Otherwise the first account gets it.
    pub(super) fn read(target: ExportTarget, spool: &ImportSpool) -> Result<Self> {
        let mut holders = BTreeMap::new();
        let mut last = None;
        while let Some(owner) = spool.owner_after(last.as_ref())? {
            if let TransferOwner::Account(jid) = &owner
                && let Some(prepared) = target.prepare_address(jid)
                && prepared != *jid
            {
                let namesake = TransferOwner::Account(prepared.clone());
                let is_free = spool.rows(&namesake, &(0..=rank::FILES))?.is_empty();
                let holder = if is_free { jid.clone() } else { prepared.clone() };
                holders.entry(prepared).or_insert(holder);
            }
            last = Some(owner);
        }
        Ok(Self(holders))
    }

    /// True if `prepared`, which is the other server's spelling of `jid`, belongs to another account there.
    pub(super) fn means_other_account(&self, jid: &str, prepared: &str) -> bool {
        self.0.get(bare(prepared)).is_some_and(|holder| holder != bare(jid))
    }
}

fn bare(jid: &str) -> &str {
    jid.split('/').next().unwrap_or(jid)
}
