//! The chat of a subscribed room returns to the list when a temporary condition ends.

use super::subscribers::{chats, logs_in, new_scenario, request, speaks, texts};
use super::{A, B, C, R, join};
use stentor_engine::EntityCommand;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::erasure::{ErasureCommand, ErasureResult};
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{DisableAccount, EnableAccount};
use stentor_entity_core::protocol::conversations::ReadChat;
use stentor_entity_core::scripts::ScriptHook;
use stentor_scenarios::{Scenario, key};

const BOB: &str = "bob@b.example";

/// Bob subscribes to Alice's room. He has read its first message, but not the second.
fn half_read() -> Scenario {
    let mut scenario = new_scenario();
    speaks(&mut scenario, &["1"]);
    chats(&mut scenario);
    let read = ReadChat { with: R.to_owned(), up_to: None };
    scenario.command(BOB, EntityCommand::Request(read.to_iq()));
    speaks(&mut scenario, &["2"]);
    scenario.advance_time(10);
    assert_eq!(chats(&mut scenario), [format!("{R} 2 1")]);
    scenario
}

fn changes_blocklist(scenario: &mut Scenario, request: &str, items: &str) {
    scenario.sends(
        B,
        &format!("<iq type='set' id='b'><{request} xmlns='urn:xmpp:blocking'>{items}</{request}></iq>"),
    );
}

#[test]
fn chat_returns_with_its_unread_count_after_an_unblock() {
    for address in [R, &format!("{R}/ann"), "rooms.a.example"] {
        let item = format!("<item jid='{address}'/>");
        for unblocked in [&*item, ""] {
            let mut scenario = half_read();
            changes_blocklist(&mut scenario, "block", &item);
            // With only its author blocked, the room stays without a message.
            let listed = address.contains('/').then(|| format!("{R}  0"));
            assert_eq!(chats(&mut scenario), listed.as_slice(), "{address}");
            changes_blocklist(&mut scenario, "unblock", unblocked);
            scenario.reloads(BOB);
            assert_eq!(chats(&mut scenario), [format!("{R} 2 1")], "{address}");
        }
    }
}

fn bans_bob(scenario: &mut Scenario) {
    scenario.closes(B);
    scenario.command(BOB, EntityCommand::Request(DisableAccount { reason: None, cause: None }.to_iq()));
    let purge =
        PurgeCommand { sender: BOB.to_owned(), since: 0, before: None, retractions: 0, is_dry: false };
    scenario.admin_command::<PurgeResult>(R, AdminCommand::Purge(purge));
}

fn unbans_bob(scenario: &mut Scenario) {
    scenario.command(BOB, EntityCommand::Request(EnableAccount {}.to_iq()));
}

fn is_bob_listed(scenario: &mut Scenario) -> bool {
    scenario.clear();
    scenario
        .sends(A, &format!("<iq type='get' id='l' to='{R}'><subscriptions xmlns='urn:xmpp:mucsub:0'/></iq>"));
    scenario.take(A).concat().contains(BOB)
}

#[test]
fn chat_returns_after_an_unban_without_the_messages_of_the_ban() {
    for count in [0, 1, 40] {
        let mut scenario = half_read();
        bans_bob(&mut scenario);
        speaks(&mut scenario, &vec!["meanwhile"; count]);
        scenario.advance_time(60);
        scenario.room_dies(R);
        assert!(!is_bob_listed(&mut scenario));
        unbans_bob(&mut scenario);
        assert!(is_bob_listed(&mut scenario));
        logs_in(&mut scenario, B);
        assert_eq!(texts(&mut scenario, B), "");
        assert_eq!(chats(&mut scenario), [format!("{R} 2 1")], "{count}");
        speaks(&mut scenario, &["3"]);
        assert_eq!(texts(&mut scenario, B), "[3]");
        assert_eq!(chats(&mut scenario), [format!("{R} 3 2")], "{count}");
    }
}

