//! Handles the requests for leases and the routing table.

use crate::cluster::{ClusterDocument, KEY, REGISTER, counters, fields, lease, missing_document_error};
use crate::connection::{MongoConnection, ReadIsolation};
use crate::error::{MongoCallError, MongoRetry};
use crate::fence::{self, WriterFence};
use crate::layout::WriterId;
use crate::limits::{LEASE_REQUEST_TIMEOUT, REGISTER_TIMEOUT};
use mongodb::bson::oid::ObjectId;
use mongodb::bson::{Document, doc};
use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Duration;
use stentor_engine::{
    ClusterMemberId, ClusterMemberInfo, RegistryRequest, RegistryResponse, RoutingTableChange,
};

/// Further parts of a change, besides the fields of [`ClusterDocument`].
#[derive(Default)]
pub(crate) struct RegisterEdit {
    condition: Document,
    set: Document,
    unset: Document,
}

impl RegisterEdit {
    pub(crate) fn setting(set: Document) -> Self {
        Self { set, ..Self::default() }
    }
}

pub(crate) fn handle_request(
    connection: &MongoConnection,
    request: &RegistryRequest,
) -> Result<RegistryResponse, MongoCallError> {
    let mongo_retry = MongoRetry::new(connection, REGISTER_TIMEOUT);
    match request {
        RegistryRequest::Join(info) => edit(connection, REGISTER_TIMEOUT, |cluster| join(cluster, info)),
        RegistryRequest::Change(made) => edit(connection, REGISTER_TIMEOUT, |cluster| change(cluster, made)),
        RegistryRequest::Renew(member) => {
            let renewal = ObjectId::new();
            mongo_retry.run(|| renew(connection, *member, renewal))
        }
        RegistryRequest::Leases => {
            mongo_retry.run(|| leases_response(&leases(connection, ReadIsolation::Committed)?))
        }
        RegistryRequest::Table => {
            Ok(RegistryResponse::Table(mongo_retry.run(|| read_fenced(connection))?.table))
        }
        RegistryRequest::Difference(since) => {
            let cluster = mongo_retry.run(|| read_fenced(connection))?;
            let moved = cluster.moved.iter().filter(|(_, version)| *version > since);
            Ok(RegistryResponse::Difference(cluster.table.diff(moved.map(|(slot, _)| *slot))))
        }
    }
}

/// Reads the present revision and completes its fence, so that only the owners of slots can write.
fn read_fenced(connection: &MongoConnection) -> Result<ClusterDocument, MongoCallError> {
    let mut cluster = ClusterDocument::read(connection, REGISTER_TIMEOUT)?;
    fence::finish(connection, &mut cluster).map(|()| cluster)
}

/// Makes the next revision by `decide`, which may also return a result without a change. It is called again if another
/// change comes first. A write without a response is not retried, so after an error the change may have been made.
pub(crate) fn edit<T>(
    connection: &MongoConnection,
    time: Duration,
    mut decide: impl FnMut(&mut ClusterDocument) -> Result<ControlFlow<T, (RegisterEdit, T)>, MongoCallError>,
) -> Result<T, MongoCallError> {
    let mut mongo_retry = MongoRetry::new(connection, time);
    loop {
        let mut cluster = match read_fenced(connection) {
            Ok(cluster) => cluster,
            Err(error) => {
                mongo_retry.wait(error)?;
                continue;
            }
        };
        let (RegisterEdit { condition, set, unset }, result) = match decide(&mut cluster)? {
            Break(result) => return Ok(result),
            Continue(decided) => decided,
        };
        if cluster.write(connection, condition, (set, unset), REGISTER_TIMEOUT)? {
            return mongo_retry.run(|| fence::finish(connection, &mut cluster)).map(|()| result);
        }
        mongo_retry.wait(MongoCallError::Transient(
            "other cluster members keep changing the routing table".to_owned(),
        ))?;
    }
}

type EditDecision = Result<ControlFlow<RegistryResponse, (RegisterEdit, RegistryResponse)>, MongoCallError>;

