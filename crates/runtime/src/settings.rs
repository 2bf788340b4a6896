//! The settings of the entities, with the table of domains. They are replaced as a whole, and an entity takes the new
//! ones before its next event. So a change costs nothing for entities that rest.

use crate::level::Raising;
use crate::local::Local;
use crate::start::{Administration, Derive};
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use stentor_cluster::arbiter::Driver;
use stentor_cluster::wire::Source;
use stentor_engine::{Ask, Command, Event};
use stentor_entities::{Domains, Host, Hosts};

pub(crate) struct Settings {
    hosts: ArcSwap<Hosts>,
    /// The number of changes. It grows after the settings were replaced.
    generation: AtomicU32,
    changing: Mutex<()>,
    pub(crate) raising: Raising,
}

impl Settings {
    pub(crate) fn new(hosts: Arc<Hosts>) -> Self {
        Self {
            hosts: ArcSwap::new(hosts),
            generation: AtomicU32::new(0),
            changing: Mutex::new(()),
            raising: Raising::default(),
        }
    }

    pub(crate) fn hosts(&self) -> Arc<Hosts> {
        self.hosts.load_full()
    }

    /// Settings that are read after this call have at least this generation.
    pub(crate) fn generation(&self) -> u32 {
        self.generation.load(Ordering::Acquire)
    }

    pub(crate) fn replace(&self, next: impl FnOnce(&Hosts) -> Hosts) {
        let _changing = self.changing.lock();
        self.hosts.store(Arc::new(next(&self.hosts())));
        self.generation.fetch_add(1, Ordering::Release);
    }
}

impl Administration {
    /// Replaces the settings, as [`Hosts::instead_of`] does. Every later event is handled with them.
    pub fn reconfigure(&self, hosts: Hosts, derive: Derive) {
        self.shared.settings.replace(|before| hosts.instead_of(before));
        self.shared.derive.store(Arc::new(derive));
    }

    /// Changes the table of domains. Every later event is handled with the new one. `change` returns the hosts that
    /// it has closed. Their loaded entities get an event, so that their sessions end.
    pub fn change_domains(&self, change: impl FnOnce(&mut Domains) -> Vec<Arc<Host>>) {
        let mut closed = HashSet::new();
        self.shared.settings.replace(|before| {
            let mut hosts = before.clone();
            closed.extend(change(&mut hosts.domains).iter().flat_map(|host| host.names()));
            hosts
        });
        if closed.is_empty() {
            return;
        }
        let closed = Arc::new(closed);
        for arbiter in 0..self.shared.arbiters() {
            let closed = Arc::clone(&closed);
            self.shared.place_on(arbiter.into(), move || {
                crate::local::with(|local| local.wake_domains(&closed));
            });
        }
    }
}

impl Local {
    fn wake_domains(&mut self, domains: &HashSet<Arc<str>>) {
        let keys: Vec<_> =
            self.entities.keys().filter(|key| domains.contains(key.jid().domain())).cloned().collect();
        for key in keys {
            // No question has the number 0, so nobody gets the answer.
            self.decide().dispatch(Source::Member, key, Event::Command(Ask(0), Command::Settle));
        }
        self.flush();
    }
}
