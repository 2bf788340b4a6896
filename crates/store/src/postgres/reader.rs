//! The reading side. It has its own connection, which is opened for the first query.

use super::config::PostgresContext;
use super::level::PostgresFormat;
use super::session::{ConnectionPurpose, DatabaseError, PostgresSession, run_blocking};
use super::{export, queries};
use crate::backend::{StoreError, StoreReader};
use crate::format::StoreFormat;
use crate::owner_index::{IndexEntry, OwnerList};
use crate::readers::ReadStrategy;
use crate::row::OwnedRow;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};

pub(super) struct PostgresReader {
    target: Arc<PostgresContext>,
    /// A panic in a call does no harm: the next call opens another connection.
    session: Mutex<Option<PostgresSession>>,
}

impl PostgresReader {
    pub(super) fn new(context: Arc<PostgresContext>) -> Self {
        Self { target: context, session: Mutex::new(None) }
    }

    fn with<R: Send>(
        &self,
        call: impl FnOnce(&mut PostgresSession) -> Result<R, DatabaseError> + Send,
    ) -> Result<R, DatabaseError> {
        run_blocking(|| {
            let mut guard = self.session.lock();
            let io = |error: std::io::Error| DatabaseError::Permanent(error.to_string());
            let mut session = match guard.take() {
                Some(session) => session,
                None => {
                    PostgresSession::new(Arc::clone(&self.target), ConnectionPurpose::Reader).map_err(io)?
                }
            };
            let result = call(&mut session);
            *guard = Some(session);
            result
        })
    }
}

impl StoreReader for PostgresReader {
    fn query(&self, owner: &EntityKey, queries: &[StoreQuery]) -> Vec<QueryResult> {
        let mut results = Vec::new();
        self.query_all(&[(owner.clone(), queries.to_vec())], &mut |_, query_result| results = query_result);
        results
    }

    fn query_all(
        &self,
        requests: &[(EntityKey, Vec<StoreQuery>)],
        on_result: &mut (dyn FnMut(usize, Vec<QueryResult>) + Send),
    ) {
        let done = self.with(|session| {
            queries::query_all(session, &self.target, requests, on_result);
            Ok(())
        });
        if let Err(error) = done {
            queries::fail(0, requests, &error, on_result);
        }
    }

    fn disconnect(&self) {
        self.session.lock().take();
    }

    fn read_strategy(&self) -> ReadStrategy {
        self.target.reading
    }

    fn statements(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.target.statements)
    }

    fn outage(&self) -> Arc<crate::OutageLogger> {
        Arc::clone(&self.target.outage)
    }

    fn format(&self) -> Arc<dyn StoreFormat> {
        Arc::new(PostgresFormat(Arc::clone(&self.target)))
    }

    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), StoreError> {
        export::rows(&self.target, each)
    }

    fn index_entries(
        &self,
        list: &OwnerList,
        after: Option<&IndexEntry>,
        limit: usize,
    ) -> Result<Vec<IndexEntry>, StoreError> {
        let page = self.with(|session| {
            session.retry(self.target.retry_timeout, async |live| {
                super::owner_index::page(live, list, after, limit).await
            })
        });
        page.map_err(|error| StoreError::Engine(error.to_string()))?
    }
}
