//! Measures whether an attacker can tell from response times if an account exists (`./scripts/timing`). It alternates
//! 10,000 failing exchanges with an existing account and 10,000 without. If Welch's t is above about 5, the two can
//! be distinguished. The difference of the medians shows how much they differ.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a program for the developer")]

use std::assert_matches;
use std::time::Instant;

use stentor_auth::{
    ChannelBindings, Credential, CredentialLookup, Iterations, MechanismOffer, Salts, SaslExchange,
    SaslSettings, SaslStep, ServerNonce, ServerSecret, StreamSecurity,
};

const EXCHANGES: usize = 10_000;

fn main() {
    let credential =
        Credential::derive("pencil", &Salts::from_random([[1; 16]; 3]), Iterations::default()).unwrap();
    let stored = credential.to_json();
    let security = StreamSecurity::Tls { bindings: ChannelBindings::default(), client: None };
    let offer = MechanismOffer::new(&SaslSettings::default(), "example.org", security);
    let secret = ServerSecret::new([1; 32]);
    for mechanism in ["SCRAM-SHA-1", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        // [does not exist, exists]: nanoseconds to read the store, to get the challenge, and to get the failure.
        let mut read = [const { Vec::new() }; 2];
        let mut first = [const { Vec::new() }; 2];
        let mut last = [const { Vec::new() }; 2];
        for turn in 0..2 * EXCHANGES {
            let exists = turn % 2;
            let started_at = Instant::now();
            let lookup = match exists {
                0 => CredentialLookup::not_found(),
                _ => CredentialLookup::Account(Credential::from_json(&stored).unwrap()),
            };
            read[exists].push(started_at.elapsed().as_nanos() as f64);
            let nonce = ServerNonce::from_random([2; 18]);
            let mut exchange = SaslExchange::start(&offer, mechanism, nonce, &secret).unwrap();
            exchange.on_response(b"n,,n=user,r=abc");
            let started_at = Instant::now();
            let challenge = exchange.on_credentials(Ok(lookup));
            first[exists].push(started_at.elapsed().as_nanos() as f64);
            assert_matches!(challenge, SaslStep::Challenge(_));
            let started_at = Instant::now();
            let failure = exchange.on_response(b"c=biws,r=abcAgICAgICAgICAgICAgICAgIC,p=AAAA");
            last[exists].push(started_at.elapsed().as_nanos() as f64);
            assert_matches!(failure, SaslStep::Failure(_));
        }
        report(mechanism, "reading", read);
        report(mechanism, "challenge", first);
        report(mechanism, "failure", last);
    }
}

fn report(mechanism: &str, step: &str, [mut unknown, mut known]: [Vec<f64>; 2]) {
    let a = summary(&mut unknown);
    let b = summary(&mut known);
    let t = (b.mean - a.mean) / ((a.variance + b.variance) / a.count).sqrt();
    println!(
        "{mechanism:13} {step:9}  unknown {:6.0} ns  known {:6.0} ns  difference of medians {:4.0} ns  t {t:6.1}",
        a.median,
        b.median,
        b.median - a.median,
    );
}

struct TimingSummary {
    count: f64,
    median: f64,
    mean: f64,
    variance: f64,
}

/// Summarises the times without the slowest tenth, in which the machine was busy with something else.
fn summary(times: &mut Vec<f64>) -> TimingSummary {
    times.sort_by(f64::total_cmp);
    times.truncate(times.len() * 9 / 10);
    let count = times.len() as f64;
    let mean = times.iter().sum::<f64>() / count;
    let variance = times.iter().map(|time| (time - mean).powi(2)).sum::<f64>() / count;
    TimingSummary { count, median: times[times.len() / 2], mean, variance }
}
