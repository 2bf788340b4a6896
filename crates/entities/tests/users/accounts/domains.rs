//! Stored domains: what a closed one refuses, the erasure of its accounts, and tenants.

use crate::scene::Scene;
use stentor_engine::{Collection, Reply};
use stentor_entities::{RemovalStep, State, erasure};

const ANNA: &str = "anna@t.example/x";
const BOB: &str = "bob@b.example/y";
const REMOVING: State = State::Removing(RemovalStep::Accounts);

fn scene(clients: &[&str]) -> Scene {
    let mut scene = Scene::federated(&[]);
    scene.stores_domain("t.example", State::Open);
    scene.come_online(clients);
    scene
}

fn message(to: &str, id: &str) -> String {
    format!("<message to='{to}' type='chat' id='{id}'><body>{id}</body></message>")
}

/// Asks the account to erase itself until it has. Returns the number of requests.
fn erases(scene: &mut Scene, account: &str) -> usize {
    (1..10).find(|_| scene.command(account, erasure::all()) == Reply::Done).expect("it ends")
}

#[test]
fn only_a_removal_erases() {
    let mut scene = scene(&[ANNA, BOB]);
    for state in [State::Adding, State::Open, State::Closed, State::Removed] {
        scene.stores_domain("t.example", state);
        for account in ["anna@t.example", "bob@b.example"] {
            assert_eq!(scene.command(account, erasure::all()), Reply::Failed, "{state:?}");
            assert_eq!(scene.records(account, Collection("account")), 1);
        }
    }
}

#[test]
fn erasure_waits_until_sent_messages_arrive() {
    let mut scene = scene(&[ANNA, BOB]);
    scene.loses_forwards = true;
    scene.sends(ANNA, &message("bob@b.example", "last"));
    scene.stores_domain("t.example", REMOVING);
    for _ in 0..5 {
        assert_eq!(scene.command("anna@t.example", erasure::all()), Reply::Exists);
    }
    assert_eq!(scene.log("anna@t.example").len(), 1);
    scene.loses_forwards = false;
    scene.passes(6);
    scene.gets(BOB, &["<message…<body>last</body>…"]);
    erases(&mut scene, "anna@t.example");
    assert_eq!(
        (scene.log("anna@t.example").len(), scene.records("anna@t.example", Collection("account"))),
        (0, 0)
    );
}

/// The account is lost after each request. Each waiting message causes one error all the same.
#[test]
fn waiting_messages_return_once() {
    let mut scene = scene(&[BOB]);
    scene.account("away@t.example");
    scene.sends(BOB, &message("away@t.example", "near"));
    scene.arrives("<message from='romeo@far.example/z' to='away@t.example' type='chat' id='far'><body>far</body></message>");
    scene.stores_domain("t.example", REMOVING);
    assert_eq!(scene.command("away@t.example", erasure::all()), Reply::Exists);
    scene.reaches("far.example");
    let sent = scene.sent_away();
    assert!(
        matches!(&sent[..], [error] if error.contains("id='far'") && error.contains("<gone")),
        "{sent:?}"
    );
    for _ in 0..3 {
        scene.reloads("away@t.example");
        scene.command("away@t.example", erasure::all());
    }
    assert_eq!(erases(&mut scene, "away@t.example"), 1);
    scene.gets(BOB, &["<message…id='near'…<gone…"]);
    assert_eq!(scene.sent_away(), [""; 0]);
}

/// Between its removal and its erasure, the store still lists the account.
#[test]
fn half_erased_account_stays_listed() {
    let mut scene = scene(&[ANNA]);
    scene.stores_domain("t.example", REMOVING);
    assert_eq!(scene.command("anna@t.example", erasure::all()), Reply::Exists);
    let listed = |scene: &Scene| {
        scene.memory.marks(&stentor_store::List::AccountsOf("t.example".into()), None, usize::MAX).len()
    };
    assert_eq!(
        (scene.command("anna@t.example", stentor_engine::Command::Describe), listed(&scene)),
        (Reply::NotFound, 1)
    );
    erases(&mut scene, "anna@t.example");
    assert_eq!(listed(&scene), 0);
}

#[test]
fn closed_domain_returns_errors_to_other_servers() {
    let mut scene = scene(&[ANNA]);
    scene.stores_domain("t.example", State::Closed);
    scene.arrives("<message from='romeo@far.example/z' to='anna@t.example' type='chat' id='1'><body>far</body></message>");
    scene.reaches("far.example");
    let sent = scene.sent_away();
    assert!(matches!(&sent[..], [error] if error.contains("<recipient-unavailable")), "{sent:?}");
}

/// Another member may already know that the domain is open.
#[test]
fn domain_that_is_being_added_is_local() {
    let mut scene = scene(&[BOB]);
    scene.stores_domain("new.example", State::Adding);
    scene.come_online(&["nina@new.example/x"]);
    scene.sends(BOB, &message("nina@new.example", "hello"));
    scene.gets("nina@new.example/x", &["<message…<body>hello</body>…"]);
}

#[test]
fn other_tenants_are_strangers() {
    let mut scene = scene(&[ANNA, BOB, "alice@a.example/z"]);
    scene.hosts_mut().federation.as_mut().unwrap().takes_strangers = false;
    scene.reconfigures();
    scene.sends(ANNA, &message("bob@b.example", "tenant"));
    scene.gets(ANNA, &["<message…<service-unavailable…"]);
    scene.sends("alice@a.example/z", &message("bob@b.example", "host"));
    scene.gets(BOB, &["<message…<body>host</body>…"]);
}
