//! A [`Link`] that several threads share. All arbiters put frames on it, one arbiter reads and writes its bytes, and
//! the cluster's thread creates and closes it.

use super::super::clock::now_ms;
use super::super::limits::CONGESTION_THRESHOLD;
use super::arrivals::FrameDispatcher;
use crate::injected_bugs::link_limits;
use crate::socket::MovableSocket;
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use stentor_cluster::PeerMessage;
use stentor_cluster::arbiter::{FrameBatch, ToClusterMember, unpack};
use stentor_cluster::link::{CreditCost, Link, LinkEvent, ReceivedFrame};
use stentor_cluster::wire::{FramePayload, HandshakeError, LinkHello, WireError, WireVersion, encode};
use tokio::sync::Notify;
use tokio_rustls::TlsStream;

/// An incoming connection, on its way to the arbiter that serves the link, with its number.
pub(super) type AcceptedLinkStream = (std::net::TcpStream, Box<TlsStream<MovableSocket>>, u64);

/// The events of a link.
pub(crate) type LinkEvents = Vec<LinkEvent>;

/// A shared link. No thread waits for anything else while it holds one of the locks.
pub(crate) struct LinkChannel {
    /// The version of the format for all frames.
    version: WireVersion,
    /// Exists while an arbiter serves the link. Must be locked before `state`. Frames are read and dispatched under
    /// this lock, so that no frame of a member follows its removal.
    arrivals: Mutex<Option<FrameDispatcher>>,
    state: Mutex<LinkChannelState>,
    wake: Notify,
}

struct LinkChannelState {
    /// `None` after the member was removed.
    link: Option<Link>,
    /// Counts connections, so that late bytes of an old one are recognized.
    connection: u64,
    accepted: Option<AcceptedLinkStream>,
    /// Events that were not reported yet.
    events: LinkEvents,
}

/// The next step of a connection.
pub(super) struct LinkStep {
    pub(super) events: LinkEvents,
    /// When the next call is due.
    pub(super) deadline: Option<u64>,
}

impl LinkChannelState {
    /// Records the link's events. After a loss, the next connection has another number.
    fn collect_events(&mut self) {
        while let Some(event) = self.link.as_mut().and_then(Link::poll_event) {
            self.connection += u64::from(matches!(event, LinkEvent::Down(_)));
            self.events.push(event);
        }
    }

    /// The events since the last call.
    fn events(&mut self) -> LinkEvents {
        self.collect_events();
        std::mem::take(&mut self.events)
    }
}

impl LinkChannel {
    pub(crate) fn new(link: Link, version: WireVersion) -> Self {
        let link = Some(link.with_limits(link_limits()));
        let state = Mutex::new(LinkChannelState { link, connection: 0, accepted: None, events: Vec::new() });
        Self { version, arrivals: Mutex::new(None), state, wake: Notify::new() }
    }

    /// Puts messages on the link, from any thread. Returns those for which there is no room. `table` is the version by
    /// which they were routed. An arbiter may use a table before the cluster's thread has called
    /// [`LinkChannel::set_table`], and the peer must not handle them by an older one.
    ///
    /// # Errors
    /// All messages, if the member was removed.
    pub(crate) fn send(
        &self,
        table: u64,
        items: Vec<ToClusterMember>,
    ) -> Result<Vec<ToClusterMember>, Vec<ToClusterMember>> {
        // Encoding is most of the work, so it is done before the lock is taken.
        let frame_batch = FrameBatch::new(self.version, items, log_encode_error);
        let mut state = self.state.lock();
        if let Some(link) = &mut state.link {
            link.set_table(table);
        }
        let unsent = frame_batch.send_on(state.link.as_mut());
        let is_gone = state.link.is_none();
        drop(state);
        self.wake.notify_one();
        if is_gone { Err(unsent) } else { Ok(unsent) }
    }

    /// Puts a message about the cluster on the link. It is dropped if there is no room or the member was removed.
    pub(crate) fn send_peer_message(&self, message: PeerMessage) {
        if let Ok(frame) = encode(self.version, &FramePayload::Peer(message)).map_err(log_encode_error) {
            if let Some(link) = &mut self.state.lock().link {
                let _ = link.send(frame);
            }
            self.wake.notify_one();
        }
    }

