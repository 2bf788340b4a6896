//! XEP-0060 as transcripts: nodes at a publish-subscribe service, with the specification's own examples.

mod access;
mod access_changes;
mod affiliations;
mod declaration;
mod device_names;
mod devices;
mod full_quota;
mod gaps;
mod large;
mod limits;
mod options;
mod outcomes;
mod pep_parity;
mod removal;
mod requests;
mod response_size;
mod retention;
mod services;
mod sessions;
mod temporary;
mod waiting;
mod without_direct_chats;

use stentor_scenarios::Scenario;

const HAMLET: &str = "hamlet@a.example/elsinore";
const FRANCISCO: &str = "francisco@b.example/barracks";
const HORATIO: &str = "horatio@a.example/castle";
const SERVICE: &str = "pubsub.a.example";
/// The two addresses that host nodes: the service, and Hamlet's account.
const HOMES: [&str; 2] = [SERVICE, "hamlet@a.example"];
const NODE: &str = "princely_musings";
const NS: &str = "http://jabber.org/protocol/pubsub";
/// The limit of a response, according to the manual.
const RESPONSE_BYTES_MAX: usize = 512 * 1024;

/// Three people are online. No node exists yet.
fn online_scenario() -> Scenario {
    Scenario::online(&[HAMLET, FRANCISCO, HORATIO])
}

/// Hamlet has created a node with this configuration.
fn with_node(config: &[(&str, &str)]) -> Scenario {
    let mut scenario = online_scenario();
    let form = form("node_config", config);
    let created =
        set(&mut scenario, HAMLET, "", &format!("<create node='{NODE}'/><configure>{form}</configure>"));
    assert_eq!(created, [empty_result(HAMLET)]);
    scenario
}

fn form(about: &str, fields: &[(&str, &str)]) -> String {
    let field = |(name, value): &(&str, &str)| {
        let values: String = value.split('|').map(|value| format!("<value>{value}</value>")).collect();
        format!("<field var='pubsub#{name}'>{values}</field>")
    };
    let fields: String = fields.iter().map(field).collect();
    format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>{NS}#{about}</value>\
         </field>{fields}</x>"
    )
}

/// Sends a request to the service. Returns all stanzas that have arrived.
fn requests(scenario: &mut Scenario, client: &str, kind: &str, of: &str, content: &str) -> Vec<String> {
    let pubsub = format!("<pubsub xmlns='{NS}{of}'>{content}</pubsub>");
    scenario.sends(client, &format!("<iq type='{kind}' id='1' to='{SERVICE}'>{pubsub}</iq>"));
    scenario.take(client)
}

/// Sends a request to this address. Returns all stanzas that have arrived, as one text.
fn requests_at(
    scenario: &mut Scenario,
    (client, to): (&str, &str),
    kind: &str,
    of: &str,
    content: &str,
) -> String {
    let pubsub = format!("<pubsub xmlns='{NS}{of}'>{content}</pubsub>");
    scenario.sends(client, &format!("<iq type='{kind}' id='1' to='{to}'>{pubsub}</iq>"));
    scenario.take(client).concat()
}

/// Hamlet creates the node at `home`. Returns the response.
fn creates_at(scenario: &mut Scenario, home: &str, config: &[(&str, &str)]) -> String {
    let create = format!("<create node='{NODE}'/><configure>{}</configure>", form("node_config", config));
    requests_at(scenario, (HAMLET, home), "set", "", &create)
}

/// Hamlet publishes at `home`, with these options. Returns the response.
fn publishes_at(
    scenario: &mut Scenario,
    home: &str,
    id: &str,
    text: &str,
    options: &[(&str, &str)],
) -> String {
    let options = format!("<publish-options>{}</publish-options>", form("publish-options", options));
    let publish = format!("<publish node='{NODE}'><item id='{id}'>{}</item></publish>{options}", entry(text));
    requests_at(scenario, (HAMLET, home), "set", "", &publish)
}

