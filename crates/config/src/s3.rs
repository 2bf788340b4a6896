//! `[s3]`: the bucket for uploaded files. A server without it uses a folder.

use std::path::PathBuf;

use stentor_http::{BucketError, S3Bucket, check_bucket};

use super::Config;
use super::access_key::{key_in_environment, key_in_file};
use super::certificate::{FileChecker, FileSensitivity};
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity, SourceLocation};
use super::rule::{BoolRule, OptionalRule, PathRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, restart};
use super::tree::{ConfigNode, ConfigTable};
use super::urls::is_http_origin;
use crate::limits::PEM_BYTES_MAX;

/// The bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Config {
    /// The bucket's name. `None` means that uploaded files are stored in a directory.
    pub bucket: Option<String>,
    /// The URL of the S3 server, without a path.
    pub endpoint: Option<String>,
    /// The region of the S3 server.
    pub region: String,
    /// The file with the access key. `None` means that the key is read from environment variables.
    pub credentials_file: Option<PathBuf>,
    /// True if the bucket's name is a part of the host name, and not of the path.
    pub virtual_host: bool,
    /// True if each deletion also deletes the old versions that the bucket keeps.
    pub delete_versions: bool,
}

impl Default for S3Config {
    fn default() -> Self {
        Self {
            bucket: None,
            endpoint: None,
            region: "us-east-1".to_owned(),
            credentials_file: None,
            virtual_host: false,
            delete_versions: false,
        }
    }
}

impl ConfigSection for S3Config {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("bucket", &FieldBinding(|config: &mut Self| &mut config.bucket, OptionalRule(S3NameRule))),
        restart(
            "endpoint",
            &FieldBinding(|config: &mut Self| &mut config.endpoint, OptionalRule(S3EndpointRule)),
        ),
        restart("region", &FieldBinding(|config: &mut Self| &mut config.region, S3NameRule)),
        restart(
            "credentials_file",
            &FieldBinding(|config: &mut Self| &mut config.credentials_file, OptionalRule(PathRule)),
        ),
        restart("virtual_host", &FieldBinding(|config: &mut Self| &mut config.virtual_host, BoolRule)),
        restart("delete_versions", &FieldBinding(|config: &mut Self| &mut config.delete_versions, BoolRule)),
    ];
}

/// The content of the file, for messages.
const CREDENTIALS: &str =
    "a file with the lines \"aws_access_key_id = ...\" and \"aws_secret_access_key = ...\"";

impl S3Config {
    /// The bucket with its access key. `None` if uploaded files are in a folder.
    ///
    /// # Errors
    /// The reason why there is no access key.
    pub fn open(&self) -> Result<Option<S3Bucket>, String> {
        let Some((name, endpoint)) = self.bucket.clone().zip(self.endpoint.clone()) else { return Ok(None) };
        let key = match &self.credentials_file {
            Some(path) => {
                let why = |why: &dyn std::fmt::Display| format!("{}: {why}", path.display());
                let text = stentor_files::read(path, PEM_BYTES_MAX).map_err(|error| why(&error))?;
                key_in_file(&text.bytes).map_err(|error| why(&error))?
            }
            None => key_in_environment()?,
        };
        Ok(Some(S3Bucket {
            endpoint,
            name,
            region: self.region.clone(),
            key,
            is_virtual_host: self.virtual_host,
            deletes_versions: self.delete_versions,
        }))
    }
}

/// Checks settings that depend on each other. Each error is reported at its location.
pub(super) fn check(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    let is_written = |key| root.node(&["s3", key]).is_some();
    if !is_written("bucket") {
        for setting in S3Config::SETTINGS.iter().filter(|setting| is_written(setting.key)) {
            reader.report_at(
                root,
                &["s3", setting.key],
                "has no effect without bucket",
                "with the name of a bucket",
            );
        }
    } else if config.s3.endpoint.is_none() && !is_written("endpoint") {
        let allowed = "endpoint, such as \"https://s3.eu-central-1.amazonaws.com\"";
        reader.report_at(root, &["s3", "bucket"], "is set, but endpoint is missing", allowed);
    }
}

