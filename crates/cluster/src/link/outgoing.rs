//! One sequence of numbered frames that the peer has not acknowledged.

use crate::wire::{EncodedFrame, Frame, FrameClass};
use bytes::Bytes;
use std::collections::VecDeque;

/// Frames in order. The first frame of the link has number 1.
#[derive(Debug, Default)]
pub(super) struct SendQueue {
    frames: VecDeque<EncodedFrame>,
    bytes: usize,
    /// How many frames were acknowledged. They are no longer in `frames`.
    acknowledged: u64,
    /// How many of `frames` were written on this connection.
    written: usize,
    /// How many of `frames` were written on any connection. They have used credit.
    charged: usize,
    /// The total credit that events have used.
    spent: FlowCredit,
    granted: FlowCredit,
}

#[derive(Clone, Copy, Debug, Default)]
struct FlowCredit {
    events: u64,
    bytes: u64,
}

impl SendQueue {
    pub(super) fn len(&self) -> usize {
        self.frames.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn push(&mut self, frame: EncodedFrame) {
        self.bytes += frame.bytes().len();
        self.frames.push_back(frame);
    }

    /// True if the peer can have received this total number of frames.
    pub(super) fn can_acknowledge(&self, count: u64) -> bool {
        count.checked_sub(self.acknowledged).is_some_and(|more| more <= self.charged as u64)
    }

    /// The peer has received this total number of frames, and they are dropped. Returns false if the number is
    /// impossible, and then changes nothing.
    pub(super) fn acknowledge(&mut self, count: u64) -> bool {
        if !self.can_acknowledge(count) {
            return false;
        }
        while self.acknowledged < count {
            let Some(frame) = self.frames.pop_front() else { break };
            self.bytes -= frame.bytes().len();
            self.acknowledged += 1;
            self.written = self.written.saturating_sub(1);
            self.charged = self.charged.saturating_sub(1);
        }
        true
    }

    /// The peer accepts this total number of events, and this total of their bytes.
    pub(super) fn grant(&mut self, events: u64, bytes: u64) {
        self.granted =
            FlowCredit { events: self.granted.events.max(events), bytes: self.granted.bytes.max(bytes) };
    }

    /// A connection has begun. All frames that are not acknowledged must be written again.
    pub(super) fn rewind(&mut self) {
        self.written = 0;
    }

    /// True if there is a frame that may be written.
    pub(super) fn has_next(&self) -> bool {
        self.peek().is_some()
    }

    fn peek(&self) -> Option<&EncodedFrame> {
        let frame = self.frames.get(self.written)?;
        let has_credit = self.spent.events < self.granted.events && self.spent.bytes < self.granted.bytes;
        (self.written < self.charged || frame.class() != FrameClass::Event || has_credit).then_some(frame)
    }

    /// True if there is a frame that must wait for credit.
    pub(super) fn waits_for_credit(&self) -> bool {
        self.frames.get(self.written).is_some() && !self.has_next()
    }

    /// Appends frames, up to `bytes_max` and at most one frame more. Returns how many bytes of the limit are left.
    pub(super) fn write(&mut self, bytes_max: usize, out: &mut Vec<Bytes>) -> usize {
        let mut left = bytes_max;
        while left > 0 {
            let Some(frame) = self.peek() else { break };
            let bytes = frame.bytes().clone();
            let class = frame.class();
            left = left.saturating_sub(bytes.len());
            if self.written == self.charged {
                self.charged += 1;
                if class == FrameClass::Event {
                    self.spent.events += 1;
                    self.spent.bytes += bytes.len() as u64;
                }
            }
            self.written += 1;
            out.push(bytes);
        }
        left
    }

    pub(super) fn into_frames(self) -> impl Iterator<Item = Frame> {
        self.frames.into_iter().map(EncodedFrame::into_frame)
    }
}
