//! Connections with other servers, as administrators see them.

use super::connect::EstablishedStream;
use super::limits::COMMAND_QUEUE_MAX;
use super::outgoing::OutgoingS2sCommand;
use super::resolve::S2sResolver;
use super::targets::S2sTarget;
use super::{FederationManager, FederationSettings, S2sTlsConfig};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;
use stentor_stream::server::StreamPurpose;
use stentor_xmpp::BareJid;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::oneshot;

/// A connection with another server.
#[derive(Clone, Debug)]
pub struct S2sConnectionInfo {
    /// The other server's domains: those that it has proved, or the one to which this server connects.
    pub domains: Vec<Box<str>>,
    /// True if this server opened the connection to send over it. False if the other server opened it.
    pub is_outgoing: bool,
    /// The other server's address, once it is reached.
    pub address: Option<IpAddr>,
    /// True if a certificate proved the domain. `None` until the domain is proved.
    pub by_certificate: Option<bool>,
    /// The stanzas that the connection has carried.
    pub stanzas: u64,
    /// When it began.
    pub since: Instant,
}

/// A connection attempt to one server of a domain, with its error if it failed.
#[derive(Clone, Debug)]
pub struct TargetAttempt {
    /// The server.
    pub target: S2sTarget,
    /// The reason in plain English.
    pub failure: Option<String>,
}

/// The result of an attempt to reach a domain.
#[derive(Clone, Debug)]
pub struct S2sProbeResult {
    /// Its servers, up to the first that was reached.
    pub tried: Vec<TargetAttempt>,
    /// True if a certificate proved the domain. The error is the reason why there is no stream.
    pub outcome: Result<bool, String>,
}

/// A command for a connection on which another server sends.
pub(super) enum IncomingS2sCommand {
    /// Close the connection at an operator's request.
    Close,
    /// Signal when nothing is left to read here. A newer connection of the same domain waits for that.
    Drain(oneshot::Sender<()>),
}

/// The open connections, by their numbers. A newer connection has a greater number.
#[derive(Default)]
pub(super) struct S2sRegistry {
    next_id: AtomicU64,
    entries: Mutex<BTreeMap<u64, (S2sConnectionInfo, Sender<IncomingS2sCommand>)>>,
}

/// Keeps a connection in the list until this is dropped.
pub(super) struct S2sRegistration {
    federation: Arc<FederationManager>,
    number: u64,
}

impl S2sRegistration {
    /// Registers a connection. Also returns the receiver of its commands.
    pub(super) fn new(
        federation: &Arc<FederationManager>,
        domain: Option<&str>,
        address: Option<IpAddr>,
    ) -> (Self, Receiver<IncomingS2sCommand>) {
        let connections = &federation.connections;
        let number = connections.next_id.fetch_add(1, Ordering::Relaxed);
        let connection = S2sConnectionInfo {
            domains: domain.into_iter().map(Into::into).collect(),
            is_outgoing: domain.is_some(),
            address,
            by_certificate: None,
            stanzas: 0,
            since: Instant::now(),
        };
        let (sender, commands) = channel(COMMAND_QUEUE_MAX);
        connections.entries.lock().insert(number, (connection, sender));
        (Self { federation: Arc::clone(federation), number }, commands)
    }

    /// Requests that the older connections of a domain to this process are read to their ends. Each receiver resolves
    /// when nothing is left to read, or when its connection ends. This keeps the order: stanzas on the new connection
    /// must not overtake those on the old ones.
    pub(super) fn drain_older(&self, domain: &str) -> Vec<oneshot::Receiver<()>> {
        let entries = self.federation.connections.entries.lock();
        let older = entries.range(..self.number).map(|(_, older)| older);
        let older = older.filter(|(connection, _)| {
            !connection.is_outgoing && connection.domains.iter().any(|proved| **proved == *domain)
        });
        let request_drain = |(_, sender): &(S2sConnectionInfo, Sender<IncomingS2sCommand>)| {
            let (notify, drained) = oneshot::channel();
            sender.try_send(IncomingS2sCommand::Drain(notify)).ok().map(|()| drained)
        };
        older.filter_map(request_drain).collect()
    }

    /// The other server's domain, for the log. If it has proved several, this is the first.
    pub(super) fn domain(&self) -> Box<str> {
        let entries = self.federation.connections.entries.lock();
        let first = entries.get(&self.number).and_then(|(connection, _)| connection.domains.first());
        first.cloned().unwrap_or_default()
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut S2sConnectionInfo)) {
        if let Some((connection, _)) = self.federation.connections.entries.lock().get_mut(&self.number) {
            change(connection);
        }
    }
}

