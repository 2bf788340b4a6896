//! The HTTP API, with its tokens and the audit log.

mod accounts;
mod chat_changes;
mod chats;
mod costs;
mod dashboard;
mod declared_release;
mod devices;
mod erasure;
mod export;
mod friends;
mod full_queues;
mod generated_clients;
mod history;
mod limits;
mod message_ids;
mod node_declaration;
mod nodes;
mod removal;
mod rights;
mod room_declaration;
mod sending;
mod standard;
mod subscribers;
mod tenants;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use rustix::process::Signal;
use serde_json::{Value, json};

use stentor_testkit::certificates::write_certificate;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address};
use stentor_testkit::client::{TIMEOUT, TestClient, TestTlsConfig};

const JULIET: &str = "juliet@example.org";
const ROMEO: &str = "romeo@example.org";
const ROOM: &str = "lounge@rooms.example.org";

/// A server with the API, and a token that may do everything.
struct ApiFixture {
    server: CheckedServer,
    address: SocketAddr,
    token: String,
}

impl ApiFixture {
    fn start(settings: &[(&'static str, &str)]) -> Self {
        let server =
            CheckedServer::start(&[&[("STENTOR__ADMIN__LISTEN", "['127.0.0.1:0']")], settings].concat());
        let mut api = Self { address: port(&server).expect("it listens"), server, token: String::new() };
        api.token = api.token("--role administer");
        api
    }

    fn token(&self, options: &str) -> String {
        self.run(&format!("token create test {options}")).trim().to_owned()
    }

    /// Runs a command that must succeed, and returns its output.
    #[track_caller]
    fn run(&self, command: &str) -> String {
        let output = self.server.command(&command.split_whitespace().collect::<Vec<_>>());
        assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Sends a raw request, and returns the status and the body of the response.
    fn send_raw(&self, request: &str) -> (u16, Value) {
        exchange(connect(self.address), request)
    }

    fn call_with_token(&self, token: &str, operation: &str, input: &Value) -> (u16, Value) {
        self.send_raw(&request(token, operation, "", &input.to_string()))
    }

    /// Calls an operation that must succeed.
    #[track_caller]
    fn call(&self, operation: &str, input: Value) -> Value {
        let (status, output) = self.call_with_token(&self.token, operation, &input);
        assert_eq!(status, 200, "{operation}: {output}");
        output
    }

    fn online(&self, jid: &str) -> TestClient {
        TestClient::online(&self.server, address("api"), &format!("{jid}/a"))
    }

    fn kill_and_restart(self) -> Self {
        let server = self.server.kill_and_restart();
        Self { address: port(&server).expect("it listens"), server, token: self.token }
    }

    /// Stops the server without the usual resource check, which does not account for the admin port's thread.
    fn stop(mut self) {
        self.server.signal(Signal::TERM);
        assert_eq!(self.server.wait_for_exit(), Some(0));
        assert!(!self.server.log().concat().contains(&self.token));
    }
}

/// The port for administration, on loopback.
fn port(server: &CheckedServer) -> Option<SocketAddr> {
    let events = server.log().into_iter().filter_map(|line| serde_json::from_str::<Value>(&line).ok());
    let event = events.into_iter().find(|event| event["setting"] == "admin.listen")?;
    let address: SocketAddr = event["address"].as_str()?.parse().ok()?;
    Some((Ipv4Addr::LOCALHOST, address.port()).into())
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream
}

/// Builds an HTTP request. If the token is empty, it has no `Authorization` header.
fn request(token: &str, operation: &str, headers: &str, body: &str) -> String {
    let bearer = if token.is_empty() { String::new() } else { format!("Authorization: Bearer {token}\r\n") };
    let head =
        format!("POST /api/v1/{operation} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n{bearer}{headers}");
    format!("{head}Content-Length: {}\r\n\r\n{body}", body.len())
}

/// Sends a request, and returns the status and the body. The status is zero if the response is not HTTP.
fn exchange(mut stream: impl Read + Write, request: &str) -> (u16, Value) {
    stream.write_all(request.as_bytes()).unwrap();
    let mut stream = BufReader::new(stream);
    let lines = stream.by_ref().lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let Some(length) = head.iter().find_map(|line| line.strip_prefix("content-length: ")) else {
        return (0, Value::Null);
    };
    let body = serde_json::from_reader(stream.take(length.parse().unwrap()));
    (head[0][9..12].parse().unwrap(), body.unwrap_or_default())
}

fn column<'a>(page: &'a Value, field: &str) -> Vec<&'a str> {
    page["entries"].as_array().unwrap().iter().map(|entry| entry[field].as_str().unwrap_or("-")).collect()
}

/// S185
/// The status and the message of an error.
fn refusal(api: &ApiFixture, token: &str, operation: &str, input: &Value) -> (u16, String) {
    let (status, error) = api.call_with_token(token, operation, input);
    (status, error["error"].as_str().unwrap_or_default().to_owned())
}

#[test]
fn admin_port_is_off_by_default_and_needs_tls() {
    assert_eq!(port(&CheckedServer::start(&[])), None);
    let api = ApiFixture::start(&[("STENTOR__ADMIN__LISTEN", "['0.0.0.0:0']")]);
    let status = request(&api.token, "status", "", "");
    assert_eq!(api.send_raw(&status).0, 0, "plain HTTP gets no answer");
    let tls = rustls::StreamOwned::new(TestTlsConfig::new("example.org").connection(), connect(api.address));
    assert_eq!(exchange(tls, &status).1["hosts"], json!(["example.org", "example.net"]));
    api.stop();
    let api = ApiFixture::start(&[("STENTOR__ADMIN__API", "false")]);
    assert_eq!(api.call_with_token(&api.token, "status", &json!({})).0, 404);
    api.stop();
}

#[test]
fn parameter_in_the_query_string_is_refused_and_other_keys_are_ignored() {
    let api = ApiFixture::start(&[]);
    let input = json!({ "file": format!("jid,password\n{JULIET},{PASSWORD}\n") });
    for query in ["dry_run=true", "dry_run", "trace=1&dry%5Frun=true", "dry-run=true"] {
        let (status, output) = api.call_with_token(&api.token, &format!("user.bulk?{query}"), &input);
        assert_eq!(status, 400, "{query}: {output}");
        assert!(output["error"].as_str().unwrap().contains("send `dry_run` in the JSON body"), "{output}");
    }
    let mut dry_run = input.clone();
    dry_run["dry_run"] = true.into();
    assert_eq!(api.call_with_token(&api.token, "user.bulk?dry_run=true", &dry_run).0, 200);
    assert_eq!(api.call_with_token(&api.token, "user.bulk?dry_run=false", &dry_run).0, 400);
    // None of these requests has created the account.
    assert_eq!(api.call("user.bulk?trace=dry_run&limit=1", input)["created"], 1);
    api.stop();
}

#[test]
fn path_of_ejabberd_leads_to_its_equivalent() {
    let api = ApiFixture::start(&[]);
    let ours = request(&api.token, "register", "", "{}");
    for request in [ours.replace("/api/v1/", "/api/"), ours] {
        let (status, error) = api.send_raw(&request);
        assert!(status == 404 && error.to_string().contains("the operation user.add"), "{status} {error}");
    }
    api.stop();
}

#[test]
fn errors_have_a_status_and_a_message() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    for (operation, body, status, kind, sentence) in [
        ("user.fly", "{}", 404, "not-found", "there is no operation user.fly"),
        ("user.show", "{", 400, "bad-request", "the body is not valid JSON"),
        ("user.show", "[\"a@b\"]", 400, "bad-request", "must be a JSON object"),
        ("user.show", "", 400, "bad-request", "missing field `jid`"),
        ("user.show", r#"{"jid":"example.org"}"#, 400, "bad-request", "write an account as name@domain"),
        ("user.list", r#"{"limit":"10"}"#, 400, "bad-request", "limit: invalid type"),
        (
            "group.add",
            r#"{"group":"a@b","members":["a@b",7]}"#,
            400,
            "bad-request",
            "members[1]: invalid type",
        ),
        ("user.show", "\u{feff}{\"jid\":\"a@example.org\"}", 404, "not-found", "there is no account"),
        ("user.show", r#"{"jid":[{}]}"#, 400, "bad-request", "nested too deeply"),
        ("user.show", r#"{"jid":"a@example.org","x":1}"#, 400, "bad-request", "unknown field `x`"),
        ("user.show", r#"{"jid":"a@example.org"}"#, 404, "not-found", "there is no account a@example.org"),
        ("user.add", r#"{"jid":"juliet@example.org","password":"x"}"#, 409, "conflict", "already"),
        ("user.add", r#"{"jid":"a@example.org","password":""}"#, 422, "refused", "the password is empty"),
        ("cluster.status", "", 409, "unavailable", "not a member of a cluster"),
        ("backup", r#"{"path":"/x"}"#, 403, "forbidden", "only on the server's own machine"),
    ] {
        let (found, error) = api.send_raw(&request(&api.token, operation, "", body));
        assert_eq!((found, error["kind"].as_str()), (status, Some(kind)), "{operation} {body}: {error}");
        assert!(error["error"].as_str().unwrap().contains(sentence), "{error}");
    }
    api.stop();
}

#[test]
fn lists_have_pages_and_a_prefix() {
    let api = ApiFixture::start(&[]);
    for name in ["ann", "jul", "jul.a", "juliet", "zoe"] {
        api.call("user.add", json!({ "jid": format!("{name}@example.org"), "password": PASSWORD }));
        api.call("room.create", json!({ "room": format!("{name}@rooms.example.org"), "owner": JULIET }));
    }
    for (operation, domain) in [("user.list", "example.org"), ("room.list", "rooms.example.org")] {
        let names = |input: Value| {
            let page = api.call(operation, input);
            column(&page, "jid").join(" ").replace(&format!("@{domain}"), "")
        };
        stentor_testkit::checked::wait_for("all are listed", || {
            names(json!({})) == "ann jul.a jul juliet zoe"
        });
        assert_eq!(names(json!({ "prefix": "Jul" })), "jul.a jul juliet");
        assert_eq!(names(json!({ "prefix": format!("jul@{domain}") })), "jul");
        assert_eq!(names(json!({ "prefix": "jul", "limit": 2 })), "jul.a jul");
        assert_eq!(names(json!({ "prefix": "jul", "after": format!("jul@{domain}") })), "juliet");
        assert_eq!(api.call(operation, json!({ "limit": 4 }))["has_more"], true);
        assert_eq!(api.call(operation, json!({ "prefix": "jul" }))["has_more"], false);
    }
    api.stop();
}

/// S186
#[test]
fn audit_log_has_each_change_but_no_secret() {
    let api = ApiFixture::start(&[]);
    let own = api.token("--role administer --domain example.net");
    api.call("user.add", json!({ "jid": JULIET, "password": PASSWORD }));
    api.call("user.list", json!({}));
    api.call("message.send", json!({ "from": JULIET, "to": JULIET, "text": PASSWORD }));
    api.call_with_token(&own, "user.disable", &json!({ "jid": "a@example.net" }));
    api.call_with_token(
        &api.token,
        "token.revoke",
        &json!({ "id": format!("{own}x").replacen('_', "_0", 1) }),
    );
    let api = api.kill_and_restart();
    api.run("backup kept");
    let stored = std::fs::read_to_string(api.server.folder().join("kept")).unwrap();
    assert!(
        stored.contains("user.disable") && !stored.contains(&own[21..]),
        "a backup has the log, but no token"
    );

    let page = api.call("audit", json!({ "limit": 5 }));
    assert_eq!(
        column(&page, "operation"),
        ["backup", "token.revoke", "user.disable", "message.send", "user.add"]
    );
    assert_eq!(column(&page, "outcome"), ["done", "failed", "failed", "done", "done"]);
    assert_eq!(column(&page, "account"), ["-", "-", "a@example.net", JULIET, JULIET]);
    assert_eq!(
        column(&page, "by")[..2],
        ["operator".to_owned(), format!("token {} (test)", &api.token[8..20])]
    );
    assert!(!page.to_string().contains(PASSWORD) && page["has_more"] == true, "{page}");
    let rest = api.call("audit", json!({ "after": page["entries"][4]["id"] }));
    assert_eq!(
        (column(&rest, "created"), &rest["has_more"]),
        (vec![&own[8..20], &api.token[8..20]], &json!(false))
    );
    assert_eq!(
        column(&api.call_with_token(&own, "audit", &json!({})).1, "operation"),
        ["user.disable", "token.create"]
    );
    assert_eq!(api.run("audit --limit 2").lines().count(), 3);
    api.stop();
}

#[test]
fn request_fails_if_its_token_is_revoked_before_its_body_arrives() {
    let api = ApiFixture::start(&[]);
    let whole = request(&api.token, "user.list", "", "{}");
    let mut stream = connect(api.address);
    stream.write_all(whole.strip_suffix("{}").unwrap().as_bytes()).unwrap();
    assert_eq!(api.send_raw(&whole).0, 200);
    api.run(&format!("token delete {}", &api.token[8..20]));
    assert_eq!(exchange(stream, "{}").0, 401);
    api.stop();
}

#[test]
fn import_needs_passwords_only_for_new_accounts() {
    let api = ApiFixture::start(&[]);
    let input = json!({ "file": format!("jid,name\n{JULIET},\n") });
    let (status, refusal) = api.call_with_token(&api.token, "user.bulk", &input);
    assert!(status == 422 && refusal.to_string().contains("no column password"), "{refusal}");
    api.server.ensure_account(JULIET);
    assert_eq!(api.call("user.bulk", input)["existing"], 1);
    api.stop();
}

#[test]
fn token_ends_by_revocation_or_with_its_domain() {
    let api = ApiFixture::start(&[]);
    let status = |token: &str| api.call_with_token(token, "user.list", &json!({})).0;
    let reader = api.token("--days 1");
    assert!(api.run("token list").contains(&reader[8..20]) && status(&reader) == 200);
    api.run(&format!("token delete {}", &reader[8..20]));
    assert!(!api.run("token list").contains(&reader[8..20]) && status(&reader) == 401);

    let file = api.server.folder().join("stentor.toml");
    let profile = "\n[[profile]]\ncertificate = '{domain}.crt'\nkey = '{domain}.key'\n";
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + profile).unwrap();
    write_certificate(api.server.folder(), "tenant.example");
    api.run("reload");
    api.run("domain create tenant.example");
    let first = api.token("--role administer --domain tenant.example");
    assert_eq!(status(&first), 200);
    api.server.ensure_account(JULIET);
    api.run(&format!("admin add {JULIET} --role read --domain tenant.example"));
    api.run("domain delete tenant.example --wait");
    api.run("domain create tenant.example");
    assert!(!(api.run("token list") + &api.run("admin list")).contains("tenant.example"));
    let second = api.token("--role administer --domain tenant.example");
    assert_eq!((status(&first), status(&second)), (401, 200));
    assert_eq!(column(&api.call_with_token(&second, "token.list", &json!({})).1, "id"), [&second[8..20]]);
    let audit = api.call_with_token(&second, "audit", &json!({})).1;
    assert_eq!(column(&audit, "operation"), ["token.create", "domain.add"]);
    assert_eq!(column(&audit, "created"), [&second[8..20], "-"]);

    api.call("admin.grant", json!({ "jid": JULIET, "role": "read", "domain": "tenant.example" }));
    api.call("admin.revoke", json!({ "jid": JULIET }));
    api.call("token.revoke", json!({ "id": &second[8..20] }));
    api.call("domain.close", json!({ "domain": "tenant.example" }));
    api.call("domain.open", json!({ "domain": "tenant.example" }));
    assert_eq!(
        column(&api.call("audit", json!({ "domain": "tenant.example", "limit": 5 })), "operation"),
        ["domain.open", "domain.close", "token.revoke", "admin.revoke", "admin.grant"]
    );
    api.stop();
}
