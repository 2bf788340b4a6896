//! The table of domains. It finds the host and the role of a domain.
//!
//! Each change makes a new table, and entities keep the old one until their next event. So the tables share their
//! memory: a change copies only the entries near the changed one, and a reload copies none of the stored hosts.

use super::host::{ProfileSource, UPLOAD_PREFIX};
use super::{DomainRecord, DomainState, HostProfile, HostRules, VirtualHost};
use immutable_chunkmap::map::Map;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// Entries in one block of a map. A change copies the block.
const BLOCK_SIZE: usize = 32;

/// The role of a domain for its host. Upload services have no role, since a host may have the same domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DomainRole {
    /// It has the accounts.
    Accounts,
    /// It is the room service.
    Rooms,
    /// It is a publish-subscribe service.
    Nodes,
}

/// A domain that is served.
#[derive(Clone, Copy, Debug)]
pub struct ServedDomain<'a> {
    /// The role of the domain for its host.
    pub role: DomainRole,
    /// Its host.
    pub host: &'a VirtualHost,
    /// The settings of the host.
    pub profile: &'a Arc<HostProfile>,
}

/// The role and the host of a domain.
type DomainEntry = (DomainRole, Arc<VirtualHost>);

/// All domains that this server serves.
#[derive(Clone, Debug)]
pub struct DomainTable {
    configured: Arc<ConfiguredHosts>,
    profiles: Arc<ProfileTable>,
    /// The domains of stored hosts. Those of services are here even if the profile has no such service. Further
    /// publish-subscribe services are not, since their names depend on the profile.
    stored: Map<Arc<str>, DomainEntry, BLOCK_SIZE>,
    /// The stored hosts in a [transitional](DomainState::is_transitional) state.
    transitional: Map<Arc<str>, Arc<VirtualHost>, BLOCK_SIZE>,
    /// The number of stored hosts with each profile.
    profile_counts: BTreeMap<Box<str>, usize>,
    /// The rules of the hosts that have some.
    rules: Map<Arc<str>, Arc<HostRules>, BLOCK_SIZE>,
    /// The [time of the last removal](DomainRecord::removed_at) of each domain that was ever removed.
    removals: Map<Arc<str>, u64, BLOCK_SIZE>,
}

/// The hosts of the configuration.
#[derive(Debug)]
struct ConfiguredHosts {
    /// In the order of the configuration.
    hosts: Vec<Arc<VirtualHost>>,
    /// Hosts that a reload has dropped. They are served until all members agree.
    dropped: Vec<Arc<VirtualHost>>,
    names: BTreeMap<Arc<str>, DomainEntry>,
}

impl ConfiguredHosts {
    fn new(hosts: Vec<Arc<VirtualHost>>, dropped: Vec<Arc<VirtualHost>>) -> Arc<Self> {
        let mut names = BTreeMap::new();
        for host in dropped.iter().chain(&hosts) {
            if let ProfileSource::Own(profile) = &host.settings
                && profile.has_nodes
            {
                names.extend(
                    host.node_domains(profile).map(|name| (name, (DomainRole::Nodes, Arc::clone(host)))),
                );
            }
        }
        for role in [DomainRole::Rooms, DomainRole::Accounts] {
            let has_role = |host: &&Arc<VirtualHost>| matches!(&host.settings, ProfileSource::Own(own) if has_role(own, role));
            let having = dropped.iter().chain(&hosts).filter(has_role);
            names.extend(having.map(|host| (Arc::clone(name(host, role)), (role, Arc::clone(host)))));
        }
        Arc::new(Self { hosts, dropped, names })
    }

    fn host(&self, domain: &str) -> Option<&Arc<VirtualHost>> {
        self.names.get(domain).filter(|(role, _)| *role == DomainRole::Accounts).map(|(_, host)| host)
    }
}

#[derive(Debug, Default)]
struct ProfileTable {
    named: BTreeMap<Box<str>, Arc<HostProfile>>,
    /// Stands in for a profile that is [missing](DomainTable::missing_profile), so its hosts never count as remote.
    fallback: Arc<HostProfile>,
}

impl DomainTable {
    /// Serves these listed hosts. If a domain has several roles, accounts come before rooms, and rooms before nodes.
    pub fn new(hosts: Vec<VirtualHost>) -> Self {
        Self {
            configured: ConfiguredHosts::new(hosts.into_iter().map(Arc::new).collect(), Vec::new()),
            profiles: Arc::default(),
            stored: Map::new(),
            transitional: Map::new(),
            profile_counts: BTreeMap::new(),
            rules: Map::new(),
            removals: Map::new(),
        }
    }

