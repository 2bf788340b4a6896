//! Races: an action starts while the commits and events of the previous one are still in flight, and an entity may be
//! taken over between the two.
//!
//! The model knows no time. So it follows each *history* that the server may have chosen: either order, with each
//! action that has no result accepted or not. A stanza is wrong if no history permits it. Two rules narrow the
//! histories: an action with a result has happened, and a restriction with a result precedes what starts after that.
//! Further messages and queries then show whether the server has kept what it has confirmed.

use crate::actions::Action;
use crate::cast::{Person, Room, Token};
use crate::channels::{Output, OutputCheck};
use crate::generator::Generator;
use crate::model::{Expectation, Model, Outcome};
use crate::run::{Run, level_of, viewers_of_real_jids};
use std::collections::BTreeMap;
use stentor_engine::InjectedBugs;

/// The most actions before the race, which run one at a time.
const PREFIX_MAX: usize = 40;
/// The most commits and events that finish before the second action starts.
const STEPS_MAX: usize = 8;
/// The messages and queries after the race.
const PROBES: usize = 6;
/// How often the generator is asked for an action of the wanted kind.
const TRIES_MAX: usize = 200;

/// True for a message or a query, which changes nobody's access.
fn is_probe(action: Action) -> bool {
    use Action::*;
    matches!(
        action,
        Chat { .. }
            | Say { .. }
            | Post(_)
            | PrivateMessage { .. }
            | Publish { .. }
            | ReadNode { .. }
            | ReadRoomArchive { .. }
    )
}

/// True for a change that its room or node decides alone. It holds for all that starts after its result.
fn is_immediate(action: Action) -> bool {
    use Action::*;
    matches!(
        action,
        Affiliate { .. }
            | BanDomain { .. }
            | Configure { .. }
            | Kick { .. }
            | Unsubscribe { .. }
            | ConfigureNode { .. }
            | AffiliateAtNode { .. }
    )
}

fn is_change(action: Action) -> bool {
    use Action::*;
    is_immediate(action)
        || matches!(
            action,
            Block { .. }
                | Unfriend { .. }
                | Join { .. }
                | Leave { .. }
                | Subscribe { .. }
                | SubscribeToNode { .. }
        )
}

/// The model after one action of a history.
struct State {
    model: Model,
    action: Action,
    token: Token,
    expected: Expectation,
    saw_real_jids: Vec<(Room, Person)>,
}

/// An action that was started, and whether its request has a result.
#[derive(Clone, Copy)]
struct Started {
    action: Action,
    token: Token,
    has_result: bool,
}

/// Continues each history with an action. Adds the new states to `states`, and returns their models.
fn continue_all(models: &[Model], started: Started, states: &mut Vec<State>) -> Vec<Model> {
    let Started { action, token, has_result } = started;
    let mut next = Vec::new();
    for before in models {
        let may_succeed = before.is_possible(action) && before.verdict(action).is_possible();
        if !may_succeed || !has_result && !is_probe(action) {
            next.push(before.clone());
        }
        if before.is_possible(action) {
            let mut model = before.clone();
            let expected =
                model.apply(action, token, &Outcome { is_refused: !may_succeed, ..Outcome::default() });
            next.extend(may_succeed.then(|| model.clone()));
            states.push(State {
                model,
                action,
                token,
                expected,
                saw_real_jids: viewers_of_real_jids(before),
            });
        }
    }
    next
}

/// Checks that some state permits each stanza.
fn check(states: &[State], outputs: &[Output]) -> Result<(), String> {
    for output in outputs {
        let Output::Stanza { to, xml } = output else { continue };
        let broken_rule = |State { model, action, token, expected, saw_real_jids }: &State| {
            let unread_before = &BTreeMap::new();
            // What one room repeats after a takeover can arrive during a query of another, and is no response to that.
            let head = xml.split('>').next().unwrap();
            let is_sender = |room: Room| head.contains(&format!(" from='{}/", room.jid()));
            let is_from_other_room = action
                .room()
                .is_some_and(|own| Room::ALL.into_iter().any(|room| room != own && is_sender(room)));
            let expected = if is_from_other_room { &Expectation::default() } else { expected };
            let check = OutputCheck {
                model,
                action: *action,
                resumed: None,
                token: *token,
                expected,
                saw_real_jids,
                unread_before,
            };
            check.check_stanza(*to, xml).err().map(|violation| violation.rule)
        };
        if let Some(rules) = states.iter().map(broken_rule).collect::<Option<Vec<_>>>() {
            return Err(format!("no history permits that {to:?} got {xml}: {rules:?}"));
        }
    }
    Ok(())
}

