//! Three people with accounts at three members, and the stanzas that their clients get.

use super::Result;
use std::collections::BTreeMap;
use stentor_cluster_tests::accounts;
use stentor_testkit::client::TestClient;
use stentor_testkit::element::TestElement;
use stentor_testkit::server::{TestCluster, TestServer, TlsMode};

pub(crate) const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// Each person, with the member that serves the account.
const USERS: [(&str, &str); 3] = [("juliet", "c"), ("romeo", "a"), ("nurse", "b")];

/// Each client, with the member to which it is connected. No client is at the member of its account. Two clients of
/// one person are at different members.
const CLIENTS: [(&str, &str); 5] = [
    ("juliet/balcony", "a"),
    ("juliet/chamber", "b"),
    ("romeo/orchard", "b"),
    ("romeo/garden", "c"),
    ("nurse/hall", "c"),
];

/// Number of rounds in which everybody sends pings to everybody. Two rounds are enough for the direct and the
/// indirect effects of a stanza to arrive.
const ROUNDS: usize = 2;

/// An action. Addresses are written as `{juliet}` and `{juliet}/balcony`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ClientAction<'a> {
    /// A client logs in and binds its resource.
    LogsIn(&'a str),
    /// A client sends this stanza.
    Sends(&'a str, &'a str),
    /// A client closes its stream.
    Leaves(&'a str),
}

/// A stanza that each of these clients must get. An `<item/>` stands for a roster push with that item.
pub(crate) type ExpectedStanza<'a> = (&'a [&'a str], &'a str);

/// The section, an action, and all stanzas that follow from it. Each client gets its own in this order.
pub(crate) type ExchangeStep<'a> = (&'a str, ClientAction<'a>, &'a [ExpectedStanza<'a>]);

/// Unused accounts, by the member that serves them.
pub(crate) struct AccountPool(BTreeMap<String, Vec<u32>>);

impl AccountPool {
    /// The first `count` accounts, all unused.
    pub(crate) fn new(cluster: &TestCluster, count: u32) -> Result<Self> {
        let mut accounts = BTreeMap::<_, Vec<_>>::new();
        for number in 0..count {
            let member = cluster.locate(MEMBERS[0], &format!("load{number}"))?;
            accounts.entry(member).or_default().push(number);
        }
        Ok(Self(accounts))
    }

    fn take(&mut self, member: &str) -> Result<u32> {
        self.0.get_mut(member).and_then(Vec::pop).ok_or_else(|| format!("too few accounts are at {member}"))
    }
}

pub(crate) struct ClusterScenario<'a> {
    cluster: &'a TestCluster,
    /// The number of the account of each of [`USERS`].
    users: BTreeMap<&'static str, u32>,
    clients: BTreeMap<&'static str, ConnectedClient>,
}

/// A connected client.
struct ConnectedClient {
    client: TestClient,
    /// The stanzas that arrived, without the barriers. A barrier shows that all earlier stanzas have arrived.
    inbox: Vec<TestElement>,
    /// Number of barriers that have arrived since the last ones were sent.
    barriers_seen: usize,
}

impl<'a> ClusterScenario<'a> {
    /// Creates a scenario with three users, all offline.
    pub(crate) fn new(cluster: &'a TestCluster, account_pool: &mut AccountPool) -> Result<Self> {
        let users = USERS.iter().map(|(name, member)| Ok((*name, account_pool.take(member)?)));
        Ok(Self { cluster, users: users.collect::<Result<_>>()?, clients: BTreeMap::new() })
    }

    /// Carries out an action without checking its effects.
    pub(crate) fn given(&mut self, client_action: ClientAction<'_>) -> Result {
        self.act(&client_action)
            .and_then(|()| self.wait_for_barrier())
            .map_err(|error| format!("{client_action:?}: {error}"))?;
        for connected in self.clients.values_mut() {
            connected.inbox.clear();
        }
        Ok(())
    }

    /// Logs a client in, asks for its roster, and sends presence.
    pub(crate) fn go_online(&mut self, client: &str) -> Result {
        self.given(ClientAction::LogsIn(client))?;
        self.given(ClientAction::Sends(
            client,
            "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>",
        ))?;
        self.given(ClientAction::Sends(client, "<presence/>"))
    }

    /// Disconnects a client.
    pub(crate) fn disconnect(&mut self, client: &str) -> Result {
        self.given(ClientAction::Leaves(client))
    }

    /// Carries out these steps in order.
    pub(crate) fn run_steps(&mut self, steps: &[ExchangeStep<'_>]) -> Result {
        steps.iter().try_for_each(|step| self.run_step(step))
    }

    /// Carries out an action. Each client must get exactly the expected stanzas, in order.
    pub(crate) fn run_step(&mut self, (section, act, expected): &ExchangeStep<'_>) -> Result {
        self.act(act)
            .and_then(|()| self.await_all(expected))
            .and_then(|()| self.wait_for_barrier())
            .and_then(|()| self.compare(expected))
            .map_err(|error| format!("RFC 6121 {section}: {act:?}: {error}"))
    }

    fn act(&mut self, client_action: &ClientAction<'_>) -> Result {
        match *client_action {
            ClientAction::LogsIn(name) => {
                let known = CLIENTS.iter().find(|(client, _)| *client == name);
                let (name, member) = known.ok_or("no such client")?;
                let (user, resource) = name.split_once('/').ok_or("no resource")?;
                let address = self.cluster.client_address(member, TlsMode::Direct);
                let localpart = format!("load{}", self.users.get(user).ok_or("no such person")?);
                let ca_cert = self.cluster.ca_file();
                let client = TestClient::log_in(address, ca_cert, &localpart, accounts::PASSWORD, resource)?;
                self.clients.insert(name, ConnectedClient { client, inbox: Vec::new(), barriers_seen: 0 });
                Ok(())
            }
            ClientAction::Sends(name, text) => {
                let text = self.with_addresses(text);
                self.connected_client(name)?.client.try_send(&text)
            }
            ClientAction::Leaves(name) => {
                self.clients.remove(name).ok_or("it is not there")?.client.leave()?;
                // The stream ends before the account's member knows of it, so other barriers could overtake that.
                let address = format!("\"{}\"", self.address_of(name));
                self.cluster.wait_until("its account has no such session", |cluster| {
                    Ok(!cluster.run_json(MEMBERS[0], &["session", "list"])?.to_string().contains(&address))
                })
            }
        }
    }

    fn connected_client(&mut self, name: &str) -> Result<&mut ConnectedClient> {
        self.clients.get_mut(name).ok_or_else(|| format!("{name} is not there"))
    }

    /// Replaces the names of people in a text by their addresses.
    fn with_addresses(&self, text: &str) -> String {
        self.users.iter().fold(text.to_owned(), |text, (name, number)| {
            text.replace(&format!("{{{name}}}"), &accounts::jid(*number))
        })
    }

    fn patterns(&self, name: &str, expected: &[ExpectedStanza<'_>]) -> Result<Vec<TestElement>> {
        let of_client =
            expected.iter().filter(|(names, _)| names.contains(&name)).map(|(_, pattern)| pattern);
        of_client
            .map(|pattern| {
                let mut text = self.with_addresses(pattern);
                if text.starts_with("<item") {
                    text = format!("<iq type='set'><query xmlns='jabber:iq:roster'>{text}</query></iq>");
                }
                Ok(TestElement::parse(&text)?.ok_or("half a pattern")?.0)
            })
            .collect()
    }

    /// Waits until each client has the expected number of stanzas.
    fn await_all(&mut self, expected: &[ExpectedStanza<'_>]) -> Result {
        if let Some(absent) =
            expected.iter().flat_map(|(names, _)| *names).find(|n| !self.clients.contains_key(*n))
        {
            return Err(format!("{absent} is not there"));
        }
        let names: Vec<_> = self.clients.keys().copied().collect();
        for name in names {
            let count = self.patterns(name, expected)?.len();
            let connected = self.connected_client(name)?;
            while connected.inbox.len() < count {
                connected.receive().map_err(|e| format!("{name} has but{}\n{e}", lines(&connected.inbox)))?;
            }
        }
        Ok(())
    }

    /// Waits until all stanzas have arrived. Stanzas between two accounts stay in order, so everybody sends a last
    /// one and waits for it.
    fn wait_for_barrier(&mut self) -> Result {
        for _ in 0..ROUNDS {
            let ping = "<iq type='get' to='{}' id='mark'><ping xmlns='urn:xmpp:ping'/></iq>";
            let accounts: Vec<_> = self.users.values().map(|number| accounts::jid(*number)).collect();
            self.send_from_all(&accounts, ping)?;
            for connected in self.senders() {
                connected.receive_barriers(accounts.len())?;
            }
        }
        let clients: Vec<_> = self.clients.keys().map(|name| self.address_of(name)).collect();
        let headline = "<message type='headline' to='{}' id='mark'><body>the last</body></message>";
        self.send_from_all(&clients, headline)?;
        let speakers = self.senders().count();
        self.clients.values_mut().try_for_each(|connected| connected.receive_barriers(speakers))
    }

    /// One client of each connected person sends the stanza to each of these addresses.
    fn send_from_all(&mut self, to: &[String], text: &str) -> Result {
        let texts: String = to.iter().map(|to| text.replace("{}", to)).collect();
        self.senders().try_for_each(|connected| connected.client.try_send(&texts))
    }

    /// One client of each connected person.
    fn senders(&mut self) -> impl Iterator<Item = &mut ConnectedClient> {
        let mut last = "";
        self.clients.iter_mut().filter_map(move |(name, client)| {
            let user = name.split('/').next().unwrap_or_default();
            (std::mem::replace(&mut last, user) != user).then_some(client)
        })
    }

    fn address_of(&self, name: &str) -> String {
        let (user, resource) = name.split_once('/').unwrap_or((name, ""));
        self.with_addresses(&format!("{{{user}}}/{resource}"))
    }

    /// Takes the stanzas that have arrived, and compares them with the expected ones.
    fn compare(&mut self, expected: &[ExpectedStanza<'_>]) -> Result {
        let names: Vec<_> = self.clients.keys().copied().collect();
        for name in names {
            let patterns = self.patterns(name, expected)?;
            let received = std::mem::take(&mut self.connected_client(name)?.inbox);
            let fit = received.iter().zip(&patterns).all(|(received, pattern)| received.matches(pattern));
            if !fit || received.len() != patterns.len() {
                return Err(format!("{name} was to get{}\nand got{}", lines(&patterns), lines(&received)));
            }
        }
        Ok(())
    }
}

impl ConnectedClient {
    /// Reads one stanza.
    fn receive(&mut self) -> Result {
        let element = self.client.receive()?;
        if element.attribute("id") == Some("mark") {
            self.barriers_seen += 1;
        } else {
            self.inbox.push(element);
        }
        Ok(())
    }

    /// Reads until this number of barriers has arrived.
    fn receive_barriers(&mut self, count: usize) -> Result {
        while self.barriers_seen < count {
            self.receive()?;
        }
        self.barriers_seen -= count;
        Ok(())
    }
}

fn lines(elements: &[TestElement]) -> String {
    elements.iter().map(|element| format!("\n  {element}")).collect()
}
