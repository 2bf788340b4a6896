//! The logic of an entity's actor, without its mailbox. It passes messages to the entity's shell, and loads the entity
//! again after a failure. It ends the entity when it is idle, or when its slot is to move.

use crate::limits::PANICS_MAX;
use crate::{
    CommitError, CommitOffer, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, MailboxGate, Now,
    OutgoingEffect, QueryResult, RetireReason, SessionHandover, SessionKey, Shell, ShellOutput, ToSession,
};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// A message for the actor of an entity.
#[derive(Debug)]
pub enum SupervisorMessage {
    /// An event, and whether the gate has counted it.
    Event(EntityEvent, bool),
    /// A forward that the entity may take before its sender's commit. A sender has one open offer at most.
    Offer(Arc<CommitOffer>),
    /// The entity's data from the store.
    Loaded(Vec<QueryResult>),
    /// The store's result for the write set with this ticket.
    Committed(u64, Result<(), CommitError>),
    /// Ends the entity if it has received nothing since it became idle: see [`SupervisorAction::Idle`].
    StopIfIdle,
    /// The slot is to move to another member. The entity ends when none of its work is in flight.
    Retire,
    /// The process is about to end. The entity now writes what its successor needs.
    Shutdown,
    /// The settings have changed.
    Reconfigure,
}

impl SupervisorMessage {
    /// False if the message must not keep an idle entity loaded. Otherwise a backend that polls who is online would keep
    /// each account that has ever logged in.
    fn is_activity(&self) -> bool {
        !matches!(
            self,
            Self::StopIfIdle | Self::Event(EntityEvent::Command(_, EntityCommand::ListSessions), _)
        )
    }
}

/// A failure, for the log. The supervisor has already dealt with its consequences.
#[derive(Debug)]
pub enum EntityFailure {
    /// The entity panicked, which is a bug. The field counts the panics so far.
    Panicked(u32),
    /// The store refused a write set of the entity.
    CommitRejected(CommitError),
    /// The entity has panicked too often, and is not loaded any more. Nobody handles this event.
    TooManyPanics(EntityEvent),
}

/// The next step for an entity after it has handled a message.
#[derive(Debug)]
pub enum SupervisorAction {
    /// The entity keeps running.
    Continue,
    /// The entity is idle. Send it [`SupervisorMessage::StopIfIdle`] after a while.
    Idle {
        /// Nothing exists at the entity's address ([`Entity::is_vacant`]), so it ends sooner.
        is_vacant: bool,
    },
    /// The entity has ended, and its gate is closed. If its slot is to move, the field has the managed streams of its
    /// clients.
    Stop(Vec<(Option<SessionKey>, SessionHandover)>),
}

/// The owner of one entity's shell, from its loading to its end.
#[derive(Debug)]
pub struct EntitySupervisor<E> {
    key: EntityKey,
    epoch: Epoch,
    gate: Arc<MailboxGate>,
    /// `None` before the entity is loaded, and after it has panicked too often.
    shell: Option<Shell<E>>,
    panics: u32,
    /// The number of outstanding results for write sets of a former shell. Each set gets one result, in order.
    stale_results: u64,
    /// The number of events since the entity became idle. `None` if it is not idle.
    events_since_idle: Option<u32>,
    /// The entity has been idle for the whole idle timeout.
    is_idle_expired: bool,
    is_retiring: bool,
}

impl<E: Entity> EntitySupervisor<E> {
    /// A supervisor for an entity in this epoch of its slot, behind this gate.
    pub fn new(key: EntityKey, epoch: Epoch, gate: Arc<MailboxGate>) -> Self {
        let shell = None;
        let events_since_idle = None;
        Self {
            key,
            epoch,
            gate,
            shell,
            panics: 0,
            stale_results: 0,
            events_since_idle,
            is_idle_expired: false,
            is_retiring: false,
        }
    }

    /// The key of the entity.
    pub fn key(&self) -> &EntityKey {
        &self.key
    }

    /// The epoch of its slot in which the entity was loaded.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The gate in front of the entity's mailbox.
    pub fn gate(&self) -> &MailboxGate {
        &self.gate
    }

    /// The managed streams of the entity's clients: see [`Entity::streams`].
    pub fn streams(&self) -> Vec<(Option<SessionKey>, SessionHandover)> {
        self.shell.as_ref().map(|shell| shell.entity().streams()).unwrap_or_default()
    }

    /// Creates the entity, and puts the queries that load it into `out`. Call this once, before anything else.
    pub fn load(&mut self, context: &E::Context, out: &mut Vec<ShellOutput>) {
        self.shell = Some(Shell::new(self.key.clone(), self.epoch, context, out));
    }

