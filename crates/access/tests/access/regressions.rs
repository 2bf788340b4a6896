//! Combinations of rules that are too rare for the gate's seeds.

use crate::actions::{AccessModel, Action, Actor, Address, Affiliation, Content, Rule, Sender, Setting};
use crate::cast::Person::{Alice, Bob, Remy, Tina};
use crate::cast::{Domain, Node, Person, Room, Token};
use crate::channels::Output;
use crate::driver::Driver;
use crate::model::Model;
use crate::run::run_all;
use stentor_engine::{FormatLevel, InjectedBugs};

const ROOM: Room = Room::Lounge;
const CREATE_ROOM: Action = Action::CreateRoom { by: Actor::Operator, room: ROOM, owner: Alice };
const POST: Action = Action::Post(ROOM);
const CRASH: Action = Action::Restart { is_crash: true };
const NODES: [Node; 2] =
    [Node { owner: Alice, is_personal: true }, Node { owner: Alice, is_personal: false }];

#[track_caller]
fn check(parts: &[&[Action]]) {
    if let Err(failure) = run_all(&parts.concat()) {
        panic!("{failure}");
    }
}

fn rule(rule: Rule, is_on: bool) -> Action {
    Action::SetRule { rule, is_on }
}

fn block(by: Person, address: Address, is_on: bool) -> Action {
    Action::Block { by: by.desk(), address, is_on }
}

fn affiliate(person: Person, affiliation: Affiliation) -> Action {
    Action::Affiliate { by: Actor::Operator, room: ROOM, person, affiliation }
}

fn join(person: Person) -> Action {
    Action::Join { by: person.desk(), room: ROOM, has_password: false }
}

fn subscribe(person: Person) -> Action {
    Action::Subscribe { by: person.desk(), room: ROOM, has_password: false }
}

fn chat(by: Person, to: Person) -> Action {
    Action::Chat { by: Sender::Client(by.desk()), to, content: Content::Text }
}

fn publish(node: Node) -> Action {
    Action::Publish { by: Sender::Client(node.owner.desk()), node }
}

/// Tina's account is removed while something stands between her and the others. Then somebody else takes the name.
fn replacements() -> Vec<(Vec<Action>, Vec<Action>)> {
    let toggled = |obstacle: Rule| (vec![rule(obstacle, true)], vec![rule(obstacle, false)]);
    vec![
        (vec![block(Tina, Address::Room(ROOM), true), block(Tina, Address::Person(Alice), true)], vec![]),
        (vec![block(Alice, Address::Person(Tina), true)], vec![block(Alice, Address::Person(Tina), false)]),
        toggled(Rule::NoStrangers),
        toggled(Rule::Banned(Tina)),
        toggled(Rule::TenantClosed),
        toggled(Rule::ScriptRequiresContact(Tina)),
    ]
}

fn replace_tina(end: &[Action]) -> Vec<Action> {
    [&[Action::RemoveAccount(Tina)], end, &[Action::CreateAccount(Tina), Action::Connect(Tina.desk())]]
        .concat()
}

#[test]
fn new_account_inherits_no_membership_of_a_room() {
    let close =
        Action::Configure { by: Actor::Operator, room: ROOM, setting: Setting::MembersOnly, is_on: true };
    for (begin, end) in replacements() {
        check(&[
            &[CREATE_ROOM, close],
            &begin,
            &[affiliate(Tina, Affiliation::Member)],
            &replace_tina(&end),
            &[join(Tina)],
        ]);
    }
}

#[test]
fn new_account_inherits_no_subscription_to_a_room() {
    for (begin, end) in replacements() {
        check(&[&[CREATE_ROOM, subscribe(Tina)], &begin, &replace_tina(&end), &[POST]]);
    }
}

#[test]
fn new_account_inherits_no_membership_of_a_node() {
    for node in NODES {
        let create = Action::ConfigureNode { node, access: AccessModel::Whitelist };
        let grant = Action::AffiliateAtNode { node, person: Tina, affiliation: Affiliation::Member };
        let read = Action::ReadNode { by: Tina.desk(), node };
        for (begin, end) in replacements() {
            check(&[&[create], &begin, &[grant], &replace_tina(&end), &[read]]);
        }
    }
}

