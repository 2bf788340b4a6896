//! One attempt to get a certificate for a domain. It is stored before the CA is called. So the pauses between
//! attempts, and the limit on orders, hold across restarts and members.

use instant_acme::{Account, AccountCredentials, NewAccount};
use stentor_config::AcmeConfig;
use tokio::time::{Instant, sleep, timeout};
use zeroize::Zeroizing;

use super::Keystore;
use super::acme::{self, AcmeError, RejectedNames};
use super::https::AcmeHttpClient;
use super::keystore::KeystoreWrites;
use super::limits::{DUPLICATE_INTERVAL, MISSING_NAME_RETRY_DELAYS, NAME_ATTEMPTS, ORDER_TIMEOUT};
use super::record::{AcmeOrderState, KeystoreRecord, StoredCertificate, ca_record_name, now};
use super::report::date;
use super::schedule::{OrderReason, is_duplicate_limit, retry_time};
use super::table::KeystoreTable;
use crate::limits::DOMAIN_WORK_DELAY;
use crate::{ControlError, ControlErrorKind, ControlResult};

/// One order of a domain's certificate, from its claim to its stored result.
pub(super) struct OrderAttempt<'a> {
    keystore: &'a Keystore,
    config: &'a AcmeConfig,
    directory: &'a str,
    domain: &'a str,
    claim: u64,
}

/// The result of an attempt that has not failed.
struct OrderOutcome {
    /// The new certificate and its key. `None` if it would only duplicate the stored one.
    issued: Option<KeystoreRecord>,
    missing: RejectedNames,
}

impl<'a> OrderAttempt<'a> {
    pub(super) fn new(keystore: &'a Keystore, config: &'a AcmeConfig, domain: &'a str) -> Option<Self> {
        Some(Self {
            keystore,
            config,
            directory: config.directory.as_ref()?,
            domain,
            claim: getrandom::u64().ok()?,
        })
    }

    /// Orders the certificate, and stores the result. If `interrupted` resolves first, the claim stays for the next
    /// member in charge.
    ///
    /// # Errors
    /// The store did not take a change.
    pub(super) async fn run(
        &self,
        order_reason: OrderReason,
        interrupted: impl Future<Output = ()>,
    ) -> ControlResult<()> {
        let Some(names) = self.claim().await? else { return Ok(()) };
        tracing::info!(domain = self.domain, names = names.join(", "), "ordering a certificate");
        let (result, limited_until) = match AcmeHttpClient::new(self.config) {
            Ok(client) => tokio::select! {
                result = timeout(ORDER_TIMEOUT, self.order(&client, names, order_reason)) => {
                    let late = || format!("the order took more than {} seconds", ORDER_TIMEOUT.as_secs()).into();
                    (result.unwrap_or_else(|_| Err(late())), client.limited_until())
                }
                () = interrupted => return Ok(()),
            },
            Err(why) => (Err(why.into()), None),
        };
        // CAs issue only a few certificates with the same names, so retry long enough for a failover of the store.
        let end = Instant::now() + ORDER_TIMEOUT;
        loop {
            let finish = |table: &KeystoreTable| match &result {
                Ok(outcome) => self.success_writes(table, outcome, order_reason),
                Err(failure) => self.failure_writes(table, failure, limited_until),
            };
            match self.keystore.update(finish).await {
                Ok(()) => break,
                Err(error) if error.kind == ControlErrorKind::Conflict => return Ok(()),
                Err(error) if Instant::now() >= end => return Err(error),
                Err(_) => sleep(DOMAIN_WORK_DELAY).await,
            }
        }
        self.keystore.sync_members().await;
        self.log(&result);
        Ok(())
    }

    fn log(&self, result: &Result<OrderOutcome, AcmeError>) {
        let domain = self.domain;
        match result {
            Ok(OrderOutcome { issued, missing }) => {
                if let Some(certificate) = issued.as_ref().and_then(|record| record.certificate.as_ref()) {
                    tracing::info!(domain, expires = date(certificate.expires), "stored a new certificate");
                }
                for (name, error) in missing {
                    tracing::warn!(
                        domain,
                        name,
                        error,
                        "the CA refused a domain name; the certificate does not include it. Check that \
                         name's DNS records, then run `stentor certificate renew`"
                    );
                }
            }
            Err(acme_error) => {
                let next = self.keystore.due_orders(domain).into_iter().map(|(_, at)| at).min().map(date);
                tracing::warn!(
                    domain,
                    error = acme_error.text,
                    next,
                    "could not get a certificate; retrying later. `stentor certificate list` shows the \
                     reason"
                );
            }
        }
    }

