//! Tests matridge, a Matrix bridge from PyPI that is built on slidge. It runs as a component with the rights of
//! XEP-0356, beside a Matrix server. A user of this server and a user of the Matrix server talk in a room. Neither
//! program is changed for the test.

use super::testbed::{COMPONENT_PORT, DomainProof, FederationTestbed, MATRIX, OURS, socket, start_listening};
use super::{Result, read_until};
use serde_json::{Value, json};
use std::env;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;
use stentor_cluster_tests::clients;
use stentor_testkit::client::TestClient;
use stentor_testkit::process::{ChildProcess, child_command, run};

/// The environment variable that tells the process inside the test network where both programs are.
const PROGRAMS: &str = "STENTOR_FEDERATION_MATRIX";
const SYNAPSE: (&str, u16) = ("127.0.0.30", 8008);

#[test]
#[ignore = "needs Prosody, matridge, namespaces"]
fn users_talk_on_matrix_by_a_bridge() -> Result {
    if env::var_os(super::INSIDE).is_none() {
        let programs = clients::matridge()?;
        return super::run_isolated_with(
            "matrix::users_talk_on_matrix_by_a_bridge",
            "prosody",
            &[(PROGRAMS, programs.into())],
            scenario,
        );
    }
    super::run_isolated("", "", scenario)
}

fn program(name: &str) -> Result<PathBuf> {
    Ok(PathBuf::from(env::var_os(PROGRAMS).ok_or("no programs")?).join("bin").join(name))
}

