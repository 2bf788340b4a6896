//! `written_for`, with which scripts, webhooks and login providers named their release up to 0.5.0. It has no effect.
//! The files of 0.5.0 have it, so it is accepted until the release after this one.

use super::Config;
use super::certificate::FileChecker;
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use super::tree::{ConfigNode, ConfigTable};

/// The name of the setting, and of the script's variable.
pub(super) const KEY: &str = "written_for";

/// The releases that have behaved differently.
const EARLIER_RELEASES: [&str; 3] = ["0.1", "0.2", "0.3"];

/// The value as a member of 0.5.0 compares it with its own.
pub(super) fn compared_value(release: &str) -> &str {
    if EARLIER_RELEASES.contains(&release) { release } else { "0.3" }
}

fn advice(release: Option<&str>) -> String {
    match release {
        Some(release) if EARLIER_RELEASES.contains(&release) => format!(
            "no longer keeps the behaviour of {release}. Follow the step \"If a program has `{KEY}` below 0.4\" in \
             CHANGELOG.md, and then remove the line"
        ),
        _ => "has no effect, so you can remove the line".to_owned(),
    }
}

/// Returns a warning for each declaration. Only `stentor check` shows them, since the server runs well with the line.
pub(super) fn check(config: &Config, root: &ConfigTable) -> Vec<ConfigDiagnostic> {
    let mut diagnostics = Vec::new();
    let mut warn = |name: &str, table: Option<&ConfigNode>, key: &str, message: String| {
        let mut file_checker = FileChecker::new(name, table);
        file_checker.report(DiagnosticSeverity::Warning, key, message, "");
        diagnostics.extend(file_checker.diagnostics);
    };
    let tables = |list: &'static str| (0..).map_while(move |index| root.get(list)?.item(index)).enumerate();
    let webhooks = tables("webhook").map(|(index, table)| (format!("webhook.{index}"), Some(table)));
    let logins = ["host", "profile"].into_iter().flat_map(|list| {
        tables(list).map(move |(index, table)| (format!("{list}.{index}.login"), table.get("login")))
    });
    for (name, table) in webhooks.chain(logins) {
        if let Some(node) = table.and_then(|table| table.get(KEY)) {
            warn(&name, table, KEY, advice(node.text()));
        }
    }
    for ((index, table), script) in tables("script").zip(&config.scripts) {
        if let Ok(compiled) = script.compile()
            && let Some(release) = &compiled.manifest.declared_release
        {
            let message = format!("{}: {KEY} {}", script.file_name(), advice(Some(release)));
            warn(&format!("script.{index}"), Some(table), "file", message);
        }
    }
    diagnostics
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use sha2::{Digest, Sha256};

    use super::*;
    use crate::{SharedSettings, tree};

    const HOST: &str = "[[host]]\ndomain = 'a.example'\n";
    const WEBHOOK: &str = "[[webhook]]\nname = 'w'\nurl = 'https://b.example'\nsecret_file = 's'\n";

    fn parse(text: &str) -> Config {
        let loaded = Config::parse(Path::new("s.toml"), text, &[]).unwrap();
        assert!(!loaded.warnings.to_string().contains(KEY), "{}", loaded.warnings);
        loaded.config
    }

    #[test]
    fn setting_is_accepted_and_only_the_check_names_it() {
        for (section, name) in [
            (WEBHOOK, "webhook.0"),
            ("[host.login]\n", "host.0.login"),
            ("[[profile]]\nlogin.", "profile.0.login"),
        ] {
            for (release, expected) in
                [("0.3", "CHANGELOG.md"), ("0.4", "has no effect"), ("0.5", "has no effect")]
            {
                let text = format!("{HOST}{section}{KEY} = '{release}'");
                let found = check(&parse(&text), &tree::parse(&text).0);
                let [warning] = &found[..] else { panic!("{text}: {found:?}") };
                assert_eq!(warning.setting, format!("{name}.{KEY}"));
                assert!(warning.message.contains(expected), "{text}: {warning:?}");
            }
        }
    }

    /// A member of 0.5.0 warns if it gets another digest than its own.
    #[test]
    fn member_sends_the_digest_of_0_5_and_does_not_compare_it() {
        let digest = |text: &str| u64::from_be_bytes(Sha256::digest(text)[..8].try_into().unwrap());
        let shared = |line: &str| SharedSettings::new(&parse(&format!("{HOST}{WEBHOOK}{line}")));
        for (release, sent) in [("0.2", "0.2"), ("0.3", "0.3"), ("0.4", "0.3"), ("0.5", "0.3")] {
            let settings = shared(&format!("{KEY} = '{release}'"));
            let digests: BTreeMap<String, u64> =
                serde_json::from_value(serde_json::to_value(&settings).unwrap()).unwrap();
            assert_eq!(digests[&format!("webhook.w.{KEY}")], digest(&format!("{sent} {}\n", digest(""))));
            assert!(settings.names().eq(shared("").names()));
        }
    }
}
