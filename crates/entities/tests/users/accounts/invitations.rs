//! XEP-0401: a host has any number of invitations, and a request reads only a few.

use super::removed_names::grants;
use crate::Scene;
use stentor_engine::{Collection, Command};

const HOST: &str = "a.example";
const ENDS: u64 = 9_999_999_999_999;

/// A host with invitations as earlier versions stored them. Each has a name and the contact Alice.
fn with_old(count: usize, ends: u64) -> Scene {
    let mut scene = Scene::new();
    for number in 0..count {
        let value = format!(
            r#"{{"v":1,"name":"n{number}","contact":"alice@a.example","ends":{ends},"claimed":null}}"#
        );
        scene.stores(HOST, ("invitations", &format!("t{number}")), &value);
    }
    scene
}

#[test]
fn requests_read_as_much_at_any_size() {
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
        let mut scene = with_old(count, ENDS);
        assert!(grants(&mut scene, "show", &format!("token='t{}'", count - 1)));
        assert_eq!(scene.records(HOST, Collection("invitations")), 0, "all are migrated");
        scene.records_read = 0;
        for (name, attributes, is_granted) in &requests {
            assert_eq!(grants(&mut scene, name, attributes), *is_granted, "{name} {attributes}");
        }
        scene.records_read
    });
    assert_eq!(read[0], read[1]);
}

#[test]
fn expired_invitations_leave_with_new_ones() {
    let mut scene = with_old(20, 1);
    for number in 0..3 {
        assert!(grants(&mut scene, "make", &format!("token='new{number}' name='n1{number}' ends='{ENDS}'")));
        assert!(!grants(&mut scene, "claim", &format!("name='n1{number}'")));
    }
    assert_eq!(scene.records(HOST, Collection("invited")), 3 * 3, "each is stored by token, name and time");
}

#[test]
fn all_invitations_end_with_their_contact() {
    let mut scene = with_old(450, ENDS);
    scene.account("alice@a.example");
    scene.command("alice@a.example", Command::RemoveAccount);
    assert_eq!(["invitations", "invited"].map(|name| scene.records(HOST, Collection(name))), [0, 0]);
}
