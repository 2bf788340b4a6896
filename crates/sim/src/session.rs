//! A session like the server's, but without sockets and login. It has the attachment, the window, and the requests
//! and acknowledgements of stream management.

mod ack_requests;
mod attaching;

use crate::context::{FromClient, FromServer, SimContext, SimEvent};
use crate::queue::SimEndpoint;
use std::collections::VecDeque;
use stentor_engine::{
    AttachRequest, EntityEvent, EntityKey, FromSession, SessionAttachment, SessionKey, Slot, StreamEnd,
    ToSession,
};

/// Sent stanzas after which the user entity gets a report.
const UNREPORTED_MAX: u64 = 64;

/// A simulated session.
#[derive(Debug)]
pub(crate) struct SimSession {
    key: SessionKey,
    client: usize,
    /// The longest time until the client reads its input.
    read_delay_max: u64,
    user: EntityKey,
    attachment: Option<SessionAttachment>,
    /// Input that was not handled yet.
    input: VecDeque<FromClient>,
    /// True if the session waits for a response from the user entity before it continues.
    is_waiting: bool,
    /// True if the session waits for its user's next entity to accept it.
    is_attaching: bool,
    /// The number of attachments.
    attached: u64,
    is_ack_pending: bool,
    /// When the pending request was sent to the user entity.
    requested_at: u64,
    is_requested: bool,
    is_timer_set: bool,
    has_responded: bool,
    /// True if the client was active since the last idle check. `was_probed` is true if that check sent a request.
    is_active: bool,
    was_probed: bool,
    requests: u64,
    watched: Option<u64>,
    is_closing: bool,
    /// The pending request to bind or resume a resource.
    bind_request: Option<AttachRequest>,
    is_over: bool,
    /// True if the session's stream was managed when it ended.
    was_managed: bool,
    outbound: u64,
    reported: u64,
    /// The number of sent stanzas that belong to earlier attachments.
    before: u64,
}

