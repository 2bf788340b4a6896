//! A room with 50 occupants on three members of a cluster, who keep writing while a member dies. Whichever member dies,
//! nobody has to rejoin, and no dead occupant stays in the list. The archive and the history have exactly the messages
//! that each occupant received.

use super::Result;
use crate::cpu_lock;
use serde_json::Value;
use std::collections::BTreeSet;
use stentor_testkit::client::TestClient;
use stentor_testkit::element::TestElement;
use stentor_testkit::server::{DOMAIN, TestCluster, TestServer, TlsMode, cluster};

const MEMBERS: [&str; 3] = ["a", "b", "c"];
/// The number of occupants. The room is on the last of [`MEMBERS`]. The occupants are spread evenly over the members.
const USERS: usize = 50;
/// Occupants who only listen. They are connected to the first of [`MEMBERS`], and another one serves their accounts.
const LISTENERS: [&str; 4] = ["b", "b", "c", "c"];
/// Number of names to try until a room belongs to the wanted member.
const ATTEMPTS_MAX: u32 = 64;

/// A message: the id that the room gave it, and its text.
type RoomMessage = (String, String);

struct OccupantClient {
    nick: String,
    member: &'static str,
    client: TestClient,
    is_writer: bool,
    received: Vec<RoomMessage>,
    /// The occupants who have left, as seen by this person.
    departed: Vec<String>,
}

