//! RFC 6121 8.5: delivery of stanzas to a local account. Each row shows the result for the sender and for the
//! resources.

use stentor_scenarios::{Scenario, error};

const BOB: &str = "bob@b.example/x";
const TYPES: [&str; 5] = ["normal", "chat", "groupchat", "headline", "error"];

/// The state of Alice's account in a row. Without `account` it does not exist. `x` and `y` are the priorities of two
/// resources. `-` stands for a resource that is connected but not available.
fn new_scenario(account: bool, x: Option<&str>, y: Option<&str>) -> Scenario {
    let mut scenario = Scenario::online(&[BOB]);
    if account {
        scenario.account("alice@a.example");
    }
    for (name, priority) in [("x", x), ("y", y)] {
        let Some(priority) = priority else { continue };
        let client = format!("alice@a.example/{name}");
        scenario.connects(&client);
        if priority == "-" {
            // Until a client has sent something, the server writes no messages to it that must not be lost.
            scenario.sends(&client, "<iq type='get' id='r'><ping xmlns='urn:xmpp:ping'/></iq>");
        } else {
            scenario.sends(&client, &format!("<presence><priority>{priority}</priority></presence>"));
        }
    }
    scenario.clear();
    scenario
}

/// The result of a message:
///
/// - `E`: the sender gets an error.
/// - `S`: it is dropped silently.
/// - `D`: the named resource (`x`) gets it.
/// - `A`: all resources that accept messages get it.
/// - `O`: it is stored offline for the next resource that accepts messages.
fn outcome(scenario: &mut Scenario, x: Option<&str>, y: Option<&str>) -> char {
    let is_error = !scenario.take(BOB).is_empty();
    let mut got = |client: &str, is_there: Option<&str>| {
        is_there.is_some() && !scenario.take(&format!("alice@a.example/{client}")).is_empty()
    };
    let at_x = got("x", x);
    let at_y = got("y", y);
    let takes = |priority: Option<&str>| priority.is_some_and(|p| p.parse::<i8>().is_ok_and(|p| p >= 0));
    let mut outcomes = Vec::new();
    if is_error {
        outcomes.push('E');
    }
    if (at_x || at_y) && (at_x, at_y) == (takes(x), takes(y)) && (at_y || !takes(y)) && takes(y) {
        outcomes.push('A');
    } else if at_x && !at_y {
        outcomes.push('D');
    } else if at_x || at_y {
        outcomes.push('?');
    }
    if scenario.rows("alice@a.example") > 0 {
        scenario.connects("alice@a.example/later");
        scenario.sends("alice@a.example/later", "<presence/>");
        if scenario.take("alice@a.example/later").iter().any(|stanza| stanza.starts_with("<message ")) {
            outcomes.push('O');
        }
    }
    assert!(outcomes.len() <= 1, "more than one thing became of it: {outcomes:?}");
    outcomes.first().copied().unwrap_or('S')
}

