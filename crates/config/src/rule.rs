//! The rules for the values of settings.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;

use stentor_xmpp::BareJid;

use super::setting::{Reader, Rule};
use super::suggest::suggestion;
use super::tree::{Node, Value};

/// A whole number, both ends included.
pub(super) struct Integer {
    pub(super) min: u64,
    pub(super) max: u64,
    /// The unit of the number: "bytes", "seconds".
    pub(super) unit: &'static str,
}

impl Rule<u64> for Integer {
    fn allowed(&self) -> String {
        format!("{} to {} {}", self.min, self.max, self.unit)
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<u64> {
        let Value::Integer(number) = node.value else {
            reader.wrong_type(node, self.allowed());
            return None;
        };
        let value = u64::try_from(number).ok().filter(|value| (self.min..=self.max).contains(value));
        if value.is_none() {
            reader.mistake(&node.place, format!("is {number}"), self.allowed());
        }
        value
    }

    fn show(&self, value: &u64) -> String {
        value.to_string()
    }
}

/// True or false.
pub(super) struct Flag;

impl Rule<bool> for Flag {
    fn allowed(&self) -> String {
        "true or false".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<bool> {
        let Value::Flag(flag) = node.value else {
            reader.wrong_type(node, self.allowed());
            return None;
        };
        Some(flag)
    }

    fn show(&self, value: &bool) -> String {
        value.to_string()
    }
}

/// One of several names.
pub(super) struct OneOf<T: 'static>(pub(super) &'static [(&'static str, T)]);

impl<T: Copy + PartialEq + Sync> Rule<T> for OneOf<T> {
    fn allowed(&self) -> String {
        let names: Vec<_> = self.0.iter().map(|(name, _)| format!("{name:?}")).collect();
        names.join(", ")
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<T> {
        let text = reader.text(node, || self.allowed())?;
        let value = self.0.iter().find(|(name, _)| *name == text).map(|(_, value)| *value);
        if value.is_none() {
            let hint = suggestion(text, self.0.iter().map(|(name, _)| *name), "\"");
            reader.mistake(&node.place, format!("is {text:?}{hint}"), self.allowed());
        }
        value
    }

    fn show(&self, value: &T) -> String {
        let name = self.0.iter().find(|(_, candidate)| candidate == value);
        name.map(|(name, _)| (*name).to_owned()).unwrap_or_default()
    }
}

/// A list of values that `item` allows, without repetitions. It has at least `min` and at most `max` entries.
pub(super) struct Several<R> {
    pub(super) item: R,
    pub(super) min: usize,
    pub(super) max: usize,
}

impl<T: Clone + PartialEq, R: Rule<T>> Rule<Vec<T>> for Several<R> {
    fn allowed(&self) -> String {
        format!("a list of {} to {} of: {}", self.min, self.max, self.item.allowed())
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<Vec<T>> {
        let Value::List(items) = &node.value else {
            reader.wrong_type(node, self.allowed());
            return None;
        };
        let mut values: Vec<T> = Vec::with_capacity(items.len().min(self.max));
        let mut is_whole = true;
        for item in items {
            match self.item.read(item, reader) {
                Some(value) if values.contains(&value) => {
                    reader.mistake(
                        &item.place,
                        format!("names {} twice", self.item.show(&value)),
                        "each once".to_owned(),
                    );
                    is_whole = false;
                }
                Some(value) => values.push(value),
                None => is_whole = false,
            }
        }
        if !(self.min..=self.max).contains(&items.len()) {
            reader.mistake(&node.place, format!("has {} entries", items.len()), self.allowed());
            return None;
        }
        is_whole.then_some(values)
    }

    fn show(&self, value: &Vec<T>) -> String {
        let items: Vec<_> = value.iter().map(|item| self.item.show(item)).collect();
        format!("[{}]", items.join(", "))
    }
}

/// A value that may be missing.
pub(super) struct Optional<R>(pub(super) R);

impl<T: Clone, R: Rule<T>> Rule<Option<T>> for Optional<R> {
    fn allowed(&self) -> String {
        self.0.allowed()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<Option<T>> {
        self.0.read(node, reader).map(Some)
    }

    fn show(&self, value: &Option<T>) -> String {
        value.as_ref().map_or_else(|| "not set".to_owned(), |value| self.0.show(value))
    }
}

/// A path in the file system.
pub(super) struct File;

impl Rule<PathBuf> for File {
    fn allowed(&self) -> String {
        "a path".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<PathBuf> {
        let text = reader.text(node, || self.allowed())?;
        // This may be the content of a private key, in place of its file name. No message may quote it.
        if text.contains("-----BEGIN") {
            reader.mistake(
                &node.place,
                "has the content of the file instead of its path".to_owned(),
                self.allowed(),
            );
            return None;
        }
        if text.is_empty() || text.contains('\0') {
            let what = if text.is_empty() { "is \"\"" } else { "has a NUL character" };
            reader.mistake(&node.place, what.to_owned(), self.allowed());
            return None;
        }
        Some(PathBuf::from(text))
    }

    fn show(&self, value: &PathBuf) -> String {
        value.display().to_string()
    }
}

/// An address to listen on. Two listeners with the same address and port are a mistake, wherever they are written.
pub(super) struct ListenAddress;

impl Rule<SocketAddr> for ListenAddress {
    fn allowed(&self) -> String {
        "addresses with a port, such as \"0.0.0.0:5222\" or \"[::]:5222\"".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<SocketAddr> {
        let text = reader.text(node, || self.allowed())?;
        let Ok(address) = text.parse::<SocketAddr>() else {
            reader.mistake(&node.place, format!("is {text:?}"), self.allowed());
            return None;
        };
        let setting = reader.setting();
        let other = reader.addresses.iter().find(|(other, _)| conflict(*other, address));
        if let Some((other, owner)) = other {
            let what = format!("{address} is in conflict with {other} of {owner}");
            reader.mistake(&node.place, what, "each address and port once".to_owned());
            return None;
        }
        reader.addresses.push((address, setting));
        Some(address)
    }

    fn show(&self, value: &SocketAddr) -> String {
        value.to_string()
    }
}

/// True if the second of two sockets could not be bound. IPv6 sockets accept no IPv4 connections here.
pub(super) fn conflict(a: SocketAddr, b: SocketAddr) -> bool {
    // Port 0 asks the system for a free one.
    a.port() == b.port()
        && a.port() != 0
        && a.is_ipv4() == b.is_ipv4()
        && (a.ip() == b.ip() || a.ip().is_unspecified() || b.ip().is_unspecified())
}

/// A domain name, prepared as in addresses (RFC 7622 3.2).
pub(super) struct DomainName;

impl Rule<String> for DomainName {
    fn allowed(&self) -> String {
        "a domain name, such as \"example.org\"".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        // Only a bare address without a localpart is a domain. The parser accepts more.
        let is_bare = !text.contains(['@', '/']);
        match BareJid::parse(text) {
            Ok(jid) if is_bare => Some(jid.domain().to_owned()),
            _ => {
                reader.mistake(&node.place, format!("is {text:?}"), self.allowed());
                None
            }
        }
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

/// The address of an account, prepared.
pub(super) struct Account;

impl Rule<BareJid> for Account {
    fn allowed(&self) -> String {
        "addresses of accounts, such as \"backend@example.org\"".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<BareJid> {
        let text = reader.text(node, || self.allowed())?;
        let account = BareJid::parse(text).ok().filter(|jid| jid.local().is_some() && !text.contains('/'));
        if account.is_none() {
            reader.mistake(&node.place, format!("is {text:?}"), self.allowed());
        }
        account
    }

    fn show(&self, value: &BareJid) -> String {
        value.to_string()
    }
}

/// Where clients are redirected: a domain or an IP address, with IPv6 in brackets. It has a port if that is not the
/// domain's usual one (RFC 6120 4.9.3.19).
pub(super) struct OtherHost;

impl Rule<String> for OtherHost {
    fn allowed(&self) -> String {
        "a host or a host with a port, such as \"xmpp.example.org\" or \"[2001:db8::7]:5222\"".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        let other = other_host(text);
        if other.is_none() {
            reader.mistake(&node.place, format!("is {text:?}"), self.allowed());
        }
        other
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

/// Separates a host from its port. Colons within brackets are part of the address. `None` if the port is invalid.
pub(super) fn host_and_port(text: &str) -> Option<(&str, Option<NonZeroU16>)> {
    match text.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => Some((host, Some(port.parse().ok()?))),
        _ => Some((text, None)),
    }
}

fn other_host(text: &str) -> Option<String> {
    let (host, port) = host_and_port(text)?;
    if host.contains(['@', '/']) {
        return None;
    }
    let host = BareJid::parse(host).ok()?;
    let host = host.domain();
    Some(port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")))
}

/// A contact address (XEP-0157): a URI with a scheme that people can use.
pub(super) struct ContactUri;

impl Rule<String> for ContactUri {
    fn allowed(&self) -> String {
        "URIs that begin with mailto:, xmpp:, https: or tel:, of at most 1024 bytes".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        let rest = ["mailto:", "xmpp:", "https:", "tel:"].iter().find_map(|scheme| text.strip_prefix(scheme));
        let is_uri = rest.is_some_and(|rest| !rest.is_empty())
            && text.len() <= 1024
            && text.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_uri {
            reader.mistake(&node.place, format!("is {text:?}"), self.allowed());
        }
        is_uri.then(|| text.to_owned())
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

/// A filter for log events, in the syntax of tracing's `EnvFilter`.
pub(super) struct LogFilter;

impl Rule<String> for LogFilter {
    fn allowed(&self) -> String {
        "error, warn, info, debug or trace, and exceptions such as \"info,stentor_net=debug\"".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        if let Err(error) = tracing_subscriber::EnvFilter::builder().parse(text) {
            reader.mistake(&node.place, format!("is {text:?}: {error}"), self.allowed());
            return None;
        }
        Some(text.to_owned())
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

/// Any text that is not empty.
pub(super) struct Text;

impl Rule<String> for Text {
    fn allowed(&self) -> String {
        "a text that is not empty".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        if text.is_empty() {
            reader.mistake(&node.place, "is \"\"".to_owned(), self.allowed());
        }
        (!text.is_empty()).then(|| text.to_owned())
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}
