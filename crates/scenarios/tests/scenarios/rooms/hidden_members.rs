//! `getmemberlist` decides who learns of a room's members.

use super::declarations::{ALICE, CAROL, chat, declaration, declares, person};
use super::subscribers::request;
use super::{A, C, R, administers, join};
use stentor_entity_core::protocol::declarations::RoomDeclaration;
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_scenarios::Scenario;

const SUPERVISOR: &str = "supervisor@a.example";

/// Alice is a member, and Carol an admin. Both are online.
fn ticket(settings: &[(&str, &str)]) -> Scenario {
    let mut scenario = chat(settings);
    scenario.come_online(&[C]);
    scenario.account(SUPERVISOR);
    let people = vec![person(CAROL, RoomAffiliation::Admin)];
    declares(&mut scenario, R, &RoomDeclaration { people, ..RoomDeclaration::default() });
    scenario
}

fn knows_supervisor(scenario: &mut Scenario, client: &str) -> bool {
    scenario.take(client).concat().contains("supervisor")
}

#[test]
fn setting_decides_who_gets_the_lists() {
    for (roles, may_member_list) in
        [("moderator,participant,visitor", true), ("participant", true), ("moderator", false), ("", false)]
    {
        for is_subscribed in [true, false] {
            let subscribes = if is_subscribed { "1" } else { "0" };
            let mut scenario = ticket(&[("getmemberlist", roles), ("subscribemembers", subscribes)]);
            declares(&mut scenario, R, &declaration(&[ALICE, SUPERVISOR], &[]));
            for (client, may_list) in [(A, may_member_list), (C, true)] {
                scenario.clear();
                administers(&mut scenario, client, "get", "<item affiliation='member'/>");
                assert_eq!(knows_supervisor(&mut scenario, client), may_list, "{roles} {client}");
                let list = "<subscriptions xmlns='urn:xmpp:mucsub:0'/>";
                scenario.sends(client, &format!("<iq type='get' id='l' to='{R}'>{list}</iq>"));
                assert_eq!(
                    knows_supervisor(&mut scenario, client),
                    may_list && is_subscribed,
                    "{roles} {client}"
                );
            }
        }
    }
}

#[test]
fn setting_decides_who_learns_of_a_new_member() {
    let subscribes = |node| request("nick='any'", &[node]);
    for way in [join("any"), subscribes("affiliations"), subscribes("subscribers")] {
        for (roles, is_member_told) in [("moderator,participant", true), ("moderator", false)] {
            let mut scenario = ticket(&[("getmemberlist", roles)]);
            scenario.sends(A, &way);
            scenario.sends(C, &way);
            scenario.clear();
            declares(&mut scenario, R, &declaration(&[SUPERVISOR], &[]));
            let mut is_told = [A, C].map(|client| knows_supervisor(&mut scenario, client));
            if way.contains("nodes:subscribers") {
                // This node announces subscriptions that a request begins or ends.
                let unsubscribe = format!("<unsubscribe xmlns='urn:xmpp:mucsub:0' jid='{SUPERVISOR}'/>");
                scenario.sends(C, &format!("<iq type='set' id='u' to='{R}'>{unsubscribe}</iq>"));
                is_told = [A, C].map(|client| knows_supervisor(&mut scenario, client));
            }
            assert_eq!(is_told, [is_member_told, true], "{roles} {way}");
        }
    }
}
