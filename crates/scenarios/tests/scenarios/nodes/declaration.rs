//! A backend declares a node, and governs nodes that it does not own.

use super::*;
use stentor_engine::{CommandReply, EntityCommand, EntityKey, FormatLevel};
use stentor_entity_core::NodeCreators;
use stentor_entity_core::node_model::NodeAffiliation::{self, Member, Owner, PublishOnly};
use stentor_entity_core::node_model::records;
use stentor_entity_core::protocol::declarations::UserCreatedPolicy;
use stentor_entity_core::protocol::node_commands::{
    DeleteNode, DescribeNode, ListNodeItems, NodeDeclaration,
};
use stentor_entity_core::protocol::operators::OnBehalfRequest;
use stentor_entity_core::protocol::{InternalElement, InternalRequest, IqPayload};
use stentor_scenarios::bare;
use stentor_xmpp::{StanzaCondition, StanzaError};

fn command<R: InternalRequest>(scenario: &mut Scenario, request: &R) -> Result<R::Response, StanzaError> {
    let node = bare(&format!("{NODE}@{SERVICE}"));
    let command = EntityCommand::Request(request.to_command(&node));
    let CommandReply::Response(response) = scenario.commands(EntityKey::Node(node), command) else {
        panic!()
    };
    response.error().map_or_else(|| Ok(R::Response::decode(response.payload().as_ref()).unwrap()), Err)
}

/// Sends a request in a client's name, as an operation does, and returns the response.
fn on_behalf(scenario: &mut Scenario, client: &str, content: &str) -> String {
    let xml = format!("<iq type='set' id='1' to='{SERVICE}'><pubsub xmlns='{NS}'>{content}</pubsub></iq>");
    let command = EntityCommand::Request(OnBehalfRequest { xml }.to_iq());
    let CommandReply::Response(response) = scenario.command(bare(client).as_str(), command) else { panic!() };
    String::from_utf8(response.to_bytes().to_vec()).unwrap()
}

fn declaration(people: &[(&str, Option<NodeAffiliation>)], subscribers: &[&str]) -> NodeDeclaration {
    NodeDeclaration {
        people: people.iter().map(|(client, affiliation)| (bare(client).to_string(), *affiliation)).collect(),
        subscribers: subscribers.iter().map(|client| bare(client).to_string()).collect(),
        if_user_created: UserCreatedPolicy::Refuse,
        ..NodeDeclaration::default()
    }
}

/// Hamlet publishes, and Francisco is subscribed.
fn usual() -> NodeDeclaration {
    declaration(&[(HAMLET, Some(PublishOnly)), (FRANCISCO, Some(Member))], &[FRANCISCO])
}

fn page(before: Option<u64>, limit: usize) -> ListNodeItems {
    ListNodeItems { before, limit, ..ListNodeItems::default() }
}

fn people(scenario: &mut Scenario) -> Vec<String> {
    let people = command(scenario, &DescribeNode { after: None, limit: 10 }).unwrap().people;
    people
        .iter()
        .map(|person| format!("{} {:?} {}", person.jid, person.affiliation, person.subscriptions.len()))
        .collect()
}

#[test]
fn declared_tag_stands_for_its_subscriptions_from_before_the_upgrade() {
    const TAG: &str = "francisco@b.example/valve";
    const CLIENT: &str = "francisco@b.example/valve/FirstSession0001";
    for is_removed in [false, true] {
        let mut scenario = online_scenario();
        scenario.hosts_mut().level = FormatLevel::PREVIOUS;
        scenario.reconfigures();
        let people = declaration(&[(HAMLET, Some(PublishOnly)), (FRANCISCO, Some(Member))], &[]);
        command(&mut scenario, &people).unwrap();
        scenario.come_online(&[CLIENT]);
        subscribes_as(&mut scenario, CLIENT, CLIENT, &[]);
        scenario.hosts_mut().level = FormatLevel::NEWEST;
        scenario.reconfigures();
        let mut change = NodeDeclaration::default();
        let list = if is_removed { &mut change.removed_devices } else { &mut change.subscribers };
        list.push(TAG.to_owned());
        command(&mut scenario, &change).unwrap();
        scenario.clear();
        publishes(&mut scenario, HAMLET, "a", "a");
        assert_eq!(received(&mut scenario, CLIENT).len(), usize::from(!is_removed));
    }
}

