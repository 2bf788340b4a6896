//! The groups that a directory manages. Every function is idempotent, and writes nothing if nothing has changed.

use std::collections::{BTreeMap, BTreeSet};

use stentor_entity_core::groups::{GroupEdit, GroupRecord, NewGroupMember, is_turnover};
use stentor_xmpp::BareJid;

use super::{check_name, source_conflict_error};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, GROUP_ROOMS_TRIED_MAX};
use crate::{ControlError, ControlErrorKind, ControlResult, JobContext};

/// A group as a directory has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryGroup {
    /// Its id: a localpart, which is also that of its room. [`group_id`] makes one.
    pub id: String,
    /// See [`GroupRecord::entry`].
    pub entry: Option<String>,
    /// The name that people see.
    pub name: String,
    /// The enabled members, each with the name under which the others see it. Order and duplicates do not matter. A
    /// member without an account is left out.
    pub members: Vec<(BareJid, Option<String>)>,
    /// The usernames of the disabled members. They stay as dormant members, but none is added: a directory can keep
    /// more leavers than a group may have members.
    pub disabled: Vec<String>,
    /// True if it has a room.
    pub has_room: bool,
}

/// Makes the id of a group from a name: `Sales & Support` becomes `sales-support`.
pub fn group_id(name: &str) -> Option<String> {
    stentor_xmpp::prepare_localpart(&stentor_transfer::TransferGroup::id_from_name(name)).ok().map(Into::into)
}

fn address(domain: &str, id: &str) -> ControlResult<BareJid> {
    BareJid::new(Some(id), domain)
        .map_err(|error| ControlError::refused(format!("the group {id:.80?}: {error}")))
}

impl JobContext {
    /// The directory's groups at a domain with their ids, also deleted ones that have left a room.
    ///
    /// # Errors
    /// The domain is not served, or the store has failed.
    pub async fn directory_groups(&self, domain: &str) -> ControlResult<Vec<(String, GroupRecord)>> {
        let mut groups = Vec::new();
        let mut after = None;
        loop {
            let page = self
                .group_heads(domain, after.as_deref(), CONTROL_PAGE_ENTRIES_MAX, |_, head| head.is_directory)
                .await?;
            after = page.get(CONTROL_PAGE_ENTRIES_MAX - 1).map(|(id, _)| id.clone());
            groups.extend(page);
            if after.is_none() {
                return Ok(groups);
            }
        }
    }

    /// The id for a new group: its own, with a suffix if that is `used`, or if another group or room has it.
    pub(crate) async fn free_group_id(
        &self,
        domain: &str,
        group: &DirectoryGroup,
        used: &BTreeSet<String>,
    ) -> ControlResult<String> {
        let mut number = 0;
        loop {
            number += 1;
            let id = if number == 1 { group.id.clone() } else { format!("{}-{number}", group.id) };
            if used.contains(&id) {
                continue;
            }
            let address = address(domain, &id)?;
            let has_other_room = group.has_room
                && number <= GROUP_ROOMS_TRIED_MAX
                && self
                    .room_rejection(&address, None)
                    .await?
                    .is_some_and(|error| error.kind == ControlErrorKind::Conflict);
            // Another round may just have created this group, and then its room. So the group is read last.
            let head = self.stored_group(&address).await?.head;
            let is_same = head.is_directory && (&head.name, &head.entry) == (&group.name, &group.entry);
            if is_same || !(has_other_room || head.exists || head.entry.is_some()) {
                return Ok(id);
            }
        }
    }

    /// The reason for which a group can have no room.
    async fn room_rejection(
        &self,
        group: &BareJid,
        group_record: Option<&GroupRecord>,
    ) -> ControlResult<Option<ControlError>> {
        match self.check_room_available_for_head(group, group_record).await {
            Err(error) if matches!(error.kind, ControlErrorKind::Conflict | ControlErrorKind::Refused) => {
                Ok(Some(error))
            }
            other => other.map(|()| None),
        }
    }

