//! The table of domains, as streams and the public HTTP port read it. None of them has a list of its own.

use parking_lot::RwLock;
use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use stentor_config::Config;
use stentor_entity_core::{DomainState, Hosts, RemovalStep, ServedDomain};
use stentor_http::{SiteDomain, SiteDomainSource, UploadQuota, UploadQuotaSource};
use stentor_runtime::RuntimeHandle;
use stentor_stream::VirtualHostSource;
use stentor_stream::server::LocalDomains;
use stentor_xmpp::prepare_domainpart;

use super::settings::stream_host;

/// The current table of domains.
#[derive(Clone)]
pub(crate) struct LiveDomainTable(pub(crate) RuntimeHandle);

impl LiveDomainTable {
    pub(super) fn hosts(&self) -> Arc<Hosts> {
        self.0.hosts()
    }

    /// The host of a domain that other servers can reach.
    pub(super) fn reachable_host(&self, domain: &str) -> Option<Box<str>> {
        let hosts = self.hosts();
        let component = || {
            hosts
                .components
                .get(domain)
                .filter(|component| component.is_federated)
                .map(|component| component.host.clone())
        };
        hosts.domains.find(domain).map(|served| Box::from(&*served.host.domain)).or_else(component)
    }
}

impl fmt::Debug for LiveDomainTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LiveDomainTable")
    }
}

impl LocalDomains for LiveDomainTable {
    fn contains(&self, domain: &str) -> bool {
        // A closed domain still gets responses to what it sends, and refuses the rest with errors. During the last step
        // of a removal, it could not send these any more.
        let is_unavailable = |served: ServedDomain<'_>| {
            matches!(served.host.state, DomainState::Adding | DomainState::Removing(RemovalStep::Services))
        };
        !self.hosts().domains.find(domain).is_some_and(is_unavailable)
            && self.reachable_host(domain).is_some()
    }

    fn first(&self) -> Option<Box<str>> {
        self.hosts().domains.configured().next().map(|served| Box::from(&*served.host.domain))
    }
}

impl SiteDomainSource for LiveDomainTable {
    fn find(&self, name: &str) -> Option<SiteDomain> {
        let hosts = self.hosts();
        let served = hosts.domains.host(&prepare_domainpart(name).ok()?)?;
        if served.host.state == DomainState::Open { web_domain(&hosts, served) } else { None }
    }

    fn first(&self) -> Option<SiteDomain> {
        let hosts = self.hosts();
        web_domain(&hosts, hosts.domains.configured().next()?)
    }
}

fn web_domain(hosts: &Hosts, served: ServedDomain<'_>) -> Option<SiteDomain> {
    let name = &*served.host.domain;
    Some(SiteDomain { name: name.to_owned(), url: hosts.web.as_ref()?.url_of(name) })
}

impl UploadQuotaSource for LiveDomainTable {
    fn quota(&self, domain: &str) -> Option<UploadQuota> {
        upload_quota(&self.hosts(), domain)
    }

    fn domains(&self) -> Vec<String> {
        let hosts = self.hosts();
        let of_host = |served: ServedDomain<'_>| {
            let components = hosts.components.for_host(&served.host.domain).map(str::to_owned);
            components.chain([served.host.domain.to_string()])
        };
        hosts.domains.hosts_with(|_| true).flat_map(of_host).collect()
    }
}

/// The limits for the files of an account. A component also uploads files in its own name. It has the limits of an
/// account of its host.
fn upload_quota(hosts: &Hosts, domain: &str) -> Option<UploadQuota> {
    let host = hosts.components.get(domain).map_or(domain, |component| &component.host);
    let limits = hosts.get(host)?.uploads;
    let retention = Duration::from_secs(limits.keep_days * 24 * 3_600);
    // The removal of a domain erases its files by removing its accounts.
    let outlives_account = limits.keep_after_deletion && !hosts.is_being_removed(host);
    Some(UploadQuota { bytes_max: limits.account_bytes_max, retention, outlives_account })
}

/// The open hosts, for client streams. The settings of each are built at its first use, and last until the next reload.
#[derive(Debug)]
pub(super) struct StreamHosts {
    table: LiveDomainTable,
    config: Config,
    cache: RwLock<HashMap<Box<str>, CachedStreamHost>>,
}

#[derive(Debug)]
struct CachedStreamHost {
    /// A domain can be removed, and added with another profile.
    profile: Option<Box<str>>,
    /// An import can add to the mechanisms that are not offered.
    keyless: BTreeSet<String>,
    host: Arc<stentor_stream::VirtualHost>,
}

impl StreamHosts {
    pub(super) fn new(table: LiveDomainTable, config: Config) -> Self {
        Self { table, config, cache: RwLock::default() }
    }
}

impl VirtualHostSource for StreamHosts {
    fn host(&self, domain: &str) -> Option<Arc<stentor_stream::VirtualHost>> {
        let hosts = self.table.hosts();
        let served = hosts.domains.host(domain).filter(|served| served.host.state == DomainState::Open)?;
        let profile = served.host.profile_name();
        let keyless = hosts.keyless_mechanisms(domain);
        if let Some(cache) = self.cache.read().get(domain)
            && cache.profile.as_deref() == profile
            && cache.keyless == *keyless
        {
            return Some(Arc::clone(&cache.host));
        }
        let host = Arc::new(stream_host(&self.config, &self.config.host_config(served.host)?, keyless));
        let cache = CachedStreamHost {
            profile: profile.map(Into::into),
            keyless: keyless.clone(),
            host: Arc::clone(&host),
        };
        self.cache.write().insert(domain.into(), cache);
        Some(host)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use stentor_config::UploadConfig;
    use stentor_upload::UploadSigningKey;

    use super::*;

    /// Without a quota, each upload of a bridge would remove its earlier files.
    #[test]
    fn components_have_the_quota_of_an_account() {
        let text = "[components]\nsecrets = { 'irc.example.org' = 's' }\n\
                    names = { 'irc.example.org' = ['people.example.org'] }\n[[host]]\ndomain = 'example.org'\n";
        let config = Config::parse(Path::new("/s.toml"), text, &[]).expect("no mistakes").config;
        let hosts = crate::wiring::hosts(&config, &UploadSigningKey::derive(b"")).expect("usable");
        for domain in ["example.org", "irc.example.org", "people.example.org"] {
            let bytes = upload_quota(&hosts, domain).map(|share| share.bytes_max);
            assert_eq!(bytes, Some(UploadConfig::default().account_bytes_max), "{domain}");
        }
    }
}