    /// A newer table is installed, which the link reports to the peer.
    pub(crate) fn set_table(&self, version: u64) {
        if let Some(link) = &mut self.state.lock().link {
            link.set_table(version);
        }
        self.wake.notify_one();
    }

    /// Returns the credit of frames that had to wait and were dispatched.
    pub(crate) fn release_credit(&self, weights: Vec<CreditCost>) {
        if let Some(link) = &mut self.state.lock().link {
            for credit_cost in weights {
                link.release_credit(credit_cost);
            }
        }
        self.wake.notify_one();
    }

    /// The number and the bytes of waiting events and responses.
    pub(crate) fn waiting(&self) -> (usize, usize) {
        self.state.lock().link.as_ref().map_or((0, 0), Link::waiting)
    }

    /// True if the link is up, and so much waits on it that clients should be slowed down. Without a connection that
    /// would not help.
    pub(crate) fn is_congested(&self) -> bool {
        let waiting = self.state.lock().link.as_ref().filter(|link| link.is_up()).map(Link::waiting);
        waiting.is_some_and(|(frames, bytes)| {
            frames >= CONGESTION_THRESHOLD.0 || bytes >= CONGESTION_THRESHOLD.1
        })
    }

    /// The member's frames that wait for a newer table here, and the number of those that could not be read.
    pub(crate) fn receive_stats(&self) -> (usize, u64) {
        self.arrivals.lock().as_ref().map_or((0, 0), FrameDispatcher::count)
    }

    /// Closes the link to a removed member, and returns the messages that it may not have received. Its own frames are
    /// dispatched first if their table is installed, and dropped otherwise.
    pub(crate) fn close(&self) -> Vec<ToClusterMember> {
        let link = {
            let mut arrivals = self.arrivals.lock();
            if let Some(mut arrivals) = arrivals.take() {
                // No peer is left to receive the credit.
                let _ = arrivals.receive(now_ms(), Vec::new());
            }
            let mut state = self.state.lock();
            state.accepted = None;
            state.link.take()
        };
        self.wake.notify_one();
        let mut items = Vec::new();
        for frame in link.into_iter().flat_map(Link::into_unacknowledged) {
            if let Ok(carried) = frame.decode() {
                unpack(carried, &mut items);
            }
        }
        items
    }

    /// Resolves when a message was put on the link, or its state has changed.
    pub(super) async fn woken(&self) {
        self.wake.notified().await;
    }

    /// Handles timeouts while there is no connection. `None` after the member was removed.
    pub(super) fn poll_disconnected(&self, now: u64) -> Option<LinkStep> {
        let mut state = self.state.lock();
        state.link.as_mut()?.handle_timeout(now);
        let events = state.events();
        let deadline = state.link.as_ref()?.next_deadline();
        Some(LinkStep { events, deadline })
    }

    /// The requested connection is open. Returns its number.
    pub(super) fn on_connected(&self, now: u64) -> Option<u64> {
        let mut state = self.state.lock();
        state.link.as_mut()?.on_connected(now);
        Some(state.connection)
    }

    /// Accepts an incoming connection with its hello frame, and passes it to the arbiter that serves the link.
    pub(super) fn accept(
        &self,
        now: u64,
        (hello, rest): (&LinkHello, BytesMut),
        mut stream: Box<TlsStream<MovableSocket>>,
    ) -> Result<(), (HandshakeError, Box<TlsStream<MovableSocket>>)> {
        let mut state = self.state.lock();
        let result = match &mut state.link {
            Some(link) => link.on_accepted(now, hello, rest),
            None => Err(HandshakeError::UnknownMember),
        };
        if let Err(refusal) = result {
            return Err((refusal, stream));
        }
        state.collect_events();
        state.connection += 1;
        match stream.get_mut().0.detach() {
            Ok(socket) => state.accepted = Some((socket, stream, state.connection)),
            Err(error) => {
                tracing::warn!(
                    %error,
                    "could not move a cluster member's connection to another thread; the cluster members \
                     reconnect automatically"
                );
                if let Some(link) = &mut state.link {
                    link.on_disconnected(now);
                }
                state.collect_events();
            }
        }
        drop(state);
        self.wake.notify_one();
        Ok(())
    }

    pub(super) fn take_accepted(&self) -> Option<AcceptedLinkStream> {
        self.state.lock().accepted.take()
    }

