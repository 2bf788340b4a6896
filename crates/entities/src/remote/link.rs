//! The traffic from one served domain to one remote domain: waiting stanzas, sent stanzas that are not confirmed, and
//! the state of the connection.

use super::limits::{HOPELESS_FOR, OFFENCES_MAX, PAUSES, PRESENCE_MAX};
use super::limits::{SHORT_OUTAGE, UNDER_WAY_MAX, WAITING_BYTES_MAX, WAITING_MAX};
use super::superseded::Later;
use super::watchers::Watchers;
use crate::stanza::xep_0334_hints;
use std::collections::{BTreeMap, VecDeque};
use stentor_engine::{Effects, ForwardName, Lost, Now, PeerLink, SessionKey};
use stentor_xmpp::{BareJid, Kind, MessageType, PresenceType, Stanza, StanzaError};

/// A stanza for the remote domain.
#[derive(Debug)]
pub(super) struct Item {
    pub(super) stanza: Stanza,
    /// The name of the forward, if the sender keeps the message until it has arrived.
    pub(super) name: Option<ForwardName>,
    /// When it was sent, milliseconds since 1970 UTC.
    pub(super) at: u64,
    /// How often a stream ended because of this stanza, as far as can be known. With 1 or more it is a suspect: it is
    /// sent with few others or alone, so that the next ends of streams prove which stanza is the cause.
    pub(super) offences: u8,
    /// Its place among the stanzas of its link.
    number: u64,
}

impl Item {
    /// True if the peer has to confirm the stanza. This holds for messages that their senders keep, for messages in
    /// rooms, for errors, and for presence. If presence does not arrive, a contact sees an old state until the next change.
    pub(super) fn is_followed(&self) -> bool {
        match self.stanza.kind() {
            Kind::Presence => true,
            Kind::Message => self.is_error() || self.name.is_some() || self.is_groupchat(),
            Kind::Iq => self.name.is_some(),
        }
    }

    /// True for a message in a room.
    pub(super) fn is_groupchat(&self) -> bool {
        self.stanza.kind() == Kind::Message && self.stanza.message_type() == MessageType::Groupchat
    }

    /// True for a typing notice in a room, or the like. If there is no room for it, it is dropped without an error,
    /// because the error would remove the occupant.
    pub(super) fn is_passing(&self) -> bool {
        self.is_groupchat() && !xep_0334_hints::is_lasting(&self.stanza)
    }

    fn is_suspect(&self) -> bool {
        self.offences > 0
    }

    /// The most stanzas that may be under way together with it, once the peer has handled so many of this connection.
    /// A peer that has crashed makes up to a thousand suspects. One at a time, they would take as many round trips.
    fn window(&self, handled: usize) -> usize {
        match self.offences {
            0 => UNDER_WAY_MAX,
            1 => handled.clamp(1, UNDER_WAY_MAX),
            _ => 1,
        }
    }

    /// True for the error of a message. Its recipient would otherwise believe that the message has arrived.
    pub(super) fn is_error(&self) -> bool {
        self.stanza.kind() == Kind::Message && self.stanza.message_type() == MessageType::Error
    }
}

/// The sender and the recipient of presence, and whether it is a probe.
type Way = (Box<str>, Box<str>, bool);

#[derive(Debug, Default)]
pub(super) struct Link {
    pub(super) state: State,
    /// Stanzas that wait, in order.
    pub(super) waiting: VecDeque<Item>,
    bytes: usize,
    /// The number of the last stanza.
    last: u64,
    /// Presence that waits. Only the last one from a sender to a recipient is kept, and the last probe.
    presence: BTreeMap<Way, Item>,
    /// Available presence that was sent to a component. It is sent again when the component reconnects.
    told: BTreeMap<Way, Item>,
    /// Failed attempts to connect since the last success.
    failures: usize,
    /// The time of the first of these failures, on the monotonic clock.
    failed_at: u64,
    /// A connection has ended since the peer last confirmed a stanza.
    was_ended: bool,
    /// The last connection was opened by the other server, and ended before all messages on it were acknowledged.
    pub(super) was_cut: bool,
    pub(super) watchers: Watchers,
}

