//! Components (XEP-0114). A component can connect to any member of a cluster. The entities of its domains then send
//! on this connection, like a user on the session of a client.

use super::arriving::Arriving;
use super::departure::ShownContacts;
use super::failure::Failure;
use super::incoming::entropy;
use super::limits::{COMPONENT_MESSAGES_MAX, NEGOTIATION_TIME};
use super::mailbox::Bound;
use super::wire::Wire;
use crate::addresses::{Addresses, Entered, Unauthenticated};
use crate::listener::{Listener, Security};
use crate::session::Services;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use stentor_engine::{Key, ToSession};
use stentor_runtime::{Administration, Runtime, SessionMessage};
use stentor_stream::server::{ComponentAction, ComponentStream, KnownComponents, Step};
use stentor_xmpp::{BareJid, Condition, Stanza, StreamCondition, StreamError};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::timeout;

/// The settings for components.
pub struct Components {
    /// The secret and the further domains of each component.
    pub known: KnownComponents,
    /// The counts by address.
    pub addresses: Arc<Addresses>,
    /// For the certificates, on ports with TLS.
    pub services: Arc<Services>,
    /// Passes their stanzas on.
    pub administration: Administration,
}

impl Components {
    /// Accepts components until the future is dropped.
    pub async fn accept(self: &Arc<Self>, listener: &Listener, runtime: &Runtime) {
        let (components, security) = (Arc::clone(self), listener.security());
        let serve = move |socket: TcpStream, address, entered, load| {
            let components = Arc::clone(&components);
            tokio::task::spawn_local(async move {
                components.serve(socket, address, security, entered).await;
                drop(load);
            });
        };
        listener.serve(runtime, &self.addresses, "a component", serve).await;
    }

    async fn serve(
        &self,
        socket: TcpStream,
        address: IpAddr,
        security: Security,
        (entered, unauthenticated): (Entered, Unauthenticated),
    ) {
        let mut wire = Wire::Clear(socket);
        if security == Security::Direct {
            let config = self.services.certificates.direct().config();
            match timeout(NEGOTIATION_TIME, wire.accept(config)).await.unwrap_or(Err(Failure::Silent)) {
                Ok(accepted) => wire = accepted,
                Err(error) => {
                    return tracing::info!(%address, %error, "the TLS handshake of a component failed");
                }
            }
        }
        let mut stream = ComponentStream::new(Arc::clone(&self.known), entropy());
        let mut output = Vec::new();
        let greeted = timeout(NEGOTIATION_TIME, greet(&mut wire, &mut stream, &mut output)).await;
        if let Ok(Some((domains, input))) = greeted {
            if let Some(domain) = domains.first() {
                unauthenticated.succeeded(domain, Instant::now());
                tracing::info!(component = %domain, %address, "a component connected");
            }
            let (sender, messages) = channel(COMPONENT_MESSAGES_MAX * domains.len().max(1));
            let bound = |(name, domain)| {
                Bound::new(Key::Domain(domain), ("component".into(), address), name, sender.clone())
            };
            let bound = domains.into_iter().enumerate().map(bound).collect::<Option<Vec<_>>>();
            let Some(bound) = bound else { return };
            drop(sender);
            let link = Link {
                unbound: bound.len(),
                bound,
                administration: &self.administration,
                stream,
                output,
                early: Vec::new(),
                arriving: Arriving::new(&self.administration),
                shown: ShownContacts::default(),
            };
            link.run(&mut wire, input, messages).await;
        } else {
            tracing::info!(%address, "refused a component: its name or its secret is not the configured one");
            let _ = wire.write(&mut output).await;
        }
        wire.shut_down().await;
        drop(entered);
    }
}

/// Runs the handshake, until the component has proved its domains. Returns these, and the input that came after the
/// handshake.
async fn greet(
    wire: &mut Wire,
    stream: &mut ComponentStream,
    output: &mut Vec<u8>,
) -> Option<(Vec<BareJid>, Vec<u8>)> {
    let mut buffer = vec![0; 4 * 1024];
    loop {
        let read = wire.read(&mut buffer).await.ok().filter(|read| *read > 0)?;
        let mut input = buffer.get(..read).unwrap_or_default();
        match stream.receive(&mut input, output) {
            Step::More => wire.write(output).await.ok()?,
            Step::Action(ComponentAction::Proved(domains)) => {
                let domains = domains.iter().map(|domain| BareJid::new(None, domain).ok());
                return Some((domains.collect::<Option<_>>()?, input.to_vec()));
            }
            Step::Action(_) | Step::Ended => return None,
        }
    }
}

