//! The record of the clients' actions and observations. The traffic writes it, and the verdict and reports read it.
//!
//! Accounts, devices, rooms, nodes, streams, occupant sessions and messages are identified by their index.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde::Serialize;

/// Milliseconds since the start of the run.
pub(crate) type Millis = u64;

/// The clock of a run. It is monotonic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunClock(Instant);

impl RunClock {
    pub(crate) fn start() -> Self {
        Self(Instant::now())
    }

    pub(crate) fn now(self) -> Millis {
        self.0.elapsed().as_millis() as Millis
    }

    pub(crate) async fn wait_until(self, time: Millis) {
        tokio::time::sleep_until((self.0 + Duration::from_millis(time)).into()).await;
    }
}

/// Waits for this number of milliseconds.
pub(crate) async fn pause(time: Millis) {
    tokio::time::sleep(Duration::from_millis(time)).await;
}

/// A duration in seconds.
pub(crate) fn seconds(time: Millis) -> f64 {
    time as f64 / 1000.0
}

/// The server that hosts an account or a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostingSite {
    Cluster,
    OtherServer,
    Component,
}

#[derive(Clone, Debug)]
pub(crate) struct ChaosAccount {
    pub(crate) jid: String,
    pub(crate) site: HostingSite,
}

/// A phone, a laptop, or the component.
#[derive(Clone, Debug)]
pub(crate) struct ChaosDevice {
    pub(crate) jid: String,
    pub(crate) account: usize,
    pub(crate) nickname: String,
}

#[derive(Clone, Debug)]
pub(crate) struct ChaosRoom {
    pub(crate) jid: String,
    pub(crate) site: HostingSite,
    /// The accounts that subscribe to it. Nobody joins a room that has subscribers.
    pub(crate) subscribers: Vec<usize>,
}

/// A PubSub node of the cluster, whose notifications are kept for offline subscribers.
#[derive(Clone, Debug)]
pub(crate) struct ChaosNode {
    pub(crate) name: String,
    pub(crate) subscribers: Vec<RecipientAddress>,
}

/// A bare address, or a full one if it has a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RecipientAddress {
    pub(crate) account: usize,
    pub(crate) device: Option<usize>,
}

/// All accounts, devices, rooms and nodes of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrafficTopology {
    pub(crate) accounts: Vec<ChaosAccount>,
    pub(crate) devices: Vec<ChaosDevice>,
    pub(crate) rooms: Vec<ChaosRoom>,
    pub(crate) nodes: Vec<ChaosNode>,
}

impl TrafficTopology {
    pub(crate) fn account_jid(&self, account: usize) -> &str {
        self.accounts.get(account).map_or("", |account| &account.jid)
    }

    pub(crate) fn device_jid(&self, device: usize) -> &str {
        self.devices.get(device).map_or("", |device| &device.jid)
    }

    pub(crate) fn recipient_jid(&self, recipient: RecipientAddress) -> &str {
        recipient.device.map_or(self.account_jid(recipient.account), |device| self.device_jid(device))
    }

    pub(crate) fn room_jid(&self, room: usize) -> &str {
        self.rooms.get(room).map_or("", |room| &room.jid)
    }

    pub(crate) fn room_subscribers(&self, room: usize) -> &[usize] {
        self.rooms.get(room).map_or(&[], |room| &room.subscribers)
    }

    pub(crate) fn nickname(&self, device: usize) -> &str {
        self.devices.get(device).map_or("", |device| &device.nickname)
    }

    pub(crate) fn node_name(&self, node: usize) -> &str {
        self.nodes.get(node).map_or("", |node| &node.name)
    }

    pub(crate) fn subscribers(&self, node: usize) -> &[RecipientAddress] {
        self.nodes.get(node).map_or(&[], |node| &node.subscribers)
    }

    pub(crate) fn account_of(&self, device: usize) -> usize {
        self.devices.get(device).map_or(usize::MAX, |device| device.account)
    }

