//! The part of a process that serves clients. It uses the server's own shells, entities, slots, lane and gates, in a
//! loop instead of actors. This module simulates the rest of `stentor_runtime`: arbiters, mailboxes, and the store's
//! threads.

use crate::abroad;
use crate::arbiter::{Arbiter, Questioner, Questions, Turn};
use crate::crowd::Holds;
use crate::listeners::webhook;
use crate::session::Session;
use crate::stage::{FromClient, InMember, Stage, ToStore};
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_cluster::arbiter::{ArbiterState, Driver, Report, ToMember};
use stentor_engine::{
    Batch, Command, CommitError, Event, FormatLevel, Key, Lanes, MemberId, Planted, Settled, Table,
};
use stentor_entities::{Archive, Dispatch, Host, Hosts, Incoming, Profile, UserLimits};
use stentor_store::{LaneId, refuse_orphans};

/// The domain that the server serves.
pub(crate) const DOMAIN: &str = "example.org";

/// The process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Died;

/// One incarnation of a member.
#[derive(Debug)]
pub(crate) struct Member {
    /// Its lane, if the store is shared.
    lane_id: Option<LaneId>,
    hosts: Arc<Hosts>,
    arbiters: Vec<Arbiter>,
    questions: Arc<Questions>,
    /// The stanzas of each connection from the other cluster, and when its timer runs out.
    incoming: BTreeMap<u64, (Incoming, Option<u64>)>,
    lane: Lanes,
    /// The batch under way, with its refusals.
    batch: Option<(Vec<(Key, CommitError)>, Batch)>,
}

/// A message for another member.
#[derive(Debug)]
pub(crate) struct Parcel {
    /// The arbiter that sends it, and the version of that arbiter's table.
    pub from: u16,
    pub table: u64,
    pub to: MemberId,
    pub what: ToMember,
}

/// The results of an event for the rest of the process.
#[derive(Debug, Default)]
pub(crate) struct Outgoing {
    pub parcels: Vec<Parcel>,
    pub reports: Vec<Report>,
}

impl Member {
    /// Starts a member with its first table. All its own slots are open.
    pub(crate) fn start(me: MemberId, table: &Arc<Table>, stage: &mut Stage, planted: Planted) -> Self {
        stage.serving.push(stage.here);
        let host = Host::new(
            DOMAIN,
            Profile {
                keep: stage.plan.keeps,
                archive: if stage.plan.has_archives() { Archive::Forever } else { Archive::Off },
                ..Profile::default()
            },
        );
        let limits = UserLimits {
            offline_messages_max: stage.plan.offline_messages_max,
            online_messages_max: stage.plan.offline_messages_max,
            outbox_max: stage.plan.outbox_max,
            errors_max: stage.plan.errors_max,
            resume_seconds: stage.plan.resume_seconds,
            // The stream of a phone has to end within the run.
            push_resume_seconds: 2 * stage.plan.resume_seconds,
            ..UserLimits::default()
        };
        let mut hosts = Hosts::new(vec![host], limits, "0", stage.time().unix);
        hosts.planted = planted;
        hosts.at_once_max = 2;
        hosts.level = stage.level();
        hosts.webhooks = stage.listeners.iter().map(|_| webhook()).collect();
        hosts.scripts = stage.has_scripts.then(crate::scripts::scripts).unwrap_or_default();
        hosts.is_clustered = stage.is_shared();
        hosts.federation = stage.abroad.as_ref().map(|_| abroad::settings());
        let hosts = Arc::new(hosts);
        let (count, questions) = (stage.plan.arbiters, Arc::new(Questions::default()));
        let arbiters = (0..count)
            .map(|number| {
                let state = ArbiterState::new(number, count, me, Arc::clone(table));
                Arbiter::new(state, Arc::clone(&hosts), Arc::clone(&questions))
            })
            .collect();
        let lane_id = stage.is_shared().then_some(LaneId { member: me, lane: 0 });
        Self {
            lane_id,
            hosts,
            arbiters,
            questions,
            incoming: BTreeMap::new(),
            lane: Lanes::new(1),
            batch: None,
        }
    }

