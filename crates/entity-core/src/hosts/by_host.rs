//! Services of one kind, found by their own domain or by their host. Neither walks over the services of other hosts.

use std::collections::{BTreeMap, BTreeSet};

/// The settings of a service that belongs to a host.
pub trait HostService {
    /// The domain of the host.
    fn host(&self) -> &str;
}

/// Services of one kind, by their domain and by their host.
#[derive(Clone, Debug)]
pub struct ServicesByHost<T> {
    services: BTreeMap<Box<str>, T>,
    /// The domains of the services of each host.
    domains: BTreeMap<Box<str>, BTreeSet<Box<str>>>,
}

impl<T> Default for ServicesByHost<T> {
    fn default() -> Self {
        Self { services: BTreeMap::new(), domains: BTreeMap::new() }
    }
}

impl<T: HostService> ServicesByHost<T> {
    /// Adds the service with this domain, or replaces it.
    pub fn insert(&mut self, domain: Box<str>, service: T) {
        if let Some(domains) =
            self.services.get(&domain).and_then(|before| self.domains.get_mut(before.host()))
        {
            domains.remove(&domain);
        }
        self.domains.entry(service.host().into()).or_default().insert(domain.clone());
        self.services.insert(domain, service);
    }

    /// The service with this domain.
    pub fn get(&self, domain: &str) -> Option<&T> {
        self.services.get(domain)
    }

    /// True if a service has this domain.
    pub fn contains_key(&self, domain: &str) -> bool {
        self.services.contains_key(domain)
    }

    /// The domains of all services.
    pub fn domains(&self) -> impl Iterator<Item = &str> {
        self.services.keys().map(AsRef::as_ref)
    }

    /// True if no host has such a service.
    pub fn is_empty(&self) -> bool {
        self.services.is_empty()
    }

    /// The domains of a host's services.
    pub fn for_host<'a>(&'a self, host: &str) -> impl Iterator<Item = &'a str> + use<'a, T> {
        self.domains.get(host).into_iter().flatten().map(AsRef::as_ref)
    }
}

impl<T: HostService> FromIterator<(Box<str>, T)> for ServicesByHost<T> {
    fn from_iter<I: IntoIterator<Item = (Box<str>, T)>>(services: I) -> Self {
        let mut all = Self::default();
        for (domain, service) in services {
            all.insert(domain, service);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl HostService for Box<str> {
        fn host(&self) -> &str {
            self
        }
    }

    #[test]
    fn service_belongs_to_its_last_host() {
        let services = [("x", "a"), ("y", "a"), ("z", "b"), ("y", "b")];
        let all: ServicesByHost<Box<str>> =
            services.into_iter().map(|(domain, host)| (domain.into(), host.into())).collect();
        assert_eq!(["a", "b", "c"].map(|host| all.for_host(host).collect::<String>()), ["x", "yz", ""]);
    }
}
