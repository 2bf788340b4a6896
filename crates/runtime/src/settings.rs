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
use stentor_engine::{EntityCommand, EntityEvent, EntityKey, RequestId};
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
        self.replace_settings(|before| hosts.inherit_from(before));
        self.shared.derive.store(Arc::new(key_deriver));
    }

    /// Changes the table of domains. Every later event is handled with the new one. `change` returns the hosts that
    /// it has closed. Their loaded entities get an event, so that their sessions end.
    pub fn change_domains(&self, change: impl FnOnce(&mut DomainTable) -> Vec<Arc<VirtualHost>>) {
        let mut closed = HashSet::new();
        self.replace_settings(|before| {
            let mut hosts = before.clone();
            let closed_hosts = change(&mut hosts.domains);
            closed.extend(closed_hosts.iter().flat_map(|host| hosts.domains.claimed_domains(host)));
            hosts
        });
        if !closed.is_empty() {
            self.wake_entities(move |key| closed.contains(key.jid().domain()));
        }
    }

    /// Replaces the settings. If that ends the block of a server, the loaded accounts get an event, so that their
    /// clients get what the block has held back.
    fn replace_settings(&self, next: impl FnOnce(&Hosts) -> Hosts) {
        let mut is_block_lifted = false;
        self.shared.settings.replace(|before| {
            let hosts = next(before);
            is_block_lifted = hosts.lifts_server_block_of(before);
            hosts
        });
        if is_block_lifted {
            self.wake_entities(|key| matches!(key, EntityKey::User(_)));
        }
    }

    /// Sends an event to the loaded entities that `is_selected` selects, so that they take the new settings now.
    fn wake_entities(&self, is_selected: impl Fn(&EntityKey) -> bool + Send + Sync + 'static) {
        let is_selected = Arc::new(is_selected);
        for arbiter in 0..self.shared.arbiters() {
            let is_selected = Arc::clone(&is_selected);
            self.shared.spawn_on(arbiter.into(), move || {
                crate::local::with(|local| local.wake_entities(&*is_selected));
            });
        }
    }
}

impl LocalArbiter {
    fn wake_entities(&mut self, is_selected: &impl Fn(&EntityKey) -> bool) {
        let keys: Vec<_> = self.entities.keys().filter(|key| is_selected(key)).cloned().collect();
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
