//! The domains that the peer of one connection has proved. A connection can outlive the settings that accepted its
//! proofs, so it checks them again whenever the rules for domains or the trusted CAs change.

use super::FederationManager;
use super::certificate::domain_verifier;
use super::failure::S2sError;
use super::socket::PeerSocket;
use rustls_pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use stentor_stream::server::PeerRule;
use tokio::sync::watch;

/// The proofs of one connection's peer.
pub(super) struct PeerTrust {
    federation: Arc<FederationManager>,
    changes: watch::Receiver<()>,
    /// The peer's certificates, its own first.
    chain: Vec<CertificateDer<'static>>,
    /// The proved domains. The value is true if the certificate proved the domain, and false if DNS did.
    domains: BTreeMap<Box<str>, bool>,
}

impl PeerTrust {
    /// Creates the state for a peer that has proved nothing yet.
    pub(super) fn new(federation: &Arc<FederationManager>) -> Self {
        Self {
            federation: Arc::clone(federation),
            changes: federation.trust_changes.subscribe(),
            chain: Vec::new(),
            domains: BTreeMap::new(),
        }
    }

    /// Records the certificates that the peer has presented on this socket.
    pub(super) fn record_certificates(&mut self, socket: &PeerSocket) {
        self.chain = socket.certificates().unwrap_or_default().to_vec();
    }

    /// Records a proof that the stream has accepted. Fails if the current settings do not accept it, which can happen
    /// because a stream keeps the settings with which it began.
    pub(super) fn admit(&mut self, domain: &str, by_certificate: bool) -> Result<(), S2sError> {
        self.check(domain, by_certificate)?;
        self.domains.insert(domain.into(), by_certificate);
        Ok(())
    }

    /// Waits until the settings no longer accept one of the proofs, and returns the reason. Dropping the future loses
    /// nothing.
    pub(super) async fn withdrawn(&mut self) -> S2sError {
        loop {
            self.changed().await;
            for (domain, by_certificate) in &self.domains {
                if let Err(error) = self.check(domain, *by_certificate) {
                    return error;
                }
            }
        }
    }

    /// Waits until a change of the settings blocks this domain.
    pub(super) async fn blocked(&mut self, domain: &str) {
        loop {
            self.changed().await;
            if self.rule(domain) == PeerRule::Blocked {
                return;
            }
        }
    }

    async fn changed(&mut self) {
        if self.changes.changed().await.is_err() {
            pending::<()>().await;
        }
    }

    fn rule(&self, domain: &str) -> PeerRule {
        self.federation.settings.load().streams.rules.for_domain(domain)
    }

    fn check(&self, domain: &str, by_certificate: bool) -> Result<(), S2sError> {
        match self.rule(domain) {
            PeerRule::Blocked => Err(S2sError::Blocked),
            PeerRule::Either if !by_certificate => Ok(()),
            PeerRule::Either | PeerRule::Certificate => {
                let verifier =
                    domain_verifier(Some(self.chain.as_slice()), &self.federation.tls.load().roots);
                verifier(domain).map_err(S2sError::Certificate)
            }
        }
    }
}
