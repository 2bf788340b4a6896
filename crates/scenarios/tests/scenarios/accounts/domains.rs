//! Stored domains: what a closed one refuses, the erasure of its accounts, and tenants.

use std::assert_matches;
use stentor_engine::{Collection, CommandReply};
use stentor_entity_core::{DomainState, RemovalStep, erasure};
use stentor_scenarios::Scenario;

const ANNA: &str = "anna@t.example/x";
const BOB: &str = "bob@b.example/y";
const REMOVING: DomainState = DomainState::Removing(RemovalStep::Accounts);

fn new_scenario(clients: &[&str]) -> Scenario {
    let mut scenario = Scenario::federated(&[]);
    scenario.stores_domain("t.example", DomainState::Open);
    scenario.come_online(clients);
    scenario
}

fn message(to: &str, id: &str) -> String {
    format!("<message to='{to}' type='chat' id='{id}'><body>{id}</body></message>")
}

/// Sends the erase command until the account is erased. Returns the number of requests.
fn erases(scenario: &mut Scenario, account: &str) -> usize {
    (1..10)
        .find(|_| scenario.command(account, erasure::erase_all_command()) == CommandReply::Done)
        .expect("it ends")
}

#[test]
fn accounts_are_erased_only_during_domain_removal() {
    let mut scenario = new_scenario(&[ANNA, BOB]);
    for state in [DomainState::Adding, DomainState::Open, DomainState::Closed, DomainState::Removed] {
        scenario.stores_domain("t.example", state);
        for account in ["anna@t.example", "bob@b.example"] {
            assert_eq!(
                scenario.command(account, erasure::erase_all_command()),
                CommandReply::Failed,
                "{state:?}"
            );
            assert_eq!(scenario.records(account, Collection("account")), 1);
        }
    }
}

#[test]
fn closed_domain_refuses_contact_requests() {
    let mut scenario = new_scenario(&[ANNA, BOB]);
    scenario.stores_domain("t.example", DomainState::Closed);
    scenario.sends(BOB, "<presence to='anna@t.example' type='subscribe'/>");
    let got = scenario.take(BOB).concat();
    assert!(got.contains("This domain is closed."), "{got}");
    assert_eq!(scenario.records("anna@t.example", Collection("roster")), 0);
}

#[test]
fn erasure_waits_until_sent_messages_arrive() {
    let mut scenario = new_scenario(&[ANNA, BOB]);
    scenario.loses_forwards = true;
    scenario.sends(ANNA, &message("bob@b.example", "last"));
    scenario.stores_domain("t.example", REMOVING);
    for _ in 0..5 {
        assert_eq!(scenario.command("anna@t.example", erasure::erase_all_command()), CommandReply::Exists);
    }
    assert_eq!(scenario.log("anna@t.example").len(), 1);
    scenario.loses_forwards = false;
    scenario.advance_time(6);
    scenario.assert_received(BOB, &["<message…<body>last</body>…"]);
    erases(&mut scenario, "anna@t.example");
    assert_eq!(
        (scenario.log("anna@t.example").len(), scenario.records("anna@t.example", Collection("account"))),
        (0, 0)
    );
}

/// The account is reloaded after each request. Each offline message still causes exactly one error.
#[test]
fn offline_messages_bounce_once() {
    let mut scenario = new_scenario(&[BOB]);
    scenario.account("away@t.example");
    scenario.sends(BOB, &message("away@t.example", "near"));
    scenario.arrives("<message from='romeo@far.example/z' to='away@t.example' type='chat' id='far'><body>far</body></message>");
    scenario.stores_domain("t.example", REMOVING);
    assert_eq!(scenario.command("away@t.example", erasure::erase_all_command()), CommandReply::Exists);
    scenario.reaches("far.example");
    let sent = scenario.sent_to_remote();
    assert_matches!(&sent[..], [error] if error.contains("id='far'") && error.contains("<gone"));
    for _ in 0..3 {
        scenario.reloads("away@t.example");
        scenario.command("away@t.example", erasure::erase_all_command());
    }
    assert_eq!(erases(&mut scenario, "away@t.example"), 1);
    scenario.assert_received(BOB, &["<message…id='near'…<gone…"]);
    assert_eq!(scenario.sent_to_remote(), [""; 0]);
}

