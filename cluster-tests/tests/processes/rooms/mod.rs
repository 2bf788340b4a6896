//! Three people with different clients create a room, talk, leave, and read the messages that they missed. They do so
//! again after the server was killed and restarted.

mod desktop;
mod large;
mod members;

use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use stentor_cluster_tests::clients;
use stentor_cluster_tests::driver::{Driver, Login, Program};
use stentor_testkit::process;
use stentor_testkit::server::{self, DOMAIN, Mechanisms, Server, Tls};

type Result<T = ()> = std::result::Result<T, String>;

/// The running test holds this lock. Some clients compute for seconds to log in, and would time out if a test with
/// many clients ran at the same time.
static ALONE: Mutex<()> = Mutex::new(());

fn alone() -> MutexGuard<'static, ()> {
    ALONE.lock()
}

/// The people, each with another client. The first one creates the room.
const PEOPLE: [&str; 3] = ["slixmpp", "profanity", "xmpp-js"];

struct Person {
    nick: &'static str,
    driver: Driver,
}

impl Person {
    /// Creates the account, and logs in.
    fn log_in(nick: &'static str, server: &dyn Server) -> Result<Self> {
        let program = clients::program(nick)?;
        let password = Self::register(nick, server)?;
        Self::start(nick, &program, &password, server)
    }

    /// Creates the account. Returns its password.
    fn register(nick: &str, server: &dyn Server) -> Result<String> {
        let password = format!("password of {nick}");
        server.add_user(nick, &password)?;
        Ok(password)
    }

    fn start(nick: &'static str, program: &Program, password: &str, server: &dyn Server) -> Result<Self> {
        let jid = format!("{nick}@{DOMAIN}");
        let (address, authority) = (server.address(Tls::Starttls), server.authority());
        let login = Login { address, tls: Tls::Starttls, jid: &jid, password, authority };
        let driver = Driver::start(program, login)?;
        let mut person = Self { nick, driver };
        person.expect(json!({"event": "online"}))?;
        Ok(person)
    }

    fn expect(&mut self, event: Value) -> Result<Value> {
        self.driver.expect(&event).map_err(|e| format!("{}: {e}\n{}", self.nick, self.driver.log()))
    }

    fn joins(&mut self) -> Result {
        self.driver.tell(json!({"do": "join", "room": room(), "nick": self.nick}))?;
        self.expect(json!({"event": "joined", "room": room()})).map(drop)
    }

    fn says(&mut self, text: &str) -> Result {
        self.driver.tell(json!({"do": "say", "room": room(), "text": text}))
    }

    /// Checks that the client gets these messages next, in this order.
    fn hears(&mut self, said: &[(&str, &str)]) -> Result {
        let heard = self.driver.next("said", said.len());
        let heard = heard.map_err(|e| format!("{}: {e}\n{}", self.nick, self.driver.log()))?;
        let expected = said.iter().map(|(nick, text)| json!([format!("{}/{nick}", room()), text]));
        let heard: Vec<Value> = heard.iter().map(|event| json!([event["from"], event["body"]])).collect();
        let expected: Vec<Value> = expected.collect();
        if heard == expected {
            Ok(())
        } else {
            Err(format!("{} heard {heard:?}, not {expected:?}", self.nick))
        }
    }
}

fn room() -> String {
    format!("lounge@rooms.{DOMAIN}")
}

#[test]
#[ignore = "needs slixmpp, xmpp.js, Profanity"]
fn three_clients_talk_and_read_missed_messages() -> Result {
    let _alone = alone();
    let mut server = server::start("stentor", Mechanisms::ScramOnly)?;
    let mut there = Vec::new();
    for nick in PEOPLE {
        there.push(Person::log_in(nick, server.as_ref())?);
    }
    let told = play(&mut there, server.as_mut());
    if told.is_err() {
        show_log(server.as_ref());
    }
    told
}

fn show_log(server: &dyn Server) {
    let log = std::fs::read(server.log()).unwrap_or_default();
    println!("--- log of the server:\n{}", process::last_lines(&String::from_utf8_lossy(&log), 80));
}

/// One person sends a message, and everybody in the room gets it.
fn talk(people: &mut [Person], speaker: &str, text: &str) -> Result {
    let person = people.iter_mut().find(|person| person.nick == speaker).ok_or("nobody of that name")?;
    person.says(text)?;
    people.iter_mut().try_for_each(|person| person.hears(&[(speaker, text)]))
}

fn play(people: &mut Vec<Person>, server: &mut dyn Server) -> Result {
    let [first, second, third] = PEOPLE;
    people.iter_mut().try_for_each(Person::joins)?;
    let mut said = vec![(first, "hello"), (second, "good morning"), (third, "here I am")];
    for (speaker, text) in &said {
        talk(people, speaker, text)?;
    }
    let mut away = people.pop().ok_or("three people")?;
    away.driver.tell(json!({"do": "leave", "room": room(), "nick": away.nick}))?;
    away.expect(json!({"event": "left", "room": room()}))?;
    talk(people, first, "he is gone")?;
    said.push((first, "he is gone"));
    away.joins()?;
    away.hears(&said)?;
    people.push(away);

    server.restart()?;
    people.iter_mut().try_for_each(|person| person.expect(json!({"event": "online"})).map(drop))?;
    // The people return one after the other. Each gets the whole history.
    for person in people.iter_mut() {
        person.joins()?;
        person.hears(&said)?;
    }
    talk(people, second, "all of us again")?;
    people.iter_mut().try_for_each(|person| person.driver.quit())
}
