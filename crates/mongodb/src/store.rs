//! The handle of an open store.

use crate::cluster::{self, KEY};
use crate::config::{MongoConfig, MongoOpenError};
use crate::connection::{MongoConnection, ReadIsolation};
use crate::error::{MongoCallError, MongoRetry};
use crate::fence::WriterFence;
use crate::heads::OwnerStateCache;
use crate::lane::MongoLane;
use crate::layout::{WriterId, binary};
use crate::limits::{COMMAND_TIMEOUT, PLACEMENT_TIMES};
use crate::placement::{self, ShardPlacement};
use crate::register::{self, RegisterEdit};
use crate::setup;
use mongodb::bson::{Document, doc};
use parking_lot::Mutex;
use std::fmt;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Instant;
use stentor_engine::{FormatLevel, RegistryRequest, RegistryResponse};
use stentor_store::{ClusterRegister, LaneId, SharedStore, StoreBackend, StoreError, StoreSecret};

/// A store in MongoDB. Clones share their connections. All calls block.
#[derive(Clone)]
pub struct MongoStore(pub(crate) Arc<MongoContext>);

/// The state that all handles, lanes and readers of a server share.
pub(crate) struct MongoContext {
    pub(crate) config: MongoConfig,
    pub(crate) connection: MongoConnection,
    pub(crate) heads: Mutex<OwnerStateCache>,
    /// The shard placement, and the time of its next refresh. The time is `None` without shards.
    placement: Mutex<(Arc<ShardPlacement>, Option<Instant>)>,
}

impl MongoContext {
    /// Returns the shard placement. If a refresh is due, one caller performs it. The others do not wait for that.
    pub(crate) fn placement(&self) -> Arc<ShardPlacement> {
        let mut cached = self.placement.lock();
        if cached.1.is_some_and(|due| due <= Instant::now()) {
            cached.1 = Some(Instant::now() + PLACEMENT_TIMES.0);
            drop(cached);
            let chunks = placement::chunks(&self.connection);
            cached = self.placement.lock();
            match chunks {
                Ok(chunks) => cached.0 = Arc::new(ShardPlacement::from_chunks(&chunks)),
                Err(error) => {
                    tracing::debug!(trouble = %error, "could not read which slots are on which shard; \
                        retrying later, so no action is needed")
                }
            }
        }
        Arc::clone(&cached.0)
    }

    /// Runs a call that is safe to retry, until it succeeds or the configured retry timeout expires.
    pub(crate) fn with_retries<T>(
        &self,
        call: impl FnMut() -> Result<T, MongoCallError>,
    ) -> Result<T, MongoCallError> {
        MongoRetry::new(&self.connection, self.config.retry_timeout).run(call)
    }
}

impl MongoStore {
    /// Connects, and creates the collections of a new store. Waits for an unreachable database as long as
    /// [`MongoConfig::retry_timeout`].
    ///
    /// # Errors
    /// [`MongoOpenError::Database`].
    pub fn open(config: &MongoConfig) -> Result<Self, MongoOpenError> {
        let connection = MongoConnection::open(config).map_err(|error| config.database_error(error))?;
        let prepared = MongoRetry::new(&connection, config.retry_timeout).run(|| {
            let is_sharded = setup::run(&connection)?;
            let chunks = if is_sharded { placement::chunks(&connection)? } else { Vec::new() };
            Ok((
                Arc::new(ShardPlacement::from_chunks(&chunks)),
                is_sharded.then(|| Instant::now() + PLACEMENT_TIMES.0),
            ))
        });
        let placement = Mutex::new(prepared.map_err(|error| config.database_error(error))?);
        connection.set_open();
        Ok(Self(Arc::new(MongoContext {
            config: config.clone(),
            connection,
            heads: Mutex::default(),
            placement,
        })))
    }

    /// The format level of the collections, or `None` if there are none. Unlike [`Self::open`], this changes nothing.
    ///
    /// # Errors
    /// [`MongoOpenError::Database`].
    pub fn stored_level(config: &MongoConfig) -> Result<Option<FormatLevel>, MongoOpenError> {
        let connection = MongoConnection::open(config).map_err(|error| config.database_error(error))?;
        let found = MongoRetry::new(&connection, config.retry_timeout).run(|| setup::check(&connection));
        found.map(|(_, level)| level).map_err(|error| config.database_error(error))
    }

    /// The store of a server without a cluster. Slots and epochs are not checked, and the caller need not number its
    /// batches. A server that had opened the store before is fenced. So is this one when another server opens the
    /// store, or a member joins.
    ///
    /// # Errors
    /// [`MongoOpenError::HasMembers`], or the database failed.
    pub fn open_standalone(&self) -> Result<Box<dyn StoreBackend>, MongoOpenError> {
        let opened = self.with_retries(|connection| {
            register::edit(connection, COMMAND_TIMEOUT, |cluster| {
                if let Some(member) = cluster.table.members().values().next() {
                    return Ok(Break(Err(MongoOpenError::HasMembers(member.info.name.to_string()))));
                }
                let previous =
                    cluster.standalone_revision.replace(cluster.revision).map(WriterId::Standalone);
                cluster.fence = WriterFence::new(previous.into_iter(), std::iter::empty());
                Ok(Continue((RegisterEdit::default(), Ok(WriterId::Standalone(cluster.revision)))))
            })
        });
        Ok(Box::new(MongoLane::new(Arc::clone(&self.0), opened??, 0)))
    }

