//! Counters and histograms since the start of the process. Each arbiter has its own.

use core::sync::atomic::{AtomicU64, Ordering};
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
    MessagesReceived "Messages from clients.",
    PresenceReceived "Presence from clients.",
    IqReceived "IQ stanzas from clients.",
    MessagesSent "Messages to clients.",
    PresenceSent "Presence to clients.",
    IqSent "IQ stanzas to clients.",
    Authenticated "Clients that proved who they are.",
    NotAuthenticated "Attempts that did not.",
    Bound "Resources that were bound.",
    Resumed "Streams that were resumed.",
    NotResumed "Streams that were asked for and not resumed.",
    Refused "Events for which there was no room; whoever sent one was told.",
    ReportedSpam "Addresses that users reported for spam.",
    ReportedAbuse "Addresses that users reported for abuse.",
    ReportedOther "Addresses that users reported for other reasons.",
    LimitsReached "Times that an entity left something out because of a limit, and could tell no user.",
    NewerValues "Answers of the store that were not used, since they had a value of a newer version.",
    DamagedValues "Damaged values that entities have met.",
    Committed "Write sets that the store has taken.",
    Conflicting "Write sets that the store refused for what others had written.",
    Fenced "Write sets that the store refused since this member does not own the slot, or is none any more.",
    Failed "Write sets that the store did not take, since it has failed.",
    SentToMembers "Events and messages to other members.",
    TakenFromMembers "Those from other members.",
    Stale "Of these, those that an owner of before had said, which were dropped.",
    Withheld "Effects that were held back since this member's lease was over.",
    Released "Of these, those that left since it goes on.",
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
}

impl ArbiterMetrics {
    pub(crate) fn new() -> Self {
        let counters = [const { AtomicU64::new(0) }; COUNT];
        Self { counters, acknowledgements: Histogram::default(), logins: Histogram::default() }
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
