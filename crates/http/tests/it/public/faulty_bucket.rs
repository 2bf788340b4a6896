//! Uploads to a fake S3 server that fails on demand.

use std::assert_matches;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use actix_web::rt::System;
use stentor_http::{
    AccessKeyReader, BucketError, S3AccessKey, S3Bucket, UploadLocation, UploadSettings, check_bucket,
};

use super::settings;
use super::uploads::{HOUR, on, slot, wait_for, with};

#[derive(Default)]
struct FakeBucketState {
    objects: BTreeMap<String, Vec<u8>>,
    /// Injected responses, each used once: the prefix of the request, and the status with further headers. An error
    /// code may follow after `|`.
    faults: Vec<(String, &'static str)>,
    /// The response to all other requests, in the same form.
    lasting_fault: Option<&'static str>,
    /// The head of the last request.
    head: String,
}

struct FaultyBucket {
    bucket: S3Bucket,
    state: Arc<Mutex<FakeBucketState>>,
}

impl FaultyBucket {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let bucket = S3Bucket {
            endpoint: format!("http://{}", listener.local_addr().expect("an address")),
            name: "b".to_owned(),
            region: "us-east-1".to_owned(),
            key: S3AccessKey { id: "id".to_owned(), secret: "secret".to_owned().into(), token: None },
            is_virtual_host: false,
            deletes_versions: false,
        };
        let state = Arc::<Mutex<FakeBucketState>>::default();
        let shared = Arc::clone(&state);
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                respond(&socket, &shared);
            }
        });
        Self { bucket, state }
    }

    fn location(&self) -> UploadLocation {
        UploadLocation::Bucket(self.bucket.clone())
    }

    fn state(&self) -> MutexGuard<'_, FakeBucketState> {
        self.state.lock().expect("no panic")
    }

    fn fail(&self, request: &str, status: &'static str) {
        self.state().faults.push((request.to_owned(), status));
    }
}

fn respond(mut socket: &TcpStream, state: &Mutex<FakeBucketState>) {
    let mut reader = BufReader::new(socket);
    let mut head = String::new();
    while reader.read_line(&mut head).is_ok_and(|bytes| bytes > 2) {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body).expect("the body");
    let mut words = head.split(' ');
    let method = words.next().expect("a method");
    let path = words.next().expect("a path");
    let object = path.trim_start_matches("/b/").to_owned();
    let mut state = state.lock().expect("no panic");
    state.head.clone_from(&head);
    let fault = state.faults.iter().position(|(request, _)| head.starts_with(request));
    let fault = fault.map(|fault| state.faults.remove(fault).1).or(state.lasting_fault);
    let (status, body) = match (fault, method) {
        (Some(fault), _) => {
            let (status, code) = fault.split_once('|').unwrap_or((fault, ""));
            (status, format!("<Error><Code>{code}</Code></Error>").into_bytes())
        }
        (None, "GET") if path.contains("list-type") => {
            let keys: String = state.objects.keys().map(|key| format!("<Key>{key}</Key>")).collect();
            ("200 OK", format!("<ListBucketResult>{keys}</ListBucketResult>").into_bytes())
        }
        (None, "PUT") => ("200 OK", state.objects.insert(object, body).unwrap_or_default()),
        (None, "DELETE") => ("200 OK", state.objects.remove(&object).unwrap_or_default()),
        (None, _) => state
            .objects
            .get(&object)
            .map_or(("404 Not Found", Vec::new()), |content| ("200 OK", content.clone())),
    };
    let head = format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", body.len());
    // The client does not wait for every body.
    let _ = socket.write_all(&[head.as_bytes(), if method == "HEAD" { &[] } else { &body }].concat());
}

#[test]
fn transient_faults_do_not_reach_the_user() {
    let server = FaultyBucket::start();
    let web = on(&server.location(), HOUR);
    for request in ["HEAD /b/files", "PUT /b/owners", "PUT /b/files", "PUT /b/files", "GET /b/files"] {
        server.fail(request, "503 Slow Down");
    }
    let body: Vec<u8> = (0..300_000_u32).map(|number| (number % 251) as u8).collect();
    let (name, path) = slot(1, body.len() as u64);
    assert_eq!(web.put(&path, &body), "http/1.1 201 created");
    assert!(web.get(&name).1 == body);
    assert!(server.state().faults.is_empty());
}