/// Returns the diagnostics for the access key. `table` is the section.
pub(super) fn check_key(config: &S3Config, table: Option<&ConfigNode>) -> Vec<ConfigDiagnostic> {
    let mut file_checker = FileChecker::new("s3", table);
    if config.bucket.is_none() {
        return Vec::new();
    }
    let Some(path) = &config.credentials_file else {
        if let Err(why) = key_in_environment() {
            file_checker.report(DiagnosticSeverity::Error, "credentials_file", why, CREDENTIALS);
        }
        return file_checker.diagnostics;
    };
    let text = file_checker.read("credentials_file", path, FileSensitivity::Private, CREDENTIALS);
    if let Some(Err(why)) = text.map(|text| key_in_file(&text)) {
        file_checker.report(
            DiagnosticSeverity::Error,
            "credentials_file",
            format!("{} {why}", path.display()),
            CREDENTIALS,
        );
    }
    file_checker.diagnostics
}

/// Checks the bucket at the S3 server. If that does not respond, it is only a warning, because Stentor can start
/// without it. `root` is the whole file.
pub(super) fn probe_bucket(config: &S3Config, root: &ConfigTable) -> Option<ConfigDiagnostic> {
    let has_chosen = root.node(&["s3", "delete_versions"]).is_some();
    let (severity, message, allowed) = match check_bucket(config.open().ok()??) {
        Ok(false) => return None,
        Ok(true) if has_chosen => return None,
        Ok(true) => {
            let message = "keeps each deleted or expired file as an old version; only an erasure deletes those. Set \
                           s3.delete_versions = true, or to false if you want them or a lifecycle rule deletes them";
            (DiagnosticSeverity::Warning, message.to_owned(), "")
        }
        Err(error @ BucketError::Unavailable { .. }) => (DiagnosticSeverity::Warning, error.to_string(), ""),
        Err(error @ BucketError::Rejected { .. }) => (
            DiagnosticSeverity::Error,
            error.to_string(),
            "an existing bucket in which the access key can list, read, write and delete",
        ),
        Err(error @ BucketError::WrongRegion { .. }) => {
            (DiagnosticSeverity::Error, error.to_string(), "the region of the bucket, and its endpoint")
        }
    };
    let setting = "s3.bucket".to_owned();
    Some(ConfigDiagnostic {
        severity,
        location: SourceLocation::Whole,
        setting,
        message,
        allowed: allowed.to_owned(),
    })
}

/// The name of a bucket or a region.
struct S3NameRule;

impl ValueRule<String> for S3NameRule {
    fn allowed(&self) -> String {
        "1 to 63 letters, digits, dots, - and _".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        // The name is a part of a path, where single dots have another meaning.
        let is_name = (1..=63).contains(&text.len()) && text.bytes().all(is_plain) && !text.starts_with('.');
        if !is_name {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        is_name.then(|| text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// The address of an S3 server.
struct S3EndpointRule;

impl ValueRule<String> for S3EndpointRule {
    fn allowed(&self) -> String {
        "https:// or http://, a host and an optional port, such as \"https://s3.example.org\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let endpoint = endpoint(text);
        if endpoint.is_none() {
            // Some programs accept an access key before the host.
            let what = if text.contains('@') { "has an @".to_owned() } else { format!("is {text:?}") };
            reader.report(&node.location, what, self.allowed());
        }
        endpoint
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

fn endpoint(text: &str) -> Option<String> {
    let text = text.trim_end_matches('/');
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-.".contains(&byte);
    let is_name = |name: &str| name.len() <= 253 && name.bytes().all(is_plain);
    is_http_origin(text, is_name).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_is_a_host_with_a_scheme() {
        let check = |text: &str, expected: Option<&str>| {
            assert_eq!(endpoint(text).as_deref(), expected, "{text}");
        };
        check("https://s3.example.org/", Some("https://s3.example.org"));
        check("http://127.0.0.1:3900", Some("http://127.0.0.1:3900"));
        check("http://[::1]:3900", Some("http://[::1]:3900"));
        for wrong in [
            "s3.example.org",
            "https://",
            "https://a:0",
            "https://a:b",
            "https://id:secret@a",
            "https://a/bucket",
            "http://[a]",
            "ftp://a",
        ] {
            check(wrong, None);
        }
    }
}
