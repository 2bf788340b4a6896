//! Each way across a boundary, with contacts, rooms and subscriptions from before the boundary was drawn.

use crate::actions::{AccessModel, Action, Actor, Class, Content, Rule, Sender};
use crate::cast::Person::{Alice, Bob, Tina};
use crate::cast::{Node, Person, Room};
use crate::run::{replay, run_all};
use stentor_engine::{FormatLevel, InjectedBugs};

/// The owner's two nodes.
fn nodes(owner: Person) -> [Node; 2] {
    [true, false].map(|is_personal| Node { owner, is_personal })
}

/// The two become contacts, and the visitor enters the owner's room and subscribes to it and to the owner's nodes.
fn ties(visitor: Person, owner: Person, room: Room) -> Vec<Action> {
    let by = visitor.desk();
    let mut actions = vec![
        Action::Befriend(visitor, owner),
        Action::CreateRoom { by: Actor::Client(owner.desk()), room, owner },
        Action::Join { by, room, has_password: false },
        Action::Subscribe { by, room, has_password: false },
    ];
    for node in nodes(owner) {
        actions.push(Action::ConfigureNode { node, access: AccessModel::Open });
        actions.push(Action::SubscribeToNode { by, node });
    }
    actions
}

/// Each of the two tries each way to the other. The visitor is no occupant.
fn attempts(visitor: Person, owner: Person, room: Room) -> Vec<Action> {
    let by = visitor.desk();
    let mut actions = vec![
        Action::Post(room),
        Action::Mention { by: owner.desk(), room, person: visitor },
        Action::Invite { by: owner.desk(), room, person: visitor },
        Action::ListChats { by: Actor::Client(by), account: visitor },
        Action::ReadRoomArchive { by, room, is_search: false },
        Action::DiscoverRoom { by, room },
        Action::Join { by, room, has_password: false },
        Action::Say { by, room, content: Content::Text },
    ];
    for (from, to) in [(visitor, owner), (owner, visitor)] {
        actions.extend([
            Action::Chat { by: Sender::Client(from.desk()), to, content: Content::Text },
            Action::Chat { by: Sender::Api(from), to, content: Content::Text },
            Action::SendPresence { by: from.desk(), to: to.desk() },
            Action::Call { by: from.desk(), to: to.desk() },
        ]);
    }
    for node in nodes(owner) {
        actions.push(Action::Publish { by: Sender::Client(owner.desk()), node });
        actions.push(Action::ReadNode { by, node });
    }
    actions
}

#[test]
fn nothing_crosses_a_seal_in_either_direction_until_it_is_lifted() {
    let seal = |is_on| vec![Action::SetRule { rule: Rule::TenantSealed, is_on }];
    for (visitor, owner, room) in [(Alice, Tina, Room::Club), (Tina, Alice, Room::Lounge)] {
        let attempts = attempts(visitor, owner, room);
        let actions = [ties(visitor, owner, room), seal(true), attempts.clone(), seal(false), attempts];
        if let Err(failure) = run_all(&actions.concat()) {
            panic!("{failure}");
        }
    }
}

#[test]
fn restricted_account_reaches_only_its_groups() {
    let restrict = |is_on| vec![Action::Restrict { account: Bob, class: Class::Lower, is_on }];
    let group = |is_on| [Alice, Bob].map(|account| Action::GroupMember { account, is_on }).to_vec();
    for (owner, room) in [(Alice, Room::Lounge), (Tina, Room::Club)] {
        let attempts = attempts(Bob, owner, room);
        let in_own_room = vec![
            Action::Join { by: Bob.desk(), room: Room::Sales, has_password: false },
            Action::Say { by: Bob.desk(), room: Room::Sales, content: Content::Text },
            Action::Announce(Bob),
        ];
        let steps = [restrict(true), [group(true), in_own_room].concat(), group(false), restrict(false)];
        let mut actions = ties(Bob, owner, room);
        for step in steps {
            actions.extend(step);
            actions.extend(&attempts);
        }
        if let Err(failure) = replay(&actions, FormatLevel::NEWEST, InjectedBugs::default()) {
            panic!("{failure}");
        }
    }
}

#[test]
fn restriction_holds_while_an_account_is_disabled_or_deleted() {
    let conditions: [fn(bool) -> Action; 2] =
        [|is_on| Action::Disable { account: Bob, is_on }, |is_on| Action::Trash { account: Bob, is_on }];
    for condition in conditions {
        let chat = Action::Chat { by: Sender::Client(Alice.desk()), to: Bob, content: Content::Text };
        let actions = [
            Action::Restrict { account: Bob, class: Class::Lower, is_on: true },
            condition(true),
            chat,
            Action::GroupMember { account: Alice, is_on: true },
            Action::GroupMember { account: Bob, is_on: true },
            chat,
            Action::GroupMember { account: Alice, is_on: false },
            chat,
            condition(false),
            Action::Connect(Bob.desk()),
            chat,
        ];
        if let Err(failure) = run_all(&actions) {
            panic!("{failure}");
        }
    }
}
