//! `/account/`, where users manage their own accounts. A browser walks through it in `cluster-tests`.

use std::collections::BTreeMap;

use stentor_testkit::checked::PASSWORD;
use stentor_testkit::mock_service::MockService;

use crate::console_client::{ConsoleFixture, ConsoleResponse, JULIET, between, encoded, exchange};
use crate::domains::{assert_succeeds, change_file};
use crate::person_export::download_archive;

pub(crate) const ON: &[(&str, &str)] = &[("STENTOR__WEB__ACCOUNT", "true")];

/// A browser that has logged in.
pub(crate) struct AccountBrowser<'a> {
    console: &'a ConsoleFixture,
    pub(crate) cookie: String,
    csrf_token: String,
}

impl<'a> AccountBrowser<'a> {
    pub(crate) fn log_in(console: &'a ConsoleFixture, address: &str, password: &str) -> Option<Self> {
        let form = format!("address={address}&password={}", encoded(password));
        Self::from_response(console, &exchange(console.server.web.unwrap(), "POST /account/login", "", &form))
    }

    fn from_response(console: &'a ConsoleFixture, response: &ConsoleResponse) -> Option<Self> {
        let cookie = between(&response.head, "set-cookie: ", ";")?.to_owned();
        assert!(response.head.contains("; HttpOnly; SameSite=Lax; Secure"), "{response:?}");
        let mut browser = Self { console, cookie, csrf_token: String::new() };
        browser.csrf_token = between(&browser.page(), "name=\"_proof\" value=\"", "\"")?.to_owned();
        Some(browser)
    }

    pub(crate) fn send(&self, request: &str, headers: &str, form: &str) -> ConsoleResponse {
        exchange(
            self.console.server.web.unwrap(),
            request,
            &format!("{headers}Cookie: {}\r\n", self.cookie),
            form,
        )
    }

    pub(crate) fn page(&self) -> String {
        self.send("GET /account/", "", "").body
    }

    pub(crate) fn is_logged_in(&self) -> bool {
        self.page().contains("Log out")
    }

    /// The files in "Download your data".
    pub(crate) fn export(&self, form: &str) -> BTreeMap<String, String> {
        let form = format!("_proof={}&{form}", self.csrf_token);
        download_archive(self.console.server.web.unwrap(), "POST /account/export", &self.cookie, &form)
    }

    pub(crate) fn post_action(&self, action: &str, form: &str) -> ConsoleResponse {
        self.send(&format!("POST /account/{action}"), "", &format!("_proof={}&{form}", self.csrf_token))
    }
}

#[test]
fn account_page_is_off_by_default() {
    let console = ConsoleFixture::start();
    assert_eq!(exchange(console.server.web.unwrap(), "GET /account/", "", "").status, 404);
    console.stop(&[]);
}

