//! `stentor proxy-config`: the configuration of a web server in front of the public port.

use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use clap::ValueEnum;
use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{CliError, CliOutput};
use stentor_config::{Config, HostConfig, LoadedConfig, parse_verbatim_url};
use url::Url;

/// A supported reverse proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReverseProxy {
    /// For a file in /etc/nginx/conf.d
    Nginx,
    /// For the Caddyfile
    Caddy,
    /// A complete haproxy.cfg
    Haproxy,
}

/// Prints the configuration for a reverse proxy.
pub(super) fn run(loaded: &LoadedConfig, proxy: ReverseProxy, output: &CliOutput) -> Result<(), CliError> {
    let config = &loaded.config;
    for warning in loaded.warnings.list().iter().filter(|warning| warning.setting.starts_with("web.")) {
        output.print_warning(&format!("{} {}", warning.setting, warning.message), None);
    }
    let server = address(config).map_err(|why| CliError::new(ControlErrorKind::Refused, why))?;
    let text = match proxy {
        ReverseProxy::Nginx => nginx(config, server),
        ReverseProxy::Caddy => caddy(config, server),
        ReverseProxy::Haproxy => haproxy(config, server),
    };
    output.print(&serde_json::json!({ "text": text }), |_| text.lines().map(str::to_owned).collect())
}

/// The address at which the proxy reaches the server.
fn address(config: &Config) -> Result<SocketAddr, String> {
    let web = &config.web;
    let listen = if web.proxies.is_empty() { None } else { web.listen.first() };
    let Some(&listen) = listen else {
        return Err(
            "the public port uses TLS itself. For a proxy on this machine, set this under [web], and \
             restart the server:\nlisten = [\"127.0.0.1:5443\"]\nproxies = [\"127.0.0.1\"]\npublic_url \
             = \"https://HOST\""
                .to_owned(),
        );
    };
    if web.public_url.is_some() && public_url(config).is_none() {
        return Err("web.public_url has no valid host and port; set it to a URL such as \
             \"https://chat.example.org\""
            .to_owned());
    }
    let ip = match listen.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => IpAddr::from([127, 0, 0, 1]),
        ip => ip,
    };
    Ok(SocketAddr::new(ip, listen.port()))
}

/// The addresses to which clients connect: name and port of `public_url`, or of the host. Only the first host has a
/// `public_url`, since there is one for all.
fn public_endpoints(config: &Config) -> Vec<(String, u16, &HostConfig)> {
    let Some(url) = public_url(config) else {
        return config.hosts.iter().map(|host| (host.domain.clone(), 443, host)).collect();
    };
    let name = url.host_str().unwrap_or_default();
    let port = url.port().unwrap_or(443);
    config.hosts.iter().take(1).map(|host| (name.to_owned(), port, host)).collect()
}

/// The parsed `web.public_url`. `None` if it is not set, or has an invalid host or port.
fn public_url(config: &Config) -> Option<Url> {
    parse_verbatim_url(config.web.public_url.as_deref()?)
}

/// The path of `public_url`, such as `/xmpp`. The server's own paths lack it, so the proxy removes it.
fn prefix(config: &Config) -> Option<String> {
    let url = public_url(config)?;
    let path = url.path().trim_end_matches('/');
    (!path.is_empty()).then(|| path.to_owned())
}

/// Clients look for this path at the root, whatever the prefix is (XEP-0156 2).
const HOST_META: &str = "/.well-known/host-meta";

/// The largest upload of any host.
fn body_bytes(config: &Config) -> u64 {
    config.hosts.iter().map(|host| host.upload.file_bytes_max).max().unwrap_or(0)
}

/// An absolute path, since other programs run in other folders.
fn path(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}

fn nginx(config: &Config, server: SocketAddr) -> String {
    let mut text =
        "map $http_upgrade $stentor_connection {\n    default upgrade;\n    '' close;\n}\n".to_owned();
    let locations = match prefix(config) {
        None => format!("    location / {{ proxy_pass http://{server}; }}\n"),
        Some(prefix) => format!(
            "    location {prefix}/ {{ proxy_pass http://{server}/; }}\n    \
             location {HOST_META} {{ proxy_pass http://{server}; }}\n"
        ),
    };
    for (name, port, host) in public_endpoints(config) {
        // Writing to a string cannot fail.
        let _ = write!(
            text,
            "\nserver {{\n    listen {port} ssl;\n    listen [::]:{port} ssl;\n    server_name {name};\n    \
             ssl_certificate {certificate};\n    ssl_certificate_key {key};\n    client_max_body_size {bytes};\n\n    \
             proxy_http_version 1.1;\n    proxy_set_header Host $http_host;\n    \
             proxy_set_header Upgrade $http_upgrade;\n    proxy_set_header Connection $stentor_connection;\n    \
             proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;\n    \
             proxy_set_header X-Forwarded-Proto $scheme;\n    proxy_request_buffering off;\n    \
             # A chat connection can be silent for long.\n    proxy_read_timeout 1h;\n    \
             proxy_send_timeout 1h;\n\n{locations}}}\n",
            certificate = path(&host.certificate),
            key = path(&host.key),
            bytes = body_bytes(config),
        );
    }
    text
}

