//! Two unmodified clients find each other's encryption keys in nodes of their accounts (XEP-0163, XEP-0384), and send
//! encrypted messages, directly and in a room.

use serde_json::{Value, json};
use stentor_cluster_tests::clients;
use stentor_cluster_tests::driver::{Driver, Login, Program};
use stentor_testkit::client::Client;
use stentor_testkit::server::{DOMAIN, Mechanisms, Server, Stentor, Tls};

type Result<T = ()> = std::result::Result<T, String>;

const NAMES: [&str; 2] = ["alice", "bob"];

#[test]
#[ignore = "needs Profanity"]
fn strangers_exchange_encrypted_messages() -> Result {
    meet(|_, people| {
        for ((driver, _), other) in people.iter_mut().zip(NAMES.iter().rev()) {
            driver.tell(json!({"do": "encrypt", "jid": jid(other)}))?;
            driver.expect(&json!({"event": "keys", "from": jid(other)}))?;
        }
        let [alice, bob] = people;
        say("wherefore", alice, bob, |text| json!({"do": "send", "jid": jid("bob"), "text": text}))?;
        say("aye", bob, alice, |text| json!({"do": "send", "jid": jid("alice"), "text": text}))
    })
}

/// One of them owns the room, and the other is a member. Each has to find the other in the room's lists.
#[test]
#[ignore = "needs Profanity"]
fn members_exchange_encrypted_messages_in_room() -> Result {
    let room = format!("balcony@rooms.{DOMAIN}");
    meet(|server, people| {
        server.operate(&["room", "create", &room, "--owner", &jid("alice")])?;
        // Clients encrypt only in such rooms. The room shows everybody's address, and only members may enter.
        server.operate(&["room", "config", &room, "whois=anyone", "membersonly=1"])?;
        server.operate(&["room", "affiliate", &room, &jid("bob"), "member"])?;
        for (driver, name) in people.iter_mut() {
            driver.tell(json!({"do": "join", "room": room, "nick": name}))?;
            driver.expect(&json!({"event": "joined", "room": room}))?;
            driver.expect(&json!({"event": "members", "room": room}))?;
        }
        for ((driver, _), other) in people.iter_mut().zip(NAMES.iter().rev()) {
            driver.tell(json!({"do": "encrypt room", "room": room}))?;
            driver.expect(&json!({"event": "keys", "from": jid(other)}))?;
        }
        let [alice, bob] = people;
        let texts = ["wherefore", "aye", "parting is such sweet sorrow"];
        let in_room = |text: &str| json!({"do": "say", "room": room, "text": text});
        say(texts[0], alice, bob, in_room)?;
        say(texts[1], bob, alice, in_room)?;
        say(texts[2], alice, bob, in_room)?;

        let archived = archive(server, &room)?;
        let encrypted = archived.matches("<encrypted ").count();
        match texts.iter().find(|text| archived.contains(**text)) {
            None if encrypted == texts.len() => Ok(()),
            _ => Err(format!("{encrypted} encrypted messages in the archive: {archived}")),
        }
    })
}

type Person = (Driver, &'static str);

/// Logs in two clients of different accounts, which publish their keys, and then runs the story.
fn meet(story: impl FnOnce(&Stentor, &mut [Person; 2]) -> Result) -> Result {
    let program = clients::program("profanity")?;
    // PLAIN is for the client that reads the archive.
    let server = Stentor::start(Mechanisms::PlainToo)?;
    let [alice, bob] = NAMES;
    let mut people = [(log_in(&server, &program, alice)?, alice), (log_in(&server, &program, bob)?, bob)];
    publish_keys(&mut people).and_then(|()| story(&server, &mut people)).map_err(|reason| {
        let logs = people.iter().map(|(driver, name)| format!("\n--- log of {name}:\n{}", driver.log()));
        reason + &logs.collect::<String>()
    })
}

fn jid(name: &str) -> String {
    format!("{name}@{DOMAIN}")
}

fn log_in(server: &dyn Server, program: &Program, name: &str) -> Result<Driver> {
    server.add_user(name, name)?;
    let (address, authority) = (server.address(Tls::Starttls), server.authority());
    let login = Login { address, tls: Tls::Starttls, jid: &jid(name), password: name, authority };
    let mut driver = Driver::start(program, login)?;
    driver.expect(&json!({"event": "online"}))?;
    Ok(driver)
}

fn publish_keys(people: &mut [Person]) -> Result {
    people.iter_mut().try_for_each(|(driver, name)| {
        driver.tell(json!({"do": "make keys"}))?;
        // The server returns the keys, so it has stored them.
        driver.expect(&json!({"event": "keys", "from": jid(name)})).map(drop)
    })
}

/// One person sends a text by this command, and the other must see it.
fn say(text: &str, from: &mut Person, to: &mut Person, command: impl Fn(&str) -> Value) -> Result {
    let command = command(text);
    let sender = match command.get("room").and_then(Value::as_str) {
        Some(room) => format!("{room}/{}", from.1),
        None => jid(from.1),
    };
    from.0.tell(command)?;
    to.0.expect(&json!({"event": "encrypted", "from": sender}))?;
    to.0.tell(json!({"do": "look", "text": text}))?;
    to.0.expect(&json!({"event": "shown", "text": text})).map(drop)
}

/// The XML of all messages in the room's archive (XEP-0313), as a member gets it.
fn archive(server: &Stentor, room: &str) -> Result<String> {
    let address = server.address(Tls::Direct);
    let mut client = Client::log_in(address, server.authority(), "bob", "bob", "reader")?;
    client.try_send(&format!("<iq type='set' id='q' to='{room}'><query xmlns='urn:xmpp:mam:2'/></iq>"))?;
    let mut messages = String::new();
    loop {
        let stanza = client.receive()?;
        if stanza.attribute("id") != Some("q") {
            messages += &stanza.to_string();
        } else if stanza.child("fin").is_some_and(|fin| fin.attribute("complete") == Some("true")) {
            return Ok(messages);
        } else {
            return Err(format!("no whole archive: {stanza}"));
        }
    }
}
