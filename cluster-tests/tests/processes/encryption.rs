//! Two unmodified clients find each other's encryption keys in nodes of their accounts (XEP-0163, XEP-0384), and send
//! encrypted messages, directly and in a room.

use serde_json::{Value, json};
use stentor_cluster_tests::clients;
use stentor_cluster_tests::driver::{ClientDriver, ClientProgram, LoginParams};
use stentor_testkit::client::TestClient;
use stentor_testkit::server::{DOMAIN, OfferedMechanisms, StandaloneServer, TestServer, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

const NAMES: [&str; 2] = ["alice", "bob"];

#[test]
#[ignore = "needs desktop apps"]
fn non_contacts_exchange_encrypted_messages() -> Result {
    with_two_clients(|_, users| {
        for ((driver, _), other) in users.iter_mut().zip(NAMES.iter().rev()) {
            driver.send_command(json!({"do": "encrypt", "jid": jid(other)}))?;
            driver.expect(&json!({"event": "keys", "from": jid(other)}))?;
        }
        let [alice, bob] = users;
        send_and_expect(
            "wherefore",
            alice,
            bob,
            |text| json!({"do": "send", "jid": jid("bob"), "text": text}),
        )?;
        send_and_expect("aye", bob, alice, |text| json!({"do": "send", "jid": jid("alice"), "text": text}))
    })
}

/// One of them owns the room, and the other is a member. Each has to find the other in the room's lists.
#[test]
#[ignore = "needs desktop apps"]
fn members_exchange_encrypted_messages_in_room() -> Result {
    let room = format!("balcony@rooms.{DOMAIN}");
    with_two_clients(|server, users| {
        server.run_command(&["room", "create", &room, "--owner", &jid("alice")])?;
        // Clients encrypt only in such rooms. The room shows everybody's address, and only members may enter.
        server.run_command(&["room", "change", &room, "whois=anyone", "membersonly=1"])?;
        server.run_command(&["room", "affiliate", &room, &jid("bob"), "member"])?;
        for (driver, name) in users.iter_mut() {
            driver.send_command(json!({"do": "join", "room": room, "nick": name}))?;
            driver.expect(&json!({"event": "joined", "room": room}))?;
            driver.expect(&json!({"event": "members", "room": room}))?;
        }
        for ((driver, _), other) in users.iter_mut().zip(NAMES.iter().rev()) {
            driver.send_command(json!({"do": "encrypt room", "room": room}))?;
            driver.expect(&json!({"event": "keys", "from": jid(other)}))?;
        }
        let [alice, bob] = users;
        let texts = ["wherefore", "aye", "parting is such sweet sorrow"];
        let in_room = |text: &str| json!({"do": "say", "room": room, "text": text});
        send_and_expect(texts[0], alice, bob, in_room)?;
        send_and_expect(texts[1], bob, alice, in_room)?;
        send_and_expect(texts[2], alice, bob, in_room)?;

        let archived = archive(server, &room)?;
        let encrypted = archived.matches("<encrypted ").count();
        match texts.iter().find(|text| archived.contains(**text)) {
            None if encrypted == texts.len() => Ok(()),
            _ => Err(format!("{encrypted} encrypted messages in the archive: {archived}")),
        }
    })
}

type OmemoUser = (ClientDriver, &'static str);

/// Logs in two clients of different accounts, which publish their keys, and then runs the scenario.
fn with_two_clients(scenario: impl FnOnce(&StandaloneServer, &mut [OmemoUser; 2]) -> Result) -> Result {
    let program = clients::program("profanity")?;
    // PLAIN is for the client that reads the archive.
    let server = StandaloneServer::start(OfferedMechanisms::PlainToo)?;
    let [alice, bob] = NAMES;
    let mut users = [(log_in(&server, &program, alice)?, alice), (log_in(&server, &program, bob)?, bob)];
    publish_keys(&mut users).and_then(|()| scenario(&server, &mut users)).map_err(|reason| {
        let logs = users.iter().map(|(driver, name)| format!("\n--- log of {name}:\n{}", driver.log()));
        reason + &logs.collect::<String>()
    })
}

fn jid(name: &str) -> String {
    format!("{name}@{DOMAIN}")
}

fn log_in(server: &dyn TestServer, program: &ClientProgram, name: &str) -> Result<ClientDriver> {
    server.add_user(name, name)?;
    let address = server.address(TlsMode::Starttls);
    let ca_cert = server.ca_file();
    let login = LoginParams { address, tls: TlsMode::Starttls, jid: &jid(name), password: name, ca_cert };
    let mut driver = ClientDriver::start(program, login)?;
    driver.expect(&json!({"event": "online"}))?;
    Ok(driver)
}

fn publish_keys(users: &mut [OmemoUser]) -> Result {
    users.iter_mut().try_for_each(|(driver, name)| {
        driver.send_command(json!({"do": "make keys"}))?;
        // The server returns the keys, so it has stored them.
        driver.expect(&json!({"event": "keys", "from": jid(name)})).map(drop)
    })
}

/// One person sends a text by this command, and the other must see it.
fn send_and_expect(
    text: &str,
    from: &mut OmemoUser,
    to: &mut OmemoUser,
    command: impl Fn(&str) -> Value,
) -> Result {
    let command = command(text);
    let sender = match command.get("room").and_then(Value::as_str) {
        Some(room) => format!("{room}/{}", from.1),
        None => jid(from.1),
    };
    from.0.send_command(command)?;
    to.0.expect(&json!({"event": "encrypted", "from": sender}))?;
    to.0.send_command(json!({"do": "look", "text": text}))?;
    to.0.expect(&json!({"event": "shown", "text": text})).map(drop)
}

/// The XML of all messages in the room's archive (XEP-0313), as a member gets it.
fn archive(server: &StandaloneServer, room: &str) -> Result<String> {
    let address = server.address(TlsMode::Direct);
    let mut client = TestClient::log_in(address, server.ca_file(), "bob", "bob", "reader")?;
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