    /// Handles an event.
    pub(crate) fn handle(
        &mut self,
        what: InMember,
        stage: &mut Stage,
        out: &mut Outgoing,
    ) -> Result<(), Died> {
        match what {
            InMember::Set(set) => {
                if let Some(settled) = self.lane.push(set) {
                    self.report(vec![settled], stage, out);
                }
                self.commit(stage);
            }
            InMember::Committed { fails: true } => {
                stage.coverage.failed_commits += 1;
                return Err(Died);
            }
            InMember::Committed { fails: false } => {
                stage.disk.sync();
                if let Some((_, batch)) = &self.batch {
                    stage.history.durable(batch);
                }
                self.committed(Vec::new(), stage, out);
            }
            InMember::Refused(refused) => {
                if self.lane_id.is_some_and(|lane| !stage.disk.applied().has_lane(lane)) {
                    // The store has refused this member for good, because it was fenced.
                    return Err(Died);
                }
                self.committed(refused, stage, out);
            }
            InMember::Wire(serial, FromClient::Open { client, slow, is_unmanaged, user }) => {
                stage.history.connected(&user, is_unmanaged);
                let arbiter = (serial % u64::from(stage.plan.arbiters)) as u16;
                if let Some(arbiter) = self.arbiters.get_mut(usize::from(arbiter)) {
                    arbiter.open(serial, |key| {
                        let mut session = Session::new(key, client, slow, user);
                        session.check_idle(stage);
                        session
                    });
                }
            }
            InMember::Question(user) => {
                if let Some(ask) = self.questions.enter(Questioner::Operator) {
                    let question = Event::Command(ask, Command::Describe);
                    return self.handle(InMember::Event(user, question), stage, out);
                }
            }
            InMember::Foreign(connection, stanza) => {
                let new = || (Incoming::new(connection), None);
                self.incoming.entry(connection).or_insert_with(new).0.take(&self.hosts, stanza);
                return self.pass_on(connection, stage, out);
            }
            InMember::Delivered(connection, number, reply) => {
                if let Some((incoming, _)) = self.incoming.get_mut(&connection) {
                    incoming.answered(stage.time().monotonic, number, Some(&reply));
                }
                return self.pass_on(connection, stage, out);
            }
            InMember::Repeat(connection) => return self.pass_on(connection, stage, out),
            what => {
                let number = arbiter_of(&what, stage);
                if let Some(arbiter) = number.and_then(|number| self.arbiters.get_mut(usize::from(number))) {
                    Turn { arbiter, stage, out }.handle(what);
                }
            }
        }
        Ok(())
    }

    /// Sends the stanzas of a connection from the other cluster that are due, and acknowledges those that are handled.
    fn pass_on(&mut self, connection: u64, stage: &mut Stage, out: &mut Outgoing) -> Result<(), Died> {
        let Some((incoming, timer)) = self.incoming.get_mut(&connection) else { return Ok(()) };
        let now = stage.time().monotonic;
        let all = incoming.dispatch(now);
        stage.handled(connection, incoming.handled());
        timer.take_if(|at| *at <= now);
        if let Some(due) = incoming.due().filter(|due| timer.is_none_or(|at| *due < at)) {
            *timer = Some(due);
            stage.after(due.saturating_sub(now), InMember::Repeat(connection));
        }
        for dispatch in all {
            let (key, event) = match dispatch {
                Dispatch::Relay(key, stanza) => (key, Event::Relay(stanza)),
                Dispatch::Deliver(key, delivery) => {
                    let asker = Questioner::Peer(connection, delivery.number);
                    let Some(ask) = self.questions.enter(asker) else { continue };
                    (key, Event::Command(ask, Command::Deliver(delivery)))
                }
            };
            self.handle(InMember::Event(key, event), stage, out)?;
        }
        Ok(())
    }

    /// A message of this arbiter to another member found no room on the link.
    pub(crate) fn not_sent(&mut self, from: u16, item: ToMember, stage: &mut Stage, out: &mut Outgoing) {
        if let Some(arbiter) = self.arbiters.get_mut(usize::from(from)) {
            Turn { arbiter, stage, out }.not_sent(item);
        }
    }

    /// The format level in force.
    pub(crate) fn level(&self) -> FormatLevel {
        self.hosts.level
    }