#[test]
fn new_account_inherits_no_contact() {
    for node in NODES {
        let create = Action::ConfigureNode { node, access: AccessModel::Presence };
        let read = Action::ReadNode { by: Tina.desk(), node };
        for (begin, end) in replacements() {
            check(&[
                &[create, Action::Befriend(Alice, Tina)],
                &begin,
                &replace_tina(&end),
                &[publish(node), read],
            ]);
        }
    }
}

#[test]
fn occupant_who_loses_an_exempting_membership_is_removed() {
    let ban = Action::BanDomain { by: Actor::Operator, room: ROOM, domain: Domain::Remote, is_on: true };
    for exclusion in [ban, rule(Rule::BlockListed(Remy), true)] {
        let member = affiliate(Remy, Affiliation::Member);
        check(&[&[CREATE_ROOM, member, join(Remy), exclusion, affiliate(Remy, Affiliation::None), POST]]);
    }
}

#[test]
fn script_ends_a_subscription_whatever_the_account_refuses() {
    for (begin, _) in replacements() {
        check(&[
            &[CREATE_ROOM, subscribe(Tina)],
            &begin,
            &[rule(Rule::ScriptRefusesEntry(Tina), true), POST],
        ]);
    }
}

#[test]
fn banned_subscriber_of_a_node_gets_no_items() {
    for node in NODES {
        for person in [Remy, Tina] {
            let create = Action::ConfigureNode { node, access: AccessModel::Open };
            let subscribe = Action::SubscribeToNode { by: person.desk(), node };
            check(&[&[create, subscribe, rule(Rule::Banned(person), true), publish(node)]]);
        }
    }
}

#[test]
fn archive_of_another_tenants_room_is_no_stranger() {
    let read = Action::ReadRoomArchive { by: Tina.desk(), room: ROOM, is_search: false };
    check(&[&[CREATE_ROOM, POST, rule(Rule::NoStrangers, true), read]]);
}

#[test]
fn refused_marker_counts_before_the_first_chat_list() {
    let list = Action::ListChats { by: Actor::Operator, account: Bob };
    let read = [Action::Announce(Bob), Action::MarkAnnouncementRead(Bob.desk())];
    check(&[&[Action::LogOut(Bob.phone())], &read, &[CRASH, list]]);
}

#[test]
fn closed_domain_gets_no_badge_update() {
    check(&[&[chat(Alice, Tina), chat(Tina, Alice), rule(Rule::TenantClosed, true), Action::Wait]]);
}

#[test]
fn marker_in_a_room_counts_before_the_first_chat_list() {
    let read = Action::MarkRoomRead { by: Bob.desk(), room: ROOM };
    let list = Action::ListChats { by: Actor::Operator, account: Bob };
    check(&[&[Action::LogOut(Bob.phone()), CREATE_ROOM, subscribe(Bob), POST, read, list]]);
}

#[test]
fn room_without_an_owner_can_be_moderated() {
    let kick = Action::Kick { by: Bob.desk(), room: ROOM, person: Tina };
    let occupants = [affiliate(Bob, Affiliation::Admin), join(Bob), join(Tina)];
    check(&[&[CREATE_ROOM], &occupants, &[Action::RemoveAccount(Alice), kick]]);
}

#[test]
fn visitor_who_joins_the_group_gets_voice() {
    let room = Room::Sales;
    let set = |setting, is_on| Action::Configure { by: Actor::Operator, room, setting, is_on };
    check(&[&[
        set(Setting::MembersOnly, false),
        set(Setting::Moderated, true),
        Action::Join { by: Bob.desk(), room, has_password: false },
        Action::GroupMember { account: Bob, is_on: true },
        Action::Say { by: Bob.desk(), room, content: Content::Text },
    ]]);
}

#[test]
fn crash_reveals_no_message_after_an_occupant_has_left() {
    for leave in [Action::Leave { by: Tina.desk(), room: ROOM }, Action::Disconnect(Tina.desk())] {
        let load = Action::Connect(Tina.phone());
        check(&[&[CREATE_ROOM, POST, join(Tina), leave, POST, CRASH, load]]);
    }
}

#[test]
fn history_of_a_room_wakes_no_phone() {
    let phone = Bob.phone();
    let join = Action::Join { by: phone, room: ROOM, has_password: false };
    check(&[&[CREATE_ROOM, POST, Action::Connect(phone), join, CRASH, Action::Wait]]);
}

