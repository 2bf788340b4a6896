//! The lease of a server without a cluster: a field of the register's document, which no revision depends on.

use crate::cluster::{self, KEY, REGISTER};
use crate::connection::{MongoConnection, ReadIsolation};
use crate::error::MongoCallError;
use crate::limits::COMMAND_TIMEOUT;
use crate::store::MongoStore;
use mongodb::bson::{Document, doc};
use stentor_store::{StandaloneLease, StandaloneLeaseState, StoreError};

const LEASE: &str = "standalone_lease";
const COUNTER: &str = "standalone_lease.counter";
const REFUSED: &str = "standalone_lease.refused";

impl MongoStore {
    fn call_for_lease<T>(
        &self,
        call: impl Fn(&MongoConnection) -> Result<T, MongoCallError>,
    ) -> Result<T, StoreError> {
        self.0.with_retries(|| call(&self.0.connection)).map_err(StoreError::from)
    }

    /// Changes the document, if it has a lease or has none, as `exists` demands.
    fn update_lease(&self, exists: bool, change: &Document) -> Result<(), StoreError> {
        self.call_for_lease(|connection| {
            let condition = doc! { "_id": KEY, LEASE: { "$exists": exists } };
            cluster::update(connection, condition, change.clone(), COMMAND_TIMEOUT).map(drop)
        })
    }
}

impl StandaloneLease for MongoStore {
    fn create_lease(&mut self) -> Result<(), StoreError> {
        self.update_lease(false, &doc! { "$set": { COUNTER: 0_i64 } })
    }

    fn create_permanent_lease(&mut self) -> Result<(), StoreError> {
        self.create_lease()?;
        self.update_lease(true, &doc! { "$set": { COUNTER: StandaloneLeaseState::PERMANENT_COUNTER } })
    }

    fn renew_lease(&mut self) -> Result<Option<String>, StoreError> {
        self.call_for_lease(|connection| {
            let command = doc! {
                "findAndModify": REGISTER,
                "query": { "_id": KEY, LEASE: { "$exists": true }, "alone": { "$type": "long" } },
                "update": { "$inc": { COUNTER: 1_i64 }, "$unset": { REFUSED: "" } },
                "fields": { LEASE: 1 },
            };
            let response = connection.write(command, COMMAND_TIMEOUT).wait()?;
            let before = response.get_document("value").and_then(|before| before.get_document(LEASE));
            Ok(before.and_then(|lease| lease.get_str("refused")).ok().map(str::to_owned))
        })
    }

    fn read_lease(&mut self) -> Result<StandaloneLeaseState, StoreError> {
        self.call_for_lease(|connection| {
            let found =
                cluster::fields(connection, doc! { LEASE: 1 }, ReadIsolation::Confirmed, COMMAND_TIMEOUT)?;
            Ok(match found.ok_or_else(cluster::missing_document_error)?.get_document(LEASE) {
                Ok(lease) => StandaloneLeaseState::from_counter(lease.get_i64("counter")?),
                Err(_) => StandaloneLeaseState::Absent,
            })
        })
    }

    fn record_refusal(&mut self, member: &str) -> Result<(), StoreError> {
        self.update_lease(true, &doc! { "$set": { REFUSED: member } })
    }

    fn remove_lease(&mut self) -> Result<(), StoreError> {
        self.update_lease(true, &doc! { "$unset": { LEASE: "" } })
    }
}