    pub(crate) fn account_site(&self, account: usize) -> HostingSite {
        self.accounts.get(account).map_or(HostingSite::Cluster, |account| account.site)
    }

    pub(crate) fn room_site(&self, room: usize) -> HostingSite {
        self.rooms.get(room).map_or(HostingSite::Cluster, |room| room.site)
    }

    /// Returns whether the address refers to the device, directly or through its account.
    pub(crate) fn is_addressed(&self, device: usize, recipient: RecipientAddress) -> bool {
        recipient.device.map_or(self.account_of(device) == recipient.account, |named| named == device)
    }
}

/// The destination of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum MessageDestination {
    Chat(RecipientAddress),
    Room(usize),
    /// A private message to this device as an occupant of the room.
    Occupant {
        room: usize,
        device: usize,
    },
    Node(usize),
}

/// A chat message, a message in a room, or a publication, with its delivery history.
#[derive(Clone, Debug)]
pub(crate) struct TrackedMessage {
    /// The stream on which it was first sent.
    pub(crate) stream: usize,
    pub(crate) to: MessageDestination,
    pub(crate) sent: Millis,
    /// When the client sent it again, because it had no acknowledgement.
    pub(crate) resent: Vec<Millis>,
    /// When stream management acknowledged it. A publication is acknowledged by its result.
    pub(crate) acknowledged: Option<Millis>,
    pub(crate) errors: Vec<MessageRejection>,
    pub(crate) arrivals: Vec<MessageArrival>,
    /// When a client got it in a page of its archive during the traffic, and on which stream. That counts as the
    /// delivery of a message that was still pending.
    pub(crate) pages: Vec<(Millis, usize)>,
}

/// An error that was returned for a message.
#[derive(Clone, Debug)]
pub(crate) struct MessageRejection {
    pub(crate) at: Millis,
    /// `None` if the client found it in a page of its archive.
    pub(crate) stream: Option<usize>,
    pub(crate) condition: String,
}

/// The arrival of a message at a client.
#[derive(Clone, Debug, Default)]
pub(crate) struct MessageArrival {
    pub(crate) at: Millis,
    /// The number of arrivals before this one, in the whole run.
    pub(crate) order: u64,
    pub(crate) stream: usize,
    /// For a message of a room: the client's occupant session there, if it had one at that time.
    pub(crate) occupant_session: Option<usize>,
    pub(crate) is_carbon: bool,
    /// The number that the script has given it.
    pub(crate) count: Option<u64>,
    pub(crate) is_delayed: bool,
    pub(crate) archive_id: Option<String>,
}

/// A session of a device. It continues across resumptions.
#[derive(Clone, Debug)]
pub(crate) struct StreamRecord {
    pub(crate) device: usize,
    /// When the client began to log in. If the store is slow, that is long before the stream began.
    pub(crate) login_began: Millis,
    pub(crate) began: Millis,
    /// When the server confirmed that it has handled the presence, and turned carbons on.
    pub(crate) ready: Option<Millis>,
    /// The client has acknowledged its arrivals with a lower `order`, and the server has handled that.
    pub(crate) acknowledged: u64,
    pub(crate) ended: Option<Millis>,
}

/// An occupant session of a device. It begins when the room confirms the join.
#[derive(Clone, Debug)]
pub(crate) struct OccupancyRecord {
    pub(crate) device: usize,
    pub(crate) room: usize,
    pub(crate) entered: Millis,
    pub(crate) ended: Option<Millis>,
    /// How the device learned that the room had removed it, if it did: by status codes, or by an error.
    pub(crate) removal: Option<String>,
}

