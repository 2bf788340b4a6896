//! The import and export of a group, which is a single transfer record.

use stentor_entity_core::groups::{GroupEdit, GroupFlags, GroupImport, NewGroupMember};
use stentor_transfer::{
    ExportPage, ImportBatch, ImportProgress, ImportedOwner, TransferGroup, TransferRecord,
};
use stentor_xmpp::BareJid;

use super::store::{check_id, check_members, check_name};
use crate::{ControlError, ControlResult, JobContext};

/// The members that have a valid address, each with its name.
fn named_members(group: &TransferGroup) -> impl Iterator<Item = (BareJid, &Option<String>)> {
    group.members.iter().filter_map(|(jid, name)| Some((BareJid::parse(jid).ok()?, name)))
}

/// Checks a group before its import. It reads no store, so that a dry run can call it.
///
/// # Errors
/// The id or a name is unfit, or the members are too many or of another domain.
pub fn check_imported_group(address: &BareJid, group: &TransferGroup) -> ControlResult<()> {
    check_id(address)?;
    check_name(&group.name)?;
    for name in group.members.values().flatten() {
        check_name(name)?;
    }
    let accounts: Vec<BareJid> = named_members(group).map(|(account, _)| account).collect();
    check_members(address, &Vec::from_iter(&accounts))
}

impl JobContext {
    /// Creates or renews an imported group. Its accounts were imported before.
    pub async fn import_group(
        &self,
        address: &BareJid,
        batch: &ImportBatch,
    ) -> ControlResult<ImportProgress> {
        let head = self.stored_group(address).await?.head;
        let (source, is_renewable) = match &head.imported {
            Some(GroupImport::Hash(source)) => (Some(source), false),
            Some(GroupImport::Renewable(imported_owner)) => {
                (Some(&imported_owner.revision), !imported_owner.is_used)
            }
            None => (None, false),
        };
        let group = match &batch.pieces[..] {
            _ if head.exists && source == Some(&batch.source) => return Ok(ImportProgress::FinishedBefore),
            _ if head.exists && !(is_renewable && batch.renewal.is_some()) => {
                return Ok(ImportProgress::Exists);
            }
            _ if batch.renewal.as_ref().is_some_and(|renewal| renewal.is_removed) => {
                if head.exists {
                    self.change_group(address, head.is_directory, GroupEdit::Delete).await?;
                }
                return Ok(ImportProgress::Finished);
            }
            [] => return Ok(ImportProgress::Stored(0)),
            [TransferRecord::Group(group)] => group,
            _ => return Err(ControlError::bad_request("a group must be imported as a single record")),
        };
        check_imported_group(address, group)?;
        let (accounts, names): (Vec<_>, Vec<_>) = named_members(group).unzip();
        let people = self.resolve_members(address, &accounts.iter().collect::<Vec<_>>()).await?;
        let absent = group.members.len() - people.iter().flatten().count();
        if absent > 0 {
            tracing::warn!(
                group = %address, absent,
                "members without an account were omitted from an imported group; create their accounts, \
                 and add them with `stentor group add`"
            );
        }
        let members = people
            .into_iter()
            .zip(names)
            .filter_map(|(member, name)| Some(NewGroupMember { name: name.clone(), ..member? }));
        let name = group.name.clone();
        let has_room = group.has_room;
        let revision = batch.source.clone();
        let group_import = Some(match batch.contents.clone() {
            Some(contents) => {
                GroupImport::Renewable(Box::new(ImportedOwner { contents, revision, is_used: false }))
            }
            None => GroupImport::Hash(revision),
        });
        let members = members.collect();
        let is_new = !head.exists;
        let edit = GroupEdit::Put { name, has_room, members, is_new, imported: group_import, entry: None };
        let flags = GroupFlags {
            is_restricted: group.is_restricted.then_some(true),
            has_everybody: group.has_everybody.then_some(true),
        };
        self.change_group_with_flags(address, group.is_directory, edit, flags).await?;
        Ok(ImportProgress::Finished)
    }

    /// The only page of a group's export.
    pub async fn export_group(&self, address: &BareJid) -> ControlResult<ExportPage> {
        let stored = self.group(address).await?;
        let members = stored
            .listed_members()
            .map(|(local, member)| (format!("{local}@{}", address.domain()), member.name.clone()));
        let name = stored.head.name.clone();
        let has_room = stored.head.has_room;
        let is_directory = stored.head.is_directory;
        let is_restricted = stored.head.is_restricted;
        let has_everybody = stored.head.has_everybody;
        let group = TransferGroup {
            name,
            has_room,
            is_directory,
            is_restricted,
            has_everybody,
            members: members.collect(),
        };
        Ok(ExportPage { pieces: vec![(0, TransferRecord::Group(group))], ..ExportPage::default() })
    }
}
