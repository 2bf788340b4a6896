//! A batch as the parameters of its statement. The rows of each part are columns.

use super::names;
use super::statement::StatementShape;
use crate::backend::group_by_owner;
use crate::fold::{FoldedVersion, FoldedWrites, RecordChange};
use crate::limits::LOG_ID_MAX;
use crate::owner_index::{ACCOUNT, skeleton};
use bytes::BytesMut;
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use stentor_engine::{CommitError, EntityKey, Epoch, StoreWrite, WriteBatch, WriteSet};
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

type SqlParameter<'a> = &'a (dyn ToSql + Sync);

/// The rows of a batch, and refusals that are known without the database. The parts are those of `statement.rs`.
#[derive(Debug, Default)]
pub(super) struct BatchColumns<'a> {
    /// The owners, by their position in the batch.
    pub(super) owners: Vec<(&'a EntityKey, Option<CommitError>)>,
    /// The positions of the owners whose offers were taken, and of those that have taken one.
    pub(super) senders: Vec<i32>,
    pub(super) followers: Vec<i32>,
    set: OwnerEpochColumns,
    tails: TailColumns,
    entries: EntryValueColumns<'a>,
    /// The contacts of the entries.
    contacts: Vec<Option<&'a [u8]>>,
    named: OwnerNameColumns,
    puts: PutColumns<'a>,
    removed: EntryIdColumns,
    /// Ranges of entries: their first ids, and their last ones.
    trimmed: (EntryIdColumns, Vec<i64>),
    amended: EntryValueColumns<'a>,
    /// For each amended entry, whether it loses its contact.
    is_anonymized: Vec<bool>,
    replaced: PutColumns<'a>,
    deleted: RecordKeyColumns<'a>,
    erased: ErasureColumns,
    guards: GuardColumns<'a>,
    /// The owners that write the record of an account, and the skeletons of their names.
    accounts: (OwnerColumns, Vec<Vec<u8>>),
}

/// The owner of each row: its position in the batch, and its stored name.
#[derive(Debug, Default)]
struct OwnerColumns {
    ix: Vec<i32>,
    owner: Vec<StoredOwnerName>,
}

/// The stored name. All rows of an owner share it.
#[derive(Clone, Debug)]
struct StoredOwnerName(Arc<[u8]>);

#[derive(Debug, Default)]
struct OwnerEpochColumns {
    owners: OwnerColumns,
    slot: Vec<i32>,
    epoch: Vec<i64>,
}

#[derive(Debug, Default)]
struct OwnerNameColumns {
    owners: OwnerColumns,
    slot: Vec<i32>,
    name: Vec<Vec<u8>>,
}

/// Logs whose last id changes.
#[derive(Debug, Default)]
struct TailColumns {
    names: OwnerNameColumns,
    first: Vec<i64>,
    tail: Vec<i64>,
}

#[derive(Debug, Default)]
struct ErasureColumns {
    owners: OwnerColumns,
    first: Vec<i64>,
    is_kept: Vec<bool>,
}

/// Records.
#[derive(Debug, Default)]
struct RecordKeyColumns<'a> {
    owners: OwnerColumns,
    collection: Vec<&'a [u8]>,
    key: Vec<Cow<'a, [u8]>>,
}

#[derive(Debug, Default)]
struct GuardColumns<'a> {
    named: RecordKeyColumns<'a>,
    version: Vec<i64>,
}

#[derive(Debug, Default)]
struct PutColumns<'a> {
    named: RecordKeyColumns<'a>,
    long_key: Vec<Option<&'a [u8]>>,
    version: Vec<i64>,
    value: Vec<&'a [u8]>,
}

/// Log entries.
#[derive(Debug, Default)]
struct EntryIdColumns {
    owners: OwnerColumns,
    id: Vec<i64>,
}

#[derive(Debug, Default)]
struct EntryValueColumns<'a> {
    numbered: EntryIdColumns,
    value: Vec<&'a [u8]>,
}

/// Converts a number for SQL. One that does not fit becomes -1, which no row has.
pub(super) fn number(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(-1)
}

const _: () = assert!(
    LOG_ID_MAX < i64::MAX as u64,
    "ids are stored as numbers with a sign, below that which stands for none"
);

