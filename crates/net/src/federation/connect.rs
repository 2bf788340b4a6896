//! Connects to a domain: tries the addresses of its servers one after the other, until one accepts a stream.

use super::FederationManager;
use super::certificate::{ascii, domain_verifier};
use super::failure::S2sError;
use super::limits::{DOMAIN_CONNECT_TIMEOUT, NEGOTIATION_TIMEOUT};
use super::registry::TargetAttempt;
use super::resolve::{S2sResolver, ServerAddresses};
use super::socket::PeerSocket;
use super::targets::S2sTarget;
use std::collections::VecDeque;
use std::net::IpAddr;
use stentor_stream::server::{
    DialbackVerdict, InitiatingAction, InitiatingStream, PeerRejection, PeerRule, PeerStreamProgress,
    StreamPurpose,
};
use tokio::time::timeout;

/// An open stream.
pub(super) struct EstablishedStream {
    pub(super) socket: PeerSocket,
    pub(super) stream: InitiatingStream,
    /// Bytes that were read, but not handled.
    pub(super) input: Vec<u8>,
    /// Bytes that must still be written.
    pub(super) output: Vec<u8>,
    /// The server's address.
    pub(super) address: Option<IpAddr>,
    /// True if the server's certificate proves the domain. Otherwise DNS must be trusted.
    pub(super) by_certificate: bool,
    /// The outcome of the negotiation: the stream is ready for stanzas, or has received a dialback verdict.
    pub(super) outcome: InitiatingAction,
}

impl FederationManager {
    /// Opens a stream in the name of a domain of this server.
    pub(super) async fn connect(
        &self,
        from: &str,
        to: &str,
        purpose: &StreamPurpose,
    ) -> Result<EstablishedStream, S2sError> {
        self.connect_recording(&self.resolver, from, to, purpose, &mut Vec::new()).await
    }

    /// Opens a stream in the name of a domain of this server, and appends each tried server to `attempts`.
    pub(super) async fn connect_recording(
        &self,
        resolver: &S2sResolver,
        from: &str,
        to: &str,
        purpose: &StreamPurpose,
        attempts: &mut Vec<TargetAttempt>,
    ) -> Result<EstablishedStream, S2sError> {
        timeout(DOMAIN_CONNECT_TIMEOUT, self.connect_any(resolver, from, to, purpose, attempts))
            .await
            .unwrap_or(Err(S2sError::Silent))
    }

    async fn connect_any(
        &self,
        resolver: &S2sResolver,
        from: &str,
        to: &str,
        purpose: &StreamPurpose,
        attempts: &mut Vec<TargetAttempt>,
    ) -> Result<EstablishedStream, S2sError> {
        let settings = self.settings.load_full();
        if settings.streams.rules.for_domain(to) == PeerRule::Blocked {
            return Err(S2sError::Blocked);
        }
        let configured = settings.targets.get(to);
        let (targets, mut domain_error) = match configured {
            Some(targets) => (targets.clone(), S2sError::NoService),
            None => resolver.targets(to).await?,
        };
        let is_private_allowed = settings.private_addresses || configured.is_some();
        // Each server, with the addresses that its earlier turns have left. Those wait behind the other servers, so
        // that one server that hangs at all its addresses does not use up the domain's time.
        let mut turns: VecDeque<(S2sTarget, Option<ServerAddresses>)> =
            targets.into_iter().map(|target| (target, None)).collect();
        while let Some((target, left)) = turns.pop_front() {
            let is_first_turn = left.is_none();
            let mut untried = left.unwrap_or_else(|| resolver.addresses(&target, is_private_allowed));
            let stream = match untried.connect().await {
                Ok(socket) => {
                    let _ = socket.set_nodelay(true);
                    let negotiated = self.negotiate(PeerSocket::Clear(socket), &target, (from, to), purpose);
                    let stream = timeout(NEGOTIATION_TIMEOUT, negotiated).await;
                    if untried.has_more() {
                        turns.push_back((target.clone(), Some(untried)));
                    }
                    stream.unwrap_or(Err(S2sError::Silent))
                }
                Err(error) if is_first_turn => Err(error),
                // The server's error is that of the address at which it has responded.
                Err(_) => continue,
            };
            match stream {
                Ok(stream) => {
                    attempts.push(TargetAttempt { target, failure: None });
                    return Ok(stream);
                }
                Err(error) => {
                    tracing::debug!(domain = to, host = %target.host, port = target.port, %error,
                        "could not connect to a server's address; trying its other addresses, if any. If \
                            the domain stays unreachable, run `stentor s2s check DOMAIN`");
                    attempts.push(TargetAttempt { target, failure: Some(error.to_string()) });
                    domain_error = domain_error.combine(error);
                }
            }
        }
        Err(domain_error)
    }