impl OccupantClient {
    /// Creates an account, connects to a member, and enters the room. A writer has its account at that member: if only
    /// the account's member died, a client without stream management could lose messages that it sends.
    fn enter(
        cluster: &TestCluster,
        room: &str,
        number: usize,
        (member, home): (&'static str, &str),
        history: usize,
    ) -> Result<Self> {
        let mut names = (0..ATTEMPTS_MAX).map(|count| format!("person{number}-{count}"));
        let nick = names.find(|name| cluster.locate("a", name).is_ok_and(|found| found == home));
        let nick = nick.ok_or("no account is served by that member")?;
        cluster.add_user(&nick, "secret")?;
        let address = cluster.client_address(member, TlsMode::Direct);
        let client = TestClient::log_in(address, cluster.ca_file(), &nick, "secret", "x")?;
        let is_writer = member == home;
        let mut user = Self { nick, member, client, is_writer, received: Vec::new(), departed: Vec::new() };
        let history = format!("<history maxstanzas='{history}'/>");
        let x = format!("<x xmlns='http://jabber.org/protocol/muc'>{history}</x>");
        user.client.try_send(&format!("<presence to='{room}/{}'>{x}</presence>", user.nick))?;
        user.read_until(|_, stanza| stanza.child("subject").is_some())?;
        Ok(user)
    }

    /// Writes the next message.
    fn send_next(&mut self, room: &str, count: &mut usize) -> Result {
        let message =
            format!("<message to='{room}' type='groupchat' id='{count}'><body>{count}</body></message>");
        *count += 1;
        self.client.try_send(&message)
    }

    /// Reads until the condition holds. Stores the messages, and the occupants who have left.
    fn read_until(&mut self, holds: impl Fn(&Self, &TestElement) -> bool) -> Result {
        loop {
            let stanza = self.client.receive().map_err(|error| format!("{}: {error}", self.nick))?;
            let from = stanza.attribute("from").unwrap_or_default();
            let nick = from.split_once('/').map(|(_, nick)| nick.to_owned()).unwrap_or_default();
            match (&*stanza.name, stanza.attribute("type")) {
                ("message", Some("groupchat")) => {
                    self.received.extend(room_message(&stanza, stanza.child("stanza-id")));
                }
                ("presence", Some("unavailable")) if nick == self.nick => {
                    return Err(format!("{} was taken out: {stanza}", self.nick));
                }
                ("presence", Some("unavailable")) => self.departed.push(nick),
                _ => {}
            }
            if holds(self, &stanza) {
                return Ok(());
            }
        }
    }
}

/// The id and text of a message, if it has a text. `named` is the element that has the id.
fn room_message(message: &TestElement, named: Option<&TestElement>) -> Option<RoomMessage> {
    Some((named?.attribute("id")?.to_owned(), message.child("body")?.text.clone()))
}

/// Creates a room that this member owns, by an operator's command.
fn room_at(cluster: &TestCluster, member: &str) -> Result<String> {
    for number in 0..ATTEMPTS_MAX {
        let room = format!("lounge{number}@rooms.{DOMAIN}");
        let location = cluster.run_json("a", &["cluster", "locate", &room])?;
        if location.get("member").and_then(Value::as_str) == Some(member) {
            cluster.run_json("a", &["room", "create", &room, "--owner", &format!("operator@{DOMAIN}")])?;
            cluster.run_json("a", &["room", "change", &room, "maxhistoryfetch=200"])?;
            return Ok(room);
        }
    }
    Err(format!("none of {ATTEMPTS_MAX} rooms is served by {member}"))
}

/// Each occupant who writes sends a message. Everybody must receive all messages, in the same order and with the same
/// ids.
fn talk(users: &mut [OccupantClient], room: &str, count: &mut usize) -> Result {
    for speaker in 0..users.len() {
        let user = users.get_mut(speaker).ok_or("nobody")?;
        if user.is_writer {
            user.send_next(room, count)?;
            users.iter_mut().try_for_each(|user| user.read_until(|user, _| user.received.len() == *count))?;
        }
    }
    check_same_messages(users, *count)
}

/// Checks that everybody has received `count` messages, in the same order and with the same ids.
fn check_same_messages(users: &[OccupantClient], count: usize) -> Result {
    let first = users.first().ok_or("nobody")?;
    let texts: BTreeSet<&str> = first.received.iter().map(|(_, text)| text.as_str()).collect();
    if (first.received.len(), texts.len()) != (count, count) {
        return Err(format!("{} heard {:?}", first.nick, first.received));
    }
    match users.iter().find(|user| user.received != first.received) {
        Some(other) => Err(format!("{} heard {:?}, not {:?}", other.nick, other.received, first.received)),
        None => Ok(()),
    }
}

/// Kills a member while the occupants at the others write. The clients of the dead member are lost. The others see that
/// they have left, and receive all messages.
fn kill_member(
    cluster: &mut TestCluster,
    users: &mut Vec<OccupantClient>,
    member: &str,
    room: &str,
    count: &mut usize,
) -> Result {
    let departed: Vec<String> =
        users.extract_if(.., |one| one.member == member).map(|one| one.nick).collect();
    for round in 0..3 {
        if round == 1 {
            cluster.kill(member);
        }
        let mut writers = users.iter_mut().filter(|user| user.is_writer).step_by(3);
        writers.try_for_each(|user| user.send_next(room, count))?;
    }
    users.iter_mut().try_for_each(|user| {
        let has_all = |user: &OccupantClient| {
            user.received.len() >= *count && departed.iter().all(|nick| user.departed.contains(nick))
        };
        if has_all(user) { Ok(()) } else { user.read_until(|user, _| has_all(user)) }
    })?;
    check_same_messages(users, *count)
}

/// Waits until the cluster lists exactly these people as occupants.
fn wait_for_occupants(cluster: &TestCluster, users: &[OccupantClient], room: &str) -> Result {
    let mut expected: Vec<String> = users.iter().map(|one| format!("{}@{DOMAIN}/x", one.nick)).collect();
    expected.sort_unstable();
    cluster.wait_until("the room has exactly who is there", |cluster| {
        let shown = cluster.run_json("a", &["room", "show", room])?;
        let occupants = shown.get("occupants").and_then(Value::as_array);
        let mut occupants: Vec<&str> = occupants.into_iter().flatten().filter_map(Value::as_str).collect();
        occupants.sort_unstable();
        Ok(occupants == expected)
    })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn room_and_occupants_survive_killed_members() -> Result {
    let _alone = cpu_lock::exclusive();
    let mut cluster = cluster(&MEMBERS)?;
    let result = run_scenario(&mut cluster);
    if result.is_err() {
        for name in MEMBERS.iter() {
            println!("--- log of {name}:\n{}", cluster.log_tail(name));
        }
    }
    result
}

fn run_scenario(cluster: &mut TestCluster) -> Result {
    cluster.start(&MEMBERS)?;
    let room = room_at(cluster, "c")?;
    let members = MEMBERS.into_iter().cycle().take(USERS).enumerate();
    let listeners = (USERS..).zip(LISTENERS).map(|(number, home)| (number, ("a", home)));
    let everybody = members.map(|(number, member)| (number, (member, member))).chain(listeners);
    let enter = |(number, location)| OccupantClient::enter(cluster, &room, number, location, 0);
    let mut users = everybody.map(enter).collect::<Result<Vec<OccupantClient>>>()?;
    let mut count = 0;
    talk(&mut users, &room, &mut count)?;
    // Kills the member that has the room and some of the occupants.
    kill_member(cluster, &mut users, "c", &room, &mut count)?;
    talk(&mut users, &room, &mut count)?;
    wait_for_occupants(cluster, &users, &room)?;
    // Kills a member that has only occupants.
    kill_member(cluster, &mut users, "b", &room, &mut count)?;
    talk(&mut users, &room, &mut count)?;
    wait_for_occupants(cluster, &users, &room)?;

    let newcomer = OccupantClient::enter(cluster, &room, USERS + LISTENERS.len(), ("a", "a"), 200)?;
    let first = users.first_mut().ok_or("nobody is left")?;
    let archived = archive(&mut first.client, &room)?;
    if newcomer.received != first.received {
        return Err(format!("history: {:?}, heard: {:?}", newcomer.received, first.received));
    }
    if archived == first.received {
        Ok(())
    } else {
        Err(format!("archived: {archived:?}, heard: {:?}", first.received))
    }
}

/// Reads the room's whole archive, page by page.
fn archive(client: &mut TestClient, room: &str) -> Result<Vec<RoomMessage>> {
    let mut archived: Vec<RoomMessage> = Vec::new();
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
            archived.extend(message.and_then(|message| room_message(message, result)));
        };
        let fin = fin.child("fin").ok_or_else(|| format!("no page: {fin}"))?;
        if fin.attribute("complete") == Some("true") {
            return Ok(archived);
        }
    }
}
