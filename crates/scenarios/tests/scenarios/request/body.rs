//! Body of a fuzz target. The bytes become the content of stanzas from a client.

use super::scenario::FuzzScenario;
use super::state::{FuzzSetup, roster_get};
use stentor_engine::{QueryResult, StoreQuery};
use stentor_entity_core::account_model::{CREDENTIALS, collection};
use stentor_xml::{Framer, XmlFrame, XmlLimits};
use stentor_xmpp::{IqType, Stanza, StanzaCondition, StanzaError, StanzaKind, StanzaType, ns};

/// Separates the stanzas of an input. UTF-8 never contains this byte.
const SEPARATOR: u8 = 0xff;
/// Maximum number of stanzas in an input.
const STANZAS_MAX: usize = 4;

/// Names and types of stanzas. The low bits of a byte choose one.
const KINDS: [(&str, &str); 17] = [
    ("iq", " type='get'"),
    ("iq", " type='set'"),
    ("iq", " type='result'"),
    ("iq", " type='error'"),
    ("presence", ""),
    ("presence", " type='unavailable'"),
    ("presence", " type='subscribe'"),
    ("presence", " type='subscribed'"),
    ("presence", " type='unsubscribe'"),
    ("presence", " type='unsubscribed'"),
    ("presence", " type='probe'"),
    ("presence", " type='error'"),
    ("message", " type='chat'"),
    ("message", ""),
    ("message", " type='groupchat'"),
    ("message", " type='headline'"),
    ("message", " type='error'"),
];

/// Addresses, chosen in the same way. An empty domain stands for Alice's.
const TO: [&str; 14] = [
    "",
    "alice@",
    "alice@/x",
    "alice@/y",
    "alice@/nowhere",
    "@",
    "b.example",
    "elsewhere.example",
    "bob@b.example",
    "bob@b.example/x",
    "bob@b.example/nowhere",
    "nobody@b.example",
    "carol@b.example",
    "dave@b.example",
];

/// The result of a stanza.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StanzaOutcome {
    /// It is not a valid stanza.
    Unread,
    /// It got no response, and nobody received it.
    Silence,
    /// Clients received it unchanged.
    Copied,
    Result,
    Error(StanzaCondition),
}

/// A stanza that was sent, with the `from` that the server sets.
struct FuzzedStanza {
    stanza: Stanza,
    response: Option<StanzaOutcome>,
    /// The clients that received it.
    copies: Vec<usize>,
}

/// The first byte chooses the state. In each stanza, the first byte chooses the type, the second the address, and the
/// rest is the content. Checks that:
///
/// - nothing panics,
/// - users send only in their own name,
/// - each request gets one response or reaches one client,
/// - responses get no response, and nobody gets a response without a request,
/// - every stanza that is written can be read again,
/// - no more is stored than was sent,
/// - a restart changes nothing.
pub(crate) fn request(data: &[u8]) -> Vec<StanzaOutcome> {
    let [fuzz_setup, rest @ ..] = data else { return Vec::new() };
    let fuzz_setup = FuzzSetup(*fuzz_setup);
    let steps = rest.split(|byte| *byte == SEPARATOR).take(STANZAS_MAX).enumerate();
    let stanzas: Vec<Option<Stanza>> = steps.map(|(number, step)| stanza(fuzz_setup, number, step)).collect();
    let mut outcomes = Vec::with_capacity(stanzas.len());
    if stanzas.iter().all(Option::is_none) {
        return vec![StanzaOutcome::Unread; stanzas.len()];
    }
    fuzz_setup.play(|scenario| {
        scenario.limit_values(data.len());
        play(scenario, stanzas, &mut outcomes);
    });
    outcomes
}

fn play(scenario: &mut FuzzScenario, stanzas: Vec<Option<Stanza>>, outcomes: &mut Vec<StanzaOutcome>) {
    let mut sent = Vec::with_capacity(stanzas.len());
    for stanza in stanzas {
        let stanza = if scenario.clients[0].is_closed { None } else { stanza };
        let Some(mut stanza) = stanza else {
            outcomes.push(StanzaOutcome::Unread);
            continue;
        };
        scenario.sends(0, stanza.clone());
        stanza.set_from(Some(scenario.clients[0].jid.to_jid()));
        sent.push(FuzzedStanza { stanza, response: None, copies: Vec::new() });
        receive_all(scenario, &mut sent);
        outcomes.push(sent.last().map_or(StanzaOutcome::Unread, FuzzedStanza::outcome));
    }
    if scenario.is_written {
        restart(scenario);
    }
}

/// The stanza with this number. `None` if a stream would refuse it.
fn stanza(fuzz_setup: FuzzSetup, number: usize, step: &[u8]) -> Option<Stanza> {
    let [kind, to, payload @ ..] = step else { return None };
    let (name, kind) = KINDS[usize::from(kind & 0x1f) % KINDS.len()];
    let mut to = TO[usize::from(to & 0x1f) % TO.len()].to_owned();
    if !to.contains(".example")
        && let Some(at) = to.find('@')
    {
        to.insert_str(at + 1, fuzz_setup.domain());
    }
    let to = to.trim_start_matches('@');
    let to = if to.is_empty() { String::new() } else { format!(" to='{to}'") };
    let begin = format!("<{name}{kind} id='s{number}'{to}>");
    let written = [begin.as_bytes(), payload, format!("</{name}>").as_bytes()].concat();
    let mut framer = Framer::fragments(XmlLimits::CLIENT, ns::CLIENT);
    let mut input = &*written;
    let Ok(Some(XmlFrame::Element(raw))) = framer.next(&mut input) else { return None };
    let stanza = Stanza::from_raw(&raw, ns::CLIENT).ok()?;
    // An input with more than one element is not used.
    input.is_empty().then_some(stanza)
}

