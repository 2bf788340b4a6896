//! Finds a domain's servers by DNS, and connects to the first that answers (RFC 8305).

use super::certificate::ascii;
use super::failure::Failure;
use super::limits::{ADDRESSES_MAX, CONNECT_TIME, STAGGER, TARGETS_MAX};
use super::targets::{Service, Target, is_public, order};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::LookupIpStrategy;
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::RData;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The port if there are no SRV records (RFC 6120 3.2.2).
const PORT: u16 = 5269;

/// DNS as configured in the system.
pub(super) struct Finder(Option<TokioResolver>);

impl Finder {
    pub(super) fn new() -> Self {
        let resolver = TokioResolver::builder_tokio().and_then(|mut builder| {
            builder.options_mut().ip_strategy = LookupIpStrategy::Ipv6AndIpv4;
            builder.build()
        });
        Self(
            resolver
                .inspect_err(|error| tracing::warn!(%error, "could not read the system's DNS configuration"))
                .ok(),
        )
    }

    /// The servers of a domain, in the order in which to try them.
    pub(super) async fn targets(&self, domain: &str) -> Result<Vec<Target>, Failure> {
        let name = ascii(domain).ok_or(Failure::NoDomain)?;
        if name.parse::<IpAddr>().is_ok() {
            return Ok(vec![Target { host: name.into(), port: PORT, is_direct: false }]);
        }
        let (starttls, direct) =
            tokio::join!(self.services("_xmpp-server", &name), self.services("_xmpps-server", &name));
        if starttls.is_none() && direct.is_none() {
            return Err(Failure::Dns);
        }
        let is_certain = starttls.is_some() && direct.is_some();
        let starttls = starttls.unwrap_or_default().into_iter().map(|service| (service, false));
        let direct = direct.unwrap_or_default().into_iter().map(|service| (service, true));
        let services: Vec<Service> = starttls
            .chain(direct)
            .map(|(service, is_direct)| Service { target: Target { is_direct, ..service.target }, ..service })
            .collect();
        if services.is_empty() {
            let target = Target { host: name.into(), port: PORT, is_direct: false };
            // If one of the DNS queries got no answer, a domain without an address may still have servers.
            if !is_certain && self.addresses(&target, true).await == Err(Failure::NoDomain) {
                return Err(Failure::Dns);
            }
            return Ok(vec![target]);
        }
        // RFC 2782: a single dot means that the domain does not offer the service.
        let services: Vec<Service> =
            services.into_iter().filter(|service| !service.target.host.is_empty()).collect();
        if services.is_empty() {
            return Err(Failure::NoService);
        }
        let mut targets = order(services, chance);
        targets.truncate(TARGETS_MAX);
        Ok(targets)
    }

    /// Reads SRV records. `None` if DNS does not answer.
    pub(super) async fn services(&self, service: &str, name: &str) -> Option<Vec<Service>> {
        let found = self.0.as_ref()?.srv_lookup(format!("{service}._tcp.{name}.")).await;
        let records = match found {
            Ok(found) => found,
            Err(error) if error.is_no_records_found() => return Some(Vec::new()),
            Err(_) => return None,
        };
        let services = records.answers().iter().filter_map(|record| match &record.data {
            RData::SRV(srv) => {
                let host = srv.target.to_ascii();
                let host = host.trim_end_matches('.').into();
                let target = Target { host, port: srv.port, is_direct: false };
                Some(Service { priority: srv.priority, weight: srv.weight, target })
            }
            _ => None,
        });
        Some(services.collect())
    }

    /// Looks up the addresses of a name. If IPv4 and IPv6 both fail, the resolver only reports the error for IPv6,
    /// and most servers have no IPv6 address.
    async fn look_up(&self, host: &str) -> Result<Vec<IpAddr>, Failure> {
        let (resolver, name) = (self.0.as_ref().ok_or(Failure::Dns)?, format!("{host}."));
        match resolver.lookup_ip(name.as_str()).await {
            Ok(found) => Ok(found.iter().collect()),
            Err(error) if error.is_no_records_found() => {
                let found = resolver.ipv4_lookup(name.as_str()).await.map_err(failure)?;
                Ok(found.answers().iter().filter_map(|record| record.data.ip_addr()).collect())
            }
            Err(error) => Err(failure(error)),
        }
    }

    /// The addresses of a server, alternating between IPv6 and IPv4.
    pub(super) async fn addresses(
        &self,
        target: &Target,
        is_private_allowed: bool,
    ) -> Result<Vec<SocketAddr>, Failure> {
        let found = match target.host.parse::<IpAddr>() {
            Ok(address) => vec![address],
            Err(_) => self.look_up(&target.host).await?,
        };
        let allowed = found.iter().copied().filter(|address| is_private_allowed || is_public(*address));
        let (mut v6, v4): (Vec<IpAddr>, Vec<IpAddr>) = allowed.partition(IpAddr::is_ipv6);
        if v6.is_empty() && v4.is_empty() {
            return Err(if found.is_empty() { Failure::NoDomain } else { Failure::Private });
        }
        for (index, address) in v4.into_iter().enumerate() {
            v6.insert((2 * index + 1).min(v6.len()), address);
        }
        v6.truncate(ADDRESSES_MAX);
        Ok(v6.into_iter().map(|address| SocketAddr::new(address, target.port)).collect())
    }
}

fn failure(error: NetError) -> Failure {
    if error.is_no_records_found() { Failure::NoDomain } else { Failure::Dns }
}

/// A random number from 0 to `max`.
fn chance(max: u32) -> u32 {
    let mut random = [0; 4];
    // Without random numbers the order follows the weights, which is acceptable for one server.
    let _ = getrandom::fill(&mut random);
    (u64::from(u32::from_le_bytes(random)) % (u64::from(max) + 1)) as u32
}

/// Connects to the first address that answers. Each attempt has a head start before the next one.
pub(super) async fn connect(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut attempts = JoinSet::new();
    let mut addresses = addresses.into_iter();
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    loop {
        match addresses.next() {
            Some(address) => {
                attempts.spawn(async move {
                    let connected = timeout(CONNECT_TIME, TcpStream::connect(address)).await;
                    connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
                });
            }
            None if attempts.is_empty() => return Err(last),
            None => {}
        }
        let wait = if addresses.len() > 0 { STAGGER } else { CONNECT_TIME + Duration::from_secs(1) };
        match timeout(wait, attempts.join_next()).await {
            Ok(Some(Ok(Ok(socket)))) => return Ok(socket),
            Ok(Some(Ok(Err(error)))) => last = error,
            Ok(Some(Err(_)) | None) | Err(_) => {}
        }
    }
}
