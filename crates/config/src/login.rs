//! `[host.login]`: the provider that checks the logins of a domain.

use std::path::Path;

use stentor_logins::{HttpProtocol, HttpSettings, JwtSettings, LoginSettings, Provider, ProviderKind};

use super::certificate::{Check, Content};
use super::mistake::{Mistake, Severity};
use super::rule::{File, Integer, OneOf, Optional, Several, Text};
use super::setting::{At, Component, Reader, Rule, Section, Setting, live};
use super::tree::{Node, Table, Value};
use super::{Config, HostConfig, Registration};

const PROVIDERS: &[(&str, ProviderKind)] = &[
    ("local", ProviderKind::Local),
    ("ldap", ProviderKind::Ldap),
    ("jwt", ProviderKind::Jwt),
    ("http", ProviderKind::Http),
];

const fn seconds(max: u64) -> Integer {
    Integer { min: 1, max, unit: "seconds" }
}

impl Component for LoginSettings {
    const SETTINGS: &'static [Setting<Self>] = &[
        live("provider", &At(|it: &mut Self| &mut it.provider, OneOf(PROVIDERS))),
        live("authority", &At(|it: &mut Self| &mut it.authority, Optional(File))),
        live("timeout_seconds", &At(|it: &mut Self| &mut it.timeout_seconds, seconds(120))),
        live(
            "calls_max",
            &At(|it: &mut Self| &mut it.calls_max, Integer { min: 1, max: 1_024, unit: "calls" }),
        ),
        live("recheck_seconds", &At(|it: &mut Self| &mut it.recheck_seconds, seconds(24 * 3_600))),
        live("ldap", &At(|it: &mut Self| &mut it.ldap, Section)),
        live("jwt", &At(|it: &mut Self| &mut it.jwt, Section)),
        live("http", &At(|it: &mut Self| &mut it.http, Section)),
    ];
}

impl Component for JwtSettings {
    const SETTINGS: &'static [Setting<Self>] = &[
        live("secret_file", &At(|it: &mut Self| &mut it.secret_file, Optional(File))),
        live("key_file", &At(|it: &mut Self| &mut it.key_file, Optional(File))),
        live("jwks_url", &At(|it: &mut Self| &mut it.jwks_url, Optional(ServiceUrl))),
        live("issuer", &At(|it: &mut Self| &mut it.issuer, Optional(Text))),
        live("audience", &At(|it: &mut Self| &mut it.audience, Optional(Text))),
        live("user_claim", &At(|it: &mut Self| &mut it.user_claim, Text)),
        live("name_suffix", &At(|it: &mut Self| &mut it.name_suffix, Optional(Text))),
        live(
            "required_claims",
            &At(|it: &mut Self| &mut it.required_claims, Several { item: RequiredClaim, min: 0, max: 16 }),
        ),
        live("id_claim", &At(|it: &mut Self| &mut it.id_claim, Optional(Text))),
        live("session_seconds", &At(|it: &mut Self| &mut it.session_seconds, seconds(365 * 24 * 3_600))),
    ];
}

const PROTOCOLS: &[(&str, HttpProtocol)] =
    &[("json", HttpProtocol::Json), ("mongooseim", HttpProtocol::MongooseIm)];

impl Component for HttpSettings {
    const SETTINGS: &'static [Setting<Self>] = &[
        live("url", &At(|it: &mut Self| &mut it.url, Optional(ServiceUrl))),
        live("protocol", &At(|it: &mut Self| &mut it.protocol, OneOf(PROTOCOLS))),
        live("secret_file", &At(|it: &mut Self| &mut it.secret_file, Optional(File))),
    ];
}

/// The name of a claim, and the value that it must have.
struct RequiredClaim;

impl Rule<(String, String)> for RequiredClaim {
    fn allowed(&self) -> String {
        "names with their values, such as \"groups=chat\"".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<(String, String)> {
        let text = reader.text(node, || self.allowed())?;
        let parts =
            text.split_once('=').map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()));
        let parts = parts.filter(|(name, value)| !name.is_empty() && !value.is_empty());
        if parts.is_none() {
            reader.mistake(&node.place, format!("is {text:?}"), self.allowed());
        }
        parts
    }

    fn show(&self, (name, value): &(String, String)) -> String {
        format!("{name}={value}")
    }
}

/// The address of a provider. The log shows it, so it may have no password.
struct ServiceUrl;

