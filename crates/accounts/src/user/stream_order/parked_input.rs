//! A client's input that waits for an earlier stanza, and the messages that pass it.
//!
//! Stream management counts stanzas in order, and that count is stored with each message. So a message can only pass
//! stanzas that count as handled. Requests and presence do while they are parked here. They are not confirmed to the
//! session, which keeps its copies: if the user is lost, the next one [handles them again](crate::user::sessions).
//!
//! A message or a subscription must be on disk when it counts. If it has to wait, the rest of its stream is
//! [parked](crate::user::parking) with it.

use super::InFlightStanzas;
use crate::user::timer::UserTimer;
use crate::user::{Resource, User};
use stentor_engine::limits::{INBOUND_BYTES_MAX, INBOUND_STANZAS_MAX};
use stentor_engine::{Effects, Now};
use stentor_entity_core::footprint::Footprint;
use stentor_entity_core::stanza::limit;
use stentor_entity_core::stanza::rfc_6121_subscriptions::changes_subscription;
use stentor_entity_core::state::WaitLimits;
use stentor_xmpp::{Jid, Stanza, StanzaKind};

/// The session's window keeps a stream far below these limits, unless it is resumed again and again. Each stanza in
/// flight has a timeout of its own, so the deadline only ends a long series of them. The input is handled then.
pub(super) const PARKED_LIMITS: WaitLimits = WaitLimits {
    what: "a client's stanzas that wait for its earlier ones",
    count_max: 16 * INBOUND_STANZAS_MAX,
    bytes_max: 16 * INBOUND_BYTES_MAX,
    timeout: 600_000,
    timer: UserTimer::ParkedInput.token(),
};

#[derive(Debug)]
pub(super) struct ParkedInput {
    /// The number of the stream's stanzas before it.
    before: u64,
    kind: InputKind,
}

#[derive(Debug)]
enum InputKind {
    /// A response has no footprint.
    Stanza(Stanza, Option<Footprint>),
    /// An `<r/>` of the session with this attachment. Its response must count the stanzas before it.
    AckRequest(u64),
}

/// The reason why the rest of a stream is parked.
#[derive(Debug)]
pub(super) enum StreamWait {
    ParkedInput,
    /// The stanzas in flight on which a stanza with this footprint depends.
    InFlight(Footprint),
}

/// True if the stanza may count as handled before it is.
pub(crate) fn is_transient(stanza: &Stanza) -> bool {
    match stanza.kind() {
        StanzaKind::Message => false,
        StanzaKind::Presence => !changes_subscription(stanza.presence_type()),
        StanzaKind::Iq => true,
    }
}

impl InFlightStanzas {
    fn lets_pass(&self, stanza: &Stanza, footprint: Option<&Footprint>) -> bool {
        self.parked.iter().all(|input| match &input.kind {
            InputKind::Stanza(parked, of_parked) => {
                footprint.is_some_and(|footprint| footprint.may_pass(stanza, parked, of_parked.as_ref()))
            }
            InputKind::AckRequest(_) => true,
        })
    }

    fn blocks_stream(&self) -> bool {
        match &self.stream_wait {
            None => false,
            Some(StreamWait::ParkedInput) => !self.parked.is_empty(),
            Some(StreamWait::InFlight(footprint)) => self.blocks(footprint),
        }
    }
}

impl Resource {
    /// The number of stanzas of which the session needs no copy any more.
    pub(crate) fn confirmable(&self) -> u64 {
        self.in_flight.parked.iter().next().map_or(self.handled, |first| first.before)
    }

    /// True if stanzas of the client wait for its earlier ones.
    pub(crate) fn has_parked_stanzas(&self) -> bool {
        !self.in_flight.parked.is_empty() || self.in_flight.stream_wait.is_some()
    }

    /// Parks an `<r/>` behind parked stanzas. Returns false if there are none.
    pub(crate) fn park_ack_request(&mut self, effects: &mut Effects) -> bool {
        let input = ParkedInput { before: self.handled, kind: InputKind::AckRequest(self.attachment) };
        !self.in_flight.parked.is_empty() && self.in_flight.parked.park(input, 0, effects).is_ok()
    }
}

