//! The lists of invitations and of reports.

use super::{ALICE, BOB};
use crate::accounts::removed_names::grants;
use stentor_engine::{Collection, EntityCommand, QueryResult};
use stentor_entity_core::account_model::invitations::{invitation_id, parse_page, query_all};
use stentor_entity_core::admin_tasks::reports::{self, UserReport};
use stentor_entity_core::admin_tasks::{AdminCommand, InvitationPage};
use stentor_scenarios::Scenario;
use stentor_xmpp::Stanza;

const HOST: &str = "a.example";

fn invitations(
    scenario: &mut Scenario,
    target: &str,
    contact: Option<&str>,
    after: Option<String>,
) -> InvitationPage {
    scenario
        .admin_command(
            target,
            AdminCommand::Invitations { contact: contact.map(str::to_owned), after, limit: 7 },
        )
        .unwrap()
}

#[test]
fn valid_invitations_are_listed_in_pages() {
    let mut scenario = Scenario::new();
    scenario.stores(
        HOST,
        ("invitations", "old"),
        r#"{"v":1,"name":"n","contact":null,"ends":9999999999999}"#,
    );
    for number in 0..30 {
        let ends = scenario.now.unix + if number < 10 { 1_000 } else { 5_000 + number / 3 };
        let contact = if number % 2 == 0 { "contact='alice@a.example'" } else { "" };
        assert!(grants(&mut scenario, "make", &format!("token='t{number}' ends='{ends}' {contact}")));
    }
    scenario.advance_time(2);
    let valid = |step| (10..30).step_by(step).map(|number| format!("t{number}"));
    let cases = [
        (None, valid(1).chain(["old".to_owned()]).collect()),
        (Some("alice@a.example"), valid(2).collect::<Vec<_>>()),
    ];
    for (contact, tokens) in cases {
        let mut page = invitations(&mut scenario, HOST, contact, None);
        let mut ids: Vec<String> = page.entries.iter().map(|entry| entry.id.clone()).collect();
        while page.next.is_some() {
            scenario.records_read = 0;
            page = invitations(&mut scenario, HOST, contact, page.next);
            assert!(scenario.records_read <= 8, "{}", scenario.records_read);
            ids.extend(page.entries.iter().map(|entry| entry.id.clone()));
        }
        let mut expected: Vec<String> = tokens.iter().map(|token| invitation_id(token)).collect();
        expected.sort();
        ids.sort();
        assert_eq!(ids, expected, "{contact:?}");
    }
}

#[test]
fn revoked_invitation_frees_its_name_and_token() {
    let mut scenario = Scenario::online(&[ALICE]);
    for token in ["one", "two"] {
        assert!(grants(
            &mut scenario,
            "make",
            &format!("token='{token}' name='{token}' ends='9999999999999'")
        ));
        let expect = format!(
            "<iq type='set' id='1'><expect xmlns='urn:xmpp:pars:0' token='{token}' ends='9999999999999'/></iq>"
        );
        scenario.command(ALICE, EntityCommand::Request(Stanza::parse(&expect).unwrap()));
    }
    for target in [HOST, ALICE] {
        for expected in [1, 0] {
            let ids = vec![invitation_id("one"), "no id".to_owned()];
            assert_eq!(
                scenario
                    .admin_command::<InvitationPage>(target, AdminCommand::Revoke(ids))
                    .unwrap()
                    .entries
                    .len(),
                expected
            );
        }
        scenario.restarts();
        let left: Vec<String> = invitations(&mut scenario, target, None, None)
            .entries
            .into_iter()
            .map(|entry| entry.id)
            .collect();
        assert_eq!(left, [invitation_id("two")], "{target}");
    }
    assert!(!grants(&mut scenario, "show", "token='one'") && grants(&mut scenario, "claim", "name='one'"));
}

fn reports_address(scenario: &mut Scenario, client: &str, address: &str) {
    let report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'><text>a &lt;b></text></report>";
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{address}'>{report}</item></block>");
    scenario.sends(client, &format!("<iq type='set' id='b'>{block}</iq>"));
}

fn listed(scenario: &Scenario, about: Option<&str>) -> Vec<UserReport> {
    reports::parse_reports(
        &scenario.read(HOST, &[reports::page_query(about, None, 1_000, scenario.now.unix)]),
    )
    .0
}

