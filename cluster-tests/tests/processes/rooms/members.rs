//! A room with 50 occupants on three members of a cluster, who go on writing while a member dies. Whichever it is, nobody
//! has to enter again, and no dead occupant stays in the list. The archive and the history have exactly the messages that
//! each occupant received.

use super::{Result, alone};
use serde_json::Value;
use std::collections::BTreeSet;
use stentor_testkit::client::Client;
use stentor_testkit::element::Element;
use stentor_testkit::server::{Cluster, DOMAIN, Server, Tls, cluster};

const MEMBERS: [&str; 3] = ["a", "b", "c"];
/// The number of occupants. The room is on the last of [`MEMBERS`]. The occupants are spread evenly over the members.
const PEOPLE: usize = 50;
/// Occupants who only listen. They are connected to the first of [`MEMBERS`], and another one serves their accounts.
const LISTENERS: [&str; 4] = ["b", "b", "c", "c"];
/// Number of names to try until a room belongs to the wanted member.
const TRIES: u32 = 64;

/// A message: the id that the room gave it, and its text.
type Said = (String, String);

struct Person {
    nick: String,
    member: &'static str,
    client: Client,
    writes: bool,
    heard: Vec<Said>,
    /// The occupants who have left, as seen by this person.
    gone: Vec<String>,
}

