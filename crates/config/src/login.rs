//! `[host.login]`: the provider that checks the logins of a domain.

use std::path::Path;

use stentor_logins::{
    HttpLoginProtocol, HttpLoginSettings, JwtSettings, LoginProvider, LoginProviderKind, LoginSettings,
};

use super::certificate::{FileChecker, FileSensitivity};
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use super::rule::{ChoiceRule, IntegerRule, ListSettingRule, OptionalRule, PathRule, TextRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SectionRule, SettingSpec, ValueRule, live};
use super::tree::{ConfigNode, ConfigTable, ConfigValue};
use super::{Config, HostConfig, RegistrationPolicy, declared_release};

const PROVIDERS: &[(&str, LoginProviderKind)] = &[
    ("local", LoginProviderKind::Local),
    ("ldap", LoginProviderKind::Ldap),
    ("jwt", LoginProviderKind::Jwt),
    ("http", LoginProviderKind::Http),
];

const fn seconds(max: u64) -> IntegerRule {
    IntegerRule { min: 1, max, unit: "seconds" }
}

impl ConfigSection for LoginSettings {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("provider", &FieldBinding(|settings: &mut Self| &mut settings.provider, ChoiceRule(PROVIDERS))),
        live(
            "authority",
            &FieldBinding(|settings: &mut Self| &mut settings.authority, OptionalRule(PathRule)),
        ),
        live(
            "timeout_seconds",
            &FieldBinding(|settings: &mut Self| &mut settings.timeout_seconds, seconds(120)),
        ),
        live(
            "calls_max",
            &FieldBinding(
                |settings: &mut Self| &mut settings.calls_max,
                IntegerRule { min: 1, max: 1_024, unit: "calls" },
            ),
        ),
        live(
            "recheck_seconds",
            &FieldBinding(|settings: &mut Self| &mut settings.recheck_seconds, seconds(24 * 3_600)),
        ),
        live("ldap", &FieldBinding(|settings: &mut Self| &mut settings.ldap, SectionRule)),
        live("jwt", &FieldBinding(|settings: &mut Self| &mut settings.jwt, SectionRule)),
        live("http", &FieldBinding(|settings: &mut Self| &mut settings.http, SectionRule)),
    ];
    const IGNORED: &'static [&'static str] = &[declared_release::KEY];
}

impl ConfigSection for JwtSettings {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live(
            "secret_file",
            &FieldBinding(|settings: &mut Self| &mut settings.secret_file, OptionalRule(PathRule)),
        ),
        live("key_file", &FieldBinding(|settings: &mut Self| &mut settings.key_file, OptionalRule(PathRule))),
        live(
            "jwks_url",
            &FieldBinding(|settings: &mut Self| &mut settings.jwks_url, OptionalRule(ProviderUrlRule)),
        ),
        live("issuer", &FieldBinding(|settings: &mut Self| &mut settings.issuer, OptionalRule(TextRule))),
        live("audience", &FieldBinding(|settings: &mut Self| &mut settings.audience, OptionalRule(TextRule))),
        live("user_claim", &FieldBinding(|settings: &mut Self| &mut settings.user_claim, TextRule)),
        live(
            "name_suffix",
            &FieldBinding(|settings: &mut Self| &mut settings.name_suffix, OptionalRule(TextRule)),
        ),
        live(
            "required_claims",
            &FieldBinding(
                |settings: &mut Self| &mut settings.required_claims,
                ListSettingRule { item: RequiredClaimRule, min: 0, max: 16 },
            ),
        ),
        live("id_claim", &FieldBinding(|settings: &mut Self| &mut settings.id_claim, OptionalRule(TextRule))),
        live(
            "session_seconds",
            &FieldBinding(|settings: &mut Self| &mut settings.session_seconds, seconds(365 * 24 * 3_600)),
        ),
    ];
}

const PROTOCOLS: &[(&str, HttpLoginProtocol)] =
    &[("json", HttpLoginProtocol::Json), ("mongooseim", HttpLoginProtocol::MongooseIm)];

