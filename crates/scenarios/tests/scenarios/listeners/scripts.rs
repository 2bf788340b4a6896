//! The hooks of accounts, with scripts that are written in Rust.

use serde_json::{Value, json};
use stentor_engine::{CommandReply, EntityCommand, EntityEvent, RequestId};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::trace::{TraceCommand, TraceView, merge};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::scripts::LoginCheck;
use stentor_entity_core::scripts::{HookCall, ScriptHook, WebRequest};
use stentor_entity_core::{FederationConfig, HostRules};
use stentor_scenarios::{Hook, Scenario, key};
use stentor_xmpp::{Stanza, StanzaCondition};

const ALICE: &str = "alice@a.example/x";
const BOB: &str = "bob@b.example/x";
const CAROL: &str = "carol@a.example/x";
const ROOM: &str = "den@rooms.a.example";
const MUC: &str = "http://jabber.org/protocol/muc";
const EVENT: &str = "<event xmlns='http://jabber.org/protocol/pubsub#event'/>";

/// Alice, Bob and Carol are online, and Bob is in his room. The script `rule` has this hook.
fn with_script(hook: ScriptHook, function: Hook) -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.installs_script(hook, function);
    scenario.hosts_mut().federation =
        Some(FederationConfig { wait_milliseconds_max: 600_000, accepts_non_contacts: true });
    scenario.come_online(&[ALICE, BOB, CAROL]);
    joins(&mut scenario, BOB, "bob");
    let accept = format!("<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'/></query>");
    scenario.sends(BOB, &format!("<iq type='set' id='c' to='{ROOM}'>{accept}</iq>"));
    scenario.clear();
    scenario
}

fn joins(scenario: &mut Scenario, client: &str, nick: &str) {
    scenario.sends(client, &format!("<presence to='{ROOM}/{nick}'><x xmlns='{MUC}'/></presence>"));
}

fn writes(scenario: &mut Scenario, client: &str, to: &str, kind: &str, text: &str) {
    scenario.sends(
        client,
        &format!("<message to='{to}' type='{kind}' id='{text}'><body>{text}</body></message>"),
    );
}

fn invites_alice(scenario: &mut Scenario, client: &str) {
    let invite = format!("<x xmlns='{MUC}#user'><invite to='alice@a.example'/></x>");
    scenario.sends(client, &format!("<message to='{ROOM}'>{invite}</message>"));
}

fn contacts_only(call: &mut HookCall) -> Result<Value, String> {
    Ok(if call.context["is_contact"] == true { Value::Null } else { json!({ "refuse": "Contacts only." }) })
}

fn calls_service(call: &mut HookCall) -> Result<Value, String> {
    call.call_service(WebRequest { service: "service".to_owned(), body: Value::Null })
}

#[test]
fn no_form_of_a_message_skips_the_hook() {
    let mut scenario = with_script(ScriptHook::Received, contacts_only);
    let result = "<result xmlns='urn:xmpp:mam:2' id='1'/>";
    for kind in ["chat", "normal", "headline", "groupchat", "error"] {
        for child in ["", EVENT, result] {
            let content = format!("<body>pills</body>{child}");
            scenario.sends(BOB, &format!("<message to='{ALICE}' type='{kind}'>{content}</message>"));
            scenario.arrives(&format!(
                "<message from='far.example' to='{ALICE}' type='{kind}'>{content}</message>"
            ));
            assert_eq!(scenario.take(ALICE), [""; 0], "{kind} {child}");
        }
    }
    scenario.sends(BOB, &format!("<message to='{ALICE}'>{EVENT}</message>"));
    scenario.assert_received(ALICE, &[]);
    scenario.arrives(&format!(
        "<message from='pubsub.far.example' to='{ALICE}' type='headline'>{EVENT}</message>"
    ));
    scenario.assert_received(ALICE, &["…<event…"]);
}

