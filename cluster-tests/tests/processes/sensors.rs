//! Sensors publish to nodes of a cluster while a member is killed. Each durable subscriber gets each reading once, in
//! order. A sensor that gets no response retries its request, as real programs do.
//!
//! `STENTOR_FULL=1` uses 200 sensors, 1,000 nodes and 10,000 subscriptions.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use stentor_cluster_tests::accounts::{self, PASSWORD};
use stentor_testkit::client::TestClient;
use stentor_testkit::element::TestElement;
use stentor_testkit::process::poll_until;
use stentor_testkit::server::{self, DOMAIN, TestCluster, TestServer as _, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
/// The members that are not killed. Subscribers that are online connect to these, because they do not resume streams.
const SURVIVORS: [&str; 2] = ["a", "b"];
const NODES_OF_SENSOR: u32 = 5;
const SUBSCRIBERS_OF_NODE: u32 = 10;
/// The number of readings that are published to each node.
const READINGS: u32 = 5;
/// The time after which a sensor retries its request.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);
/// A timeout that only stops tests that would hang.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The number of sensors, nodes and subscriptions.
struct WorkloadSize {
    sensors: u32,
    subscribers: u32,
}

impl WorkloadSize {
    fn get() -> Self {
        match std::env::var("STENTOR_FULL").is_ok_and(|full| full == "1") {
            true => Self { sensors: 200, subscribers: 100 },
            false => Self { sensors: 20, subscribers: 10 },
        }
    }

    fn nodes(&self) -> u32 {
        self.sensors * NODES_OF_SENSOR
    }
}

/// Data that all clients share.
struct SensorContext {
    /// The address of each member.
    addresses: Vec<SocketAddr>,
    ca_cert: PathBuf,
    /// Makes the clients log in one after another, because the server would refuse so many at once.
    login_lock: Mutex<()>,
    /// The number of subscribers that are still logging in or subscribing.
    subscribing: AtomicU32,
    published: AtomicU32,
}

impl SensorContext {
    /// Logs in at this member. If it does not respond, tries the next one.
    fn log_in(&self, account: u32, member: u32) -> Result<TestClient> {
        let _guard = self.login_lock.lock().map_err(|e| e.to_string())?;
        let mut last = String::new();
        for address in self.addresses.iter().cycle().skip(member as usize).take(self.addresses.len()) {
            match TestClient::log_in(*address, &self.ca_cert, &format!("load{account}"), PASSWORD, "device") {
                Ok(client) => return Ok(client),
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

/// An account that publishes readings.
struct SensorClient {
    number: u32,
    client: Option<TestClient>,
}

impl SensorClient {
    fn nodes(&self) -> impl Iterator<Item = u32> + use<> {
        let first = self.number * NODES_OF_SENSOR;
        first..first + NODES_OF_SENSOR
    }

    /// Retries a request until it gets a response.
    fn request_with_retry(&mut self, context: &SensorContext, id: &str, content: &str) -> Result {
        let request = request(id, content);
        let end = Instant::now() + TIMEOUT;
        let mut last = String::from("nothing");
        while Instant::now() < end {
            let client = match &mut self.client {
                Some(client) => client,
                none => none.insert(context.log_in(self.number, self.number)?),
            };
            match client.try_send(&request).and_then(|()| response(client, id)) {
                Ok(Some(reply)) if reply.attribute("type") == Some("result") => return Ok(()),
                Ok(Some(error)) if !error.children.iter().any(is_temporary) => {
                    return Err(format!("{error} to {request}"));
                }
                Ok(reply) => last = format!("{reply:?}"),
                // The member of this client is dead.
                Err(error) => {
                    self.client = None;
                    last = error;
                }
            }
        }
        Err(format!("{last} came to {request}"))
    }

    fn create(&mut self, context: &SensorContext) -> Result {
        let form = "<x xmlns='jabber:x:data' type='submit'>\
            <field var='FORM_TYPE'><value>http://jabber.org/protocol/pubsub#node_config</value></field>\
            <field var='pubsub#notification_type'><value>normal</value></field></x>";
        self.nodes().try_for_each(|node| {
            let create = format!("<create node='node{node}'/><configure>{form}</configure>");
            self.request_with_retry(context, &format!("create{node}"), &create)
        })
    }

    fn publish(&mut self, context: &SensorContext) -> Result {
        for reading in 0..READINGS {
            for node in self.nodes() {
                // If the sensor gives the item no id, the server recognises a retried request only by the request's
                // id.
                let id = if node.is_multiple_of(2) { format!(" id='{reading}'") } else { String::new() };
                let item =
                    format!("<item{id}><reading xmlns='urn:example:reading'>{reading}</reading></item>");
                let publish = format!("<publish node='node{node}'>{item}</publish>");
                self.request_with_retry(context, &format!("publish{node}-{reading}"), &publish)?;
                context.published.fetch_add(1, Ordering::Relaxed);
            }
        }
        Ok(())
    }
}

fn request(id: &str, content: &str) -> String {
    let pubsub = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{content}</pubsub>");
    format!("<iq type='set' id='{id}' to='pubsub.{DOMAIN}'>{pubsub}</iq>")
}

/// The response to the request with this id, if it arrives in time. Responses to earlier requests are skipped.
fn response(client: &mut TestClient, id: &str) -> Result<Option<TestElement>> {
    loop {
        match client.receive_within(RETRY_TIMEOUT)? {
            Some(response) if response.name != "iq" || response.attribute("id") != Some(id) => {}
            response => return Ok(response),
        }
    }
}

/// Sends a request without retrying it, and waits for its response.
fn request_once(client: &mut TestClient, id: &str, content: &str) -> Result<TestElement> {
    client.try_send(&request(id, content))?;
    let end = Instant::now() + TIMEOUT;
    while Instant::now() < end {
        if let Some(response) = response(client, id)? {
            return Ok(response);
        }
    }
    Err(format!("nothing came to the request {id}"))
}

fn is_temporary(error: &TestElement) -> bool {
    error.name == "error" && error.attribute("type") == Some("wait")
}

/// An account with subscriptions. Its client acknowledges stanzas (XEP-0198), so nothing is lost if the member with
/// its account dies.
struct SubscriberClient {
    account: u32,
    nodes: Vec<u32>,
    client: Option<TestClient>,
    /// The number of stanzas that the client has received.
    handled: u32,
    /// The readings of each node, in order of arrival.
    readings: BTreeMap<String, Vec<String>>,
}

impl SubscriberClient {
    /// Logs in at a member that is not killed.
    fn log_in(&mut self, context: &SensorContext) -> Result {
        let mut client = context.log_in(self.account, self.account % SURVIVORS.len() as u32)?;
        client.try_send("<enable xmlns='urn:xmpp:sm:3'/>")?;
        while client.receive()?.name != "enabled" {}
        self.handled = 0;
        self.client.insert(client).try_send("<presence/>")
    }

    fn send(&mut self, text: &str) -> Result {
        self.client.as_mut().ok_or("no client")?.try_send(text)
    }

    /// The next stanza, if one arrives in time.
    fn receive(&mut self) -> Result<Option<TestElement>> {
        let client = self.client.as_mut().ok_or("no client")?;
        while let Some(element) = client.receive_within(RETRY_TIMEOUT)? {
            if matches!(&*element.name, "message" | "presence" | "iq") {
                self.handled += 1;
                return Ok(Some(element));
            }
            if element.name == "r" {
                client.try_send(&format!("<a xmlns='urn:xmpp:sm:3' h='{}'/>", self.handled))?;
            }
        }
        Ok(None)
    }

    fn subscribe(&mut self, context: &SensorContext) -> Result {
        self.log_in(context)?;
        let jid = accounts::jid(self.account);
        for node in self.nodes.clone() {
            let subscribe = format!("<subscribe node='node{node}' jid='{jid}'/>");
            self.send(&request(&format!("subscribe{node}"), &subscribe))?;
        }
        // Each node sends its own response.
        let mut left = self.nodes.len();
        let end = Instant::now() + TIMEOUT;
        while left > 0 && Instant::now() < end {
            let Some(response) = self.receive()?.filter(|response| response.name == "iq") else { continue };
            match response.attribute("type") {
                Some("result") => left -= 1,
                _ => return Err(format!("{response}")),
            }
        }
        if left == 0 { Ok(()) } else { Err(format!("{left} subscriptions have no answer")) }
    }

    /// Subscribes, and keeps reading until all other subscribers have subscribed too. Their logins can take longer than
    /// `limits.answer_seconds_max`, after which the server disconnects a client that has not responded to an `<r/>`.
    fn subscribe_and_wait_for_others(&mut self, context: &SensorContext) -> Result {
        let subscribed = self.subscribe(context);
        context.subscribing.fetch_sub(1, Ordering::Relaxed);
        subscribed?;
        while context.subscribing.load(Ordering::Relaxed) > 0 {
            let Some(stanza) = self.receive()? else { continue };
            record_reading(&mut self.readings, &stanza);
        }
        Ok(())
    }

    /// Reads until all readings have arrived. Then checks that the server sends nothing more.
    fn listen(&mut self, context: &SensorContext) -> Result {
        if self.client.is_none() {
            self.log_in(context)?;
        }
        let all = self.nodes.len() * READINGS as usize;
        let end = Instant::now() + TIMEOUT;
        let mut count = 0;
        while count < all && Instant::now() < end {
            let Some(stanza) = self.receive()? else { continue };
            count += usize::from(record_reading(&mut self.readings, &stanza));
        }
        self.send("<iq type='get' id='last'><ping xmlns='urn:xmpp:ping'/></iq>")?;
        while Instant::now() < end {
            let Some(stanza) = self.receive()? else { continue };
            if stanza.attribute("id") == Some("last") {
                break;
            }
            record_reading(&mut self.readings, &stanza);
        }
        let expected: Vec<String> = (0..READINGS).map(|reading| reading.to_string()).collect();
        let received = |node: &u32| self.readings.get(&format!("node{node}"));
        let wrong = self.nodes.iter().filter(|node| received(node) != Some(&expected));
        let wrong: Vec<String> = wrong.map(|node| format!("{:?} of node{node}", received(node))).collect();
        match wrong.is_empty() {
            true => Ok(()),
            false => Err(format!("load{} heard {}", self.account, wrong.join(", "))),
        }
    }
}

/// Records the reading in a stanza. Returns whether there was one.
fn record_reading(received: &mut BTreeMap<String, Vec<String>>, stanza: &TestElement) -> bool {
    let items = stanza.child("event").and_then(|event| event.child("items"));
    let reading = items.and_then(|items| items.child("item")?.child("reading"));
    let node = items.and_then(|items| items.attribute("node"));
    let Some((node, reading)) = node.zip(reading) else { return false };
    received.entry(node.to_owned()).or_default().push(reading.text.clone());
    true
}

/// Calls `act` for all `users` in parallel.
fn all<T: Send>(users: &mut [T], act: impl Fn(&mut T) -> Result + Sync) -> Result {
    std::thread::scope(|scope| {
        let acting: Vec<_> = users.iter_mut().map(|one| scope.spawn(|| act(one))).collect();
        let ended = acting.into_iter().map(|one| one.join().unwrap_or_else(|_| Err("a panic".to_owned())));
        let errors: Vec<String> = ended.filter_map(Result::err).collect();
        if errors.is_empty() { Ok(()) } else { Err(errors.join("\n")) }
    })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn readings_arrive_once_though_a_member_dies() -> Result {
    let mut cluster = server::cluster(&MEMBERS)?;
    let size = WorkloadSize::get();
    cluster.restore(&accounts::backup(size.sensors + size.subscribers, 1)?)?;
    cluster.start(&MEMBERS)?;
    let context = SensorContext {
        addresses: MEMBERS.iter().map(|name| cluster.client_address(name, TlsMode::Direct)).collect(),
        ca_cert: cluster.ca_file().to_owned(),
        login_lock: Mutex::new(()),
        subscribing: AtomicU32::new(size.subscribers),
        published: AtomicU32::new(0),
    };
    let start = Instant::now();
    let mut sensors: Vec<_> = (0..size.sensors).map(|number| SensorClient { number, client: None }).collect();
    all(&mut sensors, |sensor| sensor.create(&context))?;
    let mut subscribers: Vec<_> = (0..size.subscribers)
        .map(|number| {
            // Distributes the subscribers over the nodes, the same number for each.
            let is_own = |node: &u32| {
                let first = node * SUBSCRIBERS_OF_NODE % size.subscribers;
                (number + size.subscribers - first) % size.subscribers < SUBSCRIBERS_OF_NODE
            };
            let nodes = (0..size.nodes()).filter(is_own).collect();
            let account = size.sensors + number;
            SubscriberClient { account, nodes, client: None, handled: 0, readings: BTreeMap::new() }
        })
        .collect();
    all(&mut subscribers, |subscriber| subscriber.subscribe_and_wait_for_others(&context))?;
    println!("{} nodes have their subscribers: {:.1} s", size.nodes(), start.elapsed().as_secs_f64());

    let mut away = subscribers.split_off(subscribers.len() / 2);
    all(&mut away, |subscriber| subscriber.client.take().map_or(Ok(()), TestClient::leave))?;
    std::thread::scope(|scope| {
        let publishing = scope.spawn(|| all(&mut sensors, |sensor| sensor.publish(&context)));
        let listening = scope.spawn(|| all(&mut subscribers, |subscriber| subscriber.listen(&context)));
        let some = size.nodes() * READINGS / 4;
        let is_amid = || context.published.load(Ordering::Relaxed) >= some || publishing.is_finished();
        poll_until(TIMEOUT, || is_amid().then_some(()));
        cluster.kill("c");
        let settled = cluster.wait_until_stable(&SURVIVORS);
        let joined =
            [publishing, listening].map(|all| all.join().unwrap_or_else(|_| Err("a panic".to_owned())));
        joined.into_iter().fold(settled, Result::and)
    })?;
    println!("all is published: {:.1} s", start.elapsed().as_secs_f64());
    all(&mut away, |subscriber| subscriber.listen(&context))?;
    println!("who was away has it: {:.1} s", start.elapsed().as_secs_f64());
    Ok(())
}

/// The server ends the stream, so it cannot know whether the sensor has read the response.
#[test]
#[ignore = "needs PostgreSQL"]
fn retry_after_a_shutdown_stores_one_item() -> Result {
    let mut cluster = server::cluster(&["a"])?;
    cluster.restore(&accounts::backup(2, 1)?)?;
    let publish_all = |cluster: &TestCluster| {
        let address = cluster.client_address("a", TlsMode::Direct);
        let sensors = [("load0", false), ("load1", true)].map(|(user, is_resumable)| {
            let mut client = TestClient::log_in(address, cluster.ca_file(), user, PASSWORD, "device")?;
            if is_resumable {
                client.enable_sm();
            }
            let reading = format!("<publish node='{user}'><item><t xmlns='urn:example'/></item></publish>");
            request_once(&mut client, "create", &format!("<create node='{user}'/>"))?;
            let result = request_once(&mut client, "reading", &reading)?;
            assert_eq!(result.attribute("type"), Some("result"), "{result}");
            Ok((client, result.to_string()))
        });
        sensors.into_iter().collect::<Result<(Vec<_>, Vec<_>)>>()
    };
    cluster.start(&["a"])?;
    let (clients, first) = publish_all(&cluster)?;
    cluster.signal("a", "TERM")?;
    for mut client in clients {
        client.read_until("<system-shutdown");
    }
    cluster.wait_for_exit("a")?;
    cluster.start(&["a"])?;
    assert_eq!(publish_all(&cluster)?.1, first, "the responses name the same items");
    Ok(())
}