impl ConfigSection for HttpLoginSettings {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("url", &FieldBinding(|settings: &mut Self| &mut settings.url, OptionalRule(ProviderUrlRule))),
        live("protocol", &FieldBinding(|settings: &mut Self| &mut settings.protocol, ChoiceRule(PROTOCOLS))),
        live(
            "secret_file",
            &FieldBinding(|settings: &mut Self| &mut settings.secret_file, OptionalRule(PathRule)),
        ),
    ];
}

/// The name of a claim, and the value that it must have.
struct RequiredClaimRule;

impl ValueRule<(String, String)> for RequiredClaimRule {
    fn allowed(&self) -> String {
        "NAME=VALUE pairs, such as \"groups=chat\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<(String, String)> {
        let text = reader.expect_text(node, || self.allowed())?;
        let parts =
            text.split_once('=').map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()));
        let parts = parts.filter(|(name, value)| !name.is_empty() && !value.is_empty());
        if parts.is_none() {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        parts
    }

    fn format_value(&self, (name, value): &(String, String)) -> String {
        format!("{name}={value}")
    }
}

/// The address of a provider. The log shows it, so it may have no password.
struct ProviderUrlRule;

impl ValueRule<String> for ProviderUrlRule {
    fn allowed(&self) -> String {
        "a URL that begins with https:// or http://, without a user name or a password".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let is_valid = stentor_logins::is_service_url(text);
        if !is_valid {
            reader.report(&node.location, "is not a valid URL".to_owned(), self.allowed());
        }
        is_valid.then(|| text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

impl HostConfig {
    /// If the host has a provider, turns registration off, and reports the settings in `written` that would bypass it.
    pub(super) fn apply_provider_constraints(&mut self, written: &ConfigNode, reader: &mut ConfigReader) {
        if let Some(login) = written.get("login") {
            reader.within("login", |reader| report_unused(login, reader));
        }
        if !self.login.has_provider() {
            return;
        }
        if self.login.provider == LoginProviderKind::Ldap
            && let Some(login) = written.get("login")
        {
            reader.within("login", |reader| super::ldap::check(&self.login.ldap, login, reader));
        }
        let is_wrong = [
            ("registration", self.registration != RegistrationPolicy::Off),
            ("users_invite", self.users_invite),
            ("client_authorities", self.client_authorities.is_some()),
        ];
        for (key, node) in
            is_wrong.iter().filter(|(_, is)| *is).filter_map(|(key, _)| Some((key, written.get(key)?)))
        {
            let what = "would admit users who are unknown to login.provider".to_owned();
            reader.within(key, |reader| {
                reader.report(
                    &node.location,
                    what,
                    "only without login.provider, so remove this line".to_owned(),
                )
            });
        }
        self.registration = RegistrationPolicy::Off;
    }
}

/// Reports the tables of unused providers. If `provider` is set explicitly, the operator has chosen, and may keep
/// such a table for later.
fn report_unused(login: &ConfigNode, reader: &mut ConfigReader) {
    let chosen = login.get("provider");
    for (name, _) in PROVIDERS.iter().filter(|(name, _)| chosen.and_then(ConfigNode::text) != Some(name)) {
        let has_settings = |table: &&ConfigNode| matches!(&table.value, ConfigValue::Table(table) if !table.entries.is_empty());
        let Some(table) = login.get(name).filter(has_settings) else { continue };
        reader.diagnostics.push(ConfigDiagnostic {
            severity: if chosen.is_some() { DiagnosticSeverity::Warning } else { DiagnosticSeverity::Unused },
            location: table.location.clone(),
            setting: format!("{}.{name}", reader.current_setting()),
            message: format!(
                "has no effect without the line provider = \"{name}\" in {}",
                reader.current_setting()
            ),
            allowed: String::new(),
        });
    }
}

/// Makes the paths independent of the current folder.
pub(super) fn resolve(login: &mut LoginSettings, base: &Path) {
    let paths = [
        &mut login.authority,
        &mut login.ldap.bind_password_file,
        &mut login.jwt.secret_file,
        &mut login.jwt.key_file,
        &mut login.http.secret_file,
    ];
    for path in paths.into_iter().flatten() {
        *path = base.join(&path);
    }
}

/// Returns the errors that keep a provider from being built. `root` is the configuration as it is written.
pub(super) fn check_files(config: &Config, root: &ConfigTable) -> Vec<ConfigDiagnostic> {
    let hosts = config.hosts.iter().enumerate().map(|(index, host)| ("host", index, host));
    let profiles =
        config.profiles.iter().enumerate().map(|(index, profile)| ("profile", index, &profile.settings));
    let mut diagnostics = Vec::new();
    for (list, index, host) in hosts.chain(profiles).filter(|(.., host)| host.login.has_provider()) {
        let written = root.get(list).and_then(|list| list.item(index)?.get("login"));
        diagnostics.extend(check_provider(&host.login, &format!("{list}.{index}.login"), written));
    }
    diagnostics
}

fn check_provider(login: &LoginSettings, name: &str, written: Option<&ConfigNode>) -> Vec<ConfigDiagnostic> {
    let secret = match login.provider {
        LoginProviderKind::Ldap => {
            login.ldap.bind_password_file.as_ref().map(|path| ("ldap", "bind_password_file", path))
        }
        LoginProviderKind::Jwt => login.jwt.secret_file.as_ref().map(|path| ("jwt", "secret_file", path)),
        LoginProviderKind::Http => login.http.secret_file.as_ref().map(|path| ("http", "secret_file", path)),
        LoginProviderKind::Local => None,
    };
    if let Some((table, key, path)) = secret {
        let name = format!("{name}.{table}");
        let mut file_checker = FileChecker::new(&name, written.and_then(|written| written.get(table)));
        file_checker.read(key, path, FileSensitivity::Private, "a file whose first line is the secret");
        if !file_checker.diagnostics.is_empty() {
            return file_checker.diagnostics;
        }
    }
    let mut file_checker = FileChecker::new(name, written);
    if let Err(why) = LoginProvider::new(login) {
        file_checker.report(DiagnosticSeverity::Error, "provider", format!("cannot be used: {why}"), "");
    }
    file_checker.diagnostics
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn provider_errors_are_reported() {
        let folder = tempfile::tempdir().expect("a folder");
        for (host, login, expected) in [
            ("", "'jwt'", "host.0.login.provider: cannot be used: login.jwt needs exactly one of"),
            ("", "'jwt'\njwt.jwks_url = 'https://a.example/'", "jwks_url needs issuer and audience"),
            (
                "",
                "'jwt'\njwt.secret_file = 'hunter2'",
                "host.0.login.jwt.secret_file: refers to a file that cannot be read",
            ),
            ("", "'http'", "login.http.url is not set"),
            (
                "",
                "'http'\nhttp.url = 'https://a:hunter2@a.example/'",
                "host.0.login.http.url: is not a valid URL",
            ),
            ("registration = 'open'", "'http'", "host.0.registration: would admit users"),
        ] {
            let file = folder.path().join("stentor.toml");
            let text =
                format!("[[host]]\ndomain = 'example.org'\n{host}\n[host.login]\nprovider = {login}\n");
            std::fs::write(&file, &text).expect("written");
            let message =
                Config::load(&file, &[], std::time::SystemTime::now()).expect_err(&text).to_string();
            assert!(message.contains(expected) && !message.contains("hunter2"), "{message}");
        }
    }

    #[test]
    fn table_of_an_unused_provider_is_reported() {
        let parse = |login: &str| {
            let text = format!("[[host]]\ndomain = 'example.org'\n[host.login]\n{login}\n");
            let loaded = Config::parse(Path::new("s.toml"), &text, &[]);
            let warnings = loaded.unwrap().warnings;
            (
                warnings.lines().concat(),
                warnings.list().iter().any(|warning| warning.severity == DiagnosticSeverity::Unused),
            )
        };
        for (name, line) in
            [("ldap", "base = 'dc=a'"), ("jwt", "issuer = 'a'"), ("http", "protocol = 'json'")]
        {
            let hint = format!("provider = \"{name}\"");
            for (chosen, fails_check) in [("", true), ("provider = 'local'\n", false)] {
                let (message, is_unused) = parse(&format!("{chosen}{name}.{line}"));
                assert_eq!((message.contains(&hint), is_unused), (true, fails_check), "{message}");
            }
            assert_eq!(parse(&format!("[host.login.{name}]")), (String::new(), false));
        }
    }
}
