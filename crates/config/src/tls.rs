//! `[tls]`: the TLS settings of all hosts. A host's certificate is in its own section.

use std::path::PathBuf;

use super::host::HostConfig;
use super::rule::{ChoiceRule, ListSettingRule, OptionalRule, PathRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, live};
use super::tree::ConfigNode;

/// A version of TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsVersion {
    /// TLS 1.2 (RFC 5246), with AEAD suites only.
    #[default]
    V1_2,
    /// TLS 1.3 (RFC 8446).
    V1_3,
}

/// TLS of all hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsConfig {
    /// The oldest TLS version that the server accepts.
    pub version_min: TlsVersion,
    /// The file with the secrets that encrypt the private keys of stored certificates. Without this file, the server
    /// cannot store certificates.
    pub secret_file: Option<PathBuf>,
    /// The ids of secrets that the operator has lost. The server ignores private keys that were encrypted with a lost
    /// secret.
    pub lost_secrets: Vec<String>,
}

impl TlsConfig {
    /// True if a host's certificate is read from its files. With a secret, the store can have it instead. Then the
    /// files need not exist.
    pub fn reads_files(&self, host: &HostConfig) -> bool {
        self.secret_file.is_none() || !host.has_no_certificate_files()
    }
}

impl ConfigSection for TlsConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live(
            "version_min",
            &FieldBinding(
                |config: &mut Self| &mut config.version_min,
                ChoiceRule(&[("1.2", TlsVersion::V1_2), ("1.3", TlsVersion::V1_3)]),
            ),
        ),
        live(
            "secret_file",
            &FieldBinding(|config: &mut Self| &mut config.secret_file, OptionalRule(PathRule)),
        ),
        live(
            "lost_secrets",
            &FieldBinding(
                |config: &mut Self| &mut config.lost_secrets,
                ListSettingRule { item: SecretIdRule, min: 0, max: 16 },
            ),
        ),
    ];
}

/// The id of a secret, as the server's messages show it.
struct SecretIdRule;

impl ValueRule<String> for SecretIdRule {
    fn allowed(&self) -> String {
        "ids of 8 lower-case hexadecimal digits".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let is_id = text.len() == 8 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        if !is_id {
            // Somebody may have written the secret itself here. No message may quote it.
            reader.report(&node.location, "is not a valid secret id".to_owned(), self.allowed());
        }
        is_id.then(|| text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}
