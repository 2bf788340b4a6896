//! Leases and the routing table. A change of the table first locks its version, so that changes happen one after the
//! other. Then it locks the lanes of members that lose slots. So their batches are either committed before, or see
//! the change. A refused change is rolled back before the response is sent. A transaction that is only dropped would
//! keep its locks until the next request.

use super::rows::number;
use super::session::{DatabaseError, PostgresConnection, PostgresRetry, PostgresSession};
use crate::register::LeaseRenewer;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;
use stentor_engine::{
    ClusterMember, ClusterMemberId, ClusterMemberInfo, Epoch, RegistryRequest, RegistryResponse,
    RoutingTable, RoutingTableChange, RoutingTableDiff, Slot, SlotOwner,
};
use tokio::time::sleep;
use tokio_postgres::{Client, Error, Row, Transaction};

/// The timeout of a request. The requesting member has a lease of a few seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

/// The member id for the lane of a server without a cluster.
pub(super) const STANDALONE_MEMBER_ID: i64 = 0;

/// Has the rows of [`LEASES`]. The member's own counter is null if the update has found no lease.
const RENEW: &str = "WITH renewed AS (UPDATE members SET lease = lease + 1 WHERE id = $1 RETURNING lease) \
                     SELECT c.version, m.id, CASE m.id WHEN $1 THEN (SELECT lease FROM renewed) ELSE m.lease END \
                     FROM cluster c LEFT JOIN members m ON true ORDER BY m.id";
const LEASES: &str =
    "SELECT c.version, m.id, m.lease FROM cluster c LEFT JOIN members m ON true ORDER BY m.id";
/// Reads the table with some of its slots. It is one statement, so that all parts are from the same state.
macro_rules! table_with_slots {
    ($condition:literal) => {
        concat!(
            "WITH s AS (SELECT number, member, epoch FROM slots WHERE ", $condition, ") SELECT c.version, \
            ARRAY(SELECT id FROM members ORDER BY id), ARRAY(SELECT info FROM members ORDER BY id), \
            ARRAY(SELECT is_draining FROM members ORDER BY id), ARRAY(SELECT number FROM s ORDER BY number), \
            ARRAY(SELECT member FROM s ORDER BY number), ARRAY(SELECT epoch FROM s ORDER BY number), c.digest \
            FROM cluster c"
        )
    };
}
const TABLE: &str = table_with_slots!("true");
/// The upper end makes the planner expect few rows, and use the index.
const DIFFERENCE: &str = table_with_slots!("version > $1 AND version <= (SELECT version FROM cluster)");
const NAMED_SLOTS: &str = table_with_slots!("number = ANY ($1)");
const VERSION: &str = "SELECT version, last_member, digest FROM cluster FOR UPDATE";

/// Handles a request. It is retried only if it had no effect, or if it is idempotent.
pub(super) fn handle_request(session: &mut PostgresSession, request: &RegistryRequest) -> RegistryResponse {
    let mut postgres_retry = PostgresRetry::until(REQUEST_TIMEOUT);
    loop {
        let (is_idempotent, result) = match request {
            RegistryRequest::Join(info) => {
                (false, session.run(REQUEST_TIMEOUT, async |live| join(&mut live.client, info).await))
            }
            RegistryRequest::Renew(member) => {
                (true, session.run(REQUEST_TIMEOUT, async |live| renew(live, *member).await))
            }
            RegistryRequest::Leases => (true, session.run(REQUEST_TIMEOUT, leases)),
            RegistryRequest::Table => (true, session.run(REQUEST_TIMEOUT, table)),
            RegistryRequest::Difference(since) => {
                (true, session.run(REQUEST_TIMEOUT, async |live| difference(live, *since).await))
            }
            RegistryRequest::Change(made) => {
                (false, session.run(REQUEST_TIMEOUT, async |live| change(&mut live.client, made).await))
            }
        };
        match result {
            Ok(reply) => return reply,
            Err(DatabaseError::Unknown(reason)) if !is_idempotent => return RegistryResponse::Failed(reason),
            Err(error) if !error.is_permanent() && postgres_retry.wait() => {}
            Err(error) => return RegistryResponse::Failed(error.to_string()),
        }
    }
}