#[test]
fn user_manages_only_own_account() {
    let console = ConsoleFixture::with(ON);
    let server = &console.server;
    server.ensure_account("romeo@example.org");
    assert_succeeds(server, &format!("admin add {JULIET} --role administer"));
    assert!(AccountBrowser::log_in(&console, "juliet", "wrong").is_none());
    let [juliet, other] =
        ["juliet", JULIET].map(|login_name| AccountBrowser::log_in(&console, login_name, PASSWORD).unwrap());
    let current = format!("current={}", encoded(PASSWORD));
    for (site, csrf_token) in
        [("Sec-Fetch-Site: cross-site\r\n", &juliet.csrf_token), ("", &other.csrf_token)]
    {
        assert_eq!(
            juliet.send("POST /account/delete", site, &format!("_proof={csrf_token}&{current}")).status,
            403
        );
    }
    for (action, form, expected) in [
        ("delete", "current=wrong", "current password is wrong"),
        (
            "password",
            "current=wrong&password=a+new+password&repeated=a+new+password",
            "current password is wrong",
        ),
        ("password", &format!("{current}&password=a+new+password&repeated=another"), "differ"),
        ("password", &format!("{current}&password=short&repeated=short"), "needs at least 10 characters"),
        ("profile", "picture=AAAA", "did not work"),
        ("device", "id=unknown", "did not work"),
        ("invite", "", "did not work"),
    ] {
        let response = juliet.post_action(action, form);
        assert!(response.status >= 400 && response.body.contains(expected), "{action} {form}: {response:?}");
    }

    let form =
        format!("jid=romeo@example.org&name={}&picture={}", encoded("\"><b>J"), encoded("R0lGODlhAQABAA=="));
    assert_eq!(juliet.post_action("profile", &form).status, 303);
    let page = juliet.page();
    assert!(!page.contains("<b>J") && page.contains("data:image/gif;base64,R0lGODlhAQABAA=="), "{page}");
    assert_eq!(
        [JULIET, "romeo@example.org"].map(|jid| console.run(&format!("profile show {jid}"), "name")),
        ["\"><b>J", ""]
    );
    assert!(juliet.export("jid=romeo@example.org")["export.xml"].contains("<user name='juliet'>"));

    change_file(server, |text| text.replacen("[[host]]\n", "[[host]]\nusers_invite = true\n", 1));
    assert_succeeds(server, "reload");
    assert!(juliet.post_action("invite", "").body.contains("/invite/example.org/"));
    assert!(juliet.page().contains("Open invitations: 1"));
    juliet.post_action("withdraw", "");
    assert!(juliet.page().contains("Open invitations: 0"));

    let changed =
        juliet.post_action("password", &format!("{current}&password=a+new+password&repeated=a+new+password"));
    assert!(!other.is_logged_in() && AccountBrowser::log_in(&console, JULIET, PASSWORD).is_none());
    let juliet = AccountBrowser::from_response(&console, &changed).unwrap();
    assert!(
        juliet.post_action("delete", "current=a+new+password").body.contains("Have the role removed first")
    );
    assert_succeeds(server, &format!("admin remove {JULIET}"));
    for (is_allowed, status) in [(false, 400), (true, 200)] {
        change_file(server, |text| {
            let text = text.replace("users_delete_account = false\n", "");
            text.replacen("[[host]]\n", &format!("[[host]]\nusers_delete_account = {is_allowed}\n"), 1)
        });
        assert_succeeds(server, "reload");
        assert_eq!(juliet.page().contains("action=\"delete\""), is_allowed);
        assert_eq!(juliet.post_action("delete", "current=a+new+password").status, status);
    }
    assert_eq!(server.run_json(&["user", "deleted"])[0]["jid"], JULIET);
    let own_actions = server.run_json(&["audit", "--by", JULIET]);
    assert_eq!((&own_actions[0]["operation"], own_actions.get(1)), (&"user.trash".into(), None));
    let cookie = juliet.cookie;
    console.stop(&[&cookie, "a new password"]);
}

#[test]
fn profile_form_saves_only_what_the_user_has_changed() {
    let console = ConsoleFixture::with(ON);
    let card = |kind: &str, fields: &str| {
        let request = format!("<iq type='{kind}' id='1'><vCard xmlns='vcard-temp'>{fields}</vCard></iq>");
        console.server.run_json(&["stanza", "send", JULIET, &request]).to_string()
    };
    card("set", "<FN>Juliet Capulet</FN><NICKNAME>jc</NICKNAME>");
    let juliet = AccountBrowser::log_in(&console, "juliet", PASSWORD).unwrap();
    for (form, status, nickname) in [
        ("shown-name=jc&name=jc", 303, "jc"),
        ("shown-name=jc&name=Jules", 303, "Jules"),
        // These come from a page that was opened before that change.
        ("shown-name=jc&name=jc", 303, "Jules"),
        ("shown-name=jc&name=Julia", 400, "Jules"),
    ] {
        assert_eq!(juliet.post_action("profile", form).status, status, "{form}");
        let saved = card("get", "");
        assert!(
            saved.contains(">Juliet Capulet<") && saved.contains(&format!(">{nickname}<")),
            "{form}: {saved}"
        );
    }
    console.stop(&[]);
}

