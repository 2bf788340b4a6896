//! Each way into a room against each way to lose access to it.

use super::subscribers::{request, texts};
use super::{A, B, C, R, administers, configures, discovers_room, join, says};
use serde_json::{Value, json};
use stentor_engine::EntityCommand;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::scripts::LoginClaims;
use stentor_entity_core::scripts::{HookCall, ScriptHook, WebRequest};
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_entity_core::{DomainState, HostRules};
use stentor_scenarios::{Scenario, webhook};

pub(super) const CAROL: &str = "carol@a.example";

pub(super) type Step = fn(&mut Scenario);

/// A hook `room_enter` that admits Alice, and whoever has the claim `may`.
pub(super) fn claim_rule(call: &mut HookCall) -> Result<Value, String> {
    let is_admitted = call.context["person"] == "alice@a.example" || call.context["claims"]["may"] == true;
    Ok(if is_admitted { Value::Null } else { json!({ "refuse": "No.", "condition": "forbidden" }) })
}

fn installs_script(scenario: &mut Scenario) {
    scenario.installs_script(ScriptHook::RoomEnter, claim_rule);
}

pub(super) fn has_claim(scenario: &mut Scenario, account: &str, may: bool) {
    scenario.command(
        account,
        EntityCommand::Request(LoginClaims { json: json!({ "may": may }).to_string() }.to_iq()),
    );
}

fn sets_rules(scenario: &mut Scenario, host: &str, change: impl FnOnce(&mut HostRules)) {
    let mut rules = HostRules::empty(host);
    change(&mut rules);
    scenario.hosts_mut().domains.set_rules(&rules);
    scenario.reconfigures();
}

fn bans_at(scenario: &mut Scenario, host: &str) {
    sets_rules(scenario, host, |rules| rules.banned = [CAROL.to_owned()].into());
}

fn lists_carol(scenario: &mut Scenario) {
    let entries = [HostRules::block_list_entry(CAROL)].into();
    sets_rules(scenario, HostRules::LISTS, |rules| rules.lists = [("spam".to_owned(), entries)].into());
}

fn affiliates(scenario: &mut Scenario, affiliation: &str) {
    administers(scenario, A, "set", &format!("<item jid='{CAROL}' affiliation='{affiliation}'/>"));
}

/// Alice's room has the subject `secret`, and a message with that text.
pub(super) fn new_scenario() -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.changes_profile(|profile| profile.has_provider = true);
    scenario.come_online(&[A, B, C]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    scenario.sends(A, &format!("<message to='{R}' type='groupchat'><subject>secret</subject></message>"));
    scenario.sends(A, &says("secret"));
    scenario
}

/// The ways in which Carol would get the text `secret`.
const ENTRANCES: &[(&str, Step)] = &[
    ("join", |scenario| scenario.sends(C, &join("carol"))),
    ("subscribe", |scenario| scenario.sends(C, &request("nick='carol'", &["messages"]))),
    ("subscription by a moderator", |scenario| {
        scenario.sends(A, &request("nick='carol' jid='carol@a.example'", &["messages"]))
    }),
    ("archive", |scenario| {
        scenario.sends(C, &format!("<iq type='set' id='m' to='{R}'><query xmlns='urn:xmpp:mam:2'/></iq>"))
    }),
    ("subject", |scenario| scenario.sends(C, &discovers_room())),
];

/// The ways in which Carol would get it as a member.
const MEMBER_ENTRANCES: &[(&str, Step)] = &[
    ("subscription of members", |scenario| configures(scenario, A, &[("subscribemembers", "1")])),
    ("mention", |scenario| {
        let mention = format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{CAROL}'/>");
        scenario
            .sends(A, &format!("<message to='{R}' type='groupchat'><body>secret</body>{mention}</message>"));
    }),
];

