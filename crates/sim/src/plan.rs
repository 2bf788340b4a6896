//! The plan of a run, which depends on its seed: the participants, the length, and the faults with their frequency.

use crate::SimOptions;
use crate::random::SimRng;
use stentor_cluster::link::LinkLimits;

/// The plan of a run. Chances are per mille, times are milliseconds of the simulated clock.
#[derive(Clone, Debug)]
pub(crate) struct SimPlan {
    pub members: usize,
    pub accounts: u64,
    pub clients: u64,
    pub arbiters: u16,
    /// True if the server stores messages.
    pub stores_messages: bool,
    /// How long there are faults and load.
    pub length: u64,
    /// The mean time between crashes. `None`: there are none.
    pub crash_interval: Option<u64>,
    /// The longest commit.
    pub commit_time_max: u64,
    /// The chance that a commit fails, which ends the process.
    pub commit_fails: u64,
    /// The chance that a batch has a refused owner.
    pub commit_refused: u64,
    /// The chance that a full gate refuses a forward.
    pub forward_refused: u64,
    /// The chance that a message within the process is delayed, and the longest delay.
    pub delay_rate: u64,
    pub delay_max: u64,
    /// The longest delay between a client and its session.
    pub client_delay_max: u64,
    /// The chance that an action of a client loses its connection.
    pub connection_lost: u64,
    /// True if the wall clock may stand still or jump.
    pub has_clock_skew: bool,
    pub resume_seconds: u32,
    pub offline_messages_max: usize,
    pub outbox_max: usize,
    pub errors_max: usize,
    /// The longest time between two actions of a client.
    pub pause_max: u64,
    /// The chance that an action is a burst of many messages.
    pub burst: u64,
    /// How long an idle entity stays loaded.
    pub idle_timeout: u64,
    /// The longest delay between two members.
    pub link_delay_max: u64,
    /// The chance that a datagram between members is lost, and that it arrives twice.
    pub datagrams_lost: u64,
    pub datagrams_duplicated: u64,
    pub link_limits: LinkLimits,
    /// The number of faults of members, links and the store. One more member is killed in addition.
    pub faults: u64,
    /// How many times a member drains and leaves during faults, if possible.
    pub drains: u64,
}

/// The time for members to join a cluster, and for creating accounts.
const CLUSTER_SETUP_TIME: u64 = 30_000;

/// The lowest limit with which a full inbox evicts its oldest messages (`docs/limits.md`).
pub(crate) const EVICTING_LIMIT_MIN: usize = 100;

/// The messages that an inbox holds with [`SimOptions::has_small_inboxes`].
const SMALL_INBOX_MAX: usize = 5;

/// A random number from 1 to `most`, with the chance `often`. Otherwise zero.
fn few(sim_rng: &mut SimRng, often: u64, most: u64) -> u64 {
    if sim_rng.chance(often) { sim_rng.between(1, most) } else { 0 }
}

impl SimPlan {
    /// True if the server has archives. This is so for half of the runs that store messages. The choice uses no
    /// random number, so that older seeds keep their meaning.
    pub(crate) fn has_archives(&self) -> bool {
        self.stores_messages && self.length.is_multiple_of(2)
    }

    /// True if messages and notifications are stored, and no inbox becomes full.
    pub(crate) fn has_room_in_inboxes(&self) -> bool {
        self.stores_messages && self.offline_messages_max >= 1_000 && self.burst == 0
    }

    /// True if an account can store the errors of all messages that a client sends again at a login.
    pub(crate) fn has_room_for_errors(&self) -> bool {
        self.errors_max >= 100 && (self.burst == 0 || self.offline_messages_max >= EVICTING_LIMIT_MIN)
    }

    pub(crate) fn new(sim_rng: &mut SimRng, options: SimOptions) -> Self {
        let mut plan = match options.members {
            1 => Self::standalone(sim_rng),
            members => Self::cluster(sim_rng, members),
        };
        if options.has_small_inboxes {
            plan.offline_messages_max = SMALL_INBOX_MAX;
        }
        plan
    }