/// The state of the connection.
#[derive(Debug, Default)]
pub(super) enum State {
    /// There is no connection, and none is needed.
    #[default]
    Idle,
    /// The connection is being made.
    Connecting(PeerLink),
    /// Stanzas can be sent.
    Open(Open),
    /// No attempt to connect is made until this time, on the monotonic clock.
    Pausing {
        until: u64,
        /// The error for stanzas that are sent in the meantime.
        why: StanzaError,
        /// True if messages are refused at once. Otherwise they wait.
        is_hopeless: bool,
    },
}

/// An open connection.
#[derive(Debug)]
pub(super) struct Open {
    pub(super) link: PeerLink,
    /// The session that holds it, if it is a component's.
    pub(super) session: Option<SessionKey>,
    /// True if the peer acknowledges stanzas by itself. If not, pings find out which stanzas it has handled.
    pub(super) is_managed: bool,
    pub(super) stanza_bytes_max: Option<u32>,
    /// The number of stanzas sent.
    pub(super) sent: u64,
    /// Sent stanzas that the peer has to confirm, with their numbers.
    pub(super) under_way: VecDeque<(u64, Item)>,
    /// When the peer last confirmed a stanza, or was sent the first one to confirm.
    pub(super) progress: u64,
    /// When a stanza was last sent.
    pub(super) used: u64,
    /// The last ping, unless it was answered.
    pub(super) pinged: Option<Ping>,
}

/// A ping that asks the peer to confirm stanzas.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ping {
    /// The number of stanzas before it.
    pub(super) behind: u64,
    /// When it was sent, on the monotonic clock.
    pub(super) at: u64,
}

impl Open {
    /// A connection on which nothing was sent yet. A session holds it, if there is one.
    pub(super) fn new(now: Now, link: PeerLink, session: Option<SessionKey>) -> Self {
        Self {
            link,
            session,
            is_managed: false,
            stanza_bytes_max: None,
            sent: 0,
            under_way: VecDeque::new(),
            progress: now.monotonic,
            used: now.monotonic,
            pinged: None,
        }
    }
}

impl Link {
    /// The next stanza of this link, which was sent at this time. It is not queued yet.
    pub(super) fn item(&mut self, stanza: Stanza, name: Option<ForwardName>, at: u64) -> Item {
        self.last += 1;
        Item { stanza, name, at, offences: 0, number: self.last }
    }

    /// True if the link can be removed without any loss.
    pub(super) fn is_idle(&self) -> bool {
        let is_forgotten = self.told.is_empty() && self.watchers.is_empty();
        self.has_nothing() && is_forgotten && matches!(self.state, State::Idle)
    }

    /// True if there is nothing to send.
    pub(super) fn has_nothing(&self) -> bool {
        self.waiting.is_empty() && self.presence.is_empty()
    }

    /// Keeps presence and probes until the domain is reached. Returns any other stanza, and one for which there is no
    /// room.
    pub(super) fn keep_presence(&mut self, item: Item) -> Option<Item> {
        use PresenceType::{Available, Probe, Unavailable};
        let Some(key) = way(&item.stanza) else { return Some(item) };
        let is_kept = item.stanza.kind() == Kind::Presence
            && matches!(item.stanza.presence_type(), Available | Probe | Unavailable);
        if !is_kept || self.presence.len() >= PRESENCE_MAX && !self.presence.contains_key(&key) {
            return Some(item);
        }
        let (from, to, is_probe) = &key;
        if !is_probe && !to.contains('/') {
            // The account passes this presence on to all its clients. What waits for one of them alone is older.
            let clients: Way = (from.clone(), format!("{to}/").into(), false);
            let is_of = |(key, _): &(&Way, &Item)| key.0 == clients.0 && key.1.starts_with(&*clients.1);
            let older = self.presence.range(&clients..).take_while(is_of);
            let older = older.filter(|(_, kept)| kept.number < item.number);
            let older: Vec<Way> = older.map(|(key, _)| key.clone()).collect();
            older.iter().for_each(|key| drop(self.presence.remove(key)));
        }
        if self.presence.get(&key).is_none_or(|kept| kept.number < item.number) {
            self.presence.insert(key, item);
        }
        None
    }

