//! Tests every entrance to an account against every way to lose access.

use std::io::{Read, Write};
use std::net::{IpAddr, TcpStream};

use stentor_testkit::checked::{PASSWORD, address, wait_for, web};
use stentor_testkit::client::{TestClient, send_iq};
use stentor_testkit::scram::{ClientChannelBinding, mac};

use crate::account::{self, AccountBrowser};
use crate::console_client::{ConsoleFixture, ConsoleLogin, JULIET, encoded, exchange};
use crate::providers::{device_token, run, sasl2};
use crate::{bytestreams, domains, scripts};
use Entrance::{
    AccountCookie, AccountLogin, AdHocCommand, ApiToken, Backend, ConsoleCookie, ConsolePassword,
    DeviceToken, FileTransfer, Invitation, OpenStream, Password, ResetLink, ResumedStream, UploadLink,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Entrance {
    OpenStream,
    AdHocCommand,
    ResumedStream,
    Password,
    DeviceToken,
    AccountCookie,
    AccountLogin,
    ConsoleCookie,
    ConsolePassword,
    /// A token that is limited to the account's domain.
    ApiToken,
    /// An operation that sends a message in the account's name.
    Backend,
    UploadLink,
    FileTransfer,
    Invitation,
    ResetLink,
}

const ENTRANCES: [Entrance; 15] = [
    OpenStream,
    AdHocCommand,
    ResumedStream,
    Password,
    DeviceToken,
    AccountCookie,
    AccountLogin,
    ConsoleCookie,
    ConsolePassword,
    ApiToken,
    Backend,
    UploadLink,
    FileTransfer,
    Invitation,
    ResetLink,
];

/// The entrances that work after a way to lose access.
enum Remaining {
    Only(&'static [Entrance]),
    AllBut(&'static [Entrance]),
}

impl Remaining {
    fn contains(&self, entrance: Entrance) -> bool {
        match self {
            Self::Only(entrances) => entrances.contains(&entrance),
            Self::AllBut(entrances) => !entrances.contains(&entrance),
        }
    }
}

/// Whoever knows the password gets in again, but nothing from before is valid.
const NEW_LOGINS: Remaining = Remaining::Only(&[Password, AccountLogin, ConsolePassword, ApiToken, Backend]);

/// The name of each way, its commands, and what remains. A new password is the same text with a new salt.
const WAYS: &[(&str, &[&str], Remaining)] = &[
    ("nothing", &[], Remaining::AllBut(&[])),
    ("password", &["user passwd JID --password PASSWORD"], NEW_LOGINS),
    (RESET, &[], NEW_LOGINS),
    ("kick", &["session kick JID"], Remaining::AllBut(&[OpenStream, AdHocCommand, ResumedStream])),
    ("device", &["device remove JID phone"], Remaining::AllBut(&[DeviceToken])),
    ("disable", &["user disable JID"], Remaining::Only(&[ApiToken])),
    ("enable", &["user disable JID", "user enable JID"], NEW_LOGINS),
    ("ban", &["user ban JID --domain DOMAIN"], Remaining::Only(&[ApiToken])),
    ("delete", &["user delete JID"], Remaining::Only(&[ApiToken])),
    (
        "recreate",
        &["user delete JID", "user create JID --password PASSWORD"],
        Remaining::Only(&[Password, AccountLogin, ApiToken, Backend]),
    ),
    ("close", &["domain close DOMAIN"], Remaining::Only(&[ApiToken])),
    ("erase", &["domain delete DOMAIN"], Remaining::Only(&[])),
    ("role", &["admin remove JID"], Remaining::AllBut(&[AdHocCommand, ConsoleCookie, ConsolePassword])),
    ("regrant", &["admin remove JID", "admin add JID --role read"], Remaining::AllBut(&[ConsoleCookie])),
    ("token", &["token delete TOKEN"], Remaining::AllBut(&[ApiToken])),
    // A script decides about new logins. It does not end those that it has admitted.
    (
        "script",
        &[],
        Remaining::AllBut(&[ResumedStream, Password, DeviceToken, AccountLogin, ConsolePassword]),
    ),
];

/// The way in which the user follows the link to reset the password.
const RESET: &str = "reset";

/// An account in a domain of its own, with a credential for each entrance.
struct AccountAccess<'a> {
    console: &'a ConsoleFixture,
    domain: String,
    jid: String,
    source: IpAddr,
    client: TestClient,
    detached_stream: String,
    device_token: String,
    account_page: AccountBrowser<'a>,
    console_login: ConsoleLogin,
    api_token: String,
    upload_link: String,
    transfer: [TcpStream; 2],
    invitation: String,
    reset_link: String,
}

fn log_in_to_console(console: &ConsoleFixture, jid: &str) -> Option<ConsoleLogin> {
    console.log_in("/console/login", &format!("address={jid}&password={}", encoded(PASSWORD)))
}

impl<'a> AccountAccess<'a> {
    fn create(console: &'a ConsoleFixture, name: &str) -> Self {
        let server = &console.server;
        let domain = format!("{name}.example");
        let jid = format!("juliet@{domain}");
        let source = address(name);
        domains::add(server, &domain, "");
        server.ensure_account(&jid);
        console.run(&format!("admin add {jid} --role read"), "");
        let mut client = TestClient::bound(server, source, &format!("{jid}/open"));
        let mut detached = TestClient::bound(server, source, &format!("{jid}/detached"));
        let detached_stream = detached.enable_sm();
        detached.reset();
        Self {
            detached_stream,
            device_token: device_token(server, &domain, "PLAIN", &format!("\0juliet\0{PASSWORD}")),
            account_page: AccountBrowser::log_in(console, &jid, PASSWORD).unwrap(),
            console_login: log_in_to_console(console, &jid).unwrap(),
            api_token: console.run(&format!("token create test --domain {domain}"), "token"),
            upload_link: web::slot(&mut client, "a", 5).0,
            transfer: bytestreams::open_transfer(&mut client, &format!("{jid}/open")),
            invitation: console.link(&format!("invitation create {jid}")),
            reset_link: console.link(&format!("user reset {jid}")),
            console,
            domain,
            jid,
            source,
            client,
        }
    }

    fn run_command(&self, command: &str) {
        let command = command.replace("JID", &self.jid).replace("DOMAIN", &self.domain);
        let command = command.replace("TOKEN", &self.api_token).replace("PASSWORD", PASSWORD);
        domains::assert_succeeds(&self.console.server, &command);
    }

    fn web_status(&self, method: &str, path: &str, form: &str) -> u16 {
        exchange(self.console.server.web.unwrap(), &format!("{method} {path}"), "", form).status
    }

    /// False once the domain's port refuses new streams.
    fn is_domain_open(&self) -> bool {
        let list = self.console.server.run_json(&["domain", "list"]);
        list.as_array()
            .unwrap()
            .iter()
            .any(|entry| entry["domain"] == *self.domain && entry["state"] == "open")
    }

    /// Opens a stream, and authenticates with the password.
    fn authenticate(&self) -> Option<TestClient> {
        if !self.is_domain_open() {
            let mut client = TestClient::connect_plain(&self.console.server, self.source);
            client.send(&stentor_testkit::client::header(&self.domain));
            client.read_until("</stream:error>");
            return None;
        }
        let (mut client, _) = TestClient::starttls(&self.console.server, self.source, &self.domain);
        client.authenticate("SCRAM-SHA-256", "juliet", PASSWORD, &ClientChannelBinding::None).ok()?;
        Some(client)
    }

    fn has_open_stream(&self) -> bool {
        run(&self.console.server, "session list").unwrap().contains(&format!("{}/open", self.jid))
    }

    fn has_invitation(&self) -> bool {
        self.web_status("GET", &self.invitation, "") == 200
    }

    fn has_transfer(&self) -> bool {
        let [mut sender, mut target] = self.transfer.each_ref();
        sender.write_all(b"x").is_ok() && target.read_exact(&mut [0]).is_ok()
    }

    fn works(&mut self, entrance: Entrance) -> bool {
        let server = &self.console.server;
        match entrance {
            OpenStream => self.has_open_stream(),
            AdHocCommand => {
                let command = "<command xmlns='http://jabber.org/protocol/commands' \
                               node='http://jabber.org/protocol/admin#get-registered-users-num'/>";
                self.has_open_stream()
                    && send_iq(&mut self.client, &self.domain, "set", command).contains("completed")
            }
            ResumedStream => self.authenticate().is_some_and(|mut client| {
                client.send(&format!(
                    "<resume xmlns='urn:xmpp:sm:3' h='0' previd='{}'/>",
                    self.detached_stream
                ));
                client.read_until(">").contains("<resumed")
            }),
            Password => self.authenticate().is_some_and(|mut client| client.bind("new").contains("<jid>")),
            DeviceToken => {
                let message =
                    [b"juliet\0".as_slice(), &mac(self.device_token.as_bytes(), b"Initiator")].concat();
                let requests = "<fast xmlns='urn:xmpp:fast:0'/><bind xmlns='urn:xmpp:bind:0'/>";
                self.is_domain_open()
                    && sasl2(server, &self.domain, "HT-SHA-256-NONE", &message, requests).contains("<bound")
            }
            AccountCookie => self.account_page.is_logged_in(),
            AccountLogin => AccountBrowser::log_in(self.console, &self.jid, PASSWORD).is_some(),
            ConsoleCookie => self.console.is_logged_in(&self.console_login),
            ConsolePassword => log_in_to_console(self.console, &self.jid).is_some(),
            ApiToken => {
                let header = format!("Authorization: Bearer {}\r\n", self.api_token);
                exchange(self.console.address, "POST /api/v1/whoami", &header, "").status == 200
            }
            Backend => run(server, &format!("message send {0} {0} hello", self.jid)).is_ok(),
            UploadLink => web::status(&web::exchange(server, &web::put(&self.upload_link, "hello"))) == "201",
            FileTransfer => self.has_transfer(),
            Invitation => self.has_invitation(),
            ResetLink => self.web_status("GET", &self.reset_link, "") == 200,
        }
    }
}

/// All ways share one server, so that the test waits only once for the proxy's periodic check.
#[test]
fn each_way_to_lose_access_closes_its_entrances() {
    let proxy = [("STENTOR__BYTESTREAMS__LISTEN", "['127.0.0.1:0']")];
    let console = ConsoleFixture::with(&[account::ON, &proxy].concat());
    domains::change_file(&console.server, |text| text + domains::PROFILE);
    domains::assert_succeeds(&console.server, "reload");
    let mut accounts = Vec::new();
    for (name, commands, _) in WAYS {
        let access = AccountAccess::create(&console, name);
        for command in *commands {
            access.run_command(command);
        }
        if *name == RESET {
            let form = format!("password={PASSWORD}&repeated={PASSWORD}");
            assert_eq!(access.web_status("POST", &access.reset_link, &form), 200);
        }
        accounts.push(access);
    }
    let rule =
        "function login(it) if it.account == 'juliet@script.example' then return refuse('No.') end end";
    scripts::install(&console.server, rule, "");

    // These entrances close a moment after the command has returned.
    for ((name, _, remaining), access) in WAYS.iter().zip(&accounts) {
        wait_for(&format!("{name}: the stream"), || {
            remaining.contains(OpenStream) || !access.has_open_stream()
        });
        wait_for(&format!("{name}: the invitation"), || {
            remaining.contains(Invitation) || !access.has_invitation()
        });
        wait_for(&format!("{name}: the transfer"), || {
            remaining.contains(FileTransfer) || !access.has_transfer()
        });
    }
    let mut wrong = Vec::new();
    for ((name, _, remaining), mut access) in WAYS.iter().zip(accounts) {
        for entrance in ENTRANCES {
            let works = access.works(entrance);
            if works != remaining.contains(entrance) {
                wrong.push(format!("{name}: {entrance:?} is {}", if works { "open" } else { "closed" }));
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
    console.stop(&[PASSWORD]);
}

#[test]
fn script_decides_again_when_a_page_is_used_from_another_address() {
    let proxy = [("STENTOR__ADMIN__PROXIES", "['127.0.0.1']")];
    let console = ConsoleFixture::with(&[account::ON, &proxy].concat());
    console.run(&format!("admin add {JULIET} --role read"), "");
    let rule =
        "function login(it) if it.address == '192.0.2.1' then return refuse('No ' .. it.mechanism) end end";
    scripts::install(&console.server, rule, "");
    let account_page = AccountBrowser::log_in(&console, JULIET, PASSWORD).unwrap();
    let login = log_in_to_console(&console, JULIET).unwrap();
    for (source, is_refused) in [("192.0.2.1", true), ("192.0.2.2", false)] {
        let header = format!("X-Forwarded-For: {source}\r\n");
        let page = account_page.send("GET /account/", &header, "").body;
        assert_eq!([page.contains("No account-page"), page.contains("Log out")], [is_refused, !is_refused]);
        let headers = format!("{header}Cookie: {}\r\n", login.cookie);
        let page = exchange(console.address, "GET /console/accounts", &headers, "").body;
        assert_eq!([page.contains("No console"), page.contains("Log out")], [is_refused, !is_refused]);
    }
    console.stop(&[PASSWORD]);
}

#[test]
fn login_hook_decides_about_pages_whichever_release_it_names() {
    let console = ConsoleFixture::with(account::ON);
    console.run(&format!("admin add {JULIET} --role read"), "");
    let only_scram = "not it.mechanism:match('^SCRAM')";
    for (written_for, refuses, expected) in [
        ("'0.1'", "true", [false, false]),
        ("nil", "false", [true, true]),
        ("nil", only_scram, [false, false]),
        ("nil", "not in_network(it.address, '192.0.2.0/24')", [false, false]),
        ("nil", "it.mechanism == 'account-page'", [false, true]),
    ] {
        let rule = format!(
            "written_for = {written_for} function login(it) if {refuses} then return refuse() end end"
        );
        scripts::install(&console.server, &rule, "");
        let is_in = [
            AccountBrowser::log_in(&console, JULIET, PASSWORD).is_some(),
            log_in_to_console(&console, JULIET).is_some(),
        ];
        assert_eq!(is_in, expected, "{rule}");
    }
    scripts::install(&console.server, "function login() end", "");
    console.stop(&[PASSWORD]);
}