    /// Marks the store as that of this cluster, unless another cluster has members in it. Must be called before
    /// joining.
    ///
    /// # Errors
    /// [`MongoOpenError::OtherCluster`], or the database failed.
    pub fn claim(&self, name: &str) -> Result<(), MongoOpenError> {
        self.with_retries(|connection| {
            register::edit(connection, COMMAND_TIMEOUT, |cluster| {
                Ok(match cluster.document.get_str("name") {
                    Ok(stored_name) if stored_name == name => Break(Ok(())),
                    Ok(stored_name) if !cluster.table.members().is_empty() => {
                        Break(Err(MongoOpenError::OtherCluster(stored_name.to_owned())))
                    }
                    _ => Continue((RegisterEdit::setting(doc! { "name": name }), Ok(()))),
                })
            })
        })?
    }

    /// Returns the secret that all servers of this store share. The value that the first server offers is stored.
    ///
    /// # Errors
    /// The database failed, or contains an invalid secret.
    pub fn secret(&self, offered: [u8; 32]) -> Result<[u8; 32], MongoOpenError> {
        self.set_secret(doc! { "_id": KEY, "secret": { "$exists": false } }, StoreSecret(offered))?;
        Ok(self.stored_secret()?.map_or(offered, |stored| stored.0))
    }

    /// Returns the shared secret, if a server has offered one.
    ///
    /// # Errors
    /// The database failed, or contains an invalid secret.
    pub fn stored_secret(&self) -> Result<Option<StoreSecret>, MongoOpenError> {
        self.with_retries(|connection| {
            let found =
                cluster::fields(connection, doc! { "secret": 1 }, ReadIsolation::Confirmed, COMMAND_TIMEOUT)?;
            let Some(found) = found.filter(|found| found.contains_key("secret")) else { return Ok(None) };
            let secret = found.get_binary_generic("secret")?.as_slice().try_into();
            secret.map(|secret| Some(StoreSecret(secret))).map_err(|_| {
                MongoCallError::Permanent(
                    "its secret does not have 32 bytes; restore the database from a backup".to_owned(),
                )
            })
        })
    }

    /// Replaces the shared secret with the one from a backup. No server may be running.
    ///
    /// # Errors
    /// The database failed.
    pub fn replace_secret(&self, secret: StoreSecret) -> Result<(), MongoOpenError> {
        self.set_secret(doc! { "_id": KEY }, secret)
    }

    /// Marks the store as incomplete while a restore writes it, or removes the mark.
    ///
    /// # Errors
    /// The database failed.
    pub fn set_restoring(&self, is_restoring: bool) -> Result<(), MongoOpenError> {
        let change = if is_restoring {
            doc! { "$set": { "restoring": true } }
        } else {
            doc! { "$unset": { "restoring": "" } }
        };
        self.with_retries(|connection| {
            cluster::update(connection, doc! { "_id": KEY }, change.clone(), COMMAND_TIMEOUT)
        })
        .map(drop)
    }

    /// True if a restore has begun, and has not finished.
    ///
    /// # Errors
    /// The database failed.
    pub fn is_restoring(&self) -> Result<bool, MongoOpenError> {
        self.with_retries(|connection| {
            let projection = doc! { "restoring": 1 };
            let found = cluster::fields(connection, projection, ReadIsolation::Confirmed, COMMAND_TIMEOUT)?;
            Ok(found.is_some_and(|found| found.contains_key("restoring")))
        })
    }

    fn set_secret(&self, condition: Document, secret: StoreSecret) -> Result<(), MongoOpenError> {
        let change = doc! { "$set": { "secret": binary(&secret.0) } };
        self.with_retries(|connection| {
            cluster::update(connection, condition.clone(), change.clone(), COMMAND_TIMEOUT)
        })
        .map(drop)
    }

    fn with_retries<T>(
        &self,
        mut call: impl FnMut(&MongoConnection) -> Result<T, MongoCallError>,
    ) -> Result<T, MongoOpenError> {
        self.0.with_retries(|| call(&self.0.connection)).map_err(|error| self.0.config.database_error(error))
    }
}

impl fmt::Debug for MongoStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Mongo").field(&self.0.config.location()).finish()
    }
}

impl ClusterRegister for MongoStore {
    fn request(&mut self, request: &RegistryRequest) -> RegistryResponse {
        register::handle_request(&self.0.connection, request)
            .unwrap_or_else(|error| RegistryResponse::Failed(error.to_string()))
    }

    fn try_clone(&self) -> Option<Box<dyn ClusterRegister>> {
        Some(Box::new(self.clone()))
    }
}

impl SharedStore for MongoStore {
    fn backend(&self, lane: LaneId) -> Result<Box<dyn StoreBackend>, StoreError> {
        Ok(Box::new(MongoLane::new(Arc::clone(&self.0), WriterId::Member(lane.member), lane.lane)))
    }
}
