//! The polling of links: makes connections, sends stanzas, requests acknowledgements, and rejects expired stanzas.

use super::connections::served_domain;
use super::limits::{
    ACK_TIMEOUT, DELAY_STAMP_THRESHOLD, IDLE_TIMEOUT, PING_RETRY_INTERVAL, POLL_INTERVAL_RANGE,
};
use super::link::{QueuedStanza, RemoteLink, RemoteLinkState};
use super::outage::OutageKind;
use super::peer_connection::{AckPing, PeerConnection};
use super::{RemoteDomain, component, outcome};
use stentor_engine::{
    Effects, ForwardOutcome, Now, PeerCommand, PeerConnectionId, PeerDisconnect, PeerEvent,
};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_entity_core::protocol::remote::PING_ID_PREFIX;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, Stanza, StanzaCondition, StanzaError, StanzaKind, ns};

impl RemoteDomain {
    pub(super) fn on_peer_event(&mut self, now: Now, event: PeerEvent, effects: &mut Effects) {
        match event {
            PeerEvent::Ready { link, is_managed, stanza_bytes_max } => {
                let found = self.links.values_mut().find(
                    |remote_link| matches!(remote_link.state, RemoteLinkState::Connecting(l) if l == link),
                );
                let Some(found) = found else {
                    effects.send_peer_command(PeerCommand::Close(link));
                    return;
                };
                found.on_connected(PeerConnection {
                    is_managed,
                    stanza_bytes_max,
                    ..PeerConnection::new(now, link, None)
                });
                if found.has_failed() {
                    // The users sent their requests while the domain could not be reached.
                    self.notify_room_users(effects);
                }
            }
            PeerEvent::Handled(link, count) => self.on_ack(now, link, count, effects),
            PeerEvent::Disconnected(link, why) => self.on_disconnect(now, link, why, effects),
        }
    }

    /// The peer has handled this many stanzas of a connection.
    fn on_ack(&mut self, now: Now, link: PeerConnectionId, count: u64, effects: &mut Effects) {
        let mut arrived = Vec::new();
        let mut stanzas = Vec::new();
        for remote_link in self.links.values_mut() {
            let RemoteLinkState::Open(open) = &mut remote_link.state else { continue };
            if open.link != link {
                continue;
            }
            open.last_progress = now.monotonic;
            while let Some((_, item)) = open.in_flight.pop_front_if(|(number, _)| *number <= count) {
                arrived.extend(item.name);
                stanzas.push(item.stanza);
            }
            if count > 0 {
                remote_link.record_success();
            }
        }
        self.report_handled(&stanzas, effects);
        self.send_due_receipts(&stanzas, effects);
        for name in arrived {
            if self.hosts.is_clustered {
                self.drain.record_acknowledged(now, name.clone());
            }
            self.confirm(name, ForwardOutcome::Accepted, effects);
        }
    }

    /// The peer has responded to a ping, so it has handled all stanzas before it.
    pub(super) fn on_ping_response(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let numbers =
            stanza.id().and_then(|id| id.strip_prefix(PING_ID_PREFIX)).and_then(|id| id.split_once('-'));
        let Some((Ok(link), Ok(count))) = numbers.map(|(link, count)| (link.parse(), count.parse())) else {
            return;
        };
        if stanza.kind() != StanzaKind::Iq || !matches!(stanza.iq_type(), IqType::Result | IqType::Error) {
            return;
        }
        for remote_link in self.links.values_mut() {
            if let RemoteLinkState::Open(open) = &mut remote_link.state
                && open.link == PeerConnectionId(link)
                && open.pending_ping.is_some_and(|last| count <= last.stanzas_before)
            {
                if open.pending_ping.is_some_and(|last| last.stanzas_before == count) {
                    open.pending_ping = None;
                }
                self.reject_conflicting(PeerConnectionId(link), effects);
                self.on_ack(now, PeerConnectionId(link), count, effects);
                return;
            }
        }
    }

    fn on_disconnect(
        &mut self,
        now: Now,
        link: PeerConnectionId,
        why: PeerDisconnect,
        effects: &mut Effects,
    ) {
        let was_open = self.links.values().any(
            |remote_link| matches!(&remote_link.state, RemoteLinkState::Open(open) if open.link == link),
        );
        self.end_link(now, link, why, effects);
        if was_open {
            self.notify_room_users(effects);
        }
    }

