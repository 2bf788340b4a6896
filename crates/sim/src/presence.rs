//! Checks the presence that clients receive. Nobody may be reported as offline whose stream is kept or resumed. There
//! are four exceptions (decision 0014):
//!
//! - Live members cannot reach each other for longer than a slot's owner waits for sessions.
//! - A link has no room for a message to a session whose stream cannot be resumed, and the session is not told:
//!   the link is down, or the sending member is removed first.
//! - A user entity is lost that alone knew of a stream which waits to be resumed.
//! - The client itself has sent unavailable and then available presence, and a user entity is lost before it has
//!   confirmed or stored that it handled them. The next entity sends both again.

use crate::coverage::Coverage;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use stentor_engine::{ClusterMemberId, SessionKey, UnconfirmedStanza};
use stentor_xmpp::{PresenceType, Stanza, StanzaKind, ns};

/// The time during which a client is available. It ends when the client sends unavailable presence, or when its stream
/// is abandoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PresencePeriod {
    pub client: usize,
    pub number: u64,
}

impl fmt::Display for PresencePeriod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.client, self.number)
    }
}

impl PresencePeriod {
    /// Parses a presence period from the status of a presence stanza.
    pub(crate) fn from_stanza(stanza: &Stanza) -> Option<Self> {
        let element = stanza.child("status", ns::CLIENT)?;
        let status = element.text();
        let (client, number) = status.split_once(' ')?;
        Some(Self { client: client.parse().ok()?, number: number.parse().ok()? })
    }
}

/// A presence period that has not ended, as far as its client knows.
#[derive(Debug)]
struct ActivePresence {
    number: u64,
    /// The client's account.
    account: u64,
    /// True if a slot's owner has wrongly counted the client's session as lost.
    was_partitioned: bool,
    /// True if a user entity has ended the client's resource, and its session has attached again without knowing that.
    was_aborted: bool,
    /// How often a user entity has replayed the client's own unavailable presence from before this period.
    replays: usize,
    /// The clients that have seen such a replay, with the number of times.
    replays_seen: BTreeMap<usize, usize>,
    /// The reports that it has ended: when, and to which client.
    unavailable_reports: Vec<(u64, usize)>,
}

/// The presence periods of all clients.
#[derive(Debug, Default)]
pub(crate) struct PresenceChecker {
    periods: u64,
    /// The current presence periods by client.
    current: BTreeMap<usize, ActivePresence>,
    /// Pairs of accounts of which one has cancelled a subscription to the other.
    unsubscribed: BTreeSet<(u64, u64)>,
    /// The sessions that were aborted because a link was full, and that may never be told.
    aborted_sessions: BTreeSet<SessionKey>,
    /// The sessions that were aborted because a link was full while it was up, by the member that aborted them.
    queued_aborts: BTreeMap<ClusterMemberId, Vec<SessionKey>>,
    /// For each attaching session: the number of its unconfirmed unavailable presence, and the period that follows it.
    unconfirmed_unavailable: BTreeMap<SessionKey, (u64, PresencePeriod)>,
}

impl PresenceChecker {
    /// A client becomes available.
    pub(crate) fn on_available(&mut self, client: usize, account: u64) -> PresencePeriod {
        self.periods += 1;
        let presence = ActivePresence {
            number: self.periods,
            account,
            was_partitioned: false,
            was_aborted: false,
            replays: 0,
            replays_seen: BTreeMap::new(),
            unavailable_reports: Vec::new(),
        };
        self.current.insert(client, presence);
        PresencePeriod { client, number: self.periods }
    }

    /// A client becomes unavailable, or its stream is given up.
    pub(crate) fn on_unavailable(&mut self, client: usize) {
        self.current.remove(&client);
    }

    /// One of these accounts cancels a subscription to the other.
    pub(crate) fn unsubscribed(&mut self, one: u64, other: u64) {
        self.unsubscribed.extend([(one, other), (other, one)]);
    }

    /// The accounts that have lost a subscription to or from this one at some time.
    pub(crate) fn former_contacts(&self, account: u64) -> impl Iterator<Item = u64> {
        self.unsubscribed.range((account, 0)..=(account, u64::MAX)).map(|(_, other)| *other)
    }

    /// The owner of these accounts counts streams as lost that may still be resumed.
    pub(crate) fn on_partition(&mut self, is_concerned: impl Fn(u64) -> bool) {
        for current in self.current.values_mut() {
            current.was_partitioned |= is_concerned(current.account);
        }
    }

