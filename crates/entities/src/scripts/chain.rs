//! Runs all scripts for one case, in the order of the settings, until one refuses.
//!
//! If a script asks a web service, nothing of the case counts. The case is run again from its beginning when the answer
//! is there. So values and actions are in the one write that decides the case, also after a takeover.

use super::call::{self, Call, Returned, Work};
use super::values::{Kept, TIMERS, Values};
use super::{Hook, QUEUE, Script};
use crate::protocol::Internal;
use crate::protocol::scripts::{Answered, Asks};
use crate::state::{Out, Verdict};
use crate::user::RESTING;
use crate::webhooks::{Change, Kind};
use crate::{Hosts, stored};
use bytes::Bytes;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use stentor_engine::{Collection, Now};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Condition, ErrorType, Jid, Stanza, StanzaError};

/// Cases of one account or room that wait for web services.
const WAITING_MAX: usize = 1_000;
/// Milliseconds that an answer may take beyond the service's time.
const ANSWER_GRACE: u64 = 2_000;
/// Milliseconds for which the entity's own timer runs at most. The scripts' timers follow the wall clock.
const ALARM_MAX: u64 = 3_600_000;
/// Timers that run out in one event, and ended values that one call removes.
const ENDED_MAX: usize = 64;
/// The number of the listener's timer for the scripts' timers. The others are those of questions.
const ALARM: u64 = 0;

/// Something that scripts decide or hear.
pub(crate) struct Case<'a> {
    /// The hooks that run, in order.
    pub hooks: &'a [Hook],
    /// Picks the scripts.
    pub is_meant: &'a dyn Fn(&Script) -> bool,
    /// The stanza that waits if a script asks. Events have none.
    pub stanza: Option<&'a Stanza>,
    pub about: Value,
}

impl<'a> Case<'a> {
    /// A case for all scripts.
    pub(crate) fn new(hooks: &'a [Hook], stanza: Option<&'a Stanza>, about: Value) -> Self {
        Self { hooks, is_meant: &|_| true, stanza, about }
    }
}

/// What the scripts have decided.
#[derive(Default)]
pub(crate) struct Decision {
    pub verdict: Verdict,
    /// The stanza, if a script has changed it.
    pub changed: Option<Stanza>,
    /// Their merged return values. A later script has the last word.
    pub returned: Returned,
    /// The values and timers for [`Runs::keep`].
    pub changes: Vec<Kept>,
    /// The actions, as events for their queues.
    pub actions: Vec<Change<'static>>,
}

impl Decision {
    /// The payload of a request's result.
    pub(crate) fn result(&self) -> Option<Element> {
        call::element(self.returned.result.as_deref()?).ok()
    }
}

/// Where an entity stores what scripts keep, and sets its timers.
pub(crate) struct Writes<'a, 'b> {
    pub now: Now,
    pub collection: Collection,
    pub out: &'a mut Out<'b>,
}

/// What a web service has answered, or why it has not. `None` while the question is open.
type Answer = Option<Result<Value, String>>;

/// A case that waits for a web service, or is about to be run again.
struct Waiting {
    number: u64,
    /// The id of the open question. An answer to an earlier entity of this address has another.
    id: String,
    /// The stanza, and its bytes, by which the case is recognised.
    stanza: (Stanza, Bytes),
    /// The script, the hook and the service of each question, with its answer.
    answers: Vec<(String, Hook, String, Answer)>,
}

impl Waiting {
    /// The place for the answer to the open question.
    fn open(&mut self) -> Option<&mut Answer> {
        self.answers.last_mut().map(|(.., answer)| answer).filter(|answer| answer.is_none())
    }
}

/// The state of all scripts in one account or room.
#[derive(Default)]
pub(crate) struct Runs {
    /// Shared with a call while it runs.
    values: Option<Arc<Values>>,
    /// When the listener's timer runs out, in milliseconds since 1970 UTC.
    alarm: Option<u64>,
    waiting: Vec<Waiting>,
    questions: u64,
}

fn refusal(script: &Script, condition: Condition, text: &str) -> StanzaError {
    StanzaError::new(condition).with_text(format!("{text} (script {})", script.name))
}

impl Runs {
    fn values(&mut self) -> &mut Values {
        Arc::make_mut(self.values.get_or_insert_default())
    }

    fn first_to_end(&self, is_timer: bool) -> Option<&Kept> {
        self.values.as_ref()?.first_to_end(is_timer)
    }

    /// Restores a record.
    pub(crate) fn recover(&mut self, record: &[u8]) {
        stored::read(record).into_iter().for_each(|kept| self.values().put(kept));
    }

