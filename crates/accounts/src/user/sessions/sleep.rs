//! Streams that wait to be resumed (XEP-0198 5), and those among them whose clients sleep.
//!
//! An app with push has no connection in the background. It stays in its rooms only while its stream waits, so that
//! stream waits for days. Its queue is [compacted](super::compaction). The client is woken before the time or the
//! queue runs out, since it must resume the stream to keep it.

use super::compaction::without_outdated;
use super::resource::Resource;
use super::unacknowledged::{StanzaSource, UnackedStanza};
use crate::user::messages::StrandedScope;
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User};
use stentor_engine::{Effects, Now};
use stentor_entity_core::UserLimits;
use stentor_xmpp::{IqType, Stanza, StanzaCounter, UnackedQueue};

/// The property of a sleeping client. As a property, it moves with the stream to the next member or process.
const ASLEEP: &str = "asleep";
/// A client is woken when this part of its time is left, but not earlier than so many milliseconds before the end.
const FINAL_WAKE_MARGIN: (u64, u64) = (5, 3_600_000);
/// The growth of a queue after which it is compacted again, in percent of its limits.
const COMPACTION_STEP_PERCENT: usize = 12;
/// A client is woken if its compacted queue is this full, in percent.
const WAKE_THRESHOLD_PERCENT: usize = 50;

/// The moment at which the connection of a sleeping client was lost.
#[derive(Clone, Copy, Debug)]
struct SleepStart {
    /// Milliseconds since 1970 UTC.
    since: u64,
    /// The last stanza that the client may have got. It has not counted later ones, so these can be removed.
    sent: StanzaCounter,
}

impl Resource {
    fn sleep_start(&self) -> Option<SleepStart> {
        if self.session.is_some() {
            return None;
        }
        let (since, sent) = self.properties.get(ASLEEP)?.split_once(' ')?;
        Some(SleepStart { since: since.parse().ok()?, sent: StanzaCounter(sent.parse().ok()?) })
    }

    /// True if the stream waits for a client that sleeps.
    pub(super) fn is_sleeping(&self) -> bool {
        self.session.is_none() && self.properties.get(ASLEEP).is_some()
    }

    /// The client has resumed its stream, and is sent all of its queue.
    pub(super) fn wake_up(&mut self) {
        self.properties.set(ASLEEP, None);
        if let Some(management) = &mut self.management {
            management.compacted = 0;
        }
    }

    /// Changes the stanzas that a sleeping client was never sent.
    fn change_unsent(&mut self, change: impl FnOnce(&mut Vec<UnackedStanza>)) {
        let (Some(asleep), Some(management)) = (self.sleep_start(), &mut self.management) else { return };
        let acknowledged = management.queue.acknowledged();
        let old = std::mem::replace(&mut management.queue, UnackedQueue::starting_at(acknowledged));
        let mut sent: Vec<UnackedStanza> = old.into_iter().collect();
        let mut unsent = sent.split_off(sent.len().min(asleep.sent.since(acknowledged) as usize));
        change(&mut unsent);
        for unacked_stanza in sent.into_iter().chain(unsent) {
            let size = unacked_stanza.bytes.len();
            management.queue.push(unacked_stanza, size);
        }
    }
}

/// How much of the limits of a queue these stanzas take, in percent.
fn percent(stanzas: usize, bytes: usize, limits: &UserLimits) -> usize {
    let of = |count: usize, limit: usize| count.saturating_mul(100) / limit.max(1);
    of(stanzas, limits.unacknowledged_stanzas_max).max(of(bytes, limits.unacknowledged_bytes_max))
}

impl User {
    fn can_wake(&self, name: &str) -> bool {
        self.all_listeners()
            .wakeable()
            .iter()
            .any(|wakeable| wakeable.client == name && !wakeable.is_disabled)
    }

    /// Seconds for which the stream of this resource waits. `max` is its time without push. With push, the client's
    /// request for less is ignored: it would have to be woken that often to stay in its rooms.
    pub(super) fn resumption_seconds(&self, name: &str, max: u32) -> u32 {
        let limits = &self.hosts.limits;
        if self.can_wake(name) { max.max(limits.resume_seconds).max(limits.push_resume_seconds) } else { max }
    }

    /// The stream at `index` has been without a connection since `disconnected_at`, in milliseconds since 1970 UTC.
    pub(super) fn await_resumption(
        &mut self,
        now: Now,
        index: usize,
        disconnected_at: u64,
        effects: &mut Effects,
    ) {
        let can_wake = self.resources.get(index).is_some_and(|resource| self.can_wake(resource.name()));
        let Some(resource) = self.resources.get_mut(index) else { return };
        let Some(management) = &resource.management else { return };
        let attachment = resource.attachment;
        let max = u64::from(management.max) * 1_000;
        resource.disconnected_at = now.monotonic;
        if can_wake && !resource.is_sleeping() {
            resource
                .properties
                .set(ASLEEP, Some(&format!("{disconnected_at} {}", management.queue.sent().0)));
        }
        let after = match self.sleep_remaining(now, index) {
            Some((left, wake_margin)) => self.next_check_delay(left, wake_margin),
            None => disconnected_at.saturating_add(max).saturating_sub(now.unix),
        };
        UserTimer::Resumption(attachment).set(after, effects);
    }

