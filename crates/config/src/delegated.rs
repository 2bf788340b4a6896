//! `components.delegated`: the namespaces whose requests components handle (XEP-0355).

use std::collections::BTreeSet;

use stentor_xmpp::ns;

use super::Config;
use super::setting::{ConfigReader, ValueRule};
use super::tree::{ConfigNode, ConfigTable};

/// The number of namespaces that one component may have.
pub(super) const NAMESPACES_MAX: usize = 64;
const BYTES_MAX: usize = 255;

/// The requests about the nodes of accounts (XEP-0355 7.2.4 and 7.2.5). Only a component that has all of these nodes
/// can handle them. So it also needs the namespace of publish-subscribe.
const NODE_NAMESPACES: [&str; 2] =
    ["urn:xmpp:delegation:2:bare:disco#info:*", "urn:xmpp:delegation:2:bare:disco#items:*"];

/// Namespaces that the server must handle itself, each with the reason.
const RESERVED_NAMESPACES: &[(&str, &str)] = &[
    (ns::BIND, "the server stores the messages of each bound client"),
    (ns::SESSION, "the server stores the messages of each bound client"),
    (ns::STREAM_MANAGEMENT, "the server tracks which messages clients have acknowledged"),
    (ns::CARBONS, "the server sends message carbons itself"),
    (ns::REGISTER, "these requests contain passwords and delete accounts"),
    (ns::COMMANDS, "users revoke lost devices with these requests"),
    (ns::BLOCKING, "the server enforces users' block lists"),
    (ns::PRIVILEGE, "components act on behalf of users with these requests"),
    (ns::DISCO_INFO, "clients discover the server's features with these requests"),
    (ns::DISCO_ITEMS, "clients discover the server's services with these requests"),
];

/// A namespace that can be delegated.
pub(super) struct DelegatedNamespaceRule;

impl ValueRule<String> for DelegatedNamespaceRule {
    fn allowed(&self) -> String {
        "an IQ namespace, such as \"urn:xmpp:mam:2\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let is_name =
            (1..=BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        let what = match rejection_reason(text) {
            _ if !is_name => format!("is {text:?}"),
            Some(why) => format!("is {text:?}, which cannot be delegated: {why}"),
            None => return Some(text.to_owned()),
        };
        reader.report(&node.location, what, self.allowed());
        None
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// The reason why a namespace cannot be delegated, if there is one.
fn rejection_reason(namespace: &str) -> Option<&'static str> {
    let is_below = |name: &str| namespace.strip_prefix(name).is_some_and(|rest| rest.starts_with(':'));
    match namespace {
        _ if NODE_NAMESPACES.contains(&namespace) => None,
        // XEP-0355 8
        _ if is_below("urn:xmpp:delegation") => Some("delegation itself uses it"),
        _ if is_below("urn:stentor") => Some("the server uses it internally"),
        _ => RESERVED_NAMESPACES.iter().find(|(own, _)| *own == namespace).map(|(_, why)| *why),
    }
}

/// Checks that only one component handles the requests of a namespace to a host.
pub(super) fn check(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    let Some(node) = root.node(&["components", "delegated"]) else { return };
    let mut seen = BTreeSet::new();
    for (component, namespaces) in &config.components.delegated {
        for namespace in namespaces {
            let needs_nodes = NODE_NAMESPACES.contains(&namespace.as_str());
            let (what, allowed) = if !seen.insert((config.host_of_component(component), namespace)) {
                (format!("has {namespace} for two components of a host"), "one component per namespace")
            } else if needs_nodes && !namespaces.iter().any(|other| other == ns::PUBSUB) {
                (
                    format!("has {namespace} without {}", ns::PUBSUB),
                    "both namespaces, delegated to the same component",
                )
            } else {
                continue;
            };
            let allowed = allowed.to_owned();
            reader.within("components.delegated", |reader| reader.report(&node.location, what, allowed));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::Config;

    #[test]
    fn namespace_has_one_component() {
        let check = |delegated: &str, expected: Option<&str>| {
            let secrets = "secrets = { 'a.example.org' = 's', 'b.example.org' = 's', 'c.example.com' = 's' }";
            let hosts = "[[host]]\ndomain = 'example.org'\n[[host]]\ndomain = 'example.com'\n";
            let text = format!("[components]\n{secrets}\ndelegated = {{ {delegated} }}\n{hosts}");
            let found = Config::parse(Path::new("/s.toml"), &text, &[]).err().map(|error| error.to_string());
            match (&found, expected) {
                (None, None) => {}
                (Some(found), Some(expected)) if found.contains(expected) => {}
                _ => panic!("{delegated}: {found:?} instead of {expected:?}"),
            }
        };
        check(
            "'a.example.org' = ['urn:xmpp:mam:2', 'vcard-temp'], 'c.example.com' = ['urn:xmpp:mam:2']",
            None,
        );
        check(
            "'a.example.org' = ['urn:xmpp:mam:2'], 'b.example.org' = ['urn:xmpp:mam:2']",
            Some("two components"),
        );
        check("'d.example.org' = ['urn:xmpp:mam:2']", Some("which is not a component"));
        for (namespaces, expected) in [
            ("", "has 0 entries"),
            ("''", "is \"\""),
            ("'a b'", "is \"a b\""),
            ("'vcard-temp', 'vcard-temp'", "twice"),
            ("'jabber:iq:register'", "passwords"),
            ("'urn:ietf:params:xml:ns:xmpp-bind'", "cannot be delegated"),
            ("'urn:xmpp:delegation:2'", "delegation itself"),
            ("'urn:stentor:relation:1'", "uses it internally"),
            ("'urn:xmpp:delegation:2:bare:disco#items:*'", "without http://jabber.org/protocol/pubsub"),
        ] {
            check(&format!("'a.example.org' = [{namespaces}]"), Some(expected));
        }
        let nodes = "'http://jabber.org/protocol/pubsub', 'urn:xmpp:delegation:2:bare:disco#items:*'";
        check(&format!("'a.example.org' = [{nodes}]"), None);
    }
}
