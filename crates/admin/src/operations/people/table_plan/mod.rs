//! The plan by which a table changes people, for `user bulk` and `sheet import`.
//!
//! `current.rs` reads the people that the server has, and `rows.rs` finds each row's person and groups. `checks.rs`,
//! `missing.rs` and `warnings.rs` complete the plan. Nothing changes until `apply.rs` takes its steps.

mod apply;
mod checks;
mod current;
mod missing;
mod rows;
mod warnings;

use std::collections::{BTreeMap, HashSet};

use stentor_config::RegistrationPolicy;
use stentor_entity_core::groups::GroupMemberState;

use super::account_rows::BadRow;
use crate::limits::WALK_PAGE_SIZE;
use crate::people_plan::{Consequence, ConsequenceKind, GroupMemberPlan, PlannedGroupChange, PlannedPerson};
use crate::{AdminContext, Caller, OperationResult};
use rows::RowReader;

pub(crate) use current::{CurrentPeople, CurrentPerson};
pub(crate) use rows::{AddressedRow, ListedPerson};

/// The changes that a table makes at one domain.
pub(crate) struct TablePlan<'a> {
    pub(crate) current: &'a CurrentPeople,
    mode: TableMode,
    rules: SignupRules,
    /// The people whom their rows change.
    pub(crate) changed: Vec<ListedPerson<'a>>,
    /// The people whom their rows leave as they are.
    pub(crate) unchanged: Vec<ListedPerson<'a>>,
    /// The people to disable or uninvite.
    pub(crate) missing: Vec<&'a CurrentPerson>,
    /// The disabled people to enable.
    pub(crate) returning: Vec<&'a CurrentPerson>,
    /// The changes of the groups' members.
    members: GroupMemberPlan,
    /// The names of the groups to create, by id.
    pub(crate) new_groups: BTreeMap<String, String>,
    /// The gravest come first.
    pub(crate) consequences: Vec<Consequence>,
    /// The warnings about single rows.
    pub(crate) row_warnings: Vec<String>,
    /// The other warnings that belong to no consequence.
    pub(crate) warnings: Vec<String>,
    pub(crate) bad: Vec<BadRow>,
}

/// The meaning of a table for the people who exist.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableMode {
    /// It only adds accounts, missing names and memberships. It invites nobody.
    Add,
    /// It is the list of the domain's people, who get the names and groups of their rows.
    List {
        /// False if it has no column for groups, so that everybody keeps theirs.
        has_groups: bool,
        disable_missing: bool,
        enable_listed: bool,
        /// The days for which new invitations are valid.
        days: u16,
    },
}

/// How people get an account at a domain.
#[derive(Clone, Copy)]
struct SignupRules {
    has_provider: bool,
    accepts_invitations: bool,
    refuses_lookalikes: bool,
}

impl SignupRules {
    fn of_domain(context: &AdminContext, domain: &str) -> Self {
        let host =
            context.hosts().domains.host(domain).and_then(|served| context.config().host_config(served.host));
        Self {
            has_provider: context.providers.for_domain(domain).is_some(),
            accepts_invitations: host
                .as_ref()
                .is_some_and(|host| host.registration != RegistrationPolicy::Off),
            refuses_lookalikes: host.is_some_and(|host| host.refuse_lookalikes),
        }
    }
}

