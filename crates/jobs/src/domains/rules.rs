//! Changes the rules that the catalog stores: defaults for new rooms, bans, blocks and block lists.

use std::time::Instant;

use stentor_entities::Rules;
use stentor_entities::catalog::Change;
use tokio::time::sleep;

use super::Keeper;
use crate::limits::{DOMAIN_CHANGE_TIME, DOMAIN_RETRY_PAUSE, RULES_BYTES_MAX};
use crate::{Answer, ControlError};

impl Keeper {
    /// Changes the rules of a host, or of all. Returns the earlier ones when all members have the new ones. `change` is
    /// called again if another change comes first.
    pub async fn change_rules(&self, host: &str, change: impl Fn(&mut Rules) -> Answer<()>) -> Answer<Rules> {
        let turn = self.changing.lock().await;
        let (begun, unannounced) = (Instant::now(), self.unannounced());
        let earlier = loop {
            let position = self.catch_up().await?.position;
            let earlier =
                self.administration.hosts().domains.rules(host).cloned().unwrap_or_else(|| Rules::none(host));
            let mut rules = earlier.clone();
            change(&mut rules)?;
            if rules.banned.iter().chain(&rules.blocked).map(String::len).sum::<usize>() > RULES_BYTES_MAX {
                return Err(ControlError::refused(format!(
                    "the banned addresses and blocked servers can have {RULES_BYTES_MAX} bytes together: remove some, \
                     and block their domains by federation.blocked"
                )));
            }
            if rules == earlier || self.commit(Change::of_rules(rules), position).await? {
                break earlier;
            }
            if begun.elapsed() >= DOMAIN_CHANGE_TIME {
                return Err(ControlError::timed_out("the change was not confirmed in time; repeat it"));
            }
            sleep(DOMAIN_RETRY_PAUSE).await;
        };
        drop(turn);
        unannounced.announce().await?;
        Ok(earlier)
    }
}
