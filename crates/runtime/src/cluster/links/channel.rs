//! A [`Link`] that several threads share. All arbiters put frames on it, one arbiter reads and writes its bytes, and
//! the cluster's thread creates and closes it.

use super::super::clock::now_ms;
use super::super::limits::CROWDED;
use super::arrivals::Arrivals;
use crate::planted::link_limits;
use crate::socket::Socket;
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use stentor_cluster::PeerMessage;
use stentor_cluster::arbiter::{Load, ToMember, open};
use stentor_cluster::link::{Arrived, Link, LinkEvent, Weight};
use stentor_cluster::wire::{Carried, Hello, Refusal, Version, WireError, encode};
use tokio::sync::Notify;
use tokio_rustls::TlsStream;

/// An incoming connection, on its way to the arbiter that serves the link, with its number.
pub(super) type Accepted = (std::net::TcpStream, Box<TlsStream<Socket>>, u64);

/// The events of a link.
pub(crate) type Happened = Vec<LinkEvent>;

/// A shared link. No thread waits for anything else while it holds one of the locks.
pub(crate) struct Channel {
    /// The version of the format for all frames.
    version: Version,
    /// Exists while an arbiter serves the link. Must be locked before `wired`. Frames are read and handed on under
    /// this lock, so that no frame of a member follows its removal.
    arrivals: Mutex<Option<Arrivals>>,
    wired: Mutex<Wired>,
    wake: Notify,
}

struct Wired {
    /// `None` after the member was removed.
    link: Option<Link>,
    /// Counts connections, so that late bytes of an old one are recognized.
    connection: u64,
    accepted: Option<Accepted>,
    /// Events that were not reported yet.
    happened: Happened,
}

/// The next step of a connection.
pub(super) struct Step {
    pub(super) happened: Happened,
    /// When the next call is due.
    pub(super) deadline: Option<u64>,
}

impl Wired {
    /// Records the link's events. After a loss, the next connection has another number.
    fn note(&mut self) {
        while let Some(event) = self.link.as_mut().and_then(Link::poll_event) {
            self.connection += u64::from(matches!(event, LinkEvent::Down(_)));
            self.happened.push(event);
        }
    }

    /// The events since the last call.
    fn happened(&mut self) -> Happened {
        self.note();
        std::mem::take(&mut self.happened)
    }
}

impl Channel {
    pub(crate) fn new(link: Link, version: Version) -> Self {
        let link = Some(link.limited(link_limits()));
        let wired = Mutex::new(Wired { link, connection: 0, accepted: None, happened: Vec::new() });
        Self { version, arrivals: Mutex::new(None), wired, wake: Notify::new() }
    }

    /// Puts messages on the link, from any thread. Returns those for which there is no room. `table` is the version by
    /// which they were routed. An arbiter may use a table before the cluster's thread has called
    /// [`Channel::set_table`], and the peer must not handle them by an older one.
    ///
    /// # Errors
    /// All messages, if the member was removed.
    pub(crate) fn send(&self, table: u64, items: Vec<ToMember>) -> Result<Vec<ToMember>, Vec<ToMember>> {
        // Encoding is most of the work, so it is done before the lock is taken.
        let load = Load::new(self.version, items, not_encoded);
        let mut wired = self.wired.lock();
        if let Some(link) = &mut wired.link {
            link.set_table(table);
        }
        let back = load.put(wired.link.as_mut());
        let is_gone = wired.link.is_none();
        drop(wired);
        self.wake.notify_one();
        if is_gone { Err(back) } else { Ok(back) }
    }

    /// Puts a message about the cluster on the link. It is dropped if there is no room or the member was removed.
    pub(crate) fn tell(&self, message: PeerMessage) {
        if let Ok(frame) = encode(self.version, &Carried::Peer(message)).map_err(not_encoded) {
            let _ = self.wired.lock().link.as_mut().map(|link| link.send(frame));
            self.wake.notify_one();
        }
    }