/// Between its removal and its erasure, the store still lists the account.
#[test]
fn half_erased_account_stays_listed() {
    let mut scenario = new_scenario(&[ANNA]);
    scenario.stores_domain("t.example", REMOVING);
    assert_eq!(scenario.command("anna@t.example", erasure::erase_all_command()), CommandReply::Exists);
    let listed = |scenario: &Scenario| {
        scenario
            .memory
            .index_entries(&stentor_store::OwnerList::AccountsOf("t.example".into()), None, usize::MAX)
            .len()
    };
    assert_eq!(
        (scenario.command("anna@t.example", stentor_engine::EntityCommand::Describe), listed(&scenario)),
        (CommandReply::NotFound, 1)
    );
    erases(&mut scenario, "anna@t.example");
    assert_eq!(listed(&scenario), 0);
}

#[test]
fn closed_domain_returns_errors_to_other_servers() {
    let mut scenario = new_scenario(&[ANNA]);
    scenario.stores_domain("t.example", DomainState::Closed);
    scenario.arrives("<message from='romeo@far.example/z' to='anna@t.example' type='chat' id='1'><body>far</body></message>");
    scenario.reaches("far.example");
    let sent = scenario.sent_to_remote();
    assert_matches!(&sent[..], [error] if error.contains("<recipient-unavailable"));
}

/// Another member may already know that the domain is open.
#[test]
fn domain_that_is_being_added_is_local() {
    let mut scenario = new_scenario(&[BOB]);
    scenario.stores_domain("new.example", DomainState::Adding);
    scenario.come_online(&["nina@new.example/x"]);
    scenario.sends(BOB, &message("nina@new.example", "hello"));
    scenario.assert_received("nina@new.example/x", &["<message…<body>hello</body>…"]);
}

#[test]
fn other_tenants_count_as_non_contacts() {
    let mut scenario = new_scenario(&[ANNA, BOB, "alice@a.example/z"]);
    scenario.hosts_mut().federation.as_mut().unwrap().accepts_non_contacts = false;
    scenario.reconfigures();
    scenario.sends(ANNA, &message("bob@b.example", "tenant"));
    scenario.assert_received(ANNA, &["<message…<service-unavailable…"]);
    scenario.sends("alice@a.example/z", &message("bob@b.example", "host"));
    scenario.assert_received(BOB, &["<message…<body>host</body>…"]);
}

#[test]
fn other_tenants_count_as_non_contacts_without_federation() {
    let mut scenario = new_scenario(&[ANNA, BOB, "alice@a.example/z"]);
    scenario.hosts_mut().federation = None;
    scenario.hosts_mut().accepts_other_tenants = false;
    scenario.reconfigures();
    scenario.sends(ANNA, &message("bob@b.example", "tenant"));
    scenario.assert_received(ANNA, &["<message…<service-unavailable…"]);
    scenario.sends("alice@a.example/z", &message("bob@b.example", "host"));
    scenario.assert_received(BOB, &["<message…<body>host</body>…"]);
}

#[test]
fn retransmitted_message_does_not_reach_a_domain_that_was_added_again() {
    let mut scenario = new_scenario(&[ANNA, BOB]);
    scenario.sends(BOB, &message("anna@t.example", "old"));
    scenario.assert_received(ANNA, &["<message…<body>old</body>…"]);
    scenario.closes(ANNA);
    scenario.stores_domain("t.example", REMOVING);
    erases(&mut scenario, "anna@t.example");
    scenario.assert_received(BOB, &[]);
    scenario.stores_domain("t.example", DomainState::Open);
    scenario.restarts();
    scenario.come_online(&[ANNA]);
    scenario.wakes_all();
    let got = scenario.take(ANNA).concat();
    assert!(!got.contains("<body>old</body>"), "{got}");
}