/// The occupants that a device saw in a room at the end.
#[derive(Clone, Debug)]
pub(crate) struct OccupantListSnapshot {
    pub(crate) device: usize,
    pub(crate) room: usize,
    pub(crate) nicknames: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ArchiveOwner {
    Account(usize),
    Room(usize),
    Node(usize),
}

/// A client reads this many of a node's items, the newest ones. A node keeps more.
pub(crate) const ITEMS_READ: usize = 500;

/// An archive, or the items of a node, as they were read after the traffic.
#[derive(Clone, Debug)]
pub(crate) struct ArchiveSnapshot {
    pub(crate) owner: ArchiveOwner,
    /// When the first page was requested.
    pub(crate) read: Millis,
    /// Each message with its id in the archive.
    pub(crate) entries: Vec<(usize, String)>,
}

/// An event that the receiver of the webhook has accepted.
#[derive(Clone, Debug)]
pub(crate) struct WebhookRecord {
    pub(crate) at: Millis,
    pub(crate) id: String,
    pub(crate) kind: String,
    /// The address of its account, if it has one.
    pub(crate) account: Option<String>,
    pub(crate) message: Option<usize>,
    /// True if its request had the right signature.
    pub(crate) is_signed: bool,
}

/// A message that the cluster's script has sent about a client's message, as one of the sender's devices saw it.
#[derive(Clone, Debug)]
pub(crate) struct ScriptMessageRecord {
    /// The number of the client's message.
    pub(crate) message: usize,
    pub(crate) archive_id: Option<String>,
    pub(crate) source: ScriptMessageSource,
}

/// Where a device saw a script's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ScriptMessageSource {
    /// It arrived on this stream.
    Stream(usize),
    /// It was in a page with the latest messages of the archive.
    Page,
    /// It was in the archive, which was read from its beginning after the traffic.
    Archive,
}

/// An interval in which a client waited for a login or an acknowledgement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WaitInterval {
    pub(crate) from: Millis,
    pub(crate) until: Millis,
}

/// An interval in which a phone with push slept.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SleepInterval {
    pub(crate) device: usize,
    pub(crate) from: Millis,
    pub(crate) until: Millis,
    pub(crate) is_woken: bool,
}

/// A fault as it took place.
#[derive(Clone, Debug)]
pub(crate) struct FaultRecord {
    pub(crate) name: String,
    pub(crate) is_client_fault: bool,
    pub(crate) from: Millis,
    /// `None` while it lasts.
    pub(crate) until: Option<Millis>,
}

/// A way in which an operator learns of an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MonitoringChannel {
    Status,
    Metrics,
    Rules,
}

impl MonitoringChannel {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Status => "status",
            Self::Metrics => "the metrics",
            Self::Rules => "the alert rules",
        }
    }
}

/// An interval in which a member or an alert rule reported that clients are not served.
#[derive(Clone, Debug)]
pub(crate) struct AlarmInterval {
    pub(crate) from: Millis,
    pub(crate) until: Millis,
    pub(crate) what: String,
}

/// The alarms of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct MonitoringRecord {
    /// The number of samples of all members.
    pub(crate) samples: usize,
    /// It has each channel that was watched.
    pub(crate) alarms: BTreeMap<MonitoringChannel, Vec<AlarmInterval>>,
}

/// All that is known about a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunHistory {
    pub(crate) topology: TrafficTopology,
    /// In the order in which they were sent.
    pub(crate) messages: Vec<TrackedMessage>,
    pub(crate) arrivals: u64,
    pub(crate) streams: Vec<StreamRecord>,
    pub(crate) occupant_sessions: Vec<OccupancyRecord>,
    pub(crate) occupant_lists: Vec<OccupantListSnapshot>,
    pub(crate) archives: Vec<ArchiveSnapshot>,
    /// In the order of their arrival. `None` without a webhook.
    pub(crate) events: Option<Vec<WebhookRecord>>,
    /// True if the cluster has the script of the verdict.
    pub(crate) has_script: bool,
    /// In the order in which devices saw them.
    pub(crate) script_messages: Vec<ScriptMessageRecord>,
    pub(crate) waits: Vec<WaitInterval>,
    pub(crate) sleeps: Vec<SleepInterval>,
    /// For each account that has read its list of chats in the end: the unread count of each address.
    pub(crate) unread: BTreeMap<usize, BTreeMap<String, u64>>,
    /// Devices that were not served after all faults were healed, and what they waited for.
    pub(crate) unserved: Vec<(usize, String)>,
    pub(crate) resumptions: u64,
    pub(crate) pushes: u64,
    /// The pages of archives that were read.
    pub(crate) pages: u64,
    /// When the traffic began and ended.
    pub(crate) traffic: std::ops::Range<Millis>,
    /// When the wait for the last messages ended.
    pub(crate) drained: Option<Millis>,
    /// When a connection between the two servers began or ended. `None` if that cannot be seen.
    pub(crate) reconnections: Option<Vec<Millis>>,
    pub(crate) faults: Vec<FaultRecord>,
    /// `None` if the monitoring was not watched.
    pub(crate) monitoring: Option<MonitoringRecord>,
}