impl Person {
    /// Creates an account, connects to a member, and enters the room. Who writes has the account at the same member: if
    /// only the account's member died, a client without stream management could lose messages that it sends.
    fn enter(
        cluster: &Cluster,
        room: &str,
        number: usize,
        (member, home): (&'static str, &str),
        history: usize,
    ) -> Result<Self> {
        let mut names = (0..TRIES).map(|count| format!("person{number}-{count}"));
        let nick = names.find(|name| cluster.locate("a", name).is_ok_and(|found| found == home));
        let nick = nick.ok_or("no account is served by that member")?;
        cluster.add_user(&nick, "secret")?;
        let address = cluster.address_of(member, Tls::Direct);
        let client = Client::log_in(address, cluster.authority(), &nick, "secret", "x")?;
        let writes = member == home;
        let mut person = Self { nick, member, client, writes, heard: Vec::new(), gone: Vec::new() };
        let history = format!("<history maxstanzas='{history}'/>");
        let x = format!("<x xmlns='http://jabber.org/protocol/muc'>{history}</x>");
        person.client.try_send(&format!("<presence to='{room}/{}'>{x}</presence>", person.nick))?;
        person.reads(|_, stanza| stanza.child("subject").is_some())?;
        Ok(person)
    }

    /// Writes the next message.
    fn says(&mut self, room: &str, count: &mut usize) -> Result {
        let message =
            format!("<message to='{room}' type='groupchat' id='{count}'><body>{count}</body></message>");
        *count += 1;
        self.client.try_send(&message)
    }

    /// Reads until the condition holds. Stores the messages, and the occupants who have left.
    fn reads(&mut self, holds: impl Fn(&Self, &Element) -> bool) -> Result {
        loop {
            let stanza = self.client.receive().map_err(|error| format!("{}: {error}", self.nick))?;
            let from = stanza.attribute("from").unwrap_or_default();
            let nick = from.split_once('/').map(|(_, nick)| nick.to_owned()).unwrap_or_default();
            match (&*stanza.name, stanza.attribute("type")) {
                ("message", Some("groupchat")) => {
                    self.heard.extend(said(&stanza, stanza.child("stanza-id")));
                }
                ("presence", Some("unavailable")) if nick == self.nick => {
                    return Err(format!("{} was taken out: {stanza}", self.nick));
                }
                ("presence", Some("unavailable")) => self.gone.push(nick),
                _ => {}
            }
            if holds(self, &stanza) {
                return Ok(());
            }
        }
    }
}

/// The id and text of a message, if it has a text. `named` is the element that has the id.
fn said(message: &Element, named: Option<&Element>) -> Option<Said> {
    Some((named?.attribute("id")?.to_owned(), message.child("body")?.text.clone()))
}

/// Creates a room that this member owns, by an operator's command.
fn room_at(cluster: &Cluster, member: &str) -> Result<String> {
    for number in 0..TRIES {
        let room = format!("lounge{number}@rooms.{DOMAIN}");
        let location = cluster.ask("a", &["cluster", "locate", &room])?;
        if location.get("member").and_then(Value::as_str) == Some(member) {
            cluster.ask("a", &["room", "create", &room, "--owner", &format!("operator@{DOMAIN}")])?;
            cluster.ask("a", &["room", "config", &room, "maxhistoryfetch=200"])?;
            return Ok(room);
        }
    }
    Err(format!("none of {TRIES} rooms is served by {member}"))
}

/// Each occupant who writes sends a message. Everybody must receive all messages, in the same order and with the same
/// ids.
fn talk(people: &mut [Person], room: &str, count: &mut usize) -> Result {
    for speaker in 0..people.len() {
        let person = people.get_mut(speaker).ok_or("nobody")?;
        if person.writes {
            person.says(room, count)?;
            people
                .iter_mut()
                .try_for_each(|person| person.reads(|person, _| person.heard.len() == *count))?;
        }
    }
    agree(people, *count)
}

/// Checks that everybody has received so many messages, in the same order and with the same ids.
fn agree(people: &[Person], count: usize) -> Result {
    let first = people.first().ok_or("nobody")?;
    let texts: BTreeSet<&str> = first.heard.iter().map(|(_, text)| text.as_str()).collect();
    if (first.heard.len(), texts.len()) != (count, count) {
        return Err(format!("{} heard {:?}", first.nick, first.heard));
    }
    match people.iter().find(|person| person.heard != first.heard) {
        Some(other) => Err(format!("{} heard {:?}, not {:?}", other.nick, other.heard, first.heard)),
        None => Ok(()),
    }
}

/// Kills a member while the occupants at the others write. The clients of the dead member are lost. The others see that
/// they have left, and receive all messages.
fn lose(
    cluster: &mut Cluster,
    people: &mut Vec<Person>,
    member: &str,
    room: &str,
    count: &mut usize,
) -> Result {
    let gone: Vec<String> = people.extract_if(.., |one| one.member == member).map(|one| one.nick).collect();
    for round in 0..3 {
        if round == 1 {
            cluster.kill(member);
        }
        let mut writers = people.iter_mut().filter(|person| person.writes).step_by(3);
        writers.try_for_each(|person| person.says(room, count))?;
    }
    people.iter_mut().try_for_each(|person| {
        let has_all = |person: &Person| {
            person.heard.len() >= *count && gone.iter().all(|nick| person.gone.contains(nick))
        };
        if has_all(person) { Ok(()) } else { person.reads(|person, _| has_all(person)) }
    })?;
    agree(people, *count)
}

/// Waits until the cluster lists exactly these people as occupants.
fn are_in(cluster: &Cluster, people: &[Person], room: &str) -> Result {
    let mut there: Vec<String> = people.iter().map(|one| format!("{}@{DOMAIN}/x", one.nick)).collect();
    there.sort_unstable();
    cluster.until("the room has exactly who is there", |cluster| {
        let shown = cluster.ask("a", &["room", "show", room])?;
        let occupants = shown.get("occupants").and_then(Value::as_array);
        let mut occupants: Vec<&str> = occupants.into_iter().flatten().filter_map(Value::as_str).collect();
        occupants.sort_unstable();
        Ok(occupants == there)
    })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn room_and_occupants_survive_killed_members() -> Result {
    let _alone = alone();
    let mut cluster = cluster(&MEMBERS)?;
    let told = play(&mut cluster);
    if told.is_err() {
        MEMBERS.iter().for_each(|name| println!("--- log of {name}:\n{}", cluster.log_of(name)));
    }
    told
}

fn play(cluster: &mut Cluster) -> Result {
    cluster.start(&MEMBERS)?;
    let room = room_at(cluster, "c")?;
    let members = MEMBERS.into_iter().cycle().take(PEOPLE).enumerate();
    let listeners = (PEOPLE..).zip(LISTENERS).map(|(number, home)| (number, ("a", home)));
    let everybody = members.map(|(number, member)| (number, (member, member))).chain(listeners);
    let enter = |(number, place)| Person::enter(cluster, &room, number, place, 0);
    let mut people = everybody.map(enter).collect::<Result<Vec<Person>>>()?;
    let mut count = 0;
    talk(&mut people, &room, &mut count)?;
    // Kills the member that has the room and some of the occupants.
    lose(cluster, &mut people, "c", &room, &mut count)?;
    talk(&mut people, &room, &mut count)?;
    are_in(cluster, &people, &room)?;
    // Kills a member that has only occupants.
    lose(cluster, &mut people, "b", &room, &mut count)?;
    talk(&mut people, &room, &mut count)?;
    are_in(cluster, &people, &room)?;

    let newcomer = Person::enter(cluster, &room, PEOPLE + LISTENERS.len(), ("a", "a"), 200)?;
    let first = people.first_mut().ok_or("nobody is left")?;
    let archived = archive(&mut first.client, &room)?;
    if newcomer.heard != first.heard {
        return Err(format!("history: {:?}, heard: {:?}", newcomer.heard, first.heard));
    }
    if archived == first.heard {
        Ok(())
    } else {
        Err(format!("archived: {archived:?}, heard: {:?}", first.heard))
    }
}

/// Reads the room's whole archive, page by page.
fn archive(client: &mut Client, room: &str) -> Result<Vec<Said>> {
    let mut archived: Vec<Said> = Vec::new();
    loop {
        let after = archived.last().map(|(id, _)| format!("<after>{id}</after>")).unwrap_or_default();
        let set = format!("<set xmlns='http://jabber.org/protocol/rsm'><max>50</max>{after}</set>");
        let query = format!("<query xmlns='urn:xmpp:mam:2'>{set}</query>");
        client.try_send(&format!("<iq type='set' id='q' to='{room}'>{query}</iq>"))?;
        let fin = loop {
            let stanza = client.receive()?;
            if stanza.attribute("id") == Some("q") {
                break stanza;
            }
            let result = stanza.child("result");
            let message = result.and_then(|result| result.child("forwarded")?.child("message"));
            archived.extend(message.and_then(|message| said(message, result)));
        };
        let fin = fin.child("fin").ok_or_else(|| format!("no page: {fin}"))?;
        if fin.attribute("complete") == Some("true") {
            return Ok(archived);
        }
    }
}
