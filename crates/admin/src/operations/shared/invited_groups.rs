//! The groups that invitations name.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::{AdminCommand, InvitationSummary};
use stentor_entity_core::groups::{self, GROUP_RECORDS, GroupRecord, KEPT_RESTRICTION_REFERENCE};
use stentor_xmpp::BareJid;

use super::invited_people::{open_invitations, query_invitations, usable};
use crate::limits::WALK_PAGE_SIZE;
use crate::people_plan::{PlannedGroupChange, PlannedPerson};
use crate::{AdminContext, ControlError, OperationResult};

/// A group that an invited person joins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InvitedGroup {
    /// The group's id and domain.
    pub group: String,
    /// The group's display name.
    pub name: String,
}

/// A group as an invitation stores it. A later group with the same id has another reference.
pub(crate) fn group_reference(id: &str, head: &GroupRecord) -> String {
    format!("{id}/{}", head.created.unwrap_or(0))
}

/// The groups of an invitation, each as its id and its reference. Earlier releases stored only the id.
pub(crate) fn stored_references(invitation: &InvitationSummary) -> impl Iterator<Item = (&str, &str)> {
    let all = invitation.groups.as_deref().unwrap_or_default().split_whitespace();
    let references = all.filter(|reference| *reference != KEPT_RESTRICTION_REFERENCE);
    references.map(|reference| (reference.split('/').next().unwrap_or_default(), reference))
}

/// True if an invitation keeps the restriction of a former group.
pub(crate) fn keeps_restriction(invitation: &InvitationSummary) -> bool {
    invitation.groups.as_deref().is_some_and(|groups| groups.starts_with(KEPT_RESTRICTION_REFERENCE))
}

/// These groups as an invitation stores them. A person who was restricted stays so, also if none of them is.
pub(crate) fn stored_groups(was_restricted: bool, groups: &[(&str, &GroupRecord)]) -> String {
    let mut references = Vec::new();
    if was_restricted && !groups.iter().any(|(_, head)| head.is_restricted) {
        references.push(KEPT_RESTRICTION_REFERENCE.to_owned());
    }
    for (id, head) in groups {
        let reference = group_reference(id, head);
        if !references.contains(&reference) {
            references.push(reference);
        }
    }
    references.join(" ")
}

/// True if an invitation's reference means this group, and not an earlier one with its id.
pub(crate) fn is_reference_to(reference: &str, id: &str, head: &GroupRecord) -> bool {
    head.exists && (reference == id || reference == group_reference(id, head))
}

/// The records of the groups that some invitations to one host name.
pub(crate) struct InvitedGroupRecords {
    host: BareJid,
    by_id: HashMap<String, GroupRecord>,
}

impl InvitedGroupRecords {
    /// Reads the record of each group once, and none of their members.
    pub(crate) async fn read(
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

    /// The id and the record of each group of an invitation, without those that were deleted since.
    fn existing<'a>(
        &'a self,
        invitation: &'a InvitationSummary,
    ) -> impl Iterator<Item = (&'a str, &'a GroupRecord)> {
        stored_references(invitation).filter_map(|(id, reference)| {
            let head = self.by_id.get(id)?;
            is_reference_to(reference, id, head).then_some((id, head))
        })
    }

    /// The groups of an invitation, without those that were deleted since.
    pub(crate) fn groups_of(&self, invitation: &InvitationSummary) -> Vec<InvitedGroup> {
        self.existing(invitation)
            .map(|(id, head)| InvitedGroup { group: format!("{id}@{}", self.host), name: head.name.clone() })
            .collect()
    }
}

/// The unused invitations to a host, which move with their groups.
pub(crate) struct GroupInvitations {
    host: BareJid,
    all: Vec<InvitationSummary>,
}

/// True if an invitation leads into this group, whose record is `head`.
pub(crate) fn is_invited_to(invitation: &InvitationSummary, group: &BareJid, head: &GroupRecord) -> bool {
    let id = group.local().unwrap_or_default();
    stored_references(invitation).any(|(_, reference)| is_reference_to(reference, id, head))
}

/// The username that an invitation reserves, or else its id.
fn invited_name(invitation: &InvitationSummary) -> String {
    invitation.name.as_ref().unwrap_or(&invitation.id).clone()
}

impl GroupInvitations {
    pub(crate) async fn read(context: &AdminContext, domain: &str) -> OperationResult<Self> {
        let host = BareJid::parse(domain).map_err(ControlError::bad_request)?;
        let all = usable(context, &host, open_invitations(context, &host).await?).await?;
        Ok(Self { host, all })
    }

    /// The invitations that reserve one of these usernames. Without a username, nothing is read.
    pub(crate) async fn for_usernames(
        context: &AdminContext,
        domain: &str,
        usernames: &BTreeSet<&str>,
    ) -> OperationResult<Self> {
        if usernames.is_empty() {
            let host = BareJid::parse(domain).map_err(ControlError::bad_request)?;
            return Ok(Self { host, all: Vec::new() });
        }
        let mut invitations = Self::read(context, domain).await?;
        invitations.all.retain(|invitation| usernames.contains(invited_name(invitation).as_str()));
        Ok(invitations)
    }