#[test]
fn refused_upload_is_counted_and_reported_until_one_succeeds() {
    let server = FaultyBucket::start();
    let settings = settings(server.location(), HOUR);
    let space = Arc::clone(&settings.space);
    let web = with(settings);
    let failure = || System::new().block_on(web.server.files().recent_failure()).unwrap();
    server.fail("PUT /b/files", "400 Bad Request|XMinioAdminBucketQuotaExceeded");
    assert_eq!(web.put(&slot(1, 5).1, b"hello"), "http/1.1 502 bad gateway");
    assert!(failure().unwrap().contains("raise the bucket's quota"));
    server.fail("PUT /b/files", "400 Bad Request|RequestTimeout");
    assert_eq!(web.put(&slot(2, 5).1, b"hello"), "http/1.1 201 created");
    assert_eq!((failure(), space.failed()), (None, 1));
}

/// An upload begins with HEAD, whose error has no body, and so no code.
#[test]
fn refusal_without_a_code_refers_to_the_check_which_finds_the_cause() {
    for (fault, advice) in [
        ("403 Forbidden|RequestTimeTooSkewed", "set this machine's clock"),
        ("400 Bad Request|ExpiredToken", "s3.credentials_file"),
    ] {
        let server = FaultyBucket::start();
        let web = on(&server.location(), HOUR);
        server.state().lasting_fault = Some(fault);
        assert_eq!(web.put(&slot(1, 5).1, b"hello"), "http/1.1 502 bad gateway");
        let failure = System::new().block_on(web.server.files().recent_failure());
        let failure = failure.unwrap().unwrap();
        assert!(failure.contains("run `stentor check`"), "{failure}");
        let error = check_bucket(server.bucket.clone()).expect_err("it is refused").to_string();
        assert!(error.contains(advice), "{error}");
    }
}

#[test]
fn check_names_the_cause_if_the_key_may_not_read() {
    let server = FaultyBucket::start();
    for request in ["HEAD /b/files", "GET /b/files"] {
        server.fail(request, "403 Forbidden|AccessDenied");
    }
    let error = check_bucket(server.bucket.clone()).expect_err("it is refused").to_string();
    assert!(error.contains("AccessDenied; check the access key and its permissions"), "{error}");
}

#[test]
fn erasure_reports_versions_only_if_the_bucket_keeps_them() {
    let server = FaultyBucket::start();
    let web = on(&server.location(), HOUR);
    let erase =
        || System::new().block_on(web.server.files().erase_account("a@example.org".to_owned())).unwrap();
    server.fail("GET /b/?prefix=owners", "501 Not Implemented");
    assert!(erase().is_none());
    server.fail("GET /b/?prefix=owners", "403 Forbidden|AccessDenied");
    server.fail("DELETE /b/files/check", "200 OK\r\nx-amz-delete-marker: true");
    assert!(erase().unwrap().to_string().contains("AccessDenied"));
}

#[test]
fn refused_deletion_does_not_end_the_cleaning() {
    let server = FaultyBucket::start();
    let web = on(&server.location(), HOUR);
    let [refused, other] = [1, 2].map(|number| {
        let (name, path) = slot(number, 5);
        assert_eq!(web.put(&path, b"hello"), "http/1.1 201 created");
        name
    });
    server.fail("DELETE /b/files", "403 Forbidden");
    let _strict = on(&server.location(), Duration::ZERO);
    // The expiry index entry for its hour makes the server retry the first file.
    wait_for("both files are deleted", || !web.has(&other) && !web.has(&refused));
    assert!(server.state().faults.is_empty());
}

#[test]
fn check_tests_each_permission_and_reports_the_region() {
    let server = FaultyBucket::start();
    check_bucket(server.bucket.clone()).expect("it can be used");
    assert!(server.state().objects.is_empty());
    for request in ["PUT", "GET /b/files", "DELETE"] {
        server.fail(request, "403 Forbidden");
        assert_matches!(check_bucket(server.bucket.clone()), Err(BucketError::Rejected { .. }), "{request}");
    }
    server.fail("GET", "301 Moved Permanently\r\nx-amz-bucket-region: eu-west-1");
    let error = check_bucket(server.bucket.clone()).expect_err("another region").to_string();
    assert!(error.contains("in the region eu-west-1"), "{error}");
}

#[test]
fn renewed_key_is_used() {
    let server = FaultyBucket::start();
    let renewed = S3AccessKey { token: Some("renewed".to_owned().into()), ..server.bucket.key.clone() };
    let read_key = Some(AccessKeyReader(Arc::new(move || Some(renewed.clone()))));
    let web = with(UploadSettings { read_key, ..settings(server.location(), HOUR) });
    assert!(!web.has(&"a".repeat(32)));
    assert!(server.state().head.contains("x-amz-security-token: renewed\r\n"));
}
