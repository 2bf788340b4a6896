//! All TCP ports of the server together. A default port must neither conflict with a port that the configuration
//! names, nor open a private server to other machines.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::Config;
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity, SourceLocation};
use super::rule::addresses_conflict;
use super::setting::ConfigReader;
use super::tree::ConfigTable;

/// The addresses of one setting.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct ListenerInfo {
    /// The setting's full name.
    pub setting: &'static str,
    /// The kind of peer that connects to this listener.
    pub peers: &'static str,
    /// Its addresses, at least one.
    pub addresses: Vec<SocketAddr>,
}

impl ListenerInfo {
    /// True if other machines can connect.
    pub fn is_public(&self) -> bool {
        !self.addresses.iter().all(|address| address.ip().is_loopback())
    }
}

impl Config {
    /// The TCP ports that the server opens.
    pub fn listeners(&self) -> Vec<ListenerInfo> {
        let link = self.cluster.as_ref().map(|cluster| cluster.link);
        let federated = |addresses| if self.federation.enabled { addresses } else { &[][..] };
        let all: [(_, _, &[SocketAddr]); 13] = [
            ("listen.c2s", "clients", &self.listen.c2s),
            ("listen.c2s_tls", "clients", &self.listen.c2s_tls),
            ("listen.c2s_proxied", "load balancers of clients", &self.listen.c2s_proxied),
            ("web.listen", "browsers and uploads", &self.web.listen),
            ("federation.listen", "other servers", federated(&self.federation.listen)),
            ("federation.listen_tls", "other servers", federated(&self.federation.listen_tls)),
            ("components.listen", "components", &self.components.listen),
            ("components.listen_tls", "components", &self.components.listen_tls),
            ("bytestreams.listen", "file transfers", &self.bytestreams.listen),
            ("acme.listen", "the certificate authority", self.acme.addresses()),
            ("http.listen", "health and metrics", &self.http.listen),
            ("admin.listen", "administrators", &self.admin.listen),
            ("cluster.link", "members", link.as_slice()),
        ];
        let open = all.into_iter().filter(|(.., addresses)| !addresses.is_empty());
        open.map(|(setting, peers, addresses)| ListenerInfo { setting, peers, addresses: addresses.to_vec() })
            .collect()
    }

