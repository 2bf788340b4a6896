//! Keystore changes that operators request. Each returns its warnings after the other members have been notified.

use stentor_config::covers_domain;
use stentor_engine::{CommandReply, QueryResult, StoreQuery};
use stentor_entity_core::DomainState;
use stentor_entity_core::keystore::{self, RECORDS};
use stentor_runtime::RuntimeHandle;
use stentor_xmpp::prepare_domainpart;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::Keystore;
use super::keystore::KeystoreWrites;
use super::limits::REENCRYPT_BATCH_MAX;
use super::record::{KeystoreRecord, StoredCertificate, now};
use super::report::date;
use super::schedule::tls_names;
use super::secrets::SealedKey;
use super::table::{KeystoreTable, unavailable};
use crate::domains::read;
use crate::{ControlError, ControlResult};

type KeystoreChangeResult = ControlResult<Vec<String>>;

/// The name of the record for a domain or a wildcard.
pub(super) fn normalize_name(name: &str) -> ControlResult<String> {
    let (star, domain) = name.strip_prefix("*.").map_or(("", name), |domain| ("*.", domain));
    let bad = |_| ControlError::bad_request(format!("{name:?} is not a valid domain"));
    Ok(format!("{star}{}", prepare_domainpart(domain).map_err(bad)?))
}

impl Keystore {
    /// Stores a chain and its key, both in PEM, for a domain or a wildcard. They replace the stored ones.
    pub async fn add(&self, name: &str, chain: &[u8], key: &[u8]) -> KeystoreChangeResult {
        let name = normalize_name(name)?;
        self.require_domain(&name)?;
        let (certificate, key) =
            StoredCertificate::from_pem(chain, key, now()).map_err(ControlError::refused)?;
        check_valid_for(&certificate, &name)?;
        let key = self.seal(&self.common_secret().await?, &name, &key)?;
        let mut warnings = Vec::from_iter(self.missing_names_warning(&name, &certificate));
        if self.ordered_names(&name).is_some() {
            warnings.push(format!(
                "{name} has acme = true, so a newly ordered certificate replaces this one on {}",
                date(certificate.renews)
            ));
        }
        let record = KeystoreRecord::new(certificate, key);
        self.update(|_| self.require_domain(&name).map(|()| [(name.clone(), Some(record.clone()))].into()))
            .await?;
        warnings.extend(self.notify_members().await);
        Ok(warnings)
    }

    /// Deletes a certificate, its key, and the state of its orders.
    pub async fn remove(&self, name: &str) -> KeystoreChangeResult {
        let name = normalize_name(name)?;
        self.update(|table| match table.get(&name) {
            Some(_) => Ok([(name.clone(), None)].into()),
            None => Err(ControlError::not_found(format!("no certificate is stored for {name}"))
                .with_hint("see `stentor certificate list`")),
        })
        .await?;
        let ordered = self
            .ordered_names(&name)
            .map(|_| format!("{name} has acme = true, so a new certificate will be ordered"));
        Ok(ordered.into_iter().chain(self.notify_members().await).collect())
    }

    /// Requests a new order now, regardless of the stored certificate and of how the last order ended.
    pub async fn renew(&self, name: &str) -> KeystoreChangeResult {
        let name = normalize_name(name)?;
        self.require_domain(&name)?;
        let mut limited_until = 0;
        self.update(|table| {
            let why = "the domain must be open and have acme = true, and directory under [acme] must have \
             been set when the server started";
            self.ordered_names(&name).ok_or_else(|| {
                ControlError::refused(format!("cannot order a certificate for {name}: {why}"))
            })?;
            let mut record = table.get(&name).cloned().unwrap_or_default();
            let order = &mut record.order;
            order.is_asked = true;
            order.attempts = 0;
            order.retries = 0;
            limited_until = order.limited_until;
            Ok([(name.clone(), Some(record))].into())
        })
        .await?;
        let waits = (limited_until > now())
            .then(|| format!("the CA accepts no orders before {}", date(limited_until)));
        Ok(waits.into_iter().chain(self.notify_members().await).collect())
    }

    fn require_domain(&self, name: &str) -> ControlResult<()> {
        let hosts = self.administration.hosts();
        match hosts.domains.find(name).map(|served| served.host) {
            Some(host) if matches!(host.state, DomainState::Removing(_)) => Err(ControlError::conflict(
                format!("{} is being removed; wait until the removal has finished", host.domain),
            )),
            Some(host) if *host.domain != *name => Err(ControlError::refused(format!(
                "{name} uses the certificate of {}: specify that domain instead",
                host.domain
            ))),
            None if !name.starts_with("*.") => {
                Err(ControlError::not_found(format!("there is no domain {name}"))
                    .with_hint("see `stentor domain list`"))
            }
            _ => Ok(()),
        }
    }