    /// A message to this session has found no room on a link that is down. Its user entity gives the session up, and
    /// the message that ends the session may never arrive.
    pub(crate) fn on_session_aborted(&mut self, session: SessionKey) {
        self.aborted_sessions.insert(session);
    }

    /// A message to this session has found no room on a link that is up. Its user entity gives the session up, and
    /// the message that ends the session waits in the sender's queue, for example until a paused member continues.
    pub(crate) fn on_abort_queued(&mut self, sender: ClusterMemberId, session: SessionKey) {
        self.queued_aborts.entry(sender).or_default().push(session);
    }

    /// A member was removed from the cluster. The messages that it had not delivered are lost.
    pub(crate) fn on_member_removed(&mut self, member: ClusterMemberId) {
        if let Some(sessions) = self.queued_aborts.remove(&member) {
            self.aborted_sessions.extend(sessions);
        }
    }

    /// A client's session has attached to the next user entity. If the session was aborted and its stream cannot be
    /// resumed, the previous entity was right to report the client as offline.
    pub(crate) fn on_attached(&mut self, client: usize, session: SessionKey, is_resumable: bool) {
        let was_aborted = self.aborted_sessions.remove(&session);
        if was_aborted
            && !is_resumable
            && let Some(current) = self.current.get_mut(&client)
        {
            current.was_aborted = true;
            current.unavailable_reports.clear();
        }
    }

    /// A session hands its unconfirmed stanzas to the next user entity. They follow the stanza number `confirmed`.
    pub(crate) fn on_handover(&mut self, session: SessionKey, confirmed: u64, copies: &[UnconfirmedStanza]) {
        self.unconfirmed_unavailable.remove(&session);
        let mut last_unavailable = None;
        for (number, copy) in (confirmed + 1..).zip(copies) {
            let UnconfirmedStanza::Stanza(stanza) = copy else { continue };
            if stanza.kind() != StanzaKind::Presence || stanza.to().is_some() {
                continue;
            }
            if stanza.presence_type() == PresenceType::Unavailable {
                last_unavailable = Some(number);
            } else if let Some(unavailable) = last_unavailable
                && let Some(period) = PresencePeriod::from_stanza(stanza)
            {
                self.unconfirmed_unavailable.insert(session, (unavailable, period));
            }
        }
    }

    /// A user entity replays a session's stanzas. It knows that those up to `handled` were handled before, so it must
    /// skip outdated presence among them. It cannot tell whether contacts have seen the later ones.
    pub(crate) fn on_replay(&mut self, session: SessionKey, handled: u64) {
        if let Some((unavailable, period)) = self.unconfirmed_unavailable.remove(&session)
            && unavailable > handled
            && let Some(current) = self.current.get_mut(&period.client)
            && current.number == period.number
        {
            current.replays += 1;
        }
    }

    /// True if the client's user entity may not know of the presence period.
    pub(crate) fn is_unconfirmed(&self, client: usize) -> bool {
        self.current.get(&client).is_some_and(|current| current.was_partitioned)
    }

    /// Records that a client of an account has seen the end of a presence period.
    pub(crate) fn on_unavailable_seen(
        &mut self,
        now: u64,
        (watcher, account): (usize, u64),
        period: PresencePeriod,
        coverage: &mut Coverage,
    ) {
        match self.current.get_mut(&period.client).filter(|current| current.number == period.number) {
            None => coverage.unavailable_seen += 1,
            Some(current) if self.unsubscribed.contains(&(account, current.account)) => {}
            // The user entity may have waited for this client since.
            Some(current) if current.was_partitioned || current.was_aborted => {
                coverage.unavailable_partitioned += 1
            }
            Some(current) if current.replays_seen.get(&watcher).copied().unwrap_or(0) < current.replays => {
                *current.replays_seen.entry(watcher).or_default() += 1;
            }
            Some(current) => {
                // The client itself may not know it yet.
                coverage.unavailable_early += 1;
                current.unavailable_reports.push((now, watcher));
            }
        }
    }

    /// Checks a client whose resource was still bound at this time or later. Returns the violation, if there is one.
    pub(crate) fn check_still_bound(&self, client: usize, at: u64) -> Option<String> {
        let current = self.current.get(&client)?;
        let (when, watcher) = current.unavailable_reports.iter().find(|(when, _)| *when < at)?;
        Some(format!(
            "client {watcher} was told at {when} that client {client} is gone, whose stream was kept"
        ))
    }

    /// Checks at the end of a run that every available client has its resource.
    pub(crate) fn check_final(&self) -> Option<String> {
        self.current.keys().find_map(|client| self.check_still_bound(*client, u64::MAX))
    }
}
