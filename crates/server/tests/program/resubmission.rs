//! Forms that a browser sends twice. Chromium taps twice in `cluster-tests`.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use stentor_admin::second_factor::code;
use stentor_admin::{AdminContext, OPERATIONS};
use stentor_testkit::checked::PASSWORD;

use crate::account::ON;
use crate::console_client::{ConsoleFixture, ConsoleResponse, JULIET, OWN_SITE, between, encoded, exchange};
use crate::domains::{assert_succeeds, change_file};

/// A browser on one port, with its login's cookie.
#[derive(Clone)]
struct FormBrowser {
    address: SocketAddr,
    cookie: String,
}

impl FormBrowser {
    fn new(address: SocketAddr) -> Self {
        Self { address, cookie: String::new() }
    }

    fn send(&self, request: &str, form: &str) -> ConsoleResponse {
        exchange(self.address, request, &format!("{OWN_SITE}Cookie: {}\r\n", self.cookie), form)
    }

    /// Opens a page, and returns the body of one of its forms with these fields.
    fn fill(&self, page: &str, fields: &str) -> String {
        let page = self.send(&format!("GET {page}"), "").body;
        let hidden =
            |name: &str| between(&page, &format!("name=\"{name}\" value=\""), "\"").unwrap_or_default();
        assert!(!hidden("_form").is_empty(), "{page}");
        format!("_form={}&_proof={}&{fields}", hidden("_form"), hidden("_proof"))
    }

    /// Sends a form twice at once, again as after a lost response, and again as a reload with the new cookie.
    /// All four must get the same successful response, which is returned.
    #[track_caller]
    fn submit_repeatedly(&mut self, path: &str, form: &str) -> ConsoleResponse {
        let request = format!("POST {path}");
        let [first, second] = std::thread::scope(|scope| {
            [(); 2].map(|()| scope.spawn(|| self.send(&request, form))).map(|tap| tap.join().unwrap())
        });
        let after_loss = self.send(&request, form);
        let new_cookie =
            between(&first.head, "set-cookie: ", ";").filter(|new| !new.starts_with("stentor-news"));
        if let Some(new_cookie) = new_cookie {
            self.cookie = new_cookie.to_owned();
        }
        let reloaded = self.send(&request, form);
        assert!(first.status < 400, "{path}: {first:?}");
        let content = |response: &ConsoleResponse| {
            let headers = response.head.lines().filter(|line| !line.starts_with("date:")).map(str::to_owned);
            (headers.collect::<BTreeSet<_>>(), response.body.clone())
        };
        for repeated in [second, after_loss, reloaded] {
            assert_eq!(content(&repeated), content(&first), "{path}");
        }
        first
    }

    /// Fills in the form of a page, and sends it to `action` repeatedly.
    #[track_caller]
    fn submit(&mut self, page: &str, action: &str, fields: &str) -> ConsoleResponse {
        let form = self.fill(page, fields);
        self.submit_repeatedly(action, &form)
    }
}

/// The start tag and the first child of each form that a page sends by POST.
fn post_forms(page: &str) -> Vec<(&str, &str)> {
    let forms = page.split("<form ").skip(1).filter_map(|form| form.split_once('>'));
    forms.filter(|(tag, _)| tag.contains("method=\"post\"")).collect()
}

/// Each of these files passes its forms to `handle_form_once`, and the tests below send them. A new file needs both.
#[test]
fn only_known_routes_accept_forms() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut paths = vec![crates.join("console/src"), crates.join("http/src")];
    let mut found = BTreeSet::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            if [".post(", "web::post()", "Method::POST"].iter().any(|route| text.contains(route)) {
                found.insert(path.strip_prefix(crates).unwrap().display().to_string());
            }
        }
    }
    // BOSH has its own request ids.
    found.remove("http/src/public/bosh.rs");
    assert_eq!(
        Vec::from_iter(found),
        [
            "console/src/account/mod.rs",
            "console/src/guard.rs",
            "console/src/login.rs",
            "http/src/public/invite.rs",
            "http/src/public/reset.rs"
        ]
    );
}

#[test]
fn each_form_of_the_console_has_an_id_and_acts_once() {
    let console = ConsoleFixture::start();
    let mut browser = FormBrowser::new(console.address);
    let link = console.link("console");
    browser.submit(&link, &link, "");
    for entry in
        OPERATIONS.iter().filter(|entry| entry.metadata.effect != stentor_admin::OperationEffect::Reads)
    {
        let page = browser.send(&format!("GET /console/do/{}", entry.metadata.name), "").body;
        let forms = post_forms(&page);
        assert!(!forms.is_empty(), "{page}");
        for (tag, content) in forms {
            assert!(content.starts_with("<input type=\"hidden\" name=\"_form\""), "{tag}");
        }
    }
    for (operation, fields) in [
        ("token.create", "name=backend"),
        ("invite", "host=example.org&note=cook"),
        ("user.add", "jid=romeo&password=a+long+password"),
        ("group.create", "name=Choir"),
        ("room.create", "room=hall&owner=juliet"),
        ("user.reset", "jid=juliet"),
        ("user.remove", "jid=romeo&_sure=yes"),
    ] {
        let path = format!("/console/do/{operation}");
        browser.submit(&path, &path, fields);
        let entries = console.server.run_json(&["audit", "--operation", operation]);
        let by_console = entries.as_array().unwrap().iter().filter(|entry| entry["by"] != "operator");
        assert_eq!(by_console.count(), 1, "{operation}: {entries}");
    }
    browser.submit("/console/operations", "/console/logout", "");

    let token = console.run("token create login", "token");
    browser.submit("/console/login", "/console/login", &format!("token={token}"));
    assert_succeeds(&console.server, &format!("admin add {JULIET} --role administer"));
    let credentials = format!("address=juliet&password={}", encoded(PASSWORD));
    browser.submit("/console/login", "/console/login", &credentials);
    const FACTOR: &str = "/console/second-factor";
    let page = browser.send(&format!("GET {FACTOR}"), "").body;
    let secret = between(&page, "name=\"secret\" value=\"", "\"").unwrap();
    let form =
        browser.fill(FACTOR, &format!("secret={secret}&code={}", code(secret, AdminContext::now()).unwrap()));
    assert!(browser.submit_repeatedly(FACTOR, &form).body.contains("Save these recovery codes"));
    let stranger = FormBrowser::new(console.address).send(&format!("POST {FACTOR}"), &form);
    assert!(stranger.body.contains("already done") && !stranger.head.contains("set-cookie"), "{stranger:?}");
    // A code works only once.
    let next = code(secret, AdminContext::now() + 30_000).unwrap();
    browser.submit("/console/login", "/console/login", &format!("{credentials}&code={next}"));
    console.stop(&[&token, PASSWORD]);
}

