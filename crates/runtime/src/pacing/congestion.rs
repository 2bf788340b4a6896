//! The audiences that are behind anywhere in the cluster, and the senders that are throttled because of them.
//!
//! Each arbiter tells all members when that changes. A report expires unless it is repeated, so a lost member or notice
//! throttles nobody for long.

use crate::limits::{
    ALLOWANCE_BURST, ALLOWANCE_INTERVAL, BACKLOG_REPORT_LIFETIME, THROTTLED_LIFETIME, THROTTLED_SENDERS_MAX,
};
use crate::local::{self, LocalArbiter};
use crate::start::{RuntimeHandle, RuntimeShared};
use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use stentor_cluster::arbiter::{ArbiterDriver, ToClusterMember};
use stentor_engine::{ClusterMemberId, RequestId};
use stentor_entity_core::delivery::audience;
use stentor_xmpp::{BareJid, Stanza};

/// The first byte of a notice, among the requests between members. A member that does not know it responds with nothing.
const NOTICE_PREFIX: u8 = 1;

/// The audiences that are behind at one arbiter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct BacklogReport {
    /// Too many deliveries wait for their mailboxes. This pauses the audience's broadcasts, and throttles its senders.
    pub undelivered: BTreeSet<BareJid>,
    /// Too many receivers of broadcasts wait to be routed. This throttles the audience's senders.
    pub unrouted: BTreeSet<BareJid>,
}

/// A sender that was throttled lately.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ThrottledSender {
    /// The address of the room, the node or the account whose deliveries were behind.
    pub audience: String,
    /// The sender's bare address.
    pub sender: String,
}

/// A message to the other members.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum CongestionNotice {
    Backlog { arbiter: u16, undelivered: Vec<String>, unrouted: Vec<String> },
    Throttled(ThrottledSender),
}

/// The table that all arbiters of a member share.
#[derive(Default)]
pub(crate) struct CongestionTable {
    /// Spares the lock while there is no report, which is nearly always.
    has_reports: AtomicBool,
    state: Mutex<CongestionState>,
}

#[derive(Default)]
struct CongestionState {
    /// The report of each arbiter, and when it expires.
    reports: BTreeMap<(ClusterMemberId, u16), (BacklogReport, Instant)>,
    /// When each sender's allowance is full again.
    allowances: HashMap<Box<str>, Instant>,
    /// When each entry expires.
    throttled: BTreeMap<ThrottledSender, Instant>,
    pruned_at: Option<Instant>,
}

impl CongestionState {
    /// Forgets expired senders. Thousands of them may ask at once, so it does that only now and then.
    fn prune(&mut self, now: Instant) {
        if self.pruned_at.is_none_or(|at| now >= at + ALLOWANCE_INTERVAL) {
            self.pruned_at = Some(now);
            self.allowances.retain(|_, full_at| *full_at > now);
            self.throttled.retain(|_, expires_at| *expires_at > now);
        }
    }
}

impl CongestionTable {
    fn set_report(&self, arbiter: (ClusterMemberId, u16), report: BacklogReport, now: Instant) {
        let mut state = self.state.lock();
        if report == BacklogReport::default() {
            state.reports.remove(&arbiter);
        } else {
            state.reports.insert(arbiter, (report, now + BACKLOG_REPORT_LIFETIME));
        }
        self.has_reports.store(!state.reports.is_empty(), Ordering::Relaxed);
    }

    fn has_reports(&self) -> bool {
        self.has_reports.load(Ordering::Relaxed)
    }

    fn any_report(&self, now: Instant, is_match: impl Fn(&BacklogReport) -> bool) -> bool {
        let mut state = self.state.lock();
        state.reports.retain(|_, (_, expires_at)| *expires_at > now);
        self.has_reports.store(!state.reports.is_empty(), Ordering::Relaxed);
        state.reports.values().any(|(report, _)| is_match(report))
    }

