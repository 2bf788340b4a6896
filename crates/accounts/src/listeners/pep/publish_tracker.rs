//! Tracks the publications at publish-subscribe services whose responses the client may have missed.
//!
//! A client that gets no response retransmits its publication, with the same id and content. But a device may also use
//! the same id for each reading, and two readings can be equal. Only the account can distinguish these cases. It counts
//! *rounds*, and stamps each publication with the current round and with the first round whose responses can be
//! missing. The node compares only these numbers. So a request may be delayed anywhere for any time, and the clocks of
//! members may differ.
//!
//! A publication is finished, and the next equal one is new, if its client
//!
//! - closes its stream, or has acknowledged everything when it loses the connection (XEP-0198);
//! - uses the id for another publication after the response;
//! - does none of this, and the response was sent two minutes ago. Otherwise a device that never acknowledges anything
//!   would lose all its equal readings. This timer runs only after a response, and only while the account is served.

use super::PepView;
use crate::user::Resource;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{PublishRound, RosterGroupNames};
use stentor_entity_core::state::{ListenerEffects, stored};
use stentor_xmpp::{IqType, Jid, Stanza, StanzaKind, ns};

/// The name of the record, in the collection `state`.
pub(super) const ROUNDS_RECORD: &str = "rounds";
/// The property of a client that has published on its stream. Only such a client can finish publications.
const PUBLISHES: &str = "publishes";
/// Milliseconds after which a round ends, while publications are not finished.
const TICK_INTERVAL: u64 = 30_000;
/// Ticks after which a response counts as read. The first tick may fire at once, so this is at least two minutes.
const RESPONSE_TTL_TICKS: u8 = 5;
/// Limits on individually tracked publications, and on those among them that have a response. Untracked ones are
/// recognised as long as no client of the account finishes a publication.
const PENDING_MAX: usize = 512;
const RESPONDED_MAX: usize = 32;

/// The rounds of an account, and its publications that are not finished.
#[derive(Debug, Default)]
pub(super) struct PublishTracker {
    round: u64,
    /// The first round whose responses can be missing, except for the publications in `pending`.
    since: u64,
    /// Publications that are not finished, the oldest first.
    pending: Vec<PendingPublication>,
    /// True if the record lacks the current round.
    is_changed: bool,
    /// Ticks until all responses count as read.
    ticks: u8,
}

#[derive(Debug)]
struct PendingPublication {
    /// The dedup keys of the whole request, and of its id.
    dedup_key: DedupKey,
    id: DedupKey,
    /// The client that sent it last. `None` if it comes from the record.
    client: Option<PublisherId>,
    /// The first round whose responses could be missing when it was first sent.
    since: u64,
    /// Ticks until its response counts as read. `None` while it has no response.
    ticks: Option<u8>,
}

/// The dedup key of a resource's name, and when it was bound. A later client may have the same name.
type PublisherId = (DedupKey, u64);

#[derive(Serialize, Deserialize)]
struct PublishTrackerRecord {
    v: u8,
    round: u64,
    since: u64,
    /// The fields of each publication, without its client.
    open: Vec<(String, String, u64, Option<u8>)>,
}

fn publisher_id(resource: &Resource) -> PublisherId {
    (DedupKey::from_parts([resource.name()]), resource.since)
}

impl PublishTracker {
    /// Restores the record.
    pub(super) fn recover(value: &[u8]) -> Option<Box<Self>> {
        let PublishTrackerRecord { round, since, open: pending, .. } = stored::decode(value)?;
        let read = |(dedup_key, id, since, ticks): (String, String, _, _)| {
            Some(PendingPublication {
                dedup_key: DedupKey::parse(&dedup_key)?,
                id: DedupKey::parse(&id)?,
                client: None,
                since,
                ticks,
            })
        };
        let pending = pending.into_iter().filter_map(read).collect();
        Some(Box::new(Self { round, since, pending, ..Self::default() }))
    }

    /// True if no response is waiting to expire.
    pub(super) fn is_idle(&self) -> bool {
        self.ticks == 0
    }

