//! A cluster orders certificates from Pebble, the test CA of Let's Encrypt. Pebble really validates: it queries its
//! own DNS server for each name, and connects to a proxy in front of one member. Everything listens on loopback.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that panics has failed")]

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use stentor_testkit::client::TestClient;
use stentor_testkit::process::{ChildProcess, child_command, free_address};
use stentor_testkit::proxy::{CutMode, FaultProxy};
use stentor_testkit::server::{self, TestCluster, TestServer, TlsMode};
use stentor_testkit::tools::require;

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const PASSWORD: &str = "pencil-8f3a1c";
const TIMEOUT: Duration = Duration::from_secs(60);
/// A host without certificate files. `pubsub.h.example` has no DNS address.
const HOST: &str = "h.example";

/// The certificates that Let's Encrypt issues in a week for one exact set of names. Pebble has no such limit.
const DUPLICATES_MAX: usize = 5;

struct PebbleCa {
    /// The address of the limiter in front of Pebble.
    directory: SocketAddr,
    limiter: Arc<DuplicateLimiter>,
    dns: SocketAddr,
    /// The proxy that Pebble uses as port 80 of each name.
    port_80: FaultProxy,
    /// The root of the certificates that Pebble issues.
    root: CertificateDer<'static>,
    _processes: [ChildProcess; 2],
}

impl PebbleCa {
    /// Starts Pebble with the certificate of the cluster's first host. The certificates that it issues last `seconds`.
    fn start(cluster: &TestCluster, seconds: u64) -> Self {
        let [directory, management, dns, resolver, nobody] = [(); 5].map(|()| free_address().unwrap());
        let folder = cluster.folder();
        let port_80 = FaultProxy::start(nobody).unwrap();
        port_80.pause_new_connections();
        let settings = json!({ "pebble": {
            "listenAddress": directory, "managementListenAddress": management,
            "certificate": folder.join("chain.pem"), "privateKey": folder.join("key.pem"),
            "httpPort": port_80.address().port(), "tlsPort": nobody.port(), "certificateValidityPeriod": seconds,
        }});
        fs::write(folder.join("pebble.json"), settings.to_string()).unwrap();
        let run = |program: &str, arguments: String, address| {
            let log = File::create(folder.join(format!("{program}.log"))).unwrap();
            let mut command = child_command(program);
            command
                .args(arguments.split(' '))
                .current_dir(folder)
                .stdout(log.try_clone().unwrap())
                .stderr(log);
            // Pebble otherwise waits, refuses and reuses at random.
            command.envs([
                ("PEBBLE_VA_NOSLEEP", "1"),
                ("PEBBLE_WFE_NONCEREJECT", "0"),
                ("PEBBLE_AUTHZREUSE", "0"),
            ]);
            let mut process = ChildProcess::spawn(&mut command).unwrap();
            process.wait_listening(address, TIMEOUT).unwrap();
            process
        };
        let only_dns = "-http01= -https01= -tlsalpn01= -defaultIPv4= -defaultIPv6=";
        let mut processes = [
            run("pebble-challtestsrv", format!("{only_dns} -dns01={resolver} -management={dns}"), dns),
            run("pebble", format!("-config=pebble.json -dnsserver={resolver}"), management),
        ];
        processes[1].wait_listening(directory, TIMEOUT).unwrap();
        let own = CertificateDer::from_pem_slice(&fs::read(cluster.ca_file()).unwrap()).unwrap();
        let root = request(handshake(management, "127.0.0.1", &own).unwrap(), "GET /roots/0", "");
        fs::write(folder.join("root.pem"), &root).unwrap();
        let root = CertificateDer::from_pem_slice(root.as_bytes()).unwrap();
        let (directory, limiter) = DuplicateLimiter::start(cluster, directory, own);
        Self { directory, limiter, dns, port_80, root, _processes: processes }
    }

    fn resolve(&self, name: &str) {
        let record = json!({ "host": name, "addresses": ["127.0.0.1"] });
        request(TcpStream::connect(self.dns).unwrap(), "POST /add-a", &record.to_string());
    }

    /// The settings of a member that responds to challenges at this address.
    fn settings(&self, cluster: &TestCluster, listen: SocketAddr) -> String {
        format!(
            "[[host]]\ndomain = '{HOST}'\nacme = true\n[[profile]]\nacme = true\n[tls]\nsecret_file = 'secret'\n\
             [acme]\ndirectory = 'https://{}/dir'\nterms_agreed = true\ncontact = ['mailto:admin@h.example']\n\
             listen = ['{listen}']\nauthority = {:?}\n",
            self.directory,
            cluster.ca_file()
        )
    }

