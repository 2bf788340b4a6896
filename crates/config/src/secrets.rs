//! Checks the files with secrets that the server shares with other programs: the database, components and TURN
//! servers. Also those with the secrets for stored keys, and with the authorities for the certificates of other servers.

use std::path::Path;

use super::Config;
use super::certificate::{Check, Content};
use super::mistake::{Mistake, Severity};
use super::tree::{Table, Value};

/// The mistakes in these files. `root` is the configuration as it is written.
pub(super) fn check(config: &Config, root: &Table) -> Vec<Mistake> {
    let mut mistakes = Vec::new();
    if let Some(path) = config.store.password_file.as_deref().filter(|_| config.store.engine.is_shared()) {
        let mut check = Check::new("store", root.get("store"));
        let allowed = "a file whose first line is the password";
        check_line(&mut check, "password_file", path, Content::Private, allowed);
        mistakes.extend(check.mistakes);
    }
    if let Some(path) = &config.tls.secret_file {
        let mut check = Check::new("tls", root.get("tls"));
        check.keys("secret_file", path);
        mistakes.extend(check.mistakes);
    }
    if config.acme.directory.is_some() && config.acme.authority.is_some() {
        let mut check = Check::new("acme", root.get("acme"));
        check.authorities("authority", config.acme.authority.as_slice());
        mistakes.extend(check.mistakes);
    }
    if config.federation.enabled {
        let mut check = Check::new("federation", root.get("federation"));
        check.authorities("authorities", &config.federation.authorities);
        mistakes.extend(check.mistakes);
    }
    let secrets = root.node(&["components", "secrets"]);
    if let Some(Value::Table(written)) = secrets.map(|node| &node.value) {
        let mut check = Check::new("components.secrets", secrets);
        for entry in &written.entries {
            let domain = stentor_xmpp::prepare_domainpart(&entry.key).ok();
            if let Some(path) = domain.and_then(|domain| config.components.secrets.get(&*domain)) {
                let allowed = "a file whose first line is the secret";
                check_line(&mut check, &entry.key, path, Content::Secret, allowed);
            }
        }
        mistakes.extend(check.mistakes);
    }
    if let Some(path) = &config.calls.secret_file {
        let mut check = Check::new("calls", root.get("calls"));
        let allowed = "a file with the secret";
        let text = check.read("secret_file", path, Content::Secret, allowed);
        if let Some(text) = text
            && let Err(why) = stentor_files::secret_line(&text)
        {
            let why = if text.trim_ascii().is_empty() { "is empty" } else { why };
            check.note(Severity::Error, "secret_file", format!("{} {why}", path.display()), allowed);
        }
        mistakes.extend(check.mistakes);
    }
    mistakes
}

/// Checks a file that has a secret in its first line.
fn check_line(check: &mut Check<'_>, key: &str, path: &Path, content: Content, allowed: &str) {
    let text = check.read(key, path, content, allowed);
    if let Some(Err(why)) = text.map(|text| stentor_files::secret_line(&text)) {
        check.note(Severity::Error, key, format!("{} {why}", path.display()), allowed);
    }
}
