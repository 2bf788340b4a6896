//! Commands to 200 devices on a cluster. Each has exactly one true outcome for each device, although a member is killed,
//! queues are full and commands are retracted.

use crate::webhooks::{receive, webhook_receiver};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use stentor_cluster_tests::accounts::{self, PASSWORD};
use stentor_testkit::client::TestClient;
use stentor_testkit::process::poll_until;
use stentor_testkit::server::{self, DOMAIN, TestCluster, TestServer as _, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const SURVIVORS: [&str; 2] = ["a", "b"];
/// The devices with even numbers are online from the start, and the others come after the last command.
const DEVICES: u32 = 200;
/// The number of the account that publishes.
const BACKEND: u32 = DEVICES;
const COMMANDS: u32 = 15;
/// The command after which a member is killed. It is retracted during the takeover.
const LAST_BEFORE_KILL: u32 = 7;
/// The notifications that may wait for a device.
const QUOTA: &str = "4";
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);
/// A timeout that only stops tests that would hang.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The events about each pair of a subscriber and an item, by their ids.
type OutcomeEvents = BTreeMap<(String, String), BTreeMap<String, Value>>;

/// Data that all clients share.
struct Fleet {
    addresses: Vec<SocketAddr>,
    ca_cert: PathBuf,
    /// Makes the clients log in one after another, because the server would refuse so many at once.
    login_lock: Mutex<()>,
    logins: AtomicU32,
    is_over: AtomicBool,
}

impl Fleet {
    /// Logs in at the member with this number, or else at another one.
    fn log_in(&self, account: u32, member: u32) -> Result<TestClient> {
        let _guard = self.login_lock.lock().map_err(|e| e.to_string())?;
        let mut addresses = self.addresses.iter().cycle().skip(member as usize);
        let user = format!("load{account}");
        let attempt = || TestClient::log_in(*addresses.next()?, &self.ca_cert, &user, PASSWORD, "box").ok();
        poll_until(TIMEOUT, attempt).ok_or_else(|| format!("{user} cannot log in"))
    }

    /// Plays a device until the test is over. Returns the ids of the commands that it has got.
    fn run_device(&self, number: u32) -> Result<BTreeSet<String>> {
        let mut commands = BTreeSet::new();
        while !self.is_over.load(Ordering::Relaxed) {
            let mut client = self.log_in(number, number)?;
            self.logins.fetch_add(1, Ordering::Relaxed);
            // An error means that the client's member is dead.
            if self.listen(&mut client, &mut commands).is_ok() {
                break;
            }
        }
        Ok(commands)
    }

    fn listen(&self, client: &mut TestClient, commands: &mut BTreeSet<String>) -> Result {
        client.try_send("<enable xmlns='urn:xmpp:sm:3'/>")?;
        while client.receive()?.name != "enabled" {}
        client.try_send("<presence/>")?;
        let mut handled = 0;
        while !self.is_over.load(Ordering::Relaxed) {
            let Some(element) = client.receive_within(POLL_INTERVAL)? else { continue };
            handled += u32::from(matches!(&*element.name, "message" | "presence" | "iq"));
            let item = element.child("event").and_then(|event| event.child("items")?.child("item"));
            commands.extend(item.and_then(|item| item.attribute("id")).map(str::to_owned));
            if element.name == "r" {
                client.try_send(&format!("<a xmlns='urn:xmpp:sm:3' h='{handled}'/>"))?;
            }
        }
        Ok(())
    }
}

fn is_retracted(command: u32) -> bool {
    command % 3 == 1
}

/// Repeats a request until it has succeeded. A repeated retraction does not find its item.
fn request(client: &mut TestClient, id: &str, content: &str) -> Result {
    let pubsub = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{content}</pubsub>");
    let end = Instant::now() + TIMEOUT;
    while Instant::now() < end {
        client.try_send(&format!("<iq type='set' id='{id}' to='pubsub.{DOMAIN}'>{pubsub}</iq>"))?;
        while let Some(response) = client.receive_within(RETRY_TIMEOUT)? {
            let is_done = response.child("error").is_none_or(|error| error.child("item-not-found").is_some());
            if response.attribute("id") == Some(id) && is_done {
                return Ok(());
            }
        }
    }
    Err(format!("the request {id} has not succeeded"))
}

fn send_commands(cluster: &mut TestCluster, fleet: &Fleet) -> Result {
    let mut backend = fleet.log_in(BACKEND, 0)?;
    for command in 0..COMMANDS {
        let item = format!("<item id='{command}'><open xmlns='urn:example'/></item>");
        request(
            &mut backend,
            &format!("publish{command}"),
            &format!("<publish node='commands'>{item}</publish>"),
        )?;
        if command == LAST_BEFORE_KILL {
            cluster.kill("c");
        }
        if is_retracted(command) {
            let retract = format!("<retract node='commands'><item id='{command}'/></retract>");
            request(&mut backend, &format!("retract{command}"), &retract)?;
        }
    }
    cluster.wait_until_stable(&SURVIVORS)
}