    fn end_link(&mut self, now: Now, link: PeerConnectionId, why: PeerDisconnect, effects: &mut Effects) {
        let jitter =
            self.domain.as_str().bytes().fold(link.0, |sum, byte| sum.wrapping_mul(31) + u64::from(byte));
        let until = now.unix.saturating_add(self.message_ttl());
        let found = self.links.iter_mut().find(|(_, remote_link)| match &remote_link.state {
            RemoteLinkState::Connecting(number) => *number == link,
            RemoteLinkState::Open(open) => open.link == link,
            RemoteLinkState::Idle | RemoteLinkState::Backoff { .. } => false,
        });
        let Some((from, remote_link)) = found else { return };
        let from = from.clone();
        match &why {
            PeerDisconnect::Interrupted(_) | PeerDisconnect::Failed(_) => remote_link.watchers.on_lost(until),
            PeerDisconnect::PermanentFailure(_) => remote_link.watchers.stop_retrying(),
            PeerDisconnect::Closed | PeerDisconnect::StanzaRejected(_) => {}
        }
        let has_unacknowledged =
            matches!(&remote_link.state, RemoteLinkState::Open(open) if !open.in_flight.is_empty());
        // The peer, or the connection, may have failed at one of these stanzas. A single time can be chance, for
        // example if the peer closes an idle stream.
        let (has_failed_again, culprit) = match &why {
            PeerDisconnect::Failed(_) | PeerDisconnect::PermanentFailure(_) => (true, None),
            PeerDisconnect::StanzaRejected(_) => {
                let has_failed_again = remote_link.record_failure();
                (has_failed_again, remote_link.blame(&why))
            }
            PeerDisconnect::Closed if !has_unacknowledged => (false, None),
            PeerDisconnect::Closed | PeerDisconnect::Interrupted(_) => {
                let has_failed_again = remote_link.record_failure();
                let is_blamed = has_failed_again || remote_link.has_suspect();
                let culprit = if is_blamed { remote_link.blame(&why) } else { None };
                (has_failed_again, culprit)
            }
        };
        remote_link.was_interrupted = remote_link.requeue_in_flight();
        remote_link.state = RemoteLinkState::Idle;
        let (why, is_permanent) = match why {
            PeerDisconnect::Closed => {
                let text = "The other server closed the stream. Try again later.";
                (StanzaError::from(StanzaCondition::RemoteServerTimeout).with_text(text), false)
            }
            PeerDisconnect::Failed(why)
            | PeerDisconnect::Interrupted(why)
            | PeerDisconnect::StanzaRejected(why) => (why, false),
            PeerDisconnect::PermanentFailure(why) => (why, true),
        };
        if let Some(culprit) = culprit {
            self.reject(culprit, why.clone(), effects);
        }
        if has_failed_again {
            self.back_off(now, &from, (why, is_permanent), jitter, effects);
        }
    }

    /// Makes no connection for a while.
    fn back_off(
        &mut self,
        now: Now,
        from: &str,
        (why, is_permanent): (StanzaError, bool),
        jitter: u64,
        effects: &mut Effects,
    ) {
        if served_domain(from) != from {
            // A component's other connections get these stanzas.
            self.redistribute_stanzas();
            return;
        }
        let is_offered = self.offers.contains_key(from);
        let is_component = self.is_component();
        let Some(link) = self.links.get_mut(from) else { return };
        if is_offered && !is_permanent && !link.was_interrupted {
            // The messages use the connection that the other server opened.
            return;
        }
        link.back_off(now.monotonic, why.clone(), is_permanent, jitter);
        let refused: Vec<QueuedStanza> = match is_permanent {
            true => link.take_waiting(|_| true).into_iter().chain(link.take_presence(|_| true)).collect(),
            false => OutageKind::from_link(link, now, is_component).prune_queue(link),
        };
        for queued_stanza in refused {
            let why = match is_permanent {
                true => outcome::permanent_error(&queued_stanza.stanza, &why, &self.hosts),
                false => why.clone(),
            };
            self.reject(queued_stanza, why, effects);
        }
    }

    pub(super) fn reject(&mut self, queued_stanza: QueuedStanza, why: StanzaError, effects: &mut Effects) {
        match queued_stanza.name {
            Some(name) => self.confirm_rejected(name, why, effects),
            None => self.bounce(&queued_stanza.stanza, why, effects),
        }
    }

