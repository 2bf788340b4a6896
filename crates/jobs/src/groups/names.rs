//! Finds groups by the names that people see.

use stentor_entity_core::groups::GroupRecord;
use stentor_xmpp::BareJid;

use crate::{ControlResult, JobContext};

/// Names that differ only in case or in spacing are the same.
fn comparable(name: &str) -> String {
    name.to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ")
}

impl JobContext {
    /// The first group of a host with this name.
    pub async fn group_named(&self, host: &str, name: &str) -> ControlResult<Option<BareJid>> {
        let name = comparable(name);
        let found =
            self.group_heads(host, None, 1, |_, head| head.exists && comparable(&head.name) == name).await?;
        Ok(found.first().and_then(|(id, _)| BareJid::new(Some(id), host).ok()))
    }

    /// At most `limit` groups of a host whose name and id have each word of a text.
    pub async fn search_groups(
        &self,
        host: &str,
        text: &str,
        limit: usize,
    ) -> ControlResult<Vec<(String, GroupRecord)>> {
        let text = comparable(text);
        let text = text.strip_suffix(&format!("@{host}")).unwrap_or(&text);
        let is_match = |id: &str, head: &GroupRecord| {
            let searched = format!("{} {id}", comparable(&head.name));
            head.exists && text.split(' ').all(|word| searched.contains(word))
        };
        self.group_heads(host, None, limit, is_match).await
    }
}