    /// True if the entity may be unloaded.
    pub(crate) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.first_to_end(true).is_none()
    }

    /// True if the last stanza of this sender waits for a web service. An earlier one is of a stream that has ended.
    pub(crate) fn waits_for(&self, sender: &Jid) -> bool {
        let last = self.waiting.iter().rfind(|it| it.stanza.0.from() == Some(sender));
        last.and_then(|it| it.answers.last()).is_some_and(|(.., answer)| answer.is_none())
    }

    /// Runs the scripts of this account or room.
    pub(crate) fn run(
        &mut self,
        hosts: &Hosts,
        owner: &BareJid,
        case: Case<'_>,
        to: Writes<'_, '_>,
    ) -> Decision {
        let Case { hooks, is_meant, stanza, about } = case;
        let bytes = stanza.filter(|_| !self.waiting.is_empty()).map(Stanza::to_bytes);
        let is_it = |it: &mut Waiting| Some(&it.stanza.1) == bytes.as_ref() && it.open().is_none();
        let known = self.waiting.extract_if(.., is_it).next();
        let mut answers = known.map(|it| it.answers).unwrap_or_default();
        let (mut decision, mut done, about) = (Decision::default(), Vec::new(), Arc::new(about));
        let calls =
            hooks.iter().flat_map(|hook| hosts.scripts_for(*hook, owner.domain()).map(|it| (it, *hook)));
        for (script, hook) in calls.filter(|(script, _)| is_meant(script)) {
            let given = decision.changed.as_ref().or(stanza).filter(|_| hook.has_stanza()).cloned();
            let mut call = Call::new(script, hook, to.now.unix, given, Arc::clone(&about));
            let own = answers.iter().filter(|(name, of, ..)| *name == script.name && *of == hook);
            call.answers = own.filter_map(|(.., service, it)| Some((service.clone(), it.clone()?))).collect();
            call.values.clone_from(&self.values);
            let (Call { stanza: changed, is_changed, mut work, .. }, mut returned) = call.run();
            match work.question.take().zip(stanza) {
                Some(_) if self.waiting.len() >= WAITING_MAX => {
                    returned = Err(format!("{WAITING_MAX} questions of {owner} wait already"));
                }
                Some((question, stanza)) => {
                    answers.push((script.name.clone(), hook, question.service.clone(), None));
                    self.questions += 1;
                    let (number, id) = (self.questions, format!("{}-{}", to.now.unix, self.questions));
                    let asks = Asks { id: id.clone(), script: script.name.clone(), question };
                    to.out.call(asks.to_iq().with_from(owner.to_jid()));
                    to.out.set_timer(script.answer_milliseconds_max + ANSWER_GRACE, number);
                    self.waiting.push(Waiting {
                        number,
                        id,
                        stanza: (stanza.clone(), stanza.to_bytes()),
                        answers,
                    });
                    return Decision { verdict: Verdict::Wait, ..Decision::default() };
                }
                None => {}
            }
            let refused = match &returned {
                Ok(Returned { refuse: Some(text), condition, .. }) => {
                    let condition = condition.as_deref().and_then(Condition::from_name);
                    Some(refusal(script, condition.unwrap_or(Condition::PolicyViolation), text))
                }
                Err(_) if !script.allows_on_failure && hook != Hook::Event => {
                    let error =
                        refusal(script, Condition::InternalServerError, "A rule could not be checked.");
                    Some(error.with_type(ErrorType::Wait))
                }
                _ => None,
            };
            let outcome = returned.map(|Returned { affiliation, settings, result, .. }| {
                let all = &mut decision.returned;
                all.affiliation = affiliation.or(all.affiliation.take());
                all.result = result.or(all.result.take());
                settings.into_iter().for_each(|it| all.settings.get_or_insert_default().extend(it));
                decision.changed = changed.filter(|_| is_changed).or(decision.changed.take());
                work
            });
            done.push((script, outcome, refused.is_some()));
            if let Some(error) = refused {
                decision.verdict = Verdict::Refuse(error);
                break;
            }
        }
        for (script, outcome, has_refused) in done {
            script.figures.calls.fetch_add(1, Ordering::Relaxed);
            match outcome {
                Ok(work) => {
                    script.figures.refusals.fetch_add(has_refused.into(), Ordering::Relaxed);
                    decision.take(script, owner, work);
                }
                Err(reason) => script.fail(owner.as_str(), &reason),
            }
        }
        decision
    }

    /// Stores values and timers, and removes some values that have ended.
    pub(crate) fn keep(&mut self, changes: Vec<Kept>, mut to: Writes<'_, '_>) {
        if changes.is_empty() {
            return;
        }
        changes.into_iter().for_each(|kept| self.put(kept, &mut to));
        for _ in 0..ENDED_MAX {
            if self.take_ended(false, &mut to).is_none() {
                break;
            }
        }
        self.set_alarm(to);
    }

    fn put(&mut self, kept: Kept, to: &mut Writes<'_, '_>) {
        let had_timers = self.first_to_end(true).is_some();
        match kept.is_removal() {
            true => to.out.delete(to.collection, kept.key()),
            false => to.out.put(to.collection, kept.key(), stored::write(&kept)),
        }
        self.values().put(kept);
        match (had_timers, self.first_to_end(true).is_some()) {
            (false, true) => to.out.put(RESTING, TIMERS, "{}"),
            (true, false) => to.out.delete(RESTING, TIMERS),
            _ => {}
        }
    }

    fn take_ended(&mut self, is_timer: bool, to: &mut Writes<'_, '_>) -> Option<Kept> {
        let ended = self.first_to_end(is_timer).filter(|it| it.until <= Some(to.now.unix))?.clone();
        self.put(Kept::new(&ended.script, &ended.name, is_timer, None, Value::Null), to);
        Some(ended)
    }

    /// True if a timer of a script runs out before the listener's own.
    pub(crate) fn needs_alarm(&self) -> bool {
        self.first_to_end(true).is_some_and(|first| self.alarm.is_none_or(|at| first.until < Some(at)))
    }

    /// Sets the listener's timer, if that is needed.
    pub(crate) fn set_alarm(&mut self, to: Writes<'_, '_>) {
        if let Some(until) = self.first_to_end(true).and_then(|it| it.until).filter(|_| self.needs_alarm()) {
            let after = until.saturating_sub(to.now.unix).min(ALARM_MAX);
            self.alarm = Some(to.now.unix + after);
            to.out.set_timer(after, ALARM);
        }
    }

    /// The listener's timer has run out. Returns the scripts' timers that are due, and the stanza whose question has
    /// had no answer in time.
    pub(crate) fn go_on(
        &mut self,
        hosts: &Hosts,
        number: u64,
        mut to: Writes<'_, '_>,
    ) -> (Vec<Kept>, Option<Stanza>) {
        if number == ALARM {
            // An alarm that an earlier one has replaced must not start a second series.
            self.alarm.take_if(|at| *at <= to.now.unix + ANSWER_GRACE);
            let due: Vec<_> = std::iter::from_fn(|| self.take_ended(true, &mut to)).take(ENDED_MAX).collect();
            for Kept { script, .. } in due.iter().filter(|timer| hosts.script(&timer.script).is_none()) {
                to.out.limit_reached(format!(
                    "A timer is dropped, since the settings have no script {script}."
                ));
            }
            return (due, None);
        }
        let Some(waiting) = self.waiting.iter_mut().find(|it| it.number == number) else {
            return Default::default();
        };
        let Some(answer) = waiting.open() else {
            // The stanza has not reached the scripts again, as when its sender was blocked meanwhile.
            self.waiting.retain(|it| it.number != number);
            return Default::default();
        };
        *answer = Some(Err("no answer in time".to_owned()));
        to.out.set_timer(ANSWER_GRACE, number);
        (Vec::new(), Some(waiting.stanza.0.clone()))
    }

    /// Takes the answer of a web service. Returns the stanza that has waited for it.
    pub(crate) fn answered(&mut self, Answered { id, answer }: Answered) -> Option<Stanza> {
        let waiting = self.waiting.iter_mut().find(|it| it.id == id)?;
        *waiting.open()? = Some(answer);
        Some(waiting.stanza.0.clone())
    }
}

impl Decision {
    fn take(&mut self, script: &Script, owner: &BareJid, work: Work) {
        let Work { changes, actions, lines, tallies, .. } = work;
        lines.iter().for_each(|line| script.program.log(owner.as_str(), false, line));
        if !tallies.into_iter().all(|name| script.figures.tally(name)) {
            script.fail(owner.as_str(), "the script has too many counters");
        }
        self.changes.extend(changes.into_values());
        self.actions.extend(actions.into_iter().map(|action| Change {
            receiver: Some(format!("{QUEUE}{}", script.name)),
            ..Change::new(Kind::ScriptAction, json!({ "owner": owner.as_str(), "action": action }))
        }));
    }
}
