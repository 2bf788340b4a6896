//! The server's side of SASL for XMPP (RFC 4422, RFC 6120 6): the mechanisms as state machines, the stored form of
//! passwords, and the interface for looking up accounts.
//!
//! A [`MechanismOffer`] holds the mechanisms of a stream. A [`SaslExchange`] runs one of them, and returns the next
//! [`SaslStep`]. It does no I/O, and has no clock and no randomness. Its caller passes in nonces, salts and lookup
//! results. Two functions take milliseconds, [`Credential::derive`] and [`PasswordCheck::run`]. Run them on a thread
//! for blocking work.
//!
//! The crate has these mechanisms:
//! - SCRAM-SHA-1, -SHA-256 and -SHA-512 (RFC 5802, RFC 7677), each with `-PLUS` by `tls-exporter` (RFC 9266) and
//!   `tls-server-end-point` (RFC 5929), XEP-0440 1.0.0, XEP-0474 0.5.0.
//! - PLAIN (RFC 4616), against stored keys or for a provider.
//! - OAUTHBEARER (RFC 7628), for a provider.
//! - EXTERNAL by the client's certificate (XEP-0178 1.2).
//! - ANONYMOUS for guests (RFC 4505, XEP-0175).
//! - HT-SHA-256 for tokens (XEP-0484 0.2.0).
//!
//! It also generates the keys for server dialback (XEP-0185 1.0). Mechanisms without a salt (DIGEST-MD5, CRAM-MD5)
//! are not implemented.
//!
//! # Guarantees
//!
//! - A response never shows whether an account exists.
//! - Passwords are not stored, and `Debug` never shows them.
//!
//! `docs/decisions/0017-sasl.md` explains why the `sasl` crate is only a test oracle.

mod certificate;
mod channel_binding;
mod component;
mod credential;
mod credential_source;
mod dialback;
mod exchange;
mod external;
mod failure;
mod hash;
mod hashed_token;
mod known_client;
pub mod limits;
mod mechanism;
mod offer;
pub mod payload;
mod plain;
mod provider;
mod refusal;
mod scram;
#[cfg(test)]
mod tests;

pub use certificate::{CertificateError, ClientIdentities};
pub use channel_binding::{ChannelBindingType, ChannelBindings, tls_server_end_point};
pub use component::ComponentSecret;
pub use credential::{Credential, CredentialError, Iterations, Salts, ServerSecret};
pub use credential_source::{CredentialFuture, CredentialLookup, CredentialSource, DecoyCredential};
pub use dialback::DialbackSecret;
pub use exchange::{SaslExchange, SaslStep, legacy_spelling};
pub use failure::{AuthBackendError, NS_SASL, SaslFailure};
pub use hash::HashAlgorithm;
pub use hashed_token::TokenProof;
pub use known_client::{KnownClient, TokenRecord, TokenVerdict};
pub use mechanism::{Mechanism, MechanismFamily};
pub use offer::{MechanismOffer, NS_CHANNEL_BINDING, SaslSettings, StreamSecurity};
pub use plain::{PasswordCheck, PasswordForms, PasswordVerdict};
pub use provider::{LoginProviders, ProviderFuture, ProviderLogin, ProviderVerdict};
pub use refusal::LoginRefusal;
pub use scram::ServerNonce;
