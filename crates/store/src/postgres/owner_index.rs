//! The owner index in PostgreSQL: its lists, and the work that the triggers of `sql/0006.sql` leave to the program.

use super::config::PostgresContext;
use super::names;
use super::session::{DatabaseError, PostgresConnection, PostgresSession};
use crate::backend::StoreError;
use crate::limits::MIGRATED_OWNERS_MAX;
use crate::owner_index::{ACCOUNT, IndexEntry, OwnerList, skeleton};
use crate::progress::MigrationProgress;
use crate::row::{OwnedRow, RowOwner, StoredRow};
use std::collections::BTreeSet;
use tokio_postgres::{Error, GenericClient};

const INDEX_ENTRIES: &str = include_str!("sql/marks.sql");
const ACCOUNTS: &str = include_str!("sql/accounts.sql");

const RESTORED: &str = "WITH skeletons AS (\
        INSERT INTO marks (kind, owner, place) SELECT 'k', * FROM unnest($1::bytea[], $2::bytea[]) ON CONFLICT DO NOTHING\
    ) SELECT count(mark_log(owner)) FROM unnest($3::bytea[]) AS owner";

/// The state of the migration, the estimated number of owners, and the names of the next ones.
const UNINDEXED: &str = "SELECT after, done, (SELECT reltuples::bigint FROM pg_class WHERE oid = 'owners'::regclass), \
    ARRAY(SELECT name FROM owners WHERE owner > after ORDER BY owner LIMIT $1) FROM unmarked";
/// Indexes one batch of owners. Does nothing if another member has already indexed it.
const INDEX_BATCH: &str = "WITH advanced AS (\
        UPDATE unmarked SET after = $2, done = done + cardinality($3::bytea[]) WHERE after = $1 RETURNING done\
    ) SELECT count(mark_owner(owner, skeleton)) FROM advanced, unnest($3::bytea[], $4::bytea[]) AS o(owner, skeleton)";

/// Implements [`crate::StoreReader::index_entries`] for PostgreSQL. The outer error is that of the connection.
pub(super) async fn page(
    connection: &mut PostgresConnection,
    list: &OwnerList,
    after: Option<&IndexEntry>,
    limit: usize,
) -> Result<Result<Vec<IndexEntry>, StoreError>, Error> {
    let limit = i64::try_from(limit).unwrap_or(i64::MAX);
    let rows = if *list == OwnerList::Accounts {
        let after = after.map(|index_entry| stored(&index_entry.owner)).unwrap_or_default();
        let statement = connection.prepared(ACCOUNTS).await?;
        connection.client.query(&statement, &[&after, &limit]).await?
    } else {
        let after = after.map(|index_entry| [&*index_entry.prefix, &stored(&index_entry.owner)].concat());
        let (starts, ends): (Vec<_>, Vec<_>) = list.ranges(after.as_deref()).into_iter().unzip();
        let statement = connection.prepared(INDEX_ENTRIES).await?;
        connection.client.query(&statement, &[&starts, &ends, &limit]).await?
    };
    let index_entry = |row: &tokio_postgres::Row| {
        Some(IndexEntry { prefix: row.try_get(0).ok()?, owner: names::parsed(row.try_get(1).ok()?)? })
    };
    Ok(rows.iter().map(index_entry).collect::<Option<_>>().ok_or(StoreError::Corrupt("the name of an owner")))
}

fn stored(owner: &RowOwner) -> Vec<u8> {
    names::owner(&names::name(owner.kind, &owner.address)).into_owned()
}

/// The index entries of restored rows that no trigger creates.
#[derive(Default)]
pub(super) struct RestoredIndexEntries {
    accounts: Vec<Vec<u8>>,
    skeletons: Vec<Vec<u8>>,
    /// The owners of log entries. These arrive in any order, and after their owner's row.
    logs: Vec<Vec<u8>>,
}

impl RestoredIndexEntries {
    pub(super) fn from_rows(rows: &[OwnedRow]) -> Self {
        let mut restored = Self::default();
        let mut logs = BTreeSet::new();
        for OwnedRow { owner, row } in rows {
            match row {
                StoredRow::Record { collection, .. } if **collection == *ACCOUNT.0 => {
                    restored.accounts.push(stored(owner));
                    restored.skeletons.push(skeleton::digest(&owner.address).into());
                }
                StoredRow::Entry { .. } => {
                    logs.insert(owner);
                }
                StoredRow::Record { .. } | StoredRow::Tail(_) => {}
            }
        }
        Self { logs: logs.into_iter().map(stored).collect(), ..restored }
    }

    /// Writes the index entries. Call this after the rows are written, in their transaction.
    pub(super) async fn put(&self, transaction: &impl GenericClient) -> Result<(), Error> {
        transaction.execute(RESTORED, &[&self.accounts, &self.skeletons, &self.logs]).await.map(drop)
    }
}

/// Creates the index entries for the owners of an older version, in batches. Each batch is one statement, which also
/// stores the progress. Several members may do this at the same time.
pub(super) fn migrate(session: &mut PostgresSession, context: &PostgresContext) -> Result<(), DatabaseError> {
    let mut progress = MigrationProgress::default();
    while let Some((done, total)) = session.retry(context.retry_timeout, index_batch)? {
        progress.update(done.unsigned_abs(), u64::try_from(total).ok().filter(|total| *total > 0));
    }
    progress.finish();
    Ok(())
}

/// Returns the number of owners that are done, and the estimate of all. `None` if nothing was left to do.
async fn index_batch(connection: &mut PostgresConnection) -> Result<Option<(i64, i64)>, Error> {
    let Some(row) = connection.client.query_opt(UNINDEXED, &[&i64::from(MIGRATED_OWNERS_MAX)]).await? else {
        return Ok(None);
    };
    let after: &[u8] = row.try_get(0)?;
    let done: i64 = row.try_get(1)?;
    let names: Vec<&[u8]> = row.try_get(3)?;
    let owners: Vec<Vec<u8>> = names.iter().map(|name| names::owner(name).into_owned()).collect();
    let skeleton = |name: &&[u8]| names::parsed(name).map(|owner| skeleton::digest(&owner.address).into());
    let skeletons: Vec<Option<Vec<u8>>> = names.iter().map(skeleton).collect();
    match owners.last() {
        Some(last) => connection.client.execute(INDEX_BATCH, &[&after, last, &owners, &skeletons]).await?,
        None => connection.client.execute("DELETE FROM unmarked", &[]).await?,
    };
    Ok(Some((done + owners.len() as i64, row.try_get(2)?)))
}
