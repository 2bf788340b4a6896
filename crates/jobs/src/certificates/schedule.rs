//! Decides which names a certificate needs, and when it is ordered.

use std::collections::BTreeSet;

use stentor_config::Config;
use stentor_entity_core::{DomainState, VirtualHost};

use super::Keystore;
use super::limits::{
    CA_PAUSE_MAX, ORDER_RETRY_DELAY_NEAR_EXPIRY, ORDER_RETRY_DELAYS, ORDERS_RESUMED_MAX, PAUSED_NAMES_MAX,
};
use super::record::{AcmeOrderState, CaState, StoredCertificate, ca_record_name};

const HOUR_MILLISECONDS: u64 = 3_600_000;

/// Why a domain needs an order. If several are due, the first reason goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OrderReason {
    /// An operator has asked for it.
    Requested,
    /// Its certificate is about to expire, or does not fit the settings.
    Renewal,
    /// It has no certificate.
    First,
    /// Its certificate lacks names, which may be reachable by now.
    MissingNames,
}

/// The names under which a host is reached by TLS, in ASCII and its own first.
pub(super) fn tls_names(config: &Config, host: &VirtualHost) -> Option<Vec<String>> {
    let settings = config.host_config(host)?;
    let mut names = vec![settings.domain.clone()];
    if config.federation.enabled {
        names.extend(settings.service_domains());
        let federated = config.components.federated.iter();
        names.extend(
            federated.filter(|component| config.host_of_component(component) == settings.domain).cloned(),
        );
    }
    // Browsers that name no host get the first host's certificate. A proxy has a certificate of its own.
    if config.web.proxies.is_empty()
        && config.hosts.first().is_some_and(|first| first.domain == settings.domain)
    {
        let url = config.web.public_url.as_deref().and_then(|url| url.parse::<stentor_outbound::Uri>().ok());
        let name = url.as_ref().and_then(|url| url.host()).filter(|name| name.contains(char::is_alphabetic));
        names.extend(name.filter(|name| !name.starts_with('[')).map(str::to_owned));
        names.extend(config.web.other_names.iter().cloned());
    }
    let mut seen = BTreeSet::new();
    let ascii = names.into_iter().map(|name| idna::domain_to_ascii(&name).unwrap_or(name));
    Some(ascii.filter(|name| seen.insert(name.clone())).collect())
}

/// True if the certificate of a host is ordered.
pub(super) fn uses_acme(config: &Config, host: &VirtualHost) -> bool {
    config.acme.directory.is_some()
        && match host.profile_name() {
            Some(name) => {
                host.state == DomainState::Open
                    && config.profile(name).is_some_and(|profile| profile.settings.acme)
            }
            None => config.hosts.iter().any(|listed| listed.acme && *listed.domain == *host.domain),
        }
}

impl Keystore {
    /// The names that are ordered for a domain. `None` if it gets no orders.
    pub(super) fn ordered_names(&self, domain: &str) -> Option<Vec<String>> {
        let settings = self.settings();
        let hosts = self.administration.hosts();
        let host = hosts.domains.host(domain).filter(|served| uses_acme(&settings.config, served.host))?.host;
        tls_names(&settings.config, host)
    }

    /// When a domain needs an order, for each reason. It is empty if the domain gets no orders.
    pub(super) fn due_orders(&self, domain: &str) -> Vec<(OrderReason, u64)> {
        let settings = self.settings();
        let entry = self.table().entry(domain).cloned();
        let (Some(names), Some(directory)) = (self.ordered_names(domain), &settings.config.acme.directory)
        else {
            return Vec::new();
        };
        let ca_entry = self.table().entry(&ca_record_name(directory)).cloned();
        let paused = ca_entry
            .zip(names.first())
            .map_or(0, |(ca_entry, name)| ca_entry.record.authority.paused_until_for(name));
        let Some(entry) = entry else { return vec![(OrderReason::First, paused)] };
        let certificate =
            if entry.is_damaged() { None } else { entry.record.usable_certificate(&settings.secrets) };
        let needs = needs(certificate, &entry.record.order, &names, directory).into_iter();
        // Let's Encrypt exempts renewals from the limit of a name.
        let is_new = |order_reason| matches!(order_reason, OrderReason::First | OrderReason::MissingNames);
        needs
            .map(|(order_reason, at)| (order_reason, if is_new(order_reason) { at.max(paused) } else { at }))
            .collect()
    }
}

