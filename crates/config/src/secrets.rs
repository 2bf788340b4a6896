//! Checks the files with secrets that the server shares with other programs: the database, components and TURN
//! servers. Also those with the secrets for stored keys, and with the CAs for the certificates of other servers.

use std::path::Path;

use super::Config;
use super::certificate::{FileChecker, FileSensitivity};
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use super::tree::{ConfigTable, ConfigValue};

/// Returns the diagnostics for the secret and CA files. `root` is the configuration as it is written.
pub(super) fn check(config: &Config, root: &ConfigTable) -> Vec<ConfigDiagnostic> {
    let mut diagnostics = Vec::new();
    if config.store.engine.is_shared()
        && let Some(path) = config.store.password_file.as_deref()
    {
        let mut file_checker = FileChecker::new("store", root.get("store"));
        let allowed = "a file whose first line is the password";
        check_line(&mut file_checker, "password_file", path, FileSensitivity::Private, allowed);
        diagnostics.extend(file_checker.diagnostics);
    }
    if let Some(path) = &config.tls.secret_file {
        let mut file_checker = FileChecker::new("tls", root.get("tls"));
        file_checker.check_gossip_keys("secret_file", path);
        diagnostics.extend(file_checker.diagnostics);
    }
    if config.acme.directory.is_some() && config.acme.authority.is_some() {
        let mut file_checker = FileChecker::new("acme", root.get("acme"));
        file_checker.check_ca_files("authority", config.acme.authority.as_slice());
        diagnostics.extend(file_checker.diagnostics);
    }
    if config.federation.enabled {
        let mut file_checker = FileChecker::new("federation", root.get("federation"));
        file_checker.check_ca_files("authorities", &config.federation.authorities);
        diagnostics.extend(file_checker.diagnostics);
    }
    let secrets = root.node(&["components", "secrets"]);
    if let Some(ConfigValue::Table(written)) = secrets.map(|node| &node.value) {
        let mut file_checker = FileChecker::new("components.secrets", secrets);
        for entry in &written.entries {
            let domain = stentor_xmpp::prepare_domainpart(&entry.key).ok();
            if let Some(path) = domain.and_then(|domain| config.components.secrets.get(&*domain)) {
                let allowed = "a file whose first line is the secret";
                check_line(&mut file_checker, &entry.key, path, FileSensitivity::Secret, allowed);
            }
        }
        diagnostics.extend(file_checker.diagnostics);
    }
    if let Some(path) = &config.calls.secret_file {
        let mut file_checker = FileChecker::new("calls", root.get("calls"));
        let allowed = "a file with the secret";
        let text = file_checker.read("secret_file", path, FileSensitivity::Secret, allowed);
        if let Some(text) = text
            && let Err(why) = stentor_files::parse_secret_line(&text)
        {
            let why = if text.trim_ascii().is_empty() { "is empty" } else { why };
            file_checker.report(
                DiagnosticSeverity::Error,
                "secret_file",
                format!("{} {why}", path.display()),
                allowed,
            );
        }
        diagnostics.extend(file_checker.diagnostics);
    }
    diagnostics
}

/// Checks a file that has a secret in its first line.
fn check_line(
    file_checker: &mut FileChecker<'_>,
    key: &str,
    path: &Path,
    sensitivity: FileSensitivity,
    allowed: &str,
) {
    let text = file_checker.read(key, path, sensitivity, allowed);
    if let Some(Err(why)) = text.map(|text| stentor_files::parse_secret_line(&text)) {
        file_checker.report(DiagnosticSeverity::Error, key, format!("{} {why}", path.display()), allowed);
    }
}
