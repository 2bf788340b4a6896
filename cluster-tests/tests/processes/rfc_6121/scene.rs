//! Three people with accounts at three members, and the stanzas that their clients get.

use super::Result;
use std::collections::BTreeMap;
use stentor_cluster_tests::accounts;
use stentor_testkit::client::Client;
use stentor_testkit::element::Element;
use stentor_testkit::server::{Cluster, Server, Tls};

pub(crate) const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// Each person, with the member that serves the account.
const PEOPLE: [(&str, &str); 3] = [("juliet", "c"), ("romeo", "a"), ("nurse", "b")];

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
pub(crate) enum Act<'a> {
    /// A client logs in and binds its resource.
    LogsIn(&'a str),
    /// A client sends this stanza.
    Sends(&'a str, &'a str),
    /// A client closes its stream.
    Leaves(&'a str),
}

/// A stanza that each of these clients must get. An `<item/>` stands for a roster push with that item.
pub(crate) type Comes<'a> = (&'a [&'a str], &'a str);

/// The section, an action, and all stanzas that follow from it. Each client gets its own in this order.
pub(crate) type Step<'a> = (&'a str, Act<'a>, &'a [Comes<'a>]);

/// Unused accounts, by the member that serves them.
pub(crate) struct Accounts(BTreeMap<String, Vec<u32>>);

impl Accounts {
    /// The first `count` accounts, all unused.
    pub(crate) fn of(cluster: &Cluster, count: u32) -> Result<Self> {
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

pub(crate) struct Scene<'a> {
    cluster: &'a Cluster,
    /// The number of the account of each of [`PEOPLE`].
    people: BTreeMap<&'static str, u32>,
    clients: BTreeMap<&'static str, Present>,
}

/// A connected client.
struct Present {
    client: Client,
    /// The stanzas that arrived, without the marks. A mark shows that all earlier stanzas have arrived.
    inbox: Vec<Element>,
    /// Number of marks that have arrived since the last ones were sent.
    seen: usize,
}

impl<'a> Scene<'a> {
    /// A scene with three people, all offline.
    pub(crate) fn new(cluster: &'a Cluster, accounts: &mut Accounts) -> Result<Self> {
        let people = PEOPLE.iter().map(|(name, member)| Ok((*name, accounts.take(member)?)));
        Ok(Self { cluster, people: people.collect::<Result<_>>()?, clients: BTreeMap::new() })
    }

    /// Carries out an action without checking its effects.
    pub(crate) fn is_given(&mut self, act: Act<'_>) -> Result {
        self.act(&act).and_then(|()| self.have_all_come()).map_err(|error| format!("{act:?}: {error}"))?;
        self.clients.values_mut().for_each(|present| present.inbox.clear());
        Ok(())
    }

    /// Logs a client in, asks for its roster, and sends presence.
    pub(crate) fn is_online(&mut self, client: &str) -> Result {
        self.is_given(Act::LogsIn(client))?;
        self.is_given(Act::Sends(client, "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>"))?;
        self.is_given(Act::Sends(client, "<presence/>"))
    }

    /// Disconnects a client.
    pub(crate) fn has_left(&mut self, client: &str) -> Result {
        self.is_given(Act::Leaves(client))
    }

    /// Carries out these steps in order.
    pub(crate) fn play(&mut self, steps: &[Step<'_>]) -> Result {
        steps.iter().try_for_each(|step| self.step(step))
    }

    /// Carries out an action. Each client must get exactly the expected stanzas, in order.
    pub(crate) fn step(&mut self, (section, act, comes): &Step<'_>) -> Result {
        self.act(act)
            .and_then(|()| self.await_all(comes))
            .and_then(|()| self.have_all_come())
            .and_then(|()| self.compare(comes))
            .map_err(|error| format!("RFC 6121 {section}: {act:?}: {error}"))
    }

    fn act(&mut self, act: &Act<'_>) -> Result {
        match *act {
            Act::LogsIn(name) => {
                let known = CLIENTS.iter().find(|(client, _)| *client == name);
                let (name, member) = known.ok_or("no such client")?;
                let (person, resource) = name.split_once('/').ok_or("no resource")?;
                let address = self.cluster.address_of(member, Tls::Direct);
                let localpart = format!("load{}", self.people.get(person).ok_or("no such person")?);
                let authority = self.cluster.authority();
                let client = Client::log_in(address, authority, &localpart, accounts::PASSWORD, resource)?;
                self.clients.insert(name, Present { client, inbox: Vec::new(), seen: 0 });
                Ok(())
            }
            Act::Sends(name, text) => {
                let text = self.with_addresses(text);
                self.present(name)?.client.try_send(&text)
            }
            Act::Leaves(name) => {
                self.clients.remove(name).ok_or("it is not there")?.client.leave()?;
                // The stream ends before the account's member knows of it, so the marks of others could overtake that.
                let address = format!("\"{}\"", self.address_of(name));
                self.cluster.until("its account has no such session", |cluster| {
                    Ok(!cluster.ask(MEMBERS[0], &["session", "list"])?.to_string().contains(&address))
                })
            }
        }
    }

    fn present(&mut self, name: &str) -> Result<&mut Present> {
        self.clients.get_mut(name).ok_or_else(|| format!("{name} is not there"))
    }

    /// Replaces the names of people in a text by their addresses.
    fn with_addresses(&self, text: &str) -> String {
        self.people.iter().fold(text.to_owned(), |text, (name, number)| {
            text.replace(&format!("{{{name}}}"), &accounts::jid(*number))
        })
    }

    fn patterns(&self, name: &str, comes: &[Comes<'_>]) -> Result<Vec<Element>> {
        let of_client = comes.iter().filter(|(names, _)| names.contains(&name)).map(|(_, pattern)| pattern);
        of_client
            .map(|pattern| {
                let mut text = self.with_addresses(pattern);
                if text.starts_with("<item") {
                    text = format!("<iq type='set'><query xmlns='jabber:iq:roster'>{text}</query></iq>");
                }
                Ok(Element::read(&text)?.ok_or("half a pattern")?.0)
            })
            .collect()
    }

    /// Waits until each client has the expected number of stanzas.
    fn await_all(&mut self, comes: &[Comes<'_>]) -> Result {
        if let Some(absent) =
            comes.iter().flat_map(|(names, _)| *names).find(|n| !self.clients.contains_key(*n))
        {
            return Err(format!("{absent} is not there"));
        }
        let names: Vec<_> = self.clients.keys().copied().collect();
        for name in names {
            let count = self.patterns(name, comes)?.len();
            let present = self.present(name)?;
            while present.inbox.len() < count {
                present.receive().map_err(|e| format!("{name} has but{}\n{e}", lines(&present.inbox)))?;
            }
        }
        Ok(())
    }

    /// Waits until all stanzas have arrived. Stanzas between two accounts stay in order, so everybody sends a last
    /// one and waits for it.
    fn have_all_come(&mut self) -> Result {
        for _ in 0..ROUNDS {
            let ask = "<iq type='get' to='{}' id='mark'><ping xmlns='urn:xmpp:ping'/></iq>";
            let accounts: Vec<_> = self.people.values().map(|number| accounts::jid(*number)).collect();
            self.everybody_sends(&accounts, ask)?;
            for present in self.speakers() {
                present.receive_marks(accounts.len())?;
            }
        }
        let clients: Vec<_> = self.clients.keys().map(|name| self.address_of(name)).collect();
        let tell = "<message type='headline' to='{}' id='mark'><body>the last</body></message>";
        self.everybody_sends(&clients, tell)?;
        let speakers = self.speakers().count();
        self.clients.values_mut().try_for_each(|present| present.receive_marks(speakers))
    }

    /// One client of each connected person sends the stanza to each of these addresses.
    fn everybody_sends(&mut self, to: &[String], text: &str) -> Result {
        let texts: String = to.iter().map(|to| text.replace("{}", to)).collect();
        self.speakers().try_for_each(|present| present.client.try_send(&texts))
    }

    /// One client of each connected person.
    fn speakers(&mut self) -> impl Iterator<Item = &mut Present> {
        let mut last = "";
        self.clients.iter_mut().filter_map(move |(name, present)| {
            let person = name.split('/').next().unwrap_or_default();
            (std::mem::replace(&mut last, person) != person).then_some(present)
        })
    }

    fn address_of(&self, name: &str) -> String {
        let (person, resource) = name.split_once('/').unwrap_or((name, ""));
        self.with_addresses(&format!("{{{person}}}/{resource}"))
    }

    /// Takes the stanzas that have arrived, and compares them with the expected ones.
    fn compare(&mut self, comes: &[Comes<'_>]) -> Result {
        let names: Vec<_> = self.clients.keys().copied().collect();
        for name in names {
            let patterns = self.patterns(name, comes)?;
            let came = std::mem::take(&mut self.present(name)?.inbox);
            let fit = came.iter().zip(&patterns).all(|(came, pattern)| came.fits(pattern));
            if !fit || came.len() != patterns.len() {
                return Err(format!("{name} was to get{}\nand got{}", lines(&patterns), lines(&came)));
            }
        }
        Ok(())
    }
}

impl Present {
    /// Reads one stanza.
    fn receive(&mut self) -> Result {
        let element = self.client.receive()?;
        if element.attribute("id") == Some("mark") {
            self.seen += 1;
        } else {
            self.inbox.push(element);
        }
        Ok(())
    }

    /// Reads until this number of marks has arrived.
    fn receive_marks(&mut self, count: usize) -> Result {
        while self.seen < count {
            self.receive()?;
        }
        self.seen -= count;
        Ok(())
    }
}

fn lines(elements: &[Element]) -> String {
    elements.iter().map(|element| format!("\n  {element}")).collect()
}