#[test]
fn invitation_is_judged_by_its_author() {
    let mut scenario = with_script(ScriptHook::Received, contacts_only);
    scenario.befriends("alice@a.example", "carol@a.example");
    joins(&mut scenario, CAROL, "carol");
    invites_alice(&mut scenario, BOB);
    scenario.assert_received(ALICE, &[]);
    assert!(scenario.take(BOB).concat().contains("Contacts only."));
    let forged = format!("<x xmlns='{MUC}#user'><invite from='carol@a.example'/></x>");
    scenario.arrives(&format!("<message from='den@far.example' to='alice@a.example'>{forged}</message>"));
    scenario.assert_received(ALICE, &[]);
    invites_alice(&mut scenario, CAROL);
    scenario.assert_received(ALICE, &["…<invite…"]);
}

#[test]
fn banned_or_listed_person_cannot_invite_through_an_anonymous_room() {
    let mut ban = HostRules::empty("a.example");
    ban.banned.insert("carol@a.example".to_owned());
    let mut list = HostRules::empty(HostRules::LISTS);
    list.lists.insert("spam".to_owned(), [HostRules::block_list_entry("bob@b.example")].into());
    for (rules, inviter) in [(ban, CAROL), (list, BOB)] {
        let mut scenario = with_script(ScriptHook::Login, contacts_only);
        joins(&mut scenario, CAROL, "carol");
        scenario.hosts_mut().domains.set_rules(&rules);
        scenario.reconfigures();
        invites_alice(&mut scenario, inviter);
        scenario.assert_received(ALICE, &[]);
    }
}

#[test]
fn listed_stranger_reaches_no_device_with_presence_or_requests() {
    let mut list = HostRules::empty(HostRules::LISTS);
    list.lists.insert("spam".to_owned(), [HostRules::block_list_entry("bob@b.example")].into());
    let presence = format!("<presence to='{ALICE}'><status>pills</status></presence>");
    let call = format!("<iq type='set' id='j' to='{ALICE}'><jingle xmlns='urn:xmpp:jingle:1'/></iq>");
    let mut scenario = with_script(ScriptHook::Login, contacts_only);
    scenario.hosts_mut().domains.set_rules(&list);
    scenario.reconfigures();
    scenario.clear();
    scenario.sends(BOB, &presence);
    scenario.sends(BOB, &presence.replace("<presence", "<presence type='unavailable'"));
    scenario.sends(BOB, &call);
    scenario.assert_received(ALICE, &[]);
    assert!(scenario.take(BOB).concat().contains("block list spam"));

    // Alice has turned to him herself, as she does to a room that she joins.
    scenario.sends(ALICE, &format!("<presence to='{BOB}'/>"));
    scenario.sends(BOB, &presence);
    scenario.sends(BOB, &call);
    scenario.assert_received(ALICE, &["<presence …pills…", "<iq …<jingle…"]);
}

#[test]
fn author_who_is_blocked_while_a_script_waits_does_not_get_through() {
    let mut scenario = with_script(ScriptHook::Received, calls_service);
    invites_alice(&mut scenario, BOB);
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='bob@b.example'/></block>";
    scenario.sends(ALICE, &format!("<iq type='set' id='b'>{block}</iq>"));
    assert_eq!(scenario.service_responds(), 1);
    scenario.assert_received(ALICE, &["<iq …type='result'…"]);
}

#[test]
fn login_that_waits_for_a_service_is_refused_when_the_account_is_removed() {
    let mut scenario = with_script(ScriptHook::Login, calls_service);
    let account = "alice@a.example";
    let login = LoginCheck {
        account: account.to_owned(),
        address: "192.0.2.1".to_owned(),
        mechanism: "PLAIN".to_owned(),
    };
    scenario.take_replies();
    scenario
        .dispatch(key(account), EntityEvent::Command(RequestId(1), EntityCommand::Request(login.to_iq())));
    assert!(scenario.take_replies().is_empty());
    scenario.dispatch(key(account), EntityEvent::Command(RequestId(2), EntityCommand::RemoveAccount));
    let replies = scenario.take_replies();
    let [CommandReply::Response(response), CommandReply::Done] = replies.as_slice() else {
        panic!("{replies:?}");
    };
    assert_eq!(response.error().unwrap().condition, StanzaCondition::NotAuthorized);
}

