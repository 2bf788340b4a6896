//! Describes the certificates for operators: a list, warnings, and the numbers for metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_config::covers_domain;
use stentor_config::limits::PEM_BYTES_MAX;

use super::Keystore;
use super::changes::normalize_name;
use super::limits::{CERTIFICATE_WARNINGS_MAX, CERTIFICATES_PAGE_SIZE};
use super::record::{KeystoreRecord, ca_record_name, now};
use super::schedule::uses_acme;
use crate::{ControlError, ControlResult};

/// The certificate of a domain, or of a wildcard.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CertificateEntry {
    /// The domain, or the wildcard.
    pub domain: String,
    /// Where its certificate comes from: `acme`, `added`, `wildcard`, `files` or `none`.
    pub source: String,
    /// The names in the certificate.
    pub names: Vec<String>,
    /// The end of the certificate.
    pub expires: Option<String>,
    /// The id of the secret that has encrypted its key.
    pub encrypted_by: Option<String>,
    /// The state of its orders: `planned`, `running` or `failed`. Null if it gets none.
    pub order: Option<String>,
    /// The earliest time of the next order.
    pub next_order: Option<String>,
    /// Why the last order failed, or why the stored certificate cannot be used.
    pub error: Option<String>,
    /// The names that the authority has refused, each with the reason.
    pub missing_names: BTreeMap<String, String>,
}

/// The numbers for metrics.
pub struct KeystoreStats {
    /// Certificates in the store.
    pub stored: usize,
    /// Keys whose secret this member lacks.
    pub unreadable: usize,
    /// Domains whose last order has failed.
    pub failing: usize,
}

/// A time as in RFC 3339.
pub(super) fn date(seconds: u64) -> String {
    let time = i64::try_from(seconds).ok().and_then(|seconds| Timestamp::from_second(seconds).ok());
    time.unwrap_or(Timestamp::MAX).to_string()
}

impl Keystore {
    /// The domains and stored certificates after a name, and whether more follow.
    pub async fn list(&self, after: &str) -> ControlResult<(Vec<CertificateEntry>, bool)> {
        let (entries, has_more) = self.list_stored(after).await?;
        Ok((entries.into_iter().map(|entry| self.with_served_certificate(entry)).collect(), has_more))
    }

    /// Lists the domains and stored certificates after a name without opening any file, and says whether more follow.
    /// Only a domain's own stored certificate contributes names and dates.
    pub async fn list_stored(&self, after: &str) -> ControlResult<(Vec<CertificateEntry>, bool)> {
        self.catch_up().await?;
        let hosts = self.administration.hosts();
        let wanted = CERTIFICATES_PAGE_SIZE + 1;
        let listed =
            hosts.domains.configured().map(|served| served.host).filter(|host| *host.domain > *after);
        let stored = hosts.domains.stored_after(after).take(wanted).map(|host| &**host);
        let mut names: BTreeSet<_> = listed.chain(stored).map(|host| host.domain.to_string()).collect();
        let table = self.table();
        let records = table.after(after).filter(|(_, record)| record.certificate.is_some());
        names.extend(records.take(wanted).map(|(name, _)| name.to_owned()));
        drop(table);
        let entries = names.iter().take(CERTIFICATES_PAGE_SIZE).map(|name| self.describe(name)).collect();
        Ok((entries, names.len() > CERTIFICATES_PAGE_SIZE))
    }

    /// The entry of one domain or wildcard.
    pub async fn show(&self, name: &str) -> ControlResult<CertificateEntry> {
        let name = normalize_name(name)?;
        self.catch_up().await?;
        if self.administration.hosts().domains.host(&name).is_none() && self.table().get(&name).is_none() {
            return Err(ControlError::not_found(format!("there is no domain {name}"))
                .with_hint("see `stentor domain list`"));
        }
        Ok(self.with_served_certificate(self.describe(&name)))
    }

    fn certificate_file(&self, name: &str) -> Option<PathBuf> {
        let hosts = self.administration.hosts();
        Some(self.settings().config.host_config(hosts.domains.host(name)?.host)?.certificate)
    }

    /// Adds the names and the date of a certificate that comes from a file or a wildcard.
    fn with_served_certificate(&self, entry: CertificateEntry) -> CertificateEntry {
        let shown = || match entry.source.as_str() {
            "wildcard" => self
                .entry_for(&entry.domain)?
                .1
                .record
                .certificate
                .clone()
                .map(|certificate| (certificate.names, certificate.expires)),
            "files" => {
                let text =
                    stentor_files::read(&self.certificate_file(&entry.domain)?, PEM_BYTES_MAX).ok()?.bytes;
                let chain = stentor_files::certificates(&text).ok()?;
                let leaf = chain
                    .iter()
                    .find(|certificate| covers_domain(certificate, &entry.domain))
                    .or(chain.first())?;
                let (end, _) = stentor_config::expiry("".as_ref(), leaf, UNIX_EPOCH)?;
                Some((stentor_config::certificate_names(leaf), end.try_into().ok()?))
            }
            _ => None,
        };
        match shown() {
            Some((names, expires)) => CertificateEntry { names, expires: Some(date(expires)), ..entry },
            None => entry,
        }
    }

