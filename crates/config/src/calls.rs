//! `[calls]`: the STUN and TURN servers for clients (XEP-0215).

use std::fmt;
use std::num::NonZeroU16;
use std::path::PathBuf;

use super::rule::{ListSettingRule, OptionalRule, PathRule, split_host_port};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, restart};
use super::tree::ConfigNode;

/// Servers for calls.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallsConfig {
    /// The STUN and TURN servers that are announced to clients (XEP-0215).
    pub servers: Vec<CallServerConfig>,
    /// The file with the shared secret from which the server derives TURN passwords for clients.
    pub secret_file: Option<PathBuf>,
}

/// A server for calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallServerConfig {
    /// The URI scheme: `stun`, `stuns`, `turn` or `turns`.
    pub kind: &'static str,
    /// The host name or IP address of the STUN or TURN server.
    pub host: String,
    /// The port of the STUN or TURN server.
    pub port: u16,
    /// The transport protocol: `udp` or `tcp`.
    pub transport: &'static str,
}

/// Writes the server's URI.
impl fmt::Display for CallServerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, host, port, transport } = self;
        write!(f, "{kind}:{host}:{port}?transport={transport}")
    }
}

const SERVERS: ListSettingRule<CallUriRule> = ListSettingRule { item: CallUriRule, min: 0, max: 16 };

impl ConfigSection for CallsConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("servers", &FieldBinding(|config: &mut Self| &mut config.servers, SERVERS)),
        restart(
            "secret_file",
            &FieldBinding(|config: &mut Self| &mut config.secret_file, OptionalRule(PathRule)),
        ),
    ];
}

/// The URI of a server (RFC 7064, RFC 7065).
struct CallUriRule;

impl ValueRule<CallServerConfig> for CallUriRule {
    fn allowed(&self) -> String {
        "URIs such as \"stun:turn.example.org\" or \"turn:turn.example.org:3478?transport=udp\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<CallServerConfig> {
        let text = reader.expect_text(node, || self.allowed())?;
        let server = parse_call_server(text);
        if server.is_none() {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        server
    }

    fn format_value(&self, value: &CallServerConfig) -> String {
        value.to_string()
    }
}

fn parse_call_server(text: &str) -> Option<CallServerConfig> {
    let (kind, rest) = text.split_once(':')?;
    // The scheme, its usual port and transport.
    let (kind, port, transport) = match kind {
        "stun" => ("stun", 3478, "udp"),
        "stuns" => ("stuns", 5349, "tcp"),
        "turn" => ("turn", 3478, "udp"),
        "turns" => ("turns", 5349, "tcp"),
        _ => return None,
    };
    let (location, transport) = match rest.split_once("?transport=") {
        None => (rest, transport),
        Some((location, "udp")) => (location, "udp"),
        Some((location, "tcp")) => (location, "tcp"),
        Some(_) => return None,
    };
    let (host, other_port) = split_host_port(location)?;
    let port = other_port.map_or(port, NonZeroU16::get);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-.:".contains(&byte);
    let is_host = !host.is_empty() && host.len() <= 253 && host.bytes().all(is_plain);
    is_host.then(|| CallServerConfig { kind, host: host.to_owned(), port, transport })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_call_server_uri_is_refused() {
        let check = |text: &str, expected: Option<&str>| {
            let server = parse_call_server(text).map(|server| CallUriRule.format_value(&server));
            assert_eq!(server.as_deref(), expected, "{text}");
        };
        check("stun:turn.example.org", Some("stun:turn.example.org:3478?transport=udp"));
        check("turns:turn.example.org", Some("turns:turn.example.org:5349?transport=tcp"));
        check("turn:192.0.2.1:3479?transport=tcp", Some("turn:192.0.2.1:3479?transport=tcp"));
        check("turn:[2001:db8::7]:3479", Some("turn:2001:db8::7:3479?transport=udp"));
        for wrong in [
            "turn.example.org",
            "http://turn.example.org",
            "turn:",
            "turn:a:0",
            "turn:a?transport=sctp",
            "turn:a b",
        ] {
            check(wrong, None);
        }
    }
}