fn join(cluster: &mut ClusterDocument, info: &ClusterMemberInfo) -> EditDecision {
    if let Some((&member, _)) =
        cluster.table.members().iter().find(|(_, member)| member.info.name == info.name)
    {
        let counter = counters(&cluster.document)?.get(&member).copied().unwrap_or_default();
        return Ok(Break(RegistryResponse::NameInUse { member, counter }));
    }
    cluster.last_member += 1;
    let member = ClusterMemberId(cluster.last_member);
    cluster.table.join(member, info.clone());
    // A server without a cluster must not write beside members.
    cluster.fence = WriterFence::new(
        cluster.standalone_revision.take().map(WriterId::Standalone).into_iter(),
        std::iter::empty(),
    );
    let edit = RegisterEdit::setting(doc! { lease(member): { "counter": 1_i64 } });
    Ok(Continue((edit, RegistryResponse::Joined { member, version: cluster.table.version() })))
}

fn change(cluster: &mut ClusterDocument, change: &RoutingTableChange) -> EditDecision {
    let version = cluster.table.version();
    let counters = counters(&cluster.document)?;
    let losers: Vec<ClusterMemberId> =
        change.moves.iter().filter_map(|(slot, _)| cluster.table.owner(*slot).member).collect();
    let is_unchanged = |(member, counter): &(ClusterMemberId, u64)| counters.get(member) == Some(counter);
    if !change.unchanged.iter().all(is_unchanged) || cluster.table.apply(change).is_err() {
        return Ok(Break(RegistryResponse::Stale { version }));
    }
    let version = cluster.table.version();
    cluster.moved.extend(change.moves.iter().map(|(slot, _)| (*slot, version)));
    cluster.fence = WriterFence::new(
        change.removed.iter().copied().map(WriterId::Member),
        losers.into_iter().map(WriterId::Member),
    );
    let mut edit = RegisterEdit::default();
    for (member, counter) in &change.unchanged {
        edit.condition.insert(format!("{}.counter", lease(*member)), counter.cast_signed());
    }
    edit.unset.extend(change.removed.iter().map(|member| (lease(*member), "".into())));
    Ok(Continue((edit, RegistryResponse::Changed { version })))
}

/// Renews a member's lease. A retry has the same `renewal`, and counts once.
fn renew(
    connection: &MongoConnection,
    member: ClusterMemberId,
    renewal: ObjectId,
) -> Result<RegistryResponse, MongoCallError> {
    let [counter, last] = ["counter", "renewal"].map(|field| format!("{}.{field}", lease(member)));
    let command = doc! {
        "findAndModify": REGISTER,
        "query": { "_id": KEY, &counter: { "$exists": true }, &last: { "$ne": renewal } },
        "update": { "$inc": { &counter: 1_i64 }, "$set": { &last: renewal } },
        "fields": { "version": 1, "leases": 1 },
        "new": true,
    };
    if let Ok(renewed) = connection.write(command, LEASE_REQUEST_TIMEOUT).wait()?.get_document("value") {
        return leases_response(renewed);
    }
    let leases = leases(connection, ReadIsolation::Confirmed)?;
    match leases.get_document("leases")?.get_document(member.0.to_string()) {
        Err(_) => Ok(RegistryResponse::Fenced),
        Ok(lease) if lease.get_object_id("renewal").ok() == Some(renewal) => leases_response(&leases),
        Ok(_) => Err(MongoCallError::Transient("the response came from a former primary".to_owned())),
    }
}

fn leases(connection: &MongoConnection, read_isolation: ReadIsolation) -> Result<Document, MongoCallError> {
    fields(connection, doc! { "version": 1, "leases": 1 }, read_isolation, LEASE_REQUEST_TIMEOUT)?
        .ok_or_else(missing_document_error)
}

fn leases_response(leases: &Document) -> Result<RegistryResponse, MongoCallError> {
    Ok(RegistryResponse::Leases { version: version(leases)?, counters: Vec::from_iter(counters(leases)?) })
}

fn version(document: &Document) -> Result<u64, MongoCallError> {
    Ok(document.get_i64("version")?.cast_unsigned())
}