impl RunHistory {
    pub(crate) fn device_of(&self, stream: usize) -> usize {
        self.streams.get(stream).map_or(usize::MAX, |stream| stream.device)
    }

    pub(crate) fn account_of(&self, stream: usize) -> usize {
        self.topology.account_of(self.device_of(stream))
    }

    /// Records a message, and returns its number.
    pub(crate) fn record_sent(&mut self, stream: usize, to: MessageDestination, sent: Millis) -> usize {
        self.messages.push(TrackedMessage {
            stream,
            to,
            sent,
            resent: Vec::new(),
            acknowledged: None,
            errors: Vec::new(),
            arrivals: Vec::new(),
            pages: Vec::new(),
        });
        self.messages.len() - 1
    }

    pub(crate) fn record_ack(&mut self, message: usize, now: Millis) {
        if let Some(message) = self.messages.get_mut(message) {
            message.acknowledged.get_or_insert(now);
        }
    }

    pub(crate) fn record_resend(&mut self, message: usize, now: Millis) {
        if let Some(message) = self.messages.get_mut(message) {
            message.resent.push(now);
        }
    }

    /// Records an arrival, and sets its `order`.
    pub(crate) fn record_arrival(&mut self, message: usize, arrival: MessageArrival) {
        if let Some(message) = self.messages.get_mut(message) {
            message.arrivals.push(MessageArrival { order: self.arrivals, ..arrival });
            self.arrivals += 1;
        }
    }

    /// Records a new stream of the device, and returns its number.
    pub(crate) fn begin_stream(&mut self, device: usize, login_began: Millis, began: Millis) -> usize {
        self.streams.push(StreamRecord {
            device,
            login_began,
            began,
            ready: None,
            acknowledged: 0,
            ended: None,
        });
        self.streams.len() - 1
    }

    pub(crate) fn end_stream(&mut self, stream: usize, now: Millis) {
        if let Some(stream) = self.streams.get_mut(stream) {
            stream.ended.get_or_insert(now);
        }
    }

    /// Returns whether a stream or occupant session with this end outlasted the wait for the last messages.
    pub(crate) fn has_lasted(&self, ended: Option<Millis>) -> bool {
        ended.is_none_or(|ended| self.drained.is_some_and(|drained| ended > drained))
    }

    /// Returns whether the servers are known to have had no fault in this time, nor shortly before it.
    pub(crate) fn is_fault_free(&self, from: Millis, until: Millis) -> bool {
        /// The time in which servers still take over accounts, reconnect and retransmit, after a fault is healed.
        const GRACE_PERIOD: Millis = 15_000;
        let is_near = |fault: &FaultRecord| {
            fault.from <= until && fault.until.is_none_or(|end| from <= end + GRACE_PERIOD)
        };
        // For the user's own cluster, neither the reconnections nor the faults are known.
        self.reconnections.is_some()
            && !self.faults.iter().any(|fault| !fault.is_client_fault && is_near(fault))
    }

    /// A time as the reports show it: in seconds since the traffic began.
    pub(crate) fn display_seconds(&self, time: Millis) -> f64 {
        (time as f64 - self.traffic.start as f64) / 1000.0
    }
}
