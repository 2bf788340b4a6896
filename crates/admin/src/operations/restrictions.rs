//! Keeps a change of groups from ending a restriction unnoticed, be it for good or for a moment.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use stentor_entity_core::groups::GroupRecord;
use stentor_jobs::health::summarize_names;
use stentor_xmpp::BareJid;

use super::user_groups::learns_of_groups;
use crate::cli::plural;
use crate::limits::{CONCURRENT_ACCOUNT_CHANGES_MAX, RESTRICTION_UPDATE_TIMEOUT};
use crate::{AdminContext, ControlError, OperationResult};

/// The addresses of a domain's restricted groups.
pub(super) async fn restricted_groups(
    context: &AdminContext,
    domain: &str,
) -> OperationResult<BTreeSet<BareJid>> {
    let mut restricted = BTreeSet::new();
    for (id, head) in context.groups(domain, None, usize::MAX).await? {
        if head.is_restricted {
            restricted.insert(BareJid::new(Some(&id), domain).map_err(ControlError::unexpected)?);
        }
    }
    Ok(restricted)
}

/// The warning for a domain in which a group of everybody lets the members of restricted groups reach everybody.
pub(super) async fn everybody_warning(
    context: &AdminContext,
    domain: &str,
) -> OperationResult<Option<String>> {
    let groups = context.groups(domain, None, usize::MAX).await?;
    let (of_everybody, others): (Vec<GroupRecord>, Vec<GroupRecord>) =
        groups.into_iter().map(|(_, head)| head).partition(|head| head.has_everybody);
    if of_everybody.is_empty() || !others.iter().any(|head| head.is_restricted) {
        return Ok(None);
    }
    let names: Vec<String> = of_everybody.iter().map(|head| format!("“{}”", head.name)).collect();
    Ok(Some(format!(
        "restricted accounts reach everybody in {domain}, because they share {} with everybody. To limit them to \
         their other groups, delete each group of everybody; an announcement still reaches all people",
        summarize_names(&names)
    )))
}

/// The warning about people who leave their last restricted group. `None` if there are none.
pub(super) fn lifted_warning(people: &[String]) -> Option<String> {
    (!people.is_empty()).then(|| {
        format!(
            "the restriction ends for {}, because none of their remaining groups is restricted: {}",
            plural(people.len(), "account"),
            summarize_names(people)
        )
    })
}

/// The warning about those who lose their restriction if members leave these groups, each for another group or for
/// none. `is_leaving` chooses the members by their usernames. Call it before the change.
pub(super) async fn departure_warning(
    context: &AdminContext,
    domain: &str,
    departures: &[(&BareJid, Option<&BareJid>)],
    is_leaving: impl Fn(&str) -> bool,
) -> OperationResult<Option<String>> {
    let restricted = restricted_groups(context, domain).await?;
    let mut lifting = BTreeSet::new();
    for (from, to) in departures {
        if restricted.contains(*from) && !to.is_some_and(|to| restricted.contains(to)) {
            lifting.insert(*from);
        }
    }
    if lifting.is_empty() {
        return Ok(None);
    }
    let mut leaving = BTreeSet::new();
    let mut staying = BTreeSet::new();
    for group in &restricted {
        for (username, _) in context.group(group).await?.members() {
            let list =
                if lifting.contains(group) && is_leaving(username) { &mut leaving } else { &mut staying };
            list.insert(format!("{username}@{domain}"));
        }
    }
    Ok(lifted_warning(&Vec::from_iter(leaving.difference(&staying).cloned())))
}

/// Waits until these accounts know that they have joined a restricted group. Each group informs its members at its own
/// pace, so an account could otherwise learn first that it has left another one, or be enabled first.
pub(super) async fn wait_for_restriction(
    context: &AdminContext,
    group: &BareJid,
    accounts: &[BareJid],
) -> OperationResult<()> {
    let joined = std::slice::from_ref(group);
    for batch in accounts.chunks(CONCURRENT_ACCOUNT_CHANGES_MAX) {
        let waits = batch
            .iter()
            .map(|account| learns_of_groups(context, account, joined, &[], RESTRICTION_UPDATE_TIMEOUT));
        if try_join_all(waits).await?.contains(&false) {
            return Err(ControlError::unavailable(format!(
                "the restriction of {group} has not reached its new members yet; try again in a moment"
            )));
        }
    }
    Ok(())
}
