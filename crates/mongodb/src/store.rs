//! The handle of an open store.

use crate::cluster::{self, KEY};
use crate::config::{MongoConfig, MongoError};
use crate::connection::{Connection, Level};
use crate::fence::Fence;
use crate::heads::Heads;
use crate::lane::MongoLane;
use crate::layout::{Holder, binary};
use crate::limits::{ANSWER_TIME_MAX, PLACEMENT_TIMES};
use crate::placement::{self, Placement};
use crate::register::{self, Edit};
use crate::setup;
use crate::trouble::{Pause, Trouble};
use mongodb::bson::{Document, doc};
use parking_lot::Mutex;
use std::fmt;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Instant;
use stentor_engine::{RegisterReply, RegisterRequest};
use stentor_store::{Backend, Fault, LaneId, Register, Secret, Shared};

/// A store in MongoDB. Clones share their connections. All calls block.
#[derive(Clone)]
pub struct Mongo(Arc<Target>);

/// What all handles, lanes and readers of a server share.
pub(crate) struct Target {
    pub(crate) config: MongoConfig,
    pub(crate) connection: Connection,
    pub(crate) heads: Mutex<Heads>,
    /// With the time at which it is read again. `None` without shards.
    placement: Mutex<(Arc<Placement>, Option<Instant>)>,
}

impl Target {
    /// One caller now and then reads it again. The others do not wait for that.
    pub(crate) fn placement(&self) -> Arc<Placement> {
        let mut kept = self.placement.lock();
        if kept.1.is_some_and(|due| due <= Instant::now()) {
            kept.1 = Some(Instant::now() + PLACEMENT_TIMES.0);
            drop(kept);
            let chunks = placement::chunks(&self.connection);
            kept = self.placement.lock();
            match chunks {
                Ok(chunks) => kept.0 = Arc::new(Placement::of(&chunks)),
                Err(trouble) => tracing::debug!(%trouble, "could not read which slots are on which shard"),
            }
        }
        Arc::clone(&kept.0)
    }

    /// Runs a call that is safe to repeat, for as long as the settings allow.
    pub(crate) fn patiently<T>(&self, call: impl FnMut() -> Result<T, Trouble>) -> Result<T, Trouble> {
        Pause::new(&self.connection, self.config.patience).repeat(call)
    }
}

impl Mongo {
    /// Connects, and creates the collections of a new store. Waits for an unreachable database as long as
    /// [`MongoConfig::patience`].
    ///
    /// # Errors
    /// [`MongoError::Database`].
    pub fn open(config: &MongoConfig) -> Result<Self, MongoError> {
        let connection = Connection::open(config).map_err(|trouble| config.failed(trouble))?;
        let prepared = Pause::new(&connection, config.patience).repeat(|| {
            let is_sharded = setup::run(&connection)?;
            let chunks = if is_sharded { placement::chunks(&connection)? } else { Vec::new() };
            Ok((Arc::new(Placement::of(&chunks)), is_sharded.then(|| Instant::now() + PLACEMENT_TIMES.0)))
        });
        let placement = Mutex::new(prepared.map_err(|trouble| config.failed(trouble))?);
        connection.set_open();
        Ok(Self(Arc::new(Target { config: config.clone(), connection, heads: Mutex::default(), placement })))
    }

    /// The store of a server without a cluster. Slots and epochs are not checked, and the caller need not number its
    /// batches. A server that had opened the store before is fenced. So is this one when another server opens the
    /// store, or a member joins.
    ///
    /// # Errors
    /// [`MongoError::HasMembers`], or the database failed.
    pub fn alone(&self) -> Result<Box<dyn Backend>, MongoError> {
        let opened = self.patiently(|connection| {
            register::edit(connection, ANSWER_TIME_MAX, |cluster| {
                if let Some(member) = cluster.table.members().values().next() {
                    return Ok(Break(Err(MongoError::HasMembers(member.info.name.to_string()))));
                }
                let previous = cluster.alone.replace(cluster.revision).map(Holder::Alone);
                cluster.fence = Fence::of(previous.into_iter(), std::iter::empty());
                Ok(Continue((Edit::default(), Ok(Holder::Alone(cluster.revision)))))
            })
        });
        Ok(Box::new(MongoLane::new(Arc::clone(&self.0), opened??, 0)))
    }

