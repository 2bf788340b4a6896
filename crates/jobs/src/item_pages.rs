//! Reads the items of a node from the store, without loading the node.

use stentor_engine::{EntityKey, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::node_model::item::{ITEMS, ItemRecord, split_key};

use crate::limits::ITEM_PAGE_SIZE;
use crate::{ControlError, ControlResult, JobContext};

/// A position among the stored items of a node, which are in the order of their ids.
pub struct ItemPages<'a> {
    context: &'a JobContext,
    node: &'a EntityKey,
    after: Option<Box<str>>,
    is_finished: bool,
}

impl<'a> ItemPages<'a> {
    /// The position before the first item.
    pub fn new(context: &'a JobContext, node: &'a EntityKey) -> Self {
        Self { context, node, after: None, is_finished: false }
    }

    /// Continues at the [position](Self::position) of an earlier reading.
    pub fn starting_at(self, position: Option<&str>) -> Self {
        Self { after: position.map(Into::into), ..self }
    }

    /// The position after the page that was read last. `None` if that was the last one.
    pub fn position(&self) -> Option<&str> {
        self.after.as_deref()
    }

    /// The next items, each with its id. `None` at the end.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn next_page(&mut self) -> ControlResult<Option<Vec<(String, ItemRecord)>>> {
        if self.is_finished {
            return Ok(None);
        }
        let query =
            StoreQuery::Records { collection: ITEMS, after: self.after.take(), limit: ITEM_PAGE_SIZE };
        let mut results = self.context.read_with_retry(self.node, vec![query]).await?;
        let Some(QueryResult::Records(records)) = results.pop() else { return Err(ControlError::failed()) };
        self.after = records.get(ITEM_PAGE_SIZE as usize - 1).map(|last| last.key.clone());
        self.is_finished = self.after.is_none();
        Ok(Some(records.iter().filter_map(parse_record).collect()))
    }
}

/// The id and the item in a record. `None` if it is damaged.
pub fn parse_record(record: &StoredRecord) -> Option<(String, ItemRecord)> {
    Some((split_key(&record.key)?.1.to_owned(), ItemRecord::parse(&record.value)?))
}