impl Rule<String> for ServiceUrl {
    fn allowed(&self) -> String {
        "a URL that begins with https:// or http://, without a name or a password".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        let is_valid = stentor_logins::is_service_url(text);
        if !is_valid {
            reader.mistake(&node.place, "is no such URL".to_owned(), self.allowed());
        }
        is_valid.then(|| text.to_owned())
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

impl HostConfig {
    /// With a provider, turns registration off. Reports the settings in `written` that would let people in past it.
    pub(super) fn follow_provider(&mut self, written: &Node, reader: &mut Reader) {
        if let Some(login) = written.get("login").filter(|_| !reader.is_partial) {
            reader.within("login", |reader| report_unused(login, reader));
        }
        if !self.login.has_provider() {
            return;
        }
        if let Some(login) =
            written.get("login").filter(|_| self.login.provider == ProviderKind::Ldap && !reader.is_partial)
        {
            reader.within("login", |reader| super::ldap::check(&self.login.ldap, login, reader));
        }
        let is_wrong = [
            ("registration", self.registration != Registration::Off),
            ("users_invite", self.users_invite),
            ("client_authorities", self.client_authorities.is_some()),
        ];
        for (key, node) in
            is_wrong.iter().filter(|(_, is)| *is).filter_map(|(key, _)| Some((key, written.get(key)?)))
        {
            let what = "would let people in whom login.provider does not know".to_owned();
            reader.within(key, |reader| reader.mistake(&node.place, what, "no such line".to_owned()));
        }
        self.registration = Registration::Off;
    }
}

/// Reports the tables of providers that are not asked. If `provider` is written, the operator has chosen, and may keep
/// such a table for later.
fn report_unused(login: &Node, reader: &mut Reader) {
    let chosen = login.get("provider");
    for (name, _) in PROVIDERS.iter().filter(|(name, _)| chosen.and_then(Node::text) != Some(name)) {
        let has_settings =
            |table: &&Node| matches!(&table.value, Value::Table(table) if !table.entries.is_empty());
        let Some(table) = login.get(name).filter(has_settings) else { continue };
        reader.mistakes.push(Mistake {
            severity: if chosen.is_some() { Severity::Warning } else { Severity::Unused },
            place: table.place.clone(),
            setting: format!("{}.{name}", reader.setting()),
            what: format!("has no effect without the line provider = \"{name}\" in {}", reader.setting()),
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
    paths.into_iter().flatten().for_each(|path| *path = base.join(&path));
}

/// The mistakes that keep a provider from being built. `root` is the configuration as it is written.
pub(super) fn check_files(config: &Config, root: &Table) -> Vec<Mistake> {
    let hosts = config.hosts.iter().enumerate().map(|(index, host)| ("host", index, host));
    let profiles = config.profiles.iter().enumerate().map(|(index, it)| ("profile", index, &it.settings));
    let mut mistakes = Vec::new();
    for (list, index, host) in hosts.chain(profiles).filter(|(.., host)| host.login.has_provider()) {
        let written = root.get(list).and_then(|list| list.item(index)?.get("login"));
        mistakes.extend(check_provider(&host.login, &format!("{list}.{index}.login"), written));
    }
    mistakes
}

fn check_provider(login: &LoginSettings, name: &str, written: Option<&Node>) -> Vec<Mistake> {
    let secret = match login.provider {
        ProviderKind::Ldap => {
            login.ldap.bind_password_file.as_ref().map(|path| ("ldap", "bind_password_file", path))
        }
        ProviderKind::Jwt => login.jwt.secret_file.as_ref().map(|path| ("jwt", "secret_file", path)),
        ProviderKind::Http => login.http.secret_file.as_ref().map(|path| ("http", "secret_file", path)),
        ProviderKind::Local => None,
    };
    if let Some((table, key, path)) = secret {
        let name = format!("{name}.{table}");
        let mut check = Check::new(&name, written.and_then(|written| written.get(table)));
        check.read(key, path, Content::Private, "a file whose first line is the secret");
        if !check.mistakes.is_empty() {
            return check.mistakes;
        }
    }
    let mut check = Check::new(name, written);
    if let Err(why) = Provider::new(login) {
        check.note(Severity::Error, "provider", format!("cannot be used: {why}"), "");
    }
    check.mistakes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_of_a_provider_are_named() {
        let folder = tempfile::tempdir().expect("a folder");
        for (host, login, expected) in [
            ("", "'jwt'", "host.0.login.provider: cannot be used: login.jwt needs exactly one of"),
            ("", "'jwt'\njwt.jwks_url = 'https://a.example/'", "jwks_url needs issuer and audience"),
            (
                "",
                "'jwt'\njwt.secret_file = 'hunter2'",
                "host.0.login.jwt.secret_file: names a file that cannot be read",
            ),
            ("", "'http'", "login.http.url is not set"),
            (
                "",
                "'http'\nhttp.url = 'https://a:hunter2@a.example/'",
                "host.0.login.http.url: is no such URL",
            ),
            ("registration = 'open'", "'http'", "host.0.registration: would let people in"),
        ] {
            let file = folder.path().join("stentor.toml");
            let text =
                format!("[[host]]\ndomain = 'example.org'\n{host}\n[host.login]\nprovider = {login}\n");
            std::fs::write(&file, &text).expect("written");
            let told = Config::load(&file, &[], std::time::SystemTime::now()).expect_err(&text).to_string();
            assert!(told.contains(expected) && !told.contains("hunter2"), "{told}");
        }
    }

    #[test]
    fn table_of_an_unused_provider_is_named() {
        let parse = |login: &str| {
            let text = format!("[[host]]\ndomain = 'example.org'\n[host.login]\n{login}\n");
            let loaded = Config::parse(Path::new("s.toml"), &text, &[]);
            let warnings = loaded.unwrap().warnings;
            (warnings.lines().concat(), warnings.list().iter().any(|it| it.severity == Severity::Unused))
        };
        for (name, line) in
            [("ldap", "base = 'dc=a'"), ("jwt", "issuer = 'a'"), ("http", "protocol = 'json'")]
        {
            let hint = format!("provider = \"{name}\"");
            for (chosen, fails_check) in [("", true), ("provider = 'local'\n", false)] {
                let (told, is_unused) = parse(&format!("{chosen}{name}.{line}"));
                assert_eq!((told.contains(&hint), is_unused), (true, fails_check), "{told}");
            }
            assert_eq!(parse(&format!("[host.login.{name}]")), (String::new(), false));
        }
    }
}