    /// Marks the store as that of this cluster, unless another cluster has members in it. Must be called before
    /// joining.
    ///
    /// # Errors
    /// [`MongoError::OtherCluster`], or the database failed.
    pub fn claim(&self, name: &str) -> Result<(), MongoError> {
        self.patiently(|connection| {
            register::edit(connection, ANSWER_TIME_MAX, |cluster| {
                Ok(match cluster.document.get_str("name") {
                    Ok(kept) if kept == name => Break(Ok(())),
                    Ok(kept) if !cluster.table.members().is_empty() => {
                        Break(Err(MongoError::OtherCluster(kept.to_owned())))
                    }
                    _ => Continue((Edit::setting(doc! { "name": name }), Ok(()))),
                })
            })
        })?
    }

    /// The common secret of all servers that open this store. The first one offers it, and all later ones get the same.
    ///
    /// # Errors
    /// The database failed, or contains an invalid secret.
    pub fn secret(&self, offered: [u8; 32]) -> Result<[u8; 32], MongoError> {
        self.set_secret(doc! { "_id": KEY, "secret": { "$exists": false } }, Secret(offered))?;
        Ok(self.kept_secret()?.map_or(offered, |kept| kept.0))
    }

    /// That secret, if a server has offered one.
    ///
    /// # Errors
    /// The same.
    pub fn kept_secret(&self) -> Result<Option<Secret>, MongoError> {
        self.patiently(|connection| {
            let found = cluster::fields(connection, doc! { "secret": 1 }, Level::Confirmed, ANSWER_TIME_MAX)?;
            let Some(found) = found.filter(|found| found.contains_key("secret")) else { return Ok(None) };
            let secret = found.get_binary_generic("secret")?.as_slice().try_into();
            secret
                .map(|secret| Some(Secret(secret)))
                .map_err(|_| Trouble::Final("its secret does not have 32 bytes".to_owned()))
        })
    }

    /// Replaces that secret by the one of a backup. No server may run.
    ///
    /// # Errors
    /// The database failed.
    pub fn replace_secret(&self, secret: Secret) -> Result<(), MongoError> {
        self.set_secret(doc! { "_id": KEY }, secret)
    }

    fn set_secret(&self, condition: Document, secret: Secret) -> Result<(), MongoError> {
        let change = doc! { "$set": { "secret": binary(&secret.0) } };
        self.patiently(|connection| {
            cluster::update(connection, condition.clone(), change.clone(), ANSWER_TIME_MAX)
        })
        .map(drop)
    }

    fn patiently<T>(&self, mut call: impl FnMut(&Connection) -> Result<T, Trouble>) -> Result<T, MongoError> {
        self.0.patiently(|| call(&self.0.connection)).map_err(|trouble| self.0.config.failed(trouble))
    }
}

impl fmt::Debug for Mongo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Mongo").field(&self.0.config.place()).finish()
    }
}

impl Register for Mongo {
    fn ask(&mut self, request: &RegisterRequest) -> RegisterReply {
        register::ask(&self.0.connection, request)
            .unwrap_or_else(|trouble| RegisterReply::Failed(trouble.to_string()))
    }

    fn beside(&self) -> Option<Box<dyn Register>> {
        Some(Box::new(self.clone()))
    }
}

impl Shared for Mongo {
    fn backend(&self, lane: LaneId) -> Result<Box<dyn Backend>, Fault> {
        Ok(Box::new(MongoLane::new(Arc::clone(&self.0), Holder::Member(lane.member), lane.lane)))
    }
}
