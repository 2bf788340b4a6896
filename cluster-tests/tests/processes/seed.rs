//! `stentor-load seed` shares no code with the server. This test shows that the server understands what it writes.

use stentor_testkit::client::TestClient;
use stentor_testkit::element::TestElement;
use stentor_testkit::process::{built_program, child_command, run};
use stentor_testkit::server::{DOMAIN, StandaloneServer, TestServer, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

/// Sends a request. Returns the messages that arrive before the result, and the result's payload.
fn send_iq(
    client: &mut TestClient,
    kind: &str,
    to: &str,
    payload: &str,
) -> Result<(Vec<TestElement>, TestElement)> {
    client.try_send(&format!("<iq type='{kind}' id='asked' to='{to}'>{payload}</iq>"))?;
    let mut messages = Vec::new();
    loop {
        let stanza = client.receive()?;
        if stanza.attribute("id") == Some("asked") {
            assert_eq!(stanza.attribute("type"), Some("result"), "{payload}: {stanza:?}");
            return Ok((messages, stanza.children.into_iter().next().unwrap_or_default()));
        }
        if stanza.name == "message" {
            messages.push(stanza);
        }
    }
}

/// One attribute of each `<item/>`, sorted.
fn items(list: &TestElement, attribute: &str) -> Vec<String> {
    let items = list.children.iter().filter(|child| child.name == "item");
    let mut values: Vec<_> = items.filter_map(|item| item.attribute(attribute)).map(str::to_owned).collect();
    values.sort();
    values
}

/// The ids of the messages in an archive. It also checks that a query can continue after the last one.
fn archive(client: &mut TestClient, of: &str) -> Result<Vec<String>> {
    let (results, _) = send_iq(client, "set", of, "<query xmlns='urn:xmpp:mam:2'/>")?;
    let last = results.last().and_then(|message| message.child("result")?.attribute("id"));
    let last = last.ok_or("the archive is empty")?;
    let page = format!("<set xmlns='http://jabber.org/protocol/rsm'><after>{last}</after></set>");
    let (later, _) = send_iq(client, "set", of, &format!("<query xmlns='urn:xmpp:mam:2'>{page}</query>"))?;
    assert!(later.is_empty(), "{later:?}");
    let id = |result: &TestElement| {
        result.child("result")?.child("forwarded")?.child("message")?.attribute("id").map(str::to_owned)
    };
    Ok(results.iter().filter_map(id).collect())
}

fn numbered(count: u32, name: impl Fn(u32) -> String) -> Vec<String> {
    (0..count).map(name).collect()
}

fn check_account(client: &mut TestClient) -> Result {
    let jid = |number| format!("load{number}@{DOMAIN}");
    let (_, roster) = send_iq(client, "get", &jid(0), "<query xmlns='jabber:iq:roster'/>")?;
    assert_eq!(items(&roster, "jid"), [jid(1), jid(2)]);
    assert_eq!(items(&roster, "subscription"), ["both", "both"]);
    assert_eq!(archive(client, &jid(0))?, numbered(4, |n| format!("seed-{n}")));
    Ok(())
}

fn check_rooms(client: &mut TestClient) -> Result {
    let service = format!("rooms.{DOMAIN}");
    let room = |number| format!("room{number}@rooms.{DOMAIN}");
    let (_, list) =
        send_iq(client, "get", &service, "<query xmlns='http://jabber.org/protocol/disco#items'/>")?;
    assert_eq!(items(&list, "jid"), numbered(5, room));
    let owners = "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='owner'/></query>";
    assert_eq!(items(&send_iq(client, "get", &room(0), owners)?.1, "jid"), [format!("load0@{DOMAIN}")]);
    assert_eq!(archive(client, &room(0))?, numbered(4, |n| format!("seed-{n}")));
    Ok(())
}

fn check_nodes(client: &mut TestClient) -> Result {
    let service = format!("pubsub.{DOMAIN}");
    let (_, list) =
        send_iq(client, "get", &service, "<query xmlns='http://jabber.org/protocol/disco#items'/>")?;
    assert_eq!(items(&list, "node"), numbered(3, |n| format!("node{n}")));
    let mut pubsub = |kind, verb: &str| {
        let request = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{verb}</pubsub>");
        send_iq(client, kind, &service, &request).map(|(_, response)| response.children.into_iter().next())
    };
    pubsub(
        "set",
        "<publish node='node0'><item id='seed-4'><note xmlns='urn:example:load'/></item></publish>",
    )?;
    let published = pubsub("get", "<items node='node0'/>")?.unwrap_or_default();
    assert_eq!(items(&published, "id"), numbered(5, |n| format!("seed-{n}")));
    let own = pubsub("get", "<affiliations/>")?.unwrap_or_default();
    assert_eq!(own.child("affiliation").and_then(|first| first.attribute("node")), Some("node0"));
    Ok(())
}

#[test]
fn restored_data_set_serves_clients() -> Result {
    let folder = tempfile::tempdir().map_err(|e| e.to_string())?;
    let load = built_program("stentor-load")?;
    let backup = folder.path().join("backup");
    let sizes = "--accounts 30 --active 9 --contacts 2 --messages 4 --rooms 5 --nodes 3 --large 20";
    run(child_command(&load).args(["seed", "--domain", DOMAIN]).args(sizes.split(' ')).arg(&backup))?;
    let mut server = StandaloneServer::with_plain("[web]\nlisten = []\n")?;
    server.restore(&backup)?;

    let log_in =
        |name| TestClient::log_in(server.address(TlsMode::Direct), server.ca_file(), name, "secret", "test");
    let mut client = log_in("load0")?;
    check_account(&mut client)?;
    check_rooms(&mut client)?;
    check_nodes(&mut client)?;
    assert_eq!(archive(&mut log_in("large")?, &format!("large@{DOMAIN}"))?.len(), 20);
    assert_eq!(server.run_command(&["user", "list"])?.matches(&format!("@{DOMAIN}")).count(), 31);

    let scenario = |arguments: &str| {
        let mut command = child_command(&load);
        command.args(arguments.split(' ')).args(["--domain", DOMAIN, "--password", "secret", "--insecure"]);
        run(command.args(["--settle", "0", "--connect", &server.address(TlsMode::Starttls).to_string()]))
    };
    assert!(
        scenario("login --clients 2 --accounts 30 --count 28 --mechanism scram-sha-1")?
            .contains("28 x login")
    );
    let directory = format!("directory --clients 1 --count 5 --service rooms.{DOMAIN} --page");
    assert!(scenario(&format!("{directory} 2"))?.contains("5 x page"));
    assert!(scenario(&format!("{directory} 6")).is_err(), "no page is full");
    Ok(())
}