impl LeaseRenewer for PostgresSession {
    fn block_on(&self, work: Pin<Box<dyn Future<Output = ()> + '_>>) {
        if let Some(runtime) = self.runtime() {
            runtime.block_on(work);
        }
    }

    fn renew(&self, member: ClusterMemberId) -> Pin<Box<dyn Future<Output = RegistryResponse> + '_>> {
        Box::pin(async move {
            let mut postgres_retry = PostgresRetry::until(REQUEST_TIMEOUT);
            loop {
                let error =
                    match self.run_async(REQUEST_TIMEOUT, async |live| renew(live, member).await).await {
                        Ok(reply) => return reply,
                        Err(error) => error,
                    };
                match postgres_retry.next_pause() {
                    Some(pause) if !error.is_permanent() => sleep(pause).await,
                    _ => return RegistryResponse::Failed(error.to_string()),
                }
            }
        })
    }
}

async fn join(client: &mut Client, info: &ClusterMemberInfo) -> Result<RegistryResponse, Error> {
    let transaction = client.transaction().await?;
    let row = transaction.query_one(VERSION, &[]).await?;
    let version: i64 = row.try_get::<_, i64>(0)? + 1;
    let member: i64 = row.try_get::<_, i64>(1)? + 1;
    let named = "SELECT id, lease FROM members WHERE name = $1";
    if let Some(row) = transaction.query_opt(named, &[&&*info.name]).await? {
        let member = ClusterMemberId(unsigned(&row, 0)?);
        let counter = unsigned(&row, 1)?;
        transaction.rollback().await?;
        return Ok(RegistryResponse::NameInUse { member, counter });
    }
    let enter = "INSERT INTO members (id, name, info, is_draining, lease) VALUES ($1, $2, $3, false, 1)";
    // It consists of numbers, strings and addresses, which JSON can always represent.
    let json = serde_json::to_string(info).unwrap_or_default();
    transaction.execute(enter, &[&member, &&*info.name, &json]).await?;
    let lanes = "INSERT INTO lanes (member, lane, number, moves, fenced, conflict) \
                 SELECT $1, generate_series(0, $2::integer - 1), 0, 0, '{}', '{}'";
    transaction.execute(lanes, &[&member, &i32::from(crate::limits::LANES_MAX)]).await?;
    // A server without a cluster must not write beside members.
    transaction.execute("DELETE FROM lanes WHERE member = $1", &[&STANDALONE_MEMBER_ID]).await?;
    let count = "UPDATE cluster SET version = $1, last_member = $2";
    transaction.execute(count, &[&version, &member]).await?;
    transaction.commit().await?;
    Ok(RegistryResponse::Joined {
        member: ClusterMemberId(member.unsigned_abs()),
        version: version.unsigned_abs(),
    })
}

async fn renew(
    connection: &mut PostgresConnection,
    member: ClusterMemberId,
) -> Result<RegistryResponse, Error> {
    let statement = connection.prepared(RENEW).await?;
    let (version, counters) = counters(&connection.client.query(&statement, &[&number(member.0)]).await?)?;
    let is_renewed = counters.iter().any(|(id, _)| *id == member);
    Ok(if is_renewed { RegistryResponse::Leases { version, counters } } else { RegistryResponse::Fenced })
}

async fn leases(connection: &mut PostgresConnection) -> Result<RegistryResponse, Error> {
    let statement = connection.prepared(LEASES).await?;
    let (version, counters) = counters(&connection.client.query(&statement, &[]).await?)?;
    Ok(RegistryResponse::Leases { version, counters })
}

