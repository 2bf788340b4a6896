//! Counters and histograms since the start of the process. Each arbiter has its own.

use core::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use stentor_engine::{AbuseReason, CommitError, Histogram};
use stentor_xmpp::StanzaKind;

macro_rules! counters {
    ($($name:ident $what:literal,)*) => {
        /// A counter.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum RuntimeCounter {
            $(#[doc = $what] $name,)*
        }

        /// The number of counters.
        const COUNT: usize = [$(RuntimeCounter::$name),*].len();
    };
}

counters! {
    MessagesReceived "Messages received from clients.",
    PresenceReceived "Presence stanzas received from clients.",
    IqReceived "IQ stanzas received from clients.",
    MessagesSent "Messages sent to clients.",
    PresenceSent "Presence stanzas sent to clients.",
    IqSent "IQ stanzas sent to clients.",
    Authenticated "Successful client authentications.",
    NotAuthenticated "Failed client authentications.",
    Registered "Accounts that people registered, in an app or on the page of an invitation.",
    Bound "Resources that were bound.",
    Resumed "Streams that were resumed.",
    NotResumed "Failed attempts to resume a stream.",
    Refused "Events that were refused because a queue was full. The sender was notified.",
    ReportedSpam "Addresses that users reported for spam.",
    ReportedAbuse "Addresses that users reported for abuse.",
    ReportedOther "Addresses that users reported for other reasons.",
    LimitsReached "Times that an entity dropped something because of a limit, and could not notify a user.",
    NewerValues "Store responses that were ignored because they contained data from a newer version.",
    DamagedValues "Damaged stored values that entities have read.",
    Committed "Write sets that the store has committed.",
    Conflicting "Write sets that the store refused because of a conflicting write.",
    Fenced "Write sets that the store refused because this server does not own the slot, or is no longer a cluster \
         member.",
    Failed "Write sets that were not committed because the store has failed.",
    SentToMembers "Events and messages sent to other cluster members.",
    TakenFromMembers "Events and messages received from other cluster members.",
    Stale "Events and messages from other cluster members that were dropped because they came from a slot's previous \
         owner.",
    Withheld "Effects that were held back because this cluster member's lease had expired.",
    EntityEvents "Events that reached an entity from another one, or from an operation.",
    EntityEventBytes "The bytes of the stanzas in those events.",
    Released "Held-back effects that were released after the lease was renewed.",
}

impl RuntimeCounter {
    /// The counter of received stanzas of this kind.
    pub fn received(kind: StanzaKind) -> Self {
        match kind {
            StanzaKind::Message => Self::MessagesReceived,
            StanzaKind::Presence => Self::PresenceReceived,
            StanzaKind::Iq => Self::IqReceived,
        }
    }

    /// The counter of sent stanzas of this kind. `stanza` has the bytes that are sent.
    pub fn sent(stanza: &[u8]) -> Self {
        match stanza.get(1) {
            Some(b'm') => Self::MessagesSent,
            Some(b'p') => Self::PresenceSent,
            _ => Self::IqSent,
        }
    }

    /// The counter for reports with this reason.
    pub(crate) fn from_report(reason: AbuseReason) -> Self {
        match reason {
            AbuseReason::Spam => Self::ReportedSpam,
            AbuseReason::Abuse => Self::ReportedAbuse,
            AbuseReason::Other => Self::ReportedOther,
        }
    }

    /// The counter for the store's result for a write set.
    pub(crate) fn from_commit_result(result: &Result<(), CommitError>) -> Self {
        match result {
            Ok(()) => Self::Committed,
            Err(CommitError::Fenced) => Self::Fenced,
            Err(CommitError::Conflict | CommitError::Orphaned) => Self::Conflicting,
            Err(CommitError::Store(_)) => Self::Failed,
        }
    }
}

/// A time that clients wait, which has a histogram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LatencyMetric {
    /// From reading an `<r/>` to its `<a/>`.
    Acknowledgement,
    /// From a connection to its bound resource or resumed stream.
    Login,
}

/// The counters and histograms of one arbiter. They share no cache line with those of others.
#[derive(Debug)]
#[repr(align(128))]
pub(crate) struct ArbiterMetrics {
    counters: [AtomicU64; COUNT],
    acknowledgements: Histogram,
    logins: Histogram,
    /// The sessions that belong to clients.
    pub(crate) client_sessions: AtomicUsize,
}

impl ArbiterMetrics {
    pub(crate) fn new() -> Self {
        let counters = [const { AtomicU64::new(0) }; COUNT];
        Self {
            counters,
            acknowledgements: Histogram::default(),
            logins: Histogram::default(),
            client_sessions: AtomicUsize::new(0),
        }
    }

    pub(crate) fn histogram(&self, latency: LatencyMetric) -> &Histogram {
        match latency {
            LatencyMetric::Acknowledgement => &self.acknowledgements,
            LatencyMetric::Login => &self.logins,
        }
    }

    pub(crate) fn add(&self, counter: RuntimeCounter, count: u64) {
        if let Some(value) = self.counters.get(counter as usize) {
            value.fetch_add(count, Ordering::Relaxed);
        }
    }

    pub(crate) fn get(&self, counter: RuntimeCounter) -> u64 {
        self.counters.get(counter as usize).map_or(0, |value| value.load(Ordering::Relaxed))
    }
}
