//! Does what is due. It makes connections, sends stanzas, asks for acknowledgements, and returns stanzas that have
//! waited too long.

use super::connections::served_domain;
use super::limits::{ANSWER_TIME, DELAYED_AFTER, IDLE_TIME, LOOK_EVERY, PING_AGAIN};
use super::link::{Item, Link, Open, Ping, State};
use super::outage::Outage;
use super::{RemoteDomain, component};
use stentor_engine::{Effects, Lost, Now, Outcome, PeerLink, PeerNews, PeerOrder};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, IqType, Kind, Stanza, StanzaError, ns};

/// The prefix of ping ids. The numbers of the connection and of the stanzas before the ping follow.
const PING: &str = "s2s-ping-";

/// True if an answer has the id and the recipient of a ping that asks a peer to confirm stanzas.
pub(crate) fn is_of_own_ping(answer: &Stanza) -> bool {
    answer.id().is_some_and(|id| id.starts_with(PING))
        && answer.to().is_some_and(|to| to.local().is_none() && to.is_bare())
}

impl RemoteDomain {
    pub(super) fn news(&mut self, now: Now, news: PeerNews, effects: &mut Effects) {
        match news {
            PeerNews::Ready { link, is_managed, stanza_bytes_max } => {
                let found =
                    self.links.values_mut().find(|it| matches!(it.state, State::Connecting(l) if l == link));
                let Some(found) = found else { return effects.peer(PeerOrder::Close(link)) };
                found.open(Open { is_managed, stanza_bytes_max, ..Open::new(now, link, None) });
                if found.has_failed() {
                    // The users asked while the domain could not be reached.
                    self.tell_guests(effects);
                }
            }
            PeerNews::Handled(link, count) => self.handled(now, link, count, effects),
            PeerNews::Lost(link, why) => self.lost(now, link, why, effects),
        }
    }

    /// The peer has handled this many stanzas of a connection.
    fn handled(&mut self, now: Now, link: PeerLink, count: u64, effects: &mut Effects) {
        let (mut arrived, mut stanzas) = (Vec::new(), Vec::new());
        for it in self.links.values_mut() {
            let State::Open(open) = &mut it.state else { continue };
            if open.link != link {
                continue;
            }
            open.progress = now.monotonic;
            while let Some((_, item)) = open.under_way.pop_front_if(|(number, _)| *number <= count) {
                arrived.extend(item.name);
                stanzas.push(item.stanza);
            }
            if count > 0 {
                it.succeeded();
            }
        }
        self.report_handled(&stanzas, effects);
        for name in arrived {
            if self.hosts.is_clustered {
                self.drain.note_arrived(now, name.clone());
            }
            self.confirm(name, Outcome::Accepted, effects);
        }
    }

    /// The peer has answered a ping, so it has handled all stanzas before it.
    pub(super) fn answered(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let numbers = stanza.id().and_then(|id| id.strip_prefix(PING)).and_then(|id| id.split_once('-'));
        let Some((Ok(link), Ok(count))) = numbers.map(|(link, count)| (link.parse(), count.parse())) else {
            return;
        };
        if stanza.kind() != Kind::Iq || !matches!(stanza.iq_type(), IqType::Result | IqType::Error) {
            return;
        }
        for it in self.links.values_mut() {
            if let State::Open(open) = &mut it.state
                && open.link == PeerLink(link)
                && open.pinged.is_some_and(|last| count <= last.behind)
            {
                open.pinged.take_if(|last| last.behind == count);
                self.refuse_rivals(PeerLink(link), effects);
                return self.handled(now, PeerLink(link), count, effects);
            }
        }
    }

    fn lost(&mut self, now: Now, link: PeerLink, why: Lost, effects: &mut Effects) {
        let was_open =
            self.links.values().any(|it| matches!(&it.state, State::Open(open) if open.link == link));
        self.end_link(now, link, why, effects);
        if was_open {
            self.tell_guests(effects);
        }
    }

    fn end_link(&mut self, now: Now, link: PeerLink, why: Lost, effects: &mut Effects) {
        let spread =
            self.domain.as_str().bytes().fold(link.0, |sum, byte| sum.wrapping_mul(31) + u64::from(byte));
        let until = now.unix.saturating_add(self.lives());
        let found = self.links.iter_mut().find(|(_, it)| match &it.state {
            State::Connecting(number) => *number == link,
            State::Open(open) => open.link == link,
            State::Idle | State::Pausing { .. } => false,
        });
        let Some((from, it)) = found else { return };
        let from = from.clone();
        match &why {
            Lost::Cut(_) | Lost::Failed(_) => it.watchers.lose(until),
            Lost::Hopeless(_) => it.watchers.despair(),
            Lost::Closed | Lost::Offended(_) => {}
        }
        let is_unanswered = matches!(&it.state, State::Open(open) if !open.under_way.is_empty());
        // The peer, or the connection, may have failed at one of these stanzas. A single time can be chance, for
        // example if the peer closes an idle stream.
        let (is_again, culprit) = match &why {
            Lost::Failed(_) | Lost::Hopeless(_) => (true, None),
            Lost::Offended(_) => (it.note_failure(), it.blame(&why)),
            Lost::Closed if !is_unanswered => (false, None),
            Lost::Closed | Lost::Cut(_) => {
                let is_again = it.note_failure();
                let is_blamed = is_again || it.has_suspect();
                (is_again, is_blamed.then(|| it.blame(&why)).flatten())
            }
        };
        it.was_cut = it.give_up();
        it.state = State::Idle;
        let (why, is_hopeless) = match why {
            Lost::Closed => {
                let text = "The other server closes the stream.";
                (StanzaError::from(Condition::RemoteServerTimeout).with_text(text), false)
            }
            Lost::Failed(why) | Lost::Cut(why) | Lost::Offended(why) => (why, false),
            Lost::Hopeless(why) => (why, true),
        };
        if let Some(culprit) = culprit {
            self.refuse(culprit, why.clone(), effects);
        }
        if is_again {
            self.pause(now, &from, (why, is_hopeless), spread, effects);
        }
    }

