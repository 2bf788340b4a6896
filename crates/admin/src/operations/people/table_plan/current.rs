//! Reads the people of a domain from the store: its accounts and invited people, with their names and groups.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::profile::ProfileSummary;
use stentor_entity_core::account_model::{DISABLED, DisableCause, DisabledRecord, collection};
use stentor_entity_core::admin_tasks::InvitationSummary;
use stentor_entity_core::groups::{GroupMemberState, GroupRecord};
use stentor_xmpp::BareJid;

use super::AddressedRow;
use crate::groups::group_address;
use crate::limits::{SHEET_PEOPLE_MAX, TABLE_GROUPS_MAX, WALK_PAGE_SIZE};
use crate::operations::shared::group_membership::has_chosen_members;
use crate::operations::shared::group_names::GroupLookup;
use crate::operations::shared::invited_groups::{is_reference_to, keeps_restriction, stored_references};
use crate::operations::shared::invited_people::{invitations_for, open_invitations};
use crate::{AdminContext, ControlError, OperationResult};

/// The list of a domain's people.
pub(crate) struct CurrentPeople {
    pub(crate) host: BareJid,
    /// The people, by username.
    pub(crate) people: BTreeMap<String, CurrentPerson>,
    /// The usernames of the deleted accounts that can still be restored. They are not among the people.
    pub(crate) deleted: BTreeSet<String>,
    /// The groups, by id.
    pub(crate) groups: BTreeMap<String, GroupRecord>,
    /// The ids of the invitations that reserve a username but did not come from a spreadsheet, by that username.
    pub(crate) single_invitations: BTreeMap<String, String>,
}

/// A person in the list.
pub(crate) struct CurrentPerson {
    pub(crate) jid: BareJid,
    pub(crate) name: Option<String>,
    /// The ids of the person's groups, without those of a directory and those of everybody.
    pub(crate) groups: BTreeSet<String>,
    pub(crate) state: PersonState,
}

/// Whether a person has an account yet.
pub(crate) enum PersonState {
    Account {
        disabled: Option<DisabledRecord>,
        /// True if the person shows another name to contacts than the full name.
        has_own_nickname: bool,
    },
    /// An import has invited the person.
    Invited { id: String, token: String, ends: u64, is_expired: bool, is_restricted: bool },
}

impl CurrentPerson {
    /// True if the person has an invitation, which leads to a restricted account.
    pub(crate) fn has_restricted_invitation(&self) -> bool {
        matches!(self.state, PersonState::Invited { is_restricted: true, .. })
    }

    /// The record of a disabled account.
    pub(crate) fn disabled(&self) -> Option<&DisabledRecord> {
        match &self.state {
            PersonState::Account { disabled, .. } => disabled.as_ref(),
            PersonState::Invited { .. } => None,
        }
    }

    pub(crate) fn is_disabled(&self) -> bool {
        self.disabled().is_some()
    }

    pub(crate) fn has_left(&self) -> bool {
        self.disabled().is_some_and(|disabled| disabled.has_cause(DisableCause::Left))
    }

    pub(crate) fn has_expired_link(&self) -> bool {
        matches!(self.state, PersonState::Invited { is_expired: true, .. })
    }

    pub(crate) fn is_invited(&self) -> bool {
        matches!(self.state, PersonState::Invited { .. })
    }
}

impl CurrentPeople {
    /// Reads all people of a domain. It loads no account.
    pub(crate) async fn read(context: &AdminContext, domain: &str) -> OperationResult<Self> {
        let groups = context.groups(domain, None, TABLE_GROUPS_MAX + 1).await?;
        if groups.len() > TABLE_GROUPS_MAX {
            return Err(too_large(domain, TABLE_GROUPS_MAX, "groups"));
        }
        let mut list = Self::new(domain, groups)?;
        // The invitations are read first, so that somebody who uses one meanwhile is not missed.
        let invitations = open_invitations(context, &list.host).await?;
        let listed = context.administration.accounts(Some(domain), None, SHEET_PEOPLE_MAX + 1).await;
        let listed = listed.map_err(ControlError::unexpected)?;
        if listed.len() > SHEET_PEOPLE_MAX {
            return Err(too_large(domain, SHEET_PEOPLE_MAX, "accounts"));
        }
        let accounts: Vec<BareJid> =
            listed.iter().filter_map(|owner| BareJid::parse(&owner.address).ok()).collect();
        list.read_accounts(context, &accounts).await?;
        list.read_members(context, list.groups.keys().cloned().collect()).await?;
        list.add_invitations(invitations);
        Ok(list)
    }

