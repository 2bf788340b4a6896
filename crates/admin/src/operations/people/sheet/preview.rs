//! Turns a plan into the report that is its preview.

use std::collections::HashMap;

use super::report::{SheetMove, SheetNewcomer, SheetPerson, SheetRename, SheetReport};
use crate::OperationResult;
use crate::limits::BAD_ROWS_MAX;
use crate::operations::people::table_plan::{CurrentPerson, TablePlan};
use crate::operations::shared::account_sheet::AccountSheet;
use crate::people_plan::{ConsequenceKind, warnings_of};

impl TablePlan<'_> {
    fn group_name(&self, id: &str) -> String {
        let stored = self.current.groups.get(id).map(|head| &head.name);
        stored.or(self.new_groups.get(id)).cloned().unwrap_or_default()
    }

    /// The kinds of the consequences for each address.
    fn consequences_by_person(&self) -> HashMap<&str, Vec<ConsequenceKind>> {
        let mut by_person: HashMap<&str, Vec<ConsequenceKind>> = HashMap::new();
        for consequence in &self.consequences {
            for address in consequence.people() {
                by_person.entry(address).or_default().push(consequence.kind);
            }
        }
        by_person
    }

    /// The plan as its preview.
    pub(super) fn report(&self, sheet: &AccountSheet) -> OperationResult<SheetReport> {
        let mut warnings = sheet.warnings.clone();
        if !sheet.ignored.is_empty() {
            warnings.push(format!(
                "these columns are not used: {}. The known ones are Username, Name, First name, Last name, Groups and \
                 Password",
                sheet.ignored.join(", ")
            ));
        }
        let mut report = SheetReport {
            host: self.current.host.to_string(),
            new_groups: self.new_groups.values().cloned().collect(),
            unchanged: self.unchanged.len() as u64,
            consequences: self.consequences.clone(),
            // A terminal shows the last lines.
            warnings: [
                warnings,
                self.row_warnings.clone(),
                self.warnings.clone(),
                warnings_of(&self.consequences),
            ]
            .concat(),
            bad_rows: self.bad.len() as u64,
            bad: self.bad.iter().take(BAD_ROWS_MAX).cloned().collect(),
            ..SheetReport::default()
        };
        let consequences = self.consequences_by_person();
        let person_at = |jid: &str, name: Option<String>| SheetPerson {
            jid: jid.to_owned(),
            name,
            consequences: consequences.get(jid).cloned().unwrap_or_default(),
        };
        let name_of = |id: &String| self.group_name(id);
        for listed in &self.changed {
            let person = person_at(listed.jid.as_str(), listed.name());
            let is_invited = self.is_invited(listed);
            let has_expired_link = listed.current.is_some_and(CurrentPerson::has_expired_link);
            let known = match listed.current {
                Some(known) if listed.has_account() || is_invited && !has_expired_link => known,
                _ => {
                    let groups = listed.groups.iter().map(name_of).collect();
                    report.added.push(SheetNewcomer { person, groups, is_invited, has_expired_link });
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
            list.push(person_at(missing.jid.as_str(), missing.name.clone()));
        }
        for returning in &self.returning {
            report.enabled.push(person_at(returning.jid.as_str(), returning.name.clone()));
        }
        if self.bad.is_empty() {
            report.code = Some(report.digest()?);
        }
        Ok(report)
    }
}
