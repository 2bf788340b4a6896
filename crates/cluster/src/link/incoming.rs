//! The incoming half of a link: splits the peer's bytes into frames, acknowledges them, and grants credit to the
//! peer.

use crate::limits::{CREDIT_BYTES, CREDIT_EVENTS, HELD_BACK_FRAMES_MAX, TELL_MS};
use crate::wire::{Class, Control, Frame, Hello, Received, Refusal, Status, WireError};
use bytes::{Bytes, BytesMut};

/// A received frame.
#[derive(Debug)]
pub struct Arrived {
    /// The version of the table that the sender used, or a later one. If this member has an older table, the frame
    /// must wait until the newer one is fetched.
    pub table: u64,
    /// The frame. [`Frame::decode`] returns its content.
    pub frame: Frame,
    /// Must be passed to [`super::Link::handed_on`] once the frame is handled, whatever the result.
    pub weight: Weight,
}

/// How much of the peer's credit a frame takes.
#[must_use = "credit that is not given back is lost"]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Weight {
    events: u64,
    bytes: u64,
}

/// The next thing that the peer sent.
pub(super) enum Next {
    Frame(Arrived),
    Told(Status),
    Nothing,
}

#[derive(Debug)]
pub(super) struct Incoming {
    /// How much the peer may send beyond the events that were handed on.
    credit: Weight,
    input: BytesMut,
    received: Received,
    /// The total of all received events.
    taken: Weight,
    /// The total of all events that were handed on.
    handed_on: Weight,
    /// The total that the peer may send, as it was last granted. It never shrinks.
    granted: Weight,
    /// The peer's last reported version of the table.
    table: u64,
    /// The last status that was sent on this connection.
    told: Option<Status>,
    /// Since when a status is due.
    owed_since: Option<u64>,
    was_held: bool,
}

impl Default for Incoming {
    fn default() -> Self {
        Self {
            credit: Weight { events: CREDIT_EVENTS, bytes: CREDIT_BYTES },
            input: BytesMut::new(),
            received: Received::default(),
            taken: Weight::default(),
            handed_on: Weight::default(),
            granted: Weight::default(),
            table: 0,
            told: None,
            owed_since: None,
            was_held: false,
        }
    }
}

impl Incoming {
    pub(super) fn limit(&mut self, events: u64, bytes: u64) {
        self.credit = Weight { events, bytes };
    }

    pub(super) fn received_of_peer(&self) -> Received {
        self.received
    }

    pub(super) fn received(&mut self, bytes: BytesMut) {
        self.was_held |= self.holds_frame();
        if self.input.is_empty() {
            self.input = bytes;
        } else {
            self.input.extend_from_slice(&bytes);
        }
    }

    /// The answer to this member's greeting, if it has arrived.
    pub(super) fn greeting(&mut self) -> Result<Option<Result<Hello, Refusal>>, WireError> {
        let Some(frame) = Frame::read_greeting(&mut self.input)? else { return Ok(None) };
        match Control::decode(&frame)? {
            Control::Hello(hello) => Ok(Some(Ok(hello))),
            Control::Refused(refusal) => Ok(Some(Err(refusal))),
            Control::Status(_) => Err(WireError::Malformed("the first frame is no greeting")),
        }
    }

    pub(super) fn next(&mut self) -> Result<Next, WireError> {
        while let Some(frame) = Frame::read(&mut self.input)? {
            match frame.class() {
                Class::Control => match Control::decode(&frame) {
                    Ok(Control::Status(status)) => {
                        self.table = self.table.max(status.table);
                        return Ok(Next::Told(status));
                    }
                    // A frame of a neighbouring version, which works without it.
                    Err(WireError::UnknownKind(_)) => {}
                    Ok(_) => return Err(WireError::Malformed("a greeting in between")),
                    Err(error) => return Err(error),
                },
                Class::Event if !self.has_credit() => {
                    return Err(WireError::Malformed("an event beyond the credit"));
                }
                class => return Ok(Next::Frame(self.arrived(class, frame))),
            }
        }
        Ok(Next::Nothing)
    }

    /// True if the peer was allowed to send one more event. The peer's own totals of sent and granted events are
    /// never ahead of these.
    fn has_credit(&self) -> bool {
        self.taken.events < self.granted.events && self.taken.bytes < self.granted.bytes
    }

    fn arrived(&mut self, class: Class, frame: Frame) -> Arrived {
        match class {
            Class::Answer => self.received.answers += 1,
            _ => self.received.events += 1,
        }
        let weight = match class {
            Class::Event => Weight { events: 1, bytes: frame.bytes() as u64 },
            _ => Weight::default(),
        };
        self.taken.events += weight.events;
        self.taken.bytes += weight.bytes;
        Arrived { table: self.table, frame, weight }
    }

    pub(super) fn handed_on(&mut self, weight: Weight) {
        self.handed_on.events += weight.events;
        self.handed_on.bytes += weight.bytes;
    }

    /// True if a whole frame waits in the input.
    pub(super) fn holds_frame(&self) -> bool {
        Frame::is_whole(&self.input)
    }

    /// True if a frame had to wait since the last call.
    pub(super) fn was_held(&mut self) -> bool {
        std::mem::take(&mut self.was_held)
    }

    /// A connection begins. The peer knows neither this member's table nor its credit on it.
    pub(super) fn begin(&mut self) {
        self.told = None;
        self.owed_since = None;
    }

    /// The connection has ended. Frames that were not read are sent again.
    pub(super) fn part(&mut self) {
        self.input = BytesMut::new();
        self.was_held = false;
        self.begin();
    }

    pub(super) fn owed_since(&self) -> Option<u64> {
        self.owed_since
    }

    fn status(&self, table: u64) -> Status {
        let events_max = self.handed_on.events + self.credit.events;
        let bytes_max = self.handed_on.bytes + self.credit.bytes;
        Status { table, received: self.received, events_max, bytes_max }
    }

    /// True if a status must be sent, even if there is nothing else to write.
    pub(super) fn must_tell(&mut self, now: u64, table: u64) -> bool {
        let status = self.status(table);
        let Some(told) = self.told else { return true };
        if status == told {
            self.owed_since = None;
            return false;
        }
        let frames =
            status.received.events - told.received.events + status.received.answers - told.received.answers;
        let is_urgent = frames >= HELD_BACK_FRAMES_MAX
            || status.events_max - told.events_max >= self.credit.events / 4
            || status.bytes_max - told.bytes_max >= self.credit.bytes / 4;
        let since = *self.owed_since.get_or_insert(now);
        is_urgent || now >= since + TELL_MS
    }

    /// The frame with the current status.
    pub(super) fn tell(&mut self, table: u64) -> Option<Bytes> {
        let status = self.status(table);
        self.told = Some(status);
        self.granted = Weight { events: status.events_max, bytes: status.bytes_max };
        self.owed_since = None;
        Control::Status(status).encode().ok().map(|frame| frame.bytes().clone())
    }
}