#[test]
fn declared_node_is_private_and_durable() {
    let mut scenario = online_scenario();
    assert!(command(&mut scenario, &usual()).unwrap().is_created);
    scenario.assert_received(FRANCISCO, &[]);
    scenario.closes(FRANCISCO);
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.restarts();
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
    assert_eq!(received(&mut scenario, FRANCISCO), ["a"]);
    scenario.come_online(&[HAMLET, HORATIO]);
    assert_rejected(&subscribes(&mut scenario, HORATIO), "not-allowed", "closed-node");
    assert_rejected(&publishes(&mut scenario, HORATIO, "b", "b"), "forbidden", "");
    assert_rejected(&publishes(&mut scenario, FRANCISCO, "b", "b"), "forbidden", "");
    assert_rejected(&get(&mut scenario, HAMLET, "", &format!("<items node='{NODE}'/>")), "forbidden", "");
}

#[test]
fn repetition_writes_and_sends_nothing() {
    let mut scenario = online_scenario();
    let mut declaration = NodeDeclaration { removes_others: true, ..usual() };
    declaration.options.insert("notify_config".to_owned(), vec!["true".to_owned()]);
    command(&mut scenario, &declaration).unwrap();
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.advance_time(20);
    scenario.clear();
    let writes = scenario.write_sets();
    assert!(!command(&mut scenario, &declaration).unwrap().is_created);
    assert_eq!(scenario.write_sets(), writes);
    let subscribe = format!("<subscribe node='{NODE}' jid='{}'/>", bare(FRANCISCO));
    assert!(on_behalf(&mut scenario, FRANCISCO, &subscribe).contains("'subscribed'"));
    scenario.assert_received(FRANCISCO, &[]);
    assert!(subscribes(&mut scenario, FRANCISCO).concat().contains("<item id='a'"), "a device asks for it");
}

#[test]
fn people_are_added_and_removed() {
    let mut scenario = online_scenario();
    command(&mut scenario, &usual()).unwrap();
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.clear();
    command(&mut scenario, &declaration(&[(HORATIO, Some(Member))], &[HORATIO])).unwrap();
    assert_eq!(received(&mut scenario, HORATIO), ["a"], "a new subscriber gets the last item");
    command(&mut scenario, &declaration(&[(FRANCISCO, None)], &[])).unwrap();
    publishes(&mut scenario, HAMLET, "b", "b");
    assert_eq!([received(&mut scenario, FRANCISCO).len(), received(&mut scenario, HORATIO).len()], [0, 1]);
    command(&mut scenario, &NodeDeclaration { removes_others: true, ..usual() }).unwrap();
    assert_eq!(
        people(&mut scenario),
        ["francisco@b.example Some(Member) 1", "hamlet@a.example Some(PublishOnly) 0"]
    );
    let own = get(&mut scenario, HORATIO, "", "<subscriptions/>").concat();
    assert!(own.ends_with("<subscriptions/></pubsub></iq>"), "{own}");
}

#[test]
fn refused_declaration_changes_nothing() {
    let mut scenario = online_scenario();
    command(&mut scenario, &usual()).unwrap();
    let before = people(&mut scenario);
    let with_horatio = || declaration(&[(HORATIO, Some(Member)), (FRANCISCO, None)], &[HORATIO]);
    let with_option = |name: &str, value: &str| NodeDeclaration {
        options: [(name.to_owned(), vec![value.to_owned()])].into(),
        ..with_horatio()
    };
    let mut too_many_people = with_horatio();
    too_many_people.people.extend((0..105_000).map(|number| (format!("u{number}@a.example"), Some(Member))));
    let mut too_many_devices = with_horatio();
    too_many_devices.subscribers.extend((0..200).map(|number| format!("horatio@a.example/{number}")));
    for (declaration, words) in [
        (with_option("max_items", "many"), "must be a number"),
        (with_option("access_model", "presence"), "name an account of this server in `owners`"),
        (too_many_people, "at most 105000 affiliations"),
        (too_many_devices, "at most 200 subscriptions"),
    ] {
        let error = command(&mut scenario, &declaration).unwrap_err();
        assert!(error.text.as_deref().is_some_and(|text| text.contains(words)), "{error:?}");
        assert_eq!(people(&mut scenario), before);
    }
}

