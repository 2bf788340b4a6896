//! The state that the clients of a failover run share, and the numbers for the report.

use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use crate::element;
use crate::link::ClientError;
use crate::resume::{HandledCountValidity, ResumeOutcome};
use crate::target::ResumptionPolicy;

/// The upper limit of recorded times. Longer times count as this long.
const MICROSECONDS_MAX: u64 = 3_600_000_000;
/// The maximum number of different error texts that are counted separately. Further ones are counted together.
const ERROR_TEXTS_MAX: usize = 20;
/// The maximum number of examples that are kept of one kind of error.
pub(super) const EXAMPLES_MAX: usize = 20;

/// How clients behave when they lose their connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReconnectPolicy {
    /// How long streams can be resumed, and which clients stay away.
    pub(crate) resumption: ResumptionPolicy,
    /// The longest time that a client stays away.
    pub(crate) away_max: Duration,
    /// The time after which an attempt to reconnect has failed.
    pub(crate) attempt_timeout: Duration,
    /// The time after which a client gives up, if all attempts failed.
    pub(crate) give_up_timeout: Duration,
    /// A connection counts as lost if the client waits for an acknowledgement and reads nothing for this long.
    pub(crate) silence_timeout: Duration,
}

/// The state that all clients of a run share.
pub(crate) struct FailoverTracker {
    pub(crate) policy: ReconnectPolicy,
    is_over: Arc<AtomicBool>,
    state: Mutex<FailoverState>,
}

/// The events of the run so far. Clients are named by their bare JIDs.
pub(super) struct FailoverState {
    /// The contacts of each client.
    pub(super) contacts: BTreeMap<String, BTreeSet<String>>,
    pub(super) first_lost: Option<Instant>,
    pub(super) connections_lost: u64,
    /// The clients that lost a connection.
    pub(super) affected: BTreeSet<String>,
    pub(super) away: BTreeSet<String>,
    /// For each client that lost its connection: the outcome of each reconnection.
    pub(super) reconnects: BTreeMap<String, Vec<&'static str>>,
    /// The clients whose stream could not be resumed, so that they started another one.
    pub(super) new_streams: BTreeSet<String>,
    pub(super) resumed: u64,
    pub(super) failed_with_h: u64,
    pub(super) failed_without_h: u64,
    pub(super) impossible_h: u64,
    pub(super) resent: u64,
    pub(super) duplicates: u64,
    /// Times since the client lost its connection, in microseconds: `reconnect_times` until it has a stream again,
    /// `settled` until all stanzas that it had sent are acknowledged.
    pub(super) reconnect_times: Histogram<u64>,
    pub(super) settled: Histogram<u64>,
    /// The time from a request for an acknowledgement to the response on the same connection, in microseconds.
    /// Recorded since the first loss of a connection.
    pub(super) acknowledged: Histogram<u64>,
    /// The time from the first loss of any connection until a client was settled as in `settled`: the first client,
    /// and the last.
    pub(super) first_success: Option<Duration>,
    pub(super) last_success: Option<Duration>,
    /// Pairs (client, contact): the contact saw the client available.
    pub(super) seen: BTreeSet<(String, String)>,
    /// For each pair (client, contact): how often the contact was informed that the client is unavailable.
    pub(super) unavailable: BTreeMap<(String, String), u64>,
    /// The pairs (client, contact) in which the last presence that the contact received was unavailable.
    pub(super) last_unavailable: BTreeSet<(String, String)>,
    /// The clients that still have to send or to receive something.
    busy: BTreeSet<String>,
    /// All clients are done. Presence that arrives later only shows that clients log out, and is ignored.
    is_settled: bool,
    /// Examples of messages that did not arrive.
    pub(super) missed: Vec<String>,
    /// The errors by which connections were lost and attempts to reconnect failed, each with its count.
    pub(super) losses: BTreeMap<String, u64>,
    pub(super) failed_attempts: BTreeMap<String, u64>,
}

