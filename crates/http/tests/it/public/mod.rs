//! The public HTTP port, as browsers use it.

mod bucket_deletion;
mod cleanup;
mod connections;
mod faulty_bucket;
mod files;
mod pages;
mod s3;
mod uploads;

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use actix_web::rt::System;
use stentor_http::{
    BoshHandler, ConnectionPurpose, PublicHttpServer, PublicSite, RemovedAccountLookup, SiteDomain,
    UploadLocation, UploadQuota, UploadSettings,
};
use stentor_upload::UploadSigningKey;

struct TestWebServer {
    server: PublicHttpServer,
    listener: TcpListener,
    folder: tempfile::TempDir,
}

fn key() -> UploadSigningKey {
    UploadSigningKey::derive(b"secret")
}

/// Settings that keep uploaded files at `location` for `retention`.
fn settings(location: UploadLocation, retention: Duration) -> UploadSettings {
    UploadSettings {
        location,
        former_folder: None,
        key: key(),
        domains: Arc::new(SingleQuota(Some(UploadQuota {
            bytes_max: 1_000,
            retention,
            outlives_account: false,
        }))),
        bytes_max: None,
        reserve_bytes: Some(0),
        space: Arc::default(),
        slots: stentor_http::UploadSlotCheck(Arc::new(|_| Box::pin(async { true }))),
        expiry_time: stentor_http::UploadExpiryTime(Arc::new(stentor_files::unix_time)),
        removed: RemovedAccountLookup(Arc::new(|_| Box::pin(async { None }))),
        read_key: None,
    }
}

/// The quota of `example.org`, if that domain is served.
#[derive(Debug)]
struct SingleQuota(Option<UploadQuota>);

impl stentor_http::UploadQuotaSource for SingleQuota {
    fn quota(&self, domain: &str) -> Option<UploadQuota> {
        if domain == "example.org" { self.0 } else { None }
    }

    fn domains(&self) -> Vec<String> {
        if self.0.is_some() { vec!["example.org".to_owned()] } else { Vec::new() }
    }
}

#[derive(Debug)]
struct TwoDomains;

impl stentor_http::SiteDomainSource for TwoDomains {
    fn find(&self, name: &str) -> Option<SiteDomain> {
        let name =
            ["example.org", "example.net"].into_iter().find(|domain| domain.eq_ignore_ascii_case(name))?;
        Some(SiteDomain { name: name.to_owned(), url: format!("https://{name}:5443") })
    }

    fn first(&self) -> Option<SiteDomain> {
        self.find("example.org")
    }
}

impl TestWebServer {
    fn start() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let location = UploadLocation::Folder(folder.path().join("uploads"));
        Self::with_uploads(folder, settings(location, Duration::from_secs(3_600)))
    }

    /// A member that is in charge of the files. It cleans them once, in the background.
    fn with_uploads(folder: tempfile::TempDir, settings: UploadSettings) -> Self {
        let web = Self::without_cleaning(folder, settings);
        let files = web.server.files();
        std::thread::spawn(move || {
            System::new().block_on(async { (files.sync_usage().await, files.clean().await) })
        });
        web
    }

    fn without_cleaning(folder: tempfile::TempDir, settings: UploadSettings) -> Self {
        settings.location.prepare().expect("a folder");
        let site = PublicSite {
            domains: Box::new(TwoDomains),
            bosh: BoshHandler(Box::new(|_, body| Box::pin(async { String::from_utf8(body).expect("text") }))),
            invitations: Box::new(pages::OneInvitation),
            resets: Box::new(pages::OneReset),
            forms: Box::new(pages::NoReceipts),
            account: None,
            operator: stentor_http::OperatorBranding::default(),
            chat: folder.path().join("chat"),
            other_names: vec!["share.example.org".to_owned()],
            uploads: Some(settings),
        };
        let server = PublicHttpServer::start(site).expect("a thread");
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        Self { server, listener, folder }
    }

    /// A connection to the server.
    fn connect(&self) -> TcpStream {
        self.connect_for(ConnectionPurpose::Proxied)
    }

    fn connect_for(&self, purpose: ConnectionPurpose) -> TcpStream {
        let client = TcpStream::connect(self.listener.local_addr().expect("an address")).expect("connected");
        let (socket, peer) = self.listener.accept().expect("accepted");
        socket.set_nonblocking(true).expect("set");
        self.server.accept(
            peer.ip(),
            purpose,
            Box::new(move || Ok(Box::new(tokio::net::TcpStream::from_std(socket)?))),
        );
        client
    }

    /// Sends a request. Returns the head of the response in lower case, and its body.
    fn request(&self, request: &str, body: &[u8]) -> (String, Vec<u8>) {
        let mut client = self.connect();
        client.write_all(request.replace('\n', "\r\n").as_bytes()).expect("sent");
        client.write_all(b"\r\n\r\n").and_then(|()| client.write_all(body)).expect("sent");
        let mut response = Vec::new();
        client.read_to_end(&mut response).expect("an answer");
        let end = response.windows(4).position(|end| end == b"\r\n\r\n").expect("a head");
        let body = response.split_off(end + 4);
        (String::from_utf8(response).expect("text").to_ascii_lowercase(), body)
    }

    /// Sends a request without a body. Checks that the response head has all these parts, and returns the body.
    fn check(&self, request: &str, expected: &[&str]) -> Vec<u8> {
        let (head, body) = self.request(request, b"");
        for expected in expected {
            assert!(head.contains(expected), "{request}: no {expected:?} in {head}");
        }
        body
    }
}

