//! Finds the people whose accounts are restricted from the start.
//!
//! An account exists before its groups add it: for moments in a round, and until the next round after a first login. A login
//! adds it to no group itself, because only a round sees whether a group passes to other people, and hides its history.

use std::collections::BTreeSet;
use std::time::Instant;

use stentor_engine::FormatChange;
use stentor_entity_core::groups::GroupRecord;
use stentor_logins::ldap::{LdapListing, LdapProvider};
use stentor_xmpp::BareJid;

use super::matching::GroupMatches;
use crate::groups::directory_groups;
use crate::providers::{LimitedProvider, ProviderRegistry};
use crate::{ControlError, ControlResult};

/// The result of the last listing that a first login has caused. The logins that have waited for it share it.
pub(in crate::providers) struct NewcomerListing {
    domain: String,
    begun: Instant,
    restricted: ControlResult<BTreeSet<String>>,
}

/// The localparts of the people whom a listing has in a restricted group, or in a new group that inherits a restriction.
/// Fails if the domain has restricted groups, and the listing does not show who is in them.
pub(super) fn restricted_people(
    listing: &LdapListing,
    mut stored: Vec<(String, GroupRecord)>,
    relinks: bool,
) -> ControlResult<BTreeSet<String>> {
    let Some(groups) = &listing.groups else { return Ok(BTreeSet::new()) };
    if !has_restricted(&stored) {
        return Ok(BTreeSet::new());
    }
    let unknown =
        |why: &str| ControlError::unavailable(format!("it is not known who is in a restricted group: {why}"));
    let groups = groups.as_ref().map_err(|why| unknown(&why.0))?;
    if groups.iter().all(|group| group.members.is_empty()) {
        stored.retain(|(_, head)| !head.is_dormant && head.size > 0);
        return if has_restricted(&stored) {
            Err(unknown("no group has any users"))
        } else {
            Ok(BTreeSet::new())
        };
    }
    let GroupMatches { pairs, ambiguous, .. } = GroupMatches::new(groups, stored, relinks);
    let restricted = pairs.into_iter().chain(ambiguous).filter(|pair| pair.is_restricted);
    Ok(restricted.flat_map(|pair| pair.listed.members).collect())
}

fn has_restricted(groups: &[(String, GroupRecord)]) -> bool {
    groups.iter().any(|(_, head)| head.is_restricted)
}

impl ProviderRegistry {
    /// True if the account that a first login creates has to be restricted. It lists the whole directory, so that it agrees
    /// with a round about nested and primary groups, but only for a domain with restricted groups.
    pub(in crate::providers) async fn is_restricted_newcomer(
        &self,
        provider: &LimitedProvider,
        ldap: &LdapProvider,
        account: &BareJid,
    ) -> ControlResult<bool> {
        if ldap.settings().schema.group_base.is_empty()
            || !self.administration.level().allows(FormatChange::KeptRestrictions)
        {
            return Ok(false);
        }
        let domain = account.domain();
        let asked = Instant::now();
        let stored = directory_groups(&self.administration, domain).await?;
        if !has_restricted(&stored) {
            return Ok(false);
        }
        let _queue_permit = provider.enter_queue().map_err(ControlError::unavailable)?;
        let mut last = provider.newcomer_listing.lock().await;
        let listing = match last.take_if(|last| last.domain == domain && last.begun >= asked) {
            Some(listing) => listing,
            None => {
                let begun = Instant::now();
                let listing = ldap.list(domain).await.map_err(ControlError::unavailable);
                let restricted = listing.and_then(|listing| restricted_people(&listing, stored, false));
                NewcomerListing { domain: domain.to_owned(), begun, restricted }
            }
        };
        match &last.insert(listing).restricted {
            Ok(people) => Ok(account.local().is_some_and(|name| people.contains(name))),
            Err(error) => Err(error.clone()),
        }
    }
}