#[test]
fn each_form_of_the_public_port_acts_once() {
    let console = ConsoleFixture::with(ON);
    change_file(&console.server, |text| text.replacen("[[host]]\n", "[[host]]\nusers_invite = true\n", 1));
    assert_succeeds(&console.server, "reload");
    let mut browser = FormBrowser::new(console.server.web.unwrap());
    let passwords = |password: &str| format!("password={password}&repeated={password}");
    let invitation = console.link("invitation create");
    let welcome =
        browser.submit(&invitation, &invitation, &format!("username=ann&{}", passwords("first+password")));
    assert!(welcome.body.contains("Your account is ready"), "{welcome:?}");
    let reset = console.link("user reset ann@example.org");
    assert!(browser.submit(&reset, &reset, &passwords("second+password")).body.contains("is changed"));

    let change = format!("current=second+password&{}", passwords("third+password"));
    // An export changes nothing. A device needs a client, and its form takes the same route as the others.
    let mut sent = BTreeSet::from(["export".to_owned(), "device".to_owned()]);
    let mut offered = BTreeSet::new();
    for (action, fields, expected) in [
        ("login", "address=ann&password=second+password", "Log out"),
        ("profile", "shown-name=&name=Ann", "value=\"Ann\""),
        ("invite", "", "Open invitations: 1"),
        ("withdraw", "", "Open invitations: 0"),
        ("password", &change, "Log out"),
        ("logout", "", "Log in"),
        ("login", "address=ann&password=third+password", "Log out"),
        ("delete", "current=third+password", "Log in"),
    ] {
        browser.submit("/account/", &format!("/account/{action}"), fields);
        sent.insert(action.to_owned());
        let page = browser.send("GET /account/", "").body;
        assert!(page.contains(expected), "{action}: {page}");
        offered
            .extend(page.split("action=\"").skip(1).map(|rest| rest.split('"').next().unwrap().to_owned()));
    }
    assert!(offered.is_subset(&sent), "{offered:?}");
    console.stop(&["third password"]);
}

#[test]
fn failed_form_can_be_sent_again_and_new_page_acts_again() {
    const ADD: &str = "/console/do/user.add";
    const INVITE: &str = "/console/do/invite";
    let console = ConsoleFixture::start();
    let mut browser = FormBrowser { address: console.address, cookie: console.log_in_by_link("").cookie };
    let form = browser.fill(ADD, "jid=juliet&password=a+long+password");
    assert_eq!(browser.send(&format!("POST {ADD}"), &form).status, 409);
    browser.submit_repeatedly(ADD, &form.replace("juliet", "romeo"));
    assert_succeeds(&console.server, &format!("user delete {JULIET}"));
    browser.submit_repeatedly(ADD, &form);
    let [first, second] = [(); 2].map(|()| browser.submit(INVITE, INVITE, "host=example.org").body);
    assert_ne!(between(&first, "/invite/example.org/", "<"), between(&second, "/invite/example.org/", "<"));
    console.stop(&[]);
}

#[test]
fn secret_is_repeated_after_a_restart_but_only_to_its_login() {
    const CREATE: &str = "/console/do/token.create";
    let console = ConsoleFixture::start();
    let mut browser = FormBrowser { address: console.address, cookie: console.log_in_by_link("").cookie };
    let form = browser.fill(CREATE, "name=backend");
    let page = browser.submit_repeatedly(CREATE, &form).body;
    let token = between(&page, "<code>", "</code>").unwrap();

    let console = ConsoleFixture::from_server(console.server.kill_and_restart());
    browser.address = console.address;
    let resend = |cookie: &str| {
        FormBrowser { address: console.address, cookie: cookie.to_owned() }
            .send(&format!("POST {CREATE}"), &form)
            .body
    };
    assert_eq!(resend(&browser.cookie), page);
    let backup = console.server.folder().join("backup");
    assert!(console.server.command(&["backup", backup.to_str().unwrap()]).status.success());
    let stored = String::from_utf8_lossy(&fs::read(backup).unwrap()).into_owned();
    assert!(stored.contains("form-response") && !stored.contains(token));
    assert!(!stored.contains(between(&form, "_form=", "&").unwrap()));

    let own = browser.cookie.clone();
    let other = console.log_in_by_link("").cookie;
    assert!(!resend(&other).contains(token) && !resend("").contains(token));
    browser.submit("/console/operations", "/console/logout", "");
    assert!(resend(&own).contains("already done") && !resend(&own).contains(token));
    assert_eq!(console.server.run_json(&["token", "list"]).to_string().matches("backend").count(), 1);
    console.stop(&[token]);
}
