//! The requests of a stream to its caller.

use stentor_auth::{LoginRefusal, Mechanism, PasswordCheck, ProviderLogin};
use stentor_xmpp::{BareJid, FullJid, Stanza, StreamCondition, StreamError};

use crate::xep_0484::ClientLogin;

/// The result of [`ClientStream::receive`](crate::ClientStream::receive).
#[derive(Debug)]
pub enum ClientStreamProgress {
    /// All input was read: call again with more.
    More,
    /// A response to the last [`ClientStreamAction`] is pending: call again after it, with the remaining input.
    Wait,
    /// Do this, then call again with the input that is left, even if there is none.
    Action(ClientStreamAction),
    /// The stream is over: write what is in `output`, then close the connection. Nothing more is read.
    Ended,
}

/// A request to the caller. Some variants need a response, and name the method for it. Until then, `receive` reads
/// nothing.
#[derive(Debug)]
pub enum ClientStreamAction {
    /// Write `output`, drop every byte of input that was read, do the TLS handshake, and respond with
    /// [`tls_established`](crate::ClientStream::tls_established). If the handshake fails, close the connection.
    StartTls {
        /// The virtual host that the client named: the certificate to use if there is no SNI.
        host: String,
    },
    /// Look up the account's credentials, and respond with [`on_credentials`](crate::ClientStream::on_credentials). If
    /// too many attempts have failed, respond with
    /// [`postpone_authentication`](crate::ClientStream::postpone_authentication) instead.
    NeedCredentials {
        /// The account that the client names. It is not proved yet.
        account: BareJid,
    },
    /// Run this blocking check on a separate thread, and respond with
    /// [`on_password_verdict`](crate::ClientStream::on_password_verdict).
    Verify(PasswordCheck),
    /// Query the domain's provider, and respond with [`on_provider_verdict`](crate::ClientStream::on_provider_verdict)
    /// or with [`postpone_authentication`](crate::ClientStream::postpone_authentication).
    CheckWithProvider(Box<ProviderLogin>),
    /// The client has authenticated. The stream needs no response.
    Authenticated {
        /// The account.
        account: BareJid,
        /// The SASL mechanism.
        mechanism: Mechanism,
    },
    /// XEP-0484: the client claims to have a token. Look up its stored data, and respond with
    /// [`on_client_lookup`](crate::ClientStream::on_client_lookup) or with
    /// [`postpone_authentication`](crate::ClientStream::postpone_authentication).
    NeedClient {
        /// The account that the client names. It is not proved yet.
        account: BareJid,
        /// The client's id.
        id: String,
    },
    /// The authenticated client has identified its installation. Store that, with its next token, and respond with
    /// [`on_client_recorded`](crate::ClientStream::on_client_recorded).
    RecordClient(Box<ClientLogin>),
    /// Authentication failed, and `<failure/>` is in the output. The client may try again. The caller counts guesses
    /// for each account and address.
    AuthenticationFailed {
        /// The account, if the client has named one.
        account: Option<BareJid>,
        /// The reason.
        refusal: LoginRefusal,
    },
    /// XEP-0077 3.1: an unauthenticated client requests the registration form, or registers. Respond with
    /// [`send_registration_response`](crate::ClientStream::send_registration_response).
    Register {
        /// The host of the requested account.
        host: String,
        /// An iq of type `get` or `set`. It has a `jabber:iq:register` query, or the token of an invitation (XEP-0445
        /// 4). Ignore its addresses.
        request: Box<Stanza>,
    },
    /// Bind this resource. Respond with [`on_bound`](crate::ClientStream::on_bound), with this JID or, on a conflict,
    /// another one. Or respond with [`on_bind_rejected`](crate::ClientStream::on_bind_rejected).
    Bind {
        /// The address. Its resource is the client's choice, or a random one.
        jid: FullJid,
    },
    /// XEP-0198 5: resume this session of the authenticated account. Respond with
    /// [`on_resumed`](crate::ClientStream::on_resumed) or [`on_resume_failed`](crate::ClientStream::on_resume_failed).
    Resume {
        /// The session's id from the client.
        previd: String,
        /// The number of stanzas that the client handled on its last stream.
        h: u32,
    },
    /// XEP-0198 3: count stanzas from here on. Respond with [`on_sm_enabled`](crate::ClientStream::on_sm_enabled) or
    /// [`on_sm_rejected`](crate::ClientStream::on_sm_rejected).
    EnableSm {
        /// True if the client wants to be able to resume.
        resume: bool,
        /// For how many seconds the client wants the session to be kept.
        max: Option<u32>,
    },
    /// XEP-0386 3.2: the resource that the client requested in its authentication is bound. Start its session with
    /// these options. Respond with [`on_session_started`](crate::ClientStream::on_session_started).
    BeginSession {
        /// True if the client wants copies of the messages of its account's other clients (XEP-0280).
        carbons: bool,
        /// True if somebody is using the client, as in [`ClientStreamAction::ClientState`].
        is_active: bool,
    },
    /// A stanza whose `from` is absent or the client's own bare or full JID. It counts as received.
    Stanza(Stanza),
    /// A stanza that the stream has handled itself: a malformed one, or a request about the stream. It counts as
    /// received and handled. Send the response, if there is one, like any other stanza, and count it as sent.
    HandledByStream(Option<Box<Stanza>>),
    /// XEP-0198 4, `<r/>`: the client requests the number of handled stanzas. Respond with
    /// [`send_ack`](crate::ClientStream::send_ack). One response is enough for a batch of input.
    AckRequest,
    /// XEP-0198 4, `<a/>`: the client has handled this number of stanzas. If that is more than were sent, call
    /// [`handled_count_too_high`](crate::ClientStream::handled_count_too_high).
    Ack(u32),
    /// XEP-0352 4.2: the client reports whether it is active. It counts as active until its first report.
    ClientState {
        /// True if the client is active.
        is_active: bool,
    },
    /// The client closed its stream. Send the remaining stanzas, then call [`close`](crate::ClientStream::close).
    Closed,
    /// The stream ended with this error, which is in the output. [`ClientStreamProgress::Ended`] follows.
    Failed(StreamError),
}

