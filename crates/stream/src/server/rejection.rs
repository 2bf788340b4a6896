//! Why another server accepts no stanzas, in plain English for the log and for the sender.

use stentor_xmpp::StreamError;

/// Why another server accepts no stanzas.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerRejection {
    /// It offers no TLS.
    #[error("the server offers no TLS")]
    NoTls,
    /// It does not accept the proof of this server's domain.
    #[error("the other server does not accept this server's identity: {0}")]
    AuthenticationFailed(String),
    /// It ended the stream.
    #[error("the server ended the stream with {}{}", .0.condition.name(), text(.0))]
    Error(StreamError),
    /// It sent something that cannot be read.
    #[error("the server sent invalid XMPP: {}{}", .0.condition.name(), text(.0))]
    Unreadable(StreamError),
}

fn text(error: &StreamError) -> String {
    error.text.as_ref().map(|text| format!(" ({text})")).unwrap_or_default()
}