    /// Sets the profiles that stored hosts can name.
    pub fn set_profiles(&mut self, profile_table: impl IntoIterator<Item = (Box<str>, HostProfile)>) {
        let named = profile_table.into_iter().map(|(name, profile)| (name, Arc::new(profile))).collect();
        self.profiles = Arc::new(ProfileTable { named, fallback: Arc::default() });
    }

    /// The table after a reload: this configuration, with the stored hosts of `before`. Until [`Self::commit_reload`],
    /// new listed hosts are [`DomainState::Adding`], and dropped ones stay.
    #[must_use]
    pub fn reloaded_from(self, before: &Self) -> Self {
        let continued = |host: &Arc<VirtualHost>| {
            let state = before.configured.host(&host.domain).map_or(DomainState::Adding, |host| host.state);
            Arc::new(VirtualHost { state, ..VirtualHost::clone(host) })
        };
        let earlier = before.configured.hosts.iter().chain(&before.configured.dropped);
        let dropped = earlier.filter(|host| self.configured.host(&host.domain).is_none()).cloned().collect();
        let configured = ConfiguredHosts::new(self.configured.hosts.iter().map(continued).collect(), dropped);
        Self { configured, profiles: self.profiles, ..before.clone() }
    }

    /// True if no reload lies between the two tables, so each host has the same settings in both.
    pub fn has_same_settings(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.configured, &other.configured) && Arc::ptr_eq(&self.profiles, &other.profiles)
    }

    /// Opens the new hosts, once all members list the same ones. Returns the hosts that are not served any more.
    pub fn commit_reload(&mut self) -> Vec<Arc<VirtualHost>> {
        let open = |host: &Arc<VirtualHost>| {
            Arc::new(VirtualHost { state: DomainState::Open, ..VirtualHost::clone(host) })
        };
        let hosts = ConfiguredHosts::new(self.configured.hosts.iter().map(open).collect(), Vec::new());
        std::mem::replace(&mut self.configured, hosts).dropped.clone()
    }

    /// Applies a record of the catalog. Returns the host if this closes it.
    pub fn apply_record(&mut self, record: &DomainRecord) -> Option<Arc<VirtualHost>> {
        let before = self.stored_host(&record.domain).cloned();
        if let Some(before) = &before {
            self.remove_host(before);
        }
        if let Some(removed_at) = record.removed_at {
            self.removals.insert_cow(record.domain.as_str().into(), removed_at);
        }
        if record.state != DomainState::Removed {
            let host = Arc::new(VirtualHost::from_record(record));
            for role in [DomainRole::Accounts, DomainRole::Rooms, DomainRole::Nodes] {
                self.stored.insert_cow(Arc::clone(name(&host, role)), (role, Arc::clone(&host)));
            }
            if host.state.is_transitional() {
                self.transitional.insert_cow(Arc::clone(&host.domain), host);
            }
            *self.profile_counts.entry(record.profile.as_str().into()).or_default() += 1;
        }
        before.filter(|before| record.state.is_closed() && !before.state.is_closed())
    }

    /// True if a domain was removed at or after `time`, in milliseconds since 1970 UTC. Then an audit
    /// entry from that time belongs to the removed domain, even if the name is served again, as a stored domain or as a
    /// host of the configuration.
    pub fn is_removed_since(&self, domain: &str, time: u64) -> bool {
        self.removals.get(domain).is_some_and(|removed_at| time <= *removed_at)
    }

    /// A number that changes whenever the domain is removed. A token or a role for the domain stores it.
    pub fn generation(&self, domain: &str) -> u64 {
        self.removals.get(domain).copied().unwrap_or(0)
    }

    /// True if a domain was removed after rights for it were granted in this [generation](Self::generation). Rights
    /// from 0.3.0 name none, and are judged by their time.
    pub fn has_generation_ended(&self, domain: &str, generation: Option<u64>, granted_at: u64) -> bool {
        match generation {
            Some(generation) => generation != self.generation(domain),
            None => self.is_removed_since(domain, granted_at),
        }
    }

    /// Applies rules from the catalog.
    pub fn set_rules(&mut self, rules: &HostRules) {
        match rules.is_empty() {
            true => self.rules.remove_cow(&Arc::from(rules.host.as_str())),
            false => self.rules.insert_cow(rules.host.as_str().into(), Arc::new(rules.clone())),
        };
    }

    /// The rules of a host, or of [all](HostRules::ALL), if there are any.
    pub fn rules(&self, host: &str) -> Option<&HostRules> {
        self.rules.get(host).map(Arc::as_ref)
    }

    /// All rules, in the order of their hosts.
    pub fn all_rules(&self) -> impl Iterator<Item = &HostRules> {
        (&self.rules).into_iter().map(|(_, rules)| &**rules)
    }

    fn remove_host(&mut self, host: &VirtualHost) {
        for name in [&host.domain, &host.rooms, &host.nodes] {
            self.stored.remove_cow(name);
        }
        self.transitional.remove_cow(&host.domain);
        if let Some(count) = host.profile_name().and_then(|name| self.profile_counts.get_mut(name)) {
            *count = count.saturating_sub(1);
        }
        self.profile_counts.retain(|_, count| *count > 0);
    }

    /// A domain of accounts, rooms or nodes.
    pub fn find(&self, domain: &str) -> Option<ServedDomain<'_>> {
        let (role, host) = self.entry(domain)?;
        Some(self.served(role, host)).filter(|served| has_role(served.profile, served.role))
    }

    fn entry(&self, domain: &str) -> Option<(DomainRole, &Arc<VirtualHost>)> {
        match self.configured.names.get(domain) {
            Some((role, host)) => Some((*role, host)),
            None => self.stored_entry(domain),
        }
    }

    fn stored_entry(&self, domain: &str) -> Option<(DomainRole, &Arc<VirtualHost>)> {
        if let Some((role, host)) = self.stored.get(domain) {
            return Some((*role, host));
        }
        let (label, parent) = domain.split_once('.')?;
        let host = self.stored_host(parent)?;
        let further = &self.served(DomainRole::Nodes, host).profile.further_node_domains;
        let has_label = further.iter().any(|name| name.split('.').next() == Some(label));
        has_label.then_some((DomainRole::Nodes, host))
    }

    /// The domains of a host's publish-subscribe services, whether its profile turns them on or not. A name that
    /// another host has is left out.
    pub fn node_domains(&self, host: &VirtualHost) -> Vec<Arc<str>> {
        let is_own = |name: &Arc<str>| {
            self.entry(name)
                .is_none_or(|(role, owner)| role == DomainRole::Nodes && owner.domain == host.domain)
        };
        host.node_domains(self.served(DomainRole::Nodes, host).profile).filter(is_own).collect()
    }

    /// The domains that a host claims for its accounts, rooms, nodes and uploads.
    pub fn claimed_domains(&self, host: &VirtualHost) -> Vec<Arc<str>> {
        let mut names = vec![Arc::clone(&host.domain), Arc::clone(&host.rooms)];
        names.extend(host.node_domains(self.served(DomainRole::Nodes, host).profile));
        names.push(format!("{UPLOAD_PREFIX}{}", host.domain).into());
        names
    }

    fn served<'a>(&'a self, role: DomainRole, host: &'a VirtualHost) -> ServedDomain<'a> {
        let profile = match &host.settings {
            ProfileSource::Own(profile) => profile,
            ProfileSource::Named(name) => self.profiles.named.get(name).unwrap_or(&self.profiles.fallback),
        };
        ServedDomain { role, host, profile }
    }

    /// The domain, if it has this role.
    pub fn with_role(&self, domain: &str, role: DomainRole) -> Option<ServedDomain<'_>> {
        self.find(domain).filter(|served| served.role == role)
    }

    /// The host with this domain.
    pub fn host(&self, domain: &str) -> Option<ServedDomain<'_>> {
        self.with_role(domain, DomainRole::Accounts)
    }

    /// The first domain that has this role for a host.
    pub fn service(&self, host: &str, role: DomainRole) -> Option<&str> {
        let service = name(self.host(host)?.host, role);
        self.with_role(service, role).filter(|served| *served.host.domain == *host).map(|_| &**service)
    }

    /// The host whose upload service has this domain.
    pub(crate) fn host_by_upload_domain(&self, domain: &str) -> Option<ServedDomain<'_>> {
        self.host(domain.strip_prefix(UPLOAD_PREFIX)?)
            .filter(|served| served.profile.uploads.file_bytes_max > 0)
    }

    /// The domain of a host's upload service.
    pub(crate) fn upload_domain(&self, host: &str) -> Option<String> {
        Some(format!("{UPLOAD_PREFIX}{host}")).filter(|service| self.host_by_upload_domain(service).is_some())
    }

    /// The hosts of the configuration, in its order.
    pub fn configured(&self) -> impl Iterator<Item = ServedDomain<'_>> {
        self.configured.hosts.iter().map(|host| self.served(DomainRole::Accounts, host))
    }

    /// The stored host with this domain.
    pub fn stored_host(&self, domain: &str) -> Option<&Arc<VirtualHost>> {
        self.stored.get(domain).filter(|(role, _)| *role == DomainRole::Accounts).map(|(_, host)| host)
    }

    /// The stored hosts after a domain, in the order of their domains.
    pub fn stored_after<'a>(&'a self, after: &'a str) -> impl Iterator<Item = &'a Arc<VirtualHost>> {
        let names = self.stored.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
        names.filter(|(_, (role, _))| *role == DomainRole::Accounts).map(|(_, (_, host))| host)
    }

    /// The number of stored hosts.
    pub fn stored_count(&self) -> usize {
        self.profile_counts.values().sum()
    }

    /// The stored hosts that are being added or removed.
    pub fn transitional(&self) -> impl Iterator<Item = &Arc<VirtualHost>> {
        (&self.transitional).into_iter().map(|(_, host)| host)
    }

    /// The stored host that has this domain, or reserves it for a service.
    pub fn reserved_by(&self, domain: &str) -> Option<&Arc<VirtualHost>> {
        let of_uploads = || self.stored_host(domain.strip_prefix(UPLOAD_PREFIX)?);
        self.stored_entry(domain).map(|(_, host)| host).or_else(of_uploads)
    }

    /// The host of any kind that has this domain, or reserves it.
    pub fn taken_by(&self, domain: &str) -> Option<&VirtualHost> {
        let has_domain = |host: &&Arc<VirtualHost>| {
            [&host.domain, &host.rooms, &host.nodes].iter().any(|name| ***name == *domain)
                || domain.strip_prefix(UPLOAD_PREFIX) == Some(&*host.domain)
        };
        let configured = || self.configured.hosts.iter().chain(&self.configured.dropped).find(has_domain);
        let served = || self.configured.names.get(domain).map(|(_, host)| host);
        self.reserved_by(domain).or_else(served).or_else(configured).map(Arc::as_ref)
    }

    /// A profile that stored hosts name and the configuration lacks, with the number of those hosts.
    pub fn missing_profile(&self) -> Option<(&str, usize)> {
        let mut profile_counts = self.profile_counts.iter().map(|(name, count)| (&**name, *count));
        profile_counts.find(|(name, _)| !self.profiles.named.contains_key(*name))
    }

    /// The hosts whose profiles are wanted. If no stored host has such a profile, none of them is looked at.
    pub fn hosts_with(
        &self,
        is_wanted: impl Fn(&HostProfile) -> bool,
    ) -> impl Iterator<Item = ServedDomain<'_>> {
        let stored =
            self.used_profiles().any(&is_wanted).then(|| self.stored_after("")).into_iter().flatten();
        let stored = stored.map(|host| self.served(DomainRole::Accounts, host));
        self.configured().chain(stored).filter(move |served| is_wanted(served.profile))
    }

    /// True if a host has such a profile.
    pub fn has_profile(&self, is_wanted: impl Fn(&HostProfile) -> bool) -> bool {
        self.configured().map(|served| &**served.profile).chain(self.used_profiles()).any(is_wanted)
    }

    fn used_profiles(&self) -> impl Iterator<Item = &HostProfile> {
        self.profile_counts.keys().filter_map(|name| self.profiles.named.get(name)).map(Arc::as_ref)
    }
}

