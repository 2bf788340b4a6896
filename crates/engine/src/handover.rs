//! The state that a session keeps to survive the loss of its user. The session hands it to the replacement user.

use crate::{LogId, SessionKey, StreamId};
use bytes::Bytes;
use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_xmpp::{FullJid, Jid, Stanza, StanzaCounter};

/// The resource property in which a session hands over the times of its unacknowledged stanzas.
const SEND_TIMES_PROPERTY: &str = "sent";
/// The empty resource property that marks the handover of a session that ended before its user moved.
const ENDED_PROPERTY: &str = "ended";

/// The state of a resource that a user needs to continue with it. Copies share their data.
#[derive(Clone, Debug, Default)]
pub struct ResourceSnapshot {
    /// When the resource was bound, in milliseconds since 1970 UTC. Zero if that is unknown.
    pub since: u64,
    /// The presence that it last broadcast, if it is available, with the `from` that the server has set.
    pub presence: Option<Stanza>,
    /// True if the resource asked for the roster, and so gets pushes.
    pub is_interested: bool,
    /// Recipients of its directed presence, who must be notified when it ends.
    pub directed: Option<Arc<BTreeSet<Jid>>>,
    /// The state of stream management (XEP-0198), if it is enabled.
    pub management: Option<StreamManagementSnapshot>,
    /// The last log entry that it has handled.
    pub log_position: LogId,
    /// Data that features remember for it.
    pub properties: ResourceProperties,
}

/// Key-value data that features keep for a resource. Each feature chooses its own keys, so a new feature does not
/// change the wire format between members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceProperties(Option<Arc<BTreeMap<Box<str>, Arc<String>>>>);

impl ResourceProperties {
    /// The value with this name.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.as_ref()?.get(name).map(|value| value.as_str())
    }

    /// Sets the value with this name, or removes it.
    pub fn set(&mut self, name: &str, value: Option<&str>) {
        match value {
            _ if self.get(name) == value => {}
            Some(value) => self.set_shared(name, Arc::new(value.to_owned())),
            None => drop(self.take(name)),
        }
    }

    /// Sets a value without copying it.
    pub(crate) fn set_shared(&mut self, name: &str, value: Arc<String>) {
        Arc::make_mut(self.0.get_or_insert_default()).insert(name.into(), value);
    }

    /// Removes the value with this name, and returns it.
    pub fn take(&mut self, name: &str) -> Option<Arc<String>> {
        let all = Arc::make_mut(self.0.as_mut().filter(|all| all.contains_key(name))?);
        let value = all.remove(name);
        if all.is_empty() {
            self.0 = None;
        }
        value
    }

    /// All names with their values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().flat_map(|all| all.iter()).map(|(name, value)| (&**name, value.as_str()))
    }
}

impl<'a> FromIterator<(&'a str, &'a str)> for ResourceProperties {
    fn from_iter<T: IntoIterator<Item = (&'a str, &'a str)>>(all: T) -> Self {
        let mut properties = Self::default();
        for (name, value) in all {
            properties.set(name, Some(value));
        }
        properties
    }
}

/// A stream that is managed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamManagementSnapshot {
    /// The id of the stream.
    pub stream: StreamId,
    /// True if the stream can be resumed.
    pub is_resumable: bool,
    /// Seconds for which it can be resumed after its connection was lost.
    pub max: u32,
    /// Inbound stanzas before `<enable/>`.
    pub unmanaged: u64,
}

/// The state with which a session attaches to the replacement of its lost user.
#[derive(Debug)]
pub struct SessionHandover {
    /// The number of the attachment at the earlier user.
    pub attachment: u64,
    /// The resource.
    pub jid: FullJid,
    /// The client's IP address, for operators.
    pub peer: Option<IpAddr>,
    /// The last known state of the resource.
    pub snapshot: ResourceSnapshot,
    /// Inbound stanzas up to this number were confirmed.
    pub confirmed: u64,
    /// The stanzas after those, in order.
    pub unconfirmed: Vec<UnconfirmedStanza>,
    /// The number of stanzas that the client of a managed stream has acknowledged.
    pub acknowledged: StanzaCounter,
    /// The stanzas that it was sent after those, in order.
    pub unacknowledged: Vec<OutboundCopy>,
    /// Log entries that it has acknowledged, or was sent without stream management. They may still be in the log.
    pub delivered: Vec<LogId>,
}

