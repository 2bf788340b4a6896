//! The table of domains. It finds the host and the role of a domain.
//!
//! Each change makes a new table, and entities keep the old one until their next event. So the tables share their
//! memory: a change copies only the entries near the changed one, and a reload copies none of the stored hosts.

use super::host::{Settings, UPLOADS};
use super::{DomainRecord, Host, Profile, Rules, State};
use immutable_chunkmap::map::Map;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// Entries in one block of a map. A change copies the block.
const BLOCK: usize = 32;

/// What a domain is for its host. Upload services have no role, since a host may have the same domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It has the accounts.
    Accounts,
    /// It is the room service.
    Rooms,
    /// It is the publish-subscribe service.
    Nodes,
}

/// A domain that is served.
#[derive(Clone, Copy, Debug)]
pub struct Served<'a> {
    /// What the domain is for its host.
    pub role: Role,
    /// Its host.
    pub host: &'a Host,
    /// The settings of the host.
    pub profile: &'a Arc<Profile>,
}

/// The role and the host of a domain.
type Name = (Role, Arc<Host>);

/// All domains that this server serves.
#[derive(Clone, Debug)]
pub struct Domains {
    listed: Arc<Listed>,
    profiles: Arc<Profiles>,
    /// The domains of stored hosts. Those of services are here even if the profile has no such service.
    stored: Map<Arc<str>, Name, BLOCK>,
    /// The stored hosts in a [passing](State::is_passing) state.
    passing: Map<Arc<str>, Arc<Host>, BLOCK>,
    /// The number of stored hosts with each profile.
    uses: BTreeMap<Box<str>, usize>,
    /// The rules of the hosts that have some.
    rules: Map<Arc<str>, Arc<Rules>, BLOCK>,
}

/// The hosts of the configuration.
#[derive(Debug)]
struct Listed {
    /// In the order of the configuration.
    hosts: Vec<Arc<Host>>,
    /// Hosts that a reload has dropped. They are served until all members agree.
    dropped: Vec<Arc<Host>>,
    names: BTreeMap<Arc<str>, Name>,
}

impl Listed {
    fn new(hosts: Vec<Arc<Host>>, dropped: Vec<Arc<Host>>) -> Arc<Self> {
        let mut names = BTreeMap::new();
        for role in [Role::Nodes, Role::Rooms, Role::Accounts] {
            let has_role = |host: &&Arc<Host>| matches!(&host.settings, Settings::Own(own) if has(own, role));
            let having = dropped.iter().chain(&hosts).filter(has_role);
            names.extend(having.map(|host| (Arc::clone(name(host, role)), (role, Arc::clone(host)))));
        }
        Arc::new(Self { hosts, dropped, names })
    }

    fn host(&self, domain: &str) -> Option<&Arc<Host>> {
        self.names.get(domain).filter(|(role, _)| *role == Role::Accounts).map(|(_, host)| host)
    }
}

#[derive(Debug, Default)]
struct Profiles {
    named: BTreeMap<Box<str>, Arc<Profile>>,
    /// Stands in for one that is [missing](Domains::missing_profile), so that its hosts never count as remote.
    other: Arc<Profile>,
}

impl Domains {
    /// Serves these listed hosts. If a domain has several roles, accounts come before rooms, and rooms before nodes.
    pub fn new(hosts: Vec<Host>) -> Self {
        Self {
            listed: Listed::new(hosts.into_iter().map(Arc::new).collect(), Vec::new()),
            profiles: Arc::default(),
            stored: Map::new(),
            passing: Map::new(),
            uses: BTreeMap::new(),
            rules: Map::new(),
        }
    }

    /// Sets the profiles that stored hosts can name.
    pub fn set_profiles(&mut self, profiles: impl IntoIterator<Item = (Box<str>, Profile)>) {
        let named = profiles.into_iter().map(|(name, profile)| (name, Arc::new(profile))).collect();
        self.profiles = Arc::new(Profiles { named, other: Arc::default() });
    }

