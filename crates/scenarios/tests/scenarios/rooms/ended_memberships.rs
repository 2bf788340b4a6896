//! The notices and messages of a membership that ends, begins again, or lies beyond a seal.

use super::declarations::{ALICE, CAROL, chat, declaration, declares, describe, request};
use super::subscribers::{between, chats, logs_in, texts};
use super::{A, B, C, R, says};
use stentor_engine::{CommandReply, EntityCommand, LogId};
use stentor_entity_core::HostRules;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{AccountRooms, ListAccountRooms, RecheckRooms};
use stentor_entity_core::protocol::declarations::RoomDeclaration;
use stentor_entity_core::protocol::rooms::ClearRoomHistory;
use stentor_entity_core::protocol::subscriptions::RoomSubscription;
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_entity_core::{DomainRecord, DomainState, HostProfile};
use stentor_scenarios::{Scenario, bare};

const BOB: &str = "bob@b.example";

fn adds_carol(scenario: &mut Scenario, room: &str) {
    declares(scenario, room, &declaration(&[CAROL], &[]));
}

fn removes_carol(scenario: &mut Scenario, room: &str, notice: Option<&str>) {
    let notice = notice.map(str::to_owned);
    declares(scenario, room, &RoomDeclaration { notice, removes_others: true, ..declaration(&[ALICE], &[]) });
}

#[test]
fn offline_member_who_is_added_again_gets_no_notice_of_the_removal() {
    const OTHER: &str = "other@rooms.a.example";
    for crashes in [false, true] {
        let mut scenario = chat(&[]);
        scenario.account(CAROL);
        for (room, notice) in [(R, "Outdated"), (OTHER, "Goodbye")] {
            adds_carol(&mut scenario, room);
            removes_carol(&mut scenario, room, Some(notice));
        }
        if crashes {
            scenario.crashes();
        }
        adds_carol(&mut scenario, R);
        logs_in(&mut scenario, C);
        let got = scenario.take(C).concat();
        assert!(!got.contains(R), "{got}");
        assert!(got.contains("Goodbye") && got.contains("<unsubscribe "), "{got}");
    }
}

#[test]
fn offline_member_who_is_removed_silently_gets_no_notice_of_the_addition() {
    const OTHER: &str = "other@rooms.a.example";
    for crashes in [false, true] {
        let mut scenario = chat(&[]);
        scenario.account(CAROL);
        for (room, notice) in [(R, "Outdated"), (OTHER, "Welcome")] {
            let notice = Some(notice.to_owned());
            declares(&mut scenario, room, &RoomDeclaration { notice, ..declaration(&[ALICE, CAROL], &[]) });
        }
        if crashes {
            scenario.crashes();
        }
        removes_carol(&mut scenario, R, None);
        logs_in(&mut scenario, C);
        let got = scenario.take(C).concat();
        assert!(!got.contains(R), "{got}");
        assert!(got.contains("Welcome") && got.contains("<subscribe "), "{got}");
    }
}

#[test]
fn sleeping_app_gets_the_last_messages_of_an_ended_subscription() {
    const LAPTOP: &str = "carol@a.example/laptop";
    let mut scenario = chat(&[]);
    scenario.come_online(&[LAPTOP]);
    adds_carol(&mut scenario, R);
    logs_in(&mut scenario, C);
    let handled = scenario.take(C).iter().filter(|stanza| stanza.starts_with("<presence")).count();
    scenario.loses_connection(C);
    scenario.sends(A, &says("last"));
    assert_eq!(texts(&mut scenario, LAPTOP), "[last]");
    removes_carol(&mut scenario, R, None);
    scenario.sends(A, &says("secret"));
    scenario.advance_time(5);
    scenario.resumes(C, handled as u32);
    assert_eq!(texts(&mut scenario, C), "[last]");
    scenario.advance_time(5);
    let stored = scenario.read(CAROL, &RoomSubscription::queries(&bare(R)));
    assert!(RoomSubscription::from_results(&stored).is_none(), "the finished subscription is deleted");
}

#[test]
fn sealed_account_lists_no_room_of_another_tenant() {
    const SAM: &str = "sam@sealed.example";
    fn seals(scenario: &mut Scenario, is_sealed: bool) {
        let domains = &mut scenario.hosts_mut().domains;
        domains.set_profiles([("default".into(), HostProfile { is_sealed, ..HostProfile::default() })]);
        let mut record = DomainRecord::new("sealed.example", "default", None);
        record.state = DomainState::Open;
        domains.apply_record(&record);
        scenario.reconfigures();
    }
    fn rooms(scenario: &mut Scenario) -> Vec<String> {
        let reply = scenario.command(SAM, EntityCommand::Request(ListAccountRooms::default().to_iq()));
        let CommandReply::Response(response) = reply else { panic!("{reply:?}") };
        AccountRooms::from_stanza(&response).unwrap().addresses
    }
    let mut scenario = chat(&[]);
    seals(&mut scenario, true);
    scenario.account(SAM);
    declares(&mut scenario, R, &declaration(&[SAM], &[]));
    assert_eq!(rooms(&mut scenario), [""; 0]);
    seals(&mut scenario, false);
    assert_eq!(rooms(&mut scenario), [R]);

    // The next owner of the name must not inherit the membership.
    seals(&mut scenario, true);
    scenario.command(SAM, EntityCommand::RemoveAccount);
    assert_eq!(describe(&mut scenario, R, SAM).0, RoomAffiliation::None);
}

#[test]
fn cleared_history_is_reported_unless_changes_are_silent() {
    for (is_silent, is_reported) in [("1", false), ("0", true)] {
        let mut scenario = chat(&[("silentchanges", is_silent)]);
        scenario.account(CAROL);
        adds_carol(&mut scenario, R);
        scenario.sends(A, &says("old"));
        scenario.advance_time(10);
        request(&mut scenario, R, ClearRoomHistory { after: LogId(0), before: None }.to_iq());
        logs_in(&mut scenario, C);
        let got = scenario.take(C).concat();
        assert_eq!(between(&got, "<body>", "<").starts_with("Some messages"), is_reported, "{got}");
        assert_eq!(got.contains("<body>"), is_reported, "{got}");
    }
}

#[test]
fn rooms_return_to_the_list_when_a_ban_from_their_domain_is_lifted() {
    let mut scenario = chat(&[]);
    scenario.come_online(&[B]);
    declares(&mut scenario, R, &declaration(&[BOB], &[]));
    let mut rules = HostRules::empty("a.example");
    rules.banned.insert(BOB.to_owned());
    scenario.hosts_mut().domains.set_rules(&rules);
    scenario.reconfigures();
    scenario.sends(A, &says("meanwhile"));
    assert_eq!(chats(&mut scenario), [""; 0]);

    scenario.hosts_mut().domains.set_rules(&HostRules::empty("a.example"));
    scenario.reconfigures();
    scenario.command(BOB, EntityCommand::Request(RecheckRooms {}.to_iq()));
    assert_eq!(chats(&mut scenario), [format!("{R}  0")]);
    scenario.sends(A, &says("back"));
    assert_eq!(chats(&mut scenario), [format!("{R} back 1")]);
}
