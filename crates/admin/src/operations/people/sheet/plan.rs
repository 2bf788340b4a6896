//! Compares a file with the list of people, and decides the changes. It changes nothing.

use std::collections::{BTreeMap, HashMap};

use futures_util::future::try_join_all;
use stentor_config::RegistrationPolicy;
use stentor_entity_core::groups::GroupMemberState;
use stentor_jobs::health::summarize_names;

use super::current::{CurrentPeople, CurrentPerson};
use super::rows::{ListedPerson, RowReader};
use crate::cli::plural;
use crate::limits::{
    INVITATION_GROUPS_MAX, SHEET_MISSING_QUIET_MAX, SHEET_MISSING_QUIET_PERCENT_MAX, WALK_PAGE_SIZE,
};
use crate::operations::people::account_rows::{BadRow, check_password, password_warning};
use crate::operations::people::invitations::check_name_registrable;
use crate::operations::people::users::spelling_warning;
use crate::operations::shared::account_sheet::AccountSheet;
use crate::operations::shared::consequences::{Consequence, ConsequenceKind};
use crate::operations::shared::member_plan::{GroupMemberPlan, PlannedGroupChange, PlannedPerson};
use crate::{AdminContext, Caller, ControlErrorKind, OperationResult};

/// The changes that a file makes.
pub(super) struct SheetPlan<'a> {
    /// The people whom their rows change.
    pub(super) changed: Vec<ListedPerson<'a>>,
    /// The people to disable or uninvite.
    pub(super) missing: Vec<&'a CurrentPerson>,
    /// The disabled people to enable.
    pub(super) returning: Vec<&'a CurrentPerson>,
    /// The changes of the groups' members.
    pub(super) members: GroupMemberPlan,
    /// The names of the groups to create, by id.
    pub(super) new_groups: BTreeMap<String, String>,
    rules: SignupRules,
    pub(super) options: SheetOptions,
    pub(super) unchanged: u64,
    /// The gravest come first.
    pub(super) consequences: Vec<Consequence>,
    /// The warnings that belong to no consequence.
    pub(super) warnings: Vec<String>,
    pub(super) bad: Vec<BadRow>,
}

/// The options by which an import disables and enables accounts.
#[derive(Clone, Copy)]
pub(super) struct SheetOptions {
    pub(super) disable_missing: bool,
    pub(super) enable_listed: bool,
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

impl<'a> SheetPlan<'a> {
    pub(super) async fn new(
        context: &AdminContext,
        caller: &Caller,
        current: &'a CurrentPeople,
        sheet: &'a AccountSheet,
        options: SheetOptions,
    ) -> OperationResult<Self> {
        let mut plan = Self {
            changed: Vec::new(),
            missing: Vec::new(),
            returning: Vec::new(),
            members: GroupMemberPlan::default(),
            options,
            new_groups: BTreeMap::new(),
            rules: SignupRules::of_domain(context, current.host.as_str()),
            unchanged: 0,
            consequences: Vec::new(),
            warnings: Vec::new(),
            bad: Vec::new(),
        };
        if !sheet.ignored.is_empty() {
            plan.warnings.push(format!(
                "these columns are not used: {}. The known ones are Username, Name, First name, Last name, Groups and \
                 Password",
                sheet.ignored.join(", ")
            ));
        }
        let mut reader = RowReader::new(current, sheet.has_groups);
        let mut listed = Vec::new();
        for batch in sheet.rows.chunks(WALK_PAGE_SIZE) {
            for row in batch {
                match reader.read(context, row).await? {
                    Ok(person) => listed.push(person),
                    Err(problem) => {
                        let jid = reader.address(row).ok().map(|jid| jid.to_string());
                        plan.bad.push(BadRow { line: row.line, jid, problem });
                    }
                }
            }
            tokio::task::yield_now().await;
        }
        plan.new_groups = reader.lookup.new_groups;
        plan.warnings.extend(reader.lookup.warnings);
        plan.warn_about_rows(context, current, &listed);
        for person in listed {
            let returning = person.current.filter(|known| plan.enables(known));
            plan.returning.extend(returning);
            if person.is_changed() || returning.is_some() {
                plan.changed.push(person);
            } else {
                plan.unchanged += 1;
            }
        }
        let returning = plan.returning.iter().map(|person| (None, person.jid.to_string()));
        plan.consequences.extend(Consequence::new(ConsequenceKind::LeaverReturns, returning));
        plan.consequences.extend(plan.matches_by_name());
        plan.check_changes(context, caller, current).await?;
        let absent = current.people.iter().filter(|(username, _)| !reader.lines.contains_key(*username));
        let absent = absent.map(|(_, person)| person).filter(|person| !person.is_disabled()).collect();
        plan.choose_missing(context, absent).await?;
        plan.warn_about_missing(current);
        plan.members =
            GroupMemberPlan::new(context, current.host.as_str(), plan.member_changes(current)).await?;
        plan.members.name_new_groups(&plan.new_groups);
        plan.members.check_sizes()?;
        plan.consequences.extend(plan.members.restriction_changes(context).await?);
        plan.consequences.sort_by_key(|consequence| consequence.kind);
        plan.warnings.extend(plan.members.group_warnings(context).await?);
        plan.warn_about_new_groups(current);
        plan.bad.sort_by_key(|row| row.line);
        Ok(plan)
    }