#[test]
fn author_with_a_new_nickname_misses_no_own_message_in_a_crash() {
    let by = Tina.desk();
    let room = Room::Club;
    check(&[&[
        Action::CreateRoom { by: Actor::Client(by), room, owner: Tina },
        Action::ChangeNickname { by, room, is_reserved: false },
        Action::Say { by, room, content: Content::Text },
        CRASH,
    ]]);
}

#[test]
fn author_with_two_nicknames_misses_no_own_message_in_a_crash() {
    let (by, room) = (Tina.desk(), Room::Club);
    check(&[&[
        Action::CreateRoom { by: Actor::Client(by), room, owner: Tina },
        Action::ChangeNickname { by, room, is_reserved: false },
        Action::Configure { by: Actor::Client(by), room, setting: Setting::SubscribesMembers, is_on: true },
        Action::Connect(Tina.phone()),
        Action::Say { by: Tina.phone(), room, content: Content::Text },
        CRASH,
    ]]);
}

#[test]
fn new_account_gets_no_message_of_a_removed_one_after_a_crash() {
    let chat = Action::Chat { by: Sender::Api(Bob), to: Tina, content: Content::Text };
    check(&[&[chat], &replace_tina(&[]), &[CRASH, Action::Connect(Tina.desk())]]);
}

#[test]
fn sender_who_has_left_retransmits_nothing_at_the_next_login() {
    let retention = [Action::Wait; 16];
    check(&[
        &[chat(Bob, Tina), Action::Disconnect(Bob.desk()), CRASH],
        &replace_tina(&retention),
        &[Action::Connect(Bob.desk())],
    ]);
}

#[test]
fn new_account_gets_no_earlier_contact_request_after_a_crash() {
    let request = Action::RequestContact { by: Bob.desk(), to: Tina };
    let login = [Action::Connect(Tina.desk()), Action::Connect(Bob.desk())];
    check(&[&replace_tina(&[request]), &[CRASH], &login]);
    check(&[&replace_tina(&[request, CRASH, CRASH]), &[Action::Connect(Bob.desk())]]);
}

#[test]
fn new_room_gets_no_message_of_a_destroyed_one_after_a_crash() {
    let say = Action::Say { by: Bob.desk(), room: ROOM, content: Content::Text };
    let destroy = Action::DestroyRoom { by: Actor::Operator, room: ROOM };
    let subscribers = [CREATE_ROOM, subscribe(Bob), subscribe(Tina)];
    let old_room = [CREATE_ROOM, subscribe(Bob), say, destroy];
    check(&[&old_room, &subscribers, &[CRASH, Action::Connect(Tina.desk())]]);
}

#[test]
fn stream_does_not_wait_for_an_address_that_another_device_has_blocked() {
    let phone = Tina.phone();
    let blocks = |address| Action::Block { by: phone, address, is_on: true };
    let request = Action::RequestContact { by: Tina.desk(), to: Bob };
    // The last action has to be refused at once.
    let begin = [CREATE_ROOM, Action::Connect(phone)];
    let leave = Action::Leave { by: Tina.desk(), room: ROOM };
    let foreign_archive = Action::ReadArchive { by: Tina.desk(), of: Alice, is_search: false };
    check(&[&begin, &[join(Tina), leave, blocks(Address::Room(ROOM)), join(Tina), foreign_archive]]);
    check(&[&begin, &[request, blocks(Address::Person(Bob)), request, foreign_archive]]);
}

#[test]
fn subscriber_gets_a_message_from_before_a_crash_in_a_closed_domain() {
    let room = Room::Club;
    check(&[&[
        Action::CreateRoom { by: Actor::Operator, room, owner: Alice },
        Action::Subscribe { by: Tina.desk(), room, has_password: false },
        Action::Disconnect(Tina.desk()),
        Action::Post(room),
        rule(Rule::TenantClosed, true),
        CRASH,
        rule(Rule::TenantClosed, false),
        Action::Connect(Tina.phone()),
    ]]);
}

#[test]
fn stream_that_survived_a_planned_restart_ends_in_a_crash() {
    let phone = Bob.phone();
    let asleep = [Action::Connect(phone), Action::Sleep(phone), Action::Disconnect(Bob.desk())];
    check(&[&asleep, &[Action::Restart { is_crash: false }, CRASH, Action::Connect(phone)]]);
}

