//! A client's input, and its reaction.

use super::muc::is_from_room;
use super::{ConnectionPhase, SimClient, SimStream};
use crate::context::{ClusterMemberEvent, FromClient, FromServer, SimContext, SimMessageId};
use crate::history::ObservedDelivery;
use stentor_xmpp::{FullJid, IqType, PresenceType, Stanza, StanzaCounter, StanzaKind, ns};

/// Milliseconds for which the server certainly waits for a new client's presence, whatever the rate of its clock.
const FIRST_PRESENCE_WAIT: u64 = 2_500;

impl SimClient {
    /// Handles input of a connection, or stores it while the client is silent or slow.
    pub(crate) fn read(&mut self, connection: u64, input: FromServer, sim: &mut SimContext) {
        let Some((_, phase)) = self.connection.filter(|(own, _)| *own == connection) else { return };
        if matches!(input, FromServer::Closed) {
            // The client may read this much later.
            self.record_lost(phase, sim);
        }
        self.inbox.push_back(input);
        self.resume_reading(sim);
    }

    pub(super) fn resume_reading(&mut self, sim: &mut SimContext) {
        while sim.queue.now() >= self.silent_until
            && let Some(input) = self.inbox.pop_front()
            && let Some(connection) = self.connection()
        {
            self.handle_input(connection, input, sim);
        }
    }

    fn handle_input(&mut self, connection: u64, input: FromServer, sim: &mut SimContext) {
        sim.trace(|| format!("client {} reads {input:?}", self.index));
        match input {
            FromServer::Bound(jid) => {
                let may_abandon = sim.abandoned_resources.is_some() && !sim.is_ending;
                if may_abandon && sim.random.chance(300) {
                    self.abandon_login(jid, sim);
                } else {
                    self.on_bound(jid, sim);
                }
            }
            FromServer::BindRefused => self.drop_connection(sim),
            FromServer::Resumed(h) => {
                sim.coverage.resumes += 1;
                self.connection = Some((connection, ConnectionPhase::Bound));
                self.lost = None;
                self.on_ack(h, "resumed", sim);
                let waiting: Vec<Stanza> = self
                    .stream
                    .iter()
                    .flat_map(|stream| stream.unacknowledged.iter().map(|(_, stanza)| stanza.clone()))
                    .collect();
                sim.coverage.resent += waiting.len() as u64;
                for stanza in waiting {
                    self.write(FromClient::Stanza(stanza), sim);
                }
            }
            FromServer::Failed(h) => self.on_resume_failed(h, sim),
            FromServer::Enabled(id) => {
                if let Some(stream) = &mut self.stream {
                    stream.is_managed = true;
                    stream.id = id;
                }
            }
            FromServer::Stanza(bytes, number) => {
                if number > 0 {
                    sim.send_connection_event(
                        self.process_id,
                        0,
                        ClusterMemberEvent::Flushed(connection, number),
                    );
                }
                if let Some(stream) = self.stream.as_mut().filter(|stream| stream.is_managed) {
                    stream.handled += 1;
                }
                self.handle_stanza(&bytes, sim);
            }
            FromServer::Request => {
                if sim.is_ending || sim.random.chance(self.behavior.ack_rate) {
                    self.acknowledge(sim);
                }
            }
            FromServer::Acknowledge(h) => self.on_ack(h, "a", sim),
            FromServer::Closed => self.on_connection_lost(connection, sim),
        }
    }

    /// A connection was lost.
    pub(crate) fn on_connection_lost(&mut self, connection: u64, sim: &mut SimContext) {
        if let Some((_, phase)) = self.connection.take_if(|(own, _)| *own == connection) {
            self.is_ready = false;
            self.record_lost(phase, sim);
            if self.stream.as_ref().is_some_and(|stream| stream.id.is_none()) {
                self.abandon_stream(sim);
            }
        }
    }

    pub(super) fn record_lost(&mut self, phase: ConnectionPhase, sim: &SimContext) {
        if phase == ConnectionPhase::Bound {
            self.lost.get_or_insert(sim.queue.now());
        }
    }