    /// True if the broadcast of this stanza has to wait for the arbiters that deliver it.
    pub(crate) fn is_paused(&self, stanza: &Stanza) -> bool {
        self.has_reports()
            && audience::of_delivery(stanza).is_some_and(|audience| {
                self.any_report(Instant::now(), |report| report.undelivered.contains(&audience))
            })
    }

    fn is_behind(&self, audience: &BareJid, now: Instant) -> bool {
        self.any_report(now, |report| {
            report.undelivered.contains(audience) || report.unrouted.contains(audience)
        })
    }

    /// Takes one stanza from a sender's allowance, which lets people go on talking in a flooded room. Returns false if it
    /// is used up. A sender for whom the table has no capacity is not counted: it is one of a crowd.
    fn take_allowance(&self, sender: &str, now: Instant) -> bool {
        let mut state = self.state.lock();
        state.prune(now);
        let allowances = &mut state.allowances;
        let known = allowances.get(sender).copied();
        if known.is_none() && allowances.len() >= THROTTLED_SENDERS_MAX {
            return true;
        }
        let full_at = known.map_or(now, |full_at| full_at.max(now)) + ALLOWANCE_INTERVAL;
        let has_allowance = full_at <= now + ALLOWANCE_INTERVAL * ALLOWANCE_BURST;
        if has_allowance {
            allowances.insert(sender.into(), full_at);
        }
        has_allowance
    }

    /// Remembers a throttled sender for `status`. Returns true if the other members should be told.
    fn record_throttled(&self, sender: &ThrottledSender, now: Instant) -> bool {
        let mut state = self.state.lock();
        state.prune(now);
        let throttled = &mut state.throttled;
        let known = throttled.get(sender).copied();
        if known.is_some_and(|expires_at| expires_at > now + THROTTLED_LIFETIME / 2) {
            return false;
        }
        let has_capacity = known.is_some() || throttled.len() < THROTTLED_SENDERS_MAX;
        if has_capacity {
            throttled.insert(sender.clone(), now + THROTTLED_LIFETIME);
        }
        has_capacity
    }
}

impl RuntimeShared {
    fn admit(&self, sender: &str, audience: &BareJid) -> bool {
        let table = &self.congestion;
        if !table.has_reports() {
            return true;
        }
        let now = Instant::now();
        if !table.is_behind(audience, now) || table.take_allowance(sender, now) {
            return true;
        }
        let throttled = ThrottledSender { audience: audience.to_string(), sender: sender.to_owned() };
        if table.record_throttled(&throttled, now) {
            let notice = CongestionNotice::Throttled(throttled);
            self.spawn_on(0, move || _ = local::with(|local| local.notify_members(&notice)));
        }
        false
    }
}

impl RuntimeHandle {
    /// True if the sender with this bare address may send a stanza to an audience now.
    pub fn admit(&self, sender: &str, audience: &BareJid) -> bool {
        self.shared.admit(sender, audience)
    }

    /// The senders that any member has throttled lately, ordered by audience.
    pub fn throttled_senders(&self) -> Vec<ThrottledSender> {
        let now = Instant::now();
        let state = self.shared.congestion.state.lock();
        let recent = state.throttled.iter().filter(|(_, expires_at)| **expires_at > now);
        recent.map(|(sender, _)| sender.clone()).collect()
    }
}

/// [`RuntimeHandle::admit`] for a session of this arbiter.
pub fn admit(account: &BareJid, audience: &BareJid) -> bool {
    local::with(|local| local.shared.admit(account.as_str(), audience)).unwrap_or(true)
}

/// The audience of a stanza from a client of this account, if it is behind and the client is not [admitted](admit).
pub fn congested_audience(account: &BareJid, stanza: &Stanza) -> Option<BareJid> {
    let audience = local::with(|local| {
        if !local.shared.congestion.has_reports() {
            return None;
        }
        audience::of_client_stanza(&local.shared.hosts(), account, stanza)
    });
    audience.flatten().filter(|audience| !admit(account, audience))
}

