//! Decides which names a certificate needs, and when it is ordered.

use std::collections::BTreeSet;

use stentor_config::Config;
use stentor_entities::{Host, State};

use super::Keystore;
use super::limits::{
    AUTHORITY_PAUSE_MAX, ORDER_PAUSE_SHORTEST_LATE, ORDER_PAUSES, ORDERS_RESUMED_MAX, PAUSED_NAMES_MAX,
};
use super::record::{Authority, Certificate, Order, authority_name};

const HOUR_MILLISECONDS: u64 = 3_600_000;

/// Why a domain needs an order. If several are due, the first reason goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    /// An operator has asked for it.
    Asked,
    /// Its certificate ends, or does not fit the settings.
    Renewal,
    /// It has no certificate.
    First,
    /// Its certificate lacks names, which may be reachable by now.
    Names,
}

/// The names under which a host is reached by TLS, in ASCII and its own first.
pub(super) fn names_of(config: &Config, host: &Host) -> Option<Vec<String>> {
    let settings = config.settings_of(host)?;
    let mut names = vec![settings.domain.clone()];
    if config.federation.enabled {
        names.extend([settings.rooms_at(), settings.pubsub_at()].into_iter().flatten());
        let federated = config.components.federated.iter();
        names.extend(federated.filter(|it| config.host_of_component(it) == settings.domain).cloned());
    }
    // Browsers that name no host get the first host's certificate. A proxy has a certificate of its own.
    if config.web.proxies.is_empty()
        && config.hosts.first().is_some_and(|first| first.domain == settings.domain)
    {
        let url = config.web.public_url.as_deref().and_then(|url| url.parse::<stentor_outbound::Uri>().ok());
        let name = url.as_ref().and_then(|url| url.host()).filter(|name| name.contains(char::is_alphabetic));
        names.extend(name.filter(|name| !name.starts_with('[')).map(str::to_owned));
    }
    let mut seen = BTreeSet::new();
    let ascii = names.into_iter().map(|name| idna::domain_to_ascii(&name).unwrap_or(name));
    Some(ascii.filter(|name| seen.insert(name.clone())).collect())
}

/// True if the certificate of a host is ordered.
pub(super) fn has_orders(config: &Config, host: &Host) -> bool {
    config.acme.directory.is_some()
        && match host.profile_name() {
            Some(name) => {
                host.state == State::Open && config.profile(name).is_some_and(|it| it.settings.acme)
            }
            None => config.hosts.iter().any(|listed| listed.acme && *listed.domain == *host.domain),
        }
}

impl Keystore {
    /// The names that are ordered for a domain. `None` if it gets no orders.
    pub(super) fn ordered_names(&self, domain: &str) -> Option<Vec<String>> {
        let (settings, hosts) = (self.settings(), self.administration.hosts());
        let host =
            hosts.domains.host(domain).filter(|served| has_orders(&settings.config, served.host))?.host;
        names_of(&settings.config, host)
    }

    /// When a domain needs an order, for each reason. It is empty if the domain gets no orders.
    pub(super) fn needs(&self, domain: &str) -> Vec<(Need, u64)> {
        let (settings, entry) = (self.settings(), self.table().entry(domain).cloned());
        let (Some(names), Some(directory)) = (self.ordered_names(domain), &settings.config.acme.directory)
        else {
            return Vec::new();
        };
        let authority = self.table().entry(&authority_name(directory)).cloned();
        let paused = authority.zip(names.first()).map_or(0, |(it, name)| it.record.authority.pause_of(name));
        let Some(entry) = entry else { return vec![(Need::First, paused)] };
        let certificate = entry.record.readable(&settings.secrets).filter(|_| !entry.is_damaged());
        let needs = needs(certificate, &entry.record.order, &names, directory).into_iter();
        // Let's Encrypt exempts renewals from the limit of a name.
        let is_new = |need| matches!(need, Need::First | Need::Names);
        needs.map(|(need, at)| (need, if is_new(need) { at.max(paused) } else { at })).collect()
    }
}

