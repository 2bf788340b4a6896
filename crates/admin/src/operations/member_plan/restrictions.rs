//! Finds the people whose restriction a plan ends or begins.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use stentor_engine::EntityKey;
use stentor_entity_core::account_model::known_groups;
use stentor_entity_core::groups::restriction_query;
use stentor_entity_core::protocol::groups::GroupMembership;
use stentor_jobs::health::summarize_names;
use stentor_xmpp::BareJid;

use super::{GroupMemberPlan, PlannedGroupChange};
use crate::cli::plural;
use crate::limits::WALK_PAGE_SIZE;
use crate::operations::consequences::{Cohort, Consequence, ConsequenceKind};
use crate::operations::group_names::group_address;
use crate::operations::user_groups::existing_group;
use crate::{AdminContext, OperationResult};

/// The groups of which an account knows, by id.
type KnownGroups = BTreeMap<String, GroupMembership>;

/// The number of people of each cohort, with the names of its groups and of its first people.
fn count_by_group(consequence: &Consequence) -> String {
    let count = |Cohort { label, people }: &Cohort| {
        format!(
            "{} in “{}” ({})",
            people.len(),
            label.as_deref().unwrap_or_default(),
            summarize_names(people)
        )
    };
    consequence.cohorts.iter().map(count).collect::<Vec<_>>().join("; ")
}

fn with_ending_warning(ending: Consequence) -> Consequence {
    let warning = format!(
        "the restriction ends for {}, because none of their remaining groups is restricted: {}",
        plural(ending.people().count(), "account"),
        count_by_group(&ending)
    );
    Consequence { warning: Some(warning), ..ending }
}

fn with_beginning_warning(beginning: Consequence) -> Consequence {
    let warning = format!(
        "a restriction begins for {}, which then reach only their own groups: {}",
        plural(beginning.people().count(), "account"),
        count_by_group(&beginning)
    );
    Consequence { warning: Some(warning), ..beginning }
}

impl GroupMemberPlan {
    /// The restrictions that end, and those that begin.
    pub(in crate::operations) async fn restriction_changes(
        &self,
        context: &AdminContext,
    ) -> OperationResult<Vec<Consequence>> {
        let ending = Consequence::new(ConsequenceKind::RestrictionEnds, self.freed_people(context).await?);
        let beginning =
            Consequence::new(ConsequenceKind::RestrictionBegins, self.restricted_people(context).await?);
        Ok(ending.map(with_ending_warning).into_iter().chain(beginning.map(with_beginning_warning)).collect())
    }

    /// The people who leave their last restricted groups, each after the names of these.
    async fn freed_people(&self, context: &AdminContext) -> OperationResult<Vec<(Option<String>, String)>> {
        let leaving = self.changes_where(|change| {
            self.has_restricted(&change.before) && !self.has_restricted(&change.after)
        });
        let mut other_groups = BTreeMap::new();
        let mut freed = Vec::new();
        for (change, known) in leaving.iter().zip(self.known_groups(context, &leaving).await?) {
            let username = change.person.username();
            let mut stays_restricted = false;
            // The account may not know the latest changes yet, so each of its other groups is asked.
            for (id, _) in
                known.into_iter().filter(|(id, group)| group.is_restricted && !change.before.contains(id))
            {
                if !other_groups.contains_key(&id) {
                    let stored = existing_group(context, &group_address(&id, &self.domain)?).await?;
                    other_groups.insert(id.clone(), stored.unwrap_or_default());
                }
                stays_restricted |= other_groups
                    .get(&id)
                    .is_some_and(|group| group.head.is_restricted && group.member(username).is_some());
            }
            if !stays_restricted {
                freed.push(self.labelled(change, &change.before));
            }
        }
        Ok(freed)
    }

    /// The unrestricted people who join restricted groups, each after the names of these. A person's first group is the usual
    /// way to restrict a newcomer, and does not count.
    async fn restricted_people(
        &self,
        context: &AdminContext,
    ) -> OperationResult<Vec<(Option<String>, String)>> {
        let entering = self.changes_where(|change| {
            !self.has_restricted(&change.before) && self.has_restricted(&change.after)
        });
        let mut restricted = Vec::new();
        for (change, known) in entering.iter().zip(self.known_groups(context, &entering).await?) {
            let is_newcomer = change.before.is_empty() && known.is_empty();
            if !is_newcomer && !known.values().any(|group| group.is_restricted) {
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
        context: &AdminContext,
        changes: &[&PlannedGroupChange],
    ) -> OperationResult<Vec<KnownGroups>> {
        let mut all = Vec::new();
        for batch in changes.chunks(WALK_PAGE_SIZE) {
            let accounts: Vec<BareJid> = batch
                .iter()
                .map(|change| change.person.account(&self.domain))
                .collect::<OperationResult<_>>()?;
            let reads = accounts
                .into_iter()
                .map(|account| context.read(EntityKey::User(account), restriction_query()));
            all.extend(try_join_all(reads).await?.iter().map(|results| known_groups(results)));
        }
        Ok(all)
    }
}
