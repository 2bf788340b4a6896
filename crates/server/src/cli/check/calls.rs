//! `stentor check calls`: uses each server of `[calls]` as a client would, and explains why one does not work.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};

use serde::Serialize;
use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{CliError, CliErrorKind, CliOutput};
use stentor_entity_core::IceServer;
use turn_types::stun::attribute::ErrorCode;

use super::turn_client::{RelayAllocation, TurnClient, TurnError};
use crate::cli::own_address::own_ipv4;
use crate::cli::source::ConfigSource;
use crate::limits::CHECK_CREDENTIAL_TTL;
use crate::wiring;

/// The result of checking one server.
#[derive(Serialize)]
struct ServerReport {
    server: String,
    works: bool,
    /// The result of the server's check, or the reason for its failure.
    result: String,
}

pub(in crate::cli) fn run(source: &ConfigSource, output: &CliOutput) -> Result<(), CliError> {
    let config = source.read()?.config;
    let calls = wiring::call_servers(&config)
        .map_err(|error| CliError::with_kind(CliErrorKind::Configuration, error.to_string()))?;
    if calls.servers.is_empty() {
        let message = "calls.servers is empty, so clients get no STUN or TURN server. To configure coturn, run \
                       `stentor setup DOMAIN --calls`";
        return Err(CliError::new(ControlErrorKind::Refused, message));
    }
    let expires = stentor_files::unix_time() + CHECK_CREDENTIAL_TTL;
    let credentials = calls.credentials("stentor check calls", expires.as_secs());
    let mut reports = Vec::new();
    for (server, configured) in calls.servers.iter().zip(&config.calls.servers) {
        let result = check_server(server, credentials.as_ref(), output);
        reports.push(ServerReport {
            server: configured.to_string(),
            works: result.is_ok(),
            result: result.unwrap_or_else(|failure| failure),
        });
    }
    output.print(&serde_json::json!({ "servers": reports }), |_| {
        reports.iter().map(|report| format!("{}: {}", report.server, report.result)).collect()
    })?;
    let failed = reports.iter().filter(|report| !report.works).count();
    if failed > 0 {
        let message =
            format!("the check failed for {failed} of the {} entries of calls.servers", reports.len());
        return Err(CliError::new(ControlErrorKind::Refused, message));
    }
    Ok(())
}

/// Checks the server at the addresses of its host name.
fn check_server(
    server: &IceServer,
    credentials: Option<&(String, String)>,
    output: &CliOutput,
) -> Result<String, String> {
    let addresses: Vec<_> = (&*server.host, server.port)
        .to_socket_addrs()
        .map_err(|error| format!("the host name does not resolve ({error}). Add its A and AAAA records"))?
        .collect();
    let result = check_addresses(server, &addresses, credentials, output);
    // Debian maps the machine's own name to a loopback address, which no client uses, and where coturn does not relay.
    let is_own_name =
        server.host.parse::<IpAddr>().is_err() && addresses.iter().all(|address| address.ip().is_loopback());
    if result.is_ok() || !is_own_name {
        return result;
    }
    let Some(own) = own_ipv4() else { return result };
    let warning = format!(
        "{} is a loopback address on this machine, probably because of /etc/hosts, so {own} was checked instead. \
         Clients need a DNS record with the public address",
        server.host
    );
    output.print_warning(&warning, None);
    check_addresses(server, &[SocketAddr::new(own, server.port)], credentials, output)
}

/// Checks every address. One address that works is enough, because this machine may lack IPv6.
fn check_addresses(
    server: &IceServer,
    addresses: &[SocketAddr],
    credentials: Option<&(String, String)>,
    output: &CliOutput,
) -> Result<String, String> {
    let mut successes = Vec::new();
    let mut failures = Vec::new();
    for &address in addresses {
        match check_address(server, address, credentials, output) {
            Ok(result) => successes.push(result),
            Err(failure) => failures.push(format!("{address}: {failure}")),
        }
    }
    if successes.is_empty() {
        return Err(failures.join("; "));
    }
    for failure in &failures {
        output.print_warning(failure, None);
    }
    Ok(successes.join("; "))
}

