//! Finds a domain's servers by DNS, and connects to the first that responds (RFC 8305).

use super::certificate::ascii;
use super::failure::S2sError;
use super::file_cache::FileBackedCache;
use super::limits::{
    ADDRESSES_MAX, CONNECT_TIMEOUT, CONNECTION_ATTEMPT_DELAY, RESOLUTION_DELAY, TARGETS_MAX,
};
use super::targets::{S2sTarget, SrvRecord, sort_records};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::ResolveHosts;
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::{RData, RecordType};
use std::io;
use std::net::{IpAddr, SocketAddr};
use stentor_outbound::is_public;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

/// The port if there are no SRV records (RFC 6120 3.2.2).
const PORT: u16 = 5269;

/// The files from which the resolver reads the system's configuration.
const FILES: [&str; 2] = ["/etc/resolv.conf", "/etc/hosts"];

/// DNS as configured in the system. The configuration is read again when it changes.
pub(super) struct S2sResolver(FileBackedCache<Option<TokioResolver>>);

fn system_resolver(hosts: ResolveHosts) -> Option<TokioResolver> {
    let resolver = TokioResolver::builder_tokio().and_then(|mut builder| {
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

    /// Begins to look up the addresses of a server, for IPv6 and IPv4 at once.
    pub(super) fn addresses(&self, target: &S2sTarget, is_private_allowed: bool) -> ServerAddresses {
        let mut addresses = ServerAddresses::new(target.port, is_private_allowed);
        if let Ok(address) = target.host.parse::<IpAddr>() {
            addresses.add(Ok(vec![address]));
        } else if let Some(resolver) = self.0.get() {
            for record_type in [RecordType::AAAA, RecordType::A] {
                addresses.lookups.spawn(lookup_ip(
                    resolver.clone(),
                    format!("{}.", target.host),
                    record_type,
                ));
            }
        } else {
            addresses.add(Err(S2sError::Dns));
        }
        addresses
    }
}

/// Looks up the addresses of a name in one family.
async fn lookup_ip(
    resolver: TokioResolver,
    name: String,
    record_type: RecordType,
) -> Result<Vec<IpAddr>, S2sError> {
    let found = resolver.lookup(name, record_type).await.map_err(failure)?;
    Ok(found.answers().iter().filter_map(|record| record.data.ip_addr()).collect())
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

/// The addresses of a server that have not been tried, and the lookups that may find more.
pub(super) struct ServerAddresses {
    port: u16,
    is_private_allowed: bool,
    lookups: JoinSet<Result<Vec<IpAddr>, S2sError>>,
    /// They alternate between IPv6 and IPv4.
    untried: Vec<IpAddr>,
    /// The server's error if no further address responds.
    error: S2sError,
}

impl ServerAddresses {
    fn new(port: u16, is_private_allowed: bool) -> Self {
        Self {
            port,
            is_private_allowed,
            lookups: JoinSet::new(),
            untried: Vec::new(),
            error: S2sError::NoDomain,
        }
    }

    /// True if an address is left, or may still be found.
    pub(super) fn has_more(&self) -> bool {
        !self.untried.is_empty() || !self.lookups.is_empty()
    }

    /// Adds the result of a lookup.
    fn add(&mut self, found: Result<Vec<IpAddr>, S2sError>) {
        let found = match found {
            Ok(found) => found,
            Err(error) => {
                if self.error == S2sError::NoDomain {
                    self.error = error;
                }
                return;
            }
        };
        let (allowed, private): (Vec<IpAddr>, Vec<IpAddr>) =
            found.into_iter().partition(|address| self.is_private_allowed || is_public(*address));
        if !private.is_empty() && matches!(self.error, S2sError::NoDomain | S2sError::Dns) {
            self.error = S2sError::Private;
        }
        let (mut v6, v4): (Vec<IpAddr>, Vec<IpAddr>) =
            self.untried.iter().copied().chain(allowed).partition(IpAddr::is_ipv6);
        for (index, address) in v4.into_iter().enumerate() {
            v6.insert((2 * index + 1).min(v6.len()), address);
        }
        v6.truncate(ADDRESSES_MAX);
        self.untried = v6;
    }

    /// Connects to the first address that responds. Attempts begin with the first response of DNS, and each has a head
    /// start before the next one. Removes that address, and those that have failed.
    pub(super) async fn connect(&mut self) -> Result<TcpStream, S2sError> {
        let mut attempts: JoinSet<(IpAddr, io::Result<TcpStream>)> = JoinSet::new();
        let mut begun = Vec::new();
        let mut next_attempt = Instant::now();
        loop {
            let next = self.untried.iter().copied().find(|address| !begun.contains(address));
            let due = async move {
                sleep_until(next_attempt).await;
                next
            };
            tokio::select! {
                biased;
                Some(Ok((address, connected))) = attempts.join_next() => {
                    self.untried.retain(|other| *other != address);
                    match connected {
                        Ok(socket) => return Ok(socket),
                        Err(error) => self.error = S2sError::Connection(error.kind().to_string()),
                    }
                    next_attempt = Instant::now();
                }
                Some(Ok(found)) = self.lookups.join_next() => {
                    self.add(found);
                    if begun.is_empty() {
                        let awaits_ipv6 = !self.lookups.is_empty() && self.untried.iter().all(IpAddr::is_ipv4);
                        next_attempt = if awaits_ipv6 { Instant::now() + RESOLUTION_DELAY } else { Instant::now() };
                    }
                }
                Some(address) = due, if next.is_some() => {
                    begun.push(address);
                    next_attempt = Instant::now() + CONNECTION_ATTEMPT_DELAY;
                    let connecting = TcpStream::connect(SocketAddr::new(address, self.port));
                    attempts.spawn(async move {
                        let connected = timeout(CONNECT_TIMEOUT, connecting).await;
                        (address, connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())))
                    });
                }
                else => return Err(self.error.clone()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
    use hickory_resolver::net::runtime::TokioRuntimeProvider;
    use std::net::{Ipv4Addr, Ipv6Addr};
    use std::sync::Arc;
    use std::time::Duration;
    use tokio::net::{TcpListener, UdpSocket};
    use tokio::sync::Semaphore;

    /// The response to a query for addresses (RFC 1035 4.1): the loopback address of its family.
    fn loopback_response(query: &[u8]) -> (RecordType, Vec<u8>) {
        let name_end = 13 + query[12..].iter().position(|byte| *byte == 0).unwrap();
        let type_and_class = &query[name_end..name_end + 4];
        let record_type = RecordType::from(u16::from_be_bytes([type_and_class[0], type_and_class[1]]));
        let address = match record_type {
            RecordType::A => Ipv4Addr::LOCALHOST.octets().to_vec(),
            _ => Ipv6Addr::LOCALHOST.octets().to_vec(),
        };
        let header = [query[0], query[1], 0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0];
        let ttl_and_length = [0, 0, 0, 60, 0, address.len() as u8];
        let parts: [&[u8]; 6] =
            [&header, &query[12..name_end + 4], &[0xc0, 12], type_and_class, &ttl_and_length, &address];
        (record_type, parts.concat())
    }

    /// Starts a server that listens only on IPv4, and a DNS server that holds back responses of one type until the
    /// semaphore has a permit. Begins to look up the server's addresses.
    async fn look_up(held: RecordType) -> (TcpListener, ServerAddresses, Arc<Semaphore>) {
        let dns = Arc::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap());
        let mut connection = ConnectionConfig::udp();
        connection.port = dns.local_addr().unwrap().port();
        let release = Arc::new(Semaphore::new(0));
        let released = Arc::clone(&release);
        tokio::spawn(async move {
            let mut query = [0; 512];
            while let Ok((length, client)) = dns.recv_from(&mut query).await {
                let (record_type, response) = loopback_response(&query[..length]);
                let (dns, released) = (Arc::clone(&dns), Arc::clone(&released));
                tokio::spawn(async move {
                    if record_type == held {
                        drop(released.acquire().await);
                    }
                    dns.send_to(&response, client).await
                });
            }
        });
        let name_server = NameServerConfig::new(Ipv4Addr::LOCALHOST.into(), true, vec![connection]);
        let config = ResolverConfig::from_name_servers(vec![name_server]);
        let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
        let resolver = builder.build().unwrap();
        let resolver = S2sResolver(FileBackedCache::new(Vec::new(), move || Some(resolver.clone())));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let target = S2sTarget { host: "xmpp.example".into(), port, is_direct: false };
        (listener, resolver.addresses(&target, true), release)
    }

    #[tokio::test]
    async fn connection_does_not_wait_for_a_dropped_query() {
        let (listener, mut addresses, _release) = look_up(RecordType::AAAA).await;
        let socket = addresses.connect().await.unwrap();
        assert_eq!(socket.peer_addr().unwrap(), listener.local_addr().unwrap());
        assert_eq!(addresses.lookups.len(), 1, "the other query has not timed out");
        assert!(addresses.has_more(), "its addresses are tried if the negotiation fails");
    }

    #[tokio::test]
    async fn address_in_the_slower_response_is_tried() {
        let (listener, mut addresses, release) = look_up(RecordType::A).await;
        while !matches!(addresses.error, S2sError::Connection(_)) {
            let early = timeout(Duration::from_millis(100), addresses.connect()).await;
            assert!(early.is_err(), "{early:?}");
        }
        release.add_permits(1);
        let socket = addresses.connect().await.unwrap();
        assert_eq!(socket.peer_addr().unwrap(), listener.local_addr().unwrap());
        assert!(!addresses.has_more());
    }

    #[test]
    fn failed_lookup_is_not_a_permanent_failure() {
        let private = || Ok(vec![IpAddr::from(Ipv4Addr::LOCALHOST)]);
        for (first, second, expected) in [
            (Err(S2sError::NoDomain), Ok(Vec::new()), S2sError::NoDomain),
            (Err(S2sError::NoDomain), Err(S2sError::Dns), S2sError::Dns),
            (Err(S2sError::Dns), Err(S2sError::NoDomain), S2sError::Dns),
            (Err(S2sError::Dns), private(), S2sError::Private),
            (private(), Err(S2sError::Dns), S2sError::Private),
        ] {
            let mut addresses = ServerAddresses::new(PORT, false);
            addresses.add(first);
            addresses.add(second);
            assert!(!addresses.has_more());
            assert_eq!(addresses.error, expected);
        }
    }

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
