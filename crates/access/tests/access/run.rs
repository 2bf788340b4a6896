//! Runs actions on the server and on the model, and compares the two after each.

use crate::actions::Action;
use crate::cast::{Device, Person, Room, Token};
use crate::channels::{Output, OutputCheck, Violation, removal_from, require};
use crate::driver::Driver;
use crate::generator::Generator;
use crate::model::{Connection, Model, Verdict};
use crate::plans;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};
use stentor_engine::{FormatLevel, InjectedBugs};

/// The number of actions of one seed.
pub(crate) const ACTIONS_PER_SEED: usize = 100;

/// A scenario whose last action breaks a rule.
#[derive(Debug)]
pub(crate) struct Failure {
    pub level: FormatLevel,
    pub actions: Vec<Action>,
    pub violation: Violation,
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "at format level {}, {}:", self.level, self.violation.rule)?;
        for (number, action) in (1..).zip(&self.actions) {
            writeln!(formatter, "  {number:>2}. {action:?}")?;
        }
        writeln!(formatter, "  {}", self.violation.detail)
    }
}

/// The seeds take turns between the format levels.
pub(crate) fn level_of(seed: u64) -> FormatLevel {
    if seed.is_multiple_of(2) { FormatLevel::NEWEST } else { FormatLevel::PREVIOUS }
}

/// Runs the random actions of a seed.
pub(crate) fn run_seed(seed: u64, bugs: InjectedBugs) -> Result<(), Failure> {
    let mut generator = Generator::new(seed).with_plans();
    let mut run = Run::new(level_of(seed), bugs);
    for _ in 0..ACTIONS_PER_SEED {
        run.step(generator.next_action(&run.model))?;
    }
    Ok(())
}

/// Runs these actions, without those that are not possible.
pub(crate) fn replay(actions: &[Action], level: FormatLevel, bugs: InjectedBugs) -> Result<(), Failure> {
    let mut run = Run::new(level, bugs);
    for action in actions {
        if run.model.is_possible(*action) {
            run.step(*action)?;
        }
    }
    Ok(())
}

/// Runs these actions at each format level. All have to be possible.
pub(crate) fn run_all(actions: &[Action]) -> Result<(), Failure> {
    for level in [FormatLevel::PREVIOUS, FormatLevel::NEWEST] {
        let mut run = Run::new(level, InjectedBugs::default());
        for action in actions {
            assert!(run.model.is_possible(*action), "{action:?} is not possible");
            run.step(*action)?;
        }
    }
    Ok(())
}

pub(crate) struct Run {
    level: FormatLevel,
    pub model: Model,
    pub driver: Driver,
    pub actions: Vec<Action>,
}

impl Run {
    pub(crate) fn new(level: FormatLevel, bugs: InjectedBugs) -> Self {
        Self { level, model: Model::new(), driver: Driver::new(level, bugs), actions: Vec::new() }
    }

    pub(crate) fn step(&mut self, action: Action) -> Result<(), Failure> {
        self.actions.push(action);
        let result = catch_unwind(AssertUnwindSafe(|| self.compare(action))).unwrap_or_else(|panic| {
            let detail = panic.downcast_ref::<String>().cloned().unwrap_or_default();
            Err(Violation { rule: "the server or the checker panics", detail })
        });
        result.map_err(|violation| Failure {
            level: self.level,
            actions: std::mem::take(&mut self.actions),
            violation,
        })
    }

    /// Compares the server and the model after each step of an action.
    fn compare(&mut self, action: Action) -> Result<(), Violation> {
        let Some(wanted) = plans::placements(action) else { return self.compare_step(action) };
        let restricted = plans::staying_restricted(&self.model, &wanted);
        for step in plans::steps(action, &wanted) {
            if !self.model.is_possible(step) {
                continue;
            }
            self.compare_step(step)?;
            for person in &restricted {
                let detail = || format!("{person:?} after {step:?}");
                require(self.driver.is_restricted(*person), "a move interrupts a restriction", detail)?;
            }
        }
        Ok(())
    }

