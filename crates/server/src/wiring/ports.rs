//! The ports for clients. They are bound as configured, or the reason is reported.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use rustix::io::Errno;
use stentor_config::{Config, FederationConfig, PublicPort};
use stentor_http::limits::BACKLOG;
use stentor_jobs::bytestreams::BytestreamProxy;
use stentor_net::{ReservedPort, TlsMode};
use tokio::task::JoinHandle;

use super::error::ServeError;

/// A bound port, with the setting that names it.
pub(crate) struct BoundPort {
    pub(crate) setting: &'static str,
    pub(crate) address: SocketAddr,
    pub(crate) port: ReservedPort,
}

/// Binds every port before anything else starts, since the most frequent error is that another process uses one.
/// Clients are accepted only after the store is open.
pub(crate) fn bind_ports(config: &Config) -> Result<Vec<BoundPort>, ServeError> {
    let ports = [
        ("listen.c2s", &config.listen.c2s, TlsMode::StartTls),
        ("listen.c2s_tls", &config.listen.c2s_tls, TlsMode::Direct),
        ("listen.c2s_proxied", &config.listen.c2s_proxied, TlsMode::Proxied),
    ];
    let mut bound = Vec::new();
    for (setting, addresses, tls_mode) in ports {
        for &address in addresses {
            match ReservedPort::bind(address, tls_mode, config.listen.load_balancers_for(PublicPort::Clients))
            {
                Ok(port) => bound.push(BoundPort { setting, address, port }),
                Err(error) if is_without_ipv6(address, addresses, &error) => {
                    tracing::warn!(
                        %address, setting,
                        "this machine has no IPv6; not listening on this address. No action is needed \
                         unless you want IPv6"
                    );
                }
                Err(source) => return Err(ServeError::Listen { setting, address, source }),
            }
        }
    }
    Ok(bound)
}

/// Binds the ports for other servers. If another process has one, the server only fails to start if the ports were
/// configured. Without them, users of this server can still chat with each other.
pub(crate) fn bind_peer_ports(config: &Config) -> Result<Vec<BoundPort>, ServeError> {
    let federation = &config.federation;
    let default = FederationConfig::default();
    let ports = [
        ("federation.listen", &federation.listen, &default.listen, TlsMode::StartTls),
        ("federation.listen_tls", &federation.listen_tls, &default.listen_tls, TlsMode::Direct),
    ];
    if !federation.enabled {
        return Ok(Vec::new());
    }
    let mut bound = Vec::new();
    for (setting, addresses, default, tls_mode) in ports {
        for &address in addresses {
            match ReservedPort::bind(address, tls_mode, config.listen.load_balancers_for(PublicPort::Servers))
            {
                Ok(port) => bound.push(BoundPort { setting, address, port }),
                Err(error) if is_without_ipv6(address, addresses, &error) => {}
                Err(error) if addresses == default || config.listen.loopback_only.contains(&setting) => {
                    let hint = listen_hint(address, &error, setting);
                    tracing::warn!(%address, setting, "other servers cannot connect here: {error}{hint}");
                }
                Err(source) => return Err(ServeError::Listen { setting, address, source }),
            }
        }
    }
    Ok(bound)
}

/// Binds the ports for components.
pub(crate) fn bind_component_ports(config: &Config) -> Result<Vec<BoundPort>, ServeError> {
    let components = &config.components;
    let clear = components.listen.iter().map(|address| ("components.listen", address, TlsMode::StartTls));
    let tls = components.listen_tls.iter().map(|address| ("components.listen_tls", address, TlsMode::Direct));
    let bind = |(setting, &address, tls_mode)| match ReservedPort::bind(
        address,
        tls_mode,
        config.listen.load_balancers_for(PublicPort::Components),
    ) {
        Ok(port) => Ok(BoundPort { setting, address, port }),
        Err(source) => Err(ServeError::Listen { setting, address, source }),
    };
    clear.chain(tls).map(bind).collect()
}

/// Binds a port for HTTP, or for the proxy, on each of its addresses. Connections wait until the server runs.
pub(crate) fn bind_http(
    setting: &'static str,
    addresses: &[SocketAddr],
) -> Result<Vec<TcpListener>, ServeError> {
    let failed = |address, source| ServeError::Listen { setting, address, source };
    addresses
        .iter()
        .map(|&address| stentor_net::listen(address, BACKLOG).map_err(|error| failed(address, error)))
        .collect()
}

/// The setting with the addresses of the proxy for file transfers.
pub(crate) const PROXY_SETTING: &str = "bytestreams.listen";

/// Accepts connections for the file transfer proxy.
pub(crate) fn accept_transfers(ports: Vec<TcpListener>, proxy: &Arc<BytestreamProxy>) -> Vec<JoinHandle<()>> {
    log_listening(PROXY_SETTING, &ports);
    let listeners = ports.into_iter().flat_map(tokio::net::TcpListener::from_std);
    listeners.map(|listener| tokio::spawn(Arc::clone(proxy).accept(listener))).collect()
}

/// Logs the address of each listener.
pub(super) fn log_listening(setting: &str, listeners: &[TcpListener]) {
    for address in listeners.iter().filter_map(|listener| listener.local_addr().ok()) {
        tracing::info!(%address, setting, "listening");
    }
}

/// True if an address is missing only because the kernel has no IPv6, while the server listens on all of IPv4 at the
/// same port. The default settings do that.
pub(crate) fn is_without_ipv6(address: SocketAddr, addresses: &[SocketAddr], error: &io::Error) -> bool {
    let ipv4 = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port());
    error.raw_os_error() == Some(Errno::AFNOSUPPORT.raw_os_error())
        && address.ip() == Ipv6Addr::UNSPECIFIED
        && addresses.contains(&ipv4)
}

/// Advice for an operator about a port that could not be bound.
pub(crate) fn listen_hint(address: SocketAddr, why: &io::Error, setting: &str) -> String {
    let port = address.port();
    match why.kind() {
        io::ErrorKind::AddrInUse => format!(
            ". To find the process that uses the port, run `ss -tulnp 'sport = :{port}'` as root. \
                 Stop that process, or set another port in {setting}"
        ),
        io::ErrorKind::PermissionDenied if port < 1_024 => format!(
            ". Ports below 1024 need the capability CAP_NET_BIND_SERVICE; grant it, or set another \
                 port in {setting}"
        ),
        io::ErrorKind::AddrNotAvailable => format!(
            ". No interface of this machine has the address. Run `ip address` to list the available \
                 addresses, and set one of them in {setting}"
        ),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_ipv6_is_ignored_if_ipv4_listens() {
        let [all4, all6, one6, other4] = ["0.0.0.0:5222", "[::]:5222", "[::1]:5222", "0.0.0.0:5223"]
            .map(|address| address.parse::<SocketAddr>().expect("an address"));
        let none = io::Error::from_raw_os_error(Errno::AFNOSUPPORT.raw_os_error());
        assert!(is_without_ipv6(all6, &[all4, all6], &none));
        assert!(!is_without_ipv6(all6, &[all6, other4], &none), "nothing else has the port");
        assert!(!is_without_ipv6(one6, &[all4, one6], &none), "it was named");
        let taken = io::Error::from_raw_os_error(Errno::ADDRINUSE.raw_os_error());
        assert!(!is_without_ipv6(all6, &[all4, all6], &taken));
    }
}
