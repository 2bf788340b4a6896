//! The plan of a run, which depends on its seed: the participants, the length, and the faults with their frequency.

use crate::random::Random;
use stentor_cluster::link::LinkLimits;

/// The plan of a run. Chances are per mille, times are milliseconds of the simulated clock.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub members: usize,
    pub accounts: u64,
    pub clients: u64,
    pub arbiters: u16,
    /// True if the server stores messages.
    pub keeps: bool,
    /// How long there are faults and load.
    pub length: u64,
    /// The mean time between crashes. `None`: there are none.
    pub crash_every: Option<u64>,
    /// The longest commit.
    pub commit_most: u64,
    /// The chance that a commit fails, which ends the process.
    pub commit_fails: u64,
    /// The chance that a batch has a refused owner.
    pub commit_refused: u64,
    /// The chance that a full gate refuses a forward.
    pub forward_refused: u64,
    /// The chance that a message within the process is delayed, and the longest delay.
    pub held_up: u64,
    pub held_up_most: u64,
    /// The longest delay between a client and its session.
    pub network_most: u64,
    /// The chance that an action of a client loses its connection.
    pub connection_lost: u64,
    /// True if the wall clock may stand still or jump.
    pub clock_is_wrong: bool,
    pub resume_seconds: u32,
    pub offline_messages_max: usize,
    pub outbox_max: usize,
    pub errors_max: usize,
    /// The longest time between two actions of a client.
    pub pause_most: u64,
    /// The chance that an action is a burst of many messages.
    pub burst: u64,
    /// How long an idle entity stays loaded.
    pub idle: u64,
    /// The longest delay between two members.
    pub link_most: u64,
    /// The chance that a datagram between members is lost, and that it arrives twice.
    pub datagrams_lost: u64,
    pub datagrams_doubled: u64,
    pub link_limits: LinkLimits,
    /// The number of faults of members, links and the store. One more member is killed in addition.
    pub faults: u64,
    /// How many times a member leaves by plan during faults, if possible.
    pub drains: u64,
}

/// The time for members to join a cluster, and for creating accounts.
const SET_UP_CLUSTER: u64 = 30_000;

/// A random number from 1 to `most`, with the chance `often`. Otherwise zero.
fn few(random: &mut Random, often: u64, most: u64) -> u64 {
    if random.chance(often) { random.between(1, most) } else { 0 }
}

impl Plan {
    /// True if the server has archives. This is so for half of the runs that store messages. The choice uses no
    /// random number, so that older seeds keep their meaning.
    pub(crate) fn has_archives(&self) -> bool {
        self.keeps && self.length.is_multiple_of(2)
    }

    /// True if notifications are stored, and no limit refuses them.
    pub(crate) fn has_room_for_nodes(&self) -> bool {
        self.keeps && self.offline_messages_max >= 1_000 && self.burst == 0
    }

    pub(crate) fn new(random: &mut Random, members: usize) -> Self {
        if members == 1 { Self::alone(random) } else { Self::cluster(random, members) }
    }

    fn alone(random: &mut Random) -> Self {
        let accounts = random.between(2, 4);
        let keeps = random.chance(900);
        let is_small = random.below(8);
        Self {
            members: 1,
            accounts,
            clients: accounts + random.between(0, 4),
            arbiters: random.between(1, 3) as u16,
            keeps,
            length: random.between(20_000, 150_000),
            crash_every: (keeps && random.chance(650)).then(|| random.between(4_000, 60_000)),
            commit_most: *random.pick(&[2, 20, 300, 3_000]).unwrap_or(&2),
            commit_fails: if keeps { few(random, 200, 5) } else { 0 },
            commit_refused: if keeps { few(random, 400, 30) } else { 0 },
            forward_refused: few(random, 400, 300),
            held_up: few(random, 500, 200),
            held_up_most: random.between(5, 2_000),
            network_most: *random.pick(&[2, 50, 1_000]).unwrap_or(&2),
            connection_lost: few(random, 800, 150),
            clock_is_wrong: random.chance(300),
            resume_seconds: random.between(5, 90) as u32,
            offline_messages_max: if matches!(is_small, 0 | 2) {
                random.between(3, 20) as usize
            } else {
                1_000
            },
            outbox_max: if matches!(is_small, 1 | 2) { random.between(2, 20) as usize } else { 1_000 },
            errors_max: if is_small == 2 { random.below(20) as usize } else { 1_024 },
            pause_most: *random.pick(&[300, 2_000, 8_000]).unwrap_or(&300),
            burst: if is_small > 1 && random.chance(150) { 20 } else { 0 },
            idle: random.between(2_000, 60_000),
            link_most: 0,
            datagrams_lost: 0,
            datagrams_doubled: 0,
            link_limits: LinkLimits::default(),
            faults: 0,
            drains: 0,
        }
    }