    fn compare_step(&mut self, action: Action) -> Result<(), Violation> {
        let token = Token(self.actions.len());
        let verdict = self.model.verdict(action);
        let saw_real_jids = viewers_of_real_jids(&self.model);
        let unread_before = self.unread_before(action);
        let resumed = match action {
            Action::Connect(device) if self.model.connection(device) == Connection::Asleep => Some(device),
            _ => None,
        };

        let (outcome, outputs) = self.driver.perform(action, token, &self.model);
        let detail = || responses_to(action, &outputs);
        require(verdict != Verdict::No || outcome.is_refused, "a forbidden action is accepted", detail)?;
        require(verdict != Verdict::Yes || !outcome.is_refused, "a permitted action is refused", detail)?;
        self.check_resumption(action, &outputs)?;

        let expected = self.model.apply(action, token, &outcome);
        self.check_sessions()?;
        self.check_removals(action, &outputs)?;
        let check = OutputCheck {
            model: &self.model,
            action,
            resumed,
            token,
            expected: &expected,
            saw_real_jids: &saw_real_jids,
            unread_before: &unread_before,
        };
        check.run(&outputs)
    }

    /// The unread counts before an action with several steps. A changed rule reaches the rooms one after the other.
    fn unread_before(&self, action: Action) -> BTreeMap<Person, RangeInclusive<u64>> {
        match action {
            Action::FloodAndLeave { .. } | Action::VisitWhileCatchingUp { .. } | Action::SetRule { .. } => {
                Person::LOCAL.into_iter().map(|person| (person, self.model.unread(person, None))).collect()
            }
            _ => BTreeMap::new(),
        }
    }

    /// Checks that only a phone that was asleep resumes its stream.
    fn check_resumption(&self, action: Action, outputs: &[Output]) -> Result<(), Violation> {
        let Action::Connect(device) = action else { return Ok(()) };
        let is_resumed =
            outputs.iter().any(|output| matches!(output, Output::Resumed(resumed) if *resumed == device));
        let connection = self.model.connection(device);
        require(
            is_resumed == (connection == Connection::Asleep),
            "a stream is wrongly resumed or lost",
            || format!("{device:?} was {connection:?}"),
        )
    }

    fn check_sessions(&self) -> Result<(), Violation> {
        for device in Device::local() {
            let is_online = self.model.is_online(device);
            require(
                self.driver.is_connected(device) == is_online,
                "a session wrongly stays or ends",
                || format!("{device:?} should be {:?}", self.model.connection(device)),
            )?;
        }
        Ok(())
    }

    /// A room may remove an occupant whom it would not admit any more, or whose component was disconnected.
    fn check_removals(&mut self, action: Action, outputs: &[Output]) -> Result<(), Violation> {
        for output in outputs {
            if let Output::Stanza { to, xml } = output
                && let Some(room) = removal_from(xml)
                && self.model.is_occupant(room, *to)
            {
                let was_disconnected = to.person == Person::Bot && matches!(action, Action::Restart { .. });
                require(
                    was_disconnected || !self.model.is_admitted(room, to.person),
                    "a room removes an occupant",
                    || xml.clone(),
                )?;
                self.model.leave(*to, room);
            }
        }
        Ok(())
    }
}

/// The people who see the real JIDs in each room.
pub(crate) fn viewers_of_real_jids(model: &Model) -> Vec<(Room, Person)> {
    let pairs = Room::ALL.into_iter().flat_map(|room| Person::ALL.map(|person| (room, person)));
    pairs.filter(|(room, person)| model.sees_real_jids(*room, *person)).collect()
}

/// The first stanzas that the acting device has got.
fn responses_to(action: Action, outputs: &[Output]) -> String {
    let stanzas = outputs.iter().filter_map(|output| match output {
        Output::Stanza { to, xml } if Some(*to) == action.device() => Some(xml.as_str()),
        _ => None,
    });
    stanzas.take(2).collect::<Vec<_>>().join("\n  ")
}