    /// A warning if a certificate lacks names under which its host is reached.
    fn missing_names_warning(&self, domain: &str, certificate: &StoredCertificate) -> Option<String> {
        let settings = self.settings();
        let hosts = self.administration.hosts();
        let mut names = tls_names(&settings.config, hosts.domains.host(domain)?.host)?;
        names.retain(|name| !covers_domain(&certificate.leaf(), name));
        let names = names.join(", ");
        (!names.is_empty()).then(|| format!("other servers or browsers will not trust it for {names}"))
    }

    /// Notifies the other members of a change. Returns a warning for each that does not respond.
    async fn notify_members(&self) -> impl Iterator<Item = String> {
        let silent = self.sync_members().await.into_iter().filter(|(_, ids)| ids.is_none());
        silent.map(|(name, _)| {
            format!("the cluster member {name} does not respond; it will pick up the change within a minute")
        })
    }

    pub(super) fn seal(&self, id: &str, name: &str, key: &[u8]) -> ControlResult<SealedKey> {
        let failed = || ControlError::internal("could not encrypt the key. This is a bug, please report it");
        self.settings().secrets.seal(id, name, key).ok_or_else(failed)
    }

    /// Encrypts all keys with the first secret that all members have.
    pub(super) async fn reencrypt_keys(&self) -> ControlResult<()> {
        let settings = self.settings();
        let has_other = |id: &str| {
            self.table().keys_per_secret.keys().any(|other| other != id && settings.secrets.contains(other))
        };
        if !settings.secrets.ids().next().is_some_and(has_other) {
            return Ok(());
        }
        let id = self.common_secret().await?;
        if !has_other(&id) {
            return Ok(());
        }
        let mut after = Some(String::new());
        while let Some(from) = after.clone() {
            let batch = |table: &KeystoreTable| {
                let again = table.after(&from).filter_map(|(name, record)| {
                    let key = settings.secrets.open(name, record.key.as_ref().filter(|key| key.by != id)?)?;
                    Some(self.seal(&id, name, &key).map(|key| (name.to_owned(), Some(record.with_key(key)))))
                });
                let writes: KeystoreWrites = again.take(REENCRYPT_BATCH_MAX).collect::<Result<_, _>>()?;
                after = writes.keys().next_back().cloned();
                Ok(writes)
            };
            self.update(batch).await?;
            self.sync_members().await;
        }
        if !has_other(&id) {
            tracing::info!(id, "re-encrypted all stored keys with the new secret");
        }
        Ok(())
    }
}

/// Refuses a certificate that clients would refuse for this domain, or for the domains of this wildcard.
fn check_valid_for(certificate: &StoredCertificate, name: &str) -> ControlResult<()> {
    let leaf = certificate.leaf();
    if !covers_domain(&leaf, &name.replacen('*', "any-one-label", 1)) {
        return Err(ControlError::refused(format!(
            "the certificate is not for {name}, but for: {}. Use a certificate that includes this domain",
            certificate.names.join(", ")
        )));
    }
    let begins =
        X509Certificate::from_der(&leaf).map_or(0, |(_, parsed)| parsed.validity().not_before.timestamp());
    match u64::try_from(begins) {
        Ok(begins) if begins > now() => Err(ControlError::refused(format!(
            "the certificate is not valid before {}; check this server's clock, or add the \
                 certificate after that time",
            date(begins)
        ))),
        _ => Ok(()),
    }
}

/// Deletes the record of a domain that is being removed. False if the record may still exist. Each member reads the
/// keystore when it learns that the removal has finished.
pub(crate) async fn erase(runtime_handle: &RuntimeHandle, domain: &str) -> ControlResult<bool> {
    let queries = vec![StoreQuery::Tail, StoreQuery::Record { collection: RECORDS, key: domain.into() }];
    let query_result = read(runtime_handle.store(), keystore::key(), queries).await?;
    let [QueryResult::Tail(position), QueryResult::Record(record)] = &query_result[..] else {
        return Err(unavailable());
    };
    let command = keystore::command(*position, &[(domain.to_owned(), None)].into());
    Ok(record.is_none() || runtime_handle.request(keystore::key(), command).await == Some(CommandReply::Done))
}
