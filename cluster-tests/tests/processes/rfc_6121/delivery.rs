//! Section 8: delivery of stanzas to an account.

use super::Result;
use super::scenario::ClientAction::{LogsIn, Sends};
use super::scenario::{ClusterScenario, ExchangeStep, ExpectedStanza};

const ROMEO: &[&str] = &["romeo/orchard", "romeo/garden"];
const ORCHARD: &[&str] = &["romeo/orchard"];
const NURSE: &[&str] = &["nurse/hall"];

const TYPES: [&str; 5] = ["normal", "chat", "groupchat", "headline", "error"];

/// A section, the address of the recipient, and the result for each of [`TYPES`]:
///
/// - `S`: dropped silently,
/// - `E`: an error,
/// - `O`: stored for later,
/// - `D`: delivered to the resource,
/// - `M`: delivered to all resources that take messages. Table 1 of 8.5.4 calls them the most available ones.
type DeliveryCase<'a> = (&'a str, &'a str, &'a str);

const NOBODY: &[DeliveryCase<'_>] =
    &[("8.5.2.2.1", "{romeo}", "OOESS"), ("8.5.3.2.1", "{romeo}/none", "EOESS")];

const CONNECTED: &[DeliveryCase<'_>] = &[
    ("8.5.2.2.1", "{romeo}", "OOESS"),
    ("8.5.3.1", "{romeo}/orchard", "DDDDD"),
    ("8.5.3.2.1", "{romeo}/none", "EOESS"),
];

/// The only resource has a negative priority.
const NEGATIVE: &[DeliveryCase<'_>] = CONNECTED;

/// A second resource takes messages.
const MIXED: &[DeliveryCase<'_>] =
    &[("8.5.2.1.1", "{romeo}", "MMEMS"), ("8.5.3.1", "{romeo}/orchard", "DDDDD")];

/// Both resources take messages.
const BOTH: &[DeliveryCase<'_>] = &[
    ("8.5.2.1.1", "{romeo}", "MMEMS"),
    ("8.5.3.1", "{romeo}/orchard", "DDDDD"),
    ("8.5.3.2.1", "{romeo}/none", "EMESS"),
];

const ABSENT: &[DeliveryCase<'_>] =
    &[("8.5.1", "nobody@chat.example", "EEESS"), ("8.5.1", "nobody@chat.example/none", "EEESS")];

/// Messages that are not stored.
const NOT_STORED: &[ExchangeStep<'_>] = &[
    (
        "8.5.2.2.1, XEP-0334: not to be kept",
        Sends(
            "nurse/hall",
            "<message to='{romeo}' type='chat'><body>now or never</body><no-store xmlns='urn:xmpp:hints'/></message>",
        ),
        &[(
            NURSE,
            "<message from='{romeo}' type='error'><error type='cancel'><service-unavailable/></error></message>",
        )],
    ),
    (
        "8.5.2.2.1, XEP-0160: a chat state",
        Sends(
            "nurse/hall",
            "<message to='{romeo}' type='chat'><composing xmlns='http://jabber.org/protocol/chatstates'/></message>",
        ),
        &[],
    ),
];

/// IQ requests, responses and presence to a user who is offline.
const OTHERS_NOBODY: &[ExchangeStep<'_>] = &[
    (
        "8.5.2.2.3: the server answers for the account",
        Sends("nurse/hall", "<iq to='{romeo}' type='get' id='1'><query xmlns='jabber:iq:private'/></iq>"),
        &[(
            NURSE,
            "<iq from='{romeo}' type='error' id='1'><error type='cancel'><service-unavailable/></error></iq>",
        )],
    ),
    (
        "8.5.3.2.3: a request to nobody",
        Sends("nurse/hall", "<iq to='{romeo}/none' type='get' id='2'><ping xmlns='urn:xmpp:ping'/></iq>"),
        &[(
            NURSE,
            "<iq from='{romeo}/none' type='error' id='2'><error type='cancel'><service-unavailable/></error></iq>",
        )],
    ),
    (
        "8.5.3.2.3: an answer to nobody",
        Sends("nurse/hall", "<iq to='{romeo}/none' type='result' id='3'/>"),
        &[],
    ),
    ("8.5.2.2.2: presence to nobody", Sends("nurse/hall", "<presence to='{romeo}'/>"), &[]),
    ("8.5.3.2.2: presence to nobody", Sends("nurse/hall", "<presence to='{romeo}/none'/>"), &[]),
    (
        "8.5.1: a request to no account",
        Sends(
            "nurse/hall",
            "<iq to='nobody@chat.example' type='get' id='4'><ping xmlns='urn:xmpp:ping'/></iq>",
        ),
        &[(
            NURSE,
            "<iq from='nobody@chat.example' type='error' id='4'><error type='cancel'><service-unavailable/></error></iq>",
        )],
    ),
    ("8.5.1: presence to no account", Sends("nurse/hall", "<presence to='nobody@chat.example'/>"), &[]),
    (
        "8.5.1: a subscription to no account",
        Sends("nurse/hall", "<presence to='nobody@chat.example' type='unsubscribed'/>"),
        &[],
    ),
];

/// IQ requests, responses and presence to a user who is available with two resources.
const OTHERS: &[ExchangeStep<'_>] = &[
    (
        "8.5.2.1.3: the server answers for the account",
        Sends("nurse/hall", "<iq to='{romeo}' type='get' id='1'><query xmlns='jabber:iq:private'/></iq>"),
        &[(
            NURSE,
            "<iq from='{romeo}' type='error' id='1'><error type='cancel'><service-unavailable/></error></iq>",
        )],
    ),
    (
        "8.5.2.1.2: presence",
        Sends("nurse/hall", "<presence to='{romeo}'/>"),
        &[(ROMEO, "<presence from='{nurse}/hall'/>")],
    ),
    (
        "8.5.3.1: presence",
        Sends("nurse/hall", "<presence to='{romeo}/orchard'><show>dnd</show></presence>"),
        &[(ORCHARD, "<presence to='{romeo}/orchard' from='{nurse}/hall'><show>dnd</show></presence>")],
    ),
    (
        "8.5.3.1: a request of a stranger, as other servers deliver it",
        Sends("nurse/hall", "<iq to='{romeo}/orchard' type='get' id='2'><ping xmlns='urn:xmpp:ping'/></iq>"),
        &[(ORCHARD, "<iq to='{romeo}/orchard' from='{nurse}/hall' type='get' id='2'><ping/></iq>")],
    ),
    (
        "8.5.3.1: a request of who was shown presence",
        Sends("romeo/orchard", "<iq to='{nurse}/hall' type='get' id='3'><ping xmlns='urn:xmpp:ping'/></iq>"),
        &[(NURSE, "<iq to='{nurse}/hall' from='{romeo}/orchard' type='get' id='3'><ping/></iq>")],
    ),
    (
        "8.5.3.1: its answer",
        Sends("nurse/hall", "<iq to='{romeo}/orchard' type='result' id='3'/>"),
        &[(ORCHARD, "<iq to='{romeo}/orchard' from='{nurse}/hall' type='result' id='3'/>")],
    ),
    (
        "8.5.2.1.1, XEP-0334: not to be kept",
        Sends(
            "nurse/hall",
            "<message to='{romeo}' type='chat'><body>now</body><no-store xmlns='urn:xmpp:hints'/></message>",
        ),
        &[(ROMEO, "<message from='{nurse}/hall' type='chat'><body>now</body></message>")],
    ),
    (
        "8.1.1: to nobody is to oneself",
        Sends("romeo/garden", "<message type='chat'><body>to me</body></message>"),
        &[(ROMEO, "<message to='{romeo}' from='{romeo}/garden' type='chat'><body>to me</body></message>")],
    ),
];

/// Sends a message of each type to each address. `recipients` are the clients that get the messages for all resources.
/// Returns the messages that were stored.
fn messages(
    scenario: &mut ClusterScenario<'_>,
    rows: &[DeliveryCase<'_>],
    recipients: &[&str],
) -> Result<Vec<String>> {
    let mut stored = Vec::new();
    for (section, to, codes) in rows {
        for (kind, code) in TYPES.iter().zip(codes.chars()) {
            let body = format!("<body>{kind} to {to}</body>");
            // A message of type `error` needs an error element.
            let error = match *kind {
                "error" => "<error type='cancel'><gone xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>",
                _ => "",
            };
            // RFC 6121 5.2.2: `normal` is the default, so the server leaves the type out.
            let of_kind = if *kind == "normal" { String::new() } else { format!(" type='{kind}'") };
            let sent = format!("<message to='{to}'{of_kind} id='1'>{body}{error}</message>");
            let delivered =
                format!("<message to='{to}' from='{{nurse}}/hall'{of_kind} id='1'>{body}</message>");
            let refused = format!(
                "<message to='{{nurse}}/hall' from='{to}' type='error' id='1'><error type='cancel'><service-unavailable/>\
                 </error></message>"
            );
            let expected: &[ExpectedStanza<'_>] = match code {
                'M' => &[(recipients, &delivered)],
                'D' => &[(ORCHARD, &delivered)],
                'E' => &[(NURSE, &refused)],
                _ => &[],
            };
            let section = format!("{section}, table 1: {kind} to {to}");
            scenario.run_step(&(&section, Sends("nurse/hall", &sent), expected))?;
            if code == 'O' {
                stored.push(delivered.replace("</message>", "<delay/></message>"));
            }
        }
    }
    Ok(stored)
}

/// The client takes messages again, and gets the stored ones, once and in order.
fn expect_offline_messages(
    scenario: &mut ClusterScenario<'_>,
    client: &str,
    others: &[&str],
    stored: &[String],
) -> Result {
    let own = "<presence from='{romeo}/orchard'/>";
    let all = [&[client], others].concat();
    let mut expected: Vec<ExpectedStanza<'_>> = vec![(&all, own)];
    let client = [client];
    expected.extend(stored.iter().map(|message| (&client[..], &**message)));
    scenario.run_step(&("8.5.2.2.1, XEP-0160: what was kept", Sends(client[0], "<presence/>"), &expected))
}

pub(crate) fn run_scenario(scenario: &mut ClusterScenario<'_>) -> Result {
    scenario.given(LogsIn("nurse/hall"))?;
    messages(scenario, ABSENT, &[])?;
    let mut stored = messages(scenario, NOBODY, &[])?;
    scenario.run_steps(NOT_STORED)?;
    scenario.run_steps(OTHERS_NOBODY)?;
    scenario.run_step(&("8.5.2.2.1: not to who is only connected", LogsIn("romeo/orchard"), &[]))?;
    stored.extend(messages(scenario, CONNECTED, &[])?);
    expect_offline_messages(scenario, "romeo/orchard", &[], &stored)?;

    scenario.given(Sends("romeo/orchard", "<presence><priority>-1</priority></presence>"))?;
    let stored = messages(scenario, NEGATIVE, &[])?;
    expect_offline_messages(scenario, "romeo/orchard", &[], &stored)?;

    scenario.given(LogsIn("romeo/garden"))?;
    scenario.given(Sends("romeo/garden", "<presence><priority>5</priority></presence>"))?;
    scenario.given(Sends("romeo/orchard", "<presence><priority>-1</priority></presence>"))?;
    messages(scenario, MIXED, &["romeo/garden"])?;
    expect_offline_messages(scenario, "romeo/orchard", &["romeo/garden"], &[])?;
    messages(scenario, BOTH, ROMEO)?;
    scenario.run_steps(OTHERS)
}