    /// Creates a group of the directory, or makes it equal to this one. Returns true if something has changed, and the
    /// reason if its room was left out. A dry run stores nothing.
    ///
    /// # Errors
    /// A group with this id was made by hand, or it is beyond a limit.
    pub async fn set_directory_group(
        &self,
        domain: &str,
        group: &DirectoryGroup,
        is_dry_run: bool,
    ) -> ControlResult<(bool, Option<ControlError>)> {
        let address = address(domain, &group.id)?;
        check_name(&group.name)?;
        let stored = self.stored_group(&address).await?;
        let head = &stored.head;
        if head.exists && !head.is_directory {
            return Err(source_conflict_error(&address, true));
        }
        let earlier = Some(head).filter(|head| head.continues_with(group.entry.as_deref()));
        let refusal = if group.has_room && !head.has_room {
            self.room_rejection(&address, earlier).await?
        } else {
            None
        };
        let name = group.name.clone();
        let has_room = group.has_room && refusal.is_none();
        let entry = group.entry.clone().or_else(|| earlier?.entry.clone());

        let names: BTreeMap<&BareJid, Option<&String>> =
            group.members.iter().map(|(jid, name)| (jid, name.as_ref())).collect();
        let known = |jid: &BareJid| {
            if jid.domain() != domain {
                return None;
            }
            let local = jid.local()?;
            Some(stored.member(local)?.to_new_member(local))
        };
        let new: Vec<&BareJid> = names.keys().copied().filter(|jid| known(jid).is_none()).collect();
        let mut found = self.resolve_members(&address, &new).await?.into_iter();
        let mut members = Vec::new();
        for (jid, name) in names {
            let Some(member) = known(jid).or_else(|| found.next()?) else { continue };
            let mut name = name.filter(|name| !name.trim().is_empty());
            if name.is_some_and(|name| check_name(name).is_err()) {
                tracing::warn!(
                    account = %jid,
                    "a name in the directory is too long, or has a control character; it is not used. \
                     Correct it in the directory"
                );
                name = None;
            }
            members.push(NewGroupMember { name: name.cloned(), ..member });
        }
        let is_active =
            |member: &&NewGroupMember| stored.member(&member.local).is_some_and(|own| own.state.is_active());
        let staying = members.iter().filter(is_active).count();
        let joining = members.iter().filter(|member| stored.member(&member.local).is_none()).count();
        // A directory does not say who moves. Newcomers count as far as they take the places of dormant members.
        let moving_in = joining.min(head.size.saturating_sub(head.active_size()));
        let is_passed_on = is_turnover(staying, head.active_size().saturating_sub(staying), moving_in);
        let dormant =
            group.disabled.iter().filter_map(|local| Some(stored.member(local)?.to_new_member(local)));
        members.extend(dormant);

        let is_stored = |member: &NewGroupMember| {
            stored.member(&member.local).is_some_and(|existing| existing.name == member.name)
        };
        let is_same =
            (&head.name, head.has_room, head.size, &head.entry) == (&name, has_room, members.len(), &entry);
        if head.exists && is_same && members.iter().all(is_stored) {
            return Ok((false, refusal));
        }
        if !is_dry_run {
            if is_passed_on {
                self.hide_room_history(&address, head).await?;
            }
            let edit = GroupEdit::Put { name, has_room, members, is_new: false, imported: None, entry };
            self.change_group(&address, true, edit).await?;
        }
        Ok((true, refusal))
    }

    /// Removes a group of the directory. Returns true if it existed. Its room stays, without members.
    ///
    /// # Errors
    /// The group was made by hand.
    pub async fn remove_directory_group(&self, domain: &str, id: &str) -> ControlResult<bool> {
        let address = address(domain, id)?;
        if !self.stored_group(&address).await?.head.exists {
            return Ok(false);
        }
        self.change_group(&address, true, GroupEdit::Delete).await.map(|_| true)
    }
}