const ANY_ORIGIN: &str = "access-control-allow-origin: *\r\n";

#[test]
fn any_origin_can_read_connection_methods() {
    let web = TestWebServer::start();
    let xrd = web
        .check("GET /.well-known/host-meta HTTP/1.1\nHost: example.net", &["200 ok", "xrd+xml", ANY_ORIGIN]);
    let xrd = String::from_utf8(xrd).expect("text");
    assert!(
        xrd.contains("<Link rel='urn:xmpp:alt-connections:websocket' href='wss://example.net:5443/ws'/>"),
        "{xrd}"
    );
    let request = "GET /.well-known/host-meta.json HTTP/1.1\nHost: 127.0.0.1:5443";
    let jrd = web.check(request, &["200 ok", "application/json", ANY_ORIGIN]);
    assert!(
        String::from_utf8(jrd).expect("text").contains(r#""href":"wss://example.org:5443/ws""#),
        "the first host's"
    );
    for path in ["/.well-known/host-meta", "/.well-known/host-meta.json", "/upload/a/b"] {
        let request =
            format!("OPTIONS {path} HTTP/1.1\nHost: example.org\nOrigin: https://elsewhere.example");
        web.check(&request, &["204 no content", ANY_ORIGIN, "access-control-allow-methods: get, head"]);
    }
}

#[test]
fn chat_page_loads_no_third_party_code() {
    let web = TestWebServer::start();
    web.check("GET /chat/ HTTP/1.1\nHost: example.org", &["404 not found"]);
    let chat = web.folder.path().join("chat");
    std::fs::create_dir(&chat).expect("a folder");
    std::fs::write(chat.join("converse.min.js"), "// the program").expect("a file");
    let page = web.check(
        "GET /chat/?jid=%3Cscript%3E HTTP/1.1\nHost: example.org",
        &[
            "200 ok",
            "content-security-policy: default-src 'none'; script-src 'self'",
            "wss://example.org:5443/ws",
            "img-src 'self' data: blob: https://example.org:5443/ https://share.example.org:*;",
            "media-src 'self' blob: https://example.org:5443/ https://share.example.org:*;",
        ],
    );
    assert!(
        !String::from_utf8(page).expect("text").contains("<script>"),
        "nothing of the address is in the page"
    );
    assert_eq!(
        web.check("GET /chat/converse.min.js HTTP/1.1\nHost: a", &["200 ok", "javascript"]),
        b"// the program"
    );
    assert!(Path::new("/etc/passwd").exists());
    for path in ["/chat/../uploads", "/chat/%2e%2e/uploads/files", "/chat//etc/passwd", "/chat/%2fetc/passwd"]
    {
        web.check(&format!("GET {path} HTTP/1.1\nHost: example.org"), &["404 not found"]);
    }
}