    /// True if a person has no account after the import, and so gets or keeps an invitation.
    pub(super) fn is_invited(&self, person: &ListedPerson<'_>) -> bool {
        !person.has_account() && person.row.password.is_empty() && !self.rules.has_provider
    }

    /// True if a row for this person enables their account, which is disabled only because they have left.
    fn enables(&self, person: &CurrentPerson) -> bool {
        let has_one_cause = person.disabled().is_some_and(|disabled| disabled.disablings().len() == 1);
        self.options.enable_listed && person.has_left() && has_one_cause
    }

    /// The existing people whom rows without a username change.
    fn matches_by_name(&self) -> Option<Consequence> {
        let matched: Vec<&ListedPerson<'_>> = self
            .changed
            .iter()
            .filter(|person| person.current.is_some() && person.row.name.is_empty())
            .collect();
        let rows: Vec<String> =
            matched.iter().map(|person| format!("line {} ({})", person.row.line, person.jid)).collect();
        let warning = format!(
            "the file changes existing people by their names alone, in {}: {}. If a row is for a new person with the \
             same name, give it a username of its own",
            plural(rows.len(), "row"),
            summarize_names(&rows)
        );
        let people = matched.iter().map(|person| (None, person.jid.to_string()));
        Some(Consequence {
            warning: Some(warning),
            ..Consequence::new(ConsequenceKind::MatchedByName, people)?
        })
    }

