//! The table of domains, as streams and the public HTTP port read it. None of them has a list of its own.

use parking_lot::RwLock;
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use stentor_config::Config;
use stentor_entities::{Hosts, RemovalStep, Served, State};
use stentor_http::{Domain, Domains, Share, Shares};
use stentor_runtime::Administration;
use stentor_stream::HostSource;
use stentor_stream::server::OwnDomains;
use stentor_xmpp::prepare_domainpart;

use super::settings::stream_host;

/// The current table of domains.
#[derive(Clone)]
pub(crate) struct Table(pub(crate) Administration);

impl Table {
    pub(super) fn hosts(&self) -> Arc<Hosts> {
        self.0.hosts()
    }

    /// The host of a domain that other servers can reach.
    pub(super) fn reachable_host(&self, domain: &str) -> Option<Box<str>> {
        let hosts = self.hosts();
        let component =
            || hosts.components.get(domain).filter(|it| it.is_federated).map(|it| it.host.clone());
        hosts.domains.find(domain).map(|served| Box::from(&*served.host.domain)).or_else(component)
    }
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Table")
    }
}

impl OwnDomains for Table {
    fn contains(&self, domain: &str) -> bool {
        // A closed domain still gets answers to what it sends, and refuses the rest by errors. The last step of a
        // removal could not send these any more.
        let is_away =
            |it: Served<'_>| matches!(it.host.state, State::Adding | State::Removing(RemovalStep::Services));
        !self.hosts().domains.find(domain).is_some_and(is_away) && self.reachable_host(domain).is_some()
    }

    fn first(&self) -> Option<Box<str>> {
        self.hosts().domains.listed().next().map(|served| Box::from(&*served.host.domain))
    }
}

impl Domains for Table {
    fn find(&self, name: &str) -> Option<Domain> {
        let hosts = self.hosts();
        let served = hosts.domains.host(&prepare_domainpart(name).ok()?)?;
        web_domain(&hosts, served).filter(|_| served.host.state == State::Open)
    }

    fn first(&self) -> Option<Domain> {
        let hosts = self.hosts();
        web_domain(&hosts, hosts.domains.listed().next()?)
    }
}

fn web_domain(hosts: &Hosts, served: Served<'_>) -> Option<Domain> {
    let name = &*served.host.domain;
    Some(Domain { name: name.to_owned(), url: hosts.web.as_ref()?.url_of(name) })
}

impl Shares for Table {
    fn of(&self, domain: &str) -> Option<Share> {
        share(&self.hosts(), domain)
    }

    fn domains(&self) -> Vec<String> {
        let hosts = self.hosts();
        let of_host = |served: Served<'_>| {
            let components = hosts.components.of_host(&served.host.domain).map(str::to_owned);
            components.chain([served.host.domain.to_string()])
        };
        hosts.domains.hosts_with(|_| true).flat_map(of_host).collect()
    }
}

/// The limits for the files of an account. A component also uploads files in its own name. It has the limits of an
/// account of its host.
fn share(hosts: &Hosts, domain: &str) -> Option<Share> {
    let host = hosts.components.get(domain).map_or(domain, |component| &component.host);
    let limits = hosts.get(host)?.uploads;
    let keep = Duration::from_secs(limits.keep_days * 24 * 3_600);
    Some(Share { bytes_max: limits.account_bytes_max, keep })
}

/// The open hosts, for client streams. The settings of each are built at its first use, and last until the next reload.
#[derive(Debug)]
pub(super) struct StreamHosts {
    table: Table,
    config: Config,
    built: RwLock<HashMap<Box<str>, Built>>,
}

#[derive(Debug)]
struct Built {
    /// A domain can be removed, and added with another profile.
    profile: Option<Box<str>>,
    host: Arc<stentor_stream::Host>,
}

impl StreamHosts {
    pub(super) fn new(table: Table, config: Config) -> Self {
        Self { table, config, built: RwLock::default() }
    }
}

impl HostSource for StreamHosts {
    fn host(&self, domain: &str) -> Option<Arc<stentor_stream::Host>> {
        let hosts = self.table.hosts();
        let served = hosts.domains.host(domain).filter(|served| served.host.state == State::Open)?;
        let profile = served.host.profile_name();
        if let Some(built) = self.built.read().get(domain)
            && built.profile.as_deref() == profile
        {
            return Some(Arc::clone(&built.host));
        }
        let host = Arc::new(stream_host(&self.config, &self.config.settings_of(served.host)?));
        let built = Built { profile: profile.map(Into::into), host: Arc::clone(&host) };
        self.built.write().insert(domain.into(), built);
        Some(host)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use stentor_config::UploadConfig;
    use stentor_upload::SlotKey;

    use super::*;

    /// Without a share, each upload of a bridge would remove its earlier files.
    #[test]
    fn components_have_the_share_of_an_account() {
        let text = "[components]\nsecrets = { 'irc.example.org' = 's' }\n\
                    names = { 'irc.example.org' = ['people.example.org'] }\n[[host]]\ndomain = 'example.org'\n";
        let config = Config::parse(Path::new("/s.toml"), text, &[]).expect("no mistakes").config;
        let hosts = crate::wiring::hosts(&config, &SlotKey::derive(b"")).expect("usable");
        for domain in ["example.org", "irc.example.org", "people.example.org"] {
            let bytes = share(&hosts, domain).map(|share| share.bytes_max);
            assert_eq!(bytes, Some(UploadConfig::default().account_bytes_max), "{domain}");
        }
    }
}
