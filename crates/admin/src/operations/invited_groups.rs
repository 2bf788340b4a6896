//! The groups that invitations name.

use std::collections::{BTreeSet, HashMap};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::InvitationSummary;
use stentor_entity_core::groups::{self, GROUP_RECORDS, GroupRecord};
use stentor_xmpp::BareJid;

use crate::limits::WALK_PAGE_SIZE;
use crate::{AdminContext, OperationResult};

/// A group that an invited person joins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InvitedGroup {
    /// The group's id and domain.
    pub group: String,
    /// The group's display name.
    pub name: String,
}

/// A group as an invitation stores it. A later group with the same id has another reference.
pub(super) fn group_reference(id: &str, head: &GroupRecord) -> String {
    format!("{id}/{}", head.created.unwrap_or(0))
}

/// The groups of an invitation, each as its id and its reference. Earlier releases stored only the id.
pub(super) fn stored_references(invitation: &InvitationSummary) -> impl Iterator<Item = (&str, &str)> {
    let references = invitation.groups.as_deref().unwrap_or_default().split_whitespace();
    references.map(|reference| (reference.split('/').next().unwrap_or_default(), reference))
}

/// True if an invitation's reference means this group, and not an earlier one with its id.
pub(super) fn is_reference_to(reference: &str, id: &str, head: &GroupRecord) -> bool {
    head.exists && (reference == id || reference == group_reference(id, head))
}

/// The records of the groups that some invitations to one host name.
pub(super) struct InvitedGroupRecords {
    host: BareJid,
    by_id: HashMap<String, GroupRecord>,
}

impl InvitedGroupRecords {
    /// Reads the record of each group once, and none of their members.
    pub(super) async fn read(
        context: &AdminContext,
        host: &BareJid,
        invitations: &[InvitationSummary],
    ) -> OperationResult<Self> {
        let ids: BTreeSet<&str> = invitations.iter().flat_map(stored_references).map(|(id, _)| id).collect();
        let queries: Vec<StoreQuery> = ids
            .into_iter()
            .map(|id| StoreQuery::Record { collection: GROUP_RECORDS, key: id.into() })
            .collect();
        let mut by_id = HashMap::new();
        for batch in queries.chunks(WALK_PAGE_SIZE) {
            for result in context.read_with_retry(&groups::key(host), batch.to_vec()).await? {
                if let QueryResult::Record(Some(record)) = result
                    && let Some(head) = GroupRecord::parse(&record.value)
                {
                    by_id.insert(record.key.to_string(), head);
                }
            }
        }
        Ok(Self { host: host.clone(), by_id })
    }

    /// The groups of an invitation, without those that were deleted since.
    pub(super) fn groups_of(&self, invitation: &InvitationSummary) -> Vec<InvitedGroup> {
        let mut groups = Vec::new();
        for (id, reference) in stored_references(invitation) {
            if let Some(head) = self.by_id.get(id)
                && is_reference_to(reference, id, head)
            {
                groups.push(InvitedGroup { group: format!("{id}@{}", self.host), name: head.name.clone() });
            }
        }
        groups
    }
}

/// The names of these groups, for a table of the command line.
pub(super) fn group_names(groups: &[InvitedGroup]) -> String {
    let names: Vec<&str> = groups.iter().map(|group| group.name.as_str()).collect();
    if names.is_empty() { "-".to_owned() } else { names.join("; ") }
}
