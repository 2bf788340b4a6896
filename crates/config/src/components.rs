//! `[components]`: programs that connect to the server and have a domain of their own, such as bridges (XEP-0114).

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;

use stentor_entity_core::{ComponentPrivileges, IqAccess, PresenceAccess};
use stentor_xmpp::IqType;

use super::by_domain::DomainMapRule;
use super::delegated::{self, DelegatedNamespaceRule};
use super::listen::ADDRESSES;
use super::rule::{BoolRule, ChoiceRule, DomainRule, IntegerRule, ListSettingRule, PathRule};
use super::setting::{
    ConfigReader, ConfigSection, FieldBinding, SectionRule, SettingSpec, ValueRule, restart,
};
use super::tree::{ConfigNode, ConfigTable};
use super::{Config, HostConfig};
use crate::limits::{COMPONENT_CONNECTIONS_MAX, COMPONENT_NAMES_MAX as NAMES_MAX, HOSTS_MAX};
use crate::upload::upload_domain;

/// Which components may connect, and where.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComponentsConfig {
    /// The addresses where components connect without TLS.
    pub listen: Vec<SocketAddr>,
    /// The addresses where components connect with direct TLS.
    pub listen_tls: Vec<SocketAddr>,
    /// The domain of each component, and the file with the component's shared secret.
    pub secrets: BTreeMap<String, PathBuf>,
    /// Further domains of each component, which use the same connection.
    pub names: BTreeMap<String, Vec<String>>,
    /// The maximum number of concurrent connections per component. The default for a component is one.
    pub connections_max: BTreeMap<String, u64>,
    /// The components that can exchange messages with users of other servers.
    pub federated: Vec<String>,
    /// The components that have all the XEP-0356 privileges that bridges need.
    pub privileged: Vec<String>,
    /// Individual XEP-0356 privileges for components that are not in `privileged`.
    pub rights: BTreeMap<String, ComponentPrivileges>,
    /// The namespaces whose requests each component handles instead of the server (XEP-0355).
    pub delegated: BTreeMap<String, Vec<String>>,
}

impl ComponentsConfig {
    /// All domains of components.
    pub fn domains(&self) -> impl Iterator<Item = &String> {
        self.secrets.keys().chain(self.names.values().flatten())
    }

    /// All domains of the connection that has this domain.
    pub fn domains_of_connection(&self, domain: &str) -> impl Iterator<Item = &String> {
        let has_domain = move |(first, others): &(&String, &Vec<String>)| {
            *first == domain || others.iter().any(|other| other == domain)
        };
        let named = self.names.iter().find(has_domain);
        let alone = match named {
            Some(_) => None,
            None => self.secrets.get_key_value(domain).map(|(domain, _)| domain),
        };
        named.into_iter().flat_map(|(first, others)| [first].into_iter().chain(others)).chain(alone)
    }

    /// The number of connections that the component with this domain may have.
    pub fn connections_max_of(&self, domain: &str) -> usize {
        let limit = self.domains_of_connection(domain).find_map(|domain| self.connections_max.get(domain));
        limit.map_or(1, |limit| *limit as usize)
    }
}

impl Config {
    /// The host of a component: the one whose domain contains the component's, or else the first.
    pub fn host_of_component(&self, component: &str) -> &str {
        let is_below = |host: &&str| is_subdomain(component, host);
        let mut hosts = self.hosts.iter().map(|host| host.domain.as_str());
        let first = hosts.clone().next().unwrap_or_default();
        let closest = hosts.by_ref().filter(is_below).max_by_key(|host| host.len());
        closest.unwrap_or(first)
    }

    /// Withdraws the rights and delegations of components whose host differs from that in `running`. Components stay
    /// until a restart, so removing a host would otherwise give its bridge access to the accounts of another host.
    pub(super) fn withdraw_rights_of_moved_components(&mut self, running: &Self) {
        for domain in running.components.domains() {
            if self.host_of_component(domain) != running.host_of_component(domain) {
                self.components.privileged.retain(|privileged| privileged != domain);
                self.components.rights.remove(domain);
                self.components.delegated.remove(domain);
            }
        }
    }
}