/// Each rule, whether it admits Carol without an affiliation, and whether it admits her as a member.
const RULES: &[(&str, Step, bool, bool)] = &[
    ("no rule", |_| {}, true, true),
    ("ban from the room", |scenario| affiliates(scenario, "outcast"), false, false),
    ("members only", |scenario| configures(scenario, A, &[("membersonly", "1")]), false, true),
    ("ban at the host", |scenario| bans_at(scenario, "a.example"), false, false),
    ("ban at another host", |scenario| bans_at(scenario, "b.example"), true, true),
    ("ban at the server", |scenario| bans_at(scenario, HostRules::ALL), false, false),
    ("block list", lists_carol, false, true),
    (
        "script, and a moderator's claim",
        |scenario| {
            has_claim(scenario, "alice@a.example", true);
            installs_script(scenario);
        },
        false,
        false,
    ),
    (
        "script, and her claim",
        |scenario| {
            has_claim(scenario, CAROL, true);
            installs_script(scenario);
        },
        true,
        true,
    ),
];

pub(super) fn gets_secret(scenario: &mut Scenario) -> bool {
    scenario.sends(A, &says("secret again"));
    let got = scenario.take(C).concat();
    assert!(!got.contains("urn:stentor"), "{got}");
    got.contains("secret")
}

#[test]
fn each_entrance_applies_each_rule() {
    for (rule, applies, admits_stranger, admits_member) in RULES {
        for (is_member, expected, further) in
            [(false, admits_stranger, &[][..]), (true, admits_member, MEMBER_ENTRANCES)]
        {
            for (entrance, enters) in ENTRANCES.iter().chain(further) {
                let mut scenario = new_scenario();
                if is_member {
                    affiliates(&mut scenario, "member");
                }
                applies(&mut scenario);
                enters(&mut scenario);
                assert_eq!(gets_secret(&mut scenario), *expected, "{entrance}, {rule}, member: {is_member}");
            }
        }
    }
}

#[test]
fn each_entrance_waits_for_a_web_service() {
    for may in [false, true] {
        for (entrance, enters) in ENTRANCES.iter().chain(MEMBER_ENTRANCES) {
            let mut scenario = new_scenario();
            affiliates(&mut scenario, "member");
            has_claim(&mut scenario, CAROL, may);
            scenario.installs_script(ScriptHook::RoomEnter, |call| {
                call.call_service(WebRequest { service: "service".to_owned(), body: Value::Null })?;
                claim_rule(call)
            });
            enters(&mut scenario);
            assert!(!scenario.take(C).concat().contains("secret"), "{entrance}");
            assert!(scenario.service_responds() > 0, "{entrance}");
            assert_eq!(gets_secret(&mut scenario), may, "{entrance}");
        }
    }
}

#[test]
fn reading_has_no_effects_of_the_script() {
    let mut scenario = new_scenario();
    scenario.installs_script(ScriptHook::RoomEnter, |call| {
        Ok(if call.increment("calls", None)? > 1 { json!({ "refuse": "Only once." }) } else { Value::Null })
    });
    for _ in 0..2 {
        scenario.sends(C, &discovers_room());
        assert!(gets_secret(&mut scenario));
    }
    scenario.sends(C, &join("carol"));
    assert!(gets_secret(&mut scenario));
    scenario.sends(B, &join("bob"));
    scenario.assert_received(B, &["…Only once.…"]);
}

#[test]
fn failed_join_gets_no_affiliation_from_a_script() {
    let is_member = |scenario: &mut Scenario| {
        scenario.clear();
        administers(scenario, A, "get", "<item affiliation='member'/>");
        scenario.take(A).concat().contains(CAROL)
    };
    for (settings, nick, condition) in [
        (&[("roomsecret", "x")][..], "carol", "not-authorized"),
        (&[("maxusers", "1")][..], "carol", "service-unavailable"),
        (&[][..], "ann", "conflict"),
    ] {
        let mut scenario = new_scenario();
        configures(&mut scenario, A, &[("membersonly", "1")]);
        configures(&mut scenario, A, settings);
        scenario.installs_script(ScriptHook::RoomEnter, |_| Ok(json!({ "affiliation": "member" })));
        scenario.sends(C, &join(nick));
        assert!(scenario.take(C).concat().contains(condition), "{condition}");
        assert!(!is_member(&mut scenario), "{condition}");

        configures(&mut scenario, A, &[("roomsecret", ""), ("maxusers", "none")]);
        scenario.sends(C, &join("carol"));
        assert!(is_member(&mut scenario), "{condition}");
    }
}

