//! The data that an account stores about its clients' installations (XEP-0388 2.3), with their tokens (XEP-0484).
//! Only the number of a token is stored. The token itself also depends on the server's secret, so nobody can log in
//! with a copy of the store.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use stentor_xmpp::BareJid;

use crate::{Credential, HashAlgorithm, ServerSecret, TokenProof};

/// The version of the stored form.
const VERSION: u32 = 1;

/// An installation of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownClient {
    v: u32,
    /// The name of the software.
    pub software: Option<Box<str>>,
    /// The name of the device.
    pub device: Option<Box<str>>,
    /// The suffix of the client's resource names.
    pub resource: Box<str>,
    /// Additional resources whose names the client has chosen itself (RFC 6120 7.7).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bound: Vec<Box<str>>,
    /// The time of the first login, in milliseconds since 1970 UTC.
    pub since: u64,
    /// The time of the last login.
    pub seen: u64,
    /// The token that the client currently uses.
    pub current: Option<TokenRecord>,
    /// A newer token that the client has not used yet (XEP-0484 6.1).
    pub new: Option<TokenRecord>,
    /// True if the client was removed from the account. Only its expired tokens are left.
    #[serde(default, rename = "removed", skip_serializing_if = "std::ops::Not::not")]
    is_removed: bool,
}

/// The stored data of a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRecord {
    /// The random number that identifies the token.
    pub number: Box<str>,
    /// The mechanism for which the token is valid.
    pub mechanism: Box<str>,
    /// When the token expires, in milliseconds since 1970 UTC.
    pub ends: u64,
    /// The account's credential when the token was created ([`Credential::digest`]). If the credential changes, the
    /// token becomes invalid.
    pub credential: Box<str>,
}

/// The result of a token login.
#[derive(Clone, Debug)]
pub enum TokenVerdict {
    /// The client has a valid token.
    Valid {
        /// The token's number.
        number: Box<str>,
        /// Proves to the client that the server has the token as well.
        server_proof: Vec<u8>,
        /// True if at least half of the token's lifetime is over.
        needs_renewal: bool,
    },
    /// The client's token has expired (XEP-0484 4.2).
    Expired,
    /// The client has no token of this account.
    Invalid,
}

impl KnownClient {
    /// A client that logs in for the first time.
    pub fn new(now: u64) -> Self {
        Self { v: VERSION, since: now, seen: now, ..Self::default() }
    }

    /// Reads the output of [`KnownClient::to_json`]. `None` for a removed client.
    pub fn from_json(json: &[u8]) -> Option<Self> {
        Self::from_json_with_removed(json).filter(|client| !client.is_removed)
    }

    /// Like [`KnownClient::from_json`], but also reads a [tombstone](KnownClient::tombstone), to check a token.
    pub fn from_json_with_removed(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok().filter(|client: &Self| client.v == VERSION)
    }

    /// The stored form.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Checks whether the proof belongs to one of the client's tokens. `lifetime` is how long a token is valid, in
    /// milliseconds.
    pub fn check(
        &self,
        proof: &TokenProof,
        id: &str,
        credential: &Credential,
        secret: &ServerSecret,
        (now, lifetime): (u64, u64),
    ) -> TokenVerdict {
        let mechanism = proof.mechanism().name();
        let credential = credential.digest();
        for record in
            [&self.new, &self.current].into_iter().flatten().filter(|record| *record.mechanism == *mechanism)
        {
            let Some(server_proof) = proof.check(&secret.token(proof.identity(), id, &record.number)) else {
                continue;
            };
            if record.ends <= now || *record.credential != *credential {
                return TokenVerdict::Expired;
            }
            let needs_renewal = record.ends - now < lifetime / 2;
            return TokenVerdict::Valid { number: record.number.clone(), server_proof, needs_renewal };
        }
        TokenVerdict::Invalid
    }

    /// The tokens that have neither expired nor been revoked. `credential` is the digest of the account's credential
    /// ([`Credential::digest`]). Without it, the tokens of an earlier password count too.
    pub fn valid_tokens(&self, now: u64, credential: Option<&str>) -> impl Iterator<Item = &TokenRecord> {
        let is_valid = move |token: &&TokenRecord| {
            token.ends > now && credential.is_none_or(|digest| *token.credential == *digest)
        };
        [&self.current, &self.new].into_iter().flatten().filter(is_valid)
    }

    /// Records a login with the token that has this number. Older tokens become invalid (XEP-0484 3.5).
    pub fn record_token_use(&mut self, number: &str) {
        if self.new.as_ref().is_some_and(|new| *new.number == *number) {
            self.current = self.new.take();
        }
    }

    /// Makes all tokens of this client invalid. A client that uses one gets the error that it has expired (XEP-0484
    /// 4.2).
    pub fn expire_tokens(&mut self) {
        for record in [&mut self.current, &mut self.new].into_iter().flatten() {
            record.ends = 0;
        }
    }

    /// The record that replaces this one when the client is removed, so that its tokens can still be told from a guess,
    /// and are refused as expired (XEP-0484 4.2). `None` if it has no token.
    #[must_use]
    pub fn tombstone(&self) -> Option<Self> {
        let mut tombstone = Self {
            current: self.current.clone(),
            new: self.new.clone(),
            is_removed: true,
            ..Self::new(self.seen)
        };
        tombstone.expire_tokens();
        (self.current.is_some() || self.new.is_some()).then_some(tombstone)
    }

    /// Revokes the token with this number.
    pub fn revoke_token(&mut self, number: &str) {
        for token in [&mut self.current, &mut self.new] {
            if token.as_ref().is_some_and(|record| *record.number == *number) {
                *token = None;
            }
        }
    }
}

impl ServerSecret {
    /// The token with this number, for a client of an account.
    pub fn token(&self, account: &BareJid, client: &str, number: &str) -> String {
        // XML allows no NUL, so different inputs never give the same text.
        URL_SAFE_NO_PAD.encode(self.derive(&format!("token\0{account}\0{client}\0{number}")))
    }
}

impl Credential {
    /// Identifies this credential. Another credential has another digest, even if it is for the same password. The
    /// digest reveals nothing about the password.
    pub fn digest(&self) -> String {
        let digest = HashAlgorithm::Sha256.digest(self.to_json().as_bytes());
        URL_SAFE_NO_PAD.encode(digest.truncated(16).as_bytes())
    }
}