    /// Reads only the accounts of these rows, and their places in the groups that the rows name. That is enough for
    /// [`TableMode::Add`](super::TableMode::Add), in a domain of any size.
    pub(crate) async fn read_named(
        context: &AdminContext,
        domain: &str,
        rows: &[AddressedRow<'_>],
    ) -> OperationResult<Self> {
        let accounts: Vec<BareJid> = rows.iter().filter_map(|row| row.jid.clone().ok()).collect();
        let cells: BTreeSet<&str> = rows.iter().map(|addressed| addressed.row.groups.as_str()).collect();
        let mut list = Self::new(domain, Vec::new())?;
        let mut invitations = Vec::new();
        if cells.iter().any(|cell| !cell.is_empty()) || is_any_invited(context, &accounts).await? {
            list.groups.extend(context.groups(domain, None, usize::MAX).await?);
            invitations = open_invitations(context, &list.host).await?;
        }
        list.read_accounts(context, &accounts).await?;
        let lookup = list.group_lookup();
        let named = cells.iter().flat_map(|cell| lookup.split(cell)).filter_map(|name| lookup.find(name));
        list.read_members(context, named.collect()).await?;
        list.add_invitations(invitations);
        Ok(list)
    }

    fn new(domain: &str, groups: Vec<(String, GroupRecord)>) -> OperationResult<Self> {
        Ok(Self {
            host: BareJid::parse(domain).map_err(ControlError::bad_request)?,
            people: BTreeMap::new(),
            deleted: BTreeSet::new(),
            groups: groups.into_iter().collect(),
            single_invitations: BTreeMap::new(),
        })
    }

    async fn read_accounts(&mut self, context: &AdminContext, accounts: &[BareJid]) -> OperationResult<()> {
        for batch in accounts.chunks(WALK_PAGE_SIZE) {
            let people = try_join_all(batch.iter().map(|account| read_account(context, account))).await?;
            for (person, is_deleted) in people.into_iter().flatten() {
                let username = person.jid.local().unwrap_or_default().to_owned();
                if is_deleted {
                    self.deleted.insert(username);
                } else {
                    self.people.insert(username, person);
                }
            }
        }
        Ok(())
    }

    async fn read_members(&mut self, context: &AdminContext, ids: BTreeSet<String>) -> OperationResult<()> {
        for id in &ids {
            if !self.groups.get(id).is_some_and(has_chosen_members) {
                continue;
            }
            let stored = context.group(&self.group_address(id)?).await?;
            for (username, _) in
                stored.members().filter(|(_, member)| member.state != GroupMemberState::Excluded)
            {
                if let Some(person) = self.people.get_mut(username) {
                    person.groups.insert(id.clone());
                }
            }
        }
        Ok(())
    }

    fn add_invitations(&mut self, mut invitations: Vec<InvitationSummary>) {
        // A store from 0.4.0 may still have the expired invitation that a new one has replaced.
        invitations.sort_by_key(|invitation| Reverse(invitation.ends));
        for invitation in invitations {
            self.add_invited(invitation);
        }
    }

    fn add_invited(&mut self, invitation: InvitationSummary) {
        let mut groups = BTreeSet::new();
        let mut is_restricted = keeps_restriction(&invitation);
        for (id, reference) in stored_references(&invitation) {
            if let Some(head) = self.groups.get(id)
                && is_reference_to(reference, id, head)
                && has_chosen_members(head)
            {
                is_restricted |= head.is_restricted;
                groups.insert(id.to_owned());
            }
        }
        let InvitationSummary { id, name: Some(username), full_name, token, ends, .. } = invitation else {
            return;
        };
        let Ok(jid) = BareJid::new(Some(&username), self.host.as_str()) else { return };
        let Some(token) = token else {
            self.single_invitations.insert(username, id);
            return;
        };
        let state =
            PersonState::Invited { id, token, ends, is_expired: ends <= AdminContext::now(), is_restricted };
        self.people.entry(username).or_insert(CurrentPerson { jid, name: full_name, groups, state });
    }

    /// True if an account, a deleted account or an invitation has this username.
    pub(crate) fn has_username(&self, username: &str) -> bool {
        self.people.contains_key(username)
            || self.deleted.contains(username)
            || self.single_invitations.contains_key(username)
    }

    /// True if a row names a deleted account that can still be restored.
    pub(crate) fn is_deleted(&self, row: &AddressedRow<'_>) -> bool {
        row.jid.as_ref().is_ok_and(|jid| self.deleted.contains(jid.local().unwrap_or_default()))
    }

    /// The address of the group with this id.
    pub(crate) fn group_address(&self, id: &str) -> OperationResult<BareJid> {
        group_address(id, self.host.as_str())
    }

    /// The groups as the cells of a file name them.
    pub(crate) fn group_lookup(&self) -> GroupLookup {
        GroupLookup::new(self.host.as_str(), self.groups.iter())
    }
}

fn too_large(domain: &str, limit: usize, things: &str) -> ControlError {
    ControlError::refused(format!(
        "{domain} has more than {limit} {things}, which is too many for one spreadsheet"
    ))
}

async fn is_any_invited(context: &AdminContext, addresses: &[BareJid]) -> OperationResult<bool> {
    for batch in addresses.chunks(WALK_PAGE_SIZE) {
        let found = try_join_all(batch.iter().map(|jid| invitations_for(context, jid))).await?;
        if found.iter().any(|invitations| !invitations.is_empty()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads an account without its groups, and whether it waits to be erased. `None` if there is no such account.
async fn read_account(
    context: &AdminContext,
    jid: &BareJid,
) -> OperationResult<Option<(CurrentPerson, bool)>> {
    let mut queries = ProfileSummary::queries();
    queries.push(StoreQuery::Record { collection: collection::STATE, key: DISABLED.into() });
    let mut results = context.read_with_retry(&EntityKey::User(jid.clone()), queries).await?;
    let disabled = match results.pop() {
        Some(QueryResult::Record(Some(record))) => Some(DisabledRecord::recover(&record.value)),
        _ => None,
    };
    let is_deleted = disabled.as_ref().is_some_and(|disabled| disabled.deletion.is_some());
    let Some(ProfileSummary { assigned_name, full_name, nickname, .. }) = ProfileSummary::read(results)
    else {
        return Ok(None);
    };
    let has_own_nickname = full_name.is_some() && nickname.is_some() && nickname != full_name;
    let person = CurrentPerson {
        jid: jid.clone(),
        name: assigned_name.or(full_name).or(nickname),
        groups: BTreeSet::new(),
        state: PersonState::Account { disabled, has_own_nickname },
    };
    Ok(Some((person, is_deleted)))
}
