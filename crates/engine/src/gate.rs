//! A capacity limit for an unbounded mailbox.

use std::sync::atomic::{AtomicU32, Ordering};

/// The gate is full or closed. The caller still has the event, and decides what to do with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GateError {
    /// The limit is reached.
    #[error("too many events are queued")]
    Full,
    /// The entity behind the gate is stopping, and accepts no more events. It can be loaded again.
    #[error("it is stopping")]
    Closed,
}

/// Counts the events that are in flight to a mailbox. It can only be closed when there are none, in one atomic
/// step.
#[derive(Debug)]
pub struct MailboxGate {
    state: AtomicU32,
    capacity: u32,
}

const CLOSED: u32 = 1 << 31;

impl MailboxGate {
    /// Admits at most `capacity` events at a time. The highest bit marks a closed gate.
    pub const fn new(capacity: u32) -> Self {
        assert!(capacity < CLOSED, "the closed bit is not a count");
        Self { state: AtomicU32::new(0), capacity }
    }

    /// Admits one event.
    ///
    /// # Errors
    /// The gate is full or closed. Nothing was counted.
    pub fn enter(&self) -> Result<(), GateError> {
        let admit = |state: u32| (state < self.capacity).then(|| state + 1);
        match self.state.try_update(Ordering::AcqRel, Ordering::Acquire, admit) {
            Ok(_) => Ok(()),
            Err(state) if state & CLOSED != 0 => Err(GateError::Closed),
            Err(_) => Err(GateError::Full),
        }
    }

    /// Admits an event. Ungated events ([`crate::EntityEvent::is_gated`]) are always admitted, and are counted if
    /// there is room. Returns whether the event was counted.
    ///
    /// # Errors
    /// The gate is full or closed, and the event is gated.
    pub fn admit(&self, is_gated: bool) -> Result<bool, GateError> {
        match self.enter() {
            Err(why) if is_gated => Err(why),
            entered => Ok(entered.is_ok()),
        }
    }

    /// One event was handled.
    pub fn leave(&self) {
        let before = self.state.fetch_sub(1, Ordering::AcqRel);
        debug_assert!(before & !CLOSED > 0, "left a gate that nobody had entered");
    }

    /// Closes the gate if no event is in flight. Returns whether it is closed.
    pub fn close(&self) -> bool {
        match self.state.compare_exchange(0, CLOSED, Ordering::AcqRel, Ordering::Acquire) {
            Ok(_) => true,
            Err(state) => state & CLOSED != 0,
        }
    }

    /// The number of events in flight.
    pub fn in_flight(&self) -> u32 {
        self.state.load(Ordering::Acquire) & !CLOSED
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gate_closes_only_when_empty() {
        let gate = MailboxGate::new(2);
        assert_eq!(gate.enter(), Ok(()));
        assert!(!gate.close());
        assert_eq!(gate.enter(), Ok(()));
        assert_eq!(gate.enter(), Err(GateError::Full));
        assert_eq!((gate.admit(true), gate.admit(false)), (Err(GateError::Full), Ok(false)));
        gate.leave();
        gate.leave();
        assert!(gate.close());
        assert_eq!(gate.enter(), Err(GateError::Closed));
        assert!(gate.close());
    }
}