    /// Does the work that is due for each pair of domains. Looks for expired messages only if `is_timer`, because
    /// there may be many.
    pub(super) fn poll(&mut self, now: Now, is_timer: bool, effects: &mut Effects) {
        self.resolve_conflicts(now, effects);
        self.redistribute_stanzas();
        let pairs: Vec<Box<str>> = self.links.keys().cloned().collect();
        let mut next = None;
        for from in pairs {
            if is_timer {
                self.expire(now, &from, effects);
                self.end_short_outage(now, &from, effects);
            }
            let due = self.poll_link(now, &from, effects);
            next = next.min(due).or(next).or(due);
        }
        self.links.retain(|_, link| !link.is_idle());
        let takes_more =
            |link: &RemoteLink| matches!(link.state, RemoteLinkState::Open(_)) && !link.is_full();
        if self.has_parked_senders() && self.links.values().any(takes_more) && self.request_retries(effects) {
            next = Some(POLL_INTERVAL_RANGE.0);
        }
        if self.notify_watchers(is_timer, effects) {
            next = Some(POLL_INTERVAL_RANGE.0);
        }
        if let Some(next) = next {
            Self::schedule_poll(next, effects);
        }
    }

    /// Refuses stanzas that have waited longer than their time to live.
    fn expire(&mut self, now: Now, from: &str, effects: &mut Effects) {
        let ttl = self.message_ttl();
        let expiry_time = self.hosts.expiry_time(now.unix);
        let Some(link) = self.links.get_mut(from) else { return };
        let is_expired = |queued_stanza: &QueuedStanza| queued_stanza.at.saturating_add(ttl) <= expiry_time;
        // Presence that old is dropped without an error.
        link.take_presence(is_expired);
        if !link.waiting.iter().any(is_expired) {
            return;
        }
        let why = match &link.state {
            RemoteLinkState::Backoff { why, .. } => why.clone(),
            _ => StanzaCondition::RemoteServerTimeout.into(),
        };
        let expired = link.take_waiting(is_expired);
        for queued_stanza in expired {
            self.reject(queued_stanza, why.clone(), effects);
        }
    }

    /// Checks one pair of domains. Returns the milliseconds until the next check. `None` if only an event can change
    /// something.
    fn poll_link(&mut self, now: Now, from: &str, effects: &mut Effects) -> Option<u64> {
        let link = self.links.get_mut(from)?;
        if let RemoteLinkState::Backoff { until, .. } = &link.state {
            if *until > now.monotonic {
                return Some(until - now.monotonic);
            }
            link.resume();
        }
        let is_needed = !link.is_empty() || link.watchers.needs_connection(now);
        if matches!(link.state, RemoteLinkState::Idle) && is_needed && self.use_offer(now, from) {
            return self.send(now, from, effects);
        }
        let link = self.links.get_mut(from)?;
        match &link.state {
            RemoteLinkState::Idle if !is_needed => None,
            RemoteLinkState::Idle if self.hosts.components.contains_key(self.domain.as_str()) => {
                self.back_off(now, from, (component::not_connected_error(), false), 0, effects);
                Some(POLL_INTERVAL_RANGE.1)
            }
            RemoteLinkState::Idle => {
                self.connect(from, effects);
                Some(POLL_INTERVAL_RANGE.1)
            }
            RemoteLinkState::Connecting(_) => Some(POLL_INTERVAL_RANGE.1),
            RemoteLinkState::Open(_) => self.send(now, from, effects),
            RemoteLinkState::Backoff { .. } => None,
        }
    }

    /// Requests a new connection.
    pub(super) fn connect(&mut self, from: &str, effects: &mut Effects) {
        let Some(link) = self.links.get_mut(from) else { return };
        self.last_connection.0 += 1;
        link.state = RemoteLinkState::Connecting(self.last_connection);
        effects.send_peer_command(PeerCommand::Connect(self.last_connection, from.into()));
    }