/// The connection of a component that has proved its domain.
struct Link<'a> {
    /// The component's domains. The one with which it connected comes first.
    bound: Vec<Bound>,
    /// The number of domains whose entity has not confirmed the connection yet.
    unbound: usize,
    administration: &'a Administration,
    stream: ComponentStream,
    output: Vec<u8>,
    /// Stanzas to the component before all its domains are bound. The answer to its handshake must come first (3).
    early: Vec<u8>,
    /// Its stanzas that are not handled yet, in order.
    arriving: Arriving,
    shown: ShownContacts,
}

impl Link<'_> {
    async fn run(mut self, wire: &mut Wire, input: Vec<u8>, mut messages: Receiver<(usize, SessionMessage)>) {
        self.bound.iter().for_each(Bound::bind);
        let mut buffer = vec![0; 16 * 1024];
        let mut is_over = false;
        while !is_over {
            if wire.write(&mut self.output).await.is_err() {
                break;
            }
            // The component's stanzas are read only when stanzas to it can be delivered.
            let is_bound = self.unbound == 0;
            tokio::select! {
                message = messages.recv() => {
                    is_over = self.told(message);
                    if !is_bound && self.unbound == 0 {
                        self.stream.accepted(&mut self.output);
                        self.output.append(&mut self.early);
                        is_over |= self.take(&input);
                    }
                }
                _ = self.arriving.next() => {}
                read = wire.read(&mut buffer), if is_bound && !self.arriving.is_full() => {
                    is_over = match read {
                        Ok(read @ 1..) => self.take(buffer.get(..read).unwrap_or_default()),
                        _ => true,
                    };
                }
            }
        }
        for bound in &self.bound {
            bound.leave(true);
            tracing::info!(component = %bound.key.jid(), "a component disconnected");
        }
        let _ = wire.write(&mut self.output).await;
        self.arriving.finish().await;
        if let Some(first) = self.bound.into_iter().next() {
            tokio::task::spawn_local(self.shown.depart(self.administration.clone(), first.key));
        }
    }

    /// Handles a message of an entity. Returns whether the stream has ended.
    fn told(&mut self, message: Option<(usize, SessionMessage)>) -> bool {
        let (name, message) = message.unzip();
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
                if let Some(bound) = name.and_then(|name| self.bound.get(name)) {
                    bound.reattach();
                }
                return false;
            }
            Some(SessionMessage::User(ToSession::End(error))) => error,
            Some(SessionMessage::User(ToSession::BindRefused(_))) | None => {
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
    fn take(&mut self, mut input: &[u8]) -> bool {
        loop {
            match self.stream.receive(&mut input, &mut self.output) {
                Step::More => return false,
                Step::Ended | Step::Action(ComponentAction::Closed) => return true,
                Step::Action(ComponentAction::Stanza(stanza)) => self.sent(stanza),
                Step::Action(ComponentAction::Answer(answer)) => answer.write_to(&mut self.output),
                Step::Action(ComponentAction::Proved(_)) => {}
                Step::Action(ComponentAction::Failed(error)) => {
                    let (condition, text) = (error.condition.name(), error.text.as_deref());
                    let component = self.bound.first().map(|bound| bound.key.jid().to_string());
                    tracing::warn!(component, condition, text, "a component's stream ended with an error");
                    return true;
                }
            }
        }
    }

    fn sent(&mut self, stanza: Stanza) {
        if !self.administration.has_way(&stanza) {
            if let Some(answer) = stanza.error_reply(Condition::RemoteServerNotFound.into()) {
                answer.write_to(&mut self.output);
            }
            return;
        }
        self.shown.learn(&stanza);
        self.arriving.take(stanza);
    }
}
