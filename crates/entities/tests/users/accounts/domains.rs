//! Stored domains: what a closed one refuses, the erasure of its accounts, and tenants.

use crate::scene::Scenario;
use stentor_engine::{Collection, CommandReply};
use stentor_entities::{DomainState, RemovalStep, erasure};

const ANNA: &str = "anna@t.example/x";
const BOB: &str = "bob@b.example/y";
const REMOVING: DomainState = DomainState::Removing(RemovalStep::Accounts);

fn scenario(clients: &[&str]) -> Scenario {
    let mut scenario = Scenario::federated(&[]);
    scenario.stores_domain("t.example", DomainState::Open);
    scenario.come_online(clients);
    scenario
}

fn message(to: &str, id: &str) -> String {
    format!("<message to='{to}' type='chat' id='{id}'><body>{id}</body></message>")
}

/// Asks the account to erase itself until it has. Returns the number of requests.
fn erases(scenario: &mut Scenario, account: &str) -> usize {
    (1..10)
        .find(|_| scenario.command(account, erasure::erase_all_command()) == CommandReply::Done)
        .expect("it ends")
}

#[test]
fn only_a_removal_erases() {
    let mut scene = scenario(&[ANNA, BOB]);
    for state in [DomainState::Adding, DomainState::Open, DomainState::Closed, DomainState::Removed] {
        scene.stores_domain("t.example", state);
        for account in ["anna@t.example", "bob@b.example"] {
            assert_eq!(
                scene.command(account, erasure::erase_all_command()),
                CommandReply::Failed,
                "{state:?}"
            );
            assert_eq!(scene.records(account, Collection("account")), 1);
        }
    }
}

#[test]
fn erasure_waits_until_sent_messages_arrive() {
    let mut scene = scenario(&[ANNA, BOB]);
    scene.loses_forwards = true;
    scene.sends(ANNA, &message("bob@b.example", "last"));
    scene.stores_domain("t.example", REMOVING);
    for _ in 0..5 {
        assert_eq!(scene.command("anna@t.example", erasure::erase_all_command()), CommandReply::Exists);
    }
    assert_eq!(scene.log("anna@t.example").len(), 1);
    scene.loses_forwards = false;
    scene.advance_time(6);
    scene.assert_received(BOB, &["<message…<body>last</body>…"]);
    erases(&mut scene, "anna@t.example");
    assert_eq!(
        (scene.log("anna@t.example").len(), scene.records("anna@t.example", Collection("account"))),
        (0, 0)
    );
}

/// The account is lost after each request. Each waiting message causes one error all the same.
#[test]
fn waiting_messages_return_once() {
    let mut scene = scenario(&[BOB]);
    scene.account("away@t.example");
    scene.sends(BOB, &message("away@t.example", "near"));
    scene.arrives("<message from='romeo@far.example/z' to='away@t.example' type='chat' id='far'><body>far</body></message>");
    scene.stores_domain("t.example", REMOVING);
    assert_eq!(scene.command("away@t.example", erasure::erase_all_command()), CommandReply::Exists);
    scene.reaches("far.example");
    let sent = scene.sent_to_remote();
    assert!(
        matches!(&sent[..], [error] if error.contains("id='far'") && error.contains("<gone")),
        "{sent:?}"
    );
    for _ in 0..3 {
        scene.reloads("away@t.example");
        scene.command("away@t.example", erasure::erase_all_command());
    }
    assert_eq!(erases(&mut scene, "away@t.example"), 1);
    scene.assert_received(BOB, &["<message…id='near'…<gone…"]);
    assert_eq!(scene.sent_to_remote(), [""; 0]);
}

/// Between its removal and its erasure, the store still lists the account.
#[test]
fn half_erased_account_stays_listed() {
    let mut scene = scenario(&[ANNA]);
    scene.stores_domain("t.example", REMOVING);
    assert_eq!(scene.command("anna@t.example", erasure::erase_all_command()), CommandReply::Exists);
    let listed = |scene: &Scenario| {
        scene
            .memory
            .index_entries(&stentor_store::OwnerList::AccountsOf("t.example".into()), None, usize::MAX)
            .len()
    };
    assert_eq!(
        (scene.command("anna@t.example", stentor_engine::EntityCommand::Describe), listed(&scene)),
        (CommandReply::NotFound, 1)
    );
    erases(&mut scene, "anna@t.example");
    assert_eq!(listed(&scene), 0);
}

#[test]
fn closed_domain_returns_errors_to_other_servers() {
    let mut scene = scenario(&[ANNA]);
    scene.stores_domain("t.example", DomainState::Closed);
    scene.arrives("<message from='romeo@far.example/z' to='anna@t.example' type='chat' id='1'><body>far</body></message>");
    scene.reaches("far.example");
    let sent = scene.sent_to_remote();
    assert!(matches!(&sent[..], [error] if error.contains("<recipient-unavailable")), "{sent:?}");
}

/// Another member may already know that the domain is open.
#[test]
fn domain_that_is_being_added_is_local() {
    let mut scene = scenario(&[BOB]);
    scene.stores_domain("new.example", DomainState::Adding);
    scene.come_online(&["nina@new.example/x"]);
    scene.sends(BOB, &message("nina@new.example", "hello"));
    scene.assert_received("nina@new.example/x", &["<message…<body>hello</body>…"]);
}

#[test]
fn other_tenants_are_strangers() {
    let mut scene = scenario(&[ANNA, BOB, "alice@a.example/z"]);
    scene.hosts_mut().federation.as_mut().unwrap().accepts_non_contacts = false;
    scene.reconfigures();
    scene.sends(ANNA, &message("bob@b.example", "tenant"));
    scene.assert_received(ANNA, &["<message…<service-unavailable…"]);
    scene.sends("alice@a.example/z", &message("bob@b.example", "host"));
    scene.assert_received(BOB, &["<message…<body>host</body>…"]);
}