/// Returns the reasons for an order, each with the time at which it is due. The worker runs one order at a time, and
/// calls this between orders. So an order that still has a claim was interrupted.
fn needs(
    certificate: Option<&StoredCertificate>,
    order: &AcmeOrderState,
    names: &[String],
    directory: &str,
) -> Vec<(OrderReason, u64)> {
    let mut needs = Vec::from_iter(order.is_asked.then_some((OrderReason::Requested, 0)));
    match certificate {
        None => needs.push((OrderReason::First, 0)),
        Some(certificate) => {
            let is_new =
                |name: &String| !certificate.names.contains(name) && !order.missing.contains_key(name);
            let is_outdated = |from: &String| from != directory || names.iter().any(is_new);
            let is_outdated = certificate.directory.as_ref().is_some_and(is_outdated);
            needs.push((OrderReason::Renewal, if is_outdated { 0 } else { certificate.renews }));
            let is_missed = names.iter().any(|name| order.missing.contains_key(name));
            if is_missed && let Some(at) = order.missing_retries.first() {
                needs.push((OrderReason::MissingNames, *at));
            }
        }
    }
    // An order that crashes the process each time must not be retried at once for ever.
    let is_resumed = order.claim.is_some() && order.attempts <= ORDERS_RESUMED_MAX;
    let earliest = order.limited_until.max(if is_resumed { 0 } else { order.retries });
    needs.into_iter().map(|(order_reason, at)| (order_reason, at.max(earliest))).collect()
}

/// The time of the next attempt after `attempts` failures. Attempts are closer if the certificate expires soon.
pub(super) fn retry_time(attempts: u32, expires: Option<u64>, now: u64) -> u64 {
    let pause = ORDER_RETRY_DELAYS.iter().take(attempts as usize).next_back().copied().unwrap_or_default();
    let left = expires.and_then(|expires| expires.checked_sub(now));
    now + left.map_or(pause, |left| pause.min(ORDER_RETRY_DELAY_NEAR_EXPIRY.max(left / 4)))
}

/// True if the CA's reason for a rate limit concerns only certificates with exactly the names of the refused order.
pub(super) fn is_duplicate_limit(reason: &str) -> bool {
    reason.contains("exact set")
}

impl CaState {
    /// When the next order may begin. The orders of an hour can follow each other at once.
    pub(super) fn next_order_time(&self, per_hour_max: u64) -> u64 {
        let booked = self.booked_until + HOUR_MILLISECONDS / per_hour_max;
        self.paused_until.max(booked.saturating_sub(HOUR_MILLISECONDS).div_ceil(1_000))
    }

    /// The end of the pause for new certificates of this name.
    fn paused_until_for(&self, name: &str) -> u64 {
        let names = std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1));
        names.filter_map(|name| self.paused_names.get(name)).copied().max().unwrap_or_default()
    }

    /// Records a rate limit that the CA has reported. Only the text of its reason says what the limit applies to: Let's
    /// Encrypt quotes a name, or speaks of the "exact set" of one certificate's names.
    pub(super) fn record_rate_limit(&mut self, reason: &str, until: u64, now: u64) {
        self.paused_names.retain(|_, until| *until > now);
        let quoted = reason.split_once(" for \"").and_then(|(_, rest)| rest.split_once('"'));
        match quoted {
            Some((name, _)) if self.paused_names.len() < PAUSED_NAMES_MAX => {
                self.paused_names.insert(name.to_owned(), until);
            }
            None if !is_duplicate_limit(reason) => self.paused_until = until.min(now + CA_PAUSE_MAX),
            _ => {}
        }
    }

    /// Counts an order.
    pub(super) fn count_order(&mut self, per_hour_max: u64, now: u64) {
        self.booked_until = self.booked_until.max(now * 1_000) + HOUR_MILLISECONDS / per_hour_max;
    }
}

/// The domains in the order in which they are due. An entry may be outdated, so the worker rechecks it when it is due.
#[derive(Default)]
pub(super) struct OrderSchedule(BTreeSet<(OrderReason, u64, Box<str>)>);

impl OrderSchedule {
    pub(super) fn add(&mut self, domain: &str, needs: Vec<(OrderReason, u64)>) {
        self.0.extend(needs.into_iter().map(|(order_reason, at)| (order_reason, at, domain.into())));
    }

