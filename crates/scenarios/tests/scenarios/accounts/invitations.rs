//! XEP-0401: a host has any number of invitations, and a request reads only a few.

use super::removed_names::grants;
use stentor_engine::{Collection, EntityCommand};
use stentor_scenarios::Scenario;

const HOST: &str = "a.example";
const ENDS: u64 = 9_999_999_999_999;

/// A host with invitations as earlier versions stored them. Each has a name and the contact Alice.
fn with_legacy_invitations(count: usize, ends: u64) -> Scenario {
    let mut scenario = Scenario::new();
    for number in 0..count {
        let value = format!(
            r#"{{"v":1,"name":"n{number}","contact":"alice@a.example","ends":{ends},"claimed":null}}"#
        );
        scenario.stores(HOST, ("invitations", &format!("t{number}")), &value);
    }
    scenario
}

#[test]
fn records_read_do_not_depend_on_invitation_count() {
    let make = |name: &str| format!("token='new' name='{name}' contact='alice@a.example' ends='{ENDS}'");
    let requests = [
        ("show", "token='t7'".to_owned(), true),
        ("show", "token='unknown'".to_owned(), false),
        ("claim", "name='n7'".to_owned(), false),
        ("claim", "token='t8' name='n7'".to_owned(), false),
        ("claim", "token='t7' name='n7'".to_owned(), true),
        ("claim", "token='t7' name='n7'".to_owned(), false),
        ("release", "token='t7'".to_owned(), true),
        ("claim", "token='t7' name='n7'".to_owned(), true),
        ("make", make("n7"), false),
        ("use", "token='t7'".to_owned(), true),
        ("show", "token='t7'".to_owned(), false),
        ("claim", "name='n7'".to_owned(), true),
        ("make", make("n7"), true),
        ("make", format!("token='further' ends='{ENDS}'"), true),
        ("show", "token='further'".to_owned(), true),
    ];
    let read = [50, 10_000].map(|count| {
        let mut scenario = with_legacy_invitations(count, ENDS);
        assert!(grants(&mut scenario, "show", &format!("token='t{}'", count - 1)));
        assert_eq!(scenario.records(HOST, Collection("invitations")), 0, "all are migrated");
        scenario.records_read = 0;
        for (name, attributes, is_granted) in &requests {
            assert_eq!(grants(&mut scenario, name, attributes), *is_granted, "{name} {attributes}");
        }
        scenario.records_read
    });
    assert_eq!(read[0], read[1]);
}

#[test]
fn new_invitations_evict_expired_ones() {
    let mut scenario = with_legacy_invitations(20, 1);
    for number in 0..3 {
        assert!(grants(
            &mut scenario,
            "make",
            &format!("token='new{number}' name='n1{number}' ends='{ENDS}'")
        ));
        assert!(!grants(&mut scenario, "claim", &format!("name='n1{number}'")));
    }
    assert_eq!(
        scenario.records(HOST, Collection("invited")),
        3 * 3,
        "each is stored by token, name and time"
    );
}

#[test]
fn removing_contact_deletes_all_its_invitations() {
    let mut scenario = with_legacy_invitations(450, ENDS);
    scenario.account("alice@a.example");
    scenario.command("alice@a.example", EntityCommand::RemoveAccount);
    assert_eq!(["invitations", "invited"].map(|name| scenario.records(HOST, Collection(name))), [0, 0]);
}