/// The deadline that the caller must watch. The times are in [`crate::limits`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamDeadline {
    /// No resource is bound yet. After [`NEGOTIATION_TIMEOUT`](crate::limits::NEGOTIATION_TIMEOUT) since the
    /// connection, call [`fail`](crate::ClientStream::fail) with `connection-timeout`.
    Negotiation,
    /// The TLS handshake is in progress. Close the connection after
    /// [`HANDSHAKE_TIMEOUT`](crate::limits::HANDSHAKE_TIMEOUT) since `StartTls`, or at the deadline of
    /// `Negotiation`.
    Handshake,
    /// An element is incomplete. If the client stalls within it, call `fail` with `policy-violation`.
    Element,
    /// The server has closed its stream. Close the connection after
    /// [`CLOSE_TIMEOUT`](crate::limits::CLOSE_TIMEOUT).
    Close,
    /// No deadline: the client may be silent. Use pings or requests for acknowledgement to check whether it is still
    /// connected.
    None,
}

/// Why a client cannot log in at this time, whether its password is right or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PostponeReason {
    /// The server cannot check the login.
    ServerError,
    /// Too many logins from the client's address have failed.
    TooManyFailures,
}

impl From<PostponeReason> for StreamError {
    fn from(reason: PostponeReason) -> Self {
        match reason {
            PostponeReason::ServerError => Self::new(StreamCondition::InternalServerError)
                .with_text("Login is temporarily unavailable. Try again later."),
            PostponeReason::TooManyFailures => Self::new(StreamCondition::PolicyViolation)
                .with_text("Too many logins from this address have failed. Try again in a minute."),
        }
    }
}
