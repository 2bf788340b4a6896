//! Privileged components (XEP-0356): what they may do with accounts, and what is refused.

use stentor_engine::{EntityEvent, EntityKey};
use stentor_entity_core::{ComponentConfig, ComponentPrivileges, IqAccess, PresenceAccess};
use stentor_scenarios::Scenario;
use stentor_xmpp::{BareJid, Stanza};

const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";
const ALICE: &str = "alice@a.example";

/// Two clients, and a component on the host of the first one.
fn new_scenario(privileges: ComponentPrivileges) -> Scenario {
    let mut scenario = Scenario::new();
    let component =
        ComponentConfig { host: "a.example".into(), is_federated: false, privileges, connections_max: 1 };
    scenario.hosts_mut().components.insert("irc.a.example".into(), component);
    scenario.come_online(&[A, B]);
    scenario
}

fn relay(scenario: &mut Scenario, xml: &str) {
    let alice = EntityKey::User(BareJid::parse(ALICE).unwrap());
    scenario.dispatch(alice, EntityEvent::Relay(Stanza::parse(xml).unwrap()));
}

/// 3.3, and RFC 6121 2.1.6: the component can put its own addresses on rosters, and no others.
#[test]
fn privileged_component_adds_its_contacts_to_rosters() {
    let set = |jid: &str| {
        format!(
            "<iq type='set' id='1' from='irc.a.example' to='{ALICE}'><query xmlns='jabber:iq:roster'>\
             <item jid='{jid}' subscription='both'/></query></iq>"
        )
    };
    let mut scenario = new_scenario(ComponentPrivileges::BRIDGE);
    for (jid, subscription) in [("friend@irc.a.example", "both"), ("bob@b.example", "none")] {
        relay(&mut scenario, &set(jid));
        let got = scenario.take(A).concat();
        let item = format!("jid='{jid}' subscription='{subscription}'");
        assert!(got.contains(&item), "{item}: {got}");
    }
    let mut scenario = new_scenario(ComponentPrivileges::default());
    relay(&mut scenario, &set("friend@irc.a.example"));
    scenario.assert_received(A, &[]);
}

/// 4.1, 4.3.
#[test]
fn privileged_component_sends_messages_for_users() {
    let message = |from: &str| {
        format!(
            "<message from='irc.a.example' to='a.example'><privilege xmlns='urn:xmpp:privilege:2'>\
             <forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client' from='{from}' \
             to='bob@b.example' type='chat'><body>Hi</body></message></forwarded></privilege></message>"
        )
    };
    for (is_privileged, from, is_sent) in
        [(true, ALICE, true), (true, A, false), (true, "bob@b.example", false), (false, ALICE, false)]
    {
        let mut scenario = new_scenario(if is_privileged {
            ComponentPrivileges::BRIDGE
        } else {
            ComponentPrivileges::default()
        });
        scenario.delivers(ALICE, &message(from));
        let got = scenario.take(B).concat();
        assert_eq!(got.contains("from='alice@a.example'"), is_sent, "{is_privileged} {from}: {got}");
    }
}

#[test]
fn blocking_and_disabling_also_stop_the_component() {
    let block =
        "<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'><item jid='bob@b.example'/></block></iq>";
    let disable = stentor_entity_core::protocol::accounts::DisableAccount { reason: None, cause: None };
    for is_disabled in [false, true] {
        let mut scenario = new_scenario(ComponentPrivileges::BRIDGE);
        scenario.component_connects("irc.a.example");
        if is_disabled {
            let request = stentor_entity_core::protocol::InternalElement::to_iq(&disable);
            scenario.command(ALICE, stentor_engine::EntityCommand::Request(request));
        } else {
            scenario.sends(A, block);
        }
        scenario.sent_to_components();
        scenario.arrives(&format!(
            "<message from='irc.a.example' to='a.example' id='1'><privilege xmlns='urn:xmpp:privilege:2'>\
             <forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client' from='{ALICE}' \
             to='bob@b.example' type='chat'><body>Hi</body></message></forwarded></privilege></message>"
        ));
        assert!(!scenario.take(B).concat().contains("<body>Hi"), "{is_disabled}");
        assert!(scenario.sent_to_components().concat().contains("type='error'"), "{is_disabled}");
    }
}

