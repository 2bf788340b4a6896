//! `[web]`: the public port of HTTP, for browsers, files and pages.

use std::io::Read as _;
use std::net::SocketAddr;
use std::path::PathBuf;

use stentor_files::text_reader;
use stentor_net::TrustedProxy;

use super::certificate::FileChecker;
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use super::limits::LOGO_BYTES_MAX;
use super::listen::any_address;
use super::rule::{
    BoolRule, DomainRule, IntegerRule, ListSettingRule, ListenAddressRule, OptionalRule, PathRule, TextRule,
};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, live, restart};
use super::tree::ConfigNode;
use super::urls::{page_url, public_url};

/// The public port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebConfig {
    /// The addresses to listen on. The port uses TLS with the hosts' certificates, or no TLS if there are `proxies`.
    pub listen: Vec<SocketAddr>,
    /// The reverse proxies that terminate TLS. If the list is not empty, the port is unencrypted, so only these proxies
    /// can connect.
    pub proxies: Vec<TrustedProxy>,
    /// The public URL of the port, without a trailing slash. `None` means the host's domain with the first port in
    /// `listen`.
    pub public_url: Option<String>,
    /// Further host names of the port, which the first host's certificate must cover.
    pub other_names: Vec<String>,
    /// True if users can manage their accounts at `/account/`.
    pub account: bool,
    /// The operator's name, which brands the pages that users see.
    pub name: Option<String>,
    /// The file with the operator's logo.
    pub logo: Option<PathBuf>,
    /// The URL of the operator's terms of use.
    pub terms_url: Option<String>,
    /// The directory with the files of the web chat. In the configuration file, the path is relative to `data`.
    pub chat: PathBuf,
    /// The directory for uploaded files, which cluster members must share. In the configuration file, the path is
    /// relative to `data`.
    pub uploads: PathBuf,
    /// The total storage quota for the uploads of all accounts. Zero means no limit.
    pub uploads_bytes_max: u64,
    /// The disk space that uploads must leave free. `None` derives the reserve from the size of the disk.
    pub disk_reserve_bytes: Option<u64>,
    /// The maximum number of HTTP connections for files and pages. Zero derives the limit from the stream limit.
    pub connections_max: u64,
    /// The maximum number of BOSH sessions. Zero derives the limit from the stream limit.
    pub bosh_sessions_max: u64,
    /// The maximum number of BOSH requests in flight to or from other cluster members. Zero means two per allowed BOSH
    /// session.
    pub relayed_requests_max: u64,
}

impl Default for WebConfig {
    fn default() -> Self {
        Self {
            listen: any_address(5443),
            proxies: Vec::new(),
            public_url: None,
            other_names: Vec::new(),
            account: false,
            name: None,
            logo: None,
            terms_url: None,
            chat: PathBuf::from("chat"),
            uploads: PathBuf::from("uploads"),
            uploads_bytes_max: 0,
            disk_reserve_bytes: None,
            connections_max: 0,
            bosh_sessions_max: 0,
            relayed_requests_max: 0,
        }
    }
}

pub(super) const PROXIES: ListSettingRule<ProxyAddressRule> =
    ListSettingRule { item: ProxyAddressRule, min: 0, max: 64 };
const BYTES: IntegerRule = IntegerRule { min: 0, max: 1 << 60, unit: "bytes" };

const fn number_of(unit: &'static str) -> IntegerRule {
    IntegerRule { min: 0, max: 10_000_000, unit }
}

impl ConfigSection for WebConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart(
            "listen",
            &FieldBinding(
                |config: &mut Self| &mut config.listen,
                ListSettingRule { item: ListenAddressRule, min: 0, max: 16 },
            ),
        ),
        restart("proxies", &FieldBinding(|config: &mut Self| &mut config.proxies, PROXIES)),
        restart(
            "public_url",
            &FieldBinding(|config: &mut Self| &mut config.public_url, OptionalRule(PublicUrlRule)),
        ),
        restart(
            "other_names",
            &FieldBinding(
                |config: &mut Self| &mut config.other_names,
                ListSettingRule { item: DomainRule, min: 0, max: 16 },
            ),
        ),
        restart("account", &FieldBinding(|config: &mut Self| &mut config.account, BoolRule)),
        restart("name", &FieldBinding(|config: &mut Self| &mut config.name, OptionalRule(TextRule))),
        restart("logo", &FieldBinding(|config: &mut Self| &mut config.logo, OptionalRule(PathRule))),
        restart(
            "terms_url",
            &FieldBinding(|config: &mut Self| &mut config.terms_url, OptionalRule(PageUrlRule)),
        ),
        restart("chat", &FieldBinding(|config: &mut Self| &mut config.chat, PathRule)),
        restart("uploads", &FieldBinding(|config: &mut Self| &mut config.uploads, PathRule)),
        live("uploads_bytes_max", &FieldBinding(|config: &mut Self| &mut config.uploads_bytes_max, BYTES)),
        restart(
            "disk_reserve_bytes",
            &FieldBinding(|config: &mut Self| &mut config.disk_reserve_bytes, OptionalRule(BYTES)),
        ),
        restart(
            "connections_max",
            &FieldBinding(|config: &mut Self| &mut config.connections_max, number_of("connections")),
        ),
        restart(
            "bosh_sessions_max",
            &FieldBinding(|config: &mut Self| &mut config.bosh_sessions_max, number_of("sessions")),
        ),
        restart(
            "relayed_requests_max",
            &FieldBinding(|config: &mut Self| &mut config.relayed_requests_max, number_of("requests")),
        ),
    ];
}

