//! Finds the rows whose changes the server would refuse.

use std::collections::HashMap;

use futures_util::future::try_join_all;

use super::{ListedPerson, TablePlan};
use crate::limits::{INVITATION_GROUPS_MAX, WALK_PAGE_SIZE};
use crate::operations::people::account_rows::{BadRow, check_password};
use crate::operations::people::invitations::check_name_registrable;
use crate::{AdminContext, Caller, ControlErrorKind, OperationResult};

impl TablePlan<'_> {
    /// Turns the changes that the server would refuse into bad rows.
    pub(super) async fn check_changes(
        &mut self,
        context: &AdminContext,
        caller: &Caller,
    ) -> OperationResult<()> {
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
        // An administrator can give out a reserved name with an invitation.
        let has_invitation =
            person.current.is_some() || self.current.single_invitations.contains_key(person.username());
        if !has_invitation && context.providers.is_reserved(jid).await? {
            return Ok(Some(
                "the username is reserved, usually because its account was deleted; choose another one, or create the \
                 account separately"
                    .to_owned(),
            ));
        }
        if self.rules.has_provider && person.row.password.is_empty() {
            return Ok(None);
        }
        if !self.is_invited(person) {
            return Ok(check_password(context, jid, &person.row.password).err());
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
}

/// The message of a refusal. Other errors end the import.
fn refusal(result: OperationResult<()>) -> OperationResult<Option<String>> {
    use ControlErrorKind::{Conflict, Forbidden, Refused};
    match result {
        Err(error) if matches!(error.kind, Conflict | Forbidden | Refused) => Ok(Some(error.to_string())),
        result => result.map(|()| None),
    }
}
