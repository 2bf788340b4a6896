//! One person's export.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO};

#[test]
fn export_has_the_data_but_no_keys() {
    let api = ApiFixture::start(&[]);
    for jid in [JULIET, ROMEO] {
        api.server.ensure_account(jid);
    }
    let empty = api.call("user.export", json!({ "jid": ROMEO }));
    assert!(empty["xml"].as_str().unwrap().contains("<user name='romeo'>"), "{empty}");
    api.call("user.befriend", json!({ "jid": JULIET, "contact": ROMEO }));
    api.call("message.send", json!({ "from": JULIET, "to": ROMEO, "text": "<wherefore>" }));
    api.call("user.disable", json!({ "jid": JULIET }));
    let juliet = json!({ "jid": JULIET });
    let xml = api.call("user.export", juliet.clone())["xml"].as_str().unwrap().to_owned();
    for part in
        ["xmlns='urn:xmpp:pie:0'", "<user name='juliet'>", "<item jid='romeo@example.org'", "&lt;wherefore"]
    {
        assert!(xml.contains(part), "{part}: {xml}");
    }
    let comment = xml.lines().nth(1).unwrap();
    assert!(comment.starts_with("<!-- This export does not contain") && comment.contains("scripts"), "{xml}");
    roxmltree::Document::parse(&xml).unwrap();
    assert!(!xml.contains("scram") && xml.ends_with("</server-data>\n"), "{xml}");
    assert_eq!(api.call("audit", json!({}))["entries"][0]["operation"], "user.export");
    assert_eq!(
        api.call_with_token(&api.token("--role administer --domain example.net"), "user.export", &juliet).0,
        403
    );
    api.call("user.remove", juliet.clone());
    assert_eq!(api.call_with_token(&api.token, "user.export", &juliet).0, 404);
    api.stop();
}