fn caddy(config: &Config, server: SocketAddr) -> String {
    let mut text = "# Caddy must be able to read the files after \"tls\". With Debian's packages, it needs the group stentor:\n\
                    #     adduser caddy stentor && systemctl restart caddy\n\
                    # Reload Caddy after each renewal. Or delete the line \"tls\": then Caddy gets a certificate of its own.\n"
        .to_owned();
    let routes = match prefix(config) {
        None => format!("    reverse_proxy {server}\n"),
        Some(prefix) => format!(
            "    handle_path {prefix}/* {{\n        reverse_proxy {server}\n    }}\n    reverse_proxy {HOST_META}* {server}\n"
        ),
    };
    for (name, port, host) in public_endpoints(config) {
        let certificate = path(&host.certificate);
        let key = path(&host.key);
        let _ = write!(text, "https://{name}:{port} {{\n    tls {certificate} {key}\n{routes}}}\n");
    }
    text
}

fn haproxy(config: &Config, server: SocketAddr) -> String {
    let endpoints = public_endpoints(config);
    let mut text = "# HAProxy wants each certificate and its key in one file. Run this now, and let certbot's --deploy-hook\n\
                    # run it after stentor-certificate, followed by `systemctl reload haproxy`:\n".to_owned();
    let pem = |host: &HostConfig| format!("{}.pem", path(&host.certificate));
    for (_, _, host) in &endpoints {
        let _ = writeln!(
            text,
            "#     (umask 077 && cat {} {} > {})",
            path(&host.certificate),
            path(&host.key),
            pem(host)
        );
    }
    text.push_str(
        "defaults\n    mode http\n    timeout connect 5s\n    timeout client 2m\n    timeout server 2m\n    timeout tunnel 1h\n\n\
         frontend stentor\n",
    );
    let mut ports: Vec<u16> = endpoints.iter().map(|(_, port, _)| *port).collect();
    ports.dedup();
    let files: String = endpoints.iter().map(|(_, _, host)| format!(" crt {}", pem(host))).collect();
    for port in ports {
        let _ = writeln!(text, "    bind :{port} ssl{files} alpn http/1.1");
        let _ = writeln!(text, "    bind [::]:{port} v6only ssl{files} alpn http/1.1");
    }
    if let Some(prefix) = prefix(config) {
        let length = prefix.len();
        let _ =
            writeln!(text, "    http-request set-path %[path,bytes({length})] if {{ path_beg {prefix}/ }}");
    }
    let _ = write!(
        text,
        "    option forwardfor\n    http-request set-header X-Forwarded-Proto https\n    default_backend stentor\n\n\
         backend stentor\n    server stentor {server}\n"
    );
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(web: &str) -> Config {
        let host = "[[host]]\ndomain = 'example.org'\ncertificate = '/a.crt'\nkey = '/a.key'";
        Config::parse(Path::new("s.toml"), &format!("{host}\n[web]\n{web}"), &[])
            .expect("a configuration")
            .config
    }

    #[test]
    fn proxy_configuration_needs_trusted_proxies() {
        assert!(address(&config("")).is_err_and(|why| why.contains("proxies = [\"127.0.0.1\"]")));
    }

    #[test]
    fn proxy_listens_at_the_public_url() {
        let check = |more: &str, expected: &[&str]| {
            let config = config(&format!("listen = ['0.0.0.0:5280']\nproxies = ['127.0.0.1']\n{more}"));
            let server = address(&config).expect("an address");
            for expected in expected {
                let texts = [nginx(&config, server), caddy(&config, server), haproxy(&config, server)];
                assert!(texts.iter().any(|text| text.contains(expected)), "{expected}: {texts:?}");
            }
        };
        check(
            "",
            &[
                "listen 443 ssl;",
                "server_name example.org;",
                "proxy_pass http://127.0.0.1:5280;",
                "proxy_read_timeout 1h;",
                "https://example.org:443 {",
            ],
        );
        check(
            "public_url = 'https://chat.example.org:8443'",
            &["listen 8443 ssl;", "https://chat.example.org:8443 {", "bind :8443 ssl crt /a.crt.pem"],
        );
        check("", &["bind [::]:443 v6only ssl", "adduser caddy stentor"]);
        check(
            "public_url = 'https://example.org/xmpp/'",
            &[
                "location /xmpp/ { proxy_pass http://127.0.0.1:5280/; }",
                "handle_path /xmpp/* {",
                "set-path %[path,bytes(5)] if { path_beg /xmpp/ }",
            ],
        );
    }
}