impl User {
    /// Handles the stanza with this number of the resource at `index`, or parks it behind one that it depends on.
    pub(crate) fn handle_in_order(
        &mut self,
        now: Now,
        index: usize,
        number: u64,
        stanza: Stanza,
        effects: &mut Effects,
    ) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        if stanza.kind() == StanzaKind::Message && resource.in_flight.is_empty() {
            return self.on_client_stanza(now, index, stanza, effects);
        }
        if resource.in_flight.stream_wait.is_some() {
            resource.in_flight.stream_wait = None;
        }
        let footprint = Footprint::of(&stanza, &self.key, &self.hosts);
        let stream_wait = match &footprint {
            _ if !resource.in_flight.lets_pass(&stanza, footprint.as_ref()) => StreamWait::ParkedInput,
            Some(footprint) if self.must_wait(now, index, footprint, effects) => {
                StreamWait::InFlight(footprint.clone())
            }
            _ => return self.start(now, index, stanza, footprint, effects),
        };
        let Some(resource) = self.resources.get_mut(index) else { return };
        let stanza = stanza.with_from(resource.jid.to_jid());
        if !is_transient(&stanza) {
            resource.in_flight.stream_wait = Some(stream_wait);
            return self.park(index, stanza);
        }
        let bytes = stanza.size();
        let input = ParkedInput { before: number - 1, kind: InputKind::Stanza(stanza, footprint) };
        if let Err(ParkedInput { kind: InputKind::Stanza(stanza, _), .. }) =
            resource.in_flight.parked.park(input, bytes, effects)
        {
            self.reject(index, &stanza, limit::full(PARKED_LIMITS.what, PARKED_LIMITS.count_max), effects);
        }
    }

    /// True if a client has parked input.
    pub(crate) fn has_parked_input(&self) -> bool {
        self.resources.iter().any(|resource| !resource.in_flight.parked.is_empty())
    }

    /// Handles the parked input that has nothing to wait for any more. Returns whether there was some.
    pub(crate) fn resume_input(&mut self, now: Now, effects: &mut Effects) -> bool {
        let mut has_resumed = false;
        for attachment in self.clients_with_parked_input() {
            let mut inputs = 0;
            while let Some(input) = self.pop_ready_input(now, attachment, effects) {
                self.handle_input(now, attachment, input, effects);
                inputs += 1;
            }
            if inputs > 0 {
                self.confirm_input(attachment, effects);
                has_resumed = true;
            }
        }
        has_resumed
    }

    /// Called when the timer [`UserTimer::ParkedInput`] fires.
    pub(crate) fn expire_input(&mut self, now: Now, effects: &mut Effects) {
        for attachment in self.clients_with_parked_input() {
            let resource = self.resources.iter_mut().find(|resource| resource.attachment == attachment);
            let Some(resource) = resource else { continue };
            for input in resource.in_flight.parked.take_expired(effects) {
                self.handle_input(now, attachment, input, effects);
            }
            self.confirm_input(attachment, effects);
        }
    }

    /// True while the parked stream of this client has to wait longer.
    pub(crate) fn waits_for_in_flight(&self, client: &Jid) -> bool {
        self.resources
            .iter()
            .any(|resource| resource.in_flight.blocks_stream() && resource.jid.as_str() == client.as_str())
    }

    /// Their attachments, because a stanza can end a resource and so change the indices.
    fn clients_with_parked_input(&self) -> Vec<u64> {
        let waiting = self.resources.iter().filter(|resource| !resource.in_flight.parked.is_empty());
        waiting.map(|resource| resource.attachment).collect()
    }

    fn pop_ready_input(&mut self, now: Now, attachment: u64, effects: &mut Effects) -> Option<ParkedInput> {
        let index = self.index_of(attachment)?;
        let first = self.resources.get(index)?.in_flight.parked.iter().next()?;
        if let InputKind::Stanza(_, Some(footprint)) = &first.kind
            && self.must_wait(now, index, &footprint.clone(), effects)
        {
            return None;
        }
        self.resources.get_mut(index)?.in_flight.parked.pop_if(|_| true)
    }

    fn handle_input(&mut self, now: Now, attachment: u64, input: ParkedInput, effects: &mut Effects) {
        let Some(index) = self.index_of(attachment) else { return };
        match input.kind {
            InputKind::Stanza(stanza, footprint) => self.start(now, index, stanza, footprint, effects),
            InputKind::AckRequest(of_session) if of_session == attachment => {
                self.send_ack(now, index, effects)
            }
            InputKind::AckRequest(_) => {}
        }
    }

    fn confirm_input(&mut self, attachment: u64, effects: &mut Effects) {
        let Some(index) = self.index_of(attachment) else { return };
        self.confirm_handled(index, true, effects);
        if let Some(resource) = self.resources.get_mut(index) {
            resource.shrink_in_flight();
        }
    }
}
