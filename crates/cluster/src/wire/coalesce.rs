//! Joins frames with the same content into one: presence for many contacts, or a stanza for all sessions of a user.

use super::{EventSource, FramePayload, OutboundFanout, RelayFanout};
use crate::limits::FANOUT_TARGETS_MAX;
use stentor_engine::{EntityEvent, EntityKey, Epoch, ToSession};
use stentor_xmpp::{Jid, Stanza};

/// Joins consecutive messages for one member before they are encoded. It keeps the last one back as long as the next
/// ones differ only in their target. It must be flushed when the sender has no more messages.
///
/// Entities create a stanza for each target, but all of them share the memory of everything except `to`. So comparing
/// pointers is enough, and only stanzas of the same broadcast are joined.
#[derive(Debug, Default)]
pub struct FanoutCoalescer {
    held: Option<FramePayload>,
}

impl FanoutCoalescer {
    /// Adds a message. Appends those that can be sent to `out`.
    pub fn push(&mut self, next: FramePayload, out: &mut Vec<FramePayload>) {
        if let Some(held) = self.held.as_mut() {
            let Some(next) = try_merge(held, next) else { return };
            out.extend(self.held.take());
            self.hold(next, out);
            return;
        }
        self.hold(next, out);
    }

    /// Appends the message that was kept back.
    pub fn flush(&mut self, out: &mut Vec<FramePayload>) {
        out.extend(self.held.take());
    }

    fn hold(&mut self, next: FramePayload, out: &mut Vec<FramePayload>) {
        let can_grow = relay(&next).is_some()
            || matches!(next, FramePayload::Session { message: ToSession::Outbound { .. }, .. });
        if can_grow {
            self.held = Some(next);
        } else {
            out.push(next);
        }
    }
}

/// The parts of a relayed stanza, if its target is the user in its `to`.
fn relay(frame_payload: &FramePayload) -> Option<(EventSource, &Stanza, &Jid, Epoch)> {
    let FramePayload::Event {
        source,
        target: EntityKey::User(user),
        epoch,
        event: EntityEvent::Relay(stanza),
    } = frame_payload
    else {
        return None;
    };
    let to = stanza.to().filter(|to| to.bare() == user.as_str())?;
    Some((*source, stanza, to, *epoch))
}

/// Joins the next message with the one that was kept back. Returns it if that is not possible.
fn try_merge(held: &mut FramePayload, next: FramePayload) -> Option<FramePayload> {
    match held {
        FramePayload::RelayFanout(relay_fanout) if relay_fanout.to.len() < FANOUT_TARGETS_MAX => {
            match relay(&next) {
                Some((source, stanza, to, epoch))
                    if source == relay_fanout.source && stanza.is_same_except_to(&relay_fanout.stanza) =>
                {
                    relay_fanout.to.push((to.clone(), epoch));
                }
                _ => return Some(next),
            }
            None
        }
        FramePayload::OutboundFanout(fanout) if fanout.to.len() < FANOUT_TARGETS_MAX => match next {
            FramePayload::Session {
                source,
                session,
                message: ToSession::Outbound { attachment, stanza, entry, waiting },
            } if source == fanout.source
                && (entry, waiting) == fanout.entry
                && is_shared(&stanza, &fanout.stanza) =>
            {
                fanout.to.push((session, attachment));
                None
            }
            next => Some(next),
        },
        FramePayload::Event { .. } => {
            let (Some((source, stanza, to, epoch)), Some((other, second, second_to, second_epoch))) =
                (relay(held), relay(&next))
            else {
                return Some(next);
            };
            if source != other || !stanza.is_same_except_to(second) {
                return Some(next);
            }
            let to = vec![(to.clone(), epoch), (second_to.clone(), second_epoch)];
            *held = FramePayload::RelayFanout(RelayFanout { source, stanza: stanza.clone(), to });
            None
        }
        FramePayload::Session {
            source,
            session,
            message: ToSession::Outbound { attachment, stanza, entry, waiting },
        } => match next {
            FramePayload::Session {
                source: other,
                session: second,
                message: ToSession::Outbound { attachment: at, stanza: same, entry: also, waiting: from },
            } if other == *source && (*entry, *waiting) == (also, from) && is_shared(stanza, &same) => {
                let to = vec![(*session, *attachment), (second, at)];
                let source = *source;
                let entry = (*entry, *waiting);
                *held = FramePayload::OutboundFanout(OutboundFanout { source, stanza: same, entry, to });
                None
            }
            next => Some(next),
        },
        _ => Some(next),
    }
}

/// True if both slices are the same memory.
fn is_shared(a: &[u8], b: &[u8]) -> bool {
    std::ptr::eq(a, b)
}
