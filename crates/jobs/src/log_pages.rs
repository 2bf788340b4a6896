//! Reads the log of an account or a room from the store, without loading its entity.

use stentor_engine::{EntityKey, LogId, LogRow, QueryResult, StoreQuery};

use crate::limits::LOG_PAGE_SIZE;
use crate::{ControlError, ControlResult, JobContext};

/// Reads a log from its newest entry to its oldest.
pub struct LogPages<'a> {
    context: &'a JobContext,
    owner: &'a EntityKey,
    contact: Option<Box<str>>,
    /// `None` after the last page.
    before: Option<LogId>,
}

impl<'a> LogPages<'a> {
    /// The entries with this contact, or all.
    pub fn new(context: &'a JobContext, owner: &'a EntityKey, contact: Option<Box<str>>) -> Self {
        Self { context, owner, contact, before: Some(LogId::END) }
    }

    /// Continues at the [position](Self::position) of an earlier reading.
    pub fn starting_at(self, position: LogId) -> Self {
        Self { before: Some(position.min(LogId::END)), ..self }
    }

    /// Where the next page begins. `None` after the last one.
    pub fn position(&self) -> Option<LogId> {
        self.before
    }

    /// The next page. `None` at the end.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn next_page(&mut self) -> ControlResult<Option<Vec<LogRow>>> {
        let Some(before) = self.before else { return Ok(None) };
        let contact = self.contact.clone();
        let query = StoreQuery::LogBetween {
            contact,
            after: LogId(0),
            before,
            is_backward: true,
            limit: LOG_PAGE_SIZE,
        };
        let mut results = self.context.read_with_retry(self.owner, vec![query]).await?;
        let Some(QueryResult::Log(rows)) = results.pop() else { return Err(ControlError::failed()) };
        self.before = rows.get(LOG_PAGE_SIZE as usize - 1).map(|last| last.id);
        Ok(Some(rows))
    }
}
