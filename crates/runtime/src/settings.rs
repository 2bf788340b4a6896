//! The settings of the entities, with the table of domains. They are replaced as a whole, and an entity takes the new
//! ones before its next event. So a change costs nothing for idle entities.

use crate::level::LevelSync;
use crate::local::LocalArbiter;
use crate::start::{KeyDeriver, RuntimeHandle};
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use stentor_cluster::arbiter::ArbiterDriver;
use stentor_cluster::wire::EventSource;
use stentor_engine::{EntityCommand, EntityEvent, RequestId};
use stentor_entity_core::{DomainTable, Hosts, VirtualHost};

pub(crate) struct LiveSettings {
    hosts: ArcSwap<Hosts>,
    /// The number of changes. It grows after the settings were replaced.
    generation: AtomicU32,
    update_lock: Mutex<()>,
    pub(crate) level_sync: LevelSync,
}

impl LiveSettings {
    pub(crate) fn new(hosts: Arc<Hosts>) -> Self {
        Self {
            hosts: ArcSwap::new(hosts),
            generation: AtomicU32::new(0),
            update_lock: Mutex::new(()),
            level_sync: LevelSync::default(),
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
        let _changing = self.update_lock.lock();
        self.hosts.store(Arc::new(next(&self.hosts())));
        self.generation.fetch_add(1, Ordering::Release);
    }
}

impl RuntimeHandle {
    /// Replaces the settings, as [`Hosts::inherit_from`] does. Every later event is handled with them.
    pub fn reconfigure(&self, hosts: Hosts, key_deriver: KeyDeriver) {
        self.shared.settings.replace(|before| hosts.inherit_from(before));
        self.shared.derive.store(Arc::new(key_deriver));
    }

    /// Changes the table of domains. Every later event is handled with the new one. `change` returns the hosts that
    /// it has closed. Their loaded entities get an event, so that their sessions end.
    pub fn change_domains(&self, change: impl FnOnce(&mut DomainTable) -> Vec<Arc<VirtualHost>>) {
        let mut closed = HashSet::new();
        self.shared.settings.replace(|before| {
            let mut hosts = before.clone();
            let closed_hosts = change(&mut hosts.domains);
            closed.extend(closed_hosts.iter().flat_map(|host| hosts.domains.claimed_domains(host)));
            hosts
        });
        if closed.is_empty() {
            return;
        }
        let closed = Arc::new(closed);
        for arbiter in 0..self.shared.arbiters() {
            let closed = Arc::clone(&closed);
            self.shared.spawn_on(arbiter.into(), move || {
                crate::local::with(|local| local.wake_domains(&closed));
            });
        }
    }
}

impl LocalArbiter {
    fn wake_domains(&mut self, domains: &HashSet<Arc<str>>) {
        let keys: Vec<_> =
            self.entities.keys().filter(|key| domains.contains(key.jid().domain())).cloned().collect();
        for key in keys {
            // No request has the id 0, so the reply is discarded.
            self.decide().dispatch(
                EventSource::Member,
                key,
                EntityEvent::Command(RequestId(0), EntityCommand::Flush),
            );
        }
        self.flush();
    }
}