    /// Milliseconds for which the stream of a sleeping client still waits, and how many of them are left when the
    /// client is woken. `None` if the client does not sleep, or its stream cannot be resumed.
    fn sleep_remaining(&self, now: Now, index: usize) -> Option<(u64, u64)> {
        let resource = self.resources.get(index)?;
        let management = resource.management.as_ref().filter(|management| management.is_resumable)?;
        let whole = u64::from(self.resumption_seconds(resource.name(), management.max)) * 1_000;
        let left = whole.saturating_sub(now.unix.saturating_sub(resource.sleep_start()?.since));
        Some((left, (whole / FINAL_WAKE_MARGIN.0).min(FINAL_WAKE_MARGIN.1)))
    }

    /// Milliseconds until the next check of a sleeping client: at the final wake-up, at the end, and after each period
    /// for which a stream without push waits.
    fn next_check_delay(&self, left: u64, wake_margin: u64) -> u64 {
        let ordinary = u64::from(self.hosts.limits.resume_seconds.max(1)) * 1_000;
        if left > wake_margin { (left - wake_margin).min(ordinary) } else { left }
    }

    /// Called when the timer of a stream without a connection fires. The stream ends, unless its client sleeps.
    pub(crate) fn on_resumption_timer(&mut self, now: Now, attachment: u64, effects: &mut Effects) {
        let index = self.resources.iter().position(|r| r.attachment == attachment && r.session.is_none());
        let Some(index) = index else { return };
        let Some((left @ 1.., wake_margin)) = self.sleep_remaining(now, index) else {
            return self.end_resource(now, index, None, effects);
        };
        let Some(resource) = self.resources.get(index) else { return };
        let client = resource.jid.clone();
        UserTimer::Resumption(attachment).set(self.next_check_delay(left, wake_margin), effects);
        if left <= wake_margin {
            return self.emit(now, AccountFact::ClientExpiring(client.resource()), effects);
        }
        // Others wait no longer for a sleeping client than for any client without a connection.
        self.bounce_requests(index, effects);
        self.share_stranded(StrandedScope::All, effects);
    }

    /// Refuses the requests of others that wait for a sleeping client, and removes them.
    fn bounce_requests(&mut self, index: usize, effects: &mut Effects) {
        let own = self.jid.as_str();
        let is_request = |unacked_stanza: &mut UnackedStanza| {
            let iq = Some(&unacked_stanza.bytes).filter(|bytes| bytes.starts_with(b"<iq"));
            iq.and_then(|bytes| Stanza::from_bytes(bytes)).is_some_and(|iq| {
                let is_get_or_set = matches!(iq.iq_type(), IqType::Get | IqType::Set);
                is_get_or_set && iq.from().is_some_and(|from| from.as_str() != own)
            })
        };
        let mut requests = Vec::new();
        if let Some(resource) = self.resources.get_mut(index) {
            resource.change_unsent(|unsent| requests.extend(unsent.extract_if(.., is_request)));
        }
        for request in requests.iter() {
            self.bounce_request(&request.bytes, effects);
        }
    }

    /// Called after each event. Compacts the queues of sleeping clients that have grown. A client whose queue is still
    /// half full is woken. If it is full, the stream ends, and the client reads the archives after its next login.
    pub(crate) fn check_sleeping_clients(&mut self, now: Now, effects: &mut Effects) {
        for index in (0..self.resources.len()).rev() {
            let limits = &self.hosts.limits;
            let Some(resource) = self.resources.get_mut(index).filter(|resource| resource.is_sleeping())
            else {
                continue;
            };
            let Some(management) = &resource.management else { continue };
            let fullness = |queue: &UnackedQueue<UnackedStanza>| percent(queue.len(), queue.bytes(), limits);
            if fullness(&management.queue) < usize::from(management.compacted) + COMPACTION_STEP_PERCENT {
                continue;
            }
            let mut full = 0;
            resource.change_unsent(|unsent| {
                *unsent = without_outdated(std::mem::take(unsent));
                // Entries of the log have limits of their own.
                let others = || {
                    unsent
                        .iter()
                        .filter(|unacked_stanza| !matches!(unacked_stanza.source, StanzaSource::Log(_)))
                };
                full = percent(
                    others().count(),
                    others().map(|unacked_stanza| unacked_stanza.bytes.len()).sum(),
                    limits,
                );
            });
            if let Some(management) = &mut resource.management {
                management.compacted = u16::try_from(fullness(&management.queue)).unwrap_or(u16::MAX);
            }
            let client = resource.jid.clone();
            if full >= WAKE_THRESHOLD_PERCENT {
                self.emit(now, AccountFact::ClientExpiring(client.resource()), effects);
            }
            if full > 100 && self.reattach.is_none() {
                self.end_resource(now, index, None, effects);
            }
        }
    }
}
