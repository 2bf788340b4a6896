//! XEP-0050: tests the commands that the server offers to accounts.

use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::admin_tasks::{AdminCommand, InvitationPage};
use stentor_scenarios::Scenario;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Stanza};

const ROMEO: &str = "romeo@a.example/orchard";
const OTHER: &str = "romeo@a.example/balcony";
const JULIET: &str = "juliet@b.example/x";
const COMMANDS: &str = "http://jabber.org/protocol/commands";

/// Sends a request of an operator or a session to an account or a host.
fn operates(scenario: &mut Scenario, whom: &str, kind: IqType, payload: &Element) -> Stanza {
    let mut request = Stanza::iq(kind, "1");
    request.push(payload);
    match scenario.command(whom, EntityCommand::Request(request)) {
        CommandReply::Response(response) => response,
        other => panic!("{other:?}"),
    }
}

/// Adds an installation that has logged in. Its resources end in `resource`.
fn logs_in(scenario: &mut Scenario, id: &str, resource: &str) {
    let login =
        ElementBuilder::new("login", "urn:stentor:clients:1").attr("id", id).attr("resource", resource);
    let login = login.attr("software", "Conversations").attr("device", "Pixel <8>").build();
    assert_eq!(operates(scenario, "romeo@a.example", IqType::Set, &login).iq_type(), IqType::Result);
}

fn runs(scenario: &mut Scenario, command: &str, inside: &str) -> String {
    scenario.sends(
        ROMEO,
        &format!("<iq type='set' to='a.example' id='exec1'><command xmlns='{COMMANDS}' {command}>{inside}</command></iq>"),
    );
    scenario.take(ROMEO).concat()
}

/// The examples of the specification, with the commands of this server.
#[test]
fn commands_are_found_and_run_as_specified() {
    let info = |node: &str| format!("<query xmlns='http://jabber.org/protocol/disco#info' node='{node}'/>");
    let menu = format!("<query xmlns='http://jabber.org/protocol/disco#items' node='{COMMANDS}'/>");
    let run = |attributes: &str| format!("<command xmlns='{COMMANDS}' {attributes}/>");
    let remove = "node='urn:stentor:devices#remove'";
    let table = [
        ("2.1", "get", "<query xmlns='http://jabber.org/protocol/disco#info'/>".to_owned(), vec![COMMANDS]),
        (
            "2.2 the menu",
            "get",
            menu,
            vec!["<item jid='a.example' node='urn:xmpp:invite#invite' name='Invite somebody'/>", remove],
        ),
        ("2.2 the list", "get", info(COMMANDS), vec!["category='automation' type='command-list'"]),
        (
            "2.2 a command",
            "get",
            info("urn:xmpp:invite#invite"),
            vec!["type='command-node' name='Invite somebody'", "<feature var='jabber:x:data'/>", COMMANDS],
        ),
        (
            "2.4.1",
            "set",
            run("node='urn:stentor:devices#list' action='execute'"),
            vec!["status='completed'", "<reported>"],
        ),
        (
            "2.4.2",
            "set",
            run(remove),
            vec![
                "sessionid='",
                "status='executing'",
                "<actions execute='complete'><complete/></actions>",
                "type='form'",
            ],
        ),
        (
            "2.4.3",
            "set",
            run(&format!("{remove} sessionid='s1' action='cancel'")),
            vec!["sessionid='s1' status='canceled'/>"],
        ),
        ("4.4 malformed-action", "set", run(&format!("{remove} action='dance'")), vec!["<malformed-action "]),
        ("4.4 bad-action", "set", run(&format!("{remove} action='prev'")), vec!["<bad-action "]),
        ("4.4 item-not-found", "set", run("node='nothing'"), vec!["<item-not-found "]),
        ("4.4 no node", "set", run(""), vec!["<bad-request "]),
    ];
    let mut scenario = Scenario::online(&[ROMEO]);
    for (section, kind, payload, expected) in table {
        scenario.sends(ROMEO, &format!("<iq type='{kind}' to='a.example' id='1'>{payload}</iq>"));
        let got = scenario.take(ROMEO).concat();
        for part in expected {
            assert!(got.contains(part), "{section}: {got} has no {part}");
        }
    }
}

#[test]
fn account_without_a_role_has_an_empty_list_at_its_own_address() {
    let menu = format!("<query xmlns='http://jabber.org/protocol/disco#items' node='{COMMANDS}'/>");
    let mut scenario = Scenario::online(&[ROMEO]);
    scenario.sends(ROMEO, &format!("<iq type='get' to='romeo@a.example' id='1'>{menu}</iq>"));
    let got = scenario.take(ROMEO).concat();
    assert!(got.contains("type='result'") && got.contains(&menu), "{got}");
}

#[test]
fn person_removes_a_device() {
    let mut scenario = Scenario::online(&[ROMEO, OTHER]);
    logs_in(&mut scenario, "phone", "balcony");
    scenario.clear();
    let list = runs(&mut scenario, "node='urn:stentor:devices#list'", "");
    let rows = ["<value>orchard (this one)</value>", "<value>Conversations on Pixel &lt;8&gt;</value>"];
    assert!(rows.iter().all(|row| list.contains(row)), "{list}");
    let form = |device: &str| {
        format!(
            "<x xmlns='jabber:x:data' type='submit'><field var='device'><value>{device}</value></field></x>"
        )
    };
    let remove = "node='urn:stentor:devices#remove' sessionid='s'";
    let got = runs(&mut scenario, remove, &form("nobody"));
    assert!(got.contains("<bad-payload "), "{got}");
    let got = runs(&mut scenario, remove, &form("phone").replace("'submit'", "'cancel'"));
    assert!(got.contains("status='canceled'"), "{got}");
    let got = runs(&mut scenario, remove, &form("phone"));
    assert!(got.contains("status='completed'") && got.contains("<note type='info'>"), "{got}");
    assert!(scenario.take(OTHER).contains(&"end: not-authorized".to_owned()));
    // The client that removes itself gets the response before its stream ends.
    let got = runs(&mut scenario, remove, &form("/orchard"));
    assert!(got.contains("status='completed'") && got.ends_with("end: not-authorized"), "{got}");
}

