//! Finds a domain's servers by DNS, and connects to the first that responds (RFC 8305).

use super::certificate::ascii;
use super::failure::S2sError;
use super::file_cache::FileBackedCache;
use super::limits::{ADDRESSES_MAX, CONNECT_TIMEOUT, CONNECTION_ATTEMPT_DELAY, TARGETS_MAX};
use super::targets::{S2sTarget, SrvRecord, sort_records};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{LookupIpStrategy, ResolveHosts};
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::RData;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use stentor_outbound::is_public;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The port if there are no SRV records (RFC 6120 3.2.2).
const PORT: u16 = 5269;

/// The files from which the resolver reads the system's configuration.
const FILES: [&str; 2] = ["/etc/resolv.conf", "/etc/hosts"];

/// DNS as configured in the system. The configuration is read again when it changes.
pub(super) struct S2sResolver(FileBackedCache<Option<TokioResolver>>);

fn system_resolver(hosts: ResolveHosts) -> Option<TokioResolver> {
    let resolver = TokioResolver::builder_tokio().and_then(|mut builder| {
        builder.options_mut().ip_strategy = LookupIpStrategy::Ipv6AndIpv4;
        builder.options_mut().use_hosts_file = hosts;
        builder.build()
    });
    if let Err(error) = &resolver {
        tracing::warn!(
            %error,
            "could not read the system's DNS configuration; check /etc/resolv.conf, and restart the server"
        );
    }
    resolver.ok()
}

/// Returns the servers that the SRV records of both kinds name, and the domain's error if it has no server. A list is
/// `None` if DNS did not respond. Then the domain may have further servers, so the error is not permanent.
fn targets_from_srv(
    name: &str,
    starttls: Option<Vec<SrvRecord>>,
    direct: Option<Vec<SrvRecord>>,
) -> (Vec<S2sTarget>, S2sError) {
    let error = if starttls.is_some() && direct.is_some() { S2sError::NoService } else { S2sError::Dns };
    let has_starttls = starttls.as_ref().is_some_and(|services| !services.is_empty());
    let direct = direct.unwrap_or_default().into_iter();
    let direct =
        direct.map(|record| SrvRecord { target: S2sTarget { is_direct: true, ..record.target }, ..record });
    // RFC 2782: a single dot means that the domain does not offer the service. It says nothing about the other one.
    let services = starttls.unwrap_or_default().into_iter().chain(direct);
    let mut targets = sort_records(
        services.filter(|srv_record| !srv_record.target.host.is_empty()).collect(),
        random_up_to,
    );
    // RFC 6120 3.2.1: the domain's own address is also tried if DNS did not respond.
    if targets.is_empty() && !has_starttls {
        targets.push(S2sTarget { host: name.into(), port: PORT, is_direct: false });
    }
    targets.truncate(TARGETS_MAX);
    (targets, error)
}

impl S2sResolver {
    pub(super) fn new() -> Self {
        Self(FileBackedCache::new(FILES.map(Into::into).into(), || system_resolver(ResolveHosts::Auto)))
    }

    /// A resolver that finds what other machines find: it ignores `/etc/hosts`, where installers give the machine's own
    /// name a loopback address.
    pub(super) fn without_hosts_file() -> Self {
        Self(FileBackedCache::new(FILES.map(Into::into).into(), || system_resolver(ResolveHosts::Never)))
    }

    /// Returns the servers of a domain in the order in which to try them, and the domain's error before any is tried.
    pub(super) async fn targets(&self, domain: &str) -> Result<(Vec<S2sTarget>, S2sError), S2sError> {
        let name = ascii(domain).ok_or(S2sError::NoDomain)?;
        if name.parse::<IpAddr>().is_ok() {
            return Ok(targets_from_srv(&name, Some(Vec::new()), Some(Vec::new())));
        }
        let (starttls, direct) =
            tokio::join!(self.lookup_srv("_xmpp-server", &name), self.lookup_srv("_xmpps-server", &name));
        Ok(targets_from_srv(&name, starttls, direct))
    }