#[test]
fn webhook_names_no_banned_member_as_absent() {
    let mut scenario = new_scenario();
    affiliates(&mut scenario, "member");
    administers(&mut scenario, A, "set", "<item jid='bob@b.example' affiliation='member'/>");
    scenario.has_webhooks(&[webhook("all", &[WebhookEventKind::RoomMessageOffline])]);
    bans_at(&mut scenario, "a.example");
    scenario.sends(A, &says("1"));
    assert_eq!(scenario.receives("all")[0]["data"]["absent"], json!(["bob@b.example"]));
}

#[test]
fn each_rule_ends_a_subscription() {
    for (rule, applies, admits, _) in RULES {
        for is_reloaded in [false, true] {
            let mut scenario = new_scenario();
            scenario.sends(C, &request("nick='carol'", &["messages"]));
            applies(&mut scenario);
            if is_reloaded {
                scenario.room_dies(R);
            }
            // Scripts decide after a round trip to the account, which any event of the room starts.
            if rule.starts_with("script") {
                scenario.sends(A, &discovers_room());
            }
            assert_eq!(gets_secret(&mut scenario), *admits, "{rule}, reloaded: {is_reloaded}");
            scenario.clear();
            scenario.sends(C, &says("mine"));
            assert_eq!(texts(&mut scenario, A) == "mine", *admits, "{rule}, reloaded: {is_reloaded}");
        }
    }
}

#[test]
fn ban_and_block_list_remove_an_occupant_before_the_next_message() {
    let rules: [Step; 2] = [
        |scenario| bans_at(scenario, "a.example"),
        |scenario| {
            affiliates(scenario, "member");
            lists_carol(scenario);
            affiliates(scenario, "none");
        },
    ];
    for applies in rules {
        let mut scenario = new_scenario();
        scenario.sends(C, &join("carol"));
        scenario.clear();
        applies(&mut scenario);
        scenario.sends(A, &says("later"));
        let got = scenario.take(C).concat();
        assert!(got.contains("<status code='307'/>") && !got.contains("later"), "{got}");
    }
}

#[test]
fn room_of_a_closed_domain_accepts_no_message_of_a_subscriber() {
    let at_tenant = |stanza: String| stanza.replace(R, "coven@rooms.t.example");
    let mut scenario = Scenario::new();
    scenario.stores_domain("t.example", DomainState::Open);
    scenario.come_online(&["tina@t.example/x", B]);
    scenario.sends("tina@t.example/x", &at_tenant(request("nick='tina'", &["messages"])));
    scenario.sends(B, &at_tenant(request("nick='bob'", &["messages"])));
    scenario.stores_domain("t.example", DomainState::Closed);
    scenario.clear();
    scenario.sends(B, &at_tenant(says("1")));
    scenario.assert_received(B, &["…type='error'…<recipient-unavailable …"]);
    scenario.stores_domain("t.example", DomainState::Open);
    scenario.sends(B, &at_tenant(says("2")));
    assert_eq!(texts(&mut scenario, B), "[2]");
}

#[test]
fn changed_claims_end_a_subscription_and_refuse_a_new_nickname() {
    let mut scenario = new_scenario();
    has_claim(&mut scenario, CAROL, true);
    installs_script(&mut scenario);
    scenario.sends(C, &request("nick='carol'", &["messages"]));
    scenario.sends(C, &join("carol"));
    scenario.sends(C, &format!("<presence to='{R}/caro'/>"));
    assert!(scenario.take(C).concat().contains("code='303'"));
    has_claim(&mut scenario, CAROL, false);
    scenario.assert_received(C, &["…<unsubscribe …You no longer get the messages…"]);
    scenario.sends(C, &format!("<presence to='{R}/c'/>"));
    scenario.assert_received(C, &["<presence …type='error'>…<forbidden …"]);
}