    pub(super) fn store(&mut self, effects: &mut ListenerEffects<'_>) {
        self.is_changed = false;
        let pending = self.pending.iter().map(|publication| {
            (
                publication.dedup_key.to_string(),
                publication.id.to_string(),
                publication.since,
                publication.ticks,
            )
        });
        let record =
            PublishTrackerRecord { v: 1, round: self.round, since: self.since, open: pending.collect() };
        effects.put(STATE, ROUNDS_RECORD, stored::encode(&record));
    }

    /// Finishes the matching publications, and all untracked ones. This is stored at once: otherwise the next user
    /// entity would mistake a new reading for a duplicate.
    fn finish(
        &mut self,
        is_finished: impl Fn(&PendingPublication) -> bool,
        effects: &mut ListenerEffects<'_>,
    ) {
        self.pending.retain(|publication| !is_finished(publication));
        self.round += 1;
        self.since = self.round;
        if self.pending.is_empty() {
            self.ticks = 0;
        }
        self.store(effects);
    }

    /// Records a publication, and returns its stamp.
    fn stamp(
        &mut self,
        dedup_key: DedupKey,
        id: DedupKey,
        publisher_id: PublisherId,
        effects: &mut ListenerEffects<'_>,
    ) -> PublishRound {
        let is_replaced = |publication: &PendingPublication| {
            publication.id == id && publication.dedup_key != dedup_key && publication.ticks.is_some()
        };
        if self.pending.iter().any(is_replaced) {
            self.finish(is_replaced, effects);
        } else if self.is_changed {
            self.store(effects);
        }
        if let Some(first) = self.pending.iter_mut().find(|publication| publication.dedup_key == dedup_key) {
            first.client = Some(publisher_id);
            return PublishRound { round: self.round, since: first.since };
        }
        if self.pending.len() >= PENDING_MAX {
            self.pending.remove(0);
        }
        self.pending.push(PendingPublication {
            dedup_key,
            id,
            client: Some(publisher_id),
            since: self.since,
            ticks: None,
        });
        PublishRound { round: self.round, since: self.since }
    }

    /// Records the response to a request with this id, for the resource with this name. Returns whether it was awaited.
    fn record_response(&mut self, id: DedupKey, name: DedupKey) -> bool {
        let is_awaited = |publication: &&mut PendingPublication| {
            publication.id == id
                && publication.ticks.is_none()
                && publication.client.is_none_or(|(client, _)| client == name)
        };
        let Some(publication) = self.pending.iter_mut().find(is_awaited) else { return false };
        publication.ticks = Some(RESPONSE_TTL_TICKS);
        let mut responded = self
            .pending
            .iter()
            .enumerate()
            .filter(|(_, publication)| publication.ticks.is_some())
            .map(|(index, _)| index);
        if let Some(oldest) = responded.next()
            && responded.count() >= RESPONDED_MAX
        {
            self.pending.remove(oldest);
        }
        true
    }

    /// Keeps the timer running for `ticks` more ticks.
    fn keep_ticking(&mut self, ticks: u8, effects: &mut ListenerEffects<'_>) {
        self.ticks = ticks;
        effects.ensure_timer(TICK_INTERVAL, super::ROUND_TIMER);
    }

    /// The connection of a client has ended. With `is_closed`, the client has closed its stream, and needs no more
    /// responses. If it only lost the connection, it may still have acknowledged all of them.
    pub(super) fn on_disconnect(
        &mut self,
        resource: &Resource,
        is_closed: bool,
        effects: &mut ListenerEffects<'_>,
    ) {
        // This user entity does not know what the client sent to the previous one.
        let is_inherited = resource.original_attachment != resource.attachment;
        let is_own = |publication: &PendingPublication| {
            publication.client.map_or(is_inherited, |client| client == publisher_id(resource))
        };
        let own = || self.pending.iter().filter(|publication| is_own(publication));
        let has_acknowledged = own().next().is_some()
            && own().all(|publication| publication.ticks.is_some())
            && resource.management.as_ref().is_some_and(|management| management.queue.is_empty())
            // An acknowledgement passes parked stanzas, among which a retry may be.
            && !resource.has_parked_stanzas();
        if resource.properties.get(PUBLISHES).is_some() && (has_acknowledged || is_closed) {
            self.finish(is_own, effects);
        }
    }