impl SimSession {
    pub(crate) fn new(key: SessionKey, client: usize, read_delay_max: u64, user: EntityKey) -> Self {
        Self {
            key,
            client,
            read_delay_max,
            user,
            attachment: None,
            input: VecDeque::new(),
            is_waiting: false,
            is_attaching: false,
            attached: 0,
            is_ack_pending: false,
            requested_at: 0,
            is_requested: false,
            is_timer_set: false,
            has_responded: false,
            is_active: true,
            was_probed: false,
            requests: 0,
            watched: None,
            is_closing: false,
            bind_request: None,
            is_over: false,
            was_managed: false,
            outbound: 0,
            reported: 0,
            before: 0,
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over
    }

    /// The slot of its user.
    pub(crate) fn slot(&self) -> Slot {
        self.user.slot()
    }

    fn send_to_user(&self, event: FromSession, sim: &mut SimContext) {
        sim.trace(|| format!("session {} -> {}: {event:?}", self.key.serial, self.user.jid()));
        sim.session_events.push((self.user.clone(), EntityEvent::Session(self.key, event)));
    }

    fn write(&self, output: FromServer, sim: &mut SimContext) {
        let read_delay_max = if sim.is_ending { 0 } else { self.read_delay_max };
        let delay = sim.random.below(sim.plan.client_delay_max + read_delay_max + 1);
        let serial = self.key.serial;
        let output = SimEvent::Client(self.client, serial, output);
        sim.queue.send(
            sim.current_process.index,
            SimEndpoint::Session(serial),
            SimEndpoint::Client(serial),
            delay,
            output,
        );
    }

    /// Handles the client's input.
    pub(crate) fn read(&mut self, input: FromClient, sim: &mut SimContext) {
        self.has_responded = true;
        self.is_active = true;
        self.input.push_back(input);
        self.process_input(sim);
    }

    /// Handles as much input as possible.
    fn process_input(&mut self, sim: &mut SimContext) {
        while !self.is_over && !self.is_waiting && !self.is_attaching && !self.is_closing {
            let room = self.attachment.as_ref().map_or(1, SessionAttachment::remaining_capacity);
            if room == 0 {
                break;
            }
            let mut stanzas = Vec::new();
            while stanzas.len() < room
                && let Some(FromClient::Stanza(_)) = self.input.front()
                && let Some(FromClient::Stanza(stanza)) = self.input.pop_front()
            {
                stanzas.push(stanza);
            }
            if !stanzas.is_empty() {
                if let Some(attachment) = &mut self.attachment {
                    let event = attachment.receive(stanzas);
                    self.send_to_user(event, sim);
                }
                continue;
            }
            let Some(input) = self.input.pop_front() else { break };
            self.handle_input(input, sim);
        }
    }

    fn handle_input(&mut self, input: FromClient, sim: &mut SimContext) {
        let attachment = self.attachment.as_ref().map_or(0, SessionAttachment::number);
        match input {
            FromClient::Open { .. } | FromClient::Stanza(_) => {}
            FromClient::Bind(resource) => {
                let generated = u128::from(sim.random.next());
                let resource = resource.unwrap_or_else(|| format!("{generated:032x}").into());
                self.request_resource(AttachRequest::Bind(resource), sim);
            }
            FromClient::Resume(stream, h) => {
                self.request_resource(AttachRequest::Resume(stream, h), sim);
            }
            FromClient::Enable(resume) => {
                let Some(attached) = &mut self.attachment else { return };
                let stream = stentor_engine::StreamId(u128::from(sim.random.next()));
                if let Some(event) = attached.enable(stream, resume, None) {
                    self.is_waiting = true;
                    self.send_to_user(event, sim);
                }
            }
            FromClient::Request => {
                if !self.is_ack_pending {
                    self.is_ack_pending = true;
                    self.requested_at = sim.queue.now();
                    self.send_to_user(FromSession::AckRequest { attachment }, sim);
                }
            }
            FromClient::Acknowledge(h) => {
                self.is_requested = false;
                let Some(attached) = &mut self.attachment else { return };
                if let Err(error) = attached.on_ack(h) {
                    sim.history.violate(format!("client {} acknowledged wrongly: {error}", self.client));
                }
                self.send_to_user(FromSession::Acknowledged { attachment, h }, sim);
            }
            FromClient::Close => {
                self.is_closing = true;
                self.send_to_user(FromSession::AckRequest { attachment }, sim);
            }
        }
    }

    /// Handles a message of the user.
    pub(crate) fn user(&mut self, message: ToSession, sim: &mut SimContext) {
        sim.trace(|| format!("{} -> session {}: {}", self.user.jid(), self.key.serial, describe(&message)));
        if let ToSession::Outbound { stanza, .. } = &message
            && !sim.plan.stores_messages
            && let Some(stanza) = stentor_xmpp::Stanza::from_bytes(stanza)
        {
            sim.history.record_transient_error(&stanza, sim.queue.now());
        }
        if self.is_over {
            if let ToSession::Outbound { stanza, .. } = &message
                && !self.was_managed
            {
                sim.history.handed_over(stanza, sim.queue.now());
            }
            return;
        }
        let is_response = matches!(
            message,
            ToSession::Bound { .. }
                | ToSession::BindRejected(_)
                | ToSession::Resumed(_)
                | ToSession::ResumeFailed { .. }
        );
        if is_response {
            if !self.bind_request.as_ref().is_some_and(|request| request.is_answered_by(&message)) {
                // The request was retried, and this is a duplicate response.
                return;
            }
            self.bind_request = None;
        }
        match message {
            ToSession::Outbound { attachment, stanza, entry, waiting } => {
                let Some(attached) = self.attachment.as_mut().filter(|a| a.number() == attachment) else {
                    return;
                };
                attached.on_sent(&stanza, entry, waiting, sim.time().unix);
                if !attached.is_managed() {
                    sim.history.handed_over(&stanza, sim.queue.now());
                }
                self.outbound += 1;
                self.write(FromServer::Stanza(stanza, self.outbound), sim);
                self.request_ack_if_due(sim);
            }
            ToSession::Confirmed { attachment, inbound } => {
                if let Some(attached) = self.attachment.as_mut().filter(|a| a.number() == attachment) {
                    attached.confirmed(inbound);
                }
            }
            ToSession::AckResponse { attachment, inbound } => self.send_ack(attachment, inbound, sim),
            ToSession::Bound { attachment, jid } => {
                self.is_waiting = false;
                self.attachment = Some(SessionAttachment::bound(attachment, jid.clone()));
                self.write(FromServer::Bound(jid), sim);
            }
            ToSession::BindRejected(_) => {
                self.is_waiting = false;
                self.write(FromServer::BindRefused, sim);
            }
            ToSession::Resumed(resumed) => {
                self.is_waiting = false;
                sim.check_still_bound(self.client, self.requested_at);
                let attached = SessionAttachment::resumed(&resumed, sim.time().unix);
                self.write(FromServer::Resumed(attached.handled()), sim);
                self.attachment = Some(attached);
                for copy in resumed.resend {
                    self.write(FromServer::Stanza(copy.stanza, 0), sim);
                }
                self.request_ack_if_due(sim);
            }
            ToSession::ResumeFailed { handled } => {
                self.is_waiting = false;
                self.write(FromServer::Failed(handled), sim);
            }
            ToSession::ManagementEnabled { resumable, .. } => {
                self.is_waiting = false;
                if let Some(attached) = &mut self.attachment {
                    attached.on_enabled(resumable);
                }
                self.write(FromServer::Enabled(resumable), sim);
            }
            ToSession::Snapshot { attachment, snapshot } => {
                if let Some(attached) = self.attachment.as_mut().filter(|a| a.number() == attachment) {
                    attached.set_snapshot(snapshot);
                }
            }
            ToSession::Attached { attachment, .. } => self.attached(attachment, sim),
            ToSession::Reattach => self.attach(sim),
            ToSession::End(_) => {
                sim.coverage.replaced += 1;
                self.detach(StreamEnd::Dismissed, sim);
                self.end(sim);
            }
        }
        self.process_input(sim);
    }

    fn request_resource(&mut self, attach_request: AttachRequest, sim: &mut SimContext) {
        self.is_waiting = true;
        self.requested_at = sim.queue.now();
        self.send_to_user(attach_request.to_event(None), sim);
        self.bind_request = Some(attach_request);
    }

    fn send_ack(&mut self, attachment: u64, inbound: u64, sim: &mut SimContext) {
        let Some(attached) = self.attachment.as_mut().filter(|a| a.number() == attachment) else { return };
        if std::mem::take(&mut self.is_ack_pending) {
            sim.check_still_bound(self.client, self.requested_at);
        }
        attached.confirmed(inbound);
        if attached.is_managed() {
            let handled = attached.handled();
            self.write(FromServer::Acknowledge(handled), sim);
        }
        if self.is_closing {
            self.detach(StreamEnd::Closed, sim);
            self.end(sim);
        }
    }

    /// The output was sent up to this stanza.
    pub(crate) fn on_flushed(&mut self, outbound: u64, sim: &mut SimContext) {
        if self.is_over || outbound < self.reported + UNREPORTED_MAX {
            return;
        }
        self.reported = outbound;
        if let Some(attachment) = self.attachment.as_ref().map(SessionAttachment::number) {
            let outbound = outbound.saturating_sub(self.before);
            self.send_to_user(FromSession::Flushed { attachment, outbound }, sim);
        }
    }

    /// The connection is lost, or counts as lost.
    pub(crate) fn on_connection_lost(&mut self, sim: &mut SimContext) {
        if !self.is_over {
            self.detach(StreamEnd::Lost, sim);
            self.end(sim);
        }
    }

    fn detach(&mut self, reason: StreamEnd, sim: &mut SimContext) {
        if let Some(attachment) = self.attachment.take() {
            self.was_managed = attachment.is_managed();
            sim.ended = Some((self.user.clone(), attachment, reason));
        } else if self.bind_request.take().is_some() {
            self.send_to_user(FromSession::Aborted, sim);
        }
    }

    fn end(&mut self, sim: &mut SimContext) {
        self.is_over = true;
        self.input.clear();
        self.write(FromServer::Closed, sim);
    }
}

/// The message in a short form for traces.
fn describe(message: &ToSession) -> String {
    match message {
        ToSession::Outbound { attachment, stanza, .. } => {
            format!("Outbound {attachment} {}", String::from_utf8_lossy(stanza))
        }
        message => format!("{message:?}"),
    }
}