/// Lets the clients read the stanzas that have arrived, and checks these against the stanzas that were sent.
fn receive_all(scenario: &mut FuzzScenario, sent: &mut [FuzzedStanza]) {
    for (index, client) in scenario.clients.iter_mut().enumerate() {
        for written in client.got.drain(..) {
            let got = read_again(&written);
            let to = got.to().expect("a client is named");
            assert_eq!(to.bare(), client.jid.bare(), "{got:?}");
            // RFC 6121 8.5.3.2.1: a chat message to a missing resource goes to the other resources.
            let is_any = got.kind() == StanzaKind::Message || to.is_bare();
            assert!(is_any || to.resource() == Some(client.jid.resource()), "{got:?}");
            match sent.iter_mut().find(|fuzzed| fuzzed.is_about(&got)) {
                Some(fuzzed) => fuzzed.on_received(index, &got),
                // The removal of the account bounces its offline message.
                None if got.id() == Some("waits") => {}
                None => assert!(!is_response(&got), "nobody has asked: {got:?}"),
            }
        }
    }
    let Some(last) = sent.last() else { return };
    let responses = usize::from(last.response.is_some());
    match last.stanza.stanza_type() {
        StanzaType::Iq(IqType::Get | IqType::Set) => {
            assert_eq!(responses + last.copies.len(), 1, "{:?}", last.stanza);
        }
        StanzaType::Iq(_) => assert!(last.copies.len() <= 1, "{:?}", last.stanza),
        StanzaType::Message(_) => assert!(responses == 0 || last.copies.is_empty(), "{:?}", last.stanza),
        StanzaType::Presence(_) => {}
    }
}

/// Reads a written stanza. Checks that it is valid, and that it is written in the same way again.
fn read_again(written: &[u8]) -> Stanza {
    let text = std::str::from_utf8(written).unwrap();
    let stanza = Stanza::parse(text).unwrap_or_else(|error| panic!("{error}: {text}"));
    assert!(stanza.to_bytes() == written, "{text}");
    stanza
}

fn is_response(stanza: &Stanza) -> bool {
    stanza.is_error() || stanza.stanza_type() == StanzaType::Iq(IqType::Result)
}

impl FuzzedStanza {
    fn outcome(&self) -> StanzaOutcome {
        let silent = if self.copies.is_empty() { StanzaOutcome::Silence } else { StanzaOutcome::Copied };
        self.response.unwrap_or(silent)
    }

    fn is_copy(&self, got: &Stanza) -> bool {
        got.stanza_type() == self.stanza.stanza_type() && got.from() == self.stanza.from()
    }

    /// True if a received stanza is a copy of the request, or a response to it.
    fn is_about(&self, got: &Stanza) -> bool {
        let has_same_id = got.kind() == self.stanza.kind() && got.id() == self.stanza.id();
        has_same_id && (self.is_copy(got) || is_response(got))
    }

    fn on_received(&mut self, index: usize, got: &Stanza) {
        if self.is_copy(got) {
            let is_first = !self.copies.contains(&index) || got.kind() == StanzaKind::Presence;
            assert!(is_first, "twice: {got:?}");
            let is_whole = got.kind() != StanzaKind::Iq || got.to_bytes() == self.stanza.to_bytes();
            assert!(is_whole, "{got:?} of {:?}", self.stanza);
            self.copies.push(index);
            return;
        }
        assert_eq!(index, 0, "answered to somebody else: {got:?}");
        assert!(!is_response(&self.stanza), "an answer is answered: {got:?}");
        assert!(self.response.is_none(), "answered twice: {got:?}");
        assert_eq!(got.to(), self.stanza.from(), "{got:?}");
        let is_from_own_account = self.stanza.to().is_none() && got.from().is_some_and(|from| from.is_bare());
        assert!(got.from() == self.stanza.to() || is_from_own_account, "{got:?}");
        self.response =
            Some(if got.is_error() { StanzaOutcome::Error(condition(got)) } else { StanzaOutcome::Result });
    }
}

fn condition(got: &Stanza) -> StanzaCondition {
    let error = got.child("error", ns::CLIENT).expect("an error says which");
    let element = StanzaError::parse(error.root());
    element.expect("its condition is one").condition
}

/// Restarts the server. Checks that the account and its roster are the same as before.
fn restart(scenario: &mut FuzzScenario) {
    let jid = scenario.clients[0].jid.clone();
    let before = (!scenario.clients[0].is_closed).then(|| roster(scenario));
    scenario.restarts();
    scenario.connects(jid.as_str());
    let record = StoreQuery::Record { collection: collection::ACCOUNT, key: CREDENTIALS.into() };
    let has_account = matches!(scenario.query_store(&jid.to_bare(), &record), QueryResult::Record(Some(_)));
    assert_eq!(scenario.clients[0].attachment.is_some(), has_account);
    if let Some(before) = before {
        assert_eq!(roster(scenario), before);
    }
}

/// The roster that the server sends to the first client.
fn roster(scenario: &mut FuzzScenario) -> String {
    scenario.clients[0].got.clear();
    scenario.sends(0, roster_get());
    let mut received = scenario.clients[0].got.iter().map(|written| read_again(written));
    let response = received.find(|got| got.id() == Some("roster")).expect("an answer");
    assert!(!response.is_error(), "{response:?}");
    String::from_utf8_lossy(&response.to_bytes()).into_owned()
}
