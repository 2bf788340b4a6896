//! The state of one client in one room of this server, and all its transitions. They only change the record and return
//! actions, which [`occupant_sessions`](super::occupant_sessions) carries out.
//!
//! | state | the room has admitted the client | the client waits for |
//! |---|---|---|
//! | `Joining` | no | the response to its join |
//! | `Cancelling` | no | the response to its leave |
//! | `Joined` | yes | nothing |
//! | `Rejoining` | yes | the response to a further join |
//! | `Leaving` | yes | the response to its leave |
//!
//! An admitted client has a position in its `RoomCursors`, and gets the room's messages. Each join begins an occupant
//! session with a new id, so the end of an earlier session is never taken for the end of the current one.

#[cfg(test)]
mod tests;

use super::room_stanzas::{is_nick_change, is_temporary_error, removal_presence, self_unavailable};
use crate::user::contacts::bare_presence;
use OccupantState::{Cancelling, Joined, Joining, Leaving, Rejoining};
use stentor_entity_core::protocol::occupant_session::{OccupantWelcome, PROBE_ID_PREFIX};
use stentor_entity_core::stanza::xep_0045_status::{self as status, SELF_PRESENCE};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Jid, PresenceType, Stanza, ns};

/// One client in one room, from its join request until the room has confirmed the end.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct OccupantRecord {
    /// The address that the client has in the room. Before its admission, the one that it has asked for.
    pub address: Jid,
    pub state: OccupantState,
}

/// The state of a client in a room. A join request is kept until its response, for a retry.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum OccupantState {
    /// The client has asked to join.
    Joining(Box<Stanza>),
    /// The client has left before it was admitted.
    Cancelling,
    /// The client is an occupant.
    Joined(OccupantProgress),
    /// The client has asked to join, and still gets the messages of an earlier occupant session.
    Rejoining(Box<Stanza>, OccupantProgress),
    /// The client has left. It gets messages until the room has its leave.
    Leaving(OccupantProgress),
}

/// How much of a room's history and presence an admitted client has received.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct OccupantProgress {
    /// True if the client lacks the subject that ends the history.
    pub awaits_history: bool,
    /// The position up to which it has the room's presence. If its user is lost, the next one asks for the later
    /// changes, however long the takeover lasts.
    pub presence_position: Option<u64>,
}

/// The occupant session that a room's stanza names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NamedSession {
    /// The session of the client's last join request.
    Current,
    /// Another session of this owner of the account.
    Earlier,
    /// A session that a previous owner of the account has begun.
    OfPreviousOwner,
}

