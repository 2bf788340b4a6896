//! A run with two scripts. The first refuses some messages, and counts and changes the others. The second asks a web
//! service, which is slow, and sometimes silent. They are written in Rust, since the interpreter is no pure code.

use crate::client::account;
use crate::stage::{Id, InMember, Stage};
use serde_json::Value;
use std::sync::Arc;
use stentor_engine::{Event, Key, Query, Rows};
use stentor_entities::protocol::Internal;
use stentor_entities::protocol::scripts::{Answered, Asks};
use stentor_entities::scripts::{Call, Declared, Hook, Kept, Program, Question, Script};
use stentor_entities::user::collection::STATE;
use stentor_xmpp::{IqType, Stanza};

/// Milliseconds after which the service's answer is too late.
const ANSWER_TIME: u64 = 300;

/// True for a message that the sender's script refuses.
pub(crate) fn is_refused(id: Id) -> bool {
    id.n.is_multiple_of(11)
}

#[derive(Debug)]
struct InRust(fn(&mut Call, Id) -> Result<Value, String>);

impl Program for InRust {
    fn run(&self, mut call: Call) -> (Call, Result<Value, String>) {
        let bytes = call.stanza.as_ref().map(Stanza::to_bytes).unwrap_or_default();
        // Messages in the room have no such id, so their size stands for it.
        let id = Id::find(&bytes)
            .unwrap_or(Id { client: usize::MAX, n: bytes.iter().map(|it| u64::from(*it)).sum() });
        let value = self.0(&mut call, id);
        (call, value)
    }

    fn log(&self, _: &str, _: bool, _: &str) {}
}

fn counts(call: &mut Call, id: Id) -> Result<Value, String> {
    if id.client == usize::MAX {
        return Ok(Value::Null);
    }
    if is_refused(id) {
        return Ok(serde_json::json!({ "refuse": "no" }));
    }
    let count = call.count("sent", None)?;
    call.add(&format!("<count xmlns='urn:example:sim' n='{count}'/>")).map(|()| Value::Null)
}

fn asks(call: &mut Call, id: Id) -> Result<Value, String> {
    let turn = if call.hook == Hook::Sent { 0 } else { 1 };
    match id.n % 7 == turn {
        true => call.ask(Question { service: "service".to_owned(), body: Value::Null }),
        false => Ok(Value::Null),
    }
}

/// The settings of the scripts.
pub(crate) fn scripts() -> Arc<[Arc<Script>]> {
    let script = |name: &str, hooks: &[Hook], program| {
        Arc::new(Script {
            name: name.to_owned(),
            digest: String::new(),
            domains: Default::default(),
            allows_on_failure: true,
            has_role: false,
            services: vec!["service".to_owned()],
            answer_milliseconds_max: ANSWER_TIME,
            declared: Declared { hooks: hooks.to_vec(), ..Declared::default() },
            program: Arc::new(InRust(program)),
            figures: Arc::default(),
        })
    };
    let asking = [Hook::Sent, Hook::Received, Hook::RoomEnter, Hook::RoomMessage];
    [script("counts", &[Hook::Sent], counts), script("asks", &asking, asks)].into()
}

impl Stage {
    /// Answers the question of a script.
    pub(crate) fn serve_script(&mut self, request: &Stanza) {
        let Some((asks, owner)) = Asks::within(request).zip(request.from()) else { return };
        self.coverage.questions_of_scripts += 1;
        if self.random.chance(20) {
            return self.coverage.questions_lost += 1;
        }
        let answer = Answered { id: asks.id, answer: Ok(Value::Null) };
        let answer = Stanza::iq(IqType::Result, "script").with_to(owner.clone()).with(&answer.to_element());
        let key = if owner.to_bare() == crate::client::room() { Key::Room } else { Key::User };
        let delay = self.random.between(1, 40);
        self.after(delay, InMember::Event(key(owner.to_bare()), Event::Relay(answer)));
    }

    /// Checks at the end of a run that no refused message was delivered, and that each other one was counted once.
    pub(crate) fn check_scripts(&mut self) {
        for jid in (0..self.plan.accounts).map(account).filter(|_| self.has_scripts && self.plan.keeps) {
            let query = Query::Record { collection: STATE, key: "script counts value sent".into() };
            let Rows::Record(record) = self.disk.durable().query(&Key::User(jid.clone()), &query) else {
                continue;
            };
            let kept = record.and_then(|it| serde_json::from_slice::<Kept>(&it.value).ok());
            let count = kept.and_then(|it| it.value.as_u64()).unwrap_or(0);
            let (refused, others): (Vec<_>, Vec<_>) =
                self.history.sent_by(&jid).partition(|id| is_refused(*id));
            let least = others.iter().filter(|id| self.history.is_delivered(**id)).count() as u64;
            // A message that was refused later counts anew if its client sends it again.
            let most: u64 = others.iter().map(|id| if self.history.is_retried(*id) { 4 } else { 1 }).sum();
            if let Some(id) = refused.into_iter().find(|id| self.history.is_delivered(*id)) {
                self.history.violate(format!("{id} was delivered, though a script refuses it"));
            } else if !(least..=most).contains(&count) {
                self.history
                    .violate(format!("the script of {jid} has counted {count}, and not {least} to {most}"));
            }
        }
    }
}