/// 4.1: a component may send on behalf of the server and its accounts, and of nobody else.
#[test]
fn component_sends_only_for_server_and_its_accounts() {
    const FORBIDDEN: &str = "<forbidden";
    for (from, to, client, expected) in [
        ("a.example", "bob@b.example", B, "from='a.example'"),
        (ALICE, ALICE, A, "<body>Hi</body>"),
        (ALICE, A, A, "<body>Hi</body>"),
        (A, "bob@b.example", "", FORBIDDEN),
        ("nobody@a.example", "bob@b.example", "", FORBIDDEN),
        ("b.example", "bob@b.example", "", FORBIDDEN),
        ("bob@b.example", "bob@b.example", "", FORBIDDEN),
    ] {
        let mut scenario = new_scenario(ComponentPrivileges::BRIDGE);
        scenario.component_connects("irc.a.example");
        scenario.sent_to_components();
        scenario.arrives(&format!(
            "<message from='irc.a.example' to='a.example' id='1'><privilege xmlns='urn:xmpp:privilege:2'>\
             <forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client' from='{from}' to='{to}' \
             type='chat'><body>Hi</body></message></forwarded></privilege></message>"
        ));
        let got = if client.is_empty() { scenario.sent_to_components() } else { scenario.take(client) };
        let count = got.iter().filter(|got| got.contains(expected)).count();
        assert_eq!(count, 1, "{from} to {to}: {got:?}");
    }
}

/// 5.3: each of these requests gets `forbidden`, and no client sees it.
#[test]
fn invalid_privileged_iqs_are_forbidden() {
    for (to, namespace, kind) in [
        (ALICE, "jabber:client", "set"),
        (ALICE, "jabber:server", "get"),
        (A, "jabber:client", "get"),
        ("a.example", "jabber:client", "get"),
        ("nobody@a.example", "jabber:client", "get"),
    ] {
        let mut scenario = new_scenario(ComponentPrivileges::BRIDGE);
        scenario.component_connects("irc.a.example");
        scenario.sent_to_components();
        scenario.arrives(&format!(
            "<iq type='get' id='1' from='irc.a.example' to='{to}'><privileged_iq xmlns='urn:xmpp:privilege:2'>\
             <iq xmlns='{namespace}' type='{kind}' id='2'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
             <items node='n'/></pubsub></iq></privileged_iq></iq>"
        ));
        let got = scenario.sent_to_components().concat();
        assert!(got.contains("<forbidden"), "{to} {namespace} {kind}: {got}");
        scenario.assert_received(A, &[]);
    }
}

/// The component sends a PubSub request in Alice's name. Returns what the component receives.
fn sends_pubsub_request(scenario: &mut Scenario, to: &str, action: &str) -> String {
    scenario.sent_to_components();
    scenario.arrives(&format!(
        "<iq type='set' id='1' from='irc.a.example' to='{ALICE}'><privileged_iq xmlns='urn:xmpp:privilege:2'>\
         <iq xmlns='jabber:client' type='set' id='2' to='{to}'>\
         <pubsub xmlns='http://jabber.org/protocol/pubsub'>{action}</pubsub></iq></privileged_iq></iq>"
    ));
    scenario.sent_to_components().concat()
}

#[test]
fn component_publishes_at_the_pubsub_service_for_an_active_user() {
    let publish = "<publish node='n'><item><a xmlns='a'/></item></publish>";
    let mut scenario = new_scenario(ComponentPrivileges::BRIDGE);
    scenario.component_connects("irc.a.example");
    for action in ["<create node='n'/>", publish] {
        let got = sends_pubsub_request(&mut scenario, "pubsub.a.example", action);
        assert!(got.contains("type='result'") && !got.contains("type='error'"), "{action}: {got}");
    }

    let disable = stentor_entity_core::protocol::accounts::DisableAccount { reason: None, cause: None };
    let request = stentor_entity_core::protocol::InternalElement::to_iq(&disable);
    scenario.command(ALICE, stentor_engine::EntityCommand::Request(request));
    let got = sends_pubsub_request(&mut scenario, "pubsub.a.example", publish);
    assert!(got.contains("<not-allowed"), "{got}");
}