    /// True if a component already has this presence. This happens when several users have the same contact (XEP-0356
    /// 8).
    pub(super) fn is_told(&self, stanza: &Stanza) -> bool {
        let is_for_domain = stanza.to().is_some_and(|to| to.local().is_none());
        let told = way(stanza).filter(|_| is_for_domain).and_then(|key| self.told.get(&key));
        told.is_some_and(|told| told.stanza == *stanza)
    }

    /// Remembers presence that a component was sent.
    pub(super) fn note_told(&mut self, item: Item, effects: &mut Effects) {
        let Some(key) = way(&item.stanza).filter(|_| item.stanza.kind() == Kind::Presence) else { return };
        match item.stanza.presence_type() {
            PresenceType::Available if self.told.len() >= PRESENCE_MAX && !self.told.contains_key(&key) => {
                effects.limit_reached(format!(
                    "The limit of presence that a component gets again when it reconnects is {PRESENCE_MAX}."
                ));
            }
            PresenceType::Available => drop(self.told.insert(key, item)),
            PresenceType::Unavailable => drop(self.told.remove(&key)),
            _ => {}
        }
    }

    /// The component has lost the presence that it was sent, so all of it is sent again.
    pub(super) fn tell_again(&mut self) {
        for (key, item) in std::mem::take(&mut self.told) {
            self.presence.entry(key).or_insert(item);
        }
    }

    /// Removes and returns the waiting presence that `is_wanted` selects.
    pub(super) fn take_presence(&mut self, mut is_wanted: impl FnMut(&Item) -> bool) -> Vec<Item> {
        let presence = std::mem::take(&mut self.presence).into_iter();
        let (taken, kept) = presence.partition::<BTreeMap<_, _>, _>(|(_, item)| is_wanted(item));
        self.presence = kept;
        taken.into_values().collect()
    }

    /// The domain is reached.
    pub(super) fn open(&mut self, open: Open) {
        self.state = State::Open(open);
        self.watchers.reach();
        self.line_up_presence();
    }

    /// Puts the presence that waits into the line, each at the place at which it was sent. Newer presence may be in the
    /// line already.
    fn line_up_presence(&mut self) {
        for (_, item) in std::mem::take(&mut self.presence) {
            self.push(item);
        }
        self.waiting.make_contiguous().sort_by_key(|item| item.number);
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() >= WAITING_MAX || self.bytes >= WAITING_BYTES_MAX
    }

    /// True if there is no room for a stanza that its sender does not keep. Kept messages do not count: after an outage
    /// they fill the queue, and would make rooms remove their occupants.
    pub(super) fn is_full_of_relayed(&self) -> bool {
        let relayed =
            || self.waiting.iter().filter(|item| item.name.is_none()).map(|item| item.stanza.size());
        self.is_full() && (relayed().count() >= WAITING_MAX || relayed().sum::<usize>() >= WAITING_BYTES_MAX)
    }

    pub(super) fn is_half_full(&self) -> bool {
        self.waiting.len() >= WAITING_MAX / 2 || self.bytes >= WAITING_BYTES_MAX / 2
    }

    pub(super) fn push(&mut self, item: Item) {
        self.bytes += item.stanza.size();
        self.waiting.push_back(item);
    }

    fn push_front(&mut self, item: Item) {
        self.bytes += item.stanza.size();
        self.waiting.push_front(item);
    }

