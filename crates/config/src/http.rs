//! `[http]`: health checks and metrics for operators.

use std::net::SocketAddr;

use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use super::rule::{ListSettingRule, ListenAddressRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, restart};
use super::tree::ConfigNode;

/// HTTP for operators. It is off if there is no address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpConfig {
    /// The addresses to listen on, without TLS and authentication.
    pub listen: Vec<SocketAddr>,
}

impl ConfigSection for HttpConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[restart(
        "listen",
        &FieldBinding(
            |config: &mut Self| &mut config.listen,
            ListSettingRule { item: OperatorAddressRule, min: 0, max: 16 },
        ),
    )];
}

/// An address to listen on, which only operators should be able to reach.
struct OperatorAddressRule;

impl ValueRule<SocketAddr> for OperatorAddressRule {
    fn allowed(&self) -> String {
        "addresses with a port, such as \"127.0.0.1:9100\" or \"[::1]:9100\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<SocketAddr> {
        let address = ListenAddressRule.read(node, reader)?;
        if !address.ip().is_loopback() {
            let setting = reader.current_setting();
            let message = format!("other machines can reach {address}, without encryption or a password");
            let location = node.location.clone();
            let allowed = String::new();
            reader.diagnostics.push(ConfigDiagnostic {
                severity: DiagnosticSeverity::Warning,
                location,
                setting,
                message,
                allowed,
            });
        }
        Some(address)
    }

    fn format_value(&self, value: &SocketAddr) -> String {
        value.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::super::Config;
    use std::path::Path;

    /// The errors and warnings of a section.
    fn diagnostic_lines(section: &str) -> Vec<String> {
        let host = "[[host]]\ndomain = 'example.org'\ncertificate = 'a.crt'\nkey = 'a.key'";
        match Config::parse(Path::new("s.toml"), &format!("{section}\n{host}\n"), &[]) {
            Ok(loaded) => loaded.warnings.lines(),
            Err(error) => error.to_string().lines().map(str::to_owned).collect(),
        }
    }

    #[test]
    fn insecure_listen_address_gives_a_warning() {
        let check =
            |section: &str, expected: &[&str]| assert_eq!(diagnostic_lines(section), expected, "{section}");
        check("", &[]);
        check("[http]", &[]);
        check("http.listen = ['127.0.0.1:5280', '[::1]:5280']", &[]);
        check(
            "http.listen = ['0.0.0.0:5280']",
            &[
                "s.toml:1:16: warning: http.listen: other machines can reach 0.0.0.0:5280, without encryption or a password",
            ],
        );
        check(
            "http.listen = ['127.0.0.1:5222']\n[listen]\nc2s = ['127.0.0.1:5222']",
            &[
                "s.toml:3:8: listen.c2s: 127.0.0.1:5222 conflicts with 127.0.0.1:5222 of http.listen; allowed: \
               each address and port once",
            ],
        );
        check(
            "http.listen = ['localhost']",
            &["s.toml:1:16: http.listen: is \"localhost\"; allowed: addresses with a port, such as \
               \"0.0.0.0:5222\" or \"[::]:5222\""],
        );
        check("http.port = 5280", &["s.toml:1:6: http.port: is not a known setting; allowed: listen"]);
    }
}