fn has_role(profile: &HostProfile, role: DomainRole) -> bool {
    match role {
        DomainRole::Accounts => true,
        DomainRole::Rooms => profile.has_rooms,
        DomainRole::Nodes => profile.has_nodes,
    }
}

fn name(host: &VirtualHost, role: DomainRole) -> &Arc<str> {
    match role {
        DomainRole::Accounts => &host.domain,
        DomainRole::Rooms => &host.rooms,
        DomainRole::Nodes => &host.nodes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(domains: &[&str]) -> DomainTable {
        let mut table = DomainTable::new(
            domains.iter().map(|domain| VirtualHost::new(domain, HostProfile::default())).collect(),
        );
        let plain = HostProfile { has_rooms: false, ..HostProfile::default() };
        table.set_profiles([("default".into(), HostProfile::default()), ("plain".into(), plain)]);
        table
    }

    fn record(domain: &str, profile: &str, state: DomainState) -> DomainRecord {
        let mut record = DomainRecord::new(domain, profile, None);
        record.state = state;
        record
    }

    fn roles(table: &DomainTable, host: &str) -> [Option<DomainRole>; 3] {
        ["", "rooms.", "pubsub."].map(|prefix| Some(table.find(&format!("{prefix}{host}"))?.role))
    }

    #[test]
    fn stored_host_has_the_services_of_its_profile() {
        let mut table = listed(&["a.example"]);
        table.apply_record(&record("b.example", "default", DomainState::Open));
        table.apply_record(&record("c.example", "plain", DomainState::Adding));
        assert_eq!(
            roles(&table, "b.example"),
            [DomainRole::Accounts, DomainRole::Rooms, DomainRole::Nodes].map(Some)
        );
        assert_eq!(roles(&table, "c.example"), [Some(DomainRole::Accounts), None, Some(DomainRole::Nodes)]);
        for name in ["rooms.c.example", "upload.c.example"] {
            assert_eq!(table.taken_by(name).map(|host| &*host.domain), Some("c.example"));
        }
        assert_eq!((table.stored_count(), table.transitional().count()), (2, 1));
        assert!(table.apply_record(&record("c.example", "plain", DomainState::Closed)).is_some());
        assert!(table.apply_record(&record("c.example", "plain", DomainState::Removed)).is_none());
        assert_eq!(
            (roles(&table, "c.example"), table.stored_count(), table.transitional().count()),
            ([None; 3], 1, 0)
        );
    }

    #[test]
    fn further_pubsub_services_belong_to_their_host() {
        let profile =
            |name: &str| HostProfile { further_node_domains: vec![name.into()], ..HostProfile::default() };
        let mut table = DomainTable::new(vec![VirtualHost::new("a.example", profile("feeds.example"))]);
        table.set_profiles([("default".into(), profile("spaces.{domain}"))]);
        for domain in ["b.example", "spaces.c.example", "c.example"] {
            table.apply_record(&record(domain, "default", DomainState::Open));
        }
        for (service, host) in [("feeds.example", "a.example"), ("spaces.b.example", "b.example")] {
            let served = table.with_role(service, DomainRole::Nodes).unwrap();
            assert_eq!((&*served.host.domain, &*table.taken_by(service).unwrap().domain), (host, host));
            assert_eq!(
                table.node_domains(served.host),
                [Arc::from(format!("pubsub.{host}")), service.into()]
            );
        }
        assert!(table.find("comments.b.example").is_none() && table.find("spaces.a.example").is_none());
        // The removal of a host must not erase another one.
        assert_eq!(
            table.node_domains(table.host("c.example").unwrap().host),
            [Arc::from("pubsub.c.example")]
        );
    }

    #[test]
    fn host_without_its_profile_is_not_remote() {
        let mut table = listed(&["a.example"]);
        table.apply_record(&record("b.example", "gold", DomainState::Open));
        assert!(table.host("b.example").is_some());
        assert_eq!(table.missing_profile(), Some(("gold", 1)));
    }

    #[test]
    fn reloaded_hosts_change_once_all_agree() {
        let states = |table: &DomainTable| {
            ["a.example", "b.example", "c.example"].map(|domain| Some(table.host(domain)?.host.state))
        };
        let table = listed(&["a.example", "c.example"]).reloaded_from(&listed(&["a.example", "b.example"]));
        let mut table = listed(&["a.example", "c.example"]).reloaded_from(&table);
        assert_eq!(states(&table), [DomainState::Open, DomainState::Open, DomainState::Adding].map(Some));
        assert_eq!(table.commit_reload().iter().map(|host| &*host.domain).collect::<String>(), "b.example");
        assert_eq!(states(&table), [Some(DomainState::Open), None, Some(DomainState::Open)]);
    }

    /// Copies are counted by reference: each copied entry adds one to the strong count of its host.
    #[test]
    fn changes_copy_few_entries_at_any_size() {
        for count in [100, 10_000] {
            let mut table = listed(&["a.example"]);
            for number in 0..count {
                table.apply_record(&record(&format!("t{number}.example"), "default", DomainState::Open));
            }
            let entries = || table.stored_after("").map(Arc::strong_count).sum::<usize>();
            let before = entries();
            assert_eq!(before, 3 * count);
            let reloaded = listed(&["a.example", "b.example"]).reloaded_from(&table);
            assert_eq!((entries() - before, reloaded.stored_count()), (0, count));
            let mut changed = table.clone();
            changed.apply_record(&record("t50x.example", "default", DomainState::Open));
            assert!(entries() - before <= 6 * BLOCK_SIZE, "{} entries of {before}", entries() - before);
        }
    }
}
