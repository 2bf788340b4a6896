//! `pubsub_domain`: the domains of a host's publish-subscribe services.

use stentor_entity_core::HostProfile;

use super::cluster::is_label;
use super::rule::{DomainRule, ListSettingRule};
use super::setting::{ConfigReader, ValueRule};
use super::tree::{ConfigNode, ConfigValue};
use crate::limits::PUBSUB_DOMAINS_MAX;

const LIST: ListSettingRule<ServiceDomainRule> =
    ListSettingRule { item: ServiceDomainRule, min: 1, max: PUBSUB_DOMAINS_MAX };

/// The first label of a name that has the form `LABEL.{domain}`.
fn subdomain_label(name: &str) -> Option<&str> {
    name.strip_suffix(HostProfile::DOMAIN_PLACEHOLDER)?.strip_suffix('.').filter(|label| is_label(label))
}

/// A domain name, or a subdomain of the host in the form `LABEL.{domain}`.
struct ServiceDomainRule;

impl ValueRule<String> for ServiceDomainRule {
    fn allowed(&self) -> String {
        DomainRule.allowed()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        match node.text() {
            Some(name) if subdomain_label(name).is_some() => Some(name.to_owned()),
            _ => DomainRule.read(node, reader),
        }
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// The domain of one service, or a list of them.
pub(super) struct PubSubDomainsRule;

impl ValueRule<Vec<String>> for PubSubDomainsRule {
    fn allowed(&self) -> String {
        format!("{}, or a list of 1 to {PUBSUB_DOMAINS_MAX}", ServiceDomainRule.allowed())
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<Vec<String>> {
        match node.value {
            ConfigValue::List(_) => LIST.read(node, reader),
            _ => ServiceDomainRule.read(node, reader).map(|name| vec![name]),
        }
    }

    fn format_value(&self, value: &Vec<String>) -> String {
        match value.as_slice() {
            [] => "not set".to_owned(),
            [name] => name.clone(),
            _ => LIST.format_value(value),
        }
    }
}

/// Reports names that the domains of a profile cannot share. A stored domain always keeps its service at `pubsub.`.
pub(super) fn check_profile(names: &[String], profile: &ConfigNode, reader: &mut ConfigReader) {
    let Some((first, written)) = names.first().zip(profile.get("pubsub_domain")) else { return };
    if subdomain_label(first) != Some("pubsub") || names.iter().any(|name| subdomain_label(name).is_none()) {
        let what = format!("is {}", names.join(", "));
        let allowed = "\"pubsub.{domain}\", followed by names such as \"spaces.{domain}\"".to_owned();
        reader.within("pubsub_domain", |reader| reader.report(&written.location, what, allowed));
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::Config;

    #[test]
    fn pubsub_domain_is_one_name_or_a_list() {
        let parse = |settings: &str| {
            let text = format!("[[host]]\ndomain = 'a.example'\n{settings}");
            let loaded =
                Config::parse(Path::new("/etc/s.toml"), &text, &[]).map_err(|error| error.to_string())?;
            Ok::<_, String>(loaded.config.hosts[0].effective_pubsub_domains().join(" "))
        };
        for (settings, expected) in [
            ("", "pubsub.a.example"),
            ("pubsub_domain = 'Feeds.example'", "feeds.example"),
            ("pubsub_domain = ['feeds.example', 'spaces.{domain}']", "feeds.example spaces.a.example"),
            ("pubsub = false\npubsub_domain = ['feeds.example']", ""),
            ("[[profile]]\npubsub_domain = ['pubsub.{domain}', 'spaces.{domain}']", "pubsub.a.example"),
        ] {
            assert_eq!(parse(settings).as_deref(), Ok(expected), "{settings}");
        }
        for (settings, expected) in [
            ("pubsub_domain = []", "has 0 entries"),
            ("pubsub_domain = ['b.example', 'b.example']", "lists b.example twice"),
            ("[[profile]]\npubsub_domain = 'spaces.{domain}'", "profile.0.pubsub_domain: is spaces.{domain}"),
            ("[[profile]]\npubsub_domain = ['pubsub.{domain}', 'b.example']", "profile.0.pubsub_domain: is"),
        ] {
            let error = parse(settings).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
