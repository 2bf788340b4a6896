//! Finds the people whom a plan restricts, or leaves restricted without a restricted group.

use std::collections::{BTreeMap, BTreeSet};

use crate::health::summarize_names;
use futures_util::future::try_join_all;
use stentor_engine::FormatChange;
use stentor_entity_core::account_model::GroupMemberships;
use stentor_xmpp::BareJid;

use super::consequences::{AffectedPeople, Consequence, ConsequenceKind};
use super::{GroupMemberPlan, PlannedGroupChange};
use crate::groups::group_address;
use crate::limits::WALK_PAGE_SIZE;
use crate::plural;
use crate::{ControlError, ControlResult, JobContext};

/// The number of people of each cohort, with the names of its groups and of its first people.
fn count_by_group(consequence: &Consequence) -> String {
    let count = |AffectedPeople { label, people }: &AffectedPeople| {
        format!(
            "{} in “{}” ({})",
            people.len(),
            label.as_deref().unwrap_or_default(),
            summarize_names(people)
        )
    };
    consequence.cohorts.iter().map(count).collect::<Vec<_>>().join("; ")
}

fn with_staying_warning(staying: Consequence) -> Consequence {
    let warning = format!(
        "the restriction stays for {}, although none of their remaining groups is restricted: {}. To lift it, use \
         `stentor user unrestrict`",
        plural(staying.people().count(), "account"),
        count_by_group(&staying)
    );
    Consequence { warning: Some(warning), ..staying }
}

fn with_beginning_warning(beginning: Consequence) -> Consequence {
    let warning = format!(
        "a restriction begins for {}, which then reach only their own groups: {}",
        plural(beginning.people().count(), "account"),
        count_by_group(&beginning)
    );
    Consequence { warning: Some(warning), ..beginning }
}

/// Refuses restrictions that stay without a restricted group, if the format level cannot store them.
pub(super) fn require_kept_restrictions(context: &JobContext, staying: &Consequence) -> ControlResult<()> {
    let what =
        format!("keeping the restriction of {} outside of a restricted group", count_by_group(staying));
    let level = context.administration.level();
    level.require(FormatChange::KeptRestrictions, what).map_err(ControlError::not_configured)
}

impl GroupMemberPlan {
    /// The restrictions that stay without a restricted group, and those that begin. Refused if the format level cannot
    /// store the former.
    pub async fn restriction_changes(&self, context: &JobContext) -> ControlResult<Vec<Consequence>> {
        let staying = self.staying_restrictions(context).await?;
        if let Some(staying) = &staying {
            require_kept_restrictions(context, staying)?;
        }
        let beginning =
            Consequence::new(ConsequenceKind::RestrictionBegins, self.restricted_people(context).await?);
        Ok(staying
            .map(with_staying_warning)
            .into_iter()
            .chain(beginning.map(with_beginning_warning))
            .collect())
    }

    /// The restrictions of the people who leave their last restricted groups.
    pub(super) async fn staying_restrictions(
        &self,
        context: &JobContext,
    ) -> ControlResult<Option<Consequence>> {
        let leaving = self.changes_where(|change| {
            self.has_restricted(&change.before) && !self.has_restricted(&change.after)
        });
        let mut other_groups = BTreeMap::new();
        let mut losing = Vec::new();
        for (change, known) in leaving.iter().zip(self.known_groups(context, &leaving).await?) {
            let username = change.person.username();
            let mut has_other = false;
            // The account may not know the latest changes yet, so each of its other groups is asked.
            for id in known.restricting_groups().filter(|id| !change.before.contains(*id)) {
                if !other_groups.contains_key(id) {
                    let stored = context.existing_group(&group_address(id, &self.domain)?).await?;
                    other_groups.insert(id.clone(), stored.unwrap_or_default());
                }
                has_other |= other_groups
                    .get(id)
                    .is_some_and(|group| group.head.is_restricted && group.member(username).is_some());
            }
            if !has_other {
                losing.push(self.labelled(change, &change.before));
            }
        }
        Ok(Consequence::new(ConsequenceKind::RestrictionStays, losing))
    }

    /// The unrestricted people who join restricted groups, each after the names of these. A person's first group is the usual
    /// way to restrict a newcomer, and does not count.
    async fn restricted_people(&self, context: &JobContext) -> ControlResult<Vec<(Option<String>, String)>> {
        let entering = self.changes_where(|change| {
            !self.has_restricted(&change.before) && self.has_restricted(&change.after)
        });
        let mut restricted = Vec::new();
        for (change, known) in entering.iter().zip(self.known_groups(context, &entering).await?) {
            let is_newcomer = change.before.is_empty() && known.all().is_empty();
            if !is_newcomer && !known.is_restricted() {
                restricted.push(self.labelled(change, &change.after));
            }
        }
        Ok(restricted)
    }

    fn changes_where(&self, predicate: impl Fn(&PlannedGroupChange) -> bool) -> Vec<&PlannedGroupChange> {
        self.changes.iter().filter(|change| predicate(change)).collect()
    }

    /// The names of the restricted groups among these.
    fn restricted_names(&self, ids: &BTreeSet<String>) -> impl Iterator<Item = &str> {
        let heads = ids.iter().filter_map(|id| self.groups.get(id)).map(|group| &group.stored.head);
        heads.filter(|head| head.is_restricted).map(|head| head.name.as_str())
    }

    fn has_restricted(&self, ids: &BTreeSet<String>) -> bool {
        self.restricted_names(ids).next().is_some()
    }

    /// The names of the restricted groups among `ids`, and the address of the change's person.
    fn labelled(&self, change: &PlannedGroupChange, ids: &BTreeSet<String>) -> (Option<String>, String) {
        let names: Vec<&str> = self.restricted_names(ids).collect();
        (Some(names.join(", ")), format!("{}@{}", change.person.username(), self.domain))
    }

    /// For each change, the groups of which its person's account knows.
    async fn known_groups(
        &self,
        context: &JobContext,
        changes: &[&PlannedGroupChange],
    ) -> ControlResult<Vec<GroupMemberships>> {
        let mut all = Vec::new();
        for batch in changes.chunks(WALK_PAGE_SIZE) {
            let accounts: Vec<BareJid> = batch
                .iter()
                .map(|change| change.person.account(&self.domain))
                .collect::<ControlResult<_>>()?;
            all.extend(
                try_join_all(accounts.iter().map(|account| context.group_memberships(account))).await?,
            );
        }
        Ok(all)
    }
}