/// Sends a request to the Matrix server, as the user who owns the token.
fn matrix_request(method: &str, path: &str, token: &str, body: &Value) -> Result<Value> {
    let text = |error: std::io::Error| format!("{path}: {error}");
    let body = if method == "GET" { String::new() } else { body.to_string() };
    let mut stream = TcpStream::connect(SYNAPSE).map_err(text)?;
    stream.set_read_timeout(Some(super::TIMEOUT)).map_err(text)?;
    let named = if token.is_empty() { String::new() } else { format!("Authorization: Bearer {token}\r\n") };
    let head = format!(
        "{method} /_matrix/client/v3/{path} HTTP/1.0\r\nHost: matrix.test\r\n{named}\
         Content-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all((head + &body).as_bytes()).map_err(text)?;
    let mut response = String::new();
    stream.read_to_string(&mut response).map_err(text)?;
    let (status, body) = response.split_once("\r\n\r\n").ok_or_else(|| format!("{path}: {response}"))?;
    if !status.lines().next().is_some_and(|line| line.contains(" 200 ")) {
        return Err(format!("{path}: {response}"));
    }
    serde_json::from_str(body).map_err(|error| format!("{path}: {error}"))
}

fn field(value: &Value, name: &str) -> Result<String> {
    value.get(name).and_then(Value::as_str).map(str::to_owned).ok_or_else(|| format!("no {name} in {value}"))
}

/// Creates an account, and returns its token.
fn account(name: &str) -> Result<String> {
    let body = json!({ "username": name, "password": "secret", "auth": { "type": "m.login.dummy" } });
    field(&matrix_request("POST", "register", "", &body)?, "access_token")
}

fn synapse(testbed: &FederationTestbed) -> Result<ChildProcess> {
    let folder = testbed.folder.path().join("matrix");
    fs::create_dir_all(&folder).map_err(|e| e.to_string())?;
    let file = |name: &str| folder.join(name).display().to_string();
    let (address, port) = SYNAPSE;
    let text = format!(
        "server_name: matrix.test\n\
         pid_file: {}\n\
         listeners: [{{port: {port}, bind_addresses: [{address}], type: http, tls: false, resources: [{{names: [client]}}]}}]\n\
         database: {{name: sqlite3, args: {{database: {}}}}}\n\
         media_store_path: {}\n\
         signing_key_path: {}\n\
         enable_registration: true\n\
         enable_registration_without_verification: true\n\
         report_stats: false\n\
         trusted_key_servers: []\n\
         rc_login: {{address: {{per_second: 100, burst_count: 100}}, account: {{per_second: 100, burst_count: 100}}}}\n",
        file("pid"),
        file("database"),
        file("media"),
        file("signing.key"),
    );
    fs::write(folder.join("synapse.yaml"), text).map_err(|e| e.to_string())?;
    let serve = |mut command: Command| {
        command.current_dir(&folder).args(["-m", "synapse.app.homeserver", "-c", "synapse.yaml"]);
        command
    };
    run(serve(Command::new(program("python")?)).arg("--generate-keys"))?;
    let log = File::create(folder.join("synapse.log")).map_err(|e| e.to_string())?;
    let mut command = serve(child_command(program("python")?));
    start_listening(command.stdout(log.try_clone().map_err(|e| e.to_string())?).stderr(log), address, &[port])
}

fn bridge(testbed: &FederationTestbed) -> Result<ChildProcess> {
    let folder = testbed.folder.path().join("matridge");
    fs::create_dir_all(&folder).map_err(|e| e.to_string())?;
    let log = File::create(testbed.folder.path().join("matridge.log")).map_err(|e| e.to_string())?;
    let mut command = child_command(program("matridge")?);
    command.args([
        "--jid",
        MATRIX,
        "--secret",
        "secret",
        "--server",
        OURS.1,
        "--port",
        &COMPONENT_PORT.to_string(),
    ]);
    command.args(["--user-jid-validator", r".*@our\.test", "--home-dir"]).arg(&folder);
    command
        .args(["--no-upload-url-prefix", "http://127.0.0.31/", "--no-upload-path"])
        .arg(folder.join("files"));
    ChildProcess::spawn(command.stdout(log.try_clone().map_err(|e| e.to_string())?).stderr(log))
        .map_err(|e| e.to_string())
}

fn scenario(testbed: &FederationTestbed) -> Result {
    let log = testbed.folder.path().join("matridge.log");
    talk(testbed).map_err(|error| {
        let log = fs::read_to_string(log).unwrap_or_default();
        format!("{error}\n{}", stentor_testkit::process::last_lines(&log, 40))
    })
}

fn talk(testbed: &FederationTestbed) -> Result {
    let _stentor = testbed.stentor(DomainProof::Certificate)?;
    testbed.command(&["user", "create", "--password-stdin", "juliet@our.test"], "secret\n")?;
    let _bridge = bridge(testbed)?;
    let _synapse = synapse(testbed)?;
    socket(SYNAPSE.0, SYNAPSE.1)?;
    let carol = account("carol")?;
    let alice = account("alice")?;
    let room = json!({ "name": "bench", "invite": ["@alice:matrix.test"] });
    let room = field(&matrix_request("POST", "createRoom", &carol, &room)?, "room_id")?;
    matrix_request("POST", &format!("join/{room}"), &alice, &json!({}))?;

    let mut juliet = testbed.log_in(OURS, "juliet")?;
    juliet.try_send("<presence/>")?;
    register(&mut juliet)?;
    let jid = first_room(&mut juliet)?;
    juliet.try_send(&format!(
        "<presence to='{jid}/alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    ))?;
    read_until(&mut juliet, &format!("<message from='{jid}' type='groupchat'><subject/></message>"))?;
    juliet
        .try_send(&format!("<message to='{jid}' type='groupchat' id='1'><body>from XMPP</body></message>"))?;
    let sent = json!({ "msgtype": "m.text", "body": "from Matrix" });
    matrix_request("PUT", &format!("rooms/{room}/send/m.room.message/1"), &carol, &sent)?;
    read_until(&mut juliet, "<message type='groupchat'><body>from Matrix</body></message>")?;
    let is_there = || {
        let messages =
            matrix_request("GET", &format!("rooms/{room}/messages?dir=b&limit=20"), &carol, &Value::Null)
                .ok()?;
        messages.to_string().contains("from XMPP").then_some(())
    };
    let found = stentor_testkit::process::poll_until(super::TIMEOUT, is_there);
    found.ok_or_else(|| "what was said by XMPP is not on Matrix".to_owned())
}

/// XEP-0077: registers Juliet's Matrix account with the bridge. Retries the request until the bridge has connected.
fn register(juliet: &mut TestClient) -> Result {
    let fields = [
        ("homeserver", &*format!("http://{}:{}", SYNAPSE.0, SYNAPSE.1)),
        ("username", "alice"),
        ("password", "secret"),
        ("device", "bench"),
    ];
    let fields: String = fields
        .iter()
        .map(|(name, value)| format!("<field var='{name}'><value>{value}</value></field>"))
        .collect();
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    let request =
        format!("<iq type='set' id='r' to='{MATRIX}'><query xmlns='jabber:iq:register'>{form}</query></iq>");
    retry_request(juliet, &request, |response| (response.attribute("type") == Some("result")).then_some(()))
}

/// The address of the only room. Waits until the bridge knows it.
fn first_room(juliet: &mut TestClient) -> Result<String> {
    let request = format!(
        "<iq type='get' id='i' to='{MATRIX}'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>"
    );
    retry_request(juliet, &request, |response| {
        let jid = response.child("query")?.child("item")?.attribute("jid")?;
        Some(jid.to_owned())
    })
}

/// Retries a request until the response contains the expected value.
fn retry_request<T>(
    client: &mut TestClient,
    request: &str,
    read: impl Fn(&stentor_testkit::element::TestElement) -> Option<T>,
) -> Result<T> {
    let begun = Instant::now();
    let mut last = String::new();
    while begun.elapsed() < super::TIMEOUT {
        client.try_send(request)?;
        let response = loop {
            let stanza = client.receive()?;
            if stanza.name == "iq" && matches!(stanza.attribute("type"), Some("result" | "error")) {
                break stanza;
            }
        };
        match read(&response) {
            Some(found) => return Ok(found),
            None => last = response.to_string(),
        }
        // Waits a moment, as an immediate retry would get the same response.
        std::thread::park_timeout(std::time::Duration::from_millis(100));
    }
    Err(format!("{request} was last answered with {last}"))
}
