//! The state of earlier imports. A second run skips their messages, and finds the owners that the sources have removed.

use crate::error::Result;
use crate::limits::COMBINED_SOURCES_MAX;
use crate::spool::{ImportSpool, owner_key, rank, stable_hash, to_json};
use rusqlite::{OptionalExtension, params};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use stentor_transfer::{ImportManifest, ImportedOwner, TransferOwner, TransferRecordKind};

/// The name of Prosody's groups file among the sources.
pub(crate) const GROUPS_FILE: &str = "prosody-groups";

/// Identifies the sources of a run. See [`stentor_transfer::ImportManifest::origin`].
#[derive(Debug, Default)]
pub(crate) struct ImportSourceIdentity {
    /// The hash of the sources.
    pub hash: u64,
    /// The hash with the groups file added or removed. That file has no accounts, so the old server is the same.
    equivalent: u64,
    has_groups_file: bool,
    /// The hashes of runs with some or all of the sources, with and without the groups file.
    included: Vec<u64>,
}

impl ImportSourceIdentity {
    pub(crate) fn new(sources: &BTreeSet<String>, has_accounts: bool) -> Self {
        let hash_of = |names: &BTreeSet<String>| {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            stable_hash(&format!("{} {has_accounts}", names.join(" ")))
        };
        let groups_file = BTreeSet::from([GROUPS_FILE.to_owned()]);
        let mut subsets = vec![sources | &groups_file];
        let optional = sources.difference(&groups_file).take(COMBINED_SOURCES_MAX);
        for name in optional.chain(&groups_file) {
            let mut without = subsets.clone();
            for subset in &mut without {
                subset.remove(name);
            }
            subsets.append(&mut without);
        }
        Self {
            hash: hash_of(sources),
            equivalent: hash_of(&(sources ^ &groups_file)),
            has_groups_file: sources.contains(GROUPS_FILE),
            included: subsets.iter().map(hash_of).collect(),
        }
    }

    /// True if the sources of an owner's earlier import differ only in the groups file, and this run may still update
    /// the owner. That file has groups and contacts. A run without it cannot tell whether those were deleted.
    pub(crate) fn is_equivalent(&self, before: &ImportManifest, now: &ImportManifest) -> bool {
        let may_lose_data = match now.owner {
            TransferOwner::Group(_) => true,
            TransferOwner::Account(_) => {
                let [had_password, has_password] =
                    [before, now].map(|manifest| manifest.digests.contains_key(&TransferRecordKind::Last));
                let [old_contacts, new_contacts] =
                    [before, now].map(|manifest| manifest.digests.get(&TransferRecordKind::Contacts));
                // A removed account is only disabled, and keeps its contacts.
                let is_removed = had_password && !has_password;
                !is_removed && old_contacts != new_contacts
            }
            _ => false,
        };
        before.origin == self.equivalent && (self.has_groups_file || !may_lose_data)
    }
}

/// The server's information about earlier imports, for a second run.
pub trait ImportHistory {
    /// Calls `take` with each imported owner of the host that has this domain.
    ///
    /// # Errors
    /// The server or `take` has failed.
    fn owners(&self, domain: &str, take: &mut dyn FnMut(ImportedOwner) -> Result) -> Result;
}

/// Queries the server once for each host that the sources name, and keeps the results in the spool.
#[derive(Default)]
pub(crate) struct ImportHistoryCache<'a> {
    server: Option<&'a dyn ImportHistory>,
    domains: RefCell<BTreeSet<String>>,
    /// True if some owner is known.
    pub has_owners: Cell<bool>,
    /// The owner that was looked up last, and its time.
    last: RefCell<Option<(TransferOwner, u64)>>,
}

impl<'a> ImportHistoryCache<'a> {
    pub(crate) fn new(server: Option<&'a dyn ImportHistory>) -> Self {
        Self { server, ..Self::default() }
    }

    /// Loads the imported owners of this owner's host, unless they are loaded already.
    pub(crate) fn load_host(&self, owner: &TransferOwner, spool: &ImportSpool) -> Result {
        let Some(server) = self.server else { return Ok(()) };
        if self.domains.borrow().contains(owner.domain()) {
            return Ok(());
        }
        self.domains.borrow_mut().insert(owner.domain().to_owned());
        let mut insert = spool.database.prepare("INSERT OR REPLACE INTO known VALUES (?, ?, ?, ?, ?)")?;
        server.owners(owner.domain(), &mut |known| {
            let manifest = &known.contents;
            insert.execute(params![
                owner_key(&manifest.owner),
                manifest.origin.cast_signed(),
                manifest.since.cast_signed(),
                manifest.fingerprint.map(u64::cast_signed),
                to_json(&known)
            ])?;
            self.domains.borrow_mut().insert(manifest.owner.domain().to_owned());
            self.has_owners.set(true);
            Ok(())
        })
    }

    /// The time before which the server has all archived messages of an owner. Zero for a new owner.
    pub(crate) fn since(&self, owner: &TransferOwner, spool: &ImportSpool) -> Result<u64> {
        self.load_host(owner, spool)?;
        match &*self.last.borrow() {
            _ if !self.has_owners.get() => return Ok(0),
            Some((last, since)) if last == owner => return Ok(*since),
            _ => {}
        }
        let mut select = spool.database.prepare_cached("SELECT since FROM known WHERE owner = ?")?;
        let since =
            select.query_row([owner_key(owner)], |row| row.get(0)).optional()?.map_or(0, i64::cast_unsigned);
        self.last.replace(Some((owner.clone(), since)));
        Ok(since)
    }

    /// Records the fingerprint of an account's files. Returns true if an earlier run had the same, so that they need
    /// not be read.
    pub(crate) fn is_unchanged(
        &self,
        owner: &TransferOwner,
        fingerprint: u64,
        spool: &ImportSpool,
    ) -> Result<bool> {
        self.load_host(owner, spool)?;
        let key = owner_key(owner);
        let fingerprint = fingerprint.cast_signed();
        let sql = "INSERT INTO pieces (owner, rank, hash) SELECT owner, ?, 0 FROM known \
                   WHERE owner = ? AND fingerprint = ?";
        if spool.database.prepare_cached(sql)?.execute(params![rank::UNCHANGED, key, fingerprint])? == 1 {
            spool.added.set(spool.added.get() + 1);
            return Ok(true);
        }
        let sql = "INSERT OR REPLACE INTO fingerprints VALUES (?, ?)";
        spool.database.prepare_cached(sql)?.execute(params![key, fingerprint])?;
        Ok(false)
    }
}

impl ImportSpool {
    /// Gives a row to each owner that came from some or all of these sources, and is no longer in them.
    pub(crate) fn record_absent(&self) -> Result {
        let sql = "INSERT INTO pieces (owner, rank, hash) SELECT owner, ?, 0 FROM known \
                   WHERE origin = ? AND NOT EXISTS (SELECT 1 FROM pieces WHERE owner = known.owner)";
        for origin in &self.origin.included {
            self.database.execute(sql, params![rank::ABSENT, origin.cast_signed()])?;
        }
        Ok(())
    }

    /// The server's state of an owner, if an earlier run has imported it.
    pub(crate) fn imported_owner(&self, owner: &TransferOwner) -> Result<Option<ImportedOwner>> {
        let mut select = self.database.prepare_cached("SELECT json FROM known WHERE owner = ?")?;
        let json = select.query_row([owner_key(owner)], |row| row.get(0)).optional()?;
        Ok(json.and_then(|json: String| serde_json::from_str(&json).ok()))
    }
}
