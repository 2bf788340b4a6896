//! Uploads to a folder, and to a bucket of a real S3 server.

use std::assert_matches;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use stentor_http::{
    BucketError, RemovedAccountLookup, S3AccessKey, S3Bucket, UploadLocation, UploadSettings, check_bucket,
};
use stentor_upload::UploadSlot;

use super::s3::TestS3Server;
use super::{ANY_ORIGIN, TestWebServer, key, settings};

pub(super) const HOUR: Duration = Duration::from_secs(3_600);

/// The timeout for something that should happen soon.
const DEADLINE: Duration = Duration::from_secs(60);

/// Issues a slot now. Returns the file's name and the path for the upload.
pub(super) fn slot(number: u64, bytes: u64) -> (String, String) {
    let issued_at =
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970").as_millis() as u64;
    let slot = UploadSlot { account: "romeo@example.org".to_owned(), bytes, issued_at, number };
    let name = slot.name(&key());
    let path = format!("/upload/{name}/a.html?slot={}", slot.ticket());
    (name, path)
}

pub(super) fn on(location: &UploadLocation, retention: Duration) -> TestWebServer {
    with(settings(location.clone(), retention))
}

pub(super) fn with(settings: UploadSettings) -> TestWebServer {
    TestWebServer::with_uploads(tempfile::tempdir().expect("a folder"), settings)
}

pub(super) fn wait_for(what: &str, condition: impl Fn() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < DEADLINE, "{what}");
        std::thread::yield_now();
    }
}

impl TestWebServer {
    /// Uploads `body`. Returns the status line of the response.
    pub(super) fn put(&self, path: &str, body: &[u8]) -> String {
        let request = format!("PUT {path} HTTP/1.1\nHost: example.org\nContent-Length: {}", body.len());
        self.request(&request, body).0.split("\r\n").next().expect("a line").to_owned()
    }

    /// Downloads a file. Returns the head and the body of the response.
    pub(super) fn get(&self, name: &str) -> (String, Vec<u8>) {
        self.request(&format!("GET /upload/{name}/a.html HTTP/1.1\nHost: example.org"), b"")
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.get(name).0.starts_with("http/1.1 200 ")
    }
}

/// Defines a test for each kind of storage. It calls `fn $test(location: &UploadLocation)`.
macro_rules! test_each_place {
    ($test:ident) => {
        mod $test {
            use crate::public::s3::TestS3Server;
            use stentor_http::UploadLocation;

            #[test]
            fn in_a_folder() {
                let folder = tempfile::tempdir().expect("a folder");
                super::$test(&UploadLocation::Folder(folder.path().to_owned()));
            }

            #[test]
            #[ignore = "needs Garage"]
            fn in_a_bucket() {
                let server = TestS3Server::start();
                super::$test(&UploadLocation::Bucket(server.bucket.clone()));
            }
        }
    };
}
pub(super) use test_each_place;

fn file_is_uploaded_once_and_served_safely(location: &UploadLocation) {
    let web = on(location, HOUR);
    let (name, path) = slot(1, 5);
    assert_eq!(web.put(&format!("/upload/{name}/a.html"), b"hello"), "http/1.1 403 forbidden");
    assert_eq!(web.put(&path, b"hello!"), "http/1.1 400 bad request");
    assert_eq!(web.put(&path, b"hello"), "http/1.1 201 created");
    assert_eq!(web.put(&path, b"hallo"), "http/1.1 409 conflict");
    // Another member of the cluster.
    let web = on(location, HOUR);
    assert_eq!(web.put(&path, b"hallo"), "http/1.1 409 conflict");
    let fetch = |method: &str, file: &str, more: &str, expected: &[&str]| {
        let request = format!("{method} /upload/{name}/{file} HTTP/1.1\nHost: example.org{more}");
        web.check(&request, &[&[ANY_ORIGIN, "nosniff", "default-src 'none'", "sandbox"], expected].concat())
    };
    let download = ["200 ok", "octet-stream", "attachment", "content-length: 5\r\n"];
    assert_eq!(fetch("GET", "a.html", "", &download), b"hello");
    assert_eq!(fetch("HEAD", "a.html", "", &download), b"");
    assert_eq!(fetch("GET", "a.PNG", "", &["200 ok", "image/png", "inline"]), b"hello");
    fetch("HEAD", "IMG%201.HEIC", "", &["image/heic", "inline", "max-age=3600,"]);
    fetch("HEAD", "a.pdf", "", &["application/pdf", "attachment"]);
    let part = ["206 partial content", "content-range: bytes 1-3/5", "etag"];
    assert_eq!(fetch("GET", "a.mp4", "\nRange: bytes=1-3", &part), b"ell");
    fetch("GET", "a.mp4", "\nRange: bytes=9-", &["416 range not satisfiable"]);
    web.check("GET /upload/../../secret HTTP/1.1\nHost: example.org", &["404 not found"]);
    assert!(!web.has(&"a".repeat(32)));
}
test_each_place!(file_is_uploaded_once_and_served_safely);