#[test]
fn rooms_messages_and_archive_do_not_wait_for_the_hook() {
    let mut scenario = with_script(ScriptHook::Received, calls_service);
    writes(&mut scenario, BOB, ROOM, "groupchat", "one");
    scenario.sends(BOB, &format!("<iq type='set' id='q' to='{ROOM}'><query xmlns='urn:xmpp:mam:2'/></iq>"));
    scenario.assert_received(BOB, &["…<body>one…", "…<result…<body>one…", "<iq …<fin…"]);
    assert_eq!(scenario.service_responds(), 0);
}

/// Alice and Carol are in Bob's room, and Carol's private message to Bob waits for his hook.
fn with_waiting_private_message() -> Scenario {
    let mut scenario = with_script(ScriptHook::Received, calls_service);
    joins(&mut scenario, ALICE, "alice");
    joins(&mut scenario, CAROL, "carol");
    scenario.clear();
    writes(&mut scenario, CAROL, &format!("{ROOM}/bob"), "chat", "private");
    scenario
}

#[test]
fn groupchat_message_does_not_overtake_its_authors_private_message() {
    let mut scenario = with_waiting_private_message();
    writes(&mut scenario, ALICE, ROOM, "groupchat", "one");
    scenario.assert_received(BOB, &["…<body>one<…"]);
    writes(&mut scenario, CAROL, ROOM, "groupchat", "two");
    writes(&mut scenario, ALICE, ROOM, "groupchat", "three");
    scenario.assert_received(BOB, &[]);
    scenario.assert_received(ALICE, &["…<body>one<…", "…<body>two<…", "…<body>three<…"]);
    assert_eq!(scenario.service_responds(), 1);
    scenario.assert_received(BOB, &["…<body>private<…", "…<body>two<…", "…<body>three<…"]);
}

#[test]
fn notice_of_a_ban_does_not_overtake_its_authors_invitation() {
    let mut scenario = with_script(ScriptHook::Received, calls_service);
    invites_alice(&mut scenario, BOB);
    let ban =
        format!("<query xmlns='{MUC}#admin'><item jid='alice@a.example' affiliation='outcast'/></query>");
    scenario.sends(BOB, &format!("<iq type='set' id='b' to='{ROOM}'>{ban}</iq>"));
    scenario.assert_received(ALICE, &[]);
    assert_eq!(scenario.service_responds(), 2);
    scenario.assert_received(ALICE, &["…<invite…", "…affiliation='outcast'…"]);
}

#[test]
fn groupchat_message_does_not_overtake_its_authors_invitation() {
    let mut scenario = with_script(ScriptHook::Received, calls_service);
    joins(&mut scenario, ALICE, "alice");
    scenario.clear();
    invites_alice(&mut scenario, BOB);
    writes(&mut scenario, BOB, ROOM, "groupchat", "one");
    scenario.assert_received(ALICE, &[]);
    assert_eq!(scenario.service_responds(), 1);
    scenario.assert_received(ALICE, &["…<invite…", "…<body>one<…"]);
}

#[test]
fn slow_hook_holds_up_a_room_only_for_a_short_time() {
    let mut scenario = with_waiting_private_message();
    writes(&mut scenario, CAROL, ROOM, "groupchat", "one");
    writes(&mut scenario, ALICE, ROOM, "groupchat", "two");
    scenario.advance_time(2);
    scenario.assert_received(BOB, &[]);
    scenario.advance_time(2);
    scenario.assert_received(BOB, &["…<body>one<…", "…<body>two<…"]);
    assert!(scenario.limits_reached.concat().contains("private message"));
    assert_eq!(scenario.service_responds(), 1);
    scenario.assert_received(BOB, &["…<body>private<…"]);
}

