//! A backend declares a room that a user has created first.

use super::declarations::{ALICE, CAROL, archive_of_room, declaration, describe, request};
use super::subscribers::{self, texts};
use super::{A, B, C, R, administers, configures, join, says};
use stentor_engine::{EntityKey, FormatLevel};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::declarations::{
    RoomDeclaration, RoomDeclared, SubscriptionState, UserCreatedPolicy,
};
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_scenarios::{Scenario, bare};

const BOB: &str = "bob@b.example";
const DAVE: &str = "dave@a.example/x";

/// The ticket of Alice and Carol.
fn ticket(if_user_created: UserCreatedPolicy) -> RoomDeclaration {
    let mut declared = RoomDeclaration { if_user_created, ..declaration(&[ALICE, CAROL], &[]) };
    declared.people[1].nick = Some("Carol".to_owned());
    declared
}

/// Whether a user had created the room, and whether it is open now. `None` if the declaration is refused.
fn sets(scenario: &mut Scenario, declared: &RoomDeclaration) -> Option<(bool, bool)> {
    let response = RoomDeclared::from_stanza(&request(scenario, R, declared.to_iq()))?;
    Some((response.was_user_created, response.is_open))
}

fn online() -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[A, B, C, DAVE]);
    scenario
}

#[test]
fn users_room_is_kept_or_refused() {
    let mut scenario = online();
    scenario.sends(B, &join("bob"));
    configures(&mut scenario, B, &[]);
    scenario.room_dies(R);
    assert_eq!(sets(&mut scenario, &ticket(UserCreatedPolicy::Refuse)), None);
    assert_eq!(describe(&mut scenario, R, CAROL).0, RoomAffiliation::None);
    for _ in 0..2 {
        assert_eq!(sets(&mut scenario, &ticket(UserCreatedPolicy::Keep)), Some((true, true)));
    }
    assert_eq!(describe(&mut scenario, R, BOB).0, RoomAffiliation::Owner);
}

#[test]
fn only_a_room_from_after_the_upgrade_is_refused_for_its_creator() {
    for (level, is_refused) in [(FormatLevel::PREVIOUS, false), (FormatLevel::NEWEST, true)] {
        let mut scenario = online();
        scenario.hosts_mut().level = level;
        scenario.reconfigures();
        scenario.sends(B, &join("bob"));
        configures(&mut scenario, B, &[]);
        // The creator cannot hide behind another owner.
        let items =
            format!("<item jid='{ALICE}' affiliation='owner'/><item jid='{BOB}' affiliation='admin'/>");
        administers(&mut scenario, B, "set", &items);
        scenario.hosts_mut().level = FormatLevel::NEWEST;
        scenario.reconfigures();
        scenario.room_dies(R);
        let mut declared = ticket(UserCreatedPolicy::RefuseUnnamed);
        declared.people[0].affiliation = RoomAffiliation::Owner;
        assert_eq!(sets(&mut scenario, &declared).is_none(), is_refused, "{level}");
    }
}

#[test]
fn backends_own_room_is_neither_refused_nor_taken_over() {
    for policy in [UserCreatedPolicy::Refuse, UserCreatedPolicy::TakeOver] {
        let mut scenario = online();
        assert_eq!(sets(&mut scenario, &ticket(policy)), Some((false, false)));
        let adds_bob = RoomDeclaration { if_user_created: policy, ..declaration(&[BOB], &[]) };
        assert_eq!(sets(&mut scenario, &adds_bob), Some((false, false)));
        assert_eq!(describe(&mut scenario, R, CAROL).2, SubscriptionState::Subscribed);
    }
}

#[test]
fn only_named_people_read_after_a_takeover() {
    let private = [("membersonly", "1"), ("subscribemembers", "1"), ("roomsecret", "x"), ("readonly", "1")];
    for config in [None, Some(&[][..]), Some(&[("persistentroom", "0")]), Some(&private)] {
        let mut scenario = online();
        scenario.sends(B, &join("Carol"));
        if let Some(config) = config {
            configures(&mut scenario, B, config);
            scenario.sends(B, &subscribers::request("nick='bob' password='x'", &["messages"]));
            let items = format!(
                "<item jid='b.example' affiliation='member'/><item jid='{CAROL}' affiliation='outcast'/>\
                 <item jid='{ALICE}' affiliation='admin' nick='Fool'/>"
            );
            administers(&mut scenario, B, "set", &items);
            scenario.sends(B, &subscribers::request(&format!("nick='Fool' jid='{ALICE}'"), &[]));
            scenario.sends(DAVE, &join("dave"));
            scenario.sends(DAVE, &subscribers::request("nick='dave'", &["messages"]));
        }
        let declared = RoomDeclaration { keeps_bans: true, ..ticket(UserCreatedPolicy::TakeOver) };
        assert_eq!(sets(&mut scenario, &declared), Some((true, false)), "{config:?}");
        scenario.room_dies(R);
        scenario.wakes_room(R);
        scenario.advance_time(10);
        let writes = scenario.write_sets();
        assert_eq!(sets(&mut scenario, &declared), Some((false, false)), "{config:?}");
        assert_eq!(scenario.write_sets(), writes, "a repetition changes nothing");

        scenario.clear();
        scenario.sends(C, &says("PIN"));
        scenario.advance_time(10);
        assert_eq!([A, B, C, DAVE].map(|client| texts(&mut scenario, client)), ["[PIN]", "", "[PIN]", ""]);
        assert_eq!(describe(&mut scenario, R, ALICE).1, "alice");
        for stranger in [B, DAVE] {
            assert_eq!(archive_of_room(&mut scenario, stranger), [""; 0], "{config:?}");
        }
    }
}

#[test]
fn named_creator_stays_a_member_and_keeps_the_early_message() {
    let mut scenario = online();
    scenario.sends(A, &join("ann"));
    scenario.sends(A, &says("early"));
    scenario.clear();
    sets(&mut scenario, &ticket(UserCreatedPolicy::TakeOver));
    assert!(scenario.take(A).concat().contains("<status code='307'/>"));
    assert_eq!(
        describe(&mut scenario, R, ALICE),
        (RoomAffiliation::Member, "alice".to_owned(), SubscriptionState::Subscribed)
    );
    assert_eq!(archive_of_room(&mut scenario, C), ["early"]);
}

#[test]
fn room_from_before_the_upgrade_is_only_known_to_be_open() {
    let mut scenario = online();
    scenario.sends(B, &join("bob"));
    configures(&mut scenario, B, &[]);
    scenario.rewrites_records(&EntityKey::Room(bare(R)), "room", |_, value| {
        if let Some(record) = value.as_object_mut() {
            record.remove("is_user_created");
        }
        true
    });
    scenario.room_dies(R);
    assert_eq!(sets(&mut scenario, &ticket(UserCreatedPolicy::Keep)), Some((false, true)));
}
