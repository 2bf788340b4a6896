//! The cluster as the arbiters see it: the links to other members, and the lease.

use super::ClusterInput;
use super::clock::now_ms;
use super::links::{ClusterTls, LinkChannel};
use crate::members::ClusterMemberTransport;
use crate::start::RuntimeShared;
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use stentor_cluster::arbiter::{ArbiterReport, ToClusterMember, rerouted};
use stentor_engine::ClusterMemberId;
use tokio::sync::mpsc::UnboundedSender;

/// State that the cluster's thread changes and the arbiters read.
pub(super) struct ClusterLinks {
    channels: RwLock<BTreeMap<ClusterMemberId, Arc<LinkChannel>>>,
    /// Effects may be released until this time.
    lease: AtomicU64,
    /// The version of the installed table.
    version: AtomicU64,
    shared: RwLock<Weak<RuntimeShared>>,
    /// The certificates for the next connections.
    tls: Mutex<ClusterTls>,
    /// How often a CA was removed from `tls`. Each time, all connections are made again.
    ca_removals: AtomicU64,
    inputs: UnboundedSender<ClusterInput>,
}

impl ClusterLinks {
    pub(super) fn new(tls: ClusterTls, inputs: UnboundedSender<ClusterInput>) -> Self {
        Self {
            channels: RwLock::default(),
            lease: AtomicU64::new(0),
            version: AtomicU64::new(0),
            shared: RwLock::default(),
            tls: Mutex::new(tls),
            ca_removals: AtomicU64::new(0),
            inputs,
        }
    }

    pub(super) fn add(&self, member: ClusterMemberId, channel: Arc<LinkChannel>) {
        self.channels.write().insert(member, channel);
    }

    pub(super) fn remove(&self, member: ClusterMemberId) {
        self.channels.write().remove(&member);
    }

    pub(super) fn set_runtime(&self, shared: &Arc<RuntimeShared>) {
        *self.shared.write() = Arc::downgrade(shared);
    }

    pub(super) fn set_version(&self, version: u64) {
        self.version.store(version, Ordering::SeqCst);
    }

    /// Extends the lease. Returns whether the old one may have run out, so that effects may be waiting. An arbiter
    /// reads the clock first and the lease second (`may_release`), and this does the reverse. So it notices every
    /// arbiter that saw the old lease as over.
    pub(super) fn extend_lease(&self, until: u64) -> bool {
        let before = self.lease.swap(until, Ordering::SeqCst);
        now_ms() >= before
    }

    /// Ends the lease. No effect may be released any more.
    pub(super) fn end_lease(&self) {
        self.lease.store(0, Ordering::SeqCst);
    }

    /// The remaining time of the lease, in ms.
    pub(super) fn lease_left(&self) -> u64 {
        let now = now_ms();
        self.lease.load(Ordering::SeqCst).saturating_sub(now)
    }

    /// Sends an input to the cluster's thread. It is dropped if the thread has ended.
    pub(super) fn send_input(&self, input: ClusterInput) {
        let _ = self.inputs.send(input);
    }

    /// The version of the installed table. Every arbiter has it, or gets it before anything that is sent to it after
    /// this call.
    pub(super) fn version(&self) -> u64 {
        self.version.load(Ordering::SeqCst)
    }

    pub(super) fn tls(&self) -> ClusterTls {
        self.tls.lock().clone()
    }

    pub(super) fn set_tls(&self, tls: ClusterTls) {
        let mut current = self.tls.lock();
        if !tls.trusts_cas_of(&current) {
            self.ca_removals.fetch_add(1, Ordering::SeqCst);
        }
        *current = tls;
    }

    /// How often a CA was removed. A connection must end when this changes.
    pub(super) fn ca_removals(&self) -> u64 {
        self.ca_removals.load(Ordering::SeqCst)
    }

    /// Handles the end of the cluster thread: no more effects are released, and all links are closed.
    pub(super) fn end(&self) {
        self.end_lease();
        for channel in self.channels.write().values() {
            channel.close();
        }
    }

    fn channel(&self, member: ClusterMemberId) -> Option<Arc<LinkChannel>> {
        self.channels.read().get(&member).cloned()
    }

    /// Messages for a member that was removed. Their sender used an older table, so events are routed again by the
    /// current one. If there is no newer table, the messages are returned.
    fn reroute(
        &self,
        version: u64,
        items: Vec<ToClusterMember>,
        member: ClusterMemberId,
    ) -> Vec<ToClusterMember> {
        let installed = self.version();
        let shared = self.shared.read().upgrade();
        match shared {
            Some(shared) if version < installed => {
                shared.dispatch_from_member(member, rerouted(installed, items));
                Vec::new()
            }
            _ => items,
        }
    }
}

impl ClusterMemberTransport for ClusterLinks {
    fn send(
        &self,
        member: ClusterMemberId,
        version: u64,
        items: Vec<ToClusterMember>,
    ) -> Vec<ToClusterMember> {
        let Some(channel) = self.channel(member) else { return self.reroute(version, items, member) };
        channel.send(version, items).unwrap_or_else(|items| self.reroute(version, items, member))
    }

    fn has_congested_link(&self) -> bool {
        let channels = self.channels.read();
        channels.values().any(|channel| channel.is_congested())
    }

    fn report(&self, report: ArbiterReport) {
        self.send_input(ClusterInput::Report(report));
    }

    fn may_release(&self) -> bool {
        // The order matters: see `extend_lease`.
        let now = now_ms();
        now < self.lease.load(Ordering::SeqCst)
    }
}