    fn warn_about_rows(
        &mut self,
        context: &AdminContext,
        current: &CurrentPeople,
        listed: &[ListedPerson<'_>],
    ) {
        let mut unused_passwords = 0;
        for person in listed {
            let line = person.row.line;
            let jid = &person.jid;
            if !person.has_account() {
                let warning = password_warning(context, &person.row.password);
                self.warnings.extend(warning.map(|warning| format!("line {line}: {warning}")));
                if current.single_invitations.contains_key(person.username()) {
                    self.warnings
                        .push(format!("line {line}: the earlier invitation for {jid} stops working"));
                }
            }
            let Some(known) = person.current else {
                if !self.is_invited(person) {
                    self.warnings
                        .extend(spelling_warning(jid).map(|warning| format!("line {line}: {warning}")));
                }
                continue;
            };
            if let Some(disabled) = known.disabled()
                && !self.enables(known)
            {
                let gravest = disabled.gravest();
                let why = gravest.cause.describe(gravest.reason.as_deref());
                self.warnings.push(format!(
                    "line {line}: {jid} is disabled, and stays so until you enable the account ({why})"
                ));
            }
            if !person.row.password.is_empty() {
                if known.is_invited() {
                    self.warnings.push(format!(
                        "line {line}: {jid} gets the row's password in place of the invitation"
                    ));
                } else {
                    unused_passwords += 1;
                }
            }
        }
        if unused_passwords > 0 {
            let rows = plural(unused_passwords, "row");
            self.warnings.push(format!(
                "accounts that exist keep their passwords, so the password is not used in {rows}"
            ));
        }
    }

    /// Turns the changes that the server would refuse into bad rows.
    async fn check_changes(
        &mut self,
        context: &AdminContext,
        caller: &Caller,
        current: &CurrentPeople,
    ) -> OperationResult<()> {
        let mut problems = Vec::new();
        for batch in self.changed.chunks(WALK_PAGE_SIZE) {
            let checks = batch.iter().map(|person| self.find_problem(context, caller, current, person));
            problems.extend(try_join_all(checks).await?);
        }
        let mut lines_by_skeleton = HashMap::new();
        for (person, mut problem) in std::mem::take(&mut self.changed).into_iter().zip(problems) {
            if self.rules.refuses_lookalikes && person.current.is_none() {
                let own = (person.row.line, self.is_invited(&person));
                let skeleton = context.administration.invitation_skeleton(&person.jid);
                let (line, is_invited) = *lines_by_skeleton.entry(skeleton).or_insert(own);
                if line != own.0 && (is_invited || own.1) {
                    problem =
                        Some(format!("the username looks like that in line {line}; choose another one"));
                }
            }
            match problem {
                Some(problem) => {
                    self.bad.push(BadRow {
                        line: person.row.line,
                        jid: Some(person.jid.to_string()),
                        problem,
                    });
                }
                None => self.changed.push(person),
            }
        }
        Ok(())
    }

    /// The reason for which a row's change would be refused. `None` if there is none.
    async fn find_problem(
        &self,
        context: &AdminContext,
        caller: &Caller,
        current: &CurrentPeople,
        person: &ListedPerson<'_>,
    ) -> OperationResult<Option<String>> {
        let jid = &person.jid;
        if person.has_account() {
            return refusal(context.require_rights_over(caller, jid).await);
        }
        // An administrator can give out a reserved name with an invitation.
        let has_invitation =
            person.current.is_some() || current.single_invitations.contains_key(person.username());
        if !has_invitation && context.providers.is_reserved(jid).await? {
            return Ok(Some(
                "the username is reserved, usually because its account was deleted; choose another one, or create the \
                 account separately"
                    .to_owned(),
            ));
        }
        if !person.row.password.is_empty() {
            return Ok(check_password(context, jid, &person.row.password).err());
        }
        if !self.is_invited(person) {
            return Ok(None);
        }
        if !self.rules.accepts_invitations {
            return Ok(Some(format!(
                "the row needs a password, because invitations are turned off for {}",
                jid.domain()
            )));
        }
        if person.groups.len() > INVITATION_GROUPS_MAX {
            return Ok(Some(format!("an invited person can have at most {INVITATION_GROUPS_MAX} groups")));
        }
        let host = jid.to_domain();
        refusal(
            check_name_registrable(context, &host, person.username(), self.rules.refuses_lookalikes)
                .await
                .map(drop),
        )
    }

    /// Decides about the people who are not in the file. An account with a role is never disabled. That protects the
    /// caller, and also the account of a caller who uses a token or the command line.
    async fn choose_missing(
        &mut self,
        context: &AdminContext,
        absent: Vec<&'a CurrentPerson>,
    ) -> OperationResult<()> {
        if !self.options.disable_missing {
            if !absent.is_empty() {
                self.warnings
                    .push(format!("people who are not in the file stay as they are ({})", absent.len()));
            }
            return Ok(());
        }
        for batch in absent.chunks(WALK_PAGE_SIZE) {
            let grants = try_join_all(batch.iter().map(|person| context.role_grant(&person.jid))).await?;
            for (person, grant) in batch.iter().zip(grants) {
                if grant.is_some() {
                    self.warnings.push(format!(
                        "{} is not in the file, but has a role, so it stays enabled",
                        person.jid
                    ));
                } else {
                    self.missing.push(person);
                }
            }
        }
        Ok(())
    }

    /// Warns if the file disables a large share of the people, as the list of only one site or class would.
    fn warn_about_missing(&mut self, current: &CurrentPeople) {
        let count = self.missing.len();
        let enabled = current.people.values().filter(|person| !person.is_disabled()).count();
        if count > SHEET_MISSING_QUIET_MAX && count * 100 > enabled * SHEET_MISSING_QUIET_PERCENT_MAX {
            self.warnings.push(format!(
                "the file lacks {count} of {enabled} people, who lose their access. Check that it is the whole list"
            ));
        }
    }

    /// The people whose groups or states the file changes, and the other invited ones, who count for a group's size.
    fn member_changes(&self, current: &CurrentPeople) -> Vec<PlannedGroupChange> {
        let keeping = |known: &CurrentPerson, person| PlannedGroupChange {
            person,
            before: known.groups.clone(),
            after: known.groups.clone(),
        };
        let username = |known: &CurrentPerson| known.jid.local().unwrap_or_default().to_owned();
        let mut changes = BTreeMap::new();
        for known in current.people.values().filter(|known| known.is_invited()) {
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

    /// Warns of new groups in a domain that restricts others.
    fn warn_about_new_groups(&mut self, current: &CurrentPeople) {
        if !self.new_groups.is_empty() && current.groups.values().any(|head| head.is_restricted) {
            let names: Vec<String> = self.new_groups.values().map(|name| format!("“{name}”")).collect();
            self.warnings.push(format!(
                "new groups are not restricted: {}. If their members are to be restricted, create them as restricted \
                 groups before the import",
                summarize_names(&names)
            ));
        }
    }
}

/// The message of a refusal. Other errors end the import.
fn refusal(result: OperationResult<()>) -> OperationResult<Option<String>> {
    use ControlErrorKind::{Conflict, Forbidden, Refused};
    match result {
        Err(error) if matches!(error.kind, Conflict | Forbidden | Refused) => Ok(Some(error.message)),
        result => result.map(|()| None),
    }
}