/// RFC 6120 8.2.3: a request gets a response.
#[test]
fn request_on_behalf_of_a_user_fails_without_a_route() {
    let mut scenario = new_scenario(ComponentPrivileges::BRIDGE);
    scenario.component_connects("irc.a.example");
    let got = sends_pubsub_request(&mut scenario, "pubsub.there.example", "<create node='n'/>");
    assert!(got.contains("<remote-server-not-found"), "{got}");
}

#[test]
fn unanswered_requests_on_behalf_of_a_user_make_room_for_new_ones() {
    let request = format!(
        "<iq type='get' id='1' from='irc.a.example' to='{ALICE}'><privileged_iq xmlns='urn:xmpp:privilege:2'>\
         <iq xmlns='jabber:client' type='get' id='2' to='{B}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
         <items node='n'/></pubsub></iq></privileged_iq></iq>"
    );
    let mut scenario = new_scenario(ComponentPrivileges::BRIDGE);
    scenario.component_connects("irc.a.example");
    for _ in 0..64 {
        relay(&mut scenario, &request);
        assert!(scenario.take(B).concat().contains("<items"));
    }
    relay(&mut scenario, &request);
    scenario.assert_received(B, &[]);

    scenario.advance_time(60);
    scenario.sent_to_components();
    relay(&mut scenario, &request);
    assert!(scenario.take(B).concat().contains("<items"));
    let got = scenario.sent_to_components().concat();
    assert!(got.contains("<remote-server-timeout"), "{got}");
}

/// 4.3: a request without the required privilege gets `forbidden`.
#[test]
fn components_have_the_rights_that_were_granted() {
    let iq = |kind: &str, payload: &str| {
        format!("<iq type='{kind}' id='1' from='irc.a.example' to='{ALICE}'>{payload}</iq>")
    };
    let change = "<query xmlns='jabber:iq:roster'><item jid='bob@b.example'/></query>";
    let inner = "<privileged_iq xmlns='urn:xmpp:privilege:2'><iq xmlns='jabber:client' type='get' id='2'>\
                 <pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='n'/></pubsub></iq></privileged_iq>";
    let read = ComponentPrivileges { roster: IqAccess::Get, ..ComponentPrivileges::default() };
    let iq_get = ComponentPrivileges { iq: IqAccess::Get, ..ComponentPrivileges::default() };
    for (privileges, kind, payload, expected) in [
        (read, "get", "<query xmlns='jabber:iq:roster'/>", "type='result'"),
        (read, "set", change, "<forbidden"),
        (read, "get", inner, "<forbidden"),
        (iq_get, "get", "<query xmlns='jabber:iq:roster'/>", "<forbidden"),
        (iq_get, "get", inner, "forwarded"),
    ] {
        let mut scenario = new_scenario(privileges);
        scenario.component_connects("irc.a.example");
        scenario.sent_to_components();
        relay(&mut scenario, &iq(kind, payload));
        let got = scenario.sent_to_components().concat();
        assert!(got.contains(expected), "{privileges:?} {kind}: {got}");
    }
}

/// 7.4: a component with this privilege gets the presence of contacts, also while the user is offline.
#[test]
fn components_get_the_presence_of_contacts() {
    let presence = "<presence from='bob@b.example/y' to='alice@a.example'/>";
    for (access, expected) in [(PresenceAccess::Contacts, 1), (PresenceAccess::Users, 0)] {
        let mut scenario = new_scenario(ComponentPrivileges {
            roster: IqAccess::Get,
            presence: access,
            ..ComponentPrivileges::default()
        });
        scenario.befriends(A, B);
        scenario.component_connects("irc.a.example");
        scenario.sent_to_components();
        relay(&mut scenario, presence);
        relay(&mut scenario, "<presence from='stranger@b.example/y' to='alice@a.example'/>");
        let got = scenario.sent_to_components();
        assert_eq!(
            got.iter().filter(|got| got.contains("from='bob@b.example/y'")).count(),
            expected,
            "{got:?}"
        );
        assert!(!got.concat().contains("stranger"), "{got:?}");
    }
}