fn is_subdomain(domain: &str, parent: &str) -> bool {
    domain.strip_suffix(parent).is_some_and(|rest| rest.ends_with('.'))
}

const SECRETS: DomainMapRule<PathRule> = DomainMapRule {
    item: PathRule,
    allowed: "a table of domains and files, such as \"irc.example.org\" = \"irc.secret\"",
};
const NAMES: DomainMapRule<ListSettingRule<DomainRule>> = DomainMapRule {
    item: ListSettingRule { item: DomainRule, min: 1, max: NAMES_MAX },
    allowed: "a table of components and lists of domains, such as \"irc.example.org\" = [\"people.example.org\"]",
};
const CONNECTIONS: DomainMapRule<IntegerRule> = DomainMapRule {
    item: IntegerRule { min: 1, max: COMPONENT_CONNECTIONS_MAX, unit: "connections" },
    allowed: "a table of components and numbers from 1 to 8, such as \"irc.example.org\" = 3",
};
const RIGHTS: DomainMapRule<ComponentRightsRule> = DomainMapRule {
    item: ComponentRightsRule,
    allowed: "a table of components and their rights, such as \"search.example.org\" = { roster = \"get\" }",
};
const DELEGATED: DomainMapRule<ListSettingRule<DelegatedNamespaceRule>> = DomainMapRule {
    item: ListSettingRule { item: DelegatedNamespaceRule, min: 1, max: delegated::NAMESPACES_MAX },
    allowed: "a table of components and lists of namespaces, such as \"archive.example.org\" = [\"urn:xmpp:mam:2\"]",
};
const DOMAINS: ListSettingRule<DomainRule> = ListSettingRule { item: DomainRule, min: 0, max: HOSTS_MAX };

impl ConfigSection for ComponentsConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("listen", &FieldBinding(|config: &mut Self| &mut config.listen, ADDRESSES)),
        restart("listen_tls", &FieldBinding(|config: &mut Self| &mut config.listen_tls, ADDRESSES)),
        restart("secrets", &FieldBinding(|config: &mut Self| &mut config.secrets, SECRETS)),
        restart("names", &FieldBinding(|config: &mut Self| &mut config.names, NAMES)),
        restart(
            "connections_max",
            &FieldBinding(|config: &mut Self| &mut config.connections_max, CONNECTIONS),
        ),
        restart("federated", &FieldBinding(|config: &mut Self| &mut config.federated, DOMAINS)),
        restart("privileged", &FieldBinding(|config: &mut Self| &mut config.privileged, DOMAINS)),
        restart("rights", &FieldBinding(|config: &mut Self| &mut config.rights, RIGHTS)),
        restart("delegated", &FieldBinding(|config: &mut Self| &mut config.delegated, DELEGATED)),
    ];
}

/// Checks that each domain has only one use: as a host, for a host's rooms, nodes or uploads, or for one component.
pub(super) fn check(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    let components = &config.components;
    if let Some(node) = root.node(&["components", "secrets"]) {
        let mut seen = BTreeSet::new();
        for domain in components.domains() {
            if !seen.insert(domain) {
                let what = format!("has {domain}, which belongs to another component or is listed twice");
                let allowed = "domains that each belong to one component".to_owned();
                reader.within("components.names", |reader| reader.report(&node.location, what, allowed));
            }
            let is_taken = |host: &HostConfig| {
                let mut services = host.service_domains().into_iter().chain(upload_domain(config, host));
                host.domain == *domain || services.any(|service| service == *domain)
            };
            if config.hosts.iter().any(is_taken) {
                let what = format!("has {domain}, which the server itself serves");
                let allowed =
                    "domains that this server does not serve itself, such as \"irc.example.org\"".to_owned();
                reader.within("components.secrets", |reader| reader.report(&node.location, what, allowed));
            }
        }
    }
    let known: BTreeSet<_> = components.domains().collect();
    let named = components.names.keys().cloned().collect();
    let given: Vec<String> = components.rights.keys().cloned().collect();
    let delegated: Vec<String> = components.delegated.keys().cloned().collect();
    let counted = components.connections_max.keys().cloned().collect();
    for (name, domains) in [
        ("names", &named),
        ("connections_max", &counted),
        ("federated", &components.federated),
        ("privileged", &components.privileged),
        ("rights", &given),
        ("delegated", &delegated),
    ] {
        let is_unknown = |domain: &&String| match name {
            "names" | "connections_max" => !components.secrets.contains_key(*domain),
            _ => !known.contains(*domain),
        };
        let unknown = domains.iter().find(is_unknown);
        if let (Some(domain), Some(node)) = (unknown, root.node(&["components", name])) {
            let what = format!("has {domain}, which is not a component");
            let allowed = "domains that are listed in components.secrets".to_owned();
            let setting = format!("components.{name}");
            reader.within(&setting, |reader| reader.report(&node.location, what, allowed));
        }
    }
    for (name, domains) in
        [("privileged", &components.privileged), ("rights", &given), ("delegated", &delegated)]
    {
        warn_of_missing_parents(config, name, domains, root, reader);
    }
    delegated::check(config, root, reader);
}

