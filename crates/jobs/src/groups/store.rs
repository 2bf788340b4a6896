//! Reads and changes groups. A group is named by an address: its id, and its host.

use futures_util::future::try_join_all;
use stentor_engine::{EntityCommand, EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::groups::{
    self, GROUP_RECORDS, GroupChange, GroupChangeOutcome, GroupEdit, GroupRecord, MEMBERS_MAX,
    NewGroupMember, StoredGroup, is_room_free, room_queries,
};
use stentor_runtime::RuntimeHandle;
use stentor_xmpp::BareJid;

use crate::limits::{
    CONTROL_PAGE_ENTRIES_MAX, GROUP_ACCOUNT_READ_BATCH_SIZE, GROUP_CHANGE_BYTES_MAX, GROUP_NAME_BYTES_MAX,
};
use crate::registry::read_store;
use crate::{ControlError, ControlErrorKind, ControlResult, JobContext};

/// The error for a group that does not exist.
fn not_found(group: &BareJid) -> ControlError {
    ControlError::not_found(format!("there is no group {group}"))
        .with_hint("`stentor group list` shows the groups")
}

fn unreadable(group: &BareJid) -> ControlError {
    ControlError::internal(format!(
        "the record of the group {group} cannot be read; run `stentor store check`, and restore a backup if the \
         record is damaged"
    ))
}

/// The address of the group with this id.
pub fn group_address(id: &str, domain: &str) -> ControlResult<BareJid> {
    BareJid::new(Some(id), domain).map_err(ControlError::unexpected)
}

/// Refuses a name of a group or a member that a roster cannot show.
pub fn check_name(name: &str) -> ControlResult<()> {
    let is_unfit = |character: char| character.is_control() || matches!(character, '\u{fffe}' | '\u{ffff}');
    if name.trim().is_empty() || name.len() > GROUP_NAME_BYTES_MAX || name.contains(is_unfit) {
        return Err(ControlError::refused(format!(
            "{name:.80?}: a name must have 1 to {GROUP_NAME_BYTES_MAX} bytes, and no control characters"
        )));
    }
    Ok(())
}

/// Checks the length of a group's id.
pub(super) fn check_id(group: &BareJid) -> ControlResult<()> {
    if group.local().unwrap_or_default().len() > GROUP_NAME_BYTES_MAX {
        return Err(ControlError::refused(format!(
            "a group id can have at most {GROUP_NAME_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// Checks the domains and the number of the addresses that are to join a group.
pub(super) fn check_members(group: &BareJid, accounts: &[&BareJid]) -> ControlResult<()> {
    let domain = group.domain();
    if let Some(other) = accounts.iter().find(|account| account.domain() != domain) {
        return Err(ControlError::refused(format!(
            "{other} cannot join: a group of {domain} can only contain accounts of {domain}"
        )));
    } else if accounts.len() > MEMBERS_MAX {
        return Err(too_large(group));
    }
    Ok(())
}

pub(super) fn too_large(group: &BareJid) -> ControlError {
    ControlError::refused(format!(
        "{group} would have more than {MEMBERS_MAX} members, which is the limit; split the group"
    ))
}

impl JobContext {
    /// The records of a group, also of one that does not exist.
    pub(crate) async fn stored_group(&self, group: &BareJid) -> ControlResult<StoredGroup> {
        self.require_served(group.domain())?;
        let rows =
            self.read(groups::key(group), StoredGroup::queries(group.local().unwrap_or_default())).await?;
        StoredGroup::from_rows(&rows).ok_or_else(|| unreadable(group))
    }

    /// The own record of a group that exists. It reads none of the members.
    pub async fn group_head(&self, group: &BareJid) -> ControlResult<GroupRecord> {
        self.require_served(group.domain())?;
        let id = group.local().unwrap_or_default();
        let query = StoreQuery::Record { collection: GROUP_RECORDS, key: id.into() };
        let head = match self.read(groups::key(group), vec![query]).await?.pop() {
            Some(QueryResult::Record(Some(record))) => GroupRecord::parse(&record.value),
            Some(QueryResult::Record(None)) => Some(GroupRecord::default()),
            _ => None,
        };
        let head = head.ok_or_else(|| unreadable(group))?;
        if head.exists { Ok(head) } else { Err(not_found(group)) }
    }

    /// The records of a group that exists.
    pub async fn group(&self, group: &BareJid) -> ControlResult<StoredGroup> {
        Some(self.stored_group(group).await?)
            .filter(|stored| stored.head.exists)
            .ok_or_else(|| not_found(group))
    }

    /// The records of a group. `None` if there is no such group.
    pub async fn existing_group(&self, group: &BareJid) -> ControlResult<Option<StoredGroup>> {
        match self.group(group).await {
            Err(error) if error.kind == ControlErrorKind::NotFound => Ok(None),
            stored => stored.map(Some),
        }
    }

    /// At most `limit` groups of a host, with ids that are greater than `after`.
    pub async fn groups(
        &self,
        host: &str,
        after: Option<&str>,
        limit: usize,
    ) -> ControlResult<Vec<(String, GroupRecord)>> {
        self.group_heads(host, after, limit, |_, group_record| group_record.exists).await
    }

    /// At most `limit` group records of a host that pass `is_wanted`, with ids greater than `after`. The records of
    /// deleted groups are considered too.
    pub(super) async fn group_heads(
        &self,
        host: &str,
        after: Option<&str>,
        limit: usize,
        is_wanted: impl Fn(&str, &GroupRecord) -> bool,
    ) -> ControlResult<Vec<(String, GroupRecord)>> {
        self.require_served(host)?;
        read_group_heads(&self.administration, host, after, limit, is_wanted).await
    }

    /// The address that a group's room has, or would have.
    pub fn room_of_group(&self, group: &BareJid) -> Option<BareJid> {
        BareJid::new(group.local(), self.hosts().muc_domain(group.domain())?).ok()
    }

    /// Refuses a room for a group, if its host has no rooms, or if another room has the address.
    pub async fn check_room_available(&self, group: &BareJid) -> ControlResult<()> {
        let head = self.stored_group(group).await?.head;
        self.check_room_available_for_head(group, Some(&head).filter(|head| head.exists)).await
    }

    /// Refuses a room for the group with this record (`None` for a new group), if its host has no rooms, or if another
    /// room has the address.
    pub(super) async fn check_room_available_for_head(
        &self,
        group: &BareJid,
        group_record: Option<&GroupRecord>,
    ) -> ControlResult<()> {
        let created = group_record.map_or(Some(u64::MAX), |group_record| group_record.created);
        let room = self.room_of_group(group);
        let room = room.ok_or_else(|| {
            ControlError::refused(format!("{} has no room service; set rooms = true for it", group.domain()))
        })?;
        if is_room_free(&self.read(EntityKey::Room(room.clone()), room_queries()).await?, created) {
            return Ok(());
        }
        Err(ControlError::conflict(format!(
            "the room {room} already exists, and does not belong to the group; choose another group id, \
             or delete that room"
        )))
    }

    /// These accounts as members of a group, in order. `None` for one that does not exist.
    pub async fn resolve_members(
        &self,
        group: &BareJid,
        accounts: &[&BareJid],
    ) -> ControlResult<Vec<Option<NewGroupMember>>> {
        check_members(group, accounts)?;
        let mut people = Vec::new();
        for batch in accounts.chunks(GROUP_ACCOUNT_READ_BATCH_SIZE) {
            let read =
                try_join_all(batch.iter().map(|account| self.administration.group_member(account))).await;
            people.extend(read.map_err(ControlError::unavailable)?);
        }
        Ok(people)
    }

    /// These accounts as members of a group. Refused if one does not exist.
    pub async fn existing_members(
        &self,
        group: &BareJid,
        accounts: &[&BareJid],
    ) -> ControlResult<Vec<NewGroupMember>> {
        self.require_served(group.domain())?;
        let missing = |account| {
            ControlError::not_found(format!("there is no account {account}; nothing was changed"))
                .with_hint("`stentor user create` creates it")
        };
        let members = self.resolve_members(group, accounts).await?.into_iter().zip(accounts);
        members.map(|(member, account)| member.ok_or_else(|| missing(account))).collect()
    }

    /// Changes a group, and returns its number of members. The change is on disk then.
    pub async fn change_group(
        &self,
        group: &BareJid,
        is_directory: bool,
        edit: GroupEdit,
    ) -> ControlResult<usize> {
        self.require_served(group.domain())?;
        self.require_open(group.domain())?;
        check_id(group)?;
        let id = group.local().unwrap_or_default().to_owned();
        let command = GroupChange { id, is_directory, created: None, edit }.command();
        if matches!(&command, EntityCommand::Request(request) if request.size() > GROUP_CHANGE_BYTES_MAX) {
            let message = format!(
                "the addresses and names of the members have more than {GROUP_CHANGE_BYTES_MAX} \
                 bytes; add fewer members at a time"
            );
            return Err(ControlError::refused(message));
        }
        let reply = self.administration.request(groups::key(group), command).await;
        match reply.as_ref().and_then(GroupChangeOutcome::from_reply).ok_or_else(ControlError::no_response)? {
            GroupChangeOutcome::Stored(size) => Ok(size),
            GroupChangeOutcome::NotFound => Err(not_found(group)),
            GroupChangeOutcome::Exists => Err(ControlError::conflict(format!(
                "the group {group} already exists; choose another id, or use `stentor group add`"
            ))),
            GroupChangeOutcome::OtherSource => Err(source_conflict_error(group, is_directory)),
            GroupChangeOutcome::TooLarge => Err(too_large(group)),
            GroupChangeOutcome::HasEverybody => Err(ControlError::conflict(format!(
                "the group {group} contains everybody, so nobody can be removed"
            ))
            .with_hint("`stentor group change --no-everybody` ends that")),
        }
    }
}

/// Implements [`JobContext::group_heads`], also for a login, which has no context.
pub(super) async fn read_group_heads(
    runtime_handle: &RuntimeHandle,
    host: &str,
    after: Option<&str>,
    limit: usize,
    is_wanted: impl Fn(&str, &GroupRecord) -> bool,
) -> ControlResult<Vec<(String, GroupRecord)>> {
    let key = groups::key(&BareJid::parse(host).map_err(ControlError::bad_request)?);
    let mut found = Vec::new();
    let mut after = after.map(Box::from);
    while found.len() < limit {
        let page_size = CONTROL_PAGE_ENTRIES_MAX;
        let query =
            StoreQuery::Records { collection: GROUP_RECORDS, after: after.take(), limit: page_size as u32 };
        let Some(QueryResult::Records(records)) =
            read_store(runtime_handle, key.clone(), vec![query]).await?.pop()
        else {
            break;
        };
        for record in &records {
            match GroupRecord::parse(&record.value) {
                Some(group_record) if is_wanted(&record.key, &group_record) => {
                    found.push((record.key.to_string(), group_record))
                }
                Some(_) => {}
                None => {
                    tracing::error!(
                        host,
                        group = &*record.key,
                        "the record of a group cannot be read; run `stentor store check`, and restore \
                         a backup if the record is damaged"
                    )
                }
            }
        }
        let Some(last) = records.get(page_size - 1) else { break };
        after = Some(last.key.clone());
    }
    found.truncate(limit);
    Ok(found)
}

/// The error for a directory that meets a group that was made by hand, or the other way round.
pub fn source_conflict_error(group: &BareJid, is_directory: bool) -> ControlError {
    ControlError::conflict(match is_directory {
        true => format!(
            "the group {group} was created manually, so the LDAP sync does not change it; delete or \
             rename one of the two groups"
        ),
        false => format!("the group {group} comes from the LDAP directory, and can only be changed there"),
    })
}
