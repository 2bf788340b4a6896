//! Drops idle entities, which are loaded again when something comes for them.

use super::Scene;
use stentor_engine::{Ask, Command, Event, Key, Reply};
use stentor_entities::Archive;
use stentor_store::{List, Mark};

impl Scene {
    /// Drops all entities that may be dropped. Their timers stay set.
    pub(crate) fn drops_idle(&mut self) {
        self.shells.retain(|_, shell| !shell.may_stop());
    }

    /// Loads all entities that have entries in their logs, as a member does when it gets a slot.
    pub(crate) fn wakes_all(&mut self) {
        let owners = self.memory.rows().filter_map(|row| Key::from_parts(row.owner.kind, &row.owner.address));
        let owners: std::collections::BTreeSet<Key> = owners.collect();
        for owner in owners.into_iter().filter(|owner| !self.log_of(owner).is_empty()).collect::<Vec<_>>() {
            self.give(owner, Event::Command(Ask(0), Command::Settle));
        }
    }

    /// Does what the runtime does each hour: the owners that the store lists as due remove their old messages. Returns
    /// their addresses.
    pub(crate) fn expires(&mut self) -> Vec<String> {
        let today = u32::try_from(self.now.unix / 86_400_000).unwrap();
        let mut lists = vec![List::Due(today)];
        for stentor_entities::Served { host, profile, .. } in self.hosts.domains.listed() {
            let Archive::Days(days) = profile.archive else { continue };
            let domains = [&*host.domain].into_iter().chain(self.hosts.rooms_of(&host.domain));
            lists.extend(domains.map(|domain| List::Before { domain: domain.into(), day: today - days }));
        }
        let mut due = Vec::new();
        for list in lists {
            for Mark { owner, .. } in self.memory.marks(&list, None, usize::MAX) {
                self.give(
                    Key::from_parts(owner.kind, &owner.address).unwrap(),
                    Event::Command(Ask(0), Command::Expire),
                );
                self.passes(1);
                assert_eq!(self.replies.pop(), Some(Reply::Done), "{owner:?}");
                due.push(owner.address.into());
            }
        }
        due
    }

    /// The number of timers that an entity has set.
    pub(crate) fn timers_of(&self, owner: &Key) -> usize {
        self.timers.iter().filter(|(_, key, _)| key == owner).count()
    }
}
