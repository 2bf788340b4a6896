//! One member dies, and the other takes over.

use super::client::Client;
use super::pair::{A, ARBITERS, B, Member, Pair, pair};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use stentor_engine::{Command, Key, Reply, Slot, Table, TableChange};
use stentor_runtime::Report;
use stentor_xmpp::BareJid;

const ROMEO: &str = "romeo@a.example";
const JULIET: &str = "juliet@a.example";
const MERCUTIO: &str = "mercutio@a.example";

async fn ask(member: &Member, user: &str, command: Command) -> Option<Reply> {
    let key = Key::User(BareJid::parse(user).expect("a JID"));
    member.runtime.administration().ask(key, command).await
}

/// Two members. Member A owns all slots. Juliet has both of the others as contacts.
async fn friends() -> Pair {
    let pair = pair().await;
    for user in [ROMEO, JULIET, MERCUTIO] {
        let create = Command::CreateAccount("{\"v\":1}".into());
        assert_eq!(ask(&pair.a, user, create).await, Some(Reply::Done));
    }
    for (user, contact) in [(ROMEO, JULIET), (JULIET, ROMEO), (MERCUTIO, JULIET), (JULIET, MERCUTIO)] {
        let jid = BareJid::parse(contact).expect("a JID");
        let add = Command::AddContact { jid, name: String::new() };
        assert_eq!(ask(&pair.a, user, add).await, Some(Reply::Done));
    }
    pair
}

/// Member A dies, and member B takes over its slots.
async fn dies(pair: &mut Pair) {
    pair.dead.store(A.0, Ordering::Relaxed);
    let slots: Arc<[Slot]> = Slot::all().collect();
    let (mut table, moves) = (Table::clone(&pair.table), slots.iter().map(|slot| (*slot, B)).collect());
    let change = TableChange { base: table.version(), removed: vec![A], moves, ..TableChange::default() };
    table.apply(&change).expect("made from this version");
    let table = Arc::new(table);
    let shared = pair.b.runtime.shared();
    shared.install(&table);
    shared.gone(A);
    for _ in 0..ARBITERS {
        while !matches!(pair.b.reports.recv().await, Some(Report::HandedOver { version: 4, .. })) {}
    }
    shared.gathered(&slots);
}

fn unavailable(heard: &[String]) -> Vec<&str> {
    let gone = heard.iter().filter(|stanza| stanza.contains("type='unavailable'"));
    let mut from: Vec<&str> =
        gone.filter_map(|stanza| stanza.split("from='").nth(1)?.split('\'').next()).collect();
    // A contact who is offline answers the probe of a login with the bare address. That answer can come at any time.
    from.retain(|from| from.contains('/'));
    from.sort_unstable();
    from
}

#[actix_rt::test]
async fn contacts_learn_once_which_clients_were_lost() {
    let mut pair = friends().await;
    let mut juliet = Client::online(&pair.b, JULIET, "balcony").await;
    let mut romeo = Client::online(&pair.b, ROMEO, "orchard").await;
    juliet.hears("romeo@a.example/orchard").await;
    let _home = Client::online(&pair.a, ROMEO, "home").await;
    juliet.hears("romeo@a.example/home").await;
    // Mercutio has no other client. After the death of member A, only a record shows that he was available.
    let _street = Client::online(&pair.a, MERCUTIO, "street").await;
    juliet.hears("mercutio@a.example/street").await;

    dies(&mut pair).await;
    romeo.hears("attached").await;
    let mut heard = Vec::new();
    while unavailable(&heard).len() < 2 {
        heard.extend(juliet.hears("type='unavailable'").await);
    }
    romeo.says(&format!("<message to='{JULIET}'><body>It is the east</body></message>")).await;
    heard.extend(juliet.hears("It is the east").await);
    assert_eq!(unavailable(&heard), ["mercutio@a.example/street", "romeo@a.example/home"]);
}

#[actix_rt::test]
async fn question_to_a_dead_member_fails_at_once() {
    let pair = friends().await;
    pair.dead.store(A.0, Ordering::Relaxed);
    let administration = pair.b.runtime.administration();
    let key = Key::User(BareJid::parse(ROMEO).expect("a JID"));
    let waiting = actix_rt::spawn(async move { administration.ask(key, Command::Describe).await });
    // The question has left when the router has handled a later one.
    tokio::task::yield_now().await;
    pair.b.runtime.administration().count().await;
    pair.b.runtime.shared().gone(A);
    let answer = tokio::time::timeout(Duration::from_secs(20), waiting).await;
    assert_eq!(answer.expect("not only when it has waited long enough").expect("it ran"), None);
}

#[actix_rt::test]
async fn sessions_of_a_dead_member_are_detached() {
    let pair = friends().await;
    let mut juliet = Client::online(&pair.a, JULIET, "balcony").await;
    let _romeo = Client::online(&pair.b, ROMEO, "orchard").await;
    juliet.hears("romeo@a.example/orchard").await;
    pair.dead.store(B.0, Ordering::Relaxed);
    pair.a.runtime.shared().gone(B);
    let mut heard = Vec::new();
    while unavailable(&heard).is_empty() {
        heard.extend(juliet.hears("type='unavailable'").await);
    }
    assert_eq!(unavailable(&heard), ["romeo@a.example/orchard"]);
}

#[actix_rt::test]
async fn sessions_of_unreachable_users_end() {
    let pair = friends().await;
    let mut juliet = Client::online(&pair.b, JULIET, "balcony").await;
    pair.b.runtime.shared().unreachable(A);
    juliet.hears("Lost").await;
}

#[actix_rt::test]
async fn stopping_member_tells_sessions_whether_users_continue() {
    let pair = friends().await;
    let mut juliet = Client::online(&pair.b, JULIET, "balcony").await;
    let mut romeo = Client::online(&pair.a, ROMEO, "orchard").await;
    pair.b.runtime.administration().end_sessions().await;
    juliet.hears("Shutdown { user_goes_on: true }").await;
    pair.a.runtime.administration().end_sessions().await;
    romeo.hears("Shutdown { user_goes_on: false }").await;
}
