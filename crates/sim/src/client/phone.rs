//! Phone behaviour of a simulated client. A phone enables push (XEP-0357), and some disable it again. Then it sleeps
//! until long after the faults.

use super::SimClient;
use crate::context::SimContext;
use crate::listeners::SERVICE;
use stentor_xmpp::{IqType, Stanza, ns};

/// Milliseconds from the end of the faults until phones reconnect. A rejected notification is retried in this time.
const SLEEP: u64 = 300_000;

/// A phone's progress in setting up push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PhoneState {
    /// It sends this request until it has a result.
    Requesting(&'static str),
    /// The phone no longer connects.
    Asleep,
}

impl SimClient {
    /// Sends the request that is due, if the client is a phone.
    pub(super) fn send_push_request(&mut self, sim: &mut SimContext) {
        let Some(PhoneState::Requesting(name)) = self.phone else { return };
        let payload = format!("<{name} xmlns='{}' jid='{SERVICE}' node='{}'/>", ns::PUSH, self.index);
        let request = Stanza::parse(&format!("<iq type='set' id='{name}'>{payload}</iq>"));
        self.send(None, request.expect("only numbers and letters are filled in"), sim);
    }

    /// Handles the response to the phone's request to enable or disable push.
    pub(super) fn handle_push_response(&mut self, response: &Stanza, sim: &mut SimContext) {
        let (Some(PhoneState::Requesting(name)), Some(listeners)) = (self.phone, &mut sim.listeners) else {
            return;
        };
        if response.id() != Some(name) || response.iq_type() != IqType::Result || sim.is_ending {
            return;
        }
        if name == "enable" && sim.random.chance(400) {
            self.phone = Some(PhoneState::Requesting("disable"));
            return;
        }
        let login = self.jid.clone().zip(self.connection());
        listeners.push.record_asleep(self.index, self.account, login, name == "enable");
        self.phone = Some(PhoneState::Asleep);
        self.drop_connection(sim);
    }

    /// True if the client is a phone that sleeps.
    pub(super) fn is_asleep(&self, sim: &SimContext) -> bool {
        self.phone == Some(PhoneState::Asleep) && sim.queue.now() < sim.plan.length + SLEEP
    }
}
