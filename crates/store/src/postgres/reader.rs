//! The reading side. It has its own connection, which is opened for the first question.

use super::config::Target;
use super::export;
use super::names;
use super::questions;
use super::session::{Purpose, Session, Trouble, outside};
use crate::backend::{Fault, Having, Reader};
use crate::readers::Reading;
use crate::row::{OwnedRow, Owner};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};
use stentor_engine::{Collection, Key, Query, Rows, Slot};
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

const OWNERS_SENDING: &str = "SELECT name FROM owners o WHERE owner > $1 \
    AND EXISTS (SELECT 1 FROM log_of(o.owner)) \
    AND NOT EXISTS (SELECT 1 FROM records r WHERE r.owner = o.owner AND r.collection = 'log' AND r.key = 'quiet') \
    ORDER BY owner LIMIT $2";
const OWNERS_WITH_RECORD: &str = "SELECT name FROM owners o WHERE owner > $1 \
    AND EXISTS (SELECT 1 FROM records r WHERE r.owner = o.owner AND r.collection = $3) ORDER BY owner LIMIT $2";
const OWNERS_OF_SENDING: &str = "SELECT name FROM owners o WHERE owner > $1 AND slot = ANY ($3) \
    AND EXISTS (SELECT 1 FROM log_of(o.owner)) \
    AND NOT EXISTS (SELECT 1 FROM records r WHERE r.owner = o.owner AND r.collection = 'log' AND r.key = 'quiet') \
    ORDER BY owner LIMIT $2";
const OWNERS_OF_WITH_RECORD: &str = "SELECT name FROM owners o WHERE owner > $1 AND slot = ANY ($3) \
    AND EXISTS (SELECT 1 FROM records r WHERE r.owner = o.owner AND r.collection = $4) ORDER BY owner LIMIT $2";

pub(super) struct PostgresReader {
    target: Arc<Target>,
    /// A panic in a call does no harm: the next call opens another connection.
    session: Mutex<Option<Session>>,
}

impl PostgresReader {
    pub(super) fn new(target: Arc<Target>) -> Self {
        Self { target, session: Mutex::new(None) }
    }

    fn with<R: Send>(
        &self,
        call: impl FnOnce(&mut Session) -> Result<R, Trouble> + Send,
    ) -> Result<R, Trouble> {
        outside(|| {
            let mut place = self.session.lock().unwrap_or_else(PoisonError::into_inner);
            let io = |error: std::io::Error| Trouble::Refused(error.to_string());
            let mut session = match place.take() {
                Some(session) => session,
                None => Session::new(Arc::clone(&self.target), Purpose::Reader).map_err(io)?,
            };
            let answer = call(&mut session);
            *place = Some(session);
            answer
        })
    }

    fn page(&self, sql: &'static str, parameters: &[&(dyn ToSql + Sync)]) -> Result<Vec<Owner>, Fault> {
        let rows = self.with(|session| {
            session.retry(self.target.patience, async |live| {
                let statement = live.prepared(sql).await?;
                live.client.query(&statement, parameters).await
            })
        });
        let rows = rows.map_err(|trouble| Fault::Engine(trouble.to_string()))?;
        let owner = |row: &Row| names::parsed(row.try_get(0).unwrap_or_default());
        let owners: Option<Vec<_>> = rows.iter().map(owner).collect();
        owners.ok_or(Fault::Corrupt("the name of an owner"))
    }
}

impl Reader for PostgresReader {
    fn query(&self, owner: &Key, queries: &[Query]) -> Vec<Rows> {
        let mut answers = Vec::new();
        self.query_all(&[(owner.clone(), queries.to_vec())], &mut |_, rows| answers = rows);
        answers
    }

    fn query_all(&self, asked: &[(Key, Vec<Query>)], answer: &mut (dyn FnMut(usize, Vec<Rows>) + Send)) {
        let done = self.with(|session| {
            questions::ask(session, &self.target, asked, answer);
            Ok(())
        });
        if let Err(trouble) = done {
            questions::fail(0, asked, &trouble, answer);
        }
    }

    fn reading(&self) -> Reading {
        self.target.reading
    }

    fn statements(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.target.statements)
    }

    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), Fault> {
        export::rows(&self.target, each)
    }

    fn owners(&self, after: Option<&Owner>, limit: usize, having: Having) -> Result<Vec<Owner>, Fault> {
        let (after, limit) = (position(after), count(limit));
        match having {
            Having::Sending => self.page(OWNERS_SENDING, &[&after, &limit]),
            Having::Record(Collection(name)) => {
                self.page(OWNERS_WITH_RECORD, &[&after, &limit, &name.as_bytes()])
            }
        }
    }

    fn owners_of(
        &self,
        slots: &[Slot],
        after: Option<&Owner>,
        limit: usize,
        having: Having,
    ) -> Result<Vec<Owner>, Fault> {
        let slots: Vec<i32> = slots.iter().map(|slot| slot.number().into()).collect();
        let (after, limit) = (position(after), count(limit));
        match having {
            Having::Sending => self.page(OWNERS_OF_SENDING, &[&after, &limit, &slots]),
            Having::Record(Collection(name)) => {
                self.page(OWNERS_OF_WITH_RECORD, &[&after, &limit, &slots, &name.as_bytes()])
            }
        }
    }
}

/// The stored name of the owner after which a page begins. The empty name comes before all others.
fn position(after: Option<&Owner>) -> Vec<u8> {
    after.map(|owner| names::owner(&names::name(owner.kind, &owner.address)).into_owned()).unwrap_or_default()
}

fn count(limit: usize) -> i64 {
    i64::try_from(limit).unwrap_or(i64::MAX)
}
