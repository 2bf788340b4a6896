//! The events and effects that remain when an entity is dropped, or loaded again.

use super::ShellOutput;
use crate::{
    CommandReply, Effects, EntityEvent, EntityKey, OutgoingEffect, PeerCommand, SessionKey, ToSession,
};
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};
use stentor_xmpp::{Jid, PresenceType, Stanza, StanzaKind};

/// The sender, the id and the text of a request.
type RequestIdentity = (Option<Jid>, Option<String>, Bytes);

/// Leaves one copy of each request among the events for the next entity, and returns these requests. A parked request
/// can be among the relayed stanzas too.
pub(super) fn deduplicate_requests(events: &mut VecDeque<EntityEvent>) -> BTreeSet<RequestIdentity> {
    let mut requests = BTreeSet::new();
    events.retain(|event| match event {
        EntityEvent::Relay(stanza) if stanza.is_request() => {
            requests.insert((stanza.from().cloned(), stanza.id().map(str::to_owned), stanza.to_bytes()))
        }
        _ => true,
    });
    requests
}

/// Sends the responses to clients' requests that are not `repeated`. They depend on no lost write.
pub(super) fn release_final_responses(
    effects: &mut Effects,
    repeated: &BTreeSet<RequestIdentity>,
    out: &mut Vec<ShellOutput>,
) {
    let is_final = |effect: &mut OutgoingEffect| match effect {
        OutgoingEffect::Event(EntityKey::User(_), EntityEvent::Relay(stanza)) => {
            let is_answered = |(from, id, _): &RequestIdentity| {
                (from.as_ref(), id.as_deref()) == (stanza.to(), stanza.id())
            };
            stanza.kind() == StanzaKind::Iq && !stanza.is_request() && !repeated.iter().any(is_answered)
        }
        _ => false,
    };
    out.extend(effects.outgoing.extract_if(.., is_final).map(ShellOutput::Send));
}

/// Handles the messages of a lost entity that were not sent.
#[derive(Default)]
pub(super) struct LostEntityCleanup {
    /// Sessions that are attached, or for which a message was waiting.
    sessions: BTreeSet<SessionKey>,
    /// The sessions that were asked to end.
    ended: BTreeSet<SessionKey>,
}

impl LostEntityCleanup {
    pub(super) fn drop_held(&mut self, held: VecDeque<(u64, OutgoingEffect)>, out: &mut Vec<ShellOutput>) {
        for (_, effect) in held {
            self.handle_outgoing(effect, out);
        }
    }

    pub(super) fn apply_effects(&mut self, effects: Effects, out: &mut Vec<ShellOutput>) {
        for outgoing in effects.outgoing {
            self.handle_outgoing(outgoing, out);
        }
    }

    fn handle_outgoing(&mut self, effect: OutgoingEffect, out: &mut Vec<ShellOutput>) {
        match effect {
            // The resource is offline regardless of the commit's outcome, and this presence would not be sent again.
            OutgoingEffect::Event(_, EntityEvent::Relay(ref stanza)) if is_unavailable(stanza) => {
                out.push(ShellOutput::Send(effect))
            }
            OutgoingEffect::Broadcast(ref broadcast) if is_unavailable(broadcast.stanza()) => {
                out.push(ShellOutput::Send(effect))
            }
            OutgoingEffect::Session(session, ToSession::End(_)) => {
                self.ended.insert(session);
                out.push(ShellOutput::Send(effect));
            }
            // The session never gets this message, so it is notified at the end.
            OutgoingEffect::Session(session, _) => {
                self.sessions.insert(session);
            }
            OutgoingEffect::Reply(request_id, _) => {
                out.push(ShellOutput::Send(OutgoingEffect::Reply(request_id, CommandReply::Failed)))
            }
            // Nobody else would close the connection.
            OutgoingEffect::Peer(PeerCommand::Close(_)) => out.push(ShellOutput::Send(effect)),
            OutgoingEffect::Event(..)
            | OutgoingEffect::Broadcast(_)
            | OutgoingEffect::Query(..)
            | OutgoingEffect::DeriveKeys(..)
            | OutgoingEffect::Call(_)
            | OutgoingEffect::Peer(_)
            | OutgoingEffect::AbuseReport(_)
            | OutgoingEffect::LimitReached(_)
            | OutgoingEffect::Unreadable(_) => {}
        }
    }

    /// Handles events that the entity never gets.
    pub(super) fn drop_events(&mut self, events: VecDeque<EntityEvent>, out: &mut Vec<ShellOutput>) {
        for event in events {
            match event {
                EntityEvent::Session(session, _) => {
                    self.sessions.insert(session);
                }
                EntityEvent::Command(request_id, _) => {
                    out.push(ShellOutput::Send(OutgoingEffect::Reply(request_id, CommandReply::Failed)))
                }
                _ => {}
            }
        }
    }

    /// Sends this message once to each session that was not asked to end.
    pub(super) fn notify_sessions(&self, message: impl Fn() -> ToSession, out: &mut Vec<ShellOutput>) {
        for session in self.sessions.difference(&self.ended) {
            out.push(ShellOutput::Send(OutgoingEffect::Session(*session, message())));
        }
    }
}

fn is_unavailable(stanza: &Stanza) -> bool {
    stanza.kind() == StanzaKind::Presence && stanza.presence_type() == PresenceType::Unavailable
}
