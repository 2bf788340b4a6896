//! The pages that users reach by a link: password reset and invitation. A browser walks through them in `cluster-tests`.

use stentor_testkit::checked::{PASSWORD, address};
use stentor_testkit::client::TestClient;

use crate::console_client::{ConsoleFixture, ConsoleResponse, JULIET, OWN_SITE, encoded, exchange};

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
    console.run(&format!("admin add {JULIET} --role read"), "");
    let logins = ["a new password", PASSWORD].map(|password| {
        console.log_in("/console/login", &format!("address={JULIET}&password={}", encoded(password)))
    });
    assert_eq!(logins.map(|login| login.is_some()), [true, false]);
    console.stop(&[&good]);
}

#[test]
fn invitation_to_another_domain_ends_with_the_inviters_access() {
    let console = ConsoleFixture::with(&[("STENTOR__LIMITS__REGISTRATIONS_PER_HOUR_MAX", "100")]);
    let sign_up = |link: &str, name: &str| {
        let form = format!("username={name}&password=a+long+password&repeated=a+long+password");
        exchange(console.server.web.unwrap(), &format!("POST {link}"), OWN_SITE, &form).status
    };
    let commands = [
        "user disable",
        "user passwd --password another-one",
        "user delete -y",
        "invitation delete -y --contact",
    ];
    for (number, command) in commands.iter().enumerate() {
        let inviter = format!("lead{number}@example.org");
        console.server.ensure_account(&inviter);
        let invite = format!("invitation create {inviter} --domain example.net");
        assert_eq!(sign_up(&console.link(&invite), &format!("early{number}")), 200, "{command}");
        let listed = console.server.run_json(&["invitation", "list", "--contact", &inviter]);
        assert!(listed.as_array().unwrap().is_empty(), "the inviter keeps no used token: {listed}");
        let link = console.link(&invite);
        let command = format!("{command} {inviter}");
        let output = console.server.command(&command.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "{command}: {output:?}");
        assert_eq!(sign_up(&link, &format!("late{number}")), 404, "{command}");
        let listed = console.server.run_json(&["invitation", "list"]);
        assert!(listed.as_array().unwrap().is_empty(), "{command}: {listed}");
    }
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
    let invitation = console.link("invitation create");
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
    let invitation = console.link("invitation create --domain example.net");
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
