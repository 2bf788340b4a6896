//! The console, and the link to reset a password. A browser walks through both in `cluster-tests`.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use rustix::process::Signal;
use serde_json::Value;
use stentor_admin::second_factor::code;
use stentor_admin::{AdminContext, AdminRole, Caller, CallerIdentity, OPERATIONS, OperationEffect};

use crate::providers;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::{TIMEOUT, TestClient, send_iq};
use stentor_testkit::mock_service::MockService;

pub(crate) const JULIET: &str = "juliet@example.org";
const OWN_SITE: &str = "Sec-Fetch-Site: same-origin\r\n";

/// A server with the console, and a public port without TLS.
pub(crate) struct ConsoleFixture {
    pub(crate) server: CheckedServer,
    pub(crate) address: SocketAddr,
}

/// The cookie of a login, and the CSRF token in its forms.
#[derive(Default)]
pub(crate) struct ConsoleLogin {
    pub(crate) cookie: String,
    csrf_token: String,
}

#[derive(Debug)]
pub(crate) struct ConsoleResponse {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl ConsoleFixture {
    pub(crate) fn start() -> Self {
        Self::with(&[])
    }

    pub(crate) fn with(settings: &[(&'static str, &str)]) -> Self {
        let ports = [
            ("STENTOR__ADMIN__LISTEN", "['127.0.0.1:0']"),
            ("STENTOR__WEB__LISTEN", "['127.0.0.1:0']"),
            ("STENTOR__WEB__PROXIES", "['127.0.0.1']"),
        ];
        let server = CheckedServer::start(&[&ports, settings].concat());
        server.ensure_account(JULIET);
        Self::from_server(server)
    }

    fn from_server(server: CheckedServer) -> Self {
        let mut events =
            server.log().into_iter().filter_map(|line| serde_json::from_str::<Value>(&line).ok());
        let event = events.find(|event| event["setting"] == "admin.listen").expect("it listens");
        Self { address: event["address"].as_str().unwrap().parse().unwrap(), server }
    }

    /// Runs a command, and returns the string at `key` in its JSON output.
    pub(crate) fn run(&self, command: &str, key: &str) -> String {
        self.server.run_json(&command.split(' ').collect::<Vec<_>>())[key]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    }

    /// The path of the link that a command prints.
    pub(crate) fn link(&self, command: &str) -> String {
        format!("/{}", self.run(command, "url").splitn(4, '/').last().unwrap())
    }

    pub(crate) fn log_in(&self, path: &str, form: &str) -> Option<ConsoleLogin> {
        let response = exchange(self.address, &format!("POST {path}"), OWN_SITE, form);
        let cookie = between(&response.head, "set-cookie: ", ";")?.to_owned();
        assert!(response.head.contains("; HttpOnly; SameSite=Lax"), "{response:?}");
        let mut login = ConsoleLogin { cookie, csrf_token: String::new() };
        login.csrf_token =
            between(&self.get(&login, "operations").body, "name=\"_proof\" value=\"", "\"")?.to_owned();
        Some(login)
    }

    pub(crate) fn log_in_by_link(&self, options: &str) -> ConsoleLogin {
        self.log_in(&self.link(format!("console {options}").trim()), "").expect("a login")
    }

    pub(crate) fn get(&self, login: &ConsoleLogin, page: &str) -> ConsoleResponse {
        exchange(
            self.address,
            &format!("GET /console/{page}"),
            &format!("Cookie: a=é; {}\r\n", login.cookie),
            "",
        )
    }

    pub(crate) fn post(&self, login: &ConsoleLogin, page: &str, form: &str) -> ConsoleResponse {
        self.post_from(OWN_SITE, login, page, &format!("_proof={}&{form}", login.csrf_token))
    }

    fn post_from(&self, site: &str, login: &ConsoleLogin, page: &str, form: &str) -> ConsoleResponse {
        exchange(
            self.address,
            &format!("POST /console/{page}"),
            &format!("{site}Cookie: {}\r\n", login.cookie),
            form,
        )
    }

    pub(crate) fn is_logged_in(&self, login: &ConsoleLogin) -> bool {
        self.get(login, "operations").status == 200
    }

    /// Stops the server without the usual resource check, which does not account for the admin port's thread.
    pub(crate) fn stop(mut self, secrets: &[&str]) {
        self.server.signal(Signal::TERM);
        assert_eq!(self.server.wait_for_exit(), Some(0));
        let log = self.server.log().concat();
        assert!(
            secrets.iter().all(|secret| !log.contains(secret.rsplit(['/', '.']).next().unwrap())),
            "{log}"
        );
    }
}

pub(crate) fn exchange(address: SocketAddr, request: &str, headers: &str, form: &str) -> ConsoleResponse {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let kind = "Content-Type: application/x-www-form-urlencoded";
    let head = format!(
        "{request} HTTP/1.1\r\nConnection: close\r\nHost: example.org\r\n{headers}{kind}\r\nContent-Length: {}",
        form.len()
    );
    // The server may respond and close before it has read everything.
    let _ = stream.write_all(format!("{head}\r\n\r\n{form}").as_bytes());
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    let response = String::from_utf8(response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{request}: {response}"));
    ConsoleResponse { status: head[9..12].parse().unwrap(), head: head.to_owned(), body: body.to_owned() }
}

pub(crate) fn between<'a>(text: &'a str, before: &str, after: &str) -> Option<&'a str> {
    text.split_once(before)?.1.split(after).next()
}

pub(crate) fn encoded(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

#[test]
fn each_page_needs_a_login_and_its_role() {
    let console = ConsoleFixture::start();
    let wrong = ConsoleLogin { cookie: format!("stentor-login={}.0", u64::MAX), csrf_token: String::new() };
    let [reader, administrator, other_domain_admin] =
        ["--role read", "", "--domain example.net"].map(|options| console.log_in_by_link(options));
    // The status for a reader, and for the administrator of another domain.
    for (page, expected) in [
        ("", [200, 200]),
        ("accounts", [200, 200]),
        ("accounts?domain=example.org", [200, 403]),
        ("accounts?show=juliet@example.org", [200, 403]),
        ("export/user.list?host=example.org", [200, 403]),
        ("groups?domain=example.org", [200, 403]),
        ("rooms?domain=example.org", [200, 403]),
        ("invitations?domain=example.org", [200, 403]),
        ("reports?domain=example.org", [403, 403]),
        ("domains", [200, 200]),
        ("servers", [200, 403]),
        ("sessions", [200, 200]),
        ("space", [200, 200]),
        ("settings", [403, 403]),
        ("accounts?q=jul", [200, 200]),
        ("accounts?q=jul&domain=example.org", [200, 403]),
        ("certificates", [200, 200]),
        ("ldap", [200, 200]),
        ("components", [200, 403]),
        ("webhooks", [200, 403]),
        ("export/user.export?jid=juliet@example.org", [403, 403]),
        ("do/contact.list?jid=juliet@example.org", [403, 403]),
        ("tokens", [403, 200]),
        ("audit", [403, 200]),
        ("export/audit", [403, 200]),
        ("do/user.show?jid=juliet@example.org", [200, 403]),
    ] {
        for nobody in [&ConsoleLogin::default(), &wrong] {
            assert!(console.get(nobody, page).head.contains("location: /console/login"), "{page}");
        }
        let responses = [&reader, &other_domain_admin, &administrator].map(|login| console.get(login, page));
        assert_eq!(
            responses.each_ref().map(|response| response.status),
            [expected[0], expected[1], 200],
            "{page}: {responses:?}"
        );
        assert!(page.contains(JULIET) || !responses[1].body.contains(JULIET), "{page}");
        let policy = "content-security-policy: default-src 'none'; style-src 'self'; script-src 'self';";
        assert!(page.starts_with("export/") || responses[2].head.contains(policy), "{page}");
    }
    for page in ["login/../accounts", "login/%2e%2e/accounts", "console.css/../accounts", "/accounts"] {
        assert_eq!(console.get(&ConsoleLogin::default(), page).status, 303, "{page}");
    }
    for metadata in OPERATIONS.iter().map(|entry| &entry.metadata) {
        let page = format!("do/{}", metadata.name);
        assert_eq!(console.post(&wrong, &page, "").status, 303, "{page}");
        for (login, role) in [(&reader, AdminRole::Read), (&administrator, AdminRole::Administer)] {
            let identity = CallerIdentity::Token { id: String::new(), name: String::new() };
            if !Caller::new(identity, role, None).may_call(metadata) {
                assert_eq!(console.post(login, &page, "_sure=yes").status, 403, "{page} {role}");
            } else if metadata.effect != OperationEffect::Reads {
                assert!(console.get(login, &page).body.contains("id=\"submit\""), "{page} has a form");
            }
        }
    }
    console.stop(&[&administrator.cookie]);
}

#[test]
fn form_of_another_site_changes_nothing() {
    let console = ConsoleFixture::start();
    let login = console.log_in_by_link("");
    let other = console.log_in_by_link("");
    let form = format!("jid={JULIET}&_back=//elsewhere.example");
    let long = "x".repeat(200_000);
    for (site, csrf_token, sure, status) in [
        ("Sec-Fetch-Site: cross-site\r\n", &login.csrf_token, "yes", 403),
        ("Sec-Fetch-Site: same-site\r\n", &login.csrf_token, "yes", 403),
        ("Origin: https://example.org:5443\r\n", &login.csrf_token, "yes", 403),
        ("Origin: null\r\n", &String::new(), "yes", 403),
        (OWN_SITE, &other.csrf_token, "yes", 403),
        (OWN_SITE, &login.csrf_token, "", 400),
        (OWN_SITE, &login.csrf_token, long.as_str(), 400),
    ] {
        let response = console.post_from(
            site,
            &login,
            "do/user.remove",
            &format!("{form}&_proof={csrf_token}&_sure={sure}"),
        );
        assert_eq!(response.status, status, "{site} {csrf_token}: {response:?}");
    }
    assert_eq!(
        console
            .get(&login, &format!("do/user.remove?{form}&_proof={}&_sure=yes&_run=yes", login.csrf_token))
            .status,
        200
    );
    assert_eq!(console.run(&format!("user show {JULIET}"), "jid"), JULIET);
    let link = console.link("console");
    assert_eq!(
        exchange(console.address, &format!("POST {link}"), "Sec-Fetch-Site: cross-site\r\n", "").status,
        403
    );
    let done = console.post(&login, "do/user.remove", &format!("{form}&_sure=yes"));
    assert!(done.head.contains("location: /console/operations"), "{done:?}");
    assert!(!console.server.command(&["user", "show", JULIET]).status.success());
    assert!(console.get(&login, "audit").body.contains("user delete"));
    console.stop(&[&link]);
}

#[test]
fn login_ends_with_its_token_or_role() {
    let console = ConsoleFixture::start();
    let link = console.link("console");
    assert_eq!(exchange(console.address, &format!("GET {link}"), "", "").status, 200, "a preview");
    assert!(!console.is_logged_in(&ConsoleLogin {
        cookie: link.replace("/console/login/", "stentor-login="),
        csrf_token: String::new()
    }));
    let logins: Vec<ConsoleLogin> = std::thread::scope(|scope| {
        let console = &console;
        let link = &link;
        [(); 4]
            .map(|()| scope.spawn(move || console.log_in(link, "")))
            .into_iter()
            .filter_map(|thread| thread.join().unwrap())
            .collect()
    });
    assert_eq!(logins.len(), 1, "a link logs in once");
    let console = ConsoleFixture::from_server(console.server.kill_and_restart());
    assert_eq!(console.post(&logins[0], "logout", "").status, 303);
    assert!(!console.is_logged_in(&logins[0]));
    assert_eq!(console.server.run_json(&["token", "list"]).to_string().matches("console").count(), 0);

    let token = console.run("token create test", "token");
    let login = console.log_in("/console/login", &format!("token={token}")).expect("a login");
    console.run(&format!("token revoke {}", token.split('_').nth(1).unwrap()), "");
    assert!(
        !console.is_logged_in(&login)
            && console.log_in("/console/login", &format!("token={token}")).is_none()
    );

    let by_password = |password| {
        console.log_in("/console/login", &format!("address={JULIET}&password={}", encoded(password)))
    };
    assert!(by_password(PASSWORD).is_none(), "she has no role");
    for end in ["admin revoke", "user disable", "user passwd --password-stdin"] {
        console.run(&format!("user enable {JULIET}"), "");
        console.run(&format!("admin grant {JULIET} --role read"), "");
        assert!(by_password("wrong").is_none());
        let login = by_password(PASSWORD).expect("a login");
        let words: Vec<_> = end.split(' ').chain([JULIET]).collect();
        assert!(console.server.command_with(&words, b"another").status.success(), "{end}");
        assert!(!console.is_logged_in(&login), "{end}");
    }
    console.stop(&[&link, &token]);
}

#[test]
fn second_factor_guards_the_login_until_the_shell_removes_it() {
    let console = ConsoleFixture::start();
    let grant = || console.run(&format!("admin grant {JULIET} --role administer"), "");
    grant();
    let log_in = |code: &str| {
        console
            .log_in("/console/login", &format!("address={JULIET}&password={}&code={code}", encoded(PASSWORD)))
    };
    let login = log_in("").unwrap();
    let other = log_in("").unwrap();
    let link = console.log_in_by_link("");
    crate::domains::change_file(&console.server, |text| text + "[admin]\nsecond_factor_required = true\n");
    console.run("reload", "");
    for response in [console.get(&login, "accounts"), console.post(&login, "do/token.create", "name=a")] {
        assert!(response.head.contains("location: /console/second-factor"), "{response:?}");
    }
    assert!(console.is_logged_in(&link));
    let mut client = TestClient::online(&console.server, address("factor"), &format!("{JULIET}/a"));
    let command = "<command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#add-user'/>";
    assert!(send_iq(&mut client, "example.org", "set", command).contains("<forbidden"));
    client.reset();

    let page = console.get(&login, "second-factor").body;
    let secret = between(&page, "name=\"secret\" value=\"", "\"").unwrap();
    // The server takes the code of the next step too, but none twice, and none before a used one.
    let [first, next] = [0, 30_000].map(|later| code(secret, AdminContext::now() + later).unwrap());
    let enrol =
        |code: &str| console.post(&login, "second-factor", &format!("secret={secret}&code={code}")).status;
    assert_eq!([enrol("12345"), enrol(&first)], [403, 200]);
    assert!(console.get(&other, "accounts").head.contains("location: /console/login"));
    let logins = ["", &first, &next, &next].map(log_in);
    assert_eq!(logins.each_ref().map(Option::is_some), [false, false, true, false]);
    let [_, _, phone, _] = logins;
    let form = format!("address={JULIET}&password={}&code=12345", encoded(PASSWORD));
    let statuses = [(); 5].map(|()| exchange(console.address, "POST /console/login", "", &form).status);
    assert_eq!(statuses, [403, 403, 403, 403, 429]);

    assert_eq!(console.post(&link, "do/admin.reset", &format!("jid={JULIET}")).status, 403);
    console.run(&format!("admin reset {JULIET}"), "");
    assert!(console.get(&phone.unwrap(), "second-factor").head.contains("location: /console/login"));
    crate::domains::change_file(&console.server, |text| text.replace("required = true", "required = false"));
    console.run("reload", "");
    let login = log_in("").unwrap();
    let form = format!("secret={secret}&code={}", code(secret, AdminContext::now()).unwrap());
    assert_eq!(console.post(&login, "second-factor", &form).status, 200);
    let mut client = TestClient::online(&console.server, address("factor"), &format!("{JULIET}/b"));
    assert!(
        send_iq(&mut client, "example.org", "set", command).contains("<forbidden"),
        "it could make a token"
    );
    client.reset();
    console.run(&format!("user remove {JULIET}"), "");
    console.server.ensure_account(JULIET);
    grant();
    assert!(log_in("").is_some(), "another person does not inherit it");
    console.stop(&[secret]);
}

#[test]
fn provider_checks_logins_to_the_console() {
    let console = ConsoleFixture::start();
    let service = MockService::start();
    let login = format!("provider = 'http'\nhttp.url = '{}'\ntimeout_seconds = 120", service.url);
    console.server.ensure_account("boss@example.net");
    console.run("admin grant boss@example.net --role read", "");
    providers::configure(&console.server, &login, "");
    let by_password = |password: &str| {
        console.log_in("/console/login", &format!("address=boss@example.net&password={password}"))
    };
    service.respond_with(|request| Some((200, format!("{{\"allow\":{}}}", !request.contains(PASSWORD)))));
    assert!(by_password(PASSWORD).is_none() && by_password("").is_none());
    let login = by_password("theirs").expect("a login");
    service.respond_always(503, "");
    assert!(console.is_logged_in(&login));
    service.respond_always(200, r#"{"allow":false}"#);
    assert!(!console.is_logged_in(&login));
    console.stop(&["theirs"]);
}

#[test]
fn markup_and_formulas_stay_text() {
    const MARKUP: &str = "\"><img src=x>";
    const FORMULA: &str = "=1+1;x@example.org";
    const ROOM: &str = "lounge@rooms.example.org";
    let console = ConsoleFixture::start();
    let login = console.log_in_by_link("");
    console.server.ensure_account(FORMULA);
    let resource = "&quot;&gt;&lt;img src=x&gt;";
    let mut client = TestClient::authenticated(&console.server, address("console"), JULIET);
    client.bind(resource);
    client.send(&format!(
        "<iq type='set' id='1'><block xmlns='urn:xmpp:blocking'><item jid='spam@example.net'><report \
         xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'><text>{resource}</text></report></item></block></iq>"
    ));
    let markup = encoded(MARKUP);
    for (operation, form) in [
        ("user.disable", format!("jid={}&reason={markup}", encoded(FORMULA))),
        ("room.create", format!("room={ROOM}&owner={JULIET}")),
        ("room.config", format!("room={ROOM}&settings=roomname%3D%3D{markup}")),
        ("group.create", format!("group=sales@example.org&members={JULIET}&name={markup}")),
        ("token.create", format!("name={markup}")),
        ("contact.add", format!("jid={JULIET}&contact=romeo&name={markup}")),
    ] {
        let response = console.post(&login, &format!("do/{operation}"), &form);
        assert!(response.status < 400, "{response:?}");
    }
    for list in ["rooms", "reports"] {
        wait_for(list, || console.get(&login, list).body.contains("src=x"));
    }
    for page in [
        format!("accounts?show={JULIET}"),
        format!("accounts?show={}", encoded(FORMULA)),
        format!("accounts?show={markup}"),
        format!("rooms?show={ROOM}"),
        format!("do/room.show?room={ROOM}"),
        format!("do/room.config?room={ROOM}"),
        format!("do/contact.list?jid={JULIET}"),
        format!("audit?by={markup}"),
        "sessions".to_owned(),
        format!("do/user.disable?reason={markup}"),
        format!("do/{markup}"),
        "groups".to_owned(),
        "groups?show=sales@example.org".to_owned(),
        "rooms".to_owned(),
        "reports".to_owned(),
        "tokens".to_owned(),
        "audit".to_owned(),
    ] {
        let body = console.get(&login, &page).body;
        assert!(!body.contains("<img src=x"), "{page}: {body}");
        assert!(body.contains("img src=x") || page == format!("do/{markup}"), "{page}: {body}");
    }
    let accounts = console.get(&login, "export/user.list?limit=1").body;
    // The other lines are the sizes of chunks.
    let addresses: Vec<_> = accounts.lines().filter_map(|line| Some(line.split_once(',')?.0)).collect();
    assert_eq!(addresses, ["\u{feff}\"jid\"", "\"'=1+1;x@example.org\"", "\"juliet@example.org\""]);
    let rooms = console.get(&login, "export/room.list").body;
    assert!(rooms.contains(&format!("\"{ROOM}\",\"'=\"\"><img src=x>\"")), "{rooms}");
    client.reset();
    console.stop(&[]);
}

#[test]
fn forms_imply_the_domain_and_offer_only_what_the_person_may_see() {
    let console = ConsoleFixture::start();
    let login = console.log_in_by_link("");
    let other_domain_admin = console.log_in_by_link("--domain example.net");
    for (login, operation, form) in [
        (&login, "user.add", "jid=john.doe&password=a+long+password"),
        (&login, "user.add", "jid=mercutio&_domain=example.net&password=a+long+password"),
        (&other_domain_admin, "user.add", "jid=tybalt&password=a+long+password"),
        (&login, "room.create", "room=lounge&owner=juliet"),
        (
            &login,
            "room.config",
            "room=lounge&membersonly=false&membersonly=true&publicroom=false&persistentroom=true",
        ),
        (&login, "group.create", "group=sales&members=&members=juliet@example.org&members=john.doe%0D%0A"),
    ] {
        let response = console.post(login, &format!("do/{operation}"), form);
        assert!(response.status < 400, "{form}: {response:?}");
    }
    assert_eq!(
        console.server.run_json(&["group", "show", "sales@example.org"])["members"][0]["jid"],
        "john.doe@example.org"
    );
    let form = console.get(&login, "do/room.config?room=lounge@rooms.example.org").body;
    assert!(form.contains(" checked>Only members may enter") && !form.contains(" checked>Listed"), "{form}");
    let audit_events = console.server.run_json(&["audit", "--operation", "room.config"]);
    assert!(!audit_events[0]["detail"].as_str().unwrap().contains("persistentroom"), "{audit_events}");
    for page in ["do/group.create", "do/group.create?_domain=example.org", "do/trace?host=example.org"] {
        let form = console.get(&other_domain_admin, page).body;
        assert!(
            !form.contains(JULIET)
                && (page.contains('?')
                    || form.contains("mercutio@example.net") && form.contains("tybalt@example.net")),
            "{form}"
        );
    }
    let link = format!("GET /console/export/user.export?jid={JULIET}");
    let cross_site_headers = format!("Sec-Fetch-Site: cross-site\r\nCookie: {}\r\n", login.cookie);
    assert_eq!(exchange(console.address, &link, &cross_site_headers, "").status, 403);
    console.stop(&[]);
}

#[test]
fn reset_link_sets_one_password() {
    const ODD: &str = "é#?%+@example.org";
    let console = ConsoleFixture::start();
    let link = |jid: &str| console.link(&format!("user reset {jid}"));
    let open = |console: &ConsoleFixture, link: &str| {
        exchange(console.server.web.unwrap(), &format!("GET {link}"), "", "").status
    };
    let submit = |console: &ConsoleFixture, link: &str, password: &str| {
        let form = format!("password={0}&repeated={0}", encoded(password));
        exchange(console.server.web.unwrap(), &format!("POST {link}"), OWN_SITE, &form).status
    };
    let replaced = link(JULIET);
    let outdated = link(JULIET);
    assert_eq!([open(&console, &replaced), open(&console, &outdated)], [404, 200]);
    console.server.command_with(&["user", "passwd", "--password-stdin", JULIET], PASSWORD.as_bytes());
    assert_eq!(open(&console, &outdated), 404);

    console.server.ensure_account(ODD);
    let good = link(JULIET);
    let odd = link(ODD);
    assert_eq!(open(&console, &odd), 200);
    console.run(&format!("user disable {ODD}"), "");
    assert!(!console.server.command(&["user", "reset", ODD]).status.success());
    let token = good.rsplit('/').next().unwrap();
    let others = ["nobody@example.org", "juliet@elsewhere.example", "example.org", "%00"];
    for wrong in
        others.map(|account| format!("/reset/{account}/{token}")).iter().chain([&odd, &format!("{good}%3C")])
    {
        assert_eq!([open(&console, wrong), submit(&console, wrong, "x")], [404, 404], "{wrong}");
    }

    let console = ConsoleFixture::from_server(console.server.kill_and_restart());
    let mut client = TestClient::online(&console.server, address("console"), &format!("{JULIET}/a"));
    assert_eq!(
        [
            submit(&console, &good, ""),
            submit(&console, &good, "a new password"),
            submit(&console, &good, "newer")
        ],
        [400, 200, 404]
    );
    assert!(client.read_to_end().contains("the password was changed"));
    console.run(&format!("admin grant {JULIET} --role read"), "");
    let logins = ["a new password", PASSWORD].map(|password| {
        console.log_in("/console/login", &format!("address={JULIET}&password={}", encoded(password)))
    });
    assert_eq!(logins.map(|login| login.is_some()), [true, false]);
    console.stop(&[&good]);
}

#[test]
fn wrong_passwords_count_against_the_forwarded_address() {
    for (proxies, expected) in [("['127.0.0.1']", true), ("['192.0.2.1']", false)] {
        let server = CheckedServer::start(&[
            ("STENTOR__ADMIN__LISTEN", "['127.0.0.1:0']"),
            ("STENTOR__ADMIN__PROXIES", proxies),
        ]);
        server.ensure_account(JULIET);
        let console = ConsoleFixture::from_server(server);
        console.run(&format!("admin grant {JULIET} --role read"), "");
        let status = |from: &str, password: &str| {
            let headers = format!("X-Forwarded-For: {from}\r\n");
            let form = format!("address={JULIET}&password={password}");
            exchange(console.address, "POST /console/login", &headers, &form).status
        };
        assert!((0..1_000).any(|_| status("192.0.2.66", "guess") != 403));
        assert_eq!(status("198.51.100.7", PASSWORD) == 303, expected, "{proxies}");
        console.stop(&[PASSWORD]);
    }
}

#[test]
fn token_outlasts_the_link_that_created_it() {
    let console = ConsoleFixture::start();
    assert_eq!(console.post(&console.log_in_by_link(""), "do/token.create", "name=backend").status, 200);
    let list = console.server.command(&["token", "list"]).stdout;
    assert!(
        String::from_utf8(list)
            .unwrap()
            .lines()
            .any(|line| line.contains("backend") && line.ends_with("never"))
    );
    console.stop(&[]);
}

#[test]
fn pages_use_browser_language_and_operator_branding() {
    let logo = tempfile::Builder::new().suffix(".svg").tempfile().unwrap();
    std::fs::write(&logo, "<svg/>").unwrap();
    let console = ConsoleFixture::with(&[
        ("STENTOR__WEB__NAME", "<Verona>"),
        ("STENTOR__WEB__LOGO", logo.path().to_str().unwrap()),
        ("STENTOR__WEB__TERMS_URL", "https://example.org/terms"),
    ]);
    let reset = console.link(&format!("user reset {JULIET}"));
    let invitation = console.link("invite");
    let page = |request: String, language: &str, form: &str| {
        exchange(console.server.web.unwrap(), &request, &format!("Accept-Language: {language}\r\n"), form)
            .body
    };
    let arabic = page(format!("GET {invitation}"), "ar-EG", "");
    for part in [
        "lang=\"ar\" dir=\"rtl\"",
        "أنشئ حسابك",
        "&lt;Verona&gt;",
        "image/svg+xml;base64,PHN2Zy8+",
        "href=\"https://example.org/terms\"",
    ] {
        assert!(arabic.contains(part), "{part}: {arabic}");
    }
    for (link, username, password, expected) in [
        (&invitation, "juliet", "a+long+password", "ist vergeben"),
        (&invitation, "a+b", "a+long+password", "etwa ein Leerzeichen"),
        (&invitation, "", "a+long+password", "sind nötig"),
        (&invitation, "romeo", "a+long+password%07", "Das Passwort ist zu lang oder"),
        (&invitation, "romeo", "short", "braucht mindestens 10 Zeichen"),
        (&reset, "", "short", "braucht mindestens 10 Zeichen"),
    ] {
        let form = format!("username={username}&password={password}&repeated={password}");
        let refusal = page(format!("POST {link}"), "de", &form);
        assert!(refusal.contains(expected), "{form}: {refusal}");
    }
    drop(logo);
    let refused = String::from_utf8(console.server.command(&["reload"]).stderr).unwrap();
    assert!(refused.contains("web.logo: ") && refused.contains("cannot be read"), "{refused}");
    console.stop(&[]);
}

#[test]
fn pages_require_passwords_of_ten_characters() {
    let console = ConsoleFixture::start();
    let login = console.log_in_by_link("");
    let reset = console.link(&format!("user reset {JULIET}"));
    let invitation = console.link("invite --host example.net");
    let web = |request: String, form: &str| exchange(console.server.web.unwrap(), &request, OWN_SITE, form);
    let short = "password=123456789&repeated=123456789";
    let check = |page: ConsoleResponse, refusal: ConsoleResponse| {
        assert!(page.body.contains("At least 10 characters"), "{page:?}");
        assert!(
            refusal.status >= 400 && refusal.body.contains("needs at least 10 characters"),
            "{refusal:?}"
        );
    };
    check(
        console.get(&login, "do/user.passwd"),
        console.post(&login, "do/user.passwd", &format!("jid={JULIET}&{short}")),
    );
    for link in [reset, invitation] {
        check(
            web(format!("GET {link}"), ""),
            web(format!("POST {link}"), &format!("username=guest&{short}")),
        );
    }
    let command = console.server.command_with(&["user", "passwd", JULIET, "--password-stdin"], b"1\n");
    assert!(command.status.success() && String::from_utf8(command.stderr).unwrap().contains("fewer than 10"));
    console.stop(&[]);
}