    fn on_bound(&mut self, jid: FullJid, sim: &mut SimContext) {
        let Some((_, phase)) = &mut self.connection else { return };
        *phase = ConnectionPhase::Bound;
        self.lost = None;
        self.closes = false;
        self.streams += 1;
        sim.history.record_stream(self.index, self.streams);
        self.period += 1;
        self.room_state = None;
        self.stream = Some(SimStream {
            number: self.streams,
            login_began: self.connected_at,
            first_period: self.period,
            ..SimStream::default()
        });
        self.jid = Some(jid);
        self.is_ready = false;
        self.has_own_presence = false;
        self.unconfirmed_presence = 0;
        if self.behavior.has_early_presence {
            self.send_presence(PresenceType::Available, 0, sim);
        }
        if self.behavior.uses_sm {
            self.write(FromClient::Enable(self.behavior.resumes), sim);
            if let Some(stream) = &mut self.stream {
                stream.is_counting = true;
            }
        }
        self.request_roster(sim);
        self.enable_carbons(sim);
        if !self.behavior.has_early_presence {
            self.send_presence(PresenceType::Available, 0, sim);
        }
        for (id, stanza, is_unconfirmed) in std::mem::take(&mut self.resend_queue) {
            sim.coverage.resent += 1;
            sim.history.resend(id, self.streams, is_unconfirmed);
            if let Some(listeners) = &mut sim.listeners {
                listeners.push.record_resent(id);
            }
            self.send(Some(id), stanza, sim);
        }
    }

    /// The server has handled all stanzas of the stream up to `h`.
    fn on_ack(&mut self, h: StanzaCounter, element: &str, sim: &mut SimContext) {
        let Some(stream) = &mut self.stream else { return };
        let h = u64::from(h.0);
        if h < stream.acknowledged || h > stream.sent {
            let before = stream.acknowledged;
            let sent = stream.sent;
            let client = self.index;
            sim.history
                .violate(format!("client {client} got <{element} h='{h}'/> after {before}, of {sent} sent"));
            return;
        }
        for _ in stream.acknowledged..h {
            if let Some((Some(id), _)) = stream.unacknowledged.pop_front() {
                sim.history.acknowledge(id);
                if element == "a" {
                    sim.history.record_ack_read(id);
                }
            }
        }
        stream.acknowledged = h;
    }

    /// Checks that the server has kept a stream for which the client returns in time, even if its user has moved
    /// meanwhile.
    fn check_stream_retained(&self, sim: &mut SimContext) {
        if self.closes {
            return;
        }
        let Some(lost) = self.lost else { return };
        let away = sim.queue.now() - lost;
        let kept = u64::from(sim.plan.resume_seconds) * 1_000;
        let may_fail = sim.coverage.refused_commits + sim.coverage.full > 0;
        // The clocks differ, and the request needs time to arrive.
        if sim.is_fault_free && !may_fail && away + 10_000 < kept {
            sim.history.violate(format!(
                "client {} was away for {away} ms, and its stream was not kept",
                self.index
            ));
        }
    }

    fn on_resume_failed(&mut self, h: Option<StanzaCounter>, sim: &mut SimContext) {
        self.check_stream_retained(sim);
        match h {
            Some(h) => {
                sim.coverage.failed_resumes += 1;
                self.on_ack(h, "failed", sim);
            }
            None => {
                sim.coverage.unknown_resumes += 1;
                if sim.plan.stores_messages {
                    // The server has no record of the stream, so it must not have acknowledged anything.
                    self.on_ack(StanzaCounter(0), "failed", sim);
                }
            }
        }
        let is_known = h.is_some() || sim.plan.stores_messages;
        if let Some(stream) = self.stream.take() {
            let waiting = stream.unacknowledged.into_iter();
            self.resend_queue.extend(waiting.filter_map(|(id, stanza)| Some((id?, stanza, !is_known))));
        }
        self.is_available = false;
        self.end_presence_period(sim);
        self.is_ready = false;
        self.write(FromClient::Bind(self.behavior.resource.clone()), sim);
    }

