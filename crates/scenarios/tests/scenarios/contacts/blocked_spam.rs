//! A block holds back what already waits. That counts towards no limit, and is delivered when the block ends.

use stentor_entity_core::HostRules;
use stentor_entity_core::account_model::collection::ROSTER;
use stentor_scenarios::Scenario;

const ANN: &str = "ann@a.example/phone";
const BEN: &str = "ben@a.example/desk";
const QUOTA: usize = 10;

/// Who blocks a domain, and how.
#[derive(Clone, Copy, Debug)]
enum Blocker {
    User,
    Command,
    Settings,
}

const BLOCKERS: [Blocker; 3] = [Blocker::User, Blocker::Command, Blocker::Settings];

impl Blocker {
    /// Blocks exactly these domains.
    fn blocks(self, scenario: &mut Scenario, domains: &[&str]) {
        let names = || domains.iter().map(|domain| (*domain).to_owned()).collect();
        match self {
            Self::User => {
                let client = "ann@a.example/settings";
                let items: String = domains.iter().map(|domain| format!("<item jid='{domain}'/>")).collect();
                let name = if domains.is_empty() { "unblock" } else { "block" };
                scenario.connects(client);
                scenario.sends(
                    client,
                    &format!("<iq type='set' id='b'><{name} xmlns='urn:xmpp:blocking'>{items}</{name}></iq>"),
                );
                scenario.closes(client);
            }
            Self::Command => {
                let mut rules = HostRules::empty(HostRules::ALL);
                rules.blocked = names();
                scenario.hosts_mut().domains.set_rules(&rules);
            }
            Self::Settings => scenario.hosts_mut().blocked_servers = std::sync::Arc::new(names()),
        }
        scenario.reconfigures();
        scenario.command("ann@a.example", stentor_engine::EntityCommand::Flush);
    }
}

/// Ann is offline, and has a small quota.
fn new_scenario() -> Scenario {
    let mut scenario = Scenario::federated(&[]).without_golden_files();
    scenario.hosts_mut().limits.offline_messages_max = QUOTA;
    scenario.hosts_mut().limits.online_messages_max = QUOTA;
    scenario.come_online(&[ANN, BEN]);
    scenario.closes(ANN);
    scenario
}

fn messages_arrive(scenario: &mut Scenario, domain: &str, count: usize) {
    for n in 0..count {
        let head = format!("from='bot{n}@{domain}/x' to='ann@a.example' type='chat' id='m{n}'");
        scenario.arrives(&format!("<message {head}><body>pills of {domain}</body></message>"));
    }
}

fn requests_arrive(scenario: &mut Scenario, domain: &str, count: usize) {
    for n in 0..count {
        scenario.arrives(&format!("<presence from='bot{n}@{domain}' to='ann@a.example' type='subscribe'/>"));
    }
}

fn logs_in(scenario: &mut Scenario) -> String {
    scenario.connects(ANN);
    scenario.sends(ANN, "<presence/>");
    reads_all(scenario)
}

/// Messages wait behind a burst of requests until the session reports that it has written those.
fn reads_all(scenario: &mut Scenario) -> String {
    let mut got = scenario.take(ANN);
    if got.len() > 100 {
        scenario.flushes(ANN, 10_000);
        got.extend(scenario.take(ANN));
    }
    got.concat()
}

