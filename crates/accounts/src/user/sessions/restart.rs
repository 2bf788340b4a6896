//! Streams that survive a planned restart of a single server. In a cluster, another member continues them. Here, the
//! next process does. The records are written when the server stops, and deleted when the user is loaded.

use super::resource::{DeliveryMode, Resource, StreamManagementState};
use crate::user::User;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use stentor_engine::{
    Effects, LogId, Now, OutboundCopy, ResourceSnapshot, StoredRecord, StreamId, StreamManagementSnapshot,
};
use stentor_entity_core::account_model::SUSPENDED;
use stentor_entity_core::state::stored;
use stentor_xmpp::{Jid, Stanza, StanzaCounter};

/// A stream as it is stored.
#[derive(Serialize, Deserialize)]
struct SuspendedStream {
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
    /// See [`Resource::unread`]. From format level 6 on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unread: Vec<u64>,
    /// The clients of contacts on other servers that it shows as available.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    remote_clients: Vec<String>,
}

impl User {
    /// Stores the streams that can be resumed, since the server is about to stop.
    pub(crate) fn store_suspended(&mut self, now: Now, effects: &mut Effects) {
        if self.hosts.is_clustered {
            return;
        }
        let remote_clients: Vec<String> =
            self.all_listeners().remote_clients().into_iter().map(Jid::to_string).collect();
        for index in 0..self.resources.len() {
            self.persist_handled(now, index, effects);
            if let Some(resource) = self.resources.get(index)
                && let Some((stream, record)) = suspended(now, resource, &remote_clients)
            {
                effects.put(SUSPENDED, stream.to_string(), stored::encode(&record));
            }
        }
    }

    /// Restores the stored streams, if their time is not over. Their records are deleted, since the next stanza makes
    /// them outdated.
    pub(crate) fn load_suspended(&mut self, now: Now, records: &[StoredRecord], effects: &mut Effects) {
        for record in records {
            let Some(stream) = StreamId::parse(&record.key) else { continue };
            effects.delete(SUSPENDED, record.key.clone());
            if let Some(suspended) = stored::decode::<SuspendedStream>(&record.value) {
                self.restore_suspended(now, stream, suspended, effects);
            }
        }
    }

    fn restore_suspended(
        &mut self,
        now: Now,
        stream: StreamId,
        suspended: SuspendedStream,
        effects: &mut Effects,
    ) {
        let seconds = self.resumption_seconds(&suspended.resource, suspended.max);
        let left = (suspended.at + u64::from(seconds) * 1_000).saturating_sub(now.unix);
        let Ok(jid) = self.jid.with_resource(&suspended.resource) else { return };
        if left == 0 || self.account.is_none() {
            return;
        }
        let attachment = self.next_attachment();
        let mut resource = Resource::new(jid, None, attachment, suspended.since);
        resource.delivery_mode = DeliveryMode::CatchingUp(None);
        resource.handled = suspended.handled;
        let directed = suspended.directed.iter().filter_map(|to| Jid::parse(to).ok()).collect();
        resource.restore(ResourceSnapshot {
            since: suspended.since,
            presence: suspended.presence.and_then(|presence| Stanza::parse(&presence).ok()),
            is_interested: suspended.is_interested,
            directed: Some(Arc::new(directed)),
            log_position: LogId(suspended.reached),
            properties: suspended.switches.iter().map(|(name, value)| (&**name, &**value)).collect(),
            ..ResourceSnapshot::default()
        });
        resource.is_recorded = self.online.take(resource.name());
        resource.mark_missed_until(self.delivery.tail());
        let mut management = StreamManagementState::new(stream, true, suspended.max, suspended.unmanaged);
        management.durable = suspended.handled.saturating_sub(suspended.unmanaged);
        management.recorded = self.streams.remove(&stream).map_or(0, |ended| ended.recorded);
        let copies = suspended.unacknowledged.into_iter();
        let copies =
            copies.map(|(stanza, entry)| OutboundCopy { stanza: stanza.into(), entry: entry.map(LogId) });
        management.queue = self.restore_queue(
            now,
            StanzaCounter(suspended.acknowledged),
            copies.map(|copy| (copy, suspended.at)),
        );
        resource.management = Some(Box::new(management));
        resource.is_silent = !suspended.unread.is_empty();
        let index = self.resources.len();
        self.resources.push(resource);
        for id in suspended.unread {
            self.restore_received(index, LogId(id));
        }
        self.restore_remote_occupants(now, true, effects);
        let remote_clients: Vec<Jid> =
            suspended.remote_clients.iter().filter_map(|client| Jid::parse(client).ok()).collect();
        self.resync_after_restart(now, &remote_clients, effects);
        self.await_resumption(now, index, suspended.at, effects);
    }
}

/// `None` if the stream cannot be resumed.
fn suspended(
    now: Now,
    resource: &Resource,
    remote_clients: &[String],
) -> Option<(StreamId, SuspendedStream)> {
    let ResourceSnapshot { since, presence, is_interested, directed, management, log_position, properties } =
        resource.snapshot();
    let StreamManagementSnapshot { stream, max, unmanaged, .. } =
        management.filter(|snapshot| snapshot.is_resumable)?;
    let queue = &resource.management.as_ref()?.queue;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let copies = queue.iter().map(super::unacknowledged::UnackedStanza::copy);
    let suspended = SuspendedStream {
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
        reached: log_position.0,
        switches: properties.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        acknowledged: queue.acknowledged().0,
        unacknowledged: copies.map(|copy| (text(&copy.stanza), copy.entry.map(|id| id.0))).collect(),
        unread: resource.unread.iter().map(|id| id.0).collect(),
        remote_clients: remote_clients.to_vec(),
    };
    Some((stream, suspended))
}
