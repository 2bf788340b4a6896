//! Drops idle entities, which are loaded again when they receive an event.

use super::Scenario;
use stentor_engine::{CommandReply, EntityCommand, EntityEvent, EntityKey, RequestId};
use stentor_entity_core::ArchiveRetention;
use stentor_store::{IndexEntry, OwnerList};

impl Scenario {
    /// Drops all entities that may be dropped. Their timers stay set.
    pub fn drops_idle(&mut self) {
        self.shells.retain(|_, shell| !shell.may_stop());
    }

    /// Loads all entities that have entries in their logs, as a member does when it gets a slot.
    pub fn wakes_all(&mut self) {
        let owners =
            self.memory.rows().filter_map(|row| EntityKey::from_parts(row.owner.kind, &row.owner.address));
        let owners: std::collections::BTreeSet<EntityKey> = owners.collect();
        for owner in owners.into_iter().filter(|owner| !self.log_of(owner).is_empty()).collect::<Vec<_>>() {
            self.dispatch(owner, EntityEvent::Command(RequestId(0), EntityCommand::Flush));
        }
    }

    /// Runs the runtime's hourly expiry: the owners that the store lists as due remove their old messages. Returns
    /// their addresses.
    pub fn expires(&mut self) -> Vec<String> {
        let today = u32::try_from(self.now.unix / 86_400_000).unwrap();
        let mut lists = vec![OwnerList::Expired(today)];
        for stentor_entity_core::ServedDomain { host, profile, .. } in self.hosts.domains.configured() {
            let ArchiveRetention::Days(days) = profile.archive else { continue };
            let domains = [&*host.domain].into_iter().chain(self.hosts.muc_domain(&host.domain));
            lists
                .extend(domains.map(|domain| OwnerList::Before { domain: domain.into(), day: today - days }));
        }
        let mut due = Vec::new();
        for list in lists {
            for IndexEntry { owner, .. } in self.memory.index_entries(&list, None, usize::MAX) {
                self.dispatch(
                    EntityKey::from_parts(owner.kind, &owner.address).unwrap(),
                    EntityEvent::Command(RequestId(0), EntityCommand::Expire),
                );
                self.advance_time(1);
                assert_eq!(self.replies.pop(), Some(CommandReply::Done), "{owner:?}");
                due.push(owner.address.into());
            }
        }
        due
    }

    /// The number of timers that an entity has set.
    pub fn timers_of(&self, owner: &EntityKey) -> usize {
        self.timers.iter().filter(|(_, key, _)| key == owner).count()
    }
}