/// An action of this kind that each model can follow, and whose device is connected.
fn pick(
    random: &mut Generator,
    run: &Run,
    models: &[Model],
    is_wanted: fn(Action) -> bool,
) -> Option<Action> {
    let is_usable = |action: &Action| {
        is_wanted(*action)
            && models.iter().all(|model| model.is_possible(*action))
            && action
                .device()
                .is_none_or(|device| !device.person.is_local() || run.driver.is_connected(device))
    };
    (0..TRIES_MAX).map(|_| random.next_action(&run.model)).find(is_usable)
}

/// Runs the race of a seed. Returns false if the seed has no two actions for one.
fn race(run: &mut Run, random: &mut Generator, story: &mut Vec<String>) -> Result<bool, String> {
    for _ in 0..random.below(PREFIX_MAX) {
        run.step(random.next_action(&run.model)).map_err(|failure| failure.to_string())?;
    }
    let before = [run.model.clone()];
    let is_any: fn(Action) -> bool = |action| is_change(action) || is_probe(action);
    let kinds = if random.chance(70) { [is_change, is_any] } else { [is_probe, is_change] };
    let [Some(first), Some(second)] = kinds.map(|kind| pick(random, run, &before, kind)) else {
        return Ok(false);
    };
    run.driver.begin_race();
    let mut start = |run: &mut Run, action, random: &mut Generator| {
        run.actions.push(action);
        let (token, steps) = (Token(run.actions.len()), random.below(STEPS_MAX));
        let has_result = run.driver.start(action, token, &run.model, steps, random);
        story.push(format!("{token:?} takes {steps} steps; result: {has_result}"));
        Started { action, token, has_result }
    };
    let first = start(run, first, random);
    let takeover = random.chance(50).then(|| random.chance(30));
    if let Some(is_of_sender) = takeover {
        run.driver.take_over(first.action, is_of_sender);
    }
    let second = start(run, second, random);
    story.push(format!("takeover between them, of the sender: {takeover:?}"));
    run.driver.end_race(random);

    let is_ordered = first.has_result && is_immediate(first.action);
    let [first, second] = [first, second].map(|started| Started {
        has_result: started.has_result || run.driver.has_result(started.action, started.token),
        ..started
    });
    let (mut states, mut models) = (Vec::new(), Vec::new());
    for [one, other] in [[first, second], [second, first]].into_iter().take(if is_ordered { 1 } else { 2 }) {
        let between = continue_all(&before, one, &mut states);
        models.extend(continue_all(&between, other, &mut states));
    }
    check(&states, &run.driver.take_outputs())?;

    for _ in 0..PROBES {
        let Some(action) = pick(random, run, &models, is_probe) else { break };
        run.actions.push(action);
        let token = Token(run.actions.len());
        let (_, outputs) = run.driver.perform(action, token, &run.model);
        let mut states = Vec::new();
        models = continue_all(&models, Started { action, token, has_result: false }, &mut states);
        check(&states, &outputs)?;
    }
    Ok(true)
}

fn run_seed(seed: u64, bugs: InjectedBugs) -> Result<bool, String> {
    let mut run = Run::new(level_of(seed), bugs);
    let mut story = Vec::new();
    race(&mut run, &mut Generator::new(seed), &mut story).map_err(|violation| {
        let actions = (1..).zip(&run.actions).map(|(number, action)| format!("{number:>2}. {action:?}"));
        format!("seed {seed}:\n  {}\n  {violation}", actions.chain(story).collect::<Vec<_>>().join("\n  "))
    })
}

#[test]
fn no_race_lets_a_token_out() {
    let results: Vec<_> = crate::seeds().map(|seed| run_seed(seed, InjectedBugs::default())).collect();
    let failures: Vec<&str> =
        results.iter().filter_map(|result| Some(result.as_ref().err()?.as_str())).collect();
    assert!(failures.is_empty(), "STENTOR_SEEDS=NUMBER repeats a seed\n{}", failures.join("\n"));
    println!("{} races without a violation", results.iter().filter(|result| **result == Ok(true)).count());
}

/// A seed whose race has found the planted bug. Few do, so it is tried first.
const FINDING_SEED: u64 = 9826;

/// With instant writes, this bug changes nothing.
#[test]
fn races_find_a_result_that_precedes_its_commit() {
    let bug = InjectedBugs::ACKNOWLEDGE_BEFORE_COMMIT;
    let finds = |seed| run_seed(seed, bug).is_err() && run_seed(seed, InjectedBugs::default()).is_ok();
    let seed = [FINDING_SEED].into_iter().chain(crate::FULL_SEEDS).find(|seed| finds(*seed));
    println!("found by seed {}", seed.expect("no seed has found the bug"));
}