    /// Records that a connection has ended. `None` means that none could be opened.
    pub(super) fn on_disconnected(&self, now: u64, connection: Option<u64>) -> LinkEvents {
        let mut state = self.state.lock();
        if connection.is_none_or(|connection| state.connection == connection)
            && let Some(link) = &mut state.link
        {
            link.on_disconnected(now);
        }
        state.events()
    }

    /// An arbiter begins to serve the link.
    pub(super) fn set_dispatcher(&self, new_dispatcher: FrameDispatcher) {
        let mut dispatcher = self.arrivals.lock();
        if self.state.lock().link.is_some() {
            *dispatcher = Some(new_dispatcher);
        }
    }

    /// Dispatches the held frames whose table is installed now.
    pub(super) fn dispatch_held(&self) {
        let weights = self.arrivals.lock().as_mut().map(|arrivals| arrivals.receive(now_ms(), Vec::new()));
        if let Some(weights) = weights.filter(|weights| !weights.is_empty()) {
            self.release_credit(weights);
        }
    }

    /// Handles timeouts, and dispatches the frames that were read. Returns their credit. `None` if the link uses
    /// another connection.
    pub(super) fn handle_input(
        &self,
        connection: u64,
        input: &mut BytesMut,
    ) -> Option<(LinkEvents, Vec<CreditCost>)> {
        let mut arrivals = self.arrivals.lock();
        let arrivals = arrivals.as_mut()?;
        let now = now_ms();
        let (events, frames) = self.read_frames(now, connection, input)?;
        Some((events, arrivals.receive(now, frames)))
    }

    fn read_frames(
        &self,
        now: u64,
        connection: u64,
        input: &mut BytesMut,
    ) -> Option<(LinkEvents, Vec<ReceivedFrame>)> {
        let mut state = self.state.lock();
        if state.connection != connection {
            return None;
        }
        let link = state.link.as_mut()?;
        if !input.is_empty() {
            link.on_received(now, input.split());
        }
        let mut frames = Vec::new();
        while let Some(received_frame) = link.next_frame(now) {
            frames.push(received_frame);
        }
        link.handle_timeout(now);
        Some((state.events(), frames))
    }

    /// Returns the credit of frames that were dispatched, and appends bytes to write, if there is room.
    pub(super) fn poll_transmit(
        &self,
        now: u64,
        connection: u64,
        dispatched: Vec<CreditCost>,
        out: Option<(usize, &mut Vec<Bytes>)>,
    ) -> Option<u64> {
        let mut state = self.state.lock();
        let is_current = state.connection == connection;
        let link = state.link.as_mut()?;
        for credit_cost in dispatched {
            link.release_credit(credit_cost);
        }
        if !is_current {
            return None;
        }
        if let Some((bytes_max, out)) = out {
            link.poll_transmit(now, bytes_max, out);
        }
        Some(link.next_deadline().unwrap_or(u64::MAX))
    }
}

