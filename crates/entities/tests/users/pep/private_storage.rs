//! XEP-0049: the examples of the specification, and invalid requests.

use crate::{Scene, error};

const A: &str = "alice@a.example/x";
const PREFS: &str = "<exodus xmlns='exodus:prefs'><defaultnick>Hamlet</defaultnick></exodus>";

/// Sends a request with this payload, and checks the answer.
#[track_caller]
fn check(scene: &mut Scene, kind: &str, content: &str, expected: Result<&str, (&str, &str)>) {
    scene.sends(
        A,
        &format!("<iq type='{kind}' id='1'><query xmlns='jabber:iq:private'>{content}</query></iq>"),
    );
    let head = |kind: &str| format!("<iq to='{A}' type='{kind}' id='1'");
    let expected = match expected {
        Ok("") => format!("{}/>", head("result")),
        Ok(content) => format!("{}><query xmlns='jabber:iq:private'>{content}</query></iq>", head("result")),
        Err((kind, condition)) => error(&format!("{}>", head("error")), kind, condition),
    };
    scene.gets(A, &[&expected]);
}

#[test]
fn stored_elements_come_back() {
    let mut scene = Scene::online(&[A]);
    check(&mut scene, "get", "<exodus xmlns='exodus:prefs'/>", Ok("<exodus xmlns='exodus:prefs'/>"));
    check(&mut scene, "set", PREFS, Ok(""));
    scene.restarts();
    scene.come_online(&[A]);
    check(&mut scene, "get", "<exodus xmlns='exodus:prefs'/>", Ok(PREFS));
    // An element with another name or namespace is stored separately.
    check(&mut scene, "get", "<exodus xmlns='other'/>", Ok("<exodus xmlns='other'/>"));
    check(&mut scene, "set", "<exodus xmlns='exodus:prefs'/>", Ok(""));
    check(&mut scene, "get", "<exodus xmlns='exodus:prefs'/>", Ok("<exodus xmlns='exodus:prefs'/>"));
}

#[test]
fn requests_without_one_element_are_refused() {
    let mut scene = Scene::online(&[A]);
    check(&mut scene, "get", "", Err(("modify", "bad-request")));
    check(&mut scene, "get", "<a xmlns='a'/><b xmlns='b'/>", Err(("modify", "bad-request")));
    check(&mut scene, "set", "", Err(("modify", "not-acceptable")));
    // 2.3: an element needs a namespace of its own.
    check(&mut scene, "set", "<exodus/>", Err(("modify", "not-acceptable")));
    check(&mut scene, "set", "<a xmlns='a'/><exodus/>", Err(("modify", "not-acceptable")));
    check(&mut scene, "get", "<exodus/>", Err(("modify", "not-acceptable")));
}

#[test]
fn an_account_stores_a_limited_number_of_elements() {
    let mut scene = Scene::online(&[A]);
    for number in 0..256 {
        check(&mut scene, "set", &format!("<e xmlns='n{number}'/>"), Ok(""));
    }
    scene.sends(A, "<iq type='set' id='1'><query xmlns='jabber:iq:private'><e xmlns='more'/></query></iq>");
    scene.gets(A, &["<iq …<resource-constraint …at most 256 elements.…"]);
    check(&mut scene, "set", "<e xmlns='n3'>new</e>", Ok(""));
}
