//! Components (XEP-0114). A component can connect to any member of a cluster. The entities of its domains then send
//! on this connection, like a user on the session of a client.

use super::component_presence::ComponentPresenceTracker;
use super::failure::S2sError;
use super::inbound_stanzas::InboundStanzas;
use super::incoming::entropy;
use super::limits::{COMPONENT_MESSAGES_MAX, NEGOTIATION_TIMEOUT};
use super::mailbox::DomainBinding;
use super::socket::PeerSocket;
use crate::addresses::{AddressLimiter, ConnectionGuard, PreAuthGuard};
use crate::listener::{PortListener, TlsMode};
use crate::session::SessionServices;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use stentor_engine::{EntityKey, ToSession};
use stentor_runtime::{ConnectionPlacement, Runtime, RuntimeHandle, SessionMessage};
use stentor_stream::server::{ComponentAction, ComponentCredentialsMap, ComponentStream, PeerStreamProgress};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, StreamCondition, StreamError};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::timeout;

/// The settings for components.
pub struct ComponentAcceptor {
    /// The secret and the further domains of each component.
    pub known: ComponentCredentialsMap,
    /// The counts by address.
    pub addresses: Arc<AddressLimiter>,
    /// For the certificates, on ports with TLS.
    pub services: Arc<SessionServices>,
    /// Routes the stanzas of components.
    pub runtime: RuntimeHandle,
}

impl ComponentAcceptor {
    /// Accepts components until the future is dropped.
    pub async fn accept(self: &Arc<Self>, listener: &PortListener, runtime: &Runtime) {
        let components = Arc::clone(self);
        let security = listener.tls_mode();
        let serve = move |socket: TcpStream, address, guards: (_, PreAuthGuard), load| {
            let components = Arc::clone(&components);
            tokio::task::spawn_local(async move {
                let eviction = guards.1.eviction().clone();
                eviction.or_run(components.serve(socket, address, security, guards)).await;
                drop(load);
            });
        };
        listener
            .serve(
                runtime,
                ConnectionPlacement::LeastLoaded,
                |address, now| self.addresses.admit(address, now),
                "a component",
                serve,
            )
            .await;
    }

    async fn serve(
        &self,
        socket: TcpStream,
        address: IpAddr,
        tls_mode: TlsMode,
        (guard, auth_guard): (ConnectionGuard, PreAuthGuard),
    ) {
        let mut peer_socket = PeerSocket::Clear(socket);
        if tls_mode == TlsMode::Direct {
            let config = self.services.certificates.direct().config();
            match timeout(NEGOTIATION_TIMEOUT, peer_socket.accept(config))
                .await
                .unwrap_or(Err(S2sError::Silent))
            {
                Ok(accepted) => peer_socket = accepted,
                Err(error) => {
                    tracing::info!(%address, %error, "the TLS handshake of a component failed; check that \
                        the component uses direct TLS on this port, and trusts this server's certificate");
                    return;
                }
            }
        }
        let mut stream = ComponentStream::new(Arc::clone(&self.known), entropy());
        let mut output = Vec::new();
        let handshake =
            timeout(NEGOTIATION_TIMEOUT, run_handshake(&mut peer_socket, &mut stream, &mut output)).await;
        let (domains, input) = match handshake.unwrap_or(Err(HandshakeError::Unfinished)) {
            Ok(accepted) => accepted,
            Err(error) => {
                error.log(address);
                let _ = peer_socket.write(&mut output).await;
                return peer_socket.shut_down().await;
            }
        };
        if let Some(domain) = domains.first() {
            auth_guard.record_success(domain, Instant::now());
            tracing::info!(component = %domain, %address, "a component connected");
        }
        let (sender, messages) = channel(COMPONENT_MESSAGES_MAX * domains.len().max(1));
        // The entities of all the component's domains use this id to choose the same connection for a sender.
        let mut random = [0; 8];
        entropy()(&mut random);
        let connection: Box<str> = format!("{:016x}", u64::from_be_bytes(random)).into();
        let new_binding = |(index, domain)| {
            DomainBinding::new(
                EntityKey::Domain(domain),
                (connection.clone(), address),
                index,
                sender.clone(),
            )
        };
        let bindings = domains.into_iter().enumerate().map(new_binding).collect::<Option<Vec<_>>>();
        let Some(bindings) = bindings else { return };
        drop(sender);
        let link = ComponentConnection {
            unbound: bindings.len(),
            bindings,
            runtime: &self.runtime,
            stream,
            output,
            early: Vec::new(),
            inbound: InboundStanzas::new(&self.runtime),
            presence: ComponentPresenceTracker::default(),
        };
        link.run(&mut peer_socket, input, messages).await;
        peer_socket.shut_down().await;
        drop(guard);
    }
}