/// The worker runs one order at a time, and asks between them. So an order with a claim was interrupted.
fn needs(
    certificate: Option<&Certificate>,
    order: &Order,
    names: &[String],
    directory: &str,
) -> Vec<(Need, u64)> {
    let mut needs = Vec::from_iter(order.is_asked.then_some((Need::Asked, 0)));
    match certificate {
        None => needs.push((Need::First, 0)),
        Some(certificate) => {
            let is_new =
                |name: &String| !certificate.names.contains(name) && !order.missing.contains_key(name);
            let is_outdated = |from: &String| from != directory || names.iter().any(is_new);
            let is_outdated = certificate.directory.as_ref().is_some_and(is_outdated);
            needs.push((Need::Renewal, if is_outdated { 0 } else { certificate.renews }));
            let is_missed = names.iter().any(|name| order.missing.contains_key(name));
            needs.extend(order.missing_retries.first().filter(|_| is_missed).map(|at| (Need::Names, *at)));
        }
    }
    // An order that ends the process each time must not be repeated at once for ever.
    let is_resumed = order.claim.is_some() && order.attempts <= ORDERS_RESUMED_MAX;
    let earliest = order.limited_until.max(if is_resumed { 0 } else { order.retries });
    needs.into_iter().map(|(need, at)| (need, at.max(earliest))).collect()
}

/// The time of the next attempt, after so many have failed. Attempts are closer if the certificate ends soon.
pub(super) fn retry_time(attempts: u32, expires: Option<u64>, now: u64) -> u64 {
    let pause = ORDER_PAUSES.iter().take(attempts as usize).next_back().copied().unwrap_or_default();
    let left = expires.and_then(|expires| expires.checked_sub(now));
    now + left.map_or(pause, |left| pause.min(ORDER_PAUSE_SHORTEST_LATE.max(left / 4)))
}

impl Authority {
    /// When the next order may begin. The orders of an hour can follow each other at once.
    pub(super) fn free_at(&self, per_hour_max: u64) -> u64 {
        let booked = self.booked_until + HOUR_MILLISECONDS / per_hour_max;
        self.paused_until.max(booked.saturating_sub(HOUR_MILLISECONDS).div_ceil(1_000))
    }

    /// The end of the pause for new certificates of this name.
    fn pause_of(&self, name: &str) -> u64 {
        let names = std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1));
        names.filter_map(|name| self.paused_names.get(name)).copied().max().unwrap_or_default()
    }

    /// Notes a limit that the authority has reported. Only the words of its reason say whom the limit is for: Let's
    /// Encrypt quotes a name, or speaks of the "exact set" of one certificate's names.
    pub(super) fn pause(&mut self, reason: &str, until: u64, now: u64) {
        self.paused_names.retain(|_, until| *until > now);
        let quoted = reason.split_once(" for \"").and_then(|(_, rest)| rest.split_once('"'));
        match quoted {
            Some((name, _)) if self.paused_names.len() < PAUSED_NAMES_MAX => {
                self.paused_names.insert(name.to_owned(), until);
            }
            None if !reason.contains("exact set") => self.paused_until = until.min(now + AUTHORITY_PAUSE_MAX),
            _ => {}
        }
    }

    /// Counts an order.
    pub(super) fn book(&mut self, per_hour_max: u64, now: u64) {
        self.booked_until = self.booked_until.max(now * 1_000) + HOUR_MILLISECONDS / per_hour_max;
    }
}

/// The domains in the order in which they are due. An entry may be outdated, so the worker asks again when it is due.
#[derive(Default)]
pub(super) struct Schedule(BTreeSet<(Need, u64, Box<str>)>);

impl Schedule {
    pub(super) fn add(&mut self, domain: &str, needs: Vec<(Need, u64)>) {
        self.0.extend(needs.into_iter().map(|(need, at)| (need, at, domain.into())));
    }