/// Bridges upload pictures. They request upload slots for themselves and on behalf of users.
#[test]
fn components_upload_files() {
    let mut scenario = Scenario::new();
    let component = ComponentConfig {
        host: "memory.example".into(),
        is_federated: false,
        privileges: ComponentPrivileges::BRIDGE,
        connections_max: 1,
    };
    scenario.hosts_mut().components.insert("irc.a.example".into(), component);
    scenario.come_online(&["carol@memory.example/x"]);
    scenario.component_connects("irc.a.example");
    scenario.sent_to_components();
    let iq_get = |to: &str, payload: &str| {
        format!("<iq type='get' id='1' from='irc.a.example' to='{to}'>{payload}</iq>")
    };
    let request = "<request xmlns='urn:xmpp:http:upload:0' filename='a.png' size='10'/>";
    let inner = format!(
        "<privileged_iq xmlns='urn:xmpp:privilege:2'><iq xmlns='jabber:client' type='get' id='2' \
         to='upload.memory.example'>{request}</iq></privileged_iq>"
    );
    let mut urls = std::collections::BTreeSet::new();
    let requests = [iq_get("upload.memory.example", request), iq_get("carol@memory.example", &inner)];
    for stanza in requests.iter().chain(&requests) {
        scenario.arrives(stanza);
        let got = scenario.sent_to_components().concat();
        let url = got.split("<get url='").nth(1).and_then(|rest| rest.split('\'').next());
        assert!(
            urls.insert(url.unwrap_or_else(|| panic!("{stanza}: {got}")).to_owned()),
            "twice the same place"
        );
    }
}

/// Bridges learn from a private node what a user has read (XEP-0490).
/// They make themselves members of the node on the user's behalf.
#[test]
fn components_receive_read_markers() {
    const NODE: &str = "urn:xmpp:mds:displayed:0";
    let mut scenario = new_scenario(ComponentPrivileges::BRIDGE);
    scenario.component_connects("irc.a.example");
    let item = "<query xmlns='jabber:iq:roster'><item jid='irc.a.example' subscription='both'/></query>";
    relay(&mut scenario, &format!("<iq type='set' id='1' from='irc.a.example' to='{ALICE}'>{item}</iq>"));
    let member = format!(
        "<affiliations node='{NODE}'><affiliation jid='irc.a.example' affiliation='member'/></affiliations>"
    );
    for (owner, verb) in [("", format!("<create node='{NODE}'/>")), ("#owner", member)] {
        let inner = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub{owner}'>{verb}</pubsub>");
        let inner = format!("<iq xmlns='jabber:client' type='set' id='2'>{inner}</iq>");
        let outer = format!("<privileged_iq xmlns='urn:xmpp:privilege:2'>{inner}</privileged_iq>");
        relay(
            &mut scenario,
            &format!("<iq type='set' id='3' from='irc.a.example' to='{ALICE}'>{outer}</iq>"),
        );
        let got = scenario.sent_to_components().concat();
        assert!(got.contains("type='result'") && !got.contains("type='error'"), "{got}");
    }
    let publish = format!(
        "<publish node='{NODE}'><item id='bob@b.example'><displayed xmlns='{NODE}'/></item></publish>"
    );
    scenario.sends(
        A,
        &format!(
            "<iq type='set' id='4'><pubsub xmlns='http://jabber.org/protocol/pubsub'>{publish}</pubsub></iq>"
        ),
    );
    let got = scenario.sent_to_components().concat();
    assert!(got.contains("bob@b.example"), "{got}");
}
