//! Counts the events of runs. A checker proves nothing if the cases for it never occur.

use std::fmt;

/// The runs in which an event must occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoverageScope {
    /// All runs.
    Any,
    /// Runs with one member and its own disk.
    One,
    /// Runs with several members that share a store.
    Several,
    /// Runs with two clusters.
    Two,
    /// Runs with devices.
    Devices,
    /// Runs with a webhook, push and groups.
    Listeners,
    /// Runs with a script.
    Scripts,
    /// Runs with abandoned logins.
    Abandoned,
}

macro_rules! coverage {
    ($($name:ident: $of:ident $what:literal,)*) => {
        /// How many times each event has occurred.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Coverage {
            $(#[doc = $what] pub $name: u64,)*
        }

        impl Coverage {
            /// Adds the counts of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)*
            }

            /// Each event: the runs in which it must occur, its name, and its count.
            pub fn counts(&self) -> Vec<(CoverageScope, &'static str, u64)> {
                vec![$((CoverageScope::$of, $what, self.$name),)*]
            }
        }
    };
}

coverage! {
    steps: Any "steps",
    members: Any "members",
    users: Any "users",
    client_inputs: Any "stanzas and requests from clients",
    messages: Any "messages sent",
    acknowledged: Any "messages acknowledged",
    delivered: Any "deliveries",
    delayed: Any "deliveries from the log",
    given_back: Any "redeliveries after a lost stream",
    errors: Any "errors to senders",
    evicted: One "messages that a full inbox left to the archive",
    crashes: One "crashes",
    failed_commits: One "commits that failed for good",
    refused_commits: Any "commits refused",
    lost_batches: One "unsynced batches lost",
    kept_batches: One "unsynced batches that survived a crash",
    resumes: Any "streams resumed",
    failed_resumes: Any "streams not resumed, with a count",
    unknown_resumes: Any "streams not resumed, without a count",
    resent: Any "messages that a client resent",
    retries: Any "forwards repeated",
    dedupe_hits: Any "forwards recognised",
    gaps: Any "forwards after a gap",
    refused_forwards: Any "forwards refused at a gate",
    passivated: Any "entities unloaded",
    loaded: Any "entities loaded",
    attached: Any "sessions attached again",
    replaced: Any "sessions replaced by newer ones",
    silences: Any "clients that fell silent",
    requests: Any "acknowledgements requested",
    subscriptions: Any "changes of subscriptions",
    operator_responses: Any "responses to operators' requests about users",
    entered: Any "times a client entered a room",
    room_messages: Any "messages received in a room",
    room_messages_caught_up: Several "of these received by catching up",
    unavailable_seen: Any "clients told that somebody is gone",
    unavailable_early: Any "of these before the other's client knew",
    unavailable_partitioned: Several "of these after a partition between members",
    unavailable_duplicates: Several "clients told again that somebody is gone",
    refused_events: Several "events refused because a queue was full",
    faults: Several "faults that began",
    overlapping: Several "faults that overlapped with another",
    kills: Any "members killed",
    pauses: Several "members that were paused",
    cuts: Several "links cut",
    partitions: Several "partitions between members, or between a member and the store",
    outages: Several "times the store was unavailable or slow",
    drains: Several "planned departures of members",
    drains_during_fault: Several "of these during a fault",
    left: Several "planned departures that completed",
    faults_during_drain: Several "faults that began while one was about to leave",
    restarts: Any "processes restarted",
    taken_over: Several "members removed",
    moved: Several "slots that changed their owner",
    streams_moved: Several "streams that moved while they waited to be resumed",
    streams_cut: Several "streams whose connection was lost while they moved",
    fenced: Several "writes fenced",
    unknown_batches: Several "batches whose response was lost",
    held: Several "events held for slots that move",
    stalled: Several "effects held while the lease had expired",
    stale: Several "stale events from a previous owner dropped",
    returned: Several "events returned by a member that does not own their slot",
    unreachable: Several "sessions lost because their user's member was unreachable",
    overtaken: Several "presence returned and resent",
    rerouted: Several "events rerouted after their member was gone",
    full: Several "events refused because a link's queue was full",
    lost_errors: Several "of these that were errors, which are not retried",
    without_credit: Several "times a link was without credit",
    links_lost: Several "connections between members lost",
    replaced_connections: Several "connections between members replaced by newer ones",
    datagrams: Several "datagrams of gossip sent",
    datagrams_lost: Several "datagrams lost between members that can reach each other",
    gossip_refused: Several "datagrams and views that gossip refused",
    views: Several "membership views sent over links",
    deaths: Several "correct hints that a member is dead",
    wrong_deaths: Several "false hints that a member is dead",
    given_up: Several "members that gossip declared dead",
    returns: Several "members seen again after being suspected or declared dead",
    newer: Several "hints of a newer table",
    abandoned_logins: Abandoned "logins abandoned after the bind",
    carbons: Devices "carbons received",
    notifications: Devices "notifications of a node received",
    relayed: Devices "notifications that relays forwarded",
    renewals: Devices "subscriptions that clients ended in order to renew them",
    last_items: Devices "last items received after subscribing",
    gap_notices: Devices "notifications that reported a gap",
    events: Listeners "events that a webhook got",
    events_again: Listeners "events that it got again",
    script_requests: Scripts "requests from scripts",
    script_requests_lost: Scripts "requests from scripts without a response",
    script_messages: Scripts "messages that scripts sent",
    phones_woken: Listeners "phones that were woken",
    phones_disabled: Listeners "phones that had disabled push, and slept through a message",
    shares: Listeners "contacts by a group in the end",
    shares_lost: Listeners "contacts by a group that a client lost",
    raises: Listeners "format levels raised amid faults",
    raises_refused: Listeners "format levels not raised for an old member",
    too_old: Listeners "old members that joined after the level was raised",
    remote_acknowledged: Two "messages between clusters acknowledged",
    remote_retries: Two "messages between clusters that were sent again",
    remote_errors: Two "errors on the wire between clusters",
    remote_stanzas: Two "stanzas on the wire between clusters",
    remote_breaks: Two "connections between clusters that broke",
    remote_contacts: Two "available contacts seen at the other cluster",
}

impl Coverage {
    /// Events that should have occurred, but did not.
    pub fn missing(&self, members: usize) -> Vec<&'static str> {
        let other = if members == 1 { CoverageScope::Several } else { CoverageScope::One };
        let is_due = |coverage_scope| {
            coverage_scope != other
                && !matches!(
                    coverage_scope,
                    CoverageScope::Two
                        | CoverageScope::Devices
                        | CoverageScope::Listeners
                        | CoverageScope::Scripts
                        | CoverageScope::Abandoned
                )
        };
        let missing = self
            .counts()
            .into_iter()
            .filter(|(coverage_scope, _, count)| is_due(*coverage_scope) && *count == 0);
        missing.map(|(_, name, _)| name).collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (_, name, count) in self.counts().into_iter().filter(|(_, _, count)| *count > 0) {
            writeln!(f, "{count:>12}  {name}")?;
        }
        Ok(())
    }
}