#[test]
fn reports_are_listed_until_dismissed_or_expired() {
    let mut scenario = Scenario::online(&[ALICE, BOB]);
    for address in ["x@spam.example/bot", "y@spam.example", "x@spam.example"] {
        reports_address(&mut scenario, ALICE, address);
        scenario.advance_time(1);
    }
    reports_address(&mut scenario, BOB, "z@spam.example");
    // The account has not stored the confirmation of its reports, so it retransmits them.
    scenario.restarts();
    scenario.come_online(&[ALICE]);
    let all = listed(&scenario, None);
    let reported: Vec<&str> = all.iter().map(|report| &*report.reported).collect();
    assert_eq!(reported, ["x@spam.example", "y@spam.example", "x@spam.example/bot"]);
    assert_eq!((&*all[0].reporter, &*all[0].reason, &*all[0].comment), ("alice@a.example", "spam", "a <b>"));
    assert_eq!(listed(&scenario, Some("x@spam.example")).len(), 2);
    for expected in [1, 0] {
        assert_eq!(scenario.admin_command(HOST, AdminCommand::Dismiss(vec![all[0].id()])), Some(expected));
    }
    assert_eq!(listed(&scenario, Some("x@spam.example")), all[2..]);
    scenario.now.unix += reports::RETENTION_DAYS * 24 * 3_600_000;
    assert_eq!(listed(&scenario, None), []);
    reports_address(&mut scenario, ALICE, "new@spam.example");
    assert_eq!(scenario.records(HOST, Collection("reports")), 2, "only the new one, in both lists");
}

#[test]
fn listed_person_outlasts_the_link_and_keeps_the_name() {
    let mut scenario = Scenario::new();
    let ends = scenario.now.unix + 1_000;
    let invite = |scenario: &mut Scenario, attributes: &str| assert!(grants(scenario, "make", attributes));
    invite(&mut scenario, &format!("token='slip' ends='{ends}' name='ida' keep='1'"));
    invite(&mut scenario, &format!("token='single' ends='{ends}' name='max'"));
    scenario.advance_time(2);
    let open = |scenario: &Scenario| {
        let [QueryResult::Records(found)] = &scenario.read(HOST, &[query_all(None, 100)])[..] else {
            panic!()
        };
        parse_page(found, 100, scenario.now.unix)
            .entries
            .into_iter()
            .map(|entry| entry.id)
            .collect::<Vec<_>>()
    };
    // Each new invitation removes expired ones.
    invite(&mut scenario, "token='guest' ends='9999999999999'");
    assert_eq!(open(&scenario).len(), 2);
    assert!(
        open(&scenario).contains(&invitation_id("slip")) && !grants(&mut scenario, "show", "token='slip'")
    );
    assert!(
        !grants(&mut scenario, "claim", "name='ida'")
            && !grants(&mut scenario, "claim", "token='guest' name='ida'")
    );
    assert!(grants(&mut scenario, "claim", "name='max'") && grants(&mut scenario, "use", "token='guest'"));

    let replaces = invitation_id("slip");
    invite(
        &mut scenario,
        &format!("token='new' ends='9999999999999' name='ida' keep='1' replaces='{replaces}'"),
    );
    assert_eq!(open(&scenario), [invitation_id("new")]);
    assert!(
        grants(&mut scenario, "claim", "token='new' name='ida'")
            && grants(&mut scenario, "use", "token='new'")
    );
    assert_eq!(scenario.records(HOST, Collection("invited")), 0);
}

#[test]
fn clients_cannot_forge_or_flood_reports() {
    let mut scenario = Scenario::online(&[ALICE]);
    let forged = r#"{"v":1,"at":1700000000000,"reporter":"a","reported":"b","reason":"","comment":"","messages":[],"more":0}"#;
    let forged = format!("<report xmlns='urn:stentor:chores:1'>{forged}</report>");
    scenario.sends(ALICE, &format!("<message to='{HOST}'>{forged}</message>"));
    scenario.arrives(&format!("<message from='x@spam.example' to='{HOST}'>{forged}</message>"));
    assert_eq!(listed(&scenario, None), []);
    for number in 0..103 {
        reports_address(&mut scenario, ALICE, &format!("{number}@spam.example"));
    }
    assert_eq!((listed(&scenario, None).len(), scenario.limits_reached.len()), (100, 3));
}
