//! Changes the rules that the catalog stores: defaults for new rooms, bans, blocks and block lists.

use std::time::Instant;

use stentor_entity_core::HostRules;
use stentor_entity_core::catalog::CatalogChange;
use tokio::time::sleep;

use super::CatalogSync;
use crate::limits::{DOMAIN_CHANGE_TIMEOUT, DOMAIN_RETRY_DELAY, RULES_BYTES_MAX};
use crate::{ControlError, ControlResult};

impl CatalogSync {
    /// Changes the rules of a host, or of all. Returns the earlier ones when all members have the new ones. `change` is
    /// called again if another change comes first.
    pub async fn change_rules(
        &self,
        host: &str,
        change: impl Fn(&mut HostRules) -> ControlResult<()>,
    ) -> ControlResult<HostRules> {
        let guard = self.change_lock.lock().await;
        let begun = Instant::now();
        let unannounced = self.announce_guard();
        let earlier = loop {
            let position = self.catch_up().await?.position;
            let earlier = self
                .administration
                .hosts()
                .domains
                .rules(host)
                .cloned()
                .unwrap_or_else(|| HostRules::empty(host));
            let mut rules = earlier.clone();
            change(&mut rules)?;
            if rules.banned.iter().chain(&rules.blocked).map(String::len).sum::<usize>() > RULES_BYTES_MAX {
                return Err(ControlError::refused(format!(
                    "the banned addresses and blocked servers exceed their combined limit of \
                     {RULES_BYTES_MAX} bytes: remove some, and block their domains with \
                     federation.blocked"
                )));
            }
            if rules == earlier || self.commit(CatalogChange::from_rules(rules), position).await? {
                break earlier;
            }
            if begun.elapsed() >= DOMAIN_CHANGE_TIMEOUT {
                return Err(ControlError::timed_out("the change was not confirmed in time; try again"));
            }
            sleep(DOMAIN_RETRY_DELAY).await;
        };
        drop(guard);
        unannounced.announce().await?;
        Ok(earlier)
    }
}