    /// The certificate that a port presents for a name. It must be from this CA, and valid for the name.
    fn served_certificate(&self, address: SocketAddr, name: &str) -> Result<Vec<u8>> {
        Ok(handshake(address, name, &self.root)?.conn.peer_certificates().unwrap()[0].to_vec())
    }
}

/// An HTTPS proxy in front of Pebble, which refuses an order for names that have had too many certificates.
struct DuplicateLimiter {
    pebble: SocketAddr,
    /// The root of Pebble's own certificate.
    root: CertificateDer<'static>,
    /// The sorted names of the latest order. A cluster has one order at a time.
    ordered: Mutex<Vec<String>>,
    /// The sorted names of each certificate.
    issued: Mutex<Vec<Vec<String>>>,
}

impl DuplicateLimiter {
    fn start(
        cluster: &TestCluster,
        pebble: SocketAddr,
        root: CertificateDer<'static>,
    ) -> (SocketAddr, Arc<Self>) {
        let read = |file: &str| fs::read(cluster.folder().join(file)).unwrap();
        let chain: Vec<_> = CertificateDer::pem_slice_iter(&read("chain.pem")).flatten().collect();
        let key = PrivateKeyDer::from_pem_slice(&read("key.pem")).unwrap();
        let tls =
            ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let tls = Arc::new(tls.with_single_cert(chain, key).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let limiter = Arc::new(Self { pebble, root, ordered: Mutex::default(), issued: Mutex::default() });
        let shared = Arc::clone(&limiter);
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let stream = StreamOwned::new(ServerConnection::new(Arc::clone(&tls)).unwrap(), socket);
                let limiter = Arc::clone(&shared);
                thread::spawn(move || limiter.serve(stream));
            }
        });
        (address, limiter)
    }

    /// Responds to one request, and closes the connection.
    fn serve(&self, mut stream: StreamOwned<ServerConnection, TcpStream>) -> io::Result<()> {
        let mut reader = BufReader::new(&mut stream);
        let (mut head, mut length) = (String::new(), 0);
        for line in reader.by_ref().lines() {
            let line = line?;
            if line.is_empty() {
                break;
            }
            if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse::<usize>().unwrap();
            }
            head.extend([line.as_str(), "\r\n"]);
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body)?;
        let mut response = Vec::new();
        if self.admit(&body) {
            let mut pebble = handshake(self.pebble, "127.0.0.1", &self.root).map_err(io::Error::other)?;
            pebble.write_all(&[head.as_bytes(), b"Connection: close\r\n\r\n", &body].concat())?;
            pebble.read_to_end(&mut response)?;
        } else {
            let problem = json!({
                "type": "urn:ietf:params:acme:error:rateLimited", "status": 429,
                "detail": "too many certificates (5) already issued for this exact set of identifiers in the last 168h0m0s",
            });
            let headers =
                "Retry-After: 122400\r\nContent-Type: application/problem+json\r\nConnection: close";
            write!(response, "HTTP/1.1 429 Too Many Requests\r\n{headers}\r\n\r\n{problem}")?;
        }
        stream.write_all(&response)?;
        stream.conn.send_close_notify();
        stream.flush()
    }

    /// Records a new order, or its finalization (RFC 8555 7.4). Returns false if an order exceeds the limit.
    fn admit(&self, body: &[u8]) -> bool {
        let signed: Value = serde_json::from_slice(body).unwrap_or_default();
        let payload = URL_SAFE_NO_PAD.decode(signed["payload"].as_str().unwrap_or_default()).unwrap();
        let payload: Value = serde_json::from_slice(&payload).unwrap_or_default();
        let (mut ordered, mut issued) = (self.ordered.lock(), self.issued.lock());
        if payload["csr"].is_string() {
            issued.push(ordered.clone());
        }
        let Some(identifiers) = payload["identifiers"].as_array() else { return true };
        *ordered = identifiers.iter().map(|one| one["value"].as_str().unwrap().to_owned()).collect();
        ordered.sort();
        issued.iter().filter(|names| **names == *ordered).count() < DUPLICATES_MAX
    }
}

