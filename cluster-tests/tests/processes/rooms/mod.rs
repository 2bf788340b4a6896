//! Three people with different clients create a room, talk, leave, and read the messages that they missed. They do so
//! again after the server was killed and restarted.

mod desktop;
mod floods;
mod large;
mod members;

use crate::cpu_lock;
use serde_json::{Value, json};
use stentor_cluster_tests::clients;
use stentor_cluster_tests::driver::{ClientDriver, ClientProgram, LoginParams};
use stentor_testkit::process;
use stentor_testkit::server::{self, DOMAIN, OfferedMechanisms, TestServer, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

/// The people, each with another client. The first one creates the room.
const USERS: [&str; 3] = ["slixmpp", "profanity", "xmpp-js"];

struct RoomParticipant {
    nick: &'static str,
    driver: ClientDriver,
}

impl RoomParticipant {
    /// Creates the account, and logs in.
    fn log_in(nick: &'static str, server: &dyn TestServer) -> Result<Self> {
        let program = clients::program(nick)?;
        let password = Self::register(nick, server)?;
        Self::start(nick, &program, &password, server)
    }

    /// Creates the account. Returns its password.
    fn register(nick: &str, server: &dyn TestServer) -> Result<String> {
        let password = format!("password of {nick}");
        server.add_user(nick, &password)?;
        Ok(password)
    }

    fn start(
        nick: &'static str,
        program: &ClientProgram,
        password: &str,
        server: &dyn TestServer,
    ) -> Result<Self> {
        let jid = format!("{nick}@{DOMAIN}");
        let address = server.address(TlsMode::Starttls);
        let ca_cert = server.ca_file();
        let login = LoginParams { address, tls: TlsMode::Starttls, jid: &jid, password, ca_cert };
        let driver = ClientDriver::start(program, login)?;
        let mut user = Self { nick, driver };
        user.expect(json!({"event": "online"}))?;
        Ok(user)
    }

    fn expect(&mut self, event: Value) -> Result<Value> {
        self.driver.expect(&event).map_err(|e| format!("{}: {e}\n{}", self.nick, self.driver.log()))
    }

    fn join(&mut self) -> Result {
        self.driver.send_command(json!({"do": "join", "room": room(), "nick": self.nick}))?;
        self.expect(json!({"event": "joined", "room": room()})).map(drop)
    }

    fn send_message(&mut self, text: &str) -> Result {
        self.driver.send_command(json!({"do": "say", "room": room(), "text": text}))
    }

    /// Checks that the client gets these messages next, in this order.
    fn expect_messages(&mut self, messages: &[(&str, &str)]) -> Result {
        let received = self.driver.next_events("said", messages.len());
        let received = received.map_err(|e| format!("{}: {e}\n{}", self.nick, self.driver.log()))?;
        let expected = messages.iter().map(|(nick, text)| json!([format!("{}/{nick}", room()), text]));
        let received: Vec<Value> =
            received.iter().map(|event| json!([event["from"], event["body"]])).collect();
        let expected: Vec<Value> = expected.collect();
        if received == expected {
            Ok(())
        } else {
            Err(format!("{} heard {received:?}, not {expected:?}", self.nick))
        }
    }
}

fn room() -> String {
    format!("lounge@rooms.{DOMAIN}")
}

#[test]
#[ignore = "needs slixmpp, xmpp.js, desktop apps"]
fn three_clients_talk_and_read_missed_messages() -> Result {
    let _alone = cpu_lock::exclusive();
    let mut server = server::start("stentor", OfferedMechanisms::ScramOnly)?;
    let mut users = Vec::new();
    for nick in USERS {
        users.push(RoomParticipant::log_in(nick, server.as_ref())?);
    }
    let result = run_scenario(&mut users, server.as_mut());
    if result.is_err() {
        show_log(server.as_ref());
    }
    result
}

fn show_log(server: &dyn TestServer) {
    let log = std::fs::read(server.log()).unwrap_or_default();
    println!("--- log of the server:\n{}", process::last_lines(&String::from_utf8_lossy(&log), 80));
}

/// One person sends a message, and everybody in the room gets it.
fn talk(users: &mut [RoomParticipant], sender: &str, text: &str) -> Result {
    let user = users.iter_mut().find(|user| user.nick == sender).ok_or("nobody of that name")?;
    user.send_message(text)?;
    // The sender comes first, so that a message that was never sent fails with the sender's log.
    user.expect_messages(&[(sender, text)])?;
    for other in users.iter_mut().filter(|user| user.nick != sender) {
        other.expect_messages(&[(sender, text)])?;
    }
    Ok(())
}

fn run_scenario(users: &mut Vec<RoomParticipant>, server: &mut dyn TestServer) -> Result {
    let [first, second, third] = USERS;
    users.iter_mut().try_for_each(RoomParticipant::join)?;
    let mut messages = vec![(first, "hello"), (second, "good morning"), (third, "here I am")];
    for (sender, text) in &messages {
        talk(users, sender, text)?;
    }
    let mut away = users.pop().ok_or("three people")?;
    away.driver.send_command(json!({"do": "leave", "room": room(), "nick": away.nick}))?;
    away.expect(json!({"event": "left", "room": room()}))?;
    talk(users, first, "he is gone")?;
    messages.push((first, "he is gone"));
    away.join()?;
    away.expect_messages(&messages)?;
    users.push(away);

    server.restart()?;
    users.iter_mut().try_for_each(|user| user.expect(json!({"event": "online"})).map(drop))?;
    // The people return one after the other. Each gets the whole history.
    for user in users.iter_mut() {
        user.join()?;
        user.expect_messages(&messages)?;
    }
    talk(users, second, "all of us again")?;
    users.iter_mut().try_for_each(|user| user.driver.quit())
}
