//! The cluster as the arbiters see it: the links to other members, and the lease.

use super::Input;
use super::clock::now_ms;
use super::links::{Channel, Tls};
use crate::members::Peers;
use crate::start::Shared;
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use stentor_cluster::arbiter::{Report, ToMember, rerouted};
use stentor_engine::MemberId;
use tokio::sync::mpsc::UnboundedSender;

/// State that the cluster's thread changes and the arbiters read.
pub(super) struct Ways {
    channels: RwLock<BTreeMap<MemberId, Arc<Channel>>>,
    /// Effects may leave until this time.
    lease: AtomicU64,
    /// The version of the installed table.
    version: AtomicU64,
    shared: RwLock<Weak<Shared>>,
    /// The certificates for the next connections.
    tls: Mutex<Tls>,
    inputs: UnboundedSender<Input>,
}

impl Ways {
    pub(super) fn new(tls: Tls, inputs: UnboundedSender<Input>) -> Self {
        Self {
            channels: RwLock::default(),
            lease: AtomicU64::new(0),
            version: AtomicU64::new(0),
            shared: RwLock::default(),
            tls: Mutex::new(tls),
            inputs,
        }
    }

    pub(super) fn add(&self, member: MemberId, channel: Arc<Channel>) {
        self.channels.write().insert(member, channel);
    }

    pub(super) fn remove(&self, member: MemberId) {
        self.channels.write().remove(&member);
    }

    pub(super) fn run(&self, shared: &Arc<Shared>) {
        *self.shared.write() = Arc::downgrade(shared);
    }

    pub(super) fn installed(&self, version: u64) {
        self.version.store(version, Ordering::SeqCst);
    }

    /// Extends the lease. Returns whether the old one may have run out, so that effects may be waiting. An arbiter
    /// reads the clock first and the lease second (`may_release`), and this does the reverse. So it notices every
    /// arbiter that saw the old lease as over.
    pub(super) fn extend(&self, until: u64) -> bool {
        let before = self.lease.swap(until, Ordering::SeqCst);
        now_ms() >= before
    }

    /// Ends the lease. No effect may leave any more.
    pub(super) fn end_lease(&self) {
        self.lease.store(0, Ordering::SeqCst);
    }

    /// The remaining time of the lease, in ms.
    pub(super) fn lease_left(&self) -> u64 {
        let now = now_ms();
        self.lease.load(Ordering::SeqCst).saturating_sub(now)
    }

    /// Sends an input to the cluster's thread. It is dropped if the thread has ended.
    pub(super) fn tell(&self, input: Input) {
        let _ = self.inputs.send(input);
    }

    /// The version of the installed table. Every arbiter has it, or gets it before anything that is sent to it after
    /// this call.
    pub(super) fn version(&self) -> u64 {
        self.version.load(Ordering::SeqCst)
    }

    pub(super) fn tls(&self) -> Tls {
        self.tls.lock().clone()
    }

    pub(super) fn set_tls(&self, tls: Tls) {
        *self.tls.lock() = tls;
    }

    /// The cluster's thread has ended. No effect leaves, and all links are closed.
    pub(super) fn end(&self) {
        self.end_lease();
        for channel in self.channels.write().values() {
            channel.close();
        }
    }

    fn channel(&self, member: MemberId) -> Option<Arc<Channel>> {
        self.channels.read().get(&member).cloned()
    }

    /// Messages for a member that was removed. Their sender used an older table, so events are routed again by the
    /// current one. If there is no newer table, the messages are returned.
    fn nowhere(&self, version: u64, items: Vec<ToMember>, member: MemberId) -> Vec<ToMember> {
        let installed = self.version();
        let shared = self.shared.read().upgrade();
        match shared {
            Some(shared) if version < installed => {
                shared.from_member(member, rerouted(installed, items));
                Vec::new()
            }
            _ => items,
        }
    }
}

impl Peers for Ways {
    fn send(&self, member: MemberId, version: u64, items: Vec<ToMember>) -> Vec<ToMember> {
        let Some(channel) = self.channel(member) else { return self.nowhere(version, items, member) };
        channel.send(version, items).unwrap_or_else(|items| self.nowhere(version, items, member))
    }

    fn has_crowded_link(&self) -> bool {
        let channels = self.channels.read();
        channels.values().any(|channel| channel.is_crowded())
    }

    fn report(&self, report: Report) {
        self.tell(Input::Report(report));
    }

    fn may_release(&self) -> bool {
        // The order matters: see `extend`.
        let now = now_ms();
        now < self.lease.load(Ordering::SeqCst)
    }
}