    /// The table after a reload: this configuration, with the stored hosts of `before`. Until [`Self::agree`], new
    /// listed hosts are [`State::Adding`], and dropped ones stay.
    #[must_use]
    pub fn instead_of(self, before: &Self) -> Self {
        let continued = |host: &Arc<Host>| {
            let state = before.listed.host(&host.domain).map_or(State::Adding, |host| host.state);
            Arc::new(Host { state, ..Host::clone(host) })
        };
        let earlier = before.listed.hosts.iter().chain(&before.listed.dropped);
        let dropped = earlier.filter(|host| self.listed.host(&host.domain).is_none()).cloned().collect();
        let listed = Listed::new(self.listed.hosts.iter().map(continued).collect(), dropped);
        Self { listed, profiles: self.profiles, ..before.clone() }
    }

    /// All members list the same hosts. Opens the new ones. Returns those that are not served any more.
    pub fn agree(&mut self) -> Vec<Arc<Host>> {
        let open = |host: &Arc<Host>| Arc::new(Host { state: State::Open, ..Host::clone(host) });
        let listed = Listed::new(self.listed.hosts.iter().map(open).collect(), Vec::new());
        std::mem::replace(&mut self.listed, listed).dropped.clone()
    }

    /// Applies a record of the catalog. Returns the host if this closes it.
    pub fn store(&mut self, record: &DomainRecord) -> Option<Arc<Host>> {
        let before = self.stored_host(&record.domain).cloned();
        if let Some(before) = &before {
            self.forget(before);
        }
        if record.state != State::Removed {
            let host = Arc::new(Host::stored(record));
            for role in [Role::Accounts, Role::Rooms, Role::Nodes] {
                self.stored.insert_cow(Arc::clone(name(&host, role)), (role, Arc::clone(&host)));
            }
            if host.state.is_passing() {
                self.passing.insert_cow(Arc::clone(&host.domain), host);
            }
            *self.uses.entry(record.profile.as_str().into()).or_default() += 1;
        }
        before.filter(|before| record.state.is_closed() && !before.state.is_closed())
    }

    /// Applies rules from the catalog.
    pub fn set_rules(&mut self, rules: &Rules) {
        match rules.is_empty() {
            true => self.rules.remove_cow(&Arc::from(rules.host.as_str())),
            false => self.rules.insert_cow(rules.host.as_str().into(), Arc::new(rules.clone())),
        };
    }

    /// The rules of a host, or of [all](Rules::ALL), if there are any.
    pub fn rules(&self, host: &str) -> Option<&Rules> {
        self.rules.get(host).map(Arc::as_ref)
    }

    /// All rules, in the order of their hosts.
    pub fn all_rules(&self) -> impl Iterator<Item = &Rules> {
        (&self.rules).into_iter().map(|(_, rules)| &**rules)
    }

    fn forget(&mut self, host: &Host) {
        for name in [&host.domain, &host.rooms, &host.nodes] {
            self.stored.remove_cow(name);
        }
        self.passing.remove_cow(&host.domain);
        if let Some(count) = host.profile_name().and_then(|name| self.uses.get_mut(name)) {
            *count = count.saturating_sub(1);
        }
        self.uses.retain(|_, count| *count > 0);
    }