#[test]
fn login_ends_when_account_loses_access() {
    let console = ConsoleFixture::with(ON);
    let server = &console.server;
    assert_succeeds(server, "domain create verona.example");
    let jid = "nurse@verona.example";
    server.ensure_account(jid);
    for (end, again) in [
        (format!("user disable {jid}"), format!("user enable {jid}")),
        (format!("user ban {jid}"), format!("user unban {jid}")),
        (format!("user delete {jid}"), format!("user create {jid} --password {PASSWORD}")),
    ] {
        let nurse = AccountBrowser::log_in(&console, jid, PASSWORD).unwrap();
        assert_succeeds(server, &end);
        assert!(!nurse.is_logged_in() && AccountBrowser::log_in(&console, jid, PASSWORD).is_none(), "{end}");
        assert_succeeds(server, &again);
        assert_eq!(nurse.post_action("export", "").status, 403, "{again}");
    }
    let [nurse, other] = [(); 2].map(|()| AccountBrowser::log_in(&console, jid, PASSWORD).unwrap());
    other.post_action("logout", "");
    assert!(nurse.is_logged_in() && !other.is_logged_in());
    assert_succeeds(server, "domain close verona.example");
    assert!(!nurse.is_logged_in());

    let service = MockService::start();
    service.respond_always(200, r#"{"allow":true}"#);
    crate::providers::configure(server, &format!("provider = 'http'\nhttp.url = '{}'", service.url), "");
    let boss = AccountBrowser::log_in(&console, "boss@example.net", "theirs").unwrap();
    assert!(
        !boss.page().contains("name=\"current\"")
            && boss.post_action("delete", "current=theirs").status == 400
    );
    service.respond_always(200, r#"{"allow":false}"#);
    assert!(!boss.is_logged_in());
    console.stop(&["theirs"]);
}

#[test]
fn page_says_what_a_change_has_not_done_or_has_ended() {
    let console = ConsoleFixture::with(ON);
    let server = &console.server;
    change_file(server, |text| text.replacen("[[host]]\n", "[[host]]\nusers_invite = true\n", 1));
    assert_succeeds(server, "reload");
    let follow = |browser: &AccountBrowser<'_>, response: &ConsoleResponse| {
        let query = between(&response.head, "location: ./", "\r\n").unwrap_or_else(|| panic!("{response:?}"));
        browser.send(&format!("GET /account/{query}"), "", "").body
    };
    let old = AccountBrowser::log_in(&console, "juliet", PASSWORD).unwrap();
    assert!(!old.page().contains("an administrator gave you"));
    assert_succeeds(server, &format!("profile change {JULIET} --name Capulet"));
    let page = follow(&old, &old.post_action("profile", "shown-name=Capulet&name=Jules"));
    assert!(
        page.contains("gave you: Capulet") && page.contains("Only an administrator can change"),
        "{page}"
    );

    old.post_action("invite", "");
    let form = format!("current={}&password=a+new+password&repeated=a+new+password", encoded(PASSWORD));
    let changed = old.post_action("password", &form);
    let juliet = AccountBrowser::from_response(&console, &changed).unwrap();
    assert!(follow(&juliet, &changed).contains("Your open invitations no longer work"));

    let expired = old.post_action("profile", "shown-name=Jules&name=Julia");
    assert!(expired.status == 403 && expired.body.contains("so nothing was changed"), "{expired:?}");

    assert_eq!(juliet.post_action("delete", "current=a+new+password").status, 200);
    let log_in =
        |password| old.send("POST /account/login", "", &format!("address=juliet&password={password}")).body;
    assert!(
        log_in("a+new+password").contains("This account is deleted. An administrator can restore it until 2")
    );
    assert!(!log_in("wrong").contains("deleted"));
    console.stop(&[]);
}
