//! `/account/`, where users manage their own accounts. A browser walks through it in `cluster-tests`.

use stentor_testkit::checked::PASSWORD;
use stentor_testkit::mock_service::MockService;

use crate::console::{Answer, Console, JULIET, between, encoded, exchange};
use crate::domains::{change_file, runs};

const ON: &[(&str, &str)] = &[("STENTOR__WEB__ACCOUNT", "true")];

/// A browser that has logged in.
struct Browser<'a> {
    console: &'a Console,
    cookie: String,
    proof: String,
}

impl<'a> Browser<'a> {
    fn log_in(console: &'a Console, address: &str, password: &str) -> Option<Self> {
        let form = format!("address={address}&password={}", encoded(password));
        Self::after(console, &exchange(console.server.web.unwrap(), "POST /account/login", "", &form))
    }

    fn after(console: &'a Console, answer: &Answer) -> Option<Self> {
        let cookie = between(&answer.head, "set-cookie: ", ";")?.to_owned();
        assert!(answer.head.contains("; HttpOnly; SameSite=Lax; Secure"), "{answer:?}");
        let mut browser = Self { console, cookie, proof: String::new() };
        browser.proof = between(&browser.page(), "name=\"_proof\" value=\"", "\"")?.to_owned();
        Some(browser)
    }

    fn send(&self, request: &str, headers: &str, form: &str) -> Answer {
        exchange(
            self.console.server.web.unwrap(),
            request,
            &format!("{headers}Cookie: {}\r\n", self.cookie),
            form,
        )
    }

    fn page(&self) -> String {
        self.send("GET /account/", "", "").body
    }

    fn is_in(&self) -> bool {
        self.page().contains("Log out")
    }

    fn act(&self, action: &str, form: &str) -> Answer {
        self.send(&format!("POST /account/{action}"), "", &format!("_proof={}&{form}", self.proof))
    }
}

#[test]
fn page_is_off_until_the_settings_name_it() {
    let console = Console::start();
    assert_eq!(exchange(console.server.web.unwrap(), "GET /account/", "", "").status, 404);
    console.stop(&[]);
}

#[test]
fn user_manages_only_the_own_account() {
    let console = Console::with(ON);
    let server = &console.server;
    server.account("romeo@example.org");
    runs(server, &format!("admin grant {JULIET} --role administer"));
    assert!(Browser::log_in(&console, "juliet", "wrong").is_none());
    let [juliet, other] = ["juliet", JULIET].map(|it| Browser::log_in(&console, it, PASSWORD).unwrap());
    let current = format!("current={}", encoded(PASSWORD));
    for (site, proof) in [("Sec-Fetch-Site: cross-site\r\n", &juliet.proof), ("", &other.proof)] {
        assert_eq!(
            juliet.send("POST /account/delete", site, &format!("_proof={proof}&{current}")).status,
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
        let answer = juliet.act(action, form);
        assert!(answer.status >= 400 && answer.body.contains(expected), "{action} {form}: {answer:?}");
    }

    let form =
        format!("jid=romeo@example.org&name={}&picture={}", encoded("\"><b>J"), encoded("R0lGODlhAQABAA=="));
    assert_eq!(juliet.act("profile", &form).status, 303);
    let page = juliet.page();
    assert!(!page.contains("<b>J") && page.contains("data:image/gif;base64,R0lGODlhAQABAA=="), "{page}");
    assert_eq!(
        [JULIET, "romeo@example.org"].map(|jid| console.run(&format!("profile show {jid}"), "name")),
        ["\"><b>J", ""]
    );
    let export = juliet.act("export", "jid=romeo@example.org");
    assert!(export.head.contains("attachment") && export.body.contains("<user name='juliet'>"), "{export:?}");

    change_file(server, |text| text.replacen("[[host]]\n", "[[host]]\nusers_invite = true\n", 1));
    runs(server, "reload");
    assert!(juliet.act("invite", "").body.contains("/invite/example.org/"));
    assert!(juliet.page().contains("Open invitations: 1"));
    juliet.act("withdraw", "");
    assert!(juliet.page().contains("Open invitations: 0"));

    let changed =
        juliet.act("password", &format!("{current}&password=a+new+password&repeated=a+new+password"));
    assert!(!other.is_in() && Browser::log_in(&console, JULIET, PASSWORD).is_none());
    let juliet = Browser::after(&console, &changed).unwrap();
    assert_eq!(juliet.act("delete", "current=a+new+password").status, 200);
    assert!(!server.command(&["user", "show", JULIET]).status.success());
    assert!(!server.told(&["audit"]).to_string().contains("user.remove"));
    let cookie = juliet.cookie;
    console.stop(&[&cookie, "a new password"]);
}

#[test]
fn login_is_a_permit() {
    let console = Console::with(ON);
    let server = &console.server;
    runs(server, "domain create verona.example");
    let jid = "nurse@verona.example";
    server.account(jid);
    for (end, again) in [
        (format!("user disable {jid}"), format!("user enable {jid}")),
        (format!("user ban {jid}"), format!("user unban {jid}")),
        (format!("user remove {jid}"), format!("user add {jid} --password {PASSWORD}")),
    ] {
        let nurse = Browser::log_in(&console, jid, PASSWORD).unwrap();
        runs(server, &end);
        assert!(!nurse.is_in() && Browser::log_in(&console, jid, PASSWORD).is_none(), "{end}");
        runs(server, &again);
        assert_eq!(nurse.act("export", "").status, 403, "{again}");
    }
    let [nurse, other] = [(); 2].map(|()| Browser::log_in(&console, jid, PASSWORD).unwrap());
    other.act("logout", "");
    assert!(nurse.is_in() && !other.is_in());
    runs(server, "domain close verona.example");
    assert!(!nurse.is_in());

    let service = MockService::start();
    service.always(200, r#"{"allow":true}"#);
    crate::providers::configure(server, &format!("provider = 'http'\nhttp.url = '{}'", service.url), "");
    let boss = Browser::log_in(&console, "boss@example.net", "theirs").unwrap();
    assert!(!boss.page().contains("name=\"current\"") && boss.act("delete", "current=theirs").status == 400);
    service.always(200, r#"{"allow":false}"#);
    assert!(!boss.is_in());
    console.stop(&["theirs"]);
}