    fn handle_stanza(&mut self, bytes: &[u8], sim: &mut SimContext) {
        let parsed = Stanza::from_bytes(bytes);
        let Some(stanza) = parsed else {
            let text = String::from_utf8_lossy(bytes);
            sim.history.violate(format!("client {} cannot read {text}", self.index));
            return;
        };
        let is_of_room = is_from_room(stanza.from());
        match stanza.kind() {
            StanzaKind::Message if is_of_room => self.handle_room_message(&stanza, bytes, sim),
            StanzaKind::Presence if is_of_room => self.handle_room_presence(&stanza, sim),
            StanzaKind::Iq if is_of_room => self.handle_self_ping_response(&stanza),
            StanzaKind::Message => self.handle_message(&stanza, bytes, sim),
            StanzaKind::Presence => self.handle_presence(&stanza, sim),
            StanzaKind::Iq => self.handle_iq(&stanza, sim),
        }
    }

    fn handle_message(&mut self, stanza: &Stanza, bytes: &[u8], sim: &mut SimContext) {
        if self.handle_device_message(stanza, bytes, sim) || self.handle_remote_message(bytes, sim) {
            return;
        }
        let Some(stream) = &self.stream else { return };
        let Some(id) = SimMessageId::find(bytes) else { return };
        let is_delayed = stanza.has_child("delay", ns::DELAY);
        let delivery = ObservedDelivery { id, client: self.index, stream: stream.number, is_delayed };
        if stanza.is_error() {
            sim.history.error(delivery, &mut sim.coverage);
        } else {
            let is_in_time =
                self.has_own_presence || sim.queue.now() < stream.login_began + FIRST_PRESENCE_WAIT;
            if let Some(jid) = &self.jid
                && is_in_time
                && self.period == stream.first_period
            {
                sim.history.check_position(delivery, jid, stream.login_began);
            }
            sim.history.receive(delivery, &mut sim.coverage);
        }
    }

    fn handle_presence(&mut self, stanza: &Stanza, sim: &mut SimContext) {
        let Some(from) = stanza.from() else { return };
        let is_own = self.jid.as_ref().is_some_and(|jid| jid.as_str() == from.as_str());
        match stanza.presence_type() {
            PresenceType::Available if is_own => {
                self.unconfirmed_presence = self.unconfirmed_presence.saturating_sub(1);
                // Presence from before the last unavailability is outdated. All contacts are reported again after
                // this.
                if !self.has_own_presence {
                    self.has_own_presence = true;
                    self.view.clear();
                    self.unavailable.clear();
                    self.remote_contacts.clear();
                }
                self.is_ready = self.unconfirmed_presence == 0 && self.accepts_messages;
            }
            PresenceType::Unavailable if is_own => self.has_own_presence = false,
            kind if self.handle_remote_presence(from, kind) => {}
            PresenceType::Available => self.on_contact_available(from, stanza),
            PresenceType::Unavailable => self.on_contact_unavailable(from, sim),
            PresenceType::Subscribe if !sim.is_ending && sim.random.chance(800) => {
                let contact = from.to_bare();
                self.send_subscription(PresenceType::Subscribed, &contact, sim);
            }
            _ => {}
        }
    }

    fn handle_iq(&mut self, stanza: &Stanza, sim: &mut SimContext) {
        self.handle_node_response(stanza, sim);
        self.handle_push_response(stanza, sim);
        if let Some(query) = stanza.child("query", ns::ROSTER) {
            if stanza.iq_type() == IqType::Result {
                self.roster.clear();
                if let Some(listeners) = &mut sim.listeners {
                    listeners.groups.record_roster(self.index, self.account, &query, &mut sim.coverage);
                }
            }
            for item in query.children() {
                let Some(jid) = item.attribute("jid") else { continue };
                match item.attribute("subscription") {
                    Some("remove") | None => self.roster.remove(jid),
                    Some(subscription) => self.roster.insert(jid.into(), subscription.into()),
                };
            }
        }
        if stanza.iq_type() == IqType::Set {
            self.send(None, stanza.result_reply(None), sim);
        }
    }
}