impl FailoverTracker {
    pub(crate) fn new(policy: ReconnectPolicy) -> Self {
        let histogram = || {
            Histogram::new_with_bounds(1, MICROSECONDS_MAX, 3)
                .expect("1 to 3.6e9 at 3 digits are bounds that a histogram takes")
        };
        let state = FailoverState {
            contacts: BTreeMap::new(),
            first_lost: None,
            connections_lost: 0,
            affected: BTreeSet::new(),
            away: BTreeSet::new(),
            reconnects: BTreeMap::new(),
            new_streams: BTreeSet::new(),
            resumed: 0,
            failed_with_h: 0,
            failed_without_h: 0,
            impossible_h: 0,
            resent: 0,
            duplicates: 0,
            reconnect_times: histogram(),
            settled: histogram(),
            acknowledged: histogram(),
            first_success: None,
            last_success: None,
            seen: BTreeSet::new(),
            unavailable: BTreeMap::new(),
            last_unavailable: BTreeSet::new(),
            busy: BTreeSet::new(),
            is_settled: false,
            missed: Vec::new(),
            losses: BTreeMap::new(),
            failed_attempts: BTreeMap::new(),
        };
        Self { policy, is_over: Arc::default(), state: Mutex::new(state) }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, FailoverState> {
        self.state.lock()
    }

    /// Makes the clients stop sending when `input` ends. The content of `input` is ignored.
    pub(crate) fn stop_on_eof(&self, mut input: impl Read + Send + 'static) {
        let is_over = self.is_over.clone();
        // Nothing waits for this thread. It ends with the process.
        thread::spawn(move || {
            let _ = std::io::copy(&mut input, &mut std::io::sink());
            is_over.store(true, Ordering::Relaxed);
        });
    }

    /// Returns whether the clients must send no more messages.
    pub(super) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    /// Registers a client and its contacts.
    pub(super) fn register_client(&self, jid: &str, contacts: &[String]) {
        let mut state = self.state();
        state.contacts.insert(bare(jid), contacts.iter().cloned().collect());
        state.busy.insert(bare(jid));
    }

    /// Records that a client lost its connection. Returns whether the client must stay away.
    pub(super) fn record_loss(&self, jid: &str, account: u32, error: &ClientError, now: Instant) -> bool {
        let mut state = self.state();
        state.first_lost.get_or_insert(now);
        state.connections_lost += 1;
        count(&mut state.losses, error);
        let is_first_time = state.affected.insert(bare(jid));
        let stays_away = is_first_time && self.policy.resumption.stays_away(account);
        if stays_away {
            state.away.insert(bare(jid));
        }
        stays_away
    }

    pub(super) fn record_failed_attempt(&self, error: &ClientError) {
        count(&mut self.state().failed_attempts, error);
    }

    /// Records that a client has a stream again.
    pub(super) fn record_reconnect(
        &self,
        jid: &str,
        lost: Instant,
        outcome: &ResumeOutcome,
        stayed_away: bool,
    ) {
        let mut state = self.state();
        if !stayed_away {
            state.reconnect_times.saturating_record(microseconds(lost.elapsed()));
        }
        let word = match outcome {
            ResumeOutcome::Resumed => {
                state.resumed += 1;
                "resumed"
            }
            ResumeOutcome::Rejected { h: validity, unsent } => {
                state.resent += u64::try_from(unsent.len()).unwrap_or(u64::MAX);
                state.new_streams.insert(bare(jid));
                match validity {
                    Some(HandledCountValidity::Valid) => {
                        state.failed_with_h += 1;
                        "failed with h"
                    }
                    Some(HandledCountValidity::Invalid) => {
                        state.impossible_h += 1;
                        "failed with an impossible h"
                    }
                    None => {
                        state.failed_without_h += 1;
                        "failed without h"
                    }
                }
            }
        };
        state.reconnects.entry(bare(jid)).or_default().push(word);
    }

    /// Records that all stanzas that a client had sent before the loss at `lost` are acknowledged.
    pub(super) fn record_settled(&self, lost: Instant) {
        let mut state = self.state();
        state.settled.saturating_record(microseconds(lost.elapsed()));
        let since_first = state.first_lost.map(|first| first.elapsed());
        state.first_success = state.first_success.or(since_first);
        state.last_success = since_first;
    }

    /// Records an acknowledgement that was received on the connection on which the client requested it.
    pub(super) fn record_ack(&self, requested_at: Instant) {
        let mut state = self.state();
        if state.first_lost.is_some() {
            state.acknowledged.saturating_record(microseconds(requested_at.elapsed()));
        }
    }

    /// Records a message that arrived on the first stream, and again on the stream that replaced it.
    pub(super) fn record_duplicate(&self) {
        self.state().duplicates += 1;
    }

    /// Records the numbers of one client's messages to another that did not arrive or came back as errors.
    pub(super) fn record_missed(&self, from: &str, to: &str, numbers: impl Iterator<Item = u64>) {
        let mut state = self.state();
        let room = EXAMPLES_MAX.saturating_sub(state.missed.len());
        state.missed.extend(numbers.take(room).map(|number| format!("{from} to {to}: {number}")));
    }

    /// Records the presence of contacts from a stanza that a client reads. An unavailable presence counts only if the
    /// contact was seen available before.
    pub(super) fn record_presence(&self, jid: &str, text: &str) {
        let is_available = match (element::name(text), element::attribute(text, "type")) {
            ("presence", None) => true,
            ("presence", Some("unavailable")) => false,
            _ => return,
        };
        let pair = (bare(element::attribute(text, "from").unwrap_or_default()), bare(jid));
        let mut state = self.state();
        if state.is_settled {
            return;
        }
        if is_available {
            state.last_unavailable.remove(&pair);
            state.seen.insert(pair);
        } else if state.seen.contains(&pair) {
            state.last_unavailable.insert(pair.clone());
            *state.unavailable.entry(pair).or_default() += 1;
        }
    }

    /// Records whether this client is done, and returns whether all clients are. They are done once every lost
    /// connection was replaced and every contact was informed of that. A client must not leave earlier, because its
    /// logout would look like a loss to the others.
    pub(super) fn are_all_done(&self, jid: &str, is_done: bool) -> bool {
        let mut state = self.state();
        let jid = bare(jid);
        if !is_done {
            state.busy.insert(jid);
            return false;
        }
        state.busy.remove(&jid);
        let returns = state.resumed + state.failed_with_h + state.failed_without_h + state.impossible_h;
        state.is_settled |=
            state.busy.is_empty() && state.last_unavailable.is_empty() && returns >= state.connections_lost;
        state.is_settled
    }

    /// Returns whether all contacts of this client were informed that it is unavailable.
    pub(super) fn are_contacts_notified(&self, jid: &str) -> bool {
        let state = self.state();
        let from = bare(jid);
        state
            .contacts_to_notify(&from)
            .all(|to| state.unavailable.contains_key(&(from.clone(), to.to_owned())))
    }
}

impl FailoverState {
    /// The contacts that should be informed that this client is unavailable: those that saw it available, and kept or
    /// resumed their own stream. A contact with another stream is only informed of clients that are available.
    pub(super) fn contacts_to_notify(&self, jid: &str) -> impl Iterator<Item = &str> {
        let contacts = self.contacts.get(jid).into_iter().flatten();
        contacts.map(String::as_str).filter(|contact| {
            self.seen.contains(&(jid.to_owned(), (*contact).to_owned()))
                && !self.away.contains(*contact)
                && !self.new_streams.contains(*contact)
        })
    }
}

fn bare(jid: &str) -> String {
    jid.split('/').next().unwrap_or_default().to_owned()
}

fn microseconds(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX).max(1)
}

fn count(texts: &mut BTreeMap<String, u64>, error: &ClientError) {
    let text = error.group_key();
    let is_known = texts.len() < ERROR_TEXTS_MAX || texts.contains_key(&text);
    *texts.entry(if is_known { text } else { "other errors".to_owned() }).or_default() += 1;
}