/// RFC 6121 8.5.4, table 1. Where the table allows a choice, this server delivers to all resources that take
/// messages. If a message is not kept, the sender gets an error, so that no message vanishes.
#[test]
fn message_delivery_follows_rfc_6121() {
    type Row = (&'static str, bool, Option<&'static str>, Option<&'static str>, &'static str, &'static str);
    const ROWS: &[Row] = &[
        ("no account, bare", false, None, None, "alice@a.example", "EEESS"),
        ("no account, full", false, None, None, "alice@a.example/x", "EEESS"),
        ("no resources, bare", true, None, None, "alice@a.example", "OOESS"),
        ("no resources, full", true, None, None, "alice@a.example/x", "EOESS"),
        ("connected only, bare", true, Some("-"), None, "alice@a.example", "OOESS"),
        ("connected only, full match", true, Some("-"), None, "alice@a.example/x", "DDDDD"),
        ("connected only, full no match", true, Some("-"), None, "alice@a.example/z", "EOESS"),
        ("negative, bare", true, Some("-1"), None, "alice@a.example", "OOESS"),
        ("negative, full match", true, Some("-1"), None, "alice@a.example/x", "DDDDD"),
        ("negative, full no match", true, Some("-1"), None, "alice@a.example/z", "EOESS"),
        ("one, bare", true, Some("0"), None, "alice@a.example", "DDEDS"),
        ("one, full match", true, Some("0"), None, "alice@a.example/x", "DDDDD"),
        ("one, full no match", true, Some("0"), None, "alice@a.example/z", "EDESS"),
        ("two, bare", true, Some("1"), Some("0"), "alice@a.example", "AAEAS"),
        ("two, full match", true, Some("1"), Some("0"), "alice@a.example/x", "DDDDD"),
        ("two, full no match", true, Some("1"), Some("0"), "alice@a.example/z", "EAESS"),
        ("one of them negative, bare", true, Some("0"), Some("-1"), "alice@a.example", "DDEDS"),
    ];
    let mut cells = 0;
    for (row, account, x, y, to, expected) in ROWS {
        for (kind, expected) in TYPES.iter().zip(expected.chars()) {
            // A message that is kept and one that is not have the same result, except where no resource takes
            // messages.
            for (payload, is_kept) in
                [("<body>b</body>", true), ("<no-store xmlns='urn:xmpp:hints'/>", false)]
            {
                let mut scenario = new_scenario(*account, *x, *y);
                scenario.sends(BOB, &format!("<message to='{to}' type='{kind}' id='1'>{payload}</message>"));
                let expected = if !is_kept && expected == 'O' { 'S' } else { expected };
                let actual = outcome(&mut scenario, *x, *y);
                assert_eq!(actual, expected, "RFC 6121 8.5.4: {row}, {kind}, kept: {is_kept}");
                cells += 1;
            }
        }
    }
    assert_eq!(cells, 17 * 5 * 2);
}

#[test]
fn undeliverable_message_gets_service_unavailable() {
    let mut scenario = Scenario::online(&[BOB, "alice@a.example/x"]);
    scenario.sends(BOB, "<message to='nobody@a.example' type='chat' id='1'><body>b</body></message>");
    let head = "<message to='bob@b.example/x' from='nobody@a.example' type='error' id='1'>";
    scenario.assert_received(BOB, &[&error(head, "cancel", "service-unavailable")]);
    // 8.5.2.1.1: `to` is not rewritten.
    scenario.sends(BOB, "<message to='alice@a.example' type='chat' id='2'><body>b</body></message>");
    let message = "<message to='alice@a.example' from='bob@b.example/x' type='chat' id='2'><body>b</body>…";
    scenario.assert_received("alice@a.example/x", &[message]);
}

/// A message without `to` is one to the sender's own account (RFC 6120 10.3.1). A server takes no messages (10.5.1).
/// Nobody can be reached at a domain that is not served here (10.4.3).
#[test]
fn message_to_unserved_address_is_refused() {
    let mut scenario = Scenario::online(&[BOB]);
    scenario.sends(BOB, "<message id='1'><body>b</body></message>");
    scenario
        .assert_received(BOB, &["<message to='bob@b.example' from='bob@b.example/x' id='1'><body>b</body>…"]);
    for (to, kind, condition) in [
        ("b.example", "cancel", "service-unavailable"),
        ("a.example/x", "cancel", "service-unavailable"),
        ("carol@elsewhere.example", "cancel", "remote-server-not-found"),
    ] {
        scenario.sends(BOB, &format!("<message to='{to}' id='2'><body>b</body></message>"));
        let head = format!("<message to='bob@b.example/x' from='{to}' type='error' id='2'>");
        scenario.assert_received(BOB, &[&error(&head, kind, condition)]);
    }
}

/// RFC 6121 8.5.1, 8.5.2.1.2, 8.5.2.2.2, 8.5.3.1, 8.5.3.2.2: delivery of presence.
#[test]
fn presence_delivery_follows_rfc_6121() {
    // Columns: type and address of the presence, and the resources that get it. `x` and `y` are available, `z` is
    // connected.
    const ROWS: &[(&str, &str, &str)] = &[
        ("", "alice@a.example", "xy"),
        (" type='unavailable'", "alice@a.example", "xy"),
        ("", "alice@a.example/x", "x"),
        ("", "alice@a.example/z", "z"),
        (" type='unavailable'", "alice@a.example/y", "y"),
        ("", "alice@a.example/none", ""),
        (" type='unavailable'", "alice@a.example/none", ""),
        ("", "nobody@a.example", ""),
        (" type='unavailable'", "nobody@a.example/x", ""),
        (" type='subscribe'", "nobody@a.example", ""),
        (" type='subscribed'", "nobody@a.example", ""),
        (" type='unsubscribe'", "nobody@a.example", ""),
        (" type='unsubscribed'", "nobody@a.example", ""),
    ];
    for (kind, to, expected) in ROWS {
        let clients = ["x", "y"].map(|name| format!("alice@a.example/{name}"));
        let mut scenario = Scenario::online(&[BOB, &clients[0], &clients[1]]);
        scenario.connects("alice@a.example/z");
        scenario.clear();
        scenario.sends(BOB, &format!("<presence to='{to}'{kind}/>"));
        let got: String = ["x", "y", "z"]
            .iter()
            .filter(|name| !scenario.take(&format!("alice@a.example/{name}")).is_empty())
            .copied()
            .collect();
        assert_eq!(got, *expected, "RFC 6121 8.5: presence{kind} to {to}");
        // The sender gets no response except the roster push that follows from its own request.
        let responses = scenario.take(BOB).into_iter().filter(|stanza| !stanza.starts_with("<iq "));
        assert_eq!(responses.collect::<Vec<_>>(), Vec::<String>::new(), "presence{kind} to {to}");
    }
}

/// RFC 6121 8.5.1, 8.5.2.1.3, 8.5.3.1, 8.5.3.2.3: delivery of iq. `D`: the resource gets it. `R`: the server responds
/// with a result. `E`: it responds with `service-unavailable`. `S`: there is no response.
#[test]
fn iq_delivery_follows_rfc_6121() {
    const PING: &str = "<ping xmlns='urn:xmpp:ping'/>";
    const DISCO: &str = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    // Columns: address, payload, and two lists of results, for a contact and for a non-contact. A list has the results
    // of get and set, result, and error.
    const ROWS: &[(&str, &str, &str, &str)] = &[
        ("nobody@a.example", PING, "EESS", "EESS"),
        ("nobody@a.example/x", PING, "EESS", "EESS"),
        ("alice@a.example", PING, "EESS", "EESS"),
        ("alice@a.example", DISCO, "R?SS", "E?SS"),
        ("alice@a.example/x", PING, "DDDD", "DDDD"),
        ("alice@a.example/y", PING, "DDDD", "DDDD"),
        ("alice@a.example/none", PING, "EESS", "EESS"),
    ];
    for (to, payload, contact, non_contact) in ROWS {
        for (is_contact, expected) in [(true, contact), (false, non_contact)] {
            for (kind, expected) in ["get", "set", "result", "error"].iter().zip(expected.chars()) {
                let mut scenario = Scenario::online(&[BOB, "alice@a.example/x"]);
                scenario.connects("alice@a.example/y");
                if is_contact {
                    scenario.befriends("alice@a.example", "bob@b.example");
                }
                scenario.sends(BOB, &format!("<iq to='{to}' type='{kind}' id='1'>{payload}</iq>"));
                let responses = scenario.take(BOB);
                let is_delivered = ["x", "y"]
                    .iter()
                    .any(|name| !scenario.take(&format!("alice@a.example/{name}")).is_empty());
                let unavailable = error(
                    &format!("<iq to='bob@b.example/x' from='{to}' type='error' id='1'>"),
                    "cancel",
                    "service-unavailable",
                );
                let actual = match (is_delivered, responses.as_slice()) {
                    (true, []) => 'D',
                    (false, []) => 'S',
                    (false, [response]) if *response == unavailable => 'E',
                    (false, [response]) if response.contains("type='result'") => 'R',
                    _ => '!',
                };
                let row = format!("RFC 6121 8.5: {kind} to {to}, contact: {is_contact}: {responses:?}");
                assert!(actual == expected || expected == '?', "{row}: {actual}");
            }
        }
    }
}

/// RFC 6121 8.5.3.1: a person to whom a resource has sent directed presence may also send it requests.
#[test]
fn directed_presence_allows_requests() {
    let mut scenario = Scenario::online(&[BOB, "alice@a.example/x"]);
    scenario.sends("alice@a.example/x", "<presence to='bob@b.example/x'/>");
    scenario.clear();
    scenario.sends(BOB, "<iq to='alice@a.example/x' type='get' id='1'><ping xmlns='urn:xmpp:ping'/></iq>");
    let ping = "<iq to='alice@a.example/x' from='bob@b.example/x' type='get' id='1'>\
                <ping xmlns='urn:xmpp:ping'/></iq>";
    scenario.assert_received("alice@a.example/x", &[ping]);
}

/// S100, S103, S118: the server replaces any `from` that a client writes. A forged carbon arrives as an ordinary
/// message of its real sender.
#[test]
fn server_sets_the_sender_address() {
    let mut scenario = Scenario::online(&[BOB, "alice@a.example/x"]);
    scenario.befriends("alice@a.example", "bob@b.example");
    const CARBON: &str = "<received xmlns='urn:xmpp:carbons:2'><forwarded xmlns='urn:xmpp:forward:0'>\
                          <message xmlns='jabber:client' from='carol@a.example/x'><body>b</body></message>\
                          </forwarded></received>";
    for from in ["alice@a.example", "alice@a.example/x", "a.example", "carol@b.example/x"] {
        scenario.sends(BOB, &format!("<message to='alice@a.example/x' from='{from}'>{CARBON}</message>"));
        scenario.sends(
            BOB,
            &format!("<iq type='get' id='1' to='alice@a.example/x' from='{from}'><q xmlns='q'/></iq>"),
        );
        scenario.sends(BOB, &format!("<presence to='alice@a.example' from='{from}'/>"));
        scenario.assert_received(
            "alice@a.example/x",
            &[
                &format!("<message to='alice@a.example/x' from='bob@b.example/x'>{CARBON}…</message>"),
                "<iq to='alice@a.example/x' from='bob@b.example/x' type='get' id='1'><q xmlns='q'/></iq>",
                "<presence to='alice@a.example' from='bob@b.example/x'/>",
            ],
        );
    }
}