    /// Handles a message. Carry out everything in `out` before you call [`EntitySupervisor::next_action`].
    pub fn handle(
        &mut self,
        message: SupervisorMessage,
        now: impl Fn() -> Now,
        context: impl Fn() -> E::Context,
        out: &mut Vec<ShellOutput>,
    ) -> Option<EntityFailure> {
        if message.is_activity()
            && let Some(events) = &mut self.events_since_idle
        {
            *events = events.saturating_add(1);
        }
        match message {
            SupervisorMessage::Event(event, is_counted) => {
                if is_counted {
                    self.gate.leave();
                }
                if self.shell.is_none() {
                    return Some(EntityFailure::TooManyPanics(event));
                }
                let session = event.session();
                let failure = self.step(&context, out, |shell, out| shell.handle(now(), event, out));
                if failure.is_some() && self.shell.is_some() {
                    // The session's request is lost with the event, whether or not the entity had read it. So the
                    // session attaches again.
                    let reattach =
                        |session| ShellOutput::Send(OutgoingEffect::Session(session, ToSession::Reattach));
                    out.extend(session.map(reattach));
                }
                failure
            }
            SupervisorMessage::Offer(offer) => {
                self.step(&context, out, |shell, out| shell.on_offer(now(), offer, out))
            }
            SupervisorMessage::Loaded(rows) => {
                self.step(&context, out, |shell, out| shell.on_loaded(now(), rows, out))
            }
            SupervisorMessage::Committed(..) if self.stale_results > 0 => {
                self.stale_results -= 1;
                None
            }
            SupervisorMessage::Committed(ticket, Ok(())) => {
                self.step(&context, out, |shell, out| shell.on_committed(ticket, out))
            }
            SupervisorMessage::Committed(ticket, Err(error)) => {
                self.stale_results = self.shell.as_ref().map_or(0, Shell::issued).saturating_sub(ticket);
                self.reload(&context(), out);
                Some(EntityFailure::CommitRejected(error))
            }
            SupervisorMessage::StopIfIdle => {
                self.is_idle_expired = self.events_since_idle.take().is_none_or(|events| events == 0);
                None
            }
            SupervisorMessage::Retire => {
                self.is_retiring = true;
                self.step(&context, out, |shell, out| shell.retire(now(), RetireReason::Move, out))
            }
            SupervisorMessage::Shutdown => {
                self.step(&context, out, |shell, out| shell.retire(now(), RetireReason::Stop, out))
            }
            SupervisorMessage::Reconfigure => {
                self.step(&context, out, |shell, _| shell.reconfigure(&context()))
            }
        }
    }

    /// Runs one step of the shell. A panic is a bug: the entity is dropped, as after a refused commit, and no effect
    /// of the event is sent.
    fn step(
        &mut self,
        context: &impl Fn() -> E::Context,
        out: &mut Vec<ShellOutput>,
        f: impl FnOnce(&mut Shell<E>, &mut Vec<ShellOutput>),
    ) -> Option<EntityFailure> {
        let shell = self.shell.as_mut()?;
        let before = out.len();
        let pending = shell.pending();
        if catch_unwind(AssertUnwindSafe(|| f(shell, out))).is_ok() {
            return None;
        }
        out.truncate(before);
        self.panics += 1;
        // Write sets of this step were dropped with its outputs, so they get no result.
        self.stale_results += self.shell.as_ref().map_or(0, Shell::pending).min(pending);
        self.reload(&context(), out);
        Some(EntityFailure::Panicked(self.panics))
    }

    fn reload(&mut self, context: &E::Context, out: &mut Vec<ShellOutput>) {
        match &mut self.shell {
            Some(shell) if self.panics <= PANICS_MAX => shell.reload(context, out),
            shell => {
                if let Some(shell) = shell.take() {
                    shell.abandon(out);
                }
            }
        }
    }

    fn may_stop(&self) -> bool {
        self.stale_results == 0 && self.shell.as_ref().is_none_or(Shell::may_stop)
    }

    /// The next step for the entity. `may_stay` is called if nothing exists at its address. Anybody can cause such
    /// entities to be loaded, one for each name. If there are too many, this one ends at once.
    pub fn next_action(&mut self, may_stay: impl FnOnce() -> bool) -> SupervisorAction {
        let mut action = SupervisorAction::Continue;
        if std::mem::take(&mut self.is_idle_expired) && self.may_stop() && self.gate.close() {
            return self.stop();
        }
        if self.events_since_idle.is_none() && self.may_stop() {
            let is_vacant = self.shell.as_ref().is_some_and(|shell| shell.entity().is_vacant());
            if is_vacant && !may_stay() && self.gate.close() {
                return self.stop();
            }
            self.events_since_idle = Some(0);
            action = SupervisorAction::Idle { is_vacant };
        }
        let is_done = |shell: &Shell<E>| shell.is_drained() && !shell.entity().is_draining();
        let ends = self.is_retiring && self.stale_results == 0 && self.shell.as_ref().is_none_or(is_done);
        if ends && self.gate.close() { self.stop() } else { action }
    }

    fn stop(&mut self) -> SupervisorAction {
        let streams = if self.is_retiring { self.streams() } else { Vec::new() };
        self.shell = None;
        SupervisorAction::Stop(streams)
    }
}
