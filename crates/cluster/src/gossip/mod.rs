//! Gossip: which members are alive, and which version of the routing table they have. Gossip only gives hints.
//! Decisions are made by the store, and the cluster works without gossip, only slower.
//!
//! [`Gossip`] wraps the library foca (SWIM with suspicion), and puts its messages into sealed datagrams ([`seal`]).
//! It has no socket, no clock and no randomness. Its caller passes in datagrams, the time and a seed, and it returns
//! [`GossipOutput`]s. It adds what foca lacks:
//! - foca never recovers by itself from an empty list of members. So this member announces itself to members of the
//!   routing table as long as foca's list lacks them.
//! - If many members join at once, foca takes minutes until all know each other. So every few seconds, a member
//!   exchanges its whole list with another member, over the link.
//! - Each datagram is accepted once ([`replay`]), and none from a member that has left the table.
//!
//! A datagram's plaintext: its number (8 bytes) | the sender's version of the table (8) | foca's message, which
//! begins with the sender's identity.

mod foca_runtime;
mod identity;
mod member_list;
mod replay;
mod seal;

use bytes::{Buf, Bytes};
use chacha20::ChaCha20Rng;
use chacha20::rand_core::{Rng, SeedableRng};
use core::net::SocketAddr;
use core::time::Duration;
use foca::{Foca, NoCustomBroadcast, State};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{ClusterMemberId, RoutingTable};

use crate::limits::{
    GOSSIP_ANNOUNCE_ALONE_INTERVAL, GOSSIP_ANNOUNCE_MISSING_INTERVAL, GOSSIP_ANNOUNCE_MISSING_MAX,
    GOSSIP_SYNC_INTERVAL,
};
use crate::{GossipHint, PeerMessage};
use foca_runtime::{FocaTimers, config};
use identity::{GossipCodec, GossipIdentity, read_identity};
use member_list::ClusterMemberList;
use replay::ReplayFilter;
pub use seal::{GossipCipher, GossipKeys};

/// Bytes of a plaintext before foca's message.
const PREFIX_BYTES: usize = 16;

/// The settings of a member's gossip.
#[derive(Debug)]
pub struct GossipConfig {
    /// The member's id. Each incarnation has its own [`Gossip`].
    pub member: ClusterMemberId,
    /// The address at which it receives datagrams.
    pub address: SocketAddr,
    /// The cluster's id.
    pub cluster: Box<str>,
    /// The cluster's keys.
    pub keys: GossipKeys,
}

/// An action for the caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GossipOutput {
    /// Send a datagram.
    Send {
        /// The receiver's address.
        to: SocketAddr,
        /// The bytes, at most [`crate::limits::GOSSIP_DATAGRAM_BYTES_MAX`].
        datagram: Vec<u8>,
    },
    /// Send a message to a member, over the link. Without a link it is dropped, because another message follows in
    /// seconds.
    SendOnLink(ClusterMemberId, PeerMessage),
    /// Gossip has observed a change.
    Event(GossipEvent),
}

/// An observation of gossip. Any of them may be wrong or late.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GossipEvent {
    /// The member is alive. Before, it was unknown, dead or suspected.
    Up(ClusterMemberId),
    /// The member did not respond. It counts as dead if nobody receives a sign of it for three seconds.
    Suspected(ClusterMemberId),
    /// The member is dead, or has left.
    Down(ClusterMemberId),
    /// The member has a later version of the table than this one. Repeated for each datagram that shows it.
    NewerTable {
        /// The member.
        member: ClusterMemberId,
        /// Its version of the table.
        version: u64,
    },
}

impl GossipEvent {
    /// The hint for the slot coordinator, if any. There is none for members that are alive or dead for good, because
    /// their leases show that as well.
    pub fn hint(self) -> Option<GossipHint> {
        match self {
            Self::Suspected(member) => Some(GossipHint::Suspected(member)),
            Self::NewerTable { version, .. } => Some(GossipHint::Version(version)),
            Self::Up(_) | Self::Down(_) => None,
        }
    }
}

