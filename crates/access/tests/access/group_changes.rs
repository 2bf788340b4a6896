//! Random changes of several groups, and their undoing: nobody reaches a restricted account unless a step has allowed it.
//!
//! The steps are the requests to the entities that all operations, imports and syncs come down to. The program's tests in
//! `restricted_groups.rs` cover the operations themselves.

use crate::generator::Generator;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::EntityCommand;
use stentor_entity_core::groups::{
    self, GroupChange, GroupChangeOutcome, GroupEdit, GroupFlags, NewGroupMember,
};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::groups::KeepRestriction;
use stentor_scenarios::{Scenario, bare};

const PEOPLE: [&str; 4] = ["ann", "ben", "cem", "dora"];
const GROUPS: [&str; 4] = ["5a", "6a", "choir", "school"];
const STEPS_PER_SEED: usize = 40;

type Name = &'static str;

#[derive(Clone, Debug)]
enum Step {
    /// Creates the group, or replaces its members, as a sync or an import does.
    Put(Name, BTreeSet<Name>),
    Delete(Name),
    Add(Name, Name),
    Remove(Name, Name),
    SetRestricted(Name, bool),
    SetEverybody(Name, bool),
    Unrestrict(Name),
    Reload(Name),
}

#[derive(Default)]
struct ModelGroup {
    members: BTreeSet<Name>,
    /// The members whom a step has named since the group last had everybody.
    named: BTreeSet<Name>,
    is_restricted: bool,
    has_everybody: bool,
}

#[derive(Default)]
struct GroupModel {
    groups: BTreeMap<Name, ModelGroup>,
    /// The people who have lost their last restricted group, and have not joined another.
    kept: BTreeSet<Name>,
}

impl GroupModel {
    fn is_in_restricted_group(&self, person: Name) -> bool {
        self.groups.values().any(|group| group.is_restricted && group.members.contains(person))
    }

    fn is_restricted(&self, person: Name) -> bool {
        self.kept.contains(person) || self.is_in_restricted_group(person)
    }

    fn allows(&self, pair: [Name; 2]) -> bool {
        let counts_for = |group: &ModelGroup, person: Name| {
            if self.is_restricted(person) {
                group.named.contains(person)
            } else {
                group.members.contains(person)
            }
        };
        pair.iter().all(|person| !self.is_restricted(person))
            || self.groups.values().any(|group| pair.iter().all(|person| counts_for(group, person)))
    }

    /// False for a step that the operations refuse, or that restricts a whole domain.
    fn is_possible(&self, step: &Step) -> bool {
        match *step {
            Step::Put(id, _) => self.groups.get(id).is_none_or(|group| !group.has_everybody),
            Step::Delete(id) | Step::Add(id, _) => self.groups.contains_key(id),
            Step::Remove(id, _) => self.groups.get(id).is_some_and(|group| !group.has_everybody),
            Step::SetRestricted(id, _) => {
                self.groups.get(id).is_some_and(|group| !group.has_everybody && group.named == group.members)
            }
            Step::SetEverybody(id, _) => self.groups.get(id).is_some_and(|group| !group.is_restricted),
            Step::Unrestrict(person) => !self.is_in_restricted_group(person),
            Step::Reload(_) => true,
        }
    }

    /// The steps by which an operator would undo this one.
    fn undoing(&self, step: &Step) -> Vec<Step> {
        match *step {
            Step::Put(id, _) | Step::Delete(id) => match self.groups.get(id) {
                Some(group) => {
                    vec![Step::Put(id, group.members.clone()), Step::SetRestricted(id, group.is_restricted)]
                }
                None => vec![Step::Delete(id)],
            },
            Step::Add(id, person) => vec![Step::Remove(id, person)],
            Step::Remove(id, person) => vec![Step::Add(id, person)],
            Step::SetRestricted(id, is_on) => vec![Step::SetRestricted(id, !is_on)],
            Step::SetEverybody(id, is_on) => vec![Step::SetEverybody(id, !is_on)],
            Step::Unrestrict(_) | Step::Reload(_) => Vec::new(),
        }
    }

    fn apply(&mut self, step: &Step) {
        let protected: Vec<Name> =
            PEOPLE.into_iter().filter(|person| self.is_in_restricted_group(person)).collect();
        match *step {
            Step::Put(id, ref members) => {
                let group = self.groups.entry(id).or_default();
                group.members.retain(|member| members.contains(member));
                group.named.retain(|member| members.contains(member));
                for person in members {
                    self.add(id, person);
                }
            }
            Step::Delete(id) => _ = self.groups.remove(id),
            Step::Add(id, person) => self.add(id, person),
            Step::Remove(id, person) => {
                let group = self.groups.get_mut(id).unwrap();
                group.members.remove(person);
                group.named.remove(person);
            }
            Step::SetRestricted(id, is_on) => {
                self.groups.get_mut(id).unwrap().is_restricted = is_on;
                return;
            }
            Step::SetEverybody(id, is_on) => {
                let group = self.groups.get_mut(id).unwrap();
                group.has_everybody = is_on;
                if is_on {
                    group.members.extend(PEOPLE);
                    group.named.clear();
                }
            }
            Step::Unrestrict(person) => _ = self.kept.remove(person),
            Step::Reload(_) => {}
        }
        for person in protected {
            if !self.is_in_restricted_group(person) {
                self.kept.insert(person);
            }
        }
    }

