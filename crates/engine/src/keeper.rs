//! The work of an entity's actor, without its mailbox. It passes mail to the entity's shell, and loads the entity
//! again after a failure. It ends the entity when it is idle, or when its slot is to move.

use crate::limits::PANICS_MAX;
use crate::{
    Attach, CommitError, Entity, Epoch, Event, Gate, Key, Now, Offer, Output, Retirement, Rows, Sent,
    SessionKey, Shell, ToSession,
};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// Mail for the actor of an entity.
#[derive(Debug)]
pub enum Mail {
    /// An event, and whether the gate has counted it.
    Event(Event, bool),
    /// A forward that the entity may take before its sender's commit. A sender has one open offer at most.
    Offer(Arc<Offer>),
    /// The entity's data from the store.
    Loaded(Vec<Rows>),
    /// The store's result for the write set with this ticket.
    Committed(u64, Result<(), CommitError>),
    /// Ends the entity if nothing came since it became idle: see [`Next::Rest`].
    StopIfIdle,
    /// The slot is to move to another member. The entity ends when none of its work is under way.
    Retire,
    /// The process is about to end. The entity now writes what its successor needs.
    Settle,
    /// The settings have changed.
    Reconfigure,
}

/// A failure, for the log. The keeper has already dealt with its consequences.
#[derive(Debug)]
pub enum Trouble {
    /// The entity panicked, which is a bug. The field counts the panics so far.
    Panicked(u32),
    /// The store refused a write set of the entity.
    Refused(CommitError),
    /// The entity has panicked too often, and is not loaded any more. Nobody handles this event.
    Broken(Event),
}

/// The next step for an entity after it has handled mail.
#[derive(Debug)]
pub enum Next {
    /// It stays.
    Stay,
    /// The entity is idle. Send it [`Mail::StopIfIdle`] after a while.
    Rest {
        /// Nothing exists at the entity's address ([`Entity::is_vacant`]), so it ends sooner.
        is_vacant: bool,
    },
    /// The entity has ended, and its gate is closed. If its slot is to move, the field has the managed streams of its
    /// clients.
    End(Vec<(Option<SessionKey>, Attach)>),
}

/// The owner of one entity's shell, from its loading to its end.
#[derive(Debug)]
pub struct Keeper<E> {
    key: Key,
    epoch: Epoch,
    gate: Arc<Gate>,
    /// `None` before the entity is loaded, and after it has panicked too often.
    shell: Option<Shell<E>>,
    panics: u32,
    /// Results that are still to come for write sets of a former shell. Each set gets one result, in order.
    stale: u64,
    /// The number of events since the entity became idle. `None` if it is not idle.
    rests: Option<u32>,
    /// The entity has been idle for the whole waiting time.
    has_rested: bool,
    is_retiring: bool,
}

impl<E: Entity> Keeper<E> {
    /// A keeper for an entity in this epoch of its slot, behind this gate.
    pub fn new(key: Key, epoch: Epoch, gate: Arc<Gate>) -> Self {
        let (shell, rests) = (None, None);
        Self { key, epoch, gate, shell, panics: 0, stale: 0, rests, has_rested: false, is_retiring: false }
    }

    /// Whose it is.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// The epoch of its slot in which the entity was loaded.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The gate in front of the entity's mailbox.
    pub fn gate(&self) -> &Gate {
        &self.gate
    }

    /// The managed streams of the entity's clients: see [`Entity::streams`].
    pub fn streams(&self) -> Vec<(Option<SessionKey>, Attach)> {
        self.shell.as_ref().map(|shell| shell.entity().streams()).unwrap_or_default()
    }

    /// Creates the entity, and puts the queries that load it into `out`. Call this once, before anything else.
    pub fn load(&mut self, context: &E::Context, out: &mut Vec<Output>) {
        self.shell = Some(Shell::new(self.key.clone(), self.epoch, context, out));
    }