    /// The settings whose default opens a port.
    fn default_listeners(&mut self) -> [(&'static str, &mut Vec<SocketAddr>); 5] {
        [
            ("listen.c2s", &mut self.listen.c2s),
            ("listen.c2s_tls", &mut self.listen.c2s_tls),
            ("web.listen", &mut self.web.listen),
            ("federation.listen", &mut self.federation.listen),
            ("federation.listen_tls", &mut self.federation.listen_tls),
        ]
    }
}

/// Adapts the default ports to those that `root` names.
pub(super) fn adapt_defaults(config: &mut Config, root: &ConfigTable, reader: &mut ConfigReader) {
    restrict_to_loopback(config, root);
    disable_conflicting_defaults(config, root, reader);
}

/// Warns if links lead to a port that accepts only proxies.
pub(super) fn check_proxied(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    let port = config.web.default_port();
    let links_bypass_proxy = !config.web.proxies.is_empty() && config.web.public_url.is_none() && port != 443;
    if links_bypass_proxy && let Some(proxies) = root.node(&["web", "proxies"]) {
        reader.diagnostics.push(ConfigDiagnostic {
            severity: DiagnosticSeverity::Warning,
            location: proxies.location.clone(),
            setting: "web.public_url".to_owned(),
            message: format!(
                "is not set, so links to files and invitations use the internal port {port} \
                 instead of the proxy's"
            ),
            allowed: "the proxy's address, such as \"https://example.org\"".to_owned(),
        });
    }
}

/// If clients can connect only on loopback, the ports of a section that the file lacks are on loopback too. Such a file
/// may be older than the section.
fn restrict_to_loopback(config: &mut Config, root: &ConfigTable) {
    let mut ips: Vec<_> =
        config.listen.c2s.iter().chain(&config.listen.c2s_tls).map(SocketAddr::ip).collect();
    if !ips.iter().all(IpAddr::is_loopback) {
        return;
    }
    ips.sort_unstable();
    ips.dedup();
    if ips.is_empty() {
        ips.push(Ipv4Addr::LOCALHOST.into());
    }
    let mut loopback_only = Vec::new();
    for (setting, addresses) in config.default_listeners() {
        let has_section = setting.split_once('.').is_some_and(|(section, _)| root.get(section).is_some());
        if !has_section && let Some(port) = addresses.first().map(SocketAddr::port) {
            *addresses = ips.iter().map(|ip| SocketAddr::new(*ip, port)).collect();
            loopback_only.push(setting);
        }
    }
    config.listen.loopback_only = loopback_only;
}

/// Turns off each default port that another setting names, with a warning.
fn disable_conflicting_defaults(config: &mut Config, root: &ConfigTable, reader: &mut ConfigReader) {
    let written = |setting: &str| root.node(&setting.split('.').collect::<Vec<_>>());
    let (named, unnamed): (Vec<_>, Vec<_>) =
        config.listeners().into_iter().partition(|listener| written(listener.setting).is_some());
    for (setting, addresses) in config.default_listeners() {
        let is_open = unnamed.iter().any(|listener| listener.setting == setting);
        let taken = named.iter().find_map(|other| {
            let is_taken =
                |ours: &&SocketAddr| other.addresses.iter().any(|theirs| addresses_conflict(**ours, *theirs));
            Some((other.setting, addresses.iter().find(is_taken)?.port()))
        });
        if is_open && let Some((other, port)) = taken {
            addresses.clear();
            reader.diagnostics.push(ConfigDiagnostic {
                severity: DiagnosticSeverity::Warning,
                location: written(other).map_or(SourceLocation::Whole, |node| node.location.clone()),
                setting: setting.to_owned(),
                message: format!("is disabled, because {other} uses its default port {port}"),
                allowed: "addresses with another port, or []".to_owned(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// `expected` has the first address of each listener, and then the warnings.
    #[track_caller]
    fn check(settings: &str, expected: &[&str]) {
        let text = format!("{settings}\n[[host]]\ndomain = 'example.org'\n");
        let loaded = Config::parse(Path::new("s.toml"), &text, &[]).expect("no mistake");
        let listeners = loaded.config.listeners();
        let open = listeners.iter().map(|listener| format!("{} {}", listener.setting, listener.addresses[0]));
        let warnings =
            loaded.warnings.list().iter().map(|warning| format!("{} {}", warning.setting, warning.message));
        assert_eq!(open.chain(warnings).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn private_server_stays_on_loopback() {
        let private = "listen = { c2s = ['127.0.0.2:5222'], c2s_tls = [] }";
        let c2s = "listen.c2s 127.0.0.2:5222";
        let near = ["federation.listen 127.0.0.2:5269", "federation.listen_tls 127.0.0.2:5270"];
        let far = ["federation.listen 0.0.0.0:5269", "federation.listen_tls 0.0.0.0:5270"];
        let near_web = "web.listen 127.0.0.2:5443";
        let far_web = "web.listen 0.0.0.0:5443";
        check(private, &[c2s, near_web, near[0], near[1]]);
        check(&format!("{private}\n[web]"), &[c2s, far_web, near[0], near[1]]);
        check(&format!("{private}\n[federation]"), &[c2s, near_web, far[0], far[1]]);
        check(&format!("{private}\n[web]\n[federation]"), &[c2s, far_web, far[0], far[1]]);
        check(
            "listen.c2s = ['127.0.0.2:5222']",
            &[c2s, "listen.c2s_tls 0.0.0.0:5223", far_web, far[0], far[1]],
        );
    }

    #[test]
    fn links_to_a_proxied_port_give_a_warning() {
        let settings = "listen = { c2s = ['0.0.0.0:5222'], c2s_tls = [] }\nfederation.enabled = false\nweb.proxies = ['10.0.0.1']";
        let open = ["listen.c2s 0.0.0.0:5222", "web.listen 0.0.0.0:5443"];
        let warning = "web.public_url is not set, so links to files and invitations use the internal port 5443 instead of the proxy's";
        check(settings, &[open[0], open[1], warning]);
        check(&format!("{settings}\nweb.public_url = 'https://example.org'"), &open);
    }

    #[test]
    fn port_without_tls_needs_load_balancers() {
        let listen = "federation.enabled = false\nweb.listen = []\n[listen]\nc2s = []\nc2s_tls = []\nc2s_proxied = ['10.0.0.1:5224']";
        check(&format!("{listen}\nload_balancers = ['10.0.0.9']"), &["listen.c2s_proxied 10.0.0.1:5224"]);
        for balancers in ["", "load_balancers = ['10.0.0.9']\nload_balanced = ['web']"] {
            let text = format!("{listen}\n{balancers}\n[[host]]\ndomain = 'example.org'\n");
            let diagnostics = Config::parse(Path::new("s.toml"), &text, &[]).expect_err("a mistake");
            assert!(
                diagnostics.to_string().contains("listen.c2s_proxied: accepts only load balancers"),
                "{diagnostics}"
            );
        }
    }

    #[test]
    fn default_port_is_disabled_if_another_setting_uses_it() {
        check(
            "listen = { c2s = ['0.0.0.0:5269'], c2s_tls = ['0.0.0.0:5443'] }",
            &[
                "listen.c2s 0.0.0.0:5269",
                "listen.c2s_tls 0.0.0.0:5443",
                "federation.listen_tls 0.0.0.0:5270",
                "federation.listen is disabled, because listen.c2s uses its default port 5269",
                "web.listen is disabled, because listen.c2s_tls uses its default port 5443",
            ],
        );
        check(
            "listen.c2s_tls = ['0.0.0.0:5222']\nhttp.listen = ['[::1]:5443']\nfederation.enabled = false",
            &[
                "listen.c2s_tls 0.0.0.0:5222",
                "http.listen [::1]:5443",
                "listen.c2s is disabled, because listen.c2s_tls uses its default port 5222",
                "web.listen is disabled, because http.listen uses its default port 5443",
            ],
        );
        // A port that is not opened needs no warning.
        check(
            "listen = { c2s = ['0.0.0.0:5269'], c2s_tls = [] }\nfederation.enabled = false",
            &["listen.c2s 0.0.0.0:5269", "web.listen 0.0.0.0:5443"],
        );
    }
}