/// Refuses writes whose names do not fit into an index.
fn check_name_lengths(folded: FoldedWrites<'_>) -> Result<FoldedWrites<'_>, CommitError> {
    if folded.records.keys().any(|(collection, _)| collection.len() > names::COLLECTION_BYTES_MAX) {
        return Err(CommitError::Store("the name of a collection is too long".to_owned()));
    }
    Ok(folded)
}

impl<'a> BatchColumns<'a> {
    pub(super) fn from_batch(batch: &'a WriteBatch) -> Self {
        let epochs = epochs(&batch.sets);
        let mut rows = Self::default();
        let fold = |(owner, sets): (_, Vec<&'a [StoreWrite]>)| {
            (owner, FoldedWrites::from_writes(owner, sets.into_iter().flatten()).and_then(check_name_lengths))
        };
        let all: Vec<_> = group_by_owner(batch).into_iter().map(fold).collect();
        let orphans = batch.orphans(|key| all.iter().any(|(owner, folded)| folded.is_err() && *owner == key));
        let ties = batch.sets.iter().filter_map(|set| Some((set.offer_taken()?.sender(), &set.owner)));
        let (senders, followers): (HashSet<_>, HashSet<_>) = ties.unzip();
        for (ix, (owner, folded)) in (0..).zip(all) {
            if senders.contains(owner) {
                rows.senders.push(ix);
            }
            if followers.contains(owner) {
                rows.followers.push(ix);
            }
            let (folded, error) = match folded {
                _ if orphans.contains(owner) => (FoldedWrites::default(), Some(CommitError::Orphaned)),
                Ok(folded) => (folded, None),
                // Then the statement only checks the owner's slot.
                Err(error) => (FoldedWrites::default(), Some(error)),
            };
            // Sets of two different epochs cannot both belong to the slot, so the epoch -1 refuses them.
            let epoch = epochs.get(owner).copied().flatten();
            rows.push(ix, owner, epoch.map_or(-1, |Epoch(epoch)| number(epoch)), folded);
            rows.owners.push((owner, error));
        }
        rows
    }

    fn push(&mut self, ix: i32, key: &EntityKey, epoch: i64, folded: FoldedWrites<'a>) {
        let (kind, address) = key.parts();
        let name = names::name(kind, address);
        let slot = i32::from(key.slot().number());
        let owner = &StoredOwnerName(Arc::from(&*names::owner(&name)));
        self.set.owners.push(ix, owner);
        self.set.slot.push(slot);
        self.set.epoch.push(epoch);
        // The highest number, so that any log is accepted.
        let first = folded.first.map_or(i64::MAX, |id| number(id.0));
        let is_kept = folded.has_rows();
        if folded.is_erased {
            self.erased.owners.push(ix, owner);
            self.erased.first.push(first);
            self.erased.is_kept.push(is_kept);
        }
        if is_kept && (folded.is_erased || folded.tail.0 > 0) {
            self.tails.names.push(ix, owner, slot, name);
            self.tails.first.push(first);
            self.tails.tail.push(number(folded.tail.0));
        } else if is_kept {
            self.named.push(ix, owner, slot, name);
        }
        for ((collection, key), cell) in folded.records {
            if collection == ACCOUNT.0 && matches!(cell.change, RecordChange::Put(_)) {
                self.accounts.0.push(ix, owner);
                self.accounts.1.push(skeleton::digest(address).into());
            }
            if let Some(expected) = cell.expected {
                self.guards.named.push(ix, owner, collection, key);
                self.guards.version.push(number(expected));
            }
            match (cell.change, cell.version) {
                (RecordChange::Put(value), FoldedVersion::Added(n)) => {
                    self.puts.push(ix, owner, (collection, key), n, value)
                }
                (RecordChange::Put(value), FoldedVersion::Known(n)) => {
                    self.replaced.push(ix, owner, (collection, key), n, value)
                }
                (RecordChange::Delete, _) if !folded.is_erased => {
                    self.deleted.push(ix, owner, collection, key)
                }
                (RecordChange::Delete | RecordChange::None, _) => {}
            }
        }
        for (id, value) in folded.entries {
            if let Some((value, contact)) = value {
                self.entries.push(ix, owner, id.0, value);
                self.contacts.push(contact.map(str::as_bytes));
            }
        }
        for (id, value) in folded.amended {
            match value {
                Some(value) => {
                    self.amended.push(ix, owner, id.0, value);
                    self.is_anonymized.push(folded.anonymized.contains(&id));
                }
                None => self.removed.push(ix, owner, id.0),
            }
        }
        for (first, last) in folded.trimmed {
            self.trimmed.0.push(ix, owner, first.0);
            self.trimmed.1.push(number(last.0));
        }
    }

    /// The kind of statement that the batch needs.
    pub(super) fn shape(&self) -> StatementShape {
        let is_rare = !self.amended.numbered.id.is_empty()
            || !self.replaced.version.is_empty()
            || !self.erased.first.is_empty()
            || !self.accounts.1.is_empty()
            || !self.guards.version.is_empty();
        if is_rare {
            return StatementShape { has_rare: true, ..StatementShape::default() };
        }
        let [tails, entries, named, puts, removed, trimmed, deleted] = [
            self.tails.tail.len(),
            self.entries.value.len(),
            self.named.slot.len(),
            self.puts.version.len(),
            self.removed.id.len(),
            self.trimmed.1.len(),
            self.deleted.key.len(),
        ];
        StatementShape {
            is_scalar: self.owners.len() == 1
                && tails == entries
                && entries.max(puts).max(removed).max(trimmed).max(deleted) <= 1,
            has_appended: tails > 0,
            has_named: named > 0,
            has_put: puts > 0,
            has_removed: removed > 0,
            has_trimmed: trimmed > 0,
            has_deleted: deleted > 0,
            has_rare: false,
        }
    }

    /// The parameters of that statement. `first` are those that come before the rows.
    pub(super) fn parameters<'r>(
        &'r self,
        shape: StatementShape,
        first: Vec<SqlParameter<'r>>,
    ) -> Vec<SqlParameter<'r>> {
        let mut to = SqlParameters { is_scalar: shape.is_scalar, all: first };
        match shape.is_scalar {
            true => to.column(&self.set.owners.owner),
            false => self.set.owners.bind(&mut to),
        }
        to.column(&self.set.slot);
        to.column(&self.set.epoch);
        if shape.has_appended || shape.has_rare {
            self.tails.names.bind(&mut to);
            to.column(&self.tails.first);
            to.column(&self.tails.tail);
            self.entries.bind(&mut to);
            to.column(&self.contacts);
        }
        if shape.has_named || shape.has_rare {
            self.named.bind(&mut to);
        }
        if shape.has_put || shape.has_rare {
            self.puts.bind(&mut to);
        }
        if shape.has_removed || shape.has_rare {
            self.removed.bind(&mut to);
        }
        if shape.has_trimmed || shape.has_rare {
            self.trimmed.0.bind(&mut to);
            to.column(&self.trimmed.1);
        }
        if shape.has_deleted || shape.has_rare {
            self.deleted.bind(&mut to);
        }
        if shape.has_rare {
            self.amended.bind(&mut to);
            to.column(&self.is_anonymized);
            self.replaced.bind(&mut to);
            self.erased.owners.bind(&mut to);
            to.column(&self.erased.first);
            to.column(&self.erased.is_kept);
            self.guards.named.bind(&mut to);
            to.column(&self.guards.version);
            self.accounts.0.bind(&mut to);
            to.column(&self.accounts.1);
        }
        to.all
    }
}