#[test]
fn invited_person_who_has_subscribed_stays_a_member() {
    let close =
        Action::Configure { by: Actor::Operator, room: ROOM, setting: Setting::MembersOnly, is_on: true };
    let invite = Action::Invite { by: Alice.desk(), room: ROOM, person: Bob };
    let unsubscribe = Action::Unsubscribe { by: Bob.desk(), room: ROOM };
    check(&[&[CREATE_ROOM, close, join(Alice), invite, subscribe(Bob), unsubscribe, POST]]);
}

#[test]
fn backlog_ends_the_stream_of_a_sleeping_occupant() {
    let phone = Bob.phone();
    let join = Action::Join { by: phone, room: ROOM, has_password: false };
    let visit = Action::VisitWhileCatchingUp { device: Alice.desk(), room: ROOM };
    check(&[
        &[CREATE_ROOM, Action::Connect(phone), join, Action::Sleep(phone)],
        &[subscribe(Alice), Action::Disconnect(Alice.desk()), visit, Action::Connect(phone)],
    ]);
}

#[test]
fn crash_postpones_the_notification_of_a_contact_request() {
    let request = Action::RequestContact { by: Bob.desk(), to: Alice };
    let pause = [Action::ExportAccount(Bob); 30];
    check(&[
        &[Action::Connect(Alice.phone()), request, CRASH],
        &pause,
        &[Action::Connect(Alice.desk()), Action::Wait],
    ]);
}

/// The model requires none of these notifications, so nothing else would notice if the driver collected none.
#[test]
fn driver_collects_notifications_to_an_app_server() {
    let (_, outputs) = Driver::new(FormatLevel::NEWEST, InjectedBugs::default()).perform(
        chat(Alice, Bob),
        Token(1),
        &Model::new(),
    );
    assert!(
        outputs.iter().any(|output| matches!(output, Output::AppServerPush { to: Bob, .. })),
        "{outputs:?}"
    );
}

#[test]
fn renewed_subscription_delivers_nothing_from_the_time_in_between() {
    let leave = [CREATE_ROOM, subscribe(Bob), Action::Disconnect(Bob.desk()), POST];
    let gap = [
        Action::UnsubscribeByApi { account: Bob, room: ROOM },
        POST,
        Action::SubscribeByApi { account: Bob, room: ROOM },
    ];
    check(&[&leave, &gap, &[POST, Action::Connect(Bob.desk())]]);
}

#[test]
fn deletion_of_a_chat_ends_its_mute() {
    let mute = Action::MuteChat { by: Bob.desk(), with: Alice, is_on: true };
    let delete = Action::DeleteChat { by: Bob.desk(), with: Alice };
    check(&[&[chat(Alice, Bob), mute, delete, chat(Alice, Bob)]]);
}

#[test]
fn marker_that_is_not_archived_counts_before_the_first_chat_list() {
    let read = Action::MarkChatRead { by: Bob.desk(), with: Alice, has_no_store_hint: true };
    let list = Action::ListChats { by: Actor::Operator, account: Bob };
    check(&[&[Action::LogOut(Bob.phone()), chat(Alice, Bob), read, list]]);
}

#[test]
fn push_notification_is_retried_unless_its_sender_is_blocked() {
    for is_blocked in [false, true] {
        check(&[&[Action::ChatDuringPushOutage { by: Alice.desk(), to: Bob, is_blocked }]]);
    }
}

#[test]
fn report_keeps_a_retracted_message_until_it_is_closed() {
    check(&[
        &[CREATE_ROOM, join(Bob), Action::Say { by: Bob.desk(), room: ROOM, content: Content::Text }],
        &[Action::Report { by: Alice.desk(), room: ROOM, author: Bob }],
        &[Action::Report { by: Tina.desk(), room: ROOM, author: Bob }],
        &[Action::RetractOwn { by: Bob.desk(), room: ROOM }, Action::ExportRoom(ROOM)],
        &[Action::ReadReports(Alice), Action::ReadReports(Tina), Action::ExportAccount(Alice)],
        &[Action::DismissReports(Alice), Action::ReadReports(Alice)],
    ]);
}

#[test]
fn new_account_retracts_only_its_own_messages() {
    let say = Action::Say { by: Tina.desk(), room: ROOM, content: Content::Text };
    let retract = Action::RetractOwn { by: Tina.desk(), room: ROOM };
    for new_account in [Action::CreateAccount(Tina), Action::ImportAccount(Tina)] {
        check(&[
            &[CREATE_ROOM, join(Tina), say],
            &[Action::RemoveAccount(Tina), new_account, Action::Connect(Tina.desk())],
            &[join(Tina), say, retract, retract, Action::ExportRoom(ROOM)],
        ]);
    }
}

