//! Decides about the people whom a list lacks.

use std::collections::HashSet;

use futures_util::future::try_join_all;
use stentor_xmpp::BareJid;

use super::{AddressedRow, CurrentPerson, TableMode, TablePlan};
use crate::limits::{SHEET_MISSING_QUIET_PERCENT_MAX, WALK_PAGE_SIZE};
use crate::people_plan::ordinary_leavers_max;
use crate::{AdminContext, OperationResult};

impl TablePlan<'_> {
    /// Decides about the people who are not in the file. An account with a role is never disabled. That protects the
    /// caller, and also the account of a caller who uses a token or the command line.
    pub(super) async fn choose_missing(
        &mut self,
        context: &AdminContext,
        rows: &[AddressedRow<'_>],
    ) -> OperationResult<()> {
        let TableMode::List { disable_missing, .. } = self.mode else { return Ok(()) };
        // A bad row still names its person.
        let listed: HashSet<&BareJid> = rows.iter().filter_map(|row| row.jid.as_ref().ok()).collect();
        let is_absent = |person: &&CurrentPerson| !listed.contains(&person.jid) && !person.is_disabled();
        let absent: Vec<&CurrentPerson> = self.current.people.values().filter(is_absent).collect();
        if !disable_missing {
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
        self.warn_about_missing();
        Ok(())
    }

    /// Warns if the file disables a large share of the people, as the list of only one site or class would.
    fn warn_about_missing(&mut self) {
        let count = self.missing.len();
        let enabled = self.current.people.values().filter(|person| !person.is_disabled()).count();
        if count > ordinary_leavers_max(enabled, SHEET_MISSING_QUIET_PERCENT_MAX) {
            self.warnings.push(format!(
                "the file lacks {count} of {enabled} people, who lose their access. Check that it is the whole list"
            ));
        }
    }
}