impl LocalArbiter {
    /// Puts this arbiter's report into the tables of all members.
    pub(super) fn publish_backlog(&mut self, report: BacklogReport) {
        let arbiter = self.state.number();
        let names = |audiences: &BTreeSet<BareJid>| audiences.iter().map(ToString::to_string).collect();
        let (undelivered, unrouted) = (names(&report.undelivered), names(&report.unrouted));
        self.notify_members(&CongestionNotice::Backlog { arbiter, undelivered, unrouted });
        self.shared.congestion.set_report((self.shared.member, arbiter), report, Instant::now());
    }

    fn notify_members(&mut self, notice: &CongestionNotice) {
        let mut request = vec![NOTICE_PREFIX];
        if serde_json::to_writer(&mut request, notice).is_err() {
            return;
        }
        let request = Bytes::from(request);
        let me = self.shared.member;
        let others: Vec<_> =
            self.state.table().members().keys().copied().filter(|member| *member != me).collect();
        for member in others {
            // No request has this id, so a response is ignored.
            self.send_to_member(member, ToClusterMember::Request(RequestId(0), request.clone()));
        }
        self.flush();
    }

    /// Handles another member's notice. Returns false for other requests between members.
    pub(crate) fn handle_congestion_notice(&self, member: ClusterMemberId, request: &[u8]) -> bool {
        let Some(json) = request.strip_prefix(&[NOTICE_PREFIX]) else { return false };
        let table = &self.shared.congestion;
        let parse = |names: Vec<String>| names.iter().filter_map(|name| BareJid::parse(name).ok()).collect();
        match serde_json::from_slice(json) {
            Ok(CongestionNotice::Backlog { arbiter, undelivered, unrouted }) => {
                let report = BacklogReport { undelivered: parse(undelivered), unrouted: parse(unrouted) };
                table.set_report((member, arbiter), report, Instant::now());
            }
            Ok(CongestionNotice::Throttled(sender)) => _ = table.record_throttled(&sender, Instant::now()),
            // A later release has sent it, and works without this member's help.
            Err(_) => {}
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_of_a_lost_member_expires() {
        let table = CongestionTable::default();
        let room = BareJid::parse("hall@rooms.a.example").unwrap();
        let now = Instant::now();
        let report = BacklogReport { unrouted: [room.clone()].into(), ..BacklogReport::default() };
        table.set_report((ClusterMemberId(2), 0), report, now);
        table.set_report((ClusterMemberId(3), 0), BacklogReport::default(), now);
        assert!(table.is_behind(&room, now));
        assert!(!table.is_behind(&BareJid::parse("other@rooms.a.example").unwrap(), now));
        assert!(!table.is_behind(&room, now + BACKLOG_REPORT_LIFETIME));
        assert!(!table.has_reports());
    }

    #[test]
    fn each_sender_has_an_allowance_that_refills() {
        let table = CongestionTable::default();
        let now = Instant::now();
        let taken = |sender, at| {
            let mut admitted = 0;
            for _ in 0..100 {
                admitted += usize::from(table.take_allowance(sender, at));
            }
            admitted
        };
        assert_eq!(taken("troll@a.example", now), ALLOWANCE_BURST as usize);
        assert_eq!(taken("ann@a.example", now), ALLOWANCE_BURST as usize);
        assert_eq!(taken("troll@a.example", now + ALLOWANCE_INTERVAL), 1);
    }

    #[test]
    fn crowd_that_joins_at_once_is_not_throttled() {
        let table = CongestionTable::default();
        let now = Instant::now();
        assert!((0..2 * THROTTLED_SENDERS_MAX).all(|number| table.take_allowance(&number.to_string(), now)));
        assert_eq!(table.state.lock().allowances.len(), THROTTLED_SENDERS_MAX);
    }
}
