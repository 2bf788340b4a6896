//! The effects of a table that its author may not expect.

use stentor_jobs::health::summarize_names;

use super::{ListedPerson, TableMode, TablePlan};
use crate::AdminContext;
use crate::cli::plural;
use crate::operations::people::account_rows::password_warning;
use crate::operations::people::users::spelling_warning;
use crate::people_plan::{Consequence, ConsequenceKind};

impl TablePlan<'_> {
    /// The existing people whom rows without a username change.
    pub(super) fn matches_by_name(&self) -> Option<Consequence> {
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

    /// Warns of single rows. A table that only adds is expected to have rows without an effect, but a list is not.
    pub(super) fn warn_about_rows(&mut self, context: &AdminContext) {
        let is_list = self.mode != TableMode::Add;
        let mut people: Vec<&ListedPerson<'_>> = self.changed.iter().collect();
        if is_list {
            people.extend(&self.unchanged);
            people.sort_by_key(|person| person.row.line);
        }
        for person in &people {
            let warnings = self.warnings_of_row(context, person);
            self.row_warnings
                .extend(warnings.iter().map(|warning| format!("line {}: {warning}", person.row.line)));
        }
        let unused_passwords =
            people.iter().filter(|person| person.has_account() && !person.row.password.is_empty()).count();
        if is_list && unused_passwords > 0 {
            let rows = plural(unused_passwords, "row");
            self.warnings.push(format!(
                "accounts that exist keep their passwords, so the password is not used in {rows}"
            ));
        }
    }

    fn warnings_of_row(&self, context: &AdminContext, person: &ListedPerson<'_>) -> Vec<String> {
        let jid = &person.jid;
        let mut warnings = Vec::new();
        if !person.has_account() {
            warnings.extend(password_warning(context, &person.row.password));
            if self.current.single_invitations.contains_key(person.username()) {
                warnings.push(format!("the earlier invitation for {jid} stops working"));
            }
        }
        let Some(known) = person.current else {
            if !self.is_invited(person) {
                warnings.extend(spelling_warning(jid));
            }
            return warnings;
        };
        if let Some(disabled) = known.disabled()
            && !self.enables(known)
        {
            let gravest = disabled.gravest();
            let why = gravest.cause.describe(gravest.reason.as_deref());
            warnings.push(format!("{jid} is disabled, and stays so until you enable the account ({why})"));
        }
        if known.is_invited() && !person.row.password.is_empty() {
            warnings.push(format!("{jid} gets the row's password in place of the invitation"));
        }
        warnings
    }

    /// Warns of new groups in a domain that restricts others.
    pub(super) fn warn_about_new_groups(&mut self) {
        if !self.new_groups.is_empty() && self.current.groups.values().any(|head| head.is_restricted) {
            let names: Vec<String> = self.new_groups.values().map(|name| format!("“{name}”")).collect();
            self.warnings.push(format!(
                "new groups are not restricted: {}. If their members are to be restricted, create them as restricted \
                 groups before the import",
                summarize_names(&names)
            ));
        }
    }
}