fn handshake(
    address: SocketAddr,
    name: &str,
    root: &CertificateDer<'static>,
) -> Result<StreamOwned<ClientConnection, TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add(root.clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let mut tls = ClientConnection::new(Arc::new(config.with_no_client_auth()), name).unwrap();
    let mut socket = TcpStream::connect(address).map_err(|e| e.to_string())?;
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    while tls.is_handshaking() {
        tls.complete_io(&mut socket).map_err(|e| e.to_string())?;
    }
    Ok(StreamOwned::new(tls, socket))
}

/// Sends a request that must succeed, and returns the body of the response.
fn request(mut stream: impl Read + Write, line: &str, body: &str) -> String {
    write!(stream, "{line} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.0 200"), "{line}: {response}");
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}

fn write_secret(cluster: &TestCluster, member: &str, text: &str) {
    let path = cluster.key_folder(member).with_file_name("secret");
    fs::write(&path, text).unwrap();
    fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
}

fn entry(cluster: &TestCluster, member: &str, domain: &str) -> Result<Value> {
    cluster.run_json(member, &["certificate", "show", domain])
}

/// Waits until a domain's entry has this value, and returns the entry.
fn wait_for(cluster: &TestCluster, member: &str, domain: &str, key: &str, value: &Value) -> Result<Value> {
    let waited = cluster.wait_until(key, |cluster| {
        Ok(entry(cluster, member, domain).is_ok_and(|found| found[key] == *value))
    });
    let found = entry(cluster, member, domain)?;
    waited.map_err(|why| format!("{why} is {value} in {found}\n{}", cluster.log_tail(member))).and(Ok(found))
}

