//! Streams that survive a planned restart of a single server. In a cluster, another member continues them. Here, the
//! next process does. The records are written when the server stops, and deleted when the user is loaded.

use super::resource::{Management, Reading, Resource};
use crate::stored;
use crate::user::User;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use stentor_engine::{Collection, Effects, LogId, Managed, Now, OutboundCopy, Record, Snapshot, StreamId};
use stentor_xmpp::{Counter, Jid, Stanza};

/// A record for each stream that waits to be resumed, by its name. Records of other names only make the next process
/// or member load their owner.
pub const RESTING: Collection = Collection("resting");

/// A stream as it is stored.
#[derive(Serialize, Deserialize)]
struct Resting {
    v: u8,
    /// When it was written, milliseconds since 1970 UTC.
    at: u64,
    resource: String,
    since: u64,
    handled: u64,
    unmanaged: u64,
    /// Seconds for which it can be resumed.
    max: u32,
    presence: Option<String>,
    is_interested: bool,
    directed: Vec<String>,
    reached: u64,
    /// Data that features remember for the resource.
    #[serde(default)]
    switches: Vec<(String, String)>,
    acknowledged: u32,
    /// Stanzas that the client has not acknowledged, each with its log entry, if it has one.
    unacknowledged: Vec<(String, Option<u64>)>,
}

impl User {
    /// Stores the streams that can be resumed, since the server is about to stop.
    pub(crate) fn record_resting(&mut self, now: Now, effects: &mut Effects) {
        if self.hosts.is_clustered {
            return;
        }
        for index in 0..self.resources.len() {
            self.note_handled(now, index, effects);
            let Some((stream, resting)) = self.resources.get(index).and_then(|r| resting(now, r)) else {
                continue;
            };
            effects.put(RESTING, stream.to_string(), stored::write(&resting));
        }
    }

    /// Restores the stored streams, if their time is not over. Their records are deleted, since the next stanza makes
    /// them outdated.
    pub(crate) fn load_resting(&mut self, now: Now, records: &[Record], effects: &mut Effects) {
        for record in records {
            let Some(stream) = StreamId::parse(&record.key) else { continue };
            effects.delete(RESTING, record.key.clone());
            if let Some(resting) = stored::read::<Resting>(&record.value) {
                self.wake_resting(now, stream, resting, effects);
            }
        }
    }

    fn wake_resting(&mut self, now: Now, stream: StreamId, resting: Resting, effects: &mut Effects) {
        let seconds = self.waiting_seconds(&resting.resource, resting.max);
        let left = (resting.at + u64::from(seconds) * 1_000).saturating_sub(now.unix);
        let Ok(jid) = self.jid.with_resource(&resting.resource) else { return };
        if left == 0 || self.account.is_none() {
            return;
        }
        let attachment = self.next_attachment();
        let mut resource = Resource::new(jid, None, attachment, resting.since);
        resource.reading = Reading::CatchingUp(None);
        resource.handled = resting.handled;
        let directed = resting.directed.iter().filter_map(|to| Jid::parse(to).ok()).collect();
        resource.restore(Snapshot {
            since: resting.since,
            presence: resting.presence.and_then(|presence| Stanza::parse(&presence).ok()),
            is_interested: resting.is_interested,
            directed: Some(Arc::new(directed)),
            reached: LogId(resting.reached),
            switches: resting.switches.iter().map(|(name, value)| (&**name, &**value)).collect(),
            ..Snapshot::default()
        });
        resource.is_recorded = self.online.take(resource.name());
        resource.miss_from(self.mail.tail());
        let mut management = Management::new(stream, true, resting.max, resting.unmanaged);
        management.durable = resting.handled.saturating_sub(resting.unmanaged);
        management.recorded = self.streams.remove(&stream).map_or(0, |over| over.recorded);
        let copies = resting.unacknowledged.into_iter();
        let copies =
            copies.map(|(stanza, entry)| OutboundCopy { stanza: stanza.into(), entry: entry.map(LogId) });
        management.queue = self.queue(Counter(resting.acknowledged), copies.collect());
        resource.management = Some(Box::new(management));
        self.resources.push(resource);
        self.find_seats(now, true, effects);
        self.await_resumption(now, self.resources.len() - 1, resting.at, effects);
    }
}

/// `None` if the stream cannot be resumed.
fn resting(now: Now, resource: &Resource) -> Option<(StreamId, Resting)> {
    let Snapshot { since, presence, is_interested, directed, management, reached, switches } =
        resource.snapshot();
    let Managed { stream, max, unmanaged, .. } = management.filter(|managed| managed.is_resumable)?;
    let queue = &resource.management.as_ref()?.queue;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let copies = queue.iter().map(super::unacknowledged::Pending::copy);
    let resting = Resting {
        v: 1,
        at: now.unix,
        resource: resource.name().to_owned(),
        since,
        handled: resource.handled,
        unmanaged,
        max,
        presence: presence.map(|presence| text(&presence.to_bytes())),
        is_interested,
        directed: directed.iter().flat_map(|to| to.iter()).map(|to| to.as_str().to_owned()).collect(),
        reached: reached.0,
        switches: switches.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        acknowledged: queue.acknowledged().0,
        unacknowledged: copies.map(|copy| (text(&copy.stanza), copy.entry.map(|id| id.0))).collect(),
    };
    Some((stream, resting))
}
