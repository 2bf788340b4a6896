//! Why another server cannot be reached, in plain English for the log, the administrator, and the sender of a
//! message.

use stentor_engine::PeerDisconnect;
use stentor_stream::server::PeerRejection;
use stentor_xmpp::{StanzaCondition, StanzaError, StreamCondition};

/// Why another server cannot be reached. The texts contain no IP addresses, because untrusted parties read them.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum S2sError {
    #[error("this server is configured not to federate with that domain")]
    Blocked,
    #[error("there is no such domain")]
    NoDomain,
    #[error("the domain has no XMPP server")]
    NoService,
    #[error("the DNS lookup failed")]
    Dns,
    #[error("the domain's servers have private addresses")]
    Private,
    #[error("no connection to its server: {0}")]
    Connection(String),
    #[error("TLS with its server failed: {0}")]
    Tls(String),
    #[error("its server is not trusted: {0}")]
    Certificate(String),
    #[error("{0}")]
    Refused(PeerRejection),
    #[error("its server is not responding")]
    Silent,
    #[error("its server closed the stream")]
    Closed,
}

impl S2sError {
    /// Combines the domain's error so far with the error of one more of its servers. The servers are alternatives
    /// (RFC 2782), so the failure is permanent only if it is permanent for each of them.
    pub(super) fn combine(self, next: Self) -> Self {
        if next.is_permanent() && !self.is_permanent() { self } else { next }
    }

    fn is_permanent(&self) -> bool {
        matches!(self.to_disconnect(false), PeerDisconnect::PermanentFailure(_))
    }

    /// The report for the remote domain's entity: whether its messages stay queued, or the error for their senders.
    pub(super) fn to_disconnect(&self, was_ready: bool) -> PeerDisconnect {
        let error = |condition| StanzaError::from(condition).with_text(format!("{self}."));
        match self {
            Self::Blocked => PeerDisconnect::PermanentFailure(error(StanzaCondition::PolicyViolation)),
            Self::NoDomain | Self::NoService => {
                PeerDisconnect::PermanentFailure(error(StanzaCondition::RemoteServerNotFound))
            }
            // Only an administrator can repair this, so senders must know at once.
            Self::Refused(PeerRejection::NoTls) | Self::Certificate(_) => {
                PeerDisconnect::PermanentFailure(error(StanzaCondition::RemoteServerTimeout))
            }
            Self::Closed if was_ready => PeerDisconnect::Closed,
            Self::Connection(_) if was_ready => {
                PeerDisconnect::Interrupted(error(StanzaCondition::RemoteServerTimeout))
            }
            Self::Refused(rejection) if was_ready && is_stanza_violation(rejection) => {
                PeerDisconnect::StanzaRejected(error(StanzaCondition::RemoteServerTimeout))
            }
            _ => PeerDisconnect::Failed(error(StanzaCondition::RemoteServerTimeout)),
        }
    }
}

/// True if the peer ended the stream because of a stanza that it received.
fn is_stanza_violation(rejection: &PeerRejection) -> bool {
    use StreamCondition::{
        BadFormat, BadNamespacePrefix, InvalidXml, NotWellFormed, PolicyViolation, RestrictedXml,
        UndefinedCondition, UnsupportedStanzaType,
    };
    let PeerRejection::Error(error) = rejection else { return false };
    matches!(
        error.condition,
        BadFormat
            | BadNamespacePrefix
            | InvalidXml
            | NotWellFormed
            | PolicyViolation
            | RestrictedXml
            | UndefinedCondition
            | UnsupportedStanzaType
    )
}

#[cfg(test)]
mod tests {
    use super::S2sError::{self, Certificate, Connection, Dns, NoDomain, NoService};

    #[test]
    fn domain_fails_permanently_only_if_all_servers_do() {
        let down = || Connection("refused".into());
        let expired = || Certificate("expired".into());
        let cases = [
            (vec![down(), NoDomain], down()),
            (vec![NoDomain, down()], down()),
            (vec![down(), expired()], down()),
            (vec![Dns, NoDomain], Dns),
            (vec![Dns, down()], down()),
            (vec![NoDomain, expired()], expired()),
        ];
        for (failures, expected) in cases {
            assert_eq!(failures.iter().cloned().fold(NoService, S2sError::combine), expected, "{failures:?}");
        }
    }
}