    /// The next stanza to be sent, if the connection accepts more.
    pub(super) fn next(&mut self) -> Option<Item> {
        let State::Open(open) = &self.state else { return None };
        let handled = open.under_way.front().map_or(open.sent, |(number, _)| number - 1) as usize;
        let has_room = |item: &Item| open.under_way.len() < item.window(handled);
        let is_open = open.under_way.back().is_none_or(|(_, last)| has_room(last));
        let item = self.waiting.pop_front_if(|next| is_open && has_room(next))?;
        self.bytes -= item.stanza.size();
        Some(item)
    }

    /// Removes and returns the waiting stanzas that `is_wanted` selects.
    pub(super) fn take_waiting(&mut self, mut is_wanted: impl FnMut(&Item) -> bool) -> Vec<Item> {
        let (taken, kept) =
            std::mem::take(&mut self.waiting).into_iter().partition::<Vec<_>, _>(|item| is_wanted(item));
        self.bytes = kept.iter().map(|item| item.stanza.size()).sum();
        self.waiting = kept.into();
        taken
    }

    /// Removes a message that the peer has handled without acknowledging it. Returns whether it was here.
    pub(super) fn take_arrived(&mut self, name: &ForwardName) -> bool {
        let is_it = |item: &Item| item.name.as_ref() == Some(name);
        let mut has_arrived = !self.take_waiting(is_it).is_empty();
        if let State::Open(open) = &mut self.state {
            let before = open.under_way.len();
            open.under_way.retain(|(_, item)| !is_it(item));
            has_arrived |= open.under_way.len() < before;
        }
        has_arrived
    }

    /// True if this message already waits here, or is under way.
    pub(super) fn has(&self, name: &ForwardName) -> bool {
        self.unconfirmed().any(|item| item.name.as_ref() == Some(name))
    }

    /// The stanzas that are under way, and those that wait in line.
    pub(super) fn unconfirmed(&self) -> impl Iterator<Item = &Item> {
        let under_way = match &self.state {
            State::Open(open) => Some(open.under_way.iter().map(|(_, item)| item)),
            _ => None,
        };
        under_way.into_iter().flatten().chain(&self.waiting)
    }

    /// True if presence of this room's occupants waits, or is under way.
    pub(super) fn has_presence_of(&self, room: &BareJid) -> bool {
        let occupants = format!("{room}/");
        let is_of = |item: &Item| {
            item.stanza.kind() == Kind::Presence
                && item.stanza.from().is_some_and(|from| from.as_str().starts_with(&occupants))
        };
        let kept = self.presence.range((occupants.as_str().into(), "".into(), false)..).next();
        kept.is_some_and(|(_, item)| is_of(item)) || self.unconfirmed().any(is_of)
    }

    /// True if a component has available presence of this bare address, or of one of its clients.
    pub(super) fn has_told(&self, sender: &str) -> bool {
        let first =
            |start: &str| self.told.range((start.into(), "".into(), false)..).next().map(|(way, _)| &*way.0);
        let clients = format!("{sender}/");
        first(sender) == Some(sender) || first(&clients).is_some_and(|from| from.starts_with(&clients))
    }

    /// Everything that a component's next connection has to get in place of this one, in order.
    pub(super) fn into_items(mut self) -> VecDeque<Item> {
        self.tell_again();
        self.line_up_presence();
        self.waiting
    }

    /// Puts a stanza of another link at the end of the line.
    pub(super) fn adopt(&mut self, item: Item) {
        self.last += 1;
        self.push(Item { number: self.last, ..item });
    }

    /// The connection has ended, perhaps because of a stanza that the peer had not handled. Each of these becomes a
    /// suspect. If there is only one, and it was a suspect already, it is removed and returned. After a cut, this must
    /// happen several times.
    pub(super) fn blame(&mut self, why: &Lost) -> Option<Item> {
        let State::Open(open) = &mut self.state else { return None };
        let is_alone = open.under_way.len() == 1;
        for (_, item) in &mut open.under_way {
            item.offences = match why {
                Lost::Cut(_) if is_alone => item.offences + 1,
                _ if is_alone && item.is_suspect() => OFFENCES_MAX,
                // The peer has named a stanza as the cause, so each goes alone from now on.
                Lost::Offended(_) => item.offences.max(2),
                _ => item.offences.max(1),
            };
        }
        open.under_way.pop_front_if(|(_, item)| item.offences >= OFFENCES_MAX).map(|(_, item)| item)
    }