/// Warns of the components in the setting `name` that get access to the first host only because they have no parent.
fn warn_of_missing_parents(
    config: &Config,
    name: &str,
    domains: &[String],
    root: &ConfigTable,
    reader: &mut ConfigReader,
) {
    let Some(node) = root.node(&["components", name]) else { return };
    for domain in domains {
        let host = config.host_of_component(domain);
        if !host.is_empty() && !is_subdomain(domain, host) {
            let what = format!(
                "has {domain}, which is not a subdomain of a [[host]], so it gets access to the accounts of \
                 the first host, {host}"
            );
            let allowed = "subdomains of the host whose accounts the component serves".to_owned();
            reader.within(&format!("components.{name}"), |reader| reader.warn(&node.location, what, allowed));
        }
    }
}

const ACCESS: ChoiceRule<IqAccess> = ChoiceRule(&[
    ("none", IqAccess::None),
    ("get", IqAccess::Get),
    ("set", IqAccess::Set),
    ("both", IqAccess::Both),
]);
const MESSAGE: ChoiceRule<bool> = ChoiceRule(&[("none", false), ("outgoing", true)]);
const PRESENCE: ChoiceRule<PresenceAccess> = ChoiceRule(&[
    ("none", PresenceAccess::Nobody),
    ("managed_entity", PresenceAccess::Users),
    ("roster", PresenceAccess::Contacts),
]);

impl ConfigSection for ComponentPrivileges {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("roster", &FieldBinding(|rights: &mut Self| &mut rights.roster, ACCESS)),
        restart("push", &FieldBinding(|rights: &mut Self| &mut rights.has_pushes, BoolRule)),
        restart("message", &FieldBinding(|rights: &mut Self| &mut rights.message, MESSAGE)),
        restart("iq", &FieldBinding(|rights: &mut Self| &mut rights.iq, ACCESS)),
        restart("presence", &FieldBinding(|rights: &mut Self| &mut rights.presence, PRESENCE)),
    ];
}

/// The rule for the rights of one component: a table with some of the rights, under their names in XEP-0356.
struct ComponentRightsRule;