#[test]
fn leaving_a_room_does_not_overtake_messages_that_wait() {
    let mut scenario = with_script(ScriptHook::RoomMessage, calls_service);
    joins(&mut scenario, CAROL, "carol");
    scenario.clear();
    for number in 0..100 {
        writes(&mut scenario, CAROL, ROOM, "groupchat", &format!("line{number}"));
    }
    scenario.sends(CAROL, &format!("<presence to='{ROOM}/carol' type='unavailable'/>"));
    // Her account retransmits all of them meanwhile.
    scenario.advance_time(6);
    assert_eq!(scenario.service_responds(), 100);
    let mut expected: Vec<_> = (0..100).map(|number| format!("…<body>line{number}<…")).collect();
    expected.push("<presence …type='unavailable'…".to_owned());
    scenario.assert_received(BOB, &expected.iter().map(String::as_str).collect::<Vec<_>>());
}

#[test]
fn changed_text_has_no_formatted_copy() {
    let mut scenario = with_script(ScriptHook::Sent, |call| call.set_body(Some("***")).map(|()| Value::Null));
    let html = "<html xmlns='http://jabber.org/protocol/xhtml-im'><body xmlns='http://www.w3.org/1999/xhtml'>casino</body></html>";
    scenario.sends(BOB, &format!("<message to='{ALICE}' type='chat'><body>casino</body>{html}</message>"));
    let got = scenario.take(ALICE).concat();
    assert!(got.contains("***") && !got.contains("casino"), "{got}");
}

#[test]
fn masked_quote_does_not_hide_the_reply() {
    let mut scenario =
        with_script(ScriptHook::Sent, |call| call.set_body(Some("> *\nno")).map(|()| Value::Null));
    let fallback = "<fallback xmlns='urn:xmpp:fallback:0'><body start='0' end='7'/></fallback>";
    let markup = "<markup xmlns='urn:xmpp:markup:0'><bquote start='0' end='7'/></markup>";
    let content = format!("<body>&gt; 4111\nno</body>{fallback}{markup}");
    scenario.sends(BOB, &format!("<message to='{ALICE}' type='chat'>{content}</message>"));
    let got = scenario.take(ALICE).concat();
    assert!(got.contains("<body start='0' end='4'/>") && !got.contains("end='7'"), "{got}");
}

/// The last step of each message from Bob to Alice.
fn traced(scenario: &mut Scenario) -> Vec<String> {
    let mut view = |own: &str, peer: &str| -> Option<TraceView> {
        scenario.admin_command(own, AdminCommand::Trace(TraceCommand { peer: peer.to_owned(), limit: 5 }))
    };
    let views = [view(BOB, "alice@a.example"), view(ALICE, "bob@b.example")];
    let (traces, _) = merge(views[0].as_ref(), views[1].as_ref(), 5);
    traces.iter().map(|trace| trace.steps.last().unwrap().reason.clone().unwrap_or_default()).collect()
}

#[test]
fn dropped_message_gets_no_error_and_shows_in_the_trace() {
    for hook in [ScriptHook::Sent, ScriptHook::Received] {
        let mut scenario = with_script(hook, |_| Ok(json!({ "drop": true })));
        writes(&mut scenario, BOB, "alice@a.example", "chat", "pills");
        scenario.advance_time(20);
        scenario.assert_received(ALICE, &[]);
        scenario.assert_received(BOB, &[]);
        assert_eq!(scenario.log("alice@a.example"), [""; 0]);
        let reason = "the script rule dropped it, without an error";
        assert_eq!(traced(&mut scenario), [reason], "{hook:?}");
        // The trace has begun a watch, which must not show the next drop a second time.
        writes(&mut scenario, BOB, "alice@a.example", "chat", "more");
        assert_eq!(traced(&mut scenario), [reason; 2], "{hook:?}");
        scenario.restarts();
        assert_eq!(traced(&mut scenario), [reason; 2], "{hook:?}");
    }
}

