//! Attaches a session to its user's next entity when the last one is lost.

use super::SimSession;
use crate::context::{ClusterMemberEvent, SimContext, SimSessionTimer};
use stentor_engine::FromSession;
use stentor_engine::limits::TAKEOVER_ATTACH_TIMEOUT;

impl SimSession {
    /// Resends the pending request to the next entity, or hands over the session's state.
    pub(super) fn attach(&mut self, sim: &mut SimContext) {
        if let Some(bind_request) = &self.bind_request {
            self.send_to_user(bind_request.to_event(None), sim);
            return;
        }
        let Some(attached) = &self.attachment else { return };
        match attached.attach(None) {
            Some(event) => {
                self.send_to_user(event, sim);
                self.is_attaching = true;
                self.attached += 1;
                let timer = SimSessionTimer::Attach(self.attached);
                sim.after(TAKEOVER_ATTACH_TIMEOUT, ClusterMemberEvent::SessionTimer(self.key.serial, timer));
            }
            None => self.on_connection_lost(sim),
        }
    }

    pub(super) fn attached(&mut self, attachment: u64, sim: &mut SimContext) {
        let Some(attached) = &mut self.attachment else { return };
        sim.coverage.attached += 1;
        self.is_attaching = false;
        self.before = self.outbound;
        attached.on_attached(attachment);
        sim.presence.on_attached(self.client, self.key, attached.stream().is_some());
        if let Some(event) = attached.pending_enable_request() {
            self.send_to_user(event, sim);
        }
        if self.is_ack_pending || self.is_closing {
            self.requested_at = sim.queue.now();
            self.send_to_user(FromSession::AckRequest { attachment }, sim);
        }
    }
}