impl WebConfig {
    /// The beginning of the addresses for users of this domain: `https://example.org:5443`.
    pub fn url(&self, domain: &str) -> String {
        if let Some(url) = &self.public_url {
            return url.clone();
        }
        match self.default_port() {
            443 => format!("https://{domain}"),
            port => format!("https://{domain}:{port}"),
        }
    }

    /// The media type and the bytes of the logo, if there is one.
    ///
    /// # Errors
    /// The text says why the file cannot be used.
    pub fn read_logo(&self) -> Result<Option<(&'static str, Vec<u8>)>, String> {
        let Some(path) = &self.logo else { return Ok(None) };
        let bytes = stentor_files::read_binary(path, LOGO_BYTES_MAX)
            .map_err(|error| format!("{} cannot be read: {error}", path.display()))?;
        let kind = image_type(&bytes)
            .ok_or_else(|| format!("{} is not an image in a supported format", path.display()))?;
        Ok(Some((kind, bytes)))
    }

    /// Returns the error in the logo's file, if it has one.
    pub(super) fn check_logo(&self, table: Option<&ConfigNode>) -> Vec<ConfigDiagnostic> {
        let mut file_checker = FileChecker::new("web", table);
        if let Err(what) = self.read_logo() {
            file_checker.report(
                DiagnosticSeverity::Error,
                "logo",
                what,
                &format!("a PNG, SVG, JPEG or WebP image of at most {LOGO_BYTES_MAX} bytes"),
            );
        }
        file_checker.diagnostics
    }

    /// The port in addresses for users, if there is no `public_url`. A port on loopback behind a proxy is of no use to
    /// them, so they get the usual port of the proxy.
    pub(super) fn default_port(&self) -> u16 {
        let is_hidden = |address: &&SocketAddr| !self.proxies.is_empty() && address.ip().is_loopback();
        self.listen.first().filter(|address| !is_hidden(address)).map_or(443, SocketAddr::port)
    }
}

/// The media type of an image, by its content. A file's name is often wrong.
fn image_type(bytes: &[u8]) -> Option<&'static str> {
    match bytes {
        [0x89, b'P', b'N', b'G', b'\r', b'\n', ..] => Some("image/png"),
        [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some("image/webp"),
        _ => {
            let mut text = Vec::new();
            text_reader(bytes).read_to_end(&mut text).ok()?;
            String::from_utf8_lossy(&text).contains("<svg").then_some("image/svg+xml")
        }
    }
}

/// The address of a machine, or a network.
pub(super) struct ProxyAddressRule;

impl ValueRule<TrustedProxy> for ProxyAddressRule {
    fn allowed(&self) -> String {
        "IP addresses or networks, such as \"127.0.0.1\", \"2001:db8::7\" or \"172.18.0.0/16\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<TrustedProxy> {
        let text = reader.expect_text(node, || self.allowed())?;
        let proxy = TrustedProxy::parse(text);
        if proxy.is_none() {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        proxy
    }

    fn format_value(&self, value: &TrustedProxy) -> String {
        value.to_string()
    }
}

/// The rule for the base URL of public addresses.
pub(super) struct PublicUrlRule;

impl ValueRule<String> for PublicUrlRule {
    fn allowed(&self) -> String {
        "https://, a host, and an optional port and path, such as \"https://chat.example.org\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let url = public_url(text);
        if url.is_none() {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        url
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// The rule for a link to any web page.
struct PageUrlRule;

impl ValueRule<String> for PageUrlRule {
    fn allowed(&self) -> String {
        "the https:// address of a web page, such as \"https://example.org/legal#chat\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let url = page_url(text);
        if url.is_none() {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        url
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logo_keeps_its_bytes_and_gets_the_type_of_its_content() {
        let folder = tempfile::tempdir().unwrap();
        let cases: [(&str, &[u8], Option<&str>); 7] = [
            ("logo.png", b"\x89PNG\r\n\x1a\n\0\r\n", Some("image/png")),
            ("logo.jpeg", b"\xff\xd8\xff\xe0\r\n", Some("image/jpeg")),
            ("really-a-jpeg.png", b"\xff\xd8\xff\xe0", Some("image/jpeg")),
            ("logo", b"RIFF\0\0\0\0WEBPVP8 ", Some("image/webp")),
            ("logo.svg", b"\xff\xfe<\0s\0v\0g\0/\0>\0", Some("image/svg+xml")),
            ("empty.png", b"", None),
            ("error-page.png", b"<html>Not found</html>", None),
        ];
        for (name, bytes, kind) in cases {
            let path = folder.path().join(name);
            std::fs::write(&path, bytes).unwrap();
            let logo = WebConfig { logo: Some(path), ..WebConfig::default() }.read_logo();
            assert_eq!(logo.ok().flatten(), kind.map(|kind| (kind, bytes.to_vec())), "{name}");
        }
    }

    #[test]
    fn default_public_url_contains_the_host() {
        let web = |port: u16| WebConfig { listen: vec![([0, 0, 0, 0], port).into()], ..WebConfig::default() };
        assert_eq!(web(5443).url("example.org"), "https://example.org:5443");
        assert_eq!(web(443).url("example.org"), "https://example.org");
        let listen = vec![([127, 0, 0, 1], 5443).into()];
        let hidden = WebConfig {
            listen,
            proxies: TrustedProxy::parse("127.0.0.1").into_iter().collect(),
            ..WebConfig::default()
        };
        assert_eq!(hidden.url("example.org"), "https://example.org");
    }
}