/// An event that concerns a client in a room.
#[derive(Clone, Copy, Debug)]
pub(super) enum OccupantInput<'a> {
    /// The client asks to join, or its account retries that request.
    Join(&'a Stanza),
    /// The client sends the room any other available presence.
    Presence(&'a Stanza),
    /// The client leaves the room, or becomes unavailable.
    Leave,
    /// The room admits the client with this presence.
    Welcome(&'a Stanza, NamedSession, OccupantWelcome<'a>),
    /// The room refuses a presence. If the client is still an occupant there, its session `retained` continues.
    Refusal { error: &'a Stanza, session: NamedSession, retained: Option<u64> },
    /// The room sends any other presence about the client itself.
    SelfPresence(&'a Stanza, NamedSession),
    /// The reloaded room checks whether the client still exists.
    Probe(&'a Stanza),
    /// A presence has bounced, with an error that names no occupant session.
    Bounce { error: &'a Stanza, allows_retry: bool },
    /// The room sends a groupchat message that has no position.
    UnorderedMessage,
    /// The subject that ends the history has arrived in order. With `is_join_response`, no page follows.
    HistoryEnd { subject: &'a Stanza, is_join_response: bool },
    /// The room ends a page of missed messages. With `is_last`, the client has all that the room has sent.
    Page { is_last: bool },
    /// The room has sent all changes of presence up to this position.
    PresencePosition(u64),
    /// The room responds to a sync request that it does not know the current occupant session.
    NotJoined(&'a Stanza),
    /// A sync request has failed with this error, and is not retried.
    SyncFailure(&'a Stanza),
}

/// A step that the account takes after a transition.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum OccupantAction<'a> {
    /// Passes a stanza through all steps for received stanzas, without its signal. An error returns as a
    /// [`OccupantInput::Bounce`].
    Deliver(Stanza),
    /// Sends a stanza to the client, without its signal and past all steps.
    Reply(Stanza),
    /// Leaves the input's stanza, which has no signal, to the next steps.
    PassOn,
    /// Sends a stanza to the room.
    Send(Stanza),
    /// Gives the client's cursor the id of a new occupant session.
    BeginSession,
    /// Gives the cursor the id of an earlier occupant session again.
    RestoreSession(u64),
    /// Sets the cursor's position.
    SetPosition(Option<&'a str>),
    /// Removes the record and the cursor.
    End,
    /// Sends this join request again, in a new occupant session.
    RetryJoin(Stanza),
    /// Schedules a sync request, in case the room does not respond.
    AwaitResponse,
    /// Counts this error, and sends a sync request at the next tick.
    RetrySoon(&'a Stanza),
    /// Reports that the join has its response, which may lack the history yet.
    Admitted { awaits_history: bool },
    /// Reports that the response to the join is complete.
    HistoryReceived,
    /// Reports that a sync request has its response.
    PageReceived { has_all: bool },
    /// Reports that the join has created the room, which is locked.
    RoomCreated,
}

use OccupantAction as Action;

/// The request that a room gets when the wait for its response has timed out, or after a takeover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OccupantQuery {
    /// Whether the room has got the join.
    JoinStatus,
    /// The leave once more, and whether the room has got it.
    LeaveStatus,
    /// The messages after the client's position.
    MissedMessages,
}

impl OccupantState {
    /// The progress of an admitted client.
    pub(super) fn progress(&self) -> Option<OccupantProgress> {
        match self {
            Joined(progress) | Rejoining(_, progress) | Leaving(progress) => Some(*progress),
            Joining(_) | Cancelling => None,
        }
    }

    /// The join request that has no response yet.
    pub(super) fn request(&self) -> Option<&Stanza> {
        match self {
            Joining(request) | Rejoining(request, _) => Some(request),
            Joined(_) | Leaving(_) | Cancelling => None,
        }
    }

    /// True if the client's last presence to the room was unavailable.
    pub(super) fn has_left(&self) -> bool {
        match self {
            Leaving(_) | Cancelling => true,
            Joining(_) | Joined(_) | Rejoining(..) => false,
        }
    }

    /// The query for a sync request that is due.
    pub(super) fn due_query(&self) -> OccupantQuery {
        match self {
            Joining(_) | Rejoining(..) => OccupantQuery::JoinStatus,
            Leaving(_) | Cancelling => OccupantQuery::LeaveStatus,
            Joined(_) => OccupantQuery::MissedMessages,
        }
    }

    fn set_progress(&mut self, new: OccupantProgress) {
        match self {
            Joined(progress) | Rejoining(_, progress) | Leaving(progress) => *progress = new,
            Joining(request) => *self = Rejoining(request.clone(), new),
            Cancelling => *self = Leaving(new),
        }
    }
}

impl OccupantRecord {
    /// Makes the transition for an input, and returns the actions in their order.
    pub(super) fn apply<'a>(&mut self, input: OccupantInput<'a>) -> Vec<OccupantAction<'a>> {
        match input {
            OccupantInput::Join(request) => self.on_join(request),
            OccupantInput::Presence(presence) => self.on_presence(presence),
            OccupantInput::Leave => self.on_leave(),
            OccupantInput::Welcome(presence, session, welcome) => self.on_welcome(presence, session, welcome),
            OccupantInput::Refusal { error, session, retained } => self.on_refusal(error, session, retained),
            OccupantInput::SelfPresence(presence, session) => self.on_self_presence(presence, session),
            OccupantInput::Probe(probe) => self.on_probe(probe),
            OccupantInput::Bounce { error, allows_retry } => self.on_bounce(error, allows_retry),
            OccupantInput::UnorderedMessage => self.on_unordered_message(),
            OccupantInput::HistoryEnd { subject, is_join_response } => {
                self.on_history_end(subject, is_join_response)
            }
            OccupantInput::Page { is_last } => self.on_page(is_last),
            OccupantInput::PresencePosition(position) => self.on_presence_position(position),
            OccupantInput::NotJoined(response) => self.on_not_joined(response),
            OccupantInput::SyncFailure(error) => self.on_sync_failure(error),
        }
    }

    /// Takes this address, if there is one.
    fn set_address(&mut self, address: Option<&Jid>) {
        if let Some(address) = address {
            self.address.clone_from(address);
        }
    }

    fn on_join(&mut self, request: &Stanza) -> Vec<Action<'static>> {
        if self.state.has_left() {
            self.set_address(request.to());
        }
        let request = Box::new(request.clone());
        self.state = match self.state {
            Joining(_) | Cancelling => Joining(request),
            Joined(progress) | Rejoining(_, progress) | Leaving(progress) => Rejoining(request, progress),
        };
        vec![Action::BeginSession, Action::AwaitResponse]
    }

    fn on_presence(&mut self, presence: &Stanza) -> Vec<Action<'static>> {
        match &mut self.state {
            // If the request has to be retried, it shows the client as it is now.
            Joining(request) | Rejoining(request, _) => {
                if let Some(join) = request.child("x", ns::MUC) {
                    **request = presence.clone().with(&join);
                }
            }
            // The room decides. It either has the leave and says so, or has lost it and takes this presence.
            Leaving(progress) => {
                self.state = Joined(*progress);
                self.set_address(presence.to());
            }
            // A new nickname counts once the room has confirmed it.
            Joined(_) | Cancelling => {}
        }
        Vec::new()
    }

    fn on_leave(&mut self) -> Vec<Action<'static>> {
        self.state = match self.state {
            Joining(_) | Cancelling => Cancelling,
            Joined(progress) | Rejoining(_, progress) | Leaving(progress) => Leaving(progress),
        };
        vec![Action::AwaitResponse]
    }

    fn on_welcome<'a>(
        &mut self,
        presence: &Stanza,
        session: NamedSession,
        welcome: OccupantWelcome<'a>,
    ) -> Vec<Action<'a>> {
        let is_created = status::codes(presence).contains(&status::CREATED);
        // The request of a previous owner was replayed. The client gets only the later response, and so the history
        // once. A new room has no history, and only its first response says that it is new.
        let is_replayed = self.state.request().is_some_and(|request| request.id() == presence.id());
        if session == NamedSession::OfPreviousOwner && is_replayed && !is_created {
            return Vec::new();
        }
        let mut actions = Vec::new();
        // If the client is behind, the subject shows the gap, and the missed messages come as its history.
        if !welcome.continues || self.state.progress().is_none() {
            actions.push(Action::SetPosition(Some(welcome.position)));
        }
        let awaits_history = welcome.has_history;
        let progress = OccupantProgress { awaits_history, presence_position: welcome.presence_position };
        match self.state {
            Joining(_) | Rejoining(..) | Joined(_) if session == NamedSession::Current => {
                self.set_address(presence.from());
                self.state = Joined(progress);
                actions.extend(is_created.then_some(Action::RoomCreated));
                actions.push(Action::Admitted { awaits_history });
            }
            Joining(_) | Rejoining(..) | Joined(_) | Leaving(_) | Cancelling => {
                self.state.set_progress(progress)
            }
        }
        actions.push(Action::Deliver(presence.clone()));
        actions
    }

    fn on_refusal(
        &mut self,
        error: &Stanza,
        session: NamedSession,
        retained: Option<u64>,
    ) -> Vec<Action<'static>> {
        // A refusal is final. That of a script can look like a temporary error, which would be retried as a bounce.
        let refuse = match is_temporary_error(error) {
            true => Action::Reply(error.clone()),
            false => Action::Deliver(error.clone()),
        };
        let is_current = session == NamedSession::Current;
        match (&self.state, retained) {
            (Joining(_) | Rejoining(..), None) if is_current => vec![Action::End, refuse],
            // The room has missed the end of an earlier occupant session.
            (Joining(_), Some(_)) if is_current => vec![Action::End, Action::AwaitResponse, refuse],
            (Rejoining(_, progress), Some(retained)) if is_current => {
                self.state = Joined(*progress);
                vec![Action::RestoreSession(retained), refuse]
            }
            // An occupant's presence was refused, such as a change of its nickname.
            (Joined(_), _) if is_current => vec![refuse],
            // Earlier presence was refused. The occupant session and its messages continue until the room has the leave.
            (Leaving(_), Some(_)) => vec![Action::Reply(error.clone())],
            (Joining(_) | Rejoining(..) | Joined(_) | Cancelling, _) | (Leaving(_), None) => {
                vec![Action::Deliver(error.clone())]
            }
        }
    }

    fn on_self_presence(&mut self, presence: &Stanza, session: NamedSession) -> Vec<Action<'static>> {
        let deliver = Action::Deliver(presence.clone());
        let is_current = session == NamedSession::Current;
        let is_available = presence.presence_type() != PresenceType::Unavailable;
        let is_exit = !is_available && !is_nick_change(presence);
        match &self.state {
            // The client has missed the start of its occupant session, and joins again.
            Joining(_) if is_current => Vec::new(),
            Leaving(_) | Cancelling if is_exit => vec![deliver, Action::End],
            Joined(_) | Rejoining(..) if is_exit && is_current => vec![deliver, Action::End],
            // The occupant session before the one that the client has requested is over.
            Rejoining(request, _) if is_exit => {
                self.state = Joining(request.clone());
                vec![Action::SetPosition(None), deliver]
            }
            Joined(_) | Rejoining(..) if is_available && is_current => {
                self.set_address(presence.from());
                vec![deliver]
            }
            Joining(_) | Joined(_) | Rejoining(..) | Leaving(_) | Cancelling => vec![deliver],
        }
    }

    fn on_probe(&self, probe: &Stanza) -> Vec<Action<'static>> {
        match self.state {
            Joining(_) | Joined(_) | Rejoining(..) => {
                let Some(client) = probe.to() else { return Vec::new() };
                let mut response = bare_presence(PresenceType::Available, client.clone());
                response.set_to(probe.from().cloned());
                response.set_id(probe.id());
                vec![Action::Send(response)]
            }
            Leaving(_) | Cancelling => vec![Action::PassOn],
        }
    }

    fn on_bounce<'a>(&self, error: &'a Stanza, allows_retry: bool) -> Vec<Action<'a>> {
        let is_temporary = is_temporary_error(error);
        let is_of_join = error.has_child("x", ns::MUC);
        let is_of_probe_response = error.id().is_some_and(|id| id.starts_with(PROBE_ID_PREFIX));
        match self.state {
            // Earlier presence had no nickname, or was too large. Messages continue until the room has the leave.
            Leaving(_) if is_of_join && !is_temporary => vec![Action::PassOn],
            Joining(_) | Rejoining(..) | Leaving(_) | Cancelling if allows_retry => {
                vec![Action::RetrySoon(error)]
            }
            Joining(_) | Leaving(_) | Cancelling => vec![Action::End, Action::PassOn],
            // One attempt to join has bounced and another one has succeeded, or the room repeats its probe.
            Joined(_) if is_temporary && (is_of_join || is_of_probe_response) => Vec::new(),
            Joined(_) | Rejoining(..) => vec![Action::PassOn],
        }
    }

    fn on_unordered_message(&self) -> Vec<Action<'static>> {
        match self.state {
            Joined(_) | Rejoining(..) | Leaving(_) => vec![Action::PassOn],
            // The client has missed the start of its occupant session. It gets the subject when it has rejoined.
            Joining(_) | Cancelling => Vec::new(),
        }
    }

    fn on_history_end(&mut self, subject: &Stanza, is_join_response: bool) -> Vec<Action<'static>> {
        let deliver = Action::Deliver(subject.clone());
        match &mut self.state {
            Joined(progress) if is_join_response => {
                progress.awaits_history = false;
                vec![deliver, Action::HistoryReceived]
            }
            Joined(progress) | Rejoining(_, progress) | Leaving(progress) => {
                progress.awaits_history = false;
                vec![deliver]
            }
            Joining(_) | Cancelling => Vec::new(),
        }
    }

    fn on_page(&self, is_last: bool) -> Vec<Action<'static>> {
        match self.state {
            Joined(progress) => vec![Action::PageReceived { has_all: is_last && !progress.awaits_history }],
            // The pending sync request is about the join or the leave by now.
            Joining(_) | Rejoining(..) | Leaving(_) | Cancelling => Vec::new(),
        }
    }

    fn on_presence_position(&mut self, position: u64) -> Vec<Action<'static>> {
        match &mut self.state {
            Joined(progress) | Rejoining(_, progress) | Leaving(progress) => {
                progress.presence_position = Some(position);
            }
            // The welcome has a position.
            Joining(_) | Cancelling => {}
        }
        Vec::new()
    }

    fn on_not_joined(&self, response: &Stanza) -> Vec<Action<'static>> {
        let Some(client) = response.to().and_then(Jid::to_full) else { return Vec::new() };
        match &self.state {
            // The request or the room's response was lost.
            Joining(request) | Rejoining(request, _) => vec![Action::RetryJoin(Stanza::clone(request))],
            Joined(_) if response.has_child("x", ns::MUC_USER) => {
                vec![Action::Deliver(removal_presence(&self.address, &client, response)), Action::End]
            }
            // Without the elements of a removal, it responds to a request from the time when the client was joining.
            Joined(_) => Vec::new(),
            // The room's response to the leave was lost. Without one, a client keeps its list of occupants.
            Leaving(_) if !self.address.is_bare() => {
                let exit = self_unavailable(self.address.clone(), &client, &[SELF_PRESENCE]);
                vec![Action::Deliver(exit), Action::End]
            }
            Leaving(_) | Cancelling => vec![Action::End],
        }
    }

    fn on_sync_failure(&self, error: &Stanza) -> Vec<Action<'static>> {
        match &self.state {
            // The room cannot be loaded.
            Joining(request) | Rejoining(request, _) => {
                let reply = error.error().and_then(|error| request.error_reply(error));
                let reply = reply.map(|reply| reply.with(&ElementBuilder::new("x", ns::MUC).build()));
                [Action::End].into_iter().chain(reply.map(Action::Reply)).collect()
            }
            // The room's next message shows a gap.
            Joined(_) | Leaving(_) | Cancelling => Vec::new(),
        }
    }
}