/// Why a datagram or a list of members was refused. The state is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GossipError {
    /// It is too short or too long, or its message cannot be read.
    Malformed,
    /// It has another version of the format.
    Version,
    /// It is sealed with an unknown key.
    Key,
    /// The seal is broken, or was made for another cluster.
    Forged,
    /// It was accepted before.
    Replayed,
    /// The sender has left the table, or there are more senders than a cluster can have.
    UnknownSender,
    /// foca did not accept it.
    Unexpected,
}

/// The gossip state machine of one member. It wraps foca, and has no socket and no clock.
pub struct Gossip {
    foca: Foca<GossipIdentity, GossipCodec, ChaCha20Rng, NoCustomBroadcast>,
    timers: FocaTimers,
    seal: GossipCipher,
    rng: ChaCha20Rng,
    replay: ReplayFilter,
    /// The number of the last datagram.
    number: u64,
    version: u64,
    /// The other members of the table, with their addresses for gossip.
    known: BTreeMap<ClusterMemberId, SocketAddr>,
    /// The highest member id in the table. A member with a lower id that is not in the table has left.
    highest: ClusterMemberId,
    /// The members that were reported as alive, and whether each is suspected.
    view: BTreeMap<ClusterMemberId, bool>,
    announce_at: Duration,
    sync_at: Duration,
    rejections: BTreeMap<GossipError, u64>,
}

/// Shows the identity and the list of members, but no keys.
impl core::fmt::Debug for Gossip {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Gossip")
            .field("version", &self.version)
            .field("view", &self.view)
            .finish_non_exhaustive()
    }
}

impl Gossip {
    /// A member that knows no other one yet. The clock of `now` must continue while the system sleeps and when the
    /// program restarts. `seed` must be real randomness, and be used once.
    pub fn new(config: GossipConfig, seed: [u8; 32], now: Duration) -> Self {
        let mut rng = ChaCha20Rng::from_seed(seed);
        let mut choices = [0; 32];
        rng.fill_bytes(&mut choices);
        let identity = GossipIdentity::new(config.member, config.address);
        let foca = Foca::new(identity, foca_runtime::config(1), ChaCha20Rng::from_seed(choices), GossipCodec);
        // A random delay, so that members which start together do not exchange their lists together.
        let phase = GOSSIP_SYNC_INTERVAL * (rng.next_u32() >> 16) / (1 << 16);
        Self {
            foca,
            timers: FocaTimers::default(),
            seal: GossipCipher::new(&config.cluster, config.keys),
            rng,
            replay: ReplayFilter::default(),
            // The time in microseconds, so that the numbers still grow if the program restarts with the same
            // incarnation.
            number: u64::try_from(now.as_micros()).unwrap_or(0),
            version: 0,
            known: BTreeMap::new(),
            highest: ClusterMemberId(0),
            view: BTreeMap::new(),
            announce_at: now,
            sync_at: now + phase,
            rejections: BTreeMap::new(),
        }
    }

    /// Installs a newer table. It shows the members to announce to, and those that have left.
    pub fn set_table(&mut self, table: &RoutingTable, now: Duration) {
        let ours = self.foca.identity().member;
        self.version = table.version();
        let others = table.members().iter().filter(|(id, _)| **id != ours);
        self.known = others.map(|(id, member)| (*id, member.info.gossip)).collect();
        self.highest = table.members().keys().next_back().copied().unwrap_or(ClusterMemberId(0));
        let known = &self.known;
        let highest = self.highest;
        self.replay.retain(|sender| known.contains_key(&sender) || sender > highest);
        // foca refuses only a change of settings that must stay constant, and `config` keeps those constant.
        let _ = self.foca.set_config(config(table.members().len()));
        self.announce_at = self.announce_at.min(now);
    }

    /// Replaces the keys.
    pub fn set_keys(&mut self, keys: GossipKeys) {
        self.seal.set_keys(keys);
    }