    fn cluster(random: &mut Random, members: usize) -> Self {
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
            clients: 30 + random.between(0, 6),
            arbiters: random.between(1, 3) as u16,
            keeps: true,
            length: SET_UP_CLUSTER + random.between(30_000, 60_000),
            crash_every: None,
            commit_most: *random.pick(&[2, 10, 60]).unwrap_or(&2),
            commit_fails: 0,
            commit_refused: few(random, 200, 10),
            forward_refused: few(random, 300, 100),
            held_up: few(random, 300, 100),
            held_up_most: random.between(5, 1_000),
            network_most: *random.pick(&[2, 50, 300]).unwrap_or(&2),
            connection_lost: few(random, 800, 100),
            clock_is_wrong: random.chance(300),
            resume_seconds: random.between(20, 90) as u32,
            offline_messages_max: 1_000,
            outbox_max: 1_000,
            errors_max: 1_024,
            pause_most: *random.pick(&[1_000, 2_000]).unwrap_or(&1_000),
            burst: 0,
            idle: random.between(2_000, 60_000),
            link_most: *random.pick(&[1, 10, 100]).unwrap_or(&1),
            datagrams_lost: few(random, 500, 300),
            datagrams_doubled: few(random, 500, 100),
            link_limits: if random.chance(300) { small } else { LinkLimits::default() },
            faults: random.between(6, 10),
            drains: random.below(3),
        }
    }

    /// The plan for a crowd: no faults, and short delays. There are no `accounts`, because a member that gains a slot
    /// would look through all of them. No slot moves once the crowd is online.
    pub(crate) fn crowd(members: usize) -> Self {
        Self {
            members,
            accounts: 0,
            clients: 0,
            arbiters: 4,
            keeps: true,
            length: 0,
            crash_every: None,
            commit_most: 2,
            commit_fails: 0,
            commit_refused: 0,
            forward_refused: 0,
            held_up: 0,
            held_up_most: 0,
            network_most: 2,
            connection_lost: 0,
            clock_is_wrong: false,
            resume_seconds: 300,
            offline_messages_max: 1_000,
            outbox_max: 1_000,
            errors_max: 1_024,
            pause_most: 0,
            burst: 0,
            idle: 600_000,
            link_most: 2,
            datagrams_lost: 0,
            datagrams_doubled: 0,
            link_limits: LinkLimits::default(),
            faults: 0,
            drains: 0,
        }
    }

    /// How long it takes until all members have their slots and accounts.
    pub(crate) fn set_up(&self) -> u64 {
        if self.members == 1 { 2_000 } else { SET_UP_CLUSTER }
    }

    /// Ends all faults, so that everything under way can finish.
    pub(crate) fn heal(&mut self) {
        self.crash_every = None;
        self.commit_most = self.commit_most.min(20);
        self.commit_fails = 0;
        self.commit_refused = 0;
        self.forward_refused = 0;
        self.held_up = 0;
        self.network_most = self.network_most.min(50);
        self.connection_lost = 0;
        self.datagrams_lost = 0;
        self.datagrams_doubled = 0;
    }
}