/// The table's version and the counters, from the rows of [`LEASES`].
fn counters(rows: &[Row]) -> Result<(u64, Vec<(ClusterMemberId, u64)>), Error> {
    let mut version = 0;
    let mut counters = Vec::new();
    for row in rows {
        version = unsigned(row, 0)?;
        if let (Some(member), Some(lease)) =
            (row.try_get::<_, Option<i64>>(1)?, row.try_get::<_, Option<i64>>(2)?)
        {
            counters.push((ClusterMemberId(member.unsigned_abs()), lease.unsigned_abs()));
        }
    }
    Ok((version, counters))
}

async fn table(connection: &mut PostgresConnection) -> Result<RegistryResponse, Error> {
    let statement = connection.prepared(TABLE).await?;
    let parts = parts(&connection.client.query_one(&statement, &[]).await?)?;
    Ok(parts.map_or_else(RegistryResponse::Failed, |parts| RegistryResponse::Table(table_of(parts))))
}

async fn difference(connection: &mut PostgresConnection, since: u64) -> Result<RegistryResponse, Error> {
    let statement = connection.prepared(DIFFERENCE).await?;
    let row = connection.client.query_one(&statement, &[&number(since)]).await?;
    if row.try_get::<_, Option<i64>>("digest")?.is_none() {
        return table(connection).await;
    }
    Ok(parts(&row)?.map_or_else(RegistryResponse::Failed, RegistryResponse::Difference))
}

/// A table in which only the slots that were read have an owner.
fn table_of(parts: RoutingTableDiff) -> RoutingTable {
    RoutingTable::from_parts(parts.version, parts.members, parts.slots)
}

/// The result of a statement that reads the table, or the reason why it is damaged.
fn parts(row: &Row) -> Result<Result<RoutingTableDiff, String>, Error> {
    let ids: Vec<i64> = row.try_get(1)?;
    let infos: Vec<String> = row.try_get(2)?;
    let draining: Vec<bool> = row.try_get(3)?;
    let mut members = BTreeMap::new();
    for ((id, info), is_draining) in ids.into_iter().zip(infos).zip(draining) {
        match serde_json::from_str(&info) {
            Ok(info) => {
                members.insert(ClusterMemberId(id.unsigned_abs()), ClusterMember { info, is_draining })
            }
            Err(error) => {
                return Ok(Err(format!(
                    "the record of cluster member {id} cannot be read: {error}. Check that all cluster \
                     members run compatible versions; otherwise restore a backup"
                )));
            }
        };
    }
    let numbers: Vec<i32> = row.try_get(4)?;
    let owners: Vec<i64> = row.try_get(5)?;
    let epochs: Vec<i64> = row.try_get(6)?;
    let slots = numbers.into_iter().zip(owners).zip(epochs).filter_map(|((number, member), epoch)| {
        let slot = u16::try_from(number).ok().and_then(Slot::new)?;
        let member = Some(ClusterMemberId(member.unsigned_abs()));
        let epoch = Epoch(epoch.unsigned_abs());
        Some((slot, SlotOwner { member, epoch }))
    });
    let digest = row.try_get::<_, Option<i64>>("digest")?.unwrap_or(0).cast_unsigned();
    Ok(Ok(RoutingTableDiff { version: unsigned(row, 0)?, members, slots: slots.collect(), digest }))
}