fn upload_that_breaks_off_leaves_no_file(location: &UploadLocation) {
    let web = on(location, HOUR);
    let body = vec![b'a'; 900];
    let (first, path) = slot(1, 900);
    assert_eq!(web.put(&path, &body), "http/1.1 201 created");
    let (name, path) = slot(2, 900);
    let mut client = web.connect();
    let request = format!("PUT {path} HTTP/1.1\r\nHost: example.org\r\nContent-Length: 900\r\n\r\naaa");
    client.write_all(request.as_bytes()).expect("sent");
    client.shutdown(Shutdown::Write).expect("closed");
    // It ends when the server has given up the upload.
    let _ = client.read_to_end(&mut Vec::new());
    assert!(!web.has(&name));
    assert!(web.has(&first), "it needs no room");
    assert_eq!(web.put(&path, &body), "http/1.1 201 created", "another attempt");
    assert!(web.has(&name) && !web.has(&first), "the oldest made room");
}
test_each_place!(upload_that_breaks_off_leaves_no_file);

fn newer_attempt_replaces_a_silent_one(location: &UploadLocation) {
    let web = on(location, HOUR);
    let (name, path) = slot(1, 5);
    let mut silent = web.connect();
    let head =
        format!("PUT {path} HTTP/1.1\r\nContent-Length: 5\r\nHost: a\r\nExpect: 100-continue\r\n\r\nxx");
    silent.write_all(head.as_bytes()).and_then(|()| silent.read_exact(&mut [0; 25])).expect("it has begun");
    assert_eq!(web.put(&path, b"hello"), "http/1.1 201 created");
    let mut response = String::new();
    silent.read_to_string(&mut response).expect("an answer");
    assert!(response.starts_with("HTTP/1.1 4"), "{response}");
    assert_eq!(web.get(&name).1, b"hello");
}
test_each_place!(newer_attempt_replaces_a_silent_one);

fn file_in_chunks_must_have_its_size(location: &UploadLocation) {
    let web = on(location, HOUR);
    let (name, path) = slot(1, 5);
    let request = format!("PUT {path} HTTP/1.1\nHost: example.org\nTransfer-Encoding: chunked");
    for (rest, status) in [("", "400"), ("3\r\nllo\r\n1\r\n!\r\n", "400"), ("3\r\nllo\r\n", "201")] {
        assert!(!web.has(&name));
        let (head, _) = web.request(&request, format!("2\r\nhe\r\n{rest}0\r\n\r\n").as_bytes());
        assert!(head.starts_with(&format!("http/1.1 {status}")), "{rest:?}: {head}");
    }
    assert_eq!(web.get(&name).1, b"hello");
}
test_each_place!(file_in_chunks_must_have_its_size);

fn files_of_all_members_count_for_the_limit(location: &UploadLocation) {
    let (first, path) = slot(1, 6);
    assert_eq!(on(location, HOUR).put(&path, b"hello!"), "http/1.1 201 created");
    // A host that is left out of the configuration by mistake keeps its files, too.
    let limited = UploadSettings {
        bytes_max: Some(10),
        domains: Arc::new(super::SingleQuota(None)),
        ..settings(location.clone(), HOUR)
    };
    let space = Arc::clone(&limited.space);
    let web = with(limited);
    wait_for("the files are counted", || space.used() == 6);
    assert_eq!(space.free(), Some(4));
    assert_eq!(web.put(&slot(2, 5).1, b"hello"), "http/1.1 507 insufficient storage");
    assert!(web.has(&first));
    assert_eq!(web.put(&slot(3, 4).1, b"hell"), "http/1.1 201 created");
}
test_each_place!(files_of_all_members_count_for_the_limit);