impl Drop for S2sRegistration {
    fn drop(&mut self) {
        self.federation.connections.entries.lock().remove(&self.number);
    }
}

impl FederationManager {
    /// The connections of this process, the oldest first.
    pub fn connections(&self) -> Vec<S2sConnectionInfo> {
        self.connections.entries.lock().values().map(|(connection, _)| connection.clone()).collect()
    }

    /// The domains that this process failed to reach at its last attempt, within an hour, each with the reason.
    pub fn unreachable(&self) -> Vec<(String, String)> {
        self.unreachable.list(Instant::now())
    }

    /// Closes the connections over which a domain sends to this process. The domain may open others.
    pub fn close(&self, domain: &str) {
        for (connection, sender) in self.connections.entries.lock().values() {
            if !connection.is_outgoing && connection.domains.iter().any(|proved| **proved == *domain) {
                let _ = sender.try_send(IncomingS2sCommand::Close);
            }
        }
    }

    /// Replaces the settings. Connections that they forbid end at once. If the rule or the server of a domain has changed,
    /// its entity tries to connect, so that waiting messages are sent or refused.
    pub fn replace_settings(&self, settings: FederationSettings) {
        let settings = Arc::new(settings);
        let previous = self.settings.swap(Arc::clone(&settings));
        self.rates.set_limit(settings.bytes_per_second_max);
        let before = &previous.streams.rules;
        let rules = &settings.streams.rules;
        if before != rules {
            self.trust_changes.send_replace(());
        }
        let mut changed: BTreeSet<Box<str>> =
            before.domains.keys().chain(rules.domains.keys()).cloned().collect();
        changed.extend(self.disconnected.list());
        changed.extend(self.connections().into_iter().flat_map(|connection| connection.domains));
        changed.retain(|domain| before.for_domain(domain) != rules.for_domain(domain));
        let routed = previous.targets.keys().chain(settings.targets.keys());
        let is_rerouted = |domain: &str| previous.targets.get(domain) != settings.targets.get(domain);
        changed.extend(routed.filter(|domain| is_rerouted(domain)).cloned());
        let changed = changed.iter().filter_map(|domain| BareJid::new(None, domain).ok());
        for domain in changed {
            self.runtime.on_peer_connected(domain);
        }
    }

    /// Replaces the certificates. If the trusted CAs have changed, connections that relied on a removed CA end at once,
    /// and domains that could not be reached are tried again.
    pub fn replace_tls(&self, tls: S2sTlsConfig) {
        let tls = Arc::new(tls);
        let previous = self.tls.swap(Arc::clone(&tls));
        if previous.roots.roots == tls.roots.roots {
            return;
        }
        self.trust_changes.send_replace(());
        for domain in self.disconnected.list() {
            self.report_reachable(&domain);
        }
    }

    /// Tells the entity of a remote domain that the domain can be reached, so that it stops reporting its last failure.
    pub fn report_reachable(&self, domain: &str) {
        if let Ok(domain) = BareJid::new(None, domain) {
            self.runtime.on_peer_connected(domain);
        }
    }

    /// Closes all connections on which other servers send to this process, after their stanzas have been handled.
    pub fn close_incoming(&self) {
        let entries = self.connections.entries.lock();
        for (_, sender) in entries.values().filter(|(connection, _)| !connection.is_outgoing) {
            let _ = sender.try_send(IncomingS2sCommand::Close);
        }
    }

    /// Closes all connections that this process has opened, after the stanzas that wait for them. Other servers may
    /// send on them too (XEP-0288).
    pub fn close_outgoing(&self) {
        for sender in self.links.lock().values() {
            let _ = sender.try_send(OutgoingS2sCommand::Close);
        }
    }

    /// Tests whether a stream to a domain can be opened, in the name of a domain of this server. The stream is closed
    /// at once.
    pub async fn probe(&self, from: &str, domain: &str) -> S2sProbeResult {
        self.probe_with(&self.resolver, from, domain).await
    }

    /// [`Self::probe`], with this resolver.
    pub(super) async fn probe_with(
        &self,
        resolver: &S2sResolver,
        from: &str,
        domain: &str,
    ) -> S2sProbeResult {
        let mut tried = Vec::new();
        let reached =
            self.connect_recording(resolver, from, domain, &StreamPurpose::Stanzas, &mut tried).await;
        let outcome = match reached {
            Ok(EstablishedStream { mut socket, mut stream, mut output, by_certificate, .. }) => {
                stream.close(&mut output);
                let _ = socket.write(&mut output).await;
                socket.shut_down().await;
                Ok(by_certificate)
            }
            Err(failure) => Err(failure.to_string()),
        };
        S2sProbeResult { tried, outcome }
    }
}