    /// Stores the attempt, if it is still due. Returns the names to order.
    async fn claim(&self) -> ControlResult<Option<Vec<String>>> {
        self.keystore.catch_up().await?;
        let seen = self.keystore.table().get(self.domain).cloned();
        let is_due = self.keystore.due_orders(self.domain).iter().any(|(_, at)| *at <= now());
        let mut names = None;
        self.keystore
            .update(|table| {
                let is_unchanged = table.get(self.domain) == seen.as_ref();
                names = if is_due && is_unchanged { self.keystore.ordered_names(self.domain) } else { None };
                if names.is_none() {
                    return Ok(KeystoreWrites::new());
                }
                let mut record = seen.clone().unwrap_or_default();
                let order = &mut record.order;
                let expires = record.certificate.as_ref().map(|certificate| certificate.expires);
                order.claim = Some(self.claim);
                order.attempts = order.attempts.saturating_add(1);
                order.retries = retry_time(order.attempts, expires, now());
                // An attempt counts even if it does not reach the CA. Otherwise all domains would fail at once.
                Ok([
                    (self.domain.to_owned(), Some(record)),
                    self.updated_ca_record(table, |ca_record| self.count_order(ca_record)),
                ]
                .into())
            })
            .await?;
        Ok(names)
    }

    /// A copy of the domain's record, if this attempt still has the claim.
    fn claimed_record(&self, table: &KeystoreTable) -> ControlResult<KeystoreRecord> {
        let record = table.get(self.domain).filter(|record| record.order.claim == Some(self.claim));
        record.cloned().ok_or_else(|| ControlError::conflict("the order was replaced"))
    }

    /// Returns the name of the CA's record, and a copy of the record with this change applied.
    fn updated_ca_record(
        &self,
        table: &KeystoreTable,
        change: impl FnOnce(&mut KeystoreRecord),
    ) -> (String, Option<KeystoreRecord>) {
        let name = ca_record_name(self.directory);
        let mut record = table.get(&name).cloned().unwrap_or_default();
        change(&mut record);
        (name, Some(record))
    }

    fn count_order(&self, record: &mut KeystoreRecord) {
        record.authority.count_order(self.config.orders_per_hour_max, now());
    }

    async fn update_ca_record(&self, change: impl Fn(&mut KeystoreRecord)) -> ControlResult<()> {
        self.keystore.update(|table| Ok([self.updated_ca_record(table, &change)].into())).await
    }

    /// Orders the names. If the CA refuses names other than the domain itself, orders the rest.
    async fn order(
        &self,
        client: &AcmeHttpClient,
        mut names: Vec<String>,
        order_reason: OrderReason,
    ) -> Result<OrderOutcome, AcmeError> {
        let id = self.keystore.common_secret().await?;
        let account = self.account(client, &id).await?;
        let before = self.claimed_record(&self.keystore.table())?;
        let old = before.usable_certificate(&self.keystore.settings().secrets);
        let has = |name: &String| old.is_some_and(|old| old.names.contains(name));
        // A name that fails for a moment must not drop out of a certificate that is good for another day.
        let can_wait = order_reason != OrderReason::Requested
            && before.order.attempts <= NAME_ATTEMPTS
            && old.is_some_and(|old| old.expires > now() + 24 * 3_600);
        // An operator who tries to repair a name must not use up the certificates for the other names. An older
        // certificate is replaced, since the request may be for a new key.
        let recent = old.filter(|old| {
            old.directory.as_deref() == Some(self.directory) && now() < old.stored_at() + DUPLICATE_INTERVAL
        });
        let mut missing = RejectedNames::new();
        let order = loop {
            let avoids_duplicate = match order_reason {
                OrderReason::MissingNames => true,
                OrderReason::Requested => {
                    !missing.is_empty() && recent.is_some_and(|recent| recent.names.len() == names.len())
                }
                OrderReason::Renewal | OrderReason::First => false,
            };
            if avoids_duplicate && names.iter().all(has) {
                return Ok(OrderOutcome { issued: None, missing });
            }
            if !missing.is_empty() {
                self.update_ca_record(|record| self.count_order(record)).await?;
            }
            let rejected_names =
                match acme::authorize(&account, &names, |open| self.publish_challenges(open)).await? {
                    Ok(order) => break order,
                    Err(rejected_names) => rejected_names,
                };
            let is_needed =
                |name: &String| names.first() == Some(name) || !names.contains(name) || has(name) && can_wait;
            if let Some((name, why)) = rejected_names.iter().find(|(name, _)| is_needed(name)) {
                return Err(format!("{name}: {why}").into());
            }
            names.retain(|name| !rejected_names.contains_key(name));
            missing.extend(rejected_names);
        };
        let (chain, key) = acme::issue(order).await?;
        let (mut certificate, key) = StoredCertificate::from_pem(chain.as_bytes(), key.as_bytes(), now())?;
        // Otherwise the certificate would count as outdated, and be ordered again at once.
        let lacking = names.iter().filter(|name| !certificate.names.contains(name));
        missing.extend(lacking.map(|name| (name.clone(), "the CA did not include it".to_owned())));
        certificate.directory = Some(self.directory.to_owned());
        let key = self.keystore.seal(&id, self.domain, &key)?;
        Ok(OrderOutcome { issued: Some(KeystoreRecord::new(certificate, key)), missing })
    }