    fn add(&mut self, id: Name, person: Name) {
        let group = self.groups.get_mut(id).unwrap();
        if group.members.insert(person) && group.is_restricted {
            self.kept.remove(person);
        }
        if !group.has_everybody {
            group.named.insert(person);
        }
    }
}

fn client(person: Name) -> String {
    format!("{person}@a.example/x")
}

fn new_members(scenario: &Scenario, people: impl IntoIterator<Item = Name>) -> Vec<NewGroupMember> {
    let member = |person| {
        NewGroupMember::from_account(person, &scenario.read(&client(person), &NewGroupMember::queries()))
    };
    people.into_iter().filter_map(member).collect()
}

fn perform(scenario: &mut Scenario, step: &Step) {
    let unchanged = || GroupEdit::Configure { name: None, has_room: None };
    let (id, edit) = match *step {
        Step::Put(id, ref people) => {
            let members = new_members(scenario, people.iter().copied());
            let name = id.to_owned();
            (
                id,
                GroupEdit::Put { name, has_room: false, members, is_new: false, imported: None, entry: None },
            )
        }
        Step::Delete(id) => (id, GroupEdit::Delete),
        Step::Add(id, person) => (id, GroupEdit::Add(new_members(scenario, [person]))),
        Step::Remove(id, person) => (id, GroupEdit::Remove(vec![person.to_owned()])),
        Step::SetRestricted(id, is_on) => {
            let flags = GroupFlags { is_restricted: Some(is_on), ..GroupFlags::default() };
            (id, GroupEdit::WithFlags(flags, Box::new(unchanged())))
        }
        Step::SetEverybody(id, is_on) => {
            let flags = GroupFlags { has_everybody: Some(is_on), ..GroupFlags::default() };
            let edit = if is_on { GroupEdit::Add(new_members(scenario, PEOPLE)) } else { unchanged() };
            (id, GroupEdit::WithFlags(flags, Box::new(edit)))
        }
        Step::Unrestrict(person) => {
            scenario
                .command(&client(person), EntityCommand::Request(KeepRestriction { is_kept: false }.to_iq()));
            return;
        }
        Step::Reload(person) => {
            scenario.reloads(&client(person));
            scenario.advance_time(10);
            scenario.come_online(&[&client(person)]);
            return;
        }
    };
    let change = GroupChange { id: id.to_owned(), is_directory: false, created: None, edit };
    let reply = scenario.commands(groups::key(&bare("a.example")), change.command());
    assert!(
        matches!(GroupChangeOutcome::from_reply(&reply), Some(GroupChangeOutcome::Stored(_))),
        "{step:?}"
    );
}

fn random_step(random: &mut Generator) -> Step {
    let group = GROUPS[random.below(GROUPS.len())];
    let person = PEOPLE[random.below(PEOPLE.len())];
    match random.below(16) {
        0..4 => {
            let mut members = BTreeSet::new();
            for person in PEOPLE {
                if random.chance(40) {
                    members.insert(person);
                }
            }
            Step::Put(group, members)
        }
        4 => Step::Delete(group),
        5..7 => Step::Add(group, person),
        7..9 => Step::Remove(group, person),
        9..12 => Step::SetRestricted(group, random.chance(80)),
        12..14 => Step::SetEverybody(group, random.chance(70)),
        14 => Step::Unrestrict(person),
        _ => Step::Reload(person),
    }
}

fn reaches(scenario: &mut Scenario, from: Name, to: Name) -> bool {
    scenario.clear();
    scenario.sends(
        &client(from),
        &format!("<message type='chat' to='{}'><body>Hello</body></message>", client(to)),
    );
    scenario.take(&client(to)).concat().contains("Hello")
}

fn check_seed(seed: u64) {
    let clients = PEOPLE.map(client);
    let mut scenario = Scenario::online(&clients.each_ref().map(String::as_str)).without_golden_files();
    let mut random = Generator::new(seed);
    let mut model = GroupModel::default();
    let mut undoings: Vec<Vec<Step>> = Vec::new();
    let mut history = Vec::new();
    while history.len() < STEPS_PER_SEED {
        let steps = if !undoings.is_empty() && random.chance(25) {
            undoings.remove(random.below(undoings.len()))
        } else {
            vec![random_step(&mut random)]
        };
        for step in steps {
            if !model.is_possible(&step) {
                continue;
            }
            undoings.push(model.undoing(&step));
            model.apply(&step);
            perform(&mut scenario, &step);
            history.push(step);
            for (from, to) in PEOPLE.into_iter().flat_map(|from| PEOPLE.map(|to| (from, to))) {
                if from != to {
                    let is_allowed = model.allows([from, to]);
                    assert_eq!(
                        reaches(&mut scenario, from, to),
                        is_allowed,
                        "seed {seed}, {from} to {to} after {history:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn only_a_step_that_says_so_lets_somebody_reach_a_restricted_account() {
    for seed in crate::seeds() {
        check_seed(seed);
    }
}
