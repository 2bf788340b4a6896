//! A client's own presence, and that of its contacts.

use super::{SimClient, account};
use crate::context::SimContext;
use crate::presence::PresencePeriod;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, Jid, PresenceType, Stanza, ns};

impl SimClient {
    pub(super) fn send_presence(&mut self, kind: PresenceType, priority: i8, sim: &mut SimContext) {
        let mut stanza = Stanza::presence(kind);
        if priority != 0 {
            let priority = ElementBuilder::new("priority", ns::CLIENT).text(&priority.to_string());
            stanza.push(&priority.build());
        }
        if kind == PresenceType::Unavailable || priority < 0 {
            self.period += 1;
            self.is_ready = false;
        }
        self.is_available = kind == PresenceType::Available;
        if !self.is_available {
            // The client's user removes it from rooms (RFC 6121 4.6.3).
            self.room_state = None;
        }
        self.tag_presence_period(&mut stanza, sim);
        self.accepts_messages = self.is_available && priority >= 0;
        self.unconfirmed_presence += u32::from(self.is_available);
        self.send(None, stanza, sim);
    }

    /// Adds the client's current presence period to an available presence, or ends the period.
    fn tag_presence_period(&mut self, stanza: &mut Stanza, sim: &mut SimContext) {
        if !self.is_available {
            self.end_presence_period(sim);
            return;
        }
        let presence_period =
            *self.presence_period.get_or_insert_with(|| sim.presence.on_available(self.index, self.account));
        stanza.push(&ElementBuilder::new("status", ns::CLIENT).text(&presence_period.to_string()).build());
    }

    /// Ends the presence period, because the client may be unavailable.
    pub(super) fn end_presence_period(&mut self, sim: &mut SimContext) {
        if self.presence_period.take().is_some() {
            sim.presence.on_unavailable(self.index);
        }
    }

    /// A contact was reported as available.
    pub(super) fn on_contact_available(&mut self, from: &Jid, stanza: &Stanza) {
        if let Some(period) = PresencePeriod::from_stanza(stanza) {
            self.unavailable.remove(from.as_str());
            self.view.insert(from.as_str().into(), period);
        }
    }

    /// A contact was reported as unavailable. A bare address stands for the whole account.
    pub(super) fn on_contact_unavailable(&mut self, from: &Jid, sim: &mut SimContext) {
        let now = sim.queue.now();
        let is_selected = |jid: &str| jid == from.as_str() || jid.split('/').next() == Some(from.as_str());
        let ended: Vec<_> = self.view.extract_if(.., |jid, _| is_selected(jid)).collect();
        for (_, period) in &ended {
            sim.presence.on_unavailable_seen(now, (self.index, self.account), *period, &mut sim.coverage);
        }
        if !from.is_bare() && !self.unavailable.insert(from.as_str().into()) {
            sim.coverage.unavailable_duplicates += 1;
        }
    }

    pub(super) fn subscribe(&mut self, sim: &mut SimContext) {
        use PresenceType::{Subscribe, Subscribed, Unsubscribe, Unsubscribed};
        let random = &mut sim.random;
        let kind = *random
            .pick(&[Subscribe, Subscribe, Subscribed, Unsubscribe, Unsubscribed])
            .unwrap_or(&Subscribe);
        let number = random.below(sim.plan.accounts);
        if matches!(kind, Unsubscribe | Unsubscribed) {
            sim.presence.unsubscribed(self.account, number);
        }
        self.send_subscription(kind, &account(number), sim);
    }

    pub(super) fn send_subscription(&mut self, kind: PresenceType, contact: &BareJid, sim: &mut SimContext) {
        sim.coverage.subscriptions += 1;
        let mut stanza = Stanza::presence(kind);
        stanza.set_to(Some(contact.to_jid()));
        self.send(None, stanza, sim);
    }

    pub(super) fn request_roster(&mut self, sim: &mut SimContext) {
        let mut stanza = Stanza::iq(IqType::Get, "roster");
        stanza.push(&ElementBuilder::new("query", ns::ROSTER).build());
        self.send(None, stanza, sim);
    }
}
