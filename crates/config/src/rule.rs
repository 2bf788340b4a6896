//! The rules for the values of settings.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;

use stentor_xmpp::BareJid;

use super::setting::{ConfigReader, ValuePart, ValueRule};
use super::suggest::suggestion;
use super::tree::{ConfigNode, ConfigValue};

/// A whole number, both ends included.
pub(super) struct IntegerRule {
    pub(super) min: u64,
    pub(super) max: u64,
    /// The unit of the number: "bytes", "seconds".
    pub(super) unit: &'static str,
}

impl ValueRule<u64> for IntegerRule {
    fn allowed(&self) -> String {
        format!("{} to {} {}", self.min, self.max, self.unit)
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<u64> {
        let ConfigValue::Integer(number) = node.value else {
            reader.report_wrong_type(node, self.allowed());
            return None;
        };
        let value = u64::try_from(number).ok().filter(|value| (self.min..=self.max).contains(value));
        if value.is_none() {
            reader.report(&node.location, format!("is {number}"), self.allowed());
        }
        value
    }

    fn format_value(&self, value: &u64) -> String {
        value.to_string()
    }
}

/// True or false.
pub(super) struct BoolRule;

impl ValueRule<bool> for BoolRule {
    fn allowed(&self) -> String {
        "true or false".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<bool> {
        let ConfigValue::Flag(flag) = node.value else {
            reader.report_wrong_type(node, self.allowed());
            return None;
        };
        Some(flag)
    }

    fn format_value(&self, value: &bool) -> String {
        value.to_string()
    }
}

/// One of several names.
pub(super) struct ChoiceRule<T: 'static>(pub(super) &'static [(&'static str, T)]);

impl<T: Copy + PartialEq + Sync> ValueRule<T> for ChoiceRule<T> {
    fn allowed(&self) -> String {
        let names: Vec<_> = self.0.iter().map(|(name, _)| format!("{name:?}")).collect();
        names.join(", ")
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<T> {
        let Some(text) = node.text() else {
            let message = "must be one of the allowed words, in quotes".to_owned();
            reader.report(&node.location, message, self.allowed());
            return None;
        };
        let value = self.0.iter().find(|(name, _)| *name == text).map(|(_, value)| *value);
        if value.is_none() {
            let hint = suggestion(text, self.0.iter().map(|(name, _)| *name), "\"");
            reader.report(&node.location, format!("is {text:?}{hint}"), self.allowed());
        }
        value
    }

    fn format_value(&self, value: &T) -> String {
        let name = self.0.iter().find(|(_, candidate)| candidate == value);
        name.map(|(name, _)| (*name).to_owned()).unwrap_or_default()
    }
}

/// A list of values that `item` allows, without repetitions. It has at least `min` and at most `max` entries.
pub(super) struct ListSettingRule<R> {
    pub(super) item: R,
    pub(super) min: usize,
    pub(super) max: usize,
}

impl<T: Clone + PartialEq, R: ValueRule<T>> ValueRule<Vec<T>> for ListSettingRule<R> {
    fn allowed(&self) -> String {
        format!("a list of {} to {} of: {}", self.min, self.max, self.item.allowed())
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<Vec<T>> {
        let ConfigValue::List(items) = &node.value else {
            reader.report_wrong_type(node, self.allowed());
            return None;
        };
        let mut values: Vec<T> = Vec::with_capacity(items.len().min(self.max));
        let mut is_valid = true;
        for item in items {
            match self.item.read(item, reader) {
                Some(value) if values.contains(&value) => {
                    reader.report(
                        &item.location,
                        format!("lists {} twice", self.item.format_value(&value)),
                        "each value once".to_owned(),
                    );
                    is_valid = false;
                }
                Some(value) => values.push(value),
                None => is_valid = false,
            }
        }
        if !(self.min..=self.max).contains(&items.len()) {
            reader.report(&node.location, format!("has {} entries", items.len()), self.allowed());
            return None;
        }
        is_valid.then_some(values)
    }

    fn format_value(&self, value: &Vec<T>) -> String {
        let items: Vec<_> = value.iter().map(|item| self.item.format_value(item)).collect();
        format!("[{}]", items.join(", "))
    }

    fn parts(&self, value: &Vec<T>) -> Vec<ValuePart> {
        value.iter().flat_map(|item| self.item.parts(item)).collect()
    }
}

/// A value that may be missing.
pub(super) struct OptionalRule<R>(pub(super) R);

impl<T: Clone, R: ValueRule<T>> ValueRule<Option<T>> for OptionalRule<R> {
    fn allowed(&self) -> String {
        self.0.allowed()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<Option<T>> {
        self.0.read(node, reader).map(Some)
    }

    fn format_value(&self, value: &Option<T>) -> String {
        value.as_ref().map_or_else(|| "not set".to_owned(), |value| self.0.format_value(value))
    }

    fn parts(&self, value: &Option<T>) -> Vec<ValuePart> {
        value.iter().flat_map(|value| self.0.parts(value)).collect()
    }
}

/// A path in the file system.
pub(super) struct PathRule;

impl ValueRule<PathBuf> for PathRule {
    fn allowed(&self) -> String {
        "a path".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<PathBuf> {
        let text = reader.expect_text(node, || self.allowed())?;
        // This may be the content of a private key, in place of its file name. No message may quote it.
        if text.contains("-----BEGIN") {
            reader.report(
                &node.location,
                "has the content of the file instead of its path".to_owned(),
                self.allowed(),
            );
            return None;
        }
        if text.is_empty() || text.contains('\0') {
            let what = if text.is_empty() { "is \"\"" } else { "has a NUL character" };
            reader.report(&node.location, what.to_owned(), self.allowed());
            return None;
        }
        Some(PathBuf::from(text))
    }

    fn format_value(&self, value: &PathBuf) -> String {
        value.display().to_string()
    }

    fn parts(&self, value: &PathBuf) -> Vec<ValuePart> {
        vec![ValuePart { text: String::new(), file: Some(value.clone()) }]
    }
}

/// An address to listen on. Two listeners with the same address and port are an error, wherever they are written.
pub(super) struct ListenAddressRule;

impl ValueRule<SocketAddr> for ListenAddressRule {
    fn allowed(&self) -> String {
        "addresses with a port, such as \"0.0.0.0:5222\" or \"[::]:5222\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<SocketAddr> {
        let text = reader.expect_text(node, || self.allowed())?;
        let Ok(address) = text.parse::<SocketAddr>() else {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
            return None;
        };
        let setting = reader.current_setting();
        let other = reader.addresses.iter().find(|(other, _)| addresses_conflict(*other, address));
        if let Some((other, owner)) = other {
            let what = format!("{address} conflicts with {other} of {owner}");
            reader.report(&node.location, what, "each address and port once".to_owned());
            return None;
        }
        reader.addresses.push((address, setting));
        Some(address)
    }

    fn format_value(&self, value: &SocketAddr) -> String {
        value.to_string()
    }
}

/// True if the second of two sockets could not be bound. IPv6 sockets accept no IPv4 connections here.
pub(super) fn addresses_conflict(a: SocketAddr, b: SocketAddr) -> bool {
    // Port 0 asks the system for a free one.
    a.port() == b.port()
        && a.port() != 0
        && a.is_ipv4() == b.is_ipv4()
        && (a.ip() == b.ip() || a.ip().is_unspecified() || b.ip().is_unspecified())
}

/// A domain name, prepared as in addresses (RFC 7622 3.2).
pub(super) struct DomainRule;

impl ValueRule<String> for DomainRule {
    fn allowed(&self) -> String {
        "a domain name, such as \"example.org\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        // Only a bare address without a localpart is a domain. The parser accepts more.
        let is_bare = !text.contains(['@', '/']);
        match BareJid::parse(text) {
            Ok(jid) if is_bare => Some(jid.domain().to_owned()),
            _ => {
                reader.report(&node.location, format!("is {text:?}"), self.allowed());
                None
            }
        }
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// The address of an account, prepared.
pub(super) struct AccountRule;

impl ValueRule<BareJid> for AccountRule {
    fn allowed(&self) -> String {
        "account addresses, such as \"backend@example.org\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<BareJid> {
        let text = reader.expect_text(node, || self.allowed())?;
        let account = BareJid::parse(text).ok().filter(|jid| jid.local().is_some() && !text.contains('/'));
        if account.is_none() {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        account
    }

    fn format_value(&self, value: &BareJid) -> String {
        value.to_string()
    }
}

/// Where clients are redirected: a domain or an IP address, with IPv6 in brackets. It has a port if that is not the
/// domain's usual one (RFC 6120 4.9.3.19).
pub(super) struct HostPortRule;

impl ValueRule<String> for HostPortRule {
    fn allowed(&self) -> String {
        "a host or a host with a port, such as \"xmpp.example.org\" or \"[2001:db8::7]:5222\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let other = parse_host_port(text);
        if other.is_none() {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        other
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// Separates a host from its port. Colons within brackets are part of the address. `None` if the port is invalid.
pub(super) fn split_host_port(text: &str) -> Option<(&str, Option<NonZeroU16>)> {
    match text.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => Some((host, Some(port.parse().ok()?))),
        _ => Some((text, None)),
    }
}

fn parse_host_port(text: &str) -> Option<String> {
    let (host, port) = split_host_port(text)?;
    if host.contains(['@', '/']) {
        return None;
    }
    let host = BareJid::parse(host).ok()?;
    let host = host.domain();
    Some(port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")))
}

/// A contact address (XEP-0157): a URI with a scheme that people can use.
pub(super) struct ContactUriRule;

impl ValueRule<String> for ContactUriRule {
    fn allowed(&self) -> String {
        "URIs that begin with mailto:, xmpp:, https: or tel:, of at most 1024 bytes".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let rest = ["mailto:", "xmpp:", "https:", "tel:"].iter().find_map(|scheme| text.strip_prefix(scheme));
        let is_uri = rest.is_some_and(|rest| !rest.is_empty())
            && text.len() <= 1024
            && text.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_uri {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
        }
        is_uri.then(|| text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// A filter for log events, in the syntax of tracing's `EnvFilter`.
pub(super) struct LogFilterRule;

impl ValueRule<String> for LogFilterRule {
    fn allowed(&self) -> String {
        "error, warn, info, debug or trace, with optional per-module levels such as \
         \"info,stentor_net=debug\""
            .to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        if let Err(error) = tracing_subscriber::EnvFilter::builder().parse(text) {
            reader.report(&node.location, format!("is {text:?}: {error}"), self.allowed());
            return None;
        }
        // A word that is no level, such as "warning", is taken for the name of a module.
        let is_module = |part: &str| {
            let is_word = part.chars().all(|letter| letter.is_ascii_alphabetic());
            is_word && part != "stentor" && part.parse::<tracing::level_filters::LevelFilter>().is_err()
        };
        if text.split(',').all(is_module) {
            let message = format!("is {text:?}, which is no level, so nothing is logged");
            reader.warn(&node.location, message, self.allowed());
        }
        Some(text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// Any text that is not empty.
pub(super) struct TextRule;

impl ValueRule<String> for TextRule {
    fn allowed(&self) -> String {
        "a non-empty string".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        if text.is_empty() {
            reader.report(&node.location, "is \"\"".to_owned(), self.allowed());
        }
        (!text.is_empty()).then(|| text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}
