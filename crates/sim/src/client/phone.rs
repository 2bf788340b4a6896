//! The part of a client that is a phone. It enables push (XEP-0357), and some disable it again. Then it sleeps until
//! long after the faults.

use super::Client;
use crate::listeners::SERVICE;
use crate::stage::Stage;
use stentor_xmpp::{IqType, Stanza, ns};

/// Milliseconds from the end of the faults until phones return. A refused notification is repeated in this time.
const SLEEP: u64 = 300_000;

/// How far a phone has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// It sends this request until it has a result.
    Asks(&'static str),
    /// It connects no more.
    Sleeps,
}

impl Client {
    /// Sends the request that is due, if the client is a phone.
    pub(super) fn ask_for_push(&mut self, stage: &mut Stage) {
        let Some(Step::Asks(name)) = self.phone else { return };
        let payload = format!("<{name} xmlns='{}' jid='{SERVICE}' node='{}'/>", ns::PUSH, self.index);
        let request = Stanza::parse(&format!("<iq type='set' id='{name}'>{payload}</iq>"));
        self.send(None, request.expect("only numbers and letters are filled in"), stage);
    }

    /// Handles the answer to that request.
    pub(super) fn push_answers(&mut self, answer: &Stanza, stage: &mut Stage) {
        let (Some(Step::Asks(name)), Some(listeners)) = (self.phone, &mut stage.listeners) else { return };
        if answer.id() != Some(name) || answer.iq_type() != IqType::Result || stage.is_ending {
            return;
        }
        if name == "enable" && stage.random.chance(400) {
            return self.phone = Some(Step::Asks("disable"));
        }
        listeners.push.note_asleep(self.index, self.account, self.connection(), name == "enable");
        self.phone = Some(Step::Sleeps);
        self.lose(stage);
    }

    /// True if the client is a phone that sleeps.
    pub(super) fn is_asleep(&self, stage: &Stage) -> bool {
        self.phone == Some(Step::Sleeps) && stage.queue.now() < stage.plan.length + SLEEP
    }
}
