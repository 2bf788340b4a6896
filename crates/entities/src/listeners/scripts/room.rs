//! The hooks of a room.

use super::event_of;
use crate::protocol::Internal;
use crate::protocol::scripts::{Answered, Claims};
use crate::room::collection::ROOM;
use crate::room::{Admission, Fact, InRoom, Listener};
use crate::scripts::{Case, Decision, Hook, RECORD, Runs, Script, Writes};
use crate::state::Verdict;
use crate::stored;
use crate::user::Recover;
use serde_json::{Value, json};
use std::sync::Arc;
use stentor_xmpp::{Jid, Stanza};

/// What scripts have in a room.
#[derive(Default)]
pub(crate) struct OfRoom(Runs);

type Scripted<'a> = InRoom<'a, OfRoom>;

impl Listener for OfRoom {
    const RECORDS: &[(&str, Recover<Self>)] = &[(RECORD, |it, record| it.0.recover(record))];

    fn hear(room: &mut Scripted<'_>, fact: Fact<'_>) {
        match fact {
            _ if room.hosts().scripts.is_empty() => {}
            Fact::Announced(change) => {
                let is_meant = |script: &Script| script.declared.events.contains(&change.kind);
                if room.hosts().scripts.iter().any(|script| is_meant(script)) {
                    room.run(Case {
                        is_meant: &is_meant,
                        ..Case::new(&[Hook::Event], None, event_of(change))
                    });
                }
            }
            Fact::EventEnds if room.0.needs_alarm() => {
                let (runs, to) = room.runs_and_writes();
                runs.set_alarm(to);
            }
            _ => {}
        }
    }

    fn admit(room: &mut Scripted<'_>, request: &Stanza, admission: &mut Admission) -> Verdict {
        let hooks =
            if room.stage().exists() { &[Hook::RoomEnter][..] } else { &[Hook::RoomEnter, Hook::RoomCreate] };
        let Some(from) = request.from().filter(|_| hooks.iter().any(|hook| room.has(*hook))) else {
            return Verdict::Pass;
        };
        let about = json!({
            "room": room.jid().as_str(),
            "person": from.bare(),
            "nickname": request.to().and_then(Jid::resource),
            "affiliation": room.affiliation_of(from).name(),
            "occupants": room.occupants().len(),
            "claims": Claims::within(request).and_then(|it| stored::read::<Value>(it.json.as_bytes())),
        });
        let decision = room.run(Case::new(hooks, Some(request), about));
        *admission = Admission::of(&decision.returned).unwrap_or_default();
        decision.verdict
    }

    fn vet(room: &mut Scripted<'_>, message: &mut Stanza) -> Verdict {
        let from = message.from().filter(|_| room.has(Hook::RoomMessage));
        let speaker = from.and_then(|_| room.speaker(message));
        let Some((from, speaker)) = from.zip(speaker) else { return Verdict::Pass };
        let about = json!({
            "room": room.jid().as_str(),
            "person": from.bare(),
            "nickname": speaker.nick(),
            "affiliation": room.affiliation_of(from).name(),
            "role": speaker.role.name(),
        });
        let decision = room.run(Case::new(&[Hook::RoomMessage], Some(message), about));
        decision.changed.into_iter().for_each(|changed| *message = changed);
        decision.verdict
    }

    fn take(room: &mut Scripted<'_>, iq: &Stanza) -> bool {
        Answered::within(iq).map(|answer| room.0.answered(answer)).is_some()
    }

    fn go_on(room: &mut Scripted<'_>, number: u64) {
        let hosts = Arc::clone(room.hosts());
        let (runs, to) = room.runs_and_writes();
        for timer in runs.go_on(&hosts, number, to).0 {
            let event = json!({ "type": "timer", "name": timer.name, "data": timer.value, "room": room.jid().as_str() });
            room.run(Case {
                is_meant: &|it| it.name == timer.script,
                ..Case::new(&[Hook::Event], None, event)
            });
        }
    }

    fn waits_for(&self, sender: &Jid) -> bool {
        self.0.waits_for(sender)
    }

    fn is_idle(&self) -> bool {
        self.0.is_idle()
    }
}

impl<'a> Scripted<'a> {
    fn has(&self, hook: Hook) -> bool {
        self.hosts().has_hook(hook, self.jid().domain())
    }

    fn runs_and_writes(&mut self) -> (&mut Runs, Writes<'_, 'a>) {
        let now = self.now;
        let (state, out) = self.split();
        (&mut state.0, Writes { now, collection: ROOM, out })
    }

    fn run(&mut self, case: Case<'_>) -> Decision {
        let (hosts, jid, is_request) = (Arc::clone(self.hosts()), self.jid().clone(), case.stanza.is_some());
        let (runs, to) = self.runs_and_writes();
        let mut decision = runs.run(&hosts, &jid, case, to);
        // A room that is not about to be created keeps nothing.
        if self.stage().exists() || is_request && matches!(decision.verdict, Verdict::Pass) {
            let (runs, to) = self.runs_and_writes();
            runs.keep(std::mem::take(&mut decision.changes), to);
        }
        std::mem::take(&mut decision.actions).into_iter().for_each(|action| self.announce(action));
        decision
    }
}