/// Logs a message that could not be encoded, which is a bug.
fn log_encode_error(error: WireError) {
    tracing::error!(
        %error,
        "could not encode a message for another cluster member; this is a bug, please report it"
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;
    use stentor_cluster::limits::LINK_EVENTS_MAX;
    use stentor_cluster::link::LinkSettings;
    use stentor_cluster::wire::EventSource;
    use stentor_engine::{
        ClusterMemberId, CommandReply, EntityCommand, EntityEvent, EntityKey, Epoch, RequestId, SessionKey,
        Slot, ToSession,
    };
    use stentor_xmpp::{BareJid, StreamCondition, StreamError};

    fn user() -> EntityKey {
        EntityKey::User(BareJid::parse("romeo@a.example").unwrap())
    }

    fn request(number: u64) -> ToClusterMember {
        let event = EntityEvent::Command(RequestId(number), EntityCommand::Describe);
        ToClusterMember::Event { source: EventSource::Member, key: user(), epoch: Epoch(1), event }
    }

    fn to_session(serial: u64, message: ToSession) -> ToClusterMember {
        let session = SessionKey { member: ClusterMemberId(2), arbiter: 0, serial };
        let source = (Slot::new(1).unwrap(), Epoch(1));
        ToClusterMember::Session { owner: Some(user()), source, session, message }
    }

    fn stanza(serial: u64) -> ToClusterMember {
        let stanza = Bytes::from_static(b"<presence/>");
        let waiting = stentor_engine::LogId(1);
        to_session(serial, ToSession::Outbound { attachment: serial, stanza, entry: None, waiting })
    }

    /// Replies and session ends are accepted even if the link is full. Messages joined into one frame are returned
    /// one by one.
    #[test]
    fn full_link_returns_refused_messages() {
        let settings =
            LinkSettings { cluster: 1, me: ClusterMemberId(1), name: "a".into(), peer: ClusterMemberId(2) };
        let channel =
            LinkChannel::new(Link::new(0, settings, 1), WireVersion::common(WireVersion::RANGE).unwrap());
        let many = (0..LINK_EVENTS_MAX as u64).map(request).collect();
        assert_eq!(channel.send(1, many).unwrap().len(), 0, "there is room");

        let end = ToSession::End(StreamError::new(StreamCondition::ResourceConstraint));
        let event = EntityEvent::Command(RequestId(8), EntityCommand::Describe);
        let returned = ToClusterMember::Returned { version: 1, key: user(), event };
        let reply = ToClusterMember::Reply(RequestId(9), CommandReply::Done);
        let items = vec![request(7), stanza(1), stanza(2), to_session(3, end), returned, reply];
        let back = channel.send(1, items).unwrap();
        let [refused_request, one, other] = back.as_slice() else { panic!("{back:?}") };
        let is_request = |item: &ToClusterMember| match item {
            ToClusterMember::Event {
                source: EventSource::Member,
                key,
                epoch: Epoch(1),
                event: EntityEvent::Command(RequestId(7), _),
            } => *key == user(),
            _ => false,
        };
        assert!(is_request(refused_request), "{refused_request:?}");
        for (item, expected) in [(one, 1), (other, 2)] {
            let ToClusterMember::Session { owner, session, message, .. } = item else { panic!("{item:?}") };
            assert_eq!((owner, session.serial), (&Some(user()), expected));
            assert_matches!(message, ToSession::Outbound { attachment, .. } if *attachment == expected);
        }
        assert_eq!(channel.waiting().0, LINK_EVENTS_MAX + 3);
    }

    /// Otherwise the peer returns a session's attachment, which then arrives behind the end of the hand-over. Contacts
    /// would see the client go and come back.
    #[test]
    fn frames_name_the_table_by_which_they_were_routed() {
        let link = |me: u64, peer: u64| {
            let name = format!("m{me}").into();
            Link::new(
                0,
                LinkSettings { cluster: 1, me: ClusterMemberId(me), name, peer: ClusterMemberId(peer) },
                1,
            )
        };
        let channel = LinkChannel::new(link(1, 2), WireVersion::V2);
        let mut peer = link(2, 1);
        channel.poll_disconnected(0);
        let connection = channel.on_connected(0).unwrap();
        let written = || {
            let mut out = Vec::new();
            channel.poll_transmit(0, connection, Vec::new(), Some((4_096, &mut out)));
            BytesMut::from(&out.concat()[..])
        };
        let mut hello = written();
        peer.on_accepted(0, &LinkHello::read(&mut hello).unwrap().unwrap(), hello).unwrap();
        let mut response = Vec::new();
        peer.poll_transmit(0, 4_096, &mut response);
        channel.read_frames(0, connection, &mut BytesMut::from(&response.concat()[..])).unwrap();

        channel.send(3, vec![request(1)]).unwrap();
        channel.set_table(2);
        peer.on_received(0, written());
        assert_eq!(peer.next_frame(0).map(|arrived| arrived.table), Some(3));
    }

    #[test]
    fn closed_link_returns_its_messages() {
        let settings =
            LinkSettings { cluster: 1, me: ClusterMemberId(1), name: "a".into(), peer: ClusterMemberId(2) };
        let channel =
            LinkChannel::new(Link::new(0, settings, 1), WireVersion::common(WireVersion::RANGE).unwrap());
        assert!(channel.send(1, vec![request(1)]).is_ok());
        assert_eq!(channel.close().len(), 1);
        assert_eq!(channel.send(1, vec![request(2), stanza(1)]).unwrap_err().len(), 2);
    }
}
