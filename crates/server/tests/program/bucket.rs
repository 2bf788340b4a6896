//! Settings for a bucket of an S3 server.

use std::fs::{self, Permissions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::thread;

use crate::s3::TestS3Server;
use stentor_testkit::program::{ServerProcess, initialised, stentor};

#[test]
#[ignore = "needs Garage"]
fn unusable_bucket_is_reported() {
    let s3 = TestS3Server::start();
    let folder = initialised();
    let folder = folder.path();
    let key = &s3.bucket.key;
    let credentials = folder.join("s3.credentials");
    let text =
        format!("[default]\naws_access_key_id = {}\naws_secret_access_key = {}\n", key.id, *key.secret);
    fs::write(&credentials, text).expect("written");
    fs::set_permissions(&credentials, Permissions::from_mode(0o600)).expect("set");
    let command = |name: &str, arguments: &[&str]| {
        let mut command = stentor(folder, arguments);
        command.env_remove("AWS_ACCESS_KEY_ID").env_remove("AWS_SECRET_ACCESS_KEY");
        command.env("STENTOR__S3__BUCKET", name).env("STENTOR__S3__ENDPOINT", &s3.bucket.endpoint);
        command
    };
    let check = |name: &str, file: Option<&str>, code: i32, expected: &str| {
        let mut command = command(name, &["check"]);
        if let Some(file) = file {
            command.env("STENTOR__S3__CREDENTIALS_FILE", file);
        }
        let output = command.output().expect("it runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{text}");
        assert!(text.contains(expected) && !text.contains(key.secret.as_str()), "{text}");
    };
    check("files", Some("s3.credentials"), 0, "stentor.toml: fine");
    check(
        "other",
        Some("s3.credentials"),
        3,
        "refuses access to the bucket \"other\": 404 Not Found, NoSuchBucket",
    );
    check("files", Some("nowhere"), 3, "refers to a file that cannot be read");
    check("files", Some("stentor.toml"), 3, "has no aws_access_key_id");
    check("files", None, 3, "AWS_ACCESS_KEY_ID or AWS_SECRET_ACCESS_KEY is missing");

    // Chats work without the bucket.
    let mut serve = command("other", &["serve"]);
    serve
        .env("STENTOR__S3__CREDENTIALS_FILE", "s3.credentials")
        .env("STENTOR__WEB__LISTEN", "['127.0.0.1:0']");
    let mut server = ServerProcess::spawn(&mut serve);
    let event = server.wait_for("could not look for old uploads");
    assert!(event["error"].as_str().is_some_and(|error| error.contains("NoSuchBucket")), "{event}");
    drop(server);

    let endpoint = s3.bucket.endpoint.clone();
    let mut gone = command("files", &["check"]);
    gone.env("STENTOR__S3__CREDENTIALS_FILE", "s3.credentials");
    drop(s3);
    let output = gone.output().expect("it runs");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "a warning: {text}");
    assert!(text.contains(&format!("cannot use the S3 server {endpoint}")), "{text}");
}

/// The endpoint of a bucket that looks empty, and keeps what is deleted.
fn versioned_bucket() -> String {
    const LIST: &str = "<ListBucketResult/>";
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let mut lines = BufReader::new(&connection).lines().map_while(Result::ok);
            let head: Vec<_> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
            let body = if head.first().is_some_and(|line| line.starts_with("GET")) { LIST } else { "" };
            let headers = "x-amz-delete-marker: true\r\nconnection: close";
            let _ = write!(
                &connection,
                "HTTP/1.1 200 OK\r\n{headers}\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
            // Closing with an unread body would reset the connection.
            lines.count();
        }
    });
    endpoint
}

#[test]
fn old_versions_are_a_warning_until_the_operator_has_chosen() {
    let folder = initialised();
    let endpoint = versioned_bucket();
    for (setting, warns) in [(None, true), (Some("false"), false)] {
        let mut check = stentor(folder.path(), &["check"]);
        check.env("AWS_ACCESS_KEY_ID", "id").env("AWS_SECRET_ACCESS_KEY", "secret");
        check.env("STENTOR__S3__BUCKET", "files").env("STENTOR__S3__ENDPOINT", &endpoint);
        let output =
            check.envs(setting.map(|value| ("STENTOR__S3__DELETE_VERSIONS", value))).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains(": fine"), "{text}");
        assert_eq!((text.contains("s3.bucket"), text.contains("old version")), (warns, warns), "{text}");
    }
}