/// Why a connection has not proved a component's domain.
enum HandshakeError {
    /// It was closed or stayed silent, like that of a health check.
    Unfinished,
    Failed(StreamCondition),
}

impl HandshakeError {
    fn log(&self, address: IpAddr) {
        match self {
            Self::Unfinished => {
                tracing::debug!(%address, "a connection to the component port ended without a handshake");
            }
            Self::Failed(StreamCondition::HostUnknown | StreamCondition::NotAuthorized) => tracing::info!(
                %address, "refused a component: its name or secret does not match components.secrets"
            ),
            Self::Failed(condition) => tracing::info!(
                %address, condition = condition.name(),
                "refused a connection: its stream is not that of a component; check that it uses the right \
                 port, and TLS only if that port does"
            ),
        }
    }
}

/// Runs the handshake until the component has proved its domains. Returns the domains, and the input that followed
/// the handshake.
async fn run_handshake(
    peer_socket: &mut PeerSocket,
    stream: &mut ComponentStream,
    output: &mut Vec<u8>,
) -> Result<(Vec<BareJid>, Vec<u8>), HandshakeError> {
    let mut buffer = vec![0; 4 * 1024];
    loop {
        let Ok(read @ 1..) = peer_socket.read(&mut buffer).await else {
            return Err(HandshakeError::Unfinished);
        };
        let mut input = buffer.get(..read).unwrap_or_default();
        match stream.receive(&mut input, output) {
            PeerStreamProgress::More => {
                peer_socket.write(output).await.map_err(|_| HandshakeError::Unfinished)?
            }
            PeerStreamProgress::Action(ComponentAction::Authenticated(domains)) => {
                let domains = domains.iter().map(|domain| BareJid::new(None, domain).ok());
                let domains: Option<_> = domains.collect();
                let domains = domains.ok_or(HandshakeError::Failed(StreamCondition::HostUnknown))?;
                return Ok((domains, input.to_vec()));
            }
            PeerStreamProgress::Action(ComponentAction::Failed(error)) => {
                return Err(HandshakeError::Failed(error.condition));
            }
            PeerStreamProgress::Action(_) | PeerStreamProgress::Ended => {
                return Err(HandshakeError::Unfinished);
            }
        }
    }
}

/// The connection of a component that has proved its domain.
struct ComponentConnection<'a> {
    /// The component's domains. The one with which it connected comes first.
    bindings: Vec<DomainBinding>,
    /// The number of domains whose entity has not confirmed the connection yet.
    unbound: usize,
    runtime: &'a RuntimeHandle,
    stream: ComponentStream,
    output: Vec<u8>,
    /// Stanzas for the component before all its domains are bound. The handshake response must be sent first (3).
    early: Vec<u8>,
    /// The component's stanzas that are not handled yet, in order.
    inbound: InboundStanzas,
    presence: ComponentPresenceTracker,
}