/// The epoch of each owner's sets. `None` if they have several.
fn epochs(sets: &[WriteSet]) -> HashMap<&EntityKey, Option<Epoch>> {
    let mut epochs = HashMap::with_capacity(sets.len());
    for set in sets {
        let epoch = epochs.entry(&set.owner).or_insert(Some(set.epoch));
        if *epoch != Some(set.epoch) {
            *epoch = None;
        }
    }
    epochs
}

/// Parameters: columns, or the values of the only row.
struct SqlParameters<'r> {
    is_scalar: bool,
    all: Vec<SqlParameter<'r>>,
}

impl<'r> SqlParameters<'r> {
    fn column<T: ToSql + Sync>(&mut self, values: &'r Vec<T>) {
        match values.first() {
            Some(value) if self.is_scalar => self.all.push(value),
            _ => self.all.push(values),
        }
    }

    /// Adds a column that is not needed if there is only one owner.
    fn column_of_owners<T: ToSql + Sync>(&mut self, values: &'r Vec<T>) {
        if !self.is_scalar {
            self.all.push(values);
        }
    }
}

impl OwnerColumns {
    fn push(&mut self, ix: i32, owner: &StoredOwnerName) {
        self.ix.push(ix);
        self.owner.push(owner.clone());
    }

    fn bind<'r>(&'r self, to: &mut SqlParameters<'r>) {
        to.column_of_owners(&self.ix);
        to.column_of_owners(&self.owner);
    }
}