    /// Puts a level in force. Every later event is handled with it.
    pub(crate) fn set_level(&mut self, level: FormatLevel) {
        Arc::make_mut(&mut self.hosts).level = level;
        self.arbiters.iter_mut().for_each(|arbiter| arbiter.hosts = Arc::clone(&self.hosts));
    }

    /// The open questions, which the member's arbiters share.
    pub(crate) fn questions(&self) -> &Questions {
        &self.questions
    }

    /// Moves the users and sessions of all arbiters into `holds`.
    pub(crate) fn give_up(&mut self, holds: &mut Holds) {
        self.arbiters.iter_mut().for_each(|arbiter| arbiter.give_up(holds));
    }

    /// The batch under way on the member's own disk.
    pub(crate) fn batch(&self) -> Option<&Batch> {
        self.batch.as_ref().map(|(_, batch)| batch)
    }

    /// Begins the next batch, if there is one and none is under way.
    fn commit(&mut self, stage: &mut Stage) {
        let Some(mut batch) = self.lane.next_batch(0) else { return };
        let mut refused = Vec::new();
        if stage.random.chance(stage.plan.commit_refused)
            && let Some(set) = stage.random.pick(&batch.sets)
        {
            refused.push((set.owner.clone(), CommitError::Conflict));
        }
        refuse_orphans(&batch, &mut refused);
        batch.sets.retain(|set| !refused.iter().any(|(owner, _)| *owner == set.owner));
        stage.trace(|| format!("batch {}: {} sets, {refused:?}", batch.number, batch.sets.len()));
        for set in &batch.sets {
            let (owner, epoch) = (set.owner.jid(), set.epoch.0);
            stage.trace(|| format!("  {owner} {epoch}.{}: {:?}", set.ticket, set.writes));
        }
        match self.lane_id {
            Some(lane) => stage.ask_store(ToStore::Commit(lane, batch.clone())),
            None => {
                for (owner, error) in stage.disk.write(batch.clone()) {
                    // A single member can have no earlier writer that conflicts with it.
                    let what = format!("the store refused a write of {}: {error}", owner.jid());
                    stage.history.violate(what);
                }
                let fails = stage.random.chance(stage.plan.commit_fails);
                let delay = stage.random.below(stage.plan.commit_most + 1);
                stage.after(delay, InMember::Committed { fails });
            }
        }
        self.batch = Some((refused, batch));
    }

    /// The batch under way was committed, except for these owners.
    fn committed(&mut self, also: Vec<(Key, CommitError)>, stage: &mut Stage, out: &mut Outgoing) {
        let Some((mut refused, _)) = self.batch.take() else { return };
        refused.extend(also);
        let settled = self.lane.finished(0, &refused);
        self.report(settled, stage, out);
        self.commit(stage);
    }

    fn report(&mut self, settled: Vec<Settled>, stage: &mut Stage, out: &mut Outgoing) {
        for Settled { owner, epoch, ticket, result, .. } in settled {
            if let Some(arbiter) = self.arbiters.get_mut(usize::from(stage.arbiter_of(&owner))) {
                Turn { arbiter, stage, out }.decide().committed(&owner, epoch, ticket, result);
            }
        }
    }
}

/// The arbiter that handles an event.
fn arbiter_of(what: &InMember, stage: &Stage) -> Option<u16> {
    Some(match what {
        InMember::Event(key, _)
        | InMember::Mail(key, ..)
        | InMember::Rows(key, ..)
        | InMember::News(key, ..) => stage.arbiter_of(key),
        InMember::Offer(_, offer) => stage.arbiter_of(&offer.recipient),
        InMember::Session(serial, _)
        | InMember::Wire(serial, _)
        | InMember::Flushed(serial, _)
        | InMember::Cut(serial)
        | InMember::SessionTimer(serial, _) => (serial % u64::from(stage.plan.arbiters)) as u16,
        InMember::Arbiter(arbiter, _) | InMember::Timer(arbiter, _) | InMember::End(arbiter) => *arbiter,
        InMember::Question(_)
        | InMember::Foreign(..)
        | InMember::Delivered(..)
        | InMember::Repeat(_)
        | InMember::Set(_)
        | InMember::Committed { .. }
        | InMember::Refused(_) => return None,
    })
}
