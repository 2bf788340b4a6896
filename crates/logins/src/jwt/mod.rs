//! Signed tokens (RFC 7519). Encrypted ones are not read, and keys or addresses in a token's header are never used.

mod key_set;
mod keys;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Header, Validation, dangerous, decode, decode_header, get_current_timestamp};
use serde_json::Value;
use stentor_xmpp::prepare_domainpart;

use crate::limits::LEEWAY_SECONDS;
use crate::login_trace::quoted;
use crate::{
    LoginCredentials, LoginProviderKind, LoginSettings, LoginTrace, ProviderIdentity, ProviderLoginError,
    ProviderUnavailableError,
};
use key_set::JwksCache;
use keys::JwtKey;

/// Stands for the domain in the issuer, the audience and the suffix of names.
const DOMAIN: &str = "{domain}";

/// `[host.login.jwt]`. Exactly one source of keys is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JwtSettings {
    /// The file with a secret that the issuer shares.
    pub secret_file: Option<PathBuf>,
    /// The file with the issuer's keys: PEM, a JWK or a set of them.
    pub key_file: Option<PathBuf>,
    /// Where the issuer publishes its keys.
    pub jwks_url: Option<String>,
    /// The value that `iss` must have.
    pub issuer: Option<String>,
    /// The value that `aud` must have or contain. Without it, a token must have none (RFC 7519 4.1.3).
    pub audience: Option<String>,
    /// The claim with the localpart or the address.
    pub user_claim: String,
    /// The text after the localpart in that claim, if it is not the domain, such as `@corp.example`.
    pub name_suffix: Option<String>,
    /// The claims that a token must have, each as a name and a value.
    pub required_claims: Vec<(String, String)>,
    /// The claim with [`ProviderIdentity::id`]. With `jwks_url`, `None` stands for `sub`, unless that is the name.
    pub id_claim: Option<String>,
    /// How long an account keeps its sessions after it has last shown a token.
    pub session_seconds: u64,
    /// True in a profile. A token must then name its domain, or it would open accounts in all of them.
    pub is_shared: bool,
}

impl Default for JwtSettings {
    fn default() -> Self {
        Self {
            secret_file: None,
            key_file: None,
            jwks_url: None,
            issuer: None,
            audience: None,
            user_claim: "sub".to_owned(),
            name_suffix: None,
            required_claims: Vec::new(),
            id_claim: None,
            session_seconds: 24 * 3_600,
            is_shared: false,
        }
    }
}

impl LoginSettings {
    /// The URL of the document that describes the issuer of a domain's tokens (OpenID Connect Discovery 4). Only an
    /// issuer that publishes its keys has one.
    pub fn openid_configuration(&self, domain: &str) -> Option<String> {
        let is_published = self.provider == LoginProviderKind::Jwt && self.jwt.jwks_url.is_some();
        if !is_published {
            return None;
        }
        let issuer = self.jwt.issuer.as_ref().filter(|issuer| issuer.starts_with("https://"))?;
        Some(format!(
            "{}/.well-known/openid-configuration",
            issuer.replace(DOMAIN, domain).trim_end_matches('/')
        ))
    }
}

/// Checks tokens.
#[derive(Debug)]
pub struct JwtProvider {
    settings: JwtSettings,
    source: JwtKeySource,
}

#[derive(Debug)]
enum JwtKeySource {
    File(Arc<[JwtKey]>),
    Jwks(Box<JwksCache>),
}

impl JwtProvider {
    pub(crate) fn new(settings: &LoginSettings) -> Result<Self, String> {
        let jwt = &settings.jwt;
        let source = match (&jwt.secret_file, &jwt.key_file, &jwt.jwks_url) {
            (Some(path), None, None) => JwtKeySource::File(keys::read_secret_file(path)?.into()),
            (None, Some(path), None) => JwtKeySource::File(keys::read_key_file(path)?.into()),
            // RFC 8725 3.8, 3.9: such keys also sign the tokens of other applications.
            (None, None, Some(_)) if jwt.issuer.is_none() || jwt.audience.is_none() => {
                return Err("login.jwt.jwks_url needs issuer and audience".to_owned());
            }
            (None, None, Some(url)) => JwtKeySource::Jwks(Box::new(JwksCache::new(url, settings)?)),
            _ => return Err("login.jwt needs exactly one of secret_file, key_file and jwks_url".to_owned()),
        };
        Ok(Self { settings: jwt.clone(), source })
    }

    /// [`JwtSettings::session_seconds`] as a duration.
    pub fn session_ttl(&self) -> Duration {
        Duration::from_secs(self.settings.session_seconds)
    }