    /// Takes the most urgent entry that is due.
    pub(super) fn take_due(&mut self, now: u64) -> Option<Box<str>> {
        let first = |order_reason| {
            self.0
                .range((order_reason, 0, Box::default())..)
                .next()
                .filter(|entry| entry.0 == order_reason && entry.1 <= now)
        };
        let due =
            [OrderReason::Requested, OrderReason::Renewal, OrderReason::First, OrderReason::MissingNames]
                .into_iter()
                .find_map(first)?
                .clone();
        self.0.take(&due).map(|(.., domain)| domain)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use stentor_entity_core::HostProfile;

    use super::OrderReason::{First, MissingNames, Renewal, Requested};
    use super::*;

    #[test]
    fn names_follow_the_settings() {
        let check = |text: &str, domain: &str, expected: &str| {
            let text = format!(
                "{text}\n[[host]]\ndomain = 'a.example'\npubsub = false\n[[host]]\ndomain = 'ü.example'"
            );
            let config = Config::parse(Path::new("/s.toml"), &text, &[]).unwrap().config;
            let names = tls_names(&config, &VirtualHost::new(domain, HostProfile::default())).unwrap();
            assert_eq!(names.join(" "), expected, "{text}");
        };
        check("", "a.example", "a.example rooms.a.example");
        check("", "ü.example", "xn--tda.example rooms.xn--tda.example pubsub.xn--tda.example");
        let closed = |url| format!("federation.enabled = false\nweb.public_url = 'https://{url}'");
        check(&closed("xmpp.a.example:5443/x"), "a.example", "a.example xmpp.a.example");
        check(&closed("xmpp.a.example"), "ü.example", "xn--tda.example");
        check(&closed("a.example"), "a.example", "a.example");
        check(&closed("192.0.2.1"), "a.example", "a.example");
        let moved = "federation.enabled = false\nweb.other_names = ['share.a.example', 'a.example']";
        check(moved, "a.example", "a.example share.a.example");
        check(moved, "ü.example", "xn--tda.example");
        let bridges = "[components]\nsecrets = { 'irc.a.example' = 's', 'own.a.example' = 's' }\nfederated = ['irc.a.example']";
        check(bridges, "a.example", "a.example rooms.a.example irc.a.example");
    }

    #[test]
    fn orders_are_due_in_time() {
        let names = ["a.example".to_owned(), "rooms.a.example".to_owned()];
        let of = |count: usize, directory: Option<&str>| StoredCertificate {
            chain: Vec::new(),
            names: names[..count].to_vec(),
            expires: 900,
            renews: 600,
            directory: directory.map(str::to_owned),
        };
        let whole = of(2, Some("ca"));
        let short = of(1, Some("ca"));
        let none = AcmeOrderState::default;
        let missing = [(names[1].clone(), String::new())].into();
        for (certificate, order, expected) in [
            (None, none(), &[(First, 0)][..]),
            (Some(&whole), none(), &[(Renewal, 600)]),
            (Some(&short), none(), &[(Renewal, 0)]),
            (Some(&of(2, Some("staging"))), none(), &[(Renewal, 0)]),
            (Some(&of(1, None)), none(), &[(Renewal, 600)]),
            (
                Some(&short),
                AcmeOrderState { missing, missing_retries: vec![50], ..none() },
                &[(Renewal, 600), (MissingNames, 50)],
            ),
            (None, AcmeOrderState { attempts: 1, retries: 60, ..none() }, &[(First, 60)]),
            (None, AcmeOrderState { attempts: 1, retries: 60, claim: Some(1), ..none() }, &[(First, 0)]),
            (None, AcmeOrderState { attempts: 9, retries: 60, claim: Some(1), ..none() }, &[(First, 60)]),
            (
                Some(&whole),
                AcmeOrderState { is_asked: true, limited_until: 70, ..none() },
                &[(Requested, 70), (Renewal, 600)],
            ),
        ] {
            assert_eq!(needs(certificate, &order, &names, "ca"), expected, "{certificate:?} {order:?}");
        }
    }

    #[test]
    fn retry_delays_grow_unless_expiry_is_near() {
        let pauses = |expires| [1, 2, 3, 4, 5, 99].map(|attempts| retry_time(attempts, expires, 0) / 60);
        assert_eq!(pauses(None), [1, 10, 100, 360, 1_440, 1_440]);
        assert_eq!(pauses(Some(8 * 3_600)), [1, 10, 100, 120, 120, 120]);
        assert_eq!(pauses(Some(1)), [1, 10, 30, 30, 30, 30]);
    }

    #[test]
    fn many_orders_keep_the_hourly_limit() {
        let mut ca_state = CaState::default();
        let start = 1_000_000;
        let mut begin = |_| {
            let at = ca_state.next_order_time(90).max(start);
            ca_state.count_order(90, at);
            at - start
        };
        let begun: Vec<_> = (0..200).map(&mut begin).collect();
        assert_eq!([begun[89], begun[90], begun[179]], [0, 40, 3_600]);
    }

    #[test]
    fn renewals_overtake_new_domains() {
        let mut schedule = OrderSchedule::default();
        for (domain, need, at) in
            [("new", First, 0), ("gap", MissingNames, 0), ("old", Renewal, 9), ("late", Renewal, 11)]
        {
            schedule.add(domain, vec![(need, at)]);
        }
        let due: Vec<_> = std::iter::from_fn(|| schedule.take_due(10)).collect();
        assert_eq!(due.join(" "), "old new gap");
    }

    #[test]
    fn rate_limit_pauses_only_affected_names() {
        for (reason, expected) in [
            (r#"too many certificates (50) already issued for "a.example" in the last 168h"#, [0, 5_000, 0]),
            (r#"too many failed authorizations (5) for "rooms.x.a.example" in the last 1h"#, [0, 0, 0]),
            ("too many certificates (5) already issued for this exact set of identifiers", [0, 0, 0]),
            ("the service is down", [CA_PAUSE_MAX, 0, 0]),
        ] {
            let mut ca_state = CaState::default();
            ca_state.record_rate_limit(reason, 5_000, 0);
            let found = [
                ca_state.next_order_time(90),
                ca_state.paused_until_for("x.a.example"),
                ca_state.paused_until_for("xa.example"),
            ];
            assert_eq!(found, expected, "{reason}");
        }
    }
}
