//! Marks in PostgreSQL: their lists, and the work that the triggers of `sql/0006.sql` leave to the program.

use super::config::Target;
use super::names;
use super::session::{Live, Session, Trouble};
use crate::backend::Fault;
use crate::limits::MIGRATED_OWNERS_MAX;
use crate::marks::skeleton;
use crate::marks::{ACCOUNT, List, Mark};
use crate::progress::Progress;
use crate::row::{OwnedRow, Owner, Row};
use std::collections::BTreeSet;
use tokio_postgres::{Error, GenericClient};

const MARKS: &str = include_str!("sql/marks.sql");
const ACCOUNTS: &str = include_str!("sql/accounts.sql");

const RESTORED: &str = "WITH skeletons AS (\
        INSERT INTO marks (kind, owner, place) SELECT 'k', * FROM unnest($1::bytea[], $2::bytea[]) ON CONFLICT DO NOTHING\
    ) SELECT count(mark_log(owner)) FROM unnest($3::bytea[]) AS owner";

/// The state of the migration, the estimated number of owners, and the names of the next ones.
const UNMARKED: &str = "SELECT after, done, (SELECT reltuples::bigint FROM pg_class WHERE oid = 'owners'::regclass), \
    ARRAY(SELECT name FROM owners WHERE owner > after ORDER BY owner LIMIT $1) FROM unmarked";
/// Does nothing if another member has done this portion.
const MARK_PORTION: &str = "WITH advanced AS (\
        UPDATE unmarked SET after = $2, done = done + cardinality($3::bytea[]) WHERE after = $1 RETURNING done\
    ) SELECT count(mark_owner(owner, skeleton)) FROM advanced, unnest($3::bytea[], $4::bytea[]) AS o(owner, skeleton)";

/// See [`crate::Reader::marks`]. The outer error is that of the connection.
pub(super) async fn page(
    live: &mut Live,
    list: &List,
    after: Option<&Mark>,
    limit: usize,
) -> Result<Result<Vec<Mark>, Fault>, Error> {
    let limit = i64::try_from(limit).unwrap_or(i64::MAX);
    let rows = if *list == List::Accounts {
        let after = after.map(|mark| stored(&mark.owner)).unwrap_or_default();
        let statement = live.prepared(ACCOUNTS).await?;
        live.client.query(&statement, &[&after, &limit]).await?
    } else {
        let after = after.map(|mark| [&*mark.prefix, &stored(&mark.owner)].concat());
        let (starts, ends): (Vec<_>, Vec<_>) = list.ranges(after.as_deref()).into_iter().unzip();
        let statement = live.prepared(MARKS).await?;
        live.client.query(&statement, &[&starts, &ends, &limit]).await?
    };
    let mark = |row: &tokio_postgres::Row| {
        Some(Mark { prefix: row.try_get(0).ok()?, owner: names::parsed(row.try_get(1).ok()?)? })
    };
    Ok(rows.iter().map(mark).collect::<Option<_>>().ok_or(Fault::Corrupt("the name of an owner")))
}

fn stored(owner: &Owner) -> Vec<u8> {
    names::owner(&names::name(owner.kind, &owner.address)).into_owned()
}

/// The marks of restored rows that no trigger sets.
#[derive(Default)]
pub(super) struct Restored {
    accounts: Vec<Vec<u8>>,
    skeletons: Vec<Vec<u8>>,
    /// The owners of log entries. These arrive in any order, and after their owner's row.
    logs: Vec<Vec<u8>>,
}

impl Restored {
    pub(super) fn of(rows: &[OwnedRow]) -> Self {
        let (mut restored, mut logs) = (Self::default(), BTreeSet::new());
        for OwnedRow { owner, row } in rows {
            match row {
                Row::Record { collection, .. } if **collection == *ACCOUNT.0 => {
                    restored.accounts.push(stored(owner));
                    restored.skeletons.push(skeleton::digest(&owner.address).into());
                }
                Row::Entry { .. } => drop(logs.insert(owner)),
                Row::Record { .. } | Row::Tail(_) => {}
            }
        }
        Self { logs: logs.into_iter().map(stored).collect(), ..restored }
    }

    /// Sets the marks. Call this after the rows are written, in their transaction.
    pub(super) async fn put(&self, transaction: &impl GenericClient) -> Result<(), Error> {
        transaction.execute(RESTORED, &[&self.accounts, &self.skeletons, &self.logs]).await.map(drop)
    }
}

/// Gives the owners of an older version their marks, in portions. Each portion is one statement, which also stores
/// how far the work is. Several members may do this at the same time.
pub(super) fn migrate(session: &mut Session, target: &Target) -> Result<(), Trouble> {
    let mut progress = Progress::default();
    while let Some((done, total)) = session.retry(target.patience, mark_portion)? {
        progress.reached(done.unsigned_abs(), u64::try_from(total).ok().filter(|total| *total > 0));
    }
    progress.end();
    Ok(())
}

/// Returns the number of owners that are done, and the estimate of all. `None` if nothing was left to do.
async fn mark_portion(live: &mut Live) -> Result<Option<(i64, i64)>, Error> {
    let Some(row) = live.client.query_opt(UNMARKED, &[&i64::from(MIGRATED_OWNERS_MAX)]).await? else {
        return Ok(None);
    };
    let (after, done, names): (&[u8], i64, Vec<&[u8]>) = (row.try_get(0)?, row.try_get(1)?, row.try_get(3)?);
    let owners: Vec<Vec<u8>> = names.iter().map(|name| names::owner(name).into_owned()).collect();
    let skeleton = |name: &&[u8]| names::parsed(name).map(|owner| skeleton::digest(&owner.address).into());
    let skeletons: Vec<Option<Vec<u8>>> = names.iter().map(skeleton).collect();
    match owners.last() {
        Some(last) => live.client.execute(MARK_PORTION, &[&after, last, &owners, &skeletons]).await?,
        None => live.client.execute("DELETE FROM unmarked", &[]).await?,
    };
    Ok(Some((done + owners.len() as i64, row.try_get(2)?)))
}