impl<'a> TablePlan<'a> {
    /// Refused if a group would become too large.
    pub(crate) async fn new(
        context: &AdminContext,
        caller: &Caller,
        current: &'a CurrentPeople,
        rows: &[AddressedRow<'a>],
        mode: TableMode,
    ) -> OperationResult<Self> {
        let mut plan = Self {
            current,
            mode,
            rules: SignupRules::of_domain(context, current.host.as_str()),
            changed: Vec::new(),
            unchanged: Vec::new(),
            missing: Vec::new(),
            returning: Vec::new(),
            members: GroupMemberPlan::default(),
            new_groups: BTreeMap::new(),
            consequences: Vec::new(),
            row_warnings: Vec::new(),
            warnings: Vec::new(),
            bad: Vec::new(),
        };
        plan.read_rows(context, rows).await?;
        plan.check_changes(context, caller).await?;
        // A bad row creates no group.
        let joined: HashSet<&String> = plan.changed.iter().flat_map(|person| &person.groups).collect();
        plan.new_groups.retain(|id, _| joined.contains(id));
        plan.warn_about_rows(context);
        let returning = plan.returning.iter().map(|person| (None, person.jid.to_string()));
        plan.consequences.extend(Consequence::new(ConsequenceKind::LeaverReturns, returning));
        plan.consequences.extend(plan.matches_by_name());
        plan.choose_missing(context, rows).await?;
        plan.members = GroupMemberPlan::new(context, current.host.as_str(), plan.member_changes()).await?;
        plan.members.name_new_groups(&plan.new_groups);
        plan.members.check_sizes()?;
        plan.consequences.extend(plan.members.restriction_changes(context).await?);
        plan.consequences.sort_by_key(|consequence| consequence.kind);
        plan.warnings.extend(plan.members.group_warnings(context).await?);
        plan.warn_about_new_groups();
        plan.bad.sort_by_key(|row| row.line);
        Ok(plan)
    }

    /// Sorts the rows into changed people, unchanged people and bad rows.
    async fn read_rows(&mut self, context: &AdminContext, rows: &[AddressedRow<'a>]) -> OperationResult<()> {
        let mut reader = RowReader::new(self.current, self.mode);
        for batch in rows.chunks(WALK_PAGE_SIZE) {
            for addressed in batch {
                match reader.read(context, addressed).await? {
                    Ok(person) => self.add_person(person),
                    Err(problem) => self.bad.push(addressed.to_bad(problem)),
                }
            }
            tokio::task::yield_now().await;
        }
        self.new_groups = reader.lookup.new_groups;
        self.warnings.extend(reader.lookup.warnings);
        Ok(())
    }

    fn add_person(&mut self, person: ListedPerson<'a>) {
        let returning = person.current.filter(|known| self.enables(known));
        self.returning.extend(returning);
        if person.is_changed() || self.gets_account(&person) || returning.is_some() {
            self.changed.push(person);
        } else {
            self.unchanged.push(person);
        }
    }

    /// True if a person has no account after the import, and so gets or keeps an invitation.
    pub(crate) fn is_invited(&self, person: &ListedPerson<'_>) -> bool {
        let can_invite = self.mode != TableMode::Add && !self.rules.has_provider;
        can_invite && !person.has_account() && person.row.password.is_empty()
    }

    fn gets_account(&self, person: &ListedPerson<'_>) -> bool {
        !person.has_account() && !self.is_invited(person)
    }

    /// True if a row for this person enables their account, which is disabled only because they have left.
    fn enables(&self, person: &CurrentPerson) -> bool {
        let has_one_cause = person.disabled().is_some_and(|disabled| disabled.disablings().len() == 1);
        matches!(self.mode, TableMode::List { enable_listed: true, .. }) && person.has_left() && has_one_cause
    }

    /// The people whose groups or states the file changes, and the other invited ones, who count for a group's size.
    fn member_changes(&self) -> Vec<PlannedGroupChange> {
        let keeping = |known: &CurrentPerson, person| PlannedGroupChange {
            person,
            before: known.groups.clone(),
            after: known.groups.clone(),
        };
        let username = |known: &CurrentPerson| known.jid.local().unwrap_or_default().to_owned();
        let mut changes = BTreeMap::new();
        for known in self.current.people.values().filter(|known| known.is_invited()) {
            changes.insert(username(known), keeping(known, PlannedPerson::Invited(username(known))));
        }
        for known in &self.missing {
            if known.is_invited() {
                changes.remove(&username(known));
            } else {
                changes.insert(
                    username(known),
                    keeping(known, PlannedPerson::Listed(username(known), GroupMemberState::Disabled)),
                );
            }
        }
        for listed in &self.changed {
            let name = listed.username().to_owned();
            let stays_disabled =
                listed.current.is_some_and(|known| known.is_disabled() && !self.enables(known));
            let person = if self.is_invited(listed) {
                PlannedPerson::Invited(name.clone())
            } else if stays_disabled {
                PlannedPerson::Listed(name.clone(), GroupMemberState::Disabled)
            } else {
                PlannedPerson::Listed(name.clone(), GroupMemberState::Active)
            };
            let before = listed.current.map(|known| known.groups.clone()).unwrap_or_default();
            changes.insert(
                name,
                PlannedGroupChange { person, before, after: listed.groups.iter().cloned().collect() },
            );
        }
        changes.into_values().collect()
    }
}