    /// Fetches the published keys again, if there are any. Keys that the issuer has withdrawn are dropped.
    ///
    /// # Errors
    /// The issuer does not respond. The last keys stay in use.
    pub async fn refresh(&self, login_trace: &mut LoginTrace) -> Result<(), ProviderUnavailableError> {
        if let JwtKeySource::Jwks(set) = &self.source {
            set.refresh().await?;
            login_trace.record(format_args!("{}: signing keys: {}", set.url, set.keys().len()));
        }
        Ok(())
    }

    pub(crate) fn inherit(&self, before: &Self) {
        if let (JwtKeySource::Jwks(set), JwtKeySource::Jwks(before)) = (&self.source, &before.source) {
            set.inherit(before);
        }
    }

    fn keys(&self) -> Arc<[JwtKey]> {
        match &self.source {
            JwtKeySource::File(keys) => Arc::clone(keys),
            JwtKeySource::Jwks(set) => set.keys(),
        }
    }

    pub(crate) async fn verify(
        &self,
        login: LoginCredentials<'_>,
        login_trace: &mut LoginTrace,
    ) -> Result<ProviderIdentity, ProviderLoginError> {
        let header = decode_header(login.secret).map_err(|_| {
            ProviderLoginError::Denied(
                "this is not a JWT, or its signature algorithm is not supported".to_owned(),
            )
        })?;
        let key = header.kid.as_deref().map(|id| format!(" and the key {}", quoted(id))).unwrap_or_default();
        login_trace.record(format_args!("the token specifies the algorithm {:?}{key}", header.alg));
        let mut claims = self.decode(login, &header);
        let is_known = header.kid.is_some() && self.keys().iter().any(|key| key.id == header.kid);
        if claims.is_none() && !is_known {
            self.refresh(login_trace).await?;
            claims = self.decode(login, &header);
        }
        let unsigned = || match self.keys().iter().any(|key| key.matches_header(&header)) {
            true => "the token's signature is invalid".to_owned(),
            false => format!("no key matches the token, which specifies the algorithm {:?}{key}", header.alg),
        };
        let claims = claims.unwrap_or_else(|| Err(ProviderLoginError::Denied(unsigned())))?;
        login_trace.record("its signature, validity period, issuer and audience are correct");
        self.check_claims(&header, &claims)
            .and_then(|()| self.user_from_claims(&claims, login.domain))
            .map_err(ProviderLoginError::Denied)
    }

    /// The claims of a valid token, or why it is not valid. `None` if no key has signed it.
    fn decode(
        &self,
        login: LoginCredentials<'_>,
        header: &Header,
    ) -> Option<Result<Value, ProviderLoginError>> {
        let mut validation = Validation::new(header.alg);
        validation.leeway = LEEWAY_SECONDS;
        validation.validate_nbf = true;
        let wanted = |setting: &Option<String>| {
            setting.as_ref().map(|template| template.replace(DOMAIN, login.domain))
        };
        let issuer = wanted(&self.settings.issuer);
        let audience = wanted(&self.settings.audience);
        let required = issuer.iter().map(|_| "iss").chain(audience.iter().map(|_| "aud"));
        validation.required_spec_claims.extend(required.map(str::to_owned));
        validation.iss = issuer.clone().map(|issuer| [issuer].into());
        validation.aud = audience.clone().map(|audience| [audience].into());
        self.keys().iter().filter(|key| key.matches_header(header)).find_map(|key| {
            match decode::<Value>(login.secret, &key.decoding, &validation) {
                Ok(token) => Some(Ok(token.claims)),
                Err(error) if *error.kind() == ErrorKind::InvalidSignature => None,
                Err(error) => {
                    let claims = dangerous::insecure_decode_claims(login.secret).unwrap_or_default();
                    let reason = explain(error.kind(), &claims, issuer.as_deref(), audience.as_deref());
                    // The library checks the claims only after the signature.
                    Some(Err(match error.kind() {
                        ErrorKind::ExpiredSignature => ProviderLoginError::Expired(reason),
                        _ => ProviderLoginError::Denied(reason),
                    }))
                }
            }
        })
    }

    /// Refuses a valid token that is not meant for a login here.
    fn check_claims(&self, header: &Header, claims: &Value) -> Result<(), String> {
        let JwtSettings { user_claim, required_claims, .. } = &self.settings;
        // An issuer signs these with the same key, issuer and audience.
        let is_logout =
            header.typ.as_ref().is_some_and(|typ| typ.to_ascii_lowercase().ends_with("logout+jwt"));
        if is_logout || claims.get("events").is_some_and(Value::is_object) {
            return Err("the token is an event token, such as a logout token, and cannot be used to log in"
                .to_owned());
        }
        // OpenID Connect Core 5.1 has such claims for `email` and `phone_number`.
        if has_claim(claims, &format!("{user_claim}_verified"), "false") {
            return Err(format!("the token says that its {user_claim} is not verified"));
        }
        match required_claims.iter().find(|(name, value)| !has_claim(claims, name, value)) {
            Some((name, value)) => Err(format!("the token has no claim {name} with the value {value:?}")),
            None => Ok(()),
        }
    }

