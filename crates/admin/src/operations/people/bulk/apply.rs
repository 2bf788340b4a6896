//! Creates the accounts of the good rows, gives them their names and groups, and counts that in the report.

use futures_util::future::try_join_all;
use stentor_xmpp::BareJid;

use super::BulkReport;
use crate::inputs::AccountJid;
use crate::limits::{BAD_ROWS_MAX, CONCURRENT_CREATIONS_MAX, CONCURRENT_NAME_CHANGES_MAX};
use crate::operations::people::account_rows::{BadRow, DELETED_ACCOUNT, add, password_warning};
use crate::operations::people::sheet_groups::SheetGroups;
use crate::operations::people::{profiles, users};
use crate::operations::shared::account_lookup::exists;
use crate::operations::shared::account_sheet::SheetRow;
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, Operation, OperationResult};

impl BulkReport {
    /// Gives the accounts that have no name the one in their row, and notes their groups.
    pub(super) async fn add_details(
        &mut self,
        context: &AdminContext,
        caller: &Caller,
        accounts: &[(&SheetRow, BareJid)],
        groups: &mut SheetGroups,
    ) -> OperationResult<()> {
        let mut named = Vec::new();
        for (row, jid) in accounts {
            if row.full_name.is_empty() && row.groups.is_empty() {
                continue;
            }
            match context.require_rights_over(caller, jid).await {
                Err(error) if error.kind == ControlErrorKind::Forbidden => {
                    self.add_bad(BadRow {
                        line: row.line,
                        jid: Some(jid.to_string()),
                        problem: error.message,
                    });
                    continue;
                }
                result => result?,
            }
            groups.add_row(context, row, jid).await?;
            if !row.groups.is_empty() {
                self.changed.grouped.push(jid.clone());
            }
            if !row.full_name.is_empty() && !self.is_dry_run {
                named.push((jid, &row.full_name));
            }
        }
        for batch in named.chunks(CONCURRENT_NAME_CHANGES_MAX) {
            let changes =
                try_join_all(batch.iter().map(|(jid, name)| set_missing_name(context, caller, jid, name)))
                    .await?;
            for ((jid, _), is_set) in batch.iter().zip(changes) {
                if is_set {
                    self.names_set += 1;
                    self.changed.named.push(BareJid::clone(jid));
                }
            }
        }
        Ok(())
    }

    /// Returns the rows that do not name a deleted account, and counts the others as existing or as bad.
    pub(super) async fn skip_deleted<'a>(
        &mut self,
        context: &AdminContext,
        rows: Vec<(&'a SheetRow, BareJid)>,
        count_as_existing: bool,
    ) -> OperationResult<Vec<(&'a SheetRow, BareJid)>> {
        let deletions = try_join_all(rows.iter().map(|(_, jid)| context.pending_deletion(jid))).await?;
        let mut others = Vec::new();
        for ((row, jid), deletion) in rows.into_iter().zip(deletions) {
            if deletion.is_some() && count_as_existing {
                self.existing += 1;
            } else if deletion.is_some() {
                self.add_bad(BadRow {
                    line: row.line,
                    jid: Some(jid.to_string()),
                    problem: DELETED_ACCOUNT.to_owned(),
                });
            } else {
                others.push((row, jid));
            }
        }
        Ok(others)
    }

    /// Creates the accounts that do not exist, and returns the rows that are not bad. Accounts that exist cost no
    /// hashing, so a retry is quick.
    pub(super) async fn create<'a>(
        &mut self,
        context: &AdminContext,
        caller: &Caller,
        rows: Vec<(&'a SheetRow, BareJid)>,
    ) -> OperationResult<Vec<(&'a SheetRow, BareJid)>> {
        let found = try_join_all(rows.iter().map(|(_, jid)| exists(context, jid))).await?;
        let new: Vec<_> =
            rows.iter().zip(&found).filter(|(_, exists)| !**exists).map(|(row, _)| row).collect();
        self.existing += (rows.len() - new.len()) as u64;
        let reserved = try_join_all(new.iter().map(|(_, jid)| context.providers.is_reserved(jid))).await?;
        let mut free = Vec::new();
        let mut accepted = rows.clone();
        for (candidate @ (row, jid), is_reserved) in new.into_iter().zip(reserved) {
            if is_reserved {
                let problem = "this account was removed, so its name is reserved; to reuse the name, create \
                         the account separately"
                    .to_owned();
                self.add_bad(BadRow { line: row.line, jid: Some(jid.to_string()), problem });
                accepted.retain(|(_, other)| other != jid);
            } else {
                free.push(candidate);
            }
        }
        let warnings =
            try_join_all(free.iter().map(|(row, jid)| account_warnings(context, row, jid))).await?;
        for ((row, _), warnings) in free.iter().zip(warnings) {
            self.warnings.extend(warnings.iter().map(|warning| format!("line {}: {warning}", row.line)));
        }
        self.warnings.truncate(BAD_ROWS_MAX);
        if self.is_dry_run {
            self.created += free.len() as u64;
            return Ok(accepted);
        }
        for batch in free.chunks(CONCURRENT_CREATIONS_MAX) {
            let results = try_join_all(batch.iter().map(|(row, jid)| add(context, caller, row, jid))).await?;
            for ((_, jid), is_created) in batch.iter().zip(results) {
                if is_created {
                    self.created += 1;
                    self.changed.created.push(BareJid::clone(jid));
                } else {
                    self.existing += 1;
                }
            }
        }
        Ok(accepted)
    }
}

/// Sets the name of an account, unless it has one already. Returns true if it was set.
async fn set_missing_name(
    context: &AdminContext,
    caller: &Caller,
    jid: &BareJid,
    name: &str,
) -> OperationResult<bool> {
    let profile = context.profile_summary(jid).await?;
    let is_missing = profile.is_some_and(|profile| profile.full_name.is_none() && profile.nickname.is_none());
    if is_missing {
        let change = profiles::ChangeProfile {
            jid: AccountJid(jid.clone()),
            name: Some(name.to_owned()),
            picture: None,
        };
        change.run(context, caller).await?;
    }
    Ok(is_missing)
}

/// The warnings about an account that is about to be created.
async fn account_warnings(
    context: &AdminContext,
    row: &SheetRow,
    jid: &BareJid,
) -> OperationResult<Vec<String>> {
    let mut warnings: Vec<String> = users::spelling_warning(jid).into_iter().collect();
    warnings.extend(password_warning(context, &row.password));
    if context.administration.is_reserved_by_invitation(jid).await.map_err(ControlError::unexpected)? {
        warnings
            .push("an invitation reserves this name, and stops working once the account exists".to_owned());
    }
    Ok(warnings)
}