    /// Makes no connection for a while.
    fn pause(
        &mut self,
        now: Now,
        from: &str,
        (why, is_hopeless): (StanzaError, bool),
        spread: u64,
        effects: &mut Effects,
    ) {
        if served_domain(from) != from {
            // A component's other connections get these stanzas.
            return self.spread_stanzas();
        }
        let (is_offered, is_component) = (self.offers.contains_key(from), self.is_component());
        let Some(it) = self.links.get_mut(from) else { return };
        if is_offered && !is_hopeless && !it.was_cut {
            // The messages use the connection that the other server opened.
            return;
        }
        it.pause(now.monotonic, why.clone(), is_hopeless, spread);
        let taken = it.take_waiting(|_| true).into_iter();
        let refused: Vec<Item> = match is_hopeless {
            true => taken.chain(it.take_presence(|_| true)).collect(),
            false => {
                let outage = Outage::of(it, now, is_component);
                taken.filter_map(|item| outage.keep(it, item)).collect()
            }
        };
        refused.into_iter().for_each(|item| self.refuse(item, why.clone(), effects));
    }

    pub(super) fn refuse(&mut self, item: Item, why: StanzaError, effects: &mut Effects) {
        match item.name {
            Some(name) => self.confirm_refused(name, why, effects),
            None => self.bounce(&item.stanza, why, effects),
        }
    }

    /// Does the work that is due for each pair of domains. Looks for expired messages only if `is_time`, because
    /// there may be many.
    pub(super) fn look(&mut self, now: Now, is_time: bool, effects: &mut Effects) {
        self.settle_rivals(now, effects);
        self.spread_stanzas();
        let pairs: Vec<Box<str>> = self.links.keys().cloned().collect();
        let mut next = None;
        for from in pairs {
            if is_time {
                self.expire(now, &from, effects);
            }
            let due = self.look_at(now, &from, effects);
            next = next.min(due).or(next).or(due);
        }
        self.links.retain(|_, link| !link.is_idle());
        let takes_more = |link: &Link| matches!(link.state, State::Open(_)) && !link.is_full();
        if self.has_called() && self.links.values().any(takes_more) && self.call(effects) {
            next = Some(LOOK_EVERY.0);
        }
        if self.notify_returned(is_time, effects) {
            next = Some(LOOK_EVERY.0);
        }
        if let Some(next) = next {
            self.look_later(now, next, effects);
        }
    }

    /// Refuses stanzas that have waited longer than their time to live.
    fn expire(&mut self, now: Now, from: &str, effects: &mut Effects) {
        let lives = self.lives();
        let Some(link) = self.links.get_mut(from) else { return };
        let is_over = |item: &Item| item.at.saturating_add(lives) <= now.unix;
        // Presence that old is dropped without an error.
        link.take_presence(is_over);
        if !link.waiting.iter().any(is_over) {
            return;
        }
        let why = match &link.state {
            State::Pausing { why, .. } => why.clone(),
            _ => Condition::RemoteServerTimeout.into(),
        };
        let expired = link.take_waiting(is_over);
        expired.into_iter().for_each(|item| self.refuse(item, why.clone(), effects));
    }

    /// Checks one pair of domains. Returns the milliseconds until the next check. `None` if only an event can change
    /// something.
    fn look_at(&mut self, now: Now, from: &str, effects: &mut Effects) -> Option<u64> {
        let link = self.links.get_mut(from)?;
        if let State::Pausing { until, .. } = &link.state {
            if *until > now.monotonic {
                return Some(until - now.monotonic);
            }
            link.resume();
        }
        let is_needed = !link.has_nothing() || link.watchers.needs_connection(now);
        if matches!(link.state, State::Idle) && is_needed && self.use_offer(now, from) {
            return self.send(now, from, effects);
        }
        let link = self.links.get_mut(from)?;
        match &link.state {
            State::Idle if !is_needed => None,
            State::Idle if self.hosts.components.contains_key(self.domain.as_str()) => {
                self.pause(now, from, (component::away(), false), 0, effects);
                Some(LOOK_EVERY.1)
            }
            State::Idle => {
                self.connect(from, effects);
                Some(LOOK_EVERY.1)
            }
            State::Connecting(_) => Some(LOOK_EVERY.1),
            State::Open(_) => self.send(now, from, effects),
            State::Pausing { .. } => None,
        }
    }

