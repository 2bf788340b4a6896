//! The reading side. It has its own connection, which is opened for the first question.

use super::config::Target;
use super::export;
use super::level::PostgresFormat;
use super::questions;
use super::session::{Purpose, Session, Trouble, outside};
use crate::backend::{Fault, Reader};
use crate::format::Format;
use crate::marks::{List, Mark};
use crate::readers::Reading;
use crate::row::OwnedRow;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use stentor_engine::{Key, Query, Rows};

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
            let mut place = self.session.lock();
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

    fn disconnect(&self) {
        self.session.lock().take();
    }

    fn reading(&self) -> Reading {
        self.target.reading
    }

    fn statements(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.target.statements)
    }

    fn format(&self) -> Arc<dyn Format> {
        Arc::new(PostgresFormat(Arc::clone(&self.target)))
    }

    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), Fault> {
        export::rows(&self.target, each)
    }

    fn marks(&self, list: &List, after: Option<&Mark>, limit: usize) -> Result<Vec<Mark>, Fault> {
        let page = self.with(|session| {
            session
                .retry(self.target.patience, async |live| super::marks::page(live, list, after, limit).await)
        });
        page.map_err(|trouble| Fault::Engine(trouble.to_string()))?
    }
}