#[test]
fn person_invites_a_contact() {
    let mut scenario = Scenario::online(&[ROMEO, JULIET]);
    let invite = "node='urn:xmpp:invite#invite'";
    let got = runs(&mut scenario, invite, "");
    let uri = "<value>xmpp:romeo@a.example?roster;preauth=";
    assert!(got.contains(uri) && !got.contains("ibr=y") && !got.contains("landing-url"), "{got}");
    let (_, token) = got.split_once("preauth=").unwrap();
    let (token, _) = token.split_once('<').unwrap();
    scenario.sends(
        JULIET,
        &format!("<presence to='romeo@a.example' type='subscribe'><preauth xmlns='urn:xmpp:pars:0' token='{token}'/></presence>"),
    );
    let got = scenario.take(JULIET).concat();
    assert!(got.contains("type='subscribed'"), "{got}");
}

#[test]
fn invitation_from_a_user_allows_registration() {
    let mut scenario = Scenario::online(&[ROMEO, JULIET]);
    scenario.lets_users_invite();
    let invite = "node='urn:xmpp:invite#invite'";
    let got = runs(&mut scenario, invite, "");
    let (_, token) =
        got.split_once("<value>https://a.example/invite/a.example/").unwrap_or_else(|| panic!("{got}"));
    let (token, _) = token.split_once('<').unwrap();
    assert!(
        got.contains(&format!("preauth={token};ibr=y")) && got.contains("to='romeo@a.example/orchard'"),
        "{got}"
    );
    let claim = ElementBuilder::new("claim", "urn:stentor:invitations:1").attr("token", token);
    let claimed = operates(&mut scenario, "a.example", IqType::Set, &claim.attr("name", "mercutio").build());
    let claimed = claimed.payload().unwrap();
    assert_eq!(claimed.attribute("contact"), Some("romeo@a.example"));
    // An account can have only a limited number of open invitations.
    let responses: Vec<String> = (0..20).map(|_| runs(&mut scenario, invite, "")).collect();
    let refused = responses.iter().filter(|response| response.contains("<resource-constraint ")).count();
    assert_eq!(refused, 1, "{responses:?}");
    let list = AdminCommand::Invitations { contact: None, after: None, limit: u32::MAX };
    let open: InvitationPage = scenario.admin_command("romeo@a.example", list).unwrap();
    assert_eq!(open.entries.len(), 20, "the account does not keep the refused one");
    // Clients cannot send this request to the host themselves.
    let request = "<invite xmlns='urn:stentor:invitations:1' token='mine' ends='9999999999999'/>";
    for client in [ROMEO, JULIET] {
        scenario.sends(client, &format!("<iq type='set' to='a.example' id='1'>{request}</iq>"));
        let got = scenario.take(client).concat();
        assert!(got.contains("<service-unavailable "), "{got}");
    }
}

#[test]
fn disabled_account_rejects_logins_and_keeps_offline_messages() {
    let mut scenario = Scenario::online(&[ROMEO, JULIET]);
    logs_in(&mut scenario, "phone", "orchard");
    let disable = ElementBuilder::new("disable", "urn:stentor:clients:1").attr("reason", "not paid").build();
    operates(&mut scenario, "romeo@a.example", IqType::Set, &disable);
    assert!(scenario.take(ROMEO).contains(&"end: not-authorized".to_owned()));
    let assert_disabled = |scenario: &mut Scenario| {
        scenario.connects(ROMEO);
        scenario.assert_received(ROMEO, &["no resource: not-allowed"]);
        assert_eq!(scenario.stored_record("romeo@a.example", ("state", "disabled"))["reason"], "not paid");
    };
    assert_disabled(&mut scenario);
    scenario.restarts();
    assert_disabled(&mut scenario);
    scenario.come_online(&[JULIET]);
    scenario.sends(JULIET, "<message to='romeo@a.example' type='chat' id='m'><body>Romeo?</body></message>");
    scenario.assert_received(JULIET, &[]);
    let enable = ElementBuilder::new("enable", "urn:stentor:clients:1").build();
    operates(&mut scenario, "romeo@a.example", IqType::Set, &enable);
    scenario.connects(ROMEO);
    scenario.sends(ROMEO, "<presence/>");
    assert!(scenario.take(ROMEO).concat().contains("<body>Romeo?</body>"));
}

/// 3.3
#[test]
fn each_session_has_its_own_id() {
    let mut scenario = Scenario::online(&[ROMEO]);
    scenario.sends(
        ROMEO,
        "<presence to='r@rooms.a.example/r'><x xmlns='http://jabber.org/protocol/muc'/></presence>",
    );
    let table = [
        ("a.example", "urn:stentor:devices#remove"),
        ("r@rooms.a.example", "urn:xmpp:hats:commands:create"),
        ("pubsub.a.example", "http://jabber.org/protocol/pubsub#get-pending"),
    ];
    for (to, node) in table {
        let [first, second, given] = ["", "", "sessionid='mine'"].map(|session| {
            let command = format!("<command xmlns='{COMMANDS}' node='{node}' action='cancel' {session}/>");
            scenario.sends(ROMEO, &format!("<iq type='set' id='k' to='{to}'>{command}</iq>"));
            scenario.take(ROMEO).pop().expect("an answer")
        });
        assert!(first != second && given.contains("sessionid='mine'"), "{first} {second} {given}");
    }
}
