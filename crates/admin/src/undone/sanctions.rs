//! Collects from a backup who is deleted, disabled or banned.

use std::collections::{BTreeMap, BTreeSet};
use std::io::BufRead;

use bytes::Bytes;
use stentor_engine::{EntityKey, LogId};
use stentor_entity_core::account_model::collection::{ACCOUNT, STATE};
use stentor_entity_core::account_model::invitations::invited_name;
use stentor_entity_core::account_model::{DISABLED, DisabledRecord, REMOVED};
use stentor_entity_core::room_model::collection::{AFFILIATIONS, ROOM};
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation};
use stentor_entity_core::state::stored;
use stentor_entity_core::{HostRules, catalog, registry};
use stentor_store::{OwnedRow, RestoreError, StoredRow, read_export};

use crate::Operation;
use crate::audit::{AuditOutcome, AuditRecord};
use crate::operations::people::{ban, users};

/// A call of an operation in the audit log.
pub(super) struct AuditedCall {
    id: LogId,
    pub(super) detail: String,
    /// The domain to which it was limited.
    pub(super) domain: Option<String>,
}

/// The deletions and bans in a backup. Memory grows with their number, not with the number of accounts.
#[derive(Default)]
pub(super) struct StoredSanctions {
    /// The record of each removed name, by its address. It differs after another removal.
    pub(super) removals: BTreeMap<String, Bytes>,
    pub(super) disabled: BTreeMap<String, DisabledRecord>,
    /// The banned addresses, each after the name of its rules.
    pub(super) bans: BTreeSet<(String, String)>,
    /// The people who are banned from rooms, each after the room.
    pub(super) outcasts: BTreeSet<(String, String)>,
    /// The deletions of each address.
    pub(super) deletions: BTreeMap<String, Vec<AuditedCall>>,
    /// The bans of each address.
    pub(super) ban_commands: BTreeMap<String, Vec<AuditedCall>>,
    /// The last entry of the audit log.
    last_audited: Option<LogId>,
    /// Those of the subjects that are accounts.
    pub(super) accounts: BTreeSet<String>,
    /// Those of the subjects that an invitation reserves.
    pub(super) invited: BTreeSet<String>,
    /// Those of the subjects that are rooms.
    pub(super) rooms: BTreeSet<String>,
}

impl StoredSanctions {
    /// Reads a backup. `subjects` are the addresses of which it notes whether they exist.
    pub(super) fn read(backup: impl BufRead, subjects: &BTreeSet<&str>) -> Result<Self, RestoreError> {
        let mut sanctions = Self::default();
        read_export(backup, |OwnedRow { owner, row }| {
            let is_owned_by = |key: EntityKey| key.parts() == (owner.kind, &*owner.address);
            match row {
                StoredRow::Entry { id, value, .. } if is_owned_by(registry::key()) => {
                    sanctions.add_audited(id, &value)
                }
                StoredRow::Record { collection, value, .. }
                    if *collection == *catalog::RULES.0 && is_owned_by(catalog::key()) =>
                {
                    sanctions.add_rules(&value);
                }
                StoredRow::Record { collection, key, value, .. } => {
                    sanctions.add_record(&owner.address, &collection, &key, value, subjects);
                }
                StoredRow::Entry { .. } | StoredRow::Tail(_) => {}
            }
        })?;
        Ok(sanctions)
    }

    /// The accounts and rooms that its sanctions concern.
    pub(super) fn subjects(&self) -> BTreeSet<&str> {
        let people = self.removals.keys().chain(self.disabled.keys()).chain(self.deletions.keys());
        let people = people.chain(self.bans.iter().map(|(_, address)| address));
        people.chain(self.outcasts.iter().map(|(room, _)| room)).map(String::as_str).collect()
    }

    /// True if this backup is from before a call in a later one.
    pub(super) fn is_before(&self, call: &AuditedCall) -> bool {
        self.last_audited < Some(call.id)
    }

    fn add_record(
        &mut self,
        owner: &str,
        collection: &str,
        key: &str,
        value: Bytes,
        subjects: &BTreeSet<&str>,
    ) {
        if collection == STATE.0 && key == DISABLED {
            self.disabled.insert(owner.to_owned(), DisabledRecord::recover(&value));
        } else if collection == REMOVED.0 {
            self.removals.insert(format!("{key}@{owner}"), value);
        } else if collection == AFFILIATIONS.0 {
            let record = stored::decode::<AffiliationRecord>(&value);
            if record.is_some_and(|record| record.affiliation == RoomAffiliation::Outcast) {
                self.outcasts.insert((owner.to_owned(), key.to_owned()));
            }
        } else if collection == ACCOUNT.0 && subjects.contains(owner) {
            self.accounts.insert(owner.to_owned());
        } else if collection == ROOM.0 && subjects.contains(owner) {
            self.rooms.insert(owner.to_owned());
        } else if let Some(name) = invited_name(collection, key) {
            let address = format!("{name}@{owner}");
            if subjects.contains(address.as_str()) {
                self.invited.insert(address);
            }
        }
    }

    fn add_rules(&mut self, value: &[u8]) {
        let Some(rules) = stored::decode::<HostRules>(value) else { return };
        self.bans.extend(rules.banned.into_iter().map(|address| (rules.host.clone(), address)));
    }

    /// A call that has not ended, or has failed in part, counts too: it may have done its work.
    fn add_audited(&mut self, id: LogId, value: &[u8]) {
        self.last_audited = self.last_audited.max(Some(id));
        let Some(AuditRecord { event, is_partial, .. }) = stored::decode(value) else { return };
        let detail = event.detail.unwrap_or_default();
        let calls = match event.operation.as_str() {
            _ if event.outcome == AuditOutcome::Failed && !is_partial
                || detail.starts_with(ban::BanAddress::DRY_RUN_DETAIL) =>
            {
                return;
            }
            name if name == users::RemoveUser::METADATA.name => &mut self.deletions,
            name if name == ban::BanAddress::METADATA.name => &mut self.ban_commands,
            _ => return,
        };
        if let Some(account) = event.account {
            calls.entry(account).or_default().push(AuditedCall { id, detail, domain: event.domain });
        }
    }
}
