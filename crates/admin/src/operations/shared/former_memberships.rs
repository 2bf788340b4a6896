//! Accounts that were deleted or disabled below format level 6, where groups had no dormant members. A deleted one has left
//! its groups, and its entry in the registry names them.
//!
//! A conversion makes them dormant members.

use std::collections::{BTreeMap, BTreeSet};

use stentor_entity_core::groups::{GroupEdit, NewGroupMember};
use stentor_jobs::trash::{FormerGroupMembership, TrashEntry};
use stentor_xmpp::BareJid;

use crate::groups::group_address;
use crate::limits::WALK_PAGE_SIZE;
use crate::people_plan::{GroupMemberPlan, PlannedGroupChange, PlannedPerson};
use crate::{AdminContext, ControlError, OperationResult};

/// Adds the accounts to the groups in their entries, with one change for each group. Returns the warnings.
pub(crate) async fn rejoin_groups(
    context: &AdminContext,
    entries: &BTreeMap<BareJid, TrashEntry>,
) -> OperationResult<Vec<String>> {
    let mut by_group: BTreeMap<_, Vec<(&BareJid, &FormerGroupMembership)>> = BTreeMap::new();
    for (account, entry) in entries {
        for membership in &entry.groups {
            let group = (group_address(&membership.id, account.domain())?, membership.created);
            by_group.entry(group).or_default().push((account, membership));
        }
    }
    let mut warnings = Vec::new();
    for ((group, created), members) in by_group {
        if context.existing_group(&group).await?.is_none_or(|stored| stored.head.created != created) {
            warnings.push(format!("the group {group} was deleted meanwhile, so nobody has returned to it"));
            continue;
        }
        let accounts: Vec<&BareJid> = members.iter().map(|(account, _)| *account).collect();
        let mut joining = Vec::new();
        for (member, (_, membership)) in
            context.resolve_members(&group, &accounts).await?.into_iter().zip(members)
        {
            let Some(member) = member else { continue };
            let member = NewGroupMember { name: membership.name.clone(), ..member };
            joining.push(PlannedGroupChange::joining(PlannedPerson::Known(member), &group));
        }
        let plan = GroupMemberPlan::new(context, group.domain(), joining).await?;
        warnings.extend(plan.size_warnings());
        plan.apply(context).await?;
    }
    Ok(warnings)
}

/// Makes the accounts of these open domains that were deleted or disabled below format level 6 dormant members. It can be
/// repeated.
pub(crate) async fn make_dormant(context: &AdminContext, domains: &BTreeSet<String>) -> OperationResult<()> {
    adopt_deleted_accounts(context, domains).await?;
    for domain in domains {
        for (id, _) in context.groups(domain, None, usize::MAX).await? {
            refresh_states(context, &group_address(&id, domain)?).await?;
        }
    }
    Ok(())
}

async fn adopt_deleted_accounts(context: &AdminContext, domains: &BTreeSet<String>) -> OperationResult<()> {
    let mut position = None;
    loop {
        let (page, next) = context.trash_entries(None, position.as_deref(), WALK_PAGE_SIZE).await?;
        let mut entries = BTreeMap::new();
        for entry in page.into_iter().filter(|entry| !entry.groups.is_empty()) {
            let account = BareJid::parse(&entry.jid).map_err(ControlError::internal)?;
            let deletion = context.pending_deletion(&account).await?;
            if domains.contains(account.domain())
                && deletion.is_some_and(|deletion| deletion.erase_at == entry.erase_at)
            {
                entries.insert(account, entry);
            }
        }
        rejoin_groups(context, &entries).await?;
        for (account, entry) in &entries {
            context.put_trash_entry(&TrashEntry::new(account, entry.erase_at)).await?;
        }
        position = next;
        if position.is_none() {
            return Ok(());
        }
    }
}

/// Makes a group refresh each member whose stored state differs from the account's, or whose roster items were deleted
/// below format level 7. Below level 8, no account knew that a group has everybody.
async fn refresh_states(context: &AdminContext, group: &BareJid) -> OperationResult<()> {
    let Some(stored) = context.existing_group(group).await? else { return Ok(()) };
    let accounts = stored.accounts(group.domain());
    let mut outdated = Vec::new();
    for account in context.resolve_members(group, &Vec::from_iter(&accounts)).await?.into_iter().flatten() {
        let lacks_items = !account.state.is_active() && stored.head.keeps_dormant_contacts();
        let is_stale = lacks_items || stored.head.has_everybody;
        if stored.member(&account.local).is_some_and(|member| member.state != account.state || is_stale) {
            outdated.push(account.local);
        }
    }
    for batch in outdated.chunks(WALK_PAGE_SIZE) {
        context.change_group(group, stored.head.is_directory, GroupEdit::Refresh(batch.to_vec())).await?;
    }
    Ok(())
}
