//! Uploads to a folder, and to a bucket of a real S3 server.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener};
use std::time::{Duration, Instant, SystemTime};

use stentor_http::{AccessKey, Bucket, BucketError, UploadPlace, check_bucket};
use stentor_upload::Slot;

use super::s3::S3;
use super::{ANY_ORIGIN, Web, key};

const HOUR: Duration = Duration::from_secs(3_600);

/// The time for something that happens soon.
const DEADLINE: Duration = Duration::from_secs(60);

/// A slot that was given now, as the file's name and the path for the upload.
fn slot(number: u64, bytes: u64) -> (String, String) {
    let given =
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970").as_millis() as u64;
    let slot = Slot { account: "romeo@example.org".to_owned(), bytes, given, number };
    let name = slot.name(&key());
    let path = format!("/upload/{name}/a.html?slot={}", slot.ticket());
    (name, path)
}

fn on(place: &UploadPlace, keep: Duration) -> Web {
    Web::with_uploads(tempfile::tempdir().expect("a folder"), place.clone(), keep)
}

impl Web {
    /// The first line of the answer to an upload.
    fn put(&self, path: &str, body: &[u8]) -> String {
        let request = format!("PUT {path} HTTP/1.1\nHost: example.org\nContent-Length: {}", body.len());
        self.ask(&request, body).0.split("\r\n").next().expect("a line").to_owned()
    }

    /// The head and the body of the answer to a download.
    fn get(&self, name: &str) -> (String, Vec<u8>) {
        self.ask(&format!("GET /upload/{name}/a.html HTTP/1.1\nHost: example.org"), b"")
    }

    fn has(&self, name: &str) -> bool {
        self.get(name).0.starts_with("http/1.1 200 ")
    }
}

/// Runs a test with both kinds of storage.
fn with_each_place(test: fn(&UploadPlace)) {
    let folder = tempfile::tempdir().expect("a folder");
    test(&UploadPlace::Folder(folder.path().to_owned()));
    if let Some(server) = S3::start() {
        test(&UploadPlace::Bucket(server.bucket.clone()));
    }
}

#[test]
fn file_is_uploaded_once_and_served_safely() {
    with_each_place(|place| {
        let web = on(place, HOUR);
        let (name, path) = slot(1, 5);
        assert_eq!(web.put(&format!("/upload/{name}/a.html"), b"hello"), "http/1.1 403 forbidden");
        assert_eq!(web.put(&path, b"hello!"), "http/1.1 400 bad request");
        assert_eq!(web.put(&path, b"hello"), "http/1.1 201 created");
        assert_eq!(web.put(&path, b"hallo"), "http/1.1 409 conflict");
        // Another member of the cluster.
        let web = on(place, HOUR);
        assert_eq!(web.put(&path, b"hallo"), "http/1.1 409 conflict");
        let ask = |method: &str, file: &str, more: &str, expected: &[&str]| {
            let request = format!("{method} /upload/{name}/{file} HTTP/1.1\nHost: example.org{more}");
            web.check(
                &request,
                &[&[ANY_ORIGIN, "nosniff", "default-src 'none'", "sandbox"], expected].concat(),
            )
        };
        let download = ["200 ok", "octet-stream", "attachment", "content-length: 5\r\n"];
        assert_eq!(ask("GET", "a.html", "", &download), b"hello");
        assert_eq!(ask("HEAD", "a.html", "", &download), b"");
        assert_eq!(ask("GET", "a.PNG", "", &["200 ok", "image/png", "inline"]), b"hello");
        let part = ["206 partial content", "content-range: bytes 1-3/5", "etag"];
        assert_eq!(ask("GET", "a.mp4", "\nRange: bytes=1-3", &part), b"ell");
        ask("GET", "a.mp4", "\nRange: bytes=9-", &["416 range not satisfiable"]);
        web.check("GET /upload/../../secret HTTP/1.1\nHost: example.org", &["404 not found"]);
        assert!(!web.has(&"a".repeat(32)));
    });
}

#[test]
fn upload_that_breaks_off_leaves_no_file() {
    with_each_place(|place| {
        let web = on(place, HOUR);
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
    });
}

#[test]
fn large_file_arrives_whole() {
    with_each_place(|place| {
        let web = on(place, HOUR);
        let body: Vec<u8> = (0..3_000_000_u32).map(|number| (number % 251) as u8).collect();
        let (name, path) = slot(1, body.len() as u64);
        assert_eq!(web.put(&path, &body), "http/1.1 201 created");
        assert!(web.get(&name).1 == body);
    });
}

#[test]
fn expired_file_is_deleted() {
    with_each_place(|place| {
        let web = on(place, HOUR);
        let (name, path) = slot(1, 5);
        assert_eq!(web.put(&path, b"hello"), "http/1.1 201 created");
        let _strict = on(place, Duration::ZERO);
        let start = Instant::now();
        while web.has(&name) {
            assert!(start.elapsed() < DEADLINE, "it is still there");
        }
    });
}

#[test]
fn unusable_bucket_gives_a_clear_error() {
    let Some(server) = S3::start() else { return };
    let good = server.bucket.clone();
    check_bucket(good.clone()).expect("it can be used");
    let mut other_key = good.clone();
    other_key.key.secret = "another-secret".to_owned().into();
    let mut other_name = good.clone();
    other_name.name = "other".to_owned();
    for (bucket, code) in [(other_key, "403 Forbidden"), (other_name, "NoSuchBucket")] {
        let error = check_bucket(bucket.clone()).expect_err("it is wrong");
        assert!(matches!(error, BucketError::Refused { .. }), "{error}");
        let text = error.to_string();
        assert!(text.contains(code) && !text.contains("secret"), "{text}");
        let web = on(&UploadPlace::Bucket(bucket), HOUR);
        let (name, path) = slot(1, 5);
        assert_eq!(web.put(&path, b"hello"), "http/1.1 502 bad gateway");
        assert!(web.get(&name).0.starts_with("http/1.1 "));
    }
    drop(server);
    let error = check_bucket(good.clone()).expect_err("nobody is there");
    assert!(matches!(error, BucketError::Unavailable { .. }), "{error}");
    let web = on(&UploadPlace::Bucket(good), HOUR);
    let (name, path) = slot(1, 5);
    assert_eq!(web.put(&path, b"hello"), "http/1.1 503 service unavailable");
    assert!(web.get(&name).0.starts_with("http/1.1 503 "));
}

#[test]
fn client_gets_an_error_if_the_store_hangs() {
    // It accepts connections, and never answers.
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let bucket = Bucket {
        endpoint: format!("http://{}", listener.local_addr().expect("an address")),
        name: "files".to_owned(),
        region: "us-east-1".to_owned(),
        key: AccessKey { id: "id".to_owned(), secret: "secret".to_owned().into() },
    };
    let web = on(&UploadPlace::Bucket(bucket), HOUR);
    assert!(web.get(&"a".repeat(32)).0.starts_with("http/1.1 503 "));
}