    /// Sends waiting stanzas, and makes sure that the peer confirms them.
    fn send(&mut self, now: Now, from: &str, effects: &mut Effects) -> Option<u64> {
        let is_component = self.is_component();
        let mut too_large = Vec::new();
        let mut sent_to_component = Vec::new();
        let mut arrived = Vec::new();
        let mut ended = Vec::new();
        let link = self.links.get_mut(from)?;
        while let Some(item) = link.pop_next() {
            let RemoteLinkState::Open(open) = &mut link.state else { break };
            if item
                .name
                .as_ref()
                .zip(self.inherited_filter.as_mut())
                .is_some_and(|(name, filter)| filter.arrived.remove(name))
            {
                arrived.extend(item.name);
                continue;
            }
            if let Some(end) = NotificationMetadata::end_of(&item.stanza, now.unix) {
                ended.extend(item.name.map(|name| (name, end)));
                continue;
            }
            if open.stanza_bytes_max.is_some_and(|max| item.stanza.size() > max as usize) {
                too_large.push(item);
                continue;
            }
            open.send(with_delay_stamp(now, from, &item), effects);
            open.sent += 1;
            open.last_used = now.monotonic;
            // A component gets all presence again when it reconnects.
            let is_component_presence =
                is_component && item.name.is_none() && item.stanza.kind() == StanzaKind::Presence;
            if item.needs_ack() && !is_component_presence {
                if open.in_flight.is_empty() {
                    open.last_progress = now.monotonic;
                }
                open.in_flight.push_back((open.sent, item));
            } else if is_component {
                sent_to_component.push(item);
            }
        }
        for item in sent_to_component {
            link.record_sent_presence(item, effects);
        }
        let RemoteLinkState::Open(open) = &mut link.state else { return None };
        let awaits_ack = !open.in_flight.is_empty();
        if awaits_ack && !open.is_managed {
            open.ping(now, from, self.domain.as_str(), effects);
        }
        let is_opened_by_peer = open.session.is_some();
        let until_ping =
            open.pending_ping.map(|last| (last.at + PING_RETRY_INTERVAL).saturating_sub(now.monotonic));
        let number = open.link;
        let last_used = open.last_used;
        let silent = now.monotonic.saturating_sub(open.last_progress);
        if awaits_ack && silent >= ACK_TIMEOUT {
            open.close(effects);
        }
        for name in arrived {
            self.confirm(name, ForwardOutcome::Accepted, effects);
        }
        for (name, end) in ended {
            self.confirm_unsent(name, end, effects);
        }
        // XEP-0478 4: stanzas that are too large for the peer are not sent.
        let error = StanzaError::from(StanzaCondition::PolicyViolation)
            .with_text("The message is larger than the other server accepts. Send a smaller one.");
        for item in too_large {
            self.reject(item, error.clone(), effects);
        }
        if awaits_ack && silent >= ACK_TIMEOUT {
            let error = StanzaError::from(StanzaCondition::RemoteServerTimeout)
                .with_text("The other server is not responding. Try again later.");
            self.on_disconnect(now, number, PeerDisconnect::Failed(error), effects);
            return Some(POLL_INTERVAL_RANGE.0);
        }
        if awaits_ack {
            return Some((ACK_TIMEOUT - silent).min(until_ping.unwrap_or(ACK_TIMEOUT)));
        }
        if is_opened_by_peer {
            return None;
        }
        let unused = now.monotonic.saturating_sub(last_used);
        if unused >= IDLE_TIMEOUT {
            effects.send_peer_command(PeerCommand::Close(number));
            if let Some(link) = self.links.get_mut(from) {
                link.state = RemoteLinkState::Idle;
                link.record_success();
            }
            return None;
        }
        Some(IDLE_TIMEOUT.saturating_sub(unused))
    }
}

impl PeerConnection {
    /// Sends a ping, unless a recent one is in flight.
    pub(super) fn ping(&mut self, now: Now, from: &str, to: &str, effects: &mut Effects) {
        if self.pending_ping.is_none_or(|last| last.at + PING_RETRY_INTERVAL <= now.monotonic) {
            let ping = ping(from, to, self.link, self.sent);
            self.pending_ping = Some(AckPing { stanzas_before: self.sent, at: now.monotonic });
            self.sent += 1;
            self.send(ping, effects);
        }
    }
}

/// The stanza as it is sent. A message that has waited is stamped with its time (XEP-0203).
fn with_delay_stamp(now: Now, from: &str, queued_stanza: &QueuedStanza) -> Stanza {
    let mut stanza = stentor_entity_core::protocol::occupant_session::without_signals(&queued_stanza.stanza);
    NotificationMetadata::remove_from(&mut stanza);
    if stanza.kind() == StanzaKind::Message
        && queued_stanza.at.saturating_add(DELAY_STAMP_THRESHOLD) <= now.unix
    {
        stentor_entity_core::stanza::xep_0203_delay::stamp_in_transit(
            &mut stanza,
            served_domain(from),
            queued_stanza.at,
        );
    }
    stanza
}

fn ping(from: &str, to: &str, link: PeerConnectionId, stanzas_before: u64) -> Stanza {
    let mut ping = Stanza::iq(IqType::Get, &format!("{PING_ID_PREFIX}{link}-{stanzas_before}"));
    let address = |domain| stentor_xmpp::Jid::parse(domain).ok();
    ping.set_from(address(served_domain(from)));
    ping.set_to(address(to));
    ping.push(&ElementBuilder::new("ping", ns::PING).build());
    ping
}