    fn user_from_claims(&self, claims: &Value, domain: &str) -> Result<ProviderIdentity, String> {
        let JwtSettings { user_claim, name_suffix, id_claim, issuer, audience, is_shared, .. } =
            &self.settings;
        let text = |name: &str| match claims.get(name) {
            Some(Value::String(text)) if !text.is_empty() => Ok(text.clone()),
            Some(Value::Number(number)) => Ok(number.to_string()),
            _ => Err(format!("the token has no string claim {name}")),
        };
        let named = text(user_claim)?;
        let is_for_domain =
            [issuer, audience, name_suffix].into_iter().flatten().any(|template| template.contains(DOMAIN));
        let suffix = name_suffix.as_ref().map(|suffix| suffix.replace(DOMAIN, domain));
        let wanted = suffix.as_ref().map_or(domain, |suffix| suffix.trim_start_matches('@'));
        let is_wanted = |of| {
            prepare_domainpart(of)
                .is_ok_and(|of| prepare_domainpart(wanted).is_ok_and(|prepared| prepared == of))
        };
        let user = match named.split_once('@') {
            Some((user, of)) if is_wanted(of) => user,
            None if suffix.is_none() => &named,
            _ => {
                return Err(format!(
                    "the token's {user_claim} is {}, which is not at {wanted}",
                    quoted(&named)
                ));
            }
        };
        if *is_shared && !is_for_domain && (suffix.is_some() || user == named) {
            return Err(format!(
                "the token would be valid for accounts in all domains of the profile: put the \
                 full address in {user_claim}, or {DOMAIN} in login.jwt.audience"
            ));
        }
        // OpenID Connect Core 5.7: only `sub` is never given to somebody else. A backend's own tokens promise nothing.
        let has_subject_id = self.settings.jwks_url.is_some() && user_claim != "sub" && text("sub").is_ok();
        let id_claim = id_claim.as_deref().or(has_subject_id.then_some("sub"));
        Ok(ProviderIdentity {
            password_changed: None,
            claims: Some(claims.to_string()),
            issued_at: claims.get("iat").and_then(Value::as_f64).map(|seconds| seconds as u64),
            user: user.to_owned(),
            name: text("name").ok(),
            id: id_claim.map(text).transpose()?,
            issuer: format!("jwt {} {}", id_claim.unwrap_or_default(), issuer.as_deref().unwrap_or_default()),
        })
    }
}

/// True if the claim has this value, or is a list with it. Dots in the name may lead into objects.
fn has_claim(claims: &Value, name: &str, value: &str) -> bool {
    let claim = claims.get(name).or_else(|| name.split('.').try_fold(claims, |outer, name| outer.get(name)));
    let values =
        claim.map_or(&[][..], |claim| claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice));
    values.iter().any(|claim| claim_text(claim) == value)
}

fn claim_text(claim: &Value) -> String {
    claim.as_str().map_or_else(|| claim.to_string(), str::to_owned)
}

/// Says why a token is not valid. `issuer` and `audience` are the values that it needs.
fn explain(error: &ErrorKind, claims: &Value, issuer: Option<&str>, audience: Option<&str>) -> String {
    let shown = |name| quoted(&claim_text(claims.get(name).unwrap_or(&Value::Null)));
    let seconds = |name| {
        let time = claims.get(name).and_then(Value::as_f64).unwrap_or_default();
        get_current_timestamp().abs_diff(time as u64)
    };
    match (error, audience) {
        (ErrorKind::ExpiredSignature, _) => format!("the token expired {} seconds ago", seconds("exp")),
        (ErrorKind::ImmatureSignature, _) => format!(
            "the token is not valid for another {} seconds; check the clocks of this server and the issuer",
            seconds("nbf")
        ),
        (ErrorKind::InvalidIssuer, _) => {
            format!("the token's iss is {}, not {:?}", shown("iss"), issuer.unwrap_or_default())
        }
        (ErrorKind::InvalidAudience, Some(audience)) => {
            format!("the token's aud is {}, not {audience:?}", shown("aud"))
        }
        (ErrorKind::InvalidAudience, None) => {
            format!("the token's aud is {}, but login.jwt.audience is not set", shown("aud"))
        }
        (ErrorKind::MissingRequiredClaim(name), Some(audience)) if name == "aud" => {
            format!(
                "the token has no aud; its issuer must add {audience:?} (in Keycloak, with an \
                 audience mapper)"
            )
        }
        (ErrorKind::MissingRequiredClaim(name) | ErrorKind::InvalidClaimFormat(name), _) => {
            format!("the token has no valid {name}")
        }
        _ => "the token is malformed, or needs an unknown extension".to_owned(),
    }
}
