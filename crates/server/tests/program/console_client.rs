//! A server with the console, and the HTTP client with which the tests use its pages.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use stentor_testkit::checked::CheckedServer;
use stentor_testkit::process::free_address;

pub(crate) const JULIET: &str = "juliet@example.org";
pub(crate) const OWN_SITE: &str = "Sec-Fetch-Site: same-origin\r\n";

/// The time after which the console counts as hung. One form can change ten thousand accounts, in unoptimised code.
pub(crate) const CONSOLE_TIMEOUT: Duration = Duration::from_secs(300);

/// A server with the console, and a public port without TLS.
pub(crate) struct ConsoleFixture {
    pub(crate) server: CheckedServer,
    pub(crate) address: SocketAddr,
}

/// The cookie of a login, and the CSRF token in its forms.
#[derive(Default)]
pub(crate) struct ConsoleLogin {
    pub(crate) cookie: String,
    pub(crate) csrf_token: String,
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

    /// A server that knows the other server `far.example`, which is down.
    pub(crate) fn with_unreachable_server() -> Self {
        let servers = format!("{{ 'far.example' = '{}' }}", free_address().unwrap());
        Self::with(&[
            ("STENTOR__FEDERATION__ENABLED", "true"),
            ("STENTOR__FEDERATION__LISTEN", "[]"),
            ("STENTOR__FEDERATION__LISTEN_TLS", "['127.0.0.1:0']"),
            ("STENTOR__FEDERATION__PRIVATE_ADDRESSES", "true"),
            ("STENTOR__FEDERATION__SERVERS", &servers),
        ])
    }

    pub(crate) fn from_server(server: CheckedServer) -> Self {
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

    pub(crate) fn post_from(
        &self,
        site: &str,
        login: &ConsoleLogin,
        page: &str,
        form: &str,
    ) -> ConsoleResponse {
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
    stream.set_read_timeout(Some(CONSOLE_TIMEOUT)).unwrap();
    let kind = "Content-Type: application/x-www-form-urlencoded";
    let head = format!(
        "{request} HTTP/1.1\r\nConnection: close\r\nHost: example.org\r\n{headers}{kind}\r\nContent-Length: {}",
        form.len()
    );
    // The server may respond and close before it has read everything.
    let _ = stream.write_all(format!("{head}\r\n\r\n{form}").as_bytes());
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    let response = String::from_utf8_lossy(&response);
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{request}: {response}"));
    ConsoleResponse { status: head[9..12].parse().unwrap(), head: head.to_owned(), body: body.to_owned() }
}

pub(crate) fn between<'a>(text: &'a str, before: &str, after: &str) -> Option<&'a str> {
    text.split_once(before)?.1.split(after).next()
}

pub(crate) fn encoded(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02x}")).collect()
}