impl ValueRule<ComponentPrivileges> for ComponentRightsRule {
    fn allowed(&self) -> String {
        RIGHTS.allowed.to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<ComponentPrivileges> {
        let privileges: ComponentPrivileges = SectionRule.read(node, reader)?;
        // 7.4: this right needs the right to read rosters.
        if privileges.presence == PresenceAccess::Contacts && !privileges.roster.allows(IqType::Get) {
            let what = "has presence = \"roster\" without the right to read rosters".to_owned();
            reader.report(
                &node.location,
                what,
                "presence = \"roster\" together with roster = \"get\" or \"both\"".to_owned(),
            );
            return None;
        }
        Some(privileges)
    }

    fn format_value(&self, privileges: &ComponentPrivileges) -> String {
        let roster = ACCESS.format_value(&privileges.roster);
        let iq = ACCESS.format_value(&privileges.iq);
        let message = MESSAGE.format_value(&privileges.message);
        let presence = PRESENCE.format_value(&privileges.presence);
        let push = privileges.has_pushes;
        format!("{{roster = {roster}, push = {push}, message = {message}, iq = {iq}, presence = {presence}}}")
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::Config;

    #[test]
    fn domain_has_only_one_purpose() {
        let check = |components: &str, expected: Option<&str>| {
            let text = format!("[components]\n{components}\n[[host]]\ndomain = 'example.org'\n");
            let found = Config::parse(Path::new("/s.toml"), &text, &[]).err().map(|error| error.to_string());
            match (&found, expected) {
                (None, None) => {}
                (Some(found), Some(expected)) if found.contains(expected) => {}
                _ => panic!("{components}: {found:?} instead of {expected:?}"),
            }
        };
        check("secrets = { 'irc.example.org' = 's' }\nfederated = ['irc.example.org']", None);
        check("secrets = { 'rooms.example.org' = 's' }", Some("which the server itself serves"));
        check("secrets = { 'pubsub.example.org' = 's' }", Some("which the server itself serves"));
        check("secrets = { 'upload.example.org' = 's' }", Some("which the server itself serves"));
        check("secrets = { 'example.org' = 's' }", Some("which the server itself serves"));
        check("privileged = ['irc.example.org']", Some("which is not a component"));
        let secrets = "secrets = { 'irc.example.org' = 's' }";
        check(&format!("{secrets}\nnames = {{ 'irc.example.org' = ['people.example.org'] }}"), None);
        check(
            &format!("{secrets}\nnames = {{ 'irc.example.org' = ['irc.example.org'] }}"),
            Some("listed twice"),
        );
        check(
            &format!("{secrets}\nnames = {{ 'irc.example.org' = ['example.org'] }}"),
            Some("itself serves"),
        );
        check("names = { 'irc.example.org' = ['a.example.org'] }", Some("which is not a component"));
        let connections = |table: &str| format!("{secrets}\nconnections_max = {{ {table} }}");
        check(&connections("'irc.example.org' = 8"), None);
        check(&connections("'irc.example.org' = 0"), Some("connections_max"));
        check(&connections("'bot.example.org' = 2"), Some("which is not a component"));
        let rights = |rights: &str| format!("{secrets}\nrights = {{ 'irc.example.org' = {{ {rights} }} }}");
        check(&rights("roster = 'get', presence = 'roster'"), None);
        check(&rights("presence = 'roster'"), Some("without the right to read rosters"));
        check(&rights("roster = 'all'"), Some("is \"all\""));
    }

    #[test]
    fn removing_a_host_gives_its_component_no_access_to_another() {
        let parse = |more_hosts: &str| {
            let text = format!(
                "[components]\nsecrets = {{ 'irc.a.example' = 's', 'irc.b.example' = 's' }}\n\
                 privileged = ['irc.a.example', 'irc.b.example']\n\
                 rights = {{ 'irc.b.example' = {{ roster = 'get' }} }}\n\
                 delegated = {{ 'irc.b.example' = ['urn:xmpp:mam:2'] }}\n\
                 [[host]]\ndomain = 'a.example'\n{more_hosts}"
            );
            Config::parse(Path::new("/s.toml"), &text, &[]).expect("valid")
        };
        let running = parse("[[host]]\ndomain = 'b.example'\n");
        let new = parse("");
        let reloaded = running.config.reloaded(&new.config);
        assert_eq!(reloaded.components.privileged, ["irc.a.example"]);
        assert!(reloaded.components.rights.is_empty());
        assert!(reloaded.components.delegated.is_empty());
        assert!(!running.warnings.to_string().contains("the first host"));
        assert!(new.warnings.to_string().contains("the first host, a.example"));
    }

    #[test]
    fn connection_has_all_domains_of_a_component() {
        let text = "[components]\nsecrets = { 'irc.example.org' = 's', 'bot.example.org' = 's' }\n\
                    names = { 'irc.example.org' = ['people.example.org'] }\n[[host]]\ndomain = 'example.org'\n";
        let config = Config::parse(Path::new("/s.toml"), text, &[]).expect("valid").config;
        let of = |domain: &str| config.components.domains_of_connection(domain).cloned().collect::<Vec<_>>();
        for domain in ["irc.example.org", "people.example.org"] {
            assert_eq!(of(domain), ["irc.example.org", "people.example.org"]);
        }
        assert_eq!(of("bot.example.org"), ["bot.example.org"]);
    }
}