#[test]
fn closed_domain_gets_no_announcement() {
    let closed = [rule(Rule::TenantClosed, true), Action::Announce(Tina), rule(Rule::TenantClosed, false)];
    check(&[&closed, &[Action::Connect(Tina.desk())]]);
}

#[test]
fn listed_stranger_reaches_a_device_only_after_its_presence() {
    let (by, to) = (Remy.desk(), Alice.desk());
    let attempts = [Action::SendPresence { by, to }, Action::Call { by, to }];
    let presence = Action::SendPresence { by: to, to: by };
    let new_session = [Action::Disconnect(to), Action::Connect(to)];
    check(&[
        &[rule(Rule::BlockListed(Remy), true)],
        &attempts,
        &[presence],
        &attempts,
        &new_session,
        &attempts,
    ]);
}

#[test]
fn presence_that_a_ban_stops_neither_promises_nor_ends_an_exemption() {
    let (listed, banned) = (Alice.desk(), Tina.desk());
    let presence = Action::SendPresence { by: banned, to: listed };
    let call = Action::Call { by: listed, to: banned };
    check(&[
        &[rule(Rule::BlockListed(Alice), true)],
        &[rule(Rule::Banned(Tina), true), presence, call],
        &[rule(Rule::Banned(Tina), false), presence, call],
        &[rule(Rule::Banned(Tina), true), presence, call],
    ]);
}

#[test]
fn removal_of_an_account_is_not_repeated_in_a_new_room_after_a_crash() {
    let destroy = Action::DestroyRoom { by: Actor::Operator, room: ROOM };
    let create = Action::CreateRoom { by: Actor::Operator, room: ROOM, owner: Bob };
    let name = Action::NameRoom { by: Actor::Client(Bob.desk()), room: ROOM };
    for new_account in [Action::CreateAccount(Bob), Action::ImportAccount(Bob)] {
        check(&[
            &[CREATE_ROOM, affiliate(Bob, Affiliation::Member), Action::RemoveAccount(Bob), new_account],
            &[CRASH, destroy, create, Action::Connect(Bob.desk()), name],
        ]);
    }
}

#[test]
fn recreated_room_of_a_group_notifies_a_member_who_was_banned() {
    let (by, room) = (Actor::Operator, Room::Sales);
    check(&[&[
        Action::Affiliate { by, room, person: Bob, affiliation: Affiliation::Outcast },
        Action::GroupMember { account: Bob, is_on: true },
        Action::DestroyRoom { by, room },
    ]]);
}

#[test]
fn presence_to_a_contact_gives_no_exemption_after_the_contact_ends() {
    let (by, to) = (Remy.desk(), Alice.desk());
    check(&[
        &[Action::Befriend(Alice, Remy), Action::SendPresence { by: to, to: by }],
        &[Action::Unfriend { by: to, contact: Remy }, rule(Rule::BlockListed(Remy), true)],
        &[Action::SendPresence { by, to }, Action::Call { by, to }],
    ]);
}

#[test]
fn former_member_loses_a_retracted_mention() {
    let mention = Action::Mention { by: Alice.desk(), room: ROOM, person: Bob };
    check(&[
        &[CREATE_ROOM, join(Alice), affiliate(Bob, Affiliation::Member), mention],
        &[affiliate(Bob, Affiliation::None), Action::Retract { by: Actor::Operator, room: ROOM }],
        &[Action::ExportAccount(Bob)],
    ]);
}

#[test]
fn block_ends_the_exemption_of_directed_presence() {
    let stranger = Address::Person(Tina);
    check(&[&[
        Action::SendPresence { by: Alice.desk(), to: Tina.desk() },
        block(Alice, stranger, true),
        block(Alice, stranger, false),
        rule(Rule::NoStrangers, true),
        Action::Chat { by: Sender::Client(Tina.desk()), to: Alice, content: Content::Text },
    ]]);
}

#[test]
fn dormant_member_keeps_its_colleagues_as_contacts() {
    for obstacle in [Rule::ScriptRequiresContact(Alice), Rule::BlockListed(Bob)] {
        check(&[
            &[Alice, Bob].map(|account| Action::GroupMember { account, is_on: true }),
            &[Action::Disable { account: Alice, is_on: true }, rule(obstacle, true), chat(Bob, Alice)],
        ]);
    }
}