/// The script reads `exp` only to show whether the room asks it.
#[test]
fn token_that_differs_only_in_times_and_ids_causes_no_check() {
    let mut scenario = new_scenario();
    scenario.installs_script(ScriptHook::RoomEnter, |call| {
        let is_renewed = call.context["claims"]["exp"] == 2;
        Ok(if is_renewed { json!({ "refuse": "No.", "condition": "forbidden" }) } else { Value::Null })
    });
    let logs_in = |scenario: &mut Scenario, claims: Value| {
        scenario.command(CAROL, EntityCommand::Request(LoginClaims { json: claims.to_string() }.to_iq()));
    };
    logs_in(&mut scenario, json!({ "plan": "gold", "exp": 1, "jti": "a" }));
    scenario.sends(C, &request("nick='carol'", &["messages"]));
    scenario.clear();
    logs_in(&mut scenario, json!({ "plan": "gold", "exp": 2, "iat": 1, "jti": "b" }));
    scenario.assert_received(C, &[]);
    logs_in(&mut scenario, json!({ "plan": "free", "exp": 2, "iat": 1, "jti": "b" }));
    scenario.assert_received(C, &["…<unsubscribe …"]);
}

/// The message is the room's first event under the script. Carol has the claim, and Bob has not.
#[test]
fn message_waits_until_a_changed_script_has_decided_about_subscribers() {
    for is_room_lost in [false, true] {
        let mut scenario = Scenario::archiving();
        // Only the accounts of a host with a provider have claims.
        scenario.changes_profile(|profile| profile.has_provider = true);
        let mut scenario = super::subscribers::subscribed(scenario, &[]);
        has_claim(&mut scenario, CAROL, true);
        scenario.sends(C, &request("nick='carol'", &["messages"]));
        scenario.clear();
        installs_script(&mut scenario);
        scenario.unreachable = is_room_lost.then(|| scenario.key_of("bob@b.example"));
        scenario.sends(A, &says("1"));
        assert_eq!(texts(&mut scenario, C), "[1]");
        if is_room_lost {
            scenario.unreachable = None;
            scenario.room_dies(R);
            scenario.wakes_room(R);
        }
        scenario.advance_time(20);
        let got = scenario.take(B).concat();
        assert!(got.contains("You no longer get the messages") && !got.contains("<body>1</body>"), "{got}");
    }
}

/// The account retries after these errors if they come from an overloaded server, or a room that cannot be loaded.
#[test]
fn script_refusal_with_a_temporary_condition_reaches_the_client() {
    fn fails(_: &mut HookCall) -> Result<Value, String> {
        Err("The service is down.".to_owned())
    }
    fn refuses(_: &mut HookCall) -> Result<Value, String> {
        Ok(json!({ "refuse": "The match is full.", "condition": "resource-constraint" }))
    }
    let check = |mut scenario: Scenario, condition: &str| {
        let error = format!("<presence …type='error'>…<{condition} …");
        let requests = [(C, join("carol")), (A, format!("<presence to='{R}/anne'/>")), (A, join("anne"))];
        for (client, request) in requests {
            scenario.clear();
            scenario.sends(client, &request);
            scenario.assert_received(client, &[error.as_str()]);
        }
        scenario.sends(A, &says("still here"));
        assert!(scenario.take(A).concat().contains("<body>still here</body>"));
    };
    let mut scenario = new_scenario();
    scenario.installs_script(ScriptHook::RoomEnter, fails);
    check(scenario, "internal-server-error");
    let mut scenario = new_scenario();
    scenario.installs_script(ScriptHook::RoomEnter, refuses);
    check(scenario, "resource-constraint");
}