#[test]
fn blocked_spam_keeps_nobody_out_and_arrives_after_the_block() {
    for (blocker, restarts) in BLOCKERS.into_iter().flat_map(|blocker| [(blocker, false), (blocker, true)]) {
        let mut scenario = new_scenario();
        requests_arrive(&mut scenario, "spam.example", 500);
        messages_arrive(&mut scenario, "spam.example", QUOTA - 1);
        scenario.arrives(
            "<message from='den@rooms.other.example' to='ann@a.example' id='i'>\
             <x xmlns='http://jabber.org/protocol/muc#user'><invite from='bot@spam.example'/></x></message>",
        );
        blocker.blocks(&mut scenario, &["spam.example"]);
        if restarts {
            scenario.restarts();
            scenario.connects(BEN);
        }
        scenario.sends(BEN, "<presence to='ann@a.example' type='subscribe'/>");
        for n in 0..QUOTA {
            scenario.sends(
                BEN,
                &format!("<message to='ann@a.example' type='chat' id='b{n}'><body>hello</body></message>"),
            );
        }
        let got = logs_in(&mut scenario);
        let count = |text: &str, part: &str| text.matches(part).count();
        assert_eq!(
            [count(&got, "hello"), count(&got, "'subscribe'"), count(&got, "spam.example")],
            [QUOTA, 1, 0],
            "{blocker:?}"
        );
        blocker.blocks(&mut scenario, &[]);
        let got = reads_all(&mut scenario);
        assert_eq!(
            [count(&got, "pills"), count(&got, "<invite "), count(&got, "'subscribe'")],
            [QUOTA - 1, 1, 500],
            "{blocker:?}"
        );
        scenario.sends(ANN, "<presence/>");
        scenario.closes(ANN);
        assert_eq!(count(&logs_in(&mut scenario), "pills"), 0, "{blocker:?}");
    }
}

#[test]
fn resumed_stream_gets_only_what_it_lacks_after_the_block() {
    for blocker in BLOCKERS {
        let mut scenario = new_scenario();
        logs_in(&mut scenario);
        scenario.enables_sm(ANN, true);
        messages_arrive(&mut scenario, "spam.example", 3);
        scenario.loses_connection(ANN);
        scenario.clear();
        blocker.blocks(&mut scenario, &["spam.example"]);
        // The client has got the first one.
        scenario.resumes(ANN, 1);
        let got = scenario.take(ANN).concat();
        assert!(!got.contains("pills"), "{blocker:?}: {got}");
        scenario.acks(ANN, 3);
        blocker.blocks(&mut scenario, &[]);
        let got = scenario.take(ANN).concat();
        let counts = ["id='m0'", "id='m1'", "id='m2'"].map(|id| got.matches(id).count());
        assert_eq!(counts, [0, 1, 1], "{blocker:?}: {got}");
    }
}

#[test]
fn block_of_a_parent_domain_spares_the_domains_of_this_server() {
    let mut scenario = new_scenario();
    messages_arrive(&mut scenario, "chat.spam.example", 1);
    scenario.sends(BEN, "<message to='ann@a.example' type='chat'><body>hello</body></message>");
    Blocker::Command.blocks(&mut scenario, &["example"]);
    let got = logs_in(&mut scenario);
    assert!(got.contains("hello") && !got.contains("pills"), "{got}");
}

#[test]
fn waves_of_blocked_spam_take_bounded_space() {
    let mut scenario = new_scenario();
    let domains = ["one.example", "two.example", "three.example", "four.example"];
    requests_arrive(&mut scenario, "friend.example", 1);
    let mut blocked = vec!["friend.example"];
    Blocker::Command.blocks(&mut scenario, &blocked);
    for domain in domains {
        requests_arrive(&mut scenario, domain, 500);
        messages_arrive(&mut scenario, domain, QUOTA);
        blocked.push(domain);
        Blocker::Command.blocks(&mut scenario, &blocked);
    }
    scenario.advance_time(10);
    assert_eq!(scenario.records("ann@a.example", ROSTER), 1_500);
    assert_eq!(scenario.log("ann@a.example").len(), 2 * QUOTA);
    Blocker::Command.blocks(&mut scenario, &[]);
    let got = logs_in(&mut scenario);
    assert!(got.contains("bot0@friend.example"));
    assert_eq!(
        domains.map(|domain| got.matches(&format!("pills of {domain}")).count()),
        [0, 0, QUOTA, QUOTA]
    );
}
