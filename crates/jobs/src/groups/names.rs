//! Searches groups by the names that people see.

use stentor_entity_core::groups::GroupRecord;
use stentor_entity_core::names::{has_words, sort_key};

use crate::{ControlResult, JobContext};

impl JobContext {
    /// The groups of a host whose name and id have each word of a text, sorted by name.
    pub async fn search_groups(&self, host: &str, text: &str) -> ControlResult<Vec<(String, GroupRecord)>> {
        let text = text.trim().to_lowercase();
        let text = text.trim_suffix(&format!("@{host}"));
        let is_match =
            |id: &str, head: &GroupRecord| head.exists && has_words(&format!("{} {id}", head.name), text);
        let mut found = self.group_heads(host, None, usize::MAX, is_match).await?;
        found.sort_by_cached_key(|(_, head)| sort_key(&head.name));
        Ok(found)
    }
}