    /// Starts the next round when the timer fires.
    pub(super) fn tick(&mut self, effects: &mut ListenerEffects<'_>) {
        // While the timer is set, this is one from before the user was dropped and loaded again.
        if self.ticks == 0 || effects.is_timer_set(super::ROUND_TIMER) {
            return;
        }
        self.round += 1;
        self.since = self.since.max((self.round + 1).saturating_sub(RESPONSE_TTL_TICKS.into()));
        for publication in self.pending.iter_mut() {
            publication.ticks = publication.ticks.map(|ticks| ticks.saturating_sub(1));
        }
        self.pending.retain(|publication| publication.ticks != Some(0));
        self.is_changed = true;
        if self.ticks > 1 {
            self.keep_ticking(self.ticks - 1, effects);
            return;
        }
        self.ticks = 0;
        self.store(effects);
    }
}

impl PepView<'_> {
    /// Adds to a request what a node needs from the account: a stamp to a publication, and the roster's groups to a
    /// request for a form.
    pub(super) fn amend_node_request(&mut self, client: usize, stanza: &mut Stanza) {
        let Some(to) = stanza.to().filter(|to| self.hosts().is_pubsub_service(to.domain())) else { return };
        let (Some(sender), Some(payload)) =
            (self.clients().get(client).map(publisher_id), stanza.children().next())
        else {
            return;
        };
        // The payload is not parsed here. It does no harm if other requests have these words too.
        let has = |word| payload.bytes.contains(word);
        let added = match stanza.iq_type() {
            IqType::Get if payload.namespace == ns::PUBSUB_OWNER && (has("configure") || has("default")) => {
                RosterGroupNames { names: self.groups() }.to_element()
            }
            IqType::Set if payload.namespace == ns::PUBSUB && has("publish") => {
                let id = stanza.id().unwrap_or_default();
                let dedup_key = DedupKey::from_parts([to.as_str(), id, payload.bytes]);
                // The log's ids are above those of an earlier account with this name, and grow faster than its rounds.
                let first = self.delivery().tail().0;
                let new = || {
                    Box::new(PublishTracker {
                        round: first,
                        since: first,
                        is_changed: true,
                        ..PublishTracker::default()
                    })
                };
                let (pep, _, out) = self.split();
                let tracker = pep.publish_tracker.get_or_insert_with(new);
                let stamp = tracker.stamp(dedup_key, DedupKey::from_parts([id]), sender, out);
                tracker.keep_ticking(RESPONSE_TTL_TICKS, out);
                self.update_client(client, |properties, _| {
                    let is_new = properties.get(PUBLISHES).is_none();
                    properties.set(PUBLISHES, Some(""));
                    is_new
                });
                stamp.to_element()
            }
            _ => return,
        };
        stanza.push(&added);
    }

    /// Calls `work` with the publish tracker, if a client has published anything.
    pub(super) fn with_publish_tracker(
        &mut self,
        work: impl FnOnce(&mut PublishTracker, &[Resource], &mut ListenerEffects<'_>),
    ) {
        if self.publish_tracker.is_some() {
            let (pep, clients, effects) = self.split();
            if let Some(tracker) = &mut pep.publish_tracker {
                work(tracker, clients, effects);
            }
        }
    }

    /// Records the response to a publication. A temporary error is none: the client retries, and an earlier attempt may
    /// have been stored.
    pub(super) fn record_node_response(&mut self, stanza: &Stanza) {
        let is_response = stanza.kind() == StanzaKind::Iq
            && matches!(stanza.iq_type(), IqType::Result | IqType::Error)
            && !stanza.is_temporary_error();
        if is_response && stanza.from().is_some_and(|from| self.hosts().is_pubsub_service(from.domain())) {
            let name = stanza.to().and_then(Jid::resource).unwrap_or_default();
            self.with_publish_tracker(|tracker, _, out| {
                if tracker.record_response(
                    DedupKey::from_parts([stanza.id().unwrap_or_default()]),
                    DedupKey::from_parts([name]),
                ) {
                    tracker.keep_ticking(RESPONSE_TTL_TICKS, out);
                }
            });
        }
    }
}
