//! The console. A browser walks through it in `cluster-tests`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use stentor_admin::second_factor::code;
use stentor_admin::{AdminContext, AdminRole, Caller, CallerIdentity, OPERATIONS, OperationEffect};
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::{TIMEOUT, TestClient, send_iq};
use stentor_testkit::mock_service::MockService;

use crate::console_client::{ConsoleFixture, ConsoleLogin, JULIET, OWN_SITE, between, encoded, exchange};
use crate::providers;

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
        ("deleted?domain=example.org", [403, 403]),
        ("domains", [200, 200]),
        ("servers", [200, 403]),
        ("sessions", [200, 200]),
        ("space", [200, 200]),
        ("backups", [200, 403]),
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
    console.run(&format!("token delete {}", token.split('_').nth(1).unwrap()), "");
    assert!(
        !console.is_logged_in(&login)
            && console.log_in("/console/login", &format!("token={token}")).is_none()
    );

    let by_password = |password| {
        console.log_in("/console/login", &format!("address={JULIET}&password={}", encoded(password)))
    };
    assert!(by_password(PASSWORD).is_none(), "she has no role");
    for end in ["admin remove", "user disable", "user passwd --password-stdin"] {
        console.run(&format!("user enable {JULIET}"), "");
        console.run(&format!("admin add {JULIET} --role read"), "");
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
    let grant = || console.run(&format!("admin add {JULIET} --role administer"), "");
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
    console.run(&format!("user delete {JULIET}"), "");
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
    console.run("admin add boss@example.net --role read", "");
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
        ("contact.add", format!("jid={JULIET}&contact=romeo@example.org&name={markup}")),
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
fn wrong_passwords_count_against_the_forwarded_address() {
    for (proxies, expected) in [("['127.0.0.1']", true), ("['192.0.2.1']", false)] {
        let server = CheckedServer::start(&[
            ("STENTOR__ADMIN__LISTEN", "['127.0.0.1:0']"),
            ("STENTOR__ADMIN__PROXIES", proxies),
        ]);
        server.ensure_account(JULIET);
        let console = ConsoleFixture::from_server(server);
        console.run(&format!("admin add {JULIET} --role read"), "");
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
fn form_fails_if_the_password_changes_before_it_has_arrived() {
    let console = ConsoleFixture::start();
    console.run(&format!("admin add {JULIET} --role administer"), "");
    let credentials = format!("address={JULIET}&password={}", encoded(PASSWORD));
    let login = console.log_in("/console/login", &credentials).expect("a login");
    let form = format!("_proof={}&jid={JULIET}", login.csrf_token);
    let head = format!(
        "POST /console/do/user.enable HTTP/1.1\r\nConnection: close\r\nHost: example.org\r\n{OWN_SITE}\
         Cookie: {}\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n",
        login.cookie,
        form.len()
    );
    let mut stream = TcpStream::connect(console.address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(head.as_bytes()).unwrap();
    assert!(console.is_logged_in(&login));
    console.run(&format!("user passwd {JULIET} --password another-password"), "");
    stream.write_all(form.as_bytes()).unwrap();
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let response: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    // A very slow server may check the head only after the change.
    let is_logged_out = response.iter().any(|line| line.starts_with("location: /console/login"));
    assert!(response[0].starts_with("HTTP/1.1 403") || is_logged_out, "{response:?}");
    console.stop(&[]);
}

#[test]
fn report_about_a_domain_offers_no_ban_of_an_account() {
    let console = ConsoleFixture::start();
    let mut juliet = TestClient::online(&console.server, address("console"), &format!("{JULIET}/a"));
    for reported in ["anna.chen", "bot@far.example"] {
        let report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>";
        let block =
            format!("<block xmlns='urn:xmpp:blocking'><item jid='{reported}'>{report}</item></block>");
        send_iq(&mut juliet, JULIET, "set", &block);
    }
    let login = console.log_in_by_link("");
    let reports = || console.get(&login, "reports").body;
    wait_for("both reports", || reports().matches(">Review<").count() == 2);
    let ids = console.server.run_json(&["report", "list"]);
    let details = |report: &serde_json::Value| {
        console.get(&login, &format!("reports?show={}", report["id"].as_str().unwrap())).body
    };
    let page: String = ids.as_array().unwrap().iter().map(details).collect();
    assert_eq!(page.matches("do/report.dismiss").count(), 2, "{page}");
    assert!(page.contains("do/user.ban?jid=bot"), "{page}");
    assert!(!page.contains("do/user.ban?jid=anna.chen"), "{page}");
    drop(juliet);
    console.stop(&[]);
}

#[test]
fn button_to_publish_names_the_account() {
    let console = ConsoleFixture::start();
    let login = console.log_in_by_link("");
    assert_eq!(console.post(&login, "do/node.create", &format!("jid={JULIET}&node=news")).status, 303);
    let nodes = || console.get(&login, &format!("do/node.list?jid={JULIET}")).body;
    wait_for("the node", || nodes().contains("do/node.publish"));
    assert!(nodes().contains("do/node.publish?from=juliet"));
    console.stop(&[]);
}

#[test]
fn audit_log_names_the_domain() {
    let console = ConsoleFixture::start();
    let login = console.log_in_by_link("");
    for (operation, form, domain) in [
        ("welcome.change", "text=Hello", "example.org"),
        ("room.set-defaults", "host=example.net&membersonly=true", "example.net"),
        ("announce", "host=example.net&text=Hello", "example.net"),
        ("user.ban", "host=example.net&jid=bot@far.example&_sure=yes", "example.net"),
    ] {
        let response = console.post(&login, &format!("do/{operation}"), form);
        assert!(response.status < 400, "{response:?}");
        let entries = console.server.run_json(&["audit", "--domain", domain, "--operation", operation]);
        assert_eq!(entries[0]["domain"], domain, "{operation}");
        let page = console.get(&login, &format!("audit?operation={operation}")).body;
        assert!(between(&page, "<tbody", "</tbody>").unwrap().contains(domain), "{page}");
        let csv = console.get(&login, &format!("export/audit?operation={operation}")).body;
        assert!(csv.contains(domain), "{csv}");
    }
    console.stop(&[]);
}

#[test]
fn moderator_is_offered_no_invitation_to_a_group() {
    let console = ConsoleFixture::start();
    console.run("group create sales@example.org", "");
    for (role, is_offered) in [("moderate", false), ("administer", true)] {
        let login = console.log_in_by_link(&format!("--role {role}"));
        let group = console.get(&login, "groups?show=sales@example.org").body;
        assert_eq!(group.contains("do/invite"), is_offered, "{role}");
        let form = console.get(&login, "do/invite").body;
        for field in ["groups", "contact"] {
            assert_eq!(form.contains(&format!("name=\"{field}\"")), is_offered, "{role} {field}");
        }
    }
    console.stop(&[]);
}

#[test]
fn room_with_a_password_is_not_called_open() {
    const ROOM: &str = "board@rooms.example.org";
    let console = ConsoleFixture::start();
    console.run(&format!("room create {ROOM} --owner {JULIET}"), "");
    console.run(&format!("room change {ROOM} passwordprotectedroom=1 roomsecret=secret"), "");
    let page = console.get(&console.log_in_by_link(""), &format!("rooms?show={ROOM}")).body;
    assert!(page.contains("Private with a password, "), "{page}");
    console.stop(&[]);
}
