//! Tests entities that panic, become idle or retire.

use bytes::Bytes;
use std::assert_matches;
use std::sync::Arc;
use stentor_engine::limits::PANICS_MAX;
use stentor_engine::{
    ClusterMemberId, Collection, CommitError, Effects, Entity, EntityCommand, EntityEvent, EntityFailure,
    EntityKey, EntitySupervisor, Epoch, FromSession, MailboxGate, Now, OutgoingEffect, QueryResult,
    RequestId, RetireReason, SessionKey, ShellOutput, StoreQuery, SupervisorAction, SupervisorMessage,
    ToSession,
};
use stentor_xmpp::BareJid;

/// An entity that writes on a timer, and panics on any message from a session.
struct PanickingEntity;

impl Entity for PanickingEntity {
    type Context = ();

    fn new(_: EntityKey, _: Epoch, (): &()) -> (Self, Vec<StoreQuery>) {
        (Self, vec![StoreQuery::Tail])
    }

    fn on_loaded(&mut self, _: Now, _: Vec<QueryResult>, _: &mut Effects) {}

    fn handle(&mut self, _: Now, event: EntityEvent, effects: &mut Effects) {
        assert!(event.session().is_none(), "it breaks, as this test wants");
        if !matches!(event, EntityEvent::Command(..)) {
            effects.put(Collection("c"), "k", Bytes::new());
        }
    }

    fn reconfigure(&mut self, (): &()) {}

    fn abandon(self, _: &mut Effects) {}

    fn hand_over(self, _: &mut Effects) -> Vec<EntityEvent> {
        Vec::new()
    }

    fn retire(&mut self, _: Now, _: RetireReason, _: &mut Effects) {}

    fn is_idle(&self) -> bool {
        true
    }
}

const SESSION: SessionKey = SessionKey { member: ClusterMemberId(1), arbiter: 0, serial: 7 };

fn supervisor() -> EntitySupervisor<PanickingEntity> {
    let key = EntityKey::User(BareJid::parse("a@example.org").expect("an address"));
    let mut supervisor = EntitySupervisor::new(key, Epoch(1), Arc::new(MailboxGate::new(9)));
    supervisor.load(&(), &mut Vec::new());
    assert!(handle(&mut supervisor, SupervisorMessage::Loaded(Vec::new())).0.is_none());
    supervisor
}

fn handle(
    supervisor: &mut EntitySupervisor<PanickingEntity>,
    message: SupervisorMessage,
) -> (Option<EntityFailure>, Vec<ShellOutput>) {
    let mut outputs = Vec::new();
    let failure = supervisor.handle(message, Now::default, || (), &mut outputs);
    (failure, outputs)
}

fn write() -> SupervisorMessage {
    SupervisorMessage::Event(EntityEvent::Timer(1), false)
}

fn panic_trigger() -> SupervisorMessage {
    SupervisorMessage::Event(EntityEvent::Session(SESSION, FromSession::AckRequest { attachment: 1 }), false)
}

#[test]
fn panicked_entity_is_reloaded_and_its_session_reattaches() {
    let mut supervisor = supervisor();
    handle(&mut supervisor, write());
    let (failure, outputs) = handle(&mut supervisor, panic_trigger());
    assert_matches!(failure, Some(EntityFailure::Panicked(1)));
    let is_reattach = |output: &ShellOutput| matches!(output, ShellOutput::Send(OutgoingEffect::Session(session, ToSession::Reattach)) if *session == SESSION);
    assert!(outputs.iter().any(is_reattach), "{outputs:?}");
    assert!(outputs.iter().any(|output| matches!(output, ShellOutput::Load(_))), "{outputs:?}");

    // This result belongs to a write of the lost entity.
    assert!(handle(&mut supervisor, SupervisorMessage::Committed(1, Err(CommitError::Conflict))).0.is_none());
    handle(&mut supervisor, SupervisorMessage::Loaded(Vec::new()));
    handle(&mut supervisor, write());
    let (failure, _) = handle(&mut supervisor, SupervisorMessage::Committed(1, Err(CommitError::Conflict)));
    assert_matches!(failure, Some(EntityFailure::CommitRejected(CommitError::Conflict)));
}

#[test]
fn entity_is_abandoned_after_too_many_panics() {
    let mut supervisor = supervisor();
    for _ in 0..=PANICS_MAX {
        assert_matches!(handle(&mut supervisor, panic_trigger()).0, Some(EntityFailure::Panicked(_)));
        handle(&mut supervisor, SupervisorMessage::Loaded(Vec::new()));
    }
    assert_matches!(
        handle(&mut supervisor, panic_trigger()).0,
        Some(EntityFailure::TooManyPanics(EntityEvent::Session(..)))
    );
}

#[test]
fn entity_stops_after_uninterrupted_idle_period() {
    let mut supervisor = supervisor();
    assert_matches!(supervisor.next_action(|| true), SupervisorAction::Idle { is_vacant: false });
    handle(&mut supervisor, write());
    assert_matches!(supervisor.next_action(|| true), SupervisorAction::Continue);
    handle(&mut supervisor, SupervisorMessage::Committed(1, Ok(())));
    assert_matches!(supervisor.next_action(|| true), SupervisorAction::Continue);
    handle(&mut supervisor, SupervisorMessage::StopIfIdle);
    assert_matches!(
        supervisor.next_action(|| true),
        SupervisorAction::Idle { .. },
        "something came meanwhile"
    );
    handle(&mut supervisor, SupervisorMessage::StopIfIdle);
    assert_matches!(supervisor.next_action(|| true), SupervisorAction::Stop(_));
    assert!(supervisor.gate().enter().is_err(), "nothing more comes in");
}

#[test]
fn request_for_sessions_does_not_keep_an_idle_entity() {
    for (command, stops) in [(EntityCommand::ListSessions, true), (EntityCommand::Describe, false)] {
        let mut supervisor = supervisor();
        assert_matches!(supervisor.next_action(|| true), SupervisorAction::Idle { .. });
        handle(&mut supervisor, SupervisorMessage::Event(EntityEvent::Command(RequestId(1), command), false));
        assert_matches!(supervisor.next_action(|| true), SupervisorAction::Continue);
        handle(&mut supervisor, SupervisorMessage::StopIfIdle);
        assert_eq!(matches!(supervisor.next_action(|| true), SupervisorAction::Stop(_)), stops);
    }
}

#[test]
fn entity_retires_once_its_writes_are_durable() {
    let mut supervisor = supervisor();
    handle(&mut supervisor, write());
    handle(&mut supervisor, SupervisorMessage::Retire);
    assert_matches!(supervisor.next_action(|| true), SupervisorAction::Continue);
    handle(&mut supervisor, SupervisorMessage::Committed(1, Ok(())));
    assert_matches!(supervisor.next_action(|| true), SupervisorAction::Stop(_));
}