fn check_address(
    server: &IceServer,
    address: SocketAddr,
    credentials: Option<&(String, String)>,
    output: &CliOutput,
) -> Result<String, String> {
    let explain_error = |error: TurnError| explain(&error, server, credentials.is_some());
    let is_secure = server.kind.ends_with('s');
    let is_udp = &*server.transport == "udp";
    if is_secure && is_udp {
        return Err("DTLS cannot be checked, and browsers do not support it. Use transport=tcp".to_owned());
    }
    let connect = || {
        let client = match (is_secure, is_udp) {
            (true, _) => TurnClient::tls(address, &server.host),
            (false, true) => TurnClient::udp(address),
            (false, false) => TurnClient::tcp(address),
        };
        client.map_err(|error| explain_error(error.into()))
    };
    if !server.has_passwords() {
        let mapped = connect()?.bind().map_err(explain_error)?;
        return Ok(format!("works, and sees this machine as {}", mapped.ip()));
    }
    let mut relay = connect()?.allocate(credentials).map_err(explain_error)?;
    if credentials.is_some() && !relay.is_authenticated() {
        return Err(
            "the server relays for anybody, without a password. Set use-auth-secret and static-auth-secret \
                    in coturn's configuration, and restart coturn"
                .to_owned(),
        );
    }
    let mut other = connect()?.allocate(credentials).map_err(explain_error)?;
    check_between_relays(&mut relay, &mut other, explain_error)?;
    if !stentor_outbound::is_public(relay.address.ip()) {
        let warning = format!(
            "clients on the internet cannot reach the relay at {}. If the machine is behind NAT, pass --public-ip \
             to `stentor setup --calls`, or set external-ip in coturn's configuration",
            relay.address.ip()
        );
        output.print_warning(&warning, None);
    }
    Ok(format!("works, and allocated a relay at {}", relay.address))
}

/// Checks the path of a call in which both sides need a relay.
fn check_between_relays(
    sender: &mut RelayAllocation,
    receiver: &mut RelayAllocation,
    explain_error: impl Fn(TurnError) -> String,
) -> Result<(), String> {
    let relay = receiver.address.ip();
    match sender.send_probe(receiver) {
        Ok(true) => Ok(()),
        Ok(false) => Err(format!(
            "a packet from one relay does not reach another at {relay}. Open the relays' UDP ports in the firewall. \
             Behind NAT, pass --public-ip and --private-ip to `stentor setup --calls`"
        )),
        Err(TurnError::Refused { code: ErrorCode::FORBIDDEN, .. }) => Err(format!(
            "the server forbids one relay to send to another at {relay}. Behind NAT, pass --public-ip to `stentor \
             setup --calls`. Otherwise set allowed-peer-ip to the machine's own address in coturn's configuration"
        )),
        Err(error) => Err(explain_error(error)),
    }
}

/// Says what the error means, and what to do.
fn explain(error: &TurnError, server: &IceServer, has_secret: bool) -> String {
    let port = format!("port {}/{}", server.port, server.transport);
    match error {
        TurnError::Io(error) if error.kind() == ErrorKind::ConnectionRefused => {
            format!("{port} is closed. Start coturn, and check its listening-port")
        }
        TurnError::Io(error) if matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::WouldBlock) => {
            format!("{port} does not respond. Open it in the firewall, and check that coturn is running")
        }
        TurnError::Refused { code: ErrorCode::UNAUTHORIZED, .. } if has_secret => {
            "the server refused the password. Its static-auth-secret must be the secret in calls.secret_file, and \
             the clocks of both machines must be right. Restart coturn after a change"
                .to_owned()
        }
        TurnError::Refused { code: ErrorCode::UNAUTHORIZED, .. } => {
            "the server requires a password. Set calls.secret_file to a file with its static-auth-secret".to_owned()
        }
        TurnError::Refused { code: ErrorCode::INSUFFICIENT_CAPACITY, .. } => {
            "the server has no free port for a relay. Check min-port, max-port and relay-ip in coturn's \
             configuration"
                .to_owned()
        }
        TurnError::InvalidResponse => format!("{error}. Check that no other program listens on {port}"),
        _ => error.to_string(),
    }
}