    /// Orders a connection.
    pub(super) fn connect(&mut self, from: &str, effects: &mut Effects) {
        let Some(link) = self.links.get_mut(from) else { return };
        self.last.0 += 1;
        link.state = State::Connecting(self.last);
        effects.peer(PeerOrder::Connect(self.last, from.into()));
    }

    /// Sends waiting stanzas, and makes sure that the peer confirms them.
    fn send(&mut self, now: Now, from: &str, effects: &mut Effects) -> Option<u64> {
        let is_component = self.is_component();
        let (mut too_large, mut told, mut arrived) = (Vec::new(), Vec::new(), Vec::new());
        let link = self.links.get_mut(from)?;
        while let Some(item) = link.next() {
            let State::Open(open) = &mut link.state else { break };
            if item.name.as_ref().zip(self.newer.as_mut()).is_some_and(|(name, it)| it.arrived.remove(name)) {
                arrived.extend(item.name);
                continue;
            }
            if open.stanza_bytes_max.is_some_and(|max| item.stanza.size() > max as usize) {
                too_large.push(item);
                continue;
            }
            open.send(stamped(now, from, &item), effects);
            open.sent += 1;
            open.used = now.monotonic;
            // A component gets all presence again when it reconnects.
            let is_told = is_component && item.name.is_none() && item.stanza.kind() == Kind::Presence;
            if item.is_followed() && !is_told {
                if open.under_way.is_empty() {
                    open.progress = now.monotonic;
                }
                open.under_way.push_back((open.sent, item));
            } else if is_component {
                told.push(item);
            }
        }
        told.into_iter().for_each(|item| link.note_told(item, effects));
        let State::Open(open) = &mut link.state else { return None };
        let waits = !open.under_way.is_empty();
        if waits && !open.is_managed {
            open.ping(now, from, self.domain.as_str(), effects);
        }
        let is_theirs = open.session.is_some();
        let until_ping = open.pinged.map(|last| (last.at + PING_AGAIN).saturating_sub(now.monotonic));
        let (number, used, silent) = (open.link, open.used, now.monotonic.saturating_sub(open.progress));
        if waits && silent >= ANSWER_TIME {
            open.close(effects);
        }
        arrived.into_iter().for_each(|name| self.confirm(name, Outcome::Accepted, effects));
        // XEP-0478 4: stanzas that are too large for the peer are not sent.
        let error = StanzaError::from(Condition::PolicyViolation)
            .with_text("The message is larger than the other server accepts.");
        too_large.into_iter().for_each(|item| self.refuse(item, error.clone(), effects));
        if waits && silent >= ANSWER_TIME {
            let error = StanzaError::from(Condition::RemoteServerTimeout)
                .with_text("The other server does not answer.");
            self.lost(now, number, Lost::Failed(error), effects);
            return Some(LOOK_EVERY.0);
        }
        if waits {
            return Some((ANSWER_TIME - silent).min(until_ping.unwrap_or(ANSWER_TIME)));
        }
        if is_theirs {
            return None;
        }
        let unused = now.monotonic.saturating_sub(used);
        if unused >= IDLE_TIME {
            effects.peer(PeerOrder::Close(number));
            if let Some(link) = self.links.get_mut(from) {
                link.state = State::Idle;
                link.succeeded();
            }
            return None;
        }
        Some(IDLE_TIME.saturating_sub(unused))
    }
}

impl Open {
    /// Sends a ping, unless a recent one is under way.
    pub(super) fn ping(&mut self, now: Now, from: &str, to: &str, effects: &mut Effects) {
        if self.pinged.is_none_or(|last| last.at + PING_AGAIN <= now.monotonic) {
            let ping = ping(from, to, self.link, self.sent);
            self.pinged = Some(Ping { behind: self.sent, at: now.monotonic });
            self.sent += 1;
            self.send(ping, effects);
        }
    }
}

/// The stanza as it is sent. A message that has waited is stamped with its time (XEP-0203).
fn stamped(now: Now, from: &str, item: &Item) -> Stanza {
    let mut stanza = crate::protocol::stay::plain(&item.stanza);
    if stanza.kind() == Kind::Message && item.at.saturating_add(DELAYED_AFTER) <= now.unix {
        crate::stanza::xep_0203_delay::stamp(&mut stanza, served_domain(from), item.at);
    }
    stanza
}

fn ping(from: &str, to: &str, link: PeerLink, behind: u64) -> Stanza {
    let mut ping = Stanza::iq(IqType::Get, &format!("{PING}{link}-{behind}"));
    let address = |domain| stentor_xmpp::Jid::parse(domain).ok();
    ping.set_from(address(served_domain(from)));
    ping.set_to(address(to));
    ping.push(&ElementBuilder::new("ping", ns::PING).build());
    ping
}
