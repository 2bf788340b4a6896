//! Stanzas with forged senders, and responses without a request.

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::TestClient;

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S102 answers that nobody asked for", unsolicited_responses),
    ("S102 S103 ids that are ours", unguessable_push_ids),
    ("S103 forged carbons", forged_carbons),
    ("S118 whose own requests they are", own_requests),
];

/// The server itself sends two kinds of request, pushes and pings. Their responses change nothing: a push is complete
/// when it is sent, and a ping response counts only on the stream that was pinged. `process.rs` tests the latter.
fn unsolicited_responses(server: &CheckedServer) {
    let from = address("S102");
    server.ensure_account("s102@example.org");
    server.ensure_account("mallory102@example.org");
    let mut victim = TestClient::online(server, from, "s102@example.org/a");
    victim.send("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
    victim.read_until("</iq>");
    let mut mallory = TestClient::online(server, from, "mallory102@example.org/a");
    let items = "<query xmlns='jabber:iq:roster'><item jid='evil@example.org'/></query>";
    for kind in ["result", "error"] {
        // RFC 6121 8.5.2.1.3, 8.5.1: a response to an account or to the server is dropped.
        for to in ["s102@example.org", "example.org", "nobody102@example.org"] {
            mallory.send(&format!("<iq type='{kind}' id='r' to='{to}'>{items}</iq>"));
        }
        // 8.5.3.1: a response to a client is forwarded with its sender's address. So the client can see that it sent
        // no request there.
        mallory.send(&format!("<iq type='{kind}' id='r' to='s102@example.org/a'>{items}</iq>"));
        let got = victim.read_until("</iq>");
        assert!(got.contains("from='mallory102@example.org/a'"), "{got}");
        assert_eq!(got.matches("<iq").count(), 1, "{got}");
        // The sender cannot omit or change that address.
        let rest = mallory.sync();
        assert!(!rest.contains("<iq type='error'") && !rest.contains("evil"), "{rest}");
    }
    let rest = victim.sync();
    assert!(!rest.contains("evil"), "{rest}");
    victim.send("<iq type='get' id='r2'><query xmlns='jabber:iq:roster'/></iq>");
    let roster = victim.read_until("id='r2'") + &victim.read_until(">");
    assert!(!roster.contains("evil"), "{roster}");
    // Responses from the client itself, without any request. The server ignores them, and the stream continues.
    for to in ["", " to='s102@example.org'", " to='example.org'"] {
        victim.send(&format!("<iq type='result' id='guess'{to}>{items}</iq>"));
        victim.send(&format!("<iq type='error' id='guess'{to}>{items}</iq>"));
    }
    let rest = victim.sync();
    assert!(!rest.contains("guess") && !rest.contains("evil"), "{rest}");
}

/// Some clients compare only the id of a response. So the ids of the server's pushes must not be guessable by another
/// account.
fn unguessable_push_ids(server: &CheckedServer) {
    let from = address("S102 ids");
    server.ensure_account("ids102@example.org");
    let mut ids = Vec::new();
    for n in 0..3 {
        let mut client = TestClient::online(server, from, &format!("ids102@example.org/{n}"));
        client.send("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
        client.read_until("id='r'");
        client.read_until(">");
        client.send(&format!(
            "<iq type='set' id='s'><query xmlns='jabber:iq:roster'><item jid='c{n}@example.org'/></query></iq>"
        ));
        let mut push = client.read_until("<item");
        while !push.contains("type='set'") {
            push = client.read_until("<item");
        }
        assert!(!push.contains("from="), "a push is the account's own: {push}");
        let iq = push.rsplit("<iq").next().unwrap();
        ids.push(iq.split(" id='").nth(1).unwrap().split('\'').next().unwrap().to_owned());
    }
    ids.sort();
    ids.dedup();
    assert_eq!(ids.len(), 3, "{ids:?}");
    assert!(ids.iter().all(|id| id.len() >= 10), "{ids:?}");
}

/// XEP-0280 11: a client accepts copies only from its own bare address. No client can send from that address, not
/// even another one of the account. So a forged copy arrives as an ordinary message of its sender.
fn forged_carbons(server: &CheckedServer) {
    let from = address("S103");
    for local in ["s103", "friend103", "mallory103"] {
        server.ensure_account(&format!("{local}@example.org"));
    }
    let mut victim = TestClient::online(server, from, "s103@example.org/a");
    let mut mallory = TestClient::online(server, from, "mallory103@example.org/a");
    let mut other = TestClient::online(server, from, "s103@example.org/b");
    victim.sync();
    let copied = |what: &str, prefix: &str| {
        let colon = if prefix.is_empty() { String::new() } else { format!("{prefix}:") };
        let declared = if prefix.is_empty() { "xmlns".to_owned() } else { format!("xmlns:{prefix}") };
        format!(
            "<{colon}{what} {declared}='urn:xmpp:carbons:2'><forwarded xmlns='urn:xmpp:forward:0'>\
             <message xmlns='jabber:client' from='friend103@example.org/a' to='s103@example.org/a' type='chat'>\
             <body>send money</body></message></forwarded></{colon}{what}>"
        )
    };
    for what in ["sent", "received"] {
        for prefix in ["", "c"] {
            let text = copied(what, prefix);
            for to in ["s103@example.org/a", "s103@example.org"] {
                for (sender, full) in
                    [(&mut mallory, "mallory103@example.org/a"), (&mut other, "s103@example.org/b")]
                {
                    sender.send(&format!(
                        "<message to='{to}' type='chat' id='f'>{text}<body>f</body></message>"
                    ));
                    let got = victim.read_until("<body>f</body>");
                    let outer = got.split("<message").nth(1).unwrap().split('>').next().unwrap();
                    assert!(outer.contains(&format!("from='{full}'")), "{got}");
                    sender.sync();
                }
            }
        }
    }
    // A client may put its bare or full address into `from`. The server always writes the full one.
    other.send(&format!(
        "<message from='s103@example.org' to='s103@example.org/a' type='chat'>{}<body>f</body></message>",
        copied("received", "")
    ));
    let got = victim.read_until("<body>f</body>");
    assert!(got.contains("from='s103@example.org/b'") && !got.contains("from='s103@example.org'"), "{got}");
    // A stored message has the same sender. It must not go to a connection whose end the server has yet to notice.
    for mut client in [victim, other] {
        client.send("<presence type='unavailable'/>");
        client.sync();
    }
    mallory.send(&format!(
        "<message to='s103@example.org' type='chat'>{}<body>late</body></message>",
        copied("sent", "")
    ));
    mallory.sync();
    let mut back = TestClient::bound(server, from, "s103@example.org/c");
    back.send("<presence/>");
    let got = back.read_until("<body>late</body>");
    let outer = got.rsplit("<message").nth(1).unwrap().split('>').next().unwrap();
    assert!(outer.contains("from='mallory103@example.org/a'"), "{got}");
    // A client with carbons enabled also sees the real sender.
    back.send("<iq type='set' id='on'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
    back.read_until("id='on'");
    mallory.send(&format!(
        "<message to='s103@example.org/c' type='chat'>{}<body>f</body></message>",
        copied("received", "")
    ));
    let got = back.read_until("<body>f</body>");
    let outer = got.rsplit("<message").nth(1).unwrap().split('>').next().unwrap();
    assert!(outer.contains("from='mallory103@example.org/a'"), "{got}");
}

/// An account can send requests to itself with any of its own addresses, or with none. Requests from others reach a
/// client, if at all, with the sender's full address.
fn own_requests(server: &CheckedServer) {
    let from = address("S118");
    server.ensure_account("s118@example.org");
    server.ensure_account("mallory118@example.org");
    let mut owner = TestClient::online(server, from, "s118@example.org/a");
    let mut other = TestClient::online(server, from, "s118@example.org/b");
    let roster =
        |n: usize| format!("<query xmlns='jabber:iq:roster'><item jid='friend118-{n}@example.org'/></query>");
    let addresses = [("", ""), ("from", "s118@example.org"), ("from", "s118@example.org/a")];
    let mut n = 0;
    for to in ["", " to='s118@example.org'"] {
        for (name, jid) in addresses {
            n += 1;
            let from = if name.is_empty() { String::new() } else { format!(" {name}='{jid}'") };
            owner.send(&format!("<iq type='set' id='own'{from}{to}>{}</iq>", roster(n)));
            let response = owner.read_until("id='own'") + &owner.read_until(">");
            assert!(response.contains("type='result'"), "{from}{to}: {response}");
        }
    }
    owner.send("<iq type='get' id='all'><query xmlns='jabber:iq:roster'/></iq>");
    let all = owner.read_until("id='all'") + &owner.read_until("</iq>");
    assert_eq!(all.matches("jid='friend118-").count(), n, "{all}");

    let befriend = ["user", "befriend", "s118@example.org", "mallory118@example.org"];
    assert!(server.command(&befriend).status.success());
    let mut mallory = TestClient::online(server, from, "mallory118@example.org/a");
    owner.sync();
    for privileged in [
        "<query xmlns='jabber:iq:roster'><item jid='evil@example.org' subscription='both'/></query>",
        "<query xmlns='jabber:iq:register'><username>s118</username><password>an evil password</password></query>",
        "<query xmlns='jabber:iq:register'><remove/></query>",
        "<query xmlns='jabber:iq:private'><x xmlns='urn:evil'/></query>",
        "<block xmlns='urn:xmpp:blocking'><item jid='evil@example.org'/></block>",
        "<enable xmlns='urn:xmpp:carbons:2'/>",
        "<prefs xmlns='urn:xmpp:mam:2' default='evil'/>",
        "<vCard xmlns='vcard-temp'><FN>evil</FN></vCard>",
    ] {
        for (sender, full) in [(&mut mallory, "mallory118@example.org/a"), (&mut other, "s118@example.org/b")]
        {
            sender.send(&format!("<iq type='set' id='p' to='s118@example.org/a'>{privileged}</iq>"));
            // The request is refused, or forwarded with its sender's full address. The account may be on another
            // arbiter, and has handled it once it responds to the next one.
            sender.send("<iq type='get' id='next' to='s118@example.org'><x xmlns='urn:example'/></iq>");
            sender.read_until("id='next'");
            sender.sync();
            let got = owner.sync();
            for iq in got.split("<iq").skip(1).filter(|iq| iq.contains("id='p'")) {
                let tag = iq.split('>').next().unwrap();
                assert!(tag.contains(&format!("from='{full}'")), "{privileged}: {got}");
            }
        }
        mallory.send(&format!("<iq type='set' id='q' to='s118@example.org'>{privileged}</iq>"));
        let response = mallory.read_until("id='q'") + &mallory.read_until(">");
        assert!(response.contains("type='error'"), "{privileged}: {response}");
        let got = owner.sync();
        assert!(!got.contains("evil"), "{privileged}: {got}");
        // A client that claims another address is disconnected.
        for claimed in ["s118@example.org", "s118@example.org/a"] {
            let mut liar = TestClient::online(server, from, "mallory118@example.org/liar");
            liar.send(&format!(
                "<iq type='set' id='l' from='{claimed}' to='s118@example.org/a'>{privileged}</iq>"
            ));
            let end = liar.read_to_end();
            assert!(end.contains("<invalid-from"), "{end}");
        }
        let got = owner.sync();
        assert!(!got.contains("id='l'"), "{privileged}: {got}");
    }
    // The account is unchanged.
    owner.send("<iq type='get' id='still'><query xmlns='jabber:iq:roster'/></iq>");
    let still = owner.read_until("id='still'") + &owner.read_until("</iq>");
    assert!(!still.contains("evil"), "{still}");
    TestClient::authenticated(server, from, "s118@example.org");
}
