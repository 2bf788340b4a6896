//! The faults by name.

use clap::ValueEnum;

use crate::chaos::testbed::StoreKind;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FaultKind {
    /// A member gets kill -9, and starts again
    Kill,
    /// All members get kill -9, and start again
    KillAll,
    /// A single server loses all that it has not synced, and starts again. Needs --store and root
    PowerCut,
    /// A member hangs (SIGSTOP)
    Freeze,
    /// A member moves its accounts to the others, stops, and starts again
    Drain,
    /// All members drain and restart, one after the other
    RollingRestart,
    /// One more member joins, and leaves again
    JoinLeave,
    /// The members are split into two sides
    Partition,
    /// A member receives from the others, but cannot send to them
    PartitionOneWay,
    /// A member reaches the others, but not the database
    PartitionDatabase,
    /// A partition comes and goes every second
    PartitionFlapping,
    /// All gossip is lost, and the links work
    GossipLoss,
    /// The links between members have 200 ms of latency
    SlowLinks,
    /// The database crashes, and starts again
    DatabaseKill,
    /// The database hangs (SIGSTOP)
    DatabaseFreeze,
    /// The database has 100 ms of network latency
    DatabaseSlow,
    /// The database crashes, and its synchronous standby takes over. Needs pg_basebackup and psql
    DatabaseFailover,
    /// The database's primary is cut off from the other nodes and the members. Needs --store
    DatabaseCut,
    /// It is cut off from the other nodes, but the members reach it. Needs --store
    DatabaseSplit,
    /// The synchronous standby becomes the primary in a planned way. Needs --store
    DatabaseSwitch,
    /// The synchronous standby gets kill -9. Needs --store
    StandbyKill,
    /// The synchronous standby hangs (SIGSTOP). Needs --store
    StandbyFreeze,
    /// The standby is cut off from the other nodes. Needs --store
    StandbyCut,
    /// The members cannot reach the node of the database's primary. Needs --store
    RouterCut,
    /// The database gets a third shard, and moves data to it. Needs --store
    AddShard,
    /// The database cannot write to its files
    DiskFull,
    /// The database's disk has no free space, for 25 to 30 seconds. Needs root
    DatabaseFull,
    /// The only synchronous standby is gone, for 25 to 30 seconds. Needs pg_basebackup and psql
    StandbyLoss,
    /// A member's clock is an hour ahead. Needs libfaketime
    ClockAhead,
    /// A member's clock is an hour behind. Needs libfaketime
    ClockBack,
    /// The connections of half of the clients break
    ClientBreak,
    /// Client connections break, and the server does not notice
    ClientHalfOpen,
    /// Half of the clients crash, and log in anew without resuming their streams
    ClientCrash,
    /// The second server gets kill -9, and starts again
    OtherServerKill,
    /// The network to the second server is cut
    OtherServerCut,
    /// The second server has 200 ms of network latency
    OtherServerSlow,
    /// Three of the other faults at once
    Several,
}

impl FaultKind {
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Returns whether the fault happens to one member, which the schedule names.
    pub(crate) fn has_member(self) -> bool {
        matches!(self, Self::Kill | Self::Freeze | Self::Drain | Self::PartitionDatabase)
            || self.needs_peers()
            || self.needs_faketime()
    }

    /// Returns whether the fault happens to clients, and so needs no testbed.
    pub(crate) fn is_client_fault(self) -> bool {
        matches!(self, Self::ClientBreak | Self::ClientHalfOpen | Self::ClientCrash)
    }

    pub(crate) fn needs_peers(self) -> bool {
        matches!(self, Self::Partition | Self::PartitionOneWay | Self::PartitionFlapping)
    }

    /// Returns whether a single server cannot have the fault, apart from those of a database itself.
    pub(crate) fn needs_cluster(self) -> bool {
        matches!(
            self,
            Self::JoinLeave
                | Self::PartitionDatabase
                | Self::GossipLoss
                | Self::SlowLinks
                | Self::DatabaseSlow
        )
    }

    pub(crate) fn needs_faketime(self) -> bool {
        matches!(self, Self::ClockAhead | Self::ClockBack)
    }

    pub(crate) fn needs_standby(self) -> bool {
        matches!(self, Self::DatabaseFailover | Self::StandbyLoss)
    }

    pub(crate) fn needs_memory_disk(self) -> bool {
        self == Self::DatabaseFull
    }

    /// Returns whether the fault is meant to last until the monitoring has to report it.
    pub(crate) fn is_outage(self) -> bool {
        matches!(self, Self::DatabaseFull | Self::StandbyLoss)
    }

    /// The faults that happen to the database itself, if it is of this kind.
    pub(crate) fn database_faults(store: StoreKind) -> &'static [Self] {
        match store {
            StoreKind::Postgres => &[
                Self::DatabaseKill,
                Self::DatabaseFreeze,
                Self::DatabaseFailover,
                Self::DiskFull,
                Self::DatabaseFull,
                Self::StandbyLoss,
            ],
            StoreKind::Patroni => &[
                Self::DatabaseKill,
                Self::DatabaseFreeze,
                Self::DatabaseFailover,
                Self::DatabaseCut,
                Self::DatabaseSplit,
                Self::DatabaseSwitch,
                Self::StandbyKill,
                Self::StandbyFreeze,
                Self::StandbyCut,
            ],
            StoreKind::Mongodb => &[
                Self::DatabaseKill,
                Self::DatabaseFreeze,
                Self::DatabaseFailover,
                Self::DatabaseCut,
                Self::DatabaseSplit,
                Self::RouterCut,
                Self::AddShard,
            ],
            StoreKind::Fjall | StoreKind::Sled => &[Self::PowerCut],
        }
    }

    /// The kinds of database that can have the fault. There are none if it happens to something else.
    pub(crate) fn stores(self) -> Vec<StoreKind> {
        StoreKind::value_variants()
            .iter()
            .copied()
            .filter(|store| Self::database_faults(*store).contains(&self))
            .collect()
    }

    pub(crate) fn needs_other_server(self) -> bool {
        matches!(self, Self::OtherServerKill | Self::OtherServerCut | Self::OtherServerSlow)
    }
}