    /// When [`Gossip::handle_timeout`] must be called next.
    pub fn next_deadline(&self) -> Duration {
        self.timers
            .next_deadline()
            .into_iter()
            .chain([self.announce_at, self.sync_at])
            .min()
            .unwrap_or(self.sync_at)
    }

    /// The members that seem to be alive, including suspected ones.
    pub fn alive(&self) -> impl Iterator<Item = ClusterMemberId> + '_ {
        self.view.keys().copied()
    }

    /// The number of refused datagrams and lists, by reason.
    pub fn rejections(&self) -> &BTreeMap<GossipError, u64> {
        &self.rejections
    }

    /// Does everything that is due at `now`.
    pub fn handle_timeout(&mut self, now: Duration, out: &mut Vec<GossipOutput>) {
        while let Some(timer) = self.timers.pop_due(now) {
            // After an error, the next timer tries again.
            self.with_foca(now, out, |foca, runtime| foca.handle_timer(timer, runtime)).ok();
        }
        if self.announce_at <= now {
            self.announce(now, out);
        }
        if self.sync_at <= now {
            self.sync_at = now + GOSSIP_SYNC_INTERVAL;
            if let Some(peer) = self.random_alive_member() {
                out.push(GossipOutput::SendOnLink(peer, self.membership_message(true)));
            }
        }
        self.report_changes(out);
    }

    /// Handles a datagram from any address.
    pub fn handle_datagram(&mut self, now: Duration, datagram: &[u8], out: &mut Vec<GossipOutput>) {
        let result = self.try_handle_datagram(now, datagram, out);
        self.count_rejection(result);
        self.report_changes(out);
    }

    /// Handles the content of another member's [`PeerMessage::Membership`].
    pub fn handle_membership(
        &mut self,
        now: Duration,
        from: ClusterMemberId,
        bytes: &[u8],
        out: &mut Vec<GossipOutput>,
    ) {
        let result = ClusterMemberList::read(bytes).and_then(|member_list| {
            if member_list.wants_response {
                out.push(GossipOutput::SendOnLink(from, self.membership_message(false)));
            }
            let gone = |id| self.has_left(id);
            let members: Vec<_> =
                member_list.members.into_iter().filter(|member| !gone(member.id().member)).collect();
            self.with_foca(now, out, |foca, runtime| foca.apply_many(members.into_iter(), true, runtime))
        });
        self.count_rejection(result);
        self.report_changes(out);
    }

    /// Notifies some other members that this one leaves. The `Gossip` is useless afterwards.
    pub fn leave(&mut self, now: Duration, out: &mut Vec<GossipOutput>) {
        self.with_foca(now, out, |foca, runtime| foca.leave_cluster(runtime)).ok();
    }

    fn try_handle_datagram(
        &mut self,
        now: Duration,
        datagram: &[u8],
        out: &mut Vec<GossipOutput>,
    ) -> Result<(), GossipError> {
        let plaintext = self.seal.open(datagram)?;
        let mut rest = plaintext.as_slice();
        let number = rest.try_get_u64().map_err(|_| GossipError::Malformed)?;
        let version = rest.try_get_u64().map_err(|_| GossipError::Malformed)?;
        let sender = read_identity(&mut &*rest).map_err(|_| GossipError::Malformed)?.member;
        if self.has_left(sender) {
            return Err(GossipError::UnknownSender);
        }
        self.replay.accept(sender, number)?;
        self.with_foca(now, out, |foca, runtime| foca.handle_data(rest, runtime))?;
        if version > self.version {
            out.push(GossipOutput::Event(GossipEvent::NewerTable { member: sender, version }));
        }
        Ok(())
    }

    /// Member ids only grow. If this member has the older table, it takes the sender for one that has left. The next
    /// renewal of the lease shows the newer table, which corrects that.
    fn has_left(&self, member: ClusterMemberId) -> bool {
        let ours = self.foca.identity().member;
        member < self.highest && member != ours && !self.known.contains_key(&member)
    }

    fn announce(&mut self, now: Duration, out: &mut Vec<GossipOutput>) {
        let missing = self.known.iter().filter(|(id, _)| !self.view.contains_key(id));
        let mut missing: Vec<_> = missing.map(|(id, address)| GossipIdentity::new(*id, *address)).collect();
        // Some random members are enough: each that responds names the others.
        for _ in 0..GOSSIP_ANNOUNCE_MISSING_MAX.min(missing.len()) {
            let chosen = self.rng.next_u32() as usize % missing.len();
            let identity = missing.swap_remove(chosen);
            self.with_foca(now, out, |foca, runtime| foca.announce(identity, runtime)).ok();
        }
        let wait = if self.view.is_empty() {
            GOSSIP_ANNOUNCE_ALONE_INTERVAL
        } else {
            GOSSIP_ANNOUNCE_MISSING_INTERVAL
        };
        self.announce_at = now + wait;
    }

    fn random_alive_member(&mut self) -> Option<ClusterMemberId> {
        let chosen = (self.rng.next_u32() as usize).checked_rem(self.view.len())?;
        self.view.keys().nth(chosen).copied()
    }

    fn membership_message(&self, wants_response: bool) -> PeerMessage {
        // foca's list does not contain this member itself.
        let ours = foca::Member::alive(self.foca.identity().clone());
        let members = self.foca.iter_membership_state().chain([&ours]);
        PeerMessage::Membership(Bytes::from(member_list::write(wants_response, members)))
    }

    /// Runs foca, seals the messages that it sends, and keeps its timers.
    fn with_foca(
        &mut self,
        now: Duration,
        out: &mut Vec<GossipOutput>,
        run: impl FnOnce(
            &mut Foca<GossipIdentity, GossipCodec, ChaCha20Rng, NoCustomBroadcast>,
            &mut foca_runtime::FocaRuntime<'_>,
        ) -> Result<(), foca::Error>,
    ) -> Result<(), GossipError> {
        let mut runtime = foca_runtime::FocaRuntime { now, timers: &mut self.timers, sends: Vec::new() };
        let result = run(&mut self.foca, &mut runtime);
        for (to, message) in runtime.sends {
            self.number = self.number.saturating_add(1);
            let mut plaintext = Vec::with_capacity(PREFIX_BYTES + message.len());
            plaintext.extend_from_slice(&self.number.to_be_bytes());
            plaintext.extend_from_slice(&self.version.to_be_bytes());
            plaintext.extend_from_slice(&message);
            if let Some(datagram) = self.seal.seal(&plaintext, &mut self.rng) {
                out.push(GossipOutput::Send { to, datagram });
            }
        }
        result.map_err(|error| match error {
            foca::Error::Decode(_) | foca::Error::MalformedPacket | foca::Error::DataTooBig => {
                GossipError::Malformed
            }
            _ => GossipError::Unexpected,
        })
    }

    fn count_rejection(&mut self, result: Result<(), GossipError>) {
        if let Err(gossip_error) = result {
            *self.rejections.entry(gossip_error).or_default() += 1;
        }
    }

    /// Reports the differences between foca's list of members and the last report.
    fn report_changes(&mut self, out: &mut Vec<GossipOutput>) {
        let mut gone: BTreeSet<_> = self.view.keys().copied().collect();
        for member in self.foca.iter_members() {
            let id = member.id().member;
            let is_suspected = member.state() == State::Suspect;
            gone.remove(&id);
            if self.view.insert(id, is_suspected) != Some(is_suspected) {
                let event = if is_suspected { GossipEvent::Suspected(id) } else { GossipEvent::Up(id) };
                out.push(GossipOutput::Event(event));
            }
        }
        for id in gone {
            self.view.remove(&id);
            out.push(GossipOutput::Event(GossipEvent::Down(id)));
        }
        if self.view.is_empty() && !self.known.is_empty() {
            // foca does nothing by itself while its list is empty.
            self.announce_at = self.announce_at.min(self.sync_at);
        }
    }
}
