//! Tokens: secrets that give their holder a role. The registry has only their digests.
//!
//! A token is `stentor_`, its id, `_`, and 256 random bits. It has two records: one under its id, and one under its
//! domain, for lists.

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use stentor_engine::CommandReply;
use stentor_entity_core::DomainTable;
use stentor_entity_core::registry::RegistryRequest;
use subtle::ConstantTimeEq;

use crate::limits::TOKENS_MAX;
use crate::registry::{VERSION, decode};
use crate::revocations::Revocation;
use crate::{AdminContext, AdminRole, Caller, CallerIdentity, ControlError, OperationResult};

const ID_BYTES: usize = 6;

/// A token as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ApiToken {
    v: u8,
    /// Its id, which is no secret.
    pub id: String,
    /// The name that its creator gave it.
    pub name: String,
    /// The role of its holder.
    pub role: AdminRole,
    /// The domain to which it is limited.
    pub domain: Option<String>,
    /// When it was created, in milliseconds since 1970 UTC.
    pub created: u64,
    /// The [generation](DomainTable::generation) of its domain at that time. 0.3.0 does not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    domain_generation: Option<u64>,
    /// When it expires. `None` if it lasts until it is revoked.
    pub expires: Option<u64>,
    /// The release that a token from 0.5.0 has declared. It is only listed, so that an operator finds that program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_for: Option<String>,
    /// SHA-256 of the whole token.
    digest: String,
}

impl ApiToken {
    /// The prefix of every token, by which secret scanners can find one.
    pub const PREFIX: &str = "stentor_";

    /// A new token that does not expire, and its secret text. It is not stored yet.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn new(
        name: String,
        role: AdminRole,
        domain: Option<String>,
        domains: &DomainTable,
    ) -> OperationResult<(Self, String)> {
        let mut random = [0; ID_BYTES + 32];
        getrandom::fill(&mut random).map_err(ControlError::unexpected)?;
        let (id, rest) = random.split_at(ID_BYTES);
        let id = HEXLOWER.encode(id);
        let text = format!("{}{id}_{}", Self::PREFIX, HEXLOWER.encode(rest));
        let created = AdminContext::now();
        let domain_generation = domain.as_deref().map(|domain| domains.generation(domain));
        let digest = digest(&text);
        Ok((
            Self {
                v: VERSION,
                id,
                name,
                role,
                domain,
                created,
                domain_generation,
                expires: None,
                written_for: None,
                digest,
            },
            text,
        ))
    }

    /// True if the token's domain was removed after the token was created.
    pub(crate) fn is_for_removed_domain(&self, domains: &DomainTable) -> bool {
        self.domain
            .as_deref()
            .is_some_and(|domain| domains.has_generation_ended(domain, self.domain_generation, self.created))
    }

    /// True if the token has expired.
    pub fn is_expired(&self) -> bool {
        self.expires.is_some_and(|expires| expires <= AdminContext::now())
    }

    /// The name of the record of the token with this id.
    pub(crate) fn record_name(id: &str) -> String {
        format!("token {id}")
    }

    fn record_names(&self) -> [String; 2] {
        [Self::record_name(&self.id), format!("{} {}", index(self.domain.as_deref()), self.id)]
    }
}

/// The prefix of the index records of a domain's tokens, or of the tokens for the whole server.
fn index(domain: Option<&str>) -> String {
    format!("token-of {}", domain.map_or_else(|| "*".to_owned(), digest))
}

/// SHA-256, in hexadecimal.
pub(crate) fn digest(text: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(text))
}

impl AdminContext {
    /// Stores a new token, and deletes the tokens of its domain that are no longer valid.
    ///
    /// # Errors
    /// The domain has too many tokens, or the store did not respond.
    pub async fn store_token(&self, token: &ApiToken) -> OperationResult<()> {
        let others = self.registry_records(&index(token.domain.as_deref()), "", TOKENS_MAX).await?;
        let decoded = others.iter().filter_map(|record| decode::<ApiToken>(&record.key, &record.value));
        let has_ended = |other: &ApiToken| {
            other.expires.is_some_and(|expires| expires <= self.expiry_time())
                || other.is_for_removed_domain(&self.hosts().domains)
        };
        let expired: Vec<_> = decoded.filter(has_ended).collect();
        if others.len() - expired.len() >= TOKENS_MAX {
            let message = format!(
                "the limit of {TOKENS_MAX} tokens for the server or the domain is reached: revoke some"
            );
            return Err(ControlError::refused(message));
        }
        let value = serde_json::to_string(token).map_err(ControlError::unexpected)?;
        let deleted = expired.iter().flat_map(ApiToken::record_names).map(|name| (name, None));
        let records = deleted.chain(token.record_names().map(|name| (name, Some(value.clone()))));
        self.update_registry(RegistryRequest::Write(records.collect())).await.map(drop)
    }

    /// Revokes a token. Of several calls at the same time, on any members, only one returns true.
    ///
    /// # Errors
    /// The store did not respond.
    pub async fn revoke_token(&self, token: &ApiToken) -> OperationResult<bool> {
        let reply = self.update_registry(RegistryRequest::Take(token.record_names().into())).await?;
        self.revocations.record(Revocation::Token { id: token.id.clone(), expires: token.expires });
        Ok(matches!(reply, CommandReply::Done))
    }

    /// The stored token with this id. It may have expired.
    ///
    /// # Errors
    /// The store did not respond.
    pub async fn token_with_id(&self, id: &str) -> OperationResult<Option<ApiToken>> {
        if id.len() != 2 * ID_BYTES || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Ok(None);
        }
        self.registry_record(&ApiToken::record_name(id)).await
    }

    /// The stored token with this secret text. It may have expired.
    ///
    /// # Errors
    /// The store did not respond.
    pub async fn token_with_secret(&self, text: &str) -> OperationResult<Option<ApiToken>> {
        let Some((id, _)) = text.strip_prefix(ApiToken::PREFIX).and_then(|rest| rest.split_once('_')) else {
            return Ok(None);
        };
        let is_match = |token: &ApiToken| token.digest.as_bytes().ct_eq(digest(text).as_bytes()).into();
        Ok(self.token_with_id(id).await?.filter(is_match))
    }

    /// The holder of a token. `None` if it has expired, or its domain was removed.
    pub fn caller_for_token(&self, token: ApiToken) -> Option<Caller> {
        let is_valid = !token.is_expired()
            && self.is_scope_served(token.domain.as_deref())
            && !token.is_for_removed_domain(&self.hosts().domains);
        let ApiToken { id, name, role, domain, expires, .. } = token;
        is_valid.then(|| Caller { expires, ..Caller::new(CallerIdentity::Token { id, name }, role, domain) })
    }

    /// The tokens after an id: those of a domain, or all.
    pub(crate) async fn list_tokens(
        &self,
        domain: Option<&str>,
        after: &str,
        limit: usize,
    ) -> OperationResult<Vec<ApiToken>> {
        let prefix = domain.map_or_else(|| "token".to_owned(), |domain| index(Some(domain)));
        let records = self.registry_records(&prefix, after, limit).await?;
        Ok(records.iter().filter_map(|record| decode(&record.key, &record.value)).collect())
    }
}