#[test]
fn reserve_of_the_disk_is_not_used() {
    let folder = tempfile::tempdir().expect("a folder");
    let location = UploadLocation::Folder(folder.path().to_owned());
    let web = with(UploadSettings { reserve_bytes: Some(1 << 60), ..settings(location, HOUR) });
    assert_eq!(web.put(&slot(1, 5).1, b"hello"), "http/1.1 507 insufficient storage");
}

fn files_go_with_their_account(location: &UploadLocation) {
    let until = Arc::new(OnceLock::new());
    let shared_until = Arc::clone(&until);
    let removed =
        RemovedAccountLookup(Arc::new(move |_| Box::pin(std::future::ready(shared_until.get().copied()))));
    let settings = UploadSettings { removed, ..settings(location.clone(), HOUR) };
    let web = with(settings.clone());
    let unaware = on(location, HOUR);
    let [(first, path), (late, late_path), (missed, missed_path)] = [1, 2, 3].map(|number| slot(number, 5));
    assert_eq!(web.put(&path, b"hello"), "http/1.1 201 created");
    until.set(Duration::MAX).expect("once");
    web.server.on_account_removed("romeo@example.org");
    wait_for("the file is deleted", || !web.has(&first));
    assert_eq!(web.put(&late_path, b"hello"), "http/1.1 403 forbidden");
    assert!(!web.has(&late));
    // A process died before it deleted this file. The next one finds it.
    assert_eq!(unaware.put(&missed_path, b"hello"), "http/1.1 201 created");
    let web = with(settings);
    wait_for("the file is deleted at the start", || !web.has(&missed));
}
test_each_place!(files_go_with_their_account);

fn large_file_arrives_whole(location: &UploadLocation) {
    let web = on(location, HOUR);
    let body: Vec<u8> = (0..3_000_000_u32).map(|number| (number % 251) as u8).collect();
    let (name, path) = slot(1, body.len() as u64);
    assert_eq!(web.put(&path, &body), "http/1.1 201 created");
    assert!(web.get(&name).1 == body);
}
test_each_place!(large_file_arrives_whole);

fn expired_file_is_deleted(location: &UploadLocation) {
    let web = on(location, HOUR);
    let (name, path) = slot(1, 5);
    assert_eq!(web.put(&path, b"hello"), "http/1.1 201 created");
    let _strict = on(location, Duration::ZERO);
    wait_for("it is deleted", || !web.has(&name));
}
test_each_place!(expired_file_is_deleted);

#[test]
#[ignore = "needs Garage"]
fn unusable_bucket_gives_a_clear_error() {
    let server = TestS3Server::start();
    let good = server.bucket.clone();
    check_bucket(good.clone()).expect("it can be used");
    let mut other_key = good.clone();
    other_key.key.secret = "another-secret".to_owned().into();
    let mut other_name = good.clone();
    other_name.name = "other".to_owned();
    for (bucket, code) in [(other_key, "403 Forbidden"), (other_name, "NoSuchBucket")] {
        let error = check_bucket(bucket.clone()).expect_err("it is wrong");
        assert_matches!(error, BucketError::Rejected { .. }, "{error}");
        let text = error.to_string();
        assert!(text.contains(code) && !text.contains("secret"), "{text}");
        let web = on(&UploadLocation::Bucket(bucket), HOUR);
        let (name, path) = slot(1, 5);
        assert_eq!(web.put(&path, b"hello"), "http/1.1 502 bad gateway");
        assert!(web.get(&name).0.starts_with("http/1.1 "));
    }
    drop(server);
    let error = check_bucket(good.clone()).expect_err("nobody is there");
    assert_matches!(error, BucketError::Unavailable { .. }, "{error}");
    let web = on(&UploadLocation::Bucket(good), HOUR);
    let (name, path) = slot(1, 5);
    assert_eq!(web.put(&path, b"hello"), "http/1.1 503 service unavailable");
    assert!(web.get(&name).0.starts_with("http/1.1 503 "));
}

#[test]
fn client_gets_an_error_if_the_store_hangs() {
    // The listener accepts connections, and never responds.
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let bucket = S3Bucket {
        endpoint: format!("http://{}", listener.local_addr().expect("an address")),
        name: "files".to_owned(),
        region: "us-east-1".to_owned(),
        key: S3AccessKey { id: "id".to_owned(), secret: "secret".to_owned().into(), token: None },
        is_virtual_host: false,
        deletes_versions: false,
    };
    let web = on(&UploadLocation::Bucket(bucket), HOUR);
    assert!(web.get(&"a".repeat(32)).0.starts_with("http/1.1 503 "));
}
