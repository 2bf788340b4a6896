//! The people who have an invitation with their username, and no account yet.
//!
//! Somebody from a spreadsheet exists until they are removed. Anybody else exists only while the link is valid. No index
//! finds them by a name or a group, so such a search reads all invitations of a host.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, QueryResult};
use stentor_entity_core::account_model::invitations::{
    InvitationIndex, StoredInvitation, invitation_probe, parse_page, query_all,
};
use stentor_entity_core::account_model::profile::ProfileSummary;
use stentor_entity_core::admin_tasks::{AdminCommand, InvitationPage, InvitationSummary, format_timestamp};
use stentor_xmpp::BareJid;

use super::account_lookup::exists;
use super::invited_groups::{InvitedGroup, InvitedGroupRecords, group_names, is_invited_to};
use crate::cli::{CliError, CliSession};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, SEARCH_RESULTS_MAX, WALK_PAGE_SIZE};
use crate::name_index::NameQuery;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Operation, OperationResult};

/// The lowest role that may see people's names.
pub(crate) const ROLE_FOR_NAMES: AdminRole = AdminRole::Moderate;

/// Somebody who is invited, and has no account yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InvitedPerson {
    /// The address that the account gets.
    pub jid: String,
    /// The person's name. `null` for a role that may not see people's names.
    pub name: Option<String>,
    /// The groups that the account joins.
    pub groups: Vec<InvitedGroup>,
    /// The invitation's id, which is used to revoke it.
    pub invitation: String,
    /// When the link expires, or has expired.
    pub ends: String,
    /// True if the link has expired.
    pub is_expired: bool,
    /// True if the person is from a spreadsheet, and so can get a new link with `renew`.
    pub is_renewable: bool,
}

/// A page of a host's valid invitations, and of the expired ones of people from a spreadsheet.
pub(crate) async fn read_page(
    context: &AdminContext,
    host: &EntityKey,
    after: Option<&str>,
    limit: u32,
) -> OperationResult<InvitationPage> {
    if after.is_none() {
        // This makes the host migrate the invitations of earlier versions.
        query_invitations(context, host, AdminCommand::Invitations { contact: None, after: None, limit: 1 })
            .await?;
    }
    let results = context.read_with_retry(host, vec![query_all(after, limit)]).await?;
    let [QueryResult::Records(records)] = &results[..] else { return Err(ControlError::failed()) };
    Ok(parse_page(records, limit, AdminContext::now()))
}

/// All pages of [`read_page`].
pub(crate) async fn open_invitations(
    context: &AdminContext,
    host: &BareJid,
) -> OperationResult<Vec<InvitationSummary>> {
    let host = EntityKey::User(host.clone());
    let mut by_id = BTreeMap::new();
    let mut after = None;
    loop {
        let page = read_page(context, &host, after.as_deref(), CONTROL_PAGE_ENTRIES_MAX as u32).await?;
        by_id.extend(page.entries.into_iter().map(|invitation| (invitation.id.clone(), invitation)));
        after = page.next;
        if after.is_none() {
            return Ok(by_id.into_values().collect());
        }
    }
}

/// The address that an invitation to this host reserves.
fn reserved_address(invitation: &InvitationSummary, host: &BareJid) -> Option<BareJid> {
    BareJid::new(Some(invitation.name.as_deref()?), host.domain()).ok()
}

/// These invitations to a host, except those for the name of an existing account. Such a one can never be used, and is
/// deleted with that account.
pub(crate) async fn usable(
    context: &AdminContext,
    host: &BareJid,
    invitations: Vec<InvitationSummary>,
) -> OperationResult<Vec<InvitationSummary>> {
    let is_taken = async |invitation: &InvitationSummary| match reserved_address(invitation, host) {
        Some(account) => exists(context, &account).await,
        None => Ok(false),
    };
    let mut taken = Vec::new();
    for batch in invitations.chunks(WALK_PAGE_SIZE) {
        taken.extend(try_join_all(batch.iter().map(is_taken)).await?);
    }
    Ok(invitations
        .into_iter()
        .zip(taken)
        .filter(|(_, is_taken)| !is_taken)
        .map(|(invitation, _)| invitation)
        .collect())
}