    /// A domain of accounts, rooms or nodes.
    pub fn find(&self, domain: &str) -> Option<Served<'_>> {
        let (role, host) = self.listed.names.get(domain).or_else(|| self.stored.get(domain))?;
        Some(self.served(*role, host)).filter(|served| has(served.profile, served.role))
    }

    fn served<'a>(&'a self, role: Role, host: &'a Host) -> Served<'a> {
        let profile = match &host.settings {
            Settings::Own(profile) => profile,
            Settings::Named(name) => self.profiles.named.get(name).unwrap_or(&self.profiles.other),
        };
        Served { role, host, profile }
    }

    /// The domain, if it has this role.
    pub fn with_role(&self, domain: &str, role: Role) -> Option<Served<'_>> {
        self.find(domain).filter(|served| served.role == role)
    }

    /// The host with this domain.
    pub fn host(&self, domain: &str) -> Option<Served<'_>> {
        self.with_role(domain, Role::Accounts)
    }

    /// The domain that has this role for a host.
    pub fn service(&self, host: &str, role: Role) -> Option<&str> {
        let service = name(self.host(host)?.host, role);
        self.with_role(service, role).filter(|served| *served.host.domain == *host).map(|_| &**service)
    }

    /// The host whose upload service has this domain.
    pub(crate) fn uploads(&self, domain: &str) -> Option<Served<'_>> {
        self.host(domain.strip_prefix(UPLOADS)?).filter(|served| served.profile.uploads.file_bytes_max > 0)
    }

    /// The domain of a host's upload service.
    pub(crate) fn uploads_of(&self, host: &str) -> Option<String> {
        Some(format!("{UPLOADS}{host}")).filter(|service| self.uploads(service).is_some())
    }

    /// The hosts of the configuration, in its order.
    pub fn listed(&self) -> impl Iterator<Item = Served<'_>> {
        self.listed.hosts.iter().map(|host| self.served(Role::Accounts, host))
    }

    /// The stored host with this domain.
    pub fn stored_host(&self, domain: &str) -> Option<&Arc<Host>> {
        self.stored.get(domain).filter(|(role, _)| *role == Role::Accounts).map(|(_, host)| host)
    }

    /// The stored hosts after a domain, in the order of their domains.
    pub fn stored_after<'a>(&'a self, after: &'a str) -> impl Iterator<Item = &'a Arc<Host>> {
        let names = self.stored.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
        names.filter(|(_, (role, _))| *role == Role::Accounts).map(|(_, (_, host))| host)
    }

    /// The number of stored hosts.
    pub fn stored_count(&self) -> usize {
        self.uses.values().sum()
    }

    /// The stored hosts that are being added or removed.
    pub fn passing(&self) -> impl Iterator<Item = &Arc<Host>> {
        (&self.passing).into_iter().map(|(_, host)| host)
    }

    /// The stored host that has this domain, or reserves it for a service.
    pub fn reserved_by(&self, domain: &str) -> Option<&Arc<Host>> {
        let of_uploads = || self.stored_host(domain.strip_prefix(UPLOADS)?);
        self.stored.get(domain).map(|(_, host)| host).or_else(of_uploads)
    }

    /// The host of any kind that has this domain, or reserves it.
    pub fn taken_by(&self, domain: &str) -> Option<&Host> {
        let has_it = |host: &&Arc<Host>| {
            [&host.domain, &host.rooms, &host.nodes].iter().any(|name| ***name == *domain)
                || domain.strip_prefix(UPLOADS) == Some(&*host.domain)
        };
        let listed = || self.listed.hosts.iter().chain(&self.listed.dropped).find(has_it);
        self.reserved_by(domain).or_else(listed).map(Arc::as_ref)
    }

    /// A profile that stored hosts name and the configuration lacks, with the number of those hosts.
    pub fn missing_profile(&self) -> Option<(&str, usize)> {
        let mut uses = self.uses.iter().map(|(name, count)| (&**name, *count));
        uses.find(|(name, _)| !self.profiles.named.contains_key(*name))
    }

    /// The hosts whose profiles are wanted. If no stored host has such a profile, none of them is looked at.
    pub fn hosts_with(&self, is_wanted: impl Fn(&Profile) -> bool) -> impl Iterator<Item = Served<'_>> {
        let stored =
            self.used_profiles().any(&is_wanted).then(|| self.stored_after("")).into_iter().flatten();
        let stored = stored.map(|host| self.served(Role::Accounts, host));
        self.listed().chain(stored).filter(move |served| is_wanted(served.profile))
    }

    /// True if a host has such a profile.
    pub fn has_profile(&self, is_wanted: impl Fn(&Profile) -> bool) -> bool {
        self.listed().map(|served| &**served.profile).chain(self.used_profiles()).any(is_wanted)
    }

    fn used_profiles(&self) -> impl Iterator<Item = &Profile> {
        self.uses.keys().filter_map(|name| self.profiles.named.get(name)).map(Arc::as_ref)
    }
}