    /// Handles mail. Carry out everything in `out` before you call [`Keeper::next`].
    pub fn take(
        &mut self,
        mail: Mail,
        now: impl Fn() -> Now,
        context: impl Fn() -> E::Context,
        out: &mut Vec<Output>,
    ) -> Option<Trouble> {
        match mail {
            Mail::Event(event, is_counted) => {
                if is_counted {
                    self.gate.leave();
                }
                if self.shell.is_none() {
                    return Some(Trouble::Broken(event));
                }
                let session = event.session();
                let trouble = self.step(&context, out, |shell, out| shell.handle(now(), event, out));
                if trouble.is_some() && self.shell.is_some() {
                    // The session's request is lost with the event, whether or not the entity had read it. So the
                    // session attaches again.
                    let again = |session| Output::Sent(Sent::Session(session, ToSession::Reattach));
                    out.extend(session.map(again));
                }
                trouble
            }
            Mail::Offer(offer) => self.step(&context, out, |shell, out| shell.offered(now(), offer, out)),
            Mail::Loaded(rows) => self.step(&context, out, |shell, out| shell.loaded(now(), rows, out)),
            Mail::Committed(..) if self.stale > 0 => {
                self.stale -= 1;
                None
            }
            Mail::Committed(ticket, Ok(())) => {
                self.step(&context, out, |shell, out| shell.committed(ticket, out))
            }
            Mail::Committed(ticket, Err(error)) => {
                self.stale = self.shell.as_ref().map_or(0, Shell::issued).saturating_sub(ticket);
                self.reload(&context(), out);
                Some(Trouble::Refused(error))
            }
            Mail::StopIfIdle => {
                self.has_rested = self.rests.take().is_none_or(|events| events == 0);
                None
            }
            Mail::Retire => {
                self.is_retiring = true;
                self.step(&context, out, |shell, out| shell.retire(now(), Retirement::Move, out))
            }
            Mail::Settle => self.step(&context, out, |shell, out| shell.retire(now(), Retirement::Stop, out)),
            Mail::Reconfigure => self.step(&context, out, |shell, _| shell.reconfigure(&context())),
        }
    }

    /// Runs one step of the shell. A panic is a bug: the entity is dropped, as after a refused commit, and no effect
    /// of the event is sent.
    fn step(
        &mut self,
        context: &impl Fn() -> E::Context,
        out: &mut Vec<Output>,
        f: impl FnOnce(&mut Shell<E>, &mut Vec<Output>),
    ) -> Option<Trouble> {
        let shell = self.shell.as_mut()?;
        let (before, pending) = (out.len(), shell.pending());
        if catch_unwind(AssertUnwindSafe(|| f(shell, out))).is_ok() {
            return None;
        }
        out.truncate(before);
        self.panics += 1;
        // Write sets of this step were dropped with its outputs, so they get no result.
        self.stale += self.shell.as_ref().map_or(0, Shell::pending).min(pending);
        self.reload(&context(), out);
        Some(Trouble::Panicked(self.panics))
    }

    fn reload(&mut self, context: &E::Context, out: &mut Vec<Output>) {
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
        self.stale == 0 && self.shell.as_ref().is_none_or(Shell::may_stop)
    }

    /// The next step for the entity. `may_stay` is called if nothing exists at its address. Anybody can cause such
    /// entities to be loaded, one for each name. If there are too many, this one ends at once.
    pub fn next(&mut self, may_stay: impl FnOnce() -> bool) -> Next {
        let mut next = Next::Stay;
        if std::mem::take(&mut self.has_rested) && self.may_stop() && self.gate.close() {
            return self.end();
        }
        if let Some(events) = &mut self.rests {
            *events = events.saturating_add(1);
        } else if self.may_stop() {
            let is_vacant = self.shell.as_ref().is_some_and(|shell| shell.entity().is_vacant());
            if is_vacant && !may_stay() && self.gate.close() {
                return self.end();
            }
            self.rests = Some(0);
            next = Next::Rest { is_vacant };
        }
        let is_done = |shell: &Shell<E>| shell.is_quiet() && !shell.entity().is_draining();
        let ends = self.is_retiring && self.stale == 0 && self.shell.as_ref().is_none_or(is_done);
        if ends && self.gate.close() { self.end() } else { next }
    }

    fn end(&mut self) -> Next {
        let streams = if self.is_retiring { self.streams() } else { Vec::new() };
        self.shell = None;
        Next::End(streams)
    }
}