    fn standalone(sim_rng: &mut SimRng) -> Self {
        let accounts = sim_rng.between(2, 4);
        let stores_messages = sim_rng.chance(900);
        let is_small = sim_rng.below(8);
        let mut plan = Self {
            members: 1,
            accounts,
            clients: accounts + sim_rng.between(0, 4),
            arbiters: sim_rng.between(1, 3) as u16,
            stores_messages,
            length: sim_rng.between(20_000, 150_000),
            crash_interval: (stores_messages && sim_rng.chance(650)).then(|| sim_rng.between(4_000, 60_000)),
            commit_time_max: *sim_rng.pick(&[2, 20, 300, 3_000]).unwrap_or(&2),
            commit_fails: if stores_messages { few(sim_rng, 200, 5) } else { 0 },
            commit_refused: if stores_messages { few(sim_rng, 400, 30) } else { 0 },
            forward_refused: few(sim_rng, 400, 300),
            delay_rate: few(sim_rng, 500, 200),
            delay_max: sim_rng.between(5, 2_000),
            client_delay_max: *sim_rng.pick(&[2, 50, 1_000]).unwrap_or(&2),
            connection_lost: few(sim_rng, 800, 150),
            has_clock_skew: sim_rng.chance(300),
            resume_seconds: sim_rng.between(5, 90) as u32,
            offline_messages_max: if matches!(is_small, 0 | 2) {
                sim_rng.between(3, 20) as usize
            } else {
                1_000
            },
            outbox_max: if matches!(is_small, 1 | 2) { sim_rng.between(2, 20) as usize } else { 1_000 },
            errors_max: if is_small == 2 { sim_rng.below(20) as usize } else { 1_024 },
            pause_max: *sim_rng.pick(&[300, 2_000, 8_000]).unwrap_or(&300),
            burst: if is_small > 1 && sim_rng.chance(150) { 20 } else { 0 },
            idle_timeout: sim_rng.between(2_000, 60_000),
            link_delay_max: 0,
            datagrams_lost: 0,
            datagrams_duplicated: 0,
            link_limits: LinkLimits::default(),
            faults: 0,
            drains: 0,
        };
        // Some runs with archives have inboxes that one burst fills.
        if plan.offline_messages_max == 1_000 && plan.has_archives() && plan.length.is_multiple_of(8) {
            plan.offline_messages_max = EVICTING_LIMIT_MIN;
            plan.burst = 50;
        }
        plan
    }

    fn cluster(sim_rng: &mut SimRng, members: usize) -> Self {
        let small = LinkLimits {
            events_max: 24,
            bytes_max: 64 * 1024,
            credit_events: 8,
            credit_bytes: 8 * 1024,
            ..LinkLimits::default()
        };
        Self {
            members,
            accounts: 30,
            clients: 30 + sim_rng.between(0, 6),
            arbiters: sim_rng.between(1, 3) as u16,
            stores_messages: true,
            length: CLUSTER_SETUP_TIME + sim_rng.between(30_000, 60_000),
            crash_interval: None,
            commit_time_max: *sim_rng.pick(&[2, 10, 60]).unwrap_or(&2),
            commit_fails: 0,
            commit_refused: few(sim_rng, 200, 10),
            forward_refused: few(sim_rng, 300, 100),
            delay_rate: few(sim_rng, 300, 100),
            delay_max: sim_rng.between(5, 1_000),
            client_delay_max: *sim_rng.pick(&[2, 50, 300]).unwrap_or(&2),
            connection_lost: few(sim_rng, 800, 100),
            has_clock_skew: sim_rng.chance(300),
            resume_seconds: sim_rng.between(20, 90) as u32,
            offline_messages_max: 1_000,
            outbox_max: 1_000,
            errors_max: 1_024,
            pause_max: *sim_rng.pick(&[1_000, 2_000]).unwrap_or(&1_000),
            burst: 0,
            idle_timeout: sim_rng.between(2_000, 60_000),
            link_delay_max: *sim_rng.pick(&[1, 10, 100]).unwrap_or(&1),
            datagrams_lost: few(sim_rng, 500, 300),
            datagrams_duplicated: few(sim_rng, 500, 100),
            link_limits: if sim_rng.chance(300) { small } else { LinkLimits::default() },
            faults: sim_rng.between(6, 10),
            drains: sim_rng.below(3),
        }
    }

    /// The plan for a load run: no faults, and short delays. There are no `accounts`, because a member that gains a
    /// slot would scan all of them. No slot moves once the users are online.
    pub(crate) fn load(members: usize) -> Self {
        Self {
            members,
            accounts: 0,
            clients: 0,
            arbiters: 4,
            stores_messages: true,
            length: 0,
            crash_interval: None,
            commit_time_max: 2,
            commit_fails: 0,
            commit_refused: 0,
            forward_refused: 0,
            delay_rate: 0,
            delay_max: 0,
            client_delay_max: 2,
            connection_lost: 0,
            has_clock_skew: false,
            resume_seconds: 300,
            offline_messages_max: 1_000,
            outbox_max: 1_000,
            errors_max: 1_024,
            pause_max: 0,
            burst: 0,
            idle_timeout: 600_000,
            link_delay_max: 2,
            datagrams_lost: 0,
            datagrams_duplicated: 0,
            link_limits: LinkLimits::default(),
            faults: 0,
            drains: 0,
        }
    }

    /// How long it takes until all members have their slots and accounts.
    pub(crate) fn setup_time(&self) -> u64 {
        if self.members == 1 { 2_000 } else { CLUSTER_SETUP_TIME }
    }

    /// Ends all faults, so that everything in flight can finish.
    pub(crate) fn heal(&mut self) {
        self.crash_interval = None;
        self.commit_time_max = self.commit_time_max.min(20);
        self.commit_fails = 0;
        self.commit_refused = 0;
        self.forward_refused = 0;
        self.delay_rate = 0;
        self.client_delay_max = self.client_delay_max.min(50);
        self.connection_lost = 0;
        self.datagrams_lost = 0;
        self.datagrams_duplicated = 0;
    }
}