/// Adds arriving events until so many pairs of a subscriber and an item match.
fn collect(
    arrivals: &Receiver<Value>,
    events: &mut OutcomeEvents,
    count: u32,
    is_match: impl Fn(&str) -> bool,
) -> Result {
    let matches = |events: &OutcomeEvents| events.keys().filter(|(_, item)| is_match(item)).count();
    while matches(events) < count as usize {
        let first =
            arrivals.recv_timeout(TIMEOUT).map_err(|_| format!("{} of {count} outcomes", matches(events)))?;
        for event in std::iter::once(first).chain(arrivals.try_iter()) {
            let field = |path| event.pointer(path).and_then(Value::as_str).unwrap_or_default().to_owned();
            let of_pair = events.entry((field("/data/subscriber"), field("/data/item_id"))).or_default();
            // A duplicate has the same id, and must say the same.
            of_pair.insert(format!("{} {}", field("/id"), field("/data/outcome")), event.clone());
        }
    }
    Ok(())
}

/// Compares the events with the commands that the devices have got.
fn check(events: &OutcomeEvents, got: &BTreeMap<String, BTreeSet<String>>) {
    let mut counts: BTreeMap<(&str, bool), u32> = BTreeMap::new();
    for ((subscriber, item), of_pair) in events {
        let [event] = of_pair.values().collect::<Vec<_>>()[..] else { panic!("{of_pair:#?}") };
        let outcome = event.pointer("/data/outcome").and_then(Value::as_str).unwrap_or_default();
        let may_have_arrived = event.pointer("/data/may_have_arrived") == Some(&Value::Bool(true));
        let has_arrived = got.get(subscriber).is_some_and(|commands| commands.contains(item));
        let is_true = match outcome {
            "delivered" => has_arrived,
            "withdrawn" if !item.parse().is_ok_and(is_retracted) => false,
            "withdrawn" | "dropped" => may_have_arrived || !has_arrived,
            _ => false,
        };
        assert!(is_true, "{event}, and the device has got {:?}", got.get(subscriber));
        *counts.entry((outcome, may_have_arrived)).or_default() += 1;
    }
    println!("outcomes, by whether the command may have arrived: {counts:?}");
    for kind in [("delivered", true), ("withdrawn", false), ("dropped", false)] {
        assert!(counts.contains_key(&kind), "{counts:?}");
    }
}

#[test]
#[ignore = "needs PostgreSQL; slow"]
fn each_command_has_one_true_outcome_for_each_device() -> Result {
    let mut cluster = server::cluster(&MEMBERS)?;
    cluster.restore(&accounts::backup(DEVICES + 1, 1)?)?;
    let (listener, webhook) = webhook_receiver(&cluster)?;
    let (sender, arrivals) = channel();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            receive(socket, &sender);
        }
    });
    for name in MEMBERS {
        cluster.set(name, "LIMITS__OFFLINE_MESSAGES_MAX", QUOTA);
        cluster.launch(name, &format!("{}events = ['notification.outcome']\n", webhook("events")))?;
    }
    cluster.wait_until_stable(&MEMBERS)?;
    let address = |number| format!("{}/box", accounts::jid(number));
    let mut people = vec![format!("--publisher={}", accounts::jid(BACKEND))];
    people.extend((0..DEVICES).map(|number| format!("--subscriber={}", address(number))));
    let mut declaration = vec!["node", "set", "commands", "report_outcomes=true"];
    declaration.extend(people.iter().map(String::as_str));
    cluster.run_json("a", &declaration)?;

    let fleet = &Fleet {
        addresses: MEMBERS.iter().map(|name| cluster.client_address(name, TlsMode::Direct)).collect(),
        ca_cert: cluster.ca_file().to_owned(),
        login_lock: Mutex::new(()),
        logins: AtomicU32::new(0),
        is_over: AtomicBool::new(false),
    };
    let mut events = OutcomeEvents::new();
    let got = std::thread::scope(|scope| {
        let start = |number: u32| (number, scope.spawn(move || fleet.run_device(number)));
        let mut devices: Vec<_> = (0..DEVICES).step_by(2).map(start).collect();
        poll_until(TIMEOUT, || (fleet.logins.load(Ordering::Relaxed) >= DEVICES / 2).then_some(()));
        let retracted = (0..COMMANDS).filter(|command| is_retracted(*command)).count() as u32;
        // No absent device may be needed for the outcome of a retracted command.
        let mut result = send_commands(&mut cluster, fleet).and_then(|()| {
            collect(&arrivals, &mut events, DEVICES * retracted, |item| item.parse().is_ok_and(is_retracted))
        });
        if result.is_ok() {
            devices.extend((1..DEVICES).step_by(2).map(start));
            result = collect(&arrivals, &mut events, DEVICES * COMMANDS, |_| true);
        }
        fleet.is_over.store(true, Ordering::Relaxed);
        let mut got = BTreeMap::new();
        for (number, device) in devices {
            got.insert(address(number), device.join().map_err(|_| "a panic")??);
        }
        result.map(|()| got)
    })?;
    check(&events, &got);
    Ok(())
}