/// The running member that orders. It owns the keystore's slot, and is the last to have logged an order.
fn ordering_member(cluster: &TestCluster, members: &[&'static str]) -> Option<&'static str> {
    let last = |member| {
        cluster.full_log(member).lines().rfind(|line| line.contains("ordering a")).map(str::to_owned)
    };
    members.iter().filter_map(|member| Some((last(member)?, *member))).max().map(|(_, member)| member)
}

/// Creates a cluster, its CA, and its secret. No member runs yet.
fn prepare(members: &[&'static str], seconds: u64) -> Result<(TestCluster, PebbleCa, String)> {
    require("pebble")?;
    let mut cluster = server::cluster(members)?;
    let pebble = PebbleCa::start(&cluster, seconds);
    let secret = cluster.run(&["cluster", "key"])?;
    for member in members.iter() {
        write_secret(&cluster, member, &secret);
    }
    cluster.federate("listen = []\nlisten_tls = []\nauthorities = ['../root.pem']");
    for name in ["h.example", "rooms.h.example"] {
        pebble.resolve(name);
    }
    Ok((cluster, pebble, secret))
}

#[test]
#[ignore = "needs PostgreSQL, Pebble"]
fn one_member_orders_and_another_responds_to_challenges() -> Result {
    let (mut cluster, pebble, secret) = prepare(&MEMBERS, 90 * 86_400)?;
    let ports = MEMBERS.map(|member| (member, free_address().unwrap(), free_address().unwrap()));
    for (member, challenges, peers) in ports {
        cluster.set(member, "FEDERATION__LISTEN_TLS", &format!("['{peers}']"));
        // Orders begin with the reload below. While members join, the keystore's slot moves.
        let settings = pebble.settings(&cluster, challenges).replacen("acme = true", "acme = false", 1);
        cluster.launch(member, &settings)?;
    }
    cluster.wait_until_stable(&MEMBERS)?;
    assert!(
        pebble
            .served_certificate(cluster.client_address("a", TlsMode::Direct), HOST)
            .is_err_and(|error| error.contains("UnknownIssuer"))
    );
    pebble.port_80.hold_from(b"acme-challenge");
    pebble.port_80.redirect(ports[0].1);
    pebble.port_80.restore();
    for member in MEMBERS {
        let file = cluster.key_folder(member).with_file_name("stentor.toml");
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("acme = false", "acme = true")).unwrap();
        cluster.run_json(member, &["reload"])?;
    }

    // The ordering member dies while the CA waits for its response.
    cluster.wait_until("a challenge", |_| Ok(!pebble.port_80.held().is_empty()))?;
    let dead = ordering_member(&cluster, &MEMBERS).unwrap();
    cluster.kill(dead);
    let living: Vec<_> = ports.into_iter().filter(|(member, ..)| *member != dead).collect();
    pebble.port_80.cut(CutMode::BothSides);
    pebble.port_80.release_held();
    pebble.port_80.redirect(living[0].1);
    pebble.port_80.restore();
    let names = [living[0].0, living[1].0];
    cluster.wait_until_stable(&names)?;
    let found = wait_for(&cluster, names[0], HOST, "source", &json!("acme"))?;
    assert_eq!((&found["names"], &found["order"]), (&json!([HOST, "rooms.h.example"]), &json!("planned")));
    assert!(found["missing_names"]["pubsub.h.example"].is_string(), "{found}");

    // From here on, the CA reaches only the member that does not order.
    let orderer = ordering_member(&cluster, &names).unwrap();
    let (responder, challenges, peers) = living[usize::from(names[0] == orderer)];
    pebble.port_80.redirect(challenges);
    wait_for(&cluster, responder, HOST, "source", &json!("acme"))?;
    let first = pebble.served_certificate(cluster.client_address(responder, TlsMode::Direct), HOST)?;
    assert_eq!(pebble.served_certificate(cluster.web_address(orderer), HOST)?, first);
    assert_eq!(pebble.served_certificate(peers, "rooms.h.example")?, first);
    log_in(&cluster, responder, HOST)?;

    pebble.resolve("pubsub.h.example");
    cluster.run_json(responder, &["certificate", "renew", HOST])?;
    wait_for(&cluster, responder, HOST, "missing_names", &json!({}))?;
    assert_ne!(pebble.served_certificate(peers, "pubsub.h.example")?, first);
    assert_eq!(ordering_member(&cluster, &names), Some(orderer));

    stored_domain_fails_and_recovers(&cluster, &pebble, responder, orderer)?;
    secret_changes(&mut cluster, &pebble, [dead, orderer, responder], &secret)
}

fn log_in(cluster: &TestCluster, member: &str, domain: &str) -> Result {
    cluster.run_json(member, &["user", "create", &format!("juliet@{domain}"), "--password", PASSWORD])?;
    let address = cluster.client_address(member, TlsMode::Direct);
    let root = cluster.folder().join("root.pem");
    TestClient::log_in_at(domain, address, &root, ("juliet", PASSWORD), "x")?.leave()
}

fn stored_domain_fails_and_recovers(
    cluster: &TestCluster,
    pebble: &PebbleCa,
    member: &str,
    orderer: &str,
) -> Result {
    let failing = |cluster: &TestCluster| cluster.metric(member, "stentor_certificate_orders_failing");
    cluster.run_json(member, &["domain", "create", "s.example"])?;
    let found = wait_for(cluster, member, "s.example", "order", &json!("failed"))?;
    assert!(found["error"].as_str().unwrap().starts_with("s.example: "), "{found}");
    assert_eq!(failing(cluster)?, 1);
    cluster.wait_until("it is logged", |cluster| {
        Ok(cluster.full_log(orderer).contains("could not get a certificate"))
    })?;

    for name in ["s.example", "rooms.s.example", "pubsub.s.example"] {
        pebble.resolve(name);
    }
    cluster.run_json(member, &["certificate", "renew", "s.example"])?;
    wait_for(cluster, member, "s.example", "source", &json!("acme"))?;
    assert_eq!(failing(cluster)?, 0);
    log_in(cluster, member, "s.example")
}

/// A new secret is used only when all members have it. A member without it does not start.
fn secret_changes(
    cluster: &mut TestCluster,
    pebble: &PebbleCa,
    [dead, orderer, other]: [&str; 3],
    old: &str,
) -> Result {
    let new = cluster.run(&["cluster", "key"])?;
    let before = entry(cluster, orderer, HOST)?["encrypted_by"].clone();
    write_secret(cluster, orderer, &format!("{new}\n{old}"));
    cluster.run_json(orderer, &["reload"])?;
    let files = ["chain.pem", "key.pem"].map(|file| cluster.folder().join(file).display().to_string());
    cluster.run_json(orderer, &["certificate", "add", server::DOMAIN, &files[0], &files[1]])?;
    assert_eq!(entry(cluster, other, server::DOMAIN)?["encrypted_by"], before);

    write_secret(cluster, other, &format!("{new}\n{old}"));
    cluster.run_json(other, &["reload"])?;
    write_secret(cluster, other, &new);
    cluster.wait_until("the old secret is not needed", |cluster| {
        // This spares the test the minute after which the member asks the others again.
        cluster.run_json(orderer, &["reload"])?;
        Ok(cluster.run_json(other, &["reload"]).is_ok())
    })?;
    pebble.served_certificate(cluster.client_address(other, TlsMode::Direct), "s.example")?;

    let settings = pebble.settings(cluster, free_address().unwrap());
    cluster.launch(dead, &settings)?;
    assert!(!cluster.wait_for_exit(dead)?.success());
    assert!(
        cluster.log_tail(dead).contains("stored keys (4) are encrypted with the secret"),
        "{}",
        cluster.log_tail(dead)
    );
    Ok(())
}

/// Starts a cluster of the one member `a`, which Pebble can reach.
fn launch_alone(cluster: &mut TestCluster, pebble: &PebbleCa) -> Result {
    let challenges = free_address().unwrap();
    pebble.port_80.redirect(challenges);
    pebble.port_80.restore();
    let settings = pebble.settings(cluster, challenges);
    cluster.launch("a", &settings)?;
    Ok(())
}

/// An operator needs many tries to get a DNS record right, and requests an order after each.
#[test]
#[ignore = "needs PostgreSQL, Pebble"]
fn request_for_a_refused_name_orders_no_duplicate() -> Result {
    let (mut cluster, pebble, _) = prepare(&["a"], 90 * 86_400)?;
    launch_alone(&mut cluster, &pebble)?;
    let refusals =
        |cluster: &TestCluster| cluster.full_log("a").matches("the CA refused a domain name").count();
    for requests in 0..=DUPLICATES_MAX {
        if requests > 0 {
            cluster.run_json("a", &["certificate", "renew", HOST])?;
        }
        cluster.wait_until("the name is refused", |cluster| Ok(refusals(cluster) > requests))?;
        assert_eq!(pebble.limiter.issued.lock().len(), 1);
    }
    assert_eq!(entry(&cluster, "a", HOST)?["order"], "planned");

    pebble.resolve("pubsub.h.example");
    cluster.run_json("a", &["certificate", "renew", HOST])?;
    let complete = wait_for(&cluster, "a", HOST, "missing_names", &json!({}))?;
    assert_eq!(complete["names"], json!([HOST, "pubsub.h.example", "rooms.h.example"]));
    assert_eq!(refusals(&cluster), DUPLICATES_MAX + 1, "a request is served once");

    // With no name missing, a request can only be for a new key.
    cluster.run_json("a", &["certificate", "renew", HOST])?;
    cluster.wait_until("it is replaced", |_| Ok(pebble.limiter.issued.lock().len() == 3))?;
    Ok(())
}

/// The limit counts the certificates of all accounts, such as those of earlier installations.
#[test]
#[ignore = "needs PostgreSQL, Pebble"]
fn limit_of_duplicates_does_not_delay_more_names() -> Result {
    let (mut cluster, pebble, _) = prepare(&["a"], 90 * 86_400)?;
    *pebble.limiter.issued.lock() = vec![vec![HOST.to_owned(), "rooms.h.example".to_owned()]; DUPLICATES_MAX];
    launch_alone(&mut cluster, &pebble)?;
    let found = wait_for(&cluster, "a", HOST, "order", &json!("failed"))?;
    assert!(found["error"].as_str().unwrap().contains("exact set"), "{found}");

    pebble.resolve("pubsub.h.example");
    assert_eq!(cluster.run_json("a", &["certificate", "renew", HOST])?, json!({ "warnings": [] }));
    wait_for(&cluster, "a", HOST, "names", &json!([HOST, "pubsub.h.example", "rooms.h.example"]))?;
    Ok(())
}

/// The renewal is automatic, and the first start has no certificate.
#[test]
#[ignore = "needs PostgreSQL, Pebble"]
fn short_certificate_is_renewed() -> Result {
    let (mut cluster, pebble, _) = prepare(&["a"], 15)?;
    launch_alone(&mut cluster, &pebble)?;
    let first = wait_for(&cluster, "a", HOST, "source", &json!("acme"))?;
    cluster.wait_until("it is renewed", |cluster| {
        Ok(entry(cluster, "a", HOST)?["expires"] != first["expires"]
            && pebble.served_certificate(cluster.client_address("a", TlsMode::Direct), HOST).is_ok())
    })?;
    assert_eq!(cluster.full_log("a").matches("created an account").count(), 1);
    Ok(())
}
