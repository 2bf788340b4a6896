//! Compares a file with the list of people, and decides the changes. It changes nothing.

use std::collections::{BTreeMap, HashMap};

use futures_util::future::try_join_all;
use stentor_config::RegistrationPolicy;
use stentor_entity_core::groups::MEMBERS_MAX;
use stentor_jobs::health::summarize_names;

use super::current::{CurrentPeople, CurrentPerson};
use super::report::{SheetMove, SheetNewcomer, SheetPerson, SheetRename, SheetReport};
use super::rows::{ListedPerson, RowReader};
use crate::cli::plural;
use crate::limits::{BAD_ROWS_MAX, INVITATION_GROUPS_MAX, WALK_PAGE_SIZE};
use crate::operations::account_sheet::AccountSheet;
use crate::operations::bulk::{BadRow, check_password};
use crate::operations::groups::size_warning;
use crate::operations::invitations::check_name_registrable;
use crate::operations::restrictions::lifted_warning;
use crate::operations::users::spelling_warning;
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, OperationResult};

/// The changes that a file makes.
pub(super) struct SheetPlan<'a> {
    /// The people whom their rows change.
    pub(super) changed: Vec<ListedPerson<'a>>,
    /// The people to disable or uninvite.
    pub(super) missing: Vec<&'a CurrentPerson>,
    /// The names of the groups to create, by id.
    pub(super) new_groups: BTreeMap<String, String>,
    rules: SignupRules,
    unchanged: u64,
    warnings: Vec<String>,
    bad: Vec<BadRow>,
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
        disables_missing: bool,
    ) -> OperationResult<Self> {
        let mut plan = Self {
            changed: Vec::new(),
            missing: Vec::new(),
            new_groups: BTreeMap::new(),
            rules: SignupRules::of_domain(context, current.host.as_str()),
            unchanged: 0,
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
                match reader.read(row) {
                    Ok(person) => listed.push(person),
                    Err(problem) => {
                        let jid = reader.address(row).ok().map(|jid| jid.to_string());
                        plan.bad.push(BadRow { line: row.line, jid, problem });
                    }
                }
            }
            tokio::task::yield_now().await;
        }
        plan.new_groups = reader.new_groups;
        plan.warn_about_rows(current, &listed);
        for person in listed {
            if person.is_changed() {
                plan.changed.push(person);
            } else {
                plan.unchanged += 1;
            }
        }
        plan.check_changes(context, caller).await?;
        let absent = current.people.iter().filter(|(username, _)| !reader.lines.contains_key(*username));
        let absent = absent.map(|(_, person)| person).filter(|person| !person.is_disabled()).collect();
        plan.choose_missing(context, absent, disables_missing).await?;
        plan.check_group_sizes(current)?;
        plan.warn_about_restrictions(current);
        plan.bad.sort_by_key(|row| row.line);
        Ok(plan)
    }

    /// True if a person has no account after the import, and so gets or keeps an invitation.
    pub(super) fn is_invited(&self, person: &ListedPerson<'_>) -> bool {
        !person.has_account() && person.row.password.is_empty() && !self.rules.has_provider
    }

    fn warn_about_rows(&mut self, current: &CurrentPeople, listed: &[ListedPerson<'_>]) {
        let mut unused_passwords = 0;
        let mut matched_by_name = 0;
        for person in listed {
            let line = person.row.line;
            let jid = &person.jid;
            let Some(known) = person.current else {
                if !self.is_invited(person) {
                    self.warnings
                        .extend(spelling_warning(jid).map(|warning| format!("line {line}: {warning}")));
                }
                if current.single_invitations.contains_key(person.username()) {
                    self.warnings
                        .push(format!("line {line}: the earlier invitation for {jid} stops working"));
                }
                continue;
            };
            if known.is_disabled() {
                self.warnings.push(format!(
                    "line {line}: {jid} is disabled, and stays so until you enable the account"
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
            if person.row.name.is_empty() && person.is_changed() {
                matched_by_name += 1;
            }
        }
        if unused_passwords > 0 {
            let rows = plural(unused_passwords, "row");
            self.warnings.push(format!(
                "accounts that exist keep their passwords, so the password is not used in {rows}"
            ));
        }
        if matched_by_name > 0 {
            self.warnings.push(format!(
                "the file changes existing people by their names alone, in {}. If a row is for a new person with the \
                 same name, give it a username of its own",
                plural(matched_by_name, "row")
            ));
        }
    }

    /// Turns the changes that the server would refuse into bad rows.
    async fn check_changes(&mut self, context: &AdminContext, caller: &Caller) -> OperationResult<()> {
        let mut problems = Vec::new();
        for batch in self.changed.chunks(WALK_PAGE_SIZE) {
            let checks = batch.iter().map(|person| self.find_problem(context, caller, person));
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
        person: &ListedPerson<'_>,
    ) -> OperationResult<Option<String>> {
        let jid = &person.jid;
        if person.has_account() {
            return refusal(context.require_rights_over(caller, jid).await);
        }
        if context.providers.is_reserved(jid).await? {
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
        disables_missing: bool,
    ) -> OperationResult<()> {
        if !disables_missing {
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

    /// Warns of each group that the file fills beyond shared contacts, and refuses one beyond the limit of members.
    /// Invited people count, because they are going to join.
    fn check_group_sizes(&mut self, current: &CurrentPeople) -> OperationResult<()> {
        let mut sizes: HashMap<&String, usize> = HashMap::new();
        for id in current.people.values().flat_map(|person| &person.groups) {
            *sizes.entry(id).or_default() += 1;
        }
        let uninvited = self.missing.iter().filter(|person| person.is_invited());
        let left = self.changed.iter().flat_map(ListedPerson::left_groups);
        for id in left.chain(uninvited.flat_map(|person| &person.groups)) {
            sizes.entry(id).and_modify(|size| *size -= 1);
        }
        let mut joined: BTreeMap<&String, usize> = BTreeMap::new();
        for id in self.changed.iter().flat_map(ListedPerson::joined_groups) {
            *joined.entry(id).or_default() += 1;
        }
        let mut warnings = Vec::new();
        for (id, count) in joined {
            let size = count + sizes.get(id).copied().unwrap_or_default();
            let name = self.group_name(current, id);
            if size > MEMBERS_MAX {
                return Err(ControlError::refused(format!(
                    "the group \"{name}\" would have {size} members, and the limit is {MEMBERS_MAX}; split the group"
                )));
            }
            warnings.extend(size_warning(&name, size));
        }
        self.warnings.extend(warnings);
        Ok(())
    }

    /// Warns of the people who lose their restriction, and of new groups in a domain that restricts others.
    fn warn_about_restrictions(&mut self, current: &CurrentPeople) {
        let mut lifted = Vec::new();
        for person in &self.changed {
            let stays_restricted = current.always_restricted.contains(person.username())
                || person.groups.iter().any(|id| current.is_restricted(id));
            if !stays_restricted && person.left_groups().any(|id| current.is_restricted(id)) {
                lifted.push(person.jid.to_string());
            }
        }
        self.warnings.extend(lifted_warning(&lifted));
        if !self.new_groups.is_empty() && current.groups.values().any(|head| head.is_restricted) {
            let names: Vec<String> = self.new_groups.values().map(|name| format!("“{name}”")).collect();
            self.warnings.push(format!(
                "new groups are not restricted: {}. If their members are to be restricted, create them as restricted \
                 groups before the import",
                summarize_names(&names)
            ));
        }
    }

    fn group_name(&self, current: &CurrentPeople, id: &str) -> String {
        let stored = current.groups.get(id).map(|head| &head.name);
        stored.or(self.new_groups.get(id)).cloned().unwrap_or_default()
    }

    /// The plan as its preview.
    pub(super) fn report(&self, current: &CurrentPeople) -> OperationResult<SheetReport> {
        let mut report = SheetReport {
            host: current.host.to_string(),
            new_groups: self.new_groups.values().cloned().collect(),
            unchanged: self.unchanged,
            warnings: self.warnings.clone(),
            bad_rows: self.bad.len() as u64,
            bad: self.bad.iter().take(BAD_ROWS_MAX).cloned().collect(),
            ..SheetReport::default()
        };
        let name_of = |id: &String| self.group_name(current, id);
        for listed in &self.changed {
            let person = SheetPerson { jid: listed.jid.to_string(), name: listed.name() };
            let is_invited = self.is_invited(listed);
            let known = match listed.current {
                Some(known) if listed.has_account() || is_invited => known,
                _ => {
                    let groups = listed.groups.iter().map(name_of).collect();
                    report.added.push(SheetNewcomer { person, groups, is_invited });
                    continue;
                }
            };
            if listed.new_name.is_some() {
                report.renamed.push(SheetRename { person: person.clone(), old_name: known.name.clone() });
            }
            if listed.is_moved() {
                let leaves = listed.left_groups().map(name_of).collect();
                let joins = listed.joined_groups().map(name_of).collect();
                report.moved.push(SheetMove { person, leaves, joins });
            }
        }
        for missing in &self.missing {
            let list = if missing.is_invited() { &mut report.uninvited } else { &mut report.disabled };
            list.push(SheetPerson { jid: missing.jid.to_string(), name: missing.name.clone() });
        }
        if self.bad.is_empty() {
            report.code = Some(report.digest()?);
        }
        Ok(report)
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