    /// True if a suspect is under way.
    pub(super) fn has_suspect(&self) -> bool {
        matches!(&self.state, State::Open(open) if open.under_way.iter().any(|(_, item)| item.is_suspect()))
    }

    /// The connection has ended. Messages that the peer has not acknowledged are sent again before others. Returns
    /// whether there were any.
    pub(super) fn give_up(&mut self) -> bool {
        let State::Open(open) = std::mem::take(&mut self.state) else { return false };
        let was_any = !open.under_way.is_empty();
        let mut later = Later::of(&self.waiting);
        for (_, item) in open.under_way.into_iter().rev() {
            if !later.supersedes(&item) {
                self.push_front(item);
            }
        }
        was_any
    }

    /// The presence and the errors that have not arrived, for the next entity of the domain. Nobody else would repeat
    /// them. The oldest comes first.
    pub(super) fn into_unrepeated(mut self) -> impl Iterator<Item = Stanza> {
        self.give_up();
        self.line_up_presence();
        let is_lost =
            |item: &Item| item.name.is_none() && (item.is_error() || item.stanza.kind() == Kind::Presence);
        self.waiting.into_iter().filter(is_lost).map(|item| item.stanza).chain(self.watchers.into_stanzas())
    }

    /// Makes no connection for a while. The pause grows with each failure. `spread` gives different pauses to domains
    /// that failed at the same time.
    pub(super) fn pause(&mut self, now: u64, why: StanzaError, is_hopeless: bool, spread: u64) {
        let pause = PAUSES.get(self.failures).or(PAUSES.last()).copied().unwrap_or_default();
        if !self.has_failed() {
            self.failed_at = now;
        }
        self.failures = (self.failures + 1).min(PAUSES.len());
        let pause = if is_hopeless { HOPELESS_FOR } else { pause + pause * (spread % 100) / 400 };
        self.state = State::Pausing { until: now + pause, why, is_hopeless };
    }

    /// A connection has ended before the peer had handled everything. Returns whether a connection or an attempt had
    /// already failed since the peer last acknowledged something.
    pub(super) fn note_failure(&mut self) -> bool {
        std::mem::replace(&mut self.was_ended, true) || self.has_failed()
    }

    /// True if attempts to connect have failed since the peer last confirmed a stanza.
    pub(super) fn has_failed(&self) -> bool {
        self.failures > 0
    }

    /// True during a pause, if the domain was reached a short time ago and may return.
    pub(super) fn is_briefly_away(&self, now: Now) -> bool {
        matches!(self.state, State::Pausing { is_hopeless: false, .. })
            && now.monotonic < self.failed_at + SHORT_OUTAGE
    }

    /// The peer has confirmed a stanza, so the next failure counts as the first.
    pub(super) fn succeeded(&mut self) {
        self.failures = 0;
        self.was_ended = false;
        self.was_cut = false;
    }

    /// Ends the pause at this time, or earlier. The peer has connected, so messages are not refused any more.
    pub(super) fn resume_at(&mut self, at: u64) {
        if let State::Pausing { until, is_hopeless, .. } = &mut self.state {
            *until = at.min(*until);
            *is_hopeless = false;
        }
    }

    /// Ends the pause.
    pub(super) fn resume(&mut self) {
        if matches!(self.state, State::Pausing { .. }) {
            self.state = State::Idle;
        }
    }
}

fn way(stanza: &Stanza) -> Option<Way> {
    let is_probe = stanza.presence_type() == PresenceType::Probe;
    Some((stanza.from()?.as_str().into(), stanza.to()?.as_str().into(), is_probe))
}