    /// The usernames of the people who are invited to a group, whose record is `head`.
    pub(crate) fn usernames_in(&self, group: &BareJid, head: &GroupRecord) -> BTreeSet<String> {
        self.all
            .iter()
            .filter(|invitation| is_invited_to(invitation, group, head))
            .map(invited_name)
            .collect()
    }

    /// The number of invitations that lead into the group with this id and this record.
    pub(crate) fn count_for(&self, id: &str, head: &GroupRecord) -> usize {
        let leads_there = |invitation: &&InvitationSummary| {
            stored_references(invitation)
                .any(|(other, reference)| other == id && is_reference_to(reference, id, head))
        };
        self.all.iter().filter(leads_there).count()
    }

    /// The change for each invited person, if each first group is replaced by the second, or else deleted.
    pub(crate) async fn planned_changes(
        &self,
        context: &AdminContext,
        replacements: &[(&BareJid, Option<&BareJid>)],
    ) -> OperationResult<Vec<PlannedGroupChange>> {
        let records = InvitedGroupRecords::read(context, &self.host, &self.all).await?;
        let new_ids: HashMap<&str, Option<&str>> = replacements
            .iter()
            .filter_map(|(from, to)| Some((from.local()?, to.and_then(BareJid::local))))
            .collect();
        let mut changes = Vec::new();
        for invitation in &self.all {
            let before: BTreeSet<String> =
                records.existing(invitation).map(|(id, _)| id.to_owned()).collect();
            if before.iter().any(|id| new_ids.contains_key(id.as_str())) {
                let after =
                    before.iter().filter_map(|id| new_ids.get(id.as_str()).copied().unwrap_or(Some(id)));
                let after = after.map(str::to_owned).collect();
                changes.push(PlannedGroupChange {
                    person: PlannedPerson::Invited(invited_name(invitation)),
                    before,
                    after,
                });
            }
        }
        Ok(changes)
    }

    /// Replaces one group in each invitation by another, or by none.
    pub(crate) async fn replace_group(
        &mut self,
        context: &AdminContext,
        from: &BareJid,
        to: Option<&BareJid>,
    ) -> OperationResult<()> {
        let source = context.group_head(from).await?;
        let target = match to {
            Some(to) => Some((to.local().unwrap_or_default(), context.group_head(to).await?)),
            None => None,
        };
        let invited: Vec<InvitationSummary> =
            self.all.iter().filter(|invitation| is_invited_to(invitation, from, &source)).cloned().collect();
        let records = InvitedGroupRecords::read(context, &self.host, &invited).await?;
        let mut changed = Vec::new();
        for invitation in self.all.iter_mut().filter(|invitation| is_invited_to(invitation, from, &source)) {
            let mut was_restricted = keeps_restriction(invitation);
            let mut after = Vec::new();
            for (id, head) in records.existing(invitation) {
                was_restricted |= head.is_restricted;
                if from.local() == Some(id) {
                    after.extend(target.as_ref().map(|(id, head)| (*id, head)));
                } else {
                    after.push((id, head));
                }
            }
            let groups = stored_groups(was_restricted, &after);
            changed.push((invitation.id.clone(), groups.clone()));
            invitation.groups = Some(groups);
        }
        self.store_groups(context, &changed).await
    }

    /// Lifts the kept restriction of the invitations for these accounts. Returns the accounts that had one.
    pub(crate) async fn lift_restrictions(
        &self,
        context: &AdminContext,
        accounts: &BTreeSet<BareJid>,
    ) -> OperationResult<Vec<BareJid>> {
        let mut lifted = Vec::new();
        let mut changed = Vec::new();
        for invitation in self.all.iter().filter(|invitation| keeps_restriction(invitation)) {
            if let Ok(account) = BareJid::new(Some(&invited_name(invitation)), self.host.domain())
                && accounts.contains(&account)
            {
                let references: Vec<&str> =
                    stored_references(invitation).map(|(_, reference)| reference).collect();
                changed.push((invitation.id.clone(), references.join(" ")));
                lifted.push(account);
            }
        }
        self.store_groups(context, &changed).await?;
        Ok(lifted)
    }

    /// Gives the invitations with these ids these groups.
    async fn store_groups(
        &self,
        context: &AdminContext,
        changed: &[(String, String)],
    ) -> OperationResult<()> {
        let host = EntityKey::User(self.host.clone());
        for batch in changed.chunks(WALK_PAGE_SIZE) {
            query_invitations(context, &host, AdminCommand::Regroup(BTreeMap::from_iter(batch.to_vec())))
                .await?;
        }
        Ok(())
    }
}

/// The names of these groups, for a table of the command line.
pub(crate) fn group_names(groups: &[InvitedGroup]) -> String {
    let names: Vec<&str> = groups.iter().map(|group| group.name.as_str()).collect();
    if names.is_empty() { "-".to_owned() } else { names.join("; ") }
}
