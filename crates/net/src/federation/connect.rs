//! Reaches a domain: tries its servers one after the other, until one accepts a stream.

use super::Federation;
use super::certificate::{ascii, judge};
use super::failure::Failure;
use super::limits::{NEGOTIATION_TIME, REACH_TIME};
use super::overview::Tried;
use super::resolve::connect;
use super::targets::Target;
use super::wire::Wire;
use std::net::IpAddr;
use stentor_stream::server::{
    DialbackVerdict, InitiatingAction, InitiatingStream, PeerRule, Purpose, Refusal, Step,
};
use tokio::time::timeout;

/// An open stream.
pub(super) struct Reached {
    pub(super) wire: Wire,
    pub(super) stream: InitiatingStream,
    /// Bytes that were read, but not handled.
    pub(super) input: Vec<u8>,
    /// Bytes that must still be written.
    pub(super) output: Vec<u8>,
    /// The server's address.
    pub(super) address: Option<IpAddr>,
    /// True if the server's certificate proves the domain. Otherwise DNS must be trusted.
    pub(super) by_certificate: bool,
    /// The purpose that was reached: the stream is ready for stanzas, or has the answer to a question.
    pub(super) with: InitiatingAction,
}

impl Federation {
    /// Opens a stream in the name of a domain of this server.
    pub(super) async fn reach(&self, from: &str, to: &str, purpose: &Purpose) -> Result<Reached, Failure> {
        self.reach_noting(from, to, purpose, &mut Vec::new()).await
    }

    /// The same. Adds each tried server to `tried`.
    pub(super) async fn reach_noting(
        &self,
        from: &str,
        to: &str,
        purpose: &Purpose,
        tried: &mut Vec<Tried>,
    ) -> Result<Reached, Failure> {
        timeout(REACH_TIME, self.reach_any(from, to, purpose, tried)).await.unwrap_or(Err(Failure::Silent))
    }

    async fn reach_any(
        &self,
        from: &str,
        to: &str,
        purpose: &Purpose,
        tried: &mut Vec<Tried>,
    ) -> Result<Reached, Failure> {
        let settings = self.settings.load_full();
        if settings.streams.rules.of(to) == PeerRule::Blocked {
            return Err(Failure::Blocked);
        }
        let named = settings.targets.get(to);
        let (targets, mut failure) = match named {
            Some(targets) => (targets.clone(), Failure::NoService),
            None => self.finder.targets(to).await?,
        };
        let is_private_allowed = settings.private_addresses || named.is_some();
        for target in targets {
            let reached = async {
                let addresses = self.finder.addresses(&target, is_private_allowed).await?;
                let socket = connect(addresses).await;
                let socket = socket.map_err(|error| Failure::Connection(error.kind().to_string()))?;
                let _ = socket.set_nodelay(true);
                let negotiated = self.negotiate(Wire::Clear(socket), &target, (from, to), purpose);
                timeout(NEGOTIATION_TIME, negotiated).await.unwrap_or(Err(Failure::Silent))
            };
            match reached.await {
                Ok(reached) => {
                    tried.push(Tried { target, failure: None });
                    return Ok(reached);
                }
                Err(error) => {
                    tracing::debug!(domain = to, host = %target.host, port = target.port, %error, "a server was not reached");
                    tried.push(Tried { target, failure: Some(error.to_string()) });
                    failure = failure.or(error);
                }
            }
        }
        Err(failure)
    }

    async fn negotiate(
        &self,
        mut wire: Wire,
        target: &Target,
        (from, to): (&str, &str),
        purpose: &Purpose,
    ) -> Result<Reached, Failure> {
        let address = wire.address();
        let mut by_certificate = false;
        if target.is_direct {
            wire = self.secure(wire, from, to, true).await?;
            by_certificate = self.check(&wire, to, purpose)?;
        }
        let secret = self.settings.load().streams.secret.clone();
        let mut output = Vec::new();
        let mut stream =
            InitiatingStream::new((from, to), purpose.clone(), secret, target.is_direct, &mut output);
        let mut buffer = vec![0; 4 * 1024];
        loop {
            wire.write(&mut output).await.map_err(|error| Failure::Connection(error.kind().to_string()))?;
            let read = wire.read(&mut buffer).await;
            let read = read.map_err(|error| Failure::Connection(error.kind().to_string()))?;
            if read == 0 {
                return Err(Failure::Closed);
            }
            let mut input = buffer.get(..read).unwrap_or_default();
            loop {
                match stream.receive(&mut input, &mut output) {
                    Step::More => break,
                    Step::Ended | Step::Action(InitiatingAction::Closed) => return Err(Failure::Closed),
                    Step::Action(InitiatingAction::StartTls) => {
                        wire = self.secure(wire, from, to, false).await?;
                        by_certificate = self.check(&wire, to, purpose)?;
                        stream.tls_established(&mut output);
                        break;
                    }
                    Step::Action(InitiatingAction::Refused(refusal)) => {
                        let _ = wire.write(&mut output).await;
                        return Err(Failure::Refused(refusal));
                    }
                    Step::Action(InitiatingAction::Ack(_) | InitiatingAction::AckRequest) => {}
                    Step::Action(with) => {
                        let input = input.to_vec();
                        return Ok(Reached { wire, stream, input, output, address, by_certificate, with });
                    }
                }
            }
        }
    }

    async fn secure(&self, wire: Wire, from: &str, to: &str, is_direct: bool) -> Result<Wire, Failure> {
        let config = self.tls.load().client(from, is_direct);
        let config = config.ok_or_else(|| Failure::Tls(format!("there is no certificate of {from}")))?;
        wire.connect(config, &ascii(to).ok_or(Failure::NoDomain)?).await
    }

    /// RFC 6120 13.7.2: the receiver of stanzas must prove its domain. A question about a dialback key goes to the
    /// server that DNS names. Returns whether the certificate proves the domain.
    fn check(&self, wire: &Wire, to: &str, purpose: &Purpose) -> Result<bool, Failure> {
        let rule = self.settings.load().streams.rules.of(to);
        match judge(wire.certificates(), &self.tls.load().authorities)(to) {
            Ok(()) => Ok(true),
            Err(_) if rule == PeerRule::Either || matches!(purpose, Purpose::Verify { .. }) => Ok(false),
            Err(why) => Err(Failure::Certificate(why)),
        }
    }

    /// Asks a domain's own servers whether they made a dialback key (XEP-0220 2.1.2).
    pub(super) async fn verify(&self, from: &str, to: &str, id: Box<str>, key: String) -> DialbackVerdict {
        use stentor_xmpp::{Condition, StanzaError};
        let purpose = Purpose::Verify { id, key };
        match self.reach(to, from, &purpose).await {
            Ok(Reached { mut wire, mut stream, mut output, with, .. }) => {
                stream.close(&mut output);
                let _ = wire.write(&mut output).await;
                wire.shut_down().await;
                match with {
                    InitiatingAction::Verified(verdict) => verdict,
                    _ => DialbackVerdict::Invalid,
                }
            }
            Err(failure) => {
                let condition = match failure {
                    Failure::NoDomain | Failure::NoService => Condition::RemoteServerNotFound,
                    Failure::Refused(Refusal::Error(_)) | Failure::Closed | Failure::Silent => {
                        Condition::RemoteServerTimeout
                    }
                    _ => Condition::RemoteServerNotFound,
                };
                DialbackVerdict::Error(StanzaError::from(condition).with_text(failure.to_string()))
            }
        }
    }
}