    /// The stored account, or else a new one.
    async fn account(&self, client: &AcmeHttpClient, id: &str) -> Result<Account, AcmeError> {
        // `instant-acme` panics at a URL that it cannot parse.
        self.directory
            .parse::<stentor_outbound::Uri>()
            .map_err(|why| format!("acme.directory is not a valid URL: {why}"))?;
        let name = ca_record_name(self.directory);
        let builder = Account::builder_with_http(Box::new(client.clone()));
        let stored = self.keystore.table().get(&name).cloned().unwrap_or_default();
        let opened = stored.key.as_ref().and_then(|key| self.keystore.settings().secrets.open(&name, key));
        let credentials = opened.and_then(|json| serde_json::from_slice::<AccountCredentials>(&json).ok());
        let contact: Vec<_> = self.config.contact.iter().map(String::as_str).collect();
        if let Some(credentials) = credentials {
            let account = builder.from_credentials(credentials).await?;
            if stored.authority.contact != contact {
                account.update_contacts(&contact).await?;
                self.update_ca_record(|record| record.authority.contact.clone_from(&self.config.contact))
                    .await?;
            }
            return Ok(account);
        }
        let terms_of_service_agreed = self.config.terms_agreed;
        let new = NewAccount { contact: &contact, terms_of_service_agreed, only_return_existing: false };
        let (account, credentials) = builder.create(&new, self.directory.to_owned(), None).await?;
        let json = Zeroizing::new(serde_json::to_vec(&credentials).map_err(|error| error.to_string())?);
        let key = self.keystore.seal(id, &name, &json)?;
        self.update_ca_record(|record| {
            record.key = Some(key.clone());
            record.authority.contact.clone_from(&self.config.contact);
        })
        .await?;
        tracing::info!(account = account.id(), "created an account at the certificate authority");
        Ok(account)
    }

    /// Stores the challenges. A member reads the store when the CA requests a challenge that it does not know.
    async fn publish_challenges(&self, challenges: Vec<String>) -> ControlResult<()> {
        let plan = |table: &KeystoreTable| {
            let mut record = self.claimed_record(table)?;
            record.order.challenges.clone_from(&challenges);
            Ok([(self.domain.to_owned(), Some(record))].into())
        };
        self.keystore.update(plan).await
    }

    fn success_writes(
        &self,
        table: &KeystoreTable,
        OrderOutcome { issued, missing }: &OrderOutcome,
        order_reason: OrderReason,
    ) -> ControlResult<KeystoreWrites> {
        let before = self.claimed_record(table)?;
        let now = now();
        let mut order = AcmeOrderState { missing: missing.clone(), ..AcmeOrderState::default() };
        // A request during this attempt has reset the count of attempts.
        let is_request_served = order_reason == OrderReason::Requested && before.order.attempts > 0;
        order.is_asked = issued.is_none() && before.order.is_asked && !is_request_served;
        if missing.keys().any(|name| !before.order.missing.contains_key(name)) {
            // Names that stay missing for good are tried only with each renewal.
            order.missing_retries.extend(MISSING_NAME_RETRY_DELAYS.map(|pause| now + pause));
        } else if issued.is_none() {
            order.missing_retries.extend(before.order.missing_retries.iter().filter(|at| **at > now));
        }
        let mut record = issued.clone().unwrap_or(before);
        record.order = order;
        Ok([(self.domain.to_owned(), Some(record))].into())
    }

    fn failure_writes(
        &self,
        table: &KeystoreTable,
        acme_error: &AcmeError,
        limited_until: Option<u64>,
    ) -> ControlResult<KeystoreWrites> {
        let mut record = self.claimed_record(table)?;
        let now = now();
        let order = &mut record.order;
        let expires = record.certificate.as_ref().map(|certificate| certificate.expires);
        order.claim = None;
        order.challenges = Vec::new();
        order.error = Some(acme_error.text.clone());
        order.retries = retry_time(order.attempts, expires, now);
        order.limited_until = limited_until.unwrap_or_default();
        if is_duplicate_limit(&acme_error.text) {
            // The CA still issues a certificate with other names. So only retries wait, and a request does not.
            order.retries = order.retries.max(std::mem::take(&mut order.limited_until));
        }
        let mut writes = KeystoreWrites::from([(self.domain.to_owned(), Some(record))]);
        if limited_until.is_some() || acme_error.is_account_unknown {
            writes.extend([self.updated_ca_record(table, |record| {
                if let Some(until) = limited_until {
                    record.authority.record_rate_limit(&acme_error.text, until, now);
                }
                if acme_error.is_account_unknown {
                    record.key = None;
                }
            })]);
        }
        Ok(writes)
    }
}