fn get(scenario: &mut Scenario, client: &str, of: &str, content: &str) -> Vec<String> {
    requests(scenario, client, "get", of, content)
}

fn set(scenario: &mut Scenario, client: &str, of: &str, content: &str) -> Vec<String> {
    requests(scenario, client, "set", of, content)
}

fn publishes(scenario: &mut Scenario, client: &str, id: &str, text: &str) -> Vec<String> {
    let item = format!("<item id='{id}'>{}</item>", entry(text));
    set(scenario, client, "", &format!("<publish node='{NODE}'>{item}</publish>"))
}

/// The ids of the items of which the client was notified.
fn received(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let item = |got: String| Some(got.split_once("<item id='")?.1.split_once('\'')?.0.to_owned());
    scenario.take(client).into_iter().filter_map(item).collect()
}

fn entry(text: &str) -> String {
    format!("<entry xmlns='http://www.w3.org/2005/Atom'><title>{text}</title></entry>")
}

fn subscribes(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let bare = stentor_scenarios::bare(client);
    set(scenario, client, "", &format!("<subscribe node='{NODE}' jid='{bare}'/>"))
}

/// The client subscribes this address with these options. Returns all stanzas that have arrived, as one text.
fn subscribes_as(scenario: &mut Scenario, client: &str, jid: &str, options: &[(&str, &str)]) -> String {
    let mut content = format!("<subscribe node='{NODE}' jid='{jid}'/>");
    if !options.is_empty() {
        content = format!("{content}<options>{}</options>", form("subscribe_options", options));
    }
    set(scenario, client, "", &content).concat()
}

/// The subscribed addresses, as Hamlet lists them at `home`.
fn subscribers_at(scenario: &mut Scenario, home: &str) -> Vec<String> {
    scenario.take(HAMLET);
    let list =
        requests_at(scenario, (HAMLET, home), "get", "#owner", &format!("<subscriptions node='{NODE}'/>"));
    assert!(list.contains("type='result'"), "{list}");
    list.split(" jid='").skip(1).map(|rest| rest.split_once('\'').unwrap().0.to_owned()).collect()
}

/// An empty result.
fn empty_result(to: &str) -> String {
    format!("<iq to='{to}' from='{SERVICE}' type='result' id='1'/>")
}

/// A result with this content in `<pubsub/>`.
fn result_iq(to: &str, of: &str, content: &str) -> String {
    format!(
        "<iq to='{to}' from='{SERVICE}' type='result' id='1'><pubsub xmlns='{NS}{of}'>{content}</pubsub></iq>"
    )
}

/// The notification that a subscriber gets for an item.
fn published(to: &str, id: &str, text: &str) -> String {
    let bare = stentor_scenarios::bare(to);
    format!(
        "<message to='{bare}' from='{SERVICE}' type='headline' id='…'><event xmlns='{NS}#event'>\
         <items node='{NODE}'><item id='{id}'>{}</item></items></event></message>",
        entry(text)
    )
}

/// Checks the conditions of an error: the general one, and the one of XEP-0060.
#[track_caller]
fn assert_rejected(got: &[String], condition: &str, own: &str) {
    let [error] = got else { panic!("{got:?}") };
    let own = if own.is_empty() { String::new() } else { format!("<{own} xmlns='{NS}#errors'") };
    let has_condition = error.contains("type='error'") && error.contains(&format!("<{condition} "));
    assert!(has_condition && error.contains(&own), "{error} instead of {condition} {own}");
}

/// Checks the stanzas that have arrived. `…` stands for any text.
#[track_caller]
fn assert_stanzas(got: &[String], expected: &[String]) {
    let is_met = got.len() == expected.len()
        && got.iter().zip(expected).all(|(got, expected)| stentor_scenarios::matches(got, expected));
    assert!(is_met, "got\n  {}\nexpected\n  {}", got.join("\n  "), expected.join("\n  "));
}
