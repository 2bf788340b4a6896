//! Answers the requests for leases and the routing table.

use crate::cluster::{Cluster, KEY, REGISTER, counters, fields, lease, missing};
use crate::connection::{Connection, Level};
use crate::fence::{self, Fence};
use crate::layout::Holder;
use crate::limits::{LEASE_TIME_MAX, REGISTER_TIME_MAX};
use crate::trouble::{Pause, Trouble};
use mongodb::bson::oid::ObjectId;
use mongodb::bson::{Document, doc};
use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Duration;
use stentor_engine::{MemberId, MemberInfo, RegisterReply, RegisterRequest, TableChange};

/// Further parts of a change, besides the fields of [`Cluster`].
#[derive(Default)]
pub(crate) struct Edit {
    condition: Document,
    set: Document,
    unset: Document,
}

impl Edit {
    pub(crate) fn setting(set: Document) -> Self {
        Self { set, ..Self::default() }
    }
}

pub(crate) fn ask(connection: &Connection, request: &RegisterRequest) -> Result<RegisterReply, Trouble> {
    let pause = Pause::new(connection, REGISTER_TIME_MAX);
    match request {
        RegisterRequest::Join(info) => edit(connection, REGISTER_TIME_MAX, |cluster| join(cluster, info)),
        RegisterRequest::Change(made) => edit(connection, REGISTER_TIME_MAX, |cluster| change(cluster, made)),
        RegisterRequest::Renew(member) => {
            let renewal = ObjectId::new();
            pause.repeat(|| renew(connection, *member, renewal))
        }
        RegisterRequest::Leases => pause.repeat(|| {
            let leases = leases(connection, Level::Committed)?;
            Ok(RegisterReply::Leases {
                version: version(&leases)?,
                counters: Vec::from_iter(counters(&leases)?),
            })
        }),
        RegisterRequest::Table => Ok(RegisterReply::Table(pause.repeat(|| settled(connection))?.table)),
        RegisterRequest::Difference(since) => {
            let cluster = pause.repeat(|| settled(connection))?;
            let moved = cluster.moved.iter().filter(|(_, version)| *version > since);
            Ok(RegisterReply::Difference(cluster.table.difference(moved.map(|(slot, _)| *slot))))
        }
    }
}

/// The present revision, by which nobody but the owners of slots can write.
fn settled(connection: &Connection) -> Result<Cluster, Trouble> {
    let mut cluster = Cluster::read(connection, REGISTER_TIME_MAX)?;
    fence::finish(connection, &mut cluster).map(|()| cluster)
}

/// Makes the next revision by `decide`, which may also answer without a change. It is called again if another change
/// comes first. A write without an answer is not repeated, so after an error the change may have been made.
pub(crate) fn edit<T>(
    connection: &Connection,
    time: Duration,
    mut decide: impl FnMut(&mut Cluster) -> Result<ControlFlow<T, (Edit, T)>, Trouble>,
) -> Result<T, Trouble> {
    let mut pause = Pause::new(connection, time);
    loop {
        let mut cluster = match settled(connection) {
            Ok(cluster) => cluster,
            Err(trouble) => {
                pause.wait(trouble)?;
                continue;
            }
        };
        let (Edit { condition, set, unset }, answer) = match decide(&mut cluster)? {
            Break(answer) => return Ok(answer),
            Continue(decided) => decided,
        };
        if cluster.write(connection, condition, (set, unset), REGISTER_TIME_MAX)? {
            return pause.repeat(|| fence::finish(connection, &mut cluster)).map(|()| answer);
        }
        pause.wait(Trouble::Passing("other members keep changing the routing table".to_owned()))?;
    }
}

type Decision = Result<ControlFlow<RegisterReply, (Edit, RegisterReply)>, Trouble>;

fn join(cluster: &mut Cluster, info: &MemberInfo) -> Decision {
    if let Some((&member, _)) =
        cluster.table.members().iter().find(|(_, member)| member.info.name == info.name)
    {
        let counter = counters(&cluster.document)?.get(&member).copied().unwrap_or_default();
        return Ok(Break(RegisterReply::NameInUse { member, counter }));
    }
    cluster.last_member += 1;
    let member = MemberId(cluster.last_member);
    cluster.table.join(member, info.clone());
    // A server without a cluster must not write beside members.
    cluster.fence = Fence::of(cluster.alone.take().map(Holder::Alone).into_iter(), std::iter::empty());
    let edit = Edit::setting(doc! { lease(member): { "counter": 1_i64 } });
    Ok(Continue((edit, RegisterReply::Joined { member, version: cluster.table.version() })))
}

fn change(cluster: &mut Cluster, change: &TableChange) -> Decision {
    let (version, counters) = (cluster.table.version(), counters(&cluster.document)?);
    let losers: Vec<MemberId> =
        change.moves.iter().filter_map(|(slot, _)| cluster.table.owner(*slot).member).collect();
    let is_unchanged = |(member, counter): &(MemberId, u64)| counters.get(member) == Some(counter);
    if !change.unchanged.iter().all(is_unchanged) || cluster.table.apply(change).is_err() {
        return Ok(Break(RegisterReply::Stale { version }));
    }
    let version = cluster.table.version();
    cluster.moved.extend(change.moves.iter().map(|(slot, _)| (*slot, version)));
    cluster.fence =
        Fence::of(change.removed.iter().copied().map(Holder::Member), losers.into_iter().map(Holder::Member));
    let mut edit = Edit::default();
    for (member, counter) in &change.unchanged {
        edit.condition.insert(format!("{}.counter", lease(*member)), counter.cast_signed());
    }
    edit.unset.extend(change.removed.iter().map(|member| (lease(*member), "".into())));
    Ok(Continue((edit, RegisterReply::Changed { version })))
}

/// A repeated attempt has the same `renewal`, and counts once.
fn renew(connection: &Connection, member: MemberId, renewal: ObjectId) -> Result<RegisterReply, Trouble> {
    let [counter, last] = ["counter", "renewal"].map(|field| format!("{}.{field}", lease(member)));
    let command = doc! {
        "findAndModify": REGISTER,
        "query": { "_id": KEY, &counter: { "$exists": true }, &last: { "$ne": renewal } },
        "update": { "$inc": { &counter: 1_i64 }, "$set": { &last: renewal } },
        "fields": { "version": 1 },
    };
    if let Ok(renewed) = connection.write(command, LEASE_TIME_MAX).wait()?.get_document("value") {
        return Ok(RegisterReply::Renewed { version: version(renewed)? });
    }
    let leases = leases(connection, Level::Confirmed)?;
    match leases.get_document("leases")?.get_document(member.0.to_string()) {
        Err(_) => Ok(RegisterReply::Fenced),
        Ok(lease) if lease.get_object_id("renewal").ok() == Some(renewal) => {
            Ok(RegisterReply::Renewed { version: version(&leases)? })
        }
        Ok(_) => Err(Trouble::Passing("a replaced primary has answered".to_owned())),
    }
}

fn leases(connection: &Connection, level: Level) -> Result<Document, Trouble> {
    fields(connection, doc! { "version": 1, "leases": 1 }, level, LEASE_TIME_MAX)?.ok_or_else(missing)
}

fn version(document: &Document) -> Result<u64, Trouble> {
    Ok(document.get_i64("version")?.cast_unsigned())
}