impl ComponentConnection<'_> {
    async fn run(
        mut self,
        peer_socket: &mut PeerSocket,
        input: Vec<u8>,
        mut messages: Receiver<(usize, SessionMessage)>,
    ) {
        for binding in &self.bindings {
            binding.bind();
        }
        let mut buffer = vec![0; 16 * 1024];
        let mut is_over = false;
        while !is_over {
            if peer_socket.write(&mut self.output).await.is_err() {
                break;
            }
            // The component's stanzas are read only when stanzas to it can be delivered.
            let is_bound = self.unbound == 0;
            tokio::select! {
                message = messages.recv() => {
                    is_over = self.on_entity_message(message);
                    if !is_bound && self.unbound == 0 {
                        self.stream.accept_handshake(&mut self.output);
                        self.output.append(&mut self.early);
                        is_over |= self.handle_input(&input);
                    }
                }
                _ = self.inbound.next_ack() => {}
                read = peer_socket.read(&mut buffer), if is_bound && !self.inbound.is_full() => {
                    is_over = match read {
                        Ok(read @ 1..) => self.handle_input(buffer.get(..read).unwrap_or_default()),
                        _ => true,
                    };
                }
            }
        }
        for binding in &self.bindings {
            binding.unbind(true);
            tracing::info!(component = %binding.key.jid(), "a component disconnected");
        }
        let _ = peer_socket.write(&mut self.output).await;
        self.inbound.drain().await;
        if let Some(first) = self.bindings.into_iter().next() {
            tokio::task::spawn_local(self.presence.on_disconnect(self.runtime.clone(), first.key));
        }
    }

    /// Handles a message of an entity. Returns whether the stream has ended.
    fn on_entity_message(&mut self, message: Option<(usize, SessionMessage)>) -> bool {
        let (index, message) = message.unzip();
        let error: StreamError = match message {
            Some(SessionMessage::User(ToSession::Bound { .. })) => {
                self.unbound = self.unbound.saturating_sub(1);
                return false;
            }
            Some(SessionMessage::User(ToSession::Outbound { stanza, .. })) => {
                let output = if self.unbound == 0 { &mut self.output } else { &mut self.early };
                output.extend_from_slice(&stanza);
                return false;
            }
            Some(SessionMessage::User(ToSession::Reattach)) => {
                if let Some(binding) = index.and_then(|index| self.bindings.get(index)) {
                    binding.reattach();
                }
                return false;
            }
            Some(SessionMessage::User(ToSession::End(error))) => error,
            Some(SessionMessage::User(ToSession::BindRejected(_))) | None => {
                StreamCondition::ResourceConstraint.into()
            }
            Some(SessionMessage::Lost | SessionMessage::Shutdown { .. }) => {
                StreamCondition::SystemShutdown.into()
            }
            Some(SessionMessage::User(_) | SessionMessage::Timer(_)) => return false,
        };
        self.stream.fail(error, &mut self.output);
        true
    }

    /// Handles the input. Returns whether the stream has ended.
    fn handle_input(&mut self, mut input: &[u8]) -> bool {
        loop {
            match self.stream.receive(&mut input, &mut self.output) {
                PeerStreamProgress::More => return false,
                PeerStreamProgress::Ended | PeerStreamProgress::Action(ComponentAction::Closed) => {
                    return true;
                }
                PeerStreamProgress::Action(ComponentAction::Stanza(stanza)) => self.on_stanza(stanza),
                PeerStreamProgress::Action(ComponentAction::ErrorResponse(response)) => {
                    response.write_to(&mut self.output);
                    let domain = response.to().map_or("", |sender| sender.domain());
                    self.inbound.log_malformed(domain, Some(&*response));
                }
                PeerStreamProgress::Action(ComponentAction::Authenticated(_)) => {}
                PeerStreamProgress::Action(ComponentAction::Failed(error)) => {
                    let condition = error.condition.name();
                    let text = error.text.as_deref();
                    let component = self.bindings.first().map(|binding| binding.key.jid().to_string());
                    tracing::warn!(
                        component,
                        condition,
                        text,
                        "a component's stream ended with an error; check the component's own log and \
                         settings"
                    );
                    return true;
                }
            }
        }
    }

    fn on_stanza(&mut self, stanza: Stanza) {
        if !self.runtime.has_route(&stanza) {
            if let Some(response) = stanza.error_reply(StanzaCondition::RemoteServerNotFound.into()) {
                response.write_to(&mut self.output);
            }
            return;
        }
        self.presence.record(&stanza);
        self.inbound.push(stanza);
    }
}