    /// Looks up SRV records. Returns `None` if DNS does not respond.
    pub(super) async fn lookup_srv(&self, service: &str, name: &str) -> Option<Vec<SrvRecord>> {
        let found = self.0.get()?.srv_lookup(format!("{service}._tcp.{name}.")).await;
        let records = match found {
            Ok(found) => found,
            Err(error) if error.is_no_records_found() => return Some(Vec::new()),
            Err(_) => return None,
        };
        let services = records.answers().iter().filter_map(|record| match &record.data {
            RData::SRV(srv) => {
                let host = srv.target.to_ascii();
                let host = host.trim_end_matches('.').into();
                let target = S2sTarget { host, port: srv.port, is_direct: false };
                Some(SrvRecord { priority: srv.priority, weight: srv.weight, target })
            }
            _ => None,
        });
        Some(services.collect())
    }

    /// Looks up the addresses of a name. If IPv4 and IPv6 both fail, the resolver only reports the error for IPv6,
    /// and most servers have no IPv6 address.
    async fn lookup_ip(&self, host: &str) -> Result<Vec<IpAddr>, S2sError> {
        let resolver = self.0.get().ok_or(S2sError::Dns)?;
        let name = format!("{host}.");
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
        target: &S2sTarget,
        is_private_allowed: bool,
    ) -> Result<Vec<SocketAddr>, S2sError> {
        let found = match target.host.parse::<IpAddr>() {
            Ok(address) => vec![address],
            Err(_) => self.lookup_ip(&target.host).await?,
        };
        let allowed = found.iter().copied().filter(|address| is_private_allowed || is_public(*address));
        let (mut v6, v4): (Vec<IpAddr>, Vec<IpAddr>) = allowed.partition(IpAddr::is_ipv6);
        if v6.is_empty() && v4.is_empty() {
            return Err(if found.is_empty() { S2sError::NoDomain } else { S2sError::Private });
        }
        for (index, address) in v4.into_iter().enumerate() {
            v6.insert((2 * index + 1).min(v6.len()), address);
        }
        v6.truncate(ADDRESSES_MAX);
        Ok(v6.into_iter().map(|address| SocketAddr::new(address, target.port)).collect())
    }
}

fn failure(error: NetError) -> S2sError {
    if error.is_no_records_found() { S2sError::NoDomain } else { S2sError::Dns }
}

/// A random number from 0 to `max`.
fn random_up_to(max: u32) -> u32 {
    let mut random = [0; 4];
    // Without random numbers the order follows the weights, which is acceptable for one server.
    let _ = getrandom::fill(&mut random);
    (u64::from(u32::from_le_bytes(random)) % (u64::from(max) + 1)) as u32
}

/// Connects to the first address that responds. Each attempt has a head start before the next one. Removes that
/// address from `untried`, and those that have failed.
pub(super) async fn connect(untried: &mut Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut attempts = JoinSet::new();
    let mut addresses = untried.clone().into_iter();
    let mut last_error = io::Error::from(io::ErrorKind::NotFound);
    loop {
        match addresses.next() {
            Some(address) => {
                attempts.spawn(async move {
                    let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
                    (address, connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())))
                });
            }
            None if attempts.is_empty() => return Err(last_error),
            None => {}
        }
        let wait = if addresses.len() > 0 {
            CONNECTION_ATTEMPT_DELAY
        } else {
            CONNECT_TIMEOUT + Duration::from_secs(1)
        };
        if let Ok(Some(Ok((address, connected)))) = timeout(wait, attempts.join_next()).await {
            untried.retain(|other| *other != address);
            match connected {
                Ok(socket) => return Ok(socket),
                Err(error) => last_error = error,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dns_timeout_is_not_a_permanent_failure() {
        let srv_record = |host: &str| {
            vec![SrvRecord {
                priority: 0,
                weight: 0,
                target: S2sTarget { host: host.into(), port: 1, is_direct: false },
            }]
        };
        let none = || Some(Vec::new());
        let dot = || Some(srv_record(""));
        let cases = [
            (none(), none(), "example.org", S2sError::NoService),
            (dot(), dot(), "", S2sError::NoService),
            (dot(), none(), "", S2sError::NoService),
            (none(), dot(), "example.org", S2sError::NoService),
            (None, dot(), "example.org", S2sError::Dns),
            (dot(), None, "", S2sError::Dns),
            (None, None, "example.org", S2sError::Dns),
            (Some(srv_record("xmpp")), None, "xmpp", S2sError::Dns),
        ];
        for (row, (starttls, direct, hosts, error)) in cases.into_iter().enumerate() {
            let (targets, found) = targets_from_srv("example.org", starttls, direct);
            let targets: String = targets.iter().map(|target| &*target.host).collect();
            assert_eq!((&*targets, found), (hosts, error), "row {row}");
        }
    }
}
