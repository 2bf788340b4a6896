//! A room whose list of occupants needs several batches. A client that enters gets the whole list, and its own
//! presence last.

use super::{Result, room};
use crate::cpu_lock;
use std::collections::BTreeSet;
use stentor_testkit::client::TestClient;
use stentor_testkit::server::{self, OfferedMechanisms, TlsMode};

/// The number of accounts, and the number of clients of each. Each client has its own nickname.
const USERS: (usize, usize) = (8, 15);

#[test]
fn joining_a_large_room_shows_all_occupants() -> Result {
    let _alone = cpu_lock::exclusive();
    let server = server::start("stentor", OfferedMechanisms::PlainToo)?;
    let mut clients: Vec<TestClient> = Vec::new();
    let mut nicks = BTreeSet::new();
    for account in 0..USERS.0 {
        let localpart = format!("person{account}");
        server.add_user(&localpart, "secret")?;
        for number in 0..USERS.1 {
            let address = server.address(TlsMode::Direct);
            let resource = format!("x{number}");
            let mut client = TestClient::log_in(address, server.ca_file(), &localpart, "secret", &resource)?;
            let nick = format!("{localpart}-{number}");
            let shown = enter(&mut client, &nick)?;
            if shown != nicks {
                return Err(format!("{nick} was shown {shown:?}"));
            }
            if clients.is_empty() {
                // Accepts the room's default configuration. This unlocks the room, so others may enter.
                let form = "<x xmlns='jabber:x:data' type='submit'/>";
                let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
                client.try_send(&format!("<iq type='set' id='c' to='{}'>{query}</iq>", room()))?;
                while client.receive()?.attribute("id") != Some("c") {}
            }
            nicks.insert(nick);
            clients.push(client);
        }
    }
    Ok(())
}

/// Enters a room. Returns the occupants that the room shows before the client's own presence.
fn enter(client: &mut TestClient, nick: &str) -> Result<BTreeSet<String>> {
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    client.try_send(&format!("<presence to='{}/{nick}'>{x}</presence>", room()))?;
    let mut shown = BTreeSet::new();
    loop {
        let stanza = client.receive()?;
        match stanza.attribute("from").and_then(|from| from.split_once('/')) {
            _ if stanza.name != "presence" => return Err(format!("{stanza} among presence")),
            Some((_, own)) if own == nick => return Ok(shown),
            other => shown.extend(other.map(|(_, nick)| nick.to_owned())),
        }
    }
}
