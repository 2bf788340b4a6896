//! The certificate authorities that prove the identity of other servers.

use std::fs;

use stentor_testkit::program::{initialised, stentor};

/// A server must still start if its system has lost its list of CAs, so that case is only a warning.
#[test]
fn check_finds_missing_cas() {
    const SETTING: &str = "STENTOR__FEDERATION__AUTHORITIES";
    let folder = initialised();
    fs::write(folder.path().join("empty.pem"), "").expect("written");
    for (variable, value, code, expected) in [
        (SETTING, "['nowhere.pem']", 3, "nowhere.pem cannot be read"),
        (SETTING, "['empty.pem']", 3, "empty.pem contains no certificate"),
        ("SSL_CERT_FILE", "empty.pem", 0, "this system has no trusted CA certificates"),
    ] {
        let mut check = stentor(folder.path(), &["check"]);
        let output = check
            .env_remove("SSL_CERT_DIR")
            .env("STENTOR__FEDERATION__ENABLED", "true")
            .env(variable, value)
            .output();
        let output = output.expect("it runs");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert_eq!(output.status.code(), Some(code), "{value}: {text}");
        assert!(text.contains(expected), "{value}: {text}");
    }
}
