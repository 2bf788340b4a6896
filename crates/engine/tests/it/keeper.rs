//! Tests entities that panic, become idle or retire.

use bytes::Bytes;
use std::sync::Arc;
use stentor_engine::limits::PANICS_MAX;
use stentor_engine::{
    Collection, CommitError, Effects, Entity, Epoch, Event, FromSession, Gate, Keeper, Key, Mail, MemberId,
    Next, Now, Output, Query, Retirement, Rows, Sent, SessionKey, ToSession, Trouble,
};
use stentor_xmpp::BareJid;

/// An entity that writes on a timer, and panics on any message from a session.
struct Fragile;

impl Entity for Fragile {
    type Context = ();

    fn new(_: Key, _: Epoch, (): &()) -> (Self, Vec<Query>) {
        (Self, vec![Query::Tail])
    }

    fn loaded(&mut self, _: Now, _: Vec<Rows>, _: &mut Effects) {}

    fn handle(&mut self, _: Now, event: Event, effects: &mut Effects) {
        assert!(event.session().is_none(), "it breaks, as this test wants");
        effects.put(Collection("c"), "k", Bytes::new());
    }

    fn reconfigure(&mut self, (): &()) {}

    fn abandon(self, _: &mut Effects) {}

    fn hand_over(self, _: &mut Effects) -> Vec<Event> {
        Vec::new()
    }

    fn retire(&mut self, _: Now, _: Retirement, _: &mut Effects) {}

    fn is_idle(&self) -> bool {
        true
    }
}

const SESSION: SessionKey = SessionKey { member: MemberId(1), arbiter: 0, serial: 7 };

fn keeper() -> Keeper<Fragile> {
    let key = Key::User(BareJid::parse("a@example.org").expect("an address"));
    let mut keeper = Keeper::new(key, Epoch(1), Arc::new(Gate::new(9)));
    keeper.load(&(), &mut Vec::new());
    assert!(take(&mut keeper, Mail::Loaded(Vec::new())).0.is_none());
    keeper
}

fn take(keeper: &mut Keeper<Fragile>, mail: Mail) -> (Option<Trouble>, Vec<Output>) {
    let mut outputs = Vec::new();
    let trouble = keeper.take(mail, Now::default, || (), &mut outputs);
    (trouble, outputs)
}

fn write() -> Mail {
    Mail::Event(Event::Timer(1), false)
}

fn harm() -> Mail {
    Mail::Event(Event::Session(SESSION, FromSession::Request { attachment: 1 }), false)
}

#[test]
fn broken_entity_is_loaded_again_and_its_session_attaches() {
    let mut keeper = keeper();
    take(&mut keeper, write());
    let (trouble, outputs) = take(&mut keeper, harm());
    assert!(matches!(trouble, Some(Trouble::Panicked(1))), "{trouble:?}");
    let is_told = |output: &Output| matches!(output, Output::Sent(Sent::Session(session, ToSession::Reattach)) if *session == SESSION);
    assert!(outputs.iter().any(is_told), "{outputs:?}");
    assert!(outputs.iter().any(|output| matches!(output, Output::Load(_))), "{outputs:?}");

    // This result belongs to a write of the lost entity.
    assert!(take(&mut keeper, Mail::Committed(1, Err(CommitError::Conflict))).0.is_none());
    take(&mut keeper, Mail::Loaded(Vec::new()));
    take(&mut keeper, write());
    let (trouble, _) = take(&mut keeper, Mail::Committed(1, Err(CommitError::Conflict)));
    assert!(matches!(trouble, Some(Trouble::Refused(CommitError::Conflict))), "{trouble:?}");
}

#[test]
fn entity_that_breaks_again_and_again_is_given_up() {
    let mut keeper = keeper();
    for _ in 0..=PANICS_MAX {
        assert!(matches!(take(&mut keeper, harm()).0, Some(Trouble::Panicked(_))));
        take(&mut keeper, Mail::Loaded(Vec::new()));
    }
    assert!(matches!(take(&mut keeper, harm()).0, Some(Trouble::Broken(Event::Session(..)))));
}

#[test]
fn entity_ends_after_a_rest_that_nothing_disturbed() {
    let mut keeper = keeper();
    assert!(matches!(keeper.next(|| true), Next::Rest { is_vacant: false }));
    take(&mut keeper, write());
    assert!(matches!(keeper.next(|| true), Next::Stay));
    take(&mut keeper, Mail::Committed(1, Ok(())));
    assert!(matches!(keeper.next(|| true), Next::Stay));
    take(&mut keeper, Mail::StopIfIdle);
    assert!(matches!(keeper.next(|| true), Next::Rest { .. }), "something came meanwhile");
    take(&mut keeper, Mail::StopIfIdle);
    assert!(matches!(keeper.next(|| true), Next::End(_)));
    assert!(keeper.gate().enter().is_err(), "nothing more comes in");
}

#[test]
fn entity_retires_once_its_writes_are_durable() {
    let mut keeper = keeper();
    take(&mut keeper, write());
    take(&mut keeper, Mail::Retire);
    assert!(matches!(keeper.next(|| true), Next::Stay));
    take(&mut keeper, Mail::Committed(1, Ok(())));
    assert!(matches!(keeper.next(|| true), Next::End(_)));
}