#[test]
fn outgoing_contact_requests_have_their_own_hook() {
    let request = "<presence to='alice@a.example' type='subscribe'/>";
    let mut scenario = with_script(ScriptHook::ContactRequest, contacts_only);
    scenario.sends(BOB, request);
    scenario.assert_received(BOB, &["<presence …type='error'…Contacts only.…"]);
    writes(&mut scenario, BOB, ALICE, "chat", "hello");
    scenario.assert_received(ALICE, &["…hello…"]);

    let mut scenario = with_script(ScriptHook::Sent, contacts_only);
    scenario.sends(BOB, request);
    scenario.assert_received(ALICE, &["<presence …type='subscribe'…"]);

    let mut scenario = with_script(ScriptHook::ContactRequest, calls_service);
    scenario.sends(BOB, request);
    writes(&mut scenario, BOB, ALICE, "chat", "hello");
    scenario.assert_received(ALICE, &[]);
    scenario.service_responds();
    scenario.assert_received(ALICE, &["<presence …type='subscribe'…", "…hello…"]);
}

fn two_an_hour(call: &mut HookCall) -> Result<Value, String> {
    let count = call.increment_at_host("far.example", Some(3_600.0))?;
    Ok(if count.as_u64() > Some(2) { json!({ "drop": true }) } else { Value::Null })
}

#[test]
fn accounts_of_a_host_share_a_counter() {
    let mut scenario = with_script(ScriptHook::Received, two_an_hour);
    let arrives = |scenario: &mut Scenario, to: &str| {
        let message =
            format!("<message from='x@far.example/x' to='{to}' type='headline'><body>hi</body></message>");
        scenario.dispatch(key(to), EntityEvent::Relay(Stanza::parse(&message).unwrap()));
        scenario.take(to).len()
    };
    assert_eq!([ALICE, CAROL, ALICE, BOB].map(|to| arrives(&mut scenario, to)), [1, 1, 0, 1]);
    assert_eq!(scenario.exports("a.example").1, ["data of scripts"]);
    scenario.reloads("a.example");
    assert_eq!(arrives(&mut scenario, CAROL), 0);
    scenario.advance_time(3_601);
    assert_eq!(arrives(&mut scenario, CAROL), 1);
}

#[test]
fn response_from_before_a_reload_decides_nothing_while_the_wall_clock_stands_still() {
    let mut scenario = with_script(ScriptHook::Sent, calls_service);
    scenario.enables_sm(ALICE, true);
    writes(&mut scenario, ALICE, BOB, "chat", "one");
    let earlier = std::mem::take(&mut scenario.calls);
    scenario.now.monotonic += 1;
    scenario.reloads("alice@a.example");
    let later = std::mem::replace(&mut scenario.calls, earlier);
    assert_eq!(scenario.service_responds(), 1);
    scenario.assert_received(BOB, &[]);
    scenario.calls = later;
    scenario.service_responds();
    scenario.assert_received(BOB, &["…<body>one…"]);
}

#[test]
fn counter_of_the_host_works_in_rooms() {
    let mut scenario = with_script(ScriptHook::RoomMessage, two_an_hour);
    writes(&mut scenario, BOB, ROOM, "groupchat", "one");
    scenario.assert_received(BOB, &["…<body>one…"]);
}

#[test]
fn groupchat_message_skips_the_hook_only_after_a_join() {
    let join = format!("<x xmlns='{MUC}'/>");
    let cases = [
        ("den@far.example", "", false),
        ("den@far.example/a", "", false),
        ("den@far.example/a", join.as_str(), true),
    ];
    for (to, content, arrives) in cases {
        let mut scenario = with_script(ScriptHook::Received, contacts_only);
        scenario.sends(ALICE, &format!("<presence to='{to}'>{content}</presence>"));
        scenario.arrives(&format!(
            "<message from='den@far.example/b' to='{ALICE}' type='groupchat'><body>pills</body></message>"
        ));
        assert_eq!(scenario.take(ALICE).concat().contains("pills"), arrives, "{to} {content}");
    }
}