    /// A newer table is installed, which the link reports to the peer.
    pub(crate) fn set_table(&self, version: u64) {
        if let Some(link) = &mut self.wired.lock().link {
            link.set_table(version);
        }
        self.wake.notify_one();
    }

    /// Returns the credit of frames that had to wait and were handed on.
    pub(crate) fn handed_on(&self, weights: Vec<Weight>) {
        if let Some(link) = &mut self.wired.lock().link {
            weights.into_iter().for_each(|weight| link.handed_on(weight));
        }
        self.wake.notify_one();
    }

    /// The number and the bytes of waiting events and answers.
    pub(crate) fn waiting(&self) -> (usize, usize) {
        self.wired.lock().link.as_ref().map_or((0, 0), Link::waiting)
    }

    /// True if the link is up, and so much waits on it that clients should be slowed down. Without a connection that
    /// would not help.
    pub(crate) fn is_crowded(&self) -> bool {
        let waiting = self.wired.lock().link.as_ref().filter(|link| link.is_up()).map(Link::waiting);
        waiting.is_some_and(|(frames, bytes)| frames >= CROWDED.0 || bytes >= CROWDED.1)
    }

    /// The member's frames that wait for a newer table here, and the number of those that could not be read.
    pub(crate) fn arrived(&self) -> (usize, u64) {
        self.arrivals.lock().as_ref().map_or((0, 0), Arrivals::count)
    }

    /// The member was removed. Returns the messages that it may not have received. Its own frames are handed on first
    /// if their table is installed, and dropped otherwise.
    pub(crate) fn close(&self) -> Vec<ToMember> {
        let link = {
            let mut arrivals = self.arrivals.lock();
            if let Some(mut arrivals) = arrivals.take() {
                // No peer is left to receive the credit.
                let _ = arrivals.take(now_ms(), Vec::new());
            }
            let mut wired = self.wired.lock();
            wired.accepted = None;
            wired.link.take()
        };
        self.wake.notify_one();
        let mut items = Vec::new();
        for frame in link.into_iter().flat_map(Link::into_unacknowledged) {
            if let Ok(carried) = frame.decode() {
                open(carried, &mut items);
            }
        }
        items
    }

    /// Resolves when a message was put on the link, or its state has changed.
    pub(super) async fn woken(&self) {
        self.wake.notified().await;
    }

    /// Does what is due while there is no connection. `None` after the member was removed.
    pub(super) fn idle(&self, now: u64) -> Option<Step> {
        let mut wired = self.wired.lock();
        wired.link.as_mut()?.handle_timeout(now);
        let happened = wired.happened();
        let deadline = wired.link.as_ref()?.next_deadline();
        Some(Step { happened, deadline })
    }

    /// The requested connection is open. Returns its number.
    pub(super) fn connected(&self, now: u64) -> Option<u64> {
        let mut wired = self.wired.lock();
        wired.link.as_mut()?.connected(now);
        Some(wired.connection)
    }

    /// A connection came in, with this greeting. It is passed to the arbiter that serves the link.
    pub(super) fn accept(
        &self,
        now: u64,
        (hello, rest): (&Hello, BytesMut),
        mut stream: Box<TlsStream<Socket>>,
    ) -> Result<(), (Refusal, Box<TlsStream<Socket>>)> {
        let mut wired = self.wired.lock();
        let result = match &mut wired.link {
            Some(link) => link.accepted(now, hello, rest),
            None => Err(Refusal::UnknownMember),
        };
        if let Err(refusal) = result {
            return Err((refusal, stream));
        }
        wired.note();
        wired.connection += 1;
        match stream.get_mut().0.leave() {
            Ok(socket) => wired.accepted = Some((socket, stream, wired.connection)),
            Err(error) => {
                tracing::warn!(%error, "could not move a member's connection to another thread");
                if let Some(link) = &mut wired.link {
                    link.disconnected(now);
                }
                wired.note();
            }
        }
        drop(wired);
        self.wake.notify_one();
        Ok(())
    }