    /// Takes the most urgent entry that is due.
    pub(super) fn take_due(&mut self, now: u64) -> Option<Box<str>> {
        let first =
            |need| self.0.range((need, 0, Box::default())..).next().filter(|it| it.0 == need && it.1 <= now);
        let due = [Need::Asked, Need::Renewal, Need::First, Need::Names].into_iter().find_map(first)?.clone();
        self.0.take(&due).map(|(.., domain)| domain)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use stentor_entities::Profile;

    use super::Need::{Asked, First, Names, Renewal};
    use super::*;

    #[test]
    fn names_follow_the_settings() {
        let check = |text: &str, domain: &str, expected: &str| {
            let text = format!(
                "{text}\n[[host]]\ndomain = 'a.example'\npubsub = false\n[[host]]\ndomain = 'ü.example'"
            );
            let config = Config::parse(Path::new("/s.toml"), &text, &[]).unwrap().config;
            let names = names_of(&config, &Host::new(domain, Profile::default())).unwrap();
            assert_eq!(names.join(" "), expected, "{text}");
        };
        check("", "a.example", "a.example rooms.a.example");
        check("", "ü.example", "xn--tda.example rooms.xn--tda.example pubsub.xn--tda.example");
        let closed = |url| format!("federation.enabled = false\nweb.public_url = 'https://{url}'");
        check(&closed("xmpp.a.example:5443/x"), "a.example", "a.example xmpp.a.example");
        check(&closed("xmpp.a.example"), "ü.example", "xn--tda.example");
        check(&closed("a.example"), "a.example", "a.example");
        check(&closed("192.0.2.1"), "a.example", "a.example");
        let bridges = "[components]\nsecrets = { 'irc.a.example' = 's', 'own.a.example' = 's' }\nfederated = ['irc.a.example']";
        check(bridges, "a.example", "a.example rooms.a.example irc.a.example");
    }

    #[test]
    fn orders_are_due_in_time() {
        let names = ["a.example".to_owned(), "rooms.a.example".to_owned()];
        let of = |count: usize, directory: Option<&str>| Certificate {
            chain: Vec::new(),
            names: names[..count].to_vec(),
            expires: 900,
            renews: 600,
            directory: directory.map(str::to_owned),
        };
        let (whole, short, none) = (of(2, Some("ca")), of(1, Some("ca")), Order::default);
        let missing = [(names[1].clone(), String::new())].into();
        for (certificate, order, expected) in [
            (None, none(), &[(First, 0)][..]),
            (Some(&whole), none(), &[(Renewal, 600)]),
            (Some(&short), none(), &[(Renewal, 0)]),
            (Some(&of(2, Some("staging"))), none(), &[(Renewal, 0)]),
            (Some(&of(1, None)), none(), &[(Renewal, 600)]),
            (
                Some(&short),
                Order { missing, missing_retries: vec![50], ..none() },
                &[(Renewal, 600), (Names, 50)],
            ),
            (None, Order { attempts: 1, retries: 60, ..none() }, &[(First, 60)]),
            (None, Order { attempts: 1, retries: 60, claim: Some(1), ..none() }, &[(First, 0)]),
            (None, Order { attempts: 9, retries: 60, claim: Some(1), ..none() }, &[(First, 60)]),
            (
                Some(&whole),
                Order { is_asked: true, limited_until: 70, ..none() },
                &[(Asked, 70), (Renewal, 600)],
            ),
        ] {
            assert_eq!(needs(certificate, &order, &names, "ca"), expected, "{certificate:?} {order:?}");
        }
    }

    #[test]
    fn pauses_grow_unless_the_end_is_near() {
        let pauses = |expires| [1, 2, 3, 4, 5, 99].map(|attempts| retry_time(attempts, expires, 0) / 60);
        assert_eq!(pauses(None), [1, 10, 100, 360, 1_440, 1_440]);
        assert_eq!(pauses(Some(8 * 3_600)), [1, 10, 100, 120, 120, 120]);
        assert_eq!(pauses(Some(1)), [1, 10, 30, 30, 30, 30]);
    }

    #[test]
    fn many_orders_keep_the_hourly_limit() {
        let (mut authority, start) = (Authority::default(), 1_000_000);
        let mut begin = |_| {
            let at = authority.free_at(90).max(start);
            authority.book(90, at);
            at - start
        };
        let begun: Vec<_> = (0..200).map(&mut begin).collect();
        assert_eq!([begun[89], begun[90], begun[179]], [0, 40, 3_600]);
    }

    #[test]
    fn renewals_overtake_new_domains() {
        let mut schedule = Schedule::default();
        for (domain, need, at) in
            [("new", First, 0), ("gap", Names, 0), ("old", Renewal, 9), ("late", Renewal, 11)]
        {
            schedule.add(domain, vec![(need, at)]);
        }
        let due: Vec<_> = std::iter::from_fn(|| schedule.take_due(10)).collect();
        assert_eq!(due.join(" "), "old new gap");
    }

    #[test]
    fn limit_pauses_only_those_it_is_for() {
        for (reason, expected) in [
            (r#"too many certificates (50) already issued for "a.example" in the last 168h"#, [0, 5_000, 0]),
            (r#"too many failed authorizations (5) for "rooms.x.a.example" in the last 1h"#, [0, 0, 0]),
            ("too many certificates (5) already issued for this exact set of identifiers", [0, 0, 0]),
            ("the service is down", [AUTHORITY_PAUSE_MAX, 0, 0]),
        ] {
            let mut authority = Authority::default();
            authority.pause(reason, 5_000, 0);
            let found =
                [authority.free_at(90), authority.pause_of("x.a.example"), authority.pause_of("xa.example")];
            assert_eq!(found, expected, "{reason}");
        }
    }
}
