//! Moves and spreadsheets: the actions that change several groups, in the order that the server's plan gives them.

use crate::actions::{Action, Class, Placement};
use crate::cast::Person;
use crate::model::Model;
use stentor_entity_core::groups::{MoveStep, move_order};

/// The people of the domain that has the groups, in the order of a spreadsheet's rows.
const LISTED: [Person; 3] = [Person::Alice, Person::Bob, Person::Carol];

/// The wanted groups of each person that an action names. `None` if the action is no plan.
pub(crate) fn placements(action: Action) -> Option<Vec<(Person, Placement)>> {
    match action {
        Action::Move { account, to } => Some(vec![(account, to)]),
        Action::Sheet { rows, .. } => {
            Some(LISTED.into_iter().zip(rows).filter_map(|(person, row)| Some((person, row?))).collect())
        }
        _ => None,
    }
}

/// The single changes of a plan. Those that change nothing are not possible, and the caller skips them.
pub(crate) fn steps(action: Action, wanted: &[(Person, Placement)]) -> Vec<Action> {
    let mut steps = Vec::new();
    if matches!(action, Action::Sheet { .. }) {
        steps.extend(wanted.iter().map(|(person, _)| Action::CreateAccount(*person)));
    }
    for (step, class) in move_order([Some(Class::Lower), None, Some(Class::Upper)], |_| false) {
        let is_on = step == MoveStep::Join;
        for &(account, placement) in wanted {
            let (is_member, change) = match class {
                Some(class) => (placement.class == Some(class), Action::Restrict { account, class, is_on }),
                None => (placement.is_in_sales, Action::GroupMember { account, is_on }),
            };
            if is_member == is_on {
                steps.push(change);
            }
        }
    }
    if let Action::Sheet { rows, is_whole_list: true } = action {
        for is_on in [false, true] {
            for (account, row) in LISTED.into_iter().zip(rows) {
                if row.is_none() == is_on {
                    steps.push(Action::Disable { account, is_on });
                }
            }
        }
    }
    steps
}

/// The people whom a plan moves between restricted groups. No step may lift their restriction.
pub(crate) fn staying_restricted(model: &Model, wanted: &[(Person, Placement)]) -> Vec<Person> {
    let stays = |(person, placement): &&(Person, Placement)| {
        placement.class.is_some() && model.is_restricted(*person)
    };
    wanted.iter().filter(stays).map(|(person, _)| *person).collect()
}
