//! Gajim, a desktop client, is in a room together with two libraries and a client for the terminal. It reads what was
//! said before it came, and what it missed.

use super::{PEOPLE, Person, Result, alone, room, show_log, talk};
use serde_json::json;
use stentor_testkit::client::Client;
use stentor_testkit::server::{Mechanisms, Server, Stentor, Tls};

const GAJIM: &str = "gajim";

#[test]
#[ignore = "needs slixmpp, xmpp.js, Profanity, Gajim, namespaces"]
fn desktop_client_talks_and_reads_missed_messages() -> Result {
    let _alone = alone();
    // The bookmark is stored by a client that only supports PLAIN.
    let server = Stentor::start(Mechanisms::PlainToo)?;
    let told = play(&server);
    if told.is_err() {
        show_log(&server);
    }
    told
}

fn play(server: &Stentor) -> Result {
    let [first, second, third] = PEOPLE;
    let mut people = Vec::new();
    for nick in PEOPLE {
        let mut person = Person::log_in(nick, server)?;
        person.joins()?;
        people.push(person);
    }
    talk(&mut people, first, "who else will come?")?;

    let program = stentor_cluster_tests::clients::program(GAJIM)?;
    let password = Person::register(GAJIM, server)?;
    bookmark(server, GAJIM, &password)?;
    let mut gajim = Person::start(GAJIM, &program, &password, server)?;
    gajim.expect(json!({"event": "joined", "room": room()}))?;
    gajim.hears(&[(first, "who else will come?")])?;
    people.push(gajim);
    for (speaker, text) in [(GAJIM, "hello"), (first, "welcome"), (second, "hi"), (third, "good morning")] {
        talk(&mut people, speaker, text)?;
    }

    let mut gajim = people.pop().ok_or("four people")?;
    gajim.driver.tell(json!({"do": "go offline"}))?;
    gajim.expect(json!({"event": "disconnected"}))?;
    talk(&mut people, second, "where did he go?")?;
    talk(&mut people, third, "he will be back")?;
    gajim.driver.tell(json!({"do": "go online"}))?;
    gajim.expect(json!({"event": "joined", "room": room()}))?;
    gajim.hears(&[(second, "where did he go?"), (third, "he will be back")])?;
    people.push(gajim);
    talk(&mut people, GAJIM, "here I am")?;
    people.iter_mut().try_for_each(|person| person.driver.quit())
}

/// Bookmarks the room, as another client of the account would (XEP-0402). Gajim enters such rooms when it logs in.
fn bookmark(server: &Stentor, nick: &str, password: &str) -> Result {
    let mut client =
        Client::log_in(server.address(Tls::Direct), server.authority(), nick, password, "phone")?;
    let conference =
        format!("<conference xmlns='urn:xmpp:bookmarks:1' autojoin='true'><nick>{nick}</nick></conference>");
    client.try_send(&format!(
        "<iq type='set' id='b'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'>\
         <item id='{}'>{conference}</item></publish></pubsub></iq>",
        room()
    ))?;
    let answer = client.receive()?;
    if answer.attribute("type") != Some("result") {
        return Err(format!("no bookmark: {answer}"));
    }
    client.leave()
}
