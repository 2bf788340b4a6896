//! The table of domains. It finds the host and the role of a domain.

use super::host::UPLOADS;
use super::{Host, Profile};
use std::collections::BTreeMap;
use std::sync::Arc;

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

/// See the module.
#[derive(Clone, Debug)]
pub struct Domains {
    /// The hosts of the configuration, in its order.
    hosts: Vec<Arc<Host>>,
    names: BTreeMap<Arc<str>, (Role, Arc<Host>)>,
}

impl Domains {
    /// Serves these hosts. If a domain has several roles, accounts come before rooms, and rooms before nodes.
    pub fn new(hosts: Vec<Host>) -> Self {
        let hosts: Vec<_> = hosts.into_iter().map(Arc::new).collect();
        let mut names = BTreeMap::new();
        for role in [Role::Nodes, Role::Rooms, Role::Accounts] {
            let having = hosts.iter().filter(|host| has(&host.profile, role));
            names.extend(having.map(|host| (Arc::clone(name(host, role)), (role, Arc::clone(host)))));
        }
        Self { hosts, names }
    }

    /// A domain of accounts, rooms or nodes.
    pub fn find(&self, domain: &str) -> Option<Served<'_>> {
        let (role, host) = self.names.get(domain)?;
        Some(Served { role: *role, host, profile: &host.profile })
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
        self.hosts.iter().map(|host| Served { role: Role::Accounts, host, profile: &host.profile })
    }

    /// The hosts whose profiles are wanted.
    pub fn hosts_with(&self, is_wanted: impl Fn(&Profile) -> bool) -> impl Iterator<Item = Served<'_>> {
        self.listed().filter(move |served| is_wanted(served.profile))
    }

    /// True if a host may have such a profile.
    pub fn has_profile(&self, is_wanted: impl Fn(&Profile) -> bool) -> bool {
        self.hosts_with(is_wanted).next().is_some()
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