#[test]
fn notice_does_not_overtake_the_end_of_a_ban() {
    for room_dies in [false, true] {
        let mut scenario = half_read();
        bans_bob(&mut scenario);
        speaks(&mut scenario, &["meanwhile"]);
        scenario.unreachable = Some(key(BOB));
        scenario.sends(A, &request(&format!("nick='bob' jid='{BOB}'"), &["messages"]));
        if room_dies {
            scenario.room_dies(R);
            scenario.wakes_room(R);
        }
        unbans_bob(&mut scenario);
        logs_in(&mut scenario, B);
        scenario.unreachable = None;
        speaks(&mut scenario, &["3"]);
        scenario.advance_time(120);
        assert_eq!(texts(&mut scenario, B), "[3]");
    }
}

#[test]
fn scripts_decide_after_the_ban_and_do_not_lift_it() {
    let mut scenario = half_read();
    bans_bob(&mut scenario);
    scenario.installs_script(ScriptHook::RoomEnter, |_| Ok(serde_json::Value::Null));
    speaks(&mut scenario, &["meanwhile"]);
    assert!(!is_bob_listed(&mut scenario));
    scenario.installs_script(ScriptHook::RoomEnter, |_| Err("the service is down".to_owned()));
    unbans_bob(&mut scenario);
    logs_in(&mut scenario, B);
    speaks(&mut scenario, &["3"]);
    assert_eq!(texts(&mut scenario, B), "");
    scenario.installs_script(ScriptHook::RoomEnter, |_| Ok(serde_json::Value::Null));
    scenario.advance_time(120);
    assert_eq!(texts(&mut scenario, B), "[3]");
}

/// Up to 0.5.0, a script's refusal could store the same state.
#[test]
fn stored_suspended_subscription_is_decided_by_the_scripts() {
    for is_admitted in [true, false] {
        let mut scenario = half_read();
        bans_bob(&mut scenario);
        scenario.installs_script(ScriptHook::RoomEnter, |_| Err("the service is down".to_owned()));
        unbans_bob(&mut scenario);
        logs_in(&mut scenario, B);
        speaks(&mut scenario, &["3"]);
        assert_eq!(texts(&mut scenario, B), "");
        scenario.room_dies(R);
        if is_admitted {
            scenario.installs_script(ScriptHook::RoomEnter, |_| Ok(serde_json::Value::Null));
        } else {
            scenario.installs_script(ScriptHook::RoomEnter, |call| match call.context["person"].as_str() {
                Some(BOB) => Ok(serde_json::json!({ "refuse": "No." })),
                _ => Ok(serde_json::Value::Null),
            });
        }
        scenario.advance_time(120);
        speaks(&mut scenario, &["4"]);
        scenario.advance_time(120);
        assert_eq!(texts(&mut scenario, B).contains("[3]"), is_admitted);
        assert_eq!(is_bob_listed(&mut scenario), is_admitted);
    }
}

#[test]
fn erased_marker_and_reaction_are_neither_listed_nor_delivered() {
    let mut scenario = half_read();
    scenario.closes(B);
    scenario.come_online(&[C]);
    scenario.sends(C, &join("carol"));
    for content in [
        "<displayed xmlns='urn:xmpp:chat-markers:0' id='x'/>",
        "<reactions xmlns='urn:xmpp:reactions:0' id='x'/>",
    ] {
        scenario.sends(C, &format!("<message to='{R}' type='groupchat' id='erased'>{content}</message>"));
    }
    let erasure = ErasureCommand { person: "carol@a.example".to_owned(), before: None };
    scenario.admin_command::<ErasureResult>(R, AdminCommand::Erase(erasure));
    assert_eq!(scenario.log_of_room(R).concat().matches("id='erased'").count(), 2);
    scenario.clear();
    logs_in(&mut scenario, B);
    scenario.advance_time(10);
    let got = scenario.take(B).concat();
    assert!(!got.contains("erased"), "{got}");
    assert_eq!(chats(&mut scenario), [format!("{R} 2 1")]);
}