    async fn negotiate(
        &self,
        mut peer_socket: PeerSocket,
        target: &S2sTarget,
        (from, to): (&str, &str),
        purpose: &StreamPurpose,
    ) -> Result<EstablishedStream, S2sError> {
        let address = peer_socket.address();
        let mut by_certificate = false;
        if target.is_direct {
            peer_socket = self.start_tls(peer_socket, from, to, true).await?;
            by_certificate = self.check_certificate(&peer_socket, to, purpose)?;
        }
        let secret = self.settings.load().streams.secret.clone();
        let mut output = Vec::new();
        let mut stream =
            InitiatingStream::new((from, to), purpose.clone(), secret, target.is_direct, &mut output);
        if self.settings.load().streams.block_list_sources.contains(to) {
            stream.accept_block_lists();
        }
        let mut buffer = vec![0; 4 * 1024];
        loop {
            peer_socket
                .write(&mut output)
                .await
                .map_err(|error| S2sError::Connection(error.kind().to_string()))?;
            let read = peer_socket.read(&mut buffer).await;
            let read = read.map_err(|error| S2sError::Connection(error.kind().to_string()))?;
            if read == 0 {
                return Err(S2sError::Closed);
            }
            let mut input = buffer.get(..read).unwrap_or_default();
            loop {
                match stream.receive(&mut input, &mut output) {
                    PeerStreamProgress::More => break,
                    PeerStreamProgress::Ended | PeerStreamProgress::Action(InitiatingAction::Closed) => {
                        return Err(S2sError::Closed);
                    }
                    PeerStreamProgress::Action(InitiatingAction::StartTls) => {
                        peer_socket = self.start_tls(peer_socket, from, to, false).await?;
                        by_certificate = self.check_certificate(&peer_socket, to, purpose)?;
                        stream.tls_established(&mut output);
                        break;
                    }
                    PeerStreamProgress::Action(InitiatingAction::Rejected(rejection)) => {
                        let _ = peer_socket.write(&mut output).await;
                        return Err(S2sError::Refused(rejection));
                    }
                    PeerStreamProgress::Action(InitiatingAction::Ack(_) | InitiatingAction::AckRequest) => {}
                    PeerStreamProgress::Action(outcome) => {
                        let input = input.to_vec();
                        return Ok(EstablishedStream {
                            socket: peer_socket,
                            stream,
                            input,
                            output,
                            address,
                            by_certificate,
                            outcome,
                        });
                    }
                }
            }
        }
    }

    async fn start_tls(
        &self,
        peer_socket: PeerSocket,
        from: &str,
        to: &str,
        is_direct: bool,
    ) -> Result<PeerSocket, S2sError> {
        let config = self.tls.load().client(from, is_direct);
        let config =
            config.ok_or_else(|| S2sError::Tls(format!("no certificate is configured for {from}")))?;
        peer_socket.connect(config, &ascii(to).ok_or(S2sError::NoDomain)?).await
    }

    /// RFC 6120 13.7.2: the receiver of stanzas must prove its domain. A request to verify a dialback key goes to the
    /// server that DNS names. Returns whether the certificate proves the domain.
    fn check_certificate(
        &self,
        peer_socket: &PeerSocket,
        to: &str,
        purpose: &StreamPurpose,
    ) -> Result<bool, S2sError> {
        let rule = self.settings.load().streams.rules.for_domain(to);
        match domain_verifier(peer_socket.certificates(), &self.tls.load().roots)(to) {
            Ok(()) => Ok(true),
            Err(_) if rule == PeerRule::Either || matches!(purpose, StreamPurpose::Verify { .. }) => {
                Ok(false)
            }
            Err(reason) => Err(S2sError::Certificate(reason)),
        }
    }

    /// Asks a domain's own servers whether they made a dialback key (XEP-0220 2.1.2).
    pub(super) async fn verify_dialback_key(
        &self,
        from: &str,
        to: &str,
        id: Box<str>,
        key: String,
    ) -> DialbackVerdict {
        use stentor_xmpp::{StanzaCondition, StanzaError};
        let purpose = StreamPurpose::Verify { id, key };
        match self.connect(to, from, &purpose).await {
            Ok(EstablishedStream { mut socket, mut stream, mut output, outcome, .. }) => {
                stream.close(&mut output);
                let _ = socket.write(&mut output).await;
                socket.shut_down().await;
                match outcome {
                    InitiatingAction::Verified(verdict) => verdict,
                    _ => DialbackVerdict::Invalid,
                }
            }
            Err(error) => {
                let condition = match error {
                    S2sError::NoDomain | S2sError::NoService => StanzaCondition::RemoteServerNotFound,
                    S2sError::Refused(PeerRejection::Error(_)) | S2sError::Closed | S2sError::Silent => {
                        StanzaCondition::RemoteServerTimeout
                    }
                    _ => StanzaCondition::RemoteServerNotFound,
                };
                DialbackVerdict::Error(StanzaError::from(condition).with_text(error.to_string()))
            }
        }
    }
}
