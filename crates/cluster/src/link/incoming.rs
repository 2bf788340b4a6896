//! The incoming half of a link: splits the peer's bytes into frames, acknowledges them, and grants credit to the
//! peer.

use super::schedule::StatusSchedule;
use crate::limits::{CREDIT_BYTES, CREDIT_EVENTS, UNACKNOWLEDGED_FRAMES_MAX};
use crate::wire::{
    ControlFrame, Frame, FrameClass, HandshakeError, LinkHello, LinkStatus, ReceivedCounts, WireError,
};
use bytes::{Bytes, BytesMut};

/// A received frame.
#[derive(Debug)]
pub struct ReceivedFrame {
    /// The version of the table that the sender used, or a later one. If this member has an older table, the frame
    /// must wait until the newer one is fetched.
    pub table: u64,
    /// The frame. [`Frame::decode`] returns its content.
    pub frame: Frame,
    /// Must be passed to [`super::Link::release_credit`] once the frame is handled, whatever the result.
    pub weight: CreditCost,
}

/// How much of the peer's credit a frame takes.
#[must_use = "credit that is not given back is lost"]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CreditCost {
    events: u64,
    bytes: u64,
}

/// The next thing that the peer sent.
pub(super) enum LinkInput {
    Frame(ReceivedFrame),
    Status(LinkStatus),
    Incomplete,
}

#[derive(Debug)]
pub(super) struct LinkReceiver {
    /// How much the peer may send beyond the events that were handed on.
    credit: CreditCost,
    input: BytesMut,
    received: ReceivedCounts,
    /// The total of all received events.
    accepted: CreditCost,
    /// The total of all events that were handed on.
    released: CreditCost,
    /// The total that the peer may send, as it was last granted. It never shrinks.
    granted: CreditCost,
    /// The peer's last reported version of the table.
    table: u64,
    /// The last status that was sent on this connection.
    last_status: Option<LinkStatus>,
    /// When to report the changes since then, unless another frame takes them along.
    status_due_at: Option<u64>,
    was_held: bool,
}

impl Default for LinkReceiver {
    fn default() -> Self {
        Self {
            credit: CreditCost { events: CREDIT_EVENTS, bytes: CREDIT_BYTES },
            input: BytesMut::new(),
            received: ReceivedCounts::default(),
            accepted: CreditCost::default(),
            released: CreditCost::default(),
            granted: CreditCost::default(),
            table: 0,
            last_status: None,
            status_due_at: None,
            was_held: false,
        }
    }
}

impl LinkReceiver {
    pub(super) fn set_credit(&mut self, events: u64, bytes: u64) {
        self.credit = CreditCost { events, bytes };
    }

    pub(super) fn received_counts(&self) -> ReceivedCounts {
        self.received
    }

    pub(super) fn received(&mut self, bytes: BytesMut) {
        self.was_held |= self.has_frame();
        if self.input.is_empty() {
            self.input = bytes;
        } else {
            self.input.extend_from_slice(&bytes);
        }
    }

    /// The response to this member's greeting, if it has arrived.
    pub(super) fn read_hello(&mut self) -> Result<Option<Result<LinkHello, HandshakeError>>, WireError> {
        let Some(frame) = Frame::read_hello(&mut self.input)? else { return Ok(None) };
        match ControlFrame::decode(&frame)? {
            ControlFrame::Hello(hello) => Ok(Some(Ok(hello))),
            ControlFrame::Refused(error) => Ok(Some(Err(error))),
            ControlFrame::Status(_) => Err(WireError::Malformed("the first frame is no greeting")),
        }
    }

    pub(super) fn next_input(&mut self) -> Result<LinkInput, WireError> {
        while let Some(frame) = Frame::read(&mut self.input)? {
            match frame.class() {
                FrameClass::Control => match ControlFrame::decode(&frame) {
                    Ok(ControlFrame::Status(status)) => {
                        self.table = self.table.max(status.table);
                        return Ok(LinkInput::Status(status));
                    }
                    // A frame of a neighbouring version, which works without it.
                    Err(WireError::UnknownKind(_)) => {}
                    Ok(_) => return Err(WireError::Malformed("a greeting in between")),
                    Err(error) => return Err(error),
                },
                FrameClass::Event if !self.has_credit() => {
                    return Err(WireError::Malformed("an event beyond the credit"));
                }
                class => return Ok(LinkInput::Frame(self.accept_frame(class, frame))),
            }
        }
        Ok(LinkInput::Incomplete)
    }

    /// True if the peer was allowed to send one more event. The peer's own totals of sent and granted events are
    /// never ahead of these.
    fn has_credit(&self) -> bool {
        self.accepted.events < self.granted.events && self.accepted.bytes < self.granted.bytes
    }

    fn accept_frame(&mut self, class: FrameClass, frame: Frame) -> ReceivedFrame {
        match class {
            FrameClass::Response => self.received.responses += 1,
            _ => self.received.events += 1,
        }
        let credit_cost = match class {
            FrameClass::Event => CreditCost { events: 1, bytes: frame.bytes() as u64 },
            _ => CreditCost::default(),
        };
        self.accepted.events += credit_cost.events;
        self.accepted.bytes += credit_cost.bytes;
        ReceivedFrame { table: self.table, frame, weight: credit_cost }
    }

    pub(super) fn released(&mut self, credit_cost: CreditCost) {
        self.released.events += credit_cost.events;
        self.released.bytes += credit_cost.bytes;
    }

    /// True if a whole frame waits in the input.
    pub(super) fn has_frame(&self) -> bool {
        Frame::is_complete(&self.input)
    }

    /// True if a frame had to wait since the last call.
    pub(super) fn was_held(&mut self) -> bool {
        std::mem::take(&mut self.was_held)
    }

    /// A connection begins. The peer knows neither this member's table nor its credit on it.
    pub(super) fn on_connected(&mut self) {
        self.last_status = None;
        self.status_due_at = None;
    }

    /// The connection has ended. Frames that were not read are sent again.
    pub(super) fn on_disconnected(&mut self) {
        self.input = BytesMut::new();
        self.was_held = false;
        self.on_connected();
    }

    pub(super) fn status_due_at(&self) -> Option<u64> {
        self.status_due_at
    }

    fn status(&self, table: u64) -> LinkStatus {
        let events_max = self.released.events + self.credit.events;
        let bytes_max = self.released.bytes + self.credit.bytes;
        LinkStatus { table, received: self.received, events_max, bytes_max }
    }

    /// True if a status must be sent, even if there is nothing else to write.
    pub(super) fn needs_status(&mut self, now: u64, table: u64, schedule: StatusSchedule) -> bool {
        let status = self.status(table);
        let Some(last_status) = self.last_status else { return true };
        if status == last_status {
            self.status_due_at = None;
            return false;
        }
        let frames = status.received.events - last_status.received.events + status.received.responses
            - last_status.received.responses;
        let is_urgent = frames >= UNACKNOWLEDGED_FRAMES_MAX
            || status.events_max - last_status.events_max >= self.credit.events / 4
            || status.bytes_max - last_status.bytes_max >= self.credit.bytes / 4;
        let due_at = *self.status_due_at.get_or_insert_with(|| schedule.ack_at(now));
        is_urgent || now >= due_at
    }

    /// The frame with the current status.
    pub(super) fn encode_status(&mut self, table: u64) -> Option<Bytes> {
        let status = self.status(table);
        self.last_status = Some(status);
        self.granted = CreditCost { events: status.events_max, bytes: status.bytes_max };
        self.status_due_at = None;
        ControlFrame::Status(status).encode().ok().map(|frame| frame.bytes().clone())
    }
}
