//! When a session requests acknowledgements, and when it times a client out. The server's sessions also send a request
//! along with a message. Here more stanzas stay unacknowledged, which is a harder test.

use super::SimSession;
use crate::context::{ClusterMemberEvent, FromServer, SimContext, SimSessionTimer};

/// The number of unacknowledged stanzas at which an acknowledgement is requested at once.
const UNREQUESTED_MAX: usize = 8;
/// With fewer unacknowledged stanzas, an acknowledgement is requested after this time.
const ACK_REQUEST_DELAY: u64 = 1_500;
/// How long a client has to respond. Then its connection counts as lost.
const ACK_TIMEOUT: u64 = 30_000;
/// The silence after which the session checks whether the client is still connected.
const IDLE_TIMEOUT: u64 = 120_000;

impl SimSession {
    pub(super) fn request_ack_if_due(&mut self, sim: &mut SimContext) {
        let unacknowledged = self.attachment.as_ref().map_or(0, |a| a.unacknowledged().0);
        if unacknowledged == 0 || self.is_requested {
            return;
        }
        if unacknowledged >= UNREQUESTED_MAX {
            self.request_ack(sim);
        } else if !self.is_timer_set {
            self.is_timer_set = true;
            sim.after(
                ACK_REQUEST_DELAY,
                ClusterMemberEvent::SessionTimer(self.key.serial, SimSessionTimer::Request),
            );
        }
    }

    fn request_ack(&mut self, sim: &mut SimContext) {
        self.is_requested = true;
        self.has_responded = false;
        self.requests += 1;
        self.write(FromServer::Request, sim);
        self.watch(sim);
    }

    fn watch(&mut self, sim: &mut SimContext) {
        if self.watched.is_none() {
            self.watched = Some(self.requests);
            sim.after(
                ACK_TIMEOUT,
                ClusterMemberEvent::SessionTimer(self.key.serial, SimSessionTimer::AckTimeout),
            );
        }
    }

    pub(crate) fn on_timer(&mut self, timer: SimSessionTimer, sim: &mut SimContext) {
        let unacknowledged = self.attachment.as_ref().map_or(0, |a| a.unacknowledged().0);
        match timer {
            _ if self.is_over => {}
            SimSessionTimer::Request => {
                self.is_timer_set = false;
                if unacknowledged > 0 && !self.is_requested {
                    self.request_ack(sim);
                }
            }
            SimSessionTimer::Idle => self.check_idle(sim),
            SimSessionTimer::Attach(attempt) => {
                if self.is_attaching && attempt == self.attached {
                    self.on_connection_lost(sim);
                }
            }
            SimSessionTimer::AckTimeout => {
                let watched = self.watched.take();
                if self.is_requested && !self.has_responded {
                    if watched == Some(self.requests) {
                        self.on_connection_lost(sim);
                    } else {
                        self.watch(sim);
                    }
                }
            }
        }
    }

    /// Checks for an idle client. If it was probed before and is still silent, its connection counts as lost.
    pub(crate) fn check_idle(&mut self, sim: &mut SimContext) {
        if self.is_active {
            self.is_active = false;
            self.was_probed = false;
        } else if self.was_probed {
            self.on_connection_lost(sim);
            return;
        } else {
            self.request_ack(sim);
            self.was_probed = true;
        }
        let wait = if self.was_probed { ACK_TIMEOUT } else { IDLE_TIMEOUT };
        sim.after(wait, ClusterMemberEvent::SessionTimer(self.key.serial, SimSessionTimer::Idle));
    }
}
