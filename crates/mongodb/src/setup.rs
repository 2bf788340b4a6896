//! Checks that a database is suitable, and creates the collections of a new store. Each step is idempotent, also if
//! several members run it at the same time.

use crate::cluster::{self, KEY, REGISTER};
use crate::connection::MongoConnection;
use crate::error::MongoCallError;
use crate::layout::{BY_CONTACT, BY_INDEX_ENTRY, ROWS, slot_start};
use crate::level;
use crate::limits::{COMMAND_TIMEOUT, SETUP_TIMEOUT};
use crate::placement::{chunks, namespace};
use mongodb::bson::{Bson, Document, doc};
use stentor_engine::{FormatLevel, Slot};

/// The version of the protocol of MongoDB 8.0.
const WIRE_VERSION_MIN: i32 = 25;

/// The kind of deployment.
pub(crate) enum MongoTopology {
    Sharded,
    /// One replica set, with the response of its primary to `hello`.
    ReplicaSet(Document),
}

impl MongoTopology {
    pub(crate) fn detect(connection: &MongoConnection) -> Result<Self, MongoCallError> {
        Self::read(connection.admin(doc! { "hello": 1 }, COMMAND_TIMEOUT).wait()?)
    }

    fn read(hello: Document) -> Result<Self, MongoCallError> {
        let unsuitable = |reason: &str| Err(MongoCallError::Permanent(reason.to_owned()));
        match (hello.get_str("msg"), hello.contains_key("setName")) {
            _ if hello.get_i32("maxWireVersion")? < WIRE_VERSION_MIN => {
                unsuitable("MongoDB 8.0 or later is needed")
            }
            (Ok("isdbgrid"), _) => Ok(Self::Sharded),
            (_, true) => Ok(Self::ReplicaSet(hello)),
            (_, false) => unsuitable(
                "this MongoDB server does not support transactions, because it is not in a replica set: specify the \
                 routers (mongos) of a sharded cluster, or the servers of a replica set",
            ),
        }
    }
}

/// Checks that the deployment is suitable. Returns whether it has shards, and the level of the store if there is one.
pub(crate) fn check(connection: &MongoConnection) -> Result<(bool, Option<FormatLevel>), MongoCallError> {
    let is_sharded = matches!(MongoTopology::detect(connection)?, MongoTopology::Sharded);
    if is_sharded {
        connection.watch_routers();
    }
    Ok((is_sharded, level::read(connection)?))
}

/// Returns true if the database has shards.
pub(crate) fn run(connection: &MongoConnection) -> Result<bool, MongoCallError> {
    let (is_sharded, level) = check(connection)?;
    match level {
        None => create(connection, is_sharded)?,
        Some(found) if FormatLevel::READABLE.contains(found) => {}
        Some(found) => {
            return Err(MongoCallError::Permanent(format!(
                "its collections have format level {found}, and this program reads {}: use a later version of this \
                 program",
                FormatLevel::READABLE
            )));
        }
    }
    Ok(is_sharded)
}

fn create(connection: &MongoConnection, is_sharded: bool) -> Result<(), MongoCallError> {
    let indexes = [
        doc! { "name": BY_CONTACT, "key": { "c": 1, "_id": 1 }, "partialFilterExpression": { "c": { "$exists": true } } },
        doc! { "name": BY_INDEX_ENTRY, "key": { "m": 1 }, "sparse": true },
    ];
    connection.write(doc! { "createIndexes": ROWS, "indexes": indexes.to_vec() }, SETUP_TIMEOUT).wait()?;
    if is_sharded {
        let shard = doc! { "shardCollection": namespace(connection), "key": { "_id": 1 } };
        connection.admin(shard, SETUP_TIMEOUT).wait()?;
        distribute_slots(connection)?;
    }
    // The last step, because it marks the store as complete.
    let first =
        doc! { "q": { "_id": KEY }, "u": { "$setOnInsert": cluster::first_revision() }, "upsert": true };
    connection.write(doc! { "update": REGISTER, "updates": [first] }, SETUP_TIMEOUT).wait().map(drop)
}

/// Gives each shard an equal range of slots. The balancer would leave the first hundreds of megabytes on one.
fn distribute_slots(connection: &MongoConnection) -> Result<(), MongoCallError> {
    let first = chunks(connection)?.into_iter().next().map(|chunk| chunk.shard).unwrap_or_default();
    let filter = doc! { "_id": { "$ne": first }, "draining": { "$ne": true } };
    let others = connection.read_config_collection("shards", filter, COMMAND_TIMEOUT)?;
    let mut others = others.iter().map(|shard| shard.get_str("_id")).collect::<Result<Vec<_>, _>>()?;
    others.sort_unstable();
    let bound = |share: usize| match u16::try_from(share * usize::from(Slot::COUNT) / (others.len() + 1)) {
        Ok(slot) if slot < Slot::COUNT => Bson::from(slot_start(slot)),
        _ => Bson::MaxKey,
    };
    for (share, shard) in (1..).zip(&others) {
        let range = doc! {
            "moveRange": namespace(connection),
            "toShard": *shard,
            "min": { "_id": bound(share) },
            "max": { "_id": bound(share + 1) },
        };
        connection.admin(range, SETUP_TIMEOUT).wait()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsuitable_server_is_refused_with_a_reason() {
        let refused =
            |hello| MongoTopology::read(hello).err().map(|error| error.to_string()).unwrap_or_default();
        assert_eq!(refused(doc! { "maxWireVersion": 25, "msg": "isdbgrid" }), "");
        assert_eq!(refused(doc! { "maxWireVersion": 27, "setName": "a" }), "");
        assert!(refused(doc! { "maxWireVersion": 25 }).contains("not in a replica set"));
        assert!(refused(doc! { "maxWireVersion": 21, "setName": "a" }).contains("8.0 or later"));
    }
}