/// The people who are invited to a host, or to one of its groups, in the order of their addresses. Only those are listed
/// whom the search finds, and reading stops once there are more than `limit`.
async fn find(
    context: &AdminContext,
    host: &BareJid,
    group: Option<&BareJid>,
    search: Option<&NameQuery>,
    limit: usize,
) -> OperationResult<Vec<InvitedPerson>> {
    let mut invitations = open_invitations(context, host).await?;
    if let Some(group) = group {
        let head = context.group_head(group).await?;
        invitations.retain(|invitation| is_invited_to(invitation, group, &head));
    }
    invitations.retain(|invitation| {
        let profile = ProfileSummary { full_name: invitation.full_name.clone(), ..ProfileSummary::default() };
        reserved_address(invitation, host)
            .is_some_and(|jid| search.is_none_or(|search| search.finds(&jid, &profile)))
    });
    invitations.sort_by(|one, other| one.name.cmp(&other.name));
    let mut found = Vec::new();
    for batch in invitations.chunks(WALK_PAGE_SIZE) {
        found.extend(usable(context, host, batch.to_vec()).await?);
        if found.len() > limit {
            break;
        }
    }
    let records = InvitedGroupRecords::read(context, host, &found).await?;
    let person = |invitation: &InvitationSummary| {
        Some(InvitedPerson {
            jid: reserved_address(invitation, host)?.to_string(),
            name: invitation.full_name.clone(),
            groups: records.groups_of(invitation),
            invitation: format!("{}@{host}", invitation.id),
            ends: format_timestamp(invitation.ends),
            is_expired: invitation.ends <= AdminContext::now(),
            is_renewable: invitation.token.is_some(),
        })
    };
    Ok(found.iter().filter_map(person).collect())
}

/// The people who are invited to a group.
pub(crate) async fn in_group(
    context: &AdminContext,
    caller: &Caller,
    group: &BareJid,
) -> OperationResult<Vec<InvitedPerson>> {
    let mut people = find(context, &group.to_domain(), Some(group), None, usize::MAX).await?;
    if caller.role < ROLE_FOR_NAMES {
        for person in &mut people {
            person.name = None;
        }
    }
    Ok(people)
}

/// The invited people whom a search finds in a group, at one host or at all. In a group, an empty text finds everybody. If
/// there are more than a search returns, so has the result.
pub(crate) async fn search(
    context: &AdminContext,
    scope: Option<&str>,
    group: Option<&BareJid>,
    text: &str,
) -> OperationResult<Vec<InvitedPerson>> {
    let query = NameQuery::new(text);
    if let Some(group) = group {
        let query = (!text.is_empty()).then_some(&query);
        return find(context, &group.to_domain(), Some(group), query, SEARCH_RESULTS_MAX).await;
    }
    let mut walk = EntityWalk::new(context, WalkTarget::Hosts, scope);
    let mut people = Vec::new();
    while let Some(hosts) = walk.next_page().await? {
        for host in context.filter_with_rows(hosts, &invitation_probe()).await? {
            people.extend(find(context, host.jid(), None, Some(&query), SEARCH_RESULTS_MAX).await?);
            if people.len() > SEARCH_RESULTS_MAX {
                return Ok(people);
            }
        }
    }
    Ok(people)
}

/// The invitations by which a person with this address exists, latest expiry first.
pub(crate) async fn invitations_for(
    context: &AdminContext,
    jid: &BareJid,
) -> OperationResult<Vec<StoredInvitation>> {
    let index = InvitationIndex::Name(jid.local().unwrap_or_default());
    let host = EntityKey::User(jid.to_domain());
    let results =
        context.read_with_retry(&host, vec![index.query(InvitationIndex::FOR_ONE_NAME_MAX)]).await?;
    let mut invitations = index.read(results.first());
    invitations.retain(|invitation| invitation.is_open(AdminContext::now()));
    Ok(invitations)
}

/// Passes on the result of a request to an account. If there is no account but an invitation, the error says so.
pub(crate) async fn explain_missing<T>(
    context: &AdminContext,
    jid: &BareJid,
    result: OperationResult<T>,
) -> OperationResult<T> {
    let error = match result {
        Err(error) if error.kind == ControlErrorKind::NotFound => error,
        result => return result,
    };
    let Some(invitation) = invitations_for(context, jid).await?.into_iter().next() else { return Err(error) };
    let hint = format!(
        "`stentor user search` shows all that is stored, and `stentor invitation delete {}@{}` deletes it",
        invitation.id(),
        jid.domain()
    );
    Err(ControlError::not_found(format!("there is no account {jid}: the person is only invited"))
        .with_hint(hint))
}

/// The invited people as text.
pub(crate) fn lines(people: &[InvitedPerson]) -> Vec<String> {
    let line = |person: &InvitedPerson| {
        let name = person.name.as_ref().map(|name| format!(" as {name}")).unwrap_or_default();
        let link = if person.is_expired { "has expired" } else { "is valid" };
        format!("  {}{name}, groups: {}; the link {link}", person.jid, group_names(&person.groups))
    };
    let heading = (!people.is_empty()).then(|| format!("invited: {}", people.len()));
    heading.into_iter().chain(people.iter().map(line)).collect()
}

/// Runs a command whose text output always has the invited people. `option` is its field that asks for them.
pub(crate) fn call_and_print<O: Operation>(
    cli_session: &mut CliSession,
    mut operation: O,
    option: fn(&mut O) -> &mut bool,
) -> Result<(), CliError> {
    if !cli_session.output.is_json {
        *option(&mut operation) = true;
    }
    cli_session.call_and_print(&operation).map(drop)
}

pub(crate) async fn query_invitations(
    context: &AdminContext,
    issuer: &EntityKey,
    task: AdminCommand,
) -> OperationResult<InvitationPage> {
    Ok(context.run_task(issuer, task).await?.unwrap_or_default())
}