fn has(profile: &Profile, role: Role) -> bool {
    match role {
        Role::Accounts => true,
        Role::Rooms => profile.has_rooms,
        Role::Nodes => profile.has_nodes,
    }
}

fn name(host: &Host, role: Role) -> &Arc<str> {
    match role {
        Role::Accounts => &host.domain,
        Role::Rooms => &host.rooms,
        Role::Nodes => &host.nodes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(domains: &[&str]) -> Domains {
        let mut table = Domains::new(domains.iter().map(|it| Host::new(it, Profile::default())).collect());
        let plain = Profile { has_rooms: false, ..Profile::default() };
        table.set_profiles([("default".into(), Profile::default()), ("plain".into(), plain)]);
        table
    }

    fn record(domain: &str, profile: &str, state: State) -> DomainRecord {
        let mut record = DomainRecord::new(domain, profile, None);
        record.state = state;
        record
    }

    fn roles(table: &Domains, host: &str) -> [Option<Role>; 3] {
        ["", "rooms.", "pubsub."].map(|prefix| Some(table.find(&format!("{prefix}{host}"))?.role))
    }

    #[test]
    fn stored_host_has_the_services_of_its_profile() {
        let mut table = listed(&["a.example"]);
        table.store(&record("b.example", "default", State::Open));
        table.store(&record("c.example", "plain", State::Adding));
        assert_eq!(roles(&table, "b.example"), [Role::Accounts, Role::Rooms, Role::Nodes].map(Some));
        assert_eq!(roles(&table, "c.example"), [Some(Role::Accounts), None, Some(Role::Nodes)]);
        for name in ["rooms.c.example", "upload.c.example"] {
            assert_eq!(table.taken_by(name).map(|host| &*host.domain), Some("c.example"));
        }
        assert_eq!((table.stored_count(), table.passing().count()), (2, 1));
        assert!(table.store(&record("c.example", "plain", State::Closed)).is_some());
        assert!(table.store(&record("c.example", "plain", State::Removed)).is_none());
        assert_eq!(
            (roles(&table, "c.example"), table.stored_count(), table.passing().count()),
            ([None; 3], 1, 0)
        );
    }

    #[test]
    fn host_without_its_profile_is_not_remote() {
        let mut table = listed(&["a.example"]);
        table.store(&record("b.example", "gold", State::Open));
        assert!(table.host("b.example").is_some());
        assert_eq!(table.missing_profile(), Some(("gold", 1)));
    }

    #[test]
    fn reloaded_hosts_change_once_all_agree() {
        let states = |table: &Domains| {
            ["a.example", "b.example", "c.example"].map(|it| Some(table.host(it)?.host.state))
        };
        let table = listed(&["a.example", "c.example"]).instead_of(&listed(&["a.example", "b.example"]));
        let mut table = listed(&["a.example", "c.example"]).instead_of(&table);
        assert_eq!(states(&table), [State::Open, State::Open, State::Adding].map(Some));
        assert_eq!(table.agree().iter().map(|host| &*host.domain).collect::<String>(), "b.example");
        assert_eq!(states(&table), [Some(State::Open), None, Some(State::Open)]);
    }

    /// A copied entry holds its host once more.
    #[test]
    fn changes_copy_few_entries_at_any_size() {
        for count in [100, 10_000] {
            let mut table = listed(&["a.example"]);
            for number in 0..count {
                table.store(&record(&format!("t{number}.example"), "default", State::Open));
            }
            let entries = || table.stored_after("").map(Arc::strong_count).sum::<usize>();
            let before = entries();
            assert_eq!(before, 3 * count);
            let reloaded = listed(&["a.example", "b.example"]).instead_of(&table);
            assert_eq!((entries() - before, reloaded.stored_count()), (0, count));
            let mut changed = table.clone();
            changed.store(&record("t50x.example", "default", State::Open));
            assert!(entries() - before <= 6 * BLOCK, "{} entries of {before}", entries() - before);
        }
    }
}