async fn change(client: &mut Client, change: &RoutingTableChange) -> Result<RegistryResponse, Error> {
    let transaction = client.transaction().await?;
    let row = transaction.query_one(VERSION, &[]).await?;
    let version = unsigned(&row, 0)?;
    let digest = row.try_get::<_, Option<i64>>("digest")?;
    // The slots that the change names are enough to decide about it. The first digest needs all.
    let named =
        change.moves.iter().map(|(slot, _)| *slot).chain(change.released.iter().map(|(slot, _)| *slot));
    let slots: Vec<Slot> = if digest.is_some() { named.collect() } else { Slot::all().collect() };
    let numbers: Vec<i32> = slots.into_iter().map(|slot| slot.number().into()).collect();
    let mut table = match parts(&transaction.query_one(NAMED_SLOTS, &[&numbers]).await?)? {
        Ok(parts) => table_of(parts),
        Err(reason) => return transaction.rollback().await.map(|()| RegistryResponse::Failed(reason)),
    };
    let of_others = digest.map_or(0, |digest| digest.cast_unsigned() ^ table.digest());
    if table.apply(change).is_err() || !are_unchanged(&transaction, &change.unchanged).await? {
        transaction.rollback().await?;
        return Ok(RegistryResponse::Stale { version });
    }
    let removed: Vec<i64> = change.removed.iter().map(|member| number(member.0)).collect();
    move_slots(&transaction, &change.moves, &removed, table.version()).await?;
    if !removed.is_empty() {
        transaction.execute("DELETE FROM members WHERE id = ANY ($1)", &[&removed]).await?;
    }
    if let Some(member) = change.draining {
        let drain = "UPDATE members SET is_draining = true WHERE id = $1";
        transaction.execute(drain, &[&number(member.0)]).await?;
    }
    let digest = (of_others ^ table.digest()).cast_signed();
    transaction.execute("UPDATE cluster SET version = version + 1, digest = $1", &[&digest]).await?;
    transaction.commit().await?;
    Ok(RegistryResponse::Changed { version: table.version() })
}

/// Checks that these leases are unchanged, and locks them. A renewal then waits. Afterwards it finds no lease, or
/// succeeds.
async fn are_unchanged(
    transaction: &Transaction<'_>,
    counters: &[(ClusterMemberId, u64)],
) -> Result<bool, Error> {
    let ids: Vec<i64> = counters.iter().map(|(member, _)| number(member.0)).collect();
    let locked = "SELECT id, lease FROM members WHERE id = ANY ($1) ORDER BY id FOR UPDATE";
    let mut leases = BTreeMap::new();
    if !ids.is_empty() {
        for row in transaction.query(locked, &[&ids]).await? {
            leases.insert(ClusterMemberId(unsigned(&row, 0)?), unsigned(&row, 1)?);
        }
    }
    Ok(counters.iter().all(|(member, counter)| leases.get(member) == Some(counter)))
}

/// Moves slots at this version of the table. It locks the lanes first, so no batch in flight has seen the old owners.
async fn move_slots(
    transaction: &Transaction<'_>,
    moves: &[(Slot, ClusterMemberId)],
    removed: &[i64],
    version: u64,
) -> Result<(), Error> {
    // A slot that is named twice moves twice, so its epoch grows by two.
    let mut targets: BTreeMap<i32, (i64, i64)> = BTreeMap::new();
    for (slot, member) in moves {
        let (to, epochs) = targets.entry(slot.number().into()).or_default();
        *to = number(member.0);
        *epochs += 1;
    }
    let slots: Vec<i32> = targets.keys().copied().collect();
    let (to, epochs): (Vec<i64>, Vec<i64>) = targets.into_values().unzip();
    let lock = "SELECT member FROM lanes WHERE member = ANY ($1) \
                OR member IN (SELECT member FROM slots WHERE number = ANY ($2)) ORDER BY member, lane FOR UPDATE";
    transaction.query(lock, &[&removed, &slots]).await?;
    if !removed.is_empty() {
        transaction.execute("DELETE FROM lanes WHERE member = ANY ($1)", &[&removed]).await?;
    }
    if slots.is_empty() {
        return Ok(());
    }
    let lost = "UPDATE lanes SET moves = moves + 1 \
                WHERE member IN (SELECT member FROM slots WHERE number = ANY ($1))";
    transaction.execute(lost, &[&slots]).await?;
    let give = "INSERT INTO slots AS s (number, member, epoch, version) \
                SELECT *, $4::bigint FROM unnest($1::integer[], $2::bigint[], $3::bigint[]) \
                ON CONFLICT (number) DO UPDATE \
                SET member = excluded.member, epoch = s.epoch + excluded.epoch, version = excluded.version";
    transaction.execute(give, &[&slots, &to, &epochs, &number(version)]).await?;
    Ok(())
}

fn unsigned(row: &Row, at: usize) -> Result<u64, Error> {
    row.try_get::<_, i64>(at).map(i64::unsigned_abs)
}