#[test]
fn node_of_a_user_is_refused_kept_or_taken_over() {
    let mut scenario = online_scenario();
    set(&mut scenario, HORATIO, "", &format!("<create node='{NODE}'/>"));
    publishes(&mut scenario, HORATIO, "forged", "unlock");
    let error = command(&mut scenario, &usual()).unwrap_err();
    assert_eq!(error.condition, StanzaCondition::Conflict);
    let as_owner = declaration(&[(HORATIO, Some(Owner))], &[]);
    assert_eq!(command(&mut scenario, &as_owner).unwrap().user_creator, None);
    let keep = NodeDeclaration { if_user_created: UserCreatedPolicy::Keep, ..declaration(&[], &[]) };
    assert_eq!(command(&mut scenario, &keep).unwrap().user_creator.as_deref(), Some("horatio@a.example"));

    let take_over = NodeDeclaration { if_user_created: UserCreatedPolicy::TakeOver, ..usual() };
    assert!(command(&mut scenario, &take_over).unwrap().is_created);
    scenario.assert_received(FRANCISCO, &[]);
    scenario.restarts();
    scenario.come_online(&[HAMLET, FRANCISCO, HORATIO]);
    assert_rejected(&publishes(&mut scenario, HORATIO, "b", "b"), "forbidden", "");
    publishes(&mut scenario, HAMLET, "a", "a");
    assert!(!command(&mut scenario, &take_over).unwrap().is_created, "the repetition deletes nothing");
    assert_eq!(command(&mut scenario, &page(None, 9)).unwrap().ids, ["a"]);
    let own = get(&mut scenario, HORATIO, "", "<affiliations/>").concat();
    assert!(own.ends_with("<affiliations/></pubsub></iq>"), "{own}");
}

#[test]
fn only_the_operator_creates_nodes_until_the_setting_is_undone() {
    let mut scenario = online_scenario();
    let allows = |scenario: &mut Scenario, creators| {
        scenario.changes_profile(|profile| profile.node_creators = creators);
        scenario.reconfigures();
    };
    allows(&mut scenario, NodeCreators::Operator);
    for create in [format!("<create node='{NODE}'/>"), "<create/>".to_owned()] {
        assert_rejected(&set(&mut scenario, HAMLET, "", &create), "forbidden", "");
    }
    let create = format!("<pubsub xmlns='{NS}'><create node='{NODE}'/></pubsub>");
    scenario.sends(HAMLET, &format!("<iq type='set' id='operator-1' to='{SERVICE}'>{create}</iq>"));
    assert_rejected(&scenario.take(HAMLET), "forbidden", "");
    assert!(on_behalf(&mut scenario, HAMLET, &format!("<create node='{NODE}'/>")).contains("type='result'"));
    assert_eq!(command(&mut scenario, &declaration(&[], &[])).unwrap().user_creator, None);
    command(&mut scenario, &DeleteNode {}).unwrap();
    assert_eq!(command(&mut scenario, &DeleteNode {}).unwrap_err().condition, StanzaCondition::ItemNotFound);
    allows(&mut scenario, NodeCreators::Accounts);
    assert_eq!(set(&mut scenario, HORATIO, "", &format!("<create node='{NODE}'/>")), [empty_result(HORATIO)]);
}

#[test]
fn items_are_listed_in_pages_until_they_expire() {
    let mut scenario = with_node(&[("item_expire", "60")]);
    for id in ["a", "b", "c"] {
        publishes(&mut scenario, HAMLET, id, id);
        scenario.advance_time(10);
    }
    let first = command(&mut scenario, &page(None, 2)).unwrap();
    assert_eq!(first.ids, ["c", "b"]);
    let second = command(&mut scenario, &page(first.next, 2)).unwrap();
    assert_eq!((second.ids, second.next), (vec!["a".to_owned()], None));
    scenario.advance_time(45);
    assert_eq!(command(&mut scenario, &page(None, 2)).unwrap().ids, ["c"]);
}

#[test]
fn affiliations_beyond_the_record_of_the_node_count_like_the_others() {
    let mut scenario = online_scenario().without_golden_files();
    let node = EntityKey::Node(bare(&format!("{NODE}@{SERVICE}")));
    let mut crowd = declaration(&[], &[]);
    crowd.people.extend((0..5_000).map(|number| (format!("u{number}@a.example"), Some(Member))));
    scenario.hosts_mut().level = FormatLevel::PREVIOUS;
    scenario.reconfigures();
    command(&mut scenario, &crowd).unwrap();
    assert!(
        command(&mut scenario, &usual()).unwrap_err().text.unwrap().contains("at most 5000 affiliations")
    );

    scenario.hosts_mut().level = FormatLevel::NEWEST;
    scenario.reconfigures();
    command(&mut scenario, &usual()).unwrap();
    scenario.restarts();
    scenario.come_online(&[HAMLET, FRANCISCO]);
    publishes(&mut scenario, HAMLET, "a", "a");
    assert_eq!(received(&mut scenario, FRANCISCO), ["a"]);
    assert_eq!(people(&mut scenario)[0], "francisco@b.example Some(Member) 1");

    command(&mut scenario, &declaration(&[(HAMLET, None)], &[])).unwrap();
    scenario.reloads_entity(&node);
    assert_rejected(&publishes(&mut scenario, HAMLET, "b", "b"), "forbidden", "");
    command(&mut scenario, &DeleteNode {}).unwrap();
    assert_eq!(scenario.records_of(&node, records::NODE), 0);
}
