//! S184: oversized and too many requests.

use serde_json::json;

use super::{Api, request};

/// The answer comes although the body is never sent.
#[test]
fn oversized_request_is_refused_before_its_body() {
    let api = Api::start(&[]);
    let announced =
        |token: &str| request(token, "user.show", "", "").replace("Length: 0", "Length: 1000000000");
    assert_eq!(api.raw(&announced(&api.token)).1["kind"], "too-large");
    assert_eq!(api.raw(&announced("")).0, 401);
    let endless =
        request(&api.token, "user.show", "", "").replace("Content-Length: 0", "Transfer-Encoding: chunked");
    assert_eq!(api.raw(&format!("{endless}10001\r\n{}\r\n", " ".repeat(0x10001))).0, 413);
    api.call("status", json!({}));
    api.stop();
}

#[test]
fn too_many_requests_stop_only_their_sender() {
    let api = Api::start(&[("STENTOR__ADMIN__REQUESTS_PER_SECOND_MAX", "1")]);
    api.call("status", json!({}));
    for (token, usual) in [(api.token(""), 200), ("wrong".to_owned(), 401)] {
        let answers = (0..100_000).map(|_| api.call_by(&token, "status", &json!({})));
        let (status, refusal) = answers.into_iter().find(|(status, _)| *status != usual).expect("a refusal");
        assert_eq!((status, &refusal["kind"]), (429, &json!("too-many-requests")));
        api.call("status", json!({}));
    }
    api.stop();
}
