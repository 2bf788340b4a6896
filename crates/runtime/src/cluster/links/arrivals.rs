//! Frames that arrived over a link. Each waits for the table that its sender used, and is then dispatched.

use super::super::ClusterInput;
use super::super::limits::WARNING_INTERVAL_MS;
use super::super::peers::ClusterLinks;
use crate::start::RuntimeShared;
use std::collections::VecDeque;
use std::sync::Arc;
use stentor_cluster::arbiter::{ToClusterMember, unpack};
use stentor_cluster::link::{CreditCost, ReceivedFrame};
use stentor_cluster::wire::{FramePayload, WireError};
use stentor_engine::ClusterMemberId;

/// The frames that arrived over one link.
pub(super) struct FrameDispatcher {
    member: ClusterMemberId,
    shared: Arc<RuntimeShared>,
    links_state: Arc<ClusterLinks>,
    /// Frames that wait for a newer table. The link's credit limits them, because it is returned only when they are
    /// dispatched.
    held: VecDeque<ReceivedFrame>,
    /// The newest version of the table that this member was reported to use.
    reported_version: u64,
    /// Frames that could not be read.
    malformed: u64,
    /// When the next warning may be logged.
    next_warning_at: u64,
}

impl FrameDispatcher {
    pub(super) fn new(
        member: ClusterMemberId,
        shared: Arc<RuntimeShared>,
        links_state: Arc<ClusterLinks>,
    ) -> Self {
        Self {
            member,
            shared,
            links_state,
            held: VecDeque::new(),
            reported_version: 0,
            malformed: 0,
            next_warning_at: 0,
        }
    }

    /// The number of waiting frames, and of frames that could not be read.
    pub(super) fn count(&self) -> (usize, u64) {
        (self.held.len(), self.malformed)
    }

    /// Accepts frames, in order. Each is dispatched once its sender's table is installed here. Returns the credit of
    /// the frames that were dispatched in this call.
    pub(super) fn receive(&mut self, now: u64, frames: Vec<ReceivedFrame>) -> Vec<CreditCost> {
        self.held.extend(frames);
        // A sender never returns to an older table.
        let Some(newest) = self.held.back().map(|received_frame| received_frame.table) else {
            return Vec::new();
        };
        let installed = self.links_state.version();
        if newest > installed.max(self.reported_version) {
            self.reported_version = newest;
            self.links_state.send_input(ClusterInput::NewerTable(newest));
        }
        let mut items = Vec::new();
        let mut weights = Vec::new();
        while let Some(received_frame) =
            self.held.pop_front_if(|received_frame| received_frame.table <= installed)
        {
            self.dispatch(now, received_frame, &mut items, &mut weights);
        }
        self.send_to_arbiters(&mut items);
        weights
    }

    /// Dispatches a frame to the arbiters or to the slot coordinator. A message for the coordinator stays ordered
    /// behind earlier frames. Its credit is returned only after the coordinator has handled it.
    fn dispatch(
        &mut self,
        now: u64,
        received_frame: ReceivedFrame,
        items: &mut Vec<ToClusterMember>,
        weights: &mut Vec<CreditCost>,
    ) {
        match received_frame.frame.decode() {
            Ok(FramePayload::Peer(message)) => {
                self.send_to_arbiters(items);
                self.links_state.send_input(ClusterInput::Message(
                    self.member,
                    message,
                    received_frame.weight,
                ));
                return;
            }
            Ok(frame_payload) => unpack(frame_payload, items),
            Err(error) => self.malformed(now, error),
        }
        weights.push(received_frame.weight);
    }

    fn send_to_arbiters(&self, items: &mut Vec<ToClusterMember>) {
        if !items.is_empty() {
            self.shared.dispatch_from_member(self.member, std::mem::take(items));
        }
    }

    fn malformed(&mut self, now: u64, error: WireError) {
        self.malformed += 1;
        if now >= self.next_warning_at {
            self.next_warning_at = now + WARNING_INTERVAL_MS;
            tracing::warn!(
                member = self.member.0, %error,
                "ignored a frame from a cluster member; check that all cluster members run compatible \
                 versions, and report a bug if they do"
            );
        }
    }
}