    pub(super) fn take_accepted(&self) -> Option<Accepted> {
        self.wired.lock().accepted.take()
    }

    /// A connection has ended. Without a number, none could be opened.
    pub(super) fn disconnected(&self, now: u64, connection: Option<u64>) -> Happened {
        let mut wired = self.wired.lock();
        if connection.is_none_or(|connection| wired.connection == connection)
            && let Some(link) = &mut wired.link
        {
            link.disconnected(now);
        }
        wired.happened()
    }

    /// An arbiter begins to serve the link.
    pub(super) fn begin(&self, of_member: Arrivals) {
        let mut arrivals = self.arrivals.lock();
        if self.wired.lock().link.is_some() {
            *arrivals = Some(of_member);
        }
    }

    /// Hands on the frames whose table is installed now.
    pub(super) fn hand_on_held(&self) {
        let weights = self.arrivals.lock().as_mut().map(|arrivals| arrivals.take(now_ms(), Vec::new()));
        if let Some(weights) = weights.filter(|weights| !weights.is_empty()) {
            self.handed_on(weights);
        }
    }

    /// Does what is due, and hands on the frames that were read. Returns their credit. `None` if the link uses
    /// another connection.
    pub(super) fn take(&self, connection: u64, input: &mut BytesMut) -> Option<(Happened, Vec<Weight>)> {
        let mut arrivals = self.arrivals.lock();
        let arrivals = arrivals.as_mut()?;
        let now = now_ms();
        let (happened, frames) = self.frames(now, connection, input)?;
        Some((happened, arrivals.take(now, frames)))
    }

    fn frames(&self, now: u64, connection: u64, input: &mut BytesMut) -> Option<(Happened, Vec<Arrived>)> {
        let mut wired = self.wired.lock();
        if wired.connection != connection {
            return None;
        }
        let link = wired.link.as_mut()?;
        if !input.is_empty() {
            link.received(now, input.split());
        }
        let mut frames = Vec::new();
        while let Some(arrived) = link.next_frame(now) {
            frames.push(arrived);
        }
        link.handle_timeout(now);
        Some((wired.happened(), frames))
    }