impl OwnerNameColumns {
    fn push(&mut self, ix: i32, owner: &StoredOwnerName, slot: i32, name: Vec<u8>) {
        self.owners.push(ix, owner);
        self.slot.push(slot);
        self.name.push(name);
    }

    fn bind<'r>(&'r self, to: &mut SqlParameters<'r>) {
        self.owners.bind(to);
        to.column_of_owners(&self.slot);
        to.column(&self.name);
    }
}

impl<'a> RecordKeyColumns<'a> {
    fn push(&mut self, ix: i32, owner: &StoredOwnerName, collection: &'a str, key: &'a str) {
        self.owners.push(ix, owner);
        self.collection.push(collection.as_bytes());
        self.key.push(names::key(key));
    }

    fn bind<'r>(&'r self, to: &mut SqlParameters<'r>) {
        self.owners.bind(to);
        to.column(&self.collection);
        to.column(&self.key);
    }
}

impl<'a> PutColumns<'a> {
    fn push(
        &mut self,
        ix: i32,
        owner: &StoredOwnerName,
        name: (&'a str, &'a str),
        version: u64,
        value: &'a [u8],
    ) {
        self.named.push(ix, owner, name.0, name.1);
        self.long_key.push(names::long_key(name.1));
        self.version.push(number(version));
        self.value.push(value);
    }

    fn bind<'r>(&'r self, to: &mut SqlParameters<'r>) {
        self.named.bind(to);
        to.column(&self.long_key);
        to.column(&self.version);
        to.column(&self.value);
    }
}

impl EntryIdColumns {
    fn push(&mut self, ix: i32, owner: &StoredOwnerName, id: u64) {
        self.owners.push(ix, owner);
        self.id.push(number(id));
    }

    fn bind<'r>(&'r self, to: &mut SqlParameters<'r>) {
        self.owners.bind(to);
        to.column(&self.id);
    }
}

impl<'a> EntryValueColumns<'a> {
    fn push(&mut self, ix: i32, owner: &StoredOwnerName, id: u64, value: &'a [u8]) {
        self.numbered.push(ix, owner, id);
        self.value.push(value);
    }

    fn bind<'r>(&'r self, to: &mut SqlParameters<'r>) {
        self.numbered.bind(to);
        to.column(&self.value);
    }
}

impl ToSql for StoredOwnerName {
    fn to_sql(
        &self,
        ty: &Type,
        out: &mut BytesMut,
    ) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        (&*self.0).to_sql(ty, out)
    }

    fn accepts(ty: &Type) -> bool {
        <&[u8] as ToSql>::accepts(ty)
    }

    to_sql_checked!();
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_engine::Collection;
    use stentor_xmpp::BareJid;

    /// Push notifications and rooms delete records all day. The whole statement costs about twice as much.
    #[test]
    fn deleting_records_does_not_need_the_whole_statement() {
        for (keys, is_scalar, parameters) in [(&["a"][..], true, 5), (&["a", "b"][..], false, 8)] {
            let delete = |key: &&str| StoreWrite::Delete { collection: Collection("c"), key: (*key).into() };
            let set = WriteSet {
                owner: EntityKey::User(BareJid::parse("romeo@example.org").unwrap()),
                epoch: Epoch(1),
                ticket: 1,
                writes: keys.iter().map(delete).collect(),
                offer_role: None,
                is_background: false,
            };
            let batch = WriteBatch { number: 1, sets: vec![set] };
            let columns = BatchColumns::from_batch(&batch);
            let shape = columns.shape();
            assert_eq!(shape, StatementShape { is_scalar, has_deleted: true, ..StatementShape::default() });
            assert_eq!(columns.parameters(shape, Vec::new()).len(), parameters);
            assert_eq!(shape.statement().matches("DELETE").count(), 1);
        }
    }
}
