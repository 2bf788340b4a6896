//! Sends the effects of entities, and delivers answers to those who asked.

use super::asks::Whose;
use super::driver::{Driver, Noted, Timer};
use super::{Arbiter, ToMember};
use crate::wire::Source;
use bytes::Bytes;
use stentor_engine::{Ask, Epoch, Key, MemberId, Output, Reply, Sent};

impl<D: Driver> Arbiter<'_, D> {
    /// Carries out the outputs of an entity's shell, in order.
    pub fn carry_out(&mut self, owner: &Key, epoch: Epoch, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Write(set) => {
                    let offer =
                        set.leads().filter(|offer| self.takes_offers(&offer.recipient, 0).is_some()).cloned();
                    self.0.write(set, offer);
                }
                Output::Load(queries) => self.0.ask_store(owner, epoch, queries, None),
                Output::Timer(after, token) => {
                    self.0.after(after, Timer::Entity(owner.clone(), epoch, token));
                }
                Output::Sent(sent) if self.0.state().stalled.is_empty() && self.0.may_release() => {
                    self.sent(owner, epoch, sent);
                }
                Output::Sent(sent) => {
                    self.0.note(Noted::Withheld);
                    self.0.state().stalled.push(owner.clone(), epoch, sent);
                }
            }
        }
    }

    /// The epoch of an entity of this member, unless an offer to it could overtake an event that waits here. `version`
    /// is that of the table by which the offer was sent.
    pub fn takes_offers(&mut self, key: &Key, version: u64) -> Option<Epoch> {
        let state = self.0.state();
        state
            .slots
            .open(key.slot())
            .filter(|_| state.stalled.is_empty() && version <= state.table().version())
    }

    /// The lease is valid again. Sends the effects that have waited, except for those of slots that have moved.
    pub(super) fn resume_releasing(&mut self) {
        while self.0.may_release()
            && let Some((owner, epoch, sent)) = self.0.state().stalled.pop()
        {
            self.0.note(Noted::Released);
            self.sent(&owner, epoch, sent);
        }
        self.report_quiet();
    }

    fn sent(&mut self, owner: &Key, epoch: Epoch, sent: Sent) {
        match self.0.state().broadcasts.takes(owner, &sent) {
            true => self.enqueue(owner, epoch, sent),
            false => self.send_now(owner, epoch, sent),
        }
    }

    pub(super) fn send_now(&mut self, owner: &Key, epoch: Epoch, sent: Sent) {
        let slot = owner.slot();
        if self.0.state().slots.is_stale(slot, epoch) {
            // The slot has moved, and this effect comes from the entity's old mailbox.
            return;
        }
        self.0.leaves(owner, epoch, &sent);
        match sent {
            Sent::Event(key, event) => self.dispatch(Source::Entity(slot, epoch), key, event),
            Sent::Broadcast(_) => self.enqueue(owner, epoch, sent),
            Sent::Session(session, message) => self.tell_session(owner, epoch, session, message),
            Sent::Reply(ask, reply) => self.answer(ask, reply),
            Sent::Query(token, queries) => self.0.ask_store(owner, epoch, queries, Some(token)),
            Sent::Peer(order) => self.0.order(owner, epoch, order),
            Sent::Derive(token, password) => self.0.derive(owner, epoch, token, password),
            Sent::Call(request) => self.0.note(Noted::Called(request)),
            Sent::Unreadable(value) => self.0.note(Noted::Unreadable(owner.clone(), value)),
            Sent::LimitReached(text) => self.0.note(Noted::LimitReached(owner.clone(), text)),
            Sent::Reported(report) => self.0.note(Noted::Reported(report)),
        }
    }

    /// Delivers an entity's answer to the asker, in this process or at another member.
    pub(super) fn answer(&mut self, ask: Ask, reply: Reply) {
        match self.0.asks().take(ask) {
            Some(Whose::Here(asker)) => self.0.reply(asker, reply),
            Some(Whose::Member(member, ask)) => self.0.to_member(member, ToMember::Reply(ask, reply)),
            None => {}
        }
    }

    /// Asks another member a question that is for the member itself. If too many questions are open, `asker` is
    /// dropped.
    pub fn ask_member(&mut self, member: MemberId, asker: D::Asker, question: Bytes) {
        if let Some(ask) = self.0.asks().enter(asker) {
            self.0.asks().went_to(ask, Some(member));
            self.0.to_member(member, ToMember::Question(ask, question));
        }
    }

    /// Another member has answered, or the question could not be sent.
    pub(super) fn answered(&mut self, ask: Ask, answer: Option<Bytes>) {
        if let (Some(Whose::Here(asker)), Some(answer)) = (self.0.asks().take(ask), answer) {
            self.0.answer(asker, answer);
        }
    }
}