impl SessionHandover {
    /// True if the client was silent when its session made the handover, as in [`crate::SessionAttachment::is_silent`].
    pub fn is_silent(&self) -> bool {
        let received = self.confirmed.saturating_add(self.unconfirmed.len() as u64);
        is_client_silent(received, self.snapshot.management.is_some())
    }

    /// Notes that the session ended before its user moved. So it lacks what the user has sent since.
    pub fn mark_ended(&mut self) {
        self.snapshot.properties.set(ENDED_PROPERTY, Some(""));
    }

    /// Removes the note of [`Self::mark_ended`], and returns whether there was one.
    pub fn take_ended(&mut self) -> bool {
        self.snapshot.properties.take(ENDED_PROPERTY).is_some()
    }

    /// Records when each of the unacknowledged stanzas was sent, in milliseconds since 1970 UTC.
    pub(crate) fn set_send_times(&mut self, times: impl Iterator<Item = u64>) {
        let times: Vec<String> = times.map(|time| time.to_string()).collect();
        let value = (!times.is_empty()).then(|| format!("{}:{}", self.acknowledged, times.join(" ")));
        self.snapshot.properties.set(SEND_TIMES_PROPERTY, value.as_deref());
    }

    /// Removes the times at which the unacknowledged stanzas were sent, and returns them. They are empty in a handover
    /// from a user.
    pub fn take_send_times(&mut self) -> Vec<u64> {
        let Some(value) = self.snapshot.properties.take(SEND_TIMES_PROPERTY) else { return Vec::new() };
        // The times only fit the stanzas while the count of acknowledged ones is the same.
        let times = value.strip_prefix(&format!("{}:", self.acknowledged)).unwrap_or_default();
        times.split(' ').map_while(|time| time.parse().ok()).collect()
    }
}

/// True if a client has sent no stanza since it was bound, and its stream is not managed.
pub(crate) fn is_client_silent(received: u64, is_managed: bool) -> bool {
    received == 0 && !is_managed
}

/// An inbound stanza that its user has not confirmed.
#[derive(Clone, Debug)]
pub enum UnconfirmedStanza {
    /// For the user.
    Stanza(Stanza),
    /// The session handled it. Contains the response, if there is one.
    HandledLocally(Option<Stanza>),
}

/// An outbound stanza that the client has not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboundCopy {
    /// The stanza as bytes for the connection.
    pub stanza: Bytes,
    /// Its entry in the user's log, if it has one.
    pub entry: Option<LogId>,
}

/// The state that a lost user passes to its replacement.
#[derive(Clone, Debug, Default)]
pub struct TakeoverState {
    /// True if the user's slot waits for reports from all members. Unknown sessions may attach until
    /// [`crate::EntityEvent::ReattachComplete`].
    pub awaits_reattach: bool,
    /// True if the previous owner of the slot gave it away and still runs. Then everything that it sent to others has
    /// arrived.
    pub is_graceful: bool,
    /// The last number that the lost user gave to an attachment. Results of its store queries may still arrive, so
    /// these numbers must not be reused.
    pub last_attachment: u64,
    /// Its resources.
    pub resources: Vec<ExpectedResource>,
}

/// A resource of a lost user that the replacement user expects to reattach.
#[derive(Clone, Debug)]
pub struct ExpectedResource {
    /// The session that is expected to attach. `None` if no session can continue with the resource.
    pub session: Option<SessionKey>,
    /// Its address.
    pub jid: FullJid,
    /// The last state of the resource. It is used to notify contacts if the session never attaches.
    pub snapshot: ResourceSnapshot,
}