    /// Returns the credit of frames that were handed on, and appends bytes to write, if there is room.
    pub(super) fn give(
        &self,
        now: u64,
        connection: u64,
        handed_on: Vec<Weight>,
        out: Option<(usize, &mut Vec<Bytes>)>,
    ) -> Option<u64> {
        let mut wired = self.wired.lock();
        let is_current = wired.connection == connection;
        let link = wired.link.as_mut()?;
        handed_on.into_iter().for_each(|weight| link.handed_on(weight));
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
fn not_encoded(error: WireError) {
    tracing::error!(%error, "could not encode a message for another member");
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_cluster::limits::LINK_EVENTS_MAX;
    use stentor_cluster::link::LinkSettings;
    use stentor_cluster::wire::Source;
    use stentor_engine::{Ask, Command, Epoch, Event, Key, MemberId, Reply, SessionKey, Slot, ToSession};
    use stentor_xmpp::{BareJid, StreamCondition, StreamError};

    fn user() -> Key {
        Key::User(BareJid::parse("romeo@a.example").unwrap())
    }

    fn question(number: u64) -> ToMember {
        let event = Event::Command(Ask(number), Command::Describe);
        ToMember::Event { source: Source::Member, key: user(), epoch: Epoch(1), event }
    }

    fn to_session(serial: u64, message: ToSession) -> ToMember {
        let session = SessionKey { member: MemberId(2), arbiter: 0, serial };
        let source = (Slot::new(1).unwrap(), Epoch(1));
        ToMember::Session { owner: Some(user()), source, session, message }
    }

    fn stanza(serial: u64) -> ToMember {
        let stanza = Bytes::from_static(b"<presence/>");
        let waiting = stentor_engine::LogId(1);
        to_session(serial, ToSession::Outbound { attachment: serial, stanza, entry: None, waiting })
    }

    /// Answers and ends are accepted even if the link is full. Messages that were joined into one frame are returned
    /// one by one.
    #[test]
    fn full_link_returns_refused_messages() {
        let settings = LinkSettings { cluster: 1, me: MemberId(1), name: "a".into(), peer: MemberId(2) };
        let channel = Channel::new(Link::new(0, settings, 1), Version::common(Version::RANGE).unwrap());
        let many = (0..LINK_EVENTS_MAX as u64).map(question).collect();
        assert_eq!(channel.send(1, many).unwrap().len(), 0, "there is room");

        let end = ToSession::End(StreamError::new(StreamCondition::ResourceConstraint));
        let event = Event::Command(Ask(8), Command::Describe);
        let returned = ToMember::Returned { version: 1, key: user(), event };
        let reply = ToMember::Reply(Ask(9), Reply::Done);
        let items = vec![question(7), stanza(1), stanza(2), to_session(3, end), returned, reply];
        let back = channel.send(1, items).unwrap();
        let [question, one, other] = back.as_slice() else { panic!("{back:?}") };
        let is_asked = |item: &ToMember| match item {
            ToMember::Event {
                source: Source::Member,
                key,
                epoch: Epoch(1),
                event: Event::Command(Ask(7), _),
            } => *key == user(),
            _ => false,
        };
        assert!(is_asked(question), "{question:?}");
        for (item, expected) in [(one, 1), (other, 2)] {
            let ToMember::Session { owner, session, message, .. } = item else { panic!("{item:?}") };
            assert_eq!((owner, session.serial), (&Some(user()), expected));
            assert!(matches!(message, ToSession::Outbound { attachment, .. } if *attachment == expected));
        }
        assert_eq!(channel.waiting().0, LINK_EVENTS_MAX + 3);
    }

    /// Otherwise the peer returns a session's attachment, which then arrives behind the end of the hand-over. Contacts
    /// would see the client go and come back.
    #[test]
    fn frames_name_the_table_by_which_they_were_routed() {
        let link = |me: u64, peer: u64| {
            let name = format!("m{me}").into();
            Link::new(0, LinkSettings { cluster: 1, me: MemberId(me), name, peer: MemberId(peer) }, 1)
        };
        let (channel, mut peer) = (Channel::new(link(1, 2), Version::V2), link(2, 1));
        channel.idle(0);
        let connection = channel.connected(0).unwrap();
        let written = || {
            let mut out = Vec::new();
            channel.give(0, connection, Vec::new(), Some((4_096, &mut out)));
            BytesMut::from(&out.concat()[..])
        };
        let mut greeting = written();
        peer.accepted(0, &Hello::read(&mut greeting).unwrap().unwrap(), greeting).unwrap();
        let mut answer = Vec::new();
        peer.poll_transmit(0, 4_096, &mut answer);
        channel.frames(0, connection, &mut BytesMut::from(&answer.concat()[..])).unwrap();

        channel.send(3, vec![question(1)]).unwrap();
        channel.set_table(2);
        peer.received(0, written());
        assert_eq!(peer.next_frame(0).map(|arrived| arrived.table), Some(3));
    }

    #[test]
    fn closed_link_returns_its_messages() {
        let settings = LinkSettings { cluster: 1, me: MemberId(1), name: "a".into(), peer: MemberId(2) };
        let channel = Channel::new(Link::new(0, settings, 1), Version::common(Version::RANGE).unwrap());
        assert!(channel.send(1, vec![question(1)]).is_ok());
        assert_eq!(channel.close().len(), 1);
        assert_eq!(channel.send(1, vec![question(2), stanza(1)]).unwrap_err().len(), 2);
    }
}
