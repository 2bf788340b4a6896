//! `[acme]`: the certificate authority from which the server orders certificates (RFC 8555).

use std::net::SocketAddr;
use std::path::PathBuf;

use super::Config;
use super::host::HostConfig;
use super::listen::{ADDRESSES, any_address};
use super::rule::{BoolRule, ContactUriRule, IntegerRule, ListSettingRule, OptionalRule, PathRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, restart};
use super::tree::{ConfigNode, ConfigTable};

/// The settings for ordering certificates by ACME. Without a `directory`, the server opens no port for ACME, and
/// contacts no CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeConfig {
    /// The URL of the CA's ACME directory.
    pub directory: Option<String>,
    /// True if the operator agrees to the CA's terms of service.
    pub terms_agreed: bool,
    /// The operator's contact addresses, which are registered with the CA.
    pub contact: Vec<String>,
    /// The addresses that serve HTTP-01 challenges, over plain HTTP.
    pub listen: Vec<SocketAddr>,
    /// The PEM file with the CAs to trust for the ACME directory's TLS certificate. `None` means the system's CAs.
    pub authority: Option<PathBuf>,
    /// The maximum number of certificate orders per hour, for the whole cluster.
    pub orders_per_hour_max: u64,
}

impl Default for AcmeConfig {
    fn default() -> Self {
        Self {
            directory: None,
            terms_agreed: false,
            contact: Vec::new(),
            listen: any_address(80),
            authority: None,
            orders_per_hour_max: 90,
        }
    }
}

impl ConfigSection for AcmeConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart(
            "directory",
            &FieldBinding(|acme: &mut Self| &mut acme.directory, OptionalRule(AcmeDirectoryRule)),
        ),
        restart("terms_agreed", &FieldBinding(|acme: &mut Self| &mut acme.terms_agreed, BoolRule)),
        restart(
            "contact",
            &FieldBinding(
                |acme: &mut Self| &mut acme.contact,
                ListSettingRule { item: ContactUriRule, min: 0, max: 8 },
            ),
        ),
        restart("listen", &FieldBinding(|acme: &mut Self| &mut acme.listen, ADDRESSES)),
        restart("authority", &FieldBinding(|acme: &mut Self| &mut acme.authority, OptionalRule(PathRule))),
        restart(
            "orders_per_hour_max",
            &FieldBinding(
                |acme: &mut Self| &mut acme.orders_per_hour_max,
                IntegerRule { min: 1, max: 3_600_000, unit: "orders" },
            ),
        ),
    ];
}

impl AcmeConfig {
    /// The addresses that the server listens on.
    pub fn addresses(&self) -> &[SocketAddr] {
        if self.directory.is_some() { &self.listen } else { &[] }
    }
}

/// RFC 8555 6.1: ACME needs HTTPS.
struct AcmeDirectoryRule;

impl ValueRule<String> for AcmeDirectoryRule {
    fn allowed(&self) -> String {
        "a URL that begins with https://, of at most 500 bytes".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let is_url = text.strip_prefix("https://").is_some_and(|rest| !rest.is_empty())
            && text.len() <= 500
            && text.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_url {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        is_url.then(|| text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// Reports settings that ordering needs, and that are missing.
pub(super) fn check(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    if root.node(&["acme", "directory"]).is_none() {
        let profiles = config.profiles.iter().map(|profile| &profile.settings);
        if config.hosts.iter().chain(profiles).any(|host: &HostConfig| host.acme) {
            let what = "is not set, but a host or a profile has acme = true";
            reader.report_at(root, &["acme", "directory"], what, "the URL of a CA's ACME directory");
        }
        return;
    }
    if !config.acme.terms_agreed {
        let allowed = "true, once you have read the CA's terms of service";
        reader.report_at(root, &["acme", "terms_agreed"], "is not true", allowed);
    }
    if config.acme.listen.is_empty() && config.cluster.is_none() {
        reader.report_at(
            root,
            &["acme", "listen"],
            "is empty",
            "an address that the CA can reach on port 80",
        );
    }
    if root.node(&["tls", "secret_file"]).is_none() {
        let what = "is not set, so the keys of ordered certificates cannot be stored";
        reader.report_at(root, &["tls", "secret_file"], what, "a file with a key from `stentor cluster key`");
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    const ON: &str =
        "tls.secret_file = 's'\nacme.terms_agreed = true\nacme.directory = 'https://ca.example/dir'\n";

    fn parse(text: &str, of_host: &str) -> Result<Config, String> {
        let text = format!("{text}\n[[host]]\ndomain = 'example.org'\n{of_host}");
        Config::parse(Path::new("/s.toml"), &text, &[])
            .map(|loaded| loaded.config)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn port_opens_only_with_a_directory() {
        let is_open = |text| {
            parse(text, "").unwrap().listeners().iter().any(|listener| listener.setting == "acme.listen")
        };
        assert!(is_open(ON) && !is_open("") && !is_open("acme.listen = ['127.0.0.1:80']"));
    }

    #[test]
    fn incomplete_settings_are_reported() {
        for (text, expected) in [
            (String::new(), "acme.directory: is not set, but a host"),
            (ON.replace("true", "false"), "acme.terms_agreed: is not true"),
            (ON.replace("tls.", "#"), "tls.secret_file: is not set"),
            (ON.replace("https", "http"), "acme.directory: is \"http://"),
            (ON.replace("ca.", "c a."), "acme.directory: is \"https://c a"),
            (ON.to_owned() + "acme.listen = []", "acme.listen: is empty"),
        ] {
            let message = parse(&text, "acme = true").expect_err(&text);
            assert!(message.contains(expected) && message.lines().count() == 1, "{message}");
        }
    }
}