    fn describe(&self, name: &str) -> CertificateEntry {
        let settings = self.settings();
        let entry = self.table().entry(name).cloned();
        let none = KeystoreRecord::default();
        let record = entry.as_ref().map_or(&none, |entry| &entry.record);
        let is_usable = record.usable_certificate(&settings.secrets).is_some()
            && !entry.as_ref().is_some_and(|entry| entry.is_damaged());
        let usable_certificate = if is_usable { record.certificate.as_ref() } else { None };
        let source = match usable_certificate {
            Some(certificate) if certificate.directory.is_some() => "acme",
            Some(_) => "added",
            None if self.entry_for(name).is_some_and(|(shown, _)| shown != name) => "wildcard",
            None if self.certificate_file(name).is_some_and(|file| file.exists()) => "files",
            None => "none",
        };
        let next = self.due_orders(name).into_iter().map(|(_, at)| at).min();
        let order = match (record.order.claim, &record.order.error) {
            (Some(_), _) => "running",
            (None, Some(_)) => "failed",
            (None, None) => "planned",
        };
        let order_error = if next.is_some() { record.order.error.clone() } else { None };
        let unusable = if is_usable { None } else { record.key.as_ref() };
        let unusable = unusable.map(|key| {
            format!(
                "this server cannot decrypt the stored key, which needs the secret {} in tls.secret_file",
                key.by
            )
        });
        CertificateEntry {
            domain: name.to_owned(),
            source: source.to_owned(),
            names: record
                .certificate
                .as_ref()
                .map(|certificate| certificate.names.clone())
                .unwrap_or_default(),
            expires: record.certificate.as_ref().map(|certificate| date(certificate.expires)),
            encrypted_by: record.key.as_ref().map(|key| key.by.clone()),
            order: next.map(|_| order.to_owned()),
            next_order: if record.order.claim.is_none() {
                next.map(|at| date(at.max(self.next_order_time())))
            } else {
                None
            },
            error: order_error.or(unusable),
            missing_names: record.order.missing.clone(),
        }
    }

    /// The earliest time at which the CA can get the next order. It is never in the past.
    pub(super) fn next_order_time(&self) -> u64 {
        let settings = self.settings();
        let acme = &settings.config.acme;
        let table = self.table();
        let record = acme.directory.as_ref().and_then(|directory| table.get(&ca_record_name(directory)));
        record.map_or(0, |record| record.authority.next_order_time(acme.orders_per_hour_max)).max(now())
    }

    /// The first `count` stored certificates to expire, each with the seconds that it has left. Those of closed or
    /// dropped domains are left out.
    pub fn expiring(&self, count: usize) -> Vec<(Box<str>, i64)> {
        let hosts = self.administration.hosts();
        let settings = self.settings();
        let table = self.table();
        let is_used = |name: &str| {
            table.get(name).is_some_and(|record| record.usable_certificate(&settings.secrets).is_some())
                && hosts
                    .domains
                    .host(name)
                    .map_or(name.starts_with("*."), |served| !served.host.state.is_closed())
        };
        let used = table.expiries.iter().filter(|(_, name)| is_used(name)).take(count);
        used.map(|(expires, name)| (name.clone(), expires.cast_signed() - now().cast_signed())).collect()
    }

    /// Warnings of the stored certificates that expire soon. One whose renewal is not due yet needs none.
    pub fn warnings(&self) -> Vec<String> {
        let soon = self.expiring(CERTIFICATE_WARNINGS_MAX).into_iter();
        let warning = |(name, left): (Box<str>, i64)| {
            let certificate = self.table().get(&name)?.certificate.clone()?;
            let verb = if left < 0 { "expired" } else { "expires" };
            let is_overdue = certificate.renews < now() || self.ordered_names(&name).is_none();
            (is_overdue && stentor_config::is_expiring(&certificate.leaf(), SystemTime::now()))
                .then(|| format!("the stored certificate of {name} {verb} on {}", date(certificate.expires)))
        };
        soon.filter_map(warning).collect()
    }

    /// The numbers for metrics.
    pub fn stats(&self) -> KeystoreStats {
        let settings = self.settings();
        let hosts = self.administration.hosts();
        let table = self.table();
        let unreadable = table.keys_per_secret.iter().filter(|(id, _)| !settings.secrets.contains(id));
        let is_ordered = |name: &str| {
            hosts.domains.host(name).is_some_and(|served| uses_acme(&settings.config, served.host))
        };
        KeystoreStats {
            stored: table.expiries.len(),
            unreadable: unreadable.map(|(_, count)| count).sum(),
            failing: table.failing.iter().filter(|name| is_ordered(name)).count(),
        }
    }
}
